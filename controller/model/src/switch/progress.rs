//! How far a route has copied its topics and groups: the input of each step of a switch.

use std::time::Duration;

use common::config::RouteSettings;
use common::ids::{Partition, RouteName, TopicName};
use common::lag::Lag;
use common::reason::Reason;
use common::states::{GroupState, OffsetsState, RouteState};

use crate::table::{Phase, SwitchPlan};

#[derive(Clone, Debug)]
pub struct RouteProgress {
    pub name: RouteName,
    pub settings: RouteSettings,
    pub state: RouteState,
    /// Whether it is either route of a rolling switch.
    pub is_rolling: bool,
    pub source_seen_ms: Option<i64>,
    pub records_per_second: Option<u64>,
    pub lag_time: Option<Duration>,
    /// Also those that are switched or being removed.
    pub topics: Vec<TopicProgress>,
    /// `None` if no route syncs groups for these topics.
    pub groups: Option<SyncedGroups>,
}

#[derive(Clone, Debug)]
pub struct TopicProgress {
    pub name: TopicName,
    pub phase: Phase,
    pub is_rolling: bool,
    pub lag: Lag,
    /// Why it waits, or why some of its partitions are not copied.
    pub reason: Option<Reason>,
    pub is_source_recreated: bool,
    /// Whether other producers have written to its copy.
    pub has_foreign_records: bool,
    /// Whether its copy has lost records for good.
    pub has_lost_records: bool,
    /// `None` if that cannot be seen.
    pub is_transactional: Option<bool>,
    pub partitions: Vec<PartitionProgress>,
}

#[derive(Clone, Debug)]
pub struct PartitionProgress {
    pub partition: Partition,
    pub has_worker: bool,
    /// Whether there is a reason why it is not copied.
    pub is_stalled: bool,
    /// Whether it is not copied until the stranded records at its target are recovered or dismissed.
    pub waits_for_stranded: bool,
    /// The next source offset, as its worker has reported it, and as the table has it.
    pub next_offset: Option<i64>,
    pub noted_offset: Option<i64>,
    pub lag_records: u64,
    /// In a rolling topic, it changes with each copied record.
    pub sequence: Option<u64>,
    /// `None` unless the route keeps offsets identical.
    pub offsets: Option<OffsetsState>,
    pub offsets_to_fill: u64,
}

#[derive(Clone, Debug, Default)]
pub struct SyncedGroups {
    /// In a rolling switch, a group can appear once for each of the two routes.
    pub all: Vec<GroupProgress>,
    /// How long ago they were read, and why they are not read now.
    pub age: Option<Duration>,
    pub unread: Option<String>,
}

#[derive(Clone, Debug)]
pub struct GroupProgress {
    pub name: String,
    /// By all topics of the route, as of the last sync that has succeeded.
    pub state: GroupState,
    pub trouble: String,
    /// Why the syncs since then have failed.
    pub sync_failure: Option<String>,
    /// What to do if it is in use, ahead or held.
    pub remedy: String,
    /// How to leave it out, if it would miss records.
    pub remedy_if_abandoned: String,
    /// Whether its offsets cannot move, however long a switch waits.
    pub is_unsupported: bool,
    /// Whether the target is its home.
    pub has_moved: bool,
    /// Why it cannot have a home of its own.
    pub move_refusal: Option<String>,
    pub has_members_at_source: bool,
    pub has_members_at_target: bool,
    /// Whether it has progress of its own in both clusters.
    pub has_own_offsets: bool,
    /// Whether the table has translated offsets that a switch can give it, and whether the last sync has completed them.
    pub has_translations: bool,
    pub is_translated: bool,
    pub offsets: Vec<GroupOffset>,
    /// Its other topics: those whose offsets no route syncs, and those that other routes go on copying from its home.
    pub left_out: Vec<TopicName>,
    pub unswitched_topics: Vec<TopicName>,
}

/// A group in one partition.
#[derive(Clone, Debug)]
pub struct GroupOffset {
    pub topic: TopicName,
    pub target_topic: TopicName,
    pub partition: Partition,
    pub source_offset: i64,
    /// Where it should continue at the target, once that is known, and what it has committed there.
    pub target_offset: Option<i64>,
    pub stored_offset: Option<i64>,
    /// The unread records that the target lacks, and will not get.
    pub missing_records: u64,
    /// Why it can read records again at the target.
    pub repeats: Option<String>,
    /// Whether it stays before records that another producer has written to the target.
    pub is_held: bool,
    /// The source offset up to which it must read, so that it passes the stranded records that are settled.
    pub settled_until: Option<i64>,
    /// How many offsets it skips that the target had before the route began.
    pub preexisting_offsets: u64,
}

impl RouteProgress {
    /// The topics that this plan has still to switch.
    pub fn moving_topics(&self, plan: &SwitchPlan) -> impl Iterator<Item = &TopicProgress> {
        self.topics.iter().filter(move |topic| plan.moves(&topic.name, topic.phase, topic.is_rolling))
    }
}

impl TopicProgress {
    /// Whether workers have claimed all its partitions, and copy them.
    pub fn is_being_copied(&self) -> bool {
        let is_copied = |row: &PartitionProgress| row.has_worker && !row.is_stalled && row.next_offset.is_some();
        self.phase == Phase::Copying && !self.partitions.is_empty() && self.partitions.iter().all(is_copied)
    }
}

impl SwitchPlan {
    /// Whether it has still to switch a topic in this state.
    pub(super) fn moves(&self, topic: &TopicName, phase: Phase, is_rolling: bool) -> bool {
        phase.is_active() && self.covers(topic) && !(is_rolling && self.starts_rolling())
    }
}
