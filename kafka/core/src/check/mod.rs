//! Tries what a cluster can do as the target of a route. Blocks.
//!
//! ```text
//!   probe ── requests to a scratch topic ──> findings ── conclusions ──> the guarantees and options that hold
//! ```
//!
//! It changes nothing but that topic and a group named after it, and removes both. A request without a response gives
//! the outcome `Unknown`, and so does everything that depends on it.

#[cfg(test)]
mod check_test;
pub mod conclusions;
pub mod findings;
mod limits;
mod probe;
mod scratch;

pub use probe::{run, run_for_producer_ids};
