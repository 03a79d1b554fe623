//! The second step of a scan: brings each cursor up to the end that was observed. Blocks.
//!
//! All partitions are read at once. A count that the budget interrupts continues in the next scan. The search for the
//! copied position would start again, so the interrupted ones are repeated in chunks, with a larger budget.

use std::cell::OnceCell;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::time::Duration;

use common::batch_filter::BatchFilter;
use common::config::Engine;
use common::identity::{CommittedBy, CommittedOffset};
use common::ids::{Revision, RouteName, TopicName, TopicPartition};
use common::offset_syncs::OffsetSyncs;
use common::origin_tag::OriginTag;
use common::plural::counted;
use common::reason::Side;
use kafka_core::batch::ProducerSequence;
use kafka_core::client::admin::OffsetQuery;
use kafka_core::client::reader::{Budget, IsolationLevel, Lookup, Reader};
use kafka_core::error::{Error, ErrorKind};
use kafka_core::transform::Transform;
use logs::compare::Log;
use logs::compare::transactions::{self, OpenTransaction};
use model::table::{Cursor, EventKind, HandedTopic, Handover, LastKnown, Loss, NewEvent};
use tokio::time::Instant;

use super::count;
use super::locate::{Located, Locator};
use super::observe::{Committed, Observed, Offsets, committed, offsets, partitions_of};
use super::report::{Cleanup, Findings, Obstacle};
use super::view::StrandedView;
use crate::clusters::Cluster;

/// The limits for reading all partitions at once.
const BYTES_MAX: u64 = 1 << 30;
const RUN_TIMEOUT: Duration = Duration::from_secs(60);
/// How many interrupted searches for the copied position are repeated together.
const CHUNK_PARTITIONS: usize = 256;
/// The chunks end at this multiple of the budget's time, and none starts after this multiple of its bytes. So the
/// interrupted run is a small part of a scan.
const BUDGETS_MAX: u32 = 4;

#[derive(Default)]
pub(super) struct Scanned {
    /// The topics that differ from the table, by handover.
    pub changed: BTreeMap<Revision, BTreeMap<TopicName, HandedTopic>>,
    pub events: Vec<NewEvent>,
    pub findings: Findings,
    /// The cursors in `changed`, except for topics with a newly confirmed one, which happens only once.
    pub routine_cursors: u32,
    /// The last stable offsets at which counts have stopped.
    blocked: BTreeMap<TopicPartition, i64>,
}

/// How far a partition is counted.
enum Counted {
    All,
    /// Up to the open transaction at this offset.
    Stable(i64),
}

pub(super) fn budget() -> Budget {
    Budget { bytes: BYTES_MAX, run_timeout: Some(RUN_TIMEOUT), ..Budget::default() }
}

pub(super) fn scan(
    view: &StrandedView,
    observed: Observed,
    [source, target]: &[Cluster; 2],
    budget: &Budget,
) -> Result<Scanned, Error> {
    let partitions: Vec<TopicPartition> = observed.high_watermarks.keys().cloned().collect();
    let reader = source.reader("stranded", target, IsolationLevel::ReadUncommitted)?;
    let target_offsets = Lookup::new(&reader, |partitions: &[TopicPartition]| log_offsets(target, partitions));
    let scan = Scan {
        view,
        source,
        target,
        log_starts: offsets(source, &partitions, OffsetQuery::Earliest)?,
        last_stable: offsets(source, &partitions, OffsetQuery::LastStable)?,
        high_watermarks: observed.high_watermarks,
        committed: OnceCell::new(),
        reverse_committed: view.reverses.keys().map(|name| (name, OnceCell::new())).collect(),
        reader: &reader,
        target_offsets: &target_offsets,
    };
    let mut scanned = Scanned::default();
    let mut topics = Vec::new();
    for (handover, of_handover) in view.route.handovers.iter().zip(&observed.topics) {
        for (name, topic) in of_handover {
            match topic {
                Ok(topic) => topics.push(TopicScan::new(&scan, handover, name, topic)),
                Err(error) => drop(scanned.findings.obstacles.insert(name.clone(), error.clone().into())),
            }
        }
    }
    read(&reader, budget, topics.iter_mut().flat_map(|topic| &mut topic.partitions).collect());
    let names = topics.iter().filter(|topic| topic.needs_cleanup()).map(|topic| topic.name.clone());
    let names = Vec::from_iter(BTreeSet::from_iter(names));
    let configs = source.topic_configs(&names).unwrap_or_default();
    for (name, configs) in names.into_iter().zip(configs) {
        if let Ok(configs) = configs {
            scanned.findings.cleanups.insert(name, Cleanup::of(&configs));
        }
    }
    for topic in topics {
        topic.finish(view, &mut scanned);
    }
    let blocked = std::mem::take(&mut scanned.blocked).into_iter();
    let mut open = Vec::from_iter(blocked.map(|(partition, offset)| OpenTransaction::new(partition, offset)));
    transactions::add_producers(source.admin(), &mut open);
    for open in open {
        scanned.findings.open_transactions.entry(open.partition.topic.clone()).or_default().push(open);
    }
    Ok(scanned)
}

fn read(reader: &Reader, budget: &Budget, mut partitions: Vec<&mut PartitionScan<'_>>) {
    let started_at = Instant::now();
    // Long counts must not use up the budget of each scan before the short ones start.
    partitions.sort_by_cached_key(|partition| partition.unread_offsets());
    reader.run(budget, partitions.iter_mut().map(|partition| partition.run()));
    partitions.retain(|partition| partition.must_start_again());
    // `locate` and `count` limit the bytes of each partition.
    let to_end = Budget { bytes: u64::MAX, run_timeout: None, ..budget.clone() };
    for chunk in partitions.chunks_mut(CHUNK_PARTITIONS) {
        let run_timeout =
            budget.run_timeout.map(|timeout| (timeout * BUDGETS_MAX).saturating_sub(started_at.elapsed()));
        if run_timeout == Some(Duration::ZERO) {
            break;
        }
        reader.run(&Budget { run_timeout, ..to_end.clone() }, chunk.iter_mut().map(|partition| partition.run()));
        if reader.fetched_bytes() / u64::from(BUDGETS_MAX) >= budget.bytes {
            break;
        }
    }
    // Otherwise each scan over a very slow link would repeat the same reads.
    if partitions.iter().all(|partition| partition.must_start_again())
        && let Some(first) = partitions.first_mut()
    {
        reader.run_one(&to_end, first.run());
    }
}

/// From the log start offset to the high watermark of each partition.
fn log_offsets(cluster: &Cluster, partitions: &[TopicPartition]) -> Result<Vec<Result<Range<i64>, Error>>, Error> {
    let starts = cluster.starts(partitions)?;
    let ends = cluster.ends(partitions)?;
    Ok(starts.into_iter().zip(ends).map(|(start, end)| Ok(start?.0..end?.0)).collect())
}

/// Committed offsets, offsets of the target and batches are requested only if a cursor needs them.
struct Scan<'a> {
    view: &'a StrandedView,
    source: &'a Cluster,
    target: &'a Cluster,
    log_starts: Offsets,
    last_stable: Offsets,
    high_watermarks: Offsets,
    committed: OnceCell<Result<Committed, Error>>,
    reverse_committed: BTreeMap<&'a RouteName, OnceCell<Result<Committed, Error>>>,
    reader: &'a Reader,
    target_offsets: &'a Lookup<'a, TopicPartition, Range<i64>>,
}

/// The scan of one topic of a handover.
struct TopicScan<'a> {
    handover: &'a Handover,
    name: &'a TopicName,
    topic: &'a HandedTopic,
    /// Empty if the source lacks the topic.
    partitions: Vec<PartitionScan<'a>>,
}

/// The scan of one partition.
struct PartitionScan<'a> {
    scan: &'a Scan<'a>,
    handover: &'a Handover,
    topic: &'a HandedTopic,
    partition: TopicPartition,
    cursor: Cursor,
    result: Result<Counted, Obstacle>,
    /// Offsets that the source no longer has, and that may have had stranded records.
    lost: Vec<Range<i64>>,
    late_copies: u64,
}

impl<'a> TopicScan<'a> {
    fn new(scan: &'a Scan<'a>, handover: &'a Handover, name: &'a TopicName, topic: &'a HandedTopic) -> Self {
        let cursors = if topic.is_missing { Vec::new() } else { topic.cursors.clone() };
        let partitions = partitions_of(name).zip(cursors).map(|(partition, cursor)| PartitionScan {
            scan,
            handover,
            topic,
            partition,
            cursor,
            result: Err(Obstacle::Outdated),
            lost: Vec::new(),
            late_copies: 0,
        });
        Self { handover, name, topic, partitions: partitions.collect() }
    }

    /// Whether it matters how the topic loses records.
    fn needs_cleanup(&self) -> bool {
        self.partitions.iter().any(|scan| scan.cursor.records > 0 || scan.cursor.awaits_count)
    }

    fn finish(self, view: &StrandedView, scanned: &mut Scanned) {
        let Self { handover, name, .. } = self;
        let route = &view.config.name;
        let mut topic = self.topic.clone();
        if let Some(cleanup) = scanned.findings.cleanups.get(name) {
            topic.is_compacted = cleanup.is_compacted;
        }
        let mut late_copies = 0;
        let mut has_confirmed = false;
        for (scan, cursor) in self.partitions.into_iter().zip(&mut topic.cursors) {
            let result = if scan.is_interrupted() {
                Err(Obstacle::Pending(format!("{} is not read to its end yet", scan.partition)))
            } else {
                scan.result
            };
            has_confirmed |= cursor.unconfirmed.is_some() && scan.cursor.unconfirmed.is_none();
            *cursor = scan.cursor;
            match result {
                Ok(Counted::All) => cursor.awaits_count = false,
                Ok(Counted::Stable(offset)) => {
                    scanned.blocked.insert(scan.partition.clone(), offset);
                }
                Err(obstacle) => {
                    scanned.findings.obstacles.insert(name.clone(), obstacle);
                }
            }
            if let Some(Range { start, end }) = scan.lost.first() {
                let partition = scan.partition.partition;
                let text = format!("partition {partition} no longer has offsets {start} to {}", end - 1);
                topic.loss.get_or_insert(Loss::Offsets(text));
            }
            late_copies += scan.late_copies;
        }
        if late_copies > 0 {
            let text = format!(
                "a lost worker has written {} of topic {name} after the switch; they can follow newer records in \
                 topic {}, and are not stranded",
                counted(late_copies, "record"),
                topic.target
            );
            scanned.events.push(NewEvent::new(EventKind::Fence, text).on_topic(route, name));
        }
        if handover.topics.get(name) != Some(&topic) {
            if !has_confirmed {
                scanned.routine_cursors += topic.cursors.len() as u32;
            }
            scanned.changed.entry(handover.id).or_default().insert(name.clone(), topic);
        }
    }
}

impl<'a> PartitionScan<'a> {
    /// The cursor keeps its progress after an error, too.
    async fn run(&mut self) {
        let mut cursor = std::mem::take(&mut self.cursor);
        self.result = self.advance(&mut cursor).await;
        self.cursor = cursor;
        // Copies may follow these records before they are counted. `add_cursors` must not take the partition for empty.
        if self.scan.view.ignores_late_partitions(self.handover) && self.is_first_count_delayed() {
            self.cursor.is_upper_bound = true;
        }
    }

    /// Whether an open transaction or an error has kept a cursor without an end before the partition's first record.
    fn is_first_count_delayed(&self) -> bool {
        matches!(self.cursor, Cursor { unconfirmed: None, scanned: 0, end: None, .. }) && self.unread_offsets() > 0
    }

    fn is_interrupted(&self) -> bool {
        matches!(&self.result, Err(Obstacle::Failed(error)) if error.kind == ErrorKind::BudgetExhausted)
    }

    /// Whether the budget has interrupted the search for the copied position, which keeps no progress.
    fn must_start_again(&self) -> bool {
        self.is_interrupted() && self.cursor.unconfirmed.is_some()
    }

    fn unread_offsets(&self) -> i64 {
        let high_watermark = self.scan.high_watermarks[&self.partition].as_ref().map_or(0, |end| end.0);
        self.cursor.end.unwrap_or(high_watermark) - self.cursor.scanned
    }

    async fn advance(&mut self, cursor: &mut Cursor) -> Result<Counted, Obstacle> {
        let scan = self.scan;
        let partition = self.partition.clone();
        let high_watermark = scan.high_watermarks[&partition].clone()?.0;
        let offsets = scan.log_starts[&partition].clone()?.0..scan.last_stable[&partition].clone()?.0;
        let log = Log::new(scan.reader, Side::Source, &partition, offsets);
        self.lost.extend(count::truncate(cursor, high_watermark));
        if self.topic.is_returned && cursor.end.is_none() {
            cursor.end = Some(self.restart_offset()?.max(cursor.until).min(high_watermark));
        }
        let end = cursor.end.unwrap_or(high_watermark);
        let has_work = cursor.unconfirmed.is_some() || cursor.scanned < end;
        let reverse = if has_work { self.reverse_committed()? } else { None };
        if let Some(reverse) = reverse
            && cursor.end.is_none()
            && scan.view.reverses[&self.handover.reverse].engine == Engine::Records
        {
            // Its copies have the producer ids of an ordinary client.
            cursor.end = Some(end);
            cursor.is_upper_bound |= reverse.owner().is_some();
        }
        let reverse = reverse.and_then(|offset| offset.offset_syncs);
        if let Some(known) = cursor.unconfirmed.clone() {
            // A lost marker reopens a transaction whose records were copied. That must not look like a truncation.
            if log.offsets.end < high_watermark.min(known.acked_offset.unwrap_or(0)) {
                return Ok(Counted::Stable(log.offsets.end));
            }
            // Where the log ended when the source came back, or later.
            let returned_at = match (reverse, known.rolling_until) {
                (Some(offset_syncs), None) => offset_syncs.first().target.min(high_watermark),
                // The reverse route of a rolling topic has begun before the switch.
                _ => high_watermark,
            };
            if !self.topic.is_returned && scan.view.unfenced.contains(&partition) {
                return Err(Obstacle::Pending(format!("the last worker of {partition} is not fenced yet")));
            }
            let left_out = if cursor.reverse_tag.is_some() { cursor.reverse_filter() } else { BatchFilter::default() };
            let located = self.locate(&known, &log, left_out, returned_at).await?;
            // The same for copies that are newer than the last report.
            if located.is_cut_short && log.offsets.end < high_watermark {
                return Ok(Counted::Stable(log.offsets.end));
            }
            self.confirm(cursor, &known, located, &log, returned_at);
        }
        if let Some(reverse) = &reverse {
            count::follow(cursor, reverse);
        }
        // With identical offsets, the reverse route itself moves the start of an empty partition.
        let is_filled =
            cursor.scanned == 0 && reverse.is_some_and(|offset_syncs| is_filled_to(&offset_syncs, log.offsets.start));
        let expired = count::expire(cursor, log.offsets.start);
        if !is_filled {
            self.lost.extend(expired);
        }
        if cursor.scanned < end {
            // A recovery copies by the current options of the route.
            let transform = Transform::of(&scan.view.config, &partition.topic, &self.topic.target, None);
            count::count(cursor, &log, end, reverse.as_ref(), &transform.map_err(Error::from)?).await?;
        }
        if cursor.scanned >= end {
            Ok(Counted::All)
        } else if cursor.scanned >= log.offsets.end {
            Ok(Counted::Stable(log.offsets.end))
        } else {
            Err(Obstacle::Pending(format!("{partition} is counted up to offset {} of {end}", cursor.scanned)))
        }
    }

    /// Sets the cursor to the copied position.
    fn confirm(&mut self, cursor: &mut Cursor, known: &LastKnown, located: Located, log: &Log<'_>, returned_at: i64) {
        let copied = located.offset.max(known.acked_offset.unwrap_or(0));
        let truncated = copied.max(returned_at)..known.source_end.unwrap_or(0);
        if !truncated.is_empty() {
            self.lost.push(truncated);
        }
        self.late_copies = located.late_copies;
        cursor.unconfirmed = None;
        cursor.is_upper_bound |= !located.is_exact;
        cursor.restart_at(located.offset.min(log.offsets.end));
    }

    async fn locate(
        &self,
        known: &LastKnown,
        source: &Log<'_>,
        left_out: BatchFilter,
        returned_at: i64,
    ) -> Result<Located, Error> {
        // A switch back overwrites the committed offset, shortly before the table changes.
        let committed = self
            .committed()?
            .filter(|offset| !self.topic.is_returned && (offset.owner().is_some() || known.acked_offset.is_none()));
        let committed_offset = committed.map(|offset| offset.position.next_offset.0);
        let candidates = known
            .offset_syncs
            .map(OffsetSyncs::from)
            .into_iter()
            .chain(committed.and_then(|offset| offset.offset_syncs));
        let is_all_copied = known.is_clean && committed_offset == Some(returned_at);
        let newest = if is_all_copied {
            None
        } else {
            candidates.max_by_key(|syncs| (syncs.newest().target, syncs.next_copy_from()))
        };
        let Some(offset_syncs) = newest else {
            let offset = committed_offset.max(known.acked_offset);
            let is_exact = offset.is_none() || known.is_clean && committed.is_some();
            let offset = offset.unwrap_or(source.offsets.start);
            return Ok(Located { offset, is_exact, late_copies: 0, is_cut_short: offset > source.offsets.end });
        };
        let scan = self.scan;
        let copy = TopicPartition::new(self.topic.target.clone(), self.partition.partition);
        let target = Log::new(scan.reader, Side::Target, &copy, scan.target_offsets.get(copy.clone()).await?);
        let history = committed.filter(|offset| offset.owner().is_some()).map(|offset| &offset.rules);
        let transform = Transform::of(&scan.view.config, &self.partition.topic, &self.topic.target, history)?;
        let at_switch = known
            .offset_syncs
            .zip(known.sequence)
            .map(|(offset_syncs, sequence)| ProducerSequence { producer: offset_syncs.producer, sequence });
        let tag = scan.view.config.tags_copies.then(|| OriginTag::of(self.topic.source_topic_id));
        let locator = Locator {
            source,
            target: &target,
            transform: &transform,
            left_out,
            tag,
            rolling_until: known.rolling_until,
        };
        let mut located = locator.locate(offset_syncs, at_switch).await?;
        // Nothing was written after a clean release.
        located.is_exact |= known.is_clean && committed.is_some() && located.offset >= offset_syncs.newest().source;
        Ok(located)
    }

    /// Where the route has continued after the switch back.
    fn restart_offset(&self) -> Result<i64, Error> {
        let start = |offset: &CommittedOffset| {
            offset.offset_syncs.map_or(offset.position.next_offset.0, |offset_syncs| offset_syncs.first().source)
        };
        Ok(self.committed()?.map_or(0, start))
    }

    /// The committed offset of the route, unless it belongs to another topic with this name.
    fn committed(&self) -> Result<Option<&'a CommittedOffset>, Error> {
        let scan = self.scan;
        let all = scan.committed.get_or_init(|| committed(scan.source, &scan.view.config.group));
        let offset = all.as_ref().map_err(Clone::clone)?.get(&self.partition);
        Ok(offset.filter(|offset| self.is_of_topic(offset, Side::Source)))
    }

    /// The same for the reverse route.
    fn reverse_committed(&self) -> Result<Option<&'a CommittedOffset>, Error> {
        let scan = self.scan;
        let name = &self.handover.reverse;
        let Some(reverse) = scan.view.reverses.get(name) else { return Ok(None) };
        let all = scan.reverse_committed[name].get_or_init(|| committed(scan.target, &reverse.group));
        let topic = reverse.sources.get(&self.partition.topic).unwrap_or(&self.topic.target);
        let offset =
            all.as_ref().map_err(Clone::clone)?.get(&TopicPartition::new(topic.clone(), self.partition.partition));
        Ok(offset.filter(|offset| self.is_of_topic(offset, Side::Target)))
    }

    fn is_of_topic(&self, offset: &CommittedOffset, side: Side) -> bool {
        let CommittedBy::Us(identity) = &offset.committed_by else { return true };
        let id = if side == Side::Source { identity.source_topic_id } else { identity.target_topic_id };
        !id.contradicts(self.topic.source_topic_id)
    }
}

/// Whether a route with identical offsets has started at this offset or behind it.
fn is_filled_to(offset_syncs: &OffsetSyncs, offset: i64) -> bool {
    offset_syncs.diverged.is_some() && offset_syncs.first().source >= offset
}
