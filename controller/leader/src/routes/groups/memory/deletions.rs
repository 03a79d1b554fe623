//! Tells whether the offsets that a group's home has lost were deleted on purpose. Only then does the standby follow. Pure.
//!
//! Kafka does not tell a deletion from an expiry, and most groups expire each offset by its own last commit. So offsets count
//! as deleted only if all of a topic vanish at once, and together with one that is too new to expire.
//!
//! ```text
//!   Uncertain ── the home has all offsets ──> Watched ── some were deleted ──> Due
//!       ^──────── they may have expired, or the syncs were interrupted ─────────┘
//! ```

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

use common::ids::TopicName;

use crate::routes::groups::status::GroupStatus;

/// An offset that has changed within this time cannot have expired.
const RECENT: Duration = Duration::from_secs(3_600);
/// A longer time between two syncs is an outage, during which the group may have been started at the standby.
const SYNC_GAP_MAX: Duration = Duration::from_secs(30);
/// How long an offset must be absent at home. If it was deleted with its topic, all brokers know that by then.
const DELAY: Duration = Duration::from_secs(3);
/// The route may lack the permission to delete.
const BACKOFF: Duration = Duration::from_secs(60);

#[derive(Debug, Default)]
pub(crate) struct Deletions {
    state: State,
    /// When an offset last changed in each topic, by its name at the standby.
    changed_at: BTreeMap<TopicName, Instant>,
    /// When any has changed, or the group has moved or got a first offset at the standby. A new leader does not know.
    used_at: Option<Instant>,
}

#[derive(Clone, Copy, Debug, Default)]
enum State {
    #[default]
    Uncertain,
    Watched(Instant),
    Due(Instant),
}

impl Deletions {
    /// For a sync of a running route that has read the group in both clusters.
    pub fn watch(&mut self, group: &GroupStatus, now: Instant) {
        self.changed_at.retain(|_, at| now < *at + RECENT);
        self.state = match self.state {
            _ if group.standby_only.is_empty() => State::Watched(now),
            _ if !self.look_deleted(group, now) => State::Uncertain,
            State::Watched(at) if now <= at + SYNC_GAP_MAX => State::Due(now + DELAY),
            State::Due(at) if now <= at + SYNC_GAP_MAX => State::Due(at),
            _ => State::Uncertain,
        };
    }

    fn look_deleted(&self, group: &GroupStatus, now: Instant) -> bool {
        if group.positions.is_empty() && group.uncopied_topics.is_empty() {
            return self.used_at.is_some_and(|at| now < at + RECENT);
        }
        let left = BTreeSet::from_iter(group.positions.iter().map(|position| &position.target.topic));
        let mut vanished = group.standby_only.keys().map(|partition| &partition.topic);
        vanished.all(|topic| !left.contains(topic) && self.changed_at.contains_key(topic))
    }

    pub fn on_change(&mut self, topic: &TopicName, now: Instant) {
        self.changed_at.insert(topic.clone(), now);
        self.on_use(now);
    }

    pub fn on_use(&mut self, now: Instant) {
        self.used_at = Some(now);
    }

    pub fn interrupt(&mut self) {
        self.state = State::Uncertain;
    }

    pub fn retry_later(&mut self, now: Instant) {
        self.state = State::Due(now + BACKOFF);
    }

    /// When the standby is to follow a deletion.
    pub fn due_at(&self) -> Option<Instant> {
        if let State::Due(at) = self.state { Some(at) } else { None }
    }
}

#[cfg(test)]
mod tests {
    use common::ids::{Partition, TopicPartition};
    use common::reason::Side;

    use super::*;
    use crate::routes::groups::status::Position;

    /// It had two offsets in each of the topics `busy` and `quiet`.
    fn lacking(vanished: &[usize]) -> GroupStatus {
        let mut group = GroupStatus::new("g", Side::Source);
        for (index, topic) in ["busy", "busy", "quiet", "quiet"].into_iter().enumerate() {
            let partition = TopicPartition::new(topic.parse().unwrap(), Partition(index as u32));
            if vanished.contains(&index) {
                group.standby_only.insert(partition, 1);
            } else {
                group.positions.push(Position::new(partition.clone(), partition, 1));
            }
        }
        group
    }

    /// After a commit in `busy`, and syncs at these seconds.
    fn is_due(syncs: &[(u64, &[usize])]) -> bool {
        let start = Instant::now();
        let mut deletions = Deletions::default();
        deletions.on_change(&"busy".parse().unwrap(), start);
        for (second, vanished) in syncs {
            deletions.watch(&lacking(vanished), start + Duration::from_secs(*second));
        }
        deletions.due_at().is_some()
    }

    const ALL: &[usize] = &[0, 1, 2, 3];

    #[test]
    fn the_deletion_of_a_group_or_of_a_topic_in_use_is_followed() {
        assert!(is_due(&[(10, &[]), (12, ALL), (14, ALL)]));
        assert!(is_due(&[(10, &[]), (12, &[0, 1])]));
    }

    #[test]
    fn offsets_that_may_have_expired_one_by_one_stay() {
        assert!(!is_due(&[(10, &[]), (12, &[1])]));
        assert!(!is_due(&[(10, &[]), (12, &[2, 3])]));
        assert!(!is_due(&[(10, &[]), (12, &[1]), (14, ALL)]));
    }

    #[test]
    fn offsets_that_vanish_in_an_outage_or_after_a_long_rest_are_not_deleted() {
        assert!(!is_due(&[(10, &[]), (100, ALL), (102, ALL)]));
        assert!(!is_due(&[(86_400, &[]), (86_402, ALL)]));
    }

    #[test]
    fn a_new_leader_follows_no_deletion_before_it_has_seen_the_group_in_use() {
        let mut deletions = Deletions::default();
        deletions.watch(&lacking(&[]), Instant::now());
        deletions.watch(&lacking(ALL), Instant::now());
        assert_eq!(deletions.due_at(), None);
    }
}
