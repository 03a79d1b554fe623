//! The state of the consumer groups of a route.
//!
//! A *route* replicates topics from a source cluster to a target cluster. A *sync* translates the committed offsets of
//! its groups, and commits them at the target.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use common::ids::{RouteName, TopicName, TopicPartition};
use kafka::client::admin::GroupType;
use kafka::error::{Error, ErrorKind};
use tokio::time::Instant;

use crate::condition::Condition;

/// A group that is ahead of the route's own commit is current up to this age: three syncs, and time for that commit.
const CURRENT_AGE_MAX: Duration = Duration::from_secs(10);

/// The state of a route's groups after its latest sync.
#[derive(Clone, Debug, Default)]
pub struct SyncResult {
    /// The groups as of the last successful sync, which began at `started_at`.
    pub groups: Arc<[GroupStatus]>,
    pub started_at: Option<Instant>,
    /// When each group was last known to be no further at the source than it now is at the target.
    pub current_at: Arc<BTreeMap<String, Instant>>,
    /// The ListGroups error of that sync. If it is set, new groups may be missing.
    pub list_error: Option<Error>,
    /// About the groups that stay before records of a deleted topic. The source may no longer have them.
    pub unmoved: Option<Condition>,
    /// Why the syncs since then have failed.
    pub failure: Option<Error>,
}

/// A consumer group of the source.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct GroupStatus {
    pub name: String,
    pub group_type: GroupType,
    pub state: GroupState,
    pub positions: Vec<Position>,
    /// The topics in which the group has committed offsets, but which the route does not copy.
    pub uncopied_topics: BTreeSet<TopicName>,
    /// Whether one of those was copied from the target, where the group then lacks its offsets.
    pub lacks_offsets: bool,
}

#[derive(Clone, PartialEq, Eq, Debug)]
pub enum GroupState {
    /// The translated offsets are committed at the target.
    Synced,
    /// The target lacks records that the group has not read. Or the group reads a topic that was copied from the
    /// target, and its offsets in that topic are not translated back.
    Incomplete,
    /// Some records before the group's offsets are not copied yet, or the translation has not finished.
    Copying,
    /// The group has members at the target, or someone else has reset its offsets there.
    InUse,
    /// The group's offsets at the target are greater than the translated ones.
    Ahead,
    Failing(Error),
}

/// The committed offset of a group in one partition, and its translation.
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
    /// How many unread records the target lacks and will not get.
    pub missing: u64,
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
}

impl SyncResult {
    /// How much of the group's work a failover would repeat. `None` if that is unknown, or the group has moved.
    pub fn age(&self, group: &GroupStatus, now: Instant) -> Option<Duration> {
        self.current_at.get(&group.name).map(|current_at| now.saturating_duration_since(*current_at))
    }

    /// The greatest age of the groups that the route moves. `None` if a group or an age is unknown.
    pub fn age_max(&self, now: Instant) -> Option<Duration> {
        if self.started_at.is_none() || self.list_error.is_some() {
            return None;
        }
        let mut groups = self.groups.iter().filter(|group| group.follows_source());
        groups.try_fold(Duration::ZERO, |max, group| Some(max.max(self.age(group, now)?)))
    }

    /// Whether the target kept up with the group at the last successful sync.
    pub fn is_current(&self, group: &GroupStatus) -> bool {
        let age = self.started_at.and_then(|started_at| self.age(group, started_at));
        match group.state {
            GroupState::Synced => true,
            GroupState::Copying => {
                group.missing() == 0 && !group.lacks_offsets && age.is_some_and(|age| age <= CURRENT_AGE_MAX)
            }
            _ => false,
        }
    }
}

impl GroupState {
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
    /// How many unread records the target lacks and will not get.
    pub fn missing(&self) -> u64 {
        self.positions.iter().map(|position| position.missing).sum()
    }

    /// False if the group is used at the target, or has no offsets that the route can move.
    pub(super) fn follows_source(&self) -> bool {
        match &self.state {
            GroupState::InUse | GroupState::Ahead => false,
            GroupState::Failing(error) => error.kind != ErrorKind::Unsupported,
            GroupState::Synced | GroupState::Incomplete | GroupState::Copying => !self.positions.is_empty(),
        }
    }

    /// Of several states that apply, a group shows the most severe one.
    pub(super) fn escalate_state(&mut self, state: GroupState) {
        if state.severity() > self.state.severity() {
            self.state = state;
        }
    }

    pub(super) fn failure(&self) -> Option<&Error> {
        if let GroupState::Failing(error) = &self.state { Some(error) } else { None }
    }
}
