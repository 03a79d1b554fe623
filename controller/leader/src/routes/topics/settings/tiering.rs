//! The tiered storage of a topic and its copy. Pure.
//!
//! In a tiered topic, `retention.*` limits the whole log, and `local.retention.*` its part on the brokers' disks. So a
//! copy with only the former can need many times the disk space of its source.

use std::collections::BTreeMap;

use kafka_core::client::admin::TopicConfigs;

use crate::routes::topics::config_keys::{RETENTION_BYTES, RETENTION_MS, is_set, limit};

/// Apache Kafka has no broker default for it.
pub(crate) const REMOTE_STORAGE: &str = "remote.storage.enable";
/// Each local limit, and the limit of the whole log, which it must not exceed.
const LIMITS: [(&str, &str); 2] = [("local.retention.bytes", RETENTION_BYTES), ("local.retention.ms", RETENTION_MS)];
/// A local limit that equals the one of the whole log.
const WHOLE_LOG: &str = "-2";
/// What other products have in place of `REMOTE_STORAGE`.
const OF_VENDORS: [&str; 2] = ["confluent.tier.enable", "redpanda.remote.write"];

/// Whether the topic uses the tiered storage of Apache Kafka.
pub(crate) fn is_enabled(topic: &TopicConfigs) -> bool {
    topic.value(REMOTE_STORAGE) == Some("true")
}

pub(crate) fn is_local_limit(key: &str) -> bool {
    LIMITS.iter().any(|(local, _)| *local == key)
}

pub(crate) fn is_setting(key: &str) -> bool {
    key == REMOTE_STORAGE || is_local_limit(key)
}

/// The settings that make the target as tiered as the source.
pub(crate) fn settings(source: &TopicConfigs, target: &TopicConfigs) -> BTreeMap<String, String> {
    let mut values = BTreeMap::from([(REMOTE_STORAGE.to_owned(), "true".to_owned())]);
    for (local, whole) in LIMITS {
        let Some(value) = source.value(local) else { continue };
        let fits = limit(value) <= limit_of(target, whole);
        values.insert(local.to_owned(), if fits { value } else { WHOLE_LOG }.to_owned());
    }
    values
}

/// The limits of a tiered topic's part on the disks.
pub(crate) fn local_limits(topic: &TopicConfigs) -> BTreeMap<String, String> {
    let limited = LIMITS.into_iter().filter(|(local, _)| is_enabled(topic) && limit_of(topic, local) < i64::MAX);
    limited.map(|(local, _)| (local.to_owned(), limit_of(topic, local).to_string())).collect()
}

/// Whether the target keeps on its disks what the source moves to tiered storage, and nobody has chosen that.
pub(crate) fn is_lacking(source: &TopicConfigs, target: &TopicConfigs) -> bool {
    let is_tiered_by_vendor = |topic: &TopicConfigs| OF_VENDORS.iter().any(|key| topic.value(key) == Some("true"));
    let is_source_tiered = is_enabled(source) || is_tiered_by_vendor(source);
    let is_declined = !is_enabled(target) && is_set(target, REMOTE_STORAGE);
    // Kafka does not tier compacted topics.
    if !is_source_tiered || is_declined || source.is_compacted() || is_tiered_by_vendor(target) {
        return false;
    }
    if local_limits(source).is_empty() {
        return !is_enabled(target);
    }
    local_limits(target).is_empty()
        && LIMITS.iter().any(|(local, whole)| limit_of(target, whole) > limit_of(source, local))
}

fn limit_of(topic: &TopicConfigs, key: &str) -> i64 {
    topic.value(key).map_or(i64::MAX, limit)
}

#[cfg(test)]
mod tests {
    use super::super::new_topic::listed;
    use super::*;
    use crate::routes::topics::config_keys::inheriting;

    const TIERED: &str = "remote.storage.enable=true local.retention.ms=5 local.retention.bytes=-2";

    fn topic(text: &str) -> TopicConfigs {
        let pairs = text.split(' ').filter_map(|pair| pair.split_once('='));
        inheriting(&pairs.map(|(key, value)| (key.to_owned(), value.to_owned())).collect())
    }

    #[test]
    fn a_copy_lacks_tiering_if_its_disks_keep_what_those_of_its_source_do_not() {
        for (source, target, expected) in [
            (TIERED, "remote.storage.enable=false local.retention.ms=5", true),
            (TIERED, "remote.storage.enable=true local.retention.ms=-2", true),
            (TIERED, "remote.storage.enable=true local.retention.ms=9", false),
            (TIERED, "retention.ms=6", true),
            (TIERED, "retention.ms=5", false),
            (TIERED, "redpanda.remote.write=true", false),
            ("confluent.tier.enable=true", "", true),
            ("local.retention.ms=5", "", false),
        ] {
            assert_eq!(is_lacking(&topic(source), &topic(target)), expected, "{source} to {target}");
        }
    }

    #[test]
    fn a_local_limit_never_exceeds_the_retention_of_the_copy() {
        for (target, local) in [("retention.ms=-1", "5"), ("retention.ms=5", "5"), ("retention.ms=4", "-2")] {
            let expected = format!("local.retention.bytes=-2, local.retention.ms={local}, remote.storage.enable=true");
            assert_eq!(listed(&settings(&topic(TIERED), &topic(target))), expected);
        }
    }
}
