//! The network between some clients and an in-memory cluster.

use std::fmt::Debug;

/// Decides which requests of its clients arrive. See `FakeCluster::through`.
pub trait Link: Debug + Send + Sync {
    /// Whether no request arrives.
    fn is_down(&self) -> bool;

    /// Whether Produce requests wait.
    fn holds_writes(&self) -> bool;

    /// Whether this one request is lost. `api` is Kafka's name for it, such as `OffsetCommit`.
    fn loses(&self, api: &'static str) -> bool;
}
