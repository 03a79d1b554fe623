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
use super::{Cluster, ErrorKind, PartitionProduceResponse, write_outcome};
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

#[test]
fn no_error_code_of_a_write_counts_as_written() {
    let partition = TopicPartition { topic: TopicName::new("t").unwrap(), partition: Partition(0) };
    // All error codes of Kafka, and some that later releases may add.
    for code in (1..200).chain([-1]) {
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
