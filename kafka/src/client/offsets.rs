//! The offsets of one consumer group, read and stored without being its member.

use common::identity::StoredOffset;
use common::ids::{TopicName, TopicPartition};
use common::offsets::{LeaderEpoch, NextOffset};

use crate::error::Error;

/// A group's offset of one partition, as Kafka holds it.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct GroupOffset {
    /// The first offset not yet consumed.
    pub next_offset: NextOffset,
    /// The leader epoch stored beside it. Kafka means that of whatever stands right before the offset, control records
    /// included.
    pub leader_epoch: Option<LeaderEpoch>,
    /// The commit metadata.
    pub metadata: String,
}

impl From<StoredOffset> for GroupOffset {
    /// Stores no leader epoch beside the offset: which one Kafka would expect there is not known. That of the last record is in
    /// the metadata.
    fn from(stored: StoredOffset) -> Self {
        Self { next_offset: stored.position.next_offset, leader_epoch: None, metadata: stored.metadata() }
    }
}

/// The offsets in one commit. librdkafka's time for a list grows with the square of its length.
const COMMIT_OFFSETS_MAX: usize = 500;
/// The size of one commit. The coordinator writes it as one batch, and refuses more than 1 MiB by default.
const COMMIT_BYTES_MAX: usize = 256 << 10;
/// The size of a stored offset without its texts, rounded up.
const STORED_OFFSET_BYTES: usize = 64;

/// Splits offsets of a group into parts that a coordinator accepts in one request.
pub(crate) fn commits<'a>(
    group: &'a str,
    mut offsets: &'a [(TopicPartition, GroupOffset)],
) -> impl Iterator<Item = &'a [(TopicPartition, GroupOffset)]> {
    std::iter::from_fn(move || {
        let mut bytes = 0;
        let fits = |(place, offset): &&(TopicPartition, GroupOffset)| {
            bytes += STORED_OFFSET_BYTES + group.len() + place.topic.as_str().len() + offset.metadata.len();
            bytes <= COMMIT_BYTES_MAX
        };
        let count = offsets.iter().take(COMMIT_OFFSETS_MAX).take_while(fits).count();
        offsets.split_off(..count.max(1))
    })
}

/// A group's offsets on one cluster. Calls wait for the answer, up to the client's request timeout.
///
/// Nothing is fenced: whoever stores last wins. Comparing is the caller's part.
pub trait OffsetStore: Send {
    /// The offsets of these partitions, in the order asked; `None` where the group holds none.
    fn read(&mut self, partitions: &[TopicPartition]) -> Result<Vec<Option<GroupOffset>>, Error>;

    /// Every offset that the group holds.
    fn read_all(&mut self) -> Result<Vec<(TopicPartition, GroupOffset)>, Error>;

    /// Stores offsets; one outcome for each, in the order given. A topic that does not exist fails alone.
    ///
    /// # Errors
    /// The whole call fails, with `GroupHasMembers` when the group has members. Of many offsets, the first may be stored then.
    fn commit(&mut self, offsets: &[(TopicPartition, GroupOffset)]) -> Result<Vec<Result<(), Error>>, Error>;

    /// Has the cluster keep the group's offsets for their whole retention time from now on. Needed only where a group had members:
    /// then its offsets expire together, counted from when the last member left, however late they were stored. Nothing can be
    /// stored meanwhile. `topic` is any topic that exists.
    fn renew(&mut self, _topic: &TopicName) -> Result<(), Error> {
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use common::ids::Partition;

    use super::*;

    #[test]
    fn a_commit_is_bounded_by_offsets_and_by_bytes() {
        let lengths = |count, metadata_bytes| {
            let metadata = "m".repeat(metadata_bytes);
            let offset = GroupOffset { next_offset: NextOffset(0), leader_epoch: None, metadata };
            let offsets = vec![(TopicPartition::new(TopicName::new("t").unwrap(), Partition(0)), offset); count];
            commits("g", &offsets).map(<[_]>::len).collect::<Vec<_>>()
        };
        assert_eq!(lengths(0, 0), [0; 0]);
        assert_eq!(lengths(1_001, 100), [500, 500, 1]);
        assert_eq!(lengths(100, 4_096), [62, 38]);
        assert_eq!(lengths(2, 1 << 20), [1, 1]);
    }
}
