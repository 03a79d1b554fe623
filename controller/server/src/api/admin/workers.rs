//! Drains and removes workers, and releases holds.

use common::command;
use common::ids::WorkerId;
use common::plural::{counted, listed};
use leader::LeaderHandle;
use leader::base::errors::RequestError;
use model::table::Command;
use proto::v1;

use crate::base::{Server, parse};
use crate::views::partitions::Observed;

/// Takes all partitions from a worker and assigns no new ones.
pub async fn drain(server: &Server, request: v1::DrainWorkerRequest) -> Result<v1::ChangeReply, RequestError> {
    let worker = parse::name(&request.id)?;
    let context = parse::context(request.context)?;
    let _one_at_a_time = server.drains.lock().await;
    check_not_last(&server.confirmed().await?.handle, &worker)?;
    server.change(context, Command::DrainWorker { worker }, Vec::new()).await
}

/// Refuses a drain that would leave running routes without a worker. Whoever wants that can pause them.
fn check_not_last(handle: &LeaderHandle, worker: &WorkerId) -> Result<(), RequestError> {
    let observed = Observed::of(handle);
    let state = handle.state();
    let Some(own) = state.session_of(worker).filter(|own| !state.is_draining(*own)) else { return Ok(()) };
    let pool = &state.sessions()[&own].pool;
    // Just after an election, no worker responds yet.
    let can_take_over = |other| other != own && (observed.is_responsive(other) || !observed.is_responsive(own));
    let running = state.routes_in(pool).filter(|(_, route)| route.is_running() && route.partitions > 0);
    let running = Vec::from_iter(running.map(|(name, _)| name));
    if running.is_empty() || state.pools_served_by(can_take_over).contains(pool) {
        return Ok(());
    }
    Err(RequestError::Conflict(format!(
        "worker {worker} is the last one of pool {pool} that takes work, so its drain would stop {}: {}; start or undrain \
         another worker first; if the copying should stop, pause each route first: {}",
        counted(running.len(), "route"),
        listed(&running),
        command!("replisome route pause {}", running[0])
    )))
}

/// Lets a drained worker accept partitions again.
pub async fn undrain(server: &Server, request: v1::UndrainWorkerRequest) -> Result<v1::ChangeReply, RequestError> {
    let worker = parse::name(&request.id)?;
    server.change(parse::context(request.context)?, Command::UndrainWorker { worker }, Vec::new()).await
}

/// Forgets a worker without a session.
pub async fn remove(server: &Server, request: v1::RemoveWorkerRequest) -> Result<v1::ChangeReply, RequestError> {
    let worker = parse::name(&request.id)?;
    server.change(parse::context(request.context)?, Command::RemoveWorker { worker }, Vec::new()).await
}

/// Gives up the missing workers of one held pool, or of all.
pub async fn release_hold(server: &Server, request: v1::ReleaseHoldRequest) -> Result<v1::ChangeReply, RequestError> {
    let reason = "an operator released the hold".to_owned();
    let command = Command::EndHold { pool: parse::filter(&request.pool)?, reason };
    server.change(parse::context(request.context)?, command, Vec::new()).await
}
