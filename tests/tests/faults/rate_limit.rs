//! `--rate-limit` for a route with three workers, and for a mirror.

use std::time::{Duration, Instant};

use replisome_tests::admin::Admin;
use replisome_tests::fleet::{Fleet, TIMEOUT};
use replisome_tests::kafka_cluster::shared;
use replisome_tests::load::fill;
use replisome_tests::mirror::Mirror;
use replisome_tests::wait;

const TOPIC: &str = "limited";
const PARTITIONS: i32 = 6;
/// The limit. Each worker can be a batch of 1 MB ahead, which would be too much for a much lower one.
const MIB: usize = 10;
const WINDOW: Duration = Duration::from_secs(10);
const SAMPLE_EVERY: Duration = Duration::from_millis(100);

#[test]
fn a_limit_holds_over_three_workers_and_after_one_dies_timed() {
    let (west, east) = shared();
    let admin = Admin::new(west.bootstrap());
    admin.create_topic(TOPIC, PARTITIONS, &[]);
    admin.create_topic("limited-live", 1, &[]);
    fill(west.bootstrap(), TOPIC, PARTITIONS, MIB * 1_000, 10_000);
    let mut fleet = Fleet::start(1, 3);
    fleet.add_route("r", west, east, &["--include", "limited.*", "--rate-limit", &format!("{MIB}MiB")]);
    fleet.wait_until_copying(7);
    let copied = || (0..PARTITIONS).map(|partition| east.stored_bytes(TOPIC, partition)).sum::<u64>();
    wait::until_true("records arrive", TIMEOUT, || copied() > 0);

    let mut samples = Vec::new();
    for kills in [false, true] {
        if kills {
            fleet.worker("w1").kill();
        }
        let started = Instant::now();
        while started.elapsed() < WINDOW * 3 / 2 {
            samples.push((Instant::now(), copied()));
            wait::pass(SAMPLE_EVERY);
        }
    }
    let share = |&(from, before): &(Instant, u64)| {
        let &(until, after) = samples.iter().find(|(at, _)| *at >= from + WINDOW)?;
        Some((after - before) as f64 / (until - from).as_secs_f64() / (MIB << 20) as f64)
    };
    let (least, most) =
        samples.iter().map_while(share).fold((f64::MAX, 0.0), |(least, most), it| (it.min(least), it.max(most)));
    eprintln!("in each {WINDOW:?}, {least:.3} to {most:.3} times the limit of {MIB} MiB/s");
    // A busy machine can only be too slow.
    assert!(most <= 1.1 && (least >= 0.9 || !time_limit::is_enforced()));

    fill(west.bootstrap(), "limited-live", 1, 100, 1_000);
    fleet.wait_until_caught_up(west.bootstrap(), &["limited-live"]);
    wait::until_true("the status names the limit", TIMEOUT, || {
        fleet.cli(&["status"]).stdout.contains("because of its rate limit")
    });
    let before = fleet.table();
    fleet.ok(&["route", "update", "r", "--rate-limit", "2MiB"]);
    let is_slower = || {
        let (started, before) = (Instant::now(), copied());
        wait::pass(WINDOW / 2);
        let mib = (copied() - before) as f64 / started.elapsed().as_secs_f64() / f64::from(1 << 20);
        (1.0..3.0).contains(&mib)
    };
    wait::until_true("the lower limit holds", TIMEOUT, || is_slower() && is_slower());
    fleet.ok(&["route", "update", "r", "--rate-limit", "none"]);
    fleet.wait_until_caught_up(west.bootstrap(), &[TOPIC]);
    before.assert_unmoved(&fleet.table());
}

#[test]
fn a_mirror_keeps_its_limit_when_many_idle_partitions_get_records_at_once() {
    const PARTITIONS: i32 = 100;
    let ((west, east), topic) = (shared(), "burst-limited");
    Admin::new(west.bootstrap()).create_topic(topic, PARTITIONS, &[]);
    fill(west.bootstrap(), topic, PARTITIONS, 1, 0);
    let _mirror = Mirror::new(west.bootstrap(), east.bootstrap(), topic, topic).flags(["--rate-limit", "1MiB"]).start();
    let there = Admin::new(east.bootstrap());
    wait::until_true("all partitions are idle", TIMEOUT, || {
        there.partitions(topic) == PARTITIONS && there.ends(&[topic]).values().all(|end| *end == 1)
    });

    let started = Instant::now();
    fill(west.bootstrap(), topic, PARTITIONS, 20, 10_000);
    wait::until_true("a quarter is copied", TIMEOUT, || {
        let bytes: u64 = (0..PARTITIONS).map(|partition| east.stored_bytes(topic, partition)).sum();
        // Each lane can be one answer ahead, and live partitions half a second.
        let (mib, seconds) = (bytes as f64 / f64::from(1 << 20), started.elapsed().as_secs_f64());
        assert!(mib <= seconds + 3.0, "{mib:.1} MiB after {seconds:.1} s");
        mib >= 5.0
    });
}
