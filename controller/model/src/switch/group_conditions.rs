//! What each consumer group would lose or repeat in a switch.

use std::collections::{BTreeMap, BTreeSet};
use std::slice::from_ref;

use common::command;
use common::ids::{ClusterName, RouteName};
use common::plural::{counted, counted_with, grouped, listed};
use common::shell::Command;
use common::states::GroupState;

use super::groups::{Group, Groups, Role};
use super::observation::Observation;
use super::progress::GroupOffset;
use crate::condition::{Code, Condition, Effect, remedy_by_example};
use crate::table::SwitchPlan;

/// The groups that read topics of the switch and topics that stay.
pub(super) fn split(observed: &Observation) -> Vec<Condition> {
    let Some(Groups { all, target, .. }) = observed.groups.as_deref() else { return Vec::new() };
    let check = |group: &Group| {
        let detail = format!("also reads topics that stay: {}", listed(&group.staying));
        let remedy = if group.moves_state {
            let command = group_move(from_ref(&group.name), &observed.route, target).and("--with-topics");
            format!("move this Streams application with its internal topics: {command}")
        } else {
            "add them to --topic".to_owned()
        };
        Condition::failed(Code::SplitGroups, detail, remedy).about([&group.name])
    };
    all.iter().filter(|group| group.is_split()).map(check).collect()
}

fn group_move(names: &[String], route: &RouteName, target: &ClusterName) -> Command {
    command!("replisome group move").with_operands(names).with("--route", [route]).with("--to", [target])
}

/// The remedy for groups that stay for the same reason as `first`.
fn remedy_if_stayed(first: &Group, names: &[String], route: &RouteName, target: &ClusterName) -> String {
    let command = group_move(names, route, target);
    if first.stays_inexact {
        return format!("let them read on there, stop them, and before they start at the target: {command}");
    }
    if first.kept_by.is_empty() {
        return format!("stop them, and before they start at the target: {command}");
    }
    format!("to start {} at cluster {target} earlier: {command}", if names.len() == 1 { "it" } else { "them" })
}

/// One line for the groups with the same finding, the most severe ones first.
pub(super) fn all(observed: &Observation, plan: &SwitchPlan, lacks_source: bool, unread_bound: &str) -> Vec<Condition> {
    let Some(groups) = observed.groups.as_deref() else {
        let detail = "the route keeps no groups, so consumers do not continue at the target where they stopped";
        return Vec::from_iter(
            observed.may_leave_groups.then(|| Condition::failed(Code::GroupsLeftBehind, detail, "")),
        );
    };
    // The check of the source has the details of its outage or denial.
    let outage = lacks_source.then_some("the source cannot be checked");
    // With the first group, and whether another one has another remedy.
    let mut found: BTreeMap<(Effect, String), (Condition, &Group, bool)> = BTreeMap::new();
    let mut named = BTreeSet::new();
    for group in &groups.all {
        let mut conditions = Vec::from_iter(role_condition(group, &observed.route, groups));
        if groups.ends_rolling && group.moves_state {
            conditions.extend(streams_state_condition(group, &groups.source));
        }
        if group.role.needs_offsets() {
            conditions.extend(findings(group, plan, outage, unread_bound));
        }
        if lacks_source && group.role.needs_offsets() {
            let detail = "what it has read since the source last responded is read again";
            conditions.push(Condition::failed(Code::GroupsBehind, detail, ""));
        } else if conditions.is_empty() {
            conditions.push(Condition::ok(Code::GroupsBehind, "synced"));
        }
        for condition in conditions {
            let key = (condition.code.rule().effect(condition.state), condition.detail.clone());
            let is_new = named.insert((key.clone(), &group.name));
            if is_new {
                let (merged, _, has_other_remedy) =
                    found.entry(key).or_insert_with(|| (condition.clone(), group, false));
                *has_other_remedy |= merged.remedy != condition.remedy;
                merged.scope.names.push(group.name.clone());
            }
        }
    }
    let found = found.into_values().map(|(mut merged, first, has_other_remedy)| {
        if has_other_remedy && !merged.remedy.is_empty() {
            merged.remedy = match merged.code {
                Code::GroupsStayed => remedy_if_stayed(first, &merged.scope.names, &observed.route, &groups.target),
                _ => remedy_by_example(&first.name, &merged.remedy),
            };
        }
        merged
    });
    // The last sync can have succeeded just before the outage, and groups can have committed since.
    let has_last_results = plan.is_failover() && lacks_source && groups.age.is_some();
    let why_unread = if has_last_results { None } else { outage.or(groups.unread.as_deref()) };
    let unread = why_unread.map(|why| Condition::unknown(Code::GroupSyncFailed, why));
    let mut conditions: Vec<Condition> = unread.into_iter().chain(found).collect();
    if conditions.is_empty() {
        conditions
            .push(Condition::ok(Code::GroupsLeftBehind, "none of the route's groups has offsets in these topics"));
    }
    conditions
}

fn role_condition(group: &Group, route: &RouteName, Groups { source, target, .. }: &Groups) -> Option<Condition> {
    let stayed = || remedy_if_stayed(group, from_ref(&group.name), route, target);
    Some(match group.role {
        Role::Moves => return None,
        Role::LeavesMembers => Condition::failed(
            Code::GroupsRepeat,
            "has members at the source; what they read after the switch is read again at the target",
            "stop them first",
        ),
        // This comes first, because the group would still stay after its other topics are switched.
        Role::Stays if group.stays_inexact => {
            let detail = format!("stays at cluster {source}, because it would read records again at cluster {target}");
            Condition::failed(Code::GroupsStayed, detail, stayed())
        }
        Role::Stays | Role::KeepsRunning if !group.kept_by.is_empty() => {
            let detail =
                format!("stays at cluster {source} until its other topics are switched: {}", listed(&group.kept_by));
            if group.has_members {
                return Some(Condition::ok(Code::GroupsStayed, detail));
            }
            Condition::failed(Code::GroupsStayed, detail, stayed())
        }
        Role::Stays | Role::KeepsRunning => {
            Condition::failed(Code::GroupsStayed, "has members at the source, which stays its home", stayed())
        }
        Role::HasMoved if group.has_members => {
            Condition::failed(Code::GroupsInUse, "moved to the target, but has members at the source", &group.remedy)
        }
        Role::HasMoved => Condition::ok(Code::GroupsBehind, format!("at home at cluster {target}")),
    })
}

/// For a Kafka Streams application whose internal topics move with the end of a rolling switch.
fn streams_state_condition(group: &Group, source: &ClusterName) -> Option<Condition> {
    if group.role == Role::KeepsRunning {
        let detail = format!("has members at cluster {source}, which may still write its internal topics");
        return Some(
            Condition::unknown(Code::SplitGroups, detail).with_remedy("stop them, and let their sessions end"),
        );
    }
    let repeats = group.role == Role::Moves && group.is_inexact();
    let detail = "would read records again, so the state of this Streams application would stay wrong";
    repeats
        .then(|| Condition::failed(Code::RepeatedRecords, detail, format!("let it catch up at cluster {source} first")))
}

fn findings(group: &Group, plan: &SwitchPlan, outage: Option<&str>, unread_bound: &str) -> Vec<Condition> {
    if group.is_unsupported {
        let detail = format!("the offsets cannot move, so unread records can be skipped: {}", group.trouble);
        return vec![Condition::failed(Code::UnreadRecords, detail, "")];
    }
    let mut conditions = Vec::new();
    let is_in_use = group.state == GroupState::InUse && !group.is_replaced();
    let lead = |offset: &GroupOffset| {
        u64::try_from(offset.stored_offset? - offset.target_offset?).ok().filter(|lead| *lead > 0)
    };
    let ahead: u64 = group.offsets.iter().filter_map(lead).sum();
    if group.is_replaced() {
        let detail = "has offsets of its own at the target, which the switch replaces by those of the source";
        conditions.push(Condition::ok(Code::GroupsAhead, detail));
    } else if plan.is_failover() && group.is_replaceable && ahead > 0 && group.has_members_at_target {
        let detail = format!("has members at the target, which are {} ahead", counted(grouped(ahead), "record"));
        let remedy = "if they are a test, stop them first, so that the failover sets the group back";
        conditions.push(Condition::failed(Code::GroupsAhead, detail, remedy));
    } else if is_in_use {
        conditions.push(in_use(group, plan, ahead));
    } else if ahead > 0 && group.state != GroupState::Copying || group.has_own_state(GroupState::Ahead) {
        let detail = format!(
            "ahead at the target, and skips {} unless it has read that far there",
            counted(grouped(ahead), "record")
        );
        conditions.push(Condition::failed(Code::GroupsAhead, detail, &group.remedy));
    }
    // A group that has moved has read further than the source knows.
    let unmoved = group.offsets.iter().filter(|offset| !is_in_use || lead(offset).is_none());
    let missing: u64 = unmoved.map(|offset| offset.missing_records).sum();
    if missing > 0 {
        let unread = counted_with(grouped(missing), "unread record", ["is", "are"]);
        let detail = format!("{unread_bound}{unread} not at the target");
        let if_abandoned = if plan.is_failover() || group.has_members { "" } else { &group.remedy_if_abandoned };
        conditions.push(Condition::failed(Code::UnreadRecords, detail, if_abandoned));
    }
    if group.skipped_max > 0 && !is_in_use {
        let records = counted(grouped(group.skipped_max), "record");
        let detail = format!("would skip up to {records} that only the target has, before the first copies");
        conditions.push(Condition::failed(Code::UnreadRecords, detail, "read those with another group first"));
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
    let mut rereading = group.offsets.iter().filter(|offset| !is_in_use || offset.stored_offset < offset.target_offset);
    let why_repeated = rereading.find_map(|offset| offset.repeats.as_ref());
    // It can only leave with `group move`, which decides about that.
    let stays = group.stays_inexact || !group.kept_by.is_empty();
    if !stays && !is_in_use && group.offsets.iter().any(|offset| offset.is_held) {
        let detail = "stays before records that another producer has written to the target, so it reads those, and the \
                      later copies again";
        conditions.push(Condition::failed(Code::GroupsHeld, detail, &group.remedy));
    } else if !stays && let Some(why) = why_repeated {
        conditions.push(Condition::failed(Code::GroupsRepeat, format!("can read records again: {why}"), ""));
    }
    // A group whose offsets cannot be read is listed even if it has nothing to do with the route.
    if !group.left_out.is_empty() && !group.offsets.is_empty() {
        let detail = format!("offsets in topics that the route does not copy stay behind: {}", listed(&group.left_out));
        conditions.push(Condition::failed(Code::GroupsLeftBehind, detail, ""));
    }
    conditions.extend(settled(group));
    conditions
}

/// A group that has only been started at the target continues there without harm. But a test looks the same, so a planned
/// switch asks for `group move` where that is the way to move.
fn in_use(group: &Group, plan: &SwitchPlan, ahead: u64) -> Condition {
    let is_doubted = group.is_replaceable && !plan.is_failover();
    let (code, detail) = if group.has_members && group.has_members_at_target {
        (Code::GroupsInUse, "has members in both clusters, which each process all records")
    } else if group.offsets.iter().any(|offset| offset.stored_offset < offset.target_offset) {
        (Code::GroupsInUse, "in use at the target, where it lacks progress that it has at the source")
    } else if (group.has_own_offsets || is_doubted) && ahead > 0 {
        (Code::GroupsAhead, "has offsets of its own at the target, where the source's consumers would skip records")
    } else if is_doubted {
        (Code::GroupsInUse, "has members at the target, although it has not moved there")
    } else {
        return Condition::ok(Code::GroupsInUse, "runs at the target already");
    };
    Condition::failed(code, detail, &group.remedy)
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
