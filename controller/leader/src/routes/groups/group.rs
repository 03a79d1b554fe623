//! What one sync knows about a group: the responses of both clusters, and its memory. Pure.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Instant;

use common::by_side::BySide;
use common::ids::{TopicName, TopicPartition};
use common::offsets::NextOffset;
use common::reason::Side;
use kafka_core::client::admin::{GroupOffsets, GroupType, ListedGroup};
use kafka_core::error::Error;

use super::group_types::CommittedOffsets;
use super::memory::{GroupMemory, Offsets};
use super::status::{GroupState, GroupStatus, Position, RereadReason, Running};
use super::view::GroupsView;

pub(crate) struct Group {
    pub status: GroupStatus,
    pub memory: GroupMemory,
    /// Whether this route commits its offsets. If not, it only computes limits for another route that does.
    pub is_synced_by_route: bool,
    /// Whether the table must have it among the `unnamed` groups that the route follows.
    pub is_followed: bool,
    /// `None` unless both clusters have returned its offsets.
    pub standby: Option<StandbyOffsets>,
    pub leads: BTreeMap<TopicPartition, Lead>,
}

/// What the standby has returned for a group.
#[derive(Default)]
pub(crate) struct StandbyOffsets {
    /// In the partitions of its positions.
    pub known: Offsets,
    /// In partitions in which it has no offset at home.
    pub extra: Offsets,
    /// The partitions in which a share group may have any offset, with their high watermarks.
    pub unknown: BTreeMap<TopicPartition, NextOffset>,
    /// The topics that the route does not sync.
    pub other_topics: BTreeSet<TopicName>,
}

/// Whether the offset at the standby, translated back, is beyond the one at home.
///
/// With two writers, a translation there and back can end before where it began. So the last commit at a former home can
/// be greater than the translation, although the group has read all records before it.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Lead {
    No,
    Yes,
    Untranslatable,
    /// The group has read on there between its last sync and a failover. That is no conflict.
    BeforeFailover,
}

impl Group {
    pub fn new(name: &str, group_type: &GroupType, home: Side, mut memory: GroupMemory) -> Self {
        memory.group_type = group_type.clone();
        let status = GroupStatus {
            group_type: group_type.clone(),
            has_members: memory.has_members,
            ..GroupStatus::new(name, home)
        };
        Self { status, memory, is_synced_by_route: true, is_followed: false, standby: None, leads: BTreeMap::new() }
    }

    pub fn standby_side(&self) -> Side {
        self.status.home.other()
    }

    /// Takes the ListGroups response of one cluster.
    pub fn set_members(&mut self, side: Side, listed: Option<&ListedGroup>) {
        let has_members =
            listed.is_some_and(|listed| listed.has_members && listed.group_type == self.status.group_type);
        self.memory.has_members[side] = has_members;
        self.status.has_members[side] = has_members;
        if side == self.standby_side() {
            self.memory.has_run_at_standby |= has_members;
            self.memory.was_empty_at_standby |= !has_members && listed.is_some();
        }
    }

    pub fn watch_consumers(&mut self, listed: BySide<Option<&ListedGroup>>, now: Instant) {
        let Self { status, memory, standby, .. } = self;
        let home = status.home;
        let at_home = status.positions.iter().map(|position| position.next_at_source);
        memory.activity[home].update(at_home, status.has_members_at(home), now);
        if let Some(standby) = standby {
            let offsets = standby.known.values().chain(standby.extra.values()).map(|offset| offset.next_offset.0);
            memory.activity[home.other()].update(offsets, status.has_members_at(home.other()), now);
        }
        let is_simple = BySide::from_fn(|side| listed[side].is_some_and(|listed| listed.is_simple));
        for side in Side::BOTH {
            let members = status.has_members_at(side).then(|| Running::Members(Vec::new()));
            status.running[side] = members.or_else(|| memory.activity[side].running(is_simple[side], now));
        }
        status.new_topics = memory.watch_uncopied(&status.uncopied_topics, now);
        status.is_simple = is_simple[home];
        status.last_commit_age = memory.activity[home].last_commit_age(now);
    }

    /// `is_named` tells whether another route into the same topics names the group.
    pub fn set_home_offsets(&mut self, view: &GroupsView, committed: &CommittedOffsets, is_named: bool) {
        let Self { status, memory, .. } = self;
        let home = status.home;
        for (partition, offset) in committed.offsets.iter() {
            // A target topic can have more partitions than its source.
            if home == Side::Target && view.is_beyond_copy(partition) {
                let is_rolling = view.is_rolling_topic(home, &partition.topic);
                status.awaits_partitions |= is_rolling;
                if is_rolling || offset.next_offset.0 > 0 {
                    status.beyond_copy.insert(partition.clone());
                }
                continue;
            }
            let Some(target) = view.counterpart(home, partition) else {
                // A consumer with a wildcard also reads the topics of a drill.
                if common::ids::drill_in(partition.topic.as_str()).is_none() {
                    status.uncopied_topics.insert(partition.topic.clone());
                }
                continue;
            };
            if home == Side::Source && !is_named && view.needs_names(&target.topic) {
                status.unkept_topics.insert(partition.topic.clone());
                continue;
            }
            status.positions.push(Position {
                reread_reason: committed.inexact.contains(partition).then_some(RereadReason::StartOffset),
                is_assumed: committed.assumed.contains(partition),
                is_shared: home == Side::Source && view.is_shared(&target),
                metadata: offset.metadata.clone(),
                ..Position::new(partition.clone(), target, offset.next_offset.0)
            });
        }
        status.positions.sort_by(|one, other| one.source.cmp(&other.source));
        status.positions.shrink_to_fit();
        // A group that nobody has named belongs to a route only by its topics.
        let is_of_route = !view.has_unnamed_groups || !status.positions.is_empty();
        status.lacks_offsets =
            is_of_route && home == Side::Source && view.lacks_offsets(&status.name, &status.uncopied_topics);
        if status.lacks_offsets {
            status.state = GroupState::Incomplete;
        }
        // Another route syncs a switched topic, until it is switched back.
        memory.synced.at_home.retain(|partition, _| view.has_topic(home, &partition.topic));
        memory.synced.at_standby.retain(|partition, _| view.has_topic(home.other(), &partition.topic));
    }

    pub fn set_standby_offsets(&mut self, view: &GroupsView, response: Result<StandbyOffsets, Error>) {
        let mut offsets = match response {
            Ok(offsets) => offsets,
            Err(error) => {
                self.standby = None;
                self.status.state.escalate(GroupState::Failing(error));
                return;
            }
        };
        self.status.uncopied_at_standby = std::mem::take(&mut offsets.other_topics);
        for position in &mut self.status.positions {
            let committed = offsets.known.get(&position.target).map(|offset| offset.next_offset.0);
            if position.committed_at_target != committed {
                self.leads.remove(&position.target);
            }
            position.committed_at_target = committed;
        }
        self.status.standby_only =
            offsets.extra.iter().map(|(partition, offset)| (partition.clone(), offset.next_offset.0)).collect();
        self.memory.on_standby_offsets(&offsets.known);
        if self.status.home == Side::Source {
            self.detect_consumer_commits(view, &offsets.known);
        }
        self.standby = Some(offsets);
    }

    /// With two writers, the group's last commit at a former home is among the copies, too.
    fn detect_consumer_commits(&mut self, view: &GroupsView, at_target: &Offsets) {
        for Position { source, target, .. } in self.status.positions.iter().filter(|position| !position.is_shared) {
            let topic = view.flows.topic(source);
            let has_rolled = topic.is_two_way || !topic.own.copied_back.is_empty();
            if !has_rolled
                && let Some(current) = at_target.get(target)
                && let Some(&first_copy) = topic.own.first_copies_since_switch.get(&source.partition)
            {
                self.memory.synced.detect_consumer_commit(target, current, first_copy.get());
            }
        }
    }

    /// Sorts all offsets that the group has at its standby.
    pub fn select_standby_offsets(&self, view: &GroupsView, all: &GroupOffsets) -> StandbyOffsets {
        let side = self.standby_side();
        let targets = BTreeSet::from_iter(self.status.positions.iter().map(|position| &position.target));
        let is_unkept = |partition| {
            view.counterpart(side, partition).is_some_and(|source| self.status.unkept_topics.contains(&source.topic))
        };
        let mut offsets = StandbyOffsets::default();
        for (partition, offset) in all {
            if targets.contains(partition) {
                offsets.known.insert(partition.clone(), offset.clone());
            } else if !view.has_topic(side, &partition.topic) {
                offsets.other_topics.insert(partition.topic.clone());
            } else if self.status.group_type == GroupType::Consumer
                && (view.is_plain(side, partition) || is_unkept(partition))
            {
                offsets.extra.insert(partition.clone(), offset.clone());
            }
        }
        offsets
    }
}
