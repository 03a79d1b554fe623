//! Counts the records that switches have left at old sources, and ends recoveries. See `docs/design/failover.md#stranded-records`.
//!
//! ```text
//! view (the table) ──> observe: topics and ends ──> scan: locate once, then count ──> cursors (the table), report
//! ```
//!
//! - It writes nothing to Kafka. Workers copy stranded records, on an internal route.
//! - Each scan starts from the table, so an election loses at most one scan.

pub mod account;
mod count;
mod locate;
mod observe;
mod report;
mod scan;
#[cfg(test)]
mod scan_test;
#[cfg(test)]
mod stranded_test;
mod view;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use common::ids::{Revision, RouteName, TopicName};
use futures_util::future::{join_all, try_join_all};
use kafka_core::error::Error;
use logs::compare::transactions::TransactionWatch;
use model::condition::{Code, Condition};
use model::table::{Command, HandedTopic, State, StrandedAction};
use parking_lot::Mutex;
use tokio::time::{Instant, sleep, sleep_until};

use crate::LeaderHandle;
use crate::base::context::Context;
use crate::base::entries::entries;
use crate::base::table_work::TableWork;
use crate::clusters::Pools;
use crate::driver::latest::Round;
use crate::driver::{self, Driving, Incarnation, Next, RoundOutcome, RoundResult, RouteTask, Stop, each_route};
use account::current_conditions;
use observe::{Observed, confirm_recovery};
use view::StrandedView;

pub use account::{account, check, check_removal, gauges, list};
pub use report::{Cleanup, Findings, Obstacle, Report, Reports};

/// The pause between two scans, and the same while a count is incomplete or a recovery runs.
const PAUSE: Duration = Duration::from_secs(5);
const PAUSE_WHILE_BUSY: Duration = Duration::from_millis(500);
/// The least pause for each cursor that was written. It limits a route to about 5 kB of log per second.
const PAUSE_PER_CURSOR: Duration = Duration::from_millis(10);
/// How often a longer pause checks whether the recovery has ended.
const RECOVERY_CHECK_INTERVAL: Duration = Duration::from_secs(1);
/// After this time, the reverse route has committed offset syncs for the observed ends. It commits once a second.
const COMMITTED_WITHIN: Duration = Duration::from_millis(1_200);
/// About 50 kB. A topic counts for a few cursors, and is never split.
const CURSORS_PER_ENTRY: usize = 500;
const CURSORS_PER_TOPIC: usize = 3;

/// Watches each route. One without handovers sends no requests.
pub(crate) fn start(handle: &LeaderHandle, pools: Pools<2>) -> Driving {
    let context = handle.context.clone();
    let transactions = handle.transactions();
    let work = context.table_work();
    each_route(handle, driver::all_as_added, move |route| StrandedTask {
        context: context.clone(),
        pools: pools.clone(),
        work: work.clone(),
        transactions: transactions.clone(),
        route,
        scanned: None,
        cursors_written: 0,
        recovering: None,
    })
}

struct StrandedTask {
    context: Context,
    pools: Pools<2>,
    work: TableWork,
    transactions: Arc<Mutex<TransactionWatch>>,
    route: Incarnation,
    /// The version of the handovers in the last round.
    scanned: Option<Revision>,
    /// The `routine_cursors` of the last scan.
    cursors_written: u32,
    /// The view of the last round, if it has a recovery.
    recovering: Option<Arc<StrandedView>>,
}

impl RouteTask for StrandedTask {
    const NAME: &'static str = "stranded";
    const CODE_IF_FAILED: Option<Code> = Some(Code::StrandedRecords);
    type Output = Report;

    async fn round(&mut self, _: &Round<Report>) -> RoundResult<Report> {
        let (route, added) = self.route.clone();
        if self.context.log.read().routes().get(&route).is_none_or(|row| row.offsets_since != added) {
            return Err(Stop::Done);
        }
        let begun = Instant::now();
        self.scanned = self.version();
        self.recovering = None;
        if self.scanned.is_none() {
            self.pools.release();
            return Ok((RoundOutcome::Idle, Next::At(self.pools.next_tick(PAUSE, Duration::ZERO))));
        }
        let log = self.context.log.clone();
        let Some(view) = self.work.run(move || StrandedView::of(&log.read(), &route).map(Arc::new)).await else {
            return Ok((RoundOutcome::Incomplete, Next::now()));
        };
        self.scanned = view.route.handovers_changed();
        self.cursors_written = 0;
        self.recovering = view.recovery.is_some().then(|| view.clone());
        let mut findings = self.scan(&view).await;
        if let Ok(findings) = &mut findings {
            let open = findings.open_transactions.values_mut().flatten();
            self.transactions.lock().measure(&view.config.source.name, open, Instant::now());
        }
        let is_complete = findings.as_ref().is_ok_and(|findings| findings.obstacles.is_empty());
        let pause = if is_complete && view.recovery.is_none() { PAUSE } else { PAUSE_WHILE_BUSY };
        let outcome = match findings {
            Err(Obstacle::Outdated) => RoundOutcome::Incomplete,
            findings => RoundOutcome::Complete(Report { begun, revision: view.revision, findings }),
        };
        Ok((outcome, Next::At(Instant::now() + pause.max(PAUSE_PER_CURSOR * self.cursors_written))))
    }

    fn conditions(reports: &Reports, _: &LeaderHandle, state: &State) -> Vec<Condition> {
        current_conditions(state, reports)
    }

    async fn changed(&mut self) {
        let mut revisions = self.context.log.revisions();
        let mut check_at = Instant::now() + RECOVERY_CHECK_INTERVAL;
        while self.version() == self.scanned {
            tokio::select! {
                biased;
                () = sleep_until(check_at), if self.recovering.is_some() => {
                    if Box::pin(self.confirm_recovery()).await == Ok(true) {
                        return;
                    }
                    check_at = Instant::now() + RECOVERY_CHECK_INTERVAL;
                }
                changed = revisions.changed() => match changed {
                    Ok(()) => driver::linger(&self.context).await,
                    Err(_) => std::future::pending().await,
                },
            }
        }
    }
}

impl StrandedTask {
    /// Scans once, and writes the result to the table.
    async fn scan(&mut self, view: &Arc<StrandedView>) -> Result<Findings, Obstacle> {
        let clusters = [&view.config.source, &view.config.target];
        if let Some(recovery) = &view.recovery
            && self.confirm_recovery().await?
        {
            self.apply(StrandedAction::Finish { recovery: recovery.name.clone() }).await?;
            return Err(Obstacle::Outdated);
        }
        let of = view.clone();
        let observed = self.pools.run(clusters, |_| (), move |[source, _]| Observed::of(&of, source)).await?;
        if observed.has_grown() {
            sleep(COMMITTED_WITHIN).await;
        }
        let of = view.clone();
        let budget = scan::budget();
        let _cancel = budget.cancellation.on_drop();
        let scanned =
            self.pools.run(clusters, |_| (), move |clusters| scan::scan(&of, observed, clusters, &budget)).await?;
        self.cursors_written = scanned.routine_cursors;
        let mut notes = Vec::new();
        for (handover, topics) in scanned.changed {
            for topics in topic_entries(topics) {
                notes.push(self.apply(StrandedAction::Note { handover, seen: view.revision, topics }));
            }
        }
        try_join_all(notes).await?;
        let mut proposals = Vec::new();
        for events in entries(scanned.events, |_| 1) {
            proposals.push(self.context.propose_or_log(Command::RecordEvents(events)));
        }
        join_all(proposals).await;
        Ok(scanned.findings)
    }

    async fn confirm_recovery(&mut self) -> Result<bool, Error> {
        let Some(view) = &self.recovering else { return Ok(false) };
        let of = view.clone();
        let clusters = [&view.config.source, &view.config.target];
        self.pools.run(clusters, |_| (), move |[source, _]| confirm_recovery(&of, source)).await
    }

    async fn apply(&self, action: StrandedAction) -> Result<(), Obstacle> {
        let proposed = self.context.propose(Command::Stranded { route: self.name().clone(), action }).await;
        proposed.map(drop).map_err(|_| Obstacle::Outdated)
    }

    fn version(&self) -> Option<Revision> {
        self.context.log.read().routes().get(self.name())?.handovers_changed()
    }

    fn name(&self) -> &RouteName {
        &self.route.0
    }
}

/// Splits topics into log entries.
fn topic_entries(topics: BTreeMap<TopicName, HandedTopic>) -> Vec<BTreeMap<TopicName, HandedTopic>> {
    let mut entries = Vec::new();
    let mut room = 0;
    for (name, topic) in topics {
        let size = CURSORS_PER_TOPIC + topic.cursors.len();
        if size > room {
            entries.push(BTreeMap::new());
            room = CURSORS_PER_ENTRY;
        }
        room = room.saturating_sub(size);
        entries.last_mut().expect("the first topic begins an entry").insert(name, topic);
    }
    entries
}

impl LeaderHandle {
    /// The last scans for stranded records.
    pub fn stranded(&self) -> Reports {
        self.results::<StrandedTask>()
    }
}
