//! Clusters of which the leader reaches no broker. Each is one problem, which replaces those that follow from it. Pure.
//!
//! | case | advice |
//! | --- | --- |
//! | no route has a partition there | check its properties |
//! | workers have reached it since the leader lost it | check the leader's network |
//! | workers have neither done that nor given up | none yet |
//! | it is the source of a standby | what a failover would lose, and the command |
//! | it is a target, or its routes are feeds or switched | wait for it |
//!
//! A cluster that refuses the login, or has invalid properties, has no outage. Its routes report that.

use std::collections::BTreeMap;

use common::by_side::BySide;
use common::command;
use common::ids::RouteName;
use common::lag::{Basis, Lag};
use common::plural::listed_up_to;
use common::reason::{Reason, Side};
use common::states::PartitionState;
use kafka_core::error::Error;
use leader::LeaderHandle;
use model::condition::{Code, Condition, ConditionState};
use proto::v1::Route;

use super::stalls::Stall;
use crate::base::reachability::Responses;
use crate::views::partitions::Row;

const RUNBOOK: &str = "docs/failover.md";
/// How many routes one sentence names.
const NAMES_MAX: usize = 5;
/// A worker of a usual fleet reports a copy within this time.
const REPORT_DELAY_MAX_MS: i64 = 3_000;

/// The routes with a partition whose worker is connected, is not stalled, and gets responses from the source. Each has
/// the last time at which a worker is known to have reached either cluster, in milliseconds since the Unix epoch.
#[derive(Default)]
pub struct CopyingRoutes(BTreeMap<String, BySide<Option<i64>>>);

/// What the workers say about a cluster that the leader has lost.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Workers {
    DoNotReach,
    /// Their reports may be older than the loss, which they notice only after a timeout.
    Unconfirmed,
    Reach,
}

pub struct Outages<'a> {
    /// By cluster.
    outages: BTreeMap<&'a str, Outage<'a>>,
}

struct Outage<'a> {
    cluster: &'a str,
    error: &'a Error,
    /// The routes from and to the cluster.
    routes: Vec<&'a Route>,
    workers: Workers,
}

impl CopyingRoutes {
    pub fn note(&mut self, handle: &LeaderHandle, row: &Row<'_>) {
        let is_running = row.condition == PartitionState::Assigned && row.reason.is_none();
        if is_running && row.progress.as_ref().is_some_and(|progress| progress.lag().current().is_some()) {
            let reported_ms = handle.writes(row.id, row.partition_row).and_then(|writes| writes.last_ms);
            let copied_ms = reported_ms.map(|reported_ms| reported_ms - REPORT_DELAY_MAX_MS);
            let reached = self.0.entry(row.id.route.to_string()).or_default();
            reached.source =
                reached.source.max(copied_ms).max(handle.reported_complete_at_ms(row.id, row.partition_row));
            reached.target = reached.target.max(copied_ms);
        }
    }

    /// Whether the workers of a route reach one of its clusters. Only an acknowledged record proves that for a target.
    fn reaches(&self, route: &Route, cluster: &str, lost_ms: Option<i64>) -> Workers {
        let reached_ms = match self.0.get(&route.name) {
            Some(reached) if route.source == cluster => reached.source,
            Some(reached) if route.records_per_second.is_some_and(|rate| rate > 0) => reached.target,
            _ => return Workers::DoNotReach,
        };
        if reached_ms > lost_ms { Workers::Reach } else { Workers::Unconfirmed }
    }
}

impl<'a> Outages<'a> {
    pub fn new(responses: &'a Responses, routes: &'a [Route], copying: &CopyingRoutes) -> Self {
        let mut outages = BTreeMap::new();
        for (cluster, reachability) in &responses.clusters {
            let Some(error) = reachability.error().filter(|error| error.is_outage()) else {
                continue;
            };
            let lost_ms = responses.lost_ms.get(cluster).copied();
            let cluster = cluster.as_str();
            let uses = |route: &Route| route.source == cluster || (route.target == cluster && !route.switched);
            let routes = Vec::from_iter(routes.iter().filter(|route| uses(route) && !route.is_leaving()));
            if let Some(workers) = routes.iter().map(|route| copying.reaches(route, cluster, lost_ms)).max() {
                outages.insert(cluster, Outage { cluster, error, routes, workers });
            }
        }
        Self { outages }
    }

    /// Whether a failed request of a task follows from an outage.
    pub fn explains_request(&self, condition: &Condition) -> bool {
        let mut routes = self.outages.values().flat_map(|outage| &outage.routes);
        let has_outage = routes.any(|route| condition.scope.route.as_ref() == Some(&route.name));
        has_outage && condition.request_error.as_ref().is_some_and(Error::is_retryable)
    }

    /// Whether the stranded records of a route are unknown only because the address of its source has moved.
    pub fn explains_unknown_count(&self, condition: &Condition) -> bool {
        let moved = self.outages.values().filter(|outage| outage.error.is_other_cluster());
        (condition.code, condition.state) == (Code::StrandedRecords, ConditionState::Unknown)
            && moved.flat_map(|outage| &outage.routes).any(|route| condition.scope.route.as_ref() == Some(&route.name))
    }

    /// Whether a stall follows from an outage. If other workers reach the cluster, it has a cause of its own.
    pub fn explains(&self, stall: &Stall) -> bool {
        let Reason::Unreachable { side, .. } = stall.reason else { return false };
        self.outages
            .values()
            .any(|outage| outage.workers == Workers::DoNotReach && outage.side_of(&stall.route) == Some(side))
    }

    pub fn conditions(&self) -> Vec<Condition> {
        let problem = |outage: &Outage<'_>| {
            let mut problem = match outage.workers {
                _ if outage.routes.iter().all(|route| route.partitions == 0) => outage.before_first_use(),
                Workers::Reach => outage.leader_only_condition(),
                Workers::Unconfirmed => outage.unconfirmed(),
                Workers::DoNotReach => self.lost_condition(outage),
            };
            problem.scope.unreachable_cluster = Some(outage.cluster.to_owned());
            problem.affecting(outage.routes.iter().map(|route| &route.name))
        };
        self.outages.values().map(problem).collect()
    }

    /// A cluster that has worked, and that nobody is known to reach.
    fn lost_condition(&self, outage: &Outage<'_>) -> Condition {
        let cluster = outage.cluster;
        let mut by_target = BTreeMap::<&str, Vec<&Route>>::new();
        let mut switched = Vec::new();
        let mut incoming = Vec::new();
        let mut feeds = Vec::new();
        for &route in &outage.routes {
            if route.switched {
                switched.push(route);
            } else if route.source == cluster && route.is_feed() && route.rolling_with.is_empty() {
                feeds.push(route);
            } else if route.source == cluster {
                by_target.entry(&route.target).or_default().push(route);
            } else {
                incoming.push(route);
            }
        }

        let mut what = vec![format!("cluster {cluster} does not respond")];
        let mut remedy = vec![format!("check its brokers and the network ({})", outage.cause())];
        if outage.error.is_other_cluster() {
            what = vec![outage.error.text.clone()];
            remedy = vec![outage.own_address()];
        }
        for (target, routes) in &by_target {
            let losses =
                routes.iter().filter(|route| !route.copies_nothing()).filter_map(|route| route.failover_loss());
            // A route without topics has no RPO, which must not hide that of the others.
            let total = losses.reduce(|sum, loss| sum + loss).or_else(|| routes[0].failover_loss());
            let mut loss = total.expect("these routes are neither switched nor leaving");
            // The lag stays current until the next request for it has timed out.
            loss.lag = loss.lag + Lag::new(0, Basis::LastKnown);
            what.push(format!("a failover of {} to cluster {target} would lose {loss:#}", named(routes)));
            remedy.push(if self.outages.contains_key(target) {
                format!("cluster {target} does not respond either, so the leader itself may be cut off")
            } else {
                let failover = command!("replisome route failover --from {} --to {}", cluster, target);
                let is_rolling = routes.iter().any(|route| !route.rolling_with.is_empty());
                let effect = if is_rolling { ", which ends the rolling switch there" } else { "" };
                format!("if it is lost, fail over to cluster {target}{effect}: {failover}")
            });
        }
        if !switched.is_empty() {
            let verb = if switched.len() == 1 { "is" } else { "are" };
            what.push(format!("{} {verb} already switched away from it", named(&switched)));
        }
        if !feeds.is_empty() {
            what.push(format!("{} cannot copy from it", named(&feeds)));
        }
        if !incoming.is_empty() {
            let lag: Lag = incoming.iter().filter_map(|route| route.failover_loss()).map(|loss| loss.lag).sum();
            what.push(format!("{} cannot copy to it (lag: {lag})", named(&incoming)));
        }
        if by_target.is_empty() {
            remedy.push("no route needs a failover".to_owned());
        } else {
            remedy.push(format!("see {RUNBOOK}"));
        }
        let is_needed = !by_target.is_empty() || !incoming.is_empty() || !feeds.is_empty();
        let code = if is_needed { Code::ClusterLost } else { Code::ClusterUnreachable };
        Condition::failed(code, what.join("; "), remedy.join("; "))
    }
}

impl Outage<'_> {
    fn before_first_use(&self) -> Condition {
        let Self { cluster, routes, error, .. } = self;
        Condition::failed(
            Code::ClusterUnreachable,
            format!("cluster {cluster} does not respond, so {} cannot begin to copy: {error}", named(routes)),
            format!(
                "check that the controllers can reach its brokers, and its client properties: {}",
                command!("replisome cluster describe {}", cluster)
            ),
        )
    }

    fn own_address(&self) -> String {
        let update = command!("replisome cluster update {} --bootstrap HOST:PORT", self.cluster);
        format!("give cluster {} an address that does not move with the applications: {update}", self.cluster)
    }

    fn leader_only_condition(&self) -> Condition {
        if self.error.is_other_cluster() {
            let detail =
                format!("{}, so only workers that are still connected copy {}", self.error.text, named(&self.routes));
            return Condition::failed(Code::ClusterUnreachable, detail, self.own_address());
        }
        Condition::failed(
            Code::ClusterUnreachable,
            format!(
                "cluster {} does not respond to the leader, but workers have reached it, so only new topics, settings \
                 and consumer groups of {} are not copied",
                self.cluster,
                named(&self.routes)
            ),
            format!(
                "no route needs a failover; check the network between the leader and its brokers ({})",
                self.cause()
            ),
        )
    }

    fn unconfirmed(&self) -> Condition {
        let Self { cluster, .. } = self;
        Condition::failed(
            Code::ClusterUnreachable,
            format!(
                "cluster {cluster} does not respond to the leader, and no worker is known to have reached it since"
            ),
            format!("check its brokers and the network ({}); workers notice an outage within a minute", self.cause()),
        )
    }

    fn cause(&self) -> Error {
        self.error.without_advice_on_settings()
    }

    /// `None` if the route does not use the cluster.
    fn side_of(&self, route: &RouteName) -> Option<Side> {
        let route = self.routes.iter().find(|known| known.name == route.as_str())?;
        Some(if route.source == self.cluster { Side::Source } else { Side::Target })
    }
}

/// `route a`, or `routes a, b`.
fn named(routes: &[&Route]) -> String {
    let noun = if routes.len() == 1 { "route" } else { "routes" };
    format!("{noun} {}", listed_up_to(NAMES_MAX, routes.iter().map(|route| &route.name)))
}

#[cfg(test)]
#[path = "outages_test.rs"]
mod tests;
