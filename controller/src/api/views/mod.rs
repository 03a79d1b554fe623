//! What operators see of the fleet: the table and the leader's observations as rows, with one file for each list.
//!
//! They change nothing. The API returns them, and the switch and the metrics read them too.
pub(crate) mod assignments;
pub(crate) mod clusters;
pub(crate) mod controllers;
pub(crate) mod rebalance;
pub(crate) mod routes;
pub(crate) mod tokens;
pub(crate) mod topics;
pub(crate) mod workers;
