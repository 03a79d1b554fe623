use std::cell::Cell;

use common::batch_filter::BatchFilter;
use common::offset_syncs::{OffsetSync, OffsetSyncs, successor};
use common::origin_tag::OriginTag;
use futures_util::FutureExt;
use kafka_core::batch::{Batch, Builder, Codec, ProducerSequence, RawRecord};
use kafka_core::client::batches::Fetched;
use kafka_core::error::Error;
use logs::compare::Log;
use model::table::Cursor;

use super::count;
use super::locate::{Located, Locator};

const OURS: i64 = 1 << 62;
const APPLICATION: i64 = 5;

/// One batch for each character, and one batch in each response. A lowercase letter is a record of `OURS`, and an
/// uppercase one the same record of an application. `_` and `.` are such records after their compaction. A digit is
/// a copy of the reverse route of a rolling switch, whose tagged producer id has that serial.
struct Partition {
    batches: Vec<Batch>,
    end: i64,
    reads: Cell<usize>,
}

impl Partition {
    fn of(text: &str) -> Self {
        let mut batches = Vec::new();
        let mut sequence = 0;
        for (offset, letter) in (0..).zip(text.bytes()) {
            if letter.is_ascii_alphabetic() {
                let producer = if letter.is_ascii_lowercase() { OURS } else { APPLICATION };
                batches.push(batch(offset, letter, producer, sequence));
            } else if letter.is_ascii_digit() {
                batches.push(batch(offset, letter, reverse_tag().apply((letter - b'0').into()), 0));
            }
            sequence += i32::from(letter.is_ascii_lowercase() || letter == b'_');
        }
        Self { batches, end: text.len() as i64, reads: Cell::new(0) }
    }

    fn fetch(&self, offset: i64) -> Result<Fetched, Error> {
        self.reads.set(self.reads.get() + 1);
        let batch = self.batches.iter().find(|batch| batch.header.next_offset() > offset).unwrap();
        Ok(Fetched { batches: batch.bytes().clone(), last_stable_offset: self.end, ..Fetched::default() })
    }

    fn log(&self) -> Log<'_> {
        Log::from_fn(0..self.end, move |offset| self.fetch(offset))
    }

    fn count(&self, cursor: &mut Cursor, reverse: &OffsetSyncs) {
        let log = self.log();
        count::follow(cursor, reverse);
        count::count(cursor, &log, self.end, Some(reverse), &Default::default()).now_or_never().unwrap().unwrap();
    }
}

fn reverse_tag() -> OriginTag {
    OriginTag::from(1)
}

fn own_tag() -> OriginTag {
    OriginTag::from(2)
}

fn batch(offset: i64, letter: u8, producer: i64, sequence: i32) -> Batch {
    let mut builder = Builder::new(Codec::None);
    builder.push(&RawRecord { offset: 0, timestamp_ms: 7, body: &[1, 2, letter.to_ascii_lowercase(), 0] });
    let built = builder.finish_with_header(offset, 0, |header| {
        header.producer = producer;
        header.base_sequence = sequence;
    });
    built.unwrap()
}

fn offset_syncs(first_target: i64, sequence: u64, target: i64) -> OffsetSyncs {
    let mut offset_syncs = OffsetSyncs::at(OURS, OffsetSync { source: 0, sequence: 0, target: first_target });
    offset_syncs.advance_to(OffsetSync { source: sequence.cast_signed(), sequence, target });
    offset_syncs
}

fn locate_one_way(source: &str, target: &str, at_switch: Option<ProducerSequence>) -> Located {
    let [source, target] = [source, target].map(Partition::of);
    let locator = Locator {
        source: &source.log(),
        target: &target.log(),
        transform: &Default::default(),
        left_out: BatchFilter::default(),
        tag: None,
        rolling_until: None,
    };
    locator.locate(offset_syncs(0, 2, 2), at_switch).now_or_never().unwrap().unwrap()
}

#[test]
fn the_copied_position_is_exact_or_earlier() {
    // The newest offset sync is behind the second record.
    for (case, source, target, at_switch, offset, is_exact, late_copies) in [
        ("copies after the offset sync", "ABCDEF", "abcdX", Some(4), 4, true, 0),
        ("late copies", "ABCDEF", "abcXYde", Some(3), 5, true, 2),
        ("late copies without a search at the switch", "ABCDEF", "abcXYde", None, 5, true, 2),
        ("the target has lost records", "ABCDEF", "aXYZ", None, 1, true, 0),
        ("the source was compacted before", "AB..CDEF", "abcd", Some(4), 6, true, 0),
        ("the source was compacted afterwards", "AB.DEF", "abcd", Some(4), 4, true, 0),
        ("the target was compacted", "ABCDEF", "a___X", Some(4), 4, true, 0),
        ("the target was compacted and not searched", "ABCDEF", "a___X", None, 2, false, 0),
        ("both were compacted", "AB..EF", "ab__X", Some(4), 2, false, 0),
        ("the source was truncated", "A", "abcd", Some(4), 1, true, 0),
        ("the source was truncated and written again", "AXYZ", "abcd", Some(4), 1, true, 0),
        ("equal records", "AAAAAA", "aaa", Some(3), 3, true, 0),
    ] {
        let at_switch = at_switch.map(|sequence| ProducerSequence { producer: OURS, sequence });
        let located = locate_one_way(source, target, at_switch);
        assert_eq!((located.offset, located.is_exact, located.late_copies), (offset, is_exact, late_copies), "{case}");
    }
}

#[test]
fn copies_without_a_readable_original_are_noticed() {
    for (source, is_cut_short) in [("ABC", true), ("ABCD", false), ("ABCDE", false)] {
        assert_eq!(locate_one_way(source, "abcd", None).is_cut_short, is_cut_short);
    }
}

#[test]
fn copies_of_the_reverse_route_are_not_counted_and_are_read_only_before_a_stranded_record() {
    let mut cursor = Cursor::default();
    let first = Partition::of("ABabcd");
    first.count(&mut cursor, &offset_syncs(2, 4, 6));
    assert_eq!((cursor.records, cursor.from..cursor.until, cursor.scanned, first.reads.get()), (2, 0..2, 6, 2));
    cursor.settle();
    let later = Partition::of("ABabcdeXfghi");
    later.count(&mut cursor, &offset_syncs(2, 9, 12));
    assert_eq!((cursor.records, cursor.from..cursor.until, cursor.scanned, later.reads.get()), (1, 7..8, 12, 2));
}

#[test]
fn only_the_producer_ids_of_the_reverse_route_are_left_out() {
    let mut log = Partition::of("ab..");
    log.batches.extend([batch(2, b'c', successor(OURS, 2), 0), batch(3, b'd', OURS + 9, 0)]);
    let mut cursor = Cursor::default();
    log.count(&mut cursor, &offset_syncs(0, 2, 2));
    assert_eq!((cursor.records, cursor.from), (1, 3), "another route may write to the topic");
    log.count(&mut cursor, &OffsetSyncs::at(OURS + 9, OffsetSync { source: 3, sequence: 0, target: 3 }));
    assert_eq!((cursor.records, cursor.from), (0, 4), "the reverse route has committed its new id");
}

#[test]
fn deleted_offsets_are_a_loss_only_if_they_may_have_had_stranded_records() {
    let cursor = || Cursor { from: 10, until: 20, scanned: 30, records: 10, ..Cursor::default() };
    assert_eq!([10, 15].map(|start| count::expire(&mut cursor(), start)), [None, Some(10..15)]);
    assert_eq!([25, 15, 5].map(|end| count::truncate(&mut cursor(), end)), [None, Some(15..20), Some(10..20)]);
}

/// The route has copied two records, and has passed the source up to offset 4 and the target up to 6. At the switch,
/// the target ended at offset 9.
fn locate_rolling(source: &Partition, target: &Partition, target_start: i64) -> Located {
    let mut offset_syncs = offset_syncs(0, 2, 2);
    offset_syncs.advance_to(OffsetSync { source: 4, sequence: 2, target: 2 });
    offset_syncs.set_next_copy_from(6);
    let locator = Locator {
        source: &source.log(),
        target: &Log::from_fn(target_start..target.end, |offset| target.fetch(offset)),
        transform: &Default::default(),
        left_out: BatchFilter { origin: Some(reverse_tag()), ..BatchFilter::default() },
        tag: Some(own_tag()),
        rolling_until: Some(9),
    };
    locator
        .locate(offset_syncs, Some(ProducerSequence { producer: OURS, sequence: 2 }))
        .now_or_never()
        .unwrap()
        .unwrap()
}

#[test]
fn the_copied_position_of_a_rolling_topic_is_exact() {
    for (case, source, target, target_start, offset, late_copies) in [
        ("no further copy", "AB111C1", "abXXXXX", 0, 4, 0),
        ("both origins alternate", "AB111C2D1E1", "abXXXXcXdX", 0, 8, 0),
        ("the last synced copy is deleted", "AB111C2D1E1", "abXXXXcXdX", 5, 8, 0),
        ("a late copy", "AB111C2D1E1", "abXXXXcXXd", 0, 8, 1),
        ("the target has lost a copy", "AB111C", "aXXXXXX", 0, 1, 0),
        ("the source was truncated and written again", "ABZ11", "abXXXXX", 0, 2, 0),
    ] {
        let located = locate_rolling(&Partition::of(source), &Partition::of(target), target_start);
        assert_eq!((located.offset, located.is_exact, located.late_copies), (offset, true, late_copies), "{case}");
    }
    let target = Partition::of("abXXXXX");
    locate_rolling(&Partition::of("AB11"), &target, 0);
    assert_eq!(target.reads.get(), 2, "the last copy, and what the route has not passed");
}

#[test]
fn copies_under_a_tagged_id_that_was_never_committed_are_not_stranded() {
    let mut target = Partition::of("abXXXXc..");
    target.batches.extend([batch(7, b'c', own_tag().apply(9), 0), batch(8, b'd', own_tag().apply(9), 1)]);
    let located = locate_rolling(&Partition::of("AB11C1DDE"), &target, 0);
    assert_eq!((located.offset, located.is_exact), (7, true));
}

#[test]
fn tagged_copies_are_not_counted_however_often_the_id_changes() {
    let log = Partition::of("a1B2bC3");
    let mut cursor = Cursor { reverse_producers: vec![OURS], ..Cursor::default() };
    for serial in 100..200 {
        let first = OffsetSync { source: 0, sequence: 0, target: 7 };
        log.count(&mut cursor, &OffsetSyncs::at(reverse_tag().apply(serial), first));
    }
    assert_eq!((cursor.records, cursor.from..cursor.until, log.reads.get()), (2, 2..6, 7));
    let filter = cursor.reverse_filter();
    let recovered =
        log.batches.iter().filter(|batch| !filter.leaves_out(batch.header.producer, batch.header.base_offset));
    assert_eq!(Vec::from_iter(recovered.map(|batch| batch.header.base_offset)), [2, 5]);
}
