//! Tests identical offsets on clusters in memory.

use common::identity::CommittedOffset;
use common::route_options::Offsets;
use kafka_core::fake::Faults;

use crate::world_test::*;

/// The source starts at this offset.
fn world(start: i64) -> BatchWorld {
    let mut world = BatchWorld::new(1);
    world.options.offsets = Offsets::Identical;
    world.source.skip_to("t", 0, start);
    world.source.delete_records("t", 0, start);
    world
}

/// Ten records, with a committed and an aborted transaction.
fn write_round(world: &BatchWorld, round: u32) {
    fill(world, 0, round * 10..round * 10 + 5);
    world.source.open_transaction("t", 0);
    world.source.append_text("t", 0, "aborted", "never seen", 0);
    world.source.end_transaction("t", 0, false);
    fill(world, 0, round * 10 + 5..round * 10 + 10);
    world.source.append_control("t", 0);
}

/// The first offset that is reported as different, when everything is copied.
fn finish(world: &mut BatchWorld) -> Option<i64> {
    world.run_until("everything is copied", |world| {
        world.is_copied(0) && world.statuses()[0].progress.offset_syncs.is_some()
    });
    let diverged = world.statuses().remove(0).progress.offset_syncs.unwrap().diverged.unwrap();
    (!diverged.is_empty()).then_some(diverged.from)
}

/// The source offsets of the records that the target does not have at the same offset.
fn displaced(world: &BatchWorld) -> Vec<i64> {
    let mut source = world.source.records("t", 0);
    let target = world.target.records("t", 0);
    source.retain(|record| !target.iter().any(|copy| copy.offset == record.offset && copy.same_content(record)));
    source.into_iter().map(|record| record.offset).collect()
}

#[track_caller]
fn assert_identical(world: &mut BatchWorld) {
    assert_eq!((finish(world), displaced(world)), (None, vec![]));
    world.check_once(0);
    assert_eq!(world.target.end("t", 0), world.source.end("t", 0));
}

#[test]
fn a_late_start_and_gaps_of_each_kind_are_kept() {
    for (start, policy) in [(0, "delete"), (700, "delete"), (700, "compact")] {
        let mut world = world(start);
        world.target.set_config("t", "cleanup.policy", policy);
        for round in 0..3 {
            write_round(&world, round);
        }
        world.source.compact_away("t", 0, start + 2);
        world.source.skip_to("t", 0, start + 12_000);
        write_round(&world, 3);
        world.start(1);
        assert_identical(&mut world);
        assert_eq!(world.target.start("t", 0).0, if policy == "delete" { start } else { 0 });
    }
}

#[test]
fn a_crash_at_any_step_changes_no_offset() {
    for steps in 0..400 {
        let mut world = world(30);
        for round in 0..3 {
            write_round(&world, round);
        }
        world.start(1);
        for _ in 0..steps {
            world.step();
        }
        world.start(1);
        assert_identical(&mut world);
    }
}

#[test]
fn with_lost_and_late_requests_each_displaced_record_is_reported() {
    for seed in 0..50 {
        let mut world = world(30);
        world.target.set_faults(Faults { refused: 0, ..Faults::rough(seed) });
        for round in 0..8 {
            write_round(&world, round);
            world.start(1);
            world.run_for(Duration::from_millis(700 * u64::from(round)));
        }
        let reported = finish(&mut world);
        let displaced = displaced(&world);
        assert!(
            displaced.first().is_none_or(|first| reported.is_some_and(|from| from <= *first)),
            "seed {seed}: {reported:?} {displaced:?}"
        );
        assert!(reported.is_none() || world.target.has_late_marker("t", 0), "seed {seed}: {reported:?}");
        world.check_once(0);
    }
}

#[test]
fn markers_that_a_slow_broker_writes_after_the_search_do_not_overfill_a_gap() {
    // In each step, the broker writes the next markers of a request from an earlier owner.
    for per_step in [1, 2, 7] {
        let mut world = world(0);
        world.source.skip_to("t", 0, 5_000);
        fill(&world, 0, 0..10);
        world.start(1);
        world.run_until("the first marker is written", |world| world.target.end("t", 0).0 > 0);
        world.start(1);
        for _ in 0..500 {
            world.target.continue_first_markers("t", 0, per_step);
            world.step();
        }
        assert_identical(&mut world);
    }
}

#[test]
fn a_foreign_record_is_reported_and_the_next_gap_restores_the_offsets() {
    for restarts in [false, true] {
        let mut world = world(0);
        write_round(&world, 0);
        world.start(1);
        assert_identical(&mut world);
        let end = world.target.append_text("t", 0, "foreign", "record", 900_000);
        if restarts {
            world.start(1);
        }
        write_round(&world, 1);
        assert_eq!((finish(&mut world), displaced(&world)), (Some(end), Vec::from_iter(end..end + 5)), "{restarts}");
        world.start(1);
        write_round(&world, 2);
        assert_eq!((finish(&mut world), displaced(&world).len()), (Some(end), 5));
    }
}

#[test]
fn without_the_permission_for_markers_records_wait_and_then_get_other_offsets() {
    let mut world = world(0);
    world.target.set_log_operations_denied(true);
    write_round(&world, 0);
    world.start(1);
    world.run_until("it waits", |world| world.held(0).is_some_and(|reason| reason.to_string().contains("grant Alter")));
    assert_eq!(finish(&mut world), Some(5));
    assert_eq!(world.check_order(0), 10);
}

#[test]
fn without_the_permission_to_delete_nothing_is_written() {
    let mut world = world(500);
    world.target.set_log_operations_denied(true);
    write_round(&world, 0);
    world.start(1);
    world.run_for(5 * MINUTE);
    world
        .run_until("it waits", |world| world.held(0).is_some_and(|reason| reason.to_string().contains("grant Delete")));
    assert_eq!(world.target.end("t", 0).0, 0);
    world.target.set_log_operations_denied(false);
    assert_identical(&mut world);
}

#[test]
fn a_target_that_is_ahead_of_the_source_is_reported_and_gets_all_records() {
    let mut world = world(0);
    for _ in 0..3 {
        world.target.append_text("t", 0, "earlier", "record", 900_000);
    }
    fill(&world, 0, 0..10);
    world.start(1);
    assert_eq!((finish(&mut world), world.target.end("t", 0).0), (Some(0), 13));
}

#[test]
fn a_foreign_record_among_fillers_or_markers_is_reported() {
    for policy in ["delete", "compact"] {
        let mut world = world(6_000);
        world.target.set_config("t", "max.message.bytes", "1000");
        world.target.set_config("t", "cleanup.policy", policy);
        fill(&world, 0, 0..10);
        world.start(1);
        world.run_until("filling has begun", |world| world.target.end("t", 0).0 > 0);
        let offset = world.target.append_text("t", 0, "foreign", "record", 900_000);
        assert_eq!((finish(&mut world), displaced(&world)), (Some(offset), vec![]), "{policy}");
    }
}

#[test]
fn after_a_late_start_only_the_records_that_the_target_has_lost_are_copied_again() {
    let mut world = world(700);
    fill(&world, 0, 0..50);
    world.start(1);
    assert_identical(&mut world);
    world.target.truncate("t", 0, 740);
    world.start(1);
    world.run_until("they are copied again", |world| world.target.end("t", 0).0 >= 750);
    assert_identical(&mut world);
}

#[test]
fn markers_that_the_target_has_lost_are_written_again() {
    for end in [13, 6] {
        let mut world = world(0);
        write_round(&world, 0);
        world.source.skip_to("t", 0, 20);
        world.source.append_control("t", 0);
        world.start(1);
        assert_identical(&mut world);
        world.target.truncate("t", 0, end);
        write_round(&world, 1);
        world.start(1);
        assert_identical(&mut world);
    }
}

#[test]
fn a_partition_that_ends_with_a_marker_stays_identical_when_all_its_records_expire() {
    let mut world = world(0);
    write_round(&world, 0);
    world.start(1);
    assert_identical(&mut world);
    world.run_for(Duration::from_secs(3));
    for cluster in [&world.source, &world.target] {
        cluster.delete_records("t", 0, cluster.end("t", 0).0);
    }
    for round in 1..3 {
        world.start(1);
        write_round(&world, round);
        assert_eq!((finish(&mut world), displaced(&world), world.repeated()), (None, vec![], 0));
    }
}

#[test]
fn the_start_follows_a_source_that_deletes_records_while_the_target_is_prepared() {
    let mut world = world(700);
    fill(&world, 0, 0..50);
    world.start(1);
    world.run_until("filling has begun", |world| world.target.end("t", 0).0 > 0);
    world.source.delete_records("t", 0, 720);
    assert_eq!((finish(&mut world), displaced(&world), world.target.start("t", 0).0), (None, vec![], 720));
}

#[test]
fn compacted_copies_of_an_owner_without_the_option_are_reported() {
    for start in [0, 500] {
        let mut world = world(start);
        world.options.offsets = Offsets::Translated;
        world.target.set_config("t", "cleanup.policy", "compact");
        world.source.skip_to("t", 0, 500);
        fill(&world, 0, 0..2);
        world.start(1);
        world.run_until("the copies have arrived", |world| world.target.end("t", 0).0 > 0);
        world.options.offsets = Offsets::Identical;
        world.start(1);
        assert_eq!((finish(&mut world), world.target.records("t", 0).len()), (Some(0), 2), "{start}");
    }
}

fn compacted_world() -> BatchWorld {
    let world = world(0);
    world.target.set_config("t", "cleanup.policy", "compact");
    world
}

fn event(world: &mut BatchWorld) -> String {
    world.statuses().remove(0).progress.offsets_event.unwrap_or_default()
}

fn is_identical_at(world: &BatchWorld, offset: i64) -> bool {
    let committed = world.source.group_offset(GROUP, "t", 0).unwrap();
    let offset_syncs = CommittedOffset::parse(committed.next_offset, None, &committed.metadata).offset_syncs.unwrap();
    offset_syncs.is_identical_at(offset, committed.next_offset.0)
}

#[test]
fn markers_of_a_compacted_topic_are_cleaned_and_a_crash_at_any_step_changes_no_offset() {
    for steps in 100..300 {
        for is_cleaned_meanwhile in [false, true] {
            let mut world = compacted_world();
            for round in 0..3 {
                write_round(&world, round);
            }
            world.start(1);
            for _ in 0..steps {
                world.step();
            }
            if is_cleaned_meanwhile {
                world.target.clean_markers("t", 0);
            }
            world.start(1);
            fill(&world, 0, 30..31);
            assert_identical(&mut world);
            assert_eq!(world.target.clean_markers("t", 0), 0, "after {steps} steps");
            assert!(is_identical_at(&world, 3), "after {steps} steps");
        }
    }
}

#[test]
fn a_producer_that_expires_before_a_marker_changes_no_offset() {
    for is_foreseen in [true, false] {
        let mut world = compacted_world();
        world.target.set_config("t", "delete.retention.ms", "1000");
        write_round(&world, 0);
        // A record without a timestamp counts as old.
        let mut last = world.source.records("t", 0).remove(0);
        last.timestamp_ms = (!is_foreseen).then_some(900_000);
        world.source.append("t", 0, &last.as_record());
        world.start(1);
        assert_identical(&mut world);
        world.run_for(MINUTE);
        world.target.forget_producers("t", 0);
        world.source.append_control("t", 0);
        write_round(&world, 1);
        assert_identical(&mut world);
        assert!(is_identical_at(&world, 3));
        assert_eq!(world.target.clean_markers("t", 0) == 0, is_foreseen);
        assert_eq!(event(&mut world).contains("delete.retention.ms"), !is_foreseen);
    }
}

#[test]
fn copying_continues_after_a_broker_has_written_only_the_last_markers_of_a_request() {
    for (mut world, before) in [(world(0), 5), (compacted_world(), 5), (compacted_world(), 0)] {
        fill(&world, 0, 0..before);
        world.source.skip_to("t", 0, 100);
        fill(&world, 0, 10..20);
        world.target.drop_marker_once("t", 0, 50);
        world.start(1);
        assert_identical(&mut world);
    }
}

/// Gives the target records as `fill` gives them to the source.
fn fill_target(world: &BatchWorld, records: std::ops::Range<u32>) {
    for number in records {
        world.target.append_text("t", 0, "key", &format!("0-{number}"), 900_000);
    }
}

#[test]
fn a_new_route_continues_behind_equal_records_with_a_crash_at_any_step() {
    for steps in 0..120 {
        let mut world = world(0);
        fill(&world, 0, 0..120);
        fill_target(&world, 0..100);
        world.start(1);
        for _ in 0..steps {
            world.step();
        }
        world.start(1);
        assert_identical(&mut world);
        assert!(is_identical_at(&world, 50));
        world.run_for(Duration::from_secs(5));
        assert_eq!((event(&mut world), world.incidents()), (String::new(), (0, 0)));
    }
}

#[test]
fn a_target_that_is_ahead_differs_until_the_source_has_the_same_records() {
    for (later, diverged_from, end) in [(100..130, None, 130), (500..530, Some(100), 150)] {
        let mut world = world(0);
        fill(&world, 0, 0..100);
        fill_target(&world, 0..120);
        world.start(1);
        assert_eq!(finish(&mut world), Some(100));
        world.start(1);
        fill(&world, 0, later);
        assert_eq!((finish(&mut world), world.target.end("t", 0).0), (diverged_from, end));
    }
}

#[test]
fn a_target_that_has_deleted_records_is_continued_only_if_others_are_equal() {
    for (start, diverged_from, end, text) in [(40, None, 120, "not copied again"), (100, Some(0), 220, "twice")] {
        let mut world = world(0);
        fill(&world, 0, 0..120);
        fill_target(&world, 0..100);
        world.target.delete_records("t", 0, start);
        world.start(1);
        assert_eq!((finish(&mut world), world.target.end("t", 0).0), (diverged_from, end));
        assert!(event(&mut world).contains(text), "{}", event(&mut world));
    }
}

#[test]
fn a_compacted_target_is_continued_unless_it_lacks_a_key() {
    for (key, diverged_from) in [("key", None), ("only-at-the-source", Some(0))] {
        let mut world = compacted_world();
        world.source.append_text("t", 0, key, "first", 900_000);
        fill(&world, 0, 1..120);
        fill_target(&world, 0..100);
        world.target.compact_away("t", 0, 0);
        world.source.compact_away("t", 0, 30);
        world.start(1);
        assert_eq!(finish(&mut world), diverged_from);
        assert_eq!(world.target.end("t", 0).0 == 120, diverged_from.is_none());
    }
}

#[test]
fn a_compacted_source_continues_a_target_that_is_not_compacted_with_a_crash_at_any_step() {
    for steps in 0..120 {
        let mut world = world(0);
        world.source.set_config("t", "cleanup.policy", "compact");
        fill(&world, 0, 0..120);
        fill_target(&world, 0..100);
        for offset in [3, 60, 99] {
            world.source.compact_away("t", 0, offset);
        }
        world.start(1);
        for _ in 0..steps {
            world.step();
        }
        world.start(1);
        assert_eq!((finish(&mut world), displaced(&world)), (None, vec![]), "after {steps} steps");
        assert_eq!(world.target.records("t", 0).len(), 120, "after {steps} steps");
    }
}

#[test]
fn a_gap_in_the_source_is_a_difference_if_neither_topic_is_compacted() {
    let mut world = world(0);
    fill(&world, 0, 0..3);
    world.source.append_control("t", 0);
    fill(&world, 0, 4..120);
    fill_target(&world, 0..100);
    world.start(1);
    assert_eq!(finish(&mut world), Some(3));
}

#[test]
fn a_target_that_is_not_compacted_may_lack_only_replaced_values_of_a_compacted_source() {
    for (key, is_tombstone, diverged_from) in [("key", false, None), ("other", false, Some(3)), ("key", true, Some(3))]
    {
        let mut world = world(0);
        world.source.set_config("t", "cleanup.policy", "compact");
        fill(&world, 0, 0..3);
        let first = world.source.records("t", 0).remove(0);
        let mut missing = first.as_record();
        missing.key = Some(key.as_bytes());
        if is_tombstone {
            missing.value = None;
        }
        world.source.append("t", 0, &missing);
        fill(&world, 0, 4..120);
        fill_target(&world, 0..3);
        world.target.append_control("t", 0);
        fill_target(&world, 4..100);
        world.start(1);
        assert_eq!(finish(&mut world), diverged_from, "{key} {is_tombstone}");
        assert_eq!(world.target.end("t", 0).0 == 120, diverged_from.is_none());
    }
}

#[test]
fn a_chain_follows_deleted_fillers_but_not_deleted_records() {
    for offsets in [Offsets::Identical, Offsets::Translated] {
        for (restarts, start) in [(false, 700), (true, 700), (false, 705), (true, 705)] {
            let mut first = world(700);
            fill(&first, 0, 0..10);
            let mut second = first.next_in_chain();
            second.options.offsets = offsets;
            second.start(1);
            second.run_for(Duration::from_secs(3));
            first.start(1);
            assert_identical(&mut first);
            first.target.delete_records("t", 0, start);
            if restarts {
                second.start(1);
            }
            second.run_for(Duration::from_secs(10));
            let is_out_of_range = matches!(second.held(0), Some(Reason::OutOfRange { .. }));
            assert_eq!((second.is_copied(0), is_out_of_range), (start == 700, start == 705), "{offsets:?} {restarts}");
            assert_eq!(event(&mut second), "");
            if start == 700 && offsets == Offsets::Identical {
                assert_identical(&mut second);
            }
        }
    }
}

#[test]
fn a_chain_writes_no_markers_for_fillers_that_it_reads() {
    let mut first = world(700);
    fill(&first, 0, 0..10);
    let mut second = first.next_in_chain();
    first.start(1);
    first.run_until("the fillers are written", |world| world.target.end("t", 0).0 > 0);
    second.start(1);
    second.run_for(Duration::from_secs(10));
    assert_identical(&mut first);
    assert_identical(&mut second);
    assert_eq!(second.target.start("t", 0).0, 700);
}

#[test]
fn a_reverse_route_differs_from_where_the_clusters_have_diverged() {
    for (old_source_end, diverged_from) in [(110, 100), (90, 90)] {
        let mut world = world(0);
        world.start_position = common::offsets::StartPosition::Offset(NextOffset(100));
        fill(&world, 0, 0..120);
        fill_target(&world, 0..old_source_end);
        world.start(1);
        assert_eq!(finish(&mut world), Some(diverged_from));
    }
}
