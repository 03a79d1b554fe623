use std::cell::Cell;
use std::collections::BTreeMap;
use std::ops::Range;

use futures_util::FutureExt;
use kafka_core::batch::{Builder, Codec, RawRecord, body};
use kafka_core::client::batches::Fetched;
use kafka_core::record::Record;
use proptest::prelude::*;

use super::*;

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
struct Row {
    key: i64,
    value: i64,
    timestamp_ms: i64,
}

/// By offset.
type Rows = BTreeMap<i64, Row>;

/// Distinct records, three in a millisecond.
fn numbered(numbers: Range<i64>) -> Vec<Row> {
    numbers.map(|number| Row { key: number, value: number, timestamp_ms: 1_000 + number / 3 }).collect()
}

/// The records of another producer, with the same keys and timestamps.
fn others(numbers: Range<i64>) -> Vec<Row> {
    numbered(numbers).into_iter().map(|row| Row { value: -1, ..row }).collect()
}

fn rows(parts: &[Vec<Row>]) -> Rows {
    (0..).zip(parts.concat()).collect()
}

fn end(rows: &Rows) -> i64 {
    rows.last_key_value().map_or(0, |(offset, _)| offset + 1)
}

/// A response with one batch of up to 20 records.
fn fetch(rows: &Rows, from: i64) -> Fetched {
    let base_offset = *rows.range(from..).next().unwrap().0;
    let mut builder = Builder::new(Codec::None);
    for row in (base_offset..base_offset + 20).map_while(|offset| rows.get(&offset)) {
        let key = row.key.to_be_bytes();
        let value = row.value.to_be_bytes();
        let record = Record {
            offset: 0,
            leader_epoch: None,
            timestamp_ms: None,
            key: Some(&key),
            value: Some(&value),
            headers: &[],
        };
        builder.push(&RawRecord { offset: 0, timestamp_ms: row.timestamp_ms, body: &body(&record) });
    }
    let batches = builder.finish(base_offset, 0).unwrap().bytes().clone();
    Fetched { batches, last_stable_offset: end(rows), ..Fetched::default() }
}

/// `log_starts` has the log start offsets of source and target.
fn search_and_count(
    source: &Rows,
    target: &Rows,
    log_starts: [i64; 2],
    fetches: &Cell<usize>,
) -> Option<ExistingCopies> {
    let [source_log, target_log] = [(source, log_starts[0]), (target, log_starts[1])].map(|(rows, start)| {
        Log::from_fn(start..end(rows), move |offset| {
            fetches.set(fetches.get() + 1);
            Ok(fetch(rows, offset))
        })
    });
    let offset_for_time = async |side: Side, timestamp_ms: i64| {
        let (rows, start) = if side == Side::Source { (source, log_starts[0]) } else { (target, log_starts[1]) };
        Ok(rows
            .range(start..)
            .find(|(_, row)| row.timestamp_ms >= timestamp_ms)
            .map_or(end(rows), |(offset, _)| *offset))
    };
    let transform = Transform::default();
    Search::new(&source_log, &target_log, &transform, offset_for_time).run(1 << 20).now_or_never().unwrap().unwrap()
}

fn search(source: &Rows, target: &Rows) -> Option<ExistingCopies> {
    search_and_count(source, target, [0, 0], &Cell::new(0))
}

fn start(source: &[Vec<Row>], target: &[Vec<Row>]) -> Result<i64, Ambiguity> {
    search(&rows(source), &rows(target)).map_or(Ok(0), |copies| copies.ambiguity.map_or(Ok(copies.next_offset), Err))
}

#[test]
fn a_long_copy_is_read_only_at_its_ends() {
    let fetches = Cell::new(0);
    let copies =
        search_and_count(&rows(&[numbered(0..50_000)]), &rows(&[numbered(0..30_001)]), [0, 0], &fetches).unwrap();
    assert_eq!((copies.next_offset, copies.records, copies.ambiguity), (30_001, 30_001, None));
    assert_eq!((copies.beginning, copies.is_middle_short), (Beginning::Complete, false));
    assert!(fetches.get() < 50, "{} fetches", fetches.get());
}

#[test]
fn the_start_follows_the_last_copy() {
    let source = [numbered(0..3_000)];
    for (case, target, expected) in [
        ("empty", vec![], Ok(0)),
        ("unrelated", vec![others(0..3_000)], Ok(0)),
        ("one copy", vec![numbered(0..1)], Ok(1)),
        ("copied twice", vec![numbered(0..900), numbered(0..900)], Ok(900)),
        ("stopped while it repeated records", vec![numbered(0..900), numbered(300..500)], Ok(900)),
        ("other records follow", vec![numbered(0..900), others(900..1_400)], Ok(900)),
        ("between other records", vec![others(2_000..2_300), numbered(0..300), others(2_300..2_600)], Ok(300)),
        ("two directions", vec![numbered(0..500), numbered(700..900), numbered(500..700)], Ok(900)),
        ("a recent gap", vec![numbered(0..880), numbered(881..900)], Err(Ambiguity::MissingCopy { offset: 880 })),
        ("a stray copy", vec![numbered(0..50), numbered(2_900..2_901)], Err(Ambiguity::MissingCopy { offset: 2_899 })),
        ("one batch of many", vec![others(0..200), numbered(200..400)], Err(Ambiguity::Scattered)),
    ] {
        assert_eq!(start(&source, &target), expected, "{case}");
    }
}

#[test]
fn the_last_copy_is_found_far_before_the_end_of_an_aggregate() {
    let mixed = |numbers: Range<i64>| {
        Vec::from_iter(numbered(numbers.clone()).into_iter().zip(others(numbers)).flat_map(<[Row; 2]>::from))
    };
    let target = rows(&[mixed(0..2_000), others(2_000..90_000)]);
    let found = |source: &[Vec<Row>], target: &Rows| {
        let copies = search(&rows(source), target).unwrap();
        (copies.next_offset, copies.ambiguity)
    };
    assert_eq!(found(&[numbered(0..2_000)], &target), (2_000, None), "a quiet source");
    assert_eq!(found(&[numbered(0..2_000), numbered(89_990..90_100)], &target), (2_000, None), "new records");
    assert_eq!(found(&[numbered(0..9_000)], &target), (2_000, Some(Ambiguity::EndNotFound)), "a long pause");
    let with_gap = rows(&[mixed(0..1_995), mixed(1_996..2_000), others(2_000..90_000)]);
    assert_eq!(found(&[numbered(0..2_000)], &with_gap), (2_000, Some(Ambiguity::MissingCopy { offset: 1_995 })));
    // The timestamps of a backlog do not lead to its copies.
    let joined = rows(&[others(0..20_000), numbered(0..20_000), mixed(20_000..21_000), others(21_000..90_000)]);
    assert_eq!(found(&[numbered(0..21_000)], &joined), (21_000, Some(Ambiguity::Scattered)));
}

#[test]
fn retention_on_either_side_keeps_the_end() {
    let source = rows(&[numbered(0..5_000)]);
    let target = rows(&[numbered(0..4_000)]);
    for (log_starts, expected) in [
        ([1_000, 1_000], Some((4_000, Beginning::Complete))),
        ([3_990, 0], Some((4_000, Beginning::Complete))),
        ([0, 3_000], Some((4_000, Beginning::Deleted))),
        ([4_000, 0], None),
    ] {
        let copies = search_and_count(&source, &target, log_starts, &Cell::new(0));
        assert_eq!(copies.and_then(|copies| copies.ambiguity), None, "{log_starts:?}");
        assert_eq!(copies.map(|copies| (copies.next_offset, copies.beginning)), expected, "{log_starts:?}");
    }
}

#[test]
fn equal_records_are_counted_from_a_distinct_one() {
    let equal = |count| numbered(7..8).repeat(count);
    assert_eq!(start(&[numbered(0..1), equal(500)], &[numbered(0..1), equal(300)]), Ok(301));
    assert_eq!(start(&[equal(500)], &[equal(500)]), Ok(500));
    assert_eq!(start(&[equal(500)], &[equal(300)]), Err(Ambiguity::EqualRecords));
}

#[test]
fn timestamps_need_no_order() {
    let timestamps: [fn(i64) -> i64; 4] =
        [|_| 5, |_| -1, |key| 100_000 - key, |key| if key % 50 == 0 { 0 } else { key }];
    for (case, timestamp) in timestamps.into_iter().enumerate() {
        let with_time = |row: Row| Row { timestamp_ms: timestamp(row.key), ..row };
        let log = |count| [Vec::from_iter(numbered(0..count).into_iter().map(with_time))];
        assert_eq!(start(&log(6_000), &log(4_000)), Ok(4_000), "case {case}");
    }
}

#[test]
fn a_late_beginning_and_a_short_middle_are_reported() {
    let source = rows(&[numbered(0..5_000)]);
    let late = search(&source, &rows(&[numbered(2_000..4_000)])).unwrap();
    assert_eq!((late.beginning, late.next_offset, late.records), (Beginning::Late(2_000), 4_000, 2_000));
    let short = search(&source, &rows(&[numbered(0..1_000), numbered(1_001..4_000)])).unwrap();
    assert_eq!((short.is_middle_short, short.next_offset, short.ambiguity), (true, 4_000, None));
}

/// How a source was written, and how a replicator has copied it.
#[derive(Clone, Debug)]
struct History {
    /// One random number for each source record.
    draws: Vec<u16>,
    /// In thousandths of the source.
    copied: [usize; 2],
    starts_late: bool,
    records_per_ms: i64,
    disorder_ms: i64,
    /// With `None`, all records differ.
    distinct_values: Option<i64>,
    /// The thousandths of each log that compaction has passed.
    cleaned: Option<[i64; 2]>,
    has_offset_gaps: bool,
    has_other_producer: bool,
    /// The records that another producer has written after the last copy.
    later_records: i64,
    /// Another partitioner sends runs of so many records to one of two partitions.
    partitioner_run: Option<usize>,
}

prop_compose! {
    fn histories()(
        draws in prop_oneof![prop::collection::vec(any::<u16>(), 1..30), prop::collection::vec(any::<u16>(), 30..900)],
        copied in [0..=1_000_usize, 0..=1_000],
        starts_late in prop::bool::weighted(0.3),
        records_per_ms in prop::sample::select(vec![1, 5, 200, 10_000]),
        disorder_ms in prop::sample::select(vec![1, 1, 20, 5_000]),
        distinct_values in prop::option::weighted(0.4, 1..5_i64),
        cleaned in prop::option::weighted(0.3, [0..1_000_i64, 0..1_000]),
        has_offset_gaps in prop::bool::weighted(0.3),
        has_other_producer in prop::bool::weighted(0.3),
        later_records in prop_oneof![3 => Just(0), 1 => 100..1_500_i64],
        partitioner_run in prop::option::weighted(0.2, 1..40_usize),
    ) -> History {
        History {
            draws, copied, starts_late, records_per_ms, disorder_ms, distinct_values, has_offset_gaps,
            has_other_producer, later_records, partitioner_run,
            // If compaction removes one of two equal records, no log tells which one was copied.
            cleaned: if distinct_values.is_some() { None } else { cleaned },
        }
    }
}

impl History {
    /// Both logs, and the source offsets of the copied records.
    fn logs(&self) -> (Rows, Rows, Vec<i64>) {
        let position = |thousandths: usize| (self.draws.len() * thousandths).div_ceil(1_000);
        let [one, other] = self.copied.map(position);
        let first = if self.starts_late { one.min(other) } else { 0 };
        let mut source = Rows::new();
        let mut target = Rows::new();
        let mut copied = Vec::new();
        for (index, draw) in self.draws.iter().map(|draw| i64::from(*draw)).enumerate() {
            let number = index as i64;
            let value = self.distinct_values.map_or(number, |count| draw % count);
            let key = if self.cleaned.is_some() { draw % 61 } else { value };
            let row = Row { key, value, timestamp_ms: number / self.records_per_ms + draw % self.disorder_ms };
            let offset = end(&source) + i64::from(self.has_offset_gaps && draw % 7 == 0);
            source.insert(offset, row);
            let is_read = (first..one.max(other)).contains(&index);
            let is_elsewhere = self.partitioner_run.is_some_and(|run| self.draws[index / run] < u16::MAX / 2);
            if is_read && !is_elsewhere {
                target.insert(end(&target), row);
                copied.push(offset);
            }
            if is_read && is_elsewhere || self.has_other_producer && draw % 11 < 3 {
                target.insert(end(&target), Row { key: -1 - number, ..row });
            }
        }
        let last_ms = target.last_key_value().map_or(0, |(_, row)| row.timestamp_ms);
        for number in 0..self.later_records {
            target.insert(end(&target), Row { key: i64::MIN + number, value: 0, timestamp_ms: last_ms + number });
        }
        if let Some([at_source, at_target]) = self.cleaned {
            compact(&mut source, at_source);
            compact(&mut target, at_target);
        }
        (source, target, copied)
    }
}

fn compact(rows: &mut Rows, thousandths: i64) {
    let until = end(rows) * thousandths / 1_000;
    let latest = BTreeMap::from_iter(rows.range(..until).map(|(offset, row)| (row.key, *offset)));
    rows.retain(|offset, row| *offset >= until || latest[&row.key] == *offset);
}

proptest! {
    // Each step of shrinking repeats a search.
    #![proptest_config(ProptestConfig { max_shrink_time: 10_000, ..seeded::cases(400) })]

    #[test]
    fn copying_never_continues_beyond_the_last_copy(history in histories()) {
        let (source, target, copied) = history.logs();
        let true_end = copied.last().map_or(0, |offset| offset + 1);
        let found = search(&source, &target);
        if found.is_some_and(|copies| copies.ambiguity.is_some()) {
            let has_cause = history.distinct_values.is_some()
                || history.partitioner_run.is_some()
                || history.starts_late && (history.has_other_producer || history.cleaned.is_some())
                || history.later_records > 0 && (history.starts_late || history.cleaned.is_some());
            prop_assert!(has_cause, "it waits without a cause: {found:?}");
            return Ok(());
        }
        let start = found.map_or(0, |copies| copies.next_offset);
        prop_assert!(start <= true_end, "the copies end at {true_end}: {found:?}");
        if history.distinct_values.is_none() {
            let repeated = source.range(start..true_end).find(|(_, row)| target.values().any(|copy| copy == *row));
            prop_assert_eq!(repeated, None, "{:?}", found);
        }
        if history.distinct_values.is_none() && history.cleaned.is_none() && let Some(copies) = found {
            let skipped = source.range(..start).rev().take(EVIDENCE_RECORDS_MIN / 2).find(|(offset, _)| {
                **offset > copied[0] && !copied.contains(offset)
            });
            prop_assert_eq!(skipped, None, "{:?}", copies);
            let is_complete = source.keys().next() == copied.first();
            prop_assert_eq!(copies.beginning == Beginning::Complete, is_complete, "{:?}", copies);
        }
    }
}
