//! The pairs of schema ids that workers have written. They outlast the sessions, until their copies are gone.

use std::collections::BTreeMap;

use common::assignment::Progress;
use common::id_ranges::IdRanges;
use common::ids::{Partition, RouteName, RoutePartition, TopicId, TopicName};
use common::schema_id::{IdPair, PAIRS_MAX};
use model::table::State;
use parking_lot::Mutex;

/// For each pair, the target offsets before which its copies are.
pub(crate) type PairOffsets = BTreeMap<IdPair, BTreeMap<Partition, i64>>;

/// A source topic of a route, and the id of its target topic.
type Key = (RouteName, TopicName, TopicId);

#[derive(Debug, Default)]
pub(crate) struct ReportedIds(Mutex<BTreeMap<Key, TopicIds>>);

#[derive(Debug, Default)]
struct TopicIds {
    pairs: PairOffsets,
    passed_keys: IdRanges,
}

impl ReportedIds {
    pub fn note(&self, report: &[Progress]) {
        for progress in report {
            let Some(written) = &progress.schema_ids else { continue };
            let RoutePartition { route, topic, partition } = progress.partition.clone();
            let mut topics = self.0.lock();
            let TopicIds { pairs, passed_keys } = topics.entry((route, topic, written.target_topic_id)).or_default();
            passed_keys.add(written.passed_keys.ranges());
            for (pair, until) in &written.until {
                if pairs.len() < PAIRS_MAX || pairs.contains_key(pair) {
                    let known = pairs.entry(*pair).or_default().entry(partition).or_default();
                    *known = (*known).max(*until);
                }
            }
        }
    }

    /// Forgets the copies that the topic no longer has, and returns the others.
    pub fn remaining(&self, key: &Key, may_have: impl Fn(IdPair, Partition, i64) -> bool) -> PairOffsets {
        let mut topics = self.0.lock();
        let Some(TopicIds { pairs, .. }) = topics.get_mut(key) else { return PairOffsets::new() };
        pairs.retain(|pair, offsets| {
            offsets.retain(|partition, until| may_have(*pair, *partition, *until));
            !offsets.is_empty()
        });
        pairs.clone()
    }

    pub fn passed_keys(&self, route: &RouteName) -> BTreeMap<TopicName, IdRanges> {
        let topics = self.0.lock();
        let found = topics.iter().filter(|((name, ..), ids)| name == route && !ids.passed_keys.ranges().is_empty());
        found.map(|((_, topic, _), ids)| (topic.clone(), ids.passed_keys.clone())).collect()
    }

    /// Forgets the copies of a lost target topic without an id.
    pub fn forget(&self, key: &Key) {
        self.0.lock().remove(key);
    }

    /// Forgets the topics that have left the table, or have another target topic.
    pub fn prune(&self, state: &State) {
        self.0.lock().retain(|(route, topic, id), _| {
            let row = state.topics().get(&(route.clone(), topic.clone()));
            row.and_then(|row| row.facts).is_some_and(|facts| facts.target_topic_id == *id)
        });
    }
}
