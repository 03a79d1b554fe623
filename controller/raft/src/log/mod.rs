//! The log and the table as openraft and the leader use them.

mod format_backups;
#[cfg(test)]
mod format_backups_test;
pub mod log_store;
pub mod proposer;
pub mod state_machine;
pub mod table;
