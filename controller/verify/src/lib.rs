//! Compares the records of a route's topics on both clusters, for `replisome verify`. It prints nothing.
//!
//! It may use `controller/leader`, `controller/logs`, `controller/model` and `kafka/`, except `kafka/net`. It runs in the process of the
//! command, and reads the clusters itself, with the client properties that the fleet has for them.
//!
//! ```text
//! plan: clusters, partitions, other routes into the same topics
//!   └─> verifier ──┬─ plain: records in order ───────────────┬──> report
//!                  ├─ shared: records among those of others ─┤
//!                  └─ compacted: the last record of each key ┘
//! ```
//!
//! After a rolling switch, that runs once for each direction, with the records of one origin. A switched topic is
//! compared with the plan of its reverse route.
//!
//! `audit/` runs the verifier again and again, on the parts of partitions that are new.

pub mod audit;
mod blocked;
mod cache;
mod compare;
mod comparer;
mod connections;
mod directions;
mod failure;
mod feed;
mod fleet;
mod id_samples;
mod job;
mod plan;
mod progress;
mod report;
mod schemas;
mod stranded;
mod two_way;
mod verifier;
mod visible_batches;
mod waves;

pub use compare::{Difference, Kind};
pub use directions::Directions;
pub use failure::{Failure, FailureKind};
pub use fleet::Fleet;
pub use progress::{ProgressLine, StartProgress};
pub use report::{DifferenceRow, Report, TransactionRow};
pub use stranded::Unsettled;
pub use verifier::Options;
