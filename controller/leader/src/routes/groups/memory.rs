//! What the leader remembers about each group from one sync to the next. Pure.
//!
//! Kafka does not tell who has committed an offset. So the leader keeps the last offsets that were equivalent in both
//! clusters, and a difference shows a commit by someone else. They outlast a `route update`, but no election.

use std::collections::{BTreeMap, BTreeSet};
use std::mem;
use std::time::{Duration, Instant};

use common::by_side::BySide;
use common::ids::TopicPartition;
use common::offsets::NextOffset;
use common::reason::Side;
use kafka_core::client::admin::GroupType;
use kafka_core::client::offsets::GroupOffset;

use super::status::Position;

/// How long a group without members must not commit before it counts as stopped: at least one sync, and at most a little
/// more than the default of `auto.commit.interval.ms`.
const QUIET_MIN: Duration = Duration::from_secs(2);
const QUIET_MAX: Duration = Duration::from_millis(5_500);
/// Commits that are further apart are no sign of a running consumer.
const COMMIT_GAP_MAX: Duration = Duration::from_secs(10);
/// Kafka does not tell whether offsets were deleted or have expired. Unless the group was in use within this time, they
/// may have expired, and it may be meant to run at the standby.
const IDLE_MAX: Duration = Duration::from_secs(3_600);
/// A longer time between two syncs is an outage, during which the group may have been started at the standby.
const SYNC_GAP_MAX: Duration = Duration::from_secs(30);
/// How long an offset must be absent at home. If it was deleted with its topic, all brokers know that by then.
const DELETION_DELAY: Duration = Duration::from_secs(3);

pub(super) type Offsets = BTreeMap<TopicPartition, GroupOffset>;

/// The groups of a route's last sync.
#[derive(Debug, Default)]
pub(super) struct Memory {
    pub groups: BTreeMap<String, GroupMemory>,
    pub has_synced: bool,
}

#[derive(Debug)]
pub(super) struct GroupMemory {
    pub group_type: GroupType,
    home: Side,
    pub synced: SyncedOffsets,
    /// A commit at the standby that has failed, and may have been applied.
    pub unconfirmed: Offsets,
    /// As of the last ListGroups response.
    pub has_members: BySide<bool>,
    /// Whether it has had members at the standby since the route last changed its offsets there.
    pub has_run_at_standby: bool,
    /// Whether it has committed at home since someone else began to use it at the standby.
    pub has_conflict: bool,
    /// See `CommitPlan::doubted`.
    pub doubted: BTreeSet<TopicPartition>,
    /// The offsets of the standby before which an operator has given up the records of other producers.
    pub passed: BTreeMap<TopicPartition, i64>,
    /// The first offsets that were read at the standby since a failover has left it.
    after_failover: BTreeMap<TopicPartition, Option<i64>>,
    pub deletion: Deletion,
    pub recommitted_at: Option<Instant>,
    pub activity: Activity,
}

/// The last offsets that were equivalent, by the names of the partitions in each cluster.
#[derive(Debug, Default)]
pub(super) struct SyncedOffsets {
    pub at_home: Offsets,
    pub at_standby: Offsets,
}

/// Who has committed an offset at the standby.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Author {
    /// The route, or the group itself while that cluster was its home.
    Known,
    Other,
    Unknown,
}

/// Whether offsets that the home lacks are deleted at the standby.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Deletion {
    Uncertain,
    /// The home had all offsets at this time. Those that the next sync misses were deleted.
    Watched(Instant),
    Due(Instant),
}

/// Finds consumers that commit without being members, as after `assign()`.
#[derive(Debug)]
pub(super) struct Activity {
    /// The sum of the offsets at home, and whether the group had members then.
    last: Option<(i64, bool)>,
    committed_at: Option<Instant>,
    quiet_at: Instant,
    /// When it last had a member or a commit, has moved, or has got its first offset at the standby. A new leader does not know.
    used_at: Option<Instant>,
}

impl Memory {
    /// Takes a group out for one sync. If its home has changed, the two clusters exchange their roles.
    pub fn take(&mut self, name: &str, home: Side, now: Instant) -> GroupMemory {
        match self.groups.remove(name) {
            Some(known) if known.home == home => known,
            Some(GroupMemory { mut synced, has_members, .. }) => {
                mem::swap(&mut synced.at_home, &mut synced.at_standby);
                let mut moved = GroupMemory { synced, has_members, ..GroupMemory::new(home, now) };
                moved.activity.on_use(now);
                moved
            }
            None if self.has_synced => GroupMemory::new(home, now + QUIET_MIN),
            None => GroupMemory::new(home, now + QUIET_MAX),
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
            has_run_at_standby: false,
            has_conflict: false,
            doubted: BTreeSet::new(),
            passed: BTreeMap::new(),
            after_failover: BTreeMap::new(),
            deletion: Deletion::Uncertain,
            recommitted_at: None,
            activity: Activity { last: None, committed_at: None, quiet_at, used_at: None },
        }
    }

    /// For a sync of a running route that has read the group in both clusters.
    pub fn watch_deletion(&mut self, has_all_at_home: bool, now: Instant) {
        let is_in_use = self.activity.used_at.is_some_and(|used_at| now < used_at + IDLE_MAX);
        self.deletion = match self.deletion {
            _ if has_all_at_home && is_in_use => Deletion::Watched(now),
            _ if has_all_at_home => Deletion::Uncertain,
            Deletion::Watched(at) if now <= at + SYNC_GAP_MAX => Deletion::Due(now + DELETION_DELAY),
            Deletion::Due(at) if now <= at + SYNC_GAP_MAX => Deletion::Due(at),
            _ => Deletion::Uncertain,
        };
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
            self.at_standby.entry(partition.clone()).or_insert(first);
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

impl Activity {
    /// The members must have been listed before the offsets were read.
    pub fn update(&mut self, offsets: impl IntoIterator<Item = i64>, has_members: bool, now: Instant) {
        let sum = offsets.into_iter().fold(0, i64::wrapping_add);
        let last = self.last.replace((sum, has_members));
        if has_members {
            self.committed_at = None;
            self.quiet_at = now;
            self.on_use(now);
        } else if last.is_some_and(|(last_sum, had_members)| last_sum != sum && !had_members) {
            let gap = self.committed_at.map(|at| now - at).filter(|gap| *gap <= COMMIT_GAP_MAX).unwrap_or_default();
            self.committed_at = Some(now);
            self.quiet_at = self.quiet_at.max(now + (gap * 3 / 2).clamp(QUIET_MIN, QUIET_MAX));
            self.on_use(now);
        }
    }

    pub fn on_use(&mut self, now: Instant) {
        self.used_at = Some(now);
    }

    pub fn is_quiet(&self, now: Instant) -> bool {
        now >= self.quiet_at
    }
}

#[cfg(test)]
mod tests {
    use common::offsets::LeaderEpoch;

    use super::*;

    /// Whether a new leader takes the group for stopped at each of these syncs, which are two seconds apart.
    fn quiet<const N: usize>(syncs: [(i64, bool); N]) -> [bool; N] {
        let mut now = Instant::now();
        let mut activity = Memory::default().take("g", Side::Source, now).activity;
        syncs.map(|(offset, has_members)| {
            activity.update([offset], has_members, now);
            let is_quiet = activity.is_quiet(now);
            now += Duration::from_secs(2);
            is_quiet
        })
    }

    #[test]
    fn the_last_commit_of_a_member_delays_nothing() {
        assert!(quiet([(1, true), (2, false)])[1]);
    }

    #[test]
    fn a_consumer_without_membership_runs_until_a_commit_is_overdue() {
        let found = quiet([1, 2, 2, 3, 3, 3, 4, 4, 4, 4].map(|offset| (offset, false)));
        assert_eq!(found.iter().position(|is_quiet| *is_quiet), Some(9));
    }

    #[test]
    fn offsets_that_vanish_in_an_outage_or_after_a_long_rest_are_not_deleted() {
        for (last_seen, missed, is_due) in [(10, 12, true), (10, 100, false), (86_400, 86_402, false)] {
            let start = Instant::now();
            let mut group = Memory::default().take("g", Side::Source, start);
            group.activity.on_use(start);
            group.watch_deletion(true, start + Duration::from_secs(last_seen));
            for seconds in [missed, missed + 2] {
                group.watch_deletion(false, start + Duration::from_secs(seconds));
                assert_eq!(matches!(group.deletion, Deletion::Due(_)), is_due, "{seconds}");
            }
        }
    }

    #[test]
    fn a_new_leader_follows_a_deletion_only_after_it_has_seen_the_group_in_use() {
        for (syncs, is_due) in
            [([(1, false), (1, false)], false), ([(1, false), (2, false)], true), ([(1, true), (1, false)], true)]
        {
            let now = Instant::now();
            let mut group = Memory::default().take("g", Side::Source, now);
            for (offset, has_members) in syncs {
                group.activity.update([offset], has_members, now);
                group.watch_deletion(true, now);
            }
            group.watch_deletion(false, now);
            assert_eq!(matches!(group.deletion, Deletion::Due(_)), is_due, "{syncs:?}");
        }
    }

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
        group.synced.record(std::slice::from_ref(&position), &[(position.target.clone(), offset(50))].into());
        memory.groups.insert("g".to_owned(), group);
        let moved = memory.take("g", Side::Target, Instant::now());
        let authors = [70, 50].map(|next| moved.synced.author(&position.source, &offset(next)));
        assert_eq!(authors, [Author::Known, Author::Other]);
    }
}
