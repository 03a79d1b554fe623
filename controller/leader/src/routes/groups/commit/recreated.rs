//! Moves groups past the copies of a deleted source topic, once a new topic with its name is copied. Blocks.
//!
//! Kafka deletes committed offsets with their topic, and then the groups that have no others. So these groups are found
//! at the target. Only an offset that this task has committed is moved: any other may be that of an application which
//! reads the target, and would lose records. A condition names the groups that stay.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use common::command;
use common::ids::{Partition, TopicName, TopicPartition};
use common::offsets::NextOffset;
use common::plural::listed;
use common::reason::Side;
use kafka_core::client::admin::GroupOffsets;
use kafka_core::client::offsets::GroupOffset;
use kafka_core::error::Error;
use logs::translation::translate::Translator;
use model::condition::{Code, Condition};
use tracing::{info, warn};

use crate::clusters::Cluster;
use crate::routes::groups::memory::Offsets;
use crate::routes::groups::view::GroupsView;

/// About 15 MB. Short-lived groups would fill any list, so the oldest are dropped.
const ORPHANED_OFFSETS_MAX: usize = 100_000;

#[derive(Default)]
pub(crate) struct RecreatedTopics {
    /// The offsets to which groups were moved. That happens once, so an operator can set a group back afterwards.
    moved_to: BTreeMap<TopicPartition, NextOffset>,
    /// The last commits for the groups that the source no longer has.
    orphaned: VecDeque<(String, TopicPartition, NextOffset)>,
    /// The groups that were before `moved_to` when they were last read.
    behind: BTreeSet<String>,
    /// The source topic of each target topic in `moved_to`.
    sources: BTreeMap<TopicName, TopicName>,
}

impl RecreatedTopics {
    pub fn record_orphaned(&mut self, group: &str, offsets: Offsets) {
        for (partition, offset) in offsets {
            if self.orphaned.len() == ORPHANED_OFFSETS_MAX {
                self.orphaned.pop_front();
            }
            self.orphaned.push_back((group.to_owned(), partition, offset.next_offset));
        }
    }

    /// `last_committed` returns this task's commit for a group that is still synced.
    pub fn skip_deleted_topics(
        &mut self,
        view: &GroupsView,
        translator: &Translator,
        target: &Cluster,
        is_selected: impl Fn(&str) -> bool,
        last_committed: impl Fn(&str, &TopicPartition) -> Option<NextOffset>,
    ) -> Result<(), Error> {
        let mut first_copies = first_copies(view, translator);
        first_copies.retain(|partition, first| self.moved_to.get(partition) != Some(&*first));
        if first_copies.is_empty() {
            return Ok(());
        }
        let groups = Vec::from_iter(target.empty_groups()?.iter().filter(|name| is_selected(name)).cloned());
        let orphaned = BTreeSet::from_iter(self.orphaned.iter());
        let advanced = |group: &str, (partition, committed): &(TopicPartition, GroupOffset)| {
            let next_offset = *first_copies.get(partition).filter(|first| **first > committed.next_offset)?;
            let is_ours = last_committed(group, partition) == Some(committed.next_offset)
                || orphaned.contains(&(group.to_owned(), partition.clone(), committed.next_offset));
            if !is_ours {
                return None;
            }
            Some((partition.clone(), GroupOffset { next_offset, leader_epoch: None, metadata: String::new() }))
        };
        let mut commits: Vec<(String, GroupOffsets)> = Vec::new();
        let mut results: Vec<(&String, Result<(), Error>)> = Vec::new();
        // This sync may just have committed later offsets.
        for (group, offsets) in groups.iter().zip(target.fresh().offsets_of_groups(&groups)?) {
            match offsets {
                Ok(offsets) => {
                    commits.push((group.clone(), offsets.iter().filter_map(|offset| advanced(group, offset)).collect()))
                }
                Err(error) => results.push((group, Err(error))),
            }
        }
        commits.retain(|(_, offsets)| !offsets.is_empty());
        if !commits.is_empty() {
            results.extend(commits.iter().map(|(group, _)| group).zip(target.admin().set_offsets_of_groups(&commits)?));
        }
        for (group, result) in results {
            match result {
                Ok(()) => info!(route = %view.route, %group, "group moved past the records of a deleted topic"),
                Err(error) if error.is_retryable() => return Err(error),
                Err(error) => warn!(route = %view.route, %group, %error, "group may get records of a deleted topic"),
            }
        }
        self.moved_to.extend(first_copies);
        self.behind.extend(groups);
        self.sources.extend(view.recreated.iter().map(|(name, topic)| (topic.target.clone(), name.clone())));
        Ok(())
    }

    /// Names the groups that would still get records of a deleted topic. Sends no request once there are none.
    pub fn check_unmoved(&mut self, view: &GroupsView, target: &Cluster) -> Result<Option<Condition>, Error> {
        self.behind.retain(|group| view.home(group) == Side::Source);
        if self.behind.is_empty() {
            return Ok(None);
        }
        let is_copied = |partition: &&TopicPartition| view.topics.contains_key(&self.sources[&partition.topic]);
        let partitions = Vec::from_iter(self.moved_to.keys().filter(is_copied).cloned());
        let mut with_old_records = BTreeSet::new();
        for (partition, start) in partitions.iter().zip(target.starts(&partitions)?) {
            let has_expired = start.is_ok_and(|start| start >= self.moved_to[partition]);
            if !has_expired {
                with_old_records.insert(partition);
            }
        }
        let groups = Vec::from_iter(self.behind.iter().cloned());
        let mut unmoved = BTreeSet::new();
        for (group, offsets) in groups.iter().zip(target.fresh().offsets_of_groups(&groups)?) {
            let offsets = match offsets {
                Ok(offsets) => offsets,
                Err(error) if error.is_retryable() => return Err(error),
                // The route cannot have synced a group that it must not read.
                Err(_) => continue,
            };
            for (partition, committed) in offsets.as_slice() {
                if with_old_records.contains(partition) && committed.next_offset < self.moved_to[partition] {
                    unmoved.insert((group.clone(), partition.clone()));
                }
            }
        }
        self.behind = unmoved.iter().map(|(group, _)| group.clone()).collect();
        let Some((group, partition)) = unmoved.first() else { return Ok(None) };
        let detail = format!("groups would get records of a deleted topic at the target: {}", listed(&self.behind));
        let reset = command!(
            "kafka-consumer-groups --bootstrap-server TARGET --group {} --topic {} --reset-offsets --to-offset {} \
             --execute",
            group,
            format!("{}:{}", partition.topic, partition.partition.0),
            self.moved_to[partition].0.to_string()
        );
        let remedy = format!("unless they need those, let them commit at the source, or move each offset: {reset}");
        let topics = unmoved.iter().map(|(_, partition)| &self.sources[&partition.topic]);
        Ok(Some(Condition::failed(Code::GroupsReadDeleted, detail, remedy).on_route(&view.route).on_topics(topics)))
    }
}

/// Where the new topics begin, by target partition. Omits those in which a group would skip records of other routes.
fn first_copies(view: &GroupsView, translator: &Translator) -> BTreeMap<TopicPartition, NextOffset> {
    let mut all = BTreeMap::new();
    for (name, topic) in &view.recreated {
        if view.shared.contains_key(&topic.target) || !topic.former_writers.is_empty() {
            continue;
        }
        // The table gets them only with the next checkpoint.
        let committed = (0..topic.facts.map_or(0, |facts| facts.partitions)).map(Partition).filter_map(|partition| {
            Some((partition, translator.first_sync(&TopicPartition::new(name.clone(), partition))?.target.get()))
        });
        for (partition, offset) in committed.chain(topic.first_copies.clone()) {
            all.insert(TopicPartition::new(topic.target.clone(), partition), NextOffset(offset));
        }
    }
    all
}
