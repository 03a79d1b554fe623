//! The search for one partition: decides where both sides begin, and chooses the comparison.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::time::Instant;

use common::by_side::BySide;
use common::ids::ClusterName;
use common::offset_syncs::is_computed;
use common::offsets::StartPosition;
use common::reason::Side;
use common::streams::is_purged;
use futures_util::future::try_join;
use kafka_core::client::reader::Reader;
use kafka_core::error::{Error, ErrorKind};
use kafka_core::transform::IdComparison;
use leader::routes::topics::settings::comparison::Comparison;
use leader::routes::topics::settings::intent::Intent;
use leader::routes::topics::view::shorter_retention;
use logs::compare::deleted::{Counter, Deleted, Expiry};
use logs::compare::filtered::FilterCounts;
use logs::compare::key_table::KeyTable;
use logs::compare::keys::KeyComparison;
use logs::compare::{CopiedPartition, Log, TimeLookup};
use logs::translation::offset::{SourceOffset, TargetOffset, TypedSync, untyped};
use proto::v1::Engine;

use super::compare::{AlignedPosition, Bounds, Compared, MayLack, compare, compare_by_offset, compare_shared};
use super::feed::PartitionFeed;
use super::job::{Extent, Job, JobOutcome, TopicSettings};
use super::plan::Plan;
use super::progress::VerifyProgress;
use super::schemas::SchemaComparison;
use super::visible_batches::VisibleBatches;

/// How much is read of each side to count deleted records.
const COUNT_BYTES_MAX: usize = 64 << 20;
/// The source offsets in one part of a partition with a shared target. Their hashes are held in memory.
const SHARED_PART_OFFSETS: i64 = 100_000;

/// What the searches of a wave share.
pub struct Comparer<'a> {
    pub plan: &'a Plan,
    pub since_ms: Option<i64>,
    pub reader: &'a Reader,
    pub source_times: TimeLookup<'a>,
    pub target_times: TimeLookup<'a>,
    pub schemas: &'a SchemaComparison,
    pub progress: Option<&'a RefCell<VerifyProgress>>,
    pub note: fn(&str),
    /// Whether compacted partitions with identical offsets are also compared offset by offset.
    pub compares_by_offset: bool,
    /// When the parts of partitions end.
    pub pause_at: Instant,
    /// The sources of other routes that can be read.
    pub other_clusters: BTreeSet<ClusterName>,
    pub table_bytes: usize,
}

/// A partition whose logs are read. Its keys may still need the sources of other routes.
#[derive(Default)]
pub struct Started<'a> {
    outcome: JobOutcome,
    pub keys: Option<(KeyComparison<'a>, KeyTable)>,
}

impl Started<'_> {
    pub async fn finish(mut self) -> Result<JobOutcome, Error> {
        if let Some((comparison, table)) = self.keys {
            let keys = comparison.finish(table).await?;
            self.outcome.filtered = keys.filtered;
            self.outcome.keys = Some(keys);
        }
        Ok(self.outcome)
    }
}

impl<'a> Comparer<'a> {
    pub async fn start(&self, job: &'a Job) -> Result<Started<'a>, Error> {
        let partition = &job.partition;
        let is_compacted = job.compares_keys();
        let mut extent = job.extent.clone();
        let mut outcome = JobOutcome::default();
        if job.part.is_none_or(|part| part.counts_deleted) {
            outcome.deleted = self.count_deleted(job).await?;
        }
        let deleted = outcome.deleted.unwrap_or_default();
        if deleted.records > 0
            && self.since_ms.is_none()
            && self.detect_lossy_deletion(partition, &job.settings, deleted).await?
        {
            outcome.lost = deleted.records;
        }
        skip_to_rolling_start(partition, &mut extent);
        let is_of_streams = !is_compacted && is_purged(partition.source.topic.as_str());
        let position = job.part.and_then(|part| part.position);
        if position.is_some_and(|position| skip_to_position(position, &mut extent)) {
            // Both sides continue alike from there.
        } else if let Some(time) = self.since_ms {
            let start = self.target_offset_at(job, time).await?;
            // A target that sets timestamps begins earlier. One that has older records has deleted none of these.
            extent.may_lack = MayLack { source: true, target: extent.may_lack.target && start == extent.target.start };
            extent.target.start = start;
        } else if !is_compacted && job.is_interleaved {
            outcome.skipped += skip_to_first_copy(partition, deleted, &mut extent);
        } else if is_of_streams && let Some(sync) = first_sync_after_purge(partition, &extent) {
            extent.source.start = sync.source;
            extent.target.start = sync.target;
            extent.may_lack = MayLack::default();
        } else if !is_compacted {
            outcome.skipped += self.align_starts(job, &mut extent).await?;
        }
        outcome.skipped += self.skip_unknown_rules(job, &mut extent);
        outcome.source_start = extent.source.start;
        let mut keys = None;
        // A hidden record can be the last one of any key.
        if is_compacted && !extent.is_source_hidden {
            keys =
                Some((self.key_comparison(job, &extent), KeyTable::spilling(self.table_bytes, std::env::temp_dir())));
        }
        if !is_compacted || self.compares_by_offset {
            outcome.records = Some(self.compare_records(job, &extent, keys.as_mut(), &mut outcome.filtered).await?);
        }
        if let Some((comparison, table)) = &mut keys {
            comparison.read(table).await?;
        }
        if is_of_streams && job.extent.target.start > TargetOffset::ZERO && deleted.records == 0 {
            // The application has purged these while it ran at the target.
            outcome.skipped = 0;
            if let Some(records) = &mut outcome.records {
                records.skipped = 0;
            }
        }
        if let Some(progress) = self.progress {
            progress.borrow_mut().advance(job.index, i64::MAX);
        }
        Ok(Started { outcome, keys })
    }

    /// Two topics with the same retention delete a record at different times, which is no loss.
    async fn detect_lossy_deletion(
        &self,
        partition: &CopiedPartition,
        settings: &TopicSettings,
        deleted: Deleted,
    ) -> Result<bool, Error> {
        if shorter_retention(&self.plan.options).is_ok_and(|topics| topics.matches(&partition.source.topic)) {
            return Ok(false);
        }
        let TopicSettings { source, target, .. } = settings;
        // An original may keep the defaults of its own cluster.
        let has_own_limit = target.0.iter().any(|(key, config)| key.starts_with("retention.") && config.is_override);
        let original = (self.plan.is_reverse && !has_own_limit).then(BTreeMap::new);
        let intent = &Intent { is_shared: partition.is_shared, original, ..Intent::default() };
        let comparison = Comparison { source, target, intent };
        if comparison.loses_records() {
            return Ok(true);
        }
        // The retention may have been raised since.
        if target.retention_bytes().is_some() {
            return Ok(false);
        }
        let Some(retention_ms) = target.retention_ms() else { return Ok(true) };
        // One percent allows for clocks that differ.
        let expired_before_ms = (jiff::Timestamp::now().as_millisecond() - retention_ms / 100 * 99).max(0);
        match deleted.max_timestamp_ms {
            Some(timestamp) => Ok(timestamp >= expired_before_ms),
            None => Ok(self.source_times.get((partition.source.clone(), expired_before_ms)).await? < deleted.until),
        }
    }

    /// Starts both sides at an offset sync if it is unknown which of the earlier records were meant to be copied. Returns
    /// how many offsets of the source that skips.
    fn skip_unknown_rules(&self, job: &Job, extent: &mut Extent) -> u64 {
        let known_from = job.rules_known_from;
        let position = job.part.and_then(|part| part.position);
        if known_from <= position.unwrap_or_default().source && !self.plan.starts_at_switch {
            return 0;
        }
        let Some(syncs) = job.partition.offset_syncs else {
            return 0;
        };
        let mut entries = syncs.entries().iter().copied().map(TypedSync::new);
        let sync: TypedSync = entries.rfind(|sync| sync.source >= known_from).unwrap_or(TypedSync::new(syncs.newest()));
        if extent.source.start <= sync.source && extent.target.start <= sync.target {
            extent.may_lack = MayLack::default();
        }
        let before = extent.source.start;
        extent.source.start = before.max(sync.source);
        extent.target.start = extent.target.start.max(sync.target);
        extent.source.start.abs_diff(before)
    }

    /// `None` if the number is unknown.
    async fn count_deleted(&self, job: &Job) -> Result<Option<Deleted>, Error> {
        if self.plan.is_switched && is_purged(job.partition.source.topic.as_str()) {
            return Ok(Some(Deleted::default()));
        }
        // For the route that is verified, its source has deleted them.
        if self.plan.is_opposite {
            return Ok(None);
        }
        let partition = &job.partition;
        let source = Log::new(self.reader, Side::Source, &partition.source, untyped(job.extent.source.clone()));
        let target = Log::new(self.reader, Side::Target, &partition.target, untyped(job.extent.target.clone()));
        let counter = Counter {
            partition,
            source: &source,
            target: &target,
            is_compacted: job.settings.is_compacted,
            expiry: Expiry::default(),
            bytes_max: COUNT_BYTES_MAX,
        };
        match counter.count(async |ms: i64| self.source_times.get((partition.source.clone(), ms)).await).await {
            Err(error) if matches!(error.kind, ErrorKind::Unsupported | ErrorKind::OffsetOutOfRange) => {
                (self.note)(&format!("{}: deleted records were not counted: {error}", partition.source));
                Ok(None)
            }
            counted => counted.map(|(deleted, _)| Some(deleted)),
        }
    }

    /// Retention may have removed more on one side. Lets the other one begin at the same record or before it, and
    /// returns how many offsets of the source that skips.
    async fn align_starts(&self, job: &Job, extent: &mut Extent) -> Result<u64, Error> {
        if !extent.may_lack.source && !extent.may_lack.target {
            return Ok(0);
        }
        let source = self.log(Side::Source, job, extent);
        let target = self.log(Side::Target, job, extent);
        let partition = &job.partition;
        let times = try_join(
            VisibleBatches::new(&source, Side::Source, partition).first_timestamp(),
            VisibleBatches::new(&target, Side::Target, partition).first_timestamp(),
        )
        .await?;
        let before = extent.source.start;
        // One origin can have ended long ago, and Kafka Streams purges all that it has read.
        // A part must not read all of one side only to pass it.
        let may_be_empty =
            partition.two_way.is_some() || is_purged(partition.source.topic.as_str()) || job.part.is_some();
        match times {
            (Some(source_ms), Some(target_ms)) if source_ms < target_ms && extent.may_lack.target => {
                extent.source.start = self.source_offset_at(job, target_ms).await?;
            }
            (Some(source_ms), Some(target_ms)) if source_ms > target_ms && extent.may_lack.source => {
                extent.target.start = self.target_offset_at(job, source_ms).await?;
            }
            (None, _) if may_be_empty && extent.may_lack.source => {
                extent.source.start = extent.source.end;
                extent.target.start = extent.target.end;
                return Ok(0);
            }
            (Some(_), None) if may_be_empty && extent.may_lack.target => {
                extent.source.start = before.max(job.copied_until().min(extent.source.end));
                extent.target.start = extent.target.end;
            }
            _ => {}
        }
        Ok(extent.source.start.abs_diff(before))
    }

    async fn compare_records(
        &self,
        job: &Job,
        extent: &Extent,
        keys: Option<&mut (KeyComparison<'a>, KeyTable)>,
        filtered: &mut FilterCounts,
    ) -> Result<Compared, Error> {
        let partition = &job.partition;
        let extent = &limit_shared_part(job, extent);
        // Whether a record of a compacted partition is a duplicate does not matter.
        let earlier_from = if job.settings.is_compacted { extent.target.start } else { job.extent.target.start };
        let bounds = Bounds {
            copied_until: job.copied_until(),
            source_start: extent.source.start,
            target_start: extent.target.start,
            source_end: extent.source.end,
            target_end: extent.target.end,
            passed_from: job.part.is_some().then_some(earlier_from),
            has_source_duplicates: job.part.is_some_and(|part| part.has_source_duplicates),
            may_lack: extent.may_lack,
            keeps_offsets: self.plan.options.keeps_offsets(),
            is_source_hidden: extent.is_source_hidden,
            has_computed_copies: self.plan.replies.route.engine() == Engine::Batches,
        };
        let source = self.log(Side::Source, job, extent);
        let target = self.log(Side::Target, job, extent);
        let comparable_id = self.schemas.comparable_ids(self.plan, partition);
        let mut feed = PartitionFeed {
            batches: BySide {
                source: VisibleBatches::new(&source, Side::Source, partition),
                target: VisibleBatches::new(&target, Side::Target, partition),
            },
            transform: &partition.transform,
            schema_ids: IdComparison::of(comparable_id.as_deref()),
            stranded: self.plan.stranded(&partition.source),
            keys: keys.map(|(comparison, table)| (&*comparison, table)),
            memory: self.reader.hold(0),
            passed: extent.source.start.get()..partition.copied_until,
            filtered,
            pause_at: job.part.is_some().then_some(self.pause_at),
        };
        if job.compares_keys() {
            compare_by_offset(&mut feed, bounds).await
        } else if job.is_interleaved {
            let mut compared = compare_shared(&mut feed, bounds).await?;
            compared.is_paused = extent.source.end < job.extent.source.end.min(job.copied_until());
            if extent.source.end >= job.extent.source.end {
                // The end of the target was read first, so the copies of later records are behind it.
                compared.position.target = extent.target.end;
            } else {
                compared.uncopied_from.get_or_insert(extent.source.end.get());
            }
            Ok(compared)
        } else {
            let mut compared = compare(&mut feed, bounds).await?;
            if job.part.is_none() && partition.two_way.is_some() && compared.uncopied_from.is_some() {
                compared.uncopied_records += feed.batches.source.count_remaining().await?;
            }
            Ok(compared)
        }
    }

    fn key_comparison(&self, job: &'a Job, extent: &Extent) -> KeyComparison<'a> {
        let Self { plan, schemas, .. } = *self;
        let partition = &job.partition;
        let topic = partition.source.topic.as_str();
        let mut others = plan.other_sources.get(topic).into_iter().flatten();
        let lacks_other_source = plan.formerly_shared.contains(topic)
            || others.any(|other| !self.other_clusters.contains(&other.cluster.name));
        let is_foreign = move |producer: i64, _offset: i64| {
            let is_own = partition.offset_syncs.is_some_and(|offset_syncs| offset_syncs.producer == producer);
            partition.is_shared && !is_own && (lacks_other_source || is_computed(producer))
        };
        let is_partial = self.since_ms.is_some() || !plan.complete.contains(topic);
        // A route that began later has not written the target's earlier records.
        let source_start = extent.source.start.get().max(i64::from(is_partial || plan.partial_copies.contains(topic)));
        let stranded = plan.stranded(&partition.source);
        KeyComparison {
            partition,
            source: self.log(Side::Source, job, extent),
            target: self.log(Side::Target, job, extent),
            comparable_id: schemas.comparable_ids(plan, partition),
            is_foreign: Box::new(is_foreign),
            is_stranded: Box::new(move |side, producer, offset| stranded.contains(side, producer, offset)),
            source_alone_until: if is_partial || extent.may_lack.target { i64::MAX } else { 0 },
            target_alone_until: partition.target_bound(source_start),
        }
    }

    /// The first offset with this timestamp or a later one.
    async fn source_offset_at(&self, job: &Job, time_ms: i64) -> Result<SourceOffset, Error> {
        self.source_times.get((job.partition.source.clone(), time_ms)).await.map(SourceOffset::new)
    }

    async fn target_offset_at(&self, job: &Job, time_ms: i64) -> Result<TargetOffset, Error> {
        self.target_times.get((job.partition.target.clone(), time_ms)).await.map(TargetOffset::new)
    }

    /// A log whose reads show the progress.
    fn log(&self, side: Side, job: &Job, extent: &Extent) -> Log<'a> {
        let Self { reader, progress, .. } = *self;
        let index = job.index;
        let log = match side {
            Side::Source => Log::growing(reader, side, &job.partition.source, untyped(extent.source.clone())),
            Side::Target => Log::growing(reader, side, &job.partition.target, untyped(extent.target.clone())),
        };
        let Some(progress) = progress else { return log };
        Log::with_fetch(log.offsets.clone(), async move |offsets: Range<i64>| {
            if side == Side::Source {
                progress.borrow_mut().advance(index, offsets.start);
            }
            progress.borrow_mut().show(reader.fetched_bytes());
            log.fetch(offsets).await
        })
    }
}

/// Returns whether both sides still have the records from there on. Otherwise one of them may lack some.
fn skip_to_position(position: AlignedPosition, extent: &mut Extent) -> bool {
    let is_source_kept = extent.source.start <= position.source;
    let is_target_kept = extent.target.start <= position.target;
    extent.may_lack = MayLack {
        source: position.may_lack.source || extent.may_lack.source && !is_source_kept,
        target: position.may_lack.target || extent.may_lack.target && !is_target_kept,
    };
    extent.source.start = extent.source.start.max(position.source);
    extent.target.start = extent.target.start.max(position.target);
    is_source_kept && is_target_kept
}

/// A part of a partition with a shared target has only copied records, and few enough for the memory.
fn limit_shared_part(job: &Job, extent: &Extent) -> Extent {
    let mut extent = extent.clone();
    if job.part.is_some() && job.is_interleaved {
        let Range { start, end } = extent.source;
        extent.source.end = end.min(job.copied_until()).min(start + SHARED_PART_OFFSETS).max(start);
    }
    extent
}

/// One direction of a two-way partition has all records from before the first rolling switch. The other one begins
/// there, and lacks none unless retention has passed that point.
fn skip_to_rolling_start(partition: &CopiedPartition, extent: &mut Extent) {
    let Some(two_way) = partition.two_way.as_ref().filter(|two_way| two_way.source.begins_with_copies) else { return };
    let source_start = SourceOffset::new(two_way.source.start_offset);
    let target_start = TargetOffset::new(two_way.target.start_offset);
    extent.may_lack =
        MayLack { source: extent.source.start > source_start, target: extent.target.start > target_start };
    extent.source.start = extent.source.start.max(source_start);
    extent.target.start = extent.target.start.max(target_start);
}

/// A repartition topic has many equal records with equal timestamps, so its content does not show where a purge has cut it.
fn first_sync_after_purge(partition: &CopiedPartition, Extent { source, target, .. }: &Extent) -> Option<TypedSync> {
    let syncs = partition.offset_syncs?;
    let is_kept = |sync: &TypedSync| {
        (source.start..=source.end).contains(&sync.source) && (target.start..=target.end).contains(&sync.target)
    };
    if is_kept(&TypedSync::new(syncs.first())) {
        None
    } else {
        syncs.entries().iter().copied().map(TypedSync::new).find(is_kept)
    }
}

/// The first record of a shared target can be another route's, so its time tells nothing. Returns how many offsets of
/// the source are skipped.
fn skip_to_first_copy(partition: &CopiedPartition, deleted: Deleted, extent: &mut Extent) -> u64 {
    let before = extent.source.start;
    let late_offset_syncs = partition.offset_syncs.filter(|_| partition.start == StartPosition::Latest);
    let first_synced = late_offset_syncs.map_or(0, |offset_syncs| offset_syncs.first().source);
    extent.source.start = before.max(SourceOffset::new(deleted.until.max(first_synced)));
    extent.source.start.abs_diff(before)
}
