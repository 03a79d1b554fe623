//! Whether a target topic has records that are no copies, by the searches of its partitions. Pure.

use common::ids::{Partition, TopicName};
use logs::compare::existing::ExistingCopies;

use crate::routes::topics::admission::Foreign;

/// The search of a partition whose target has records.
pub(super) struct Filled {
    pub partition: Partition,
    pub copies: Option<ExistingCopies>,
    /// The log start offset of the source.
    pub source_start: i64,
}

/// The records of a partition can be copies whose originals are all deleted. That is believed only if the topic
/// `was_copied` by an earlier route, if another partition has copies, and of a repartition topic, which Kafka Streams
/// purges all the time.
pub(super) fn foreign_records(topic: &TopicName, was_copied: bool, partitions: &[Filled]) -> Option<Foreign> {
    let may_outlive_originals =
        was_copied || partitions.iter().any(|one| one.copies.is_some()) || topic.as_str().ends_with("-repartition");
    let is_foreign = |one: &&Filled| match one.copies {
        Some(copies) => copies.has_foreign_records,
        None => one.source_start == 0 || !may_outlive_originals,
    };
    partitions.iter().find(is_foreign).map(|one| Foreign::Found(one.partition))
}
