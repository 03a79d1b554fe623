//! The engine `batches`: copies whole record batches, exactly once.
//!
//! ```text
//!   Fetch ──> Partition { reader ─> transform ─> writer } ──> Produce
//!                 ^                                  │
//!                 └─ recovery: what does the ────────┘ after any failure
//!                    target have?
//! ```
//!
//! `lane` is the loop between the client and the partitions, and `fetch_scheduler` keeps it to rate limits. All other modules are pure. `gaps` and
//! `placement` serve identical offsets. `docs/design/batches.md` explains why each record arrives once.

mod codecs;
mod digest;
mod fetch_scheduler;
mod foreign_markers;
mod gaps;
mod lane;
mod marker_producer;
mod memory;
mod outage;
mod partition;
mod placement;
mod prefix;
mod read_back;
mod reader;
mod recovery;
mod retention;
mod returned_fillers;
mod search;
mod sequence_check;
mod source_start;
mod transform;
mod window;
mod writer;

pub use lane::BatchLane;

#[cfg(test)]
mod batches_test;
#[cfg(test)]
mod fetch_scheduler_test;
#[cfg(test)]
mod offsets_test;
