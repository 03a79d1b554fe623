//! `client.rack` with whole batches, on brokers in two racks.

use std::time::Duration;

use common::config::ClusterConfig;
use common::ids::{ClusterName, Partition, TopicName, TopicPartition};
use common::reason::Side;
use kafka_core::client::Clients;
use kafka_core::client::batches::{BatchClient, Event, FetchPosition, RequestId};
use kafka_core::client::source::SourceBounds;
use kafka_net::clients::KafkaClients;
use replisome_tests::admin::Admin;
use replisome_tests::child::Signal;
use replisome_tests::kafka_cluster::{KafkaCluster, OF_TWO, Options};
use replisome_tests::load::fill;

const SELECTOR: (&str, &str) = ("replica.selector.class", "org.apache.kafka.common.replica.RackAwareReplicaSelector");

#[test]
fn the_replica_in_the_rack_is_read_and_the_leader_when_that_has_failed() {
    let in_rack = |rack| [OF_TWO, &[SELECTOR, ("broker.rack", rack)]].concat();
    let first = KafkaCluster::start("racks", Options { properties: &in_rack("a"), ..Options::default() });
    let second = first.join(2, Options { properties: &in_rack("b"), ..Options::default() });
    let admin = Admin::new(first.bootstrap());
    let is_of_first = |topic: &String| {
        admin.create_topic(topic, 1, &[]);
        admin.leaders(topic) == [1]
    };
    let topic = (0..).map(|number| format!("racks-{number}")).find(is_of_first).expect("brokers lead in turns");
    fill(first.bootstrap(), &topic, 1, 10, 0);

    let properties = [("bootstrap.servers", first.bootstrap()), ("client.rack", "b")].into_iter().collect();
    let cluster = ClusterConfig { name: ClusterName::new("racks").expect("a name"), properties };
    let mut client =
        KafkaClients.batch_client(&cluster, &cluster, SourceBounds { queued_bytes: 1 << 20 }).expect("a client");
    let partition = TopicPartition::new(TopicName::new(&topic).expect("a topic"), Partition(0));
    let mut is_read = |request_id, seconds| {
        client.fetch(
            RequestId(request_id),
            Side::Source,
            &partition,
            FetchPosition { offset: 0, leader_epoch: None, returns_at_end: false },
        );
        matches!(client.poll(Duration::from_secs(seconds)), Some(Event::Fetched { outcome: Ok(_), .. }))
    };
    assert!(is_read(1, 30));
    first.signal(Signal::Stop);
    let without_leader = is_read(2, 3);
    first.signal(Signal::Continue);
    assert!(without_leader, "the leader is read");
    second.kill();
    assert!(is_read(3, 5), "the read waits for the replica");
}
