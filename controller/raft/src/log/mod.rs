//! The log and the table as openraft and the leader use them.

mod downgrade_backup;
#[cfg(test)]
mod downgrade_backup_test;
pub mod log_store;
pub mod proposer;
#[cfg(test)]
mod released_test;
pub mod state_machine;
pub mod table;

pub(crate) type Raft = openraft::Raft<crate::types::Types, state_machine::StateMachine>;
