//! Starts, advances and cancels switches. `model::switch` decides each step, and this folder executes it.
//!
//! ```text
//!   AdvanceSwitch, or `detached` ──> step ──> pause, drain ────────────────────────────> table
//!                                      └────> completion: cutover, then handover ──────> table
//!                                                  └─> roll_forward: first, in a consistent failover
//!                                      └────> rolling: the same, for a rolling start ──> table
//!                                      └────> fence: closes the source, and waits until the target is open
//!   CheckSwitch ──> dry_run: the same observation and checks as a step
//! ```
//!
//! Nothing switches behind a script's back: unless a switch is detached, each step needs a request. The exception is
//! the pause at the start of a rolling switch, which the leader ends by itself.

pub(crate) mod checks;
mod completion;
mod cutover;
mod detached;
mod dry_run;
mod fence;
mod handover;
pub(crate) mod join;
mod marks;
mod moved_groups;
mod roll_forward;
mod rolling;
mod step;

use std::collections::BTreeSet;

use common::ids::{RouteName, TopicName};
use common::states::SwitchState;
use leader::RequestContext;
use leader::base::errors::RequestError;
use leader::base::lookup;
use leader::routes::checks::switch_kind;
use leader::routes::coverage;
use model::condition::{Code, Condition, ConditionState};
use model::switch::request::{self, Mismatch, Validity};
use model::switch::{Obstacle, Report, obstacle_by};
use model::table::{Command, Rejection, State, SwitchPlan};
use proto::v1;

use crate::base::Server;
use crate::operations::fence::{clusters_of, settle};
use checks::producer_ids::{self, ScratchTopic};

pub use detached::advance_detached;
pub use dry_run::dry_run;
pub use step::StepRequest;

/// Starts a switch, or takes over the one in progress for the same topics.
pub async fn start(
    server: &Server,
    context: RequestContext,
    route: RouteName,
    plan: SwitchPlan,
) -> Result<Report, RequestError> {
    let server = &server.for_switch().await?;
    let leading = server.confirmed().await?;
    if validity(server, &route, &plan).await? == Validity::Done {
        // The steps wait for the fence.
        let awaits_fence = !plan.starts_rolling()
            && fence::why_target_is_closed(&leading.handle, &route, &plan.topics).await.is_some();
        let notes = Vec::from_iter(roll_forward::recorded_verdict(&leading.handle.state(), &route));
        return Ok(Report {
            notes,
            ..Report::new(if awaits_fence { SwitchState::Paused } else { final_state(&plan) })
        });
    }
    let topics = plan.topics.clone();
    let conditions = check_before_wait(server, &route, &plan).await?;
    let has_checked_producer_ids = plan.starts_rolling() && obstacle_by(&conditions, &plan).is_none();
    server.change(context, Command::StartSwitch { route: route.clone(), plan }, Vec::new()).await?;
    let state = leading.handle.state();
    let Some(switch) = lookup::route(&state, &route)?.switch_of(&topics) else {
        return Err(Rejection::RouteChanged(route).into());
    };
    let run = leading.switches.of(switch.id);
    if has_checked_producer_ids && let Ok(mut work) = run.work.try_lock() {
        work.has_checked_producer_ids = true;
    }
    run.record_restart();
    run.set_failure(None);
    run.end_request();
    Ok(Report { notes: scratch_notes(&conditions), ..Report::new(switch.state()) })
}

/// Refuses a plan that does not fit the routes.
async fn validity(server: &Server, route: &RouteName, plan: &SwitchPlan) -> Result<Validity, RequestError> {
    let handle = server.confirmed().await?.handle;
    let state = handle.state();
    super::routes::recover::check_not_recovery(&state, route)?;
    request::check(&state, route, lookup::route(&state, route)?, plan).map_err(|mismatch| match mismatch {
        Mismatch::NotFound(text) => RequestError::NotFound(text),
        Mismatch::Conflict(text) => RequestError::Conflict(text),
    })
}

fn final_state(plan: &SwitchPlan) -> SwitchState {
    if plan.starts_rolling() { SwitchState::Rolling } else { SwitchState::Done }
}

/// Refuses what no wait can mend. For example, a source that another route feeds never gets quiet.
/// Returns the findings about producer ids.
async fn check_before_wait(
    server: &Server,
    route: &RouteName,
    plan: &SwitchPlan,
) -> Result<Vec<Condition>, RequestError> {
    let judge = |conditions: &[Condition]| {
        let Some(Obstacle::Refusal(why)) = obstacle_by(conditions, plan) else { return Ok(()) };
        let notes = scratch_notes(conditions);
        let effect = if notes.is_empty() { "nothing was changed".to_owned() } else { notes.join("; ") };
        let is_cause = |one: &&Condition| one.state == ConditionState::Failed && one.code == Code::TopicsUnmatched;
        let causes = String::from_iter(conditions.iter().filter(is_cause).map(|one| one.note() + "; "));
        Err(RequestError::Conflict(format!("{causes}{why}; {effect}")))
    };
    let checker = server.checker().await?;
    if plan.is_failover() {
        marks::check_adoption(&checker.handle, route, plan)?;
    } else {
        judge(checker.handle.marks(route).unknown_switch.as_slice())?;
    }
    judge(&coverage::before_switch(&checker, route, plan).await?)?;
    judge(&switch_kind::check(&checker, route, plan).await?)?;
    if !plan.starts_rolling() {
        return Ok(Vec::new());
    }
    let conditions = producer_ids::check(server, route, ScratchTopic::Allowed).await?;
    judge(&conditions)?;
    Ok(conditions)
}

/// What the checks have left behind.
fn scratch_notes(conditions: &[Condition]) -> Vec<String> {
    conditions.iter().filter(|condition| condition.code == Code::ScratchTopicLeft).map(Condition::note).collect()
}

/// Executes the next step. Also returns the reverse route, which a later `start` can have changed.
pub async fn advance(server: &Server, request: StepRequest) -> Result<(Report, Option<RouteName>), RequestError> {
    let route = request.route.clone();
    let topics = request.topics.clone();
    let leading = server.leading().await?;
    let report = step::run(server, request).await?;
    if report.state == SwitchState::Cancelled {
        return Ok((report, None));
    }
    Ok((report, reverse_route_of(&leading.handle.state(), &route, &topics).cloned()))
}

/// The reverse route of the switch of these topics, whether it is in progress, rolling or done.
fn reverse_route_of<'a>(state: &'a State, name: &'a RouteName, topics: &BTreeSet<TopicName>) -> Option<&'a RouteName> {
    let route = state.routes().get(name)?;
    let mut handovers = route.handovers.iter().rev();
    let done = handovers.find(|one| topics.is_empty() || topics.iter().any(|topic| one.topics.contains_key(topic)));
    let in_progress = route.switch_of(topics).map(|switch| &switch.plan.reverse_route);
    in_progress.or_else(|| state.rolling_partner(name)).or(done.map(|handover| &handover.reverse))
}

pub async fn cancel(
    server: &Server,
    context: RequestContext,
    route: RouteName,
    topics: BTreeSet<TopicName>,
) -> Result<v1::ChangeReply, RequestError> {
    let leading = server.confirmed().await?;
    let source = lookup::route(&leading.handle.state(), &route)?.settings.source.clone();
    let runs: Vec<_> = {
        let state = leading.handle.state();
        let switches = lookup::route(&state, &route)?.switches.iter().filter(|switch| switch.plan.overlaps(&topics));
        switches.map(|switch| leading.switches.of(switch.id)).collect()
    };
    let mut locks = Vec::new();
    for run in &runs {
        locks.push(run.work.lock().await);
    }
    super::routes::check_resumable(&leading.handle.state(), &route)?;
    let mut reply = server
        .change(context, Command::CancelSwitch { route: route.clone(), topics: topics.clone() }, Vec::new())
        .await?;
    if reply.existed && completion::is_switched(&leading.handle.state(), &route, &topics) {
        return Err(RequestError::Conflict(format!(
            "the switch of route {route} is done and cannot be cancelled; to return, switch its reverse route"
        )));
    }
    let mut fenced = clusters_of(&leading.handle.state(), &route);
    fenced.retain(|cluster| *cluster == source);
    settle(&leading.handle, &fenced, &mut reply).await;
    Ok(reply)
}
