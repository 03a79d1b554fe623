use kafka_core::batch::{Builder, Codec, ProducerSequence, RawRecord};

use super::*;

const WRITE: RequestId = RequestId(1);
const FETCH: RequestId = RequestId(2);
const WRITTEN: Written = Written { offset: 10, is_repeated: true };
const FAILED: WriteResult = Err(ErrorKind::ProducerFatal);

/// A batch with one record for each byte of `values`. `change` alters its attributes.
fn batch_with(values: &[u8], offset: i64, change: i16) -> Batch {
    let mut builder = Builder::new(Codec::None);
    for value in values {
        builder.push(&RawRecord { offset: 0, timestamp_ms: 0, body: &[1, 2, *value, 0] });
    }
    builder.finish_with_header(offset, 0, |header| header.attributes |= change).expect("there is no codec")
}

fn batch(values: &[u8], offset: i64) -> Batch {
    batch_with(values, offset, 0)
}

/// A batch that claims to be compressed. Like one that is too large after decompression, it cannot be decoded.
fn undecodable(values: &[u8], offset: i64) -> Batch {
    let batch = batch_with(values, offset, 1);
    assert!(batch.records().is_err());
    batch
}

/// Sends a batch. The Produce response has offset 10, and the Fetch responses have these batches.
fn outcome(sent: &Batch, reads: &[&[Batch]]) -> Option<WriteResult> {
    let mut read_back = ReadBack::default();
    read_back.on_sent(WRITE, &sent.with_sequence(ProducerSequence { producer: 1, sequence: 0 }));
    assert_eq!(read_back.on_response(WRITE, Ok(WRITTEN)), None, "the response alone confirms nothing");
    let mut responses = Vec::new();
    for batches in reads {
        assert!(read_back.next_fetch(FETCH).is_some());
        assert_eq!(read_back.next_fetch(RequestId(3)), None, "one request at a time");
        let bytes: Vec<u8> = batches.iter().flat_map(|batch| batch.bytes().to_vec()).collect();
        let fetched = Fetched { batches: bytes.into(), last_stable_offset: 20, ..Fetched::default() };
        responses.extend(read_back.on_fetched(FETCH, fetched).unwrap_or_default());
    }
    responses.pop().map(|batch| batch.result)
}

#[test]
fn a_batch_is_acknowledged_only_if_the_target_has_its_records() {
    let sent = batch(b"abc", 0);
    assert_eq!(outcome(&sent, &[&[batch(b"abc", 10)]]), Some(Ok(WRITTEN)));
    assert_eq!(outcome(&sent, &[&[batch(b"abx", 10)]]), Some(FAILED));
    assert_eq!(outcome(&sent, &[&[batch(b"abc", 13)]]), Some(FAILED));
}

#[test]
fn an_empty_response_below_the_end_decides_nothing() {
    let sent = batch(b"abc", 0);
    assert_eq!(outcome(&sent, &[&[], &[]]), None);
    assert_eq!(outcome(&sent, &[&[], &[], &[batch(b"abc", 10)]]), Some(Ok(WRITTEN)));
}

#[test]
fn the_records_can_arrive_in_several_responses() {
    let sent = batch(b"abc", 0);
    assert_eq!(outcome(&sent, &[&[batch(b"xab", 9)]]), None);
    assert_eq!(outcome(&sent, &[&[batch(b"xab", 9)], &[batch(b"cy", 12)]]), Some(Ok(WRITTEN)));
}

#[test]
fn a_batch_that_cannot_be_decoded_is_compared_as_it_is_committed() {
    let sent = undecodable(b"abc", 0);
    assert_eq!(outcome(&sent, &[&[undecodable(b"abc", 10)]]), Some(Ok(WRITTEN)));
    assert_eq!(outcome(&sent, &[&[undecodable(b"abx", 10)]]), Some(FAILED));
    assert_eq!(outcome(&sent, &[&[batch(b"xyz", 10)]]), Some(FAILED));
}
