//! Finds the topics whose keys name their schemas by GUIDs in headers. Other ids at the target do not affect such keys.
//! Only records show that. Blocks.

use std::collections::BTreeMap;
use std::ops::{ControlFlow, Range};
use std::time::Duration;

use common::config::ClusterConfig;
use common::ids::{Partition, TopicName, TopicPartition};
use common::reason::Side;
use kafka_core::batch::Damaged;
use kafka_core::client::admin::ClusterAdmin;
use kafka_core::client::reader::{Budget, ReadClusters};
use kafka_core::error::Error;
use kafka_core::transform::{RecordIds, SchemaId};
use kafka_registry::KeyedTopic;
use logs::compare::{Log, readable_offsets};

use crate::clusters::ClusterAccess;

/// Leaves time to return a partial result within the timeout of a probe.
const RUN_TIMEOUT: Duration = Duration::from_secs(2);
/// The last offsets of a partition can be transaction markers.
const LAST_OFFSETS: i64 = 4;

/// Whether the oldest and the newest batch of one partition have only such keys. Leaves out the topics that are empty,
/// or that were not read in time.
pub fn read_guid_keys(
    access: &dyn ClusterAccess,
    source: &ClusterConfig,
    admin: &dyn ClusterAdmin,
    topics: &[TopicName],
) -> Result<BTreeMap<TopicName, bool>, Error> {
    let mut partitions = Vec::new();
    for (topic, found) in KeyedTopic::describe(admin, topics)? {
        partitions.extend((0..found.partitions).map(|number| TopicPartition::new(topic.clone(), Partition(number))));
    }
    let mut sampled = BTreeMap::<&TopicName, (&TopicPartition, Range<i64>)>::new();
    for (partition, offsets) in partitions.iter().zip(readable_offsets(admin, &partitions)?) {
        if let Ok(offsets) = offsets
            && !offsets.is_empty()
        {
            sampled.entry(&partition.topic).or_insert((partition, offsets));
        }
    }
    if sampled.is_empty() {
        return Ok(BTreeMap::new());
    }
    let reader = access.reader("schema-ids", ReadClusters::Source(source))?;
    let logs = sampled.values().map(|(partition, offsets)| Log::new(&reader, Side::Source, partition, offsets.clone()));
    let budget = Budget { run_timeout: Some(RUN_TIMEOUT), ..Budget::default() };
    let results = reader.run(&budget, logs.map(detect_guid_keys));
    Ok(sampled.into_keys().zip(results).filter_map(|(topic, result)| Some((topic.clone(), result.ok()?))).collect())
}

async fn detect_guid_keys(log: Log<'_>) -> Result<bool, Error> {
    let mut has_guids = false;
    let mut has_numbers = false;
    for from in [log.offsets.start, log.offsets.end - LAST_OFFSETS] {
        let first_batch = log.each_batch(from..log.offsets.end, |batch, is_visible| {
            if !is_visible || batch.header.records == 0 {
                return Ok(ControlFlow::Continue(()));
            }
            batch.each_record::<Damaged>(|record| {
                let [key, _] = RecordIds::of(&record)?.ids;
                match key.map(|found| found.id) {
                    Some(SchemaId::Guid(_)) => has_guids = true,
                    Some(_) => has_numbers = true,
                    None => {}
                }
                Ok(())
            })?;
            Ok(ControlFlow::Break(()))
        });
        let _ = first_batch.await?;
    }
    Ok(has_guids && !has_numbers)
}
