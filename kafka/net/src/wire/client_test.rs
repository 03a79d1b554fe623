//! Tests of the client on librdkafka's mock brokers.

use std::collections::BTreeMap;
use std::net::TcpListener;

use common::ids::{Partition, TopicName};
use kafka_core::batch::{Batch, Builder, Codec, ProducerSequence, RawRecord, body};
use kafka_core::client::batches::Written;
use kafka_core::client::record::Record;
use rdkafka::mocking::MockCluster;
use rdkafka::producer::DefaultProducerContext;

use super::*;

/// Shorter than each timeout that these tests must not wait for.
const DEADLINE: Duration = Duration::from_secs(20);

/// Two brokers. The first one leads partition 0 of topic `t`.
fn brokers() -> MockCluster<'static, DefaultProducerContext> {
    let brokers = MockCluster::new(2).unwrap();
    brokers.create_topic("t", 1, 2).unwrap();
    brokers.partition_leader("t", 0, Some(1)).unwrap();
    brokers
}

fn properties(bootstrap: &str, more: (&str, &str)) -> BTreeMap<String, String> {
    [("bootstrap.servers", bootstrap), more].map(|(name, value)| (name.to_owned(), value.to_owned())).into()
}

fn topic_partition() -> TopicPartition {
    TopicPartition::new(TopicName::new("t").unwrap(), Partition(0))
}

fn write(client: &mut WireBatchClient) -> Written {
    let record = Record { offset: 0, leader_epoch: None, timestamp_ms: Some(1), key: None, value: None, headers: &[] };
    let mut builder = Builder::new(Codec::None);
    builder.push(&RawRecord { offset: 0, timestamp_ms: 1, body: &body(&record) });
    let batch = builder.finish(0, 0).unwrap().with_sequence(ProducerSequence { producer: 1 << 62, sequence: 0 });
    client.write(RequestId(0), &topic_partition(), batch);
    let Some(Event::Written { outcome, .. }) = client.poll(DEADLINE) else {
        panic!("{:?}", client.last_error(Side::Target))
    };
    outcome.unwrap()
}

/// The offset of the first batch that a read returns.
fn read(client: &mut WireBatchClient, request_id: u64, offset: i64) -> i64 {
    client.fetch(
        RequestId(request_id),
        Side::Source,
        &topic_partition(),
        FetchPosition { offset, leader_epoch: None, returns_at_end: false },
    );
    let Some(Event::Fetched { outcome, .. }) = client.poll(DEADLINE) else {
        panic!("{:?}", client.delay(RequestId(request_id)))
    };
    Batch::take(&mut outcome.unwrap().batches).unwrap().unwrap().header.base_offset
}

#[test]
fn an_unresponsive_bootstrap_address_delays_nothing() {
    let brokers = brokers();
    let silent = TcpListener::bind("127.0.0.1:0").unwrap();
    let silent = silent.local_addr().unwrap().to_string();
    let long_timeout = ("socket.connection.setup.timeout.ms", "60000");
    let values = properties(&format!("{silent},{}", brokers.bootstrap_servers()), long_timeout);
    let mut client = WireBatchClient::new(&values, &values).unwrap();
    assert_eq!(write(&mut client), Written { offset: 0, is_repeated: false });
    assert_eq!(read(&mut client, 1, 0), 0);
}

#[test]
fn the_replica_that_the_leader_names_is_read_until_it_fails() {
    let brokers = brokers();
    let values = properties(&brokers.bootstrap_servers(), ("client.rack", "b"));
    let mut client = WireBatchClient::new(&values, &values).unwrap();
    assert_eq!([0, 1].map(|_| write(&mut client).offset), [0, 1]);
    // From now on the leader returns no batches.
    brokers.partition_follower("t", 0, 2).unwrap();
    assert_eq!(read(&mut client, 1, 0), 0);
    brokers.partition_follower("t", 0, -1).unwrap();
    assert_eq!(read(&mut client, 2, 1), 1);
}

#[test]
fn a_read_at_the_end_does_not_block_another_one_of_the_same_partition() {
    let brokers = brokers();
    let values = properties(&brokers.bootstrap_servers(), ("client.id", "test"));
    let mut client = WireBatchClient::new(&values, &values).unwrap();
    write(&mut client);
    client.fetch(
        RequestId(1),
        Side::Source,
        &topic_partition(),
        FetchPosition { offset: 1, leader_epoch: None, returns_at_end: false },
    );
    assert_eq!(read(&mut client, 2, 0), 0);
}
