//! Reads the headers of single batches, from many partitions at once. Blocks.

use std::time::Duration;

use common::config::ClusterConfig;
use common::ids::TopicPartition;
use common::reason::Side;
use kafka_core::batch::Header;
use kafka_core::client::batch_cursor::BatchCursor;
use kafka_core::client::reader::{Budget, IsolationLevel, ReadClusters, Reader};
use kafka_core::error::Error;
use leader::clusters::ClusterAccess;

/// For all reads. A CLI waits two minutes for the response, which can have further steps.
pub const READ_TIMEOUT: Duration = Duration::from_secs(20);
/// Two batches of a megabyte from each of a thousand partitions.
const BYTES_MAX: u64 = 2 << 30;
/// Each step back is twice as long as the last, so these pass hundreds of markers.
const STEPS_MAX: u32 = 10;

/// The header of the batch at each offset, which must be below the high watermark. Includes open transactions. `None`
/// if the offset is deleted.
pub fn read(
    access: &dyn ClusterAccess,
    cluster: &ClusterConfig,
    offsets: &[(&TopicPartition, i64)],
) -> Result<Vec<Option<Header>>, Error> {
    search_each(access, cluster, offsets, read_one)
}

/// Like `read`, but takes an earlier batch with records in place of a transaction marker. `None` if it finds none.
pub fn read_before_markers(
    access: &dyn ClusterAccess,
    cluster: &ClusterConfig,
    offsets: &[(&TopicPartition, i64)],
) -> Result<Vec<Option<Header>>, Error> {
    search_each(access, cluster, offsets, step_over_markers)
}

fn search_each(
    access: &dyn ClusterAccess,
    cluster: &ClusterConfig,
    offsets: &[(&TopicPartition, i64)],
    search: impl AsyncFn(&Reader, &TopicPartition, i64) -> Result<Option<Header>, Error>,
) -> Result<Vec<Option<Header>>, Error> {
    if offsets.is_empty() {
        return Ok(Vec::new());
    }
    // Only the target side of a reader has an isolation level.
    let reader = access.reader("switch", ReadClusters::Target(cluster, IsolationLevel::ReadUncommitted))?;
    let budget = Budget { bytes: BYTES_MAX, run_timeout: Some(READ_TIMEOUT), ..Budget::default() };
    let reads = offsets.iter().map(|(partition, offset)| search(&reader, partition, *offset));
    reader.run(&budget, reads).into_iter().collect()
}

async fn step_over_markers(
    reader: &Reader,
    partition: &TopicPartition,
    mut offset: i64,
) -> Result<Option<Header>, Error> {
    for step in 0..STEPS_MAX {
        match read_one(reader, partition, offset).await? {
            Some(header) if header.is_control() => offset = (offset - (1 << step)).max(0),
            found => return Ok(found),
        }
    }
    Ok(None)
}

async fn read_one(reader: &Reader, partition: &TopicPartition, offset: i64) -> Result<Option<Header>, Error> {
    let mut cursor = BatchCursor::new(offset..offset + 1);
    let found = cursor.next_batch(async |offsets| reader.read(Side::Target, partition, offsets).await).await?;
    Ok(found.map(|found| found.batch.header))
}
