//! `--consistent on`: after a failover, the target has whole transactions only, all that they have read, and the group
//! offsets of the same point. `docs/design/consistent.md` explains why that holds.
//!
//! ```text
//!            ┌───────────────── gate ─────────────────┐
//!   source ──┼─> hold: batches wait until they are in ┼──> the lane's partitions ──> target topics
//!            │         the cut, and in the journal    │                                   ^
//!            └───────────────────┬────────────────────┘                                   │
//!                                └──> journal, a topic at the target ──> failover ────────┘
//! ```
//!
//! - A *log* is a source partition of the route, or a partition of `__consumer_offsets`.
//! - The *cut* is a set of whole transactions that is closed under reads. It only grows.
//! - The *frontier* of a log is its first offset outside the cut. Partitions are copied up to it.
//! - A *barrier* has the high watermarks of all logs.
//!
//! It may use `common` and `kafka/core`. The worker runs the gate, and the leader the failover.

mod commits;
mod cut;
pub mod failover;
pub mod gate;
pub mod journal;
