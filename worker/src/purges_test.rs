//! The source deletes records of a repartition topic before they are copied.

use std::ops::Range;

use common::route_options::Offsets;
use kafka_core::client::offsets::GroupOffset;

use crate::world_test::*;

const APPLICATION: &str = "my-app";
const REPARTITION: &str = "my-app-by-key-repartition";

with_both_engines!(
    copying_continues_after_records_that_the_application_has_read,
    the_commit_of_the_application_may_become_visible_after_its_purge,
    any_other_deletion_holds_the_partition,
);

fn copying_continues_after_records_that_the_application_has_read<L: Tested>() {
    for restarts in [false, true] {
        for (copied, purged) in [(10, 30), (10, 50), (0, 30), (0, 50)] {
            let mut world = with_copies(WorldOf::<L>::new(1), REPARTITION, copied);
            world.source.set_group_denied("my", true);
            commit(&world, APPLICATION, purged);
            purge(&mut world, copied..purged, restarts);
            world.run_until("it is copied", |world| world.is_copied(0));
            write(&world, 50..55);
            world.start(1);
            world.run_until("the next owner continues", |world| world.is_copied(0));
            assert_eq!(copies(&world), Vec::from_iter((0..copied).chain(purged..55)), "{restarts}");
        }
    }
}

fn the_commit_of_the_application_may_become_visible_after_its_purge<L: Tested>() {
    for restarts in [false, true] {
        let mut world = with_copies(WorldOf::<L>::new(1), REPARTITION, 10);
        commit(&world, APPLICATION, 20);
        purge(&mut world, 10..30, restarts);
        world.run_for(Duration::from_secs(2));
        commit(&world, APPLICATION, 30);
        world.run_until("it is copied", |world| world.is_copied(0));
    }
}

fn any_other_deletion_holds_the_partition<L: Tested>() {
    for restarts in [false, true] {
        for (topic, group, offset, is_denied) in [
            (REPARTITION, APPLICATION, 29, false),
            (REPARTITION, APPLICATION, 30, true),
            (REPARTITION, "other", 30, false),
            ("my-app-orders", APPLICATION, 30, false),
            ("my-app-sum-changelog", APPLICATION, 30, false),
        ] {
            let mut world = with_copies(WorldOf::<L>::new(1), topic, 10);
            commit(&world, group, offset);
            world.source.set_group_denied(group, is_denied);
            purge(&mut world, 10..30, restarts);
            world.run_for(Duration::from_secs(10));
            let lost = Reason::OutOfRange { next: NextOffset(10), log_start: NextOffset(30), log_end: NextOffset(50) };
            assert_eq!(world.held(0), Some(lost), "{topic}, {group} at {offset}, {restarts}");
        }
    }
}

#[test]
fn offsets_stay_identical_after_a_purge() {
    for restarts in [false, true] {
        for copied in [0, 10] {
            let mut world = WorldOf::<Batches>::new(1);
            world.options.offsets = Offsets::Identical;
            let mut world = with_copies(world, REPARTITION, copied);
            commit(&world, APPLICATION, 30);
            purge(&mut world, copied..30, restarts);
            world.run_until("it is copied", |world| world.is_copied(0));
            let offsets = Vec::from_iter(world.target.records("t", 0).iter().map(|record| record.offset));
            assert_eq!(offsets, Vec::from_iter((0..copied).chain(30..50)));
            assert_eq!(offsets, copies(&world));
        }
    }
}

#[test]
fn the_uncommitted_copies_of_a_killed_owner_replace_no_record_after_a_purge() {
    let mut world = with_copies(WorldOf::<Batches>::new(1), REPARTITION, 10);
    world.process().is_committer_slow = true;
    write(&world, 10..20);
    world.run_until("they are written", |world| copies(world).len() == 20);
    assert_eq!(world.committed_offset(0), Some(10));
    commit(&world, APPLICATION, 30);
    purge(&mut world, 20..30, true);
    world.run_until("it is copied", |world| world.is_copied(0));
    assert_eq!(copies(&world), Vec::from_iter((0..20).chain(30..50)));
}

fn with_copies<L: Tested>(mut world: WorldOf<L>, topic: &'static str, count: i64) -> WorldOf<L> {
    world.source.create_topic(topic, 1);
    world.source_topic = topic;
    write(&world, 0..count);
    world.start(1);
    world.run_until("it is copied", |world| world.is_copied(0));
    world
}

/// Each record has its offset as its timestamp.
fn write<L: Tested>(world: &WorldOf<L>, offsets: Range<i64>) {
    for offset in offsets {
        world.source.append_text(world.source_topic, 0, "key", "value", 900_000 + offset);
    }
}

/// The source offsets of the target's records.
fn copies<L: Tested>(world: &WorldOf<L>) -> Vec<i64> {
    world.target.records("t", 0).iter().map(|record| record.timestamp_ms.unwrap() - 900_000).collect()
}

fn commit<L: Tested>(world: &WorldOf<L>, group: &str, offset: i64) {
    let offset = GroupOffset { next_offset: NextOffset(offset), leader_epoch: None, metadata: String::new() };
    world.source.set_group_offset(group, world.source_topic, 0, offset);
}

/// Fills the source up to offset 50, and deletes these offsets before they are read.
fn purge<L: Tested>(world: &mut WorldOf<L>, offsets: Range<i64>, restarts: bool) {
    write(world, offsets.start..50);
    world.source.delete_records(world.source_topic, 0, offsets.end);
    if restarts {
        world.start(1);
    }
}
