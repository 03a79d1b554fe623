//! Reads offsets of partitions and of groups.

use std::collections::{BTreeMap, BTreeSet};

use common::identity::CommittedOffset;
use common::ids::{Partition, TopicName, TopicPartition};
use common::offsets::NextOffset;
use kafka::client::admin::{ClusterAdmin, OffsetQuery};
use kafka::client::offsets::GroupOffset;
use kafka::error::Error;

/// One offset of each partition, or why it is unknown.
pub(super) fn offsets(
    admin: &dyn ClusterAdmin,
    places: impl Iterator<Item = TopicPartition>,
    query: OffsetQuery,
) -> Result<BTreeMap<TopicPartition, Result<NextOffset, Error>>, Error> {
    let queries: Vec<_> = places.map(|place| (place, query)).collect();
    let found = if queries.is_empty() { Vec::new() } else { admin.offsets(&queries)? };
    Ok(queries.into_iter().map(|(place, _)| place).zip(found).collect())
}

/// Those of the topics, given with their partition counts, that are known to have never had a record.
pub(super) fn empty_topics<'a>(
    admin: &dyn ClusterAdmin,
    topics: impl Iterator<Item = (&'a TopicName, u32)>,
) -> BTreeSet<TopicName> {
    let partitions = topics
        .flat_map(|(topic, count)| (0..count).map(move |number| TopicPartition::new(topic.clone(), Partition(number))));
    let ends = offsets(admin, partitions, OffsetQuery::HighWatermark).unwrap_or_default();
    let mut empty = BTreeSet::from_iter(ends.keys().map(|partition| partition.topic.clone()));
    for (partition, _) in ends.iter().filter(|(_, end)| **end != Ok(NextOffset::ZERO)) {
        empty.remove(&partition.topic);
    }
    empty
}

pub(super) fn parse(offset: &GroupOffset) -> CommittedOffset {
    CommittedOffset::parse(offset.next_offset, offset.leader_epoch, &offset.metadata)
}
