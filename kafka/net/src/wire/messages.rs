//! Encodes requests and decodes responses, in the highest API version that both the client and the broker support.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;
use std::time::Duration;

use bytes::{Buf, BufMut, Bytes, BytesMut};
use common::ids::{Partition, TopicId, TopicName, TopicPartition};
use kafka_core::batch::{SequencedBatch, varint};
use kafka_core::budget::FetchSize;
use kafka_core::error::{Error, ErrorKind};
use kafka_protocol::messages::fetch_request::{FetchPartition, FetchTopic, ForgottenTopic};
use kafka_protocol::messages::list_offsets_request::{ListOffsetsPartition, ListOffsetsTopic};
use kafka_protocol::messages::metadata_request::MetadataRequestTopic;
use kafka_protocol::messages::offset_for_leader_epoch_request::{OffsetForLeaderPartition, OffsetForLeaderTopic};
use kafka_protocol::messages::{
    ApiKey, ApiVersionsRequest, BrokerId, DeleteRecordsRequest, FetchRequest, ListOffsetsRequest, MetadataRequest,
    OffsetForLeaderEpochRequest, ProduceRequest, RequestHeader, SaslAuthenticateRequest, SaslHandshakeRequest,
    WriteTxnMarkersRequest,
};
use kafka_protocol::protocol::{Encodable, HeaderVersion, Request, StrBytes};

use super::flow::FetchWait;
use super::lengths;
use super::reads::Read;
use super::session::SessionIdAndEpoch;

pub(super) use kafka_core::client::batches::IsolationLevel;

/// A request type that this client can send.
pub(super) trait Versioned: Request {
    /// The versions that this client can use.
    const SUPPORTED_VERSIONS: RangeInclusive<i16>;
    /// This client rejects a response with a longer array, string or byte field, so that a corrupt length cannot cause
    /// a huge allocation.
    const LENGTH_MAX: usize = 1 << 18;
    /// Whether pipelined requests that time out return the responses so far, if there are any.
    const KEEPS_EARLY_RESPONSES: bool = false;
}

impl Versioned for ProduceRequest {
    /// Earlier versions refuse batches with zstd.
    const SUPPORTED_VERSIONS: RangeInclusive<i16> = 7..=9;
}
impl Versioned for FetchRequest {
    /// Earlier versions do not return the log start offset.
    const SUPPORTED_VERSIONS: RangeInclusive<i16> = 5..=12;
}
impl Versioned for ListOffsetsRequest {
    /// Earlier versions have no isolation level.
    const SUPPORTED_VERSIONS: RangeInclusive<i16> = 2..=6;
    const KEEPS_EARLY_RESPONSES: bool = true;
}
impl Versioned for MetadataRequest {
    /// Earlier versions cannot turn off automatic topic creation.
    const SUPPORTED_VERSIONS: RangeInclusive<i16> = 4..=12;
}
impl Versioned for OffsetForLeaderEpochRequest {
    /// Earlier versions are only for brokers.
    const SUPPORTED_VERSIONS: RangeInclusive<i16> = 3..=4;
}
impl Versioned for DeleteRecordsRequest {
    const SUPPORTED_VERSIONS: RangeInclusive<i16> = 0..=2;
}
impl Versioned for WriteTxnMarkersRequest {
    const SUPPORTED_VERSIONS: RangeInclusive<i16> = 1..=1;
}
impl Versioned for ApiVersionsRequest {
    const SUPPORTED_VERSIONS: RangeInclusive<i16> = 0..=3;
}
impl Versioned for SaslHandshakeRequest {
    const SUPPORTED_VERSIONS: RangeInclusive<i16> = 1..=1;
}
impl Versioned for SaslAuthenticateRequest {
    const SUPPORTED_VERSIONS: RangeInclusive<i16> = 0..=1;
}

/// The first version of Fetch with sessions.
const FETCH_WITH_SESSION: i16 = 7;
/// The first version of Fetch with `last_fetched_epoch`, with which the broker detects truncation.
const FETCH_WITH_EPOCH: i16 = 12;
/// The first version of Fetch with topic ids instead of names. It is outside `SUPPORTED_VERSIONS`, because only the fetch
/// sessions of `quiet.rs` use it: a broker is slow to create a large session with topic names.
pub(super) const FETCH_WITH_TOPIC_IDS: i16 = 13;
/// The first version of Produce with compact lengths and tagged fields.
const PRODUCE_FLEXIBLE: i16 = 9;

/// The versions that a broker supports, by API key.
#[derive(Clone, Debug)]
pub(super) struct Versions(pub BTreeMap<i16, RangeInclusive<i16>>);

impl Versions {
    /// The highest version that both the broker and this client support.
    ///
    /// # Errors
    /// `Unsupported` if there is none.
    pub(super) fn of<R: Versioned>(&self) -> Result<i16, Error> {
        let offered = self.0.get(&R::KEY);
        R::SUPPORTED_VERSIONS.rev().find(|version| offered.is_some_and(|offered| offered.contains(version))).ok_or_else(
            || {
                let range = |range: &RangeInclusive<i16>| format!("{} to {}", range.start(), range.end());
                let name = ApiKey::try_from(R::KEY).map_or(R::KEY.to_string(), |key| format!("{key:?}"));
                let needed = range(&R::SUPPORTED_VERSIONS);
                let offered = offered.map_or("none".to_owned(), range);
                let text = format_args!(
                    "the request {name} is needed in a version from {needed}, and the broker has {offered}"
                );
                Error::new(ErrorKind::Unsupported, text)
            },
        )
    }

    pub(super) fn fetches_by_topic_id(&self) -> bool {
        self.0.get(&FetchRequest::KEY).is_some_and(|offered| offered.contains(&FETCH_WITH_TOPIC_IDS))
    }

    pub(super) fn fetch_detects_truncation(&self) -> bool {
        self.of::<FetchRequest>().is_ok_and(|version| version >= FETCH_WITH_EPOCH)
    }
}

/// The `timeout_ms` of Produce and DeleteRecords: how long a leader may wait for its replicas.
pub(super) const REPLICATION_TIMEOUT: Duration = Duration::from_secs(4);
/// Most requests fit into this without their records, so their buffer need not grow.
const BUFFER_BYTES: usize = 1 << 10;
const ACKS_ALL: i16 = -1;
/// The special ListOffsets timestamps for the log start offset and the end offset.
pub(super) const EARLIEST: i64 = -2;
pub(super) const LATEST: i64 = -1;

/// An encoded request. It consists of several buffers, so that the records of batches need not be copied.
#[derive(Clone, Debug, Default)]
pub(super) struct Frame {
    pub parts: Vec<Bytes>,
}

impl Frame {
    fn of(bytes: BytesMut) -> Self {
        let mut frame = Self { parts: vec![Bytes::new(), bytes.freeze()] };
        frame.write_size_prefix();
        frame
    }

    /// Writes the length into the first part.
    fn write_size_prefix(&mut self) {
        let length: usize = self.parts.iter().map(Bytes::len).sum();
        let length = i32::try_from(length).expect("a request is smaller than 2 GiB");
        self.parts[0] = Bytes::copy_from_slice(&length.to_be_bytes());
    }
}

/// Encodes a request that contains no record batches.
///
/// # Errors
/// If the request has a field that this version lacks, or a string that is too long.
pub(super) fn request<R: Versioned>(
    request: &R,
    version: i16,
    correlation_id: i32,
    client_id: &str,
) -> Result<Frame, Error> {
    let mut bytes = header::<R>(version, correlation_id, client_id)?;
    request.encode(&mut bytes, version).map_err(encoding_error)?;
    Ok(Frame::of(bytes))
}

fn header<R: Versioned>(version: i16, correlation_id: i32, client_id: &str) -> Result<BytesMut, Error> {
    let header = RequestHeader::default()
        .with_request_api_key(R::KEY)
        .with_request_api_version(version)
        .with_correlation_id(correlation_id)
        .with_client_id(Some(StrBytes::from_string(client_id.to_owned())));
    let mut bytes = BytesMut::with_capacity(BUFFER_BYTES);
    header.encode(&mut bytes, R::header_version(version)).map_err(encoding_error)?;
    Ok(bytes)
}

fn encoding_error(reason: impl std::fmt::Display) -> Error {
    Error::new(ErrorKind::Config, format_args!("a request cannot be written: {reason}"))
}

/// Decodes the response to a request of type `R`. The bytes start after the correlation id.
pub(super) fn decode_response<R: Versioned>(mut bytes: Bytes, version: i16) -> Result<R::Response, String> {
    // The request's header decides, because that of an ApiVersions response is never flexible (KIP-511).
    let is_flexible = R::header_version(version) >= 2;
    if R::Response::header_version(version) >= 1 {
        // Tagged fields follow the correlation id. None is in use.
        let tag_count = bytes.try_get_u8().ok();
        if tag_count != Some(0) {
            return Err("the response has an unknown header".to_owned());
        }
    }
    lengths::decode(bytes, version, is_flexible, R::LENGTH_MAX)
        .map_err(|reason| format!("the response is damaged: {reason}"))
}

/// Groups partitions by topic, as requests need them.
pub(super) fn by_topic<'a, T>(
    partitions: impl IntoIterator<Item = (&'a TopicPartition, T)>,
) -> impl Iterator<Item = (&'a TopicName, Vec<(i32, T)>)> {
    let mut topics: Vec<(&TopicName, Vec<(i32, T)>)> = Vec::new();
    for (partition, item) in partitions {
        let index = partition.partition.0 as i32;
        match topics.last_mut().filter(|(topic, _)| **topic == partition.topic) {
            Some((_, partitions)) => partitions.push((index, item)),
            None => topics.push((&partition.topic, vec![(index, item)])),
        }
    }
    topics.into_iter()
}

/// The partition that a response names. `None` if its topic name or its index is invalid.
pub(super) fn topic_partition(topic: &kafka_protocol::messages::TopicName, partition: i32) -> Option<TopicPartition> {
    Some(TopicPartition::new(TopicName::new(topic.as_str()).ok()?, Partition(partition.try_into().ok()?)))
}

pub(super) fn wire_name(topic: &TopicName) -> kafka_protocol::messages::TopicName {
    StrBytes::from_string(topic.as_str().to_owned()).into()
}

/// The fields of a Fetch request besides its partitions.
#[derive(Clone, Copy, Debug)]
pub(super) struct FetchOptions<'a> {
    pub isolation_level: IsolationLevel,
    /// With a rack, leaders may return a preferred read replica.
    pub rack: Option<&'a str>,
    pub wait: FetchWait,
    pub size: FetchSize,
    /// The id and epoch of the fetch session (KIP-227).
    pub session: SessionIdAndEpoch,
    /// The partitions that leave the session.
    pub forgotten: &'a [(TopicId, TopicPartition)],
}

/// Builds a Fetch request. Each `Read` is a pending demand for the next batches of one partition.
pub(super) fn fetch<'a>(
    reads: impl IntoIterator<Item = &'a Read>,
    options: FetchOptions,
    version: i16,
) -> FetchRequest {
    let FetchOptions { isolation_level, rack, wait, size, session, forgotten } = options;
    let session = if version >= FETCH_WITH_SESSION { session } else { SessionIdAndEpoch::NONE };
    let forgotten = forgotten.chunk_by(|a, b| a.0 == b.0 && a.1.topic == b.1.topic).map(|same| {
        ForgottenTopic::default()
            .with_topic_id(same[0].0.0)
            .with_topic(wire_name(&same[0].1.topic))
            .with_partitions(same.iter().map(|(_, partition)| partition.partition.0 as i32).collect())
    });
    let partition = |read: &Read| {
        let last_fetched_epoch = read.position.leader_epoch.filter(|_| version >= FETCH_WITH_EPOCH);
        FetchPartition::default()
            .with_partition(read.partition.partition.0 as i32)
            .with_fetch_offset(read.position.offset)
            .with_last_fetched_epoch(last_fetched_epoch.map_or(-1, |epoch| epoch.0))
            .with_current_leader_epoch(read.current_leader_epoch)
            // The read's own limit lowers this maximum, but not below the known size of the next batch.
            .with_partition_max_bytes(size.of_partition(read.limits.response_bytes, read.batch_bytes) as i32)
    };
    // The version decides whether the id or the name is sent.
    let reads = Vec::from_iter(reads);
    let topics =
        reads.chunk_by(|a, b| a.topic_id == b.topic_id && a.partition.topic == b.partition.topic).map(|same| {
            FetchTopic::default()
                .with_topic_id(same[0].topic_id.0)
                .with_topic(wire_name(&same[0].partition.topic))
                .with_partitions(same.iter().copied().map(partition).collect())
        });
    FetchRequest::default()
        .with_replica_id(BrokerId(-1))
        .with_max_wait_ms(wait.time_max.as_millis() as i32)
        .with_min_bytes(wait.bytes_min as i32)
        .with_max_bytes(size.bytes_max as i32)
        .with_isolation_level(isolation_level as i8)
        .with_session_id(session.id)
        .with_session_epoch(session.epoch)
        .with_forgotten_topics_data(forgotten.collect())
        .with_rack_id(rack.map(|rack| StrBytes::from_string(rack.to_owned())).unwrap_or_default())
        .with_topics(topics.collect())
}

/// A request for the end offset of a leader epoch in the partition of each read.
pub(super) fn offset_for_leader_epoch<'a>(
    reads: impl IntoIterator<Item = (&'a Read, i32)>,
) -> OffsetForLeaderEpochRequest {
    let queries = reads.into_iter().map(|(read, epoch)| {
        let query = OffsetForLeaderPartition::default().with_current_leader_epoch(read.current_leader_epoch);
        (&read.partition, query.with_leader_epoch(epoch))
    });
    let topics = by_topic(queries).map(|(topic, queries)| {
        OffsetForLeaderTopic::default()
            .with_topic(wire_name(topic))
            .with_partitions(queries.into_iter().map(|(index, query)| query.with_partition(index)).collect())
    });
    OffsetForLeaderEpochRequest::default().with_replica_id(BrokerId(-1)).with_topics(topics.collect())
}

/// A request for the offset of each partition at a timestamp, such as `EARLIEST` or `LATEST`.
pub(super) fn list_offsets<'a>(
    partitions: impl IntoIterator<Item = &'a TopicPartition>,
    timestamp: i64,
    isolation_level: IsolationLevel,
) -> ListOffsetsRequest {
    let query = |(index, ())| {
        ListOffsetsPartition::default()
            .with_partition_index(index)
            .with_current_leader_epoch(-1)
            .with_timestamp(timestamp)
    };
    let topics = by_topic(partitions.into_iter().map(|partition| (partition, ()))).map(|(topic, partitions)| {
        ListOffsetsTopic::default()
            .with_name(wire_name(topic))
            .with_partitions(partitions.into_iter().map(query).collect())
    });
    ListOffsetsRequest::default()
        .with_replica_id(BrokerId(-1))
        .with_isolation_level(isolation_level as i8)
        .with_topics(topics.collect())
}

pub(super) fn metadata<'a>(topics: impl IntoIterator<Item = &'a TopicName>) -> MetadataRequest {
    let topic = |topic| MetadataRequestTopic::default().with_name(Some(wire_name(topic)));
    MetadataRequest::default()
        .with_topics(Some(topics.into_iter().map(topic).collect()))
        .with_allow_auto_topic_creation(false)
}

/// Encodes a Produce request without `kafka-protocol`, so that the records are not copied. The schema is Apache Kafka's
/// `clients/src/main/resources/common/message/ProduceRequest.json`.
///
/// The caller must pass at most one batch for each partition. A `SequencedBatch` already has its final header, with the
/// producer id and the base sequence.
pub(super) fn produce<'a>(
    batches: impl IntoIterator<Item = (&'a TopicPartition, SequencedBatch)>,
    version: i16,
    correlation_id: i32,
    client_id: &str,
) -> Result<Frame, Error> {
    let is_flexible = version >= PRODUCE_FLEXIBLE;
    // A compact length is stored plus one, because 0 means null. Other lengths have a fixed width of `bytes`.
    let put_length = |length: i64, bytes: usize, into: &mut BytesMut| {
        if is_flexible {
            varint::put_unsigned((length + 1).unsigned_abs(), into);
        } else {
            into.put_int(length, bytes);
        }
    };
    let put_no_tags = |into: &mut BytesMut| into.put_bytes(0, is_flexible.into());
    let mut frame = Frame { parts: vec![Bytes::new()] };
    let mut bytes = header::<ProduceRequest>(version, correlation_id, client_id)?;
    put_length(-1, 2, &mut bytes); // no transactional id
    bytes.put_i16(ACKS_ALL);
    bytes.put_i32(REPLICATION_TIMEOUT.as_millis() as i32);
    let topics: Vec<_> = by_topic(batches).collect();
    put_length(topics.len() as i64, 4, &mut bytes);
    for (topic, partitions) in topics {
        put_length(topic.as_str().len() as i64, 2, &mut bytes);
        bytes.put_slice(topic.as_str().as_bytes());
        put_length(partitions.len() as i64, 4, &mut bytes);
        for (index, SequencedBatch { header, records }) in partitions {
            bytes.put_i32(index);
            put_length((header.len() + records.len()) as i64, 4, &mut bytes);
            bytes.put_slice(&header);
            frame.parts.extend([bytes.split().freeze(), records]);
            put_no_tags(&mut bytes);
        }
        put_no_tags(&mut bytes);
    }
    put_no_tags(&mut bytes);
    frame.parts.push(bytes.freeze());
    frame.write_size_prefix();
    Ok(frame)
}

#[cfg(test)]
mod tests {
    use kafka_protocol::protocol::{Decodable, decode_request_header_from_buffer};

    use super::*;
    use kafka_core::batch::HEADER_BYTES;

    #[test]
    fn the_highest_common_version_is_used_and_a_missing_one_is_named() {
        let of = |offered| Versions([(ProduceRequest::KEY, offered)].into()).of::<ProduceRequest>();
        assert_eq!([of(0..=7), of(3..=13)], [Ok(7), Ok(9)]);
        let Error { kind, text, .. } = of(0..=5).unwrap_err();
        assert_eq!(kind, ErrorKind::Unsupported);
        assert_eq!(text, "the request Produce is needed in a version from 7 to 9, and the broker has 0 to 5");
    }

    #[test]
    fn another_decoder_reads_a_request_with_batches_in_each_version() {
        for version in ProduceRequest::SUPPORTED_VERSIONS {
            check_produce(version);
        }
    }

    fn check_produce(version: i16) {
        let topic_partition =
            |topic: &str, index| TopicPartition::new(TopicName::new(topic).unwrap(), Partition(index));
        let partitions = [topic_partition("a", 0), topic_partition("a", 3), topic_partition(&"long".repeat(50), 1)];
        let batch =
            |byte| SequencedBatch { header: [byte; HEADER_BYTES], records: vec![byte; 200 * usize::from(byte)].into() };
        let batches: Vec<_> = partitions.iter().zip([1, 2, 3].map(batch)).collect();
        let mut bytes = Bytes::from(produce(batches.clone(), version, 77, "me").unwrap().parts.concat());
        assert_eq!(bytes.get_i32() as usize, bytes.len());
        let header = decode_request_header_from_buffer(&mut bytes).unwrap();
        assert_eq!((header.correlation_id, header.client_id.as_deref()), (77, Some("me")));
        let request = ProduceRequest::decode(&mut bytes, version).unwrap();
        assert!(bytes.is_empty() && request.acks == ACKS_ALL);
        let found = request.topic_data.iter().flat_map(|topic| {
            topic
                .partition_data
                .iter()
                .map(|data| (super::topic_partition(&topic.name, data.index), data.records.clone()))
        });
        let expected = batches.into_iter().map(|(partition, batch)| {
            (Some(partition.clone()), Some(Bytes::from([&batch.header[..], &batch.records].concat())))
        });
        assert!(found.eq(expected));
    }
}
