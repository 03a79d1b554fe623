//! Decides which offsets of a group are committed at the target. It does no I/O.
//!
//! A `Position` is the committed offset of a group in one source partition, with its translation to a target offset.

use std::collections::BTreeMap;

use common::bug::{self, Bug};
use common::ids::TopicPartition;
use common::offsets::NextOffset;
use kafka::client::admin::GroupOffsets;
use kafka::client::offsets::GroupOffset;
use kafka::error::{Error, ErrorKind};

use super::status::{GroupState, Position};

/// With the offset appended, the metadata of a commit that skips purged records and has no other metadata. No later
/// leader can translate that offset again, so only this tells it from the progress of a consumer at the target.
const PURGE_NOTE: &str = "replisome: purged before ";

pub(super) type Offsets = BTreeMap<TopicPartition, GroupOffset>;

/// What the target has returned for the positions of a group.
#[derive(Default)]
pub(super) struct TargetOffsets {
    pub known: Offsets,
    /// The partitions in which a share group may have any offset, with their high watermarks.
    pub unknown: BTreeMap<TopicPartition, NextOffset>,
}

/// A group's offsets at the target, and the rules for replacing them.
pub(super) struct TargetState<'a> {
    /// The committed offsets that the target has now.
    pub current: &'a TargetOffsets,
    /// The offsets that this controller has committed last. A difference from `current` shows a commit by someone else.
    pub last_committed: &'a Offsets,
    /// Whether offsets may go back, and replace what others have committed.
    pub may_rewind: bool,
    /// Whether unchanged offsets are committed again, so that they do not expire.
    pub recommits_unchanged: bool,
}

pub(super) struct CommitPlan {
    pub offsets: GroupOffsets,
    /// The state of the group if the commit succeeds.
    pub state: GroupState,
    /// Whether `offsets` includes the unchanged offsets.
    pub recommits_unchanged: bool,
}

/// Decides for each partition of a group whether its translated offset replaces the one at the target.
pub(super) fn plan(positions: &[Position], target: &TargetState<'_>) -> CommitPlan {
    let mut commits = Vec::new();
    let mut is_ahead = false;
    let mut is_in_use = false;
    let mut unknown = None;
    for position in positions {
        let Some(next_offset) = position.next_at_target else { continue };
        let next_offset = NextOffset(next_offset + i64::from(bug::is(Bug::GroupAhead)));
        // A source also returns no offset while its share coordinator is unavailable.
        let may_rewind = target.may_rewind && !position.is_assumed;
        if !may_rewind && target.current.unknown.get(&position.target).is_some_and(|end| next_offset < *end) {
            unknown = Some(&position.target);
            continue;
        }
        let current = target.current.known.get(&position.target);
        let last_committed = target.last_committed.get(&position.target);
        // The metadata describes all records before the exact offset. If Kafka Streams got it with an earlier offset,
        // it would drop records as late.
        let metadata = match current {
            _ if position.is_exact => without_note(&position.metadata),
            Some(current) => without_note(&current.metadata),
            None => "",
        };
        let mut new_offset = GroupOffset { next_offset, leader_epoch: None, metadata: metadata.to_owned() };
        if metadata.is_empty() && position.purged_from.is_some() {
            new_offset.metadata = purge_note(next_offset);
        }
        let Some(current) = current else {
            commits.push((position.target.clone(), new_offset));
            continue;
        };
        let is_up_to_date = current.next_offset == next_offset && without_note(&current.metadata) == metadata;
        if is_up_to_date {
            if target.recommits_unchanged {
                commits.push((position.target.clone(), new_offset));
            }
            continue;
        }
        let was_reset = last_committed.is_some_and(|last| current.next_offset < last.next_offset);
        let was_metadata_replaced = current.next_offset == next_offset && last_committed == Some(&new_offset);
        // A group that has moved must not lose records because the source's retention passes its old offset there.
        let reads_purged =
            position.purged_from.is_some_and(|from| (from + 1..next_offset.0).contains(&current.next_offset.0))
                && last_committed.is_none_or(|last| last.next_offset != current.next_offset)
                && current.metadata != purge_note(current.next_offset);
        if !may_rewind && current.next_offset > next_offset {
            is_ahead = true;
        } else if !may_rewind && (was_reset || was_metadata_replaced || reads_purged) {
            is_in_use = true;
        } else {
            commits.push((position.target.clone(), new_offset));
        }
    }
    let state = if let Some(partition) = unknown {
        GroupState::Failing(unknown_offset_error(partition))
    } else if is_ahead {
        GroupState::Ahead
    } else if is_in_use {
        GroupState::InUse
    } else {
        GroupState::Synced
    };
    CommitPlan { offsets: commits, state, recommits_unchanged: target.recommits_unchanged }
}

/// Whether a translated offset is beyond this controller's last commit, so that another commit is likely.
pub(super) fn has_advanced(positions: &[Position], last_committed: &Offsets) -> bool {
    positions.iter().any(|position| {
        last_committed.get(&position.target).is_some_and(|last| position.next_at_target > Some(last.next_offset.0))
    })
}

fn unknown_offset_error(partition: &TopicPartition) -> Error {
    let text = format!(
        "the target returns no start offset in {partition}, as it also does while a share coordinator is unavailable, \
         so a new one could set the group back; if this lasts, grant ClusterAction at the target, or give the group \
         a start offset there with kafka-share-groups"
    );
    Error::new(ErrorKind::ClusterDenied, text)
}

fn purge_note(offset: NextOffset) -> String {
    format!("{PURGE_NOTE}{}", offset.0)
}

fn without_note(metadata: &str) -> &str {
    if metadata.starts_with(PURGE_NOTE) { "" } else { metadata }
}

#[cfg(test)]
mod tests {
    use common::ids::{Partition, TopicName};

    use super::*;

    type Commit = Option<(i64, &'static str)>;

    /// A target partition that ends at 60, and in which the group's offset is unknown.
    fn unknown_partition() -> TopicPartition {
        TopicPartition::new(TopicName::new("t").unwrap(), Partition(1))
    }

    fn translated_position(partition: &TopicPartition) -> Position {
        Position {
            source: partition.clone(),
            target: partition.clone(),
            next_at_source: 70,
            is_assumed: false,
            metadata: "new".to_owned(),
            next_at_target: Some(50),
            is_copied: true,
            is_exact: true,
            translated_until: Some(70),
            committed_at_target: None,
            missing: 0,
            target_start: 0,
            purged_from: None,
            waits_for: None,
            reread_reason: None,
        }
    }

    /// The plan for a group whose translated offset is 50, with the metadata `new`.
    fn planned(
        is_exact: bool,
        current: Commit,
        last_committed: Commit,
        may_rewind: bool,
    ) -> (Option<(i64, String)>, GroupState) {
        planned_with(|position| position.is_exact = is_exact, current, last_committed, may_rewind)
    }

    fn planned_with(
        change: impl Fn(&mut Position),
        current: Commit,
        last_committed: Commit,
        may_rewind: bool,
    ) -> (Option<(i64, String)>, GroupState) {
        let partition = TopicPartition::new(TopicName::new("t").unwrap(), Partition(0));
        let offsets = |commit: Commit| {
            let offset = |(next, metadata): (i64, &str)| GroupOffset {
                next_offset: NextOffset(next),
                leader_epoch: None,
                metadata: metadata.to_owned(),
            };
            Offsets::from_iter(commit.map(|commit| (partition.clone(), offset(commit))))
        };
        let mut position = translated_position(&partition);
        change(&mut position);
        let target = TargetState {
            current: &TargetOffsets {
                known: offsets(current),
                unknown: [(unknown_partition(), NextOffset(60))].into(),
            },
            last_committed: &offsets(last_committed),
            may_rewind,
            recommits_unchanged: false,
        };
        let CommitPlan { offsets: mut commits, state, .. } = plan(&[position], &target);
        (commits.pop().map(|(_, offset)| (offset.next_offset.0, offset.metadata)), state)
    }

    #[test]
    fn an_idle_group_has_not_advanced_even_for_a_new_leader() {
        let partition = TopicPartition::new(TopicName::new("t").unwrap(), Partition(0));
        let positions = [translated_position(&partition)];
        assert!(!has_advanced(&positions, &Offsets::new()));
        for (last, expected) in [(49, true), (50, false)] {
            let offset = GroupOffset { next_offset: NextOffset(last), leader_epoch: None, metadata: String::new() };
            assert_eq!(has_advanced(&positions, &Offsets::from([(partition.clone(), offset)])), expected);
        }
    }

    #[test]
    fn metadata_arrives_with_the_offset_that_it_belongs_to() {
        for (is_exact, current, expected) in [
            (true, None, Some("new")),
            (true, Some((40, "old")), Some("new")),
            (true, Some((50, "old")), Some("new")),
            (true, Some((50, "new")), None),
            (false, None, Some("")),
            (false, Some((40, "old")), Some("old")),
            (false, Some((50, "old")), None),
        ] {
            let expected = (expected.map(|metadata| (50, metadata.to_owned())), GroupState::Synced);
            assert_eq!(planned(is_exact, current, current, false), expected, "{is_exact} {current:?}");
        }
    }

    #[test]
    fn a_new_leader_moves_a_group_past_a_second_purge_unless_it_has_read_at_the_target() {
        let purge = |position: &mut Position| {
            position.purged_from = Some(10);
            position.metadata.clear();
        };
        let plan = |current| planned_with(purge, Some(current), None, false);
        let moved = (Some((50, "replisome: purged before 50".to_owned())), GroupState::Synced);
        assert_eq!(plan((10, "")), moved);
        assert_eq!(plan((30, "replisome: purged before 30")), moved);
        assert_eq!(plan((31, "replisome: purged before 30")), (None, GroupState::InUse));
        assert_eq!(plan((30, "")), (None, GroupState::InUse));
        assert_eq!(plan((50, "replisome: purged before 50")), (None, GroupState::Synced));
        assert_eq!(plan((50, "")), (None, GroupState::Synced), "share groups have no metadata");
    }

    #[test]
    fn an_unknown_offset_is_replaced_only_by_the_end_or_on_request() {
        for (next, may_rewind, is_committed) in [(50, false, false), (60, false, true), (50, true, true)] {
            let change = |position: &mut Position| {
                position.target = unknown_partition();
                position.next_at_target = Some(next);
            };
            let (commit, state) = planned_with(change, None, None, may_rewind);
            assert_eq!(commit.is_some(), is_committed, "{next} {may_rewind}");
            assert_eq!(matches!(state, GroupState::Failing(_)), !is_committed, "{state:?}");
        }
    }

    #[test]
    fn commits_of_others_are_replaced_only_on_request() {
        for (current, state) in
            [((60, ""), GroupState::Ahead), ((30, "new"), GroupState::InUse), ((50, "newer"), GroupState::InUse)]
        {
            let plan = |may_rewind| planned(true, Some(current), Some((50, "new")), may_rewind);
            assert_eq!(plan(false), (None, state), "{current:?}");
            assert_eq!(plan(true), (Some((50, "new".to_owned())), GroupState::Synced), "{current:?}");
        }
    }
}
