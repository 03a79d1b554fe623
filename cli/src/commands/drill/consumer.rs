//! The application that reads the records of a drill, first at one cluster and then at the other.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::sync::Arc;
use std::thread;
use std::time::{Duration, Instant};

use common::ids::TopicPartition;
use common::offsets::NextOffset;
use kafka_core::client::admin::OffsetQuery;
use kafka_core::error::Error;
use parking_lot::Mutex;

use super::plan::Site;
use crate::trial::audit::RecordId;
use crate::trial::background::Background;
use crate::trial::producer;
use crate::trial::reader::Reader;

const COMMIT_INTERVAL: Duration = Duration::from_millis(500);
/// How long its last commit is retried.
const COMMIT_TIMEOUT: Duration = Duration::from_secs(30);

/// What the group has done at both clusters.
#[derive(Default)]
pub struct Progress {
    /// How often it has processed each record.
    pub processed: HashMap<RecordId, u32>,
    /// The number after the greatest one that it has processed.
    pub next_numbers: BTreeMap<TopicPartition, u64>,
    /// Its offsets at the current cluster.
    pub positions: BTreeMap<TopicPartition, NextOffset>,
    /// It leaves these partitions unread until its next start.
    pub stalled: BTreeSet<TopicPartition>,
}

/// Continues at the offsets that this cluster has for the group.
pub fn start(
    site: &Site,
    group: &str,
    partitions: &[TopicPartition],
    progress: &Arc<Mutex<Progress>>,
) -> Result<Background, Error> {
    let is_new = progress.lock().positions.is_empty();
    let positions = match is_new {
        true => partitions.iter().map(|partition| (partition.clone(), NextOffset::ZERO)).collect(),
        false => committed_positions(site, group, partitions)?,
    };
    let mut reader = Reader::at(&site.config, positions.clone())?;
    let progress = Arc::clone(progress);
    progress.lock().positions = positions;
    progress.lock().stalled.clear();
    let admin = site.admin.clone();
    let group = group.to_owned();
    Ok(Background::start(move |may_go_on| {
        let commit = || {
            let offsets = Vec::from_iter(progress.lock().positions.clone());
            admin.set_group_offsets(&group, &offsets)
        };
        let mut committed_at = Instant::now();
        while may_go_on() {
            reader.next(|partition, record| {
                let mut progress = progress.lock();
                if !progress.stalled.contains(partition) {
                    *progress.processed.entry(RecordId::of(record)).or_default() += 1;
                    progress.positions.insert(partition.clone(), NextOffset::after(record.offset));
                    let next = progress.next_numbers.entry(partition.clone()).or_default();
                    *next = producer::number(record).map_or(0, |number| number + 1).max(*next);
                }
            })?;
            if committed_at.elapsed() >= COMMIT_INTERVAL {
                // The next commit replaces one that has failed.
                let _ = commit();
                committed_at = Instant::now();
            }
        }
        let deadline = Instant::now() + COMMIT_TIMEOUT;
        loop {
            match commit() {
                Err(error) if error.is_retryable() && Instant::now() < deadline => thread::sleep(COMMIT_INTERVAL),
                result => return result,
            }
        }
    }))
}

/// Without a valid offset, it starts at the end, as Kafka's consumers do by default.
fn committed_positions(
    site: &Site,
    group: &str,
    partitions: &[TopicPartition],
) -> Result<BTreeMap<TopicPartition, NextOffset>, Error> {
    let committed = BTreeMap::from_iter(site.admin.group_offsets(group)?);
    let ends = site.admin.partition_offsets(partitions, OffsetQuery::HighWatermark)?;
    let position = |(partition, end): (&TopicPartition, Result<NextOffset, Error>)| {
        let end = end?;
        Ok((partition.clone(), committed.get(partition).map_or(end, |offset| offset.next_offset.min(end))))
    };
    partitions.iter().zip(ends).map(position).collect()
}
