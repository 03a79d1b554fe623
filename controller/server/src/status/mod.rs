//! The status of the fleet. Every controller responds, but only the leader knows all of it.

pub(crate) mod delivery;
pub(crate) mod leader_metrics;
mod members;
mod outages;
#[cfg(test)]
mod problems_test;
mod quotas;
pub(crate) mod reachability_task;
mod rolling;
pub(crate) mod stalls;
pub(crate) mod switches;
#[cfg(test)]
mod tasks_test;

use std::collections::{BTreeMap, BTreeSet};
use std::time::SystemTime;

use common::clock::now_ms;
use common::config::ClusterConfig;
use common::ids::{ClusterName, PoolName, RouteName, TopicName};
use common::states::PartitionState;
use kafka_core::error::Error;
use leader::routes::schemas;
use model::condition::{self, Area, Code, Condition};
use model::table::{DesiredState, State};
use proto::v1;
use tls::Role;

use crate::base::{Caller, Leadership, Server};
use crate::views::current_conditions::{self, CurrentConditions};
use crate::views::partitions::{Observed, Sum};
use crate::views::{clusters, controllers, identical, rebalance, routes, standby, workers};
use outages::{CopyingRoutes, Outages};
use quotas::{Quotas, rate_limit_conditions};
use stalls::Stall;

const NOTE_ON_DRILL: &str = "the scratch routes of a drill are left out here; it deletes them when it ends, and after a crash the next drill does";

/// What the leader knows without a request. The page, the metrics and the history are made from it.
#[derive(Default)]
pub struct Overview {
    /// Without controllers and problems.
    pub page: v1::GetStatusReply,
    /// Those of one severity are shown in this order.
    pub conditions: Vec<Condition>,
    pub topics: BTreeMap<(RouteName, TopicName), Sum>,
    /// The clusters whose quotas cause lag.
    pub throttled: BTreeSet<ClusterName>,
    /// The clusters that no route uses. The problems of the others are among their routes'.
    pub unused: Vec<ClusterConfig>,
}

/// The page.
pub async fn get(server: &Server) -> v1::GetStatusReply {
    let led = server.read_table(|leading| (overview(leading), Some(leading.onsets.clone())));
    let (controllers, led) = tokio::join!(controllers::all_at_once(server), led);
    let (Overview { mut page, conditions, unused, .. }, onsets) =
        led.unwrap_or_else(|_| (Overview { page: unled(server), ..Overview::default() }, None));
    let misconfigured = clusters::misconfigured(server, unused).await;
    let mut conditions = all_conditions(server, &page, conditions, &controllers, misconfigured);
    if let Some(onsets) = onsets {
        onsets.lock().update(&mut conditions, Area::ALL, now_ms());
    }
    page.problems = condition::problems(&conditions);
    page.controllers = controllers;
    if let Some(Caller { member, .. }) = &server.caller {
        page.caller = member.to_string();
        page.read_only = member.role != Role::Operator;
    }
    page
}

/// The conditions of an overview, and those that the responses of controllers and clusters show.
pub fn all_conditions(
    server: &Server,
    page: &v1::GetStatusReply,
    of_overview: Vec<Condition>,
    controllers: &[v1::Controller],
    misconfigured: Vec<Error>,
) -> Vec<Condition> {
    let mut conditions = members::controller_conditions(controllers, &server.raft_status(), server.node, page.led);
    conditions.extend(of_overview);
    conditions.extend(members::cluster_conditions(misconfigured));
    conditions.extend(members::version_conditions(controllers, &page.workers));
    conditions.extend(server.certificates.conditions(SystemTime::now()));
    conditions
}

/// Visits each partition of the table.
pub fn overview(leading: &Leadership) -> Overview {
    let observed = Observed::of(&leading.handle);
    let errors = leading.handle.topic_errors();
    let state = leading.handle.state();
    let mut unassigned = BTreeMap::<PoolName, u32>::new();
    let notes = leading.handle.topic_notes();
    let mut stalls: Vec<Stall> = stalls::stalled_topics(&state, &notes).collect();
    let mut quotas = Quotas::default();
    let mut offsets = identical::Findings::default();
    let mut copying = CopyingRoutes::default();
    let mut slow = rolling::SlowTopics::default();
    leading.handle.prune_reached(&state);
    let mut sums = observed.sums(&state, |row| {
        row.progress.iter().for_each(|progress| quotas.note(progress));
        offsets.note(&row);
        copying.note(&leading.handle, &row);
        slow.note(&row);
        if row.condition == PartitionState::Unassigned && state.desired_state_in(row.topic, row.id) == DesiredState::Run
        {
            *unassigned.entry(state.routes()[&row.id.route].settings.pool.clone()).or_default() += 1;
        }
        stalls.extend(row.standstill().map(|reason| Stall::of_partition(row.id, reason)));
    });
    let workers = workers::all(&state, &observed);
    let mut current = current_conditions::all(&leading.handle, &state);
    current.of_targets.extend(offsets.conditions());
    let mut routes = routes::all(&state, &observed, &sums, &errors);
    standby::add_to(&mut routes, leading, &state, &current, &[]);
    // A drill strands records on purpose, and reports its own trouble.
    let drills = Vec::from_iter(routes.extract_if(.., |route| route.drill().is_some()));
    let is_drill = |name: &str| drills.iter().any(|route| route.name == name);
    sums.retain(|(route, _), _| !is_drill(route.as_str()));
    stalls.retain(|stall| !is_drill(stall.route.as_str()));
    let CurrentConditions { mut of_targets, mut of_requests } = current;
    let is_there = |session| observed.liveness.get(&session).is_some_and(|liveness| liveness.connected);
    let throttled = quotas.clusters(&state);
    let responses = leading.responses.borrow().clone();
    let outages = Outages::new(&responses, &routes, &copying);
    of_requests.retain(|condition| !outages.explains_request(condition));
    stalls.retain(|stall| !outages.explains(stall) && !rolling::explains(&state, stall));
    of_targets.retain(|condition| {
        !rolling::replaces(&state, condition)
            && !outages.explains_unknown_count(condition)
            && !follows_from_unknown_switch(&state, condition)
    });
    let mut conditions = outages.conditions();
    conditions.extend(members::pool_conditions(&state, &unassigned, &workers));
    conditions.extend(members::release_conditions(&state, is_there, leading.handle.overdue_releases()));
    conditions.extend(members::flapping_conditions(leading.handle.flapping()));
    conditions.extend(members::foreign_worker_condition(&state, &leading.handle.foreign_workers()));
    conditions.extend(switches::conditions(&state, &leading.switches));
    conditions.extend(of_requests);
    conditions.extend(
        stalls::stall_conditions(stalls).into_iter().map(|held| schemas::without_repeated_remedy(held, &of_targets)),
    );
    conditions.extend(condition::merge_topics(of_targets));
    let of_audits = leading.handle.audits().conditions(&state);
    conditions.extend(of_audits.into_iter().filter(|condition| condition.severity().is_some()));
    conditions.extend(delivery::conditions(&routes));
    conditions.extend(quotas.conditions(&state));
    conditions.extend(rate_limit_conditions(&routes, &leading.handle.rate_limited()));
    conditions.extend(members::balance_condition(state.balance()));
    conditions.extend(rolling::lost_topics(&state));
    rolling::add_lags(&state, &slow, &mut conditions);
    conditions.retain_mut(|condition| condition.scope.remove_routes(is_drill));
    let count =
        |condition: PartitionState| (condition.name().to_owned(), sums.values().map(|sum| sum.count(condition)).sum());
    let coded_notes = condition::notes(&conditions);
    let page = v1::GetStatusReply {
        fleet: state.fleet().to_string(),
        led: true,
        revision: state.revision().0,
        controller_epoch: state.controller_epoch().0,
        workers,
        routes,
        partitions: PartitionState::ALL.iter().copied().map(count).collect(),
        rebalance: Some(rebalance::state(&state)),
        notes: members::note_on_format(&state)
            .into_iter()
            .chain((!drills.is_empty()).then(|| NOTE_ON_DRILL.to_owned()))
            .chain(coded_notes.iter().map(|note| note.text.clone()))
            .collect(),
        coded_notes,
        ..v1::GetStatusReply::default()
    };
    Overview { page, conditions, topics: sums, throttled, unused: clusters::unused(&state) }
}

/// That switch has moved the fence, whose ACLs at the source must not be added at the target.
fn follows_from_unknown_switch(state: &State, condition: &Condition) -> bool {
    matches!(condition.code, Code::FenceOpen | Code::AclsMissing | Code::AclsNotSynced)
        && state.routes().iter().any(|(name, route)| route.lacks_switch() && condition.is_on_route(name))
}

/// What any controller knows: its own table, which may be old.
fn unled(server: &Server) -> v1::GetStatusReply {
    let log = server.raft.log();
    let state = log.read();
    let fleet = if server.raft_status().initialized { state.fleet().to_string() } else { String::new() };
    v1::GetStatusReply {
        fleet,
        revision: state.revision().0,
        controller_epoch: state.controller_epoch().0,
        ..v1::GetStatusReply::default()
    }
}
