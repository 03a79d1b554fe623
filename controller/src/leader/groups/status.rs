//! The state of the consumer groups of a route.

use std::collections::BTreeSet;
use std::sync::Arc;

use common::ids::{RouteName, TopicName, TopicPartition};
use kafka::client::admin::GroupType;
use kafka::error::Error;
use tokio::time::Instant;

/// The groups of a route.
#[derive(Clone, Debug, Default)]
pub struct SyncResult {
    /// The result of the last successful sync, and when that began.
    pub groups: Arc<[GroupStatus]>,
    pub started_at: Option<Instant>,
    /// Why that sync may have missed new groups.
    pub list_error: Option<Error>,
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
    /// The topics in which it has offsets, and which the route does not copy.
    pub uncopied_topics: BTreeSet<TopicName>,
}

#[derive(Clone, PartialEq, Eq, Debug)]
pub enum GroupState {
    /// Its offsets are at the target.
    Synced,
    /// The target lacks some of its unread records, or its offsets in a topic that is a copy from there.
    Incomplete,
    /// Some records before its offsets are not at the target yet, or their places there are not known yet.
    Copying,
    /// It has members at the target, or its offsets there were set back.
    InUse,
    /// It has greater offsets at the target.
    Ahead,
    Failing(Error),
}

/// An offset of a group on both sides.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Position {
    pub source: TopicPartition,
    pub target: TopicPartition,
    /// The next record at the source.
    pub next_at_source: i64,
    /// What the group has committed with it.
    pub metadata: String,
    /// The first available offset of the target.
    pub target_start: i64,
    /// The same record at the target, if it is known. In a shared partition, the first unread one of any route.
    pub next_at_target: Option<i64>,
    /// Whether that is known, and all records before it are copied.
    pub is_copied: bool,
    /// Whether it is this very record, and not an earlier one.
    pub is_exact: bool,
    /// The offset that the group has at the target.
    pub committed_at_target: Option<i64>,
    /// How many unread records the target lacks and will not get.
    pub missing: u64,
    /// Another route into the partition that has not found its first unread copy yet.
    pub waits_for: Option<RouteName>,
    pub repeats: Option<RereadReason>,
}

/// Why a group can get records at the target that it has processed.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
pub enum RereadReason {
    #[error("several routes write one topic, and the group must not skip the unread records of route {0}")]
    HeldBy(RouteName),
    #[error("the share group may have processed records after its start offset")]
    StartOffset,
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

    /// Of several states that apply, a group shows the most severe one.
    pub(super) fn worsen(&mut self, state: GroupState) {
        if state.severity() > self.state.severity() {
            self.state = state;
        }
    }

    pub(super) fn failure(&self) -> Option<&Error> {
        if let GroupState::Failing(error) = &self.state { Some(error) } else { None }
    }
}
