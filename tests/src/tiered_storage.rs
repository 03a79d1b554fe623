//! A broker with tiered storage that can be made slow. It then answers reads of old records with no records and no error.

use std::fs;

use crate::admin::Admin;
use crate::fleet::PATIENCE;
use crate::jars::Jars;
use crate::kafka_cluster::{KafkaCluster, Options};
use crate::scratch::Scratch;
use crate::{kafka_tools, wait};

const SEGMENT_BYTES: u64 = 1 << 20;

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

/// A cluster of one broker.
#[derive(Debug)]
pub struct TieredCluster {
    pub kafka: KafkaCluster,
    folder: Scratch,
}

impl TieredCluster {
    /// Starts a cluster with a fast store.
    pub fn start(name: &str) -> Self {
        let folder = Scratch::new(&format!("{name}-store"));
        Jars::Kafka.compile("SlowStore", include_str!("../java/SlowStore.java"), folder.path());
        folder.write("slow-each", "0");
        let path = folder.path().display().to_string();
        let properties = [
            ("remote.log.storage.system.enable", "true"),
            ("remote.log.storage.manager.class.name", "SlowStore"),
            ("rsm.config.folder", &path),
            ("remote.log.metadata.manager.listener.name", "PLAINTEXT"),
            ("rlmm.config.remote.log.metadata.topic.replication.factor", "1"),
            ("rlmm.config.remote.log.metadata.topic.min.isr", "1"),
            ("rlmm.config.remote.log.metadata.topic.num.partitions", "1"),
            ("remote.log.manager.task.interval.ms", "500"),
            ("log.initial.task.delay.ms", "1000"),
            ("broker.session.timeout.ms", "60000"),
        ];
        let options = Options { properties: &properties, classes: Some(folder.path()), ..Options::default() };
        Self { kafka: KafkaCluster::start(name, options), folder }
    }

    /// Creates a topic with one partition, of which only the newest segment stays on the broker.
    pub fn create_topic(&self, topic: &str) {
        let configs = [
            ("remote.storage.enable", "true"),
            ("segment.bytes", &SEGMENT_BYTES.to_string()),
            ("local.retention.ms", "1000"),
            ("retention.ms", "-1"),
            ("file.delete.delay.ms", "0"),
        ];
        Admin::new(self.kafka.bootstrap()).create_topic(topic, 1, &configs);
    }

    /// Waits until all but the newest records of a topic are only in the store.
    pub fn wait_until_moved(&self, topic: &str) {
        let is_moved = || self.kafka.stored_bytes(topic, 0) <= SEGMENT_BYTES;
        wait::until_true(&format!("topic {topic} is in tiered storage"), PATIENCE, is_moved);
    }

    pub fn set(&self, store: Store) {
        let slow_each = match store {
            Store::Fast | Store::UnderQuota => "0",
            Store::AlwaysSlow => "1",
            Store::SometimesSlow => "2",
        };
        fs::rename(self.folder.write("next", slow_each), self.folder.path().join("slow-each"))
            .expect("replace the file");
        let rate = if store == Store::UnderQuota { 200_000 } else { i64::MAX };
        let quota = format!("remote.log.manager.fetch.max.bytes.per.second={rate}");
        kafka_tools::configs(self.kafka.bootstrap(), &["--alter", "--broker", "1", "--add-config", &quota]);
    }
}
