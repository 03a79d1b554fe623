//! The offsets of consumer groups, read and committed without being a member.

use common::identity::CommittedOffset;
use common::ids::{TopicName, TopicPartition};
use common::offsets::{LeaderEpoch, NextOffset};

use crate::error::{Error, ErrorKind};

/// A group's offset of one partition, as Kafka holds it.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct GroupOffset {
    /// The first offset not yet consumed.
    pub next_offset: NextOffset,
    /// The committed leader epoch. Kafka expects the epoch of the entry directly before the offset, even if that is a
    /// control record.
    pub leader_epoch: Option<LeaderEpoch>,
    /// The commit metadata.
    pub metadata: String,
}

impl From<CommittedOffset> for GroupOffset {
    /// Commits no leader epoch, because the epoch of a control record before the offset is unknown. The metadata has
    /// the epoch of the last copied record.
    fn from(committed: CommittedOffset) -> Self {
        Self { next_offset: committed.position.next_offset, leader_epoch: None, metadata: committed.metadata() }
    }
}

/// The offsets of any number of groups on one cluster. Calls block, for up to about eight seconds.
///
/// Kafka does not fence these commits: the last one wins. A worker therefore records its ownership of a partition in
/// the commit metadata, and the caller must check it.
pub trait OffsetStore: Send {
    /// One result for each (group, partition), in order; `None` where the group has no offset. A failure of a group or
    /// of the cluster is repeated for each of its entries.
    fn read(&mut self, group_partitions: &[(&str, &TopicPartition)]) -> Vec<Result<Option<GroupOffset>, Error>>;

    /// Returns one result for each offset, in order. A missing or unauthorized topic fails only its own entries, and a
    /// group with members fails with `GroupHasMembers`. After `Unreachable`, an offset may or may not be committed.
    fn commit(&mut self, offsets: &[(&str, &TopicPartition, GroupOffset)]) -> Vec<Result<(), Error>>;

    /// Every offset of a group.
    fn read_all(&mut self, group: &str) -> Result<Vec<(TopicPartition, GroupOffset)>, Error>;

    /// Restarts the retention time of a group's offsets. If a group once had members, its offsets expire together,
    /// counted from when the last member left, and later commits do not change that. So this call joins and leaves the
    /// group, and commits fail meanwhile. `topic` is any existing topic to subscribe to.
    fn renew(&mut self, group: &str, topic: &TopicName) -> Result<(), Error>;
}

/// An [`OffsetStore`] for one group.
pub struct GroupStore {
    store: Box<dyn OffsetStore>,
    group: String,
}

impl GroupStore {
    pub fn new(store: Box<dyn OffsetStore>, group: &str) -> Self {
        Self { store, group: group.to_owned() }
    }

    /// The offsets of these partitions, in order; `None` where the group has none.
    pub fn read(&mut self, partitions: &[TopicPartition]) -> Result<Vec<Option<GroupOffset>>, Error> {
        let group_partitions: Vec<_> = partitions.iter().map(|partition| (self.group.as_str(), partition)).collect();
        self.store.read(&group_partitions).into_iter().collect()
    }

    pub fn read_all(&mut self) -> Result<Vec<(TopicPartition, GroupOffset)>, Error> {
        self.store.read_all(&self.group)
    }

    /// One result for each offset, in order.
    ///
    /// # Errors
    /// A failure of the group or of the cluster. Some offsets may still be committed.
    pub fn commit(&mut self, offsets: &[(TopicPartition, GroupOffset)]) -> Result<Vec<Result<(), Error>>, Error> {
        let offsets: Vec<_> =
            offsets.iter().map(|(partition, offset)| (&*self.group, partition, offset.clone())).collect();
        let partition_level_errors = [ErrorKind::UnknownTopic, ErrorKind::TopicDenied, ErrorKind::Other];
        let results = self.store.commit(&offsets).into_iter().map(|result| match result {
            Err(error) if !partition_level_errors.contains(&error.kind) => Err(error),
            result => Ok(result),
        });
        results.collect()
    }

    pub fn renew(&mut self, topic: &TopicName) -> Result<(), Error> {
        self.store.renew(&self.group, topic)
    }
}
