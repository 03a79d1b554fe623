//! A blocking client for thousands of partitions and groups on a cluster of one broker. It is one socket, and each
//! request serves many partitions. Panics at each error that is not retriable.

use std::any::type_name;
use std::collections::BTreeMap;
use std::io::{Read, Write};
use std::net::TcpStream;
use std::time::Duration;

use bytes::{Bytes, BytesMut};
use kafka_protocol::ResponseError;
use kafka_protocol::messages::add_partitions_to_txn_request::AddPartitionsToTxnTopic;
use kafka_protocol::messages::create_topics_request::{CreatableTopic, CreatableTopicConfig};
use kafka_protocol::messages::list_offsets_request::{ListOffsetsPartition, ListOffsetsTopic};
use kafka_protocol::messages::offset_commit_request::{OffsetCommitRequestPartition, OffsetCommitRequestTopic};
use kafka_protocol::messages::produce_request::{PartitionProduceData, TopicProduceData};
use kafka_protocol::messages::{
    AddPartitionsToTxnRequest, CreateTopicsRequest, EndTxnRequest, FindCoordinatorRequest, InitProducerIdRequest,
    ListOffsetsRequest, OffsetCommitRequest, OffsetFetchRequest, ProduceRequest, RequestHeader, ResponseHeader,
};
use kafka_protocol::protocol::{Decodable, Encodable, HeaderVersion, Request, StrBytes};
use kafka_protocol::records::{self, Compression, RecordBatchEncoder, RecordEncodeOptions, TimestampType};

use crate::load::millis_ago;
use crate::wait;

const TIMEOUT: Duration = Duration::from_secs(300);
const TIMEOUT_MS: i32 = TIMEOUT.as_millis() as i32;
/// Kafka's controller refuses a request that creates more than 10,000 metadata records.
const CREATED_PARTITIONS_MAX: usize = 2_000;
const LATEST: i64 = -1;

/// By topic and partition.
pub type PerPartition<T> = BTreeMap<(String, i32), T>;
/// Keys and values.
pub type Batch = Vec<(Vec<u8>, Vec<u8>)>;

pub struct BulkClient(TcpStream);

pub struct TransactionalProducer {
    transactional_id: String,
    id: i64,
    epoch: i16,
    sequences: PerPartition<i32>,
}

impl BulkClient {
    /// Also makes the broker create its topics for groups and for transactions.
    pub fn connect(address: &str) -> Self {
        let socket = TcpStream::connect(address).expect("connect to the broker");
        socket.set_read_timeout(Some(TIMEOUT)).expect("set a timeout");
        socket.set_nodelay(true).expect("set TCP_NODELAY");
        let client = Self(socket);
        for key_type in [0, 1] {
            let request = FindCoordinatorRequest::default().with_key(text("any")).with_key_type(key_type);
            client.call(2, &request, |response| vec![response.error_code]);
        }
        client
    }

    /// Returns when the broker leads all partitions.
    pub fn create_topics(&self, topics: &[String], partitions: i32, cleanup_policy: &str) {
        let policy =
            CreatableTopicConfig::default().with_name(text("cleanup.policy")).with_value(Some(text(cleanup_policy)));
        let topic = CreatableTopic::default()
            .with_num_partitions(partitions)
            .with_replication_factor(1)
            .with_configs(vec![policy]);
        let ends = (0..partitions)
            .map(|index| ListOffsetsPartition::default().with_partition_index(index).with_timestamp(LATEST));
        let ends = ListOffsetsTopic::default().with_partitions(ends.collect());
        for names in topics.chunks(CREATED_PARTITIONS_MAX.div_ceil(partitions as usize)) {
            let created = names.iter().map(|name| topic.clone().with_name(text(name))).collect();
            let request = CreateTopicsRequest::default().with_topics(created).with_timeout_ms(TIMEOUT_MS);
            self.call(4, &request, |response| response.topics.iter().map(|topic| topic.error_code).collect());
            let listed = names.iter().map(|name| ends.clone().with_name(text(name))).collect();
            let request = ListOffsetsRequest::default().with_replica_id((-1).into()).with_topics(listed);
            self.call(4, &request, |response| {
                response
                    .topics
                    .iter()
                    .flat_map(|topic| &topic.partitions)
                    .map(|partition| partition.error_code)
                    .collect()
            });
        }
    }

    /// Returns the offset after each batch.
    pub fn produce(&self, batches: PerPartition<Batch>) -> PerPartition<i64> {
        self.produce_as(None, batches)
    }

    pub fn init_transactions(&self, transactional_id: &str) -> TransactionalProducer {
        let request = InitProducerIdRequest::default()
            .with_transactional_id(Some(text(transactional_id)))
            .with_transaction_timeout_ms(TIMEOUT_MS);
        let response = self.call(1, &request, |response| vec![response.error_code]);
        TransactionalProducer {
            transactional_id: transactional_id.to_owned(),
            id: response.producer_id.0,
            epoch: response.producer_epoch,
            sequences: PerPartition::new(),
        }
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
        let topics = by_topic(batches.keys().cloned()).map(|(topic, partitions)| {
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
            partitions.map(|partition| partition.partition_error_code).collect()
        });
        let ends = self.produce_as(Some(&mut *producer), batches);
        let request = EndTxnRequest::default()
            .with_transactional_id(text(&producer.transactional_id))
            .with_producer_id(producer.id.into())
            .with_producer_epoch(producer.epoch)
            .with_committed(true);
        self.call(2, &request, |response| vec![response.error_code]);
        ends
    }

    pub fn commit(&self, group: &str, offsets: &PerPartition<i64>) {
        let partitions = offsets.iter().map(|((topic, index), offset)| {
            (
                topic.clone(),
                OffsetCommitRequestPartition::default().with_partition_index(*index).with_committed_offset(*offset),
            )
        });
        let topics = by_topic(partitions).map(|(topic, partitions)| {
            OffsetCommitRequestTopic::default().with_name(text(&topic)).with_partitions(partitions)
        });
        let request = OffsetCommitRequest::default().with_group_id(text(group)).with_topics(topics.collect());
        self.call(7, &request, |response| {
            response.topics.iter().flat_map(|topic| &topic.partitions).map(|partition| partition.error_code).collect()
        });
    }

    pub fn committed(&self, group: &str) -> PerPartition<i64> {
        let request = OffsetFetchRequest::default().with_group_id(text(group)).with_topics(None);
        let mut offsets = PerPartition::new();
        for topic in self.call(5, &request, |response| vec![response.error_code]).topics {
            for partition in &topic.partitions {
                offsets.insert((topic.name.as_str().to_owned(), partition.partition_index), partition.committed_offset);
            }
        }
        offsets
    }

    fn produce_as(
        &self,
        mut producer: Option<&mut TransactionalProducer>,
        batches: PerPartition<Batch>,
    ) -> PerPartition<i64> {
        let mut ends = PerPartition::new();
        if batches.is_empty() {
            return ends;
        }
        let mut partitions = Vec::new();
        for (partition, batch) in batches {
            ends.insert(partition.clone(), batch.len() as i64);
            let bytes = encode(&partition, batch, producer.as_deref_mut());
            partitions
                .push((partition.0, PartitionProduceData::default().with_index(partition.1).with_records(Some(bytes))));
        }
        let topics = by_topic(partitions).map(|(topic, partitions)| {
            TopicProduceData::default().with_name(text(&topic)).with_partition_data(partitions)
        });
        let request = ProduceRequest::default()
            .with_transactional_id(producer.map(|producer| text(&producer.transactional_id)))
            .with_acks(-1)
            .with_timeout_ms(TIMEOUT_MS)
            .with_topic_data(topics.collect());
        // A retry would repeat the batches of the other partitions.
        for topic in self.send(8, &request).responses {
            for response in &topic.partition_responses {
                let partition = (topic.name.as_str().to_owned(), response.index);
                assert_eq!(response.error_code, 0, "produce to {partition:?}");
                *ends.entry(partition).or_default() += response.base_offset;
            }
        }
        ends
    }

    /// Repeats a request while it has a retriable error.
    fn call<R: Request>(
        &self,
        version: i16,
        request: &R,
        error_codes: impl Fn(&R::Response) -> Vec<i16>,
    ) -> R::Response {
        wait::until(type_name::<R>(), TIMEOUT, || {
            let response = self.send(version, request);
            let Some(error) = error_codes(&response).into_iter().find_map(ResponseError::try_from_code) else {
                return Some(response);
            };
            let is_retriable = error.is_retriable() || error == ResponseError::ConcurrentTransactions;
            assert!(is_retriable, "{}: {error}", type_name::<R>());
            None
        })
    }

    fn send<R: Request>(&self, version: i16, request: &R) -> R::Response {
        send(&self.0, version, request)
    }
}

/// Sends one request, and waits for its response.
pub fn send<R: Request>(mut socket: &TcpStream, version: i16, request: &R) -> R::Response {
    let header = RequestHeader::default().with_request_api_key(R::KEY).with_request_api_version(version);
    let mut message = Vec::new();
    header.encode(&mut message, R::header_version(version)).expect("encode a header");
    request.encode(&mut message, version).expect("encode a request");
    socket.write_all(&[&(message.len() as u32).to_be_bytes(), &message[..]].concat()).expect("send a request");
    let mut length = [0; 4];
    socket.read_exact(&mut length).expect("read the length of a response");
    let mut response = vec![0; u32::from_be_bytes(length) as usize];
    socket.read_exact(&mut response).expect("read a response");
    let mut response = Bytes::from(response);
    ResponseHeader::decode(&mut response, R::Response::header_version(version)).expect("decode a header");
    R::Response::decode(&mut response, version).expect("decode a response")
}

fn encode(partition: &(String, i32), batch: Batch, mut producer: Option<&mut TransactionalProducer>) -> Bytes {
    let mut base_sequence = records::NO_SEQUENCE;
    if let Some(producer) = &mut producer {
        let next = producer.sequences.entry(partition.clone()).or_default();
        base_sequence = *next;
        *next += batch.len() as i32;
    }
    let producer = producer.as_deref();
    let timestamp = millis_ago(Duration::ZERO);
    let records = batch.into_iter().zip(0_i32..).map(|((key, value), index)| records::Record {
        transactional: producer.is_some(),
        control: false,
        delete_horizon: false,
        partition_leader_epoch: records::NO_PARTITION_LEADER_EPOCH,
        producer_id: producer.map_or(records::NO_PRODUCER_ID, |producer| producer.id),
        producer_epoch: producer.map_or(records::NO_PRODUCER_EPOCH, |producer| producer.epoch),
        timestamp_type: TimestampType::Creation,
        offset: i64::from(index),
        sequence: base_sequence + index,
        timestamp,
        key: Some(key.into()),
        value: Some(value.into()),
        headers: Default::default(),
    });
    let mut bytes = BytesMut::new();
    let options = RecordEncodeOptions { version: 2, compression: Compression::None };
    RecordBatchEncoder::encode(&mut bytes, &Vec::from_iter(records), &options).expect("encode a batch");
    bytes.freeze()
}

fn by_topic<T>(items: impl IntoIterator<Item = (String, T)>) -> impl Iterator<Item = (String, Vec<T>)> {
    let mut topics: BTreeMap<String, Vec<T>> = BTreeMap::new();
    for (topic, item) in items {
        topics.entry(topic).or_default().push(item);
    }
    topics.into_iter()
}

fn text<T: From<StrBytes>>(value: &str) -> T {
    StrBytes::from_string(value.to_owned()).into()
}
