//! The admin client of a test, for a cluster in memory. No fault reaches it.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use common::ids::{Partition, TopicName, TopicPartition};
use common::offsets::NextOffset;
use kafka_core::client::admin::{ClusterAdmin, NewTopic, OffsetQuery};
use kafka_core::client::offsets::GroupOffset;
use kafka_core::fake::{FakeAdmin, FakeCluster, StoredRecord};
use replisome_tests::admin::{Administration, Committed, Replicas};
use replisome_tests::contents::Record;
use replisome_tests::wait;

use super::listener;

const BROKER: i32 = 1;

pub struct Admin {
    pub(super) cluster: FakeCluster,
    pub(super) client: FakeAdmin,
}

impl Admin {
    pub fn new(bootstrap: &str) -> Self {
        let cluster = listener(bootstrap).cluster.clone();
        Self { client: FakeAdmin::new(cluster.clone()), cluster }
    }

    pub fn read(&self, topic: &str, is_wanted: fn(i64) -> bool) -> Vec<Record> {
        let partitions = self.partitions(topic);
        assert!(partitions > 0, "no topic {topic}");
        (0..partitions).flat_map(|partition| self.read_from(topic, partition, 0, is_wanted)).collect()
    }

    pub(super) fn read_from(
        &self,
        topic: &str,
        partition: i32,
        offset: i64,
        is_wanted: fn(i64) -> bool,
    ) -> Vec<Record> {
        let convert = |record: StoredRecord| {
            let headers = record.headers.iter();
            Record {
                partition,
                offset: record.offset,
                timestamp: record.timestamp_ms.filter(|time| *time >= 0),
                headers: headers
                    .map(|it| (String::from_utf8_lossy(it.name).into_owned(), it.value.map(Vec::from)))
                    .collect(),
                key: record.key,
                value: record.value,
            }
        };
        let records = self.cluster.committed_records(topic, partition as u32, offset).into_iter();
        records.filter(|record| is_wanted(record.number.map_or(-1, |number| number.producer))).map(convert).collect()
    }
}

impl Administration for Admin {
    fn create_topic(&self, topic: &str, partitions: i32, configs: &[(&str, &str)]) {
        let topic = NewTopic {
            name: name(topic),
            partitions: partitions as u32,
            replication_factor: None,
            configs: owned(configs),
        };
        self.client.create_topic(&topic).expect("create a topic");
    }

    fn create_topics(&self, topics: &[String]) {
        topics.iter().for_each(|topic| self.create_topic(topic, 1, &[]));
    }

    fn wait_for_logs(&self, topics: &[String], deadline: Duration) {
        wait::until_true("all topics exist", deadline, || topics.iter().all(|topic| self.partitions(topic) > 0));
    }

    fn delete_topic(&self, topic: &str) {
        self.client.delete_topic(&name(topic)).expect("delete a topic");
    }

    fn grow_topic(&self, topic: &str, partitions: i32) {
        self.client.grow_topic(&name(topic), partitions as u32).expect("grow a topic");
    }

    fn delete_records(&self, topic: &str, partition: i32, before: i64) {
        self.cluster.delete_records(topic, partition as u32, before);
    }

    fn topic_configs(&self, topic: &str) -> BTreeMap<String, String> {
        self.cluster.own_configs(topic)
    }

    fn replace_topic_configs(&self, topic: &str, configs: &[(&str, &str)]) {
        self.cluster.replace_configs(topic, owned(configs));
    }

    fn topics(&self) -> BTreeMap<String, i32> {
        let topics = self.client.topics().expect("list topics");
        topics.into_iter().map(|(topic, partitions)| (topic.to_string(), partitions as i32)).collect()
    }

    fn partitions(&self, topic: &str) -> i32 {
        self.topics().get(topic).copied().unwrap_or(0)
    }

    fn leaders(&self, topic: &str) -> Vec<i32> {
        vec![BROKER; self.partitions(topic) as usize]
    }

    fn replicas(&self) -> Vec<Replicas> {
        let of = |topic: &str, partition| Replicas {
            topic: topic.to_owned(),
            partition,
            leader: BROKER,
            replicas: vec![BROKER],
            in_sync: vec![BROKER],
        };
        self.topics().iter().flat_map(|(topic, count)| (0..*count).map(move |partition| of(topic, partition))).collect()
    }

    fn offsets(&self, topic: &str, partition: i32, uncommitted: bool) -> (i64, i64) {
        let end = if uncommitted { OffsetQuery::HighWatermark } else { OffsetQuery::LastStable };
        let list = |query| {
            let offset = self.client.offsets(&[(topic_partition(topic, partition), query)]);
            offset.and_then(|mut offsets| offsets.remove(0)).expect("list offsets").0
        };
        (list(OffsetQuery::Earliest), list(end))
    }

    fn ends(&self, topics: &[&str]) -> BTreeMap<(String, i32), i64> {
        let partitions =
            topics.iter().flat_map(|topic| (0..self.partitions(topic)).map(move |partition| (topic, partition)));
        partitions
            .map(|(topic, partition)| ((topic.to_string(), partition), self.offsets(topic, partition, false).1))
            .collect()
    }

    fn groups(&self) -> BTreeSet<String> {
        self.client.groups().expect("list groups").into_iter().collect()
    }

    fn delete_group(&self, group: &str) {
        assert!(self.groups().contains(group), "no group {group}");
        self.client.delete_group(group).expect("delete a group");
    }

    fn committed(&self, group: &str, topic: &str) -> BTreeMap<i32, Committed> {
        let offsets = self.client.group_offsets(group).expect("fetch committed offsets");
        let in_topic = offsets.into_iter().filter(|(partition, _)| partition.topic.as_str() == topic);
        let stored = BTreeMap::from_iter(in_topic.map(|(partition, GroupOffset { next_offset, metadata, .. })| {
            (partition.partition.0 as i32, Committed { offset: next_offset.0, metadata })
        }));
        wait::observe(format_args!("group {group} in topic {topic}: {stored:?}"));
        stored
    }

    fn commit(&self, group: &str, topic: &str, partition: i32, offset: i64, metadata: &str) {
        let offset = GroupOffset { metadata: metadata.to_owned(), ..group_offset(offset) };
        let results =
            self.client.set_offsets_of_groups(&[(group.to_owned(), vec![(topic_partition(topic, partition), offset)])]);
        results.and_then(|mut results| results.remove(0)).expect("commit an offset");
    }
}

/// As librdkafka commits it.
pub(super) fn group_offset(offset: i64) -> GroupOffset {
    GroupOffset { next_offset: NextOffset(offset), leader_epoch: None, metadata: String::new() }
}

fn name(topic: &str) -> TopicName {
    TopicName::new(topic).expect("a legal topic name")
}

fn topic_partition(topic: &str, partition: i32) -> TopicPartition {
    TopicPartition::new(name(topic), Partition(partition as u32))
}

fn owned(configs: &[(&str, &str)]) -> BTreeMap<String, String> {
    configs.iter().map(|(key, value)| ((*key).to_owned(), (*value).to_owned())).collect()
}
