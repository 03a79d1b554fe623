//! The defaults of topic settings, read from the settings of a broker.

use std::collections::BTreeMap;

use kafka_core::client::admin::TopicConfigs;

/// A topic setting, and the broker settings that its default comes from, each with the factor that converts its unit.
/// The first one that is set applies (`org.apache.kafka.server.config.ServerTopicConfigSynonyms`).
type Synonyms = (&'static str, &'static [(&'static str, i64)]);

const MINUTE_MS: i64 = 60_000;
const HOUR_MS: i64 = 60 * MINUTE_MS;

const SYNONYMS: &[Synonyms] = &[
    ("cleanup.policy", &[("log.cleanup.policy", 1)]),
    ("compression.type", &[("compression.type", 1)]),
    ("delete.retention.ms", &[("log.cleaner.delete.retention.ms", 1)]),
    ("max.compaction.lag.ms", &[("log.cleaner.max.compaction.lag.ms", 1)]),
    ("max.message.bytes", &[("message.max.bytes", 1)]),
    ("message.timestamp.after.max.ms", &[("log.message.timestamp.after.max.ms", 1)]),
    ("message.timestamp.before.max.ms", &[("log.message.timestamp.before.max.ms", 1)]),
    ("message.timestamp.difference.max.ms", &[("log.message.timestamp.difference.max.ms", 1)]),
    ("message.timestamp.type", &[("log.message.timestamp.type", 1)]),
    ("min.cleanable.dirty.ratio", &[("log.cleaner.min.cleanable.ratio", 1)]),
    ("min.compaction.lag.ms", &[("log.cleaner.min.compaction.lag.ms", 1)]),
    ("retention.bytes", &[("log.retention.bytes", 1)]),
    (
        "retention.ms",
        &[("log.retention.ms", 1), ("log.retention.minutes", MINUTE_MS), ("log.retention.hours", HOUR_MS)],
    ),
    ("segment.bytes", &[("log.segment.bytes", 1)]),
    ("segment.ms", &[("log.roll.ms", 1), ("log.roll.hours", HOUR_MS)]),
    ("unclean.leader.election.enable", &[("unclean.leader.election.enable", 1)]),
];

/// The defaults that a broker with these settings has for topics.
pub(super) fn from_broker_configs(settings: &TopicConfigs) -> BTreeMap<String, String> {
    let default = |(key, broker_keys): &Synonyms| {
        let (value, factor) =
            broker_keys.iter().find_map(|(broker_key, factor)| Some((settings.value(broker_key)?, *factor)))?;
        let value = match value.parse::<i64>() {
            // A negative number means "no limit" in every unit.
            Ok(number) if factor != 1 => number.saturating_mul(factor).max(-1).to_string(),
            _ => value.to_owned(),
        };
        Some(((*key).to_owned(), value))
    };
    SYNONYMS.iter().filter_map(default).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use kafka_core::client::admin::TopicConfig;

    #[test]
    fn the_first_setting_that_is_set_counts_in_its_unit() {
        let defaults = |settings: &[(&str, Option<&str>)]| {
            let setting = |(name, value): &(&str, Option<&str>)| {
                ((*name).to_owned(), TopicConfig { value: value.map(str::to_owned), is_override: false })
            };
            from_broker_configs(&TopicConfigs(settings.iter().map(setting).collect()))
        };
        let hours = ("log.retention.hours", Some("168"));
        for (settings, expected) in [
            (vec![("log.retention.ms", None), ("log.retention.minutes", None), hours], "604800000"),
            (vec![("log.retention.ms", None), ("log.retention.minutes", Some("5")), hours], "300000"),
            (vec![("log.retention.ms", Some("-1")), hours], "-1"),
            (vec![("log.retention.hours", Some("-1"))], "-1"),
        ] {
            assert_eq!(defaults(&settings), BTreeMap::from([("retention.ms".to_owned(), expected.to_owned())]));
        }
        let policy = defaults(&[("log.cleanup.policy", Some("compact")), ("log.dirs", Some("/data"))]);
        assert_eq!(policy, BTreeMap::from([("cleanup.policy".to_owned(), "compact".to_owned())]));
    }
}
