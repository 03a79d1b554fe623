//! The hold of a pool after a mass loss. If many workers disappear at once, they have more likely lost their connection
//! to the controllers than died. They keep their partitions during the hold.
//!
//! ```text
//! HoldMoves --> held --EndHold: timeout, all workers are back, or an operator released the hold--> normal
//! ```
//!
//! The leader measures the duration, and a new leader starts it again. Nothing moves until then, so an election can
//! extend a hold but never shorten it.

use std::time::Duration;

use common::ids::PoolName;

use crate::table::rows::{ReassignmentDelay, State};
use crate::table::types::event::{EventKind, NewEvent, Stamp};
use crate::table::types::outcome::Effect;

impl State {
    pub(super) fn hold_moves(
        &mut self,
        stamp: &Stamp,
        pool: PoolName,
        (lost, registered): (usize, usize),
        lasts: Duration,
    ) -> Effect {
        if self.holds.contains_key(&pool) {
            return Effect::Exists;
        }
        let text = format!(
            "{lost} of {registered} workers of pool {pool} were lost at once: they keep their partitions for \
             {lasts:?}, or until they reconnect"
        );
        self.holds.insert(pool, ReassignmentDelay { since: stamp.revision, lost, registered, lasts });
        self.events.record(stamp, NewEvent::new(EventKind::Pause, text));
        Effect::Done
    }

    /// Ends the hold of one pool, or all holds.
    pub(super) fn end_holds(&mut self, stamp: &Stamp, pool: Option<&PoolName>, reason: &str) -> Effect {
        let meant = |held: &PoolName| pool.is_none_or(|pool| pool == held);
        let ended: Vec<PoolName> = self.holds.extract_if(.., |held, _| meant(held)).map(|(pool, _)| pool).collect();
        for pool in &ended {
            let text = format!("partitions of lost workers of pool {pool} move again: {reason}");
            self.events.record(stamp, NewEvent::new(EventKind::Pause, text));
        }
        if ended.is_empty() { Effect::Exists } else { Effect::Done }
    }
}
