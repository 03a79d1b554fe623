//! Finds out what open transactions keep `verify` from reading. Blocks.

use std::collections::BTreeMap;
use std::ops::Range;
use std::thread;
use std::time::{Duration, Instant};

use common::ids::{ClusterName, TopicPartition};
use controller::compare::transactions::{self, WATCH_TIME};
use controller::compare::{CopiedPartition, list_offset};
use kafka::client::admin::{ClusterAdmin, OffsetQuery};
use kafka::error::Error;

use super::report::Report;
use crate::output::failure::Failure;

const POLL_INTERVAL: Duration = Duration::from_millis(50);

/// A partition that had an open transaction when it was compared.
pub struct Blocked {
    /// How many offsets were behind it.
    pub offsets: u64,
    /// Whether the other side can have these records. Otherwise they are only not copied yet.
    pub hides_copies: bool,
}

/// The offsets that can be read, and how many follow behind an open transaction. Gives the transaction a moment to end
/// if `should_wait` holds for its offset.
pub fn stable_offsets(
    admin: &dyn ClusterAdmin,
    partition: &TopicPartition,
    should_wait: impl Fn(i64) -> bool,
) -> Result<(Range<i64>, u64), Error> {
    // Requested first, so that new records do not look like a transaction.
    let high_watermark = list_offset(admin, partition, OffsetQuery::HighWatermark)?;
    let offsets =
        admin.offsets(&[OffsetQuery::Earliest, OffsetQuery::LastStable].map(|query| (partition.clone(), query)))?;
    let start = offsets[0].clone()?.0;
    let mut last_stable = offsets[1].clone()?.0;
    let deadline = Instant::now() + WATCH_TIME;
    while last_stable < high_watermark && should_wait(last_stable) && Instant::now() < deadline {
        thread::sleep(POLL_INTERVAL);
        last_stable = list_offset(admin, partition, OffsetQuery::LastStable)?;
    }
    Ok((start..last_stable, u64::try_from(high_watermark - last_stable).unwrap_or(0)))
}

/// Whether committed copies can be at this target offset or behind it.
pub fn may_have_copies_from(partition: &CopiedPartition, target_offset: i64) -> bool {
    partition.offset_syncs.is_none_or(|syncs| syncs.newest().target > target_offset)
}

/// A source offset before which all records have their copies before this target offset.
pub fn copied_before(partition: &CopiedPartition, target_offset: i64) -> i64 {
    let syncs = partition.offset_syncs.iter().flat_map(|syncs| syncs.entries());
    let newest = syncs.filter(|sync| sync.target <= target_offset).map(|sync| sync.source).max();
    newest.unwrap_or(0).min(partition.copied_until)
}

/// Counts what could not be read on one cluster, and names the transactions that make no progress.
pub fn report_blocked(
    cluster: &ClusterName,
    admin: &dyn ClusterAdmin,
    blocked: &BTreeMap<TopicPartition, Blocked>,
    report: &mut Report,
) -> Result<(), Failure> {
    let failed = |error: Error| Failure::failed(format!("cluster {cluster}: {error}"));
    report.unreadable += blocked.values().map(|blocked| blocked.offsets).sum::<u64>();
    let open = transactions::find(admin, &Vec::from_iter(blocked.keys().cloned())).map_err(failed)?;
    if open.is_empty() {
        return Ok(());
    }
    thread::sleep(WATCH_TIME);
    for open in transactions::unchanged(admin, &open).map_err(failed)? {
        let hides_copies = blocked[&open.partition].hides_copies;
        report.add_transaction(cluster, &open, hides_copies);
    }
    Ok(())
}
