//! Reads offsets of partitions and of groups.

use std::collections::BTreeMap;

use common::identity::CommittedOffset;
use common::ids::TopicPartition;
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

pub(super) fn parse(offset: &GroupOffset) -> CommittedOffset {
    CommittedOffset::parse(offset.next_offset, offset.leader_epoch, &offset.metadata)
}
