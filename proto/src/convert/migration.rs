//! The states in a `Migration`. One that this release does not know counts as unknown.

use common::states::WriteState;

use crate::v1::{ApplicationWrites, MigrationTopic};

impl ApplicationWrites {
    pub fn state(&self) -> WriteState {
        WriteState::parse(&self.state).unwrap_or(WriteState::Unknown)
    }
}

impl MigrationTopic {
    pub fn source_state(&self) -> WriteState {
        self.source_writes.as_ref().map_or(WriteState::Unknown, ApplicationWrites::state)
    }
}
