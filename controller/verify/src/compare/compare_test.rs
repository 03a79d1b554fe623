use std::cell::Cell;

use futures_util::FutureExt;
use kafka_core::batch::{Builder, Codec, RawRecord};

use super::*;

const ALL: Bounds = Bounds {
    is_source_hidden: false,
    has_computed_copies: true,
    copied_until: SourceOffset::MAX,
    source_start: SourceOffset::new(0),
    target_start: TargetOffset::new(0),
    source_end: SourceOffset::MAX,
    target_end: TargetOffset::MAX,
    passed_from: None,
    has_source_duplicates: false,
    may_lack: MayLack { source: false, target: false },
    keeps_offsets: false,
};

/// Batches of both sides.
#[derive(Default)]
struct Logs {
    source: VecDeque<Batch>,
    target: VecDeque<Batch>,
    has_gap: bool,
    read_of_target: Vec<Batch>,
    rereads: Cell<usize>,
    stranded: Option<(Side, Range<i64>)>,
}

impl Feed for Logs {
    async fn next(&mut self, side: Side) -> Result<Option<Batch>, Error> {
        if side == Side::Source {
            return Ok(self.source.pop_front());
        }
        self.read_of_target.extend(self.target.front().cloned());
        Ok(self.target.pop_front())
    }

    async fn reread(&self, _: Range<i64>, visit: impl FnMut(&Batch) -> Result<(), Error>) -> Result<(), Error> {
        self.rereads.set(self.rereads.get() + 1);
        self.read_of_target.iter().try_for_each(visit)
    }

    fn take_gap(&mut self) -> bool {
        std::mem::take(&mut self.has_gap)
    }

    fn is_stranded(&self, side: Side, _: i64, offset: i64) -> bool {
        self.stranded.as_ref().is_some_and(|(at, offsets)| *at == side && offsets.contains(&offset))
    }
}

/// Batches of `size` records with these numbers as values.
fn log(first_offset: i64, size: usize, numbers: impl IntoIterator<Item = u32>) -> VecDeque<Batch> {
    let numbers: Vec<u32> = numbers.into_iter().collect();
    let mut offset = first_offset;
    let batch = |numbers: &[u32]| {
        let mut builder = Builder::new(Codec::None);
        for number in numbers {
            let [a, b, c, d] = number.to_be_bytes();
            builder.push(&RawRecord { offset: 0, timestamp_ms: i64::from(*number), body: &[1, 8, a, b, c, d, 0] });
        }
        let batch = builder.finish(offset, 0).expect("there is no codec");
        offset += numbers.len() as i64;
        batch
    };
    numbers.chunks(size).map(batch).collect()
}

fn differences(source: VecDeque<Batch>, target: VecDeque<Batch>, terms: Bounds) -> (u64, Vec<Difference>) {
    let compared =
        compare(&mut Logs { source, target, ..Logs::default() }, terms).now_or_never().unwrap().expect("no damage");
    assert!(!compared.is_cut);
    (compared.equal, compared.differences)
}

fn difference(kind: Kind, source: impl Into<Option<i64>>, target: impl Into<Option<i64>>, records: u64) -> Difference {
    Difference { kind, source_offset: source.into(), target_offset: target.into(), records }
}

#[test]
fn equal_records_have_no_differences_however_they_are_batched() {
    for size in [10, 7] {
        assert_eq!(differences(log(0, 10, 0..1_000), log(50, size, 0..1_000), ALL), (1_000, vec![]));
    }
}

#[test]
fn each_kind_of_difference_is_found_at_its_offsets() {
    for size in [10, 7] {
        let mut copy: Vec<u32> = (0..10_000).collect();
        copy[9_000] = 77_777;
        copy.swap(7_000, 7_001);
        copy.insert(5_001, 4_000);
        copy.insert(3_000, 88_888);
        copy.drain(1_000..1_003);
        let (equal, found) = differences(log(0, 10, 0..10_000), log(0, size, copy), ALL);
        assert_eq!(equal, 10_000 - 3 - 2 - 1, "{found:?}");
        let expected = [
            difference(Kind::Missing, 1_000, None, 3),
            difference(Kind::Extra, None, 2_997, 1),
            difference(Kind::Duplicate, None, 4_999, 1),
            difference(Kind::Moved, 7_000, 7_000, 1),
            difference(Kind::Changed, 9_000, 8_999, 1),
        ];
        assert_eq!(found.len(), expected.len(), "{found:?}");
        for (found, expected) in found.iter().zip(expected) {
            // Of two swapped records, either one has moved.
            if expected.kind != Kind::Moved {
                assert_eq!(*found, expected);
            }
            assert_eq!(found.kind, expected.kind);
        }
    }
}

#[test]
fn many_differences_need_no_more_reads_than_one() {
    for size in [10, 7] {
        // Each block ends with ten of its records a second time. It is longer than what a difference reads ahead.
        let block = |first: u32| (first..first + 2_000).chain(first + 1_500..first + 1_510);
        let copy = (0..20).flat_map(|index| block(index * 2_000));
        let mut logs = Logs { source: log(0, 10, 0..40_000), target: log(0, size, copy), ..Logs::default() };
        let compared = compare(&mut logs, ALL).now_or_never().unwrap().unwrap();
        let expected = (0..20_i64).map(|index| difference(Kind::Duplicate, None, index * 2_010 + 2_000, 10));
        assert_eq!(compared.differences, Vec::from_iter(expected));
        assert_eq!(logs.rereads.get(), 1);
    }
}

#[test]
fn a_long_block_that_arrived_twice_is_one_difference() {
    let copy = (0..6_000).chain(1_000..8_000);
    let (equal, found) = differences(log(0, 100, 0..8_000), log(0, 100, copy), ALL);
    assert_eq!((equal, found), (8_000, vec![difference(Kind::Duplicate, None, 6_000, 5_000)]));
}

#[test]
fn records_that_are_not_copied_yet_are_no_difference() {
    let terms = Bounds { copied_until: SourceOffset::new(50), ..ALL };
    assert_eq!(differences(log(0, 10, 0..5_000), log(0, 10, 0..60), terms), (60, vec![]));
    let (_, found) = differences(log(0, 10, 0..5_000), log(0, 10, 0..40), terms);
    assert_eq!(found, [difference(Kind::Missing, 40, None, 10)]);
    let (_, found) = differences(log(0, 10, 0..5_000), log(0, 10, (0..40).chain(41..60)), terms);
    assert_eq!(found, [difference(Kind::Missing, 40, None, 1)]);
}

#[test]
fn records_that_one_side_has_removed_are_no_difference() {
    let terms = Bounds { may_lack: MayLack { source: true, target: true }, ..ALL };
    for (here, there) in [(300, 0), (0, 300)] {
        assert_eq!(differences(log(9, 10, here..1_000), log(9, 10, there..1_000), terms), (700, vec![]));
    }
    let (_, found) = differences(log(0, 10, 300..1_000), log(0, 10, (0..500).chain(501..1_000)), terms);
    assert_eq!(found, [difference(Kind::Missing, 200, None, 1)]);
}

#[test]
fn records_that_the_source_has_removed_excuse_nothing_that_the_target_lacks() {
    let terms = Bounds { may_lack: MayLack { source: true, target: false }, ..ALL };
    assert_eq!(differences(log(300, 10, 300..1_000), log(0, 10, 0..1_000), terms), (700, vec![]));
    let within_batch = Bounds { source_start: SourceOffset::new(305), target_start: TargetOffset::new(0), ..terms };
    assert_eq!(differences(log(300, 10, 300..1_000), log(0, 10, 305..1_000), within_batch), (695, vec![]));
    for (there, missing) in [(500..1_000, 200), (0..0, 700)] {
        let (_, found) = differences(log(300, 10, 300..1_000), log(0, 10, there), terms);
        assert_eq!(found, [difference(Kind::Missing, 300, None, missing)]);
    }
}

#[test]
fn each_record_of_the_source_is_counted_once() {
    let terms =
        Bounds { copied_until: SourceOffset::new(500), may_lack: MayLack { source: false, target: true }, ..ALL };
    let mut logs = Logs { source: log(0, 10, 0..1_000), target: log(0, 10, 100..700), ..Logs::default() };
    let compared = compare(&mut logs, terms).now_or_never().unwrap().expect("no damage");
    assert_eq!((compared.skipped, compared.equal, compared.uncopied_from), (100, 600, Some(700)));
}

#[test]
fn sides_with_nothing_in_common_end_the_comparison() {
    let mut logs =
        Logs { source: log(0, 1_000, 0..1_100_000), target: log(0, 1_000, 2_000_000..3_100_000), ..Logs::default() };
    let compared = compare(&mut logs, ALL).now_or_never().unwrap().expect("no damage");
    assert_eq!(compared.differences, [difference(Kind::Unrelated, 0, 0, 0)]);
    assert!(compared.is_cut);
}

#[test]
fn with_identical_offsets_an_equal_record_at_another_offset_is_a_difference() {
    for size in [10, 7] {
        let target = log(0, size, 0..100).into_iter().chain(log(103, size, 100..300)).collect();
        let found = differences(log(0, 10, 0..300), target, Bounds { keeps_offsets: true, ..ALL });
        assert_eq!(found, (100, vec![difference(Kind::OtherOffset, 100, 103, 200)]));
    }
}

#[test]
fn of_a_compacted_partition_the_offsets_that_both_sides_have_are_compared() {
    let source = [log(0, 5, 0..10), log(20, 5, 20..40)].into_iter().flatten().collect();
    let target = [log(5, 3, 5..25), log(25, 3, [0, 0]), log(27, 3, 27..30)].into_iter().flatten().collect();
    let found = compare_by_offset(
        &mut Logs { source, target, ..Logs::default() },
        Bounds {
            copied_until: SourceOffset::new(30),
            source_end: SourceOffset::new(40),
            target_end: TargetOffset::new(30),
            ..ALL
        },
    )
    .now_or_never()
    .unwrap()
    .unwrap();
    assert_eq!((found.equal, found.unpaired, found.uncopied_from), (13, 15, Some(30)));
    assert_eq!(found.differences, [difference(Kind::Changed, 25, 25, 2)]);
}

#[test]
fn a_compacted_copy_that_has_lost_its_end_lacks_records() {
    let logs = &mut Logs { source: log(0, 5, 0..20), target: log(0, 5, 0..10), ..Logs::default() };
    let found =
        compare_by_offset(logs, Bounds { source_end: SourceOffset::MAX, target_end: TargetOffset::new(15), ..ALL })
            .now_or_never()
            .unwrap()
            .unwrap();
    let lost = Difference { kind: Kind::Missing, source_offset: Some(15), target_offset: None, records: 5 };
    assert_eq!((found.equal, found.unpaired, found.differences), (10, 5, vec![lost]));
}

#[test]
fn among_the_records_of_other_routes_only_missing_ones_are_differences() {
    // Another source has an equal record 70, which arrives first.
    let mixed = (0..90).filter(|number| ![40, 41].contains(number)).flat_map(|number| [number, 1_000 + number]);
    let logs =
        &mut Logs { source: log(0, 10, 0..100), target: log(0, 7, [70].into_iter().chain(mixed)), ..Logs::default() };
    let found =
        compare_shared(logs, Bounds { copied_until: SourceOffset::new(80), ..ALL }).now_or_never().unwrap().unwrap();
    assert_eq!((found.equal, found.foreign, found.uncopied_from), (88, 89, Some(90)));
    assert_eq!(found.differences, [difference(Kind::Missing, 40, None, 2)]);
}

#[test]
fn differences_are_joined_across_markers_but_not_across_equal_records() {
    let source = || (0..10_u32).flat_map(|index| log(i64::from(index) * 6, 5, index * 5..index * 5 + 5)).collect();
    let target = || log(0, 5, (0..5).chain(20..21).chain(40..50));
    let expected = [difference(Kind::Missing, 6, None, 15), difference(Kind::Missing, 25, None, 19)];
    assert_eq!(differences(source(), target(), ALL).1, expected);
    let logs = &mut Logs { source: source(), target: target(), ..Logs::default() };
    assert_eq!(compare_shared(logs, ALL).now_or_never().unwrap().unwrap().differences, expected);
}

fn compared(source: VecDeque<Batch>, target: VecDeque<Batch>, terms: Bounds) -> Compared {
    // A comparison that continues finds the earlier records of the target by a second read.
    let (earlier, target): (VecDeque<_>, _) =
        target.into_iter().partition(|batch| batch.header.next_offset() <= terms.target_start.get());
    let mut logs = Logs { source, target, read_of_target: Vec::from(earlier), ..Logs::default() };
    compare(&mut logs, terms).now_or_never().unwrap().expect("no damage")
}

#[test]
fn the_position_is_before_the_first_record_that_is_not_copied() {
    let terms = Bounds {
        copied_until: SourceOffset::new(50),
        source_end: SourceOffset::new(100),
        target_end: TargetOffset::new(1_065),
        source_start: SourceOffset::new(0),
        target_start: TargetOffset::new(1_000),
        ..ALL
    };
    let position = compared(log(0, 10, 0..100), log(1_000, 7, 0..65), terms).position;
    assert_eq!((position.source.get(), position.target.get()), (65, 1_065));
    // Markers and dropped records are passed only as far as the route has passed them.
    let position = compared(log(0, 10, 0..40), log(1_000, 10, 0..40), terms).position;
    assert_eq!((position.source.get(), position.target.get()), (50, 1_065));
}

#[test]
fn a_comparison_that_continues_recognises_duplicates_of_earlier_records() {
    let terms = Bounds {
        source_start: SourceOffset::new(500),
        target_start: TargetOffset::new(500),
        passed_from: Some(TargetOffset::ZERO),
        ..ALL
    };
    let target = log(0, 10, (0..500).chain(100..110).chain(500..600));
    let found = compared(log(500, 10, 500..600), target, terms);
    assert_eq!((found.equal, found.differences), (100, vec![difference(Kind::Duplicate, None, 500, 10)]));
}

#[test]
fn duplicates_of_the_opposite_route_are_not_missing_but_other_records_are() {
    let source = || log(0, 10, (0..50).chain(40..100));
    let target = || log(0, 10, (0..80).chain(81..100));
    assert_eq!(compared(source(), target(), ALL).differences.len(), 2);
    let found = compared(source(), target(), Bounds { has_source_duplicates: true, ..ALL });
    assert_eq!(found.differences, [difference(Kind::Missing, 90, None, 1)]);
}

#[test]
fn the_copies_of_two_owners_that_write_in_turns_are_only_duplicates() {
    let twice = || log(0, 2, (0..10).chain((10..20).step_by(2).flat_map(|n| [n, n + 1, n, n + 1])).chain(20..30));
    let found = compared(log(0, 2, 0..30), twice(), Bounds { passed_from: Some(TargetOffset::ZERO), ..ALL });
    let kinds = Vec::from_iter(found.differences.iter().map(|difference| (difference.kind, difference.records)));
    assert_eq!((found.equal, kinds), (30, vec![(Kind::Duplicate, 2); 5]));
    let reverse = compared(twice(), log(0, 2, 0..30), Bounds { has_source_duplicates: true, ..ALL });
    assert_eq!((reverse.equal, reverse.differences), (30, vec![]));
}

#[test]
fn records_that_an_application_writes_again_after_a_failover_are_no_copies_of_the_stranded_ones() {
    let by = |producer: i64, mut batches: VecDeque<Batch>| {
        batches.iter_mut().for_each(|batch| batch.header.producer = producer);
        batches
    };
    let copier = common::offset_syncs::computed_producer_id("a route");
    for (size, side) in [(10, Side::Source), (7, Side::Source), (10, Side::Target), (7, Side::Target)] {
        let old = [by(1, log(0, 10, 0..30)), by(copier, log(30, size, 20..50))];
        let new = [by(copier, log(0, 10, 0..20)), by(2, log(20, size, 20..50))];
        let sides = if side == Side::Source { [old, new] } else { [new, old] };
        let [source, target] = sides.map(|parts| parts.into_iter().flatten().collect());
        let mut logs = Logs { source, target, stranded: Some((side, 20..30)), ..Logs::default() };
        let found = compare(&mut logs, ALL).now_or_never().unwrap().unwrap();
        assert_eq!((found.equal, found.stranded, found.differences), (50, 10, vec![]));
    }
}
