//! Gives the groups at the target the offsets of the cut. The route's regular sync can be ahead of the cut, or behind it.

use std::collections::{BTreeMap, BTreeSet};

use common::ids::TopicPartition;
use common::offsets::NextOffset;
use common::plural::listed;
use kafka_core::client::admin::{ClusterAdmin, GroupOffsets, KEYS_MAX, OffsetQuery};
use kafka_core::client::offsets::GroupOffset;
use kafka_core::error::{Error, ErrorKind};

use super::partition::Completion;
use crate::journal::Cut;

/// Whether the offsets that a group has at the target are the route's.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum GroupUse {
    Kept,
    /// The target may have a group of its own with that name.
    KeptIfNew,
    NotKept,
}

/// The offsets of a cut, in the target's partitions.
#[derive(Clone, Debug)]
pub struct Offsets {
    groups: BTreeMap<String, Group>,
    partitions: BTreeSet<TopicPartition>,
}

#[derive(Clone, Debug, Default)]
struct Group {
    /// `None` if the offset has no translation, so that the synced one stays.
    offsets: BTreeMap<TopicPartition, Option<GroupOffset>>,
    is_transactional: bool,
}

/// What to change at the target, and the groups that cannot get their offsets, by cause.
#[derive(Default)]
struct Changes {
    commits: Vec<(String, GroupOffsets)>,
    deletions: Vec<(String, Vec<TopicPartition>)>,
    failures: BTreeMap<String, BTreeSet<String>>,
}

impl Offsets {
    pub(super) fn of(cut: &Cut, partitions: &[Option<Completion>]) -> Self {
        let mut groups = BTreeMap::<String, Group>::new();
        for (name, offset) in cut.groups.iter().flat_map(|group| group.offsets.iter().map(|it| (&group.name, it))) {
            let Some(Some(partition)) = partitions.get(offset.log as usize) else { continue };
            let translated = offset.target_offset.or_else(|| partition.translate(offset.source_offset));
            let commit = |next| GroupOffset {
                next_offset: NextOffset(next),
                leader_epoch: None,
                metadata: offset.metadata.clone(),
            };
            let group = groups.entry(name.clone()).or_default();
            group.offsets.insert(partition.target.clone(), translated.map(commit));
            group.is_transactional |= offset.is_transactional;
        }
        Self { groups, partitions: partitions.iter().flatten().map(|partition| partition.target.clone()).collect() }
    }

    /// Sets them, and deletes offsets that were first committed after the cut. Returns the flaws that remain.
    ///
    /// # Errors
    /// Only if a retry can help.
    pub fn commit(
        mut self,
        target: &dyn ClusterAdmin,
        use_of: impl Fn(&str) -> GroupUse,
    ) -> Result<Vec<String>, Error> {
        self.groups.retain(|name, _| use_of(name) != GroupUse::NotKept);
        let partitions = Vec::from_iter(self.partitions.iter().cloned());
        let starts = target.partition_offsets(&partitions, OffsetQuery::Earliest)?.into_iter();
        let starts = BTreeMap::from_iter(partitions.into_iter().zip(starts.collect::<Result<Vec<_>, _>>()?));
        let mut changes = Changes::default();
        for names in Vec::from_iter(self.groups.keys().cloned()).chunks(KEYS_MAX) {
            for (name, current) in names.iter().zip(target.offsets_of_groups(names)?) {
                let group = &self.groups[name];
                match lasting(current)? {
                    Ok(current) => changes.plan(name, group, current, use_of(name), &starts),
                    Err(error) => changes.fail(name, group, &error),
                }
            }
        }
        let Changes { commits, deletions, .. } = &changes;
        let names = commits.iter().map(|(name, _)| name).chain(deletions.iter().map(|(name, _)| name));
        let names = Vec::from_iter(names.cloned());
        let mut results = if commits.is_empty() { Vec::new() } else { target.set_offsets_of_groups(commits)? };
        if !deletions.is_empty() {
            results.extend(target.delete_offsets_of_groups(deletions)?);
        }
        for (name, result) in names.iter().zip(results) {
            if let Err(error) = lasting(result)? {
                changes.fail(name, &self.groups[name], &error);
            }
        }
        Ok(changes.failures.into_iter().map(|(why, groups)| format!("group {} {why}", listed(groups))).collect())
    }
}

impl Changes {
    /// `starts` has the log start offset of each partition of the cut.
    fn plan(
        &mut self,
        name: &str,
        group: &Group,
        current: GroupOffsets,
        used: GroupUse,
        starts: &BTreeMap<TopicPartition, NextOffset>,
    ) {
        let mut current = BTreeMap::from_iter(current);
        current.retain(|partition, _| starts.contains_key(partition));
        let is_new = current.is_empty();
        let mut commits = GroupOffsets::new();
        for (partition, offset) in &group.offsets {
            let known = current.remove(partition);
            let Some(mut offset) = offset.clone() else { continue };
            if offset.next_offset < starts[partition] {
                offset.next_offset = starts[partition];
                self.add_failure(name, group, "has not read records that the target has deleted");
            }
            if known.as_ref() != Some(&offset) {
                commits.push((partition.clone(), offset));
            }
        }
        if used == GroupUse::KeptIfNew && !is_new && !commits.is_empty() {
            return self.add_failure(name, group, "has other offsets at the target, and --groups does not name it");
        }
        self.commits.extend((!commits.is_empty()).then(|| (name.to_owned(), commits)));
        let is_late = used == GroupUse::Kept && group.is_transactional && !current.is_empty();
        self.deletions.extend(is_late.then(|| (name.to_owned(), current.into_keys().collect())));
    }

    fn fail(&mut self, name: &str, group: &Group, error: &Error) {
        match error.kind {
            ErrorKind::GroupHasMembers => {
                self.add_failure(name, group, "has members at the target, and keeps its offsets")
            }
            _ => self.add_failure(name, group, &format!("cannot get its offsets: {error}")),
        }
    }

    /// Other groups have never been exact, and the checks of the failover report their offsets.
    fn add_failure(&mut self, name: &str, group: &Group, why: &str) {
        if group.is_transactional {
            self.failures.entry(why.to_owned()).or_default().insert(name.to_owned());
        }
    }
}

/// The outer error is one that a retry can mend.
fn lasting<T>(result: Result<T, Error>) -> Result<Result<T, Error>, Error> {
    match result {
        Err(error) if error.is_retryable() => Err(error),
        result => Ok(result),
    }
}
