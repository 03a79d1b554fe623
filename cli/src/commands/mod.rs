//! The nouns and verbs of the command line, with their flags, JSON output, messages and exit codes. Most send a request
//! to the leading controller and print its response. They make no decisions about a fleet, and keep no state of it.
//!
//! Commands import each other in one direction: `status` and `console`, then `route`, `switch`, `apply`, and last the single files.

pub mod apply;
pub mod assignment;
mod backup;
pub mod cluster;
mod cluster_check;
#[cfg(test)]
mod columns_test;
pub mod console;
pub mod controller;
pub mod drill;
pub mod event;
pub mod explain;
pub mod group;
mod group_move;
pub mod import;
pub mod man_pages;
pub mod offset;
pub mod rebalance;
pub mod route;
pub mod status;
pub mod switch;
pub mod tls;
pub mod token;
pub mod topic;
pub mod verify;
pub mod worker;
