//! The status of the fleet. Every controller answers, but only the leader knows all of it.

use std::collections::{BTreeMap, BTreeSet};
use std::time::SystemTime;

use common::config::ClusterConfig;
use common::ids::{ClusterName, PoolName, RouteName, RoutePartition, TopicName};
use kafka::error::Error;
use proto::v1;
use tls::Role;

use super::outages::{CopyingRoutes, Outages};
use super::problems::{self, Stall};
use super::quotas::{Quotas, of_rate_limits};
use super::{clusters, controllers, format, identical, rebalance, routes, stranded, switch, tombstones, workers};
use crate::api::base::view::{Condition, NEVER_SEEN, Observed, Sum};
use crate::api::base::{Api, Caller, Leadership};
use crate::state::DesiredState;

/// What the leader knows without a request. The page, the metrics and the history are made from it.
#[derive(Default)]
pub struct Survey {
    /// Without controllers and problems.
    pub page: v1::GetStatusReply,
    pub problems: Problems,
    pub topics: BTreeMap<(RouteName, TopicName), Sum>,
    /// The clusters whose quotas cause lag.
    pub throttled: BTreeSet<ClusterName>,
    /// The clusters that no route uses. The problems of the others are among their routes'.
    pub unused: Vec<ClusterConfig>,
}

/// Problems of one severity are shown in this order. A kind can come more than once.
pub type Problems = Vec<(Kind, Vec<v1::Problem>)>;

/// What a problem concerns.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum Kind {
    Controllers,
    Workers,
    Routes,
    Partitions,
    Topics,
    Quotas,
    Balancing,
    Groups,
    Clusters,
    Versions,
    Certificates,
}

impl Kind {
    /// Its name in metrics.
    pub fn name(self) -> String {
        format!("{self:?}").to_lowercase()
    }
}

/// The page.
pub async fn get(api: &Api) -> v1::GetStatusReply {
    let (controllers, led) = tokio::join!(controllers::all(api), api.look(survey));
    let Survey { mut page, problems, unused, .. } =
        led.unwrap_or_else(|_| Survey { page: unled(api), ..Survey::default() });
    let misconfigured = clusters::misconfigured(api, unused).await;
    let problems = all_problems(api, &page, problems, &controllers, misconfigured);
    page.problems = problems.into_iter().flat_map(|(_, problems)| problems).collect();
    problems::sort(&mut page.problems);
    page.controllers = controllers;
    if let Some(Caller { member, .. }) = &api.caller {
        (page.caller, page.read_only) = (member.to_string(), member.role != Role::Operator);
    }
    page
}

/// The problems of a survey, and those that the answers of controllers and clusters show.
pub fn all_problems(
    api: &Api,
    page: &v1::GetStatusReply,
    mut problems: Problems,
    controllers: &[v1::Controller],
    misconfigured: Vec<Error>,
) -> Problems {
    problems
        .insert(0, (Kind::Controllers, problems::of_controllers(controllers, &api.raft_status(), api.node, page.led)));
    problems.extend([
        (Kind::Clusters, problems::of_clusters(misconfigured).collect()),
        (Kind::Versions, problems::of_old_versions(controllers, &page.workers)),
        (Kind::Certificates, api.certificates.problems(SystemTime::now())),
    ]);
    problems
}

/// Visits each partition of the table.
pub fn survey(leading: &Leadership) -> Survey {
    let (observed, troubles) = (Observed::of(&leading.handle), leading.handle.topic_errors());
    let state = leading.handle.state();
    let mut unassigned = BTreeMap::<PoolName, u32>::new();
    let notes = leading.handle.topic_notes();
    let mut stalls: Vec<Stall> = problems::standing_topics(&state, &notes).collect();
    let (mut quotas, mut offsets) = (Quotas::default(), identical::Findings::default());
    let mut copying = CopyingRoutes::default();
    leading.handle.prune_reached(&state);
    let sums = observed.sums(&state, |row| {
        row.progress.iter().for_each(|progress| quotas.note(progress));
        offsets.note(&row);
        copying.note(&row);
        if row.condition == Condition::Unassigned && state.desired_state_in(row.topic, row.id) == DesiredState::Run {
            *unassigned.entry(state.routes()[&row.id.route].settings.pool.clone()).or_default() += 1;
        }
        if let Some(reason) = row.standstill().cloned() {
            let RoutePartition { route, topic, partition } = row.id.clone();
            stalls.push(Stall { route, topic, partition: Some(partition), reason, similar: Vec::new() });
        }
    });
    let workers = workers::all(&state, &observed);
    let routes = routes::all(&state, &observed, &sums, &troubles);
    let is_there = |session| observed.liveness.get(&session).is_some_and(|heard| heard.connected);
    let throttled = quotas.clusters(&state);
    let reachability = leading.answers.borrow().clusters.clone();
    let outages = Outages::new(&reachability, &routes, &copying);
    let troubles = outages.unexplained(troubles);
    stalls.retain(|stall| !outages.explains(stall));
    let problems = vec![
        (Kind::Clusters, outages.problems()),
        (Kind::Workers, problems::of_holds(&state, &workers)),
        (Kind::Workers, problems::of_pools(&state, &unassigned, &workers)),
        (Kind::Workers, problems::of_workers(&workers, state.holds())),
        (Kind::Workers, problems::of_releases(&state, is_there, leading.handle.overdue_releases())),
        (Kind::Workers, problems::of_flapping(leading.handle.flapping()).collect()),
        (Kind::Workers, Vec::from_iter(problems::of_foreign_workers(&state, &leading.handle.foreign_workers()))),
        (Kind::Routes, switch::problems(&state, &leading.switches)),
        (Kind::Routes, problems::of_routes(&state, &troubles)),
        (Kind::Partitions, problems::of_stalls(stalls)),
        (Kind::Topics, problems::of_incidents(&state, &leading.handle.incidents(&state))),
        (Kind::Topics, tombstones::problems(&state, &leading.handle)),
        (Kind::Topics, stranded::problems(&state, leading.handle.stranded())),
        (Kind::Topics, offsets.problems()),
        (Kind::Routes, super::engines::problems(&routes)),
        (Kind::Routes, super::schemas::problems(&state, leading.handle.schemas())),
        (Kind::Quotas, quotas.problems(&state)),
        (Kind::Quotas, of_rate_limits(&routes, &leading.handle.rate_limited())),
        (Kind::Topics, Vec::from_iter(problems::of_timestamps(&state, &notes))),
        (Kind::Topics, super::settings_check::problems(&notes)),
        (Kind::Topics, problems::of_acls(&notes).collect()),
        (Kind::Routes, problems::of_retired(&state, &troubles)),
        (Kind::Balancing, Vec::from_iter(problems::of_balance(state.balance()))),
        (Kind::Routes, problems::of_claims(&state, &outages.unexplained(leading.handle.claim_errors()))),
        (Kind::Groups, problems::of_groups(&outages.unexplained(leading.handle.group_errors())).collect()),
    ];
    let count =
        |condition: Condition| (condition.name().to_owned(), sums.values().map(|sum| sum.count(condition)).sum());
    let page = v1::GetStatusReply {
        fleet: state.fleet().to_string(),
        led: true,
        revision: state.revision().0,
        controller_epoch: state.controller_epoch().0,
        workers,
        routes,
        partitions: Condition::ALL.map(count).into_iter().chain([(NEVER_SEEN.to_owned(), 0)]).collect(),
        rebalance: Some(rebalance::state(&state)),
        notes: Vec::from_iter(format::note(&state)),
        ..v1::GetStatusReply::default()
    };
    Survey { page, problems, topics: sums, throttled, unused: clusters::unused(&state) }
}

/// What any controller knows: its own table, which may be old.
fn unled(api: &Api) -> v1::GetStatusReply {
    let log = api.raft.log();
    let state = log.read();
    let fleet = if api.raft_status().initialized { state.fleet().to_string() } else { String::new() };
    v1::GetStatusReply {
        fleet,
        revision: state.revision().0,
        controller_epoch: state.controller_epoch().0,
        ..v1::GetStatusReply::default()
    }
}
