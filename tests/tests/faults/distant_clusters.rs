//! A backlog of a distant source is read over several connections, and a distant target limits identical offsets.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use replisome_tests::admin::Admin;
use replisome_tests::compare::assert_equal_hashes;
use replisome_tests::fleet::{Fleet, TIMEOUT};
use replisome_tests::kafka_cluster::shared;
use replisome_tests::mirror::Mirror;
use replisome_tests::produce::{NewRecord, Producer};
use replisome_tests::proxy::Proxy;
use replisome_tests::random::Random;
use replisome_tests::threads::Threads;
use replisome_tests::{contents, wait};

const ROUND_TRIP: Duration = Duration::from_millis(70);

/// Writes about 25 MB in transactions of one producer, a third of which are aborted. The records differ in size.
fn write_backlog(topic: &str) {
    let (west, _) = shared();
    Admin::new(west.bootstrap()).create_topic(topic, 1, &[]);
    let producer = Producer::transactional(west.bootstrap(), topic);
    let mut random = Random::new(1);
    for transaction in 0..60 {
        let value_bytes_max = if transaction % 20 < 10 { 2_000 } else { 6_000 };
        let records = Vec::from_iter((0..200).map(|_| {
            let bytes = random.below(value_bytes_max) as usize;
            NewRecord::new(0, random.bytes(8), vec![b'x'; bytes])
        }));
        producer.try_transaction(topic, &records, transaction % 3 != 1).expect("write a transaction");
    }
}

/// A proxy for the source, and how many of its Fetch requests were for ranges. Only those wait for two seconds.
fn distant_source(mut fails: impl FnMut(usize) -> bool + Send + 'static) -> (Proxy, Arc<AtomicUsize>) {
    let proxy = Proxy::to(shared().0.bootstrap());
    proxy.delay(ROUND_TRIP);
    let ranges = Arc::new(AtomicUsize::new(0));
    let counter = ranges.clone();
    proxy.on_fetch(move |request| {
        if request.max_wait_ms == 2_000 && request.min_bytes == 0 && fails(counter.fetch_add(1, Ordering::Relaxed)) {
            request.topics[0].partitions[0].current_leader_epoch += 1;
        }
    });
    (proxy, ranges)
}

fn assert_copied(topic: &str) {
    let (west, east) = shared();
    assert_equal_hashes(&contents::hashes(west.bootstrap(), topic), &contents::hashes(east.bootstrap(), topic));
}

#[test]
fn a_worker_and_verify_read_a_backlog_in_ranges_and_see_the_committed_records() {
    let topic = "distant-ranges";
    write_backlog(topic);
    let (proxy, ranges) = distant_source(|_| false);
    let (west, east) = shared();
    let fleet = Fleet::start(1, 1);
    fleet.ok(&["cluster", "add", "west", "--bootstrap", proxy.bootstrap()]);
    fleet.ok(&["cluster", "add", "east", "--bootstrap", east.bootstrap()]);
    fleet.ok(&["route", "add", topic, "--source", "west", "--target", "east", "--include", topic]);
    fleet.wait_until_caught_up(west.bootstrap(), &[topic]);
    assert_copied(topic);
    let of_worker = ranges.swap(0, Ordering::Relaxed);
    fleet.ok(&["verify", "--route", topic]);
    let of_verify = ranges.load(Ordering::Relaxed);
    assert!(of_worker >= 5 && of_verify >= 5, "{of_worker} ranges of the worker, {of_verify} of verify");
}

#[test]
fn ordinary_reads_take_over_when_the_broker_rejects_a_range() {
    let topic = "distant-rejected";
    write_backlog(topic);
    let (proxy, ranges) = distant_source(|index| index == 2);
    Mirror::new(proxy.bootstrap(), shared().1.bootstrap(), topic, topic).run_until_end(TIMEOUT);
    assert!(ranges.load(Ordering::Relaxed) > 2, "no range was rejected");
    assert_copied(topic);
}

#[test]
fn status_says_that_identical_offsets_cannot_keep_up_until_they_do() {
    let topic = "distant-identical";
    let (west, east) = shared();
    Admin::new(west.bootstrap()).create_topic(topic, 1, &[]);
    let proxy = Proxy::to(east.bootstrap());
    proxy.delay(Duration::from_millis(200));
    let fleet = Fleet::start(1, 1);
    fleet.ok(&["cluster", "add", "west", "--bootstrap", west.bootstrap()]);
    fleet.ok(&["cluster", "add", "east", "--bootstrap", proxy.bootstrap()]);
    let route = ["route", "add", topic, "--source", "west", "--target", "east", "--include", topic];
    fleet.ok(&[&route[..], &["--offsets", "identical"]].concat());
    let mut load = Threads::default();
    // On a busy machine, a single producer can be slower than the copy.
    for index in 0..3 {
        load.spawn(move |goes_on| {
            let producer = Producer::transactional(west.bootstrap(), &format!("{topic}-{index}"));
            while goes_on() {
                producer.begin();
                producer.send(topic, &NewRecord::new(0, "key", "value"));
                producer.commit_promptly();
                wait::pass(Duration::from_millis(100));
            }
        });
    }
    let is_reported = || fleet.cli(&["status", "-o", "json"]).json()["problems"].to_string().contains("gaps-too-slow");
    wait::until_true("status reports the partition", TIMEOUT, is_reported);
    load.stop();
    proxy.delay(Duration::ZERO);
    wait::until_true("the problem has ended", TIMEOUT, || !is_reported());
}
