//! Finds out what the target would do with new topics, by CreateTopics requests that only validate. Blocks.
//!
//! The brokers' settings and metadata do not show that. Kafka's controller applies its own defaults, and with KRaft it
//! also places replicas on brokers that are down.

use std::collections::BTreeMap;

use kafka_core::client::admin::{ClusterAdmin, NewTopic, ReplicaDefaults, ValidatedTopic};
use kafka_core::error::{Error, ErrorKind};

use super::missing::Missing;
use crate::routes::topics::config_keys::{MIN_IN_SYNC, RETENTION_BYTES, RETENTION_MS, UNCLEAN_ELECTION};
use crate::routes::topics::requests::each;
use crate::routes::topics::settings::new_topic::{Defaults, Selection};
use crate::routes::topics::settings::replicas::Replicas;
use crate::routes::topics::settings::tiering;

/// A request has several topics, because ACLs or a policy can refuse some of them.
const SAMPLES_MAX: usize = 8;
/// Keeps a request below the number of changes that Kafka's controller accepts.
const PARTITIONS_MAX: u32 = 100;
/// Finding each one takes a request.
const STOPPED_BROKERS_MAX: u16 = 4;

/// Corrects what a broker has shown, as far as the target validates these topics.
///
/// # Errors
/// `Unreachable`, because a guess would give topics too few replicas for good.
pub(crate) fn correct_defaults(
    target: &dyn ClusterAdmin,
    missing: &[Missing],
    defaults: &mut Defaults,
    replicas: &mut ReplicaDefaults,
) -> Result<(), Error> {
    let with_factor = |factor| match validate(target, missing, |one| one.with(factor, BTreeMap::new())) {
        Err(error) if error.kind == ErrorKind::Unreachable => Err(error),
        outcome => Ok(outcome.ok()),
    };
    if let Some(ValidatedTopic { replication_factor, configs }) = with_factor(None)? {
        replicas.replication_factor = replication_factor.or(replicas.replication_factor);
        replicas.brokers = replicas.brokers.max(replication_factor.unwrap_or(0));
        replicas.min_in_sync = replicas.min_in_sync.or_else(|| configs.value(MIN_IN_SYNC)?.parse().ok());
        if configs.value(UNCLEAN_ELECTION) == Some("true") {
            defaults.get_or_insert_default().insert(UNCLEAN_ELECTION.to_owned(), "true".to_owned());
        }
    }
    let at_best = ReplicaDefaults { brokers: replicas.brokers.saturating_add(STOPPED_BROKERS_MAX), ..*replicas };
    let factors = missing.iter().filter_map(|one| Replicas::of_new(one.replication, one.source_replicas, at_best));
    let wanted = factors.map(|factors| factors.target).chain(at_best.replication_factor).max().unwrap_or(0);
    while replicas.brokers < wanted.min(at_best.brokers) && with_factor(Some(replicas.brokers + 1))?.is_some() {
        replicas.brokers += 1;
    }
    Ok(())
}

/// Whether the target would give tiered storage to these topics, whose selections have it.
pub(crate) fn accepts_tiering(target: &dyn ClusterAdmin, tiered: &[(&Missing, &Selection)]) -> Result<bool, Error> {
    let new_topic = |(one, selection): &(&Missing, &Selection)| {
        let is_related = |key: &str| tiering::is_setting(key) || [RETENTION_MS, RETENTION_BYTES].contains(&key);
        let mut configs = selection.configs();
        configs.retain(|key, _| is_related(key) || selection.settings[key].is_needed);
        one.with(None, configs)
    };
    match validate(target, tiered, new_topic) {
        Err(error) if error.kind == ErrorKind::InvalidConfig => Ok(false),
        outcome => outcome.map(|_| true),
    }
}

/// The result for any of a few topics that the target accepts, or else the first error.
fn validate<T>(
    target: &dyn ClusterAdmin,
    topics: &[T],
    new_topic: impl Fn(&T) -> NewTopic,
) -> Result<ValidatedTopic, Error> {
    let samples = topics.iter().step_by(topics.len().div_ceil(SAMPLES_MAX).max(1)).map(new_topic);
    let samples = Vec::from_iter(samples.map(|one| NewTopic { partitions: one.partitions.min(PARTITIONS_MAX), ..one }));
    let outcomes = each(target.validate_topics(&samples), samples.len());
    outcomes.into_iter().min_by_key(Result::is_err).unwrap_or_else(|| Ok(ValidatedTopic::default()))
}
