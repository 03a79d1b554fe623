//! What the tasks of a leader are built on: the log, the connections of workers, and the rules for spawning and blocking.

pub mod call_queue;
pub mod catch_panic;
pub mod changes;
pub(crate) mod checker;
pub mod config;
pub mod context;
pub mod each_route;
pub mod entries;
pub mod latest;
pub mod net;
pub mod route_errors;
pub(crate) mod store;
pub mod table_work;
pub mod task_health;
pub mod tasks;
