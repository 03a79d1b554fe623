//! A fleet between the clusters `west` and `east`, and applications that use both. The fleet reaches the clusters through proxies.
//!
//! ```text
//! Sites ── operator: the commands, and what the fleet reports
//!       ├─ application: producers and group members that keep running
//!       └─ records: their ids and contents
//! ```
//!
//! This file writes and reads the clusters with plain clients, and compares them with the journal. Topics are always named as at west.

mod application;
mod operator;
mod records;

use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;

pub use application::{Application, Client, Progress};

use crate::admin::Admin;
use crate::compare::assert_equal;
use crate::contents::{self, Record};
pub use crate::difference::Difference;
use crate::fleet::{Fleet, TIMEOUT};
use crate::journal::Journal;
use crate::kafka_cluster::{KafkaCluster, shared};
use crate::produce::Producer;
use crate::proxy::Proxy;
use crate::socket_client::SocketClient;
use crate::wait;
use records::{id_of, new_ids, records};

/// Prints the state of the fleet if a test fails.
pub struct Sites {
    pub fleet: Fleet,
    /// What `--rename` puts before the names of topics.
    pub east_prefix: &'static str,
    clusters: [Cluster; 2],
    /// The ids of the acknowledged records, by topic.
    journal: Arc<Journal<String, String>>,
}

struct Cluster {
    bootstrap: String,
    proxy: Proxy,
    admin: Admin,
    producer: Producer,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Side {
    West,
    East,
}

impl Sites {
    /// One controller and one worker between the shared clusters.
    pub fn start() -> Self {
        let clusters = shared();
        Self::new(Fleet::start(1, 1), clusters)
    }

    /// Adds the clusters to a running fleet.
    pub fn new(fleet: Fleet, (west, east): (&KafkaCluster, &KafkaCluster)) -> Self {
        let clusters = [west.bootstrap(), east.bootstrap()].map(|bootstrap| {
            // Creating the coordinators can take longer than a switch waits.
            SocketClient::connect(bootstrap);
            Cluster {
                bootstrap: bootstrap.to_owned(),
                proxy: Proxy::to(bootstrap),
                admin: Admin::new(bootstrap),
                producer: Producer::new(bootstrap),
            }
        });
        let sites = Self { fleet, east_prefix: "", clusters, journal: Arc::default() };
        for side in Side::BOTH {
            sites.ok(&format!("cluster add {side} --bootstrap {}", sites.proxy(side).bootstrap()));
        }
        sites
    }

    /// The address without the proxy.
    pub fn bootstrap(&self, side: Side) -> &str {
        &self.clusters[side as usize].bootstrap
    }

    pub fn proxy(&self, side: Side) -> &Proxy {
        &self.clusters[side as usize].proxy
    }

    pub fn admin(&self, side: Side) -> &Admin {
        &self.clusters[side as usize].admin
    }

    pub fn topic_at(&self, side: Side, topic: &str) -> String {
        match side {
            Side::West => topic.to_owned(),
            Side::East => format!("{}{topic}", self.east_prefix),
        }
    }

    /// Creates a topic with so many records, and returns their ids.
    pub fn create_topic(&self, side: Side, topic: &str, partitions: i32, count: usize) -> Vec<String> {
        self.admin(side).create_topic(&self.topic_at(side, topic), partitions, &[]);
        self.write(side, topic, count)
    }

    /// Creates an empty topic at west that starts at offset 1,000, so an offset that was not translated is wrong at east.
    pub fn create_shifted_topic(&self, topic: &str, partitions: i32) {
        let west = &self.clusters[Side::West as usize];
        west.admin.create_topic(topic, partitions, &[]);
        west.producer.send_all(topic, &records(&vec!["deleted".to_owned(); 1_000 * partitions as usize], partitions));
        (0..partitions).for_each(|partition| west.admin.delete_records(topic, partition, 1_000));
    }

    /// Writes so many records to the partitions in turn, and returns their ids.
    pub fn write(&self, side: Side, topic: &str, count: usize) -> Vec<String> {
        self.write_with(&self.clusters[side as usize].producer, side, topic, count)
    }

    /// The same with another producer, whose records must reach that side.
    pub fn write_with(&self, producer: &Producer, side: Side, topic: &str, count: usize) -> Vec<String> {
        let name = self.topic_at(side, topic);
        let partitions = self.admin(side).partitions(&name);
        assert!(partitions > 0, "{side} has no topic {name}");
        let ids = new_ids(&self.journal, side, count);
        producer.send_all(&name, &records(&ids, partitions));
        self.journal.append(topic.to_owned(), ids.clone());
        ids
    }

    /// Like [`Self::write`], and waits until the other side has the records.
    #[track_caller]
    pub fn write_and_wait(&self, side: Side, topic: &str, count: usize) -> Vec<String> {
        let ids = self.write(side, topic, count);
        self.wait_for_records(side.other(), topic, &ids);
        ids
    }

    /// The ids of all records that either side has acknowledged so far.
    pub fn acknowledged(&self, topic: &str) -> Vec<String> {
        self.journal.entries_of(&topic.to_owned())
    }

    /// The ids in a topic, by partition and offset. Empty if the topic does not exist.
    pub fn ids(&self, side: Side, topic: &str) -> Vec<String> {
        self.records(side, topic).iter().map(id_of).collect()
    }

    #[track_caller]
    pub fn wait_for_records(&self, side: Side, topic: &str, ids: &[String]) {
        let what = format!("the records of {topic} that {side} lacks");
        wait_for_value(&what, &Vec::new(), || Difference::between(ids, &self.ids(side, topic)).missing);
    }

    /// Waits until both sides have the records that are acknowledged now.
    #[track_caller]
    pub fn wait_until_copied(&self, topic: &str) {
        let acknowledged = self.acknowledged(topic);
        for side in Side::BOTH {
            self.wait_for_records(side, topic, &acknowledged);
        }
    }

    /// Asserts that each side gets each acknowledged record once, unchanged, and in the order of its origin.
    ///
    /// A copy that returns to its origin arrives late. So this first sends a record behind all copies in each partition, from
    /// each side that is still being copied.
    #[track_caller]
    pub fn assert_each_once(&self, topic: &str, sources: &[Side]) {
        self.wait_until_copied(topic);
        let partitions = self.admin(Side::West).partitions(topic) as usize;
        for side in sources {
            self.write_and_wait(*side, topic, partitions);
        }
        let logs = Side::BOTH.map(|side| self.records(side, topic));
        for (side, log) in Side::BOTH.into_iter().zip(&logs) {
            self.assert_all_once(side.name(), topic, &Vec::from_iter(log.iter().map(id_of)));
        }
        for origin in Side::BOTH {
            let is_of_origin = |record: &&Record| id_of(record).starts_with(origin.name());
            let [west, east] = logs.each_ref().map(|log| Vec::from_iter(log.iter().filter(is_of_origin).cloned()));
            assert_equal(&west, &east);
        }
    }

    /// Asserts that a reader has got each acknowledged record once.
    #[track_caller]
    pub fn assert_all_once(&self, reader: &str, topic: &str, ids: &[String]) {
        let difference = Difference::between(&self.acknowledged(topic), ids);
        assert_eq!(difference, Difference::default(), "what {reader} has of {topic}");
    }

    /// Asserts that a reader has got each acknowledged record and no other. Returns how many it has got again.
    #[track_caller]
    pub fn assert_none_skipped(&self, reader: &str, topic: &str, ids: &[String]) -> usize {
        let Difference { missing, repeated, unexpected } = Difference::between(&self.acknowledged(topic), ids);
        assert!(missing.is_empty() && unexpected.is_empty(), "{reader} lacks {missing:?}, and has {unexpected:?}");
        repeated.len()
    }

    /// What a group would read if it started at this side.
    pub fn unread(&self, side: Side, group: &str, topic: &str) -> Vec<String> {
        self.unread_records(side, group, topic).iter().map(id_of).collect()
    }

    /// Reads at most so many records for a group and commits, without joining it.
    pub fn consume(&self, side: Side, group: &str, topic: &str, count_max: usize) -> Vec<String> {
        let mut read = self.unread_records(side, group, topic);
        read.truncate(count_max);
        for (partition, last) in BTreeMap::from_iter(read.iter().map(|record| (record.partition, record.offset))) {
            self.admin(side).commit(group, &self.topic_at(side, topic), partition, last + 1, "");
        }
        read.iter().map(id_of).collect()
    }

    /// The committed offset in partition 0.
    pub fn offset(&self, side: Side, group: &str, topic: &str) -> Option<i64> {
        self.admin(side).committed(group, &self.topic_at(side, topic)).get(&0).map(|committed| committed.offset)
    }

    pub fn set_offset(&self, side: Side, group: &str, topic: &str, offset: i64) {
        self.admin(side).commit(group, &self.topic_at(side, topic), 0, offset, "");
    }

    #[track_caller]
    pub fn wait_for_offset(&self, side: Side, group: &str, topic: &str, offset: Option<i64>) {
        wait_for_value(&format!("the offset of {group} in {topic} at {side}"), &offset, || {
            self.offset(side, group, topic)
        });
    }

    fn unread_records(&self, side: Side, group: &str, topic: &str) -> Vec<Record> {
        let committed = self.admin(side).committed(group, &self.topic_at(side, topic));
        let mut unread = self.records(side, topic);
        unread.retain(|record| committed.get(&record.partition).is_none_or(|next| record.offset >= next.offset));
        unread
    }

    fn records(&self, side: Side, topic: &str) -> Vec<Record> {
        let name = self.topic_at(side, topic);
        if self.admin(side).partitions(&name) == 0 { Vec::new() } else { contents::read(self.bootstrap(side), &name) }
    }
}

/// Waits until `read` returns the expected value. A failure shows the last one.
#[track_caller]
pub fn wait_for_value<T: PartialEq + fmt::Debug>(what: &str, expected: &T, read: impl Fn() -> T) {
    if wait::until_or_none(TIMEOUT, || (read() == *expected).then_some(())).is_none() {
        assert_eq!(read(), *expected, "{what}, after {TIMEOUT:?}");
    }
}

impl Side {
    pub const BOTH: [Self; 2] = [Self::West, Self::East];

    pub fn name(self) -> &'static str {
        match self {
            Self::West => "west",
            Self::East => "east",
        }
    }

    #[must_use]
    pub fn other(self) -> Self {
        match self {
            Self::West => Self::East,
            Self::East => Self::West,
        }
    }
}

impl fmt::Display for Side {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}
