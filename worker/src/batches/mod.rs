//! The engine `batches`: copies whole record batches, exactly once.
//!
//! ```text
//!   Fetch ──> Partition { reader ─> transform ─> writer } ──> Produce
//!                 ^                                  │
//!                 └─ recovery: what does the ────────┘ after any failure
//!                    target have?
//! ```
//!
//! `lane` is the loop between the client and the partitions. All other modules are pure. `docs/design/batches.md` explains why each
//! record arrives once.

mod digest;
mod lane;
mod memory;
mod outage;
mod partition;
mod read_back;
mod reader;
mod recovery;
mod search;
mod transform;
mod window;
mod writer;

pub use lane::BatchLane;

#[cfg(test)]
mod batches_test;
