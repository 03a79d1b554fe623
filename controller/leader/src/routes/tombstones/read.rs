//! One step of the reads of a route: scans windows, or counts and repairs stale keys, of many partitions at once. Blocks.
//!
//! `--rate-limit` does not apply to these reads. The number of stale keys can be too low: a key counts only after a
//! second read has confirmed it, at most about 200,000 count in a partition, and none that may have been before the
//! source's log start offset. The remaining ones of a large partition are counted again within ten minutes, or a minute
//! for a switch. With the engine `records`, the keys of other producers at the target count as stale too.
//!
//! A mirror compares partitions of any size, and keeps the hashes that exceed its memory in `TMPDIR`.

use std::collections::BTreeMap;
use std::ops::Range;
use std::time::Duration;

use common::by_side::BySide;
use common::config::ClusterConfig;
use common::ids::{RoutePartition, TopicPartition};
use common::offset_syncs::is_computed;
use common::reason::Side;
use kafka_core::client::admin::KEYS_MAX;
use kafka_core::client::reader::{Budget, Cancellation, IsolationLevel, ReadClusters, Reader};
use kafka_core::error::{Error, ErrorKind};
use logs::compare::key_table::KeyTable;
use logs::compare::keys::{ComparedKeys, KeyComparison, read_other_sources};
use logs::compare::{CopiedPartition, Log, readable_offsets};
use model::topology::Writer;
use tracing::warn;

use super::authority::{Authority, Verdict};
use super::repair::Repairable;
use super::scan::scan;
use super::window::{FEW_PARTITIONS, Progress, Read, Stage};
use crate::clusters::{Cluster, ClusterAccess};

const TASK: &str = "tombstones";
const READ_TIMEOUT: Duration = Duration::from_secs(10);
const UNLIMITED: u64 = u64::MAX;
/// The records of one batch of repairs. With their headers, they stay below what topics accept by default.
const REPAIR_BYTES_MAX: usize = 512 << 10;

/// What the partitions of one step share.
pub(super) struct Limits {
    pub partitions: usize,
    fetched_bytes: u64,
    table_bytes: usize,
}

impl Limits {
    /// With the responses in flight, a step fetches at most 128 MiB. A table of 32 MiB holds 260,000 keys.
    pub fn of(stage: Stage) -> Self {
        match stage {
            Stage::Scan | Stage::LongScan => Self { partitions: KEYS_MAX, fetched_bytes: 32 << 20, table_bytes: 0 },
            Stage::CompareSmall => Self { partitions: 256, fetched_bytes: 16 << 20, table_bytes: 8 << 20 },
            Stage::CompareMany => Self { partitions: 256, ..Self::of(Stage::CompareAlone) },
            Stage::CompareFew => Self { partitions: FEW_PARTITIONS, ..Self::of(Stage::CompareAlone) },
            Stage::CompareAlone => Self { partitions: 1, fetched_bytes: 112 << 20, table_bytes: 32 << 20 },
        }
    }

    /// The repairs take the memory that the tables had.
    pub fn repair_bytes(&self, partitions: usize) -> usize {
        REPAIR_BYTES_MAX.min(self.table_bytes / partitions)
    }

    /// The table for one of so many partitions.
    fn table(&self, partitions: usize) -> KeyTable {
        let bytes = self.table_bytes / partitions;
        if self.fetched_bytes == UNLIMITED {
            KeyTable::spilling(bytes, std::env::temp_dir())
        } else {
            KeyTable::in_memory(bytes)
        }
    }
}

struct Compared {
    keys: ComparedKeys,
    /// Whether the target still begins at offset 0.
    has_whole_target: bool,
}

pub(super) struct Job {
    pub id: RoutePartition,
    pub read: Read,
    pub authority: Authority,
    pub partition: CopiedPartition,
    pub other_writers: Vec<Writer>,
    pub copies_batches: bool,
    /// For a reverse route: the target offset before which records can be stranded.
    pub stranded_until: i64,
}

pub(super) struct Reads<'a> {
    pub access: &'a dyn ClusterAccess,
    pub clusters: BySide<&'a Cluster>,
    /// A mirror does not know the other mirrors into its target.
    pub is_mirror: bool,
    pub cancellation: Cancellation,
    /// Whether repairs may be written to a partition at this moment.
    pub may_write: &'a dyn Fn(&RoutePartition) -> bool,
}

/// A comparison that has read both logs.
type Started<'a> = Result<(KeyComparison<'a>, KeyTable), Error>;

impl Reads<'_> {
    /// Returns one result for each job. All are at this stage.
    pub fn run(&self, stage: Stage, jobs: &[Job]) -> Result<Vec<Result<Progress, Error>>, Error> {
        let BySide { source, target } = self.clusters;
        let reader = source.reader(TASK, target, IsolationLevel::ReadCommitted)?;
        let mut limits = Limits::of(stage);
        if matches!(stage, Stage::Scan | Stage::LongScan) {
            return self.scan_windows(&reader, &limits, jobs);
        }
        let is_last_attempt = stage.is_large() && jobs.len() == 1;
        // A mirror cannot leave a partition to `verify`, and its exit code depends on the result.
        if self.is_mirror && is_last_attempt {
            limits.fetched_bytes = UNLIMITED;
        }
        let mut results = Vec::new();
        let mut repairable = Vec::new();
        let mut counts = Vec::new();
        for (job, compared) in jobs.iter().zip(self.compare_keys(&reader, &limits, jobs)?) {
            let Compared { keys, has_whole_target } = match compared {
                Ok(compared) => compared,
                Err(error) => {
                    let is_large = error.kind == ErrorKind::BudgetExhausted;
                    results.push(if is_large { Ok(job.read.over_budget(jobs.len())) } else { Err(error) });
                    continue;
                }
            };
            let with = |verdict| {
                keys.last_records.iter().filter(move |key| job.authority.judge(key, has_whole_target) == verdict)
            };
            let to_repair = Vec::from_iter(with(Verdict::Repairable).copied());
            let stale = (to_repair.len() + with(Verdict::Stale).count()) as u64;
            let unconfirmed =
                if job.read.request.has_settled_records { keys.unconfirmed } else { keys.unconfirmed_extra };
            // In the end, a part of the stale keys says more than none.
            if unconfirmed > 0 && !(is_last_attempt && stale > 0) {
                results.push(Ok(job.read.over_budget(jobs.len())));
                continue;
            }
            if !to_repair.is_empty() && job.read.may_repair(stale + unconfirmed) && (self.may_write)(&job.id) {
                repairable.push(Repairable { job, keys: to_repair, target_end: keys.target_end });
                counts.push((results.len(), stale + unconfirmed));
            }
            results.push(Ok(job.read.done(Some(stale))));
        }
        if repairable.is_empty() {
            return Ok(results);
        }
        let repairs = self.repair(&reader, &limits, &repairable)?;
        for ((Repairable { job, .. }, (index, stale)), repaired) in repairable.iter().zip(counts).zip(repairs) {
            match repaired {
                Ok(repaired) => {
                    results[index] = Ok(job.read.repaired(stale, repaired.keys as u64, repaired.source_end));
                }
                // They count as stale, and the next count tries again.
                Err(error) => {
                    let RoutePartition { route, topic, partition } = &job.id;
                    warn!(%route, %topic, %partition, %error, "stale keys not repaired");
                }
            }
        }
        Ok(results)
    }

    fn scan_windows(
        &self,
        reader: &Reader,
        limits: &Limits,
        jobs: &[Job],
    ) -> Result<Vec<Result<Progress, Error>>, Error> {
        let searches = jobs.iter().zip(self.offsets(Side::Source, jobs)?).map(|(job, offsets)| async move {
            let source = Log::new(reader, Side::Source, &job.partition.source, offsets?);
            let mut read = job.read;
            let result = scan(&source, read.request, &mut read.scan).await;
            match result {
                Err(error) if error.kind == ErrorKind::BudgetExhausted => Ok(read.over_budget(jobs.len())),
                result => result.map(|()| read.scanned()),
            }
        });
        Ok(reader.run(&self.budget(limits, 0), searches))
    }

    fn compare_keys(
        &self,
        reader: &Reader,
        limits: &Limits,
        jobs: &[Job],
    ) -> Result<Vec<Result<Compared, Error>>, Error> {
        let offsets = self.offsets(Side::Target, jobs)?.into_iter().zip(self.offsets(Side::Source, jobs)?);
        let searches = jobs.iter().zip(offsets).map(|(job, (target, source))| async move {
            let partition = &job.partition;
            let source = source?;
            let mut comparison = KeyComparison {
                partition,
                source_alone_until: 0,
                target_alone_until: partition.target_bound(source.start),
                source: Log::growing(reader, Side::Source, &partition.source, source),
                target: Log::growing(reader, Side::Target, &partition.target, target?),
                comparable_id: None,
                is_foreign: Box::new(move |producer, offset| self.is_foreign(job, producer, offset)),
                is_stranded: Box::new(|_, _, _| false),
            };
            let mut table = limits.table(jobs.len());
            comparison.read(&mut table).await?;
            Ok::<_, Error>((comparison, table))
        });
        let mut started = reader.run(&self.budget(limits, 0), searches);
        let mut fetched = reader.fetched_bytes();
        let writers = jobs.iter().flat_map(|job| &job.other_writers);
        for cluster in BTreeMap::from_iter(writers.map(|writer| (&writer.source.name, &writer.source))).into_values() {
            fetched += self.read_other_cluster(cluster, &self.budget(limits, fetched), jobs, &mut started);
        }
        let searches = started.into_iter().map(|started| async move {
            let (comparison, table) = started?;
            let has_whole_target = comparison.target.offsets.start == 0;
            Ok(Compared { keys: comparison.finish(table).await?, has_whole_target })
        });
        Ok(reader.run(&self.budget(limits, fetched), searches))
    }

    /// Returns the fetched bytes. An error fails only the comparisons that need this cluster.
    fn read_other_cluster(
        &self,
        cluster: &ClusterConfig,
        budget: &Budget,
        jobs: &[Job],
        started: &mut [Started<'_>],
    ) -> u64 {
        let mut indexes = Vec::new();
        let mut tables = Vec::new();
        for (index, (job, started)) in jobs.iter().zip(started.iter_mut()).enumerate() {
            let writers = job.other_writers.iter().filter(|writer| writer.source.name == cluster.name);
            let topics = writers.map(|writer| writer.flow.source.topic.clone());
            let partitions =
                Vec::from_iter(topics.map(|topic| TopicPartition::new(topic, job.partition.source.partition)));
            if let Ok((_, table)) = started
                && !partitions.is_empty()
            {
                indexes.push(index);
                tables.push((table, partitions));
            }
        }
        let mut fetched = 0;
        let results = self.access.reader(TASK, ReadClusters::Source(cluster)).and_then(|reader| {
            let results = read_other_sources(&*self.access.admin(cluster)?, &reader, budget, tables);
            fetched = reader.fetched_bytes();
            results
        });
        let results = results.unwrap_or_else(|error| vec![Err(error); indexes.len()]);
        for (index, result) in indexes.into_iter().zip(results) {
            if let Err(error) = result {
                started[index] = Err(error);
            }
        }
        fetched
    }

    pub fn offsets<'j>(
        &self,
        side: Side,
        jobs: impl IntoIterator<Item = &'j Job>,
    ) -> Result<Vec<Result<Range<i64>, Error>>, Error> {
        let partitions = jobs.into_iter().map(|job| match side {
            Side::Source => job.partition.source.clone(),
            Side::Target => job.partition.target.clone(),
        });
        readable_offsets(self.clusters[side].admin(), &Vec::from_iter(partitions))
    }

    pub fn budget(&self, limits: &Limits, fetched_bytes: u64) -> Budget {
        Budget {
            bytes: limits.fetched_bytes.saturating_sub(fetched_bytes),
            read_timeout: READ_TIMEOUT,
            cancellation: self.cancellation.clone(),
            ..Budget::default()
        }
    }

    /// Whether the source never had a record of the target, so that it cannot have deleted its key.
    fn is_foreign(&self, job: &Job, producer: i64, offset: i64) -> bool {
        if job.authority.is_overruled(producer, offset) {
            return false;
        }
        let partition = &job.partition;
        let Some(offset_syncs) = partition.offset_syncs else {
            // With the engine `records`, only offsets tell stranded records from copies.
            let is_stranded = if job.copies_batches { !is_computed(producer) } else { offset < job.stranded_until };
            return partition
                .originals
                .as_ref()
                .is_some_and(|originals| offset < originals.start || offset >= originals.end && is_stranded);
        };
        if offset >= offset_syncs.first().target {
            // Some brokers return no producer ids.
            return producer >= 0 && producer != offset_syncs.producer;
        }
        // If the offset syncs begin at source offset 0, earlier copies are those of another route, unless an operator has
        // reset the offset.
        // That does not repair stale keys.
        let may_have_earlier_offset_syncs = offset_syncs.first().source > 0 || job.read.request.has_stale_keys;
        if is_computed(producer) && may_have_earlier_offset_syncs && !self.is_mirror {
            return false;
        }
        match &partition.originals {
            Some(originals) => !originals.contains(&offset),
            // Otherwise, the route may continue the work of another tool.
            None => offset_syncs.first().source == 0,
        }
    }
}
