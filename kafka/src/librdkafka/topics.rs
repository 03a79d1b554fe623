//! Checks whether the topics and partitions of a consumer exist and are readable. The client reports a forbidden topic
//! or a missing partition only when that changes, and otherwise waits silently (`rdkafka_topic.c`:
//! `rd_kafka_topic_partition_cnt_update`).

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

use common::ids::{TopicName, TopicPartition};

use super::ffi::{Client, Failure};
use crate::client::record::PartitionIndex;
use crate::code::Code;

/// The timeout for all Metadata requests of one call. One request takes about 2 ms. Without these requests, the first
/// record of a new topic would wait for the client's timers.
const REQUESTS_TIMEOUT: Duration = Duration::from_millis(200);

/// The pause before missing topics are requested again.
const RETRY_DELAY: Duration = Duration::from_millis(250);

/// The delay after a timeout. It is longer, because each request blocks the consumer.
const RETRY_DELAY_AFTER_TIMEOUT: Duration = Duration::from_secs(2);

/// How long it can take until all brokers know a new topic or partition.
const PROPAGATION_TIME_MAX: Duration = Duration::from_secs(2);

/// The topics of one source.
#[derive(Debug)]
pub(super) struct Topics {
    /// Topics whose leaders the client knows, with their partition counts.
    partition_counts: BTreeMap<TopicName, usize>,
    /// The last error code of each unknown topic.
    topic_errors: BTreeMap<TopicName, Code>,
    unresolved: Vec<MissingPartition>,
    retry_at: Instant,
}

/// An assigned partition that the metadata does not contain yet.
#[derive(Debug)]
struct MissingPartition {
    slot: PartitionIndex,
    partition: TopicPartition,
    since: Instant,
}

impl Topics {
    pub(super) fn new() -> Self {
        Self {
            partition_counts: BTreeMap::new(),
            topic_errors: BTreeMap::new(),
            unresolved: Vec::new(),
            retry_at: Instant::now(),
        }
    }

    /// Makes the client look up the leaders of unknown partitions, for up to `REQUESTS_TIMEOUT`.
    pub(super) fn look_up<'a>(&mut self, client: &Client, partitions: impl Iterator<Item = &'a TopicPartition>) {
        let started = Instant::now();
        let mut requested_topics = BTreeSet::new();
        self.retry_at = started + RETRY_DELAY;
        for partition in partitions.filter(|partition| !self.has_metadata(partition)).collect::<Vec<_>>() {
            let topic = &partition.topic;
            let is_new = requested_topics.insert(topic);
            if !is_new {
                continue;
            }
            let remaining = REQUESTS_TIMEOUT.saturating_sub(started.elapsed());
            let response =
                if remaining.as_millis() == 0 { None } else { client.partition_count(topic.as_str(), remaining) };
            let Some(response) = response else {
                self.retry_at = Instant::now() + RETRY_DELAY_AFTER_TIMEOUT;
                return;
            };
            match response {
                Ok(count) => {
                    self.partition_counts.insert(topic.clone(), count);
                    self.topic_errors.remove(topic);
                }
                Err(code) => {
                    self.partition_counts.remove(topic);
                    self.topic_errors.insert(topic.clone(), code);
                }
            }
        }
    }

    /// Starts to check an assigned partition.
    pub(super) fn watch(&mut self, slot: PartitionIndex, partition: &TopicPartition) {
        if !self.has_metadata(partition) {
            self.unresolved.push(MissingPartition { slot, partition: partition.clone(), since: Instant::now() });
        }
    }

    /// Stops checking these partitions.
    pub(super) fn forget(&mut self, slots: &[PartitionIndex]) {
        self.unresolved.retain(|missing| !slots.contains(&missing.slot));
    }

    /// Looks up a topic again when it is assigned next.
    pub(super) fn invalidate(&mut self, topic: &TopicName) {
        self.partition_counts.remove(topic);
    }

    /// A partition that is missing or forbidden, if this is certain. May send a request to the cluster.
    pub(super) fn next_failure(&mut self, client: &Client) -> Option<(PartitionIndex, Failure)> {
        if self.unresolved.is_empty() {
            return None;
        }
        let mut found = self.certain_failure();
        if found.is_none() && Instant::now() >= self.retry_at {
            let partitions: Vec<_> =
                self.unresolved.iter().map(|MissingPartition { partition, .. }| partition.clone()).collect();
            self.look_up(client, partitions.iter());
            found = self.certain_failure();
        }
        found
    }

    fn certain_failure(&mut self) -> Option<(PartitionIndex, Failure)> {
        let partition_counts = &self.partition_counts;
        let topic_errors = &self.topic_errors;
        self.unresolved.retain(|MissingPartition { partition, .. }| {
            partition_counts.get(&partition.topic).is_none_or(|count| partition.partition.0 as usize >= *count)
        });
        self.unresolved.iter().find_map(|MissingPartition { slot, partition, since }| {
            let code = match (partition_counts.get(&partition.topic), topic_errors.get(&partition.topic)) {
                (Some(_), _) => Code::UNKNOWN_PARTITION,
                (None, code) => *code?,
            };
            let is_certain = code == Code::TOPIC_AUTHORIZATION_FAILED || since.elapsed() >= PROPAGATION_TIME_MAX;
            is_certain.then(|| (*slot, Failure { code, text: format!("{partition}: {code}") }))
        })
    }

    fn has_metadata(&self, partition: &TopicPartition) -> bool {
        self.partition_counts.get(&partition.topic).is_some_and(|count| *count > partition.partition.0 as usize)
    }
}
