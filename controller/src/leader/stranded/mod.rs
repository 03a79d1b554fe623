//! Counts the records that switches have left at old sources, and ends recoveries. See `docs/design/stranded.md`.
//!
//! ```text
//! view (the table) ──> observe: topics and ends ──> scan: locate once, then count ──> cursors (the table), report
//! ```
//!
//! - It writes nothing to Kafka. Workers copy stranded records, on an internal route.
//! - Each scan starts from the table, so an election loses at most one scan.

mod count;
mod locate;
mod observe;
mod reports;
mod scan;
#[cfg(test)]
mod stranded_test;
mod view;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use common::ids::{Revision, RouteName, TopicName};
use tokio::time::{Instant, sleep, timeout};

use crate::leader::base::context::Context;
use crate::leader::base::each_route::{Incarnation, each_route};
use crate::leader::base::table_work::TableWork;
use crate::leader::base::tasks::End;
use crate::leader::clusters::Pools;
use crate::state::{Command, HandedTopic, State, StrandedAction};
use observe::{Observed, is_recovered};
use view::View;

pub use reports::{Cleanup, Findings, Obstacle, Report, Reports};

/// The pause between two scans, and the same while a count is incomplete or a recovery runs.
const PAUSE: Duration = Duration::from_secs(5);
const PAUSE_WHILE_BUSY: Duration = Duration::from_millis(500);
/// The least pause for each cursor that was written. It limits a route to about 5 kB of log per second.
const PAUSE_PER_CURSOR: Duration = Duration::from_millis(10);
/// After this time, the reverse route has committed a trail that covers the observed ends. It commits once a second.
const COMMITTED_WITHIN: Duration = Duration::from_millis(1_200);
/// About 50 kB. A topic counts for a few cursors, and is never split.
const CURSORS_PER_ENTRY: usize = 500;
const CURSORS_PER_TOPIC: usize = 3;

/// Watches each route. One without handovers sends no requests.
pub(crate) async fn run(context: Context, pools: Pools<2>, reports: Arc<Reports>) -> Option<End> {
    let work = context.table_work();
    let routes =
        |state: &State| state.routes().iter().map(|(name, route)| (name.clone(), route.offsets_since)).collect();
    each_route(&context, routes, |route| {
        let task = RouteTask { context: context.clone(), pools: pools.clone(), route, cursors_written: 0 };
        task.run(work.clone(), reports.clone())
    })
    .await
}

struct RouteTask {
    context: Context,
    pools: Pools<2>,
    route: Incarnation,
    /// By the last scan.
    cursors_written: u32,
}

impl RouteTask {
    async fn run(mut self, mut work: TableWork, reports: Arc<Reports>) -> Option<End> {
        let (route, added) = self.route.clone();
        while self.context.log.read().routes().get(&route).is_some_and(|row| row.offsets_since == added) {
            let begun = Instant::now();
            if self.version().is_none() {
                self.pools.release();
                let _ = timeout(PAUSE, self.wait_for_change(None)).await;
                continue;
            }
            let log = self.context.log.clone();
            let name = route.clone();
            let Some(view) = work.run(move || View::of(&log.read(), &name).map(Arc::new)).await else { continue };
            let scanned = view.route.handovers_changed();
            self.cursors_written = 0;
            let mut findings = self.scan(&view).await;
            if let Ok(findings) = &mut findings {
                let open = findings.open_transactions.values_mut().flatten();
                reports.transactions.lock().measure(&view.config.source.name, open, Instant::now());
            }
            let is_complete = findings.as_ref().is_ok_and(|findings| findings.obstacles.is_empty());
            let pause = if is_complete && view.recovery.is_none() { PAUSE } else { PAUSE_WHILE_BUSY };
            if !matches!(findings, Err(Obstacle::Outdated)) {
                reports.set(&route, Report { begun, revision: view.revision, findings });
            }
            drop(view);
            let is_needed = async {
                tokio::select! {
                    () = reports.wait_for_request(&route, begun) => {}
                    () = self.wait_for_change(scanned) => {}
                }
            };
            let _ = timeout(pause.max(PAUSE_PER_CURSOR * self.cursors_written), is_needed).await;
        }
        reports.clear(&route);
        None
    }

    async fn wait_for_change(&self, scanned: Option<Revision>) {
        let mut revisions = self.context.log.revisions();
        while self.version() == scanned {
            if revisions.changed().await.is_err() {
                std::future::pending::<()>().await;
            }
        }
    }

    /// Scans once, and writes the result to the table.
    async fn scan(&mut self, view: &Arc<View>) -> Result<Findings, Obstacle> {
        let clusters = [&view.config.source, &view.config.target];
        if let Some(recovery) = &view.recovery {
            let of = view.clone();
            if self.pools.run(clusters, |_| (), move |[source, _]| is_recovered(&of, source)).await? {
                self.apply(StrandedAction::Finish { recovery: recovery.name.clone() }).await?;
                return Err(Obstacle::Outdated);
            }
        }
        let of = view.clone();
        let observed = self.pools.run(clusters, |_| (), move |[source, _]| Observed::of(&of, source)).await?;
        if observed.has_grown() {
            sleep(COMMITTED_WITHIN).await;
        }
        let of = view.clone();
        let access = self.pools.access();
        let scanned =
            self.pools.run(clusters, |_| (), move |clusters| scan::scan(&of, observed, clusters, &*access)).await?;
        for (handover, topics) in scanned.changed {
            self.cursors_written += topics.values().map(|topic| topic.cursors.len() as u32).sum::<u32>();
            for topics in entries(topics) {
                self.apply(StrandedAction::Note { handover, seen: view.revision, topics }).await?;
            }
        }
        for event in scanned.events {
            let _ = self.context.propose_or_log(Command::RecordEvents(vec![event])).await;
        }
        Ok(scanned.findings)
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
fn entries(topics: BTreeMap<TopicName, HandedTopic>) -> Vec<BTreeMap<TopicName, HandedTopic>> {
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
