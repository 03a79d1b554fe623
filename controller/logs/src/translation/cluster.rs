//! What a translation requests from one cluster during a sync of groups.

use std::sync::Arc;

use common::ids::TopicPartition;
use common::offsets::NextOffset;
use kafka_core::client::admin::{ClusterAdmin, GroupOffsets};
use kafka_core::client::reader::{IsolationLevel, Reader};
use kafka_core::error::Error;

/// One result for each partition, unless the whole request has failed.
pub type PartitionOffsets = Result<Vec<Result<NextOffset, Error>>, Error>;

/// Its calls block. Several routes may share the responses of one sync.
pub trait SyncCluster {
    fn admin(&self) -> &dyn ClusterAdmin;

    /// A new reader of this cluster as the source, and of `target` with this isolation level.
    fn reader(&self, task: &'static str, target: &Self, isolation_level: IsolationLevel) -> Result<Reader, Error>;

    /// The committed offsets of a route's own group.
    fn offsets_of_route(&self, group: &str) -> Result<Arc<GroupOffsets>, Error>;

    /// The log start offsets.
    fn starts(&self, partitions: &[TopicPartition]) -> PartitionOffsets;

    /// The end offsets, from a new request.
    fn current_ends(&self, partitions: &[TopicPartition]) -> PartitionOffsets;
}
