//! What the applications of a route do that a cut cannot make exact. Pure.

use std::collections::{BTreeMap, BTreeSet};

use common::ids::TopicName;
use common::plural::listed;

/// An application that has done it once is likely to do it again, so a flaw stays for this long.
const MEMORY_MS: i64 = 60_000;

/// Each value is the time at which its key was last seen.
#[derive(Debug, Default)]
pub(super) struct Flaws {
    old_transactions: BTreeMap<TopicName, i64>,
    /// The producers that have written or read the route's topics in a transaction.
    producers: BTreeMap<i64, i64>,
    /// The producers that have read other topics in a transaction, with the group and the topic.
    other_reads: BTreeMap<(i64, String, String), i64>,
    /// Those that have committed for a group that the route does not keep.
    other_groups: BTreeMap<(i64, String), i64>,
}

impl Flaws {
    pub fn on_old_transaction(&mut self, topic: &TopicName, now_ms: i64) {
        self.old_transactions.insert(topic.clone(), now_ms);
    }

    pub fn on_transaction(&mut self, producer: i64, now_ms: i64) {
        self.producers.insert(producer, now_ms);
    }

    pub fn on_other_read(&mut self, producer: i64, group: String, topic: String, now_ms: i64) {
        self.other_reads.insert((producer, group, topic), now_ms);
    }

    pub fn on_other_group(&mut self, producer: i64, group: String, now_ms: i64) {
        self.other_groups.insert((producer, group), now_ms);
    }

    /// Those of a cut with this point, in which the offsets of `groups_behind` have no translation.
    pub fn describe(&mut self, point_ms: i64, groups_behind: &BTreeSet<&str>) -> Vec<String> {
        let is_recent = |seen_ms: &mut i64| *seen_ms > point_ms - MEMORY_MS;
        self.old_transactions.retain(|_, seen_ms| is_recent(seen_ms));
        self.producers.retain(|_, seen_ms| is_recent(seen_ms));
        self.other_reads.retain(|_, seen_ms| is_recent(seen_ms));
        self.other_groups.retain(|_, seen_ms| is_recent(seen_ms));
        let mut flaws = Vec::new();
        if !self.old_transactions.is_empty() {
            flaws.push(format!(
                "producers have used transactions version 1 in {} within a minute; they need Java clients 4.0 or \
                 later, and brokers with transaction.version 2",
                listed(self.old_transactions.keys())
            ));
        }
        let reads = self.other_reads.keys().filter(|(producer, ..)| self.producers.contains_key(producer));
        let (groups, topics): (BTreeSet<_>, BTreeSet<_>) = reads.map(|(_, group, topic)| (group, topic)).unzip();
        if !topics.is_empty() {
            flaws.push(format!(
                "the transactions of group {} also read {}, which the route does not copy; add all topics of the \
                 application to it",
                listed(groups),
                listed(topics)
            ));
        }
        let commits = self.other_groups.keys().filter(|(producer, _)| self.producers.contains_key(producer));
        let groups = listed(BTreeSet::from_iter(commits.map(|(_, group)| group)));
        if !groups.is_empty() {
            flaws.push(format!(
                "transactions also commit for group {groups}, which the route does not keep; add it to --groups"
            ));
        }
        if !groups_behind.is_empty() {
            flaws.push(format!("group {} is too far behind; let it catch up, or exclude it", listed(groups_behind)));
        }
        flaws
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_applications_of_the_route_have_flaws_and_these_end() {
        let mut flaws = Flaws::default();
        let describe = |flaws: &mut Flaws, point_ms| flaws.describe(point_ms, &BTreeSet::new());
        flaws.on_transaction(1, 0);
        flaws.on_other_read(2, "shop".into(), "carts".into(), 0);
        flaws.on_other_group(2, "shop".into(), 0);
        assert_eq!(describe(&mut flaws, 10), [""; 0]);
        flaws.on_other_read(1, "ledger".into(), "rates".into(), 0);
        flaws.on_old_transaction(&"debits".parse().unwrap(), 0);
        flaws.on_other_group(1, "audit".into(), 0);
        let [old, other, group] = &describe(&mut flaws, 10)[..] else { panic!("{flaws:?}") };
        assert!(old.contains("version 1 in debits") && other.contains("ledger also read rates"), "{old}; {other}");
        assert!(group.contains("for group audit, which"), "{group}");
        assert_eq!(describe(&mut flaws, MEMORY_MS), [""; 0]);
    }
}
