//! Drains and removes workers, and releases holds.

use leader::base::errors::RequestError;
use model::table::Command;
use proto::v1;

use crate::base::{Server, parse};

/// Takes all partitions from a worker and assigns no new ones.
pub async fn drain(server: &Server, request: v1::DrainWorkerRequest) -> Result<v1::ChangeReply, RequestError> {
    let worker = parse::name(&request.id)?;
    server.change(parse::context(request.context)?, Command::DrainWorker { worker }, Vec::new()).await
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
