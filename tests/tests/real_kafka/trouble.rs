//! A partition with a problem stalls alone, reports the reason, and continues by itself once the cause is gone; the
//! other partitions are hardly disturbed. An independent consumer of the target measures silences, so these tests run
//! one at a time.

mod foreseen;
mod gone;
mod rights;

use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use replisome_tests::admin::Admin;
use replisome_tests::arrivals::{Arrivals, TopicPartition};
use replisome_tests::compare::{assert_equal_hashes, assert_nothing_lost};
use replisome_tests::contents;
use replisome_tests::kafka_cluster::{KafkaCluster, shared};
use replisome_tests::load::{Load, STEADY, fill};
use replisome_tests::mirror::Mirror;
use replisome_tests::probe::Probe;
use replisome_tests::process::Replisome;
use replisome_tests::produce::Producer;
use replisome_tests::wait;

const MINUTE: Duration = Duration::from_secs(60);
/// Longest silence of other partitions when the mirror detects the problem before it produces the record.
const FORESEEN: Duration = Duration::from_millis(500);
/// Longest silence of other partitions when the problem occurs during production; allowed once.
const STRUCK: Duration = Duration::from_secs(3);

/// More than the in-flight records of one partition under steady load: half a second of load.
const IN_FLIGHT_MAX: usize = 25;

/// Runs the tests of this file one at a time: the load of another test would distort the measured silences.
fn alone() -> MutexGuard<'static, ()> {
    static ALONE: Mutex<()> = Mutex::new(());
    ALONE.lock().unwrap_or_else(PoisonError::into_inner)
}

fn pass(time: Duration) {
    let started = Instant::now();
    wait::until_true("the time has passed", 2 * time, || started.elapsed() >= time);
}

/// A mirror with one thread, so that all partitions share as much as possible, and a steady load on the partitions that
/// must not be disturbed.
struct Scene<'a> {
    source: &'a KafkaCluster,
    group: &'static str,
    probe: Probe,
    mirror: Mirror,
    running: Replisome,
    places: Vec<(&'static str, i32)>,
    load: Load,
    arrivals: Arrivals,
    from: Instant,
}

impl Scene<'static> {
    /// Starts a mirror between the shared clusters. The topics must exist at the source, and at the target if the test
    /// needs different settings there.
    fn start(group: &'static str, whitelist: &str, places: &[(&'static str, i32)]) -> Self {
        let (source, target) = shared();
        Self::start_with(group, places, (source, target), |mirror| mirror, whitelist)
    }
}

impl<'a> Scene<'a> {
    fn start_with(
        group: &'static str,
        places: &[(&'static str, i32)],
        (source, target): (&'a KafkaCluster, &'a KafkaCluster),
        more: impl Fn(Mirror) -> Mirror,
        whitelist: &str,
    ) -> Self {
        let probe = Probe::default();
        let mirror = Mirror::new(source.bootstrap(), target.bootstrap(), group, whitelist);
        let mirror = more(mirror.flags(["--num.streams", "1", "--http-listen", probe.address()]));
        let mut running = mirror.start();
        let load = Load::start(source.bootstrap(), places, STEADY);
        let topics: Vec<&str> = places.iter().map(|(topic, _)| *topic).collect();
        let mut distinct = topics.clone();
        distinct.dedup();
        let arrivals = Arrivals::watch(target.bootstrap(), &distinct);
        wait::until_true("every steady partition is copied", MINUTE, || {
            assert!(running.try_wait().is_none(), "the mirror ended\n{}", running.tail());
            places.iter().all(|(topic, partition)| arrivals.count(topic, *partition) > 50)
        });
        let places = places.to_vec();
        let scene = Self { source, group, probe, mirror, running, places, load, arrivals, from: Instant::now() };
        pass(Duration::from_secs(3));
        let baseline = scene.longest_silence(scene.from);
        eprintln!("{group}: silence without a fault: {baseline:?}");
        scene
    }

    fn is_steady(&self, (topic, partition): &TopicPartition) -> bool {
        self.places.contains(&(topic.as_str(), *partition))
    }

    fn longest_silence(&self, from: Instant) -> Duration {
        self.arrivals.longest_silence(from, Instant::now(), |place| self.is_steady(place))
    }

    /// Waits until a partition is stalled for this reason, and the log contains this text.
    #[track_caller]
    fn wait_until_held(&self, topic: &str, partition: i32, reason: &str, text: &str) {
        self.probe.wait_until_held(&self.running, topic, partition, reason, MINUTE / 2);
        self.assert_logged(topic, text);
    }

    /// Waits until a whole topic is waiting for this reason, and the log contains this text.
    #[track_caller]
    fn wait_until_waiting(&self, topic: &str, reason: &str, text: &str) {
        let waiting = wait::until_or_none(MINUTE / 2, || self.probe.waiting(topic).filter(|waiting| waiting == reason));
        let found = self.probe.waiting(topic);
        assert!(waiting.is_some(), "{topic}: {found:?} instead of {reason:?}\n{}", self.running.tail());
        self.assert_logged(topic, text);
    }

    #[track_caller]
    fn assert_logged(&self, topic: &str, text: &str) {
        let says = |line: &str| line.contains(topic) && line.contains(text);
        let said = self.running.stderr().lines().any(says);
        assert!(said, "no line of the log with {topic} and {text:?}\n{}", self.running.tail());
    }

    /// Waits until the offset of the partition's last record is stored.
    #[track_caller]
    fn wait_until_copied(&self, topic: &str, partition: i32) {
        let admin = Admin::new(self.source.bootstrap());
        let end = admin.offsets(topic, partition, false).1;
        let stored = || admin.committed(self.group, topic).get(&partition).map_or(-1, |committed| committed.offset);
        let copied = wait::until_or_none(MINUTE, || (stored() >= end).then_some(()));
        assert!(copied.is_some(), "{topic}-{partition}: end {end}, stored {}\n{}", stored(), self.running.tail());
    }

    /// Asserts that the steady partitions had no silence longer than `FORESEEN`.
    #[track_caller]
    fn assert_no_silence(&self, what: &str) {
        let longest = self.longest_silence(self.from);
        eprintln!("{what}: longest silence of the others {longest:?}");
        assert!(longest <= FORESEEN, "{what}: {longest:?}\n{}", self.running.tail());
    }

    /// Asserts that each steady partition had at most one silence longer than `FORESEEN`, and none longer than
    /// `STRUCK`.
    #[track_caller]
    fn assert_one_short_silence(&self, what: &str, from: Instant) {
        let silences = self.arrivals.silences_over(from, Instant::now(), FORESEEN);
        let silences: Vec<_> = silences.into_iter().filter(|(place, _)| self.is_steady(place)).collect();
        let longest = self.longest_silence(from);
        eprintln!("{what}: longest silence of the others {longest:?}, over {FORESEEN:?}: {silences:?}");
        assert!(longest <= STRUCK, "{what}: {longest:?}\n{}", self.running.tail());
        assert!(silences.iter().all(|(_, over)| over.len() <= 1), "{what}: {silences:?}\n{}", self.running.tail());
    }

    /// Stops the load, and the mirror when it has copied all of it.
    #[track_caller]
    fn stop(mut self) {
        self.load.stop();
        let admin = Admin::new(self.source.bootstrap());
        for (topic, partition) in self.places {
            let end = admin.offsets(topic, partition, false).1;
            wait::until_true("the last records are copied", MINUTE, || {
                admin.committed(self.group, topic).get(&partition).is_some_and(|stored| stored.offset >= end)
            });
        }
        assert_eq!(self.running.stop(MINUTE).code, Some(0), "{}", self.running.tail());
        drop(self.mirror);
    }
}

#[track_caller]
fn assert_equal_topics(source: &KafkaCluster, target: &KafkaCluster, topics: &[&str]) {
    for topic in topics {
        let read = |cluster: &KafkaCluster| contents::hashes(cluster.bootstrap(), topic);
        assert_equal_hashes(&read(source), &read(target));
    }
}

/// For problems that occur during production: the lane replaces its producer and sends its unacknowledged records
/// again. With a steady load these are few.
#[track_caller]
fn assert_nothing_lost_and_little_repeated(source: &KafkaCluster, target: &KafkaCluster, topics: &[&str]) {
    for topic in topics {
        let read = |cluster: &KafkaCluster| contents::hashes(cluster.bootstrap(), topic);
        let repeats = assert_nothing_lost(&read(source), &read(target));
        eprintln!("{topic}: duplicates {repeats:?}");
        assert!(repeats.values().all(|repeats| *repeats <= IN_FLIGHT_MAX), "{topic}: {repeats:?}");
    }
}

#[test]
fn abort_on_send_failure_ends_the_mirror_with_code_1() {
    let _alone = alone();
    let (source, target) = shared();
    let topic = "trouble-abort";
    Admin::new(source.bootstrap()).create_topic(topic, 1, &[]);
    Admin::new(target.bootstrap()).create_topic(topic, 1, &[("max.message.bytes", "10000")]);
    fill(source.bootstrap(), topic, 1, 100, 0);
    Producer::new(source.bootstrap()).send_all(topic, &[replisome_tests::load::numbered(0, 20_000)]);
    let mirror = Mirror::new(source.bootstrap(), target.bootstrap(), topic, topic);
    let mirror = mirror.flags(["--abort.on.send.failure", "true"]);
    let mut running = mirror.start();
    running.wait_for_code(1, MINUTE);
    assert!(running.stderr().contains("max.message.bytes is 10000"), "{}", running.tail());
    assert_eq!(
        contents::counts(&contents::hashes(target.bootstrap(), topic))[&0],
        100,
        "the earlier records have arrived"
    );
    assert_eq!(Admin::new(source.bootstrap()).committed(topic, topic)[&0].offset, 100);
}
