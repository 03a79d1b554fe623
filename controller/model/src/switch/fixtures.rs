//! The inputs of a switch, for tests.

use std::time::Duration;

use common::config::{NameFilter, RouteSettings};
use common::ids::Partition;
use common::lag::Lag;
use common::states::{GroupState, RouteState};

use super::progress::{GroupOffset, GroupProgress, PartitionProgress, RouteProgress, SyncedGroups, TopicProgress};
use crate::table::{Phase, Risk, SwitchKind, SwitchPlan};
use crate::topology::fixtures::name;

pub fn plan(is_failover: bool, accepted: &[Risk]) -> SwitchPlan {
    SwitchPlan {
        kind: if is_failover { SwitchKind::Failover } else { SwitchKind::Planned },
        accepted: accepted.iter().copied().collect(),
        ..SwitchPlan::whole(name("r-back"))
    }
}

/// The running route `r` from `west` to `east`, with one partition of topic `a`.
pub fn route(lag: Lag, groups: Vec<GroupProgress>) -> RouteProgress {
    let mut settings = RouteSettings::new(name("west"), name("east"), "r".to_owned());
    settings.groups = Some(NameFilter { include: vec![".*".to_owned()], exclude: Vec::new() });
    let partition = PartitionProgress {
        partition: Partition(0),
        has_worker: true,
        is_stalled: false,
        waits_for_stranded: false,
        next_offset: Some(50),
        noted_offset: None,
        lag_records: 0,
        sequence: None,
        offsets: None,
        offsets_to_fill: 0,
    };
    RouteProgress {
        name: name("r"),
        settings,
        state: RouteState::Running,
        is_rolling: false,
        source_seen_ms: None,
        records_per_second: None,
        lag_time: None,
        topics: vec![TopicProgress { lag, partitions: vec![partition], ..topic("a") }],
        groups: Some(SyncedGroups { all: groups, age: Some(Duration::from_millis(100)), unread: None }),
    }
}

pub fn topic(topic: &str) -> TopicProgress {
    TopicProgress {
        name: name(topic),
        phase: Phase::Copying,
        is_rolling: false,
        lag: Lag::ZERO,
        reason: None,
        is_source_recreated: false,
        has_foreign_records: false,
        has_lost_records: false,
        is_transactional: None,
        partitions: Vec::new(),
    }
}

/// A group that belongs at offset 50 of topic `a`.
pub fn group(name: &str, state: GroupState, stored: i64, missing_records: u64) -> GroupProgress {
    let offset =
        GroupOffset { target_offset: Some(50), stored_offset: Some(stored), missing_records, ..untranslated("a") };
    GroupProgress {
        name: name.to_owned(),
        state,
        trouble: String::new(),
        sync_failure: None,
        remedy: String::new(),
        remedy_if_abandoned: String::new(),
        is_unsupported: false,
        is_translated: true,
        has_moved: false,
        move_refusal: None,
        has_members_at_source: false,
        has_members_at_target: false,
        has_own_offsets: false,
        has_translations: false,
        offsets: vec![offset],
        left_out: Vec::new(),
        unswitched_topics: Vec::new(),
    }
}

pub fn untranslated(topic: &str) -> GroupOffset {
    GroupOffset {
        topic: name(topic),
        target_topic: name(topic),
        partition: Partition(0),
        source_offset: 0,
        target_offset: None,
        stored_offset: None,
        missing_records: 0,
        repeats: None,
        is_held: false,
        settled_until: None,
        preexisting_offsets: 0,
    }
}

impl RouteProgress {
    pub(super) fn synced(&mut self) -> &mut SyncedGroups {
        self.groups.as_mut().unwrap()
    }

    pub(super) fn partition(&mut self) -> &mut PartitionProgress {
        &mut self.topics[0].partitions[0]
    }
}
