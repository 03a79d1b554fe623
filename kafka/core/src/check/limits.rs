//! The probes for what hosted services limit or hide.

use common::ids::TopicPartition;
use common::offsets::NextOffset;

use super::findings::Finding;
use super::scratch::Scratch;
use crate::batch::Batch;
use crate::client::admin::{ClusterAdmin, NewTopic, TopicConfigs};
use crate::client::offsets::GroupOffset;
use crate::error::{Error, ErrorKind};

/// Kafka's default of `offset.metadata.max.bytes`. The commits of each route fit into it.
const METADATA_BYTES_DEFAULT: usize = 4_096;
/// The limit of Azure Event Hubs. The commits of a route without record rules fit into it.
const METADATA_BYTES_SMALL: usize = 1_024;
/// The settings that decide which records a topic accepts and keeps.
const RETENTION_CONFIGS: [&str; 4] = ["cleanup.policy", "max.message.bytes", "retention.bytes", "retention.ms"];

/// Whether the cluster would create a topic with these settings.
pub(super) fn accepts_configs(admin: &dyn ClusterAdmin, topic: &NewTopic) -> Result<Finding, Error> {
    match admin.check_new_topic(topic) {
        Ok(()) => Ok(Finding::yes()),
        Err(error) if error.kind == ErrorKind::InvalidConfig => Ok(Finding::no(error)),
        Err(error) => Err(error),
    }
}

/// Whether the brokers show their defaults for topics. If not, names the values that the scratch topic inherits.
pub(super) fn shows_defaults(admin: &dyn ClusterAdmin, topic: &TopicConfigs) -> Result<Finding, Error> {
    let shown = match admin.topic_defaults() {
        Err(error) if error.kind == ErrorKind::Unreachable => return Err(error),
        shown => shown,
    };
    let is_shown = |key: &str| shown.as_ref().is_ok_and(|shown| shown.contains_key(key));
    let hidden = Vec::from_iter(RETENTION_CONFIGS.into_iter().filter(|key| !is_shown(key)));
    let with_value = |key: &&str| {
        let config = topic.0.get(*key).filter(|config| !config.is_override)?;
        Some(format!("{key}={}", config.value.as_ref()?))
    };
    let inherited = Vec::from_iter(hidden.iter().filter_map(with_value));
    let mut detail = "routes see some defaults only after they have created a topic".to_owned();
    if shown.is_err_and(|error| error.kind == ErrorKind::ClusterDenied) {
        detail += ", because the user lacks the optional DescribeConfigs on the cluster";
    }
    if !inherited.is_empty() {
        detail += &format!("; the scratch topic has inherited {}", inherited.join(", "));
    }
    Ok(Finding::yes_if(hidden.is_empty(), &detail))
}

/// Whether a record with an old timestamp is accepted, and keeps it.
pub(super) fn keeps_timestamp(scratch: &mut Scratch<'_>, old: &Batch) -> Result<Finding, Error> {
    let written = match scratch.write(old.without_sequence()) {
        Ok(written) => written,
        Err(error) => return Ok(Finding::of_error(&error)),
    };
    let copy = scratch.read(written.offset)?;
    Ok(Finding::yes_if(copy.header.max_timestamp == old.header.max_timestamp, "the cluster replaces the timestamp"))
}

/// Whether commits keep as much metadata as with Apache Kafka.
pub(super) fn keeps_metadata(
    admin: &dyn ClusterAdmin,
    group: &str,
    partition: &TopicPartition,
) -> Result<Finding, Error> {
    let keeps = |bytes: usize| -> Result<bool, Error> {
        let offset = GroupOffset { next_offset: NextOffset::ZERO, leader_epoch: None, metadata: "m".repeat(bytes) };
        match admin.set_offsets_of_groups(&[(group.to_owned(), vec![(partition.clone(), offset.clone())])])?.remove(0) {
            Ok(()) => Ok(admin.group_offsets(group)?.iter().any(|(_, found)| found.metadata == offset.metadata)),
            Err(error) if error.kind == ErrorKind::MetadataTooLarge => Ok(false),
            Err(error) => Err(error),
        }
    };
    Ok(if keeps(METADATA_BYTES_DEFAULT)? {
        Finding::yes()
    } else if keeps(METADATA_BYTES_SMALL)? {
        Finding::no(format_args!(
            "a commit keeps {METADATA_BYTES_SMALL} bytes of metadata, but not {METADATA_BYTES_DEFAULT}; routes from this \
             cluster can have only short record filters"
        ))
    } else {
        Finding::no(format_args!(
            "a commit does not keep {METADATA_BYTES_SMALL} bytes of metadata, so routes from this cluster may be unable \
             to store their progress; raise offset.metadata.max.bytes"
        ))
    })
}
