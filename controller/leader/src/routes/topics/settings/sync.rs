//! Watches the settings of copied topics. Blocks.
//!
//! ```text
//! read both topics --> follow changes of the source --> widen inherited values --> conditions for the remaining gaps
//! ```
//!
//! A change of the source passes the table:
//!
//! ```text
//! changed at the source --> pending in the table --> set at the target --> copied in the table
//! ```
//!
//! So a new leader recognises a value that the previous one has set in its last moment, and does not take it for an
//! operator's. A shared target topic takes only the changes that `shared_target` allows. With identical offsets, a
//! lower limit on the size waits for `marker_watch`. A change that `in_use` holds back stays pending.
//!
//! A restored fleet takes a value that was copied after its backup for an operator's, unless the source still has it. A
//! mirror keeps the copied values only in memory, so it misses changes around a restart. A new leader forgets a
//! stricter value that was pending for a shared topic. `route plan` lists the settings that differ.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use common::by_side::BySide;
use common::clock::now_ms;
use common::ids::{RouteName, TopicId, TopicName};
use common::plural;
use kafka_core::client::admin::TopicConfigs;
use kafka_core::error::{Error, ErrorKind};
use model::condition::{Code, Condition, ConditionState};
use model::table::{ConfigBaseline, SyncChange, Synced};
use tokio::time::Instant;

use super::alter::{self, Alteration};
use super::comparison::{Comparison, Contents, Gap};
use super::gap_report::Reporter;
use super::in_use::{Changed, Guard, Held};
use super::intent::{Intent, Widening};
use super::new_topic::{comparable, listed, not_copied};
use super::read::{UNREAD_TOPICS_MAX, contents, settings};
use super::replicas::Replicas;
use super::retention::Retention;
use super::shared_target::{Peer, is_from_source, is_safe, widening};
use super::tiering;
use crate::clusters::Cluster;
use crate::routes::topics::config_keys::{CLEANUP_POLICY, RETENTION_BYTES, RETENTION_MS};
use crate::routes::topics::requests::{is_transient, may_pass};
use crate::routes::topics::view::RouteView;

/// How many topics one inspection reads the settings of.
const TOPICS_MAX: usize = 200;
/// A service can give the same unspecific error to each request, which must not prevent the copy for ever.
const UNEXPLAINED_ERRORS_MAX: u32 = 20;

/// How long the settings of a topic are not read again. They have over a kilobyte, so the time grows with the route.
const GOOD_FOR_MIN: Duration = Duration::from_secs(10);
const GOOD_FOR_PER_TOPIC: Duration = Duration::from_millis(200);
const GOOD_FOR_MAX: Duration = Duration::from_secs(30);

/// What is known of the target topics, by source topic.
#[derive(Debug, Default)]
pub struct ConfigSync(BTreeMap<TopicName, Known>);

/// What is known of one target topic.
#[derive(Clone, Debug, Default)]
struct Known {
    /// When its settings were last read, or could not be read; `None` if they are due at once.
    read: Option<Instant>,
    baseline: ConfigBaseline,
    /// The result of the last comparison; `None` before the first one.
    conditions: Option<Vec<Condition>>,
    /// The settings that the target refused at the last attempt.
    refused: BTreeSet<String>,
    /// `None` before the first comparison.
    is_compacted: Option<BySide<bool>>,
    first_copy: FirstCopy,
    /// How many attempts in a row have failed with an error that may or may not last.
    unexplained_errors: u32,
    retention: Option<Retention>,
    lower_retention: LowerRetention,
    /// The other routes that write the topic.
    peers: Vec<RouteName>,
    /// The settings that have changed at the source and are not safe for the peers, with their values at the target. An
    /// election drops them, so that the target stays as it is.
    deferred: BTreeMap<String, String>,
    /// Whether it was shared before the first copy, and is not widened for this source yet.
    is_joining: bool,
}

/// Whether the first copy of a topic waits for a comparison. Both clusters must respond, at least with a refusal.
///
/// ```text
/// NotRequested --comparison--> ComparedEarly
///      |                            |
///      +---------- request ---------+--> AwaitsComparison --comparison--> Compared
///                                               ^----- request with other ids --+
/// ```
#[derive(Clone, Copy, Debug, Default)]
enum FirstCopy {
    #[default]
    NotRequested,
    /// Without a request, as for a topic that was copied before the election. It does not count for a later request.
    ComparedEarly,
    AwaitsComparison(TopicIds),
    Compared(TopicIds),
}

/// Those of the source topic and the target topic.
type TopicIds = (TopicId, TopicId);

/// A lower limit on the size, which a target with identical offsets gets only once it is approved.
#[derive(Clone, Copy, Debug, Default)]
enum LowerRetention {
    #[default]
    Unwanted,
    AwaitsApproval(Retention),
    Approved(Retention),
}

/// The cleanup policies of a topic and its target.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub enum Cleanup {
    #[default]
    Unknown,
    /// Neither is compacted.
    Delete,
    Compact,
}

/// What decides about the changes of a target topic.
pub struct Rules<'a> {
    pub mode: Mode,
    pub peers: Vec<Peer>,
    pub intent: Intent,
    /// The settings with which this leader has just created it.
    pub created_with: Option<BTreeMap<String, String>>,
    pub replicas: Option<Replicas>,
    pub target_partitions: u32,
    pub reporter: Reporter<'a>,
}

/// What a topic needs to follow its source.
#[derive(Default)]
struct Following {
    changes: BTreeMap<String, String>,
    /// The baseline once the target has the changes; `None` if it stays.
    copied: Option<BTreeMap<String, String>>,
    /// The part of the changes that is not made now.
    held: Option<Held>,
}

impl Following {
    fn unheld(&self) -> BTreeMap<String, String> {
        let mut changes = self.changes.clone();
        changes.retain(|key, _| self.held.as_ref().is_none_or(|held| !held.values.contains_key(key)));
        changes
    }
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
    /// Like `New`, but the target is widened before the first copy.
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
        view: &RouteView,
        topics: impl Iterator<Item = (&'a TopicName, &'a TopicName)>,
    ) -> Vec<(&'a TopicName, &'a TopicName)> {
        let good_for = good_for(view);
        let mut due: Vec<_> = topics.map(|names| (self.0.get(names.0).and_then(|known| known.read), names)).collect();
        due.retain(|(read, _)| read.is_none_or(|read| read.elapsed() >= good_for));
        due.sort_unstable();
        let unread = due.iter().take_while(|(read, _)| read.is_none()).count();
        due.into_iter().take(unread.clamp(TOPICS_MAX, UNREAD_TOPICS_MAX)).map(|(_, names)| names).collect()
    }

    /// Makes a topic due whose first copy is about to begin, until it `is_compared`.
    pub fn record_starting(&mut self, topic: &TopicName, ids: TopicIds) {
        let known = self.0.entry(topic.clone()).or_default();
        if !matches!(known.first_copy, FirstCopy::Compared(compared) if compared == ids) {
            known.first_copy = FirstCopy::AwaitsComparison(ids);
            known.read = None;
        }
    }

    /// Reads the settings of the topics that are due, on both clusters.
    pub fn inspect<'a>(
        &mut self,
        view: &RouteView,
        source: &Cluster,
        target: &Cluster,
        topics: impl Iterator<Item = (&'a TopicName, &'a TopicName)>,
        rules: impl Fn(&'a TopicName, &'a TopicName) -> Rules<'a>,
    ) -> News {
        let synced = &*view.synced;
        let topics = BTreeMap::from_iter(topics);
        let now = Instant::now();
        self.0.retain(|topic, _| topics.contains_key(topic));
        let due = self.due(view, topics.into_iter());
        let at_target = settings(|names| target.topic_configs(names), due.iter().map(|(_, name)| *name));
        let at_source = settings(|names| source.topic_configs(names), due.iter().map(|(topic, _)| *topic));
        let due = Vec::from_iter(due.into_iter().map(|(topic, name)| rules(topic, name)));
        let mut news = News::default();
        let mut plans = Vec::new();
        let mut alterations = Vec::new();
        let mut guard = Guard::new(view, target.admin(), now_ms());
        for rules in &due {
            let Reporter { topic, name, .. } = rules.reporter;
            let known = self.0.entry(topic.clone()).or_default();
            known.restore(rules, synced);
            known.read = Some(now);
            known.retention = at_target[name].as_ref().ok().map(Retention::of).or(known.retention);
            match (&at_source[topic], &at_target[name]) {
                (Ok(source), Ok(target)) => {
                    let comparison = Comparison { source, target, intent: &rules.intent };
                    let Some(mut following) = known.plan(comparison, rules, synced, &mut news) else {
                        known.read = None;
                        news.awaits_table = true;
                        continue;
                    };
                    let partitions = rules.target_partitions;
                    following.held =
                        guard.held(&Changed { topic, name, partitions, configs: target, changes: &following.changes });
                    let mut alteration = Alteration::new(name, comparison);
                    alteration.want(following.unheld());
                    alterations.push(alteration);
                    plans.push((rules, following));
                }
                (Err(error), _) | (_, Err(error)) => known.on_read_error(error, &rules.reporter),
            }
        }
        alter::apply(target.admin(), &mut alterations);
        widen(target, &Vec::from_iter(plans.iter().map(|(rules, _)| *rules)), &mut alterations);
        for ((rules, following), alteration) in plans.into_iter().zip(alterations) {
            let known = self.0.get_mut(rules.reporter.topic).expect("each due topic was inserted");
            known.announce(rules, &alteration, &mut news);
            known.settle(rules, following, &alteration);
        }
        news.synced = self.unrecorded(at_source.keys(), synced);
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
        self.0
            .get(topic)
            .is_some_and(|known| matches!(known.first_copy, FirstCopy::ComparedEarly | FirstCopy::Compared(_)))
    }

    /// That of the target topic, if it is known.
    pub(crate) fn retention(&self, topic: &TopicName) -> Option<Retention> {
        self.0.get(topic)?.retention
    }

    /// What the target topic would have after a change that waits for approval.
    pub(crate) fn lower_retention(&self, topic: &TopicName) -> Option<Retention> {
        match self.0.get(topic)?.lower_retention {
            LowerRetention::AwaitsApproval(retention) => Some(retention),
            LowerRetention::Unwanted | LowerRetention::Approved(_) => None,
        }
    }

    pub fn approve_lower_retention(&mut self, topic: &TopicName) {
        if let Some(known) = self.0.get_mut(topic) {
            known.lower_retention = match known.lower_retention {
                LowerRetention::AwaitsApproval(retention) => LowerRetention::Approved(retention),
                LowerRetention::Unwanted | LowerRetention::Approved(_) => LowerRetention::Unwanted,
            };
            known.read = None;
        }
    }

    pub fn conditions(&self) -> impl Iterator<Item = &Condition> {
        self.0.values().flat_map(|known| known.conditions.iter().flatten())
    }

    pub fn cleanup(&self, topic: &TopicName) -> Cleanup {
        match self.0.get(topic).and_then(|known| known.is_compacted) {
            None => Cleanup::Unknown,
            Some(BySide { source: false, target: false }) => Cleanup::Delete,
            Some(_) => Cleanup::Compact,
        }
    }

    pub fn compacted_sources(&self) -> impl Iterator<Item = &TopicName> {
        let compacted = self.0.iter().filter(|(_, known)| known.is_compacted.is_some_and(|sides| sides.source));
        compacted.map(|(topic, _)| topic)
    }
}

/// A switch waits for changed settings, and with identical offsets a lower limit at the target must stop the copy soon.
fn good_for(view: &RouteView) -> Duration {
    if view.is_switching || view.settings.options.keeps_offsets() {
        return GOOD_FOR_MIN;
    }
    let topics = u32::try_from(view.topics.len()).unwrap_or(u32::MAX);
    (GOOD_FOR_PER_TOPIC * topics).clamp(GOOD_FOR_MIN, GOOD_FOR_MAX)
}

/// Closes the gaps in inherited values. Both slices have the same topics.
fn widen(target: &Cluster, rules: &[&Rules<'_>], alterations: &mut [Alteration<'_>]) {
    let gets_policy = |one: &Alteration<'_>| {
        let comparison = one.comparison();
        comparison.gaps().iter().any(|gap| gap.key == CLEANUP_POLICY && comparison.is_widened(gap))
    };
    let joining = rules.iter().zip(&*alterations).filter(|(rules, one)| rules.mode == Mode::Join && gets_policy(one));
    let found = contents(target.admin(), joining.map(|(rules, one)| (one.name, rules.target_partitions)));
    // A topic that is refused compaction needs an unlimited retention instead, which the second pass finds.
    for _ in 0..2 {
        for (rules, one) in rules.iter().zip(&mut *alterations) {
            let is_active =
                matches!(rules.mode, Mode::Follow | Mode::Join) && rules.intent.widening == Widening::Active;
            if is_active && !one.errors.values().any(may_pass) {
                let contents = match found.get(one.name) {
                    None => Contents::Records,
                    Some(Ok(contents)) => *contents,
                    Some(Err(error)) => {
                        // The first copy waits, because it would end the chance to change the policy.
                        one.errors.insert(CLEANUP_POLICY.to_owned(), error.clone());
                        continue;
                    }
                };
                let comparison = one.comparison();
                let may_close = |gap: &Gap<'_>| comparison.is_widened(gap) && !one.errors.contains_key(gap.key);
                let values = comparison.widening(contents, may_close);
                one.want(values);
            }
        }
        alter::apply(target.admin(), alterations);
    }
}

impl Known {
    /// Takes the baseline of the previous leader, unless this one has its own.
    fn restore(&mut self, rules: &Rules<'_>, synced: &Synced) {
        if self.baseline.copied.is_empty()
            && matches!(rules.mode, Mode::Follow | Mode::Watch)
            && let Some(baseline) = synced.baseline(rules.reporter.topic)
        {
            self.baseline = baseline.clone();
        }
    }

    /// Without a response, the last result stays valid. A cluster that lacks the request has no remedy, so only the
    /// plan and the switch mention it.
    fn on_read_error(&mut self, error: &Error, reporter: &Reporter<'_>) {
        self.record_attempt(&[error]);
        if matches!(error.kind, ErrorKind::Unsupported | ErrorKind::UnknownTopic) {
            return;
        }
        if !error.is_retryable() || self.conditions.is_none() {
            let conditions = self.conditions.get_or_insert_default();
            conditions.retain(|condition| condition.state == ConditionState::Failed);
            conditions.push(reporter.unread(error));
        }
    }

    /// Decides whether the first copy has waited enough after an attempt with these errors.
    fn record_attempt(&mut self, errors: &[&Error]) {
        if errors.iter().copied().any(is_transient) {
            return;
        }
        let is_unexplained = errors.iter().copied().any(Error::is_retryable);
        self.unexplained_errors = if is_unexplained { self.unexplained_errors.saturating_add(1) } else { 0 };
        if !is_unexplained || self.unexplained_errors >= UNEXPLAINED_ERRORS_MAX {
            self.first_copy = match self.first_copy {
                FirstCopy::NotRequested | FirstCopy::ComparedEarly => FirstCopy::ComparedEarly,
                FirstCopy::AwaitsComparison(ids) | FirstCopy::Compared(ids) => FirstCopy::Compared(ids),
            };
        }
    }

    /// `None` if the changes wait until the table has them.
    fn plan(
        &mut self,
        comparison: Comparison<'_>,
        rules: &Rules<'_>,
        synced: &Synced,
        news: &mut News,
    ) -> Option<Following> {
        if self.baseline.copied.is_empty()
            && let Some(written) = &rules.created_with
        {
            // The source may have changed since, as when the previous route of a chain widens it.
            self.baseline.copied = comparable(&comparison.source.with(written));
        }
        self.settle_pending(comparison.target);
        self.record_peers(&rules.peers);
        if matches!(self.lower_retention, LowerRetention::AwaitsApproval(_)) {
            self.lower_retention = LowerRetention::Unwanted;
        }
        if rules.peers.is_empty() {
            self.follow(comparison, rules, synced)
        } else {
            Some(self.follow_shared(comparison, rules, news))
        }
    }

    /// Adds the events about what the target has got, and about what it refuses for the first time.
    fn announce(&self, rules: &Rules<'_>, alteration: &Alteration<'_>, news: &mut News) {
        let Reporter { topic, name, .. } = rules.reporter;
        let Alteration { applied, errors, .. } = alteration;
        let sources = if self.peers.is_empty() { "its source" } else { "all its sources" };
        if !applied.is_empty() {
            news.followed.push((topic.clone(), format!("target topic {name} follows {sources}: {}", listed(applied))));
        }
        for (key, error) in errors.iter().filter(|(key, _)| !self.refused.contains(*key)) {
            news.warnings
                .push((topic.clone(), format!("target topic {name} cannot follow {sources} ({key}): {error}")));
        }
        if !self.peers.is_empty() && applied.contains_key(RETENTION_BYTES) && alteration.target.deletes() {
            let text = format!(
                "target topic {name} has no limit on its size any more, because one source would push out the records \
                 of another; watch its disks, or limit it together with --shorter-retention"
            );
            news.warnings.push((topic.clone(), text));
        }
    }

    /// Records what the target has now. A change that it has not got stays one for the next inspection.
    fn settle(&mut self, rules: &Rules<'_>, following: Following, alteration: &Alteration<'_>) {
        let Alteration { source, target, errors, .. } = alteration;
        let Following { changes: mut missing, copied, held } = following;
        missing.retain(|key, value| target.value(key) != Some(value));
        if let Some(mut copied) = copied {
            let earlier = std::mem::take(&mut self.baseline.copied);
            let earlier_ms = earlier.get(RETENTION_MS).and_then(|ms| ms.parse::<i64>().ok()).filter(|ms| *ms >= 0);
            if let Some(earlier_ms) = earlier_ms.filter(|ms| *ms < source.retention_ms().unwrap_or(i64::MAX))
                && !missing.contains_key(RETENTION_MS)
                && rules.reporter.view.has_newest_format
            {
                self.baseline.expired_before_ms = self.baseline.expired_before_ms.max(Some(now_ms() - earlier_ms));
            }
            copied.extend(earlier.into_iter().filter(|(key, _)| missing.contains_key(key)));
            self.baseline.copied = copied;
            self.baseline.pending.retain(|key, _| missing.contains_key(key));
            self.is_joining &= !missing.is_empty();
        }
        // For a switch without the source.
        self.baseline.copied.extend(not_copied(source));
        self.refused = errors.keys().cloned().collect();
        self.record_attempt(&Vec::from_iter(errors.values()));
        self.is_compacted = Some(BySide { source: source.is_compacted(), target: target.is_compacted() });
        self.retention = Some(Retention::of(target));
        // A held value is no gap: closing it would delete the records in use.
        let unheld = held.as_ref().map(|held| target.with(&held.values));
        let comparison = Comparison { target: unheld.as_ref().unwrap_or(target), ..alteration.comparison() };
        let mut conditions = rules.reporter.conditions(comparison, rules.replicas, errors);
        conditions.extend(held.map(|held| rules.reporter.held(&held)));
        self.conditions = Some(conditions);
    }

    /// Counts the pending values that the target has as copied, and drops the others.
    fn settle_pending(&mut self, target: &TopicConfigs) {
        let mut arrived = std::mem::take(&mut self.baseline.pending);
        arrived.retain(|key, value| target.value(key) == Some(value));
        self.baseline.copied.extend(arrived);
    }

    /// The records of a removed route are still in the topic, so changes that were deferred for it are never made.
    fn record_peers(&mut self, peers: &[Peer]) {
        let routes: Vec<RouteName> = peers.iter().map(|peer| peer.route.clone()).collect();
        if self.peers.iter().any(|route| !routes.contains(route)) {
            self.deferred.clear();
        }
        self.peers = routes;
    }

    /// The changes of a target topic with one source.
    fn follow(&mut self, pair: Comparison<'_>, rules: &Rules<'_>, synced: &Synced) -> Option<Following> {
        let Reporter { view, topic, .. } = rules.reporter;
        let mut changes = changed(&self.baseline, pair);
        let is_just_created = rules.mode == Mode::Join && rules.created_with.is_some();
        if !changes.is_empty() && rules.mode != Mode::Follow && !is_just_created {
            self.baseline.pending = changes;
            return Some(Following::default());
        }
        if changes.contains_key(CLEANUP_POLICY) {
            // The new policy gives inherited limits an effect, so they must change in the same request.
            let target = pair.target.with(&changes);
            let then = Comparison { source: pair.source, target: &target, intent: pair.intent };
            changes.extend(
                then.widening(Contents::Records, |gap| gap.code == Code::TargetKeepsLess && then.is_widened(gap)),
            );
        }
        let mut copied = comparable(pair.source);
        let retention = Retention::of(&pair.target.with(&changes));
        let is_lower = retention.bytes.unwrap_or(u64::MAX) < pair.target.retention_bytes().unwrap_or(u64::MAX);
        let is_approved = matches!(self.lower_retention, LowerRetention::Approved(approved) if approved == retention);
        if !is_approved {
            self.lower_retention = LowerRetention::Unwanted;
        }
        if view.settings.options.keeps_offsets() && is_lower && !is_approved {
            self.lower_retention = LowerRetention::AwaitsApproval(retention);
            for key in [RETENTION_BYTES, CLEANUP_POLICY] {
                changes.remove(key);
                copied.extend(self.baseline.copied.get(key).map(|before| (key.to_owned(), before.clone())));
            }
        }
        self.baseline.pending = changes.clone();
        // The table keeps no baseline of a topic that it does not have yet.
        let awaits_table = !is_just_created && !changes.is_empty() && !synced.has_baseline(topic, &self.baseline);
        (!awaits_table).then_some(Following { changes, copied: Some(copied), held: None })
    }

    /// The same for a topic with several sources.
    fn follow_shared(&mut self, pair: Comparison<'_>, rules: &Rules<'_>, news: &mut News) -> Following {
        let Reporter { topic, name, .. } = rules.reporter;
        let Comparison { source, target, intent } = pair;
        self.is_joining |= rules.mode == Mode::Join;
        let is_intended = |gap: &Gap<'_>| intent.may_keep_less && pair.may_be_intended(gap);
        let needed = widening(target, source, |gap| !is_intended(gap) && self.may_widen(gap.key, pair, rules));
        let mut wanted = changed(&self.baseline, pair);
        if matches!(rules.mode, Mode::Watch | Mode::New) {
            if wanted.is_empty() && needed.is_empty() || self.baseline.copied.is_empty() {
                self.baseline.copied = comparable(source);
            }
            self.baseline.pending = wanted;
            return Following::default();
        }
        let deferred_before = std::mem::take(&mut self.deferred);
        for (key, there) in deferred_before.iter().filter(|(key, there)| target.value(key) == Some(there.as_str())) {
            if let Some(value) = source.value(key).filter(|value| *value != there.as_str()) {
                wanted.insert(key.clone(), value.to_owned());
            }
        }
        wanted.retain(|key, _| !needed.contains_key(key));
        let mut changes = needed;
        for (key, value) in wanted {
            if is_safe(&target.with(&changes), &key, &value, source, &rules.peers) {
                // It stays deferred until the target has it.
                self.deferred.extend(deferred_before.get(&key).map(|there| (key.clone(), there.clone())));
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
        Following { changes, copied: Some(comparable(source)), held: None }
    }

    /// A value that is set on the target and that no source has is an operator's. It stays until the source changes.
    /// For the brokers' limit on the size, only a new or changed source widens the topic.
    fn may_widen(&self, key: &str, pair: Comparison<'_>, rules: &Rules<'_>) -> bool {
        let before = self.baseline.copied.get(key).map(String::as_str);
        if before.is_some() && before != pair.source.value(key) {
            return true;
        }
        if !pair.target.0.get(key).is_some_and(|config| config.is_override) {
            return self.is_joining || key != RETENTION_BYTES;
        }
        is_from_source(key, pair, &rules.peers)
    }
}

/// The settings that have changed at the source and differ at the target, without those that somebody has set there.
pub(crate) fn changed(
    baseline: &ConfigBaseline,
    Comparison { source, target, .. }: Comparison<'_>,
) -> BTreeMap<String, String> {
    let mut changed = comparable(source);
    changed.retain(|key, value| {
        let (Some(before), Some(there)) = (baseline.copied.get(key), target.0.get(key)) else { return false };
        let is_ours = there.value.as_ref() == Some(before) || !there.is_override && source.0[key].is_override;
        before != value && there.value.as_ref() != Some(value) && is_ours
    });
    changed.retain(|key, _| !tiering::is_local_limit(key) || tiering::is_enabled(target));
    // A limit that has no effect at the source must get none at the target.
    if !source.deletes() && target.with(&changed).deletes() {
        changed.retain(|key, value| ![RETENTION_MS, RETENTION_BYTES].contains(&key.as_str()) || value == "-1");
    }
    changed
}
