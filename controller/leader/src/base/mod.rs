//! What all parts of a leader are built on: the log, the connections of workers, the errors of requests, and the rules
//! for spawning and blocking.

pub(crate) mod call_queue;
pub(crate) mod catch_panic;
pub(crate) mod changes;
pub(crate) mod coalesce;
pub(crate) mod config;
pub(crate) mod context;
pub(crate) mod entries;
pub mod errors;
pub mod lookup;
pub mod net;
pub(crate) mod table_work;
pub(crate) mod tasks;
pub(crate) mod type_map;
