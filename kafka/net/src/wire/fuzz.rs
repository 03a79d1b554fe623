//! Handles bytes as the responses of a broker, for fuzzing. No connection is opened, because the client is never
//! polled.

use std::collections::{BTreeMap, VecDeque};
use std::pin::pin;
use std::task::{Context, Waker};
use std::time::{Duration, Instant};

use bytes::{Bytes, BytesMut};
use common::ids::{Partition, TopicName, TopicPartition};
use kafka_core::batch::{HEADER_BYTES, SequencedBatch};
use kafka_core::client::batches::{FetchPosition, RequestId};
use kafka_protocol::messages::metadata_response::{
    MetadataResponseBroker, MetadataResponsePartition, MetadataResponseTopic,
};
use kafka_protocol::messages::{
    AlterShareGroupOffsetsRequest, ApiVersionsRequest, ConsumerGroupDescribeRequest, CreateAclsRequest,
    CreatePartitionsRequest, CreateTopicsRequest, DeleteAclsRequest, DeleteGroupsRequest, DeleteRecordsRequest,
    DeleteTopicsRequest, DescribeAclsRequest, DescribeClientQuotasRequest, DescribeConfigsRequest,
    DescribeGroupsRequest, DescribeProducersRequest, DescribeShareGroupOffsetsRequest,
    DescribeUserScramCredentialsRequest, FetchRequest, FindCoordinatorRequest, IncrementalAlterConfigsRequest,
    JoinGroupRequest, LeaveGroupRequest, ListGroupsRequest, ListOffsetsRequest, MetadataRequest, MetadataResponse,
    OffsetCommitRequest, OffsetDeleteRequest, OffsetFetchRequest, OffsetForLeaderEpochRequest, ProduceRequest,
    ReadShareGroupStateRequest, SaslAuthenticateRequest, SaslHandshakeRequest, WriteTxnMarkersRequest,
};
use kafka_protocol::protocol::Encodable;
use openssl::hash::MessageDigest;

use super::WireBatchClient;
use super::broker::WriteContent;
use super::connection::{self, ConnectionEvent};
use super::fetch_response::DecodedFetch;
use super::messages::{self, Versioned, Versions};
use super::sasl::{Exchange, SaslCredentials};
use super::settings::Address;

/// The ids of the connections, in the order in which a cluster opens them.
const METADATA: u64 = 1;
const LEADER: u64 = 2;

/// One function for each kind of response.
pub const DECODERS: &[fn(&[u8])] = &[
    |bytes| route(METADATA, 1, bytes),
    // Produce, ListOffsets and Fetch
    |bytes| route(LEADER, 1, bytes),
    |bytes| route(LEADER, 2, bytes),
    |bytes| route(LEADER, 3, bytes),
    fetch,
    decode::<AlterShareGroupOffsetsRequest>,
    decode::<ApiVersionsRequest>,
    decode::<ConsumerGroupDescribeRequest>,
    decode::<CreateAclsRequest>,
    decode::<CreatePartitionsRequest>,
    decode::<CreateTopicsRequest>,
    decode::<DeleteAclsRequest>,
    decode::<DeleteGroupsRequest>,
    decode::<DeleteRecordsRequest>,
    decode::<DeleteTopicsRequest>,
    decode::<DescribeAclsRequest>,
    decode::<DescribeConfigsRequest>,
    decode::<DescribeGroupsRequest>,
    decode::<DescribeProducersRequest>,
    decode::<DescribeShareGroupOffsetsRequest>,
    decode::<DescribeUserScramCredentialsRequest>,
    decode::<FindCoordinatorRequest>,
    decode::<IncrementalAlterConfigsRequest>,
    decode::<JoinGroupRequest>,
    decode::<LeaveGroupRequest>,
    decode::<ListGroupsRequest>,
    decode::<ListOffsetsRequest>,
    decode::<MetadataRequest>,
    decode::<OffsetCommitRequest>,
    decode::<OffsetDeleteRequest>,
    decode::<OffsetFetchRequest>,
    decode::<OffsetForLeaderEpochRequest>,
    decode::<ProduceRequest>,
    decode::<ReadShareGroupStateRequest>,
    decode::<SaslAuthenticateRequest>,
    decode::<SaslHandshakeRequest>,
    decode::<WriteTxnMarkersRequest>,
    frame,
    scram,
    crate::auth::oauth::fuzz,
    kafka_registry::fuzz,
    decode::<DescribeClientQuotasRequest>,
];

fn decode<R: Versioned>(bytes: &[u8]) {
    for version in R::SUPPORTED_VERSIONS {
        let _ = messages::decode_response::<R>(Bytes::copy_from_slice(bytes), version);
    }
}

fn fetch(bytes: &[u8]) {
    for version in FetchRequest::SUPPORTED_VERSIONS.chain([messages::FETCH_WITH_TOPIC_IDS]) {
        let _ = DecodedFetch::decode(Bytes::copy_from_slice(bytes), version, 100);
    }
}

/// Delivers the bytes as a response to a cluster that reads and writes one partition.
fn route(connection: u64, correlation_id: i32, bytes: &[u8]) {
    let values = properties(&[("bootstrap.servers", "127.0.0.1:1")]);
    let mut client = WireBatchClient::new(&values, &values).expect("there are no certificates");
    let cluster = &mut client.source;
    let now = Instant::now();
    let mut events = VecDeque::new();
    let partition = TopicPartition::new(TopicName::new("t").expect("a valid name"), Partition(0));
    cluster.fetch(RequestId(1), &partition, FetchPosition { offset: 0, leader_epoch: None, returns_at_end: false });
    cluster.fetch(RequestId(2), &partition, FetchPosition { offset: 0, leader_epoch: None, returns_at_end: true });
    cluster.write(
        RequestId(3),
        &partition,
        WriteContent::Batch(SequencedBatch { header: [0; HEADER_BYTES], records: Bytes::new() }),
    );
    cluster.send(now, &mut events);
    let opened = || ConnectionEvent::Opened {
        address: Address { host: "127.0.0.1".to_owned(), port: 1 },
        versions: Versions((0..100).map(|key| (key, 0..=100)).collect()),
        round_trip: Duration::ZERO,
    };
    let response_event =
        |response: Vec<u8>| ConnectionEvent::Response { correlation_id, response: response.into(), first_byte_at: now };
    for (connection, event) in [
        (METADATA, opened()),
        (METADATA, response_event(leader_of(&partition.topic))),
        (LEADER, opened()),
        (connection, response_event(bytes.to_vec())),
    ] {
        cluster.on_event(connection, event, now, &mut events);
        cluster.send(now, &mut events);
    }
    assert!(
        (connection, correlation_id) != (LEADER, 1) || events.len() == 1,
        "each response ends a write once: {events:?}"
    );
}

/// A Metadata response in which broker 0 leads partition 0.
fn leader_of(topic: &TopicName) -> Vec<u8> {
    let broker = MetadataResponseBroker::default().with_host("127.0.0.1".into()).with_port(1);
    let topic = MetadataResponseTopic::default().with_name(Some(messages::wire_name(topic)));
    let topic = topic.with_partitions(vec![MetadataResponsePartition::default()]);
    let response = MetadataResponse::default().with_brokers(vec![broker]).with_topics(vec![topic]);
    let mut bytes = vec![0];
    response.encode(&mut bytes, *MetadataRequest::SUPPORTED_VERSIONS.end()).expect("all fields exist in this version");
    bytes
}

fn frame(mut bytes: &[u8]) {
    let mut buffer = BytesMut::new();
    let mut on_progress = || ();
    let read = pin!(connection::read_response(&mut bytes, &mut buffer, &mut on_progress));
    assert!(read.poll(&mut Context::from_waker(Waker::noop())).is_ready(), "reading goes on after the end");
}

fn scram(bytes: &[u8]) {
    let values = properties(&[("sasl.mechanisms", "SCRAM-SHA-256"), ("sasl.username", "u"), ("sasl.password", "p")]);
    let credentials = SaslCredentials::read(&values).expect("nothing is missing");
    let _ = Exchange::Scram { credentials: &credentials, digest: MessageDigest::sha256(), nonce: "n".to_owned() }
        .on_server_message(bytes);
    let _ = Exchange::ServerSignature(vec![0; 32]).on_server_message(bytes);
}

fn properties(pairs: &[(&str, &str)]) -> BTreeMap<String, String> {
    pairs.iter().map(|&(name, value)| (name.to_owned(), value.to_owned())).collect()
}
