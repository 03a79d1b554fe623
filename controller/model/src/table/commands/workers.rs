//! Commands of operators for workers, and the limit on remembered workers.

use common::ids::{Revision, RoutePartition, WorkerId};

use crate::table::rows::{ABSENT_WORKERS_MAX, Presence, State};
use crate::table::types::event::{EventKind, NewEvent, Stamp};
use crate::table::types::outcome::{Effect, Rejection};

impl State {
    /// Drains or undrains a worker.
    pub(super) fn set_drained(&mut self, stamp: &Stamp, id: &WorkerId, drained: bool) -> Result<Effect, Rejection> {
        let worker = self.workers.get(id).ok_or_else(|| Rejection::UnknownWorker(id.clone()))?;
        if worker.drained == drained {
            return Ok(Effect::Exists);
        }
        let session = worker.session;
        self.workers.set_drained(id, drained);
        self.sessions.set_owed(session, self.share(session));
        let text =
            if drained { format!("worker {id} drained") } else { format!("worker {id} accepts partitions again") };
        self.events.record(stamp, NewEvent::new(EventKind::Admin, text));
        self.forget_workers();
        Ok(Effect::Done)
    }

    /// Forgets a worker without a session, together with its drain and its pins. If a process registers with its id
    /// later, it is a new worker.
    pub(super) fn remove_worker(&mut self, stamp: &Stamp, id: &WorkerId) -> Result<Effect, Rejection> {
        let worker = self.workers.get(id).ok_or_else(|| Rejection::UnknownWorker(id.clone()))?;
        if worker.presence == Presence::Registered {
            return Err(Rejection::WorkerPresent(id.clone()));
        }
        let pinned: Vec<RoutePartition> = self
            .partitions
            .iter()
            .filter(|(_, row)| row.pin.as_ref() == Some(id))
            .map(|(pinned, _)| pinned.clone())
            .collect();
        for partition in &pinned {
            self.unpin_partition(stamp, partition)?;
        }
        self.workers.remove(id);
        self.events.record(stamp, NewEvent::new(EventKind::Admin, format!("worker {id} removed")));
        Ok(Effect::Done)
    }

    /// Deletes the oldest forgettable workers beyond the limit. Checks the cheaper upper bound first, because pins
    /// require a search through all partitions.
    pub(super) fn forget_workers(&mut self) {
        if self.absent_workers().count() <= ABSENT_WORKERS_MAX {
            return;
        }
        let mut oldest: Vec<(Revision, WorkerId)> =
            self.forgettable_workers().map(|(id, worker)| (worker.since, id.clone())).collect();
        let beyond = oldest.len().saturating_sub(ABSENT_WORKERS_MAX);
        oldest.sort_unstable();
        for (_, worker) in oldest.into_iter().take(beyond) {
            self.workers.remove(&worker);
        }
    }
}
