//! Requests and answers of the protocol. One version of each request, which brokers have since Kafka 2.8.

use std::time::Duration;

use bytes::{Buf, BufMut, Bytes, BytesMut};
use common::ids::{Partition, TopicName, TopicPartition};
use kafka_protocol::messages::fetch_request::{FetchPartition, FetchTopic};
use kafka_protocol::messages::list_offsets_request::{ListOffsetsPartition, ListOffsetsTopic};
use kafka_protocol::messages::metadata_request::MetadataRequestTopic;
use kafka_protocol::messages::{
    ApiVersionsRequest, BrokerId, CreateAclsRequest, DescribeAclsRequest, DescribeGroupsRequest, FetchRequest,
    FindCoordinatorRequest, ListOffsetsRequest, MetadataRequest, OffsetCommitRequest, OffsetFetchRequest,
    ProduceRequest, RequestHeader, SaslAuthenticateRequest, SaslHandshakeRequest,
};
use kafka_protocol::protocol::{Decodable, Encodable, HeaderVersion, Request, StrBytes};

use super::lengths::Checked;
use super::settings::FetchSettings;
use crate::batch::{Stamped, varint};
use crate::relay::From;

/// A kind of request, and its version.
pub(super) trait Versioned: Request {
    const VERSION: i16;
}

macro_rules! versions {
    ($($request:ty = $version:literal,)*) => {
        $(impl Versioned for $request { const VERSION: i16 = $version; })*

        /// The kinds of requests that brokers must support, and their versions.
        pub(super) const NEEDED: &[(i16, i16)] = &[$((<$request as Request>::KEY, $version),)*];
    };
}

versions! {
    ProduceRequest = 9,
    FetchRequest = 12,
    ListOffsetsRequest = 6,
    MetadataRequest = 9,
}

// Only for consumer groups of others.
impl Versioned for FindCoordinatorRequest {
    const VERSION: i16 = 3;
}
impl Versioned for DescribeGroupsRequest {
    const VERSION: i16 = 5;
}
impl Versioned for OffsetFetchRequest {
    const VERSION: i16 = 7;
}
impl Versioned for OffsetCommitRequest {
    const VERSION: i16 = 8;
}

// Only for routes that copy ACLs.
impl Versioned for DescribeAclsRequest {
    const VERSION: i16 = 2;
}
impl Versioned for CreateAclsRequest {
    const VERSION: i16 = 2;
}

// These are sent before the versions are known, and differ in nothing that matters here.
impl Versioned for ApiVersionsRequest {
    const VERSION: i16 = 0;
}
impl Versioned for SaslHandshakeRequest {
    const VERSION: i16 = 1;
}
impl Versioned for SaslAuthenticateRequest {
    const VERSION: i16 = 0;
}

/// How long brokers may wait for the other replicas of a batch.
pub(super) const REPLICATION: Duration = Duration::from_secs(4);
/// Most requests fit into this without their records, so their buffer need not grow.
const BUFFER_BYTES: usize = 1 << 10;
const ALL_REPLICAS: i16 = -1;
const READ_COMMITTED: i8 = 1;
const READ_UNCOMMITTED: i8 = 0;
/// Kafka's names for the first and the last offset.
const EARLIEST: i64 = -2;
const LATEST: i64 = -1;

/// A request as it is sent: parts in order. The records of batches are not copied.
#[derive(Clone, Debug, Default)]
pub(super) struct Frame {
    pub parts: Vec<Bytes>,
}

impl Frame {
    fn of(bytes: BytesMut) -> Self {
        let mut frame = Self { parts: vec![Bytes::new(), bytes.freeze()] };
        frame.complete();
        frame
    }

    /// Writes the length into the first part.
    fn complete(&mut self) {
        let length: usize = self.parts.iter().map(Bytes::len).sum();
        let length = i32::try_from(length).expect("a request is smaller than 2 GiB");
        self.parts[0] = Bytes::copy_from_slice(&length.to_be_bytes());
    }
}

/// A request without batches.
pub(super) fn request<R: Versioned>(request: &R, correlation: i32, client_id: &str) -> Frame {
    let mut bytes = BytesMut::with_capacity(BUFFER_BYTES);
    header::<R>(correlation, client_id, &mut bytes);
    request.encode(&mut bytes, R::VERSION).expect("all fields exist in this version");
    Frame::of(bytes)
}

fn header<R: Versioned>(correlation: i32, client_id: &str, into: &mut BytesMut) {
    let header = RequestHeader::default()
        .with_request_api_key(R::KEY)
        .with_request_api_version(R::VERSION)
        .with_correlation_id(correlation)
        .with_client_id(Some(StrBytes::from_string(client_id.to_owned())));
    header.encode(into, R::header_version(R::VERSION)).expect("a valid header");
}

/// The answer to a request of the kind `R`, without the correlation id.
pub(super) fn answer<R: Versioned>(mut bytes: Bytes) -> Result<R::Response, String> {
    let is_flexible = R::Response::header_version(R::VERSION) >= 1;
    if is_flexible {
        // Tagged fields follow the correlation id. None is in use.
        if bytes.is_empty() || bytes.get_u8() != 0 {
            return Err("the answer has an unknown header".to_owned());
        }
    }
    R::Response::decode(&mut Checked::new(bytes, is_flexible), R::VERSION)
        .map_err(|error| format!("the answer is damaged: {error}"))
}

/// Groups partitions by topic, as requests need them.
pub(super) fn by_topic<'a, T>(
    partitions: impl IntoIterator<Item = (&'a TopicPartition, T)>,
) -> impl Iterator<Item = (&'a TopicName, Vec<(i32, T)>)> {
    let mut topics: Vec<(&TopicName, Vec<(i32, T)>)> = Vec::new();
    for (partition, item) in partitions {
        let number = partition.partition.0 as i32;
        match topics.last_mut().filter(|(topic, _)| **topic == partition.topic) {
            Some((_, partitions)) => partitions.push((number, item)),
            None => topics.push((&partition.topic, vec![(number, item)])),
        }
    }
    topics.into_iter()
}

pub(super) fn place(topic: &kafka_protocol::messages::TopicName, partition: i32) -> Option<TopicPartition> {
    Some(TopicPartition::new(TopicName::new(topic.as_str()).ok()?, Partition(partition.try_into().ok()?)))
}

pub(super) fn wire_name(topic: &TopicName) -> kafka_protocol::messages::TopicName {
    StrBytes::from_string(topic.as_str().to_owned()).into()
}

/// A Fetch request, with the epoch of each partition's leader. Partitions of one topic should be neighbours.
pub(super) fn fetch<'a>(
    partitions: impl IntoIterator<Item = (&'a TopicPartition, (From, i32))>,
    is_committed: bool,
    settings: &FetchSettings,
) -> FetchRequest {
    let mut waits = true;
    let partitions = partitions.into_iter().inspect(|(_, (from, _))| waits &= !from.or_end);
    let topics = by_topic(partitions).map(|(topic, partitions)| {
        let partition = |(number, (from, epoch)): (i32, (From, i32))| {
            FetchPartition::default()
                .with_partition(number)
                .with_fetch_offset(from.offset)
                .with_last_fetched_epoch(from.leader_epoch.map_or(-1, |epoch| epoch.0))
                .with_current_leader_epoch(epoch)
                .with_partition_max_bytes(settings.partition_bytes_max)
        };
        FetchTopic::default()
            .with_topic(wire_name(topic))
            .with_partitions(partitions.into_iter().map(partition).collect())
    });
    let topics = topics.collect();
    FetchRequest::default()
        .with_replica_id(BrokerId(-1))
        .with_max_wait_ms(if waits { settings.wait.as_millis() as i32 } else { 0 })
        .with_min_bytes(settings.bytes_min)
        .with_max_bytes(settings.bytes_max)
        .with_isolation_level(if is_committed { READ_COMMITTED } else { READ_UNCOMMITTED })
        .with_session_epoch(-1)
        .with_topics(topics)
}

/// Asks for an offset of a partition: the first available one, or the one past the last.
pub(super) fn offset(partition: &TopicPartition, end: bool, is_committed: bool) -> ListOffsetsRequest {
    let query = ListOffsetsPartition::default()
        .with_partition_index(partition.partition.0 as i32)
        .with_current_leader_epoch(-1)
        .with_timestamp(if end { LATEST } else { EARLIEST });
    ListOffsetsRequest::default()
        .with_replica_id(BrokerId(-1))
        .with_isolation_level(if is_committed { READ_COMMITTED } else { READ_UNCOMMITTED })
        .with_topics(vec![
            ListOffsetsTopic::default().with_name(wire_name(&partition.topic)).with_partitions(vec![query]),
        ])
}

pub(super) fn metadata<'a>(topics: impl IntoIterator<Item = &'a TopicName>) -> MetadataRequest {
    let topic = |topic| MetadataRequestTopic::default().with_name(Some(wire_name(topic)));
    MetadataRequest::default()
        .with_topics(Some(topics.into_iter().map(topic).collect()))
        .with_allow_auto_topic_creation(false)
}

/// A Produce request, written by hand so that the records are not copied
/// (`clients/src/main/resources/common/message/ProduceRequest.json`). A partition may occur once.
pub(super) fn produce<'a>(
    batches: impl IntoIterator<Item = (&'a TopicPartition, Stamped)>,
    correlation: i32,
    client_id: &str,
) -> Frame {
    let mut frame = Frame { parts: vec![Bytes::new()] };
    let mut bytes = BytesMut::with_capacity(BUFFER_BYTES);
    header::<ProduceRequest>(correlation, client_id, &mut bytes);
    bytes.put_u8(0); // no transactional id
    bytes.put_i16(ALL_REPLICAS);
    bytes.put_i32(REPLICATION.as_millis() as i32);
    let topics: Vec<_> = by_topic(batches).collect();
    put_length(topics.len(), &mut bytes);
    for (topic, partitions) in topics {
        put_length(topic.as_str().len(), &mut bytes);
        bytes.put_slice(topic.as_str().as_bytes());
        put_length(partitions.len(), &mut bytes);
        for (number, Stamped { header, records }) in partitions {
            bytes.put_i32(number);
            put_length(header.len() + records.len(), &mut bytes);
            bytes.put_slice(&header);
            frame.parts.extend([bytes.split().freeze(), records]);
            bytes.put_u8(0); // no tagged fields of the partition
        }
        bytes.put_u8(0); // … of the topic
    }
    bytes.put_u8(0); // … of the request
    frame.parts.push(bytes.freeze());
    frame.complete();
    frame
}

/// Writes the length of an array or of bytes: one more than that, because 0 means null.
fn put_length(length: usize, into: &mut BytesMut) {
    varint::put_unsigned(length as u64 + 1, into);
}

#[cfg(test)]
mod tests {
    use kafka_protocol::protocol::decode_request_header_from_buffer;

    use super::*;
    use crate::batch::HEADER_BYTES;

    #[test]
    fn another_decoder_reads_a_request_with_batches() {
        let place = |topic: &str, number| TopicPartition::new(TopicName::new(topic).unwrap(), Partition(number));
        let partitions = [place("a", 0), place("a", 3), place(&"long".repeat(50), 1)];
        let batch =
            |byte| Stamped { header: [byte; HEADER_BYTES], records: vec![byte; 200 * usize::from(byte)].into() };
        let batches: Vec<_> = partitions.iter().zip([1, 2, 3].map(batch)).collect();
        let mut bytes = Bytes::from(produce(batches.clone(), 77, "me").parts.concat());
        assert_eq!(bytes.get_i32() as usize, bytes.len());
        let header = decode_request_header_from_buffer(&mut bytes).unwrap();
        assert_eq!((header.correlation_id, header.client_id.as_deref()), (77, Some("me")));
        let request = ProduceRequest::decode(&mut bytes, ProduceRequest::VERSION).unwrap();
        assert!(bytes.is_empty() && request.acks == ALL_REPLICAS);
        let found = request.topic_data.iter().flat_map(|topic| {
            topic.partition_data.iter().map(|data| (super::place(&topic.name, data.index), data.records.clone()))
        });
        let expected = batches.into_iter().map(|(partition, batch)| {
            (Some(partition.clone()), Some(Bytes::from([&batch.header[..], &batch.records].concat())))
        });
        assert!(found.eq(expected));
    }
}
