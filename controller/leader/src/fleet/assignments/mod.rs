//! The tasks that keep partitions assigned.
//!
//! ```text
//! reconcile   plans, and proposes the moves
//! traffic     exchanges busy partitions for quiet ones
//! push        sends each worker its part of the table
//! expected    chooses the partitions for which a worker prepares
//! ```

mod expected;
#[cfg(test)]
mod offsets_test;
#[cfg(test)]
mod pools_test;
pub mod push;
#[cfg(test)]
mod racks_test;
#[cfg(test)]
mod rebalance_test;
pub mod reconcile;
#[cfg(test)]
mod releases_test;
pub mod traffic;
#[cfg(test)]
mod traffic_test;
