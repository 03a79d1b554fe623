//! The controller process: it serves gRPC, runs Raft, and starts a leader while it leads.
//!
//! It may use the other crates of `controller/`, `kafka/core`, `kafka/registry` and `tls`. Each folder imports only those
//! below it:
//!
//! ```text
//!   node/        the process: its port, its leaderships, its readiness
//!   api/         gRPC: checks access, converts, and calls an operation or a view
//!   operations/  what operators change: routes/, clusters/, switch/, group_move/, resume/
//!   status/      the conditions of controllers, workers and partitions; the page `status`, and the metrics
//!   views/       the rows of lists
//!   base/        what a request can use
//! ```

mod api;
pub mod base;
pub mod metrics;
pub mod node;
pub mod operations;
mod status;
mod views;
