//! Pins: an operator assigns a partition to one worker permanently. A pin survives restarts of the worker and stays
//! until it is removed or the partition's row is deleted.
//!
//! The planner applies pins. While the worker accepts partitions, the partition moves to it, and balancing never moves
//! it away. If the worker returns in another pool, the pin has no effect until it is back in the partition's pool.

use common::ids::{RoutePartition, WorkerId};

use crate::table::rows::State;
use crate::table::types::event::{EventKind, NewEvent, Stamp};
use crate::table::types::outcome::{Effect, Rejection};

impl State {
    /// Pins a partition to a worker. Replaces an earlier pin and a pending destination.
    pub(super) fn pin_partition(
        &mut self,
        stamp: &Stamp,
        id: &RoutePartition,
        worker: WorkerId,
    ) -> Result<Effect, Rejection> {
        if !self.workers.contains_key(&worker) {
            return Err(Rejection::UnknownWorker(worker));
        }
        let row = self.partitions.get(id).ok_or_else(|| Rejection::UnknownPartition(id.clone()))?;
        if row.pin.as_ref() == Some(&worker) {
            return Ok(Effect::Exists);
        }
        self.check_pool(&worker, id)?;
        let text = format!("{id} is pinned to worker {worker}");
        self.partitions.pin(id, worker);
        self.events.record(stamp, NewEvent::new(EventKind::Admin, text).on_partition(id));
        self.forget_workers();
        Ok(Effect::Done)
    }

    /// Removes a pin. The partition stays on its worker.
    pub(super) fn unpin_partition(&mut self, stamp: &Stamp, id: &RoutePartition) -> Result<Effect, Rejection> {
        let Some(worker) = self.partitions.unpin(id)? else { return Ok(Effect::Exists) };
        let text = format!("{id} is no longer pinned to worker {worker}");
        self.events.record(stamp, NewEvent::new(EventKind::Admin, text).on_partition(id));
        self.forget_workers();
        Ok(Effect::Done)
    }
}
