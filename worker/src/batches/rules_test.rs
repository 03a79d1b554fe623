//! Tests that each record that a filter keeps arrives once, also when the filter changes.

use common::identity::CommittedOffset;
use common::record_rules::RuleHistory;
use kafka_core::fake::Faults;
use proptest::prelude::*;

use crate::world_test::*;

/// Appends records whose keys are the last digits of their offsets.
fn append(world: &BatchWorld, records: i64) {
    let start = world.source.end("t", 0).0;
    for offset in start..start + records {
        world.source.append_text("t", 0, &(offset % 10).to_string(), &offset.to_string(), 900_000);
    }
}

/// Replaces the process with one that drops the keys with these digits.
fn restart_dropping(world: &mut BatchWorld, digits: &str) {
    world.options.drop_key = digits.chars().map(String::from).collect();
    world.start(1);
}

fn history(world: &BatchWorld) -> RuleHistory {
    let offset = world.source.group_offset(GROUP, "t", 0).expect("it is committed");
    CommittedOffset::parse(offset.next_offset, offset.leader_epoch, &offset.metadata).rules
}

/// The source offsets of the records at the target.
fn copies(world: &BatchWorld) -> Vec<i64> {
    let values = world.target.records("t", 0).into_iter().filter_map(|record| record.value);
    values.map(|value| String::from_utf8_lossy(&value).parse().expect("an offset")).collect()
}

fn finish(world: &mut BatchWorld) {
    world.run_until("everything is copied", |world| world.is_copied(0));
}

#[test]
fn a_new_filter_begins_behind_the_uncommitted_copies_of_a_crashed_owner() {
    let mut world = BatchWorld::new(1);
    append(&world, 10);
    restart_dropping(&mut world, "13579");
    world.run_until("the records arrive", |world| copies(world).len() == 5);
    assert_eq!(world.committed_offset(0), Some(0));
    append(&world, 6);
    restart_dropping(&mut world, "02468");
    finish(&mut world);
    assert_eq!(copies(&world), [0, 2, 4, 6, 8, 9, 11, 13, 15]);
    assert_eq!(history(&world).periods()[1].from, 9);
    assert_eq!(world.statuses()[0].progress.dropped, Some(3));
}

#[test]
fn nothing_is_written_by_a_filter_that_is_not_committed() {
    let mut world = BatchWorld::new(1);
    append(&world, 2);
    world.start(1);
    finish(&mut world);
    append(&world, 3);
    restart_dropping(&mut world, "3");
    world.run_until("it is claimed", |world| world.phases() == [Phase::Copying]);
    world.source.set_group_denied(GROUP, true);
    world.run_for(MINUTE);
    assert_eq!(copies(&world), [0, 1]);
    world.source.set_group_denied(GROUP, false);
    finish(&mut world);
    assert_eq!(copies(&world), [0, 1, 2, 4]);
}

#[test]
fn late_copies_of_the_previous_owner_move_the_change_behind_them() {
    change_before_late_copies(|_| {});
}

#[test]
fn a_third_owner_also_moves_the_change_behind_late_copies() {
    change_before_late_copies(|world| world.start(1));
}

fn change_before_late_copies(after_late_copies: impl FnOnce(&mut BatchWorld)) {
    let mut world = BatchWorld::new(1);
    append(&world, 2);
    restart_dropping(&mut world, "3");
    finish(&mut world);
    let mut previous = world.process.take();
    let previous_clock = world.now;
    restart_dropping(&mut world, "47");
    world.run_until("the change is committed", |world| history(world).periods().len() == 2);

    // The previous owner has not noticed that it was replaced.
    let clock = std::mem::replace(&mut world.now, previous_clock);
    std::mem::swap(&mut world.process, &mut previous);
    append(&world, 4);
    world.run_until("it copies", |world| copies(world).len() == 5);
    world.process = previous;
    world.now = clock;
    after_late_copies(&mut world);

    append(&world, 3);
    finish(&mut world);
    assert_eq!(copies(&world), [0, 1, 2, 4, 5, 6, 8]);
    assert_eq!(history(&world).periods()[1].from, 6);
}

#[test]
fn records_that_the_target_loses_are_copied_again_by_their_own_filters() {
    let mut world = BatchWorld::new(1);
    for digits in ["1", "6"] {
        append(&world, 4);
        restart_dropping(&mut world, digits);
        finish(&mut world);
    }
    world.target.truncate("t", 0, 1);
    append(&world, 1);
    finish(&mut world);
    assert_eq!(copies(&world), [0, 2, 3, 4, 5, 7, 8]);
}

#[test]
fn a_change_does_not_repeat_a_batch_forever_at_a_target_that_alters_records() {
    let mut world = BatchWorld::new(1);
    world.target.set_config("t", "message.timestamp.type", "LogAppendTime");
    append(&world, 2);
    world.start(1);
    finish(&mut world);
    world.target.alter_batches("t", 0);
    append(&world, 3);
    restart_dropping(&mut world, "3");
    finish(&mut world);
    assert!(world.target.end("t", 0).0 <= 12, "{}", world.target.end("t", 0));
}

#[test]
fn the_rules_before_an_offset_of_another_tool_are_unknown() {
    let mut world = BatchWorld::new(1);
    append(&world, 6);
    world.source.set_group_offset(GROUP, "t", 0, CommittedOffset::parse(NextOffset(3), None, "").into());
    restart_dropping(&mut world, "4");
    finish(&mut world);
    assert_eq!(copies(&world), [3, 5]);
    assert_eq!(history(&world).known_from(), 3);
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(300))]

    #[test]
    fn the_target_has_what_the_committed_history_keeps(
        seed in any::<u64>(),
        owners in prop::collection::vec((prop::sample::select(&["", "02468", "12", "0123456789"][..]), 1..60_i64, 1..3_000_u64), 1..12),
    ) {
        let mut world = BatchWorld::new(1);
        world.source.set_faults(Faults { seed, empty_answer: 200, commit_lost: 100, commit_unknown: 100, ..Faults::none() });
        world.target.set_faults(Faults { refused: 0, ..Faults::rough(seed) });
        for (digits, records, millis) in owners {
            restart_dropping(&mut world, digits);
            append(&world, records);
            world.run_for(Duration::from_millis(millis));
        }
        finish(&mut world);
        let history = history(&world);
        let is_kept = |offset: &i64| {
            let period = history.periods().iter().rfind(|period| period.from <= *offset);
            period.is_none_or(|period| !period.rules.filter.drop_key.contains(&(offset % 10).to_string()))
        };
        prop_assert_eq!(copies(&world), Vec::from_iter((0..world.source.end("t", 0).0).filter(is_kept)));
    }
}
