//! One page about the fleet. Answered by every controller: one that leads says all, another what it knows.

use std::collections::BTreeMap;
use std::time::SystemTime;

use common::ids::{PoolName, RoutePartition};
use proto::v1;
use tls::Role;

use super::super::view::{Condition, NEVER_SEEN, Observed};
use super::super::{Api, Caller, Leading};
use super::problems::{self, Standstill};
use super::quotas::Quotas;
use super::{clusters, controllers, rebalance, routes, workers};
use crate::state::Wish;

/// The page.
pub async fn get(api: &Api) -> v1::GetStatusReply {
    let look = api.look(|leading| (led(leading), clusters::unused(&leading.handle.state())));
    let (controllers, led) = tokio::join!(controllers::all(api), look);
    let is_led = led.is_ok();
    let (mut page, unused) = led.unwrap_or_else(|_| (unled(api), Vec::new()));
    // The problems of a cluster that a route uses are among the route's.
    page.problems.extend(problems::of_clusters(clusters::misconfigured(api, unused).await));
    let of_controllers = problems::of_controllers(&controllers, &api.standing(), api.node, is_led);
    page.problems.splice(..0, of_controllers);
    page.problems.extend(problems::of_old_versions(&controllers, &page.workers));
    page.problems.extend(api.certificates.problems(SystemTime::now()));
    page.controllers = controllers;
    if let Some(Caller { member, .. }) = &api.caller {
        (page.caller, page.read_only) = (member.to_string(), member.role != Role::Operator);
    }
    page
}

/// What the leader knows.
fn led(leading: &Leading) -> v1::GetStatusReply {
    let (observed, troubles) = (Observed::of(&leading.handle), leading.handle.troubles());
    let state = leading.handle.state();
    let mut partitions: BTreeMap<Condition, u32> = Condition::ALL.into_iter().map(|one| (one, 0)).collect();
    let mut unassigned = BTreeMap::<PoolName, u32>::new();
    let notes = leading.handle.topic_notes();
    let mut standstills: Vec<Standstill> = problems::standing_topics(&state, &notes).collect();
    let mut quotas = Quotas::default();
    let sums = observed.sums(&state, |row| {
        row.progress.iter().for_each(|progress| quotas.note(progress));
        *partitions.entry(row.condition).or_default() += 1;
        if row.condition == Condition::Unassigned && state.wish_in(row.topic, row.id) == Wish::Run {
            *unassigned.entry(state.routes()[&row.id.route].settings.pool.clone()).or_default() += 1;
        }
        if let Some(reason) = row.standstill().cloned() {
            let RoutePartition { route, topic, partition } = row.id.clone();
            standstills.push(Standstill { route, topic, partition: Some(partition), reason, similar: Vec::new() });
        }
    });
    let workers = workers::all(&state, &observed);
    let routes = routes::all(&state, &observed, &sums, &troubles);
    let mut problems = problems::of_holds(&state, &workers);
    problems.extend(problems::of_pools(&unassigned, &workers));
    problems.extend(problems::of_workers(&workers, state.holds()));
    let is_there = |session| observed.liveness.get(&session).is_some_and(|heard| heard.connected);
    problems.extend(problems::of_releases(&state, is_there, leading.handle.overdue_releases()));
    problems.extend(problems::of_flapping(leading.handle.flapping()));
    problems.extend(problems::of_strangers(&state, &leading.handle.strangers()));
    problems.extend(problems::of_routes(&state, &troubles));
    problems.extend(problems::of_standstills(standstills));
    problems.extend(problems::of_incidents(&state, &leading.handle.incidents(&state)));
    problems.extend(quotas.problems(&state));
    problems.extend(problems::of_timestamps(&state, &notes));
    problems.extend(problems::of_acls(&notes));
    problems.extend(problems::of_retired(&state, &troubles));
    problems.extend(problems::of_balance(state.balance()));
    problems.extend(problems::of_claims(&state, &leading.handle.claim_troubles()));
    problems.extend(problems::of_groups(&leading.handle.group_troubles()));
    v1::GetStatusReply {
        fleet: state.fleet().to_string(),
        led: true,
        revision: state.revision().0,
        controller_epoch: state.controller_epoch().0,
        workers,
        routes,
        problems,
        partitions: partitions
            .into_iter()
            .map(|(condition, count)| (condition.name().to_owned(), count))
            .chain([(NEVER_SEEN.to_owned(), 0)])
            .collect(),
        rebalance: Some(rebalance::state(&state)),
        ..v1::GetStatusReply::default()
    }
}

/// What any controller knows: its own table, which may be old.
fn unled(api: &Api) -> v1::GetStatusReply {
    let log = api.raft.log();
    let state = log.read();
    let fleet = if api.standing().initialized { state.fleet().to_string() } else { String::new() };
    v1::GetStatusReply {
        fleet,
        revision: state.revision().0,
        controller_epoch: state.controller_epoch().0,
        ..v1::GetStatusReply::default()
    }
}
