//! How long single records wait while another partition has a backlog.

use std::time::{Duration, Instant};

use replisome_tests::admin::Admin;
use replisome_tests::fleet::TIMEOUT;
use replisome_tests::kafka_cluster::shared;
use replisome_tests::kafka_tools::configs;
use replisome_tests::load::{fill, numbered};
use replisome_tests::mirror::Mirror;
use replisome_tests::produce::Producer;
use replisome_tests::proxy::Proxy;
use replisome_tests::wait;

/// Starts a mirror with one thread on a topic whose partition 0 has so many records of 1 kB. Returns the longest delay of a
/// record in partition 1, from a time after the start and until the backlog is copied.
fn longest_delay(bootstrap: &str, topic: &str, partitions: i32, backlog: usize, from: Duration) -> Duration {
    let (source, target) = (shared().0.bootstrap(), shared().1.bootstrap());
    [source, target].iter().for_each(|cluster| Admin::new(cluster).create_topic(topic, partitions, &[]));
    fill(source, topic, 1, backlog, 1_000);
    let (producer, at_target) = (Producer::new(source), Admin::new(target));
    let mirror = Mirror::new(bootstrap, target, topic, topic).consumer("client.id", topic);
    let _running = mirror.consumer("fetch.max.bytes", "1000000").flags(["--num.streams", "1"]).start();
    let end = |partition| at_target.offsets(topic, partition, true).1;
    wait::until_true("copying starts", TIMEOUT, || end(0) > 0);
    wait::pass(from);
    let mut delays = Vec::new();
    while end(0) < backlog as i64 {
        producer.send_all(topic, [&numbered(1, 100)]);
        let sent = Instant::now();
        wait::until_true("the record arrives", TIMEOUT, || end(1) > delays.len() as i64);
        delays.push(sent.elapsed());
    }
    delays.into_iter().max().expect("the backlog lasts")
}

#[test]
fn a_backlog_behind_a_long_link_delays_no_other_partition_timed() {
    let proxy = Proxy::to(shared().0.bootstrap());
    proxy.delay(Duration::from_millis(20));
    let delay = longest_delay(proxy.bootstrap(), "backlog-link", 500, 200_000, Duration::from_secs(2));
    time_limit::check("the delay beside a backlog", delay, Duration::from_secs(1));
}

#[test]
fn a_backlog_under_a_quota_delays_no_other_partition_timed() {
    let (source, topic) = (shared().0.bootstrap(), "backlog-quota");
    let alter = ["--alter", "--entity-type", "clients", "--entity-name", topic];
    configs(source, &[&alter[..], &["--add-config", "consumer_byte_rate=2000000"]].concat());
    let delay = longest_delay(source, topic, 2, 80_000, Duration::ZERO);
    // The plans of other tests would list it.
    configs(source, &[&alter[..], &["--delete-config", "consumer_byte_rate"]].concat());
    time_limit::check("the delay under a quota", delay, Duration::from_secs(3));
}
