//! Gives target topics as many of their new settings as the cluster accepts. Blocks.
//!
//! ```text
//!   all values together ──refused──> each value alone ──size limit refused──> bisect for the greatest one
//! ```
//!
//! Each request has the next step of all topics, so the number of requests does not grow with theirs.

use std::collections::BTreeMap;
use std::ops::Range;

use common::ids::TopicName;
use kafka::client::admin::{ClusterAdmin, TopicConfigs};
use kafka::error::{Error, ErrorKind};

use super::comparison::Comparison;
use super::configs::{CLEANUP_POLICY, MAX_MESSAGE_BYTES, RETENTION_BYTES, RETENTION_MS, limit};
use super::create::{TOPICS_MAX, each};
use super::intent::Intent;

/// The changes of one target topic in one inspection.
pub(super) struct Alteration<'a> {
    pub name: &'a TopicName,
    pub source: &'a TopicConfigs,
    pub intent: &'a Intent,
    /// With the applied values.
    pub target: TopicConfigs,
    pub applied: BTreeMap<String, String>,
    /// By setting. After a timeout, the target may have the value nevertheless.
    pub errors: BTreeMap<String, Error>,
    unsent: BTreeMap<String, String>,
    sends_singly: bool,
    /// The size limits that are neither known to be accepted nor to be refused.
    untried_sizes: Range<i64>,
}

/// Sends the wanted values. Each step removes a value or halves the sizes, so there are fewer than a hundred.
pub(super) fn apply(admin: &dyn ClusterAdmin, alterations: &mut [Alteration<'_>]) {
    loop {
        let steps = alterations.iter_mut().filter_map(|one| Some(((one.name.clone(), one.next_values()?), one)));
        let (changes, senders): (Vec<_>, Vec<_>) = steps.take(TOPICS_MAX).unzip();
        if changes.is_empty() {
            return;
        }
        let results = each(admin.set_configs_of_topics(&changes), changes.len());
        for ((sender, (_, values)), result) in senders.into_iter().zip(changes).zip(results) {
            sender.on_response(values, result);
        }
    }
}

impl<'a> Alteration<'a> {
    pub fn new(name: &'a TopicName, Comparison { source, target, intent }: Comparison<'a>) -> Self {
        Self {
            name,
            source,
            intent,
            target: target.clone(),
            applied: BTreeMap::new(),
            errors: BTreeMap::new(),
            unsent: BTreeMap::new(),
            sends_singly: false,
            untried_sizes: 0..0,
        }
    }

    pub fn want(&mut self, values: BTreeMap<String, String>) {
        self.unsent = values;
        self.sends_singly = false;
    }

    pub fn comparison(&self) -> Comparison<'_> {
        Comparison { source: self.source, target: &self.target, intent: self.intent }
    }

    fn next_values(&self) -> Option<BTreeMap<String, String>> {
        if !self.untried_sizes.is_empty() {
            let Range { start, end } = self.untried_sizes;
            // One byte more shows whether a search can gain anything.
            let size = if self.applied.contains_key(MAX_MESSAGE_BYTES) { start.midpoint(end) } else { start };
            return Some(BTreeMap::from([(MAX_MESSAGE_BYTES.to_owned(), size.to_string())]));
        }
        if !self.sends_singly {
            return (!self.unsent.is_empty()).then(|| self.unsent.clone());
        }
        let (key, value) = self.unsent.iter().find(|(key, value)| self.is_safe_alone(key, value))?;
        Some(BTreeMap::from([(key.clone(), value.clone())]))
    }

    /// A part of a change can delete records that the whole change would keep.
    fn is_safe_alone(&self, key: &str, value: &str) -> bool {
        let is_missing = |key: &str| self.unsent.contains_key(key) || self.errors.contains_key(key);
        let may_start_retention = key == CLEANUP_POLICY && !self.target.deletes();
        let lacks_limits = may_start_retention && (is_missing(RETENTION_MS) || is_missing(RETENTION_BYTES));
        !lacks_limits && !self.comparison().is_harmed_by(key, value)
    }

    fn on_response(&mut self, values: BTreeMap<String, String>, result: Result<(), Error>) {
        let size = values.get(MAX_MESSAGE_BYTES).map(|value| limit(value));
        let next_size =
            |target: &TopicConfigs| target.value(MAX_MESSAGE_BYTES).map_or(i64::MAX, limit).saturating_add(1);
        match result {
            Ok(()) => {
                self.unsent.retain(|key, _| !values.contains_key(key));
                self.target = self.target.with(&values);
                self.applied.extend(values);
                self.untried_sizes.start = next_size(&self.target);
            }
            Err(error) if error.kind != ErrorKind::InvalidConfig => {
                let keys = std::mem::take(&mut self.unsent).into_keys().chain(values.into_keys());
                self.errors.extend(keys.map(|key| (key, error.clone())));
                self.untried_sizes = 0..0;
            }
            Err(_) if values.len() > 1 => self.sends_singly = true,
            Err(error) => {
                for key in values.into_keys() {
                    self.unsent.remove(&key);
                    self.errors.entry(key).or_insert_with(|| error.clone());
                }
                self.untried_sizes = next_size(&self.target)..size.unwrap_or(0);
            }
        }
    }
}

/// Whether the same request can succeed in a moment. A new topic is unknown to some brokers at first.
pub(super) fn is_transient(error: &Error) -> bool {
    matches!(error.kind, ErrorKind::Unreachable | ErrorKind::QueueFull | ErrorKind::UnknownTopic)
}

/// The same, or the error does not tell whether it lasts.
pub(super) fn may_pass(error: &Error) -> bool {
    is_transient(error) || error.is_retryable()
}
