//! The rounds of one route.
//!
//! ```text
//!   inspect, report ──> pause ──┬── it has elapsed, or the table needs an inspection ──> inspect
//!                         ^     └── look for an opposite copier ──┬── it has moved ────> inspect
//!                         └───────────────────────────────────────┘
//! ```
//!
//! An *opposite copier* is a route or mirror of another fleet that copies a topic back; a *look* reads its offsets.
//! Each look is a round of its own. So the driver has the only timer, and never cancels a request.

use std::future::pending;
use std::sync::Arc;

use common::clock::now_ms;
use common::ids::{Revision, TopicName};
use kafka_core::error::Error;
use model::condition::Condition;
use model::table::{Command, State};
use parking_lot::Mutex;
use tokio::time::{Instant, sleep_until};

use super::inspection::{Inspector, report, rolling};
use super::memories::Memories;
use super::notes::{self, Notes};
use super::outcome::Inspection;
use super::pause::{Pause, PauseEnd};
use super::view::RouteView;
use super::{deleted_topics, excluded_changelogs, loops};
use crate::LeaderHandle;
use crate::base::context::Context;
use crate::base::table_work::TableWork;
use crate::base::tasks::End;
use crate::clusters::{Cluster, Expected, Pools, REUSE_MAX};
use crate::driver::latest::{Latest, Round};
use crate::driver::route_errors::RouteErrors;
use crate::driver::{self, Driving, Incarnation, Next, RoundOutcome, RoundResult, RouteTask, Stop, each_route};
use crate::observed::Observations;

/// Of each `COMPARISON_CYCLE` inspections, the first ones compare all topics of the route with the other routes.
const THOROUGH_COMPARISONS: u32 = 3;
const COMPARISON_CYCLE: u32 = 20;

/// What the tasks of all routes share.
#[derive(Default)]
pub(super) struct Shared {
    /// Other tasks leave a cluster that fails as a whole to this one.
    pub errors: RouteErrors,
    /// Held from the comparison of new topics until the table has them: see `RouteView::competes_for_targets`.
    /// Partners compete for the direction of a topic.
    admission: tokio::sync::Mutex<()>,
    memories: Mutex<Memories>,
}

/// Watches each route of the table.
pub(crate) fn start(handle: &LeaderHandle, pools: Pools<2>) -> Driving {
    let context = handle.context.clone();
    let observations = handle.observations.clone();
    let shared = handle.shared::<Shared>();
    let work = context.table_work();
    each_route(handle, driver::all, move |route| {
        let memory = shared.memories.lock().of(&context.log.read(), &route.0);
        let inspector = Inspector::new(context.config.is_mirror, memory, context.log.clone());
        TopicsTask {
            context: context.clone(),
            pools: pools.clone(),
            work: work.clone(),
            shared: shared.clone(),
            observations: observations.clone(),
            route,
            inspector: Arc::new(Mutex::new(inspector)),
            pause: None,
            failures: 0,
            inspections: 0,
            compared: None,
        }
    })
}

/// Inspects one incarnation of a route.
pub(super) struct TopicsTask {
    context: Context,
    pools: Pools<2>,
    work: TableWork,
    shared: Arc<Shared>,
    observations: Arc<Observations>,
    route: Incarnation,
    /// A round lends it to a blocking thread and waits for that, so nobody ever waits for the lock.
    inspector: Arc<Mutex<Inspector>>,
    /// `None` before the first inspection.
    pause: Option<Pause>,
    /// Failed inspections in a row.
    failures: u32,
    inspections: u32,
    /// The last revision in which no topic of the route had a conflict with another route.
    compared: Option<Revision>,
}

impl RouteTask for TopicsTask {
    const NAME: &'static str = "topics";
    type Output = Notes;

    async fn round(&mut self, round: &Round<Notes>) -> RoundResult<Notes> {
        if let Some(pause) = &self.pause
            && !self.is_over(pause).await
        {
            return Ok((RoundOutcome::NotDue, self.next_round(pause)));
        }
        let last_view = self.pause.take().map(|pause| pause.view);
        let Some(view) = self.view(last_view).await else {
            self.shared.errors.forget(&self.route.0);
            return Err(Stop::Done);
        };
        let (outcome, end) = self.inspect_and_report(&view, round).await?;
        let pause = Pause::new(view, end, &self.context.log.read());
        let next = self.next_round(&pause);
        self.pause = Some(pause);
        Ok((outcome, next))
    }

    fn conditions(results: &Latest<Notes>, handle: &LeaderHandle, state: &State) -> Vec<Condition> {
        let mut conditions = Vec::new();
        conditions.extend(state.routes().keys().flat_map(|route| deleted_topics::of_route(state, handle, route)));
        for (route, notes) in results.all() {
            conditions.extend(notes.conditions);
            conditions.extend(excluded_changelogs::condition(handle, state, &route, &notes.excluded_changelogs));
        }
        conditions.extend(
            handle.topic_errors().iter().filter_map(|(route, error)| notes::error_condition(state, route, error)),
        );
        conditions
    }

    async fn changed(&mut self) {
        let Some(pause) = &self.pause else { return };
        let mut revisions = self.context.log.revisions();
        sleep_until(pause.earliest_end).await;
        while !self.is_ended_by_table(pause) {
            if revisions.changed().await.is_err() {
                pending::<()>().await;
            }
            driver::linger(&self.context).await;
        }
    }

    fn on_failure(&mut self, _: &Error) {
        self.inspector.lock().restore_memory(&self.route.0);
    }
}

impl TopicsTask {
    async fn inspect_and_report(
        &mut self,
        view: &Arc<RouteView>,
        round: &Round<Notes>,
    ) -> Result<(RoundOutcome<Notes>, PauseEnd), End> {
        let (route, incarnation) = self.route.clone();
        let interval = self.context.config.topics_interval;
        let shared = self.shared.clone();
        let started_at = Instant::now();
        let started_ms = now_ms();
        let mut inspection = match self.inspect(view).await {
            Ok(Some(inspection)) => inspection,
            Ok(None) => return Ok((RoundOutcome::Incomplete, PauseEnd::now())),
            Err(error) => {
                shared.errors.note(&route, "looking at the topics", error);
                self.inspector.lock().restart_grace_periods();
                let end = PauseEnd::after_failure(interval, self.failures);
                self.failures = self.failures.saturating_add(1);
                return Ok((RoundOutcome::Incomplete, end));
            }
        };
        self.failures = 0;
        self.observations.positions.record_source_seen(&route, started_ms);
        self.observations.first_offsets.note(&route, std::mem::take(&mut inspection.committed));
        shared.errors.clear(&route);
        let notes = std::mem::take(&mut inspection.notes);
        // Before the table changes, so that no request sees a new topic without its conditions.
        round.publish(notes.clone());

        let competes = (view.competes_for_targets || view.has_partner) && !inspection.reports.is_empty();
        let _admission = if competes { Some(shared.admission.lock().await) } else { None };
        let may_roll = std::mem::take(&mut inspection.may_roll);
        let inspection = self.compare(inspection).await;
        let regular = if self.is_watching() { interval } else { inspection.interval(view, interval) };
        let end = PauseEnd::after(&inspection, started_at.elapsed(), regular, interval, &self.pools);
        report::report(&self.context, &route, incarnation, inspection).await?;
        self.join_rolling(may_roll).await?;
        Ok((RoundOutcome::Complete(notes), end))
    }

    /// The route in the current table; `None` if it is gone.
    async fn view(&mut self, last: Option<Arc<RouteView>>) -> Option<Arc<RouteView>> {
        if last.as_ref().is_some_and(|view| view.revision == self.context.log.read().revision()) {
            return last;
        }
        let log = self.context.log.clone();
        let (route, incarnation) = self.route.clone();
        // The last view is dropped afterwards, so its compiled patterns are reused.
        self.work.run(move || RouteView::of(&log.read(), &route, incarnation).map(Arc::new)).await
    }

    /// `None` if the route has ended, or has other clusters now.
    async fn inspect(&mut self, view: &Arc<RouteView>) -> Result<Option<Inspection>, Error> {
        let expect = {
            let (inspector, view) = (self.inspector.clone(), view.clone());
            move |expected: &mut [Expected; 2]| inspector.lock().expect(&view, expected)
        };
        let (inspector, earlier) = (self.inspector.clone(), view.clone());
        let log = self.context.log.clone();
        let (route, incarnation) = self.route.clone();
        let queued_at = Instant::now();
        let inspect = move |clusters: &[Cluster; 2]| {
            if queued_at.elapsed() < REUSE_MAX || earlier.revision == log.read().revision() {
                return inspector.lock().inspect(&earlier, clusters).map(Some);
            }
            // The table has changed during a long wait for a thread. The round's responses may be older than the new view.
            let view = RouteView::of(&log.read(), &route, incarnation);
            let view = view.filter(|view| (&view.source, &view.target) == (&earlier.source, &earlier.target));
            let Some(view) = view else { return Ok(None) };
            if view.has_same_rows(&earlier) {
                // With many routes, the changes are those of others. Requests of its own would delay all routes further.
                return inspector.lock().inspect(&view, clusters).map(Some);
            }
            inspector.lock().inspect(&view, &clusters.each_ref().map(Cluster::fresh)).map(Some)
        };
        self.pools.run([&view.source, &view.target], expect, inspect).await
    }

    /// Makes topics wait that conflict with another route. Without news, and with the same table, the result would be the same.
    async fn compare(&mut self, mut inspection: Inspection) -> Inspection {
        let revision = self.context.log.read().revision();
        let is_thorough = self.inspections % COMPARISON_CYCLE < THOROUGH_COMPARISONS && self.compared != Some(revision);
        self.inspections = self.inspections.wrapping_add(1);
        if !is_thorough && inspection.reports.is_empty() {
            return inspection;
        }
        let log = self.context.log.clone();
        let route = self.route.0.clone();
        let compared = self.work.run(move || {
            loops::conflicts::hold_back(&log.read(), &route, &mut inspection, is_thorough);
            inspection
        });
        let inspection = compared.await;
        self.compared = (is_thorough && inspection.reports.is_empty()).then_some(revision);
        inspection
    }

    async fn join_rolling(&mut self, candidates: Vec<TopicName>) -> Result<(), End> {
        if candidates.is_empty() {
            return Ok(());
        }
        let log = self.context.log.clone();
        let route = self.route.0.clone();
        let topics = self.work.run(move || rolling::joining(&log.read(), &route, candidates)).await;
        let route = &self.route.0;
        let commands =
            Vec::from_iter(topics.into_iter().map(|topic| Command::JoinRolling { route: route.clone(), topic }));
        report::propose_all(&self.context, &commands).await
    }

    async fn is_over(&self, pause: &Pause) -> bool {
        pause.has_elapsed() || self.is_ended_by_table(pause) || self.has_opposite_news(&pause.view).await
    }

    fn is_ended_by_table(&self, pause: &Pause) -> bool {
        pause.is_ended_by(&self.context.log.read(), &self.route)
    }

    /// Whether a known copier in the opposite direction has moved, or the target must be searched for one.
    async fn has_opposite_news(&self, view: &Arc<RouteView>) -> bool {
        let (inspector, own) = (self.inspector.clone(), view.clone());
        let look = move |[_, target]: &[Cluster; 2]| {
            let opposite = &mut inspector.lock().opposite;
            if opposite.is_watching() {
                Ok(opposite.watch(target.admin()))
            } else {
                opposite.needs_search(target, &own.groups_at_target, Instant::now())
            }
        };
        // A clone, because these quick requests must not hide that the inspections of the route are slow.
        self.pools.clone().run([&view.source, &view.target], |_| (), look).await == Ok(true)
    }

    fn is_watching(&self) -> bool {
        self.inspector.lock().opposite.is_watching()
    }

    fn next_round(&self, pause: &Pause) -> Next {
        Next::At(pause.next_round(self.is_watching(), self.context.config.topics_interval, &self.pools))
    }
}
