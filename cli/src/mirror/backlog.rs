//! Counts how many of the existing source records a mirror will copy and skip. Pure.

use std::collections::BTreeMap;
use std::ops::Range;

use common::continuation::{Continuation, StartPolicy, continuation};
use common::identity::CommittedOffset;
use common::ids::{Partition, TopicName, TopicPartition};
use common::offsets::{NextOffset, StartPosition};
use leader::routes::topics::targets::decide::is_first_start;

/// The source records at the start. These are upper limits, because of compaction and control records.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Backlog {
    /// Records to copy.
    pub to_copy: u64,
    /// Skipped records of partitions that have no committed offset and start at the latest record.
    pub skipped: BTreeMap<TopicPartition, u64>,
}

impl Backlog {
    /// Counts the records from the offset range of each partition, the group's offsets, and the start position for
    /// partitions without an offset.
    pub fn new(
        ranges: &BTreeMap<TopicPartition, Range<NextOffset>>,
        stored: &BTreeMap<TopicPartition, CommittedOffset>,
        start: StartPosition,
    ) -> Self {
        // A partition that has appeared after the first start of the mirror is copied from its first record.
        let start = if is_first_start(stored.values()) { start } else { StartPosition::Earliest };
        let mut backlog = Self::default();
        for (partition, range) in ranges {
            let records = range.start.lag_to(range.end);
            // The topic ids are not known yet, so only the claim of the worker can reject a foreign offset.
            match continuation(stored.get(partition), None, StartPolicy::starting_at(start)) {
                Ok(Continuation::At(position)) => {
                    backlog.to_copy += position.next_offset.max(range.start).lag_to(range.end)
                }
                Ok(Continuation::Latest) if records > 0 => {
                    backlog.skipped.insert(partition.clone(), records);
                }
                _ => backlog.to_copy += records,
            }
        }
        backlog
    }

    /// The number of skipped records.
    pub fn skipped_records(&self) -> u64 {
        self.skipped.values().sum()
    }

    /// The partitions with skipped records, as values for `--topic` of `kafka-consumer-groups`.
    pub fn skipped_topics(&self) -> Vec<String> {
        let mut topics: BTreeMap<&TopicName, Vec<Partition>> = BTreeMap::new();
        for partition in self.skipped.keys() {
            topics.entry(&partition.topic).or_default().push(partition.partition);
        }
        let text = |(topic, partitions): (&&TopicName, &Vec<Partition>)| {
            let partitions: Vec<_> = partitions.iter().map(Partition::to_string).collect();
            format!("{topic}:{}", partitions.join(","))
        };
        topics.iter().map(text).collect()
    }
}

#[cfg(test)]
mod tests {
    use common::identity::{CommittedBy, Identity, Owner};
    use common::ids::{Epoch, FleetId, Revision, SessionId, TopicId};
    use common::offsets::Position;

    use super::*;

    fn place(partition: u32) -> TopicPartition {
        TopicPartition::new(TopicName::new("t").expect("legal"), Partition(partition))
    }

    fn stored(next: i64, committed_by: CommittedBy) -> CommittedOffset {
        CommittedOffset::new(Position::at(NextOffset(next)), committed_by)
    }

    fn ours() -> CommittedBy {
        CommittedBy::Us(Identity {
            fleet: FleetId::new("mirror").expect("legal"),
            route_incarnation: Revision(3),
            source_topic_id: TopicId::NONE,
            target_topic_id: TopicId::NONE,
            owner: Owner { epoch: Epoch(1), session: SessionId::from_number(1) },
        })
    }

    /// Three partitions with the offsets 10 to 110.
    fn backlog(stored: Option<CommittedOffset>, start: StartPosition) -> (u64, u64, String) {
        let ranges = (0..3).map(|partition| (place(partition), NextOffset(10)..NextOffset(110))).collect();
        let stored = stored.into_iter().map(|stored| (place(0), stored)).collect();
        let backlog = Backlog::new(&ranges, &stored, start);
        (backlog.to_copy, backlog.skipped_records(), backlog.skipped_topics().join(" "))
    }

    #[test]
    fn latest_skips_partitions_without_an_offset_until_the_group_has_an_offset_of_ours() {
        use StartPosition::{Earliest, Latest};
        let none = String::new();
        assert_eq!(backlog(None, Latest), (0, 300, "t:0,1,2".to_owned()));
        assert_eq!(backlog(None, Earliest), (300, 0, none.clone()));
        let theirs = || Some(stored(100, CommittedBy::OtherTool));
        assert_eq!(backlog(theirs(), Latest), (10, 200, "t:1,2".to_owned()));
        assert_eq!(backlog(theirs(), Earliest), (210, 0, none.clone()));
        assert_eq!(backlog(Some(stored(100, ours())), Latest), (210, 0, none));
    }

    #[test]
    fn records_that_the_source_deleted_are_not_counted() {
        assert_eq!(backlog(Some(stored(0, ours())), StartPosition::Earliest).0, 300);
    }
}
