//! Allows the leader to write a newer data format. Without this command, an upgraded fleet can be downgraded again.

use crate::table::rows::State;
use crate::table::types::event::{EventKind, NewEvent, Stamp};
use crate::table::types::format::{FAILOVER, TARGETS};
use crate::table::types::outcome::{Effect, Rejection};

impl State {
    pub(super) fn enable_format(&mut self, stamp: &Stamp, format: u8) -> Effect {
        if self.enabled_format >= format {
            return Effect::Exists;
        }
        self.enabled_format = format;
        if !self.is_new() {
            self.events.record(stamp, NewEvent::new(EventKind::Admin, format!("data format {format} enabled")));
        }
        Effect::Done
    }

    pub(super) fn check_failover_format(&self) -> Result<(), Rejection> {
        if self.keeps_failover_state() { Ok(()) } else { Err(Rejection::FormatNotEnabled(FAILOVER)) }
    }

    pub(super) fn check_targets_format(&self) -> Result<(), Rejection> {
        if self.keeps_target_state() { Ok(()) } else { Err(Rejection::FormatNotEnabled(TARGETS)) }
    }
}
