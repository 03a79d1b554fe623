//! Random batches, read by another decoder. What consumers see must not change.

use bytes::Bytes;
use kafka_protocol::records::{Compression, RecordBatchDecoder};
use proptest::collection::vec;
use proptest::prelude::*;

use super::records::body;
use super::*;
use crate::record::{self, Record};

/// A record that owns its content.
#[derive(Clone, PartialEq, Debug)]
struct Owned {
    timestamp_ms: i64,
    key: Option<Vec<u8>>,
    value: Option<Vec<u8>>,
    headers: Vec<(String, Option<Vec<u8>>)>,
}

impl Owned {
    fn body(&self) -> Bytes {
        let headers: Vec<_> = self
            .headers
            .iter()
            .map(|(name, value)| record::Header { name: name.as_bytes(), value: value.as_deref() })
            .collect();
        let key = self.key.as_deref();
        let value = self.value.as_deref();
        body(&Record { offset: 0, leader_epoch: None, timestamp_ms: None, key, value, headers: &headers })
    }
}

fn contents() -> impl Strategy<Value = Vec<Owned>> {
    let bytes = || proptest::option::of(vec(any::<u8>(), 0..40));
    let headers = vec(("[a-z]{0,5}", bytes()), 0..3).prop_map(|mut headers| {
        // The other decoder keeps only one header of a name.
        headers.sort();
        headers.dedup_by(|a, b| a.0 == b.0);
        headers
    });
    let record = (0..1i64 << 42, bytes(), bytes(), headers);
    vec(record.prop_map(|(timestamp_ms, key, value, headers)| Owned { timestamp_ms, key, value, headers }), 1..20)
}

fn build(records: &[Owned], codec: Codec, base_offset: i64) -> Batch {
    let mut builder = Builder::new(codec);
    for record in records {
        builder.push(&RawRecord { offset: 0, timestamp_ms: record.timestamp_ms, body: &record.body() });
    }
    builder.finish(base_offset, 3).expect("every codec is in this build")
}

/// What another client reads: offsets, sequence numbers and records.
fn decoded(bytes: Bytes) -> Vec<(i64, i32, Owned)> {
    let decompress = |compressed: &mut Bytes, compression| {
        let codec = match compression {
            Compression::None => Codec::None,
            Compression::Gzip => Codec::Gzip,
            Compression::Snappy => Codec::Snappy,
            Compression::Lz4 => Codec::Lz4,
            Compression::Zstd => Codec::Zstd,
        };
        Ok(codec::decompress(codec, compressed.split_off(0), 1 << 20).expect("packed by us"))
    };
    let set = RecordBatchDecoder::decode_with_custom_compression(&mut bytes.clone(), Some(decompress));
    let read = |record: kafka_protocol::records::Record| {
        assert!(!record.transactional && !record.control);
        let headers = record.headers.into_iter().map(|(name, value)| (name.to_string(), value.map(Vec::from)));
        let key = record.key.map(Vec::from);
        let value = record.value.map(Vec::from);
        let owned = Owned { timestamp_ms: record.timestamp, key, value, headers: headers.collect() };
        (record.offset, record.sequence, owned)
    };
    set.expect("a valid batch").records.into_iter().map(read).collect()
}

fn codecs() -> impl Strategy<Value = Codec> {
    proptest::sample::select(if cfg!(feature = "codecs") { &Codec::ALL[..] } else { &Codec::ALL[..1] })
}

/// The bytes of a header with other attributes, and its checksum.
fn with_attributes(batch: &Batch, attributes: i16) -> Batch {
    let mut header = Header { attributes: batch.header.attributes | attributes, ..batch.header }.encode();
    let records = batch.bytes.slice(HEADER_BYTES..);
    let checksum = checksum::of(&[&header[header::CHECKSUMMED_FROM..], &records].concat());
    header::write_checksum(&mut header, checksum);
    let mut bytes = Bytes::from([&header[..], &records].concat());
    Batch::take(&mut bytes).expect("complete").expect("valid")
}

proptest! {
    #[test]
    fn a_forwarded_batch_has_the_same_records_and_a_valid_checksum(
        records in contents(), codec in codecs(), sequence in any::<u64>(), transactional in any::<bool>(),
    ) {
        let batch = with_attributes(&build(&records, codec, 700), if transactional { 1 << 4 } else { 0 });
        prop_assert!(batch.header.is_forwardable());
        prop_assert_eq!(batch.check(), Ok(()));
        let number = ProducerSequence { producer: 77, sequence };
        let SequencedBatch { header, records: section } = batch.with_sequence(number);
        let sent = Bytes::from([&header[..], &section].concat());
        let found = decoded(sent.clone());
        prop_assert_eq!(found.iter().map(|(.., record)| record.clone()).collect::<Vec<_>>(), records);
        for (at, (offset, found, _)) in found.iter().enumerate() {
            prop_assert_eq!(*offset, at as i64);
            prop_assert_eq!(*found, number.wire_sequence().wrapping_add(at as i32));
        }
        let sent = Batch::take(&mut sent.clone()).expect("complete").expect("valid");
        prop_assert_eq!((sent.header.producer, sent.header.leader_epoch, sent.check()), (77, -1, Ok(())));
    }

    #[test]
    fn records_of_several_batches_fit_into_one(parts in vec((contents(), codecs()), 1..4), codec in codecs()) {
        let mut builder = Builder::new(codec);
        for (records, codec) in &parts {
            let batch = build(records, *codec, 5);
            for record in batch.records().expect("valid").iter() {
                builder.push(&record.expect("valid"));
            }
        }
        let merged = builder.finish(0, -1).expect("every codec is in this build");
        let found: Vec<Owned> = decoded(merged.bytes).into_iter().map(|(.., record)| record).collect();
        prop_assert_eq!(found, parts.into_iter().flat_map(|(records, _)| records).collect::<Vec<_>>());
    }

    #[test]
    fn damage_is_noticed(records in contents(), codec in codecs(), at in any::<prop::sample::Index>(), bit in 0..8u8) {
        let mut bytes = build(&records, codec, 0).bytes.to_vec();
        let at = at.index(bytes.len());
        bytes[at] ^= 1 << bit;
        if let Some(Ok(batch)) = Batch::take(&mut Bytes::from(bytes)) {
            // The checksum covers neither the base offset nor the leader epoch.
            prop_assert!(batch.check().is_err() || at < header::CHECKSUMMED_FROM);
        }
    }

    #[test]
    fn damaged_batches_cause_errors_and_no_panic(choices in vec(any::<u8>(), 3..30)) {
        fuzz::changed_batch(&choices);
    }
}

#[test]
fn a_batch_with_timestamps_of_the_broker_shows_its_last_one() {
    let record = |timestamp_ms| Owned { timestamp_ms, key: None, value: None, headers: Vec::new() };
    let batch = with_attributes(&build(&[record(5), record(9), record(7)], Codec::None, 0), 1 << 3);
    assert!(!batch.header.is_forwardable());
    let records = batch.records().expect("valid");
    assert!(records.iter().all(|record| record.expect("valid").timestamp_ms == 9));
}

#[test]
fn a_part_of_a_batch_is_none_but_its_header_can_be_read() {
    let record = Owned { timestamp_ms: 1, key: None, value: Some(vec![1; 100]), headers: Vec::new() };
    let batch = build(&[record], Codec::None, 40);
    let cut = batch.bytes.slice(..HEADER_BYTES + 10);
    assert_eq!(Batch::take(&mut cut.clone()), None);
    assert_eq!(Header::read(&cut), Some(batch.header));
    assert_eq!(Header::read(&cut[..HEADER_BYTES - 1]), None);
}

#[test]
fn sequence_numbers_start_again_after_the_greatest() {
    for (sequence, expected) in [(0, 0), ((1 << 31) - 1, i32::MAX), (1 << 31, 0), ((1 << 33) + 5, 5)] {
        assert_eq!(ProducerSequence { producer: 1, sequence }.wire_sequence(), expected);
    }
}

#[test]
fn aborted_transactions_and_control_batches_are_not_shown() {
    const TRANSACTIONAL: i16 = 1 << 4;
    const CONTROL: i16 = 1 << 5;
    let batch = |offset: i64, producer: i64, attributes: i16, key: &[u8]| {
        let record = Owned { timestamp_ms: 1, key: Some(key.to_vec()), value: None, headers: Vec::new() };
        let mut batch = with_attributes(&build(&[record], Codec::None, offset), attributes);
        batch.header.producer = producer;
        batch
    };
    let abort = &[0, 0, 0, 0][..];
    let commit = &[0, 0, 0, 1][..];
    let log = [
        (batch(10, 1, TRANSACTIONAL, b"k"), false),
        (batch(11, 2, TRANSACTIONAL, b"k"), true),
        (batch(12, -1, 0, b"k"), true),
        (batch(13, 1, 0, b"k"), true),
        (batch(14, 1, TRANSACTIONAL | CONTROL, abort), false),
        (batch(15, 1, TRANSACTIONAL, b"k"), true),
        (batch(16, 1, TRANSACTIONAL | CONTROL, commit), false),
        (batch(17, 2, TRANSACTIONAL | CONTROL, commit), false),
        (batch(18, 2, TRANSACTIONAL, b"k"), false),
    ];
    let aborted = [(18, 2), (8, 1)].map(|(first_offset, producer)| Aborted { first_offset, producer });
    let mut transactions = Transactions::new(aborted.to_vec());
    for (batch, is_shown) in &log {
        assert_eq!(transactions.is_visible(batch), *is_shown, "{}", batch.header.base_offset);
    }
}

#[test]
fn a_batch_that_is_too_large_to_decompress_at_once_is_read_record_by_record() {
    let record = Owned { timestamp_ms: 1, key: None, value: Some(vec![0; 900_000]), headers: Vec::new() };
    let mut batch = build(std::slice::from_ref(&record), Codec::Zstd, 0);
    // Frames can follow each other.
    let frames = batch.bytes[HEADER_BYTES..].repeat(300);
    batch.header.records = 300;
    batch.bytes = [&batch.bytes[..HEADER_BYTES], &frames].concat().into();
    assert!(batch.records_within(1 << 20).is_err());
    assert_eq!(batch.first_has_key(), Ok(false));
    let body = record.body();
    let mut count = 0;
    let read = batch.each_record(|found| {
        count += usize::from(found.body == body);
        Ok::<_, Damaged>(())
    });
    assert_eq!((read, count), (Ok(()), 300));
}
