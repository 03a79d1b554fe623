//! The state that the routes into one target topic share: their last commits, and their limits. A limit is the target
//! offset up to which a group can advance without skipping an unread record of that route.
//!
//! Each route reads only its own source, so a source that does not respond delays no other route. A route holds the
//! locks of its shared topics from reading the target's offsets until its commits have ended.
//!
//! Copies are only appended. So a limit stays safe while its source does not respond, and when another route joins.
//!
//! A new leader does not know the limit of a route whose source does not respond. The group's offset at the target then
//! stays, and the group is `copying`. A route with the engine `records` lets a group advance only when the group is at
//! the end of that route's source.

use std::collections::BTreeMap;
use std::sync::{Arc, Weak};

use common::ids::{ClusterName, Partition, RouteName, TopicId, TopicName, TopicPartition};
use kafka_core::client::offsets::GroupOffset;
use model::topology::ClusterTopic;
use parking_lot::{Mutex, MutexGuard};

use super::memory::Offsets;
use super::status::{GroupStatus, Position, RereadReason};
use super::view::{GroupsView, OtherWriter};

/// The target topics that several routes write. The state of a topic is dropped when no route has it open.
#[derive(Debug, Default)]
pub(crate) struct SharedTopics(Mutex<BTreeMap<TopicKey, Weak<Mutex<SharedTopic>>>>);

/// Identifies a target topic. Two cluster names can mean one cluster, so `cluster` is set only without a topic id.
#[derive(PartialEq, Eq, PartialOrd, Ord, Debug)]
struct TopicKey {
    name: TopicName,
    id: TopicId,
    cluster: Option<ClusterName>,
}

type SharedTopic = BTreeMap<Partition, SharedPartition>;

#[derive(Debug, Default)]
struct SharedPartition {
    limits: BTreeMap<RouteName, Limits>,
    /// The last commit of any route for each group.
    committed: BTreeMap<String, GroupOffset>,
}

/// How far the copies of one route let a group advance. All offsets are those of the target.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub(crate) struct Limit {
    /// No unread copy is before this offset.
    pub offset: i64,
    /// Whether an unread copy is at `offset`. If not, `offset` is only a lower bound, and a greater committed offset is
    /// kept.
    pub is_unread: bool,
    /// The copies that the group has read are before this offset.
    pub read_until: i64,
}

/// The limits of one route in one partition, by group. `None` means that the limit is unknown.
#[derive(Debug, Default)]
pub(crate) struct Limits {
    pub groups: BTreeMap<String, Option<Limit>>,
    /// The limit for groups that have no committed offset at the route's source.
    pub other_groups: Option<Limit>,
}

/// The shared topics of one route.
#[derive(Clone, Default)]
pub(crate) struct OpenTopics(BTreeMap<TopicName, Arc<Mutex<SharedTopic>>>);

/// The shared topics of one route, while it holds their locks.
pub(crate) struct LockedTopics<'a> {
    view: &'a GroupsView,
    topics: BTreeMap<&'a TopicName, MutexGuard<'a, SharedTopic>>,
}

impl SharedTopics {
    pub fn is_empty(&self) -> bool {
        self.0.lock().values().all(|topic| topic.strong_count() == 0)
    }

    pub fn open(&self, view: &GroupsView) -> OpenTopics {
        let mut all = self.0.lock();
        all.retain(|_, topic| topic.strong_count() > 0);
        let mut open = OpenTopics::default();
        for shared in view.shared.values() {
            let ClusterTopic { cluster, topic, id } = shared.target.clone();
            let key = TopicKey { name: topic.clone(), id, cluster: (id == TopicId::NONE).then_some(cluster) };
            let entry = all.entry(key).or_default();
            let state = entry.upgrade().unwrap_or_default();
            *entry = Arc::downgrade(&state);
            open.0.insert(topic, state);
        }
        open
    }
}

impl OpenTopics {
    /// All routes lock in the order of the topic names, so they cannot deadlock.
    pub fn lock<'a>(&'a self, view: &'a GroupsView) -> LockedTopics<'a> {
        LockedTopics { view, topics: self.0.iter().map(|(name, topic)| (name, topic.lock())).collect() }
    }
}

impl LockedTopics<'_> {
    /// Replaces the limits of the route, by target partition.
    pub fn publish(&mut self, limits: BTreeMap<TopicPartition, Limits>) {
        let view = self.view;
        for (target, limits) in limits {
            if let Some(partition) = self.partition(&target) {
                partition.publish(&view.route, limits, view.other_writers(&target));
            }
        }
    }

    /// Moves the positions of a group in shared partitions to the offsets that all routes allow. Adds the commits of
    /// the other routes to `last_committed`.
    pub fn restrict(&mut self, group: &mut GroupStatus, current: &Offsets, last_committed: &mut Offsets) {
        let view = self.view;
        for position in &mut group.positions {
            let target = position.target.clone();
            let Some(partition) = self.partition(&target) else { continue };
            let current = current.get(&target);
            let current_offset = current.map(|current| current.next_offset.0);
            match partition.limits_of(&group.name, current_offset, &view.route, view.other_writers(&target)) {
                Ok(limits) => apply_limits(&limits, current, position),
                Err(route) => {
                    position.next_at_target = None;
                    position.is_copied = false;
                    position.is_exact = false;
                    position.waits_for = (*route != view.route).then(|| route.clone());
                }
            }
            if let Some(committed) = partition.committed.get(&group.name) {
                last_committed.insert(target, committed.clone());
            }
        }
    }

    pub fn record_commit(&mut self, group: &str, offsets: &Offsets) {
        for (target, offset) in offsets {
            if let Some(partition) = self.partition(target) {
                partition.committed.insert(group.to_owned(), offset.clone());
            }
        }
    }

    /// The shared state of a target partition. `None` unless another route writes it.
    fn partition(&mut self, target: &TopicPartition) -> Option<&mut SharedPartition> {
        if !self.view.is_shared(target) {
            return None;
        }
        Some(self.topics.get_mut(&target.topic)?.entry(target.partition).or_default())
    }
}

impl SharedPartition {
    /// Replaces the limits of a route. A group whose new limit is unknown keeps its previous one.
    fn publish(&mut self, route: &RouteName, mut limits: Limits, others: &[OtherWriter]) {
        let previous_limits = self.limits.remove(route).unwrap_or_default();
        for (group, limit) in &mut limits.groups {
            *limit = limit.or(previous_limits.groups.get(group).copied().flatten());
        }
        self.limits.retain(|route, _| others.iter().any(|other| other.route == *route));
        self.limits.insert(route.clone(), limits);
        self.committed.retain(|group, _| self.limits.values().any(|limits| limits.groups.contains_key(group)));
    }

    /// The limits of all routes for a group. The error names a route whose limit is unknown.
    fn limits_of<'a>(
        &self,
        group: &str,
        current: Option<i64>,
        own_route: &'a RouteName,
        others: &'a [OtherWriter],
    ) -> Result<Vec<(&'a RouteName, Limit)>, &'a RouteName> {
        let published_limit = |route: &RouteName| {
            let limits = self.limits.get(route)?;
            limits.groups.get(group).copied().unwrap_or(limits.other_groups)
        };
        let mut limits = vec![(own_route, published_limit(own_route).ok_or(own_route)?)];
        for other in others {
            let route = &other.route;
            if !other.is_switched {
                limits.push((route, published_limit(route).ok_or(route)?));
            } else if other.copies_end.is_none_or(|end| current.unwrap_or(0) < end) {
                // The group reads the remaining copies of a switched route at the target.
                limits.push((route, Limit { is_unread: false, ..published_limit(route).unwrap_or_default() }));
            }
        }
        Ok(limits)
    }
}

/// Replaces the translated offset of a position with the offset that the limits of all routes allow.
fn apply_limits(limits: &[(&RouteName, Limit)], current: Option<&GroupOffset>, position: &mut Position) {
    let combined = combine(limits, current.map(|current| current.next_offset.0));
    if position.next_at_target.is_none() {
        return;
    }
    let Some(combined) = combined else { return };
    let offset = combined.offset.max(position.target_start);
    position.own_limit = position.next_at_target.replace(offset);
    // The metadata of one source does not describe the records of the others.
    let kept = current.filter(|current| current.next_offset.0 <= offset);
    position.metadata = kept.map(|current| current.metadata.clone()).unwrap_or_default();
    if let Some(route) = combined.limiting_route {
        position.reread_reason = Some(RereadReason::HeldBy(route.clone()));
    }
}

impl Limit {
    /// Keeps the group before the record of an application at this offset, unless it has passed that record already.
    pub fn before_foreign(self, offset: i64) -> Self {
        if offset < self.offset { Self { offset, is_unread: false, ..self } } else { self }
    }
}

#[derive(Clone, PartialEq, Eq, Debug)]
struct CombinedLimit<'a> {
    offset: i64,
    /// The route whose limit keeps the group before records that it may have read.
    limiting_route: Option<&'a RouteName>,
}

/// Combines the limits of all routes into one offset. `current` is the group's committed offset at the target.
fn combine<'a>(limits: &[(&'a RouteName, Limit)], current: Option<i64>) -> Option<CombinedLimit<'a>> {
    let (route, lowest) = *limits.iter().min_by_key(|(_, limit)| limit.offset)?;
    // The records after the last copy are from producers at the target, so the group must not skip them.
    let read_until = limits.iter().map(|(_, limit)| limit.read_until).max()?;
    let skips_unread = |current: &i64| limits.iter().any(|(_, limit)| limit.is_unread && limit.offset < *current);
    let safe_current = current.filter(|current| !skips_unread(current)).unwrap_or(0);
    let offset = lowest.offset.min(read_until).max(safe_current);
    Some(CombinedLimit { offset, limiting_route: (offset < read_until).then_some(route) })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn writer(route: &str) -> OtherWriter {
        OtherWriter { route: route.parse().unwrap(), is_switched: false, copies_end: None }
    }

    fn unread_at(offset: Option<i64>) -> Limits {
        let limit = offset.map(|offset| Limit { offset, is_unread: true, read_until: offset });
        Limits { groups: [("bill".to_owned(), limit)].into(), other_groups: None }
    }

    /// The offset that route north commits, whose first unread copy is at 190.
    fn offset(partition: &mut SharedPartition, west: &OtherWriter, current: Option<i64>) -> Option<i64> {
        let north = writer("north").route;
        partition.publish(&north, unread_at(Some(190)), std::slice::from_ref(west));
        let limits = partition.limits_of("bill", current, &north, std::slice::from_ref(west)).ok()?;
        Some(combine(&limits, current)?.offset)
    }

    #[test]
    fn nothing_is_committed_until_each_route_has_a_limit_and_then_its_last_one_counts() {
        let mut partition = SharedPartition::default();
        let west = writer("west");
        assert_eq!(offset(&mut partition, &west, None), None);
        for (published_limit, expected) in [(None, None), (Some(20), Some(20)), (None, Some(20))] {
            partition.publish(&west.route, unread_at(published_limit), &[writer("north")]);
            assert_eq!(offset(&mut partition, &west, None), expected);
        }
    }

    #[test]
    fn a_switched_route_holds_a_group_until_it_has_passed_its_copies_also_for_a_new_leader() {
        let west = OtherWriter { is_switched: true, copies_end: Some(100), ..writer("west") };
        let found = [None, Some(20), Some(100)].map(|current| offset(&mut SharedPartition::default(), &west, current));
        assert_eq!(found, [Some(0), Some(20), Some(190)]);
    }

    fn unread(offset: i64) -> Limit {
        Limit { offset, is_unread: true, read_until: offset }
    }

    fn read(read_until: i64, offset: i64) -> Limit {
        Limit { offset, is_unread: false, read_until }
    }

    #[test]
    fn a_group_gets_the_first_unread_copy_of_any_route() {
        let [west, north]: [RouteName; 2] = ["west", "north"].map(|name| name.parse().unwrap());
        for (case, west_limit, north_limit, current, offset, limiting_route) in [
            ("both have unread copies", unread(20), unread(190), None, 20, Some(&west)),
            ("the current offset skips some", unread(20), unread(190), Some(190), 20, Some(&west)),
            ("one source is read", read(100, 200), unread(190), Some(20), 190, None),
            ("both are read", read(100, 200), read(200, 200), Some(190), 200, None),
            ("a producer has written to the target", read(100, 230), read(200, 230), None, 200, None),
            ("and between the copies", read(100, 230).before_foreign(150), read(230, 230), None, 150, Some(&west)),
            ("a copy is in flight", read(100, 100), read(200, 200), Some(200), 200, None),
            ("a source has stopped responding", read(100, 200), read(300, 300), Some(200), 200, Some(&west)),
        ] {
            let mut limits = [(&west, west_limit), (&north, north_limit)];
            assert_eq!(combine(&limits, current), Some(CombinedLimit { offset, limiting_route }), "{case}");
            limits.reverse();
            assert_eq!(combine(&limits, current), Some(CombinedLimit { offset, limiting_route }), "{case}");
        }
    }
}
