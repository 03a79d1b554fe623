//! Moves consumer groups to the other cluster of a route.
//!
//! ```text
//!   each route between the two clusters syncs ──> all ready? ──> the table gets the new home ──> one more sync
//! ```
//!
//! The home changes last, in one log entry for all routes. So an interrupted request has only synced the group, and can be
//! repeated. A request does not wait for consumers: it says what each group waits for, and the client repeats it.

mod outcome;

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use common::by_side::BySide;
use common::command;
use common::ids::RouteName;
use common::states::MoveState;
use leader::RequestContext;
use leader::base::errors::RequestError;
use leader::base::lookup;
use leader::clusters::probes::TIMEOUT;
use leader::routes::coverage::denied_groups;
use leader::routes::groups::homes::{Homes, NEEDS_FORMAT, home_of};
use leader::routes::groups::{Move, Verdict};
use model::table::{Command, Rejection, Risk};
use proto::v1;

use crate::base::{Leadership, Server, parse};
use outcome::{Outcome, RouteVerdicts};

/// Bounds the size of a log entry.
const GROUPS_MAX: usize = 1_000;
/// The limits of the wait for a sync. The sync after a move gets the shorter one.
const WAIT_MIN: Duration = Duration::from_secs(5);
const WAIT_MAX: Duration = Duration::from_secs(60);

struct Mover<'a> {
    server: &'a Server,
    leading: Leadership,
    route: RouteName,
    request: Move,
    groups: BTreeSet<String>,
}

pub async fn move_groups(server: &Server, request: v1::MoveGroupsRequest) -> Result<v1::MoveGroupsReply, RequestError> {
    let context = parse::context(request.context.clone())?;
    let mover = Mover::new(server, &request).await?;
    let routes = mover.with_homes(|homes| mover.check(homes))??;
    let outcomes = if mover.is_other_cluster_lost(&routes).await? {
        let mut outcomes = mover.without_other_cluster().await?;
        mover.change_homes(&context, &mut outcomes).await?;
        outcomes
    } else {
        mover.run(&context, &routes, Duration::from_millis(request.wait_ms).clamp(WAIT_MIN, WAIT_MAX)).await?
    };
    Ok(v1::MoveGroupsReply { groups: outcomes.into_iter().map(Into::into).collect() })
}

impl<'a> Mover<'a> {
    async fn new(server: &'a Server, request: &v1::MoveGroupsRequest) -> Result<Self, RequestError> {
        let count = request.groups.len();
        if !(1..=GROUPS_MAX).contains(&count) {
            return Err(RequestError::Invalid(format!("groups: has {count} names; give 1 to {GROUPS_MAX}")));
        }
        let groups =
            request.groups.iter().map(|group| parse::text("group", group.clone())).collect::<Result<_, _>>()?;
        let route = parse::name(&request.route)?;
        let request = Move {
            to: parse::name(&request.to)?,
            offsets_from: parse::filter(&request.offsets_from)?,
            accepted: request.accept.iter().map(String::as_str).map(parse_risk).collect::<Result<_, _>>()?,
            is_dry_run: request.dry_run,
        };
        Ok(Self { server, leading: server.confirmed().await?, route, request, groups })
    }

    fn with_homes<T>(&self, read: impl FnOnce(&Homes<'_>) -> T) -> Result<T, RequestError> {
        let syncs = self.leading.handle.groups();
        let state = self.leading.handle.state();
        let homes =
            Homes::of(&state, &syncs, &self.route).ok_or_else(|| Rejection::UnknownRoute(self.route.clone()))?;
        Ok(read(&homes))
    }

    /// Refuses what is known before a sync. Returns the routes that select one of the groups.
    fn check(&self, homes: &Homes<'_>) -> Result<BTreeSet<RouteName>, RequestError> {
        let Move { to, offsets_from, .. } = &self.request;
        for (flag, cluster) in [("--to", Some(to)), ("--offsets-from", offsets_from.as_ref())] {
            if let Some(cluster) = cluster.filter(|cluster| !homes.route.uses(cluster)) {
                let BySide { source, target } = BySide::from_fn(|side| homes.cluster(side));
                let route = &self.route;
                return Err(RequestError::Invalid(format!(
                    "{flag} {cluster}: route {route} has no such cluster; use {source} or {target}"
                )));
            }
        }
        let mut routes = BTreeSet::new();
        for group in &self.groups {
            let selecting = homes.selecting(group);
            if selecting.is_empty() {
                let route = homes.active_route();
                return Err(RequestError::NotFound(format!(
                    "route {route} does not select group {group}; check the name, or change --groups or \
                     --exclude-groups: {}",
                    command!("replisome route update {} --groups REGEX", route)
                )));
            }
            if !homes.are_stored() && selecting.iter().all(|(_, route)| home_of(route, group) != to) {
                return Err(RequestError::Conflict(NEEDS_FORMAT.to_owned()));
            }
            if let Some(why) = homes.refusal_to(group, to) {
                return Err(RequestError::Conflict(format!("group {group} cannot move to cluster {to}: {why}")));
            }
            routes.extend(selecting.into_iter().map(|(name, _)| name.clone()));
        }
        Ok(routes)
    }

    async fn run(
        &self,
        context: &RequestContext,
        routes: &BTreeSet<RouteName>,
        wait: Duration,
    ) -> Result<Vec<Outcome>, RequestError> {
        let order = tokio::select! {
            biased;
            () = self.leading.over.cancelled() => return Err(RequestError::NotLeading(self.server.why_not_leading())),
            order = self.leading.handle.order_move(&self.request, &self.groups, routes, wait) => order,
        };
        let Some(order) = order else {
            let why = "another request is moving one of these groups";
            return Ok(self.groups.iter().map(|group| Outcome::new(group, MoveState::Waiting, why)).collect());
        };
        let verdicts = order.verdicts();
        let mut outcomes = self.with_homes(|homes| {
            Vec::from_iter(self.groups.iter().map(|group| Outcome::of(homes, &self.request, group, &verdicts)))
        })?;
        self.change_homes(context, &mut outcomes).await?;
        drop(order);
        self.explain_unknown(&mut outcomes).await?;
        self.sync_again(&mut outcomes).await;
        Ok(outcomes)
    }

    /// A cluster does not list a group that it denies, so no sync finds that.
    async fn explain_unknown(&self, outcomes: &mut [Outcome]) -> Result<(), RequestError> {
        let unknown = Vec::from_iter(outcomes.iter_mut().filter(|one| one.state == MoveState::Unknown));
        if unknown.is_empty() {
            return Ok(());
        }
        let from = self.with_homes(|homes| homes.other_cluster(&self.request.to).clone())?;
        let cluster = lookup::cluster(&self.leading.handle.state(), &from)?;
        let names = Vec::from_iter(unknown.iter().map(|one| one.group.clone()));
        let denied = self.server.probes.send(cluster, TIMEOUT, move |admin| denied_groups(admin, &names)).await;
        for one in unknown {
            match &denied {
                Ok(denied) if denied.contains(&one.group) => {
                    let why = format!(
                        "access to it is denied at cluster {from}; grant Describe on the group, or check the name"
                    );
                    *one = Outcome::new(&one.group, MoveState::Refused, why);
                }
                Ok(_) => {}
                Err(error) => one.notes.push(format!("cluster {from} may hide it: {error}")),
            }
        }
        Ok(())
    }

    /// Changes none if a group is refused or unknown.
    async fn change_homes(&self, context: &RequestContext, outcomes: &mut [Outcome]) -> Result<(), RequestError> {
        let has_failed = outcomes.iter().any(|one| matches!(one.state, MoveState::Refused | MoveState::Unknown));
        if has_failed || self.request.is_dry_run {
            return Ok(());
        }
        let mut by_routes = BTreeMap::<BTreeSet<RouteName>, BTreeSet<String>>::new();
        for outcome in outcomes.iter_mut().filter(|one| !one.changed_routes.is_empty()) {
            by_routes.entry(outcome.changed_routes.clone()).or_default().insert(outcome.group.clone());
            if outcome.state == MoveState::Ready {
                outcome.state = MoveState::Moved;
            }
        }
        let to = &self.request.to;
        let commands =
            by_routes.into_iter().map(|(routes, groups)| Command::MoveGroups { routes, groups, to: to.clone() });
        let commands = Vec::from_iter(commands);
        self.server.change_all(context, commands).await
    }

    /// Lets the lists show the new homes. If the offsets were taken from there, that also repairs the old ones.
    async fn sync_again(&self, outcomes: &mut [Outcome]) {
        let moved = Vec::from_iter(outcomes.iter_mut().filter(|one| one.state == MoveState::Moved));
        let groups = BTreeSet::from_iter(moved.iter().map(|one| one.group.clone()));
        let routes = BTreeSet::from_iter(moved.iter().flat_map(|one| one.changed_routes.clone()));
        let mut request = Move::towards(self.request.to.clone());
        request.offsets_from = self.request.offsets_from.clone().filter(|cluster| *cluster == self.request.to);
        let order = self.leading.handle.order_move(&request, &groups, &routes, WAIT_MIN).await;
        if request.offsets_from.is_none() {
            return;
        }
        let verdicts: RouteVerdicts = order.map(|order| order.verdicts()).unwrap_or_default();
        for one in moved {
            let verdict = |route: &RouteName| verdicts.get(route)?.as_ref().ok()?.get(&one.group);
            if !one.changed_routes.iter().all(|route| verdict(route).is_some_and(Verdict::is_ready)) {
                one.notes.push(
                    "the other cluster still has its own offsets; to replace them, repeat the command".to_owned(),
                );
            }
        }
    }

    /// Only a request for the offsets of the new home can do without the other cluster.
    async fn is_other_cluster_lost(&self, routes: &BTreeSet<RouteName>) -> Result<bool, RequestError> {
        let errors = self.leading.handle.group_errors();
        let has_failed = routes.iter().any(|route| errors.contains_key(route));
        if !has_failed || !self.request.takes_offsets_from(&self.request.to) {
            return Ok(false);
        }
        let other = self.with_homes(|homes| homes.other_cluster(&self.request.to).clone())?;
        let other = lookup::cluster(&self.leading.handle.state(), &other)?;
        let response = self.server.probes.send(other, TIMEOUT, |admin| admin.cluster_id()).await;
        Ok(response.is_err_and(|error| error.is_outage()))
    }

    async fn without_other_cluster(&self) -> Result<Vec<Outcome>, RequestError> {
        let to = &self.request.to;
        let cluster = lookup::cluster(&self.leading.handle.state(), to)?;
        let names = Vec::from_iter(self.groups.iter().cloned());
        let offsets = self.server.probes.send(cluster, TIMEOUT, move |admin| admin.offsets_of_groups(&names)).await;
        let offsets = offsets.unwrap_or_else(|error| vec![Err(error); self.groups.len()]);
        self.with_homes(|homes| {
            let outcomes = self.groups.iter().zip(offsets).map(|(group, offsets)| match offsets {
                Ok(offsets) if offsets.is_empty() => Outcome::new(
                    group,
                    MoveState::Unknown,
                    format!("it has no offsets at cluster {to}; check the name"),
                ),
                Ok(_) => Outcome::without_other_cluster(homes, to, group),
                Err(error) => Outcome::new(group, MoveState::Waiting, format!("cluster {to} fails too: {error}")),
            });
            outcomes.collect()
        })
    }
}

fn parse_risk(name: &str) -> Result<Risk, RequestError> {
    let risk = Risk::parse(name).filter(|risk| matches!(risk, Risk::UnreadRecords | Risk::RepeatedRecords));
    risk.ok_or_else(|| RequestError::Invalid(format!("accept: has {name:?}; use unread-records or repeated-records")))
}
