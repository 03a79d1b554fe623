//! Lists, drains and removes workers, and releases holds.

use std::collections::BTreeMap;

use common::ids::{SessionId, WorkerId};
use proto::v1;

use crate::api::base::errors::ApiError;
use crate::api::base::view::Observed;
use crate::api::base::{Api, parse};
use crate::state::{Command, Presence, State, Worker};

/// Takes all partitions from a worker and assigns no new ones.
pub async fn drain(api: &Api, request: v1::DrainWorkerRequest) -> Result<v1::ChangeReply, ApiError> {
    let worker = parse::name(&request.id)?;
    api.change(parse::context(request.context)?, Command::DrainWorker { worker }, Vec::new()).await
}

/// Lets a drained worker accept partitions again.
pub async fn undrain(api: &Api, request: v1::UndrainWorkerRequest) -> Result<v1::ChangeReply, ApiError> {
    let worker = parse::name(&request.id)?;
    api.change(parse::context(request.context)?, Command::UndrainWorker { worker }, Vec::new()).await
}

/// Forgets a worker without a session.
pub async fn remove(api: &Api, request: v1::RemoveWorkerRequest) -> Result<v1::ChangeReply, ApiError> {
    let worker = parse::name(&request.id)?;
    api.change(parse::context(request.context)?, Command::RemoveWorker { worker }, Vec::new()).await
}

/// Gives up the missing workers of one held pool, or of all.
pub async fn release_hold(api: &Api, request: v1::ReleaseHoldRequest) -> Result<v1::ChangeReply, ApiError> {
    let reason = "an operator released the hold".to_owned();
    let command = Command::EndHold { pool: parse::filter(&request.pool)?, reason };
    api.change(parse::context(request.context)?, command, Vec::new()).await
}

pub async fn list(api: &Api, request: v1::ListWorkersRequest) -> Result<v1::ListWorkersReply, ApiError> {
    let only: Option<WorkerId> = parse::filter(&request.id)?;
    let mut workers = api.look(|leading| all(&leading.handle.state(), &Observed::of(&leading.handle))).await?;
    if let Some(only) = only {
        workers.retain(|worker| worker.id == only.as_str());
        if workers.is_empty() {
            return Err(ApiError::NotFound(format!("there is no worker {only}")));
        }
    }
    Ok(v1::ListWorkersReply { workers })
}

/// All workers by id, except those that shut down cleanly.
pub fn all(state: &State, observed: &Observed) -> Vec<v1::Worker> {
    let mut partitions = BTreeMap::<SessionId, u32>::new();
    let listed = state.partitions().iter().filter(|(id, partition_row)| state.is_listed(id, partition_row));
    for (session, _) in listed.filter_map(|(_, partition_row)| partition_row.assignment.owner()) {
        *partitions.entry(session).or_default() += 1;
    }
    let rates = observed.rates_of_sessions(state);
    let row = |(id, worker): (&WorkerId, &Worker)| {
        let partitions = partitions.get(&worker.session).copied().unwrap_or_default();
        let session = state.sessions().get(&worker.session);
        let liveness = observed.liveness.get(&worker.session);
        Some(v1::Worker {
            id: id.to_string(),
            session: worker.session.to_string(),
            state: word(state, worker, partitions, observed)?.to_owned(),
            address: worker.address.clone(),
            partitions,
            version: worker.software.clone(),
            rss_bytes: liveness.map(|liveness| liveness.rss_bytes).unwrap_or_default(),
            bytes_per_second: session.and_then(|_| rates.get(&worker.session).copied().unwrap_or(Some(0))),
            copied_bytes_per_second: session.and_then(|_| observed.copy_rate(worker.session, partitions)),
            weight: session.map(|session| session.weight.number()).unwrap_or_default(),
            pool: worker.pool.to_string(),
        })
    };
    state.workers().iter().filter_map(row).collect()
}

/// The state of a worker; `None` if it is not listed.
fn word(state: &State, worker: &Worker, partitions: u32, observed: &Observed) -> Option<&'static str> {
    let is_draining = match worker.presence {
        Presence::Registered => state.is_draining(worker.session),
        // An operator who drains a missing worker does not expect it to return.
        Presence::Left | Presence::Lost if worker.drained => return Some("drained"),
        Presence::Lost => return Some("lost"),
        Presence::Left => return None,
    };
    Some(match (observed.is_responsive(worker.session), is_draining) {
        (false, _) => "suspect",
        (true, true) if partitions > 0 => "draining",
        (true, true) => "drained",
        (true, false) => "live",
    })
}
