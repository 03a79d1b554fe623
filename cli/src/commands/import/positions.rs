//! Stores the positions of MirrorMaker 2 as offsets of a consumer group.
//!
//! Kafka Connect keeps them in a compacted topic of the target cluster. A record's key is
//! `["MirrorSourceConnector",{"cluster":"west","partition":0,"topic":"orders"}]`, its value `{"offset":41}`: the offset of the
//! last copied record (`MirrorUtils.wrapPartition`, `wrapOffset`).

use std::collections::{BTreeMap, BTreeSet};

use common::config::ClusterConfig;
use common::ids::{Partition, TopicName, TopicPartition};
use common::offsets::NextOffset;
use common::reason::Side;
use kafka::client::Clients;
use kafka::client::admin::{ClusterAdmin, OffsetQuery};
use kafka::clients::KafkaClients;
use kafka::error::{Error, ErrorKind};
use serde::Deserialize;
use serde_json::Value;

use crate::commands::batch_reader::{Span, Throttled};
use crate::input::other_tools::PositionStore;
use crate::output::failure::Failure;

/// The connector that copies records.
const CONNECTOR: &str = "MirrorSourceConnector";
/// How many other aliases a note names.
const ALIASES_MAX: usize = 3;

/// The positions of one flow.
#[derive(Default)]
pub struct Positions {
    /// The next offset of each source partition.
    pub next: BTreeMap<TopicPartition, NextOffset>,
    /// Partitions with a position that the source does not list.
    pub not_at_source: Vec<TopicPartition>,
    /// The topics of the source that have no position.
    pub topics_without: BTreeSet<TopicName>,
    /// Some other sources that have positions in the same topics.
    pub other_aliases: BTreeSet<String>,
}

/// Reads the positions, and stores them for the group.
pub fn take(
    source: &ClusterConfig,
    target: &ClusterConfig,
    store: &PositionStore,
    group: &str,
) -> Result<Positions, Failure> {
    let failed = |error: Error| match error.kind {
        ErrorKind::Config => Failure::usage(error),
        _ => Failure::failed(format!("{error}; to write only the file, add --no-offsets")),
    };
    let at_target = KafkaClients.admin(target).map_err(failed)?;
    if !at_target.group_members(&store.workers).map_err(failed)?.is_empty() {
        return Err(Failure::conflict(
            "MirrorMaker 2 still runs: stop it first, so that it stores its last positions, or add --no-offsets to write only \
             the file",
        ));
    }
    let mut positions = Positions::default();
    for topic in &store.topics {
        let topic = TopicName::new(topic).map_err(|error| Failure::usage(format!("offset.storage.topic: {error}")))?;
        let mut note = |key: &[u8], value: &[u8]| positions.note(key, value, &store.policy.source_alias);
        read(source, target, &*at_target, &topic, &mut note).map_err(failed)?;
    }
    let at_source = KafkaClients.admin(source).map_err(failed)?;
    let topics = at_source.topics().map_err(failed)?;
    let is_missing = |place: &TopicPartition| topics.get(&place.topic).is_none_or(|count| place.partition.0 >= *count);
    positions.not_at_source =
        positions.next.extract_if(.., |place, _| is_missing(place)).map(|(place, _)| place).collect();
    positions.topics_without = topics.into_keys().collect();
    for place in positions.next.keys() {
        positions.topics_without.remove(&place.topic);
    }
    if !positions.next.is_empty() {
        at_source.set_group_offsets(group, &Vec::from_iter(positions.next.clone())).map_err(failed)?;
    }
    Ok(positions)
}

/// Reads the keys and values of a topic with positions. There are none if it does not exist. It is an error if it is denied.
fn read(
    source: &ClusterConfig,
    target: &ClusterConfig,
    admin: &dyn ClusterAdmin,
    topic: &TopicName,
    note: &mut impl FnMut(&[u8], &[u8]) -> Result<(), String>,
) -> Result<(), Error> {
    let partitions = match admin.describe_topics(std::slice::from_ref(topic))?.remove(0) {
        Err(error) if error.kind == ErrorKind::UnknownTopic => return Ok(()),
        described => described?.partitions,
    };
    let mut throttled = Throttled::new(source, target, None)?;
    for partition in (0..partitions).map(Partition) {
        let place = TopicPartition { topic: topic.clone(), partition };
        let offset = |query| Ok::<_, Error>(admin.offsets(&[(place.clone(), query)])?.remove(0)?.0);
        let range = (offset(OffsetQuery::Earliest)?, offset(OffsetQuery::LastStable)?);
        let mut span = Span::new(Side::Target, place, range);
        while let Some(batch) = span.next(&mut throttled)? {
            let damaged = |error| Error::new(ErrorKind::Corrupt, error);
            for record in batch.records().map_err(damaged)?.iter() {
                let noted = record
                    .map_err(damaged)?
                    .read(|record| note(record.key.unwrap_or_default(), record.value.unwrap_or_default()));
                let noted = noted.unwrap_or_else(|| Err("a record is damaged".to_owned()));
                noted.map_err(|why| Error::new(ErrorKind::Corrupt, format!("topic {topic}: {why}")))?;
            }
        }
    }
    Ok(())
}

impl Positions {
    /// Notes a position, if the record has one of the source with this alias. A record without a value removes it.
    ///
    /// # Errors
    /// If the record may have such a position in an unknown format.
    pub fn note(&mut self, key: &[u8], value: &[u8], alias: &str) -> Result<(), String> {
        if !String::from_utf8_lossy(key).contains(CONNECTOR) {
            return Ok(());
        }
        let unknown = || format!("a record of {CONNECTOR} has an unknown format");
        let (_, place): (String, SourcePartition) = serde_json::from_slice(key).map_err(|_| unknown())?;
        if place.cluster != alias {
            if self.other_aliases.len() < ALIASES_MAX {
                self.other_aliases.insert(place.cluster);
            }
            return Ok(());
        }
        let place = TopicPartition { topic: place.topic, partition: Partition(place.partition) };
        if value.is_empty() {
            self.next.remove(&place);
            return Ok(());
        }
        let value: Value = serde_json::from_slice(value).map_err(|_| unknown())?;
        match value["offset"].as_i64().and_then(|last| last.checked_add(1)).ok_or_else(unknown)? {
            // MirrorMaker takes a negative offset for none.
            ..=0 => self.next.remove(&place),
            next => self.next.insert(place, NextOffset(next)),
        };
        Ok(())
    }
}

/// The second part of a record's key.
#[derive(Deserialize)]
struct SourcePartition {
    cluster: String,
    topic: TopicName,
    partition: u32,
}

#[cfg(test)]
mod tests {
    use super::*;

    fn key(connector: &str, cluster: &str, partition: u32) -> String {
        format!(r#"["{connector}",{{"cluster":"{cluster}","partition":{partition},"topic":"orders"}}]"#)
    }

    #[test]
    fn the_last_position_of_each_partition_counts() {
        let mut positions = Positions::default();
        let ours = |partition| key("MirrorSourceConnector", "", partition);
        for (key, value) in [
            (ours(0), r#"{"offset":7}"#),
            (ours(0), r#"{"offset":41}"#),
            (ours(1), r#"{"offset":5}"#),
            (ours(1), ""),
            (ours(4), r#"{"offset":-1}"#),
            (key("MirrorSourceConnector", "north", 2), r#"{"offset":5}"#),
            (key("MirrorCheckpointConnector", "", 3), r#"{"offset":5}"#),
            ("no JSON".to_owned(), r#"{"offset":5}"#),
        ] {
            positions.note(key.as_bytes(), value.as_bytes(), "").unwrap();
        }
        let place = TopicPartition { topic: TopicName::new("orders").unwrap(), partition: Partition(0) };
        assert_eq!(positions.next, BTreeMap::from([(place, NextOffset(42))]));
        assert_eq!(Vec::from_iter(positions.other_aliases), ["north"]);
    }

    #[test]
    fn a_position_that_cannot_be_read_is_not_taken_for_none() {
        let ours = key("MirrorSourceConnector", "west", 0);
        let wrapped = format!(r#"{{"schema":null,"payload":{ours}}}"#);
        for (key, value) in [(&wrapped, r#"{"offset":7}"#), (&ours, "7"), (&ours, r#"{"offset":9223372036854775807}"#)]
        {
            assert!(Positions::default().note(key.as_bytes(), value.as_bytes(), "west").is_err(), "{key} {value}");
        }
    }
}
