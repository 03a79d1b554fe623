//! Watches the topics of both clusters, creates and grows target topics, and reports the results to the table.
//!
//! ```text
//! every few seconds, and when an operator adds a topic; each route in its own task:
//!
//!   view (the table) --look--> source topics --filter--> describe both sides, read stored offsets
//!                                                              |
//!                                                        decide (pure): copy | create | grow | wait
//!                                                              |
//!                         ReportTopics, events, SurveyRoute <--+
//! ```
//!
//! - A failing cluster pauses nothing and blocks no other route. The table keeps its facts, and `status` shows the failure. Each
//!   look creates and grows topics for a limited time, then reports; the next look continues.
//! - A deleted target topic is never created again automatically. A target topic that others created is never grown.
//! - The way back of a switch starts after the copies only if its target still has their originals.
//! - The start of the route applies to the partitions of the first complete look, and only if the group had no offset of
//!   Replisome then. Later partitions start at their earliest record, because `latest` would skip records that arrived before
//!   the leader saw the partition.
//! - `latest` is looked up once and stored as an offset. So it stays the same if a partition is claimed late, or again.
//! - If a cluster does not support an admin call, the leader works without it and adds a note.

mod acls;
mod announcement;
mod clients;
mod config_sync;
pub mod configs;
mod create;
pub mod decide;
#[cfg(test)]
mod decide_test;
mod deletions;
mod filter;
mod inspect;
pub(crate) mod loops;
pub mod notes;
mod opposite;
mod origins;
pub(crate) mod permissions;
pub(crate) mod positions;
pub(crate) mod preview;
pub(crate) mod selection;
mod state_topics;
#[cfg(test)]
mod topics_test;
mod view;
pub(crate) mod way_back;

use std::collections::{BTreeMap, BTreeSet};
use std::future::Future;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use common::blocking::call;
use common::ids::{Revision, RouteName, RoutePartition, TopicName};
use tokio::time::{Instant, sleep, timeout};
use tracing::{info, warn};

use crate::leader::base::context::Context;
use crate::leader::base::each_route::{self, Incarnation, each_route};
use crate::leader::base::entries::entries;
use crate::leader::base::tasks::End;
use crate::leader::clusters::ClusterAccess;
use crate::state::command::{Finding, TopicReport};
use crate::state::{Cause, Command, Effect, Life, Move, Outcome, Slot, State, Step};
use inspect::{Inspection, Inspector, Memory};
use view::{PendingTopics, RouteView};

pub use announcement::is_provisional;
pub use filter::{NameMatcher, Undecided};

/// The pause after a look that changed something, which a cluster shows a moment later.
const AFTER_CHANGE: Duration = Duration::from_millis(100);
/// While the target does not show created topics, the pause is so many times as long as the look. Looks at thousands of topics keep the
/// brokers busy.
const PAUSE_PER_LOOK: u32 = 4;

/// The longest pause after failed looks. Each failure doubles the pause.
const AFTER_FAILURE_MAX: Duration = Duration::from_secs(8);

/// How often to read the offsets of a copier in the opposite direction. Limits how often records are copied back and forth.
const WATCH_EVERY: Duration = Duration::from_millis(250);

/// The first few of so many looks compare all topics of the route with the other routes.
const COMPARISONS: (u32, u32) = (3, 20);

/// Watches each route of the table.
pub(crate) async fn run(context: Context, access: Arc<dyn ClusterAccess>) -> Option<End> {
    let mut memories = BTreeMap::<(RouteName, Option<Revision>), Arc<Mutex<Memory>>>::new();
    each_route(&context, each_route::all, |route| {
        let added = |name: &RouteName| context.log.read().routes().get(name).map(|known| known.offsets_since);
        memories.retain(|(name, revision), _| added(name) == *revision);
        let known = memories.entry((route.0.clone(), added(&route.0))).or_default().clone();
        let inspector = Inspector::new(access.clone(), context.config.may_have_rival, known);
        watch(context.clone(), access.clone(), inspector, route)
    })
    .await
}

/// Watches one route until it is gone.
async fn watch(
    context: Context,
    access: Arc<dyn ClusterAccess>,
    mut inspector: Inspector,
    (route, incarnation): Incarnation,
) -> Option<End> {
    let mut revisions = context.log.revisions();
    let mut work = context.table_work();
    let (mut failures, mut inspections) = (0, 0);
    loop {
        revisions.mark_unchanged();
        let (of, name) = (context.clone(), route.clone());
        let seen = work.run(move || {
            let state = of.log.read();
            (RouteView::of(&state, &name, incarnation), RouteView::pending_topics(&state, &name))
        });
        let (view, pending_topics) = seen.await;
        let Some(view) = view else {
            context.topic_errors.clear(&route);
            context.topic_notes.clear(&route);
            return None;
        };
        let began = Instant::now();
        let inspected = call(&*access, move || {
            let inspection = inspector.inspect(&view);
            (inspector, inspection)
        });
        let inspection;
        (inspector, inspection) = inspected.await.expect("a look does not panic");
        let pause = match inspection {
            Ok(mut inspection) => {
                failures = 0;
                context.topic_errors.clear(&route);
                context.topic_notes.set(&route, std::mem::take(&mut inspection.notes));
                let is_thorough = inspections % COMPARISONS.1 < COMPARISONS.0;
                inspections = inspections.wrapping_add(1);
                let (of, name) = (context.clone(), route.clone());
                let compared = work.run(move || {
                    loops::hold_back(&of.log.read(), &name, &mut inspection, is_thorough);
                    inspection
                });
                let inspection = compared.await;
                let interval = context.config.topics_interval;
                let pause = if inspection.only_waits() {
                    (began.elapsed() * PAUSE_PER_LOOK).max(AFTER_CHANGE).min(interval)
                } else if inspection.again {
                    AFTER_CHANGE
                } else {
                    interval
                };
                if let Err(end) = report(&context, &route, incarnation, inspection).await {
                    return Some(end);
                }
                pause
            }
            Err(error) => {
                context.topic_errors.note(&route, "looking at the topics", error);
                let pause = context.config.topics_interval * 2u32.pow(failures);
                failures = (failures + 1).min(8);
                pause.min(AFTER_FAILURE_MAX)
            }
        };
        // New wishes need a look soon, but never immediately after the last one.
        let open = &pending_topics & &RouteView::pending_topics(&context.log.read(), &route);
        sleep(pause.min(AFTER_CHANGE)).await;
        let is_needed = async {
            while !is_awaited(&context.log.read(), &route, incarnation, &open) {
                if revisions.changed().await.is_err() {
                    return;
                }
            }
        };
        inspector = rest(&*access, inspector, pause.saturating_sub(AFTER_CHANGE), is_needed).await;
    }
}

/// Waits until the next look: for `pause`, until a new wish, or until the offsets of a watched copier move.
async fn rest(
    access: &dyn ClusterAccess,
    mut inspector: Inspector,
    pause: Duration,
    is_needed: impl Future<Output = ()>,
) -> Inspector {
    let mut is_needed = std::pin::pin!(is_needed);
    let next_look = Instant::now() + pause;
    let left = || next_look.saturating_duration_since(Instant::now());
    while inspector.is_watching() && left() > WATCH_EVERY {
        if timeout(WATCH_EVERY, &mut is_needed).await.is_ok() {
            return inspector;
        }
        let watched = call(access, move || {
            let has_moved = inspector.watch();
            (inspector, has_moved)
        });
        let has_moved;
        (inspector, has_moved) = watched.await.expect("a look does not panic");
        if has_moved {
            return inspector;
        }
    }
    let _elapsed = timeout(left(), is_needed).await;
    inspector
}

/// Whether there is a new wish since the last look, or the route is being removed.
fn is_awaited(state: &State, route: &RouteName, incarnation: Revision, open: &PendingTopics) -> bool {
    let is_there = state.routes().get(route).is_some_and(|found| found.incarnation == incarnation && !found.leaving);
    !is_there || !RouteView::pending_topics(state, route).is_subset(open)
}

/// Reports the results of a look to the table.
async fn report(
    context: &Context,
    route: &RouteName,
    incarnation: Revision,
    inspection: Inspection,
) -> Result<(), End> {
    let Inspection { reports, mut events, warnings, stop, forget, is_complete, .. } = inspection;
    for event in &events {
        info!(%route, topic = event.topic.as_ref().map(tracing::field::display), "{}", event.text);
    }
    for event in &warnings {
        warn!(%route, topic = event.topic.as_ref().map(tracing::field::display), "{}", event.text);
    }
    events.extend(warnings);
    if !events.is_empty() {
        for entry in entries(events, |_| 1) {
            context.propose_or_log(Command::RecordEvents(entry)).await?;
        }
    }
    for TopicReport { topic, finding, .. } in &reports {
        match finding {
            Finding::Waiting(reason) => warn!(%route, %topic, %reason, "topic waits"),
            Finding::Ready { beyond: Some(reason), .. } => {
                warn!(%route, %topic, %reason, "partitions beyond the target's wait");
            }
            Finding::Ready { beyond: None, .. } => {}
        }
    }
    let mut all_stand = true;
    for entry in entries(reports, weight) {
        let outcome = context.propose_or_log(Command::ReportTopics(entry)).await?;
        all_stand &= outcome.is_some();
        if let Some(Outcome { effect: Effect::Batch { refused, .. }, .. }) = outcome {
            for refused in refused {
                warn!(%route, reason = %refused.rejection, "a report on a topic was refused");
            }
        }
    }
    let releases = releases(&context.log.read(), route, &stop);
    for entry in entries(releases, |_| 1) {
        context.propose_or_log(Command::Moves(entry)).await?;
    }
    for topic in forget {
        context.propose_or_log(Command::ForgetTopic { route: route.clone(), topic }).await?;
    }
    let surveyed = context.log.read().routes().get(route).is_none_or(|route| route.surveyed);
    if is_complete && all_stand && !surveyed {
        context.propose_or_log(Command::SurveyRoute { route: route.clone(), incarnation }).await?;
    }
    Ok(())
}

/// Releases the partitions of these topics. The topics wait, so their partitions are not granted again.
fn releases(state: &State, route: &RouteName, topics: &BTreeSet<TopicName>) -> Vec<Move> {
    let release = |(partition, slot): (&RoutePartition, &Slot)| {
        let Life::Assigned { session: from, .. } = slot.life else { return None };
        let step = Step::Release { from };
        Some(Move { partition: partition.clone(), planned_on: slot.epoch, step, cause: Cause::Paused })
    };
    topics.iter().flat_map(|topic| state.slots_of(route, topic)).filter_map(release).collect()
}

/// The size of a report in an entry of the log.
fn weight(report: &TopicReport) -> usize {
    match &report.finding {
        Finding::Ready { new_partitions, .. } => 1 + new_partitions.len(),
        Finding::Waiting(_) => 1,
    }
}
