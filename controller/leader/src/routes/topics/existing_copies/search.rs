//! Searches many partitions for existing copies at once. Blocks.

use std::ops::Range;
use std::time::Duration;

use common::config::RouteConfig;
use common::ids::TopicPartition;
use common::reason::Side;
use kafka_core::client::admin::{ClusterAdmin, OffsetQuery};
use kafka_core::client::reader::{Budget, Reader};
use kafka_core::error::Error;
use kafka_core::transform::Transform;
use logs::compare::existing::{ExistingCopies, Search};
use logs::compare::{Log, readable_offsets, time_lookup};

/// The label of the reader in the metric of fetched bytes.
pub(crate) const TASK: &str = "existing-copies";
/// What all partitions together may read in addition because their targets have other records, and one of them.
const OPTIONAL_BYTES: usize = 256 << 20;
const OPTIONAL_PARTITION_BYTES_MAX: usize = 16 << 20;
const MEMORY_MAX: usize = 64 << 20;

#[derive(Clone, Debug)]
pub(crate) struct Subject {
    pub source: TopicPartition,
    pub target: TopicPartition,
}

/// The offsets of a partition.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) struct LogOffsets {
    /// From the log start offset to the last stable offset.
    pub readable: Range<i64>,
    pub high_watermark: i64,
}

#[derive(Clone, Debug)]
pub(crate) struct Searched {
    pub copies: Option<ExistingCopies>,
    pub source: LogOffsets,
    pub target: LogOffsets,
}

pub(crate) struct Searcher<'a> {
    pub config: &'a RouteConfig,
    pub source: &'a dyn ClusterAdmin,
    pub target: &'a dyn ClusterAdmin,
    /// It must read both clusters with `read_committed`.
    pub reader: &'a Reader,
    /// How many partitions share `OPTIONAL_BYTES`.
    pub partitions: usize,
}

impl Searcher<'_> {
    /// Each subject comes with the offsets of its target. Those of the source are newer, so they cover all originals.
    pub fn run(
        &self,
        subjects: &[(&Subject, &LogOffsets)],
        timeout: Duration,
    ) -> Result<Vec<Result<Searched, Error>>, Error> {
        let sources = log_offsets(self.source, subjects.iter().map(|(subject, _)| &subject.source))?;
        let source_times = time_lookup(self.reader, &self.config.source.name, self.source);
        let target_times = time_lookup(self.reader, &self.config.target.name, self.target);
        let optional_bytes = (OPTIONAL_BYTES / self.partitions.max(1)).min(OPTIONAL_PARTITION_BYTES_MAX);
        let search = async |subject: &Subject, source: Result<LogOffsets, Error>, target: LogOffsets| {
            let source = source?;
            let transform = Transform::of(self.config, &subject.source.topic, &subject.target.topic, None)?;
            let source_log = Log::new(self.reader, Side::Source, &subject.source, source.readable.clone());
            let target_log = Log::new(self.reader, Side::Target, &subject.target, target.readable.clone());
            let offset_for_time = async |side: Side, timestamp_ms: i64| match side {
                Side::Source => source_times.get((subject.source.clone(), timestamp_ms)).await,
                Side::Target => target_times.get((subject.target.clone(), timestamp_ms)).await,
            };
            let copies = Search::new(&source_log, &target_log, &transform, offset_for_time).run(optional_bytes).await?;
            Ok::<_, Error>(Searched { copies, source, target })
        };
        // Each search limits its own bytes.
        let budget = Budget { bytes: u64::MAX, memory: MEMORY_MAX, run_timeout: Some(timeout), ..Budget::default() };
        let searches =
            subjects.iter().zip(sources).map(|(&(subject, target), source)| search(subject, source, target.clone()));
        Ok(self.reader.run(&budget, searches))
    }
}

impl LogOffsets {
    pub fn is_empty(&self) -> bool {
        self.high_watermark <= self.readable.start
    }
}

/// The high watermarks are read first, so a lower last stable offset means an open transaction.
pub(crate) fn log_offsets<'a>(
    admin: &dyn ClusterAdmin,
    partitions: impl Iterator<Item = &'a TopicPartition>,
) -> Result<Vec<Result<LogOffsets, Error>>, Error> {
    let partitions = Vec::from_iter(partitions.cloned());
    let ends = admin.partition_offsets(&partitions, OffsetQuery::HighWatermark)?;
    if ends.iter().all(|end| end.as_ref().is_ok_and(|end| end.0 == 0)) {
        return Ok(vec![Ok(LogOffsets { readable: 0..0, high_watermark: 0 }); ends.len()]);
    }
    let both = readable_offsets(admin, &partitions)?.into_iter().zip(ends);
    Ok(both.map(|(readable, end)| Ok(LogOffsets { readable: readable?, high_watermark: end?.0 })).collect())
}
