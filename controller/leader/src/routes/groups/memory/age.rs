//! Finds when each group was last known to be no further at the source than it now is at the target. Pure.
//!
//! The time since then is the group's *age*: a failover would repeat the work that it has committed meanwhile. A busy
//! group can be ahead of the copy at every sync, so its earlier offsets are kept until the target reaches them. An age
//! is exact to a sync or too great. It is unknown until the target reaches an offset that this leader has read.
//!
//! The oldest partition counts. The age grows while a group cannot be read, translated exactly or committed. A group
//! has none if its home is the target, if it runs there, or if it cannot be moved. The age leaves out what
//! a group reads again because it is a share group.

use std::collections::BTreeMap;

use common::by_side::BySide;
use common::ids::TopicPartition;
use model::vec_map::VecMap;
use tokio::time::Instant;

use crate::routes::groups::status::{GroupStatus, Position};

/// How many offsets of a group in one partition wait for the target.
const SAMPLES_MAX: usize = 16;

/// By home, group and partition at home.
#[derive(Default)]
pub(crate) struct Ages(BySide<BTreeMap<String, VecMap<TopicPartition, History>>>);

#[derive(Default)]
struct History {
    /// The newest sample that the target has reached, and the group's offset at the target then.
    reached: Option<(Instant, i64)>,
    /// A later sample, with the offset that the group must get at the target. Another route can hold it before that.
    copied: Option<(Instant, i64)>,
    /// Later offsets at the source, and when each was last read. Both ascend.
    samples: Vec<(i64, Instant)>,
}

impl Ages {
    /// Takes the groups of a sync that began at `read_at`. Returns the times that are known.
    pub fn update(&mut self, groups: &[GroupStatus], read_at: Instant) -> BTreeMap<String, Instant> {
        let mut previous = std::mem::take(&mut self.0);
        let mut times = BTreeMap::new();
        for group in groups.iter().filter(|group| group.follows_home()) {
            let mut histories = previous[group.home].remove(&group.name).unwrap_or_default();
            // A group without positions could not be read, and only gets older.
            if !group.positions.is_empty() {
                let is_replaced = group.is_replaced_at_switch();
                let mut earlier = std::mem::take(&mut histories);
                histories.extend(group.positions.iter().map(|position| {
                    let mut history = earlier.get_mut(&position.source).map(std::mem::take).unwrap_or_default();
                    let at_target = if is_replaced { position.next_at_target } else { position.committed_at_target };
                    history.update(position, at_target, read_at);
                    (position.source.clone(), history)
                }));
            }
            // `None` is the lowest value, so one unknown partition makes the group unknown.
            if let Some((time, _)) = histories.values().map(|history| history.reached).min().flatten() {
                times.insert(group.name.clone(), time);
            }
            self.0[group.home].insert(group.name.clone(), histories);
        }
        times
    }
}

impl History {
    /// `at_target` is where the group would continue after a failover.
    fn update(&mut self, position: &Position, at_target: Option<i64>, read_at: Instant) {
        self.add_sample(position.next_at_source, read_at);
        let Some(at_target) = at_target else { return };
        if self.reached.is_some_and(|(_, offset)| at_target < offset) {
            (self.reached, self.copied) = (None, None);
        }
        if position.next_at_target == Some(at_target)
            && let Some(until) = position.translated_until
        {
            let count = self.samples.partition_point(|(offset, _)| *offset <= until);
            let newest = self.samples.drain(..count).next_back();
            let newest = newest.map(|(_, time)| (time, position.own_limit.unwrap_or(at_target)));
            let is_reached = |(_, needed): &(Instant, i64)| *needed <= at_target;
            let reached = newest.filter(is_reached).or(self.copied.filter(is_reached));
            self.copied = self.copied.filter(|_| reached.is_none()).or(newest);
            self.reached = reached.map(|(time, _)| (time, at_target)).or(self.reached);
            self.samples.shrink_to_fit();
        }
    }

    fn add_sample(&mut self, offset: i64, read_at: Instant) {
        self.samples.retain(|(earlier, _)| *earlier < offset);
        self.samples.push((offset, read_at));
        // Dropping the sample that leaves the smallest gap keeps the others evenly spread.
        if self.samples.len() > SAMPLES_MAX
            && let Some(index) =
                (1..SAMPLES_MAX).min_by_key(|&index| self.samples[index + 1].1 - self.samples[index - 1].1)
        {
            self.samples.remove(index);
        }
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use common::reason::Side;
    use kafka_core::error::{Error, ErrorKind};

    use super::*;
    use crate::routes::groups::status::GroupState;

    /// A group after a successful commit. Each copy has the offset of its original.
    fn group(offset: i64, copied_until: i64) -> GroupStatus {
        let translated = offset.min(copied_until);
        let is_copied = offset <= copied_until;
        let position = Position {
            is_copied,
            is_exact: is_copied,
            translated_until: Some(translated),
            ..Position::translated(offset, translated)
        };
        GroupStatus {
            state: if is_copied { GroupState::Synced } else { GroupState::Copying },
            positions: vec![position],
            ..GroupStatus::new("g", Side::Source)
        }
    }

    /// The age at each of these syncs, which are a second apart.
    fn ages(syncs: impl IntoIterator<Item = GroupStatus>) -> Vec<Option<u64>> {
        let mut ages = Ages::default();
        let mut now = Instant::now();
        let mut seconds = Vec::new();
        for group in syncs {
            now += Duration::from_secs(1);
            seconds.push(ages.update(&[group], now).get("g").map(|time| (now - *time).as_secs()));
        }
        seconds
    }

    #[test]
    fn a_group_that_is_always_just_ahead_of_the_copy_is_one_sync_old() {
        assert_eq!(
            ages([group(10, 9), group(20, 19), group(30, 29), group(30, 30)]),
            [None, Some(1), Some(1), Some(0)]
        );
    }

    #[test]
    fn a_group_gets_older_while_the_copy_the_commit_or_the_read_fails() {
        let mut uncommitted = group(20, 20);
        uncommitted.positions[0].committed_at_target = Some(10);
        let state = GroupState::Failing(Error::new(ErrorKind::Unreachable, "timeout"));
        let unread = GroupStatus { state, positions: Vec::new(), ..group(0, 0) };
        assert_eq!(ages([group(10, 10), group(20, 10), uncommitted, unread]), [0, 1, 2, 3].map(Some));
    }

    #[test]
    fn a_group_has_no_age_after_it_has_moved_or_was_set_back() {
        let has_members = BySide { source: false, target: true };
        for changed in [GroupStatus { state: GroupState::InUse, has_members, ..group(10, 10) }, group(10, 5)] {
            assert_eq!(ages([group(10, 10), changed]), [Some(0), None]);
        }
    }

    #[test]
    fn the_age_starts_again_at_a_new_home() {
        let moved = |copied_until| GroupStatus { home: Side::Target, ..group(30, copied_until) };
        assert_eq!(ages([group(10, 10), moved(20), moved(30)]), [Some(0), None, Some(0)]);
    }

    #[test]
    fn a_long_lag_is_overestimated_only_a_little() {
        let ages = ages((100..1_000).map(|offset| group(offset, offset - 100)));
        assert!(ages[100..].iter().all(|age| matches!(age, Some(100..=125))), "{ages:?}");
    }
}
