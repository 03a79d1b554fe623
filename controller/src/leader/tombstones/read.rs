//! Searches the window of a partition for gaps and tombstones, and counts its stale keys. Blocks.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::collections::btree_map::Entry;
use std::ops::ControlFlow;
use std::time::Duration;

use common::config::ClusterConfig;
use common::ids::{ClusterName, TopicPartition};
use common::offset_syncs::is_computed;
use common::reason::Side;
use kafka::batch::Damaged;
use kafka::client::batches::Fetched;
use kafka::client::reader::Reader;
use kafka::error::{Error, ErrorKind};
use kafka::transform::IdComparison;
use tokio_util::sync::CancellationToken;

use super::window::{Request, Response};
use crate::compare::keys::KeyComparison;
use crate::compare::{CopiedPartition, Log, readable_offsets};
use crate::leader::clusters::{Cluster, ClusterAccess};
use crate::topology::Writer;

const FETCH_TIMEOUT: Duration = Duration::from_secs(10);
/// About 40 MB. A partition with more keys is read several times.
const KEYS_MAX: usize = 250_000;
/// How much of a backlog is searched. A longer one is taken to have tombstones.
const BACKLOG_BYTES_MAX: usize = 64 << 20;

pub(super) struct Job {
    pub request: Request,
    pub partition: CopiedPartition,
    pub other_writers: Vec<Writer>,
    pub copies_batches: bool,
    /// For a reverse route: the target offset before which records can be stranded.
    pub stranded_until: i64,
}

pub(super) struct Reads<'a> {
    pub access: &'a dyn ClusterAccess,
    /// The source and the target.
    pub configs: &'a [ClusterConfig; 2],
    pub clusters: &'a [Cluster; 2],
    /// A mirror does not know the other mirrors into its target.
    pub is_mirror: bool,
    pub cancelled: CancellationToken,
    pub readers: RefCell<BTreeMap<ClusterName, Reader>>,
}

#[derive(Default)]
struct Scan {
    has_gap: bool,
    has_waiting_tombstones: bool,
}

impl Reads<'_> {
    pub fn run(&self, job: &Job) -> Result<Response, Error> {
        let partition = &job.partition.source;
        let source = Log {
            offsets: readable_offsets(self.clusters[0].admin(), partition)?,
            fetch: &|offset| self.fetch(&self.configs[0], partition, offset),
        };
        let Scan { has_gap, has_waiting_tombstones } = scan(&source, job.request)?;
        let must_compare = job.request.has_stale_keys || has_gap && job.request.may_have_expired;
        let stale_keys = if must_compare { self.count_stale_keys(job, &source)? } else { 0 };
        Ok(Response { has_waiting_tombstones, stale_keys })
    }

    fn count_stale_keys(&self, job: &Job, source: &Log<'_>) -> Result<u64, Error> {
        let partition = &job.partition;
        let target = Log {
            offsets: readable_offsets(self.clusters[1].admin(), &partition.target)?,
            fetch: &|offset| self.fetch(&self.configs[1], &partition.target, offset),
        };
        let mut others = Vec::new();
        for writer in &job.other_writers {
            let other = TopicPartition::new(writer.flow.source.topic.clone(), partition.source.partition);
            match readable_offsets(&*self.access.admin(&writer.source)?, &other) {
                Err(error) if error.kind == ErrorKind::UnknownTopic => {}
                offsets => others.push((offsets?, move |offset: i64| self.fetch(&writer.source, &other, offset))),
            }
        }
        let other_sources: Vec<Log<'_>> =
            others.iter().map(|(offsets, fetch)| Log { offsets: offsets.clone(), fetch }).collect();
        let comparison = KeyComparison {
            partition,
            source,
            target: &target,
            schema_ids: IdComparison::Ignore,
            other_sources: &other_sources,
            is_foreign: &|producer, offset| self.is_foreign(job, producer, offset),
            is_stranded: &|_, _, _| false,
            source_alone_until: 0,
            target_alone_until: partition.target_bound(source.offsets.start),
            keys_max: KEYS_MAX,
        };
        Ok(comparison.run()?.extra)
    }

    /// Whether the source never had a record of the target, so that it cannot have deleted its key.
    fn is_foreign(&self, job: &Job, producer: i64, offset: i64) -> bool {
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
        // Copies before a trail from offset 0 are those of another route, unless an operator has set the offset back.
        // That does not repair stale keys.
        let may_have_earlier_offset_syncs = offset_syncs.first().source > 0 || job.request.has_stale_keys;
        if is_computed(producer) && may_have_earlier_offset_syncs && !self.is_mirror {
            return false;
        }
        match &partition.originals {
            Some(originals) => !originals.contains(&offset),
            // Otherwise, the route may continue the work of another tool.
            None => offset_syncs.first().source == 0,
        }
    }

    fn fetch(&self, cluster: &ClusterConfig, partition: &TopicPartition, offset: i64) -> Result<Fetched, Error> {
        if self.cancelled.is_cancelled() {
            return Err(Error::new(ErrorKind::Unreachable, "the leadership has ended"));
        }
        let mut readers = self.readers.borrow_mut();
        let reader = match readers.entry(cluster.name.clone()) {
            Entry::Occupied(entry) => entry.into_mut(),
            Entry::Vacant(entry) => entry.insert(Reader::new(self.access.target_reader(cluster)?, FETCH_TIMEOUT)),
        };
        // Only the source of a reader tells which transactions were aborted.
        reader.read(Side::Source, partition, offset).map_err(|error| error.context(format!("cluster {}", cluster.name)))
    }
}

fn scan(source: &Log<'_>, request: Request) -> Result<Scan, Error> {
    let end = if request.is_behind { source.offsets.end } else { request.next };
    let mut scan = Scan::default();
    let mut expected = request.from.max(source.offsets.start);
    let mut backlog_bytes = 0;
    let flow = source.each_batch(expected..end, |batch, is_visible| {
        scan.has_gap |= batch.header.base_offset > expected || !batch.header.is_gapless();
        expected = batch.header.next_offset();
        if request.is_behind && expected > request.next {
            backlog_bytes += batch.size();
            if is_visible && batch.header.records > 0 && !scan.has_waiting_tombstones {
                batch.each_record::<Damaged>(|record| {
                    scan.has_waiting_tombstones |= record.read(|record| record.value.is_none()) == Some(true);
                    Ok(())
                })?;
            }
        }
        let is_decided = scan.has_gap && (scan.has_waiting_tombstones || !request.is_behind);
        Ok(if is_decided || backlog_bytes > BACKLOG_BYTES_MAX {
            ControlFlow::Break(())
        } else {
            ControlFlow::Continue(())
        })
    })?;
    scan.has_gap |= flow.is_continue() && expected < end;
    scan.has_waiting_tombstones |= backlog_bytes > BACKLOG_BYTES_MAX;
    Ok(scan)
}
