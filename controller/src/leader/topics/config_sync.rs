//! Watches the settings of copied topics. Later changes at the source are made at the target, too. Target topics whose settings change
//! the copy are reported: topics that replace timestamps, and topics that drop records which the source topic keeps.
//!
//! ```text
//! changed at the source --> pending in the table --> set at the target --> copied in the table
//! ```
//!
//! So a new leader recognises a value that the previous one has set in its last moment, and does not take it for an
//! operator's.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use common::ids::TopicName;
use kafka::client::admin::TopicConfigs;
use kafka::error::{Error, ErrorKind};
use tokio::time::Instant;

use super::configs::{comparable, is_compacted, listed, replaces_timestamps};
use super::create::each;
use crate::leader::clusters::Cluster;
use crate::state::{ConfigBaseline, SyncChange, Synced};

/// How many topics one inspection reads the settings of.
const TOPICS_MAX: usize = 200;

/// How long the settings of a topic are not read again.
const GOOD_FOR: Duration = Duration::from_secs(10);

/// What is known of the target topics, by source topic.
#[derive(Debug, Default)]
pub struct ConfigSync(BTreeMap<TopicName, Known>);

/// What is known of one target topic.
#[derive(Clone, Debug, Default)]
struct Known {
    /// When its settings were last read, or could not be read; `None` if they are due at once.
    read: Option<Instant>,
    /// Whether it replaces timestamps.
    restamps: bool,
    /// Whether it drops older records of a key, and the source topic does not.
    compacts: bool,
    baseline: ConfigBaseline,
    /// Whether the last attempt to follow failed.
    is_refused: bool,
    /// Whether a cluster refused to tell the settings when they were last read.
    is_hidden: bool,
}

/// What an inspection may do with a topic.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Mode {
    /// Change its target.
    Follow,
    /// Only read its settings.
    Watch,
    /// The same, for a topic whose ids the table does not have. A baseline there belongs to an earlier topic.
    New,
}

/// The news of one inspection, by source topic.
#[derive(Debug, Default)]
pub struct News {
    /// Settings that the target topic has got.
    pub followed: Vec<(TopicName, String)>,
    pub warnings: Vec<(TopicName, String)>,
    /// The baselines that the table does not have.
    pub synced: Vec<SyncChange>,
    /// Whether a change at the target waits until the table has them.
    pub awaits_table: bool,
}

impl ConfigSync {
    /// The topics whose settings are to be read now, with their target names. Those come first that were not read for the longest time.
    pub fn due<'a>(
        &self,
        topics: impl Iterator<Item = (&'a TopicName, &'a TopicName)>,
    ) -> Vec<(&'a TopicName, &'a TopicName)> {
        let mut due: Vec<_> = topics.map(|names| (self.0.get(names.0).and_then(|known| known.read), names)).collect();
        due.retain(|(read, _)| read.is_none_or(|read| read.elapsed() >= GOOD_FOR));
        due.sort_unstable();
        due.into_iter().take(TOPICS_MAX).map(|(_, names)| names).collect()
    }

    /// Reads the settings of the topics that are due, on both clusters. `synced` is `None` if the table keeps no
    /// baselines.
    pub fn inspect<'a>(
        &mut self,
        source: &Cluster,
        target: &Cluster,
        topics: impl Iterator<Item = (&'a TopicName, &'a TopicName)>,
        synced: Option<&Synced>,
        mode: impl Fn(&TopicName) -> Mode,
    ) -> News {
        let (topics, now): (BTreeMap<_, _>, _) = (topics.collect(), Instant::now());
        self.0.retain(|topic, _| topics.contains_key(topic));
        let due = self.due(topics.into_iter());
        let at_target = settings(|names| target.topic_configs(names), due.iter().map(|(_, name)| *name));
        let at_source = settings(|names| source.topic_configs(names), due.iter().map(|(topic, _)| *topic));
        let mut news = News::default();
        for (topic, name) in due {
            let mode = mode(topic);
            let restore = || {
                let baseline = synced.filter(|_| mode != Mode::New).and_then(|synced| synced.baseline(topic));
                Known { baseline: baseline.cloned().unwrap_or_default(), ..Known::default() }
            };
            let known = self.0.entry(topic.clone()).or_insert_with(restore);
            known.read = Some(now);
            let (of_source, of_target) = (&at_source[topic], &at_target[name]);
            let mut errors = [of_source, of_target].into_iter().filter_map(|answer| answer.as_ref().err());
            match errors.find(|error| error.kind == ErrorKind::TopicDenied) {
                Some(error) if !known.is_hidden && mode == Mode::Follow => {
                    known.is_hidden = true;
                    let text = format!("target topic {name} does not follow the settings of its source: {error}");
                    news.warnings.push((topic.clone(), text));
                }
                Some(_) => {}
                None => known.is_hidden = false,
            }
            // Without an answer, the last one stays valid.
            let Ok(configs) = of_target else { continue };
            if let Ok(of_source) = of_source {
                known.settle_pending(configs);
                let changed = known.changed(of_source, configs);
                if changed.is_empty() {
                    known.baseline.copied = comparable(of_source);
                } else if mode == Mode::Follow {
                    known.baseline.pending = changed;
                    if synced.is_none_or(|synced| synced.has_baseline(topic, &known.baseline)) {
                        known.set_pending(target, topic, name, of_source, &mut news);
                    } else {
                        known.read = None;
                        news.awaits_table = true;
                    }
                }
            }
            let before = known.clone();
            known.restamps = replaces_timestamps(configs);
            known.compacts =
                is_compacted(configs) && of_source.as_ref().map_or(before.compacts, |source| !is_compacted(source));
            if known.restamps && !before.restamps {
                let text = format!(
                    "target topic {name} replaces the timestamps of the records by the time of the copy; set \
                     message.timestamp.type=CreateTime on it"
                );
                news.warnings.push((topic.clone(), text));
            }
            if known.compacts && !before.compacts {
                let text = format!(
                    "target topic {name} is compacted, the source topic is not: the target drops older records of a key; set \
                     cleanup.policy=delete on it if it is to keep them"
                );
                news.warnings.push((topic.clone(), text));
            }
        }
        if let Some(synced) = synced {
            news.synced = self.unrecorded(at_source.keys(), synced);
        }
        news
    }

    /// The baselines of these topics that the table does not have, each one once.
    fn unrecorded<'a>(&self, topics: impl Iterator<Item = &'a TopicName>, synced: &Synced) -> Vec<SyncChange> {
        let mut groups = BTreeMap::<ConfigBaseline, BTreeSet<TopicName>>::new();
        for topic in topics {
            let baseline = &self.0[topic].baseline;
            if !baseline.copied.is_empty() && !synced.has_baseline(topic, baseline) {
                groups.entry(baseline.clone()).or_default().insert(topic.clone());
            }
        }
        groups.into_iter().map(|(baseline, topics)| SyncChange::SetBaseline { baseline, topics }).collect()
    }

    /// The topics whose target topic replaces timestamps.
    pub fn restamped(&self) -> BTreeSet<TopicName> {
        self.0.iter().filter(|(_, known)| known.restamps).map(|(topic, _)| topic.clone()).collect()
    }
}

impl Known {
    /// Counts the pending values that the target has as copied, and drops the others.
    fn settle_pending(&mut self, target: &TopicConfigs) {
        let mut arrived = std::mem::take(&mut self.baseline.pending);
        arrived.retain(|key, value| target.value(key) == Some(value));
        self.baseline.copied.extend(arrived);
    }

    /// Sets the pending values on target topic `name`. `source` has the settings that they are from.
    fn set_pending(
        &mut self,
        target: &Cluster,
        topic: &TopicName,
        name: &TopicName,
        source: &TopicConfigs,
        news: &mut News,
    ) {
        let list = listed(&self.baseline.pending);
        let outcome = target.admin().set_topic_configs(name, &self.baseline.pending);
        match &outcome {
            Ok(()) => {
                self.baseline = ConfigBaseline { copied: comparable(source), pending: BTreeMap::new() };
                news.followed.push((topic.clone(), format!("target topic {name} follows its source: {list}")));
            }
            Err(_) if self.is_refused => {}
            Err(error) => {
                let text = format!("target topic {name} cannot follow its source ({list}): {error}");
                news.warnings.push((topic.clone(), text));
            }
        }
        self.is_refused = outcome.is_err();
    }

    /// The settings that have changed at the source and differ at the target, without those that somebody has set there.
    fn changed(&self, source: &TopicConfigs, target: &TopicConfigs) -> BTreeMap<String, String> {
        let mut changed = comparable(source);
        changed.retain(|key, value| {
            let (Some(before), Some(there)) = (self.baseline.copied.get(key), target.0.get(key)) else { return false };
            let is_ours = there.value.as_ref() == Some(before) || !there.is_override && source.0[key].is_override;
            before != value && there.value.as_ref() != Some(value) && is_ours
        });
        changed
    }
}

/// The settings of topics, or why the cluster does not tell them.
pub(super) fn settings<'a>(
    request: impl FnOnce(&[TopicName]) -> Result<Vec<Result<TopicConfigs, Error>>, Error>,
    topics: impl Iterator<Item = &'a TopicName>,
) -> BTreeMap<TopicName, Result<TopicConfigs, Error>> {
    let topics: Vec<TopicName> = topics.cloned().collect();
    if topics.is_empty() {
        return BTreeMap::new();
    }
    let found = each(request(&topics), topics.len());
    topics.into_iter().zip(found).collect()
}

#[cfg(test)]
#[path = "config_sync_test.rs"]
mod tests;
