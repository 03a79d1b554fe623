//! Damage in the source's batches is reported, and neither copied nor passed over. New batches stay small.

use std::collections::VecDeque;

use kafka_core::batch::{Builder, Codec, RawRecord, body};
use kafka_core::client::record::Record;

use super::*;
use crate::batches::writer::merge;

fn bytes(offset: i64, values: &[&str]) -> Vec<u8> {
    compressed(Codec::None, offset, values)
}

fn compressed(codec: Codec, offset: i64, values: &[&str]) -> Vec<u8> {
    let mut builder = Builder::new(codec);
    for value in values {
        let value = Some(value.as_bytes());
        let record = Record { offset: 0, leader_epoch: None, timestamp_ms: None, key: None, value, headers: &[] };
        builder.push(&RawRecord { offset: 0, timestamp_ms: 5, body: &body(&record) });
    }
    builder.finish(offset, 0).expect("the codec works").bytes().to_vec()
}

/// Flips a bit of the byte at this index.
fn damaged(mut bytes: Vec<u8>, at: usize) -> Vec<u8> {
    bytes[at] ^= 0x80;
    bytes
}

fn pending_batch(bytes: Vec<u8>) -> PendingBatch {
    let batch = Batch::take(&mut Bytes::from(bytes)).expect("complete").expect("readable");
    PendingBatch { last_offset: batch.header.next_offset() - 1, batch, has_key: true }
}

/// Reads from this offset on. Returns the next offset, too.
fn read(from: i64, batches: Vec<u8>) -> (ReadResult, i64) {
    let mut reader = Reader::new(Position::at(NextOffset(from)), None);
    let read = reader.read(
        Fetched { batches: batches.into(), ..Fetched::default() },
        BatchLimits::default(),
        &mut Transformer::default(),
        false,
    );
    (read, reader.fetch_position().offset)
}

/// How many batches are merged into one, and the number of its records.
fn merged(pending_batches: &VecDeque<PendingBatch>) -> (usize, i32) {
    merge(pending_batches, BatchLimits::default())
        .map_or((1, pending_batches[0].batch.header.records), |merged| (merged.count, merged.batch.header.records))
}

#[test]
fn records_before_a_damaged_one_are_copied() {
    let bad = bytes(3, &["bad"]);
    let end = bad.len() - 2;
    let (found, next) = read(0, [bytes(0, &["a", "b", "c"]), damaged(bad, end)].concat());
    assert!(matches!(found.error, Some(ReadError::Damaged(Damaged { offset: 3, .. }))), "{found:?}");
    assert_eq!((found.pending_batches.len(), next), (1, 3));
}

#[test]
fn a_damaged_header_hides_no_records() {
    // The last offset, and the number of records.
    for at in [23, 57] {
        let (found, _) = read(0, damaged(bytes(0, &["a", "b"]), at));
        assert!(matches!(found.error, Some(ReadError::Damaged(_))), "byte {at}: {found:?}");
    }
}

#[test]
fn a_damaged_batch_is_merged_with_no_other() {
    let good = bytes(0, &["a", "b"]);
    let bad = bytes(2, &["c", "d"]);
    let end = bad.len() - 2;
    let pending_batches = |second| [good.clone(), second].map(pending_batch).into_iter().collect::<VecDeque<_>>();
    assert_eq!(merged(&pending_batches(bad.clone())).0, 2);
    assert_eq!(merged(&pending_batches(damaged(bad.clone(), end))).0, 1);
}

const CODECS: [Codec; 4] = [Codec::Gzip, Codec::Snappy, Codec::Lz4, Codec::Zstd];

#[test]
fn merging_is_bounded_by_the_size_after_decompression() {
    for codec in CODECS {
        for (record_bytes, expected) in [(100, 6), (300_000, 3), (900_000, 1), (1_100_000, 1)] {
            let value = "0".repeat(record_bytes);
            let pending_batches = (0..6).map(|offset| pending_batch(compressed(codec, offset, &[&value]))).collect();
            assert_eq!(merged(&pending_batches), (expected, expected as i32), "{codec:?}, {record_bytes} bytes");
        }
    }
}

#[test]
fn a_batch_that_is_rebuilt_is_split_by_the_size_after_decompression() {
    let small = "0".repeat(400_000);
    let large = "0".repeat(1_100_000);
    for codec in CODECS {
        let (found, _) = read(1, compressed(codec, 0, &["copied", &small, &small, &small, &large, "last"]));
        let pending_batches =
            found.pending_batches.iter().map(|pending| (pending.batch.header.records, pending.last_offset));
        assert_eq!(Vec::from_iter(pending_batches), [(2, 2), (1, 3), (1, 4), (1, 5)], "{codec:?}");
    }
}
