//! Workers: all processes that ever had a session, by worker id. Stores operators' decisions about a worker, so that
//! they survive its restarts.
//!
//! ```text
//!            register                 session ends: draining, and without partitions -> Left
//!  (unknown) --------> Registered --------------------> Left | Lost --register--> Registered
//!                                     otherwise -> Lost            (unknown) <--remove-- Left | Lost
//! ```

use common::ids::{PoolName, Revision, SessionId, WorkerId};
use common::rack::Rack;

use super::{Rows, Session};

/// How many workers without a session are remembered, not counting drained workers and workers that pins name. The
/// oldest are deleted first.
pub const ABSENT_WORKERS_MAX: usize = 1_000;

#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Worker {
    /// The worker's last session. A session that has ended never returns.
    pub session: SessionId,
    pub presence: Presence,
    /// Whether an operator drained it. It then gets no partitions in any session.
    pub drained: bool,
    /// The last known pool.
    pub pool: PoolName,
    /// The last known rack. For display only.
    pub rack: Option<Rack>,
    /// The last known address. For display only.
    pub address: String,
    /// For display only.
    pub software: String,
    /// The revision in which its presence changed last.
    pub since: Revision,
}

/// Whether a worker is registered, according to the table.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum Presence {
    Registered,
    /// It released all partitions before its session ended.
    Left,
    /// Its session ended in any other way.
    Lost,
}

impl Rows<WorkerId, Worker> {
    /// Records the worker of a new session. A drained worker stays drained.
    pub fn register(&mut self, id: SessionId, session: &Session) {
        let known = self.0.get(&session.worker);
        let worker = Worker {
            session: id,
            presence: Presence::Registered,
            drained: known.is_some_and(|worker| worker.drained),
            pool: session.pool.clone(),
            rack: session.rack.clone(),
            address: session.address.clone(),
            software: session.software.clone(),
            since: session.registered,
        };
        self.0.insert(session.worker.clone(), worker);
    }

    /// Records how the session of a worker ended.
    pub fn end_session(&mut self, id: &WorkerId, presence: Presence, revision: Revision) {
        let worker = self.row(id);
        worker.presence = presence;
        worker.since = revision;
    }

    pub fn set_rack(&mut self, id: &WorkerId, rack: Rack) {
        self.row(id).rack = Some(rack);
    }

    pub fn set_drained(&mut self, id: &WorkerId, drained: bool) {
        self.row(id).drained = drained;
    }

    pub fn remove(&mut self, id: &WorkerId) {
        self.0.remove(id);
    }
}
