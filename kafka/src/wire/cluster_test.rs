//! Tests of the routing of reads and of error codes, without connections.

use std::collections::{BTreeMap, VecDeque};
use std::time::{Duration, Instant};

use common::ids::{Partition, TopicName, TopicPartition};
use common::reason::Side;
use kafka_protocol::messages::metadata_response::{
    MetadataResponseBroker, MetadataResponsePartition, MetadataResponseTopic,
};
use kafka_protocol::messages::{BrokerId, MetadataResponse, TopicName as WireTopic};
use kafka_protocol::protocol::StrBytes;

use super::super::WireRelay;
use super::{
    Address, Broker, Cluster, ErrorKind, Outcome, PartitionData, PartitionProduceResponse, Read, write_outcome,
};
use crate::relay::{From, Relay, Ticket};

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
    let mut relay = WireRelay::new(&values, &values).unwrap();
    let partition = TopicPartition { topic: TopicName::new("t").unwrap(), partition: Partition(0) };
    let from = From { offset: 0, leader_epoch: None, or_end: false };
    relay.fetch(Ticket(1), Side::Source, &partition, from);
    let (now, mut events) = (Instant::now(), VecDeque::new());
    for (leader, epoch, reads_from) in [(1, 5, 1), (2, 6, 2), (1, 5, 2), (2, 7, 2), (1, 8, 1)] {
        relay.source.learn(&metadata(leader, epoch), now, &mut events);
        let readers = relay.source.brokers.iter().filter(|(_, broker)| broker.reads.contains_key(&Ticket(1)));
        assert!(readers.map(|(id, _)| *id).eq([reads_from]), "broker {leader} leads since epoch {epoch}");
    }
    assert!(events.is_empty());

    let Cluster { metadata, opener, .. } = &mut relay.source;
    metadata.answered(true, false, opener, now);
    let due = relay.source.ask_for_leaders(now).expect("leaders are asked for again while a partition is read");
    assert!(due > now + Duration::from_secs(10));
    relay.cancel(Ticket(1));
    assert_eq!(relay.source.ask_for_leaders(now), None, "nothing is read");
}

/// All error codes of Kafka, and some that later releases may add.
fn error_codes() -> impl Iterator<Item = i16> {
    (1..200).chain([-1])
}

#[test]
fn each_error_code_of_a_read_leads_to_another_leader_or_is_reported() {
    let partition = TopicPartition { topic: TopicName::new("t").unwrap(), partition: Partition(0) };
    let from = From { offset: 0, leader_epoch: None, or_end: false };
    let mut broker = Broker::new(Address { host: "127.0.0.1".to_owned(), port: 1 });
    broker.reads.insert(Ticket(1), Read { partition, from, epoch: 0, missing_since: None });
    for code in error_codes() {
        let data = PartitionData::default().with_error_code(code).with_records(Some("records".into()));
        let kind = match broker.read_outcome(Ticket(1), &data, Side::Source, false) {
            Outcome::Moved => None,
            Outcome::Outside => Some(ErrorKind::OffsetOutOfRange),
            Outcome::Is(Err(error)) => Some(error.kind),
            Outcome::Waits | Outcome::Is(Ok(_)) => panic!("error {code} is ignored"),
        };
        let expected = match code {
            3 | 5..=9 | 56 | 74 | 75 | 78 | 100 => None,
            1 => Some(ErrorKind::OffsetOutOfRange),
            2 => Some(ErrorKind::Corrupt),
            29 => Some(ErrorKind::TopicDenied),
            35 => Some(ErrorKind::Unsupported),
            -1 | 76 | 199 => Some(ErrorKind::Other),
            _ => continue,
        };
        assert_eq!(kind, expected, "error {code}");
    }
}

#[test]
fn no_error_code_of_a_write_counts_as_written() {
    let partition = TopicPartition { topic: TopicName::new("t").unwrap(), partition: Partition(0) };
    for code in error_codes() {
        let error = write_outcome(&PartitionProduceResponse::default().with_error_code(code), &partition).unwrap_err();
        let expected = match code {
            3 | 5..=7 => ErrorKind::Unreachable,
            2 => ErrorKind::Corrupt,
            10 | 18 => ErrorKind::RecordTooLarge,
            29 => ErrorKind::TopicDenied,
            32 => ErrorKind::InvalidTimestamp,
            45..=47 | 59 => ErrorKind::ProducerFatal,
            87 => ErrorKind::InvalidRecord,
            _ => continue,
        };
        assert_eq!(error.kind, expected, "error {code}");
    }
}
