//! A steady load on some topics and an independent consumer at the target, to measure silences. Owns both, and the
//! final check; never copies anything.

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

use crate::admin::Admin;
use crate::arrivals::{Arrivals, TopicPartition};
use crate::kafka_cluster::KafkaCluster;
use crate::load::{Load, Pace};
use crate::{compare, contents, wait};

/// Length of the baseline: the undisturbed flow before a fault, for comparison.
const BASELINE: Duration = Duration::from_secs(5);
/// Longest silence in a usable baseline, apart from pauses of the load itself.
const QUIET: Duration = Duration::from_millis(300);
/// A longer pause of the load in the baseline would hide too much of a silence after the fault.
const LOAD_PAUSE_MAX: Duration = Duration::from_millis(500);
/// Longest time to wait for a quiet baseline; brokers are slow just after their start.
const QUIET_DEADLINE: Duration = Duration::from_secs(300);
/// Longest allowed silence of partitions that a fault does not affect.
pub const SILENCE_MAX: Duration = Duration::from_millis(500);
/// Longest time until the first record of each partition arrives.
const FIRST_DEADLINE: Duration = Duration::from_secs(60);

/// A steady flow of records in each partition.
#[derive(Debug)]
pub struct Flow {
    source: String,
    target: String,
    topics: Vec<String>,
    partitions: i32,
    arrivals: Arrivals,
    /// Watches the same topics at the source.
    departures: Arrivals,
    load: Load,
}

/// The longest silences before and after a fault.
#[derive(Clone, Copy, Debug)]
pub struct Silences {
    /// At the source: pauses of the load itself, caused by the machine.
    pub load: Duration,
    /// Of all partitions, before the fault.
    pub baseline: Duration,
    /// Of the affected partitions.
    pub concerned: Duration,
    /// Of all other partitions.
    pub others: Duration,
}

impl Flow {
    /// Creates the topics on the source and starts the load. The target topics have the same names.
    pub fn start(source: &KafkaCluster, target: &KafkaCluster, topics: &[&str], partitions: i32, pace: Pace) -> Self {
        let admin = Admin::new(source.bootstrap());
        topics.iter().for_each(|topic| admin.create_topic(topic, partitions, &[]));
        let (departures, arrivals) =
            (Arrivals::watch(source.bootstrap(), topics), Arrivals::watch(target.bootstrap(), topics));
        let places: Vec<(&str, i32)> =
            topics.iter().flat_map(|topic| (0..partitions).map(move |partition| (*topic, partition))).collect();
        let load = Load::start(source.bootstrap(), &places, pace);
        let (source, target) = (source.bootstrap().to_owned(), target.bootstrap().to_owned());
        Self {
            source,
            target,
            topics: topics.iter().map(|topic| (*topic).to_owned()).collect(),
            partitions,
            arrivals,
            departures,
            load,
        }
    }

    /// The bootstrap address of the source.
    pub fn source(&self) -> &str {
        &self.source
    }

    /// The names of the topics.
    pub fn topics(&self) -> Vec<&str> {
        self.topics.iter().map(String::as_str).collect()
    }

    /// Number of partitions with records.
    pub fn places(&self) -> usize {
        self.topics.len() * self.partitions as usize
    }

    /// Waits until at least one record of each partition has arrived.
    #[track_caller]
    pub fn wait_for_first(&self) {
        self.wait_for_more(&[]);
    }

    /// Waits until each partition has more arrivals than in `than`; missing partitions count as 0.
    #[track_caller]
    pub fn wait_for_more(&self, than: &[(TopicPartition, u64)]) {
        let before = |place: &TopicPartition| than.iter().find(|(own, _)| own == place).map_or(0, |(_, count)| *count);
        wait::until_true("records arrive in each partition", FIRST_DEADLINE, || {
            self.counts().iter().all(|(place, count)| *count > before(place))
        });
    }

    /// Waits until the flow is steady, and returns the time from which silences are measured. In a timed run, the last
    /// five seconds must have been quiet.
    #[track_caller]
    pub fn wait_for_baseline(&self) -> Instant {
        if !time_limit::is_enforced() {
            self.wait_for_more(&self.counts());
            return Instant::now();
        }
        wait::until("the flow has no silence for five seconds", QUIET_DEADLINE, || {
            let now = Instant::now();
            let Silences { baseline, load, .. } = self.silences(now - BASELINE, now, now, &BTreeSet::new());
            (baseline.saturating_sub(load) <= QUIET && load <= LOAD_PAUSE_MAX).then(|| now - BASELINE)
        })
    }

    /// Number of arrived records by partition.
    pub fn counts(&self) -> Vec<(TopicPartition, u64)> {
        let places = self.topics.iter().flat_map(|topic| (0..self.partitions).map(move |number| (topic, number)));
        places.map(|(topic, number)| ((topic.clone(), number), self.arrivals.count(topic, number))).collect()
    }

    /// Number of duplicates so far, by partition.
    pub fn twice(&self) -> BTreeMap<TopicPartition, u64> {
        self.arrivals.twice()
    }

    /// The longest silences: the baseline between `from` and `fault`, the others between `from` and `until`.
    pub fn silences(
        &self,
        from: Instant,
        fault: Instant,
        until: Instant,
        concerned: &BTreeSet<TopicPartition>,
    ) -> Silences {
        let is_own = |place: &TopicPartition| self.topics.contains(&place.0);
        Silences {
            load: self.departures.longest_silence(from, until, is_own),
            baseline: self.arrivals.longest_silence(from, fault, is_own),
            concerned: self.arrivals.longest_silence(from, until, |place| is_own(place) && concerned.contains(place)),
            others: self.arrivals.longest_silence(from, until, |place| is_own(place) && !concerned.contains(place)),
        }
    }

    /// Stops the load, calls `finish` to wait until everything is copied, and checks that no record is lost or out of
    /// order. Returns the numbers of records and of duplicates.
    #[track_caller]
    pub fn judge(self, finish: impl FnOnce()) -> (u64, usize) {
        let Self { source, target, topics, arrivals, departures, load, .. } = self;
        let sent = load.stop();
        finish();
        drop((arrivals, departures));
        let judge = |topic: &String| {
            let (expected, found) = (contents::hashes(&source, topic), contents::hashes(&target, topic));
            compare::assert_nothing_lost(&expected, &found).into_values().sum::<usize>()
        };
        (sent, topics.iter().map(judge).sum())
    }
}

impl Silences {
    /// Checks that the other partitions were not disturbed, apart from pauses of the load itself on a busy machine.
    #[track_caller]
    pub fn check_others(&self, what: &str) {
        time_limit::check(
            &format!("{what}: silence of the others"),
            self.others.saturating_sub(self.load),
            SILENCE_MAX,
        );
    }

    /// Checks the silence of the affected partitions, apart from pauses of the load itself.
    #[track_caller]
    pub fn check_concerned(&self, what: &str, limit: Duration) {
        time_limit::check(&format!("{what}: silence"), self.concerned.saturating_sub(self.load), limit);
    }
}

impl std::fmt::Display for Silences {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let Self { load, baseline, concerned, others } = self;
        write!(
            f,
            "silence {} ms, others {} ms, before {} ms, the load itself {} ms",
            concerned.as_millis(),
            others.as_millis(),
            baseline.as_millis(),
            load.as_millis()
        )
    }
}
