//! Finds the first source offset that the target lacks, after an owner was lost. Both logs are given.
//!
//! ```text
//! the newest offset sync that both clusters confirm ──> the copies after it ──> pass the same records at the source
//! ```
//!
//! Unlike a worker's search, this can run days later, when both logs are compacted, truncated or written by others.
//! The rule is the same: if in doubt, a record counts as not copied.
//!
//! After a rolling switch, the last copy can be weeks old. The route has moved its offset syncs past the records of the
//! other direction in both logs, so only those of its last seconds are read.

use std::collections::{BTreeSet, HashSet};
use std::ops::ControlFlow;

use common::batch_filter::BatchFilter;
use common::offset_syncs::{OffsetSync, OffsetSyncs, is_successor};
use common::origin_tag::OriginTag;
use common::reason::Side;
use kafka_core::batch::{Batch, Damaged, ProducerSequence, RawRecord};
use kafka_core::client::reader::MemoryGuard;
use kafka_core::error::Error;
use kafka_core::transform::Transform;
use logs::compare::Log;

/// The search for late copies ends after so many bytes of other producers. A worker that copies for more than a
/// second commits a newer offset sync.
const FOREIGN_BYTES_MAX: usize = 64 << 20;
/// How far before an offset sync the last original is looked for among the copies of the reverse route.
const ORIGINAL_DISTANCE_MAX: i64 = 256;
/// How many copies are compared. Their fingerprints need about 20 MB.
const COPIES_MAX: u64 = 1_000_000;
/// The memory for each entry of a set of fingerprints.
const FINGERPRINT_BYTES: usize = 10;

pub(super) struct Locator<'a> {
    pub source: &'a Log<'a>,
    pub target: &'a Log<'a>,
    pub transform: &'a Transform,
    /// The copies of the reverse route that the route has left out.
    pub left_out: BatchFilter,
    /// The tag of the route's own copies.
    pub tag: Option<OriginTag>,
    /// See `LastKnown::rolling_until`.
    pub rolling_until: Option<i64>,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) struct Located {
    pub offset: i64,
    /// Otherwise, the target may have later records too.
    pub is_exact: bool,
    /// How many copies have arrived since the switch, as far as known.
    pub late_copies: u64,
    /// Whether the readable source ends before the original of the last copy.
    pub is_cut_short: bool,
}

/// The copies after an offset sync.
#[derive(Default)]
struct Copies {
    /// How many were written, and how many of them are left.
    written: u64,
    left: u64,
    /// How many follow the end of a rolling switch, or else a record of another producer.
    late: u64,
    fingerprints: HashSet<u64>,
    /// Those of a tagged producer id that was never committed. It may have begun by repeating records.
    restarted: HashSet<u64>,
    /// Whether two of them are equal, so that their number is unknown.
    has_equal_restarted: bool,
    memory: MemoryGuard,
    has_append_time: bool,
    /// Whether retention or compaction has removed whole batches, which may have been further copies.
    has_holes: bool,
    is_read_to_end: bool,
}

impl Locator<'_> {
    /// `offset_syncs` is the newest one. `at_switch` is the next sequence number that the switch has found.
    pub async fn locate(
        &self,
        offset_syncs: OffsetSyncs,
        at_switch: Option<ProducerSequence>,
    ) -> Result<Located, Error> {
        let at_switch = at_switch.filter(|next| next.producer == offset_syncs.producer).map(|next| next.sequence);
        let sync = self.newest_confirmed_sync(offset_syncs).await?;
        if offset_syncs.hides_sequences {
            let is_cut_short = offset_syncs.newest().source > self.source.offsets.end;
            return Ok(Located { offset: sync.source, is_exact: false, late_copies: 0, is_cut_short });
        }
        let is_last = sync.sequence == offset_syncs.newest().sequence && sync.target == offset_syncs.newest().target;
        let can_skip = is_last && offset_syncs.next_copy_from() <= self.target.offsets.end;
        let target = if can_skip { offset_syncs.next_copy_from() } else { sync.target };
        let mut copies = self.copies_after(offset_syncs.producer, OffsetSync { target, ..sync }).await?;
        if copies.has_holes {
            copies.written = copies.written.max(at_switch.unwrap_or(0).saturating_sub(sync.sequence));
        }
        let mut located = self.pass(sync, &mut copies).await?;
        // The search in a rolling topic may not have reached the last copy.
        let at_switch = if self.rolling_until.is_some() { None } else { at_switch };
        located.is_exact &= copies.is_read_to_end && (!copies.has_holes || at_switch.is_some());
        located.late_copies =
            at_switch.map_or(copies.late, |sequence| (sync.sequence + copies.written).saturating_sub(sequence));
        Ok(located)
    }

    async fn newest_confirmed_sync(&self, offset_syncs: OffsetSyncs) -> Result<OffsetSync, Error> {
        // The first offset sync can be far back. Without gaps, further ones at growing distances shorten the read.
        let between =
            (10..40).filter_map(|power| offset_syncs.at_target_offset(offset_syncs.newest().target - (1 << power)));
        let syncs: BTreeSet<OffsetSync> = offset_syncs.entries().iter().copied().chain(between).collect();
        for sync in syncs.into_iter().rev() {
            if self.confirm_sync(&offset_syncs, sync).await? {
                return Ok(sync);
            }
        }
        Ok(offset_syncs.first())
    }

    /// Whether both clusters have the same record before an offset sync, unless retention or compaction has removed it.
    async fn confirm_sync(&self, offset_syncs: &OffsetSyncs, sync: OffsetSync) -> Result<bool, Error> {
        if sync.source > self.source.offsets.end || sync.target > self.target.offsets.end {
            return Ok(false);
        }
        if sync.sequence == 0 {
            return Ok(true);
        }
        let Some(copies) = self.target.batch_at(sync.target - 1).await? else {
            return Ok(true);
        };
        let header = copies.header;
        let sequence = i64::from(header.base_sequence) + (sync.target - header.base_offset);
        let is_other = header.producer != offset_syncs.producer || sequence != sync.sequence.cast_signed();
        if is_other && !offset_syncs.hides_sequences {
            return Ok(false);
        }
        let without_time = header.has_append_time();
        let copy = fingerprint_at(&copies, sync.target - 1, |record| {
            self.transform.fingerprint(Side::Target, record, without_time)
        });
        // The batch would hold the memory of its response during the next read.
        drop(copies);
        let Some(originals) = self.last_originals(sync.source).await? else { return Ok(true) };
        let end = sync.source.min(originals.header.next_offset());
        let original = fingerprint_at(&originals, self.last_kept_offset(&originals, end), |record| {
            self.transform.fingerprint(Side::Source, record, without_time)
        });
        Ok(copy.zip(original).is_none_or(|(copy, original)| copy == original))
    }

    /// The source batch before `end`. If the route has left that one out, the last other one, if it is near.
    async fn last_originals(&self, end: i64) -> Result<Option<Batch>, Error> {
        let mut last = self.source.batch_at(end - 1).await?;
        if last.take_if(|batch| self.is_left_out(batch)).is_none() {
            return Ok(last);
        }
        let _ = self
            .source
            .each_batch(end - ORIGINAL_DISTANCE_MAX..end, |batch, is_visible| {
                if is_visible && !self.is_left_out(batch) {
                    let mut originals = batch.clone();
                    originals.detach();
                    last = Some(originals);
                }
                Ok(ControlFlow::Continue(()))
            })
            .await?;
        Ok(last)
    }

    fn is_left_out(&self, batch: &Batch) -> bool {
        self.left_out.leaves_out(batch.header.producer, batch.header.base_offset)
    }

    /// The offset of the last record of a batch before `end` that the filter keeps. Otherwise, the offset before `end`.
    fn last_kept_offset(&self, batch: &Batch, end: i64) -> i64 {
        let mut last = end - 1;
        if self.transform.has_filter()
            && batch.header.is_gapless()
            && let Ok(records) = batch.records()
        {
            for record in records.iter().map_while(Result::ok).take_while(|record| record.offset < end) {
                if self.transform.keeps(&record) == Ok(true) {
                    last = record.offset;
                }
            }
        }
        last
    }

    async fn copies_after(&self, producer: i64, sync: OffsetSync) -> Result<Copies, Error> {
        let mut copies = Copies { memory: self.target.memory_guard(), ..Copies::default() };
        let mut next = ProducerSequence { producer, sequence: sync.sequence };
        let mut next_offset = sync.target;
        let mut foreign_bytes = 0;
        let mut has_others = false;
        let flow = self
            .target
            .each_batch(sync.target..i64::MAX, |batch, is_visible| {
                let header = batch.header;
                copies.has_holes |= header.base_offset > next_offset;
                next_offset = header.next_offset();
                if header.producer != next.producer && is_successor(header.producer, next.producer, next.sequence) {
                    next = ProducerSequence { producer: header.producer, sequence: 0 };
                }
                let sequence = u64::try_from(i64::from(header.base_sequence) + i64::from(header.last_offset_delta) + 1)
                    .unwrap_or(0);
                if is_visible && header.producer == next.producer && sequence > next.sequence {
                    copies.add(batch, self.transform, sync.target, sequence - next.sequence)?;
                    let is_late = self.rolling_until.map_or(has_others, |until| header.base_offset >= until);
                    copies.late += if is_late { sequence - next.sequence } else { 0 };
                    next.sequence = sequence;
                } else if is_visible
                    && header.producer != next.producer
                    && self.tag.is_some_and(|tag| tag.is_on(header.producer))
                {
                    copies.add_restarted(batch, self.transform)?;
                    foreign_bytes += batch.size();
                } else {
                    has_others |= is_visible;
                    foreign_bytes += batch.size();
                }
                let is_too_much =
                    foreign_bytes > FOREIGN_BYTES_MAX || copies.left + copies.restarted.len() as u64 > COPIES_MAX;
                Ok(if is_too_much { ControlFlow::Break(()) } else { ControlFlow::Continue(()) })
            })
            .await?;
        copies.has_holes |= self.target.offsets.start > sync.target;
        copies.is_read_to_end = flow.is_continue();
        Ok(copies)
    }

    /// Passes the originals of the copies.
    async fn pass(&self, sync: OffsetSync, copies: &mut Copies) -> Result<Located, Error> {
        let are_all_left = copies.left == copies.written;
        // Each copy had an offset of its own, also if the source has deleted it.
        let mut offset = self.source.offsets.start.clamp(sync.source, sync.source + copies.written.cast_signed());
        if copies.written == 0 && copies.restarted.is_empty() {
            return Ok(Located { offset, is_exact: true, late_copies: 0, is_cut_short: false });
        }
        let mut passed = 0;
        // The offsets since the offset sync that certainly had no record to copy.
        let mut hidden = 0;
        let mut is_done = false;
        // Since the last original.
        let mut left_out_bytes = 0;
        let _ = self
            .source
            .each_batch(sync.source..i64::MAX, |batch, is_visible| {
                if is_visible && !self.is_left_out(batch) {
                    left_out_bytes = 0;
                    batch.each_record(|record| {
                        if is_done || record.offset < sync.source {
                            return Ok(());
                        }
                        let Some(fingerprint) =
                            self.transform.fingerprint(Side::Source, &record, copies.has_append_time)?
                        else {
                            hidden += 1;
                            return Ok(());
                        };
                        let is_within_count = record.offset - sync.source - hidden < copies.written.cast_signed();
                        let is_counted = passed < copies.written
                            && (copies.fingerprints.contains(&fingerprint) || !are_all_left && is_within_count);
                        let is_restarted = copies.restarted.remove(&fingerprint);
                        let is_copied = is_counted || is_restarted;
                        if is_copied {
                            offset = record.offset + 1;
                            passed += u64::from(is_counted);
                        }
                        is_done = !is_copied || passed == copies.written && copies.restarted.is_empty();
                        Ok::<(), Damaged>(())
                    })?;
                } else {
                    hidden += batch.header.next_offset() - batch.header.base_offset.max(sync.source);
                    left_out_bytes += if is_visible { batch.size() } else { 0 };
                    is_done = left_out_bytes > FOREIGN_BYTES_MAX;
                }
                Ok(if is_done { ControlFlow::Break(()) } else { ControlFlow::Continue(()) })
            })
            .await?;
        Ok(Located {
            offset,
            is_exact: (are_all_left || passed == copies.written)
                && left_out_bytes <= FOREIGN_BYTES_MAX
                && !copies.has_equal_restarted,
            late_copies: 0,
            is_cut_short: !is_done,
        })
    }
}

impl Copies {
    fn add(&mut self, batch: &Batch, transform: &Transform, from_offset: i64, written: u64) -> Result<(), Damaged> {
        self.written += written;
        self.has_append_time = batch.header.has_append_time();
        batch.each_record(|record| {
            if record.offset >= from_offset {
                self.left += 1;
                self.fingerprints.extend(transform.fingerprint(Side::Target, &record, self.has_append_time)?);
            }
            Ok::<(), Damaged>(())
        })?;
        self.hold_memory();
        Ok(())
    }

    fn add_restarted(&mut self, batch: &Batch, transform: &Transform) -> Result<(), Damaged> {
        self.has_append_time = batch.header.has_append_time();
        batch.each_record(|record| {
            if let Some(fingerprint) = transform.fingerprint(Side::Target, &record, self.has_append_time)? {
                let is_new = self.restarted.insert(fingerprint);
                self.has_equal_restarted |= !is_new;
            }
            Ok::<(), Damaged>(())
        })?;
        self.hold_memory();
        Ok(())
    }

    fn hold_memory(&mut self) {
        self.memory.resize((self.fingerprints.capacity() + self.restarted.capacity()) * FINGERPRINT_BYTES);
    }
}

/// The fingerprint of the record at an offset. `None` if it is missing or cannot be decoded.
fn fingerprint_at(
    batch: &Batch,
    offset: i64,
    fingerprint: impl Fn(&RawRecord<'_>) -> Result<Option<u64>, Damaged>,
) -> Option<u64> {
    let records = batch.records().ok()?;
    let record = records.iter().map_while(Result::ok).find(|record| record.offset == offset)?;
    fingerprint(&record).ok()?
}
