//! What the leader remembers about each group from one sync to the next. Pure.
//!
//! Kafka does not tell who has committed an offset. So the leader keeps the last offsets that were equivalent in both
//! clusters, and a difference shows a commit by someone else. They outlast a `route update`, but no election.
//!
//! A group that skips purged records gets a note in its commit's metadata, unless it is a share group or has metadata
//! of its own. Without that note, a second purge around an election makes it `in-use` until it commits at the source.

mod activity;
pub(crate) mod age;
mod deletions;

use std::collections::{BTreeMap, BTreeSet};
use std::mem;
use std::time::{Duration, Instant};

use common::by_side::BySide;
use common::ids::{TopicName, TopicPartition};
use common::offsets::NextOffset;
use common::reason::Side;
use kafka_core::client::admin::GroupType;
use kafka_core::client::offsets::GroupOffset;
use model::vec_map::VecMap;

use self::activity::{Activity, QUIET_MAX, QUIET_MIN};
use self::deletions::Deletions;
use super::status::Position;

/// Inspections are up to 15 s apart, and a topic of the target of a rolling switch needs one of each route.
const DISCOVERY_TIME: Duration = Duration::from_secs(45);

/// Committed offsets of one cluster, by group.
pub type OffsetsByGroup = BTreeMap<String, BTreeMap<TopicPartition, i64>>;
pub(crate) type Offsets = VecMap<TopicPartition, GroupOffset>;

/// The groups of a route's last sync.
#[derive(Debug, Default)]
pub(crate) struct Memory {
    pub groups: BTreeMap<String, GroupMemory>,
    pub has_synced: bool,
    /// What the groups had at the source when a planned switch made that their home, until the route has synced them.
    pub at_switch: OffsetsByGroup,
}

#[derive(Debug)]
pub(crate) struct GroupMemory {
    pub group_type: GroupType,
    home: Side,
    pub synced: SyncedOffsets,
    /// A commit at the standby that has failed, and may have been applied.
    pub unconfirmed: Offsets,
    /// As of the last ListGroups response.
    pub has_members: BySide<bool>,
    /// Whether a sync has found no members at the standby.
    pub was_empty_at_standby: bool,
    /// Whether it has had members at the standby since the route last changed its offsets there.
    pub has_run_at_standby: bool,
    /// Whether it has committed at home since someone else began to use it at the standby.
    pub has_conflict: bool,
    /// See `GroupStatus`.
    pub diverged_at: Option<Instant>,
    pub home_committed_at: Option<Instant>,
    /// See `CommitPlan::doubted`.
    pub doubted: BTreeSet<TopicPartition>,
    /// The offsets of the standby before which an operator has given up the records of other producers.
    pub passed: BTreeMap<TopicPartition, i64>,
    /// The first offsets that were read at the standby since a failover has left it.
    after_failover: BTreeMap<TopicPartition, Option<i64>>,
    /// Since when it has offsets in each topic that the route does not sync.
    uncopied_since: BTreeMap<TopicName, Instant>,
    pub deletions: Deletions,
    pub recommitted_at: Option<Instant>,
    pub activity: BySide<Activity>,
}

/// The last offsets that were equivalent, by the names of the partitions in each cluster.
#[derive(Debug, Default)]
pub(crate) struct SyncedOffsets {
    pub at_home: Offsets,
    pub at_standby: Offsets,
}

/// Who has committed an offset at the standby.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Author {
    /// The route, or the group itself while that cluster was its home.
    Known,
    Other,
    Unknown,
}

impl Memory {
    /// Takes a group out for one sync. If its home has changed, the two clusters exchange their roles.
    pub fn take(&mut self, name: &str, home: Side, now: Instant) -> GroupMemory {
        match self.groups.remove(name) {
            Some(known) if known.home == home => known,
            Some(GroupMemory { mut synced, has_members, activity, .. }) => {
                mem::swap(&mut synced.at_home, &mut synced.at_standby);
                let mut moved = GroupMemory { synced, has_members, activity, ..GroupMemory::new(home, now) };
                moved.deletions.on_use(now);
                moved
            }
            None if self.has_synced => GroupMemory::new(home, now + QUIET_MIN),
            None => GroupMemory::new(home, now + QUIET_MAX),
        }
    }

    /// Lets the first sync after a switch know whether a group has committed at its new home.
    pub fn restore_from_switch(&mut self, name: &str, positions: &[Position], synced: &mut SyncedOffsets) {
        let Some(offsets) = self.at_switch.get_mut(name) else { return };
        for Position { source, metadata, .. } in positions {
            let Some(offset) = offsets.remove(source) else { continue };
            let at_home =
                GroupOffset { next_offset: NextOffset(offset), leader_epoch: None, metadata: metadata.clone() };
            synced.at_home.get_or_insert(source.clone(), at_home);
        }
    }
}

impl GroupMemory {
    fn new(home: Side, quiet_at: Instant) -> Self {
        Self {
            group_type: GroupType::Consumer,
            home,
            synced: SyncedOffsets::default(),
            unconfirmed: Offsets::new(),
            has_members: BySide::default(),
            was_empty_at_standby: false,
            has_run_at_standby: false,
            has_conflict: false,
            diverged_at: None,
            home_committed_at: None,
            doubted: BTreeSet::new(),
            passed: BTreeMap::new(),
            after_failover: BTreeMap::new(),
            uncopied_since: BTreeMap::new(),
            deletions: Deletions::default(),
            recommitted_at: None,
            activity: BySide::from_fn(|_| Activity::quiet_at(quiet_at)),
        }
    }

    /// Returns `GroupStatus::new_topics`.
    pub fn watch_uncopied(&mut self, topics: &BTreeSet<TopicName>, now: Instant) -> BTreeSet<TopicName> {
        let since = |topic: &TopicName| (topic.clone(), self.uncopied_since.get(topic).copied().unwrap_or(now));
        self.uncopied_since = topics.iter().map(since).collect();
        topics.iter().filter(|topic| now < self.uncopied_since[*topic] + DISCOVERY_TIME).cloned().collect()
    }

    /// Takes the offset that the standby has now, and `TopicFlows::end_at_failover`.
    pub fn watch_failover(&mut self, position: &Position, end_at_failover: Option<i64>) {
        if end_at_failover.is_some() {
            self.after_failover.entry(position.target.clone()).or_insert(position.committed_at_target);
        } else {
            self.after_failover.remove(&position.target);
        }
    }

    /// Whether the offset at the standby can be a commit from before a failover which no sync has translated. Call it
    /// after `watch_failover`.
    pub fn precedes_failover(&self, position: &Position, end_at_failover: Option<i64>) -> bool {
        let Some(end) = end_at_failover else { return false };
        let current = position.committed_at_target;
        let is_unchanged = self.after_failover.get(&position.target) == Some(&current);
        let synced = self.synced.at_standby.get(&position.target).map(|offset| offset.next_offset.0);
        is_unchanged && current != synced && current.is_some_and(|current| current <= end)
    }

    /// Whether its members at the standby may be dead ones, whose sessions have begun again when the lost cluster returned.
    pub fn has_members_from_before_failover(&self, positions: &[Position]) -> bool {
        let is_unchanged = |one: &Position| self.after_failover.get(&one.target) == Some(&one.committed_at_target);
        !self.was_empty_at_standby && !positions.is_empty() && positions.iter().all(is_unchanged)
    }

    /// Takes the offsets that the standby has now.
    pub fn on_standby_offsets(&mut self, current: &Offsets) {
        let next_offset = |partition: &TopicPartition| current.get(partition).map(|offset| offset.next_offset);
        for (partition, offset) in &self.unconfirmed {
            if next_offset(partition) == Some(offset.next_offset) {
                self.synced.at_standby.insert(partition.clone(), offset.clone());
            }
        }
        self.passed.retain(|partition, _| current.contains_key(partition));
    }
}

impl SyncedOffsets {
    /// Notes that these offsets of the standby stand for their positions.
    pub fn record(&mut self, positions: &[Position], at_standby: &Offsets) {
        for position in positions {
            let Some(offset) = at_standby.get(&position.target) else { continue };
            let next_offset = NextOffset(position.next_at_source);
            let at_home = GroupOffset { next_offset, leader_epoch: None, metadata: position.metadata.clone() };
            self.at_home.insert(position.source.clone(), at_home);
            self.at_standby.insert(position.target.clone(), offset.clone());
        }
    }

    /// For a partition that is not remembered, as after an election. The route commits no leader epoch, and consumers do. If
    /// one has read among the copies, only the offset of the first copy counts as synced.
    pub fn detect_consumer_commit(&mut self, partition: &TopicPartition, current: &GroupOffset, first_copy: i64) {
        if current.leader_epoch.is_some() && current.next_offset.0 > first_copy {
            let first =
                GroupOffset { next_offset: NextOffset(first_copy), leader_epoch: None, metadata: String::new() };
            self.at_standby.get_or_insert(partition.clone(), first);
        }
    }

    pub fn author(&self, partition: &TopicPartition, current: &GroupOffset) -> Author {
        match self.at_standby.get(partition) {
            Some(synced) if synced.next_offset == current.next_offset => Author::Known,
            Some(_) => Author::Other,
            None => Author::Unknown,
        }
    }

    pub fn home_offset(&self, position: &Position) -> Option<i64> {
        self.at_home.get(&position.source).map(|offset| offset.next_offset.0)
    }
}

#[cfg(test)]
mod tests {
    use common::offsets::LeaderEpoch;

    use super::*;

    #[test]
    fn a_new_leader_attributes_a_commit_among_the_copies_to_a_consumer_if_it_has_a_leader_epoch() {
        let partition = Position::translated(70, 50).target;
        for (next, leader_epoch, expected) in
            [(50, Some(0), Author::Other), (50, None, Author::Unknown), (20, Some(0), Author::Unknown)]
        {
            let leader_epoch = leader_epoch.map(LeaderEpoch);
            let current = GroupOffset { next_offset: NextOffset(next), leader_epoch, metadata: String::new() };
            let mut synced = SyncedOffsets::default();
            synced.detect_consumer_commit(&partition, &current, 20);
            assert_eq!(synced.author(&partition, &current), expected, "{current:?}");
        }
    }

    #[test]
    fn only_an_unchanged_offset_before_the_new_copies_is_from_before_a_failover() {
        for (end, expected) in [(Some(60), [true, true, false]), (Some(49), [false; 3]), (None, [false; 3])] {
            let mut group = Memory::default().take("g", Side::Source, Instant::now());
            let found = [50, 50, 55].map(|offset| {
                let position = Position::translated(70, offset);
                group.watch_failover(&position, end);
                group.precedes_failover(&position, end)
            });
            assert_eq!(found, expected, "{end:?}");
        }
    }

    #[test]
    fn after_a_move_the_last_commit_at_the_old_home_is_known() {
        let position = Position::translated(70, 50);
        let offset = |next| GroupOffset { next_offset: NextOffset(next), leader_epoch: None, metadata: String::new() };
        let mut memory = Memory::default();
        let mut group = memory.take("g", Side::Source, Instant::now());
        group
            .synced
            .record(std::slice::from_ref(&position), &Offsets::from_iter([(position.target.clone(), offset(50))]));
        memory.groups.insert("g".to_owned(), group);
        let moved = memory.take("g", Side::Target, Instant::now());
        let authors = [70, 50].map(|next| moved.synced.author(&position.source, &offset(next)));
        assert_eq!(authors, [Author::Known, Author::Other]);
    }
}
