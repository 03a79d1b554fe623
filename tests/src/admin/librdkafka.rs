//! Administration of a real cluster through rdkafka, fast enough for frequent calls.

use std::collections::{BTreeMap, BTreeSet};
use std::future::Future;
use std::pin::pin;
use std::sync::Arc;
use std::task::{Context, Poll, Wake, Waker};
use std::thread::{self, Thread};
use std::time::Duration;

use rdkafka::admin::{
    AdminClient, AdminOptions, AlterConfig, NewPartitions, NewTopic, ResourceSpecifier, TopicReplication,
};
use rdkafka::client::DefaultClientContext;
use rdkafka::consumer::{BaseConsumer, CommitMode, Consumer};
use rdkafka::error::{KafkaError, RDKafkaErrorCode};
use rdkafka::{Offset, TopicPartitionList};

use super::{Administration, CALL_DEADLINE, Committed, Replicas, client_config};
use crate::wait;

pub struct RealAdmin {
    bootstrap: String,
    client: AdminClient<DefaultClientContext>,
    options: AdminOptions,
}

impl Administration for RealAdmin {
    fn create_topic(&self, topic: &str, partitions: i32, configs: &[(&str, &str)]) {
        let new = NewTopic::new(topic, partitions, TopicReplication::Fixed(-1));
        let new = configs.iter().fold(new, |new, (key, value)| new.set(key, value));
        one_ok(&format!("create topic {topic}"), block_on(self.client.create_topics([&new], &self.options)));
        self.wait_for_partitions(topic, partitions);
    }

    fn create_topics(&self, topics: &[String]) {
        let new: Vec<_> = topics.iter().map(|topic| NewTopic::new(topic, 1, TopicReplication::Fixed(-1))).collect();
        one_ok("create topics", block_on(self.client.create_topics(&new, &self.options)));
    }

    fn wait_for_logs(&self, topics: &[String], deadline: Duration) {
        wait::until_true("all topics exist", deadline, || {
            let existing = self.topics();
            topics.iter().all(|topic| existing.contains_key(topic))
        });
        let mut request = TopicPartitionList::new();
        for topic in topics {
            request.add_partition_offset(topic, 0, Offset::End).expect("a valid offset");
        }
        // The broker creates the logs of one request in any order. `offsets` says why each attempt has its own client.
        wait::until_true("the broker serves all topics", deadline, || {
            let client: BaseConsumer = client_config(&self.bootstrap).create().expect("create a consumer");
            let response = client.offsets_for_times(request.clone(), CALL_DEADLINE);
            response.is_ok_and(|ends| ends.elements().iter().all(|end| matches!(end.offset(), Offset::Offset(_))))
        });
    }

    fn delete_topic(&self, topic: &str) {
        one_ok(&format!("delete topic {topic}"), block_on(self.client.delete_topics(&[topic], &self.options)));
        wait::until_true(&format!("topic {topic} is gone"), CALL_DEADLINE, || self.partitions(topic) == 0);
    }

    fn grow_topic(&self, topic: &str, partitions: i32) {
        let new = NewPartitions::new(topic, partitions as usize);
        one_ok(&format!("grow topic {topic}"), block_on(self.client.create_partitions([&new], &self.options)));
        self.wait_for_partitions(topic, partitions);
    }

    fn delete_records(&self, topic: &str, partition: i32, before: i64) {
        let mut offsets = TopicPartitionList::new();
        offsets.add_partition_offset(topic, partition, Offset::Offset(before)).expect("a valid offset");
        // A leader holds the request until all replicas have the new start. A timeout does not say that they lack it.
        let options = AdminOptions::new().operation_timeout(Some(CALL_DEADLINE / 10));
        let options = options.request_timeout(Some(CALL_DEADLINE / 3));
        let timeouts = [RDKafkaErrorCode::RequestTimedOut, RDKafkaErrorCode::OperationTimedOut];
        wait::until_true(&format!("all replicas of {topic}-{partition} start at {before}"), 2 * CALL_DEADLINE, || {
            let response = block_on(self.client.delete_records(&offsets, &options));
            match response.and_then(|deleted| deleted.elements().iter().try_for_each(|element| element.error())) {
                Ok(()) => true,
                Err(error) if error.rdkafka_error_code().is_some_and(|code| timeouts.contains(&code)) => false,
                Err(KafkaError::AdminOp(code)) if timeouts.contains(&code) => false,
                Err(error) => panic!("delete records of {topic}-{partition}: {error}"),
            }
        });
    }

    fn topic_configs(&self, topic: &str) -> BTreeMap<String, String> {
        let asked = ResourceSpecifier::Topic(topic);
        let described = block_on(self.client.describe_configs([&asked], &self.options));
        let resource = described.expect("describe configs").remove(0).expect("describe configs of the topic");
        let own = |source: &_| matches!(source, rdkafka::admin::ConfigSource::DynamicTopic);
        let entries = resource.entries.into_iter().filter(|entry| own(&entry.source));
        entries.map(|entry| (entry.name, entry.value.unwrap_or_default())).collect()
    }

    fn replace_topic_configs(&self, topic: &str, configs: &[(&str, &str)]) {
        let alter = AlterConfig::new(ResourceSpecifier::Topic(topic));
        let alter = configs.iter().fold(alter, |alter, (key, value)| alter.set(key, value));
        let mut altered = block_on(self.client.alter_configs([&alter], &self.options)).expect("alter configs");
        altered.remove(0).unwrap_or_else(|(_, error)| panic!("alter configs of {topic}: {error}"));
    }

    fn topics(&self) -> BTreeMap<String, i32> {
        let metadata = self.client.inner().fetch_metadata(None, CALL_DEADLINE).expect("fetch metadata");
        let topics = metadata.topics().iter();
        topics.map(|topic| (topic.name().to_owned(), topic.partitions().len() as i32)).collect()
    }

    fn partitions(&self, topic: &str) -> i32 {
        self.leaders(topic).len() as i32
    }

    fn leaders(&self, topic: &str) -> Vec<i32> {
        let metadata = self.client.inner().fetch_metadata(Some(topic), CALL_DEADLINE).expect("fetch metadata");
        metadata.topics()[0].partitions().iter().map(|partition| partition.leader()).collect()
    }

    fn replicas(&self) -> Vec<Replicas> {
        let metadata = self.client.inner().fetch_metadata(None, CALL_DEADLINE).expect("fetch metadata");
        let partitions = metadata.topics().iter().flat_map(|topic| {
            topic.partitions().iter().map(|partition| Replicas {
                topic: topic.name().to_owned(),
                partition: partition.id(),
                leader: partition.leader(),
                replicas: partition.replicas().to_vec(),
                in_sync: BTreeSet::from_iter(partition.isr()).into_iter().copied().collect(),
            })
        });
        partitions.collect()
    }

    fn offsets(&self, topic: &str, partition: i32, uncommitted: bool) -> (i64, i64) {
        let level = if uncommitted { "read_uncommitted" } else { "read_committed" };
        // Use a new client for each call: a client that has seen a partition without a leader keeps this state for a
        // long time.
        let fetch = || {
            let mut config = client_config(&self.bootstrap);
            let client: BaseConsumer = config.set("isolation.level", level).create().expect("create a consumer");
            client.fetch_watermarks(topic, partition, CALL_DEADLINE)
        };
        wait::until_or_none(CALL_DEADLINE, || fetch().ok()).unwrap_or_else(|| fetch().expect("fetch watermarks"))
    }

    fn ends(&self, topics: &[&str]) -> BTreeMap<(String, i32), i64> {
        let mut config = client_config(&self.bootstrap);
        let client: BaseConsumer = config.set("isolation.level", "read_committed").create().expect("create a consumer");
        let mut request = TopicPartitionList::new();
        for topic in topics {
            for partition in 0..self.partitions(topic) {
                request.add_partition_offset(topic, partition, Offset::End).expect("a valid offset");
            }
        }
        let response = client.offsets_for_times(request.clone(), CALL_DEADLINE).unwrap_or(request);
        let mut ends = BTreeMap::new();
        for element in response.elements() {
            let end = match element.offset() {
                Offset::Offset(end) => end,
                // After its start, a broker answers slightly before it leads its partitions. `offsets` waits for that.
                _ => self.offsets(element.topic(), element.partition(), false).1,
            };
            ends.insert((element.topic().to_owned(), element.partition()), end);
        }
        ends
    }

    fn groups(&self) -> BTreeSet<String> {
        let groups = self.client.inner().fetch_group_list(None, CALL_DEADLINE).expect("list groups");
        groups.groups().iter().map(|group| group.name().to_owned()).collect()
    }

    fn delete_group(&self, group: &str) {
        one_ok(&format!("delete group {group}"), block_on(self.client.delete_groups(&[group], &self.options)));
    }

    fn committed(&self, group: &str, topic: &str) -> BTreeMap<i32, Committed> {
        let mut asked = TopicPartitionList::new();
        asked.add_partition_range(topic, 0, self.partitions(topic) - 1);
        let client = self.member_of(group);
        // A broker loads a group when it is first used.
        let committed = wait::until("the coordinator knows the group", CALL_DEADLINE, || {
            match client.committed_offsets(asked.clone(), CALL_DEADLINE) {
                Err(error) if is_not_loaded(error.rdkafka_error_code()) => None,
                found => Some(found.expect("fetch committed offsets")),
            }
        });
        let elements = committed.elements();
        let stored = elements.iter().filter_map(|element| match element.offset() {
            Offset::Offset(offset) => {
                Some((element.partition(), Committed { offset, metadata: element.metadata().to_owned() }))
            }
            _ => None,
        });
        let stored = BTreeMap::from_iter(stored);
        wait::observe(format_args!("group {group} in topic {topic}: {stored:?}"));
        stored
    }

    fn commit(&self, group: &str, topic: &str, partition: i32, offset: i64, metadata: &str) {
        let mut list = TopicPartitionList::new();
        let mut element = list.add_partition(topic, partition);
        element.set_offset(Offset::Offset(offset)).expect("a valid offset");
        element.set_metadata(metadata);
        // After its start, a broker answers other requests slightly before it can coordinate groups.
        let commit = || self.member_of(group).commit(&list, CommitMode::Sync);
        wait::until_or_none(CALL_DEADLINE, || commit().ok()).unwrap_or_else(|| commit().expect("commit an offset"));
    }
}

impl RealAdmin {
    pub fn new(bootstrap: &str) -> Self {
        let client = client_config(bootstrap).create().expect("create an admin client");
        let options = AdminOptions::new().operation_timeout(Some(CALL_DEADLINE)).request_timeout(Some(CALL_DEADLINE));
        Self { bootstrap: bootstrap.to_owned(), client, options }
    }

    fn member_of(&self, group: &str) -> BaseConsumer {
        let mut config = client_config(&self.bootstrap);
        config.set("group.id", group).set("enable.auto.commit", "false");
        config.create().expect("create a consumer")
    }

    fn wait_for_partitions(&self, topic: &str, partitions: i32) {
        let what = format!("topic {topic} has {partitions} partitions");
        wait::until_true(&what, CALL_DEADLINE, || self.partitions(topic) == partitions);
    }
}

type TopicResults = rdkafka::error::KafkaResult<Vec<Result<String, (String, RDKafkaErrorCode)>>>;

fn one_ok(what: &str, results: TopicResults) {
    let results = results.unwrap_or_else(|error| panic!("{what}: {error}"));
    results.into_iter().for_each(|result| {
        result.unwrap_or_else(|(_, error)| panic!("{what}: {error}"));
    });
}

/// Runs a future on this thread. All futures here wait for librdkafka, which wakes them from its own threads.
fn block_on<F: Future>(future: F) -> F::Output {
    struct Unpark(Thread);
    impl Wake for Unpark {
        fn wake(self: Arc<Self>) {
            self.0.unpark();
        }
    }
    let waker = Waker::from(Arc::new(Unpark(thread::current())));
    let mut future = pin!(future);
    loop {
        match future.as_mut().poll(&mut Context::from_waker(&waker)) {
            Poll::Ready(output) => return output,
            Poll::Pending => thread::park(),
        }
    }
}

/// Whether a group's coordinator cannot answer yet.
fn is_not_loaded(code: Option<RDKafkaErrorCode>) -> bool {
    use RDKafkaErrorCode::{CoordinatorLoadInProgress, CoordinatorNotAvailable, NotCoordinator};

    matches!(code, Some(CoordinatorLoadInProgress | CoordinatorNotAvailable | NotCoordinator))
}
