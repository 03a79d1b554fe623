//! A broker with tiered storage that can be made slow. It then answers reads of old records with no records and no error.

use std::fs;
use std::path::Path;
use std::time::Duration;

use crate::admin::Admin;
use crate::fleet::TIMEOUT;
use crate::jars::Jars;
use crate::kafka_cluster::{KafkaCluster, Options, Release};
use crate::scratch::Scratch;
use crate::{kafka_tools, wait};

/// As in [`TOPIC`].
pub const SEGMENT_BYTES: u64 = 1 << 20;

/// How the store behaves.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Store {
    Fast,
    /// Every second read takes longer than the broker waits.
    SometimesSlow,
    AlwaysSlow,
    /// The broker reads 200 kB per second.
    UnderQuota,
}

/// The settings of a topic of which only the newest segment stays on the brokers.
pub const TOPIC: &[(&str, &str)] = &[
    ("remote.storage.enable", "true"),
    ("segment.bytes", "1048576"),
    ("local.retention.ms", "1000"),
    ("retention.ms", "-1"),
    ("file.delete.delay.ms", "0"),
];

/// The folder of a store, which all brokers of a cluster share.
#[derive(Debug)]
pub struct StoreFolder {
    folder: Scratch,
    path: String,
}

/// A cluster of one broker.
#[derive(Debug)]
pub struct TieredCluster {
    pub kafka: KafkaCluster,
    folder: StoreFolder,
}

impl StoreFolder {
    /// A fast store.
    pub fn new(name: &str) -> Self {
        let folder = Scratch::new(&format!("{name}-store"));
        Jars::Kafka.compile("SlowStore", include_str!("../java/SlowStore.java"), folder.path());
        folder.write("slow-each", "0");
        folder.write("slow-reads", "");
        folder.write("latency-ms", "0");
        folder.write("reads", "");
        Self { path: folder.path().display().to_string(), folder }
    }

    /// For [`Options::classes`].
    pub fn classes(&self) -> &Path {
        self.folder.path()
    }

    /// The server properties for a cluster with this number of replicas.
    pub fn properties<'a>(&'a self, replicas: &'a str) -> Vec<(&'a str, &'a str)> {
        vec![
            ("remote.log.storage.system.enable", "true"),
            ("remote.log.storage.manager.class.name", "SlowStore"),
            ("rsm.config.folder", &self.path),
            ("remote.log.metadata.manager.listener.name", "PLAINTEXT"),
            ("rlmm.config.remote.log.metadata.topic.replication.factor", replicas),
            ("rlmm.config.remote.log.metadata.topic.min.isr", "1"),
            ("rlmm.config.remote.log.metadata.topic.num.partitions", "1"),
            ("remote.log.manager.task.interval.ms", "500"),
            ("log.initial.task.delay.ms", "1000"),
        ]
    }

    /// Makes each Nth read take longer than a broker waits; none with 0.
    pub fn slow_down_each(&self, reads: u32) {
        self.replace("slow-each", &reads.to_string());
    }

    fn replace(&self, file: &str, text: &str) {
        fs::rename(self.folder.write("next", text), self.folder.path().join(file)).expect("replace the file");
    }

    /// How many reads were slow so far.
    pub fn slow_reads(&self) -> u64 {
        self.folder.path().join("slow-reads").metadata().expect("the file exists").len()
    }
}

impl TieredCluster {
    /// Starts a cluster with a fast store.
    pub fn start(name: &str) -> Self {
        Self::start_release(name, Release::Current)
    }

    pub fn start_release(name: &str, release: Release) -> Self {
        let folder = StoreFolder::new(name);
        let properties = [folder.properties("1"), vec![("broker.session.timeout.ms", "60000")]].concat();
        let options =
            Options { release, properties: &properties, classes: Some(folder.classes()), ..Options::default() };
        Self { kafka: KafkaCluster::start(name, options), folder }
    }

    /// Creates a topic with one partition and the settings [`TOPIC`].
    pub fn create_topic(&self, topic: &str) {
        Admin::new(self.kafka.bootstrap()).create_topic(topic, 1, TOPIC);
    }

    /// Waits until all but the newest records of a topic are only in the store.
    pub fn wait_until_moved(&self, topic: &str) {
        let is_moved = || self.kafka.stored_bytes(topic, 0) <= SEGMENT_BYTES;
        wait::until_true(&format!("topic {topic} is in tiered storage"), TIMEOUT, is_moved);
    }

    /// Makes each read of a segment take this long.
    pub fn set_latency(&self, latency: Duration) {
        self.folder.replace("latency-ms", &latency.as_millis().to_string());
    }

    /// How often the broker has read a segment from the store.
    pub fn reads(&self) -> u64 {
        self.folder.folder.path().join("reads").metadata().expect("the file exists").len()
    }

    pub fn set(&self, store: Store) {
        self.folder.slow_down_each(match store {
            Store::Fast | Store::UnderQuota => 0,
            Store::AlwaysSlow => 1,
            Store::SometimesSlow => 2,
        });
        let rate = if store == Store::UnderQuota { 200_000 } else { i64::MAX };
        let quota = format!("remote.log.manager.fetch.max.bytes.per.second={rate}");
        kafka_tools::configs(self.kafka.bootstrap(), &["--alter", "--broker", "1", "--add-config", &quota]);
    }
}
