//! New topics and partitions are copied completely and soon, and do not delay the others. A mirror that stops on
//! request leaves nothing that would be copied twice.

use std::time::{Duration, Instant};

use replisome_tests::admin::Admin;
use replisome_tests::arrivals::Arrivals;
use replisome_tests::compare::assert_equal_hashes;
use replisome_tests::contents;
use replisome_tests::engine::Engine;
use replisome_tests::kafka_cluster::{KafkaCluster, shared};
use replisome_tests::load::{Load, Pace, STEADY, fill, usual_pace};
use replisome_tests::mirror::Mirror;
use replisome_tests::probe::Probe;
use replisome_tests::process::Replisome;
use replisome_tests::wait;

use crate::mirror_groups::wait_until_all_is_stored;
use replisome_tests::with_both_engines;

const MINUTE: Duration = Duration::from_secs(60);
/// Longest time until a new topic or partition is copied.
const SOON: Duration = Duration::from_secs(10);
/// Longest allowed silence of the other partitions.
const SILENCE_MAX: Duration = Duration::from_millis(500);

fn assert_equal(topic: &str) {
    let read = |cluster: &KafkaCluster| contents::hashes(cluster.bootstrap(), topic);
    let (source, target) = shared();
    assert_equal_hashes(&read(source), &read(target));
}

/// Waits until each partition has received records, and returns the time since `from`.
#[track_caller]
fn wait_for_arrivals(arrivals: &Arrivals, places: &[(&str, i32)], from: Instant, running: &Replisome) -> Duration {
    let all = || places.iter().all(|(topic, partition)| arrivals.count(topic, *partition) > 0);
    let arrived = wait::until_or_none(MINUTE, || all().then(|| from.elapsed()));
    arrived.unwrap_or_else(|| panic!("nothing of {places:?} arrives\n{}", running.tail()))
}

#[test]
fn new_topics_and_partitions_are_copied_within_ten_seconds_and_pause_no_others_timed() {
    let (source, target) = shared();
    let (admin, target_admin) = (Admin::new(source.bootstrap()), Admin::new(target.bootstrap()));
    let (bystander, new, group) = ("appear-bystander", "appear-new", "appear");
    admin.create_topic(bystander, 2, &[]);
    let probe = Probe::default();
    let mirror = Mirror::new(source.bootstrap(), target.bootstrap(), group, "appear-.*");
    let mirror = mirror.flags(["--num.streams", "1", "--http-listen", probe.address()]);
    let mut running = mirror.start();
    probe.wait_until_ready(&mut running, MINUTE);
    let steady = [(bystander, 0), (bystander, 1)];
    let load = Load::start(source.bootstrap(), &steady, usual_pace());
    let arrivals = Arrivals::watch(target.bootstrap(), &[bystander]);
    wait_for_arrivals(&arrivals, &steady, Instant::now(), &running);
    let from = Instant::now();
    let silence = |from: Instant| {
        let is_steady = |place: &(String, i32)| place.1 < 2;
        arrivals.longest_silence(from, Instant::now(), is_steady)
    };
    wait::pass(Duration::from_secs(5));
    eprintln!("silence without a change: {:?}", silence(from));

    let created = Instant::now();
    admin.create_topic(new, 3, &[]);
    let places = [(new, 0), (new, 1), (new, 2)];
    let new_load = Load::start(source.bootstrap(), &places, usual_pace());
    let new_arrivals = Arrivals::watch(target.bootstrap(), &[new]);
    let took = wait_for_arrivals(&new_arrivals, &places, created, &running);
    wait::pass(Duration::from_secs(3));
    let silent = silence(created);
    time_limit::check("a new topic: first records", took, SOON);
    time_limit::check("a new topic: silence of the others", silent, SILENCE_MAX);

    let grown = Instant::now();
    admin.grow_topic(bystander, 4);
    let added = [(bystander, 2), (bystander, 3)];
    let added_load = Load::start(source.bootstrap(), &added, usual_pace());
    let took = wait_for_arrivals(&arrivals, &added, grown, &running);
    wait::pass(Duration::from_secs(3));
    let silent = silence(grown);
    let new_silent = new_arrivals.longest_silence(grown, Instant::now(), |_| true);
    time_limit::check("new partitions: first records", took, SOON);
    time_limit::check("new partitions: silence of the others", silent.max(new_silent), SILENCE_MAX);
    assert_eq!(target_admin.partitions(bystander), 4, "the target has grown");

    let sent: u64 = [load, new_load, added_load].into_iter().map(Load::stop).sum();
    for topic in [bystander, new] {
        wait_until_all_is_stored(&running, group, topic);
    }
    assert_eq!(running.stop(MINUTE).code, Some(0), "{}", running.tail());
    [bystander, new].into_iter().for_each(assert_equal);
    eprintln!("{sent} records in all, none lost, none twice");
}

with_both_engines!(a_mirror_that_stops_on_request_leaves_no_duplicates_for_the_next_one);
fn a_mirror_that_stops_on_request_leaves_no_duplicates_for_the_next_one(engine: Engine) {
    let (source, target) = shared();
    let topic = engine.prefixed("drain");
    let (admin, target_admin) = (Admin::new(source.bootstrap()), Admin::new(target.bootstrap()));
    admin.create_topic(topic, 4, &[]);
    fill(source.bootstrap(), topic, 4, 50_000, 100);
    let places = [(topic, 0), (topic, 1), (topic, 2), (topic, 3)];
    let pace = Pace { interval: Duration::from_millis(100), batch: 100, value_len: 100, ..STEADY };
    let load = Load::start(source.bootstrap(), &places, pace);
    let mirror = Mirror::new(source.bootstrap(), target.bootstrap(), topic, topic)
        .flags(["--num.streams", "2"])
        .flags(engine.flag());
    let ends = || (0..4).map(|partition| target_admin.offsets(topic, partition, true).1).collect::<Vec<_>>();
    let copied = || if target_admin.partitions(topic) == 0 { 0 } else { ends().iter().sum::<i64>() };
    for part in 1..=3 {
        let before = copied();
        let mut running = mirror.start();
        wait::until_true("more is copied", MINUTE, || copied() > before + 10_000);
        let asked = Instant::now();
        assert_eq!(running.stop(MINUTE).code, Some(0), "{}", running.tail());
        let took = asked.elapsed();
        let stored = admin.committed(topic, topic);
        let stored: Vec<i64> = (0..4).map(|partition| stored[&partition].offset).collect();
        eprintln!("part {part}: {} copied, all of it stored, ended {took:?} after SIGTERM", copied());
        assert_eq!(stored, ends(), "the offsets of all copied records are stored");
    }
    load.stop();
    mirror.run_until_end(2 * MINUTE);
    assert_equal(topic);
}
