//! The states in a `Migration`. One that this release does not know counts as unknown.

use common::states::{CopyDirection, ExactMove, WriteState};

use crate::v1::{ApplicationWrites, MigrationTopic, RemainingGroup};

impl ApplicationWrites {
    pub fn state(&self) -> WriteState {
        WriteState::parse(&self.state).unwrap_or(WriteState::Unknown)
    }
}

impl MigrationTopic {
    pub fn source_state(&self) -> WriteState {
        self.source_writes.as_ref().map_or(WriteState::Unknown, ApplicationWrites::state)
    }

    pub fn target_state(&self) -> WriteState {
        self.target_writes.as_ref().map_or(WriteState::Unknown, ApplicationWrites::state)
    }

    pub fn copy_direction(&self) -> Option<CopyDirection> {
        CopyDirection::parse(&self.direction)
    }
}

impl RemainingGroup {
    pub fn exact_move(&self) -> ExactMove {
        ExactMove::parse(&self.exact_move).unwrap_or(ExactMove::Unknown)
    }
}
