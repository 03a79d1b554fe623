//! The task that syncs the groups of a route, and stores in the table what the next leader must know.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use common::by_side::BySide;
use common::config::ClusterConfig;
use common::ids::{ClusterName, Revision, RouteName};
use common::reason::Side;
use kafka_core::client::reader::Cancellation;
use kafka_core::error::{Error, ErrorKind};
use model::condition::Condition;
use model::table::{Command, State};
use parking_lot::Mutex;
use tokio::time::Instant;

use super::advice;
use super::decide::translations::{self, Pace};
use super::homes::{Homes, Syncs};
use super::memory::age::Ages;
use super::memory::{Memory, OffsetsByGroup};
use super::move_requests::{MoveRequests, RouteMoves};
use super::read::source_offsets;
use super::shared::SharedTopics;
use super::status::{GroupStatus, SyncResult};
use super::sync::{SyncInput, Synced, Syncer};
use super::view::GroupsView;
use crate::LeaderHandle;
use crate::base::context::Context;
use crate::base::entries::entries;
use crate::clusters::{Pools, REUSE_MAX};
use crate::driver::latest::{Latest, Round};
use crate::driver::route_errors::RouteErrors;
use crate::driver::{self, Driving, Incarnation, Next, RoundOutcome, RoundResult, RouteTask, Stop, each_route};
use crate::observed::Observations;

/// The interval of syncs.
const INTERVAL: Duration = Duration::from_secs(2);
/// After a sync, a route pauses for `min(2 * duration of the sync, PAUSE_MAX)`, and then until the next multiple of
/// `INTERVAL`.
const PAUSE_MAX: Duration = Duration::from_secs(1);
/// The pause after a sync that has changed which groups the route follows.
const AFTER_RECORD: Duration = Duration::from_millis(100);

/// What the syncs of all routes share.
#[derive(Debug, Default)]
pub(crate) struct Shared {
    pub errors: RouteErrors,
    topics: Arc<SharedTopics>,
    pub moves: MoveRequests,
    /// By the name of the route and the revision that added it.
    memories: Mutex<BTreeMap<(RouteName, Revision), SharedMemory>>,
    /// `Memory::at_switch` for the next sync of a reverse route.
    pub switched: Mutex<BTreeMap<RouteName, OffsetsByGroup>>,
    /// See `Pace::changes`.
    budget_until: Mutex<Option<Instant>>,
}

type SharedMemory = Arc<Mutex<Memory>>;

impl Shared {
    fn memory(&self, state: &State, name: &RouteName) -> SharedMemory {
        let Some(route) = state.routes().get(name) else { return SharedMemory::default() };
        self.memories.lock().entry((name.clone(), route.offsets_since)).or_default().clone()
    }

    fn forget_if_ended(&self, state: &State, name: &RouteName) {
        let route = state.routes().get(name);
        if route.is_none() {
            self.switched.lock().remove(name);
        }
        self.memories.lock().retain(|(other, added), _| {
            other != name
                || route.is_some_and(|route| {
                    route.offsets_since == *added && route.settings.groups.is_some() && route.is_active()
                })
        });
    }

    fn record_sync(&self, route: &RouteName, result: &Result<SyncResult, Error>) {
        let failure = match result {
            Ok(result) => result.list_error.as_ref().or_else(|| result.groups.iter().find_map(GroupStatus::failure)),
            Err(error) => Some(error),
        };
        match failure {
            Some(error) => self.errors.note(route, "keeping consumer groups at the target", error.clone()),
            None => self.errors.clear(route),
        }
    }
}

/// Syncs each route that commits group offsets, or shares a target topic with one that does.
///
/// `pools` runs blocking Kafka calls, with one pool for each pair of source and target cluster.
pub(crate) fn start(handle: &LeaderHandle, pools: Pools<2>) -> Driving {
    let context = handle.context.clone();
    let observations = handle.observations.clone();
    let shared = handle.shared::<Shared>();
    let results = handle.results::<GroupsTask>();
    each_route(handle, driver::all, move |incarnation| {
        // A task that restarts after the end of its route must still clear its error.
        let commits_groups = driver::current_route(&context.log.read(), &incarnation)
            .is_none_or(|route| route.settings.groups.is_some());
        GroupsTask {
            context: context.clone(),
            observations: observations.clone(),
            pools: pools.clone(),
            shared: shared.clone(),
            results: results.clone(),
            incarnation,
            commits_groups,
            cached_syncer: None,
            cached_view: None,
            ages: Ages::default(),
            pace: Pace::default(),
        }
    })
}

type SharedSyncer = Arc<Mutex<Syncer>>;

/// Syncs a route until it is removed or switched. A route that is added again is a new incarnation, with a new task.
pub(crate) struct GroupsTask {
    context: Context,
    observations: Arc<Observations>,
    pools: Pools<2>,
    shared: Arc<Shared>,
    results: Latest<Option<SyncResult>>,
    incarnation: Incarnation,
    commits_groups: bool,
    cached_syncer: Option<(BySide<ClusterConfig>, SharedSyncer)>,
    cached_view: Option<Arc<GroupsView>>,
    ages: Ages,
    pace: Pace,
}

impl GroupsTask {
    /// Whether a switch has left the group at its home because it also reads topics that are not switched.
    fn stays_with_topics(&self, group: &str) -> bool {
        let syncs = syncs(&self.results);
        let state = self.context.log.read();
        let Some(homes) = Homes::of(&state, &syncs, &self.incarnation.0) else { return false };
        homes.status(homes.name, group).is_some_and(|status| !homes.unswitched_topics(status).is_empty())
    }

    /// Adds the translations to the result of a sync. Returns the commands that are due for them.
    fn record_translations(&mut self, sync: &mut SyncResult, before: &SyncResult) -> Vec<Command> {
        let state = self.context.log.read();
        let Some(route) = driver::current_route(&state, &self.incarnation) else { return Vec::new() };
        if sync.failure.is_none() {
            sync.translations = Arc::new(translations::after_sync(route, &before.translations, sync));
        }
        let budget_until = &mut self.shared.budget_until.lock();
        let changes = self.pace.changes(
            &route.synced.translations,
            sync,
            state.has_newest_format(),
            budget_until,
            Instant::now(),
        );
        let (route, incarnation) = &self.incarnation;
        let command = |changes| Command::UpdateSynced { route: route.clone(), incarnation: *incarnation, changes };
        entries(changes, |_| 1).into_iter().map(command).collect()
    }

    /// Publishes the result of a sync, and proposes what it has decided.
    async fn store(
        &mut self,
        round: &Round<Option<SyncResult>>,
        result: Result<Synced, Error>,
        requested: &RouteMoves,
        homes: BySide<ClusterName>,
        started_at: Instant,
    ) -> RoundResult<Option<SyncResult>> {
        let route = &self.incarnation.0.clone();
        let is_complete = result.is_ok();
        let for_moves = match &result {
            Ok(Synced { why_incomplete: Some(why), .. }) => Err(why.clone()),
            Ok(synced) => Ok(synced.result.clone()),
            Err(error) => Err(format!("the sync of route {route} fails: {error}")),
        };
        let mut new_homes = result.as_ref().map(|synced| synced.new_homes.clone()).unwrap_or_default();
        let records = result.as_ref().map(|synced| synced.records.clone()).unwrap_or_default();
        let mut has_recorded = false;
        for command in records {
            let before = self.context.log.read().revision();
            self.context.propose_or_log(command).await?;
            has_recorded |= self.context.log.read().revision() != before;
        }
        if self.commits_groups {
            let result = result.map(|synced| SyncResult {
                current_at: Arc::new(self.ages.update(&synced.result.groups, started_at)),
                ..synced.result
            });
            self.shared.record_sync(route, &result);
            let before = round.last().unwrap_or_default();
            let mut sync = match result {
                Ok(result) => SyncResult { started_at: Some(started_at), ..result },
                Err(error) => SyncResult { failure: Some(error), ..before.clone() },
            };
            for command in self.record_translations(&mut sync, &before) {
                self.context.propose_or_log(command).await?;
            }
            round.publish(Some(sync));
        }
        let outcome = if is_complete { RoundOutcome::Complete(round.last()) } else { RoundOutcome::Incomplete };
        requested.respond(route, &for_moves);
        new_homes.source.retain(|group| !self.stays_with_topics(group));
        for home in Side::BOTH {
            let groups = std::mem::take(&mut new_homes[home]);
            let to = homes[home].clone();
            if !groups.is_empty() {
                self.context.propose_or_log(Command::MoveGroups { routes: [route.clone()].into(), groups, to }).await?;
            }
        }
        if has_recorded {
            // The first commits of those groups have waited for the table.
            return Ok((outcome, Next::At(Instant::now() + AFTER_RECORD)));
        }
        Ok((outcome, Next::At(self.pools.next_tick(INTERVAL, (started_at.elapsed() * 2).min(PAUSE_MAX)))))
    }
}

impl RouteTask for GroupsTask {
    const NAME: &'static str = "groups";
    /// `None` if the route commits no offsets.
    type Output = Option<SyncResult>;

    async fn round(&mut self, round: &Round<Self::Output>) -> RoundResult<Self::Output> {
        let route = &self.incarnation.0.clone();
        // `access` creates Kafka clients.
        let access = self.pools.access();
        if driver::current_route(&self.context.log.read(), &self.incarnation).is_none() {
            if self.commits_groups {
                self.shared.errors.forget(route);
            }
            self.shared.forget_if_ended(&self.context.log.read(), route);
            return Err(Stop::Done);
        }
        let requested = Arc::new(self.shared.moves.of(route));
        let may_have_work = self.commits_groups || !self.shared.topics.is_empty();
        // The view is a snapshot of the route's settings and topics.
        if !may_have_work {
            self.cached_view = None;
        } else if self.cached_view.as_ref().is_none_or(|view| view.revision != self.context.log.read().revision()) {
            self.cached_view = GroupsView::of(&self.context.log.read(), &self.incarnation).map(Arc::new);
        }
        let Some(view) = self.cached_view.clone() else {
            self.cached_syncer = None;
            self.pools.release();
            return Ok((RoundOutcome::Idle, Next::At(self.pools.next_tick(INTERVAL, Duration::ZERO))));
        };
        let clusters = BySide { source: view.source.clone(), target: view.target.clone() };
        let started_at = Instant::now();
        let syncer = match self.cached_syncer.take() {
            Some((cached_clusters, syncer)) if cached_clusters == clusters => syncer,
            _ => {
                let memory = self.shared.memory(&self.context.log.read(), route);
                let syncer = Syncer::new(access.clone(), self.shared.topics.clone(), memory);
                Arc::new(Mutex::new(syncer))
            }
        };
        let announcing_syncer = syncer.clone();
        let running_syncer = syncer.clone();
        let running_moves = requested.clone();
        let homes = clusters.as_ref().map(|cluster| cluster.name.clone());
        let announced_view = view.clone();
        let is_awaited = round.is_awaited();
        let context = self.context.clone();
        let observations = self.observations.clone();
        let log = self.context.log.clone();
        let shared = self.shared.clone();
        let synced_route = self.incarnation.clone();
        let cancellation = Cancellation::default();
        let _cancel_on_drop = cancellation.on_drop();
        // The first closure lists the groups and partitions that the sync expects to request, so that the routes of a
        // pool can share requests. The second one runs the sync.
        let result = self.pools.run(
            [&clusters.source, &clusters.target],
            move |expected| announcing_syncer.lock().announce_requests(&announced_view, expected),
            move |[source, target]| {
                // The route may have been paused or switched while it waited for a thread. The view is trusted for as
                // long as the pool reuses responses (`REUSE_MAX`). After that, it must still be right about whether
                // the route runs, and about the shared topics.
                let is_current = started_at.elapsed() < REUSE_MAX
                    || GroupsView::of(&log.read(), &synced_route)
                        .is_some_and(|now| now.is_running == view.is_running && now.shared == view.shared);
                if !is_current {
                    return Ok(None);
                }
                let switched = shared.switched.lock().remove(&view.route);
                if let Some(offsets) = switched {
                    running_syncer.lock().on_switch(offsets);
                }
                running_syncer.lock().sync(SyncInput {
                    view: &view,
                    clusters: BySide { source, target },
                    requested: &running_moves,
                    cancellation: &cancellation,
                    is_awaited,
                    reports: &|| source_offsets::reports(&context, &observations, &view.route),
                    is_current: &|| {
                        log.has_lease() && !cancellation.is_cancelled() && view.is_current(&log.read(), &synced_route)
                    },
                })
            },
        );
        let Some(result) = result.await.transpose() else {
            self.cached_syncer = Some((clusters, syncer));
            let next = if self.context.log.has_lease() { Next::now() } else { Next::At(Instant::now() + PAUSE_MAX) };
            return Ok((RoundOutcome::Incomplete, next));
        };
        // After an authentication error, the syncer is dropped. The next one's clients read the secrets again.
        if !result.as_ref().is_err_and(|error| error.kind == ErrorKind::Authentication) {
            self.cached_syncer = Some((clusters, syncer));
        }
        self.store(round, result, &requested, homes, started_at).await
    }

    fn conditions(_: &Latest<Self::Output>, handle: &LeaderHandle, state: &State) -> Vec<Condition> {
        let mut conditions = advice::sync_conditions(state, &handle.groups());
        conditions.extend(handle.group_errors().iter().map(|(route, error)| advice::error_condition(route, error)));
        conditions
    }

    fn on_failure(&mut self, error: &Error) {
        self.results.amend(&self.incarnation.0, |last| {
            if let Some(result) = last {
                result.failure = Some(error.clone());
            }
        });
    }
}

pub(crate) fn syncs(results: &Latest<Option<SyncResult>>) -> Syncs {
    results.all().into_iter().filter_map(|(route, sync)| Some((route, sync?))).collect()
}
