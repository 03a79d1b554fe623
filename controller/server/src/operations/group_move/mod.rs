//! Moves consumer groups between two clusters.
//!
//! ```text
//!   sync and decide ──> correct the homes ──> overwrite ──> the table gets the new home ──> one more sync
//!                       └── only if needed; each syncs ──┘
//!                           and decides again
//! ```
//!
//! The destination becomes the home last, in one log entry for all routes. So an interrupted request can be repeated. A
//! request does not wait for consumers: it says what each group waits for, and the client repeats it.

mod find_route;
mod lost_cluster;
mod outcome;
mod streams;

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use common::by_side::BySide;
use common::command;
use common::ids::{ClusterName, RouteName};
use common::states::MoveState;
use leader::RequestContext;
use leader::base::errors::RequestError;
use leader::base::lookup;
use leader::clusters::probes::TIMEOUT;
use leader::routes::coverage::denied_groups;
use leader::routes::groups::homes::Homes;
use leader::routes::groups::{GroupStatus, MoveOptions, MoveRequest, PendingMove};
use model::table::{Command, Rejection, Risk};
use proto::v1;

use crate::base::{Leadership, Server, parse};
use find_route::find_route;
use outcome::GroupOutcome;
use streams::InternalTopics;

/// Bounds the size of a log entry.
const GROUPS_MAX: usize = 1_000;
/// The limits of the wait for a sync. The sync after a move gets the shorter one.
const WAIT_MIN: Duration = Duration::from_secs(5);
const WAIT_MAX: Duration = Duration::from_secs(60);

struct Mover<'a> {
    server: &'a Server,
    leading: Leadership,
    route: RouteName,
    options: MoveOptions,
    groups: BTreeSet<String>,
    switches_topics: bool,
}

/// The result of one sync of each route.
struct Round {
    /// Until it is dropped, no sync commits for the groups that have stopped.
    pending: Option<Arc<PendingMove>>,
    outcomes: Vec<GroupOutcome>,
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
        let route = parse::filter(&request.route)?;
        let switches_topics = request.with_topics;
        let options = MoveOptions {
            to: parse::name(&request.to)?,
            offsets_from: parse::filter(&request.offsets_from)?,
            accepted: request.accept.iter().map(String::as_str).map(parse_risk).collect::<Result<_, _>>()?,
            is_dry_run: request.dry_run,
            assumes_stopped: request.assume_stopped,
            removes_members: request.remove_members,
        };
        let leading = server.confirmed().await?;
        let syncs = leading.handle.groups();
        let route = match route {
            Some(route) => route,
            None => find_route(&leading.handle.state(), &syncs, &groups, &options.to)?,
        };
        Ok(Self { server, leading, route, options, groups, switches_topics })
    }

    fn with_homes<T>(&self, read: impl FnOnce(&Homes<'_>) -> T) -> Result<T, RequestError> {
        let syncs = self.leading.handle.groups();
        let state = self.leading.handle.state();
        let homes =
            Homes::of(&state, &syncs, &self.route).ok_or_else(|| Rejection::UnknownRoute(self.route.clone()))?;
        Ok(read(&homes))
    }

    /// The cluster that the groups leave.
    fn other_cluster(&self) -> Result<ClusterName, RequestError> {
        self.with_homes(|homes| homes.other_cluster(&self.options.to).clone())
    }

    /// Refuses what is known before a sync. Returns the routes that select one of the groups.
    fn check(&self, homes: &Homes<'_>) -> Result<BTreeSet<RouteName>, RequestError> {
        let MoveOptions { to, offsets_from, .. } = &self.options;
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
    ) -> Result<Vec<GroupOutcome>, RequestError> {
        let mut request = MoveRequest {
            options: self.options.clone(),
            groups: self.groups.clone(),
            routes: routes.clone(),
            overwritten: BTreeSet::new(),
        };
        let mut round = self.decide(&request, wait).await?;
        // Members that have joined since are not those that the operator meant.
        request.options.removes_members = false;
        if self.may_act(&round.outcomes) && round.outcomes.iter().any(GroupOutcome::has_wrong_home) {
            round = self.correct_homes(context, &request, round, wait).await?;
        }
        if self.may_act(&round.outcomes) && round.outcomes.iter().any(GroupOutcome::needs_overwrite) {
            round = self.overwrite(request, round, wait).await?;
        }
        let Round { pending, mut outcomes } = round;
        self.change_homes(context, &mut outcomes).await?;
        drop(pending);
        self.explain_unknown(&mut outcomes).await?;
        self.sync_again(&mut outcomes).await;
        Ok(outcomes)
    }

    /// Nothing is changed if a group is refused or unknown.
    fn may_act(&self, outcomes: &[GroupOutcome]) -> bool {
        !self.options.is_dry_run && !outcomes.iter().any(GroupOutcome::has_failed)
    }

    /// Syncs each route once, and refuses the groups that would come to harm.
    async fn decide(&self, request: &MoveRequest, wait: Duration) -> Result<Round, RequestError> {
        let mut round = self.sync(request, wait).await?;
        if self.switches_topics {
            self.confirm_internal_topics(&mut round.outcomes).await?;
        }
        if !self.options.accepted.contains(&Risk::RepeatedRecords) {
            self.protect_streams_state(&mut round.outcomes).await?;
        }
        let from = self.other_cluster()?;
        round.outcomes.iter_mut().for_each(|one| one.refuse_unless_exact(&self.options, &from));
        Ok(round)
    }

    async fn sync(&self, request: &MoveRequest, wait: Duration) -> Result<Round, RequestError> {
        let handle = &self.leading.handle;
        let pending = tokio::select! {
            biased;
            () = self.leading.over.cancelled() => return Err(RequestError::NotLeading(self.server.why_not_leading())),
            pending = handle.sync_for_move(request, wait) => pending,
        };
        let Some(pending) = pending else {
            let why = "another request is moving one of these groups";
            let outcomes =
                request.groups.iter().map(|group| GroupOutcome::new(group, MoveState::Waiting, why)).collect();
            return Ok(Round { pending: None, outcomes });
        };
        let results = pending.results();
        let mut syncs = handle.groups();
        syncs.extend(results.iter().filter_map(|(route, result)| Some((route.clone(), result.clone().ok()?))));
        let state = handle.state();
        let homes =
            Homes::of(&state, &syncs, &self.route).ok_or_else(|| Rejection::UnknownRoute(self.route.clone()))?;
        let from = homes.other_cluster(&request.options.to);
        let mut outcomes = Vec::new();
        for group in &request.groups {
            let mut outcome = GroupOutcome::of(&homes, &request.options, group, &results);
            if outcome.can_arrive() {
                outcome.internal_topics = InternalTopics::of(&state, &syncs, &homes, group, from);
            }
            outcomes.push(outcome);
        }
        Ok(Round { pending: Some(pending), outcomes })
    }

    /// A group that has run at its standby has its progress there. So that cluster first becomes its home, and the
    /// next sync translates from there.
    async fn correct_homes(
        &self,
        context: &RequestContext,
        request: &MoveRequest,
        earlier: Round,
        wait: Duration,
    ) -> Result<Round, RequestError> {
        self.set_homes(context, &earlier.outcomes, GroupOutcome::reversed_routes, &self.other_cluster()?).await?;
        drop(earlier);
        self.decide(request, wait).await
    }

    /// Lets a sync replace the offsets at the destination that an ordinary one leaves alone.
    async fn overwrite(&self, mut request: MoveRequest, earlier: Round, wait: Duration) -> Result<Round, RequestError> {
        drop(earlier.pending);
        let groups = earlier.outcomes.iter().filter(|one| one.needs_overwrite());
        request.overwritten = groups.map(|one| one.row.group.clone()).collect();
        let mut round = self.decide(&request, wait).await?;
        // Only the earlier round has seen how far the offsets were set back.
        for (outcome, earlier) in round.outcomes.iter_mut().zip(earlier.outcomes) {
            if let Some(arrival) = &mut outcome.arrival {
                arrival.repeated_max = arrival.repeated_max.max(earlier.repeated_max());
            }
        }
        Ok(round)
    }

    /// A cluster does not list a group that it denies, so no sync finds that.
    async fn explain_unknown(&self, outcomes: &mut [GroupOutcome]) -> Result<(), RequestError> {
        let unknown = Vec::from_iter(outcomes.iter_mut().filter(|one| one.state == MoveState::Unknown));
        if unknown.is_empty() {
            return Ok(());
        }
        let from = self.other_cluster()?;
        let cluster = lookup::cluster(&self.leading.handle.state(), &from)?;
        let names = Vec::from_iter(unknown.iter().map(|one| one.row.group.clone()));
        let denied = self.server.probes.send(cluster, TIMEOUT, move |admin| denied_groups(admin, &names)).await;
        for one in unknown {
            match &denied {
                Ok(denied) if denied.contains(&one.row.group) => {
                    let why = format!(
                        "access to it is denied at cluster {from}; grant Describe on the group, or check the name"
                    );
                    *one = GroupOutcome::new(&one.row.group, MoveState::Refused, why);
                }
                Ok(_) => {}
                Err(error) => one.row.notes.push(format!("cluster {from} may hide it: {error}")),
            }
        }
        Ok(())
    }

    async fn change_homes(&self, context: &RequestContext, outcomes: &mut [GroupOutcome]) -> Result<(), RequestError> {
        if !self.may_act(outcomes) {
            return Ok(());
        }
        for outcome in outcomes.iter_mut() {
            if outcome.needs_overwrite() || outcome.has_wrong_home() {
                outcome.revoke(MoveState::Waiting, "its translated offsets are not committed yet".to_owned());
            } else if outcome.state == MoveState::Ready {
                outcome.state = MoveState::Moved;
            }
        }
        self.set_homes(context, outcomes, |one| one.changed_routes.clone(), &self.options.to).await
    }

    async fn set_homes(
        &self,
        context: &RequestContext,
        outcomes: &[GroupOutcome],
        routes_of: fn(&GroupOutcome) -> BTreeSet<RouteName>,
        to: &ClusterName,
    ) -> Result<(), RequestError> {
        let moves = outcomes.iter().map(|one| (&one.row.group, routes_of(one)));
        let commands = Command::move_groups(moves, to);
        self.server.change_all(context, commands).await
    }

    /// Lets the lists show the new homes. If the offsets were taken from there, that also repairs the old ones.
    async fn sync_again(&self, outcomes: &mut [GroupOutcome]) {
        let moved = Vec::from_iter(outcomes.iter_mut().filter(|one| one.state == MoveState::Moved));
        let to = &self.options.to;
        let request = MoveRequest {
            options: MoveOptions {
                offsets_from: self.options.offsets_from.clone().filter(|cluster| cluster == to),
                ..MoveOptions::towards(to.clone())
            },
            groups: moved.iter().map(|one| one.row.group.clone()).collect(),
            routes: moved.iter().flat_map(|one| one.changed_routes.clone()).collect(),
            overwritten: BTreeSet::new(),
        };
        let pending = self.leading.handle.sync_for_move(&request, WAIT_MIN).await;
        if request.options.offsets_from.is_none() {
            return;
        }
        let results = pending.map(|pending| pending.results()).unwrap_or_default();
        for one in moved {
            let status = |route: &RouteName| results.get(route)?.as_ref().ok()?.group(&one.row.group);
            if !one.changed_routes.iter().all(|route| status(route).is_some_and(GroupStatus::has_translated_offsets)) {
                let note = "the other cluster still has its own offsets; to replace them, repeat the command";
                one.row.notes.push(note.to_owned());
            }
        }
    }
}

fn parse_risk(name: &str) -> Result<Risk, RequestError> {
    let risk = Risk::parse(name).filter(|risk| matches!(risk, Risk::UnreadRecords | Risk::RepeatedRecords));
    risk.ok_or_else(|| RequestError::Invalid(format!("accept: has {name:?}; use unread-records or repeated-records")))
}
