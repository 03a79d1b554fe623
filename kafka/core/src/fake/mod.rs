//! An in-memory Kafka cluster with the same traits as a real one, for tests and simulations.
//!
//! ```text
//! FakeClients --name--> FakeCluster (a handle; tests use it to set up and to inspect the cluster)
//!   |                          |
//!   source, sink, relay,       state: topics with logs, groups, denials, one random generator
//!   offsets, admin: one lock per call
//! ```
//!
//! Behaves like librdkafka with a real cluster, including its surprises. After a topic was deleted and created again
//! with more records, reading silently continues at the old offset. A permanently refused record leaves unacknowledged
//! writes.
//!
//! Reads no clock, starts no threads and never waits. All random numbers come from a seed, so the same calls in the
//! same order always have the same results.

mod admin;
mod applications;
mod batch_client;
mod batches;
mod clients;
mod cluster;
mod faults;
mod headers;
mod link;
mod log;
mod offsets;
mod retention;
mod sink;
mod source;
mod state;

#[cfg(test)]
mod admin_test;
#[cfg(test)]
mod sink_test;
#[cfg(test)]
mod source_test;

pub use admin::FakeAdmin;
pub use applications::Producer;
pub use batch_client::FakeBatchClient;
pub use batches::Numbered;
pub use clients::FakeClients;
pub use cluster::FakeCluster;
pub use faults::{CommitFault, Faults};
pub use link::Link;
pub use log::StoredRecord;
pub use offsets::FakeOffsets;
pub use sink::FakeSink;
pub use source::FakeSource;
