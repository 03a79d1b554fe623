//! Moves the fence in a switch. The table decides what is closed, so this only holds the source closed, and waits.
//!
//! ```text
//!   paused, and all is copied ──> close the source ──> read its end offsets again ──> complete ──> wait until the target is open
//!                                        └── late records, a refusal, a cancel, no further request, or a minute ──> open it again
//! ```
//!
//! The end offsets are high watermarks, so they include an open transaction, which could still commit.

use std::collections::BTreeSet;
use std::time::Duration;

use common::command;
use common::ids::{ClusterName, RouteName, TopicName};
use common::states::SwitchState;
use leader::LeaderHandle;
use leader::base::errors::RequestError;
use leader::base::lookup;
use model::condition::{Condition, ConditionState};
use model::switch::{Obstacle, Report};
use model::table::Switch;
use tokio::time::{Instant, timeout};

use crate::base::switches::SourceFence;
use crate::operations::fence::round;

/// How long both clusters may be closed for one attempt, and how long the source is open before the next one.
const CLOSED_MAX: Duration = Duration::from_secs(60);
const LAG_TIMEOUT: Duration = Duration::from_secs(4);

/// Without an obstacle, each responding broker denies writes, and the lag of the route was read after that.
pub async fn close_source(
    handle: &LeaderHandle,
    route: &RouteName,
    switch: &Switch,
    fence: &mut SourceFence,
) -> Result<Option<Obstacle>, RequestError> {
    match fence {
        SourceFence::Reopened { until, obstacle } if Instant::now() < *until => return Ok(Some(obstacle.clone())),
        SourceFence::Open | SourceFence::Reopened { .. } => {
            *fence = SourceFence::Closing { hold: handle.hold_source(switch.id), since: Instant::now() };
        }
        SourceFence::Closing { .. } | SourceFence::Closed { .. } => {}
    }
    let source = lookup::route(&handle.state(), route)?.settings.source.clone();
    let moving = handle.state().switchable_topics(route).map(|(name, _)| name.clone()).collect::<BTreeSet<_>>();
    let not_closed = match round(handle, &source).await {
        Ok(report) => report.not_closed(|topic| moving.contains(topic) && switch.plan.covers(topic)),
        Err(unknown) => vec![*unknown],
    };
    if let Some(condition) = not_closed.first() {
        return Ok(Some(obstacle_of(condition)));
    }
    if timeout(LAG_TIMEOUT, handle.read_lag(route)).await.is_err() {
        return Ok(Some(Obstacle::WaitingFor(format!(
            "cluster {source} has not shown its end offsets since it was closed"
        ))));
    }
    fence.confirm();
    Ok(None)
}

/// Opens the source again unless the switch is about to complete. Waits for that, because the client may end next.
pub async fn after_step(
    handle: &LeaderHandle,
    source: &ClusterName,
    fence: &mut SourceFence,
    result: &Result<Report, RequestError>,
) {
    let Some(since) = fence.held_since() else { return };
    let reopened = |obstacle| SourceFence::Reopened { until: Instant::now() + CLOSED_MAX, obstacle };
    *fence = match result {
        Ok(report) if report.awaits_fence || report.state == SwitchState::Done => return,
        Ok(Report { state: SwitchState::Draining, .. }) => SourceFence::Open,
        Ok(Report { obstacle: Some(refusal @ Obstacle::Refusal(_)), .. }) => reopened(refusal.clone()),
        _ if since.elapsed() > CLOSED_MAX => reopened(Obstacle::WaitingFor(format!(
            "cluster {source} was closed for {CLOSED_MAX:?} without a result, and is open until the next attempt"
        ))),
        _ => return,
    };
    // `status` reports a failure.
    let _ = round(handle, source).await;
}

/// Why the target of a switched or rolling route may still deny writes. `topics` is empty for the whole route.
pub async fn why_target_is_closed(
    handle: &LeaderHandle,
    route: &RouteName,
    topics: &BTreeSet<TopicName>,
) -> Option<Obstacle> {
    let (target, fenced) = {
        let state = handle.state();
        let target = state.routes().get(route)?.settings.target.clone();
        let recorded = state.fences().get(&target)?.topics();
        let moved = state.topics_of(route).filter(|(name, _)| topics.is_empty() || topics.contains(*name));
        let fenced = moved.map(|(_, topic)| &topic.target).filter(|copy| recorded.contains_key(*copy));
        (target, BTreeSet::from_iter(fenced.cloned()))
    };
    if fenced.is_empty() {
        return None;
    }
    match round(handle, &target).await {
        Ok(report) => {
            // The route itself keeps the one-way topics of a rolling switch closed.
            let mut closed = fenced.iter().filter_map(|topic| Some((topic, report.closing_route(topic)?)));
            match closed.find(|(_, other)| *other != route) {
                Some((topic, other)) => Some(Obstacle::Refusal(format!(
                    "the fence of route {other} closes topic {topic} at cluster {target}; to open it: {}",
                    command!("replisome route update {} --fence off", other)
                ))),
                None => report.not_opened(|topic| fenced.contains(topic)).as_ref().map(obstacle_of),
            }
        }
        Err(unknown) => Some(obstacle_of(&unknown)),
    }
}

/// Keeps the report of a completed switch from saying `done` while its target denies writes.
pub async fn once_open(handle: &LeaderHandle, route: &RouteName, topics: &BTreeSet<TopicName>, done: Report) -> Report {
    match why_target_is_closed(handle, route, topics).await {
        None => done,
        obstacle => Report { state: SwitchState::Paused, obstacle, awaits_fence: true, ..done },
    }
}

fn obstacle_of(condition: &Condition) -> Obstacle {
    let is_lasting = match &condition.request_error {
        Some(error) => !error.is_retryable(),
        None => condition.state == ConditionState::Failed,
    };
    if is_lasting { Obstacle::Refusal(condition.note()) } else { Obstacle::WaitingFor(condition.note()) }
}
