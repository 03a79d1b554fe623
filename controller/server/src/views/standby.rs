//! Completes the rows of routes with what a failover would meet, and with the verdict of `model::switch::standby`.

use std::collections::BTreeMap;

use common::ids::RouteName;
use leader::routes::checks;
use leader::routes::groups::SyncResult;
use leader::routes::topics::notes::Notes;
use model::condition::{Code, Condition, add_outlook};
use model::switch::standby::{Finding, evaluate};
use model::table::{State, Topic};
use model::topology::Topology;
use proto::v1;

use super::audits;
use super::current_conditions::CurrentConditions;
use crate::base::Leadership;

/// `routes` are sorted by name. `failures` are further findings for each of them.
pub fn add_to(
    routes: &mut [v1::Route],
    leading: &Leadership,
    state: &State,
    current: &CurrentConditions,
    failures: &[Finding],
) {
    add_outlook(routes, &current.of_targets);
    let of_audits = audits::add_to(routes, leading, state);
    add_outlook(routes, &of_audits);
    let mut conditions = BTreeMap::<&str, Vec<&Condition>>::new();
    for condition in current.of_targets.iter().chain(&current.of_requests).chain(&of_audits) {
        if let Some(route) = &condition.scope.route {
            conditions.entry(route).or_default().push(condition);
        }
    }
    let syncs = leading.handle.groups();
    let notes = leading.handle.topic_notes();
    let topology = Topology::of(state);
    for (name, _) in state.routes().iter().filter(|(_, route)| route.is_in_service()) {
        let Ok(index) = routes.binary_search_by(|row| row.name.as_str().cmp(name.as_str())) else { continue };
        let row = &mut routes[index];
        let mut conditions = conditions.remove(name.as_str()).unwrap_or_default();
        conditions.retain(|condition| !syncs.get(name).is_some_and(|sync| is_mended_by_failover(condition, sync)));
        let mut findings = Vec::from_iter(conditions.iter().map(|condition| (condition.code, condition.state)));
        findings.extend(checks::unlisted_findings(&leading.handle, name));
        findings.extend(failures);
        let has_waiting_topic = has_waiting_topic(state, name, notes.get(name));
        row.consistent_point_ms = leading.handle.consistent_point_ms(state, name);
        let no_standby = if row.drill().is_some() {
            "it belongs to a drill"
        } else if row.is_feed() {
            "it is a feed"
        } else if topology.only_rolls_back(name) {
            "it is the reverse route of a rolling switch"
        } else {
            ""
        };
        row.readiness =
            Some(v1::Readiness { no_standby: no_standby.to_owned(), ..evaluate(row, has_waiting_topic, findings) });
    }
}

/// Whether it is about commits of others at the target, which a failover replaces in all these groups.
fn is_mended_by_failover(condition: &Condition, sync: &SyncResult) -> bool {
    let is_mended =
        |name: &String| sync.group(name).is_some_and(|group| !group.has_diverged() || group.is_replaced_at_switch());
    matches!(condition.code, Code::GroupsDiverged | Code::GroupsInUse | Code::GroupsAhead)
        && condition.scope.names.iter().all(is_mended)
}

/// Whether a topic waits for its first copy or for more partitions, which no row of a partition shows.
fn has_waiting_topic(state: &State, route: &RouteName, notes: Option<&Notes>) -> bool {
    let waits = |topic: &Topic| topic.lacks_first_copy() && topic.waiting.is_some() || topic.extra_partitions.is_some();
    state
        .active_topics(route)
        .any(|(name, topic)| waits(topic) && !notes.is_some_and(|notes| notes.starting.contains(name)))
}
