//! Remembers the partitions that a worker had when it shut down. If it starts again soon, for example after an upgrade,
//! balancing returns these partitions to it, and no others move.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use common::ids::{RoutePartition, SessionId, WorkerId};
use tokio::time::Instant;

use crate::state::State;

/// After this time, a worker that starts again gets any partitions.
const FORGOTTEN_AFTER: Duration = Duration::from_secs(600);

type Partitions = BTreeSet<RoutePartition>;

#[derive(Debug, Default)]
pub(crate) struct PreviousAssignments(Mutex<BTreeMap<WorkerId, (Instant, Partitions)>>);

impl PreviousAssignments {
    /// Remembers the current partitions of a session that shuts down.
    pub fn note(&self, state: &State, session: SessionId, now: Instant) {
        let Some(worker) = state.sessions().get(&session).map(|session| session.worker.clone()) else { return };
        let own = state.slots().iter().filter(|(_, slot)| slot.life.owner().is_some_and(|(owner, _)| owner == session));
        let own: Partitions = own.map(|(id, _)| id.clone()).collect();
        self.0.lock().unwrap_or_else(PoisonError::into_inner).insert(worker, (now, own));
    }

    /// The current session of each remembered partition's worker. Forgets workers that have their even share again.
    pub fn of(&self, state: &State, now: Instant) -> BTreeMap<RoutePartition, SessionId> {
        let mut all = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let session_of = |worker: &WorkerId| state.session_of(worker);
        let is_owed = |worker: &WorkerId| {
            let session = session_of(worker).and_then(|session| state.sessions().get(&session));
            session.is_none_or(|session| session.owed > 0 || session.draining)
        };
        all.retain(|worker, (at, _)| now.saturating_duration_since(*at) < FORGOTTEN_AFTER && is_owed(worker));
        let back = all.iter().filter_map(|(worker, (_, partitions))| Some((session_of(worker)?, partitions)));
        back.flat_map(|(session, partitions)| partitions.iter().map(move |id| (id.clone(), session))).collect()
    }
}
