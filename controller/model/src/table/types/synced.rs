//! The topic settings, ACLs and group offsets that a route has given its target. Kafka does not tell who has set a value,
//! added an ACL or committed an offset, and a route changes only its own.
//!
//! A change is recorded here before it is sent to the target, so an entry may describe one that was never made. The
//! next comparison with the target corrects that.

use std::collections::{BTreeMap, BTreeSet};

use common::ids::{TopicId, TopicName, TopicPartition};
use kafka_core::client::acl::Acl;

use crate::vec_map::VecMap;

#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Synced {
    /// Source topics by their baseline: thousands of topics have a few. A topic is in at most one set; no set is empty.
    pub configs: BTreeMap<ConfigBaseline, BTreeSet<TopicName>>,
    pub acls: BTreeSet<AddedAcl>,
    /// The groups that nobody has named, and whose offsets at their standby the route has committed.
    pub groups: BTreeSet<String>,
    /// By group, for those whose home is the source. Since data format 17.
    pub translations: BTreeMap<String, Translations>,
}

/// Where a group would continue at the target, as of a recent sync. A failover cannot translate its offsets again.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Translations {
    /// By target topic and partition. A partition in which the group has no offset at the source has 0, or is absent.
    pub offsets: VecMap<TopicName, Vec<i64>>,
    /// Whether somebody else was using the group at the target.
    pub is_in_use: bool,
    /// If so, the offsets that it had there, in the same form. Empty while it had members there, and before data format 18.
    pub at_target: VecMap<TopicName, Vec<i64>>,
}

impl Translations {
    /// `None` if the group does not read the topic.
    pub fn offset(&self, partition: &TopicPartition) -> Option<i64> {
        offset_in(&self.offsets, partition)
    }

    /// The offset that the group had at the target at that sync. `None` if that is not known.
    pub fn offset_at_target(&self, partition: &TopicPartition) -> Option<i64> {
        offset_in(if self.is_in_use { &self.at_target } else { &self.offsets }, partition)
    }

    pub fn set(&mut self, partition: &TopicPartition, offset: i64) {
        set_offset(&mut self.offsets, partition, offset);
    }

    pub fn set_at_target(&mut self, partition: &TopicPartition, offset: i64) {
        set_offset(&mut self.at_target, partition, offset);
    }
}

fn offset_in(all: &VecMap<TopicName, Vec<i64>>, partition: &TopicPartition) -> Option<i64> {
    Some(all.get(&partition.topic)?.get(partition.partition.0 as usize).copied().unwrap_or(0))
}

fn set_offset(all: &mut VecMap<TopicName, Vec<i64>>, partition: &TopicPartition, offset: i64) {
    let offsets = all.get_or_insert(partition.topic.clone(), Vec::new());
    let index = partition.partition.0 as usize;
    offsets.resize(offsets.len().max(index + 1), 0);
    offsets[index] = offset;
}

/// A topic that a route has copied until the topic or the route was removed. A later route continues its work.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct FormerCopy {
    /// Of the source topic and the target topic.
    pub ids: (TopicId, TopicId),
    /// The groups whose offsets in the target topic the route has committed, until another route takes them over.
    pub groups: Vec<String>,
}

/// What the settings of a topic are compared with. Contains only the settings that routes copy or that a switch names,
/// and none is a secret.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug, Default)]
pub struct ConfigBaseline {
    /// The settings of the source topic when the target topic last followed them.
    pub copied: BTreeMap<String, String>,
    /// Newer values, which the route may have set at the target since.
    pub pending: BTreeMap<String, String>,
    /// Set if `retention.ms` was raised: records from before this time may have expired by then. Since data format 18.
    pub expired_before_ms: Option<i64>,
}

impl ConfigBaseline {
    /// The last known settings of the source topic, whether or not the target has followed them.
    pub fn at_source(&self) -> BTreeMap<String, String> {
        self.copied.clone().into_iter().chain(self.pending.clone()).collect()
    }
}

/// An ACL that the route has added at the target, or is about to add.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub struct AddedAcl {
    pub acl: Acl,
    /// The pattern of the source's ACL that it follows. Both ACLs are otherwise the same.
    pub source_name: String,
    pub source_is_prefix: bool,
}

#[derive(Clone, PartialEq, Eq, Debug)]
pub enum SyncChange {
    SetBaseline { baseline: ConfigBaseline, topics: BTreeSet<TopicName> },
    AddAcl(AddedAcl),
    ForgetAcl(AddedAcl),
    FollowGroup(String),
    ForgetGroup(String),
    SetTranslations { group: String, translations: Translations },
    ForgetTranslations(String),
}

impl Synced {
    /// Whether a sync has found that this group reads the route's topics.
    pub fn has_group(&self, name: &str) -> bool {
        self.groups.contains(name) || self.translations.contains_key(name)
    }

    pub fn baseline(&self, topic: &TopicName) -> Option<&ConfigBaseline> {
        self.configs.iter().find(|(_, topics)| topics.contains(topic)).map(|(baseline, _)| baseline)
    }

    pub fn has_baseline(&self, topic: &TopicName, baseline: &ConfigBaseline) -> bool {
        self.configs.get(baseline).is_some_and(|topics| topics.contains(topic))
    }

    pub fn apply(&mut self, change: SyncChange) {
        match change {
            SyncChange::SetBaseline { baseline, topics } => {
                for topic in &topics {
                    self.forget_baseline(topic);
                }
                if !topics.is_empty() {
                    self.configs.entry(baseline).or_default().extend(topics);
                }
            }
            SyncChange::AddAcl(added) => _ = self.acls.insert(added),
            SyncChange::ForgetAcl(added) => _ = self.acls.remove(&added),
            SyncChange::FollowGroup(group) => _ = self.groups.insert(group),
            SyncChange::ForgetGroup(group) => _ = self.groups.remove(&group),
            SyncChange::SetTranslations { group, translations } => _ = self.translations.insert(group, translations),
            SyncChange::ForgetTranslations(group) => _ = self.translations.remove(&group),
        }
    }

    pub fn forget_baseline(&mut self, topic: &TopicName) {
        self.configs.retain(|_, topics| {
            topics.remove(topic);
            !topics.is_empty()
        });
    }
}

impl AddedAcl {
    pub fn new(acl: &Acl, source: &Acl) -> Self {
        Self { acl: acl.clone(), source_name: source.name.clone(), source_is_prefix: source.is_prefix }
    }

    /// The ACL of the source that it follows.
    pub fn source(&self) -> Acl {
        Acl { name: self.source_name.clone(), is_prefix: self.source_is_prefix, ..self.acl.clone() }
    }
}
