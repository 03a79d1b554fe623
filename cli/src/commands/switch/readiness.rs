//! The state of a route before a switch, and what has changed between two observations. Pure.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use common::lag::Lag;
use proto::v1::{Assignment, Group};

/// What the leader reports about a route.
#[derive(Clone, Debug, Default)]
pub struct Observation {
    pub backlog: Backlog,
    /// Whether the source can have topics that the route has not found.
    pub may_lack_topics: bool,
    pub keeps_groups: bool,
    pub groups: Vec<Group>,
    /// How long ago the groups were read, and why they are not read now.
    pub groups_age: Option<Duration>,
    pub unread: Option<String>,
    /// Groups that also read topics which stay, with these topics.
    pub split: BTreeMap<String, BTreeSet<String>>,
    /// With identical offsets: for each state of the offsets, the topics that have a partition in it.
    pub offsets: BTreeMap<String, BTreeSet<String>>,
    /// Topics to whose copies other producers have written.
    pub shared: BTreeSet<String>,
    /// Topics whose copies have lost records for good.
    pub damaged: BTreeSet<String>,
}

/// What can be missing at the target.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Backlog {
    /// The next source offset of each partition.
    pub next: BTreeMap<(String, u32), Option<i64>>,
    /// Topics with records that are not at the target, or not certainly.
    pub behind: BTreeSet<String>,
    /// Topics that do not continue by themselves.
    pub waiting: BTreeSet<String>,
    /// Those of them that are paused, perhaps by an interrupted switch, and are known to lack records.
    pub paused: BTreeSet<String>,
    /// How many records are known to be missing.
    pub missing: u64,
    /// Whether the lag of a partition is old or unknown, so that more can be missing.
    pub is_uncertain: bool,
    /// Groups whose offsets are not at the target, with their states.
    groups: BTreeMap<String, String>,
    positions: BTreeMap<(String, String, u32), i64>,
    /// Whether a worker has one of the partitions.
    pub has_workers: bool,
}

impl Backlog {
    pub fn new(partitions: Vec<Assignment>, groups: &[Group]) -> Self {
        let mut backlog = Self::default();
        for Assignment { partition, next_offset, lag, lag_records, lag_state, worker, offsets_to_fill, .. } in
            partitions
        {
            backlog.is_uncertain |= Lag::read(lag_records, &lag_state).and_then(Lag::current).is_none();
            backlog.has_workers |= !worker.is_empty();
            let partition = partition.unwrap_or_default();
            if lag != Some(0) || offsets_to_fill > 0 {
                backlog.behind.insert(partition.topic.clone());
                backlog.missing += lag_records;
            }
            backlog.next.insert((partition.topic, partition.partition), next_offset);
        }
        for group @ Group { name, state, offsets, .. } in groups {
            for offset in offsets {
                backlog.positions.insert((name.clone(), offset.topic.clone(), offset.partition), offset.source_offset);
            }
            if state == "failing" || is_behind(group) {
                backlog.groups.insert(name.clone(), state.clone());
            }
        }
        backlog
    }

    pub fn is_copied(&self) -> bool {
        self.behind.is_empty() && self.groups.is_empty()
    }

    /// Why the switch has to wait. `before` is an earlier observation.
    pub fn obstacles(&self, before: &Self) -> String {
        let moved = self.next.iter().filter(|(key, next)| before.next.get(*key) != Some(next));
        let topics: BTreeSet<&String> =
            moved.map(|((topic, _), _)| topic).chain(self.behind.difference(&self.waiting)).collect();
        let mut texts = Vec::new();
        if !topics.is_empty() {
            texts.push(format!("these topics still receive records or are being copied: {}", listed(topics)));
        }
        if !self.waiting.is_empty() {
            let topics = listed(&self.waiting);
            texts.push(format!("these topics wait or are paused, and can lack records: {topics}"));
        }
        if !self.groups.is_empty() {
            texts
                .push(format!("the offsets of these groups are not at the target yet: {}", listed(self.groups.keys())));
        } else if self.positions != before.positions {
            texts.push("consumer groups still store offsets".to_owned());
        }
        texts.join("; ")
    }
}

/// Whether some offsets of a group are still to be translated. Its state shows only the most severe finding.
pub fn is_behind(group: &Group) -> bool {
    group.state == "copying" || group.offsets.iter().any(|offset| offset.target_offset.is_none())
}

pub fn listed<'a>(names: impl IntoIterator<Item = &'a String>) -> String {
    const SHOWN_MAX: usize = 10;
    let names: Vec<&str> = names.into_iter().map(String::as_str).collect();
    let more = names.len().saturating_sub(SHOWN_MAX);
    let shown = names[..names.len() - more].join(", ");
    if more == 0 { shown } else { format!("{shown} and {more} more") }
}

#[cfg(test)]
mod tests {
    use proto::v1::{GroupOffset, RoutePartition};

    use super::*;

    fn partition(topic: &str, next: i64, lag: Option<u64>) -> Assignment {
        let partition = Some(RoutePartition { topic: topic.to_owned(), ..RoutePartition::default() });
        Assignment { partition, next_offset: Some(next), lag, lag_records: lag.unwrap_or(0), ..Assignment::default() }
    }

    fn group(state: &str, source_offset: i64) -> Group {
        let offsets = vec![GroupOffset { source_offset, target_offset: Some(0), ..GroupOffset::default() }];
        Group { name: "g".to_owned(), state: state.to_owned(), offsets, ..Group::default() }
    }

    #[test]
    fn obstacles_name_topics_and_groups() {
        let level = Backlog::new(vec![partition("a", 5, Some(0)), partition("b", 7, Some(0))], &[group("synced", 5)]);
        assert!(level.is_copied() && level.obstacles(&level).is_empty());
        let moved = Backlog::new(vec![partition("a", 6, Some(0)), partition("b", 7, None)], &[group("synced", 6)]);
        assert!(!moved.is_copied(), "the lag of b is unknown");
        let text = moved.obstacles(&level);
        assert!(text.contains("copied: a, b") && text.ends_with("consumer groups still store offsets"), "{text}");
        let copying = Backlog::new(vec![partition("a", 5, Some(3))], &[group("copying", 5)]);
        assert_eq!((copying.missing, copying.is_copied()), (3, false));
        assert!(copying.obstacles(&level).ends_with("not at the target yet: g"));
    }
}
