//! Restores a table from a backup. Decisions after the backup are lost. Numbers that the lost fleet used after the
//! backup must not be used again, so all counters continue far above it.

use common::ids::{FleetIncarnation, Revision};

use crate::derived::Derived;
use crate::table::rows::State;
use crate::table::types::event::{EventKind, NewEvent, Stamp};

/// The greatest number of changes that the lost fleet can have made since the backup: ten per second for three years.
const LOST_MAX: u64 = 1_000_000_000;

/// The value at which a counter of a restored fleet continues: the milliseconds since 1970, which grow faster than any
/// counter here. So the result exceeds all numbers of previous fleets, whichever backup is restored. If the clock is
/// behind the counter, the result is the counter plus `LOST_MAX`.
pub fn beyond(counted: u64, time_ms: i64) -> u64 {
    let clock = u64::try_from(time_ms).unwrap_or_default();
    if clock > counted { clock.max(LOST_MAX) } else { counted + LOST_MAX }
}

impl State {
    /// Turns this table into that of a restored fleet. The new fleet incarnation makes its snapshots newer than all
    /// earlier ones. All sessions end, because their partitions may have changed since the backup.
    ///
    /// Each route also becomes a new incarnation. It continues from any stored offset, whatever its incarnation and
    /// epoch, because the route may have been removed and added again since the backup. For the same reason, the
    /// offsets of removed routes are not deleted.
    pub fn restore(&mut self, time_ms: i64, actor: &str) {
        self.derived = Derived::suspended();
        let revision = Revision(beyond(self.revision.0, time_ms));
        let stamp = Stamp { revision, time_ms, actor: actor.to_owned() };
        let text = format!("the fleet was restored from a backup of revision {}", self.revision);
        self.events.record(&stamp, NewEvent::new(EventKind::Admin, text));
        self.leave_offsets(&stamp);
        let sessions: Vec<_> = self.sessions.keys().copied().collect();
        for session in sessions {
            self.end_session(&stamp, session, "the fleet was restored from a backup");
        }
        // Some may have been revoked after the backup.
        self.tokens.clear();
        self.routes.renew(revision, |_, _| true);
        self.incarnation = FleetIncarnation(beyond(self.incarnation.0, time_ms));
        self.revision = revision;
        self.derived = Derived::default();
    }

    /// Cancels the pending deletion of removed routes' offsets.
    fn leave_offsets(&mut self, stamp: &Stamp) {
        let leaving = self.routes.keep_offsets();
        let left: Vec<_> = leaving.into_iter().chain(std::mem::take(&mut self.retired)).collect();
        for (name, retired) in left {
            self.record_offsets_event(stamp, &name, &retired, "are kept");
        }
    }
}
