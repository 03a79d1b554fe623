//! The engine `records`: copies one record at a time through a consumer and a producer, at least once.
//!
//! ```text
//!   source.poll ──> limits ──> sink.produce ──> in_flight.begin ──> sink.serve ──> in_flight.ack ──> acked offset
//! ```
//!
//! It works with every cluster, also with those that refuse whole batches.

mod in_flight;
mod lane;
mod partition;
mod producer;

pub use lane::RecordLane;

#[cfg(test)]
mod records_test;
