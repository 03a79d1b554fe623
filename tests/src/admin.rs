//! Administration of a test cluster. Owns the common settings of all test clients; never uses the project's own Kafka code
//! on a real cluster.

mod librdkafka;

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Deref;
use std::time::Duration;

use rdkafka::config::{ClientConfig, RDKafkaLogLevel};

use crate::simulated;

/// Timeout of one call, so that a stalled broker fails the test instead of blocking it.
pub const CALL_DEADLINE: Duration = Duration::from_secs(30);

/// The committed position of a group in a partition.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Committed {
    /// The next offset to read.
    pub offset: i64,
    /// The metadata of the commit.
    pub metadata: String,
}

/// The brokers of a partition.
#[derive(Clone, Debug)]
pub struct Replicas {
    pub topic: String,
    pub partition: i32,
    /// -1 without a leader.
    pub leader: i32,
    pub replicas: Vec<i32>,
    /// In ascending order.
    pub in_sync: Vec<i32>,
}

/// The common configuration of all test clients.
pub fn client_config(bootstrap: &str) -> ClientConfig {
    simulated::refuse("a client of librdkafka");
    let mut config = ClientConfig::new();
    config.set("bootstrap.servers", bootstrap).set("allow.auto.create.topics", "false");
    config.set("reconnect.backoff.ms", "10").set("reconnect.backoff.max.ms", "200");
    config.set_log_level(RDKafkaLogLevel::Emerg);
    config
}

/// An admin client for one cluster.
pub struct Admin(Box<dyn Administration>);

impl Admin {
    /// An admin client for the cluster at `bootstrap`.
    pub fn new(bootstrap: &str) -> Self {
        Self(match simulated::current() {
            Some(simulation) => simulation.admin(bootstrap),
            None => Box::new(librdkafka::RealAdmin::new(bootstrap)),
        })
    }
}

impl Deref for Admin {
    type Target = dyn Administration;

    fn deref(&self) -> &Self::Target {
        &*self.0
    }
}

/// The calls of an [`Admin`]. They panic at each error.
pub trait Administration: Send + Sync {
    /// Creates a topic and waits until its partitions are known.
    fn create_topic(&self, topic: &str, partitions: i32, configs: &[(&str, &str)]);

    /// Creates topics with one partition in one request. Does not wait until the brokers know them.
    fn create_topics(&self, topics: &[String]);

    /// Waits until the broker has created the logs of these new topics.
    fn wait_for_logs(&self, topics: &[String], deadline: Duration);

    /// Deletes a topic and waits until the cluster no longer lists it.
    fn delete_topic(&self, topic: &str);

    /// Increases the partitions of a topic to `partitions`, and waits until all are known.
    fn grow_topic(&self, topic: &str, partitions: i32);

    /// Deletes the records of a partition before offset `before`.
    fn delete_records(&self, topic: &str, partition: i32, before: i64);

    /// The configs set on the topic itself.
    fn topic_configs(&self, topic: &str) -> BTreeMap<String, String>;

    /// Replaces the configs set on the topic itself.
    fn replace_topic_configs(&self, topic: &str, configs: &[(&str, &str)]);

    /// All topics with their numbers of partitions, including Kafka's internal topics.
    fn topics(&self) -> BTreeMap<String, i32>;

    /// The number of partitions; 0 if the topic does not exist.
    fn partitions(&self, topic: &str) -> i32;

    /// The broker that leads each partition.
    fn leaders(&self, topic: &str) -> Vec<i32>;

    /// The brokers of all partitions, including those of Kafka's internal topics.
    fn replicas(&self) -> Vec<Replicas>;

    /// The first and the end offset of a partition. The end is the last stable offset, or the high watermark if
    /// `uncommitted` is set. Waits while the partition has no leader.
    fn offsets(&self, topic: &str, partition: i32, uncommitted: bool) -> (i64, i64);

    /// The last stable offset of each partition of these topics, all read with one request for each broker.
    fn ends(&self, topics: &[&str]) -> BTreeMap<(String, i32), i64>;

    /// The consumer groups of this cluster, with and without members.
    fn groups(&self) -> BTreeSet<String>;

    /// Deletes a consumer group without members, and its offsets.
    fn delete_group(&self, group: &str);

    /// The committed offsets of `group` for the topic, by partition.
    fn committed(&self, group: &str, topic: &str) -> BTreeMap<i32, Committed>;

    /// Commits an offset for `group` without joining it.
    fn commit(&self, group: &str, topic: &str, partition: i32, offset: i64, metadata: &str);
}
