//! Watches the settings of copied topics. Later changes at the source are made at the target, too. Target topics whose settings change
//! the copy are reported: topics that replace timestamps, and topics that drop records which the source topic keeps.
//!
//! ```text
//! changed at the source --> pending in the table --> set at the target --> copied in the table
//! ```
//!
//! So a new leader recognises a value that the previous one has set in its last moment, and does not take it for an
//! operator's. A shared target topic takes only the changes that `shared_target` allows. With identical offsets, a
//! lower limit on the size waits for `marker_watch`.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use common::command;
use common::ids::{RouteName, TopicName};
use common::plural;
use kafka::client::admin::TopicConfigs;
use kafka::error::{Error, ErrorKind};
use tokio::time::Instant;

use super::configs::{
    CLEANUP_POLICY, RETENTION_BYTES, comparable, is_compacted, listed, not_copied, replaces_timestamps,
};
use super::create::each;
use super::marker_survey::Retention;
use super::shared_target::{Peer, is_safe, widening};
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
    /// Whether both clusters have responded, at least with a refusal.
    is_compared: bool,
    retention: Option<Retention>,
    /// A lower limit that the target gets once it is approved.
    lower_retention: Option<Retention>,
    approved_retention: Option<Retention>,
    /// The other routes that write the topic.
    peers: Vec<RouteName>,
    /// The settings that have changed at the source and are not safe for the peers, with their values at the target. An
    /// election drops them, so that the target stays as it is.
    deferred: BTreeMap<String, String>,
    /// What a shared target needs for this source, and did not get.
    lacking: BTreeMap<String, String>,
    /// Whether it was shared before the first copy, and is not widened for this source yet.
    is_joining: bool,
}

/// What decides about the changes of a target topic.
pub struct Rules {
    pub mode: Mode,
    pub peers: Vec<Peer>,
    pub keeps_offsets: bool,
}

/// A topic with its current settings on both clusters.
struct Pair<'a> {
    topic: &'a TopicName,
    /// The target topic.
    name: &'a TopicName,
    source: &'a TopicConfigs,
    target: &'a TopicConfigs,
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
    /// Like `New`, but a shared target is widened before the first copy.
    Join,
}

/// The news of one inspection, by source topic.
#[derive(Debug, Default)]
pub struct News {
    /// Settings that the target topic has got, or has kept for another source.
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
        rules: impl Fn(&TopicName) -> Rules,
    ) -> News {
        let (topics, now): (BTreeMap<_, _>, _) = (topics.collect(), Instant::now());
        self.0.retain(|topic, _| topics.contains_key(topic));
        let due = self.due(topics.into_iter());
        let at_target = settings(|names| target.topic_configs(names), due.iter().map(|(_, name)| *name));
        let at_source = settings(|names| source.topic_configs(names), due.iter().map(|(topic, _)| *topic));
        let mut news = News::default();
        for (topic, name) in due {
            let rules = rules(topic);
            let mode = rules.mode;
            let restore = || {
                let is_new = matches!(mode, Mode::New | Mode::Join);
                let baseline = synced.filter(|_| !is_new).and_then(|synced| synced.baseline(topic));
                Known { baseline: baseline.cloned().unwrap_or_default(), ..Known::default() }
            };
            let known = self.0.entry(topic.clone()).or_insert_with(restore);
            known.read = Some(now);
            let (of_source, of_target) = (&at_source[topic], &at_target[name]);
            let mut errors = [of_source, of_target].into_iter().filter_map(|answer| answer.as_ref().err());
            known.is_compared |= !errors.clone().any(|error| error.is_retryable());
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
            let mut applied = BTreeMap::new();
            if let Ok(of_source) = of_source {
                known.settle_pending(configs);
                known.note_peers(&rules.peers);
                known.lower_retention = None;
                known.lacking.clear();
                let pair = Pair { topic, name, source: of_source, target: configs };
                applied = if rules.peers.is_empty() {
                    known.follow(target, &pair, &rules, synced, &mut news)
                } else {
                    known.follow_shared(target, &pair, &rules, synced.is_some(), &mut news)
                };
                // For a switch without the source.
                known.baseline.copied.extend(not_copied(of_source));
            }
            let configs = &configs.with(&applied);
            let before = known.clone();
            known.restamps = replaces_timestamps(configs);
            known.retention = Some(Retention::of(configs));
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

    pub fn is_compared(&self, topic: &TopicName) -> bool {
        self.0.get(topic).is_some_and(|known| known.is_compared)
    }

    /// That of the target topic, if it is known.
    pub(super) fn retention(&self, topic: &TopicName) -> Option<Retention> {
        self.0.get(topic)?.retention
    }

    /// What the target topic would have after a change that waits for approval.
    pub(super) fn lower_retention(&self, topic: &TopicName) -> Option<Retention> {
        self.0.get(topic)?.lower_retention
    }

    pub fn approve_lower_retention(&mut self, topic: &TopicName) {
        if let Some(known) = self.0.get_mut(topic) {
            known.approved_retention = known.lower_retention.take();
            known.read = None;
        }
    }

    /// The shared target topics that could not be widened, each with the remedy.
    pub fn problems(&self, targets: &BTreeMap<TopicName, TopicName>) -> Vec<(String, String)> {
        let problem = |(topic, known): (&TopicName, &Known)| {
            let name = &targets[topic];
            let what = format!(
                "target topic {name} is shared with route {}, and can lose or refuse records without {}",
                plural::listed(&known.peers),
                listed(&known.lacking)
            );
            let values = listed(&known.lacking).replace(' ', "");
            let alter =
                command!("kafka-configs --bootstrap-server TARGET --alter --topic {} --add-config {}", name, values);
            (what, format!("the route may not change it: {alter}"))
        };
        self.0.iter().filter(|(_, known)| !known.lacking.is_empty()).map(problem).collect()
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

    /// The records of a removed route are still in the topic, so changes that were deferred for it are never made.
    fn note_peers(&mut self, peers: &[Peer]) {
        let routes: Vec<RouteName> = peers.iter().map(|peer| peer.route.clone()).collect();
        if self.peers.iter().any(|route| !routes.contains(route)) {
            self.deferred.clear();
        }
        self.peers = routes;
    }

    /// Lets a target topic follow its only source. Returns the values that it has got.
    fn follow(
        &mut self,
        cluster: &Cluster,
        pair: &Pair<'_>,
        rules: &Rules,
        synced: Option<&Synced>,
        news: &mut News,
    ) -> BTreeMap<String, String> {
        let mut changes = self.changed(pair.source, pair.target);
        if !changes.is_empty() && rules.mode != Mode::Follow {
            return BTreeMap::new();
        }
        let mut copied = comparable(pair.source);
        let retention = Retention::of(&pair.target.with(&changes));
        let is_lower = retention.bytes.unwrap_or(u64::MAX) < pair.target.retention_bytes().unwrap_or(u64::MAX);
        self.approved_retention.take_if(|approved| *approved != retention);
        if rules.keeps_offsets && is_lower && self.approved_retention.is_none() {
            self.lower_retention = Some(retention);
            for key in [RETENTION_BYTES, CLEANUP_POLICY] {
                changes.remove(key);
                copied.extend(self.baseline.copied.get(key).map(|before| (key.to_owned(), before.clone())));
            }
        }
        self.baseline.pending = changes.clone();
        if !changes.is_empty() && synced.is_some_and(|synced| !synced.has_baseline(pair.topic, &self.baseline)) {
            self.read = None;
            news.awaits_table = true;
            return BTreeMap::new();
        }
        if !self.set(cluster, pair, &changes, news) {
            return BTreeMap::new();
        }
        self.baseline = ConfigBaseline { copied, pending: BTreeMap::new() };
        changes
    }

    /// The same for a topic with several sources. `has_baselines` tells whether the table keeps those of the peers.
    fn follow_shared(
        &mut self,
        cluster: &Cluster,
        pair: &Pair<'_>,
        rules: &Rules,
        has_baselines: bool,
        news: &mut News,
    ) -> BTreeMap<String, String> {
        let Pair { topic, name, source, target } = *pair;
        self.is_joining |= rules.mode == Mode::Join;
        let needed = widening(target, source, |key| self.may_widen(key, pair, rules, has_baselines));
        let mut wanted = self.changed(source, target);
        if matches!(rules.mode, Mode::Watch | Mode::New) {
            if wanted.is_empty() && needed.is_empty() || self.baseline.copied.is_empty() {
                self.baseline.copied = comparable(source);
            }
            // Only what another route has brought about is a problem. Defaults are the operator's choice here.
            let is_from_peer = |key: &str| {
                let is_set = target.0.get(key).is_some_and(|config| config.is_override);
                let mut sources = rules.peers.iter().filter(|peer| peer.is_current).flat_map(|peer| &peer.source);
                is_set && sources.any(|other| other.value(key) == target.value(key))
            };
            self.lacking = widening(target, source, is_from_peer);
            return BTreeMap::new();
        }
        let deferred_before = std::mem::take(&mut self.deferred);
        for (key, there) in deferred_before.iter().filter(|(key, there)| target.value(key) == Some(there.as_str())) {
            if let Some(value) = source.value(key).filter(|value| *value != there.as_str()) {
                wanted.insert(key.clone(), value.to_owned());
            }
        }
        wanted.retain(|key, _| !needed.contains_key(key));
        let mut changes = needed.clone();
        for (key, value) in wanted {
            if is_safe(&target.with(&changes), &key, &value, source, &rules.peers) {
                changes.insert(key, value);
                continue;
            }
            let there = target.value(&key).unwrap_or_default();
            if !deferred_before.contains_key(&key) {
                let text = format!(
                    "target topic {name} keeps {key}={there} although its source has {value}, because it also has \
                     the records of route {}",
                    plural::listed(&self.peers)
                );
                news.followed.push((topic.clone(), text));
            }
            self.deferred.insert(key, there.to_owned());
        }
        if !self.set(cluster, pair, &changes, news) {
            self.lacking = needed;
            self.deferred.extend(deferred_before);
            return BTreeMap::new();
        }
        self.is_joining = false;
        if needed.contains_key(RETENTION_BYTES) {
            let text = format!(
                "target topic {name} has no limit on its size any more, because one source would push out the records \
                 of another; watch its disks, or give it a retention.bytes that no source has"
            );
            news.warnings.push((topic.clone(), text));
        }
        self.baseline.copied = comparable(source);
        changes
    }

    /// A value that is set on the target and that no source has is an operator's. It stays until the source changes.
    /// Where that cannot be told, and for the brokers' limit on the size, only a new or changed source widens the topic.
    fn may_widen(&self, key: &str, pair: &Pair<'_>, rules: &Rules, has_baselines: bool) -> bool {
        let before = self.baseline.copied.get(key).map(String::as_str);
        if before.is_some() && before != pair.source.value(key) {
            return true;
        }
        let Some(there) = pair.target.0.get(key).filter(|config| config.is_override) else {
            return self.is_joining || key != RETENTION_BYTES;
        };
        let mut sources = rules.peers.iter().filter_map(|peer| peer.source.as_ref()).chain([pair.source]);
        if has_baselines { sources.any(|source| source.value(key) == there.value.as_deref()) } else { self.is_joining }
    }

    /// Sets values on the target topic, and returns whether it has them.
    fn set(&mut self, cluster: &Cluster, pair: &Pair<'_>, values: &BTreeMap<String, String>, news: &mut News) -> bool {
        if values.is_empty() {
            return true;
        }
        let Pair { topic, name, .. } = *pair;
        let list = listed(values);
        let sources = if self.peers.is_empty() { "its source" } else { "all its sources" };
        let outcome = cluster.admin().set_topic_configs(name, values);
        match &outcome {
            Ok(()) => news.followed.push((topic.clone(), format!("target topic {name} follows {sources}: {list}"))),
            Err(_) if self.is_refused => {}
            Err(error) => {
                let text = format!("target topic {name} cannot follow {sources} ({list}): {error}");
                news.warnings.push((topic.clone(), text));
            }
        }
        self.is_refused = outcome.is_err();
        outcome.is_ok()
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
