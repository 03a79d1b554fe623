//! Asks the leader what a switch would find now.

use common::states::SwitchState;
use proto::v1::advance_switch_reply::Obstacle;
use proto::v1::{AdvanceSwitchReply, CheckSwitchReply, Route, StartSwitchRequest};

use super::report::{Ending, Report};
use super::select::Selected;
use crate::client::{Admin, Fleet};
use crate::output::failure::{Exit, Failure};

#[derive(Clone, Copy)]
pub enum Depth {
    /// Needs the role operator.
    WithClusters,
    /// Only what the leader knows already.
    Preview,
}

/// For `--dry-run`. A plan that does not fit its route fails only its own report.
pub async fn report(fleet: &Fleet, mut selected: Selected) -> Result<Report, Failure> {
    let CheckSwitchReply { result, route } = match send(fleet, selected.request(), Depth::WithClusters).await {
        Ok(reply) => reply,
        Err(failure) if is_mismatch(&failure) => {
            let ending = selected.ending_after(failure);
            return Ok(Report::without_checks(selected, ending));
        }
        Err(failure) => return Err(failure),
    };
    let reply = result.unwrap_or_default();
    let ending = match (SwitchState::parse(&reply.state), &reply.obstacle) {
        (Some(SwitchState::Done), _) => return Ok(Report::without_checks(selected, Ending::SwitchedBefore)),
        (Some(SwitchState::Rolling), _) => return Ok(Report::without_checks(selected, Ending::Rolling)),
        (_, Some(Obstacle::Refusal(why) | Obstacle::WaitingFor(why))) => {
            Ending::Refused { why: why.clone(), remedy: None, is_by_checks: true }
        }
        _ => Ending::Ready,
    };
    selected.route = route.unwrap_or(selected.route);
    Ok(Report { selected, reply: Some(reply), ending })
}

/// For the console: a planned switch of the whole route. The inner error says why the route cannot switch at all.
pub async fn for_console(
    fleet: &Fleet,
    route: &Route,
    depth: Depth,
) -> Result<Result<AdvanceSwitchReply, String>, Failure> {
    let back = super::select::known_reverse(route, &[]).unwrap_or_default().to_owned();
    let request = StartSwitchRequest { name: route.name.clone(), back, ..StartSwitchRequest::default() };
    match send(fleet, request, depth).await {
        Ok(reply) => Ok(Ok(reply.result.unwrap_or_default())),
        Err(failure) if is_mismatch(&failure) => Ok(Err(failure.text)),
        Err(failure) => Err(failure),
    }
}

/// Whether the switch would change something, unless the leader says otherwise.
pub async fn may_have_effect(fleet: &Fleet, selected: &Selected) -> bool {
    match send(fleet, selected.request(), Depth::Preview).await {
        Ok(reply) => reply.result.is_some_and(|result| result.state == SwitchState::Draining.name()),
        Err(failure) => !is_mismatch(&failure),
    }
}

fn is_mismatch(failure: &Failure) -> bool {
    matches!(failure.exit, Exit::Conflict | Exit::NotFound)
}

async fn send(fleet: &Fleet, request: StartSwitchRequest, depth: Depth) -> Result<CheckSwitchReply, Failure> {
    let call = async |mut admin: Admin| match depth {
        Depth::WithClusters => admin.check_switch(request.clone()).await,
        Depth::Preview => admin.preview_switch(request.clone()).await,
    };
    fleet.client.read(call).await
}
