use kafka_core::batch::RawRecord;
use kafka_core::client::batches::Written;

use super::*;

const NOW_MS: i64 = 1_000_000_000_000;

fn now() -> Now {
    Now::at(Instant::now(), NOW_MS)
}

fn pending_batch(offset: i64, timestamp_ms: i64) -> PendingBatch {
    let mut builder = Builder::new(Codec::None);
    builder.push(&RawRecord { offset, timestamp_ms, body: &[1, 1, 0] });
    PendingBatch { batch: builder.finish(offset, 0).expect("there is no codec"), last_offset: offset, has_key: false }
}

/// Sends records of this age one by one. Returns how many are in flight before the first response, and after it.
fn in_flight(age_ms: i64) -> (usize, usize) {
    let mut writer = Writer { producer_expiry: Some(Duration::from_secs(120)), ..Writer::default() };
    writer.start(ProducerSequence { producer: 1, sequence: 0 }, false);
    let mut offsets = 0..;
    let mut send = |writer: &mut Writer| {
        let sent = offsets.by_ref().take_while(|offset| {
            writer.push(pending_batch(*offset, NOW_MS - age_ms));
            writer.next_batch(RequestId(offset.unsigned_abs()), false, now()).is_some()
        });
        sent.count()
    };
    let before = send(&mut writer);
    writer.on_response(RequestId(0), Ok(Written { offset: 0, is_repeated: false }));
    assert_eq!(writer.take_acked(false, now()).expect("it was sent").offset_sync.source, 1);
    (before, writer.in_flight.len() + send(&mut writer))
}

#[test]
fn one_batch_is_in_flight_until_the_broker_knows_the_producer() {
    assert_eq!(in_flight(0), (1, 5));
}

#[test]
fn one_batch_is_in_flight_while_the_broker_may_forget_the_producer() {
    assert_eq!([in_flight(59_999), in_flight(60_000)], [(1, 5), (1, 1)]);
    assert_eq!(in_flight(NOW_MS + 1), (1, 1), "records without a timestamp");
}

#[test]
fn no_batch_follows_an_old_one_that_is_in_flight() {
    let mut writer = Writer::default();
    let send = |writer: &mut Writer, offset: i64, timestamp_ms| {
        writer.push(pending_batch(offset, timestamp_ms));
        writer.next_batch(RequestId(offset.unsigned_abs()), false, now()).is_some()
    };
    assert!(send(&mut writer, 0, NOW_MS));
    writer.on_response(RequestId(0), Ok(Written { offset: 0, is_repeated: false }));
    assert_eq!(writer.take_acked(false, now()).expect("it was sent").offset_sync.source, 1);
    assert!(send(&mut writer, 1, 0));
    assert!(!send(&mut writer, 2, NOW_MS));
}
