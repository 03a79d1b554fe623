//! Damage in the source's batches is reported, and neither copied nor passed over. New batches stay small.

use bytes::Bytes;
use kafka::batch::body;
use kafka::client::record::Record;

use super::*;

fn bytes(offset: i64, values: &[&str]) -> Vec<u8> {
    packed(Codec::None, offset, values)
}

fn packed(codec: Codec, offset: i64, values: &[&str]) -> Vec<u8> {
    let mut builder = Builder::new(codec);
    for value in values {
        let value = Some(value.as_bytes());
        let record = Record { offset: 0, leader_epoch: None, timestamp_ms: None, key: None, value, headers: &[] };
        builder.push(&RawRecord { offset: 0, timestamp_ms: 5, body: &body(&record) });
    }
    builder.finish(offset, 0).expect("the codec works").bytes().to_vec()
}

/// The same with another byte at this place.
fn damaged(mut bytes: Vec<u8>, at: usize) -> Vec<u8> {
    bytes[at] ^= 0x80;
    bytes
}

fn piece(bytes: Vec<u8>) -> Piece {
    let batch = Batch::take(&mut Bytes::from(bytes)).expect("complete").expect("readable");
    Piece { last_offset: batch.header.next_offset() - 1, batch, has_key: true }
}

fn take(reader: &mut Reader, batches: Vec<u8>) -> Result<Option<i64>, Trouble> {
    reader.take(Fetched { batches: batches.into(), ..Fetched::default() }, Size::MAX, None)
}

#[test]
fn records_before_a_damaged_one_are_copied() {
    let mut reader = Reader::new(0, None, None, None, 0);
    let bad = bytes(3, &["bad"]);
    let end = bad.len() - 2;
    let found = take(&mut reader, [bytes(0, &["a", "b", "c"]), damaged(bad, end)].concat());
    assert!(matches!(found, Err(Trouble::Damaged(Damaged { offset: 3, .. }))), "{found:?}");
    let pieces = std::iter::from_fn(|| reader.pop()).filter(|ready| matches!(ready, Ready::Piece(_)));
    assert_eq!((pieces.count(), reader.next), (1, 3));
}

#[test]
fn a_damaged_header_hides_no_records() {
    // The last offset, and the number of records.
    for at in [23, 57] {
        let mut reader = Reader::new(0, None, None, None, 0);
        let found = take(&mut reader, damaged(bytes(0, &["a", "b"]), at));
        assert!(matches!(found, Err(Trouble::Damaged(_))), "byte {at}: {found:?}");
    }
}

#[test]
fn a_damaged_batch_is_merged_with_no_other() {
    let (good, bad) = (bytes(0, &["a", "b"]), bytes(2, &["c", "d"]));
    let end = bad.len() - 2;
    let pieces = |second| [good.clone(), second].map(piece).into_iter().collect::<VecDeque<_>>();
    assert_eq!(merge(&pieces(bad.clone()), Size::MAX).1, 2);
    assert_eq!(merge(&pieces(damaged(bad.clone(), end)), Size::MAX).1, 1);
}

#[test]
fn what_a_paused_partition_had_read_is_read_again() {
    let mut reader = Reader::new(0, None, None, None, 0);
    let batches = || [bytes(0, &["a", "b"]), bytes(2, &["c"]), bytes(3, &["d", "e"])].concat();
    take(&mut reader, batches()).expect("valid");
    let piece = |reader: &mut Reader| {
        std::iter::from_fn(|| reader.pop()).find_map(|ready| match ready {
            Ready::Piece(piece) => Some((piece.batch.header.base_offset, piece.last_offset)),
            _ => None,
        })
    };
    assert_eq!(piece(&mut reader), Some((0, 1)));
    reader.clear();
    // With the epoch, the source notices that it has lost records since.
    assert_eq!((reader.next, reader.leader_epoch, reader.ready_bytes()), (2, Some(LeaderEpoch(0)), 0));
    assert_eq!(piece(&mut reader), None);
    take(&mut reader, batches()).expect("valid");
    assert_eq!([piece(&mut reader), piece(&mut reader), piece(&mut reader)], [Some((2, 2)), Some((3, 4)), None]);
}

const CODECS: [Codec; 4] = [Codec::Gzip, Codec::Snappy, Codec::Lz4, Codec::Zstd];

#[test]
fn merging_is_bounded_by_the_size_after_decompression() {
    for codec in CODECS {
        for (record_bytes, expected) in [(100, 6), (300_000, 3), (900_000, 1), (1_100_000, 1)] {
            let value = "0".repeat(record_bytes);
            let pieces = (0..6).map(|offset| piece(packed(codec, offset, &[&value]))).collect();
            let (merged, count) = merge(&pieces, Size::MAX);
            let found = (count, merged.batch.header.records as usize, merged.last_offset as usize + 1);
            assert_eq!(found, (expected, expected, expected), "{codec:?}, {record_bytes} bytes");
        }
    }
}

#[test]
fn a_batch_that_is_built_anew_is_split_by_the_size_after_decompression() {
    let (small, large) = ("0".repeat(400_000), "0".repeat(1_100_000));
    for codec in CODECS {
        let mut reader = Reader::new(1, None, None, None, 1);
        take(&mut reader, packed(codec, 0, &["copied", &small, &small, &small, &large, "last"])).expect("valid");
        let pieces = std::iter::from_fn(|| reader.pop()).filter_map(|ready| match ready {
            Ready::Piece(piece) => Some((piece.batch.header.records, piece.last_offset)),
            _ => None,
        });
        assert_eq!(Vec::from_iter(pieces), [(2, 2), (1, 3), (1, 4), (1, 5)], "{codec:?}");
    }
}
