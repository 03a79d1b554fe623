//! A worker of 0.3.0 knows no origin tags, so it must never get a partition of a rolling switch.

use replisome_tests::fleet::{Fleet, TIMEOUT};
use replisome_tests::kafka_cluster::shared;
use replisome_tests::sites::Side::{self, East, West};
use replisome_tests::sites::{Client, Sites};

const TOPIC: &str = "untagged-orders";

#[test]
fn an_older_worker_prevents_the_start_and_cannot_join_after_it() {
    let clusters = shared();
    let mut fleet = Fleet::prepare(1, 1);
    fleet.worker("w1").set_binary(&super::binary());
    fleet.start_all();
    let mut sites = Sites::new(fleet, clusters);
    sites.create_topic(West, TOPIC, 2, 20);
    sites.add_route("r", "untagged", "");
    let west_producer = sites.start_producer(West, TOPIC, Client::Idempotent);
    sites.fleet.add_worker().start();
    sites.fleet.wait_for_worker("w2", "live");
    sites.expect("route switch r --rolling", 4, &["older release: w1"]);

    // The new worker continues with the producer ids of the older one.
    sites.fleet.worker("w1").stop(TIMEOUT);
    sites.fleet.wait_for_counts(&[("w2", 2)]);
    sites.ok("route switch r --rolling");
    let east_producer = sites.start_producer(East, TOPIC, Client::Transactional);
    sites.wait_until_copied(TOPIC);

    // It is refused even if no other worker can take the partitions.
    sites.fleet.worker("w2").kill();
    let older = sites.fleet.worker("w1");
    older.start();
    older.process().wait_for_output("--rolling", TIMEOUT);
    assert_ne!(older.process().wait(TIMEOUT).code, Some(0));
    sites.fleet.worker("w2").start();
    sites.wait_until_copied(TOPIC);
    west_producer.stop();
    east_producer.stop();
    sites.assert_each_once(TOPIC, &Side::BOTH);
}
