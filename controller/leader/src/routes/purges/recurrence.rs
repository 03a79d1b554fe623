//! Tells a source that purges regularly from one that an operator has purged once. Pure: the time is a parameter.

use std::collections::BTreeMap;
use std::time::Duration;

use common::ids::{TopicName, TopicPartition};
use model::state_topics::is_repartition;
use tokio::time::Instant;

/// Purges that are further apart are single ones. It covers a weekly job.
const INTERVAL_MAX: Duration = Duration::from_hours(8 * 24);

/// The last purge that this leader has seen of each source partition.
#[derive(Default)]
pub(super) struct Recurrence(BTreeMap<TopicPartition, LastPurge>);

struct LastPurge {
    log_start: i64,
    seen_at: Instant,
    is_repeated: bool,
}

impl Recurrence {
    /// Notes the log start offset of a partition whose copy has purged records.
    pub fn observe(&mut self, source: &TopicPartition, log_start: i64, now: Instant) {
        let single = LastPurge { log_start, seen_at: now, is_repeated: false };
        let last = self.0.entry(source.clone()).or_insert(single);
        if last.log_start != log_start {
            let is_repeated = last.log_start < log_start && now - last.seen_at < INTERVAL_MAX;
            *last = LastPurge { log_start, seen_at: now, is_repeated };
        }
    }

    pub fn is_regular(&self, source: &TopicPartition, now: Instant) -> bool {
        let is_of_streams = is_repartition(&source.topic);
        is_of_streams || self.0.get(source).is_some_and(|last| last.is_repeated && now - last.seen_at < INTERVAL_MAX)
    }

    pub fn retain(&mut self, is_copied: impl Fn(&TopicName) -> bool) {
        self.0.retain(|source, _| is_copied(&source.topic));
    }
}

#[cfg(test)]
mod tests {
    use common::ids::Partition;

    use super::*;

    #[test]
    fn only_repartition_topics_and_repeated_purges_are_regular() {
        let mut recurrence = Recurrence::default();
        let started_at = Instant::now();
        for (topic, day, log_start, is_regular) in [
            ("app-counts-repartition", 0, 100, true),
            ("orders", 0, 100, false),
            ("orders", 1, 100, false),
            ("orders", 7, 200, true),
            ("orders", 14, 200, true),
            ("orders", 15, 200, false),
            ("orders", 30, 300, false),
            ("orders", 31, 5, false),
        ] {
            let source = TopicPartition::new(TopicName::new(topic).unwrap(), Partition(0));
            let now = started_at + Duration::from_hours(24 * day);
            recurrence.observe(&source, log_start, now);
            assert_eq!(recurrence.is_regular(&source, now), is_regular, "{topic} on day {day}");
        }
    }
}
