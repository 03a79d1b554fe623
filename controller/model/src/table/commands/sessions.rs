//! Commands that start, drain and end sessions. The leader monitors whether worker processes are alive; the table only
//! stores its decisions.

use common::ids::{RoutePartition, SessionId};

use super::batch;
use crate::table::rows::{AssignmentState, Destination, ENDED_SESSIONS_MAX, PartitionRow, Presence, Session, State};
use crate::table::types::command::{Cause, Move, Step};
use crate::table::types::event::{EventKind, NewEvent, Stamp};
use crate::table::types::outcome::{Effect, Rejection};

impl State {
    /// Registers a session. The session that it replaces ends in the same log entry.
    pub(super) fn register_session(
        &mut self,
        stamp: &Stamp,
        id: SessionId,
        session: Session,
        replaces: Option<SessionId>,
    ) -> Result<Effect, Rejection> {
        if self.sessions().get(&id).is_some_and(|known| known.worker == session.worker) {
            return Ok(Effect::Exists);
        }
        let worker = session.worker.clone();
        let newest = self.workers.get(&worker).map(|worker| worker.session);
        if self.sessions().contains_key(&id) || newest == Some(id) || self.ended_sessions.contains(&id) {
            return Err(Rejection::SessionEnded(id));
        }
        let current = self.session_of(&worker);
        if current != replaces {
            return Err(match current {
                Some(session) => Rejection::WorkerInUse { worker, session },
                None => Rejection::UnknownSession(replaces.expect("it differs from none")),
            });
        }
        // The new session takes the place of the replaced one: its partitions and the share it is owed. This does not
        // apply if the replaced session was draining or in another pool.
        let takes_place =
            |replaced: &SessionId| !self.is_draining(*replaced) && self.sessions[replaced].pool == session.pool;
        let replaced = replaces.filter(takes_place);
        // In another rack, other partitions belong to it.
        let in_same_rack = replaced.filter(|replaced| self.sessions[replaced].rack == session.rack);
        let moves_left = in_same_rack.map(|replaced| self.sessions[&replaced].moves_left);
        let place = replaced.map(|replaced| self.place_of(replaced, id)).unwrap_or_default();
        if let Some(replaced) = replaces {
            self.end_session(stamp, replaced, "its worker restarted");
        }
        let Session { address, pool, rack, .. } = &session;
        let in_rack = rack.as_ref().map(|rack| format!(" and rack {rack}")).unwrap_or_default();
        let text = format!("session {id} of worker {worker} at {address} registered in pool {pool}{in_rack}");
        self.events.record(stamp, NewEvent::new(EventKind::Session, text));
        self.workers.register(id, &session);
        self.sessions.add(id, session);
        for (partition, destination) in place {
            // The rows of unwanted partitions were deleted with the end of their owner's session.
            if self.partitions.contains_key(&partition) {
                self.partitions.set_destination(&partition, Some(destination));
            }
        }
        let moves_left = moves_left.unwrap_or_else(|| self.share(id));
        self.sessions.set_owed(id, moves_left);
        Ok(Effect::Done)
    }

    /// The partitions that a session owns or is about to get, with `next` as their new destination. Excludes partitions
    /// that the session is releasing.
    fn place_of(&self, session: SessionId, next: SessionId) -> Vec<(RoutePartition, Destination)> {
        let entry = |(id, row): (&RoutePartition, &PartitionRow)| match (row.assignment, &row.destination) {
            (AssignmentState::Assigned { session: owner, .. }, _) if owner == session => {
                let cause = Cause::Returned;
                let why = Cause::Returned.to_string();
                Some((id.clone(), Destination { session: next, cause, why }))
            }
            (_, Some(sent)) if sent.session == session => {
                Some((id.clone(), Destination { session: next, ..(**sent).clone() }))
            }
            _ => None,
        };
        self.partitions.iter().filter_map(entry).collect()
    }

    /// Makes a session release all its partitions.
    pub(super) fn drain_session(&mut self, stamp: &Stamp, id: SessionId) -> Result<Effect, Rejection> {
        let session = self.sessions.get(&id).ok_or(Rejection::UnknownSession(id))?;
        if session.draining {
            return Ok(Effect::Exists);
        }
        let text = format!("session {id} of worker {} drains", session.worker);
        self.sessions.drain(id);
        self.events.record(stamp, NewEvent::new(EventKind::Session, text));
        let release = |(partition, row): (&RoutePartition, &PartitionRow)| match row.assignment {
            AssignmentState::Assigned { session, epoch: planned_on } if session == id => {
                let partition = partition.clone();
                let step = Step::Release { from: id };
                Some(Move { partition, planned_on, step, cause: Cause::Drain })
            }
            _ => None,
        };
        let releases = self.partitions.iter().filter_map(release).collect();
        Ok(batch(releases, |step| self.apply_move(stamp, &step)))
    }

    /// Ends a registered session and takes its partitions.
    pub(super) fn end_session(&mut self, stamp: &Stamp, id: SessionId, reason: &str) {
        let is_draining = self.is_draining(id);
        let Session { worker, .. } = self.sessions.end(id);
        self.ended_sessions.push_back(id);
        if self.ended_sessions.len() > ENDED_SESSIONS_MAX {
            self.ended_sessions.pop_front();
        }
        let vacated = self.vacate(id);
        let (presence, how) = match vacated {
            0 if is_draining => (Presence::Left, "left".to_owned()),
            _ => (Presence::Lost, format!("ended with {vacated} partitions")),
        };
        let text = format!("session {id} of worker {worker} {how}: {reason}");
        self.events.record(stamp, NewEvent::new(EventKind::Session, text));
        self.workers.end_session(&worker, presence, stamp.revision);
        self.forget_workers();
    }
}
