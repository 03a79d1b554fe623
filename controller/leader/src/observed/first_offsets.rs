//! The committed offsets of partitions when they enter the table. A moment later, a worker overwrites them.

use std::collections::BTreeMap;

use common::ids::{Partition, RouteName, TopicName};
use common::offsets::NextOffset;
use model::table::State;
use parking_lot::Mutex;

/// `None` for a partition that was never copied.
pub(crate) type TopicOffsets = BTreeMap<Partition, Option<NextOffset>>;

#[derive(Debug, Default)]
pub(crate) struct FirstOffsets(Mutex<BTreeMap<RouteName, BTreeMap<TopicName, TopicOffsets>>>);

impl FirstOffsets {
    /// Call it before the table gets the partitions.
    pub fn note(&self, route: &RouteName, topics: BTreeMap<TopicName, TopicOffsets>) {
        if !topics.is_empty() {
            self.0.lock().entry(route.clone()).or_default().extend(topics);
        }
    }

    /// Takes those of a topic, once the table has them among its `partitions`.
    pub fn take(&self, route: &RouteName, topic: &TopicName, partitions: u32) -> Option<TopicOffsets> {
        let mut routes = self.0.lock();
        let topics = routes.get_mut(route)?;
        let is_in_table = topics.get(topic)?.keys().all(|partition| partition.0 < partitions);
        if is_in_table { topics.remove(topic) } else { None }
    }

    /// Forgets the routes that are gone.
    pub fn prune(&self, state: &State) {
        self.0.lock().retain(|route, _| state.routes().contains_key(route));
    }
}
