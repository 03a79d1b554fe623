//! The engine `batches`: copies whole record batches, exactly once.
//!
//! ```text
//!   Fetch ──> Partition { reader ─> transform ─> writer } ──> Produce
//!                 ^                                  │
//!                 └─ recovery: what does the ────────┘ after any failure
//!                    target have?
//! ```
//!
//! A *lane* is a thread that copies several partitions; `lane` is its event loop, and `fetch_scheduler` applies rate
//! limits. All other modules are *pure*: they read no clock and do no I/O. `identical_offsets` holds the further state
//! of routes that keep offsets identical. `docs/design/batches.md` explains why each record arrives once.
//!
//! Terms in this folder:
//!
//! - The *owner* of a partition is the worker that currently copies it.
//! - The *acked offset* is the source offset below which the target has acknowledged every record.
//! - An *offset sync* is a source offset with the matching target offset and producer sequence.
//! - A *search* fetches the target from an offset sync on, to find out which records have arrived.
//! - The *successor* of a producer id replaces it. Each owner can compute it from the id and its last sequence.
//! - A *marker* is a transaction marker. A *filler* is a placeholder record that is written and then deleted.

mod binary_keys;
mod codecs;
mod digest;
mod fetch_scheduler;
mod foreign_markers;
mod foreign_tail;
mod gap_pace;
mod gaps;
mod identical_offsets;
mod known_ids;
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
mod schema_ids;
mod search;
mod sequence_check;
mod source_start;
mod splitter;
mod tail_probe;
mod transformer;
mod window;
mod writer;

pub use lane::BatchLane;
pub use partition::Partition;

#[cfg(test)]
mod batches_test;
#[cfg(test)]
mod busy_test;
#[cfg(test)]
mod fetch_scheduler_test;
#[cfg(test)]
mod offsets_test;
#[cfg(test)]
mod rolling_test;
#[cfg(test)]
mod rules_test;
