//! Tests of the routing of reads and of error codes, without connections.

use std::collections::{BTreeMap, VecDeque};
use std::time::{Duration, Instant};

use common::ids::{Partition, TopicName, TopicPartition};
use common::offsets::LeaderEpoch;
use common::reason::Side;
use kafka_core::client::batches::{BEHIND_END, BatchClient, Event, FetchPosition, RequestId};
use kafka_core::error::{Error, ErrorKind};
use kafka_protocol::messages::list_offsets_response::{ListOffsetsPartitionResponse, ListOffsetsTopicResponse};
use kafka_protocol::messages::metadata_response::{
    MetadataResponseBroker, MetadataResponsePartition, MetadataResponseTopic,
};
use kafka_protocol::messages::offset_for_leader_epoch_response::{EpochEndOffset, OffsetForLeaderTopicResult};
use kafka_protocol::messages::produce_response::PartitionProduceResponse;
use kafka_protocol::messages::{
    BrokerId, FetchRequest, ListOffsetsRequest, ListOffsetsResponse, MetadataResponse, OffsetForLeaderEpochRequest,
    OffsetForLeaderEpochResponse, TopicName as WireTopic,
};
use kafka_protocol::protocol::{Encodable, Request, StrBytes};

use super::Cluster;
use super::write_results::produce_outcome;
use crate::wire::WireBatchClient;
use crate::wire::connection::ConnectionEvent;
use crate::wire::connection_selector::ChannelId;
use crate::wire::messages::Versions;

/// The brokers 1 and 2, and the leader of partition 0 of topic `t`.
fn metadata(leader: i32, epoch: i32) -> MetadataResponse {
    let broker = |id: i32| {
        let broker = MetadataResponseBroker::default().with_node_id(BrokerId(id));
        broker.with_host(StrBytes::from_static_str("127.0.0.1")).with_port(id)
    };
    let partition = MetadataResponsePartition::default().with_leader_id(BrokerId(leader)).with_leader_epoch(epoch);
    let topic = MetadataResponseTopic::default().with_name(Some(WireTopic(StrBytes::from_static_str("t"))));
    MetadataResponse::default()
        .with_brokers(vec![broker(1), broker(2)])
        .with_topics(vec![topic.with_partitions(vec![partition])])
}

#[test]
fn a_read_leaves_a_leader_that_does_not_know_that_another_one_was_elected() {
    let values = BTreeMap::from([("bootstrap.servers".to_owned(), "127.0.0.1:1".to_owned())]);
    let mut client = WireBatchClient::new(&values, &values).unwrap();
    let partition = TopicPartition { topic: TopicName::new("t").unwrap(), partition: Partition(0) };
    let position = FetchPosition { offset: 0, leader_epoch: None, returns_at_end: false };
    client.fetch(RequestId(1), Side::Source, &partition, position);
    let now = Instant::now();
    let mut events = VecDeque::new();
    for (leader, epoch, reads_from) in [(1, 5, 1), (2, 6, 2), (1, 5, 2), (2, 7, 2), (1, 8, 1)] {
        client.source.update_metadata(&metadata(leader, epoch), now, &mut events);
        let readers = client.source.channels.iter().filter(|(_, broker)| broker.reads.contains_key(&RequestId(1)));
        assert!(readers.map(|(id, _)| id.broker).eq([reads_from]), "broker {leader} leads since epoch {epoch}");
    }
    assert!(events.is_empty());

    let Cluster { metadata, context, .. } = &mut client.source;
    metadata.on_response(true, false, context, now);
    let refresh_at = client.source.request_metadata(now).expect("metadata is refreshed while a partition is read");
    assert!(refresh_at > now + Duration::from_secs(10));
    client.cancel(RequestId(1));
    assert_eq!(client.source.request_metadata(now), None, "nothing is read");
}

#[test]
fn a_far_broker_gets_all_extra_connections_however_many_bootstrap_addresses_there_are() {
    let values = BTreeMap::from([("bootstrap.servers".to_owned(), "127.0.0.1:1,127.0.0.1:2,127.0.0.1:3".to_owned())]);
    let mut client = WireBatchClient::new(&values, &values).unwrap();
    client.target.selector.on_connected(Duration::from_millis(150));
    client.target.update_metadata(&metadata(1, 5), Instant::now(), &mut VecDeque::new());
    let partitions = (0..8).map(|number| TopicPartition::new(TopicName::new("t").unwrap(), Partition(number)));
    assert!(partitions.map(|partition| client.target.selector.for_write(1, &partition, 1, |_| false).index).eq(1..=8));
}

/// A client that reads offset 100 of epoch 3 from a leader with epoch 5 and this version of Fetch. Its requests are
/// sent.
fn reading(fetch_version: i16, now: Instant) -> WireBatchClient {
    let values = [("bootstrap.servers", "127.0.0.1:1"), ("connections.max.idle.ms", "9000")];
    let values: BTreeMap<_, _> = values.map(|(name, value)| (name.to_owned(), value.to_owned())).into();
    let mut client = WireBatchClient::new(&values, &values).unwrap();
    let mut events = VecDeque::new();
    let partition = TopicPartition { topic: TopicName::new("t").unwrap(), partition: Partition(0) };
    let position = FetchPosition { offset: 100, leader_epoch: Some(LeaderEpoch(3)), returns_at_end: false };
    client.fetch(RequestId(1), Side::Source, &partition, position);
    client.source.update_metadata(&metadata(1, 5), now, &mut events);
    client.source.send(now, &mut events);
    let versions = Versions([(FetchRequest::KEY, 0..=fetch_version), (OffsetForLeaderEpochRequest::KEY, 0..=3)].into());
    client.source.channels.get_mut(&ChannelId::main(1)).unwrap().connection.on_opened(versions, now);
    client.source.send(now, &mut events);
    client
}

#[test]
fn truncation_is_detected_with_offset_for_leader_epoch_before_fetch_version_12() {
    let now = Instant::now();
    assert!(reading(12, now).source.channels[&ChannelId::main(1)].is_fetching);
    for (epoch, end, is_truncated) in [(3, 100, false), (3, 99, true), (2, 200, true), (-1, -1, false)] {
        let mut client = reading(11, now);
        let mut events = VecDeque::new();
        let mut response = Vec::new();
        assert!(!client.source.channels[&ChannelId::main(1)].is_fetching);
        let found = EpochEndOffset::default().with_leader_epoch(epoch).with_end_offset(end);
        let name = crate::wire::messages::wire_name(&TopicName::new("t").unwrap());
        let topic = OffsetForLeaderTopicResult::default().with_topic(name).with_partitions(vec![found]);
        OffsetForLeaderEpochResponse::default().with_topics(vec![topic]).encode(&mut response, 3).unwrap();
        let event = ConnectionEvent::Response { correlation_id: 1, response: response.into(), first_byte_at: now };
        client.source.on_event(client.source.last_connection_id, event, now, &mut events);
        let is_reported = match events.front() {
            Some(Event::Fetched { outcome: Err(error), .. }) => error.kind == ErrorKind::Truncated,
            _ => false,
        };
        assert_eq!(
            (is_reported, client.source.channels[&ChannelId::main(1)].reads.is_empty()),
            (is_truncated, is_truncated),
            "{epoch} {end}"
        );
    }
}

#[test]
fn lookups_share_a_request_that_names_each_partition_once_and_survive_a_lost_connection() {
    let values = BTreeMap::from([("bootstrap.servers".to_owned(), "127.0.0.1:1".to_owned())]);
    let mut client = WireBatchClient::new(&values, &values).unwrap();
    let position = FetchPosition { offset: 0, leader_epoch: None, returns_at_end: true };
    for (id, index) in [(1, 0), (2, 1), (3, 2), (4, 0)] {
        let partition = TopicPartition::new(TopicName::new("t").unwrap(), Partition(index));
        client.fetch(RequestId(id), Side::Source, &partition, position);
    }
    let partition = TopicPartition::new(TopicName::new("t").unwrap(), Partition(3));
    client.fetch(RequestId(5), Side::Source, &partition, FetchPosition { offset: BEHIND_END, ..position });
    let mut metadata = metadata(1, 5);
    let first = metadata.topics[0].partitions[0].clone();
    metadata.topics[0].partitions.extend([1, 2, 3].map(|index| first.clone().with_partition_index(index)));
    let now = Instant::now();
    let main = ChannelId::main(1);
    let mut events = VecDeque::new();
    let cluster = &mut client.source;
    cluster.update_metadata(&metadata, now, &mut events);
    cluster.send(now, &mut events);
    let versions = Versions([(FetchRequest::KEY, 0..=12), (ListOffsetsRequest::KEY, 0..=5)].into());
    cluster.channels.get_mut(&main).unwrap().connection.on_opened(versions, now);
    cluster.send(now, &mut events);
    assert_eq!(cluster.channels[&main].in_flight.len(), 2);

    // In another order than the request, and with TOPIC_AUTHORIZATION_FAILED for one partition.
    let partitions = [(2, 29, -1), (1, 0, 11), (0, 0, 10), (3, 0, 13)].map(|(index, code, offset)| {
        ListOffsetsPartitionResponse::default().with_partition_index(index).with_error_code(code).with_offset(offset)
    });
    let topic = ListOffsetsTopicResponse::default().with_name(WireTopic(StrBytes::from_static_str("t")));
    let topics = vec![topic.with_partitions(partitions.into())];
    let mut response = Vec::new();
    ListOffsetsResponse::default().with_topics(topics).encode(&mut response, 5).unwrap();
    let event = ConnectionEvent::Response { correlation_id: 1, response: response.into(), first_byte_at: now };
    cluster.on_event(cluster.last_connection_id, event, now, &mut events);
    let lags = Vec::from_iter(cluster.channels[&main].reads.iter().map(|(id, read)| (id.0, read.lag())));
    assert_eq!(lags, [(1, 10), (2, 11)]);
    let Some(Event::Fetched { request_id: RequestId(5), outcome: Ok(fetched) }) = events.pop_back() else {
        panic!("a read behind the end needs no Fetch request");
    };
    assert_eq!(fetched.last_stable_offset, 13);

    cluster.close_channel(main, Error::new(ErrorKind::Unreachable, "closed"), now, &mut events);
    assert_eq!(Vec::from_iter(cluster.unrouted_reads.keys().map(|id| id.0)), [1, 2, 4]);
    assert!(matches!(events.make_contiguous(), [Event::Fetched { request_id: RequestId(3), outcome: Err(_) }]));
}

#[test]
fn a_connection_without_open_requests_is_closed_after_the_idle_time() {
    for (has_response, seconds, is_open) in [(true, 8, true), (true, 9, false), (false, 9, true)] {
        let now = Instant::now();
        let mut client = reading(12, now);
        client.cancel(RequestId(1));
        client.source.channels.get_mut(&ChannelId::main(1)).unwrap().in_flight.retain(|_, _| !has_response);
        client.source.send(now + Duration::from_secs(seconds), &mut VecDeque::new());
        assert_eq!(
            client.source.channels[&ChannelId::main(1)].connection.versions.is_some(),
            is_open,
            "{has_response} {seconds}"
        );
    }
}

#[test]
fn the_append_time_of_the_mock_cluster_marks_a_duplicate_at_a_real_broker() {
    let partition = TopicPartition::new(TopicName::new("t").unwrap(), Partition(0));
    for (append_time_ms, is_mock, is_repeated) in [(-1, false, false), (1234, false, true), (1234, true, false)] {
        let data = PartitionProduceResponse::default().with_log_append_time_ms(append_time_ms);
        let written = produce_outcome(&data, &partition, is_mock).unwrap();
        assert_eq!(written.is_repeated, is_repeated, "append time {append_time_ms}, mock {is_mock}");
    }
}

#[test]
fn no_error_code_of_a_write_counts_as_written() {
    let partition = TopicPartition { topic: TopicName::new("t").unwrap(), partition: Partition(0) };
    // All error codes of Kafka, and some that later releases may add.
    for code in (1..200).chain([-1]) {
        let error =
            produce_outcome(&PartitionProduceResponse::default().with_error_code(code), &partition, false).unwrap_err();
        let expected = match code {
            3 | 5..=7 => ErrorKind::Unreachable,
            2 => ErrorKind::Corrupt,
            10 | 18 => ErrorKind::RecordTooLarge,
            29 => ErrorKind::TopicDenied,
            32 => ErrorKind::InvalidTimestamp,
            44 => ErrorKind::PolicyViolation,
            45..=47 | 59 => ErrorKind::ProducerFatal,
            87 => ErrorKind::InvalidRecord,
            _ => continue,
        };
        assert_eq!(error.kind, expected, "error {code}");
    }
}
