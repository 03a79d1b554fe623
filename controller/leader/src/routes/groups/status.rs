//! The state of the consumer groups of a route.
//!
//! - The unread records of an `incomplete` group are estimated if more than 64 MiB would have to be read.
//! - While its share coordinator is unavailable, a share group that had an offset is `failing`, and `ahead` after an
//!   election or ten minutes. Not even `--rewind-groups on` sets it back.
//! - With identical offsets, an earlier route from another source can have committed an idle group's offset behind a
//!   transaction marker that the group has not passed at home. The group then counts as diverged until it reads again.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use common::by_side::BySide;
use common::ids::{RouteName, TopicName, TopicPartition};
use common::reason::Side;
use kafka_core::client::admin::{GroupMember, GroupType};
use kafka_core::error::{Error, ErrorKind};
use logs::translation::group_offset::SkipReason;
use model::condition::Condition;
use model::table::Translations;
use tokio::time::Instant;

/// A group that is ahead of the route's own commit is current up to this age: three syncs, and time for that commit.
const CURRENT_AGE_MAX: Duration = Duration::from_secs(10);

/// The state of a route's groups after its latest sync.
#[derive(Clone, Debug, Default)]
pub struct SyncResult {
    /// The groups as of the last successful sync, which began at `started_at`.
    pub groups: Arc<[GroupStatus]>,
    /// The groups that have offsets only at their standby. Both lists are ordered by name.
    pub unlisted: Arc<[GroupStatus]>,
    pub started_at: Option<Instant>,
    /// When each group was last known to be no further at home than it now is at its standby.
    pub current_at: Arc<BTreeMap<String, Instant>>,
    /// The last translations that this leader has made for each group. They outlast the source.
    pub translations: Arc<BTreeMap<String, Translations>>,
    /// The ListGroups error of that sync. If it is set, new groups may be missing.
    pub list_error: Option<Error>,
    /// Whether the leader had inspected none of the route's topics yet, so that the sync could find no group.
    pub awaits_topics: bool,
    /// About the groups that stay before records of a deleted topic. The source may no longer have them.
    pub unmoved: Option<Condition>,
    /// Why a route cannot keep groups that nobody has named, with those of them that are known. No list has them.
    pub refused: Option<(Error, Vec<String>)>,
    /// Why the syncs since then have failed.
    pub failure: Option<Error>,
}

/// A group that a route selects.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct GroupStatus {
    pub name: String,
    pub group_type: GroupType,
    pub home: Side,
    pub has_members: BySide<bool>,
    pub state: GroupState,
    pub positions: Vec<Position>,
    /// Its offsets in those partitions of the standby in which it has none at home.
    pub standby_only: BTreeMap<TopicPartition, i64>,
    /// Whether those were deleted at home on purpose, so that the standby is about to lose them too.
    pub follows_deletion: bool,
    /// Whether the standby has commits of someone else, which the route leaves alone.
    pub has_other_commits: bool,
    /// Whether the route changes none of its offsets because of such commits.
    pub is_left_alone: bool,
    /// If it has started at the standby at offsets that the route had committed: how many offsets are before these.
    pub skipped_at_standby: u64,
    /// The source topics in which its offsets are not kept, because several routes write them and nobody has named it.
    pub unkept_topics: BTreeSet<TopicName>,
    /// For a move to the present home: how many records it repeats at most with the offsets of the standby, once those
    /// are translated.
    pub repeated_from_standby: Option<u64>,
    /// Whether it is used at the standby, and may have committed at home since that began.
    pub has_conflict: bool,
    /// The starts of the syncs that saw that beginning, and the last commit at home.
    pub diverged_at: Option<std::time::Instant>,
    pub home_committed_at: Option<std::time::Instant>,
    /// The topics in which the group has committed offsets at home, but which the route does not sync.
    pub uncopied_topics: BTreeSet<TopicName>,
    /// Those of them that are so new that a route may not have found them yet.
    pub new_topics: BTreeSet<TopicName>,
    pub uncopied_at_standby: BTreeSet<TopicName>,
    /// Whether an independent route has copied an uncopied topic from the target, and does not sync its offsets back.
    pub lacks_offsets: bool,
    /// The partitions of the target that a moved group reads, and that the source lacks.
    pub beyond_copy: BTreeSet<TopicPartition>,
    /// Whether one of those is in a rolling topic, so that its records will be copied.
    pub awaits_partitions: bool,
    /// Only the sync for a move looks for all kinds of signs.
    pub running: BySide<Option<Running>>,
    /// Whether it has never had a member at home, and how long ago the leader saw a commit without one.
    pub is_simple: bool,
    pub last_commit_age: Option<Duration>,
    /// The error of a request that changes or confirms the group, if repeating it does not help.
    pub rejection: Option<Error>,
}

/// A sign that a group has not stopped at a cluster.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Running {
    /// Empty unless they were described.
    Members(Vec<GroupMember>),
    /// Its members were removed just now.
    MayRejoin,
    /// A consumer without membership has committed, or a new leader cannot rule that out.
    RecentCommit,
    /// Such a consumer commits rarely. It counts as stopped so long after its last commit.
    RegularCommits {
        interval: Duration,
        wait: Duration,
    },
    /// It has committed during the sync.
    NewCommit,
    /// An unfinished transaction has sent offsets.
    Transaction,
    Unknown(Error),
}

/// How the offset of a partition at the standby relates to the one at home.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Standing {
    /// It is absent, or has no progress that the home lacks.
    Follows,
    /// The same, although it is greater than the translation. Its author is not known, so a move sets it back.
    Presumed { lead: u64 },
    /// Someone else has read further there.
    Ahead,
    /// Someone else has committed an offset that is not further.
    SetBack,
    /// A translation has not finished.
    Unknown,
}

#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub enum GroupState {
    /// The translated offsets are committed at the standby.
    #[default]
    Synced,
    /// The target lacks records that the group has not read. Or the group reads a topic that was copied from the
    /// target, and its offsets in that topic are not translated back.
    Incomplete,
    /// Some records before the group's offsets are not copied yet, or the translation has not finished.
    Copying,
    /// The group has members at the standby, or someone else has reset its offsets there.
    InUse,
    /// The group's offsets at the standby are greater than the translated ones.
    Ahead,
    Failing(Error),
}

/// The committed offset of a group in one partition, and its translation. Source and target are those of the
/// translation: the group's home and its standby.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Position {
    pub source: TopicPartition,
    pub target: TopicPartition,
    /// The group's committed offset at the source.
    pub next_at_source: i64,
    /// Whether that offset is only assumed, because the source returns none for a share group.
    pub is_assumed: bool,
    /// The metadata of that commit.
    pub metadata: String,
    /// The log start offset of the target partition.
    pub target_start: i64,
    /// The translated offset, once it is known. If several routes write the partition, this is the offset of the first
    /// unread record of any of them.
    pub next_at_target: Option<i64>,
    /// In such a partition, the translation by this route alone.
    pub own_limit: Option<i64>,
    /// Set if `next_at_target` skips copies of unread records that the source has deleted: the offset of the first one.
    pub purged_from: Option<i64>,
    /// Whether the translation is known, and all records before `next_at_source` are copied.
    pub is_copied: bool,
    /// Whether the translation is exact. Otherwise it is an earlier offset.
    pub is_exact: bool,
    /// The source offset whose exact translation is known: `next_at_source`, or the end of the copy if that is lower.
    pub translated_until: Option<i64>,
    /// The group's committed offset at the target.
    pub committed_at_target: Option<i64>,
    pub standing: Standing,
    /// How many unread records the target lacks and will not get.
    pub missing: u64,
    /// At most so many records after `next_at_target` are read already.
    pub repeated_max: u64,
    /// Whether that is because another producer has written an unread record at `next_at_target`.
    pub is_held: bool,
    /// Whether an unread copy has reached the home after a failover. Earlier translations can be past its original.
    pub has_unread_late_copy: bool,
    /// Set if recovered or dismissed records follow `next_at_target`: the source offset from which they no longer would.
    pub settled_until: Option<i64>,
    /// How many offsets before `next_at_target` the target unexpectedly had before the route began.
    pub preexisting_offsets: u64,
    pub skip_reason: Option<SkipReason>,
    /// Whether other routes write the target partition.
    pub is_shared: bool,
    /// Another route that writes the partition, and has not located the group's first unread record yet. No offset is
    /// committed until it has.
    pub waits_for: Option<RouteName>,
    pub reread_reason: Option<RereadReason>,
}

/// Why a group can get records at the target that it would not get at the source.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
pub enum RereadReason {
    #[error("several routes write one topic, and the group must not skip the unread records of route {0}")]
    HeldBy(RouteName),
    #[error("the share group may have processed records after its start offset")]
    StartOffset,
    #[error("its offset at the target is before records that the source has purged")]
    Purged,
    #[error("it must not skip the records that another producer has written between the copies")]
    OtherProducer,
    #[error("both clusters were written to around its offset, and have those records in different orders")]
    TwoWriters,
}

impl SyncResult {
    /// Whether the last successful sync could find all groups. Otherwise a count of 0 means nothing.
    pub fn is_complete(&self) -> bool {
        self.started_at.is_some() && self.list_error.is_none() && !self.awaits_topics
    }

    /// Also finds an unlisted group.
    pub fn group(&self, name: &str) -> Option<&GroupStatus> {
        [&self.groups, &self.unlisted]
            .into_iter()
            .find_map(|groups| groups.get(groups.binary_search_by(|group| group.name.as_str().cmp(name)).ok()?))
    }

    /// How much of the group's work the loss of its home would repeat. `None` if that is unknown, or it has diverged.
    pub fn age(&self, group: &GroupStatus, now: Instant) -> Option<Duration> {
        self.current_at.get(&group.name).map(|current_at| now.saturating_duration_since(*current_at))
    }

    /// The greatest age of the groups with this home. `None` if a group or an age is unknown.
    pub fn age_max(&self, home: Side, now: Instant) -> Option<Duration> {
        if !self.is_complete() {
            return None;
        }
        let mut groups = self.groups.iter().filter(|group| group.home == home && group.follows_home());
        groups.try_fold(Duration::ZERO, |max, group| Some(max.max(self.age(group, now)?)))
    }

    /// Whether the standby kept up with the group at the last successful sync.
    pub fn is_current(&self, group: &GroupStatus) -> bool {
        let age = self.started_at.and_then(|started_at| self.age(group, started_at));
        match group.state {
            GroupState::Synced => !group.is_held(),
            GroupState::Incomplete | GroupState::Failing(_) => false,
            _ => group.missing() == 0 && !group.lacks_offsets && age.is_some_and(|age| age <= CURRENT_AGE_MAX),
        }
    }
}

impl Running {
    /// Whether it only follows from earlier commits.
    pub(crate) fn is_presumed(&self) -> bool {
        matches!(self, Self::RecentCommit | Self::RegularCommits { .. })
    }
}

impl GroupState {
    /// Of several states that apply, a group shows the most severe one.
    pub(crate) fn escalate(&mut self, state: Self) {
        if state.severity() > self.severity() {
            *self = state;
        }
    }

    fn severity(&self) -> u8 {
        match self {
            Self::Synced => 0,
            Self::Incomplete => 1,
            Self::Copying => 2,
            Self::InUse => 3,
            Self::Ahead => 4,
            Self::Failing(_) => 5,
        }
    }
}

impl GroupStatus {
    /// A consumer group without offsets.
    pub fn new(name: &str, home: Side) -> Self {
        Self {
            name: name.to_owned(),
            group_type: GroupType::Consumer,
            home,
            has_members: BySide::default(),
            state: GroupState::Synced,
            positions: Vec::new(),
            standby_only: BTreeMap::new(),
            follows_deletion: false,
            has_other_commits: false,
            is_left_alone: false,
            skipped_at_standby: 0,
            unkept_topics: BTreeSet::new(),
            repeated_from_standby: None,
            has_conflict: false,
            diverged_at: None,
            home_committed_at: None,
            uncopied_topics: BTreeSet::new(),
            new_topics: BTreeSet::new(),
            uncopied_at_standby: BTreeSet::new(),
            lacks_offsets: false,
            beyond_copy: BTreeSet::new(),
            awaits_partitions: false,
            running: BySide::default(),
            is_simple: false,
            last_commit_age: None,
            rejection: None,
        }
    }

    /// The topics of the route in which it has offsets, by their names at this cluster.
    pub fn topics_at(&self, side: Side) -> BTreeSet<&TopicName> {
        let mut topics = BTreeSet::from_iter(self.positions.iter().map(|position| &position.at(self.home, side).topic));
        if side != self.home {
            topics.extend(self.standby_only.keys().map(|partition| &partition.topic));
        }
        topics
    }

    /// Whether the standby has offsets that the home lacks, and that may still be needed.
    pub(crate) fn has_extra_offsets(&self) -> bool {
        !self.standby_only.is_empty() && !self.follows_deletion
    }

    /// Whether the standby has the translations, and no other offset.
    pub fn has_translated_offsets(&self) -> bool {
        let is_committed =
            |one: &Position| one.next_at_target.is_some() && one.next_at_target == one.committed_at_target;
        self.failure().is_none() && self.standby_only.is_empty() && self.positions.iter().all(is_committed)
    }

    /// As far as they were described.
    pub fn members_at(&self, side: Side) -> &[GroupMember] {
        if let Some(Running::Members(members)) = &self.running[side] { members } else { &[] }
    }

    pub(crate) fn record_rejection(&mut self, error: &Error) {
        if !error.is_retryable() && error.kind != ErrorKind::GroupHasMembers {
            self.rejection = Some(error.clone());
        }
    }

    pub fn has_members_at(&self, side: Side) -> bool {
        self.has_members[side]
    }

    /// Whether its standby does not follow its home.
    pub fn has_diverged(&self) -> bool {
        matches!(self.state, GroupState::InUse | GroupState::Ahead)
    }

    /// Whether the table keeps its translations. In a shared topic, another route can rightly advance the group.
    pub(crate) fn has_translations(&self) -> bool {
        self.home == Side::Source && self.group_type == GroupType::Consumer && !self.is_shared()
    }

    /// Whether it has diverged, and a switch would give it those translations.
    pub fn is_replaced_at_switch(&self) -> bool {
        self.has_diverged() && self.has_translations() && !self.has_members_at(Side::Target)
    }

    /// Whether all its commits at home are translated, and nothing runs at its standby. A more severe state hides `Copying`.
    pub fn is_translated(&self) -> bool {
        self.positions.iter().all(|position| position.is_copied)
            && self.running[self.home] != Some(Running::Transaction)
            && self.running[self.home.other()].is_none()
    }

    pub fn is_held(&self) -> bool {
        self.positions.iter().any(|position| position.is_held)
    }

    pub fn is_shared(&self) -> bool {
        self.positions.iter().any(|position| position.is_shared)
    }

    /// Whether it has offsets at home that concern the route, or may have some.
    pub(crate) fn is_listed(&self) -> bool {
        !self.positions.is_empty() || self.lacks_offsets || self.awaits_partitions || self.failure().is_some()
    }

    /// How many unread records the target lacks and will not get.
    pub fn missing(&self) -> u64 {
        self.positions.iter().map(|position| position.missing).sum()
    }

    /// False if the group is used at its standby, or has no offsets that the route can move.
    pub(crate) fn follows_home(&self) -> bool {
        match &self.state {
            GroupState::InUse | GroupState::Ahead => self.is_replaced_at_switch(),
            GroupState::Failing(error) => error.kind != ErrorKind::Unsupported,
            GroupState::Synced | GroupState::Incomplete | GroupState::Copying => !self.positions.is_empty(),
        }
    }

    pub(crate) fn failure(&self) -> Option<&Error> {
        if let GroupState::Failing(error) = &self.state { Some(error) } else { None }
    }
}

impl Position {
    pub(crate) fn new(source: TopicPartition, target: TopicPartition, next_at_source: i64) -> Self {
        Self {
            source,
            target,
            next_at_source,
            is_assumed: false,
            metadata: String::new(),
            target_start: 0,
            next_at_target: None,
            own_limit: None,
            purged_from: None,
            is_copied: false,
            is_exact: false,
            translated_until: None,
            committed_at_target: None,
            standing: Standing::Unknown,
            missing: 0,
            repeated_max: 0,
            is_held: false,
            has_unread_late_copy: false,
            settled_until: None,
            preexisting_offsets: 0,
            skip_reason: None,
            is_shared: false,
            waits_for: None,
            reread_reason: None,
        }
    }

    /// The partition at one cluster of the route, for a group with this home.
    pub fn at(&self, home: Side, side: Side) -> &TopicPartition {
        if side == home { &self.source } else { &self.target }
    }

    /// An exact translation that is committed.
    #[cfg(test)]
    pub fn translated(offset: i64, translated: i64) -> Self {
        let partition =
            |topic: &str| TopicPartition::new(topic.parse().expect("a valid name"), common::ids::Partition(0));
        Self {
            next_at_target: Some(translated),
            is_copied: true,
            is_exact: true,
            translated_until: Some(offset),
            committed_at_target: Some(translated),
            standing: Standing::Follows,
            ..Self::new(partition("t"), partition("copy"), offset)
        }
    }
}
