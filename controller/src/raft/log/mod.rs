//! The log and the table as openraft and the leader use them.

pub mod before_upgrade;
pub mod log_store;
pub mod proposer;
pub mod state_machine;
pub mod table;
