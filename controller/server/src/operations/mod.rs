//! What operators ask the fleet to do. An operation checks a request against the table and the clusters, refuses what
//! would do harm, and proposes commands.
//!
//! The table itself refuses what it can decide alone: see `table/commands` in `controller/model`.

pub(crate) mod audits;
mod batch_headers;
pub(crate) mod clusters;
pub(crate) mod controllers;
pub(crate) mod fence;
pub(crate) mod format;
pub(crate) mod group_move;
pub(crate) mod offsets;
pub(crate) mod resume;
pub(crate) mod routes;
mod same_cluster;
pub(crate) mod switch;
pub(crate) mod topics;

pub use clusters::check::{REGISTRY_FINDING, check_cluster};
pub use routes::recover::check_recovery_template;
pub use routes::settings::check_new_route;
