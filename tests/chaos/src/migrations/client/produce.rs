//! Writes records, with or without a transaction.

use std::collections::BTreeSet;

use bytes::BytesMut;
use kafka_protocol::messages::add_partitions_to_txn_request::AddPartitionsToTxnTopic;
use kafka_protocol::messages::produce_request::{PartitionProduceData, TopicProduceData};
use kafka_protocol::messages::{
    AddPartitionsToTxnRequest, EndTxnRequest, InitProducerIdRequest, InitProducerIdResponse, ProduceRequest,
};
use kafka_protocol::records::{self, Compression, RecordBatchEncoder, RecordEncodeOptions, TimestampType};

use super::{Client, ID_HEADER, TIMEOUT_MS, text};
use crate::migrations::filter::{self, REGION_HEADER};
use crate::migrations::model::Record;

/// Kafka's default limit. An open transaction must outlast the outage of its wave.
const TRANSACTION_TIMEOUT_MS: i32 = 900_000;

/// The producer of an open transaction.
pub type Producer = InitProducerIdResponse;

/// Returns the bytes of the key and of the value.
type Serializer<'a> = dyn Fn(&Record) -> (Vec<u8>, Option<Vec<u8>>) + 'a;

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Transaction {
    None,
    Commit,
    Abort,
    LeaveOpen,
}

impl Client {
    /// Writes one batch to each partition, and sets the offsets and timestamps that the records get. Returns whether
    /// the timestamps are the broker's.
    pub fn produce(
        &self,
        topic: &str,
        records: &mut [Record],
        serialize: &Serializer<'_>,
        producer: Option<&Producer>,
    ) -> bool {
        let partitions: BTreeSet<i32> = records.iter().map(|record| record.partition).collect();
        let mut has_broker_time = false;
        for partition in partitions {
            let batch = Vec::from_iter(records.iter_mut().filter(|record| record.partition == partition));
            let bytes = encode(&batch, serialize, producer).freeze();
            let data = PartitionProduceData::default().with_index(partition).with_records(Some(bytes));
            let request = ProduceRequest::default()
                .with_transactional_id(producer.map(|_| text(topic)))
                .with_acks(-1)
                .with_timeout_ms(TIMEOUT_MS)
                .with_topic_data(vec![
                    TopicProduceData::default().with_name(text(topic)).with_partition_data(vec![data]),
                ]);
            let response = self.call(8, &request, |response| response.responses[0].partition_responses[0].error_code);
            let response = &response.responses[0].partition_responses[0];
            has_broker_time = response.log_append_time_ms >= 0;
            for (record, offset) in batch.into_iter().zip(response.base_offset..) {
                record.offset = offset;
                if has_broker_time {
                    record.timestamp = response.log_append_time_ms;
                }
            }
        }
        has_broker_time
    }

    pub fn end(&self, topic: &str, producer: &Producer, transaction: Transaction) {
        let request = EndTxnRequest::default()
            .with_transactional_id(text(topic))
            .with_producer_id(producer.producer_id)
            .with_producer_epoch(producer.producer_epoch)
            .with_committed(transaction == Transaction::Commit);
        self.call(2, &request, |response| response.error_code);
        self.await_markers(topic);
    }

    /// The topic's name is the transactional id. Each transaction has a new epoch, so its sequences start at 0.
    pub fn begin(&self, topic: &str, records: &[Record]) -> Producer {
        let request = InitProducerIdRequest::default()
            .with_transactional_id(Some(text(topic)))
            .with_transaction_timeout_ms(TRANSACTION_TIMEOUT_MS);
        let producer = self.call(1, &request, |response| response.error_code);
        let partitions = Vec::from_iter(BTreeSet::from_iter(records.iter().map(|record| record.partition)));
        let added = AddPartitionsToTxnTopic::default().with_name(text(topic)).with_partitions(partitions);
        let request = AddPartitionsToTxnRequest::default()
            .with_v3_and_below_transactional_id(text(topic))
            .with_v3_and_below_producer_id(producer.producer_id)
            .with_v3_and_below_producer_epoch(producer.producer_epoch)
            .with_v3_and_below_topics(vec![added]);
        self.call(2, &request, |response| {
            response.results_by_topic_v3_and_below[0].results_by_partition[0].partition_error_code
        });
        producer
    }
}

fn encode(batch: &[&mut Record], serialize: &Serializer<'_>, producer: Option<&Producer>) -> BytesMut {
    let base_sequence = if producer.is_some() { 0 } else { records::NO_SEQUENCE };
    let records = batch.iter().zip(0..).map(|(record, index)| {
        let (key, value) = serialize(record);
        let id = (text(ID_HEADER), Some(record.id.to_string().into()));
        let region = filter::region(record).map(|region| (text(REGION_HEADER), Some(region.into())));
        records::Record {
            transactional: producer.is_some(),
            control: false,
            delete_horizon: false,
            partition_leader_epoch: records::NO_PARTITION_LEADER_EPOCH,
            producer_id: producer.map_or(records::NO_PRODUCER_ID, |producer| producer.producer_id.0),
            producer_epoch: producer.map_or(records::NO_PRODUCER_EPOCH, |producer| producer.producer_epoch),
            timestamp_type: TimestampType::Creation,
            offset: i64::from(index),
            sequence: base_sequence + index,
            timestamp: record.timestamp,
            key: Some(key.into()),
            value: value.map(Into::into),
            headers: [id].into_iter().chain(region).collect(),
        }
    });
    let mut bytes = BytesMut::new();
    let options = RecordEncodeOptions { version: 2, compression: Compression::None };
    RecordBatchEncoder::encode(&mut bytes, &Vec::from_iter(records), &options).expect("encode a batch");
    bytes
}
