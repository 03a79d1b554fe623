//! Finds the brokers that lead partitions.

use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;

use common::ids::{TopicName, TopicPartition};
use kafka_core::client::admin::AuthorizedOperations;
use kafka_core::error::Error;
use tokio::time::Instant;

use super::pool::{Broker, Pool};
use super::responses::omitted_error;
use super::topics;
use crate::code::Code;

pub(super) struct Leaders<'a> {
    /// The broker ids by partition.
    by_topic: HashMap<&'a TopicName, Result<Arc<[i32]>, Error>>,
    brokers: Arc<BTreeMap<i32, Broker>>,
}

impl<'a> Leaders<'a> {
    /// Requests metadata for the topics whose leaders are not cached.
    pub fn look_up(
        pool: &Pool,
        partitions: impl IntoIterator<Item = &'a TopicPartition>,
        deadline: Instant,
    ) -> Result<Self, Error> {
        let mut by_topic = HashMap::new();
        let mut uncached = Vec::new();
        let cache = pool.leaders.lock();
        for TopicPartition { topic, .. } in partitions {
            if by_topic.contains_key(topic) {
                continue;
            }
            let cached = cache.get(topic.as_str()).cloned();
            if cached.is_none() {
                uncached.push(topic);
            }
            by_topic.insert(topic, cached.ok_or_else(omitted_error));
        }
        drop(cache);
        for chunk in uncached.chunks(topics::TOPICS_MAX) {
            let described = topics::describe(pool, chunk, AuthorizedOperations::Omit, deadline)?.into_iter();
            by_topic.extend(chunk.iter().copied().zip(described.map(|topic| Ok(topic?.leaders))));
        }
        Ok(Self { by_topic, brokers: pool.brokers() })
    }

    /// The leader of a partition that was looked up.
    pub fn of(&self, partition: &TopicPartition) -> Result<&Broker, Error> {
        let ids = self.by_topic[&partition.topic].as_ref().map_err(Error::clone)?;
        let id = ids.get(partition.partition.0 as usize).ok_or(Code::UNKNOWN_TOPIC_OR_PART);
        id.and_then(|id| self.brokers.get(id).ok_or(Code::LEADER_NOT_AVAILABLE))
            .map_err(|code| Error::new(code.kind(), code))
    }
}
