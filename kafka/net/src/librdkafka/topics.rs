//! Checks whether the topics and partitions of a consumer exist and are readable. The client reports an unauthorized
//! topic or a missing partition only when that changes, and otherwise waits silently (`rdkafka_topic.c`:
//! `rd_kafka_topic_partition_cnt_update`).

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

use common::ids::{TopicName, TopicPartition};
use kafka_core::client::record::PartitionIndex;

use super::ffi::{Client, Failure};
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

/// The topics of one consumer.
#[derive(Debug)]
pub(super) struct Topics {
    /// Topics whose leaders the client knows, with their partition counts.
    partition_counts: BTreeMap<TopicName, usize>,
    /// The last error code of each unknown topic.
    topic_errors: BTreeMap<TopicName, Code>,
    missing_partitions: Vec<MissingPartition>,
    retry_at: Instant,
}

/// An assigned partition that the metadata does not contain yet.
#[derive(Debug)]
struct MissingPartition {
    index: PartitionIndex,
    partition: TopicPartition,
    since: Instant,
}

impl Topics {
    pub(super) fn new() -> Self {
        Self {
            partition_counts: BTreeMap::new(),
            topic_errors: BTreeMap::new(),
            missing_partitions: Vec::new(),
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
    pub(super) fn watch(&mut self, index: PartitionIndex, partition: &TopicPartition) {
        if !self.has_metadata(partition) {
            self.missing_partitions.push(MissingPartition {
                index,
                partition: partition.clone(),
                since: Instant::now(),
            });
        }
    }

    /// Stops checking these partitions.
    pub(super) fn forget(&mut self, indexes: &[PartitionIndex]) {
        self.missing_partitions.retain(|missing| !indexes.contains(&missing.index));
    }

    /// Looks up a topic again when it is assigned next.
    pub(super) fn invalidate(&mut self, topic: &TopicName) {
        self.partition_counts.remove(topic);
    }

    /// Returns a partition that is unauthorized, or still missing after `PROPAGATION_TIME_MAX`. May send a request to
    /// the cluster.
    pub(super) fn next_failure(&mut self, client: &Client) -> Option<(PartitionIndex, Failure)> {
        if self.missing_partitions.is_empty() {
            return None;
        }
        let mut failure = self.confirmed_failure();
        if failure.is_none() && Instant::now() >= self.retry_at {
            let partitions: Vec<_> =
                self.missing_partitions.iter().map(|MissingPartition { partition, .. }| partition.clone()).collect();
            self.look_up(client, partitions.iter());
            failure = self.confirmed_failure();
        }
        failure
    }

    fn confirmed_failure(&mut self) -> Option<(PartitionIndex, Failure)> {
        let partition_counts = &self.partition_counts;
        let topic_errors = &self.topic_errors;
        self.missing_partitions.retain(|MissingPartition { partition, .. }| {
            partition_counts.get(&partition.topic).is_none_or(|count| partition.partition.0 as usize >= *count)
        });
        self.missing_partitions.iter().find_map(|MissingPartition { index, partition, since }| {
            let code = match (partition_counts.get(&partition.topic), topic_errors.get(&partition.topic)) {
                (Some(_), _) => Code::UNKNOWN_PARTITION,
                (None, code) => *code?,
            };
            let is_confirmed = code == Code::TOPIC_AUTHORIZATION_FAILED || since.elapsed() >= PROPAGATION_TIME_MAX;
            is_confirmed.then(|| (*index, Failure { code, text: format!("{partition}: {code}") }))
        })
    }

    fn has_metadata(&self, partition: &TopicPartition) -> bool {
        self.partition_counts.get(&partition.topic).is_some_and(|count| *count > partition.partition.0 as usize)
    }
}
