//! The loops that serve the whole fleet: which workers are there, and which partitions each one copies. They send no
//! request to Kafka. A panic in one of them ends the leadership.
//!
//! ```text
//!   worker ──> sessions ── Register, Expire ──> the table ──> assignments ── Snapshot ──> worker
//!                 └──> observed ──> checkpoints ──^
//! ```

pub(crate) mod assignments;
pub(crate) mod checkpoints;
pub(crate) mod sessions;
