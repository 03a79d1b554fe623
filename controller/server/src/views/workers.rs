//! Lists the workers.

use std::collections::BTreeMap;

use common::ids::{SessionId, WorkerId};
use common::states::WorkerState;
use leader::base::errors::RequestError;
use model::table::{Presence, State, Worker};
use proto::v1;

use crate::base::{Server, parse};
use crate::views::partitions::Observed;

pub async fn list(server: &Server, request: v1::ListWorkersRequest) -> Result<v1::ListWorkersReply, RequestError> {
    let only: Option<WorkerId> = parse::filter(&request.id)?;
    let mut workers = server.read_table(|leading| all(&leading.handle.state(), &Observed::of(&leading.handle))).await?;
    if let Some(only) = only {
        workers.retain(|worker| worker.id == only.as_str());
        if workers.is_empty() {
            return Err(RequestError::NotFound(format!("there is no worker {only}")));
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
            state: state_of(state, worker, partitions, observed)?.to_string(),
            address: worker.address.clone(),
            partitions,
            version: worker.software.clone(),
            rss_bytes: liveness.map(|liveness| liveness.rss_bytes).unwrap_or_default(),
            bytes_per_second: session.and_then(|_| rates.get(&worker.session).copied().unwrap_or(Some(0))),
            copied_bytes_per_second: session.and_then(|_| observed.copy_rate(worker.session, partitions)),
            weight: session.map(|session| session.weight.number()).unwrap_or_default(),
            pool: worker.pool.to_string(),
            rack: worker.rack.as_ref().map(ToString::to_string).unwrap_or_default(),
        })
    };
    state.workers().iter().filter_map(row).collect()
}

/// The state of a worker; `None` if it is not listed.
fn state_of(state: &State, worker: &Worker, partitions: u32, observed: &Observed) -> Option<WorkerState> {
    let is_draining = match worker.presence {
        Presence::Registered => state.is_draining(worker.session),
        // An operator who drains a missing worker does not expect it to return.
        Presence::Left | Presence::Lost if worker.drained => return Some(WorkerState::Drained),
        Presence::Lost => return Some(WorkerState::Lost),
        Presence::Left => return None,
    };
    Some(match (observed.is_responsive(worker.session), is_draining) {
        (false, _) => WorkerState::Suspect,
        (true, true) if partitions > 0 => WorkerState::Draining,
        (true, true) => WorkerState::Drained,
        (true, false) => WorkerState::Live,
    })
}
