//! Where the copies of each partition are at the target, as its last owner has reported it.
//!
//! The source has the same in the stored offsets. This copy outlasts the owner and the source, but not the leadership.

use std::collections::BTreeMap;
use std::sync::{Mutex, MutexGuard, PoisonError};

use common::assignment::Progress;
use common::ids::{Epoch, RoutePartition};
use common::trail::Trail;

use crate::state::State;

#[derive(Debug, Default)]
pub(crate) struct Trails(Mutex<BTreeMap<RoutePartition, Reached>>);

#[derive(Clone, Copy, Debug)]
pub struct Reached {
    pub trail: Trail,
    /// The source is copied up to here.
    pub next_offset: i64,
    pub offsets_to_fill: u64,
    epoch: Epoch,
}

impl Trails {
    pub fn note(&self, progress: &[Progress]) {
        let mut all = self.lock();
        for &Progress { ref partition, epoch, trail, next_offset, offsets_to_fill, .. } in progress {
            let Some(next_offset) = next_offset.map(|next| next.0) else { continue };
            match trail {
                Some(trail) => all.insert(partition.clone(), Reached { trail, next_offset, offsets_to_fill, epoch }),
                None => all.remove(partition),
            };
        }
    }

    pub fn of(&self, partition: &RoutePartition) -> Option<Reached> {
        self.lock().get(partition).copied()
    }

    /// Forgets partitions that the table no longer contains, or contains anew.
    pub fn prune(&self, state: &State) {
        self.lock().retain(|id, known| state.slots().get(id).is_some_and(|slot| slot.epoch >= known.epoch));
    }

    fn lock(&self) -> MutexGuard<'_, BTreeMap<RoutePartition, Reached>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
