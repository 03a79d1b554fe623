//! Workers that ask to register but belong to another fleet, for example because a lost fleet was created again instead
//! of restored. They keep their partitions, and `status` reports them.

use std::collections::BTreeMap;
use std::time::Duration;

use common::ids::{FleetId, WorkerId};
use parking_lot::{Mutex, MutexGuard};
use tokio::time::Instant;

/// These workers ask once a second. One that has not asked for this time has found its fleet or stopped.
const FORGOTTEN_AFTER: Duration = Duration::from_secs(30);
/// The maximum number of remembered workers, enough to name some.
const REMEMBERED_MAX: usize = 1_000;

#[derive(Debug, Default)]
pub(crate) struct ForeignWorkers(Mutex<BTreeMap<WorkerId, (FleetId, Instant)>>);

impl ForeignWorkers {
    fn recent(&self, now: Instant) -> MutexGuard<'_, BTreeMap<WorkerId, (FleetId, Instant)>> {
        let mut all = self.0.lock();
        all.retain(|_, (_, last_attempt)| now.saturating_duration_since(*last_attempt) < FORGOTTEN_AFTER);
        all
    }

    /// Records a request. Returns whether the worker or its fleet is new.
    pub fn note(&self, worker: &WorkerId, fleet: &FleetId, now: Instant) -> bool {
        let mut all = self.recent(now);
        if all.len() >= REMEMBERED_MAX && !all.contains_key(worker) {
            return false;
        }
        all.insert(worker.clone(), (fleet.clone(), now)).is_none_or(|(before, _)| before != *fleet)
    }

    /// All recent ones, with their fleets.
    pub fn all(&self, now: Instant) -> BTreeMap<WorkerId, FleetId> {
        self.recent(now).iter().map(|(worker, (fleet, _))| (worker.clone(), fleet.clone())).collect()
    }
}
