//! The leader's access to Kafka. Calls to a client block, so they run on threads, in one of two ways:
//!
//! ```text
//!   a task's round ──> pool: joins the other routes, waits for a thread ──> cluster: their shared responses ──┐
//!                                                                                                             ├──> access: the clients
//!   a check or an operator's request ──> probes: waits for a thread and a response, for a limited time ───────┘
//! ```

mod access;
mod cluster;
pub(crate) mod identities;
mod pool;
#[cfg(test)]
mod pool_test;
pub mod probes;

pub use access::ClusterAccess;
pub(crate) use cluster::{Cluster, Expected, streams_topics};
pub use pool::KafkaThreads;
pub use pool::Pools;
pub(crate) use pool::REUSE_MAX;
