//! Which settings a target topic is created with. It accepts every record that the source topic accepted, keeps each record
//! at least as long, and changes none.

use std::collections::{BTreeMap, BTreeSet};

use kafka_core::client::admin::TopicConfigs;

use super::tiering;
use crate::routes::topics::config_keys::{
    CLEANUP_POLICY, CREATE_TIME, MAX_MESSAGE_BYTES, MIN_IN_SYNC, TIMESTAMP_AFTER, TIMESTAMP_BEFORE,
    TIMESTAMP_DIFFERENCE, TIMESTAMP_TYPE, UNCLEAN_ELECTION, inheriting, limit,
};

/// Settings of Apache Kafka that mean the same on any cluster. Not in the list: settings that refer to the source's brokers
/// (`min.insync.replicas`, throttles, placement), to its tiered storage (see `tiering`), or to one vendor. The limits
/// for timestamps are not copied either: the records passed them when they were written, and are older now. And Kafka 2.8 accepts
/// no idempotent producer for a topic with an old `message.format.version`.
const COPIED: &[&str] = &[
    CLEANUP_POLICY,
    "compression.gzip.level",
    "compression.lz4.level",
    "compression.type",
    "compression.zstd.level",
    "delete.retention.ms",
    "file.delete.delay.ms",
    "flush.messages",
    "flush.ms",
    "index.interval.bytes",
    "max.compaction.lag.ms",
    MAX_MESSAGE_BYTES,
    "message.downconversion.enable",
    "min.cleanable.dirty.ratio",
    "min.compaction.lag.ms",
    "preallocate",
    "retention.bytes",
    "retention.ms",
    "segment.bytes",
    "segment.index.bytes",
    "segment.jitter.ms",
    "segment.ms",
    UNCLEAN_ELECTION,
];

/// Settings that decide which records a topic keeps.
const KEEPING: &[&str] =
    &[CLEANUP_POLICY, "delete.retention.ms", "min.compaction.lag.ms", "retention.bytes", "retention.ms"];

/// The settings that a new topic of the target has unless they are set; `None` where the target does not tell them.
pub type Defaults = Option<BTreeMap<String, String>>;

/// The settings to create a target topic with.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Selection {
    /// By name.
    pub settings: BTreeMap<String, Setting>,
    /// `None` for the target's default.
    pub replication_factor: Option<u16>,
    /// What differs from the source on purpose, for people.
    pub notes: Vec<String>,
}

/// One setting of a target topic.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Setting {
    /// Its value.
    pub value: String,
    /// Whether records would be lost or changed without it.
    pub is_needed: bool,
}

impl Selection {
    /// The settings as a cluster takes them.
    pub fn configs(&self) -> BTreeMap<String, String> {
        self.settings.iter().map(|(key, setting)| (key.clone(), setting.value.clone())).collect()
    }

    /// The same without compaction and retention. Retention would count from the old timestamps of copied records.
    pub fn keeping_all(mut self) -> Self {
        self.set(CLEANUP_POLICY, "delete", true);
        self.set("retention.ms", "-1", true);
        self.set("retention.bytes", "-1", true);
        self
    }

    /// The settings that the topic will have, as far as the defaults are known.
    pub(crate) fn effective(&self, defaults: &Defaults) -> TopicConfigs {
        defaults.as_ref().map(inheriting).unwrap_or_default().with(&self.configs())
    }

    pub(crate) fn set(&mut self, key: &str, value: impl Into<String>, is_needed: bool) {
        self.settings.insert(key.to_owned(), Setting { value: value.into(), is_needed });
    }
}

/// Selects the source topic's own settings, as far as they mean the same on the target, and those that it inherits where the
/// target's default would lose records, or is unknown.
pub fn select(source: &TopicConfigs, defaults: &Defaults) -> Selection {
    let mut selection = Selection::default();
    let default = |key: &str| defaults.as_ref()?.get(key).map(String::as_str);
    let policy = policies(source.value(CLEANUP_POLICY).unwrap_or("delete"));
    for (key, config) in &source.0 {
        let Some(value) = config.value.as_deref() else { continue };
        let is_own = config.is_override && COPIED.contains(&key.as_str());
        let is_keeping = KEEPING.contains(&key.as_str()) && matters(key, &policy);
        let is_default_worse = match default(key) {
            Some(default) => matters(key, &policy) && is_worse(key, default, value),
            None => is_keeping || key == MAX_MESSAGE_BYTES,
        };
        if is_own || is_default_worse {
            let is_known = config.is_override || default(key).is_some();
            selection.set(key, value, is_keeping && is_default_worse && is_known);
        }
    }
    // Always set: brokers can change their default later, and then they would replace the timestamps.
    selection.set(TIMESTAMP_TYPE, CREATE_TIME, default(TIMESTAMP_TYPE).is_some_and(|default| default != CREATE_TIME));
    if source.value(TIMESTAMP_TYPE).is_some_and(|value| value != CREATE_TIME) {
        let note =
            format!("{TIMESTAMP_TYPE} is {CREATE_TIME}, not LogAppendTime, so that the records keep their timestamps");
        selection.notes.push(note);
    }
    let accepted_after = source.value(TIMESTAMP_AFTER).or_else(|| source.value(TIMESTAMP_DIFFERENCE)).map(limit);
    for (key, accepted) in [
        (TIMESTAMP_AFTER, accepted_after.unwrap_or(i64::MAX)),
        (TIMESTAMP_BEFORE, i64::MAX),
        (TIMESTAMP_DIFFERENCE, i64::MAX),
    ] {
        if default(key).is_some_and(|default| limit(default) < accepted) {
            selection.set(key, i64::MAX.to_string(), false);
        }
    }
    selection
}

/// The values of the settings that mean the same on any cluster.
pub fn comparable(source: &TopicConfigs) -> BTreeMap<String, String> {
    // A tiered copy refuses a retention below its local limits, so they must change together.
    let is_followed = |key: &str| COPIED.contains(&key) || tiering::is_local_limit(key) && tiering::is_enabled(source);
    let values = source.0.iter().filter(|(key, _)| is_followed(key));
    values.filter_map(|(key, config)| Some((key.clone(), config.value.clone()?))).collect()
}

/// The values that applications rely on, and that a copy does not get.
pub fn not_copied(source: &TopicConfigs) -> BTreeMap<String, String> {
    let values = source.0.iter().filter(|(key, config)| match key.as_str() {
        TIMESTAMP_TYPE | TIMESTAMP_AFTER | TIMESTAMP_BEFORE | TIMESTAMP_DIFFERENCE => true,
        // An inherited value belongs to the size of its cluster.
        MIN_IN_SYNC => config.is_override,
        _ => false,
    });
    values.filter_map(|(key, config)| Some((key.clone(), config.value.clone()?))).collect()
}

/// The values of `not_copied` for which the target has a less strict one, by the names that the target knows.
pub fn relaxed(source: &TopicConfigs, target: &TopicConfigs) -> BTreeMap<String, String> {
    let mut values = not_copied(source);
    if let Some(both) = values.get(TIMESTAMP_DIFFERENCE).cloned() {
        for key in [TIMESTAMP_AFTER, TIMESTAMP_BEFORE] {
            values.entry(key.to_owned()).or_insert_with(|| both.clone());
        }
    }
    values.retain(|key, value| {
        target.value(key).is_some_and(|there| match key.as_str() {
            TIMESTAMP_TYPE => there == CREATE_TIME && value.as_str() != CREATE_TIME,
            MIN_IN_SYNC => limit(there) < limit(value),
            _ => limit(there) > limit(value),
        })
    });
    values
}

/// Settings as text.
pub fn listed(settings: &BTreeMap<String, String>) -> String {
    settings.iter().map(|(key, value)| format!("{key}={value}")).collect::<Vec<_>>().join(", ")
}

/// Whether a setting has an effect under these cleanup policies.
fn matters(key: &str, policies: &BTreeSet<&str>) -> bool {
    match key {
        "retention.bytes" | "retention.ms" => policies.contains("delete"),
        "delete.retention.ms" | "min.compaction.lag.ms" => policies.contains("compact"),
        _ => true,
    }
}

/// Whether a topic with `default` loses or refuses records that a topic with `value` keeps.
fn is_worse(key: &str, default: &str, value: &str) -> bool {
    match key {
        CLEANUP_POLICY => policies(default) != policies(value),
        UNCLEAN_ELECTION => default == "true" && value == "false",
        MAX_MESSAGE_BYTES => limit(default) < limit(value),
        _ => KEEPING.contains(&key) && limit(default) < limit(value),
    }
}

fn policies(value: &str) -> BTreeSet<&str> {
    value.split(',').map(str::trim).filter(|policy| !policy.is_empty()).collect()
}

#[cfg(test)]
mod tests {
    use kafka_core::client::admin::TopicConfig;

    use super::*;

    fn configs(settings: &[(&str, &str, bool)]) -> TopicConfigs {
        let config = |value: &str, is_override| TopicConfig { value: Some(value.to_owned()), is_override };
        TopicConfigs(settings.iter().map(|(key, value, own)| ((*key).to_owned(), config(value, *own))).collect())
    }

    fn defaults(settings: &[(&str, &str)]) -> Defaults {
        Some(settings.iter().map(|(key, value)| ((*key).to_owned(), (*value).to_owned())).collect())
    }

    /// What is selected beside the type of timestamps; a setting that is needed ends with `!`.
    fn selected(source: &[(&str, &str, bool)], defaults: &Defaults) -> Vec<String> {
        let mut selection = select(&configs(source), defaults);
        let stamped = selection.settings.remove(TIMESTAMP_TYPE).unwrap();
        assert_eq!(stamped.value, CREATE_TIME);
        let text = |(key, Setting { value, is_needed }): (&String, &Setting)| {
            format!("{key}={value}{}", if *is_needed { "!" } else { "" })
        };
        selection.settings.iter().map(text).collect()
    }

    #[test]
    fn the_topics_own_portable_settings_are_copied() {
        let source = [
            ("retention.ms", "5", true),
            ("segment.ms", "7", false),
            ("segment.bytes", "9", true),
            ("min.insync.replicas", "2", true),
            ("leader.replication.throttled.replicas", "*", true),
            ("remote.storage.enable", "true", true),
            ("local.retention.ms", "1", true),
            ("confluent.placement.constraints", "{}", true),
        ];
        let usual = defaults(&[("retention.ms", "604800000"), ("segment.ms", "604800000")]);
        assert_eq!(selected(&source, &usual), ["retention.ms=5", "segment.bytes=9"]);
    }

    #[test]
    fn an_inherited_setting_is_set_where_the_targets_default_keeps_less() {
        let source = [
            ("cleanup.policy", "delete", false),
            ("retention.ms", "604800000", false),
            ("retention.bytes", "-1", false),
            ("delete.retention.ms", "86400000", false),
            ("max.message.bytes", "1048588", false),
        ];
        for (target, expected) in [
            (("cleanup.policy", "compact"), &["cleanup.policy=delete!"][..]),
            (("retention.ms", "3600000"), &["retention.ms=604800000!"]),
            (("retention.ms", "-1"), &[]),
            (("retention.bytes", "1000"), &["retention.bytes=-1!"]),
            (("delete.retention.ms", "1"), &[]),
            (("max.message.bytes", "1000"), &["max.message.bytes=1048588"]),
            (("max.message.bytes", "9999999"), &[]),
        ] {
            let mut shown = source.map(|(key, value, _)| (key, value)).to_vec();
            shown.push(target);
            assert_eq!(selected(&source, &defaults(&shown)), expected, "{target:?}");
        }
        let compacted = [("cleanup.policy", "compact", false), ("delete.retention.ms", "86400000", false)];
        let target = defaults(&[("cleanup.policy", "delete"), ("delete.retention.ms", "1")]);
        assert_eq!(selected(&compacted, &target), ["cleanup.policy=compact!", "delete.retention.ms=86400000!"]);
    }

    #[test]
    fn where_the_target_does_not_tell_its_defaults_what_keeps_records_is_set() {
        let source = [
            ("cleanup.policy", "compact, delete", true),
            ("retention.ms", "604800000", false),
            ("segment.ms", "7", true),
            ("max.message.bytes", "1048588", false),
        ];
        for hidden in [None, defaults(&[("segment.bytes", "1")])] {
            assert_eq!(
                selected(&source, &hidden),
                [
                    "cleanup.policy=compact, delete!",
                    "max.message.bytes=1048588",
                    "retention.ms=604800000",
                    "segment.ms=7"
                ]
            );
        }
    }

    #[test]
    fn no_limit_for_timestamps_is_copied_and_one_of_the_target_is_lifted() {
        let source =
            [(TIMESTAMP_BEFORE, "60000", true), (TIMESTAMP_AFTER, "60000", true), (TIMESTAMP_DIFFERENCE, "9", true)];
        let unlimited = i64::MAX.to_string();
        let usual = defaults(&[(TIMESTAMP_BEFORE, &unlimited), (TIMESTAMP_AFTER, "3600000")]);
        assert_eq!(selected(&source, &usual), Vec::<String>::new());
        let strict = defaults(&[(TIMESTAMP_BEFORE, "1000"), (TIMESTAMP_AFTER, "1000")]);
        let lifted = [format!("{TIMESTAMP_AFTER}={unlimited}"), format!("{TIMESTAMP_BEFORE}={unlimited}")];
        assert_eq!(selected(&source, &strict), lifted);
        assert_eq!(selected(&[], &usual), lifted[..1], "an old source accepts any future timestamp");
    }

    #[test]
    fn only_settings_that_are_less_strict_at_the_target_count_as_relaxed() {
        let target =
            configs(&[(TIMESTAMP_TYPE, CREATE_TIME, true), (TIMESTAMP_BEFORE, "9", true), (MIN_IN_SYNC, "1", false)]);
        for (source, expected) in [
            ((TIMESTAMP_TYPE, "LogAppendTime", false), "message.timestamp.type=LogAppendTime"),
            ((TIMESTAMP_TYPE, CREATE_TIME, false), ""),
            ((TIMESTAMP_DIFFERENCE, "5", true), "message.timestamp.before.max.ms=5"),
            ((TIMESTAMP_BEFORE, "10", true), ""),
            ((MIN_IN_SYNC, "2", true), "min.insync.replicas=2"),
            ((MIN_IN_SYNC, "2", false), ""),
        ] {
            assert_eq!(listed(&relaxed(&configs(&[source]), &target)), expected, "{source:?}");
        }
    }

    #[test]
    fn timestamps_are_never_replaced() {
        let source = configs(&[(TIMESTAMP_TYPE, "LogAppendTime", true)]);
        let selection = select(&source, &defaults(&[(TIMESTAMP_TYPE, "LogAppendTime")]));
        assert_eq!(selection.settings[TIMESTAMP_TYPE], Setting { value: CREATE_TIME.to_owned(), is_needed: true });
        assert_eq!(selection.notes.len(), 1);
        assert!(!select(&TopicConfigs::default(), &None).settings[TIMESTAMP_TYPE].is_needed);
    }
}
