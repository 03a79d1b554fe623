//! Remembers in which partitions share groups have had a start offset. It does no I/O.
//!
//! If a share coordinator fails, a broker describes its partitions without an offset and without an error
//! (`GroupCoordinatorService.computeShareGroupLagAndBuildResponse`). Only an earlier offset tells that from a partition
//! in which the group has acknowledged nothing.

use std::collections::{BTreeSet, HashMap};
use std::time::Duration;

use common::ids::{Partition, TopicId};
use tokio::time::Instant;

/// A group that was deleted and created again between two reads really has no offsets. It fails for this long.
const RETENTION: Duration = Duration::from_secs(600);

pub(super) type PartitionId = (TopicId, Partition);

#[derive(Default)]
pub(super) struct StartedPartitions(HashMap<String, Group>);

struct Group {
    partitions: BTreeSet<PartitionId>,
    read_at: Instant,
}

impl StartedPartitions {
    pub fn contains(&self, group: &str, partition: PartitionId) -> bool {
        self.0.get(group).is_some_and(|group| group.partitions.contains(&partition))
    }

    pub fn replace(&mut self, group: &str, partitions: BTreeSet<PartitionId>, now: Instant) {
        self.0.insert(group.to_owned(), Group { partitions, read_at: now });
    }

    pub fn extend(&mut self, group: &str, partitions: impl Iterator<Item = PartitionId>, now: Instant) {
        let group = self.0.entry(group.to_owned()).or_insert(Group { partitions: BTreeSet::new(), read_at: now });
        group.partitions.extend(partitions);
    }

    /// Forgets the groups without a recent successful read, which also bounds the memory.
    pub fn expire(&mut self, now: Instant) {
        self.0.retain(|_, group| now.duration_since(group.read_at) < RETENTION);
    }
}
