//! Predicts which records a target topic refuses. Such a record is not sent, and its partition is *held*: copying stops
//! before that record.

use common::reason::Reason;
use kafka_core::client::admin::TopicConfigs;
use kafka_core::client::record::Record;
use kafka_core::client::sink::Sink;

const TIMESTAMP_BEFORE_MAX: &str = "message.timestamp.before.max.ms";
const TIMESTAMP_AFTER_MAX: &str = "message.timestamp.after.max.ms";
const TIMESTAMP_DIFFERENCE_MAX: &str = "message.timestamp.difference.max.ms";

/// The settings of a target topic that can make a broker refuse records
/// (`org.apache.kafka.storage.internals.log.LogValidator`).
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Limits {
    /// `max.message.bytes`: the maximum size of a batch.
    pub batch_bytes_max: u64,
    /// Whether `cleanup.policy` contains `compact`. Each record then needs a key.
    pub compacted: bool,
    /// `delete.retention.ms`: how long the log cleaner keeps transaction markers.
    pub delete_retention_ms: i64,
    /// `retention.bytes`, if it applies. Transaction markers count towards it.
    pub retention_bytes: Option<u64>,
    /// Whether `compression.type` is `uncompressed`. The broker then checks the size of the uncompressed batch.
    pub stores_uncompressed: bool,
    /// `max.message.bytes` of the source topic, if it is known. A record above this size must have been in a compressed
    /// batch at the source.
    pub source_batch_bytes_max: Option<u64>,
    /// Whether the source topic is known to be compacted. It is read only for a claim that may compare both topics.
    pub source_compacted: bool,
    /// Whether one setting limits timestamps in both directions, as before Kafka 3.6 (KIP-937).
    pub uses_timestamp_difference: bool,
    /// `message.timestamp.before.max.ms`: the maximum age of a timestamp in milliseconds.
    pub timestamp_before_ms_max: i64,
    /// `message.timestamp.after.max.ms`: how far a timestamp may be in the future, in milliseconds.
    pub timestamp_after_ms_max: i64,
}

impl Limits {
    /// No limits, for clusters that do not return topic settings.
    pub const NONE: Self = Self {
        batch_bytes_max: u64::MAX,
        compacted: false,
        delete_retention_ms: i64::MAX,
        retention_bytes: None,
        stores_uncompressed: false,
        source_batch_bytes_max: None,
        source_compacted: false,
        uses_timestamp_difference: false,
        timestamp_before_ms_max: i64::MAX,
        timestamp_after_ms_max: i64::MAX,
    };

    /// Reads the limits from the topic's settings. A missing setting is no limit.
    pub fn read(configs: &TopicConfigs) -> Self {
        let number = |key| configs.value(key).and_then(|value| value.parse::<i64>().ok());
        let is_log_append_time = configs.value("message.timestamp.type") == Some("LogAppendTime");
        let difference = number(TIMESTAMP_DIFFERENCE_MAX).unwrap_or(i64::MAX);
        let window = |key| if is_log_append_time { i64::MAX } else { number(key).unwrap_or(difference) };
        Self {
            batch_bytes_max: batch_bytes_max(configs),
            compacted: configs.is_compacted(),
            retention_bytes: configs.retention_bytes(),
            source_batch_bytes_max: None,
            source_compacted: false,
            delete_retention_ms: number("delete.retention.ms").unwrap_or(i64::MAX),
            stores_uncompressed: configs.value("compression.type") == Some("uncompressed"),
            uses_timestamp_difference: number(TIMESTAMP_BEFORE_MAX).is_none()
                && number(TIMESTAMP_DIFFERENCE_MAX).is_some(),
            timestamp_before_ms_max: window(TIMESTAMP_BEFORE_MAX),
            timestamp_after_ms_max: window(TIMESTAMP_AFTER_MAX),
        }
    }

    /// Whether the settings of the target topic differ from those in `before`.
    pub fn has_changed_since(&self, before: &Self) -> bool {
        self.with_source_settings_of(before) != *before
    }

    /// These settings of the target topic, with what `other` knows about the source topic.
    pub fn with_source_settings_of(&self, other: &Self) -> Self {
        Self { source_batch_bytes_max: other.source_batch_bytes_max, source_compacted: other.source_compacted, ..*self }
    }

    /// Why the topic will refuse the record; `None` if it will accept it. `now_ms` is the wall clock.
    pub fn refusal(&self, record: &RecordShape, now_ms: i64) -> Option<Reason> {
        let offset = record.offset;
        if record.batch_bytes > self.batch_bytes_max {
            return Some(Reason::RecordTooLarge { offset, size: record.batch_bytes, limit: self.batch_bytes_max });
        }
        if self.compacted && !record.has_key {
            return Some(Reason::KeyMissing { offset });
        }
        let timestamp_ms = record.timestamp_ms?;
        let refused = |key: &str, max| {
            let setting =
                format!("{}={max}", if self.uses_timestamp_difference { TIMESTAMP_DIFFERENCE_MAX } else { key });
            Some(Reason::TimestampRefused { offset, timestamp_ms, setting })
        };
        if now_ms.saturating_sub(timestamp_ms) > self.timestamp_before_ms_max {
            return refused(TIMESTAMP_BEFORE_MAX, self.timestamp_before_ms_max);
        }
        if timestamp_ms.saturating_sub(now_ms) > self.timestamp_after_ms_max {
            return refused(TIMESTAMP_AFTER_MAX, self.timestamp_after_ms_max);
        }
        None
    }
}

/// The maximum batch size of a topic with these settings, in bytes.
pub fn batch_bytes_max(configs: &TopicConfigs) -> u64 {
    configs.value("max.message.bytes").and_then(|max| max.parse().ok()).unwrap_or(u64::MAX)
}

/// The properties of a record that the limits depend on. Small, because a held partition stores them.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct RecordShape {
    pub offset: i64,
    /// The size of an uncompressed batch with only this record.
    pub batch_bytes: u64,
    pub timestamp_ms: Option<i64>,
    /// Whether its key is not null.
    pub has_key: bool,
}

impl RecordShape {
    pub fn of(record: &Record<'_>) -> Self {
        let Record { offset, timestamp_ms, key, .. } = *record;
        Self { offset, batch_bytes: record.batch_bytes(), timestamp_ms, has_key: key.is_some() }
    }
}

/// Whether a record can be copied although its uncompressed batch is too large for the target.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum OversizePolicy {
    /// It cannot be copied.
    Reject,
    /// It can be copied by a sink (a producer) that compresses.
    Compress,
    /// It can be copied if the source stored it compressed, which is unknown.
    Unknown,
}

impl Limits {
    /// How to copy a record whose uncompressed batch is too large. It is compressed if it then fits, and if the sink
    /// compresses anyway or the source also stored it compressed.
    #[cold]
    pub fn oversize_policy(&self, record: &Record<'_>, sink: &impl Sink) -> OversizePolicy {
        let fits = !self.stores_uncompressed
            && sink.compressed_bytes(record).is_some_and(|bytes| bytes <= self.batch_bytes_max);
        match self.source_batch_bytes_max {
            _ if !fits => OversizePolicy::Reject,
            _ if sink.compresses() => OversizePolicy::Compress,
            None => OversizePolicy::Unknown,
            Some(max) if record.batch_bytes() > max => OversizePolicy::Compress,
            Some(_) => OversizePolicy::Reject,
        }
    }
}

#[cfg(test)]
mod tests {
    use common::ids::TopicPartition;
    use kafka_core::client::admin::TopicConfig;
    use kafka_core::client::record::PartitionIndex;
    use kafka_core::client::sink::Delivery;
    use kafka_core::error::Error;

    use super::*;

    fn configs<'a>(pairs: impl IntoIterator<Item = (&'a str, &'a str)>) -> TopicConfigs {
        let config = |value: &str| TopicConfig { value: Some(value.to_owned()), is_override: true };
        TopicConfigs(pairs.into_iter().map(|(key, value)| (key.to_owned(), config(value))).collect())
    }

    const PLAIN: RecordShape = RecordShape { offset: 7, batch_bytes: 100, timestamp_ms: Some(10_000), has_key: true };

    #[test]
    fn a_batch_at_the_limit_passes_and_one_byte_more_does_not() {
        let limits = Limits::read(&configs([("max.message.bytes", "100")]));
        assert_eq!(limits.refusal(&PLAIN, 10_000), None);
        let refusal = limits.refusal(&RecordShape { batch_bytes: 101, ..PLAIN }, 10_000);
        assert_eq!(refusal, Some(Reason::RecordTooLarge { offset: 7, size: 101, limit: 100 }));
    }

    #[test]
    fn a_compacted_topic_refuses_a_null_key() {
        let limits = Limits::read(&configs([("cleanup.policy", "compact,delete")]));
        assert_eq!(limits.refusal(&PLAIN, 10_000), None);
        let refusal = limits.refusal(&RecordShape { has_key: false, ..PLAIN }, 10_000);
        assert_eq!(refusal, Some(Reason::KeyMissing { offset: 7 }));
    }

    #[test]
    fn only_timestamps_outside_the_window_are_refused() {
        let window = [("message.timestamp.before.max.ms", "1000"), ("message.timestamp.after.max.ms", "500")];
        let limits = Limits::read(&configs(window));
        for (now, refused) in [(10_000, false), (11_000, false), (11_001, true), (9_500, false), (9_499, true)] {
            assert_eq!(limits.refusal(&PLAIN, now).is_some(), refused, "at {now}");
        }
        assert_eq!(limits.refusal(&RecordShape { timestamp_ms: None, ..PLAIN }, 99_999), None);
        let stamped = Limits::read(&configs(window.into_iter().chain([("message.timestamp.type", "LogAppendTime")])));
        assert_eq!(stamped.refusal(&PLAIN, 99_999), None);
    }

    #[test]
    fn a_refused_timestamp_names_the_setting_that_the_topic_has() {
        for (set, after) in
            [(TIMESTAMP_AFTER_MAX, TIMESTAMP_AFTER_MAX), (TIMESTAMP_DIFFERENCE_MAX, TIMESTAMP_DIFFERENCE_MAX)]
        {
            let refusal = Limits::read(&configs([(set, "500")])).refusal(&PLAIN, 0);
            let expected =
                Reason::TimestampRefused { offset: 7, timestamp_ms: 10_000, setting: format!("{after}=500") };
            assert_eq!(refusal, Some(expected));
        }
    }

    #[test]
    fn unknown_settings_refuse_nothing() {
        assert_eq!(Limits::read(&TopicConfigs::default()), Limits::NONE);
    }

    /// A sink whose compressed batches have 50 bytes.
    struct TestSink {
        compresses: bool,
    }

    impl Sink for TestSink {
        fn open(&mut self, _: PartitionIndex, _: &TopicPartition) -> Result<(), Error> {
            Ok(())
        }
        fn close(&mut self, _: PartitionIndex) {}
        fn produce(&mut self, _: PartitionIndex, _: &Record<'_>) -> Result<(), Error> {
            Ok(())
        }
        fn serve(&mut self, _: &mut Vec<Delivery>) {}
        fn outstanding(&self) -> usize {
            0
        }
        fn compresses(&self) -> bool {
            self.compresses
        }
        fn compressed_bytes(&self, _: &Record<'_>) -> Option<u64> {
            Some(50)
        }
        fn purge(&mut self) {}
    }

    #[test]
    fn a_large_record_is_compressed_if_the_source_stored_it_compressed() {
        let value = Some(&[0; 1_000][..]);
        let record = Record { offset: 7, leader_epoch: None, timestamp_ms: None, key: None, value, headers: &[] };
        let oversize_policy = |batch_bytes_max, source_batch_bytes_max, compresses| {
            let limits = Limits { batch_bytes_max, source_batch_bytes_max, ..Limits::NONE };
            limits.oversize_policy(&record, &TestSink { compresses })
        };
        assert_eq!(oversize_policy(100, None, false), OversizePolicy::Unknown);
        assert_eq!(oversize_policy(100, Some(999), false), OversizePolicy::Compress);
        assert_eq!(
            oversize_policy(100, Some(2_000), false),
            OversizePolicy::Reject,
            "the source stored it uncompressed"
        );
        assert_eq!(oversize_policy(100, None, true), OversizePolicy::Compress);
        assert_eq!(oversize_policy(49, Some(999), true), OversizePolicy::Reject, "too large even if it is compressed");
    }
}
