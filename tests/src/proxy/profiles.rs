//! The limits of other implementations and hosted services, from their manuals and their users' reports. None was
//! measured on the service itself.
//!
//! A profile only hides and refuses. The defaults of topics stay those of the broker behind the proxy.

use kafka_protocol::ResponseError::{self, InvalidConfig, InvalidRequest, PolicyViolation};
use kafka_protocol::messages::ApiKey;

const MIB: i64 = 1 << 20;
const DAY_MS: i64 = 86_400_000;

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Profile {
    /// Can be part of a topic's name.
    pub name: &'static str,
    /// The highest versions of requests. -1 removes a request.
    pub versions: &'static [(ApiKey, i16)],
    pub broker_configs: BrokerConfigs,
    pub topic_configs: &'static [(&'static str, Allowed)],
    /// The rule for the settings that `topic_configs` does not list.
    pub other_topic_configs: Allowed,
    /// The error for a topic with a refused setting. None of its other settings is applied.
    pub config_error: ResponseError,
    /// The only replication factor that CreateTopics may name, apart from -1 for the default.
    pub replication_factor: Option<i16>,
    pub refused_codecs: &'static [&'static str],
    pub offset_metadata_bytes_max: usize,
}

/// The response to DescribeConfigs for a broker.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum BrokerConfigs {
    All,
    Only(&'static [&'static str]),
    Refused(ResponseError),
}

/// When a client may set a topic setting.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Allowed {
    Always,
    Never,
    AtCreation,
    /// Both ends are included, so -1 for "no limit" is refused.
    Between(i64, i64),
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Operation {
    Create,
    Alter,
}

impl Profile {
    pub const ALL: [Self; 5] =
        [Self::REDPANDA, Self::MSK_SERVERLESS, Self::MSK_EXPRESS, Self::CONFLUENT_CLOUD, Self::EVENT_HUBS];

    /// No limits but the broker's own.
    pub const KAFKA: Self = Self {
        name: "kafka",
        versions: &[],
        broker_configs: BrokerConfigs::All,
        topic_configs: &[],
        other_topic_configs: Allowed::Always,
        config_error: InvalidConfig,
        replication_factor: None,
        refused_codecs: &[],
        offset_metadata_bytes_max: 4_096,
    };

    /// The broker settings are those of `make_broker_configs` in its source of December 2024.
    pub const REDPANDA: Self = Self {
        name: "redpanda",
        versions: &[
            (ApiKey::Produce, 7),
            (ApiKey::Fetch, 11),
            (ApiKey::ListOffsets, 4),
            (ApiKey::Metadata, 7),
            (ApiKey::WriteTxnMarkers, -1),
        ],
        broker_configs: BrokerConfigs::Only(&[
            "advertised.listeners",
            "auto.create.topics.enable",
            "default.replication.factor",
            "listeners",
            "log.dirs",
            "log.retention.bytes",
            "log.retention.ms",
            "log.segment.bytes",
            "num.partitions",
        ]),
        ..Self::KAFKA
    };

    /// The settings are from `serverless-config.md` in Amazon's guide of 2022, with Kafka 4's names for the timestamp
    /// limits. The versions are from tchiotludo/akhq#1113. Its limit on retention is left to `EVENT_HUBS`, because it is
    /// below the default of the broker.
    pub const MSK_SERVERLESS: Self = Self {
        name: "msk-serverless",
        versions: &[
            (ApiKey::Produce, 9),
            (ApiKey::Fetch, 12),
            (ApiKey::ListOffsets, 6),
            (ApiKey::Metadata, 11),
            (ApiKey::OffsetCommit, 8),
            (ApiKey::OffsetFetch, 7),
            (ApiKey::FindCoordinator, 3),
            (ApiKey::DescribeGroups, 5),
            (ApiKey::ListGroups, 4),
            (ApiKey::DeleteRecords, -1),
        ],
        broker_configs: BrokerConfigs::Refused(InvalidRequest),
        topic_configs: &[
            ("cleanup.policy", Allowed::AtCreation),
            ("compression.type", Allowed::Always),
            ("max.message.bytes", Allowed::Between(0, 8 * MIB)),
            ("message.timestamp.after.max.ms", Allowed::Always),
            ("message.timestamp.before.max.ms", Allowed::Always),
            ("message.timestamp.type", Allowed::Always),
            ("retention.bytes", Allowed::Always),
            ("retention.ms", Allowed::Always),
        ],
        other_topic_configs: Allowed::Never,
        ..Self::KAFKA
    };

    /// The error code is from crossplane-contrib/provider-kafka#192. The refused settings are an assumption.
    pub const MSK_EXPRESS: Self = Self {
        name: "msk-express",
        topic_configs: &[
            ("min.insync.replicas", Allowed::Never),
            ("segment.bytes", Allowed::Never),
            ("segment.ms", Allowed::Never),
        ],
        config_error: InvalidRequest,
        ..Self::KAFKA
    };

    /// From confluentinc/ccloud-tools#5, thingsboard/thingsboard#8861, michelin/ns4kafka#377 and
    /// HermesGermany/galapagos#289. It is not known which broker settings it shows, so this shows none.
    pub const CONFLUENT_CLOUD: Self = Self {
        name: "confluent-cloud",
        broker_configs: BrokerConfigs::Only(&[]),
        topic_configs: &[
            ("max.message.bytes", Allowed::Between(0, 8 * MIB)),
            ("min.cleanable.dirty.ratio", Allowed::Never),
            ("segment.bytes", Allowed::Between(50 * MIB, i64::MAX)),
        ],
        config_error: PolicyViolation,
        replication_factor: Some(3),
        ..Self::KAFKA
    };

    /// The codecs and the offset metadata are from its troubleshooting guide of March 2025. The size and the retention
    /// are those of the Standard tier. The error codes for settings are an assumption.
    pub const EVENT_HUBS: Self = Self {
        name: "event-hubs",
        versions: &[
            (ApiKey::Produce, 7),
            (ApiKey::Fetch, 6),
            (ApiKey::ListOffsets, 2),
            (ApiKey::Metadata, 5),
            (ApiKey::OffsetForLeaderEpoch, -1),
            (ApiKey::WriteTxnMarkers, -1),
        ],
        broker_configs: BrokerConfigs::Refused(InvalidRequest),
        // Kafka's default size is 1 MiB and the 12 bytes in front of a batch.
        topic_configs: &[
            ("max.message.bytes", Allowed::Between(0, MIB + 12)),
            ("retention.ms", Allowed::Between(0, 7 * DAY_MS)),
        ],
        config_error: PolicyViolation,
        refused_codecs: &["snappy", "lz4", "zstd"],
        offset_metadata_bytes_max: 1_024,
        ..Self::KAFKA
    };

    /// Whether a topic can get this setting.
    pub fn allows(&self, operation: Operation, key: &str, value: &str) -> bool {
        let listed = self.topic_configs.iter().find(|(listed, _)| *listed == key);
        match listed.map_or(self.other_topic_configs, |(_, allowed)| *allowed) {
            Allowed::Always => true,
            Allowed::Never => false,
            Allowed::AtCreation => operation == Operation::Create,
            Allowed::Between(min, max) => value.parse().is_ok_and(|number: i64| (min..=max).contains(&number)),
        }
    }
}
