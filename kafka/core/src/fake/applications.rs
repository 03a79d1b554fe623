//! What applications do in an in-memory cluster: they produce batches, end transactions, and join groups.

use crate::batch::{APPEND_TIME, Builder, CONTROL, Codec, RawRecord, TRANSACTIONAL, body};
use crate::client::admin::{ActiveProducer, GroupMember};
use crate::client::offsets::GroupOffset;
use crate::client::record::Record;
use crate::error::ErrorKind;
use crate::fake::batches::Numbered;
use crate::fake::cluster::{FakeCluster, topic_partition};
use crate::fake::log::{Log, StoredRecord};

/// The producer of a batch.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Producer {
    pub id: i64,
    pub epoch: i16,
    pub is_transactional: bool,
}

impl Producer {
    /// One without idempotence.
    pub const NONE: Self = Self { id: -1, epoch: -1, is_transactional: false };

    fn transactional((id, epoch): (i64, i16)) -> Self {
        Self { id, epoch, is_transactional: true }
    }
}

impl FakeCluster {
    /// Appends records as one batch that arrives at this time, and returns its offset.
    ///
    /// # Errors
    /// If the partition is missing, or the settings of its topic refuse the batch.
    pub fn produce(
        &self,
        (topic, partition): (&str, u32),
        producer: Producer,
        records: &[Record<'_>],
        now_ms: i64,
    ) -> Result<i64, ErrorKind> {
        let partition = topic_partition(topic, partition);
        let mut state = self.state();
        let topic = state.topics.get(&partition.topic).ok_or(ErrorKind::UnknownTopic)?;
        let is_compacted = state.config(topic, "cleanup.policy").is_some_and(|policy| policy.contains("compact"));
        if is_compacted && records.iter().any(|record| record.key.is_none()) {
            return Err(ErrorKind::InvalidRecord);
        }
        let append_time = (state.config(topic, "message.timestamp.type") == Some("LogAppendTime")).then_some(now_ms);
        let log = state.log_mut(&partition).ok_or(ErrorKind::UnknownTopic)?;
        Ok(log.append_batch(producer, 0, records, append_time))
    }

    /// Appends one batch of keys and values, and returns its offset. A transaction is a producer id with an epoch.
    pub fn append_batch(
        &self,
        topic: &str,
        partition: u32,
        transaction: Option<(i64, i16)>,
        records: &[(&[u8], &[u8])],
    ) -> i64 {
        let records = Vec::from_iter(records.iter().map(|(key, value)| record(key, value, 1)));
        let producer = transaction.map_or(Producer::NONE, Producer::transactional);
        self.log(topic, partition, |log| log.append_batch(producer, 0, &records, None))
    }

    /// Ends the producer's transaction in one partition. With transactions version 2, the marker has the next epoch.
    pub fn append_marker(&self, topic: &str, partition: u32, transaction: (i64, i16), is_committed: bool) {
        self.log(topic, partition, |log| log.end_transaction(transaction, is_committed, 1));
    }

    /// Ends the producer's transaction in all its partitions and groups.
    pub fn end_transaction_of(&self, transaction: (i64, i16), is_committed: bool, now_ms: i64) {
        let state = &mut *self.state();
        let logs = state.topics.values_mut().flat_map(|topic| &mut topic.logs);
        for log in logs.filter(|log| log.open_transactions.contains_key(&transaction.0)) {
            log.end_transaction(transaction, is_committed, now_ms);
        }
        for group in state.groups.values_mut() {
            let pending = group.pending_offsets.remove(&transaction.0).unwrap_or_default();
            if is_committed {
                group.offsets.extend(pending);
            }
        }
    }

    /// Adds a group's offset to the open transaction of a producer.
    pub fn commit_in_transaction(
        &self,
        producer: i64,
        group: &str,
        (topic, partition): (&str, u32),
        offset: GroupOffset,
    ) {
        let pending = (topic_partition(topic, partition), offset);
        self.group(group, |group| group.pending_offsets.entry(producer).or_default().push(pending));
    }

    /// What a consumer with `read_committed` reads of a partition, from an offset on.
    pub fn committed_records(&self, topic: &str, partition: u32, offset: i64) -> Vec<StoredRecord> {
        self.log(topic, partition, |log| {
            let stable = log.last_stable();
            log.records_from(offset).take_while(|record| record.offset < stable).cloned().collect()
        })
    }

    /// Adds a member that subscribes to one topic.
    pub fn join_group(&self, group: &str, member: GroupMember, topic: &str) {
        self.group(group, |group| {
            group.members.push((member, Some(topic_partition(topic, 0).topic)));
            group.has_had_members = true;
        });
    }

    pub fn leave_group(&self, group: &str, member_id: &str) {
        self.group(group, |group| group.members.retain(|(member, _)| member.member_id != member_id));
    }
}

impl Log {
    pub(super) fn oldest_transaction(&self) -> Option<ActiveProducer> {
        let (&id, &transaction_start_offset) = self.open_transactions.iter().min_by_key(|(_, start)| **start)?;
        let last = self.whole_batches.values().rfind(|batch| batch.header.producer == id)?;
        Some(ActiveProducer {
            id,
            transaction_start_offset,
            last_sequence: self.producers.next_sequence(id) - 1,
            last_timestamp_ms: last.header.max_timestamp,
        })
    }

    fn end_transaction(&mut self, transaction: (i64, i16), is_committed: bool, now_ms: i64) {
        let producer = Producer::transactional(transaction);
        if let Some(first) = self.open_transactions.get(&producer.id).copied().filter(|_| !is_committed) {
            self.aborted.push((first..self.end, producer.id));
            self.hide_records_of(producer.id, first);
        }
        self.append_batch(producer, CONTROL, &[record(&[0, 0, 0, is_committed.into()], &[0; 6], now_ms)], None);
        self.open_transactions.remove(&producer.id);
    }

    fn append_batch(
        &mut self,
        producer: Producer,
        attributes: i16,
        records: &[Record<'_>],
        append_time: Option<i64>,
    ) -> i64 {
        let offset = self.end;
        let is_control = attributes & CONTROL != 0;
        let has_sequences = producer.id >= 0 && !is_control;
        let base_sequence = if has_sequences { self.producers.next_sequence(producer.id) } else { -1 };
        let mut builder = Builder::new(Codec::None);
        for (record, sequence) in records.iter().zip(base_sequence..) {
            builder.push(&RawRecord {
                offset: 0,
                timestamp_ms: record.timestamp_ms.unwrap_or(-1),
                body: &body(record),
            });
            if is_control {
                self.skip_to(self.end + 1);
            } else {
                let number = Numbered { producer: producer.id, sequence, has_append_time: append_time.is_some() };
                let record = Record { timestamp_ms: append_time.or(record.timestamp_ms), ..*record };
                self.append_numbered(&record, has_sequences.then_some(number));
            }
        }
        if has_sequences {
            self.producers.remember(producer.id, (base_sequence, base_sequence + records.len() as i32 - 1, offset));
        }
        if producer.is_transactional {
            self.open_transactions.entry(producer.id).or_insert(offset);
        }
        let batch = builder.finish_with_header(offset, 0, |header| {
            header.attributes = attributes | if producer.is_transactional { TRANSACTIONAL } else { 0 };
            header.producer = producer.id;
            header.producer_epoch = producer.epoch;
            header.base_sequence = base_sequence;
            if let Some(time) = append_time {
                header.attributes |= APPEND_TIME;
                header.max_timestamp = time;
            }
        });
        self.keep_batch(offset, &batch.expect("there is no codec"));
        offset
    }
}

fn record<'a>(key: &'a [u8], value: &'a [u8], timestamp_ms: i64) -> Record<'a> {
    Record {
        offset: 0,
        leader_epoch: None,
        timestamp_ms: Some(timestamp_ms),
        key: Some(key),
        value: Some(value),
        headers: &[],
    }
}
