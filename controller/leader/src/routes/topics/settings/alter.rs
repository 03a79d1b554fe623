//! Gives target topics as many of their new settings as the cluster accepts. Blocks.
//!
//! ```text
//!   all values together ──refused──> each value alone ──size limit refused──> bisect for the greatest one
//! ```
//!
//! Each request has the next step of all topics, so the number of requests does not grow with theirs. The search
//! only validates its sizes: after an interruption, one that was set would look like an operator's, and stay.

use std::collections::BTreeMap;
use std::ops::Range;

use common::ids::TopicName;
use kafka_core::client::admin::{ClusterAdmin, ConfigChange, TopicConfigs};
use kafka_core::error::{Error, ErrorKind};

use super::comparison::Comparison;
use super::intent::Intent;
use crate::routes::topics::config_keys::{CLEANUP_POLICY, MAX_MESSAGE_BYTES, RETENTION_BYTES, RETENTION_MS, limit};
use crate::routes::topics::requests::{TOPICS_MAX, each, may_pass};

/// The changes of one target topic in one inspection.
pub(crate) struct Alteration<'a> {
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
    /// The greatest one that has passed the validation.
    accepted_size: Option<i64>,
}

/// Sends the wanted values. Each step removes a value or halves the sizes, so there are fewer than a hundred.
pub(crate) fn apply(admin: &dyn ClusterAdmin, alterations: &mut [Alteration<'_>]) {
    let set = |changes: &[ConfigChange]| admin.set_configs_of_topics(changes);
    let check = |changes: &[ConfigChange]| admin.check_configs_of_topics(changes);
    send(alterations, Alteration::next_values, set, Alteration::on_response);
    send(alterations, Alteration::next_size, check, Alteration::on_size_checked);
    send(alterations, Alteration::next_values, set, Alteration::on_response);
}

/// Repeats a request until no topic has values for it.
fn send<'a>(
    alterations: &mut [Alteration<'a>],
    next: impl Fn(&Alteration<'a>) -> Option<BTreeMap<String, String>>,
    request: impl Fn(&[ConfigChange]) -> Result<Vec<Result<(), Error>>, Error>,
    on_response: impl Fn(&mut Alteration<'a>, BTreeMap<String, String>, Result<(), Error>),
) {
    loop {
        let steps = alterations.iter_mut().filter_map(|one| Some(((one.name.clone(), next(one)?), one)));
        let (changes, senders): (Vec<_>, Vec<_>) = steps.take(TOPICS_MAX).unzip();
        if changes.is_empty() {
            return;
        }
        let results = each(request(&changes), changes.len());
        for ((sender, (_, values)), result) in senders.into_iter().zip(changes).zip(results) {
            on_response(sender, values, result);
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
            accepted_size: None,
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
        match result {
            Ok(()) => {
                self.unsent.retain(|key, _| !values.contains_key(key));
                self.target = self.target.with(&values);
                self.applied.extend(values);
            }
            Err(error) if error.kind != ErrorKind::InvalidConfig => {
                let keys = std::mem::take(&mut self.unsent).into_keys().chain(values.into_keys());
                self.errors.extend(keys.map(|key| (key, error.clone())));
            }
            Err(_) if values.len() > 1 => self.sends_singly = true,
            Err(error) => {
                for (key, value) in values {
                    if key == MAX_MESSAGE_BYTES && !self.errors.contains_key(&key) {
                        let present = self.target.value(&key).map_or(i64::MAX, limit);
                        self.untried_sizes = present.saturating_add(1)..limit(&value);
                    }
                    self.unsent.remove(&key);
                    self.errors.entry(key).or_insert_with(|| error.clone());
                }
            }
        }
    }

    fn next_size(&self) -> Option<BTreeMap<String, String>> {
        let Range { start, end } = self.untried_sizes;
        // One byte more shows whether a search can gain anything.
        let size = if self.accepted_size.is_some() { start.midpoint(end) } else { start };
        (start < end).then(|| size_limit(size))
    }

    fn on_size_checked(&mut self, values: BTreeMap<String, String>, result: Result<(), Error>) {
        let size = limit(&values[MAX_MESSAGE_BYTES]);
        match result {
            Ok(()) => {
                self.accepted_size = Some(size);
                self.untried_sizes.start = size + 1;
            }
            Err(error) if error.kind == ErrorKind::InvalidConfig => self.untried_sizes.end = size,
            Err(error) => {
                self.accepted_size = None;
                self.untried_sizes = 0..0;
                if may_pass(&error) {
                    self.errors.insert(MAX_MESSAGE_BYTES.to_owned(), error);
                }
            }
        }
        if self.untried_sizes.is_empty()
            && let Some(size) = self.accepted_size
        {
            self.accepted_size = None;
            self.want(size_limit(size));
        }
    }
}

fn size_limit(size: i64) -> BTreeMap<String, String> {
    BTreeMap::from([(MAX_MESSAGE_BYTES.to_owned(), size.to_string())])
}

#[cfg(test)]
mod tests {
    use std::cell::Cell;

    use super::*;
    use crate::routes::topics::config_keys::inheriting;
    use crate::routes::topics::requests::is_transient;

    #[test]
    fn topics_share_the_requests_of_a_search_and_get_only_its_final_size() {
        let name = TopicName::new("t").unwrap();
        let [source, target] = [20_000_000, 1_000_000].map(|size| inheriting(&size_limit(size)));
        let intent = Intent::default();
        let comparison = Comparison { source: &source, target: &target, intent: &intent };
        let result = |(_, values): &ConfigChange| match limit(&values[MAX_MESSAGE_BYTES]) {
            0..=8_388_608 => Ok(()),
            _ => Err(Error::new(ErrorKind::InvalidConfig, "too large")),
        };
        for (timeout_at, expected) in [(30, Some(size_limit(8_388_608))), (6, None)] {
            let requests = Cell::new(0);
            let request = |changes: &[ConfigChange]| {
                requests.set(requests.get() + 1);
                if requests.get() == timeout_at {
                    return Err(Error::new(ErrorKind::Unreachable, "timed out"));
                }
                Ok(Vec::from_iter(changes.iter().map(result)))
            };
            let mut alterations = Vec::from_iter((0..240).map(|_| Alteration::new(&name, comparison)));
            for one in &mut alterations {
                one.want(size_limit(20_000_000));
            }
            send(&mut alterations, Alteration::next_values, request, Alteration::on_response);
            send(&mut alterations, Alteration::next_size, request, Alteration::on_size_checked);
            for one in alterations {
                assert_eq!(one.next_values(), expected);
                assert_eq!(one.errors.values().any(is_transient), expected.is_none());
            }
        }
    }
}
