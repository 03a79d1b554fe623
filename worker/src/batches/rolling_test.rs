//! Tests two lanes that copy one partition in opposite directions, while applications write to both clusters.

use std::collections::BTreeSet;

use common::identity::CommittedOffset;
use common::offset_syncs::OffsetSyncs;
use common::origin_tag::OriginTag;
use kafka_core::client::offsets::GroupOffset;
use kafka_core::fake::FakeCluster;

use crate::world_test::*;

const SECOND: Duration = Duration::from_secs(1);
/// A hundred seconds before the wall clock of the world.
const TIMESTAMP_MS: i64 = 900_000;

struct Pair {
    west: FakeCluster,
    east: FakeCluster,
    forward: BatchWorld,
    reverse: BatchWorld,
    /// The number of records that applications have written. Each has its number as its value.
    written: usize,
}

impl Pair {
    /// Ten records are copied from west to east, without a tag.
    fn one_way() -> Self {
        let forward = BatchWorld::new(1);
        let reverse = forward.reversed();
        let mut pair =
            Self { west: forward.source.clone(), east: forward.target.clone(), forward, reverse, written: 0 };
        pair.write(Side::Source, 10);
        pair.forward.start(1);
        pair.forward.run_until("the first records are copied", |world| world.is_copied(0));
        pair
    }

    fn rolling() -> Self {
        let mut pair = Self::one_way();
        pair.start_rolling();
        pair.settle();
        pair
    }

    fn start_rolling(&mut self) {
        self.reverse.left_out_producers = vec![committed_syncs(&self.forward).producer];
        self.east.set_group_offset(GROUP, "t", 0, without_metadata(self.east.end("t", 0)));
        for world in [&mut self.forward, &mut self.reverse] {
            world.tags_copies = true;
            world.is_rolling = true;
            world.start(1);
        }
    }

    /// An application writes to this side of the forward route.
    fn write(&mut self, side: Side, records: usize) {
        let cluster = if side == Side::Source { &self.west } else { &self.east };
        for number in self.written..self.written + records {
            cluster.append_text("t", 0, "key", &number.to_string(), TIMESTAMP_MS);
        }
        self.written += records;
    }

    fn write_to_both(&mut self) {
        self.write(Side::Source, 5);
        self.write(Side::Target, 5);
    }

    /// Runs until both routes have committed the end of their sources.
    fn settle(&mut self) {
        for _ in 0..3 {
            for world in [&mut self.forward, &mut self.reverse] {
                world.run_for(2 * SECOND);
                world.run_until("the source's end is committed", |world| world.is_copied(0));
            }
        }
        assert!(self.forward.is_copied(0), "records go round in a circle");
    }

    /// Ends the forward process when five more records are at east, but not committed.
    fn crash_before_commit(&mut self) {
        let committed = self.west.group_offset(GROUP, "t", 0).expect("it is committed");
        self.write(Side::Source, 5);
        self.forward.run_until("the records are copied", |world| world.is_copied(0));
        self.forward.process = None;
        self.west.set_group_offset(GROUP, "t", 0, committed);
    }

    /// Each cluster has each record from this number on once, and neither route has anything to report.
    fn check_from(&mut self, first: usize) {
        self.settle();
        for world in [&mut self.forward, &mut self.reverse] {
            let mut numbers = numbers(&world.target);
            numbers.retain(|number| *number >= first);
            assert_eq!(numbers, Vec::from_iter(first..self.written));
            assert_eq!((world.incidents(), world.repeated()), ((0, 0), 0));
            let status = world.statuses().remove(0);
            assert_eq!((status.progress.lag().current(), status.progress.lag_time), (Some(0), Duration::ZERO));
            assert_eq!((status.phase, status.progress.copied_again), (Phase::Copying, None));
        }
    }
}

fn numbers(cluster: &FakeCluster) -> Vec<usize> {
    let values = cluster.records("t", 0).into_iter().filter_map(|record| record.value);
    let mut numbers: Vec<usize> = values.map(|value| String::from_utf8(value).unwrap().parse().unwrap()).collect();
    numbers.sort_unstable();
    numbers
}

fn producers(cluster: &FakeCluster) -> BTreeSet<i64> {
    cluster.records("t", 0).iter().filter_map(|record| Some(record.number?.producer)).collect()
}

fn without_metadata(next_offset: NextOffset) -> GroupOffset {
    GroupOffset { next_offset, leader_epoch: None, metadata: Default::default() }
}

fn committed_syncs(world: &BatchWorld) -> OffsetSyncs {
    let offset = world.source.group_offset(GROUP, "t", 0).expect("it is committed");
    CommittedOffset::parse(offset.next_offset, offset.leader_epoch, &offset.metadata).offset_syncs.unwrap()
}

fn has_tagged_producer(world: &BatchWorld) -> bool {
    OriginTag::of(world.source.topic_id("t").unwrap()).is_on(committed_syncs(world).producer)
}

#[test]
fn the_running_producer_id_continues_and_a_crash_between_records_of_applications_repeats_nothing() {
    let mut pair = Pair::rolling();
    for _ in 0..3 {
        pair.write_to_both();
        pair.settle();
        pair.write(Side::Target, 3);
        pair.crash_before_commit();
        pair.write_to_both();
        pair.reverse.run_for(5 * SECOND);
        pair.forward.start(1);
    }
    pair.check_from(0);
    assert_eq!(Vec::from_iter(producers(&pair.east)), pair.reverse.left_out_producers);
    assert!(has_tagged_producer(&pair.reverse));
}

#[test]
fn successors_have_the_tag_and_are_found_without_their_commit() {
    let mut pair = Pair::rolling();
    for refused_for in [Duration::ZERO, 10 * SECOND] {
        let committed = pair.west.group_offset(GROUP, "t", 0).expect("it is committed");
        pair.east.refuse_known_producers("t", 0);
        pair.east.refuse_all_producers("t", 0, true);
        pair.write_to_both();
        pair.forward.run_for(refused_for);
        pair.east.refuse_all_producers("t", 0, false);
        pair.settle();
        pair.west.set_group_offset(GROUP, "t", 0, committed);
        pair.forward.start(1);
        pair.write_to_both();
        pair.check_from(0);
    }
    assert_eq!(producers(&pair.east).len(), 3);
}

#[test]
fn a_producer_id_that_begins_anew_has_the_tag() {
    let causes: [fn(&mut Pair); 4] = [
        |pair| pair.west.forget_group_offset(GROUP, "t", 0),
        |pair| pair.west.set_group_offset(GROUP, "t", 0, without_metadata(NextOffset(3))),
        |pair| {
            pair.crash_before_commit();
            pair.east.compact_away("t", 0, pair.east.end("t", 0).0 - 3);
        },
        |pair| pair.east.set_denied("t", true, false),
    ];
    for (case, cause) in causes.into_iter().enumerate() {
        let mut pair = Pair::rolling();
        pair.write_to_both();
        pair.settle();
        cause(&mut pair);
        pair.forward.start(1);
        pair.write_to_both();
        pair.forward.run_for(5 * SECOND);
        pair.east.set_denied("t", false, false);
        pair.settle();
        assert!(has_tagged_producer(&pair.forward), "case {case}");
        assert_eq!(numbers(&pair.west), Vec::from_iter(0..pair.written), "case {case}");
        assert_eq!(BTreeSet::from_iter(numbers(&pair.east)).len(), pair.written, "case {case}");
    }
}

#[test]
fn an_uncommitted_successor_from_before_the_start_is_not_continued() {
    let mut pair = Pair::one_way();
    pair.east.refuse_known_producers("t", 0);
    pair.crash_before_commit();
    pair.start_rolling();
    pair.write_to_both();
    pair.check_from(0);
    assert!(has_tagged_producer(&pair.forward));
}

#[test]
fn an_idle_direction_restarts_without_reading_what_applications_have_written() {
    let mut pair = Pair::rolling();
    pair.write(Side::Target, 2_000);
    pair.settle();
    pair.settle();
    let offset_syncs = committed_syncs(&pair.forward);
    assert_eq!((offset_syncs.newest().source, offset_syncs.newest().target), (2_010, 10));
    assert_eq!(offset_syncs.next_copy_from(), 2_010);
    pair.forward.start(1);
    pair.write(Side::Source, 1);
    // A step has one fetch of at most 28 records.
    for _ in 0..20 {
        pair.forward.step();
    }
    assert_eq!(pair.east.end("t", 0).0, 2_011);
    pair.check_from(0);
}

#[test]
fn a_direction_that_was_idle_for_longer_than_the_retention_repeats_and_reports_nothing() {
    for busy_side in [Side::Source, Side::Target] {
        let mut pair = Pair::rolling();
        pair.write(busy_side, 100);
        pair.settle();
        pair.settle();
        for cluster in [&pair.west, &pair.east] {
            cluster.delete_records("t", 0, 100);
            cluster.forget_producers("t", 0);
        }
        pair.crash_before_commit();
        pair.forward.start(1);
        pair.reverse.start(1);
        pair.write_to_both();
        pair.check_from(100);
    }
}

#[test]
fn uncommitted_copies_are_found_in_a_target_that_ends_before_the_passed_offsets() {
    let mut pair = Pair::rolling();
    pair.write(Side::Target, 100);
    pair.settle();
    pair.settle();
    pair.crash_before_commit();
    // As if the target had lost 390 records of applications before these copies.
    let mut committed = pair.west.group_offset(GROUP, "t", 0).expect("it is committed");
    committed.metadata = committed.metadata.replace("/+0-110", "/+0-500");
    pair.west.set_group_offset(GROUP, "t", 0, committed);
    assert_eq!(committed_syncs(&pair.forward).next_copy_from(), 500);
    pair.east.forget_producers("t", 0);
    pair.forward.start(1);
    pair.check_from(0);
}

#[test]
fn a_route_without_tags_is_held_at_a_copy_from_its_target_until_its_offset_is_moved() {
    let mut pair = Pair::rolling();
    pair.write(Side::Target, 5);
    pair.reverse.run_until("the records are copied", |world| world.is_copied(0));
    pair.forward.tags_copies = false;
    pair.forward.is_rolling = false;
    pair.forward.start(1);
    pair.forward.run_until("it is held", |world| matches!(world.held(0), Some(Reason::Waiting { .. })));
    pair.forward.process = None;
    pair.west.set_group_offset(GROUP, "t", 0, without_metadata(pair.west.end("t", 0)));
    pair.write(Side::Source, 5);
    pair.forward.start(1);
    pair.forward.run_until("the new records are copied", |world| world.is_copied(0));
    assert_eq!(numbers(&pair.east), Vec::from_iter(0..pair.written));
}

#[test]
fn the_lag_time_of_an_idle_direction_is_not_the_age_of_its_last_copy() {
    let mut pair = Pair::rolling();
    for _ in 0..500 {
        pair.east.append_text("t", 0, "key", "recent", TIMESTAMP_MS + 99_000);
    }
    pair.write(Side::Source, 1);
    pair.reverse.run_until("the records are copied", |world| world.is_copied(0));
    // The lane learns the end of the source before it reads on.
    pair.forward.now += SECOND;
    pair.forward.run_until("half of the copies are passed", |world| {
        world.statuses()[0].progress.next_offset > Some(NextOffset(250))
    });
    let progress = pair.forward.statuses().remove(0).progress;
    assert!(progress.lag().records() > 0 && progress.lag_time < 2 * SECOND, "{progress:?}");
}

#[test]
fn a_refused_producer_id_is_replaced_at_once_while_transactions_move_the_end_of_the_target() {
    let mut pair = Pair::rolling();
    pair.east.refuse_known_producers("t", 0);
    pair.write(Side::Source, 5);
    let deadline = pair.forward.now + 2 * SECOND;
    while producers(&pair.east).len() < 2 {
        assert!(pair.forward.now < deadline, "the producer id is not replaced");
        pair.east.open_transaction("t", 0);
        pair.write(Side::Target, 1);
        pair.forward.step();
        pair.east.end_transaction("t", 0, true);
        pair.forward.step();
    }
    pair.check_from(0);
}

#[test]
fn a_frozen_owner_from_before_the_start_returns_no_record() {
    // The owner freezes at each step of a copy. It does not notice that if its clock stands still too, and a check does
    // not stop it if its own commit arrives late.
    for (steps, notices, commits_late) in
        (0..4).flat_map(|steps| [(steps, true, false), (steps, true, true), (steps, false, false)])
    {
        let mut pair = Pair::one_way();
        let own_commit = pair.west.group_offset(GROUP, "t", 0).expect("it is committed");
        pair.write(Side::Source, 3);
        for _ in 0..steps {
            pair.forward.step();
        }
        let frozen = pair.forward.process.take();
        let frozen_at = pair.forward.now;
        pair.start_rolling();
        pair.write(Side::Target, 5);
        pair.settle();

        let owner = std::mem::replace(&mut pair.forward.process, frozen);
        let later = pair.forward.now + 5 * SECOND;
        if !notices {
            pair.forward.now = frozen_at;
        }
        if commits_late {
            pair.west.set_group_offset(GROUP, "t", 0, own_commit);
        }
        pair.forward.run_for(3 * SECOND);
        assert_eq!(numbers(&pair.east), Vec::from_iter(0..pair.written), "{steps} {notices} {commits_late}");
        pair.forward.process = owner;
        pair.forward.now = later;
        pair.write_to_both();
        pair.check_from(0);
    }
}

#[test]
fn a_target_that_hides_producer_ids_gets_one_batch_and_the_others_when_it_shows_them() {
    let mut pair = Pair::rolling();
    pair.west.change_headers("t", 0, |header| header.producer = -1);
    pair.write(Side::Target, 200);
    for _ in 0..2 {
        pair.reverse.start(1);
        pair.reverse.run_for(MINUTE);
        pair.reverse.run_until("it is held", |world| matches!(world.held(0), Some(Reason::Waiting { .. })));
        assert!(pair.west.end("t", 0).0 <= 10 + 28, "more than one response is copied");
    }
    pair.west.change_headers("t", 0, |_| ());
    pair.check_from(0);
}

#[test]
fn records_do_not_circle_if_both_clusters_begin_to_hide_producer_ids() {
    let mut pair = Pair::rolling();
    for _ in 0..2 {
        pair.write_to_both();
        pair.settle();
    }
    for world in [&mut pair.forward, &mut pair.reverse] {
        world.target.change_headers("t", 0, |header| header.producer = -1);
        world.run_for(2 * MINUTE);
    }
    pair.write(Side::Source, 1);
    for _ in 0..10 {
        pair.forward.run_for(5 * SECOND);
        pair.reverse.run_for(5 * SECOND);
    }
    assert_eq!(numbers(&pair.east), Vec::from_iter(0..pair.written));
}

#[test]
fn after_the_end_only_new_records_of_other_producers_are_reported() {
    let mut pair = Pair::rolling();
    pair.write(Side::Target, 50);
    pair.forward.is_rolling = false;
    pair.forward.start(1);
    pair.forward.run_for(MINUTE);
    assert_eq!(pair.forward.incidents(), (0, 0));
    pair.write(Side::Target, 3);
    pair.forward.run_for(MINUTE);
    assert_eq!(pair.forward.incidents(), (3, 0));
}
