//! What a planned switch, the end of a rolling one or its cancel means for groups as a whole. Sends no request.
//!
//! The switch itself waits for the offsets in its own topics. For the rest, it makes the decision of `group move`.
//!
//! Only the end or the cancel of a rolling switch waits for the rare commits of consumers that are no members. In other
//! switches, the applications would stand still meanwhile.

use std::collections::BTreeSet;

use common::command;
use common::ids::RouteName;
use common::plural::listed;
use common::reason::Side;
use model::condition::{Code, Condition};
use model::table::{Command, State, SwitchPlan};

use super::{standby_only, unkept};
use crate::routes::groups::homes::{Homes, Syncs};
use crate::routes::groups::moves::{Decision, MoveOptions, WholeGroup};
use crate::routes::groups::status::Running;
use crate::{Checker, LeaderHandle};

/// What a switch decides for the groups that move: by `check`, and by the list of the route's groups.
pub const CHECKED_CODES: &[Code] = &[
    Code::GroupSyncFailed,
    Code::GroupsAhead,
    Code::UnreadRecords,
    Code::GroupsInUse,
    Code::GroupsOnlyAtStandby,
    Code::GroupsHeld,
    Code::GroupsStayed,
    Code::GroupsUnselected,
];

/// What the list of the route's groups does not show.
pub async fn check(checker: &Checker, route: &RouteName, plan: &SwitchPlan) -> Vec<Condition> {
    let (route, plan) = (route.clone(), plan.clone());
    let evaluate = move |handle: &LeaderHandle| {
        let syncs = handle.groups();
        let mut conditions = for_switch(&handle.state(), &syncs, &route, &plan);
        conditions.retain(|condition| condition.covers_any(&plan.topics));
        conditions
    };
    checker.read_table(evaluate).await
}

fn for_switch(state: &State, syncs: &Syncs, route: &RouteName, plan: &SwitchPlan) -> Vec<Condition> {
    let Some(homes) = Homes::of(state, syncs, route) else { return Vec::new() };
    let mut conditions = Vec::from_iter(syncs.get(route).and_then(|sync| standby_only(&homes, sync, Side::Source)));
    if !plan.starts_rolling() && homes.route.settings.has_unnamed_groups() {
        conditions.extend(syncs.get(route).into_iter().flat_map(|sync| unkept(&homes, sync)));
    }
    if !plan.is_planned() {
        return conditions;
    }
    // A cancel concerns the groups of the forward route.
    let syncing = [route].into_iter().chain(state.rolling_partner(route)).filter_map(|name| syncs.get(name));
    let groups = syncing.flat_map(|sync| sync.groups.iter().chain(sync.unlisted.iter()));
    for name in BTreeSet::from_iter(groups.map(|group| &group.name)) {
        let whole = homes.whole(name);
        let source = homes.cluster(Side::Source);
        let topics = whole.parts.iter().flat_map(|part| part.group.topics_at(part.side_of(source)));
        let topics = Vec::from_iter(topics.filter(|topic| plan.covers(topic)));
        if !topics.is_empty() {
            conditions.extend(unsynced_progress(&homes, name, &whole));
        }
        if topics.iter().any(|topic| state.rolling_role(route, topic).is_some()) {
            conditions.extend(slow_committer(&homes, name, &whole));
        }
    }
    conditions
}

/// For a group that has run at the source, although a route has it at home at the target. That may have been a test, so the
/// switch leaves the choice to the operator.
fn unsynced_progress(homes: &Homes<'_>, name: &str, whole: &WholeGroup<'_>) -> Option<Condition> {
    let source = homes.cluster(Side::Source);
    let target = homes.cluster(Side::Target);
    let request = after_stop(homes);
    let mut behind = whole.parts.iter().filter(|part| part.is_taken_along(&request)).map(|part| part.group);
    behind.find(|group| group.has_other_commits && !group.has_members_at(group.home))?;
    let command = command!("replisome group move {} --route {} --to {}", name, homes.name, target);
    let take_along = command.clone().with("--offsets-from", whole.conflicting_part(&request).map(|_| source));
    let detail =
        format!("has progress at cluster {source} that cluster {target} lacks, and would repeat those records");
    let remedy = format!("to take it along: {take_along}; to discard it: {}", command.with("--offsets-from", [target]));
    Some(Condition::failed(Code::RepeatedRecords, detail, remedy).on_route(homes.name).about([name]))
}

/// Rolling topics keep growing, so a consumer that still runs keeps committing.
fn slow_committer(homes: &Homes<'_>, name: &str, whole: &WholeGroup<'_>) -> Option<Condition> {
    let source = homes.cluster(Side::Source);
    let mut leaving = whole.parts.iter().filter(|part| part.home == source).map(|part| part.group);
    leaving.find(|group| matches!(group.running[group.home], Some(Running::RegularCommits { .. })))?;
    let detail = format!("commits regularly at cluster {source} without being a member, and may still run");
    let target = homes.cluster(Side::Target);
    let command = command!("replisome group move {} --route {} --to {} --assume-stopped", name, homes.name, target);
    let remedy = format!("stop it, and then wait until a commit is overdue, or move it: {command}");
    Some(Condition::failed(Code::GroupsBehind, detail, remedy).on_route(homes.name).about([name]))
}

/// What follows for the groups of a switch in the topics that were switched earlier.
#[derive(Default)]
pub struct EarlierWaves {
    /// They move the groups in other routes. The switch itself does that in its reverse route.
    pub commands: Vec<Command>,
    /// About the groups whose offsets in those topics are not exact, or not at the target yet.
    pub note: Option<String>,
}

impl EarlierWaves {
    pub fn of<'g>(homes: &Homes<'_>, plan: &SwitchPlan, groups: impl IntoIterator<Item = &'g String>) -> Self {
        let request = after_stop(homes);
        let mut moves = Vec::new();
        let mut unready = Vec::new();
        for name in groups {
            let mut rest = homes.whole(name);
            rest.parts
                .retain(|part| *part.home != request.to && part.group.home == Side::Target && part.rolling.is_none());
            match rest.decide(&request) {
                Decision::Unchanged => {}
                Decision::Ready(arrival) if arrival.repeated_max == 0 => {
                    let routes = rest.parts.iter().map(|part| part.route).filter(|route| **route != plan.reverse_route);
                    moves.push((name, routes.cloned().collect()));
                }
                _ => unready.push(name),
            }
        }
        let note = unready.first().map(|first| {
            format!(
                "these groups may repeat records of topics that were switched earlier: {}; before you start each: {}",
                listed(&unready),
                command!("replisome group move {} --route {} --to {}", first, homes.name, request.to)
            )
        });
        Self { commands: Command::move_groups(moves, &request.to), note }
    }
}

/// The switch has its own wait for commits to end.
fn after_stop(homes: &Homes<'_>) -> MoveOptions {
    MoveOptions { assumes_stopped: true, ..MoveOptions::towards(homes.cluster(Side::Target).clone()) }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use model::topology::fixtures::{Table, name};

    use super::*;
    use crate::routes::groups::{GroupStatus, Position, SyncResult};

    fn found(route: &str, reverse_route: &str, group: GroupStatus) -> Vec<Condition> {
        let syncs = Syncs::from([(name("ab"), SyncResult { unlisted: [group].into(), ..SyncResult::default() })]);
        let plan = SwitchPlan::whole(name(reverse_route));
        for_switch(Table::rolling().state(), &syncs, &name(route), &plan)
    }

    #[test]
    fn a_cancel_stops_for_a_group_that_has_offsets_only_at_the_target() {
        let mut group = GroupStatus { has_other_commits: true, ..GroupStatus::new("g", Side::Source) };
        group.standby_only.insert(Position::translated(70, 50).target, 50);
        let [condition] = <[Condition; 1]>::try_from(found("ba", "ab", group)).unwrap();
        assert!(condition.code == Code::RepeatedRecords && condition.is_on_route(&name("ba")));
        assert!(condition.remedy.contains("group move g --route ba --to a`"), "{condition:?}");
    }

    #[test]
    fn the_end_waits_for_a_slow_committer_at_the_source() {
        let mut group = GroupStatus::new("g", Side::Source);
        group.positions.push(Position::translated(70, 50));
        assert_eq!(found("ab", "ba", group.clone()), []);
        group.running.source = Some(Running::RegularCommits { interval: Duration::MAX, wait: Duration::MAX });
        assert_eq!(found("ab", "ba", group)[0].code, Code::GroupsBehind);
    }
}
