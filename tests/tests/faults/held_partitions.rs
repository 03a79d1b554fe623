//! A partition with a problem stalls alone, reports the reason, and continues by itself once the cause is gone; the
//! other partitions are hardly disturbed. An independent consumer of the target measures silences.

mod deletions;
mod permissions;
mod rejected_records;

use std::time::{Duration, Instant};

use replisome_tests::admin::Admin;
use replisome_tests::arrivals::{Arrivals, TopicPartition};
use replisome_tests::compare::{assert_equal_hashes, assert_nothing_lost};
use replisome_tests::contents;
use replisome_tests::engine::Engine;
use replisome_tests::kafka_cluster::{KafkaCluster, shared};
use replisome_tests::load::{Load, fill, usual_pace};
use replisome_tests::mirror::Mirror;
use replisome_tests::probe::Probe;
use replisome_tests::process::Replisome;
use replisome_tests::produce::Producer;
use replisome_tests::wait;
use replisome_tests::with_both_engines;

const MINUTE: Duration = Duration::from_secs(60);
/// Longest silence of other partitions when the mirror detects the problem before it produces the record.
const FORESEEN: Duration = Duration::from_millis(500);
/// Longest silence of other partitions when the problem occurs during production; allowed once.
const STRUCK: Duration = Duration::from_secs(3);

/// The records of this much time are more than one partition has in flight under steady load.
const IN_FLIGHT_MAX: Duration = Duration::from_millis(500);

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
    /// Starts a mirror of the topics `GROUP-.*` between the shared clusters. The topics must exist at the source, and at the target if the test
    /// needs different settings there.
    fn start(group: &'static str, engine: Engine, places: &[(&'static str, i32)]) -> Self {
        let (source, target) = shared();
        Self::start_with(group, places, (source, target), |mirror| mirror.flags(engine.flag()))
    }
}

impl<'a> Scene<'a> {
    fn start_with(
        group: &'static str,
        places: &[(&'static str, i32)],
        (source, target): (&'a KafkaCluster, &'a KafkaCluster),
        more: impl Fn(Mirror) -> Mirror,
    ) -> Self {
        let probe = Probe::default();
        let mirror = Mirror::new(source.bootstrap(), target.bootstrap(), group, &format!("{group}-.*"));
        let mirror = more(mirror.flags(["--num.streams", "1", "--http-listen", probe.address()]));
        let mut running = mirror.start();
        let topics: Vec<&str> = places.iter().map(|(topic, _)| *topic).collect();
        let mut distinct = topics.clone();
        distinct.dedup();
        let ends_before_load = Admin::new(source.bootstrap()).ends(&distinct);
        let load = Load::start(source.bootstrap(), places, usual_pace());
        let arrivals = Arrivals::watch(target.bootstrap(), &distinct);
        wait::until_true("the load arrives in every steady partition", MINUTE, || {
            assert!(running.try_wait().is_none(), "the mirror ended\n{}", running.tail());
            places.iter().all(|(topic, partition)| {
                let earlier_records = ends_before_load[&(topic.to_string(), *partition)].unsigned_abs();
                arrivals.count(topic, *partition) > earlier_records + 25
            })
        });
        let places = places.to_vec();
        let scene = Self { source, group, probe, mirror, running, places, load, arrivals, from: Instant::now() };
        wait::pass(Duration::from_secs(3));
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

    /// Checks that the steady partitions had no silence longer than `FORESEEN`.
    #[track_caller]
    fn check_no_silence(&self, what: &str) {
        time_limit::check(&format!("{what}: silence of the others"), self.longest_silence(self.from), FORESEEN);
    }

    /// Checks that each steady partition had at most one silence longer than `FORESEEN`, and none longer than `STRUCK`.
    #[track_caller]
    fn check_one_short_silence(&self, what: &str, from: Instant) {
        time_limit::check(&format!("{what}: silence of the others"), self.longest_silence(from), STRUCK);
        let silences = self.arrivals.silences_over(from, Instant::now(), Duration::ZERO);
        let second = silences.into_iter().filter(|(place, _)| self.is_steady(place)).filter_map(|(_, mut silences)| {
            silences.sort_unstable();
            silences.into_iter().nth_back(1)
        });
        time_limit::check(&format!("{what}: their second longest silence"), second.max().unwrap_or_default(), FORESEEN);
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

/// For problems that occur during production: the engine `records` replaces its producer and sends its unacknowledged records
/// again. With a steady load these are few.
#[track_caller]
fn assert_nothing_lost_and_little_repeated(
    engine: Engine,
    source: &KafkaCluster,
    target: &KafkaCluster,
    topics: &[&str],
) {
    for topic in topics {
        let read = |cluster: &KafkaCluster| contents::hashes(cluster.bootstrap(), topic);
        let expected = read(source);
        let repeats = assert_nothing_lost(&expected, &read(target));
        assert!(
            repeats.iter().all(|(partition, count)| *count < expected[partition].len() / 2),
            "{topic}: {repeats:?}"
        );
        let pace = usual_pace();
        let most = repeats.into_values().max().unwrap_or_default();
        engine.assert_duplicates_after_crash(most);
        time_limit::check(
            &format!("{topic}: load that arrived twice"),
            pace.interval * most.div_ceil(pace.batch) as u32,
            IN_FLIGHT_MAX,
        );
    }
}

with_both_engines!(abort_on_send_failure_ends_the_mirror_with_code_1);
fn abort_on_send_failure_ends_the_mirror_with_code_1(engine: Engine) {
    let (source, target) = shared();
    let topic = engine.prefixed("abort");
    Admin::new(source.bootstrap()).create_topic(topic, 1, &[]);
    Admin::new(target.bootstrap()).create_topic(topic, 1, &[("max.message.bytes", "10000")]);
    fill(source.bootstrap(), topic, 1, 100, 0);
    Producer::new(source.bootstrap()).send_all(topic, &[replisome_tests::load::numbered(0, 20_000)]);
    let mirror = Mirror::new(source.bootstrap(), target.bootstrap(), topic, topic);
    let mirror = mirror.flags(["--abort.on.send.failure", "true"]).flags(engine.flag());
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
