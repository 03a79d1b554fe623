//! What follows from the table. Nothing here changes it.

pub mod active_cluster;
mod batch_filters;
pub mod desired_state;
pub mod direction;
mod group_ids;
mod groups;
mod handovers;
pub mod invariants;
mod known_clusters;
mod members;
pub mod phase;
mod pools;
#[cfg(test)]
mod pools_test;
pub mod provenance_paths;
mod purposes;
mod ranges;
pub mod rolling;
mod route_config;
pub mod topic_state;
mod two_way;
