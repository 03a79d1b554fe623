//! Deletes *strays* before a topic is copied again from its start. Blocks.
//!
//! A Produce request names its topic, so a target topic that is created again can get some copies before the worker
//! sees the new id. These strays are copies of records after the committed offset.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use common::identity::CommittedOffset;
use common::ids::{TopicName, TopicPartition};
use common::plural::listed;
use common::reason::Side;
use kafka_core::batch::Batch;
use kafka_core::client::batches::BatchClient;
use kafka_core::client::reader::{Cancellation, Reader};
use kafka_core::error::{Error, ErrorKind};

use super::prefix::{self, Obstacle};

/// About 30 MB. Strays are the traffic of a few seconds at most.
const FINGERPRINTS_MAX: usize = 1_000_000;

/// A partition of a new target topic that has records.
pub struct Suspect {
    pub source: TopicPartition,
    pub committed: CommittedOffset,
    pub target_offsets: Range<i64>,
    /// Whether the source still has the committed offset. If not, strays may be all that is left of their records.
    pub has_originals: bool,
}

/// Deletes the strays at the beginning of these target partitions. Returns the target topics that still have records.
///
/// # Errors
/// If another attempt may delete more, or if a topic has only strays and keeps them.
pub fn delete(
    reader: &Reader,
    cancellation: &Cancellation,
    client: Box<dyn BatchClient>,
    suspects: &BTreeMap<TopicPartition, Suspect>,
) -> Result<BTreeSet<TopicName>, Error> {
    // The engine `records` has no known producer id, so its copies are recognised by their content.
    let compared = suspects.values().filter(|suspect| suspect.committed.offset_syncs.is_none());
    let uncommitted =
        compared.map(|suspect| (suspect.source.clone(), suspect.committed.position.next_offset.0..i64::MAX));
    let mut originals = BTreeMap::<TopicPartition, BTreeSet<u64>>::new();
    prefix::read(reader, cancellation, Side::Source, &uncommitted.collect(), |source, batch| {
        let known = originals.entry(source.clone()).or_default();
        known.extend(fingerprints(batch).unwrap_or_default());
        known.len() < FINGERPRINTS_MAX / suspects.len()
    });
    let logs = suspects.iter().map(|(target, suspect)| (target.clone(), suspect.target_offsets.clone())).collect();
    let strays = prefix::read(reader, cancellation, Side::Target, &logs, |target, batch| {
        match suspects[target].committed.offset_syncs {
            _ if !suspects[target].has_originals => false,
            Some(offset_syncs) => batch.header.producer == offset_syncs.producer,
            None => {
                let known = originals.get(&suspects[target].source);
                fingerprints(batch).zip(known).is_some_and(|(found, known)| found.is_subset(known))
            }
        }
    });
    let ends = strays.iter().map(|(target, prefix)| (target, prefix.end));
    let errors = prefix::delete(client, ends.clone().filter(|(target, end)| *end > logs[*target].start));
    let is_unfinished = strays.iter().any(|(target, prefix)| match &prefix.obstacle {
        None => prefix.end < suspects[target].target_offsets.end,
        Some(Obstacle::Failed(error)) => error.is_retryable(),
        Some(Obstacle::OtherBatch) => false,
    });
    if is_unfinished || errors.values().any(|error| error.is_retryable()) {
        let text = "the copies that the new target topics already have are not all deleted yet; repeat the command";
        return Err(Error::new(ErrorKind::Unreachable, text));
    }
    let with_others = ends.filter(|(target, end)| *end < logs[*target].end);
    let with_others = BTreeSet::from_iter(with_others.map(|(target, _)| target.topic.clone()));
    let refused = Vec::from_iter(errors.iter().filter(|(target, _)| !with_others.contains(&target.topic)));
    if let Some((_, error)) = refused.first() {
        let topics = BTreeSet::from_iter(refused.iter().map(|(target, _)| &target.topic));
        let text = format!(
            "these new target topics have copies that would arrive twice and cannot be deleted: {} ({error}); if they \
             have no other records, delete the topics once more, and repeat the command",
            listed(topics)
        );
        return Err(Error::new(ErrorKind::Config, text));
    }
    Ok(with_others)
}

/// `None` if the batch is damaged.
fn fingerprints(batch: &Batch) -> Option<BTreeSet<u64>> {
    batch.records().ok()?.iter().map(|record| Some(record.ok()?.fingerprint(false))).collect()
}
