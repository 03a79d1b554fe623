//! The gRPC client of the fleet commands.
//!
//! ```text
//! args ──> fleet ──> retry: until the leader answers ──> search: whom to ask next
//!                                                   └──> attempt: one request ── gRPC ──> a controller
//! ```

mod actor;
mod args;
pub mod attempt;
pub mod coverage;
mod fleet;
mod leading_flags;
pub mod release;
mod retry;
#[cfg(test)]
mod retry_test;
mod search;

pub use actor::host;
pub use args::{FleetArgs, block_on};
pub use attempt::Admin;
pub use fleet::{Fleet, given_or_only_route, lasting_routes, leader_address, routes, status, topics};
pub use leading_flags::behind_the_noun;
pub use retry::IN_FLIGHT_MAX;
