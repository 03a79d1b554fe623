//! Completes the rows of routes with what a failover would meet, and with the verdict of `model::switch::standby`.

use std::collections::{BTreeMap, BTreeSet};

use common::ids::RouteName;
use leader::routes::checks;
use leader::routes::groups::SyncResult;
use model::condition::add_outlook;
use model::switch::standby::{Finding, TargetUse, evaluate, why_no_standby};
use model::table::{Route, State};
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
    let mut findings = BTreeMap::<&str, Vec<Finding>>::new();
    for condition in current.of_targets.iter().chain(&current.of_requests).chain(&of_audits) {
        if let Some(route) = &condition.scope.route {
            findings.entry(route).or_default().push((condition.code, condition.state));
        }
    }
    let syncs = leading.handle.groups();
    let sharing = routes_with_shared_targets(state);
    let topology = Topology::of(state);
    for (name, route) in state.routes().iter().filter(|(_, route)| route.is_in_service()) {
        let Ok(index) = routes.binary_search_by(|row| row.name.as_str().cmp(name.as_str())) else { continue };
        let row = &mut routes[index];
        let mut findings = findings.remove(name.as_str()).unwrap_or_default();
        findings.extend(checks::unlisted_findings(&leading.handle, name));
        findings.extend(failures);
        row.consistent_point_ms = leading.handle.consistent_point_ms(state, name);
        let target = TargetUse {
            is_shared: sharing.contains(name),
            has_own_readers: syncs.get(name).is_some_and(|sync| has_own_readers(route, sync)),
        };
        let no_standby = match topology.only_rolls_back(name) {
            true => Some("it is the reverse route of a rolling switch"),
            false => why_no_standby(row, target),
        };
        row.readiness =
            Some(v1::Readiness { no_standby: no_standby.unwrap_or_default().to_owned(), ..evaluate(row, findings) });
    }
}

/// The offsets that the route has committed at the target can outlast those at the source.
fn has_own_readers(route: &Route, sync: &SyncResult) -> bool {
    sync.unlisted.iter().any(|group| !group.follows_deletion && !route.synced.groups.contains(&group.name))
}

/// In one pass over the topics, because a fleet can have hundreds of routes into one cluster.
fn routes_with_shared_targets(state: &State) -> BTreeSet<&RouteName> {
    let mut writers = BTreeMap::new();
    let mut sharing = BTreeSet::new();
    for (name, route) in state.routes().iter().filter(|(_, route)| route.is_in_service()) {
        for (_, topic) in state.active_topics(name) {
            if let Some(other) = writers.insert((&route.settings.target, &topic.target), name) {
                sharing.extend([name, other]);
            }
        }
    }
    sharing
}
