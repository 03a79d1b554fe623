//! Fillers beside a live topic, and after a crash of the only replica.

use std::time::{Duration, Instant};

use replisome_tests::admin::Admin;
use replisome_tests::fleet::{Fleet, TIMEOUT};
use replisome_tests::groups::records;
use replisome_tests::identical::assert_identical;
use replisome_tests::kafka_cluster::{KafkaCluster, Options, shared};
use replisome_tests::produce::Producer;
use replisome_tests::wait;

#[test]
fn fillers_that_a_crashed_broker_brings_back_are_deleted_again() {
    let west = shared().0;
    let properties = &[("log.flush.start.offset.checkpoint.interval.ms", "3600000")];
    let east = KafkaCluster::start("forgetful", Options { properties, ..Options::default() });
    let topic = "fillers-returned";
    west.start_log_at(topic, 0, 50_000);
    Admin::new(west.bootstrap()).create_topic(topic, 1, &[]);
    Producer::new(west.bootstrap()).send_all(topic, &records("first", 10));
    let fleet = Fleet::start(1, 1);
    fleet.add_route("r", west, &east, &["--include", topic, "--offsets", "identical"]);
    fleet.wait_until_caught_up(west.bootstrap(), &[topic]);
    east.kill();
    east.start_again();
    wait::until_true("an event reports the deletion", TIMEOUT, || {
        fleet.ok(&["event", "list"]).stdout.contains("deleted again")
    });
    assert_eq!(assert_identical(west.bootstrap(), east.bootstrap(), topic), 10);
}

#[test]
fn a_live_topic_does_not_wait_for_the_fillers_of_another_timed() {
    const PARTITIONS: i32 = 80;
    const START: i64 = 1_000_000;
    let (west, east) = shared();
    let [live, wide] = ["fillers-beside-live", "fillers-beside-wide"];
    let source = Admin::new(west.bootstrap());
    let target = Admin::new(east.bootstrap());
    source.create_topic(live, 1, &[]);
    target.create_topic(wide, PARTITIONS, &[]);
    let fleet = Fleet::start(1, 1);
    fleet.add_route("r", west, east, &["--include", "fillers-beside-.*", "--offsets", "identical"]);
    fleet.wait_until_copying(1);
    for partition in 0..PARTITIONS {
        west.start_log_at(wide, partition, START);
    }
    source.create_topic(wide, PARTITIONS, &[]);
    let producer = Producer::new(west.bootstrap());
    let mut sent = 0;
    let mut longest = Duration::ZERO;
    wait::until_true("all partitions are filled", 5 * TIMEOUT, || {
        producer.send_all(live, &records("live", 1));
        sent += 1;
        let began = Instant::now();
        wait::until_true("the record is copied", TIMEOUT, || target.offsets(live, 0, true).1 == sent);
        longest = longest.max(began.elapsed());
        target.ends(&[wide]).values().all(|end| *end == START)
    });
    time_limit::check("the longest wait of a live record", longest, Duration::from_secs(2));
}
