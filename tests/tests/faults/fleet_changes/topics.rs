//! Topics are added, removed, discovered and grown while another topic is being copied.

use std::collections::BTreeSet;
use std::time::{Duration, Instant};

use replisome_tests::admin::Admin;
use replisome_tests::arrivals::Arrivals;
use replisome_tests::compare::assert_equal_hashes;
use replisome_tests::fleet::TIMEOUT;
use replisome_tests::kafka_cluster::{KafkaCluster, shared};
use replisome_tests::load::{Load, fill, usual_pace};
use replisome_tests::{contents, wait};

use super::Scene;

const PARTITIONS: i32 = 4;
/// Longest time from `topic add` to the first record.
const ADDED_MAX: Duration = Duration::from_secs(2);
/// Longest time from `topic remove` to the last record.
const REMOVED_MAX: Duration = Duration::from_secs(1);
/// Longest time from the creation of a topic or a partition to its first record.
const FOUND_MAX: Duration = Duration::from_secs(10);

/// Waits until each of these partitions has received a record, and returns the time since `from`.
#[track_caller]
fn wait_for_arrivals(arrivals: &Arrivals, topic: &str, partitions: &[i32], from: Instant) -> Duration {
    let all = || partitions.iter().all(|partition| arrivals.count(topic, *partition) > 0);
    wait::until("the first records arrive", TIMEOUT, || all().then(|| from.elapsed()))
}

#[track_caller]
fn assert_equal(topic: &str) {
    let read = |cluster: &KafkaCluster| contents::hashes(cluster.bootstrap(), topic);
    assert_equal_hashes(&read(shared().0), &read(shared().1));
}

#[test]
fn topic_changes_take_effect_quickly_and_pause_no_others_timed() {
    let (source, target) = shared();
    let scene = Scene::new("topics", 2, 8);
    let admin = Admin::new(source.bootstrap());
    // The route's filter does not match `added`.
    let (added, found) = ("not-included", "topics-found");
    let arrivals = Arrivals::watch(target.bootstrap(), &[added, found]);
    let before = scene.steady();
    let from = scene.flow.wait_for_baseline();
    let fault = Instant::now();

    admin.create_topic(added, PARTITIONS, &[]);
    fill(source.bootstrap(), added, PARTITIONS, 100, 0);
    let asked = Instant::now();
    scene.fleet.ok(&["topic", "add", "--route", scene.route, added]);
    let (answered, all) = (asked.elapsed(), wait_for_arrivals(&arrivals, added, &[0, 1, 2, 3], asked));
    let first = arrivals.first_and_last(added).map(|(first, _)| first - asked).expect("something arrived");
    eprintln!("topic add: answered after {answered:?}, first record {first:?}, one of each partition {all:?}");
    time_limit::check("topic add: first record", first, ADDED_MAX);
    scene.fleet.wait_until_caught_up(source.bootstrap(), &[added]);
    assert_equal(added);
    let again = scene.fleet.ok(&["topic", "add", "--route", scene.route, added]);
    assert!(again.to_string().contains("exists"), "{again}");

    let places: Vec<(&str, i32)> = (0..PARTITIONS).map(|partition| (added, partition)).collect();
    let load = Load::start(source.bootstrap(), &places, usual_pace());
    let flowing = || arrivals.first_and_last(added).is_some_and(|(_, last)| last.elapsed() < REMOVED_MAX);
    wait::until_true("records arrive again", TIMEOUT, flowing);
    let asked = Instant::now();
    scene.fleet.ok(&["topic", "remove", "--route", scene.route, added]);
    let answered = asked.elapsed();
    wait::until_true("its rows are gone", TIMEOUT, || scene.fleet.table().rows.keys().all(|(topic, _)| topic != added));
    wait::pass(2 * REMOVED_MAX);
    let last = arrivals.first_and_last(added).expect("something arrived").1;
    let stopped = last.saturating_duration_since(asked);
    eprintln!("topic remove: answered after {answered:?}, last record {stopped:?}");
    time_limit::check("topic remove: last record", stopped, REMOVED_MAX);
    load.stop();

    let appeared = Instant::now();
    admin.create_topic(found, PARTITIONS, &[]);
    fill(source.bootstrap(), found, PARTITIONS, 100, 0);
    let all = wait_for_arrivals(&arrivals, found, &[0, 1, 2, 3], appeared);
    time_limit::check("a new topic: first records", all, FOUND_MAX);

    let grown = Instant::now();
    admin.grow_topic(found, PARTITIONS + 2);
    fill(source.bootstrap(), found, PARTITIONS + 2, 100, 0);
    let all = wait_for_arrivals(&arrivals, found, &[4, 5], grown);
    time_limit::check("new partitions: first records", all, FOUND_MAX);
    scene.fleet.wait_until_caught_up(source.bootstrap(), &[found]);
    assert_equal(found);

    scene.wait_until_caught_up();
    let silences = scene.silences(from, fault, &BTreeSet::new());
    eprintln!("the unchanged topic: {silences}");
    before.assert_unmoved(&scene.steady());
    silences.check_others("changes of other topics");
    assert_eq!(scene.judge(), 0, "records came twice");
}
