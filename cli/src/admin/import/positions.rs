//! Stores the positions of MirrorMaker 2 as offsets of a consumer group.
//!
//! Kafka Connect keeps them in a compacted topic of the target cluster. A record's key is
//! `["MirrorSourceConnector",{"cluster":"west","partition":0,"topic":"orders"}]`, its value `{"offset":41}`: the offset of the
//! last copied record (`MirrorUtils.wrapPartition`, `wrapOffset`).

use std::collections::BTreeMap;

use common::config::ClusterConfig;
use common::ids::{Partition, TopicName, TopicPartition};
use common::offsets::NextOffset;
use common::reason::Side;
use kafka::admin::{ClusterAdmin, OffsetQuery};
use kafka::clients::Clients;
use kafka::error::{Error, ErrorKind};
use kafka::librdkafka::LibrdkafkaClients;
use serde_json::Value;

use super::super::read::{Span, Throttled};
use crate::failure::Failure;
use crate::other_tools::Properties;

/// The next offset of each source partition.
type Positions = BTreeMap<TopicPartition, NextOffset>;

/// Stores the positions for the group, and returns how many there are.
pub fn take(
    source: &ClusterConfig,
    target: &ClusterConfig,
    properties: &Properties,
    group: &str,
) -> Result<usize, Failure> {
    let (from, to) = (source.name.as_str(), target.name.as_str());
    let setting = |key: &str, default: String| {
        let names = [format!("{from}->{to}.{key}"), format!("{to}.{key}"), key.to_owned()];
        names.iter().find_map(|name| properties.get(name)).cloned().unwrap_or(default)
    };
    let topic = setting("offset.storage.topic", format!("mm2-offsets.{from}.internal"));
    let workers = setting("group.id", format!("{from}-mm2"));
    let failed = |error: Error| Failure::failed(error.to_string());
    let topic = TopicName::new(topic).map_err(|error| Failure::usage(format!("offset.storage.topic: {error}")))?;
    let at_target = LibrdkafkaClients.admin(target).map_err(failed)?;
    if !at_target.group_members(&workers).map_err(failed)?.is_empty() {
        return Err(Failure::conflict(
            "MirrorMaker 2 still runs: stop it first, so that it stores its last positions, or add --no-offsets to write only \
             the file",
        ));
    }
    let mut positions = read(source, target, &*at_target, &topic).map_err(failed)?;
    let at_source = LibrdkafkaClients.admin(source).map_err(failed)?;
    let topics = at_source.topics().map_err(failed)?;
    positions.retain(|place, _| topics.get(&place.topic).is_some_and(|count| place.partition.0 < *count));
    let offsets: Vec<(TopicPartition, NextOffset)> = positions.into_iter().collect();
    if !offsets.is_empty() {
        at_source.set_group_offsets(group, &offsets).map_err(failed)?;
    }
    Ok(offsets.len())
}

/// Reads the topic with the positions. There are none if it does not exist.
fn read(
    source: &ClusterConfig,
    target: &ClusterConfig,
    admin: &dyn ClusterAdmin,
    topic: &TopicName,
) -> Result<Positions, Error> {
    let mut positions = Positions::new();
    let partitions = admin.topics()?.get(topic).copied().unwrap_or_default();
    let mut throttled = Throttled::new(source, target, None)?;
    for partition in (0..partitions).map(Partition) {
        let place = TopicPartition { topic: topic.clone(), partition };
        let offset = |query| Ok::<_, Error>(admin.offsets(&[(place.clone(), query)])?.remove(0)?.0);
        let range = (offset(OffsetQuery::Earliest)?, offset(OffsetQuery::LastStable)?);
        let mut span = Span::new(Side::Target, place, range);
        while let Some(batch) = span.next(&mut throttled)? {
            let damaged = |error| Error::new(ErrorKind::Corrupt, error);
            for record in batch.records().map_err(damaged)?.iter() {
                record.map_err(damaged)?.read(|record| {
                    let (key, value) = (record.key.unwrap_or_default(), record.value.unwrap_or_default());
                    note(key, value, source.name.as_str(), &mut positions);
                });
            }
        }
    }
    Ok(positions)
}

/// Notes a position, if the record has one of this source. A record without a value removes it.
pub fn note(key: &[u8], value: &[u8], source: &str, positions: &mut Positions) {
    let Ok(Value::Array(key)) = serde_json::from_slice(key) else { return };
    let [Value::String(connector), place] = &key[..] else { return };
    if !connector.contains("MirrorSource") || place["cluster"] != source {
        return;
    }
    let partition = place["partition"].as_u64().and_then(|number| u32::try_from(number).ok());
    let topic = place["topic"].as_str().and_then(|name| TopicName::new(name).ok());
    let (Some(partition), Some(topic)) = (partition, topic) else { return };
    let place = TopicPartition { topic, partition: Partition(partition) };
    let value: Value = serde_json::from_slice(value).unwrap_or_default();
    match value["offset"].as_i64().and_then(|last| last.checked_add(1)) {
        Some(next) => positions.insert(place, NextOffset(next)),
        None => positions.remove(&place),
    };
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_last_position_of_each_partition_counts() {
        let mut positions = Positions::new();
        let key = |connector: &str, cluster: &str, partition: u32| {
            format!(r#"["{connector}",{{"cluster":"{cluster}","partition":{partition},"topic":"orders"}}]"#)
        };
        let ours = |partition| key("MirrorSourceConnector", "west", partition);
        for (key, value) in [
            (ours(0), r#"{"offset":7}"#),
            (ours(0), r#"{"offset":41}"#),
            (ours(1), r#"{"offset":5}"#),
            (ours(1), ""),
            (ours(4), r#"{"offset":9223372036854775807}"#),
            (key("MirrorSourceConnector", "north", 2), r#"{"offset":5}"#),
            (key("MirrorCheckpointConnector", "west", 3), r#"{"offset":5}"#),
            ("no JSON".to_owned(), r#"{"offset":5}"#),
        ] {
            note(key.as_bytes(), value.as_bytes(), "west", &mut positions);
        }
        let place = TopicPartition { topic: TopicName::new("orders").unwrap(), partition: Partition(0) };
        assert_eq!(positions, Positions::from([(place, NextOffset(42))]));
    }
}
