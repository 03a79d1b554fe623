//! Finds the conditions of the fleet and of its routes. `crate::condition` says what follows from them.
//!
//! ```text
//!   the leader's tasks, the table ──> standing ──┬──> status, the console, the outlook, the metrics
//!                        regular ───────┘        │
//!                           ^                    v
//!   requests to clusters ───┴──────> route_check, the plan ──> the switch, `route plan`, `route add`
//! ```
//!
//! `status` and a scrape never wait for a cluster, so they show the last results. A switch and a plan check afresh.

pub mod access;
pub mod admission;
mod batch_headers;
pub mod coverage;
mod deleted_records;
pub(crate) mod deleted_topics;
pub mod delivery;
pub mod existing_copies;
pub mod filters;
mod gap_check;
pub(crate) mod groups;
pub mod identical;
pub mod marker_check;
pub mod members;
mod open_transactions;
pub mod outages;
pub mod own_topics;
#[cfg(test)]
mod problems_test;
pub mod producer_ids;
pub mod quotas;
pub mod regular;
mod reverse_access;
pub mod rolling;
pub mod rolling_start;
pub mod route_check;
pub(crate) mod schema_ids;
pub mod schemas;
mod settings_check;
pub mod source_writes;
pub mod stalls;
pub mod standing;
pub mod stranded;
pub mod switches;
pub(crate) mod tombstones;
mod unselected_groups;
