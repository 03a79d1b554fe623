//! Workers with and without sessions, and the owners of tokens.

use std::collections::BTreeSet;

use common::ids::{RoutePartition, SessionId, WorkerId};
use common::member::{Member, Name};

use crate::table::rows::{PartitionRow, Presence, State, Worker};

impl State {
    /// The worker's session, if it is registered.
    pub fn session_of(&self, worker: &WorkerId) -> Option<SessionId> {
        self.workers.get(worker).filter(|worker| worker.presence == Presence::Registered).map(|worker| worker.session)
    }

    /// Whether a worker accepts partitions: it has a session that is not draining.
    pub fn takes_work(&self, worker: &WorkerId) -> bool {
        self.session_of(worker).is_some_and(|session| !self.is_draining(session))
    }

    /// Whether a session gets no more partitions: it shuts down, an operator drained its worker, or it is not
    /// registered.
    pub fn is_draining(&self, session: SessionId) -> bool {
        self.sessions.get(&session).is_none_or(|session| session.draining || self.workers[&session.worker].drained)
    }

    /// The session of the worker to which a partition is pinned, if that worker has a session in the partition's pool.
    pub fn pinned_session(&self, id: &RoutePartition, row: &PartitionRow) -> Option<SessionId> {
        self.session_of(row.pin.as_ref()?).filter(|session| self.is_in_pool_of(*session, id))
    }

    pub(in crate::table) fn pinned_workers(&self) -> BTreeSet<&WorkerId> {
        self.partitions.values().filter_map(|row| row.pin.as_ref()).collect()
    }

    /// Workers without a session that are not drained.
    pub(in crate::table) fn absent_workers(&self) -> impl Iterator<Item = (&WorkerId, &Worker)> {
        self.workers.iter().filter(|(_, worker)| worker.presence != Presence::Registered && !worker.drained)
    }

    /// Workers without a session that are neither drained nor named by a pin.
    pub(in crate::table) fn forgettable_workers(&self) -> impl Iterator<Item = (&WorkerId, &Worker)> {
        let pinned = self.pinned_workers();
        self.absent_workers().filter(move |(id, _)| !pinned.contains(id))
    }

    /// The owner of the token with this hash, if it is valid.
    pub fn owner_of_token(&self, hash: &[u8], now_ms: i64) -> Option<Member> {
        let (name, token) = self.tokens.iter().find(|(_, token)| token.hash == hash && token.expires_ms > now_ms)?;
        Some(Member { role: token.role, name: Name::One(name.clone()) })
    }
}
