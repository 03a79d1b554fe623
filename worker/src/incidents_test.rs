//! Tests that a lane notices other writers and lost records, and takes no owner of the partition for another writer.

use kafka_core::fake::Faults;

use crate::world_test::*;

const NOTICED_WITHIN: Duration = Duration::from_secs(5);

fn copy<K: Tested>(world: &mut WorldOf<K>, records: std::ops::Range<u32>) {
    fill(world, 0, records);
    world.run_until("everything is copied", |world| world.is_copied(0));
}

fn copied<K: Tested>(mut world: WorldOf<K>) -> WorldOf<K> {
    write_as_another_producer(&world, 7);
    world.start(1);
    copy(&mut world, 0..50);
    world
}

fn write_as_another_producer<K: Tested>(world: &WorldOf<K>, records: usize) {
    for _ in 0..records {
        world.target.append_text("t", 0, "other", "record", 900_000);
    }
}

fn foreign_records_are_counted<K: Tested>(world: WorldOf<K>) {
    let mut world = copied(world);
    write_as_another_producer(&world, 3);
    world.run_for(NOTICED_WITHIN);
    assert_eq!(world.incidents(), (3, 0), "while nothing is copied; those from before the start do not count");
    write_as_another_producer(&world, 2);
    for number in 50..100 {
        fill(&world, 0, number..number + 1);
        world.run_for(NOTICED_WITHIN / 50);
    }
    assert_eq!(world.incidents(), (5, 0), "between copies");
    world.run_for(MINUTE);
    assert_eq!(world.incidents(), (5, 0), "each one once");
}

#[test]
fn records_of_another_producer_are_counted() {
    foreign_records_are_counted(RecordWorld::new(1));
    foreign_records_are_counted(BatchWorld::new(1));
}

#[test]
fn a_marker_of_another_producer_is_no_record() {
    let mut world = copied(BatchWorld::new(1));
    world.target.append_control("t", 0);
    world.run_for(MINUTE);
    assert_eq!(world.incidents(), (0, 0));
    write_as_another_producer(&world, 3);
    world.target.append_control("t", 0);
    copy(&mut world, 50..60);
    world.run_for(MINUTE);
    assert_eq!(world.incidents(), (3, 0));
}

/// Returns how many records the last owner has counted as repeated.
fn owners_are_not_foreign<K: Tested>(world: WorldOf<K>) -> u64 {
    let mut world = copied(world);
    let mut other = world.process.take();
    world.start(1);
    // Both copy until the earlier one reads the committed offset.
    for number in 50..200 {
        fill(&world, 0, number..number + 1);
        world.run_for(Duration::from_millis(50));
        assert_eq!(world.incidents(), (0, 0));
        std::mem::swap(&mut world.process, &mut other);
    }
    world.run_for(11 * MINUTE);
    assert_eq!(world.incidents(), (0, 0));
    // What the earlier owner wrote before the first copy of this one cannot be told from older records.
    let repeated = world.repeated();
    let twice = world.target.records("t", 0).len() as u64 - 200;
    assert!(repeated <= twice, "{repeated} of {twice}");
    write_as_another_producer(&world, 1);
    world.run_for(NOTICED_WITHIN);
    assert_eq!(world.incidents(), (1, 0));
    repeated
}

#[test]
fn two_owners_do_not_take_each_other_for_another_producer() {
    assert!(owners_are_not_foreign(RecordWorld::new(1)) > 0);
    owners_are_not_foreign(BatchWorld::new(1));
}

#[test]
fn whole_batches_show_what_another_producer_wrote_between_two_owners() {
    let mut world = copied(BatchWorld::new(1));
    write_as_another_producer(&world, 4);
    world.start(1);
    copy(&mut world, 50..60);
    world.run_for(NOTICED_WITHIN);
    assert_eq!(world.incidents(), (4, 0));
}

#[test]
fn single_records_that_the_target_loses_are_reported_with_the_next_one() {
    let mut world = copied(RecordWorld::new(1));
    world.run_for(NOTICED_WITHIN);
    world.target.truncate("t", 0, 7 + 30);
    copy(&mut world, 50..51);
    world.run_for(MINUTE);
    assert_eq!(world.incidents(), (0, 20));
}

#[test]
fn own_batches_that_a_slow_search_has_not_found_yet_are_not_foreign() {
    let mut world = copied(BatchWorld::new(1));
    let mut committed = world.source.group_offset(GROUP, "t", 0).expect("it is committed");
    copy(&mut world, 50..60);
    // A claim of the leader can commit a later offset with the same offset syncs.
    committed.next_offset = NextOffset(60);
    world.source.set_group_offset(GROUP, "t", 0, committed);
    world.target.set_faults(Faults { empty_answer: 1_000, ..Faults::none() });
    world.start(1);
    world.run_for(MINUTE);
    world.target.set_faults(Faults::none());
    world.run_for(MINUTE);
    assert_eq!(world.incidents(), (0, 0));
}

#[test]
fn whole_batches_that_both_clusters_have_lost_are_reported() {
    let mut world = copied(BatchWorld::new(1));
    world.target.truncate("t", 0, 7 + 30);
    world.source.delete_records("t", 0, 40);
    copy(&mut world, 50..51);
    world.run_for(MINUTE);
    assert_eq!(world.incidents().1, 10);
}

#[test]
fn records_that_are_copied_again_after_a_loss_are_counted() {
    let mut world = BatchWorld::new(1);
    world.start(1);
    copy(&mut world, 0..50);
    assert_eq!(world.repeated(), 0);
    world.target.truncate("t", 0, 30);
    copy(&mut world, 50..51);
    world.run_for(NOTICED_WITHIN);
    world.check_once(0);
    // The first new record may have been sent before the loss was noticed.
    assert!((20..=21).contains(&world.repeated()), "{}", world.repeated());
}
