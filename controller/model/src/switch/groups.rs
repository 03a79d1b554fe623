//! The consumer groups of a switch: which it waits for, and which stay at the source.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use common::ids::{ClusterName, Partition, TopicName};
use common::plural::{counted, grouped, listed};
use common::states::GroupState;
use common::streams;

use super::observation::Observation;
use super::progress::{GroupOffset, GroupProgress, RouteProgress, SyncedGroups};
use crate::condition::Code;
use crate::table::{Phase, SwitchPlan};

#[derive(Clone, Debug)]
pub(super) struct Groups {
    pub all: Vec<Group>,
    /// How long ago they were read, and why they are not read now.
    pub age: Option<Duration>,
    pub unread: Option<String>,
    pub source: ClusterName,
    pub target: ClusterName,
    /// Whether it is the planned end or cancel of a rolling switch.
    pub ends_rolling: bool,
}

/// A group that reads topics of the switch.
#[derive(Clone, Debug)]
pub(super) struct Group {
    pub name: String,
    /// By all topics of the route.
    pub state: GroupState,
    pub trouble: String,
    /// Whether its offsets cannot move, however long the switch waits.
    pub is_unsupported: bool,
    /// In the topics of the switch.
    pub offsets: Vec<GroupOffset>,
    /// Its other topics: those that the route goes on copying, and those whose offsets no route syncs.
    pub staying: BTreeSet<TopicName>,
    pub left_out: Vec<TopicName>,
    /// The topics of any route with which it stays at the source.
    pub kept_by: BTreeSet<TopicName>,
    pub has_members: bool,
    pub has_members_at_target: bool,
    /// Whether it has progress of its own in both clusters.
    pub has_own_offsets: bool,
    /// Whether the switch replaces what others have committed at the target, unless it has members there.
    pub is_replaceable: bool,
    is_translated: bool,
    /// Whether it stays at the end of a rolling switch, because it would read records again.
    pub stays_inexact: bool,
    /// Whether it belongs to a Kafka Streams application whose internal topics are switched.
    pub moves_state: bool,
    /// How many records it would skip that applications have written to one-way topics at the target of a rolling switch.
    pub skipped_max: u64,
    pub role: Role,
    /// What the leader advises if it is in use, ahead or held.
    pub remedy: String,
    /// How to leave it out.
    pub remedy_if_abandoned: String,
}

/// What a switch means for a group.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Role {
    /// The target becomes its home.
    Moves,
    /// The same although it has members at the source, because it cannot have a home of its own.
    LeavesMembers,
    /// The source stays its home, because it has members or further topics there, or is inexact. It may have been stopped
    /// for the switch, so its offsets must reach the target nevertheless.
    Stays,
    /// It stays with members that do not stop: at the end of a rolling switch, or if only some of its topics are switched.
    KeepsRunning,
    /// The target is its home already.
    HasMoved,
}

impl Observation {
    pub(super) fn groups(&self) -> impl Iterator<Item = &Group> {
        self.groups.iter().flat_map(|groups| &groups.all)
    }

    /// Those that get their translations, although somebody else has committed at the target.
    pub fn replaced_groups(&self) -> BTreeSet<String> {
        self.arriving_groups().filter(|group| group.is_replaced()).map(|group| group.name.clone()).collect()
    }

    fn arriving_groups(&self) -> impl Iterator<Item = &Group> {
        self.groups().filter(|group| group.role.needs_offsets())
    }

    /// The groups whose offsets a planned switch waits for.
    pub(super) fn groups_left(&self) -> impl Iterator<Item = &Group> {
        let behind = self.arriving_groups().filter(|group| group.state == GroupState::Failing || group.is_behind());
        behind.filter(|group| !group.is_unsupported)
    }

    /// The groups whose home stays the source.
    pub fn staying_groups(&self) -> BTreeSet<String> {
        let staying = self.groups().filter(|group| matches!(group.role, Role::Stays | Role::KeepsRunning));
        staying.map(|group| group.name.clone()).collect()
    }

    /// The groups whose home becomes the target, with their offsets.
    pub fn moving_groups(&self) -> impl Iterator<Item = (&String, &[GroupOffset])> {
        self.groups().filter(|group| group.role == Role::Moves).map(|group| (&group.name, &group.offsets[..]))
    }

    /// Says what groups skip because the target had it before the route began.
    pub fn preexisting_records(&self) -> Option<String> {
        let mut partitions = BTreeMap::<(&TopicName, Partition), u64>::new();
        for offset in self.groups().flat_map(|group| &group.offsets).filter(|offset| offset.preexisting_offsets > 0) {
            let count = partitions.entry((&offset.target_topic, offset.partition)).or_default();
            *count = offset.preexisting_offsets.max(*count);
        }
        if partitions.is_empty() {
            return None;
        }
        Some(format!(
            "groups skip {} that the target had in {} before the route began, and those records are not copied back",
            counted(grouped(partitions.values().sum()), "offset"),
            listed(BTreeSet::from_iter(partitions.keys().map(|(topic, _)| *topic)))
        ))
    }

    /// Why the groups are not ready. `before` is the previous observation.
    pub(super) fn group_obstacle(&self, before: &Self) -> Option<String> {
        let behind = BTreeSet::from_iter(self.groups_left().map(Group::name_with_trouble));
        if !behind.is_empty() {
            return Some(format!("the offsets of these groups are not at the target yet: {}", listed(behind)));
        }
        let has_commits = self.committed_offsets().ne(before.committed_offsets());
        has_commits.then(|| "consumer groups still commit offsets".to_owned())
    }

    /// Those of all groups at the source, in a stable order.
    fn committed_offsets(&self) -> impl Iterator<Item = i64> {
        self.arriving_groups().flat_map(|group| &group.offsets).map(|offset| offset.source_offset)
    }
}

impl Groups {
    pub fn of(route: &RouteProgress, synced: &SyncedGroups, plan: &SwitchPlan) -> Self {
        // The other route of the pair syncs these.
        let elsewhere = route.topics.iter().filter(|topic| topic.phase == Phase::Switched || topic.is_rolling);
        let elsewhere = BTreeSet::from_iter(elsewhere.map(|topic| &topic.name));
        let ends_rolling = route.moving_topics(plan).any(|topic| topic.is_rolling);
        // During a rolling switch, applications are expected at the target, so commits there are no tests.
        let replaces_offsets = plan.is_failover() || !ends_rolling && !plan.accepts(Code::GroupsAhead);
        let staying = staying_topics(route, synced, plan);
        let one_way = route.moving_topics(plan).filter(|topic| !topic.is_rolling);
        let streams_applications = BTreeSet::from_iter(
            one_way.filter_map(|topic| streams::owner(topic.name.as_str(), |id| staying.contains_key(id))),
        );
        let mut all = Vec::with_capacity(synced.all.len());
        for row in &synced.all {
            let offsets = Vec::from_iter(row.offsets.iter().filter(|offset| plan.covers(&offset.topic)).cloned());
            if offsets.is_empty() && !row.offsets.is_empty() {
                continue;
            }
            let one_way = offsets.iter().filter(|offset| !elsewhere.contains(&offset.topic));
            // A failover goes by the last results.
            let failure = row.sync_failure.as_ref().filter(|_| !plan.is_failover());
            let mut group = Group {
                name: row.name.clone(),
                state: if failure.is_some() { GroupState::Failing } else { row.state },
                trouble: failure.unwrap_or(&row.trouble).clone(),
                is_unsupported: row.is_unsupported,
                staying: staying[row.name.as_str()].clone(),
                left_out: row.left_out.iter().filter(|topic| !elsewhere.contains(topic)).cloned().collect(),
                kept_by: BTreeSet::new(),
                has_members: row.has_members_at_source,
                has_members_at_target: row.has_members_at_target,
                has_own_offsets: row.has_own_offsets,
                // A group that `group move` refuses can move only by being started at the target.
                is_replaceable: replaces_offsets
                    && row.has_translations
                    && (plan.is_failover() || row.move_refusal.is_none()),
                is_translated: row.is_translated,
                stays_inexact: false,
                moves_state: streams_applications.contains(row.name.as_str()),
                skipped_max: if route.is_rolling { one_way.map(|offset| offset.preexisting_offsets).sum() } else { 0 },
                offsets,
                role: Role::Moves,
                remedy: row.remedy.clone(),
                remedy_if_abandoned: row.remedy_if_abandoned.clone(),
            };
            if row.has_moved {
                group.role = Role::HasMoved;
            } else if plan.is_planned() {
                group.choose_role(row, plan, ends_rolling);
            }
            all.push(group);
        }
        Self {
            all,
            age: synced.age,
            unread: synced.unread.clone(),
            source: route.settings.source.clone(),
            target: route.settings.target.clone(),
            ends_rolling: ends_rolling && !plan.is_failover(),
        }
    }
}

/// For each group: its topics that the route goes on copying after this switch.
fn staying_topics<'a>(
    route: &'a RouteProgress,
    synced: &'a SyncedGroups,
    plan: &SwitchPlan,
) -> BTreeMap<&'a str, BTreeSet<TopicName>> {
    let mut staying = BTreeMap::<&str, BTreeSet<TopicName>>::new();
    for group in &synced.all {
        let topics = group.offsets.iter().map(|offset| &offset.topic).filter(|topic| !plan.covers(topic));
        staying.entry(&group.name).or_default().extend(topics.cloned());
    }
    // A Streams application has no offsets in its changelogs, but stays with them too.
    for topic in route.topics.iter().filter(|topic| topic.phase != Phase::Switched && !plan.covers(&topic.name)) {
        if let Some(owner) = streams::owner(topic.name.as_str(), |id| staying.contains_key(id)) {
            staying.entry(owner).or_default().insert(topic.name.clone());
        }
    }
    staying
}

impl Role {
    pub fn needs_offsets(self) -> bool {
        !matches!(self, Self::KeepsRunning | Self::HasMoved)
    }
}

impl Group {
    /// For a planned switch away from its home. A group moves with the last of its topics.
    fn choose_role(&mut self, row: &GroupProgress, plan: &SwitchPlan, ends_rolling: bool) {
        let can_stay = row.move_refusal.is_none();
        let may_be_split = !self.has_members && plan.accepts(Code::SplitGroups);
        if can_stay && !self.moves_state && !may_be_split {
            self.kept_by = self.staying.iter().chain(&row.unswitched_topics).cloned().collect();
        }
        let is_idle = !self.has_members && !self.has_members_at_target;
        self.stays_inexact = ends_rolling
            && can_stay
            && is_idle
            && !self.moves_state
            && self.is_inexact()
            && !plan.accepts(Code::GroupsRepeat);
        self.role = if !self.has_members {
            if self.kept_by.is_empty() && !self.stays_inexact { Role::Moves } else { Role::Stays }
        } else if !can_stay {
            Role::LeavesMembers
        } else if ends_rolling || !self.kept_by.is_disjoint(&self.staying) {
            Role::KeepsRunning
        } else {
            Role::Stays
        };
    }

    pub fn is_inexact(&self) -> bool {
        self.offsets.iter().any(|offset| offset.repeats.is_some())
    }

    /// Whether it cannot stay with the topics that the route goes on copying.
    pub fn is_split(&self) -> bool {
        self.role.needs_offsets() && !self.staying.is_empty() && self.kept_by.is_empty()
    }

    fn name_with_trouble(&self) -> String {
        let Self { name, trouble, .. } = self;
        if self.state == GroupState::Copying && !trouble.is_empty() {
            format!("{name} ({trouble})")
        } else {
            name.clone()
        }
    }

    /// Whether some offsets are still to be translated. The state shows only the most severe finding.
    pub fn is_behind(&self) -> bool {
        self.has_own_state(GroupState::Copying)
            || self.is_replaced() && !self.is_translated
            || self.offsets.iter().any(|offset| offset.target_offset.is_none())
    }

    /// Whether the switch replaces offsets that somebody else has committed at the target.
    pub fn is_replaced(&self) -> bool {
        self.is_replaceable
            && !self.has_members_at_target
            && matches!(self.state, GroupState::InUse | GroupState::Ahead)
    }

    /// Whether it has this state, and not just because of the topics that stay.
    pub fn has_own_state(&self, state: GroupState) -> bool {
        let is_synced =
            |offset: &GroupOffset| offset.target_offset.is_some() && offset.stored_offset == offset.target_offset;
        self.state == state && (self.staying.is_empty() || !self.offsets.iter().all(is_synced))
    }
}
