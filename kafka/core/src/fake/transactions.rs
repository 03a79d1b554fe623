//! Transactions that overlap, with the producer ids and epochs of real ones. Only batch clients see their records.

use crate::batch::{Builder, CONTROL, Codec, RawRecord, TRANSACTIONAL, body};
use crate::client::record::Record;
use crate::fake::cluster::FakeCluster;
use crate::fake::log::Log;

impl FakeCluster {
    /// Appends one batch of keys and values, and returns its offset. A transaction is a producer id with an epoch.
    pub fn append_batch(
        &self,
        topic: &str,
        partition: u32,
        transaction: Option<(i64, i16)>,
        records: &[(&[u8], &[u8])],
    ) -> i64 {
        self.log(topic, partition, |log| {
            if let Some((producer, _)) = transaction {
                log.open_transactions.entry(producer).or_insert(log.end);
            }
            log.append_batch(transaction.map_or(0, |_| TRANSACTIONAL), transaction.unwrap_or((-1, -1)), records)
        })
    }

    /// Ends the producer's transaction in one partition. With transactions version 2, the marker has the next epoch.
    pub fn append_marker(&self, topic: &str, partition: u32, (producer, epoch): (i64, i16), is_committed: bool) {
        self.log(topic, partition, |log| {
            if let Some(first) = log.open_transactions.remove(&producer).filter(|_| !is_committed) {
                log.aborted.push((first..log.end, producer));
            }
            log.append_batch(TRANSACTIONAL | CONTROL, (producer, epoch), &[(&[0, 0, 0, is_committed.into()], &[0; 6])]);
        });
    }
}

impl Log {
    fn append_batch(&mut self, attributes: i16, (producer, epoch): (i64, i16), records: &[(&[u8], &[u8])]) -> i64 {
        let mut builder = Builder::new(Codec::None);
        for &(key, value) in records {
            let (key, value) = (Some(key), Some(value));
            let record = Record { offset: 0, leader_epoch: None, timestamp_ms: None, key, value, headers: &[] };
            builder.push(&RawRecord { offset: 0, timestamp_ms: 1, body: &body(&record) });
        }
        let batch = builder.finish_with_header(self.end, self.epoch_at(self.end).0, |header| {
            (header.attributes, header.producer, header.producer_epoch) = (attributes, producer, epoch);
        });
        let batch = batch.expect("there is no codec");
        let end = batch.header.next_offset();
        self.whole_batches.insert(end, batch);
        self.skip_to(end)
    }
}
