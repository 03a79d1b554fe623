//! Writes records, with or without a transaction.

use std::time::Duration;

use bytes::{Bytes, BytesMut};
use kafka_protocol::messages::add_partitions_to_txn_request::AddPartitionsToTxnTopic;
use kafka_protocol::messages::produce_request::{PartitionProduceData, TopicProduceData};
use kafka_protocol::messages::txn_offset_commit_request::{
    TxnOffsetCommitRequestPartition, TxnOffsetCommitRequestTopic,
};
use kafka_protocol::messages::{
    AddOffsetsToTxnRequest, AddPartitionsToTxnRequest, EndTxnRequest, InitProducerIdRequest, ProduceRequest,
    TxnOffsetCommitRequest,
};
use kafka_protocol::records::{self, Compression, RecordBatchEncoder, RecordEncodeOptions, TimestampType};

use super::{PerPartition, SocketClient, by_topic, first_error, text};
use crate::load::millis_ago;
use crate::produce::NewRecord;

const PRODUCE_VERSION: i16 = 8;

/// Keys and values.
pub type Batch = Vec<(Vec<u8>, Vec<u8>)>;

pub struct TransactionalProducer {
    transactional_id: String,
    id: i64,
    epoch: i16,
    sequences: PerPartition<i32>,
}

/// The broker's response to a batch.
pub struct Appended {
    pub base_offset: i64,
    /// The timestamp of its records, if the topic has `LogAppendTime`.
    pub log_append_time_ms: Option<i64>,
}

impl SocketClient {
    /// Writes all batches with one request. Returns the offset after each batch.
    pub fn produce(&self, batches: PerPartition<Batch>) -> PerPartition<i64> {
        self.produce_as(None, batches)
    }

    /// Like [`Self::produce`], in one committed transaction. The broker writes the markers shortly afterwards.
    pub fn produce_transaction(
        &self,
        producer: &mut TransactionalProducer,
        batches: PerPartition<Batch>,
    ) -> PerPartition<i64> {
        if batches.is_empty() {
            return PerPartition::new();
        }
        let ends = self.produce_in_transaction(producer, batches);
        self.end_transaction(producer, true);
        ends
    }

    /// The same, but the transaction stays open.
    pub fn produce_in_transaction(
        &self,
        producer: &mut TransactionalProducer,
        batches: PerPartition<Batch>,
    ) -> PerPartition<i64> {
        self.add_to_transaction(producer, batches.keys().cloned());
        self.produce_as(Some(producer), batches)
    }

    /// Adds the offset of a group without members to the open transaction.
    pub fn commit_in_transaction(
        &self,
        producer: &TransactionalProducer,
        group: &str,
        (topic, partition): (&str, i32),
        offset: i64,
        metadata: &str,
    ) {
        let request = AddOffsetsToTxnRequest::default()
            .with_transactional_id(text(&producer.transactional_id))
            .with_producer_id(producer.id.into())
            .with_producer_epoch(producer.epoch)
            .with_group_id(text(group));
        self.call(2, &request, |response| response.error_code);
        let partition = TxnOffsetCommitRequestPartition::default()
            .with_partition_index(partition)
            .with_committed_offset(offset)
            .with_committed_metadata(Some(text(metadata)));
        let request = TxnOffsetCommitRequest::default()
            .with_transactional_id(request.transactional_id)
            .with_producer_id(request.producer_id)
            .with_producer_epoch(request.producer_epoch)
            .with_group_id(request.group_id)
            .with_topics(vec![
                TxnOffsetCommitRequestTopic::default().with_name(text(topic)).with_partitions(vec![partition]),
            ]);
        self.call(2, &request, |response| response.topics[0].partitions[0].error_code);
    }

    /// Writes records of one partition as one batch, with any timestamps. Of headers with the same key, only the last counts.
    pub fn produce_batch(
        &self,
        producer: Option<&mut TransactionalProducer>,
        topic: &str,
        records: Vec<NewRecord>,
    ) -> Appended {
        let partition = records.first().expect("a batch has a record").partition;
        assert!(records.iter().all(|record| record.partition == partition), "a batch has one partition: {records:?}");
        let request = self.produce_request(producer, [((topic.to_owned(), partition), records)]);
        let response =
            self.call(PRODUCE_VERSION, &request, |response| response.responses[0].partition_responses[0].error_code);
        let response = &response.responses[0].partition_responses[0];
        Appended {
            base_offset: response.base_offset,
            log_append_time_ms: (response.log_append_time_ms >= 0).then_some(response.log_append_time_ms),
        }
    }

    /// Its transactions have the timeout of the client.
    pub fn init_transactions(&self, transactional_id: &str) -> TransactionalProducer {
        self.init_transactions_with(transactional_id, self.timeout)
    }

    pub fn init_transactions_with(
        &self,
        transactional_id: &str,
        transaction_timeout: Duration,
    ) -> TransactionalProducer {
        let request = InitProducerIdRequest::default()
            .with_transactional_id(Some(text(transactional_id)))
            .with_transaction_timeout_ms(transaction_timeout.as_millis() as i32);
        let response = self.call(1, &request, |response| response.error_code);
        TransactionalProducer {
            transactional_id: transactional_id.to_owned(),
            id: response.producer_id.0,
            epoch: response.producer_epoch,
            sequences: PerPartition::new(),
        }
    }

    /// Begins a transaction, unless one is open.
    pub fn add_to_transaction(
        &self,
        producer: &TransactionalProducer,
        partitions: impl Iterator<Item = (String, i32)>,
    ) {
        let topics = by_topic(partitions).map(|(topic, partitions)| {
            AddPartitionsToTxnTopic::default().with_name(text(&topic)).with_partitions(partitions)
        });
        let request = AddPartitionsToTxnRequest::default()
            .with_v3_and_below_transactional_id(text(&producer.transactional_id))
            .with_v3_and_below_producer_id(producer.id.into())
            .with_v3_and_below_producer_epoch(producer.epoch)
            .with_v3_and_below_topics(topics.collect());
        self.call(2, &request, |response| {
            let partitions =
                response.results_by_topic_v3_and_below.iter().flat_map(|topic| &topic.results_by_partition);
            first_error(partitions.map(|partition| partition.partition_error_code))
        });
    }

    /// Returns before the markers are written; see [`Self::await_markers`].
    pub fn end_transaction(&self, producer: &TransactionalProducer, commits: bool) {
        self.send_end(2, producer, commits);
    }

    /// The same with transactions version 2, whose markers have the next epoch.
    pub fn end_transaction_version_2(&self, producer: TransactionalProducer, commits: bool) {
        self.send_end(5, &producer, commits);
    }

    fn send_end(&self, version: i16, producer: &TransactionalProducer, commits: bool) {
        let request = EndTxnRequest::default()
            .with_transactional_id(text(&producer.transactional_id))
            .with_producer_id(producer.id.into())
            .with_producer_epoch(producer.epoch)
            .with_committed(commits);
        self.call(version, &request, |response| response.error_code);
    }

    fn produce_as(
        &self,
        producer: Option<&mut TransactionalProducer>,
        batches: PerPartition<Batch>,
    ) -> PerPartition<i64> {
        let mut ends: PerPartition<i64> =
            batches.iter().map(|(partition, batch)| (partition.clone(), batch.len() as i64)).collect();
        if batches.is_empty() {
            return ends;
        }
        let batches = batches.into_iter().map(|((topic, index), batch)| {
            let records = batch.into_iter().map(|(key, value)| NewRecord::new(index, key, value));
            ((topic, index), records.collect())
        });
        // A retry would repeat the batches of the other partitions.
        for topic in self.send(PRODUCE_VERSION, &self.produce_request(producer, batches)).responses {
            for response in &topic.partition_responses {
                let partition = (topic.name.as_str().to_owned(), response.index);
                assert_eq!(response.error_code, 0, "produce to {partition:?}");
                *ends.entry(partition).or_default() += response.base_offset;
            }
        }
        ends
    }

    fn produce_request(
        &self,
        mut producer: Option<&mut TransactionalProducer>,
        batches: impl IntoIterator<Item = ((String, i32), Vec<NewRecord>)>,
    ) -> ProduceRequest {
        let mut partitions = Vec::new();
        for (partition, batch) in batches {
            let bytes = encode(&partition, batch, producer.as_deref_mut());
            partitions
                .push((partition.0, PartitionProduceData::default().with_index(partition.1).with_records(Some(bytes))));
        }
        let topics = by_topic(partitions).map(|(topic, partitions)| {
            TopicProduceData::default().with_name(text(&topic)).with_partition_data(partitions)
        });
        ProduceRequest::default()
            .with_transactional_id(producer.map(|producer| text(&producer.transactional_id)))
            .with_acks(-1)
            .with_timeout_ms(self.timeout_ms())
            .with_topic_data(topics.collect())
    }
}

fn encode(partition: &(String, i32), batch: Vec<NewRecord>, mut producer: Option<&mut TransactionalProducer>) -> Bytes {
    let mut base_sequence = records::NO_SEQUENCE;
    if let Some(producer) = &mut producer {
        let next = producer.sequences.entry(partition.clone()).or_default();
        base_sequence = *next;
        *next += batch.len() as i32;
    }
    let producer = producer.as_deref();
    let now = millis_ago(Duration::ZERO);
    let records = batch.into_iter().zip(0_i32..).map(|(record, index)| records::Record {
        transactional: producer.is_some(),
        control: false,
        delete_horizon: false,
        partition_leader_epoch: records::NO_PARTITION_LEADER_EPOCH,
        producer_id: producer.map_or(records::NO_PRODUCER_ID, |producer| producer.id),
        producer_epoch: producer.map_or(records::NO_PRODUCER_EPOCH, |producer| producer.epoch),
        timestamp_type: TimestampType::Creation,
        offset: i64::from(index),
        sequence: base_sequence + index,
        timestamp: record.timestamp.unwrap_or(now),
        key: record.key.map(Bytes::from),
        value: record.value.map(Bytes::from),
        headers: record.headers.into_iter().map(|(key, value)| (key.into(), value.map(Bytes::from))).collect(),
    });
    let mut bytes = BytesMut::new();
    let options = RecordEncodeOptions { version: 2, compression: Compression::None };
    RecordBatchEncoder::encode(&mut bytes, &Vec::from_iter(records), &options).expect("encode a batch");
    bytes.freeze()
}
