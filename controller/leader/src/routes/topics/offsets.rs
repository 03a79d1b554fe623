//! Reads offsets of partitions and of groups.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;

use common::identity::CommittedOffset;
use common::ids::{Partition, TopicName, TopicPartition};
use common::offsets::NextOffset;
use kafka_core::client::admin::{ClusterAdmin, OffsetQuery};
use kafka_core::client::offsets::GroupOffset;
use kafka_core::error::Error;

/// One offset of each partition, or why it is unknown.
pub(crate) fn offsets(
    admin: &dyn ClusterAdmin,
    places: impl Iterator<Item = TopicPartition>,
    query: OffsetQuery,
) -> Result<BTreeMap<TopicPartition, Result<NextOffset, Error>>, Error> {
    let partitions = Vec::from_iter(places);
    let found = admin.partition_offsets(&partitions, query)?;
    Ok(partitions.into_iter().zip(found).collect())
}

pub(crate) fn parse(offset: &GroupOffset) -> CommittedOffset {
    CommittedOffset::parse(offset.next_offset, offset.leader_epoch, &offset.metadata)
}

/// All partitions that a topic can have.
pub(crate) fn partitions_of(topic: &TopicName) -> RangeInclusive<TopicPartition> {
    TopicPartition::new(topic.clone(), Partition(0))..=TopicPartition::new(topic.clone(), Partition(u32::MAX))
}
