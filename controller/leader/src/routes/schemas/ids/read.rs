//! Reads the samples of many partitions at once. Blocks.

use std::ops::{ControlFlow, Range};

use common::ids::{ClusterName, TopicPartition};
use common::reason::Side;
use kafka_core::batch::Damaged;
use kafka_core::client::reader::{Budget, IsolationLevel};
use kafka_core::error::Error;
use kafka_core::transform::RecordIds;
use logs::compare::{Log, TimeLookup, readable_offsets, time_lookup};

use super::sample::{Sample, SampledRecord, Window};
use crate::clusters::Cluster;

const TASK: &str = "schema-ids";
/// A window of copies ends with the batch that reaches one of these limits.
const WINDOW_RECORDS: usize = 1_000;
const WINDOW_BYTES: usize = 128 << 10;
/// How much larger the window of their originals is. A filter may have dropped some.
const ORIGINALS_FACTOR: usize = 4;
/// The first request of a window, and the length of the window at the end of a log.
const FIRST_OFFSETS: i64 = 256;

pub(super) struct Job {
    pub source: TopicPartition,
    pub target: TopicPartition,
    pub target_offsets: Range<i64>,
}

pub(super) struct Samples {
    /// By source partition.
    pub results: Vec<(TopicPartition, Result<Sample, Error>)>,
    pub fetched_bytes: u64,
}

/// `names` are those of the source and of the target.
pub(super) fn read([source, target]: &[Cluster; 2], names: &[ClusterName; 2], jobs: &[Job]) -> Result<Samples, Error> {
    let partitions = Vec::from_iter(jobs.iter().map(|job| job.source.clone()));
    let source_offsets = readable_offsets(source.admin(), &partitions)?;
    let reader = &source.reader(TASK, target, IsolationLevel::ReadCommitted)?;
    let source_times = &time_lookup(reader, &names[0], source.admin());
    let target_times = &time_lookup(reader, &names[1], target.admin());
    let searches = jobs.iter().zip(source_offsets).map(|(job, offsets)| async move {
        let source = Log::new(reader, Side::Source, &job.source, offsets?);
        let target = Log::new(reader, Side::Target, &job.target, job.target_offsets.clone());
        Search { job, source, target, source_times, target_times }.run().await
    });
    let results = reader.run(&Budget::default(), searches);
    Ok(Samples { results: partitions.into_iter().zip(results).collect(), fetched_bytes: reader.fetched_bytes() })
}

struct Search<'a, 'r> {
    job: &'a Job,
    source: Log<'a>,
    target: Log<'a>,
    source_times: &'a TimeLookup<'r>,
    target_times: &'a TimeLookup<'r>,
}

impl Search<'_, '_> {
    async fn run(self) -> Result<Sample, Error> {
        let Range { start, end } = self.target.offsets;
        let mut sample = Sample::new(start..end);
        let mut position = self.add_window(&mut sample, start).await?;
        // The source may begin later than the target.
        if sample.is_inconclusive()
            && let Some(time) = window(&self.source, self.source.offsets.start, 1).await?.min_timestamp_ms()
        {
            let first_shared = self.target_times.get((self.job.target.clone(), time)).await?;
            position = self.add_window(&mut sample, position.max(first_shared).min(end)).await?;
        }
        self.add_window(&mut sample, position.max(end - FIRST_OFFSETS)).await?;
        Ok(sample)
    }

    /// Returns where it ends.
    async fn add_window(&self, sample: &mut Sample, from: i64) -> Result<i64, Error> {
        let copies = window(&self.target, from, 1).await?;
        let mut originals = Window::default();
        if let Some(time) = copies.min_timestamp_ms() {
            let first = self.source_times.get((self.job.source.clone(), time)).await?;
            originals = window(&self.source, first, ORIGINALS_FACTOR).await?;
        }
        sample.add(&copies, &originals);
        Ok(copies.offsets.end)
    }
}

/// The requests grow, because after compaction a few records can span millions of offsets.
async fn window(log: &Log<'_>, from: i64, factor: usize) -> Result<Window, Error> {
    let mut records = Vec::new();
    let mut position = from;
    let mut bytes = 0;
    let mut step = FIRST_OFFSETS;
    while position < log.offsets.end {
        let until = position.saturating_add(step).min(log.offsets.end);
        let requested = position..until;
        let batches = log.each_batch(requested, |batch, is_visible| {
            if is_visible && batch.header.records > 0 {
                batch.each_record::<Damaged>(|record| {
                    let ids = RecordIds::of(&record)?;
                    if record.offset >= position && ids.ids != [None; 2] {
                        records.push(SampledRecord { offset: record.offset, timestamp_ms: record.timestamp_ms, ids });
                    }
                    Ok(())
                })?;
            }
            position = batch.header.next_offset();
            bytes += batch.size();
            let is_full = records.len() >= WINDOW_RECORDS * factor || bytes >= WINDOW_BYTES * factor;
            Ok(if is_full { ControlFlow::Break(()) } else { ControlFlow::Continue(()) })
        });
        if batches.await?.is_break() {
            break;
        }
        position = position.max(until);
        step = step.saturating_mul(4);
    }
    Ok(Window { offsets: from..position, records, is_at_end: position >= log.offsets.end })
}
