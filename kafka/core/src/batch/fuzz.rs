//! Handles bytes as a response of a broker, in all ways in which batches are used. For random tests and the fuzz
//! targets.

use bytes::Bytes;

use super::{Batch, Builder, Codec, ProducerSequence, RawRecord, Transactions, body};
use crate::record::Record;

/// Reads the batches in these bytes, and builds them anew.
///
/// # Panics
/// If a record changes on the way.
pub fn response(mut bytes: Bytes) {
    let mut transactions = Transactions::new(Vec::new());
    while let Some(Ok(batch)) = Batch::take(&mut bytes) {
        let _ = (transactions.is_visible(&batch), batch.header.next_offset(), batch.header.is_forwardable());
        let records = batch.records();
        let found = records.as_ref().map(|records| records.iter().map_while(Result::ok).collect());
        let found: Vec<RawRecord<'_>> = found.unwrap_or_default();
        for record in found.iter() {
            _ = (record.has_key(), record.read(|_| ()));
        }
        let mut expected = found.iter();
        let _ = batch.first_has_key();
        let _ = batch.each_record(|record| {
            assert!(expected.next().is_none_or(|expected| *expected == record), "records differ when read one by one");
            Ok::<_, super::Damaged>(())
        });
        if batch.check().is_ok() && batch.header.is_forwardable() {
            let stamped = batch.with_sequence(ProducerSequence { producer: 1 << 62, sequence: u64::MAX });
            let stamped = [&stamped.header[..], &stamped.records].concat();
            let stamped = Batch::take(&mut stamped.into()).expect("complete").expect("valid");
            assert_eq!(stamped.check(), Ok(()), "a forwarded batch is valid");
        }
        if !found.is_empty() {
            let mut builder = Builder::new(Codec::None);
            for record in found.iter() {
                builder.push(record);
            }
            let built = builder.finish(0, 0).expect("nothing is compressed");
            assert_eq!(built.check(), Ok(()), "a new batch is valid");
            let again = built.records().expect("nothing is compressed");
            let again = again.iter().map(|record| record.expect("a new batch is complete"));
            let content = |record: RawRecord<'_>| (record.timestamp_ms, record.body.to_vec());
            assert!(again.map(content).eq(found.into_iter().map(content)), "records have changed");
        }
    }
}

/// Reads a valid batch after some changes. The first bytes select the batch. Each change is a place and a new byte.
pub fn changed_batch(choices: &[u8]) {
    let Some(([codec, count, length], changes)) = choices.split_first_chunk() else { return };
    let mut builder = Builder::new(Codec::ALL[usize::from(*codec) % Codec::ALL.len()]);
    let value = vec![b'v'; usize::from(*length)];
    for number in 0..=i64::from(*count) {
        let record = Record {
            offset: number,
            leader_epoch: None,
            timestamp_ms: None,
            key: (number % 3 != 0).then_some(b"key"),
            value: (number % 4 != 0).then_some(&value),
            headers: &[],
        };
        builder.push(&RawRecord { offset: number, timestamp_ms: number * 7, body: &body(&record) });
    }
    let mut bytes = builder.finish(5, 1).expect("every codec is in this build").bytes.to_vec();
    for change in changes.as_chunks::<3>().0 {
        let place = usize::from(u16::from_be_bytes([change[0], change[1]])) % bytes.len();
        bytes[place] = change[2];
    }
    response(bytes.into());
}
