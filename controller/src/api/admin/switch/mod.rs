//! Starts, advances and cancels switches. `crate::switch` decides each step, and this folder executes it.
//!
//! ```text
//!   AdvanceSwitch, or `detached` ──> step ──> pause, drain ──────────────────> table
//!                                      └────> cutover: reads the target ─────> table
//!                                      └────> handover: commits the offsets ─> table
//! ```
//!
//! Nothing switches behind a script's back: unless a switch is detached, each step needs a request.

mod cutover;
mod detached;
mod handover;
mod step;

use std::collections::BTreeSet;

use common::ids::{RouteName, TopicName};
use common::plural::listed;
use common::states::SwitchState;
use proto::v1;

use crate::api::base::errors::ApiError;
use crate::api::base::{Api, lookup, parse};
use crate::api::checks::route_check;
use crate::state::stored::FAILOVER;
use crate::state::{Command, Rejection, Risk, SwitchPlan};
use crate::switch::request::{self, Mismatch, Validity};
use crate::switch::{refusal_by, reverse};
use step::StepRequest;

pub use detached::advance_detached;
pub use handover::unchecked;

pub async fn start(api: &Api, request: v1::StartSwitchRequest) -> Result<v1::StartSwitchReply, ApiError> {
    let route: RouteName = parse::name(&request.name)?;
    let plan = parse_plan(&request)?;
    let context = parse::asked(request.context)?;
    let api = &api.confirmed_once().await?;
    let leading = api.confirmed().await?;
    if !leading.handle.state().keeps_failover_state() {
        return Err(ApiError::NotEnabled(Rejection::FormatNotEnabled(FAILOVER).to_string()));
    }
    super::route_recover::check_not_recovery(&leading.handle.state(), &route)?;
    let forward = step::route_rows(api, &route).await?;
    let has_reverse = leading.handle.state().routes().get(&plan.back).is_some_and(|back| !back.leaving);
    let reverse = if has_reverse { Some(step::route_rows(api, &plan.back).await?) } else { None };
    match request::check(&plan, &forward, reverse.as_ref()) {
        Ok(Validity::Open) => {}
        Ok(Validity::Done) => return Ok(v1::StartSwitchReply { state: SwitchState::Done.to_string() }),
        Err(Mismatch::NotFound(text)) => return Err(ApiError::NotFound(text)),
        Err(Mismatch::Conflict(text)) => return Err(ApiError::Conflict(text)),
    }
    let topics = plan.topics.clone();
    // Before the wait, because a source that another route feeds never gets quiet.
    if let Some(why) = refusal_by(&route_check::neighbours(api, &route, &topics).await?.conditions(), &plan) {
        return Err(ApiError::Conflict(format!("{why}; nothing was changed")));
    }
    api.change(context, Command::StartSwitch { route: route.clone(), plan }, Vec::new()).await?;
    let state = leading.handle.state();
    let Some(switch) = lookup::route(&state, &route)?.switch_of(&topics) else {
        return Err(Rejection::RouteChanged(route).into());
    };
    leading.switches.of(&state, switch.id).end_step(None);
    Ok(v1::StartSwitchReply { state: switch.state().to_string() })
}

pub async fn advance(api: &Api, request: v1::AdvanceSwitchRequest) -> Result<v1::AdvanceSwitchReply, ApiError> {
    let request = StepRequest {
        context: parse::asked(request.context)?,
        route: parse::name(&request.name)?,
        topics: parse::names(&request.topics)?,
        keep_draining: request.keep_draining,
    };
    step::run(api, request).await
}

pub async fn cancel(api: &Api, request: v1::CancelSwitchRequest) -> Result<v1::ChangeReply, ApiError> {
    let context = parse::asked(request.context)?;
    let route: RouteName = parse::name(&request.name)?;
    let topics: BTreeSet<TopicName> = parse::names(&request.topics)?;
    let leading = api.confirmed().await?;
    let runs: Vec<_> = {
        let state = leading.handle.state();
        if !state.keeps_failover_state() {
            return Err(ApiError::Conflict(format!(
                "without data format {FAILOVER}, the fleet does not know its switches; to end an interrupted one, resume what it \
                 has paused: `replisome route resume {route}`, or `replisome topic resume --route {route} TOPIC`"
            )));
        }
        let switches = lookup::route(&state, &route)?.switches.iter().filter(|switch| switch.plan.overlaps(&topics));
        switches.map(|switch| leading.switches.of(&state, switch.id)).collect()
    };
    let mut locks = Vec::new();
    for run in &runs {
        locks.push(run.work.lock().await);
    }
    let reply =
        api.change(context, Command::CancelSwitch { route: route.clone(), topics: topics.clone() }, Vec::new()).await?;
    if reply.existed && step::is_switched(&leading.handle.state(), &route, &topics) {
        return Err(ApiError::Conflict(format!(
            "the switch of route {route} is done and cannot be cancelled; to return, switch its reverse route"
        )));
    }
    Ok(reply)
}

fn parse_plan(request: &v1::StartSwitchRequest) -> Result<SwitchPlan, ApiError> {
    let back = if request.back.is_empty() { reverse::default_name(&request.name) } else { request.back.clone() };
    let risk = |name: &String| {
        let unknown = || ApiError::Invalid(format!("accept: {name:?} is unknown; use one of: {}", listed(Risk::ALL)));
        Risk::parse(name).ok_or_else(unknown)
    };
    Ok(SwitchPlan {
        topics: parse::names(&request.topics)?,
        back: parse::name(&back)?,
        now: request.now,
        accepted: request.accept.iter().map(risk).collect::<Result<_, _>>()?,
        detached: request.detach,
    })
}
