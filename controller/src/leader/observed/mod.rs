//! What the leader has observed of its workers. Only in memory: the next leader learns it from the workers again.

pub(crate) mod foreign_workers;
pub mod incidents;
pub(crate) mod meters;
pub(crate) mod previous_assignments;
pub(crate) mod quick_returns;
pub(crate) mod registry;
pub(crate) mod releases;
mod reports;
pub mod throughput;
