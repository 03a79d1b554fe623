//! Reads the settings of topics, and whether they have records. Blocks.

use std::collections::BTreeMap;

use common::ids::{Partition, TopicName, TopicPartition};
use common::offsets::NextOffset;
use kafka_core::client::admin::{ClusterAdmin, OffsetQuery, TopicConfigs};
use kafka_core::error::Error;

use super::comparison::Contents;
use crate::routes::topics::requests::{each, may_pass};

/// The same for topics that this leader has not read yet, because their copies may wait for it.
pub(crate) const UNREAD_TOPICS_MAX: usize = 2_000;

/// The settings of topics, or why the cluster does not tell them.
pub(crate) fn settings<'a>(
    request: impl FnOnce(&[TopicName]) -> Result<Vec<Result<TopicConfigs, Error>>, Error>,
    topics: impl Iterator<Item = &'a TopicName>,
) -> BTreeMap<TopicName, Result<TopicConfigs, Error>> {
    let topics: Vec<TopicName> = topics.cloned().collect();
    if topics.is_empty() {
        return BTreeMap::new();
    }
    let found = each(request(&topics), topics.len());
    topics.into_iter().zip(found).collect()
}

/// Whether topics, given with their partition counts, have ever had a record. After an error, a retry can tell.
pub(crate) fn contents<'a>(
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
pub fn contents_of(ends: Vec<Result<NextOffset, Error>>) -> Result<Contents, Error> {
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
