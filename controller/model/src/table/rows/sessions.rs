//! Sessions: registrations of worker processes.

use common::ids::{PoolName, Revision, SessionId, WorkerId};
use common::rack::Rack;
use common::weight::Weight;

use super::Rows;

/// How many ended sessions are remembered, in addition to the last one of each known worker. An older session could
/// register again. Epochs still distinguish its old partitions from current grants.
pub const ENDED_SESSIONS_MAX: usize = 1_000;

#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Session {
    pub worker: WorkerId,
    /// For display only.
    pub address: String,
    /// The worker's software version. For display only.
    pub software: String,
    /// How many partitions it gets in proportion to other sessions.
    pub weight: Weight,
    pub pool: PoolName,
    pub rack: Option<Rack>,
    /// Whether its process shuts down: it releases all partitions and gets no more. See `State::is_draining`.
    pub draining: bool,
    /// The revision that registered it.
    pub registered: Revision,
    /// How many partitions may still move to fill its share, since it registered or was undrained, or its rack got
    /// more partitions.
    pub moves_left: u32,
    /// The last revision in which a change of racks has raised `moves_left`.
    pub owed_since: Option<Revision>,
}

impl Rows<SessionId, Session> {
    pub fn add(&mut self, id: SessionId, session: Session) {
        self.0.insert(id, session);
    }

    /// Records that the process shuts down.
    pub fn drain(&mut self, id: SessionId) {
        let session = self.row(&id);
        session.draining = true;
        session.moves_left = 0;
    }

    /// Sets how many partitions a session is owed, unless it has ended.
    pub fn set_owed(&mut self, id: SessionId, moves_left: u32) {
        if let Some(session) = self.0.get_mut(&id) {
            session.moves_left = moves_left;
        }
    }

    /// Raises how many partitions a session is owed.
    pub fn add_owed(&mut self, id: SessionId, moves: u32, revision: Revision) {
        let session = self.row(&id);
        session.moves_left = session.moves_left.saturating_add(moves);
        session.owed_since = Some(revision);
    }

    pub fn set_rack(&mut self, id: SessionId, rack: Rack) {
        self.row(&id).rack = Some(rack);
    }

    /// Charges one move to a session of the pool that is owed a share. Returns whether there is one.
    pub fn charge(&mut self, pool: &PoolName) -> bool {
        let filling = self.0.values_mut().find(|session| session.moves_left > 0 && session.pool == *pool);
        filling.map(|session| session.moves_left -= 1).is_some()
    }

    pub fn end(&mut self, id: SessionId) -> Session {
        self.0.remove(&id).expect("the caller looked it up")
    }
}
