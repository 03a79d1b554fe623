//! Finds the first source offset that the target lacks, after an owner was lost. Both logs are given.
//!
//! ```text
//! the newest offset sync that both clusters confirm ──> the copies after it ──> pass the same records at the source
//! ```
//!
//! Unlike a worker's search, this can run days later, when both logs are compacted, truncated or written by others.
//! The rule is the same: if in doubt, a record counts as not copied.

use std::collections::{BTreeSet, HashSet};
use std::ops::ControlFlow;

use common::offset_syncs::{OffsetSync, OffsetSyncs, is_successor};
use common::reason::Side;
use kafka::batch::{Batch, Damaged, ProducerSequence, RawRecord};
use kafka::client::reader::MemoryGuard;
use kafka::error::Error;
use kafka::transform::Transform;

use crate::compare::Log;

/// The search for late copies ends after so many bytes of other producers. A worker that copies for more than a
/// second commits a newer offset sync.
const FOREIGN_BYTES_MAX: usize = 64 << 20;
/// How many copies are compared. Their fingerprints need about 20 MB.
const COPIES_MAX: u64 = 1_000_000;
/// The memory for each slot of a set of fingerprints.
const FINGERPRINT_BYTES: usize = 10;

pub(super) struct Locator<'a> {
    pub source: &'a Log<'a>,
    pub target: &'a Log<'a>,
    pub transform: &'a Transform,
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
    /// How many follow a record of another producer.
    after_others: u64,
    fingerprints: HashSet<u64>,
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
        let mut copies = self.copies_after(offset_syncs.producer, sync).await?;
        if copies.has_holes {
            copies.written = copies.written.max(at_switch.unwrap_or(0).saturating_sub(sync.sequence));
        }
        let mut located = self.pass(sync, &copies).await?;
        located.is_exact &= copies.is_read_to_end && (!copies.has_holes || at_switch.is_some());
        located.late_copies =
            at_switch.map_or(copies.after_others, |sequence| (sync.sequence + copies.written).saturating_sub(sequence));
        Ok(located)
    }

    async fn newest_confirmed_sync(&self, offset_syncs: OffsetSyncs) -> Result<OffsetSync, Error> {
        // The first offset sync can be far back. Without gaps, further ones at growing distances shorten the read.
        let between =
            (10..40).filter_map(|power| offset_syncs.at_target_offset(offset_syncs.newest().target - (1 << power)));
        let syncs: BTreeSet<OffsetSync> = offset_syncs.entries().iter().copied().chain(between).collect();
        for sync in syncs.into_iter().rev() {
            if self.is_confirmed(&offset_syncs, sync).await? {
                return Ok(sync);
            }
        }
        Ok(offset_syncs.first())
    }

    /// Whether both clusters have the same record before an offset sync, unless retention or compaction has removed it.
    async fn is_confirmed(&self, offset_syncs: &OffsetSyncs, sync: OffsetSync) -> Result<bool, Error> {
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
        let Some(originals) = self.source.batch_at(sync.source - 1).await? else { return Ok(true) };
        let original = fingerprint_at(&originals, self.last_kept_offset(&originals, sync.source), |record| {
            self.transform.fingerprint(Side::Source, record, without_time)
        });
        Ok(copy.zip(original).is_none_or(|(copy, original)| copy == original))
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
                    copies.after_others += if has_others { sequence - next.sequence } else { 0 };
                    next.sequence = sequence;
                } else {
                    has_others |= is_visible;
                    foreign_bytes += batch.size();
                }
                let is_too_much = foreign_bytes > FOREIGN_BYTES_MAX || copies.left > COPIES_MAX;
                Ok(if is_too_much { ControlFlow::Break(()) } else { ControlFlow::Continue(()) })
            })
            .await?;
        copies.has_holes |= self.target.offsets.start > sync.target;
        copies.is_read_to_end = flow.is_continue();
        Ok(copies)
    }

    /// Passes the originals of the copies.
    async fn pass(&self, sync: OffsetSync, copies: &Copies) -> Result<Located, Error> {
        let are_all_left = copies.left == copies.written;
        // Each copy had an offset of its own, also if the source has deleted it.
        let mut offset = self.source.offsets.start.clamp(sync.source, sync.source + copies.written.cast_signed());
        if copies.written == 0 {
            return Ok(Located { offset, is_exact: true, late_copies: 0, is_cut_short: false });
        }
        let mut passed = 0;
        // The offsets since the offset sync that certainly had no record to copy.
        let mut hidden = 0;
        let mut is_done = false;
        let _ = self
            .source
            .each_batch(sync.source..i64::MAX, |batch, is_visible| {
                if is_visible {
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
                        let is_copied = copies.fingerprints.contains(&fingerprint) || !are_all_left && is_within_count;
                        if is_copied {
                            offset = record.offset + 1;
                            passed += 1;
                        }
                        is_done = !is_copied || passed == copies.written;
                        Ok::<(), Damaged>(())
                    })?;
                } else {
                    hidden += batch.header.next_offset() - batch.header.base_offset.max(sync.source);
                }
                Ok(if is_done { ControlFlow::Break(()) } else { ControlFlow::Continue(()) })
            })
            .await?;
        Ok(Located {
            offset,
            is_exact: are_all_left || passed == copies.written,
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
        self.memory.resize(self.fingerprints.capacity() * FINGERPRINT_BYTES);
        Ok(())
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
