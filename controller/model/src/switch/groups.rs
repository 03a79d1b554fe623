//! The consumer groups of a switch: which it waits for, which stay at the source, and what each would lose.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use common::command;
use common::plural::{counted, counted_with, grouped, listed};
use common::states::GroupState;
use proto::v1::{self, GroupOffset};

use super::observation::{Listing, Observation, covers};
use crate::condition::{Code, Condition, Effect};
use crate::table::SwitchPlan;

#[derive(Clone, Debug)]
pub(super) struct Groups {
    pub all: Vec<Group>,
    /// How long ago they were read, and why they are not read now.
    pub age: Option<Duration>,
    pub unread: Option<String>,
    /// The name of the route's target.
    target: String,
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
    pub offsets: Vec<v1::GroupOffset>,
    /// Its other topics: those that the route goes on copying, and those that it does not copy.
    pub staying: BTreeSet<String>,
    pub left_out: Vec<String>,
    role: Role,
    /// What the leader advises if it is in use, ahead or held.
    remedy: String,
}

/// What a switch means for a group.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Role {
    /// The target becomes its home.
    Moves,
    /// The same although it has members at the source, because it cannot have a home of its own.
    LeavesMembers,
    /// It has members at the source, which stays its home. They may be sessions of killed consumers, so its offsets must
    /// reach the target nevertheless.
    Stays,
    /// It stays at the end of a rolling switch, for which no consumer stops.
    KeepsRunning,
    /// The target is its home already.
    HasMoved,
}

impl Observation {
    pub(super) fn groups(&self) -> impl Iterator<Item = &Group> {
        self.groups.iter().flat_map(|groups| &groups.all)
    }

    fn arriving_groups(&self) -> impl Iterator<Item = &Group> {
        self.groups().filter(|group| group.role.needs_offsets())
    }

    /// The groups whose offsets a planned switch waits for.
    pub(super) fn groups_left(&self) -> impl Iterator<Item = &Group> {
        let behind = self.arriving_groups().filter(|group| group.state == GroupState::Failing || group.is_behind());
        behind.filter(|group| !group.is_unsupported)
    }

    /// The groups whose home stays the source, because they have members there.
    pub fn staying_groups(&self) -> BTreeSet<String> {
        let staying = self.groups().filter(|group| matches!(group.role, Role::Stays | Role::KeepsRunning));
        staying.map(|group| group.name.clone()).collect()
    }

    /// Says what groups skip because the target had it before the route began.
    pub fn preexisting_records(&self) -> Option<String> {
        let mut partitions = BTreeMap::<(&str, u32), u64>::new();
        for offset in self.groups().flat_map(|group| &group.offsets).filter(|offset| offset.preexisting_offsets > 0) {
            let count = partitions.entry((offset.target_topic.as_str(), offset.partition)).or_default();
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
        let behind: Vec<&String> = self.groups_left().map(|group| &group.name).collect();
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
    pub fn of(listing: &Listing, plan: &SwitchPlan) -> Self {
        // The other route of the pair syncs the offsets in these.
        let elsewhere = listing.topics.iter().filter(|topic| topic.switched || topic.rolling);
        let elsewhere = BTreeSet::from_iter(elsewhere.map(|topic| &topic.topic));
        let ends_rolling = listing.moving_topics(plan).any(|topic| topic.rolling);
        let target = listing.route.target.clone();
        let mut all = Vec::new();
        for group in &listing.groups.groups {
            let (offsets, mut staying): (Vec<_>, Vec<_>) =
                group.offsets.iter().cloned().partition(|offset| covers(plan, &offset.topic));
            if offsets.is_empty() && !staying.is_empty() {
                continue;
            }
            let role = if !group.home.is_empty() && group.home == target {
                Role::HasMoved
            } else if !group.has_members_at_source || plan.now || plan.rolling {
                Role::Moves
            } else if !group.move_refusal.is_empty() {
                Role::LeavesMembers
            } else if ends_rolling {
                Role::KeepsRunning
            } else {
                Role::Stays
            };
            if !role.needs_offsets() {
                // Its home has all its topics, whichever way they are copied.
                staying.clear();
            }
            all.push(Group {
                name: group.name.clone(),
                state: GroupState::parse(&group.state).unwrap_or(GroupState::Failing),
                trouble: group.trouble.clone(),
                is_unsupported: group.is_unsupported,
                offsets,
                staying: staying.into_iter().map(|offset| offset.topic).collect(),
                left_out: group.left_out.iter().filter(|topic| !elsewhere.contains(topic)).cloned().collect(),
                role,
                remedy: group.remedy.clone(),
            });
        }
        let unread = listing.groups.unread.get(&listing.route.name).cloned();
        Self { all, age: listing.groups.age_ms.map(Duration::from_millis), unread, target }
    }
}

impl Role {
    fn needs_offsets(self) -> bool {
        !matches!(self, Self::KeepsRunning | Self::HasMoved)
    }
}

impl Group {
    /// Whether some offsets are still to be translated. The state shows only the most severe finding.
    pub fn is_behind(&self) -> bool {
        self.has_own_state(GroupState::Copying) || self.offsets.iter().any(|offset| offset.target_offset.is_none())
    }

    /// Whether it has this state, and not just because of the topics that stay.
    pub fn has_own_state(&self, state: GroupState) -> bool {
        let is_synced =
            |offset: &v1::GroupOffset| offset.target_offset.is_some() && offset.stored_offset == offset.target_offset;
        self.state == state && (self.staying.is_empty() || !self.offsets.iter().all(is_synced))
    }
}

pub(super) fn split(observed: &Observation) -> Vec<Condition> {
    let check = |group: &Group| {
        let detail = format!("also reads topics that stay: {}", listed(&group.staying));
        Condition::failed(Code::SplitGroups, detail, "add them to --topic").about([&group.name])
    };
    observed.groups().filter(|group| !group.staying.is_empty()).map(check).collect()
}

/// One line for the groups with the same finding, the most severe ones first.
pub(super) fn conditions(observed: &Observation, lacks_source: bool, unread_bound: &str) -> Vec<Condition> {
    let Some(groups) = &observed.groups else {
        let detail = "the route has no --groups, so consumers do not continue at the target where they stopped";
        return vec![Condition::failed(Code::GroupsLeftBehind, detail, "")];
    };
    // The check of the source has the details of its outage or denial.
    let outage = lacks_source.then_some("the source cannot be checked");
    let mut found: BTreeMap<(Effect, String), Condition> = BTreeMap::new();
    for group in &groups.all {
        let mut conditions = Vec::from_iter(of_role(group, &observed.route, &groups.target));
        if group.role.needs_offsets() {
            conditions.extend(findings(group, outage, unread_bound));
        }
        if conditions.is_empty() {
            conditions.push(Condition::ok(Code::GroupsBehind, "synced"));
        }
        for condition in conditions {
            let key = (condition.code.rule().effect(condition.state), condition.detail.clone());
            found.entry(key).or_insert(condition).scope.names.push(group.name.clone());
        }
    }
    // The last sync can have succeeded just before the outage, and groups can have committed since.
    let unread = outage.or(groups.unread.as_deref()).map(|why| Condition::unknown(Code::GroupSyncFailed, why));
    let mut conditions: Vec<Condition> = unread.into_iter().chain(found.into_values()).collect();
    if conditions.is_empty() {
        let detail = "no group matches --groups and reads a topic of the route";
        conditions.push(Condition::failed(Code::GroupsLeftBehind, detail, ""));
    }
    conditions
}

fn of_role(group: &Group, route: &str, target: &str) -> Option<Condition> {
    Some(match group.role {
        Role::Moves => return None,
        Role::LeavesMembers => Condition::failed(
            Code::GroupsRepeat,
            "has members at the source; what they read after the switch is read again at the target",
            "stop them first",
        ),
        Role::Stays | Role::KeepsRunning => {
            let command = command!("replisome group move {} --route {} --to {}", group.name, route, target);
            let remedy = format!("stop them, and before they start at the target: {command}");
            Condition::failed(Code::GroupsStayed, "has members at the source, which stays its home", remedy)
        }
        Role::HasMoved if matches!(group.state, GroupState::InUse | GroupState::Ahead) => Condition::failed(
            Code::GroupsInUse,
            "moved to the target, but in use or ahead at the source",
            &group.remedy,
        ),
        Role::HasMoved => Condition::ok(Code::GroupsBehind, "at home at the target"),
    })
}

fn findings(group: &Group, outage: Option<&str>, unread_bound: &str) -> Vec<Condition> {
    if group.is_unsupported {
        let detail = format!("the offsets cannot move, so unread records can be skipped: {}", group.trouble);
        return vec![Condition::failed(Code::UnreadRecords, detail, "")];
    }
    let mut conditions = Vec::new();
    let is_in_use = group.state == GroupState::InUse;
    let lead = |offset: &GroupOffset| {
        u64::try_from(offset.stored_offset? - offset.target_offset?).ok().filter(|lead| *lead > 0)
    };
    let ahead: u64 = group.offsets.iter().filter_map(lead).sum();
    if is_in_use {
        conditions.push(Condition::failed(
            Code::GroupsInUse,
            "in use at the target, so the offsets there are left alone",
            &group.remedy,
        ));
    } else if ahead > 0 && group.state != GroupState::Copying || group.has_own_state(GroupState::Ahead) {
        let detail = format!("ahead at the target, and can skip {}", counted(grouped(ahead), "record"));
        conditions.push(Condition::failed(Code::GroupsAhead, detail, &group.remedy));
    }
    // A group that has moved has read further than the source knows.
    let unmoved = group.offsets.iter().filter(|offset| !is_in_use || lead(offset).is_none());
    let missing: u64 = unmoved.map(|offset| offset.missing_records).sum();
    if missing > 0 {
        let unread = counted_with(grouped(missing), "unread record", ["is", "are"]);
        let detail = format!("{unread_bound}{unread} not at the target");
        conditions.push(Condition::failed(Code::UnreadRecords, detail, ""));
    }
    if group.state == GroupState::Failing {
        conditions.push(Condition::failed(
            Code::GroupSyncFailed,
            format!("failing: {}", outage.unwrap_or(&group.trouble)),
            "",
        ));
    } else if group.is_behind() {
        conditions.push(Condition::failed(Code::GroupsBehind, "behind: the offsets are not at the target yet", ""));
    }
    let can_repeat = |offset: &&GroupOffset| {
        !offset.repeats.is_empty() && (!is_in_use || offset.stored_offset < offset.target_offset)
    };
    if !is_in_use && group.offsets.iter().any(|offset| offset.is_held) {
        let detail = "stays before records that another producer has written to the target, so it reads those, and the \
                      later copies again";
        conditions.push(Condition::failed(Code::GroupsHeld, detail, ""));
    } else if let Some(offset) = group.offsets.iter().find(can_repeat) {
        conditions.push(Condition::failed(
            Code::GroupsRepeat,
            format!("can read records again: {}", offset.repeats),
            "",
        ));
    }
    if !group.left_out.is_empty() {
        let detail = format!("offsets in topics that the route does not copy stay behind: {}", listed(&group.left_out));
        conditions.push(Condition::failed(Code::GroupsLeftBehind, detail, ""));
    }
    conditions.extend(settled(group));
    conditions
}

fn settled(group: &Group) -> Option<Condition> {
    let until = |offset: &GroupOffset| {
        Some(format!("offset {} of {}/{}", offset.settled_until?, offset.topic, offset.partition))
    };
    let offsets = Vec::from_iter(group.offsets.iter().filter_map(until));
    if offsets.is_empty() {
        return None;
    }
    let detail = format!(
        "would read stranded records that were recovered or dismissed, unless it first reads up to {} at the source",
        listed(offsets)
    );
    Some(Condition::failed(Code::RepeatedRecords, detail, ""))
}

#[cfg(test)]
mod tests {
    use common::lag::Lag;

    use super::super::readiness_test::{group, listing, plan};
    use super::*;

    fn observed(group: v1::Group, is_rolling: bool, now: bool) -> Observation {
        let mut listing = listing(Lag::ZERO, vec![group]);
        listing.route.target = "east".into();
        listing.topics[0].rolling = is_rolling;
        Observation::of(&listing, &plan(now, &[]))
    }

    fn running() -> v1::Group {
        v1::Group { home: "west".into(), has_members_at_source: true, ..group("g", "copying", 50, 0) }
    }

    #[test]
    fn a_group_with_members_stays_and_delays_only_an_ordinary_switch() {
        for (is_rolling, waited_for) in [(false, 1), (true, 0)] {
            let observed = observed(running(), is_rolling, false);
            assert_eq!(observed.staying_groups().len(), 1);
            assert_eq!(observed.groups_left().count(), waited_for);
            let found = conditions(&observed, false, "");
            assert!(found.iter().any(|one| one.remedy.contains("group move g --route r --to east")), "{found:?}");
        }
    }

    #[test]
    fn no_group_stays_at_a_failover_or_if_it_could_not_move_later() {
        assert!(observed(running(), false, true).staying_groups().is_empty());
        let observed = observed(v1::Group { move_refusal: "a share group".into(), ..running() }, false, false);
        assert!(observed.staying_groups().is_empty());
        assert!(conditions(&observed, false, "").iter().all(|one| !one.remedy.contains("group move")));
    }

    #[test]
    fn a_moved_group_is_neither_waited_for_nor_a_finding() {
        let mut moved = v1::Group { home: "east".into(), ..group("g", "copying", 50, 0) };
        let before = observed(moved.clone(), false, false);
        moved.offsets[0].source_offset += 1;
        assert_eq!(observed(moved, false, false).group_obstacle(&before), None);
        assert_eq!(
            conditions(&before, false, ""),
            [Condition::ok(Code::GroupsBehind, "at home at the target").about(["g"])]
        );
    }

    #[test]
    fn offsets_from_before_the_route_count_once_for_all_groups() {
        let mut skipping = group("g", "synced", 50, 0);
        assert_eq!(observed(skipping.clone(), false, false).preexisting_records(), None);
        skipping.offsets[0].target_topic = "west.a".into();
        skipping.offsets[0].preexisting_offsets = 7;
        let listing = listing(Lag::ZERO, vec![skipping; 2]);
        let text = Observation::of(&listing, &plan(false, &[])).preexisting_records().unwrap();
        assert!(text.starts_with("groups skip 7 offsets that the target had in west.a "), "{text}");
    }

    #[test]
    fn a_failback_says_how_far_a_group_must_read() {
        let mut slow = group("g", "synced", 50, 0);
        slow.offsets[0].settled_until = Some(110);
        let found = conditions(&observed(slow, false, false), false, "").remove(0);
        assert_eq!(found.code, Code::RepeatedRecords);
        assert!(found.detail.contains("offset 110 of a/0"), "{found:?}");
    }
}
