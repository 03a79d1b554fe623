//! Reads offsets of partitions and of groups.

use std::collections::BTreeMap;

use common::identity::CommittedOffset;
use common::ids::{Partition, TopicName, TopicPartition};
use common::offsets::NextOffset;
use kafka_core::client::admin::{ClusterAdmin, OffsetQuery};
use kafka_core::client::offsets::GroupOffset;
use kafka_core::error::Error;

use super::alter::may_pass;
use super::comparison::Contents;
use super::create::each;

/// One offset of each partition, or why it is unknown.
pub(super) fn offsets(
    admin: &dyn ClusterAdmin,
    places: impl Iterator<Item = TopicPartition>,
    query: OffsetQuery,
) -> Result<BTreeMap<TopicPartition, Result<NextOffset, Error>>, Error> {
    let partitions = Vec::from_iter(places);
    let found = admin.partition_offsets(&partitions, query)?;
    Ok(partitions.into_iter().zip(found).collect())
}

/// Whether topics, given with their partition counts, have ever had a record. After an error, a retry can tell.
pub(super) fn contents<'a>(
    admin: &dyn ClusterAdmin,
    topics: impl Iterator<Item = (&'a TopicName, u32)>,
) -> BTreeMap<TopicName, Result<Contents, Error>> {
    let partitions = topics
        .flat_map(|(topic, count)| (0..count).map(move |number| TopicPartition::new(topic.clone(), Partition(number))));
    let partitions = Vec::from_iter(partitions);
    let ends = each(admin.partition_offsets(&partitions, OffsetQuery::HighWatermark), partitions.len());
    let mut by_topic = BTreeMap::<TopicName, Vec<_>>::new();
    for (partition, end) in partitions.into_iter().zip(ends) {
        by_topic.entry(partition.topic).or_default().push(end);
    }
    by_topic.into_iter().map(|(topic, ends)| (topic, contents_of(ends))).collect()
}

/// A topic whose ends the cluster refuses to list is protected like one with records.
fn contents_of(ends: Vec<Result<NextOffset, Error>>) -> Result<Contents, Error> {
    let mut contents = Ok(Contents::Empty);
    for end in ends {
        match end {
            Ok(end) if end == NextOffset::ZERO => {}
            Err(error) if may_pass(&error) => contents = Err(error),
            _ => return Ok(Contents::Records),
        }
    }
    contents
}

pub(super) fn parse(offset: &GroupOffset) -> CommittedOffset {
    CommittedOffset::parse(offset.next_offset, offset.leader_epoch, &offset.metadata)
}

#[cfg(test)]
mod tests {
    use kafka_core::error::ErrorKind;

    use super::*;

    #[test]
    fn a_timeout_leaves_the_contents_unknown_unless_another_partition_has_records() {
        let timeout = Error::new(ErrorKind::Unreachable, "timed out");
        assert_eq!(contents_of(vec![Ok(NextOffset(0)), Ok(NextOffset(0))]), Ok(Contents::Empty));
        assert_eq!(contents_of(vec![Err(timeout.clone()), Ok(NextOffset(1))]), Ok(Contents::Records));
        assert_eq!(contents_of(vec![Err(timeout.clone()), Ok(NextOffset(0))]), Err(timeout));
    }
}
