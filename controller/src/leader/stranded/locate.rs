//! Finds the first source offset that the target lacks, after an owner was lost. Both logs are given.
//!
//! ```text
//! the newest mark that both clusters confirm ──> the copies behind it ──> pass the same records at the source
//! ```
//!
//! Unlike a worker's search, this can run days later, when both logs are compacted, truncated or written by others.
//! The rule is the same: if in doubt, a record counts as not copied.

use std::collections::{BTreeSet, HashSet};
use std::ops::ControlFlow;

use common::offset_syncs::{OffsetSync, OffsetSyncs, is_successor};
use common::reason::Side;
use kafka::batch::{Batch, Damaged, ProducerSequence, RawRecord};
use kafka::error::Error;
use kafka::transform::Transform;

use crate::compare::Log;

/// The search for late copies ends after so many bytes of other producers. A worker that copies for more than a
/// second commits a newer mark.
const FOREIGN_BYTES_MAX: usize = 64 << 20;
/// How many copies are compared. Their fingerprints need about 20 MB.
const COPIES_MAX: u64 = 1_000_000;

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

/// The copies behind a mark.
#[derive(Default)]
struct Copies {
    /// How many were written, and how many of them are left.
    written: u64,
    left: u64,
    /// How many follow a record of another producer.
    behind_others: u64,
    fingerprints: HashSet<u64>,
    has_append_time: bool,
    /// Whether retention or compaction has removed whole batches, which may have been further copies.
    has_holes: bool,
    is_read_to_end: bool,
}

impl Locator<'_> {
    /// `offset_syncs` is the newest one. `at_switch` is the next sequence number that the switch has found.
    pub fn locate(&self, offset_syncs: OffsetSyncs, at_switch: Option<ProducerSequence>) -> Result<Located, Error> {
        let at_switch =
            at_switch.filter(|number| number.producer == offset_syncs.producer).map(|number| number.sequence);
        let mark = self.newest_true_mark(offset_syncs)?;
        if offset_syncs.hides_sequences {
            let is_cut_short = offset_syncs.newest().source > self.source.offsets.end;
            return Ok(Located { offset: mark.source, is_exact: false, late_copies: 0, is_cut_short });
        }
        let mut copies = self.copies_behind(offset_syncs.producer, mark)?;
        if copies.has_holes {
            copies.written = copies.written.max(at_switch.unwrap_or(0).saturating_sub(mark.sequence));
        }
        let mut located = self.pass(mark, &copies)?;
        located.is_exact &= copies.is_read_to_end && (!copies.has_holes || at_switch.is_some());
        located.late_copies = at_switch
            .map_or(copies.behind_others, |sequence| (mark.sequence + copies.written).saturating_sub(sequence));
        Ok(located)
    }

    fn newest_true_mark(&self, offset_syncs: OffsetSyncs) -> Result<OffsetSync, Error> {
        // The first mark can be far back. Without gaps, marks at growing distances spare reading everything since.
        let between =
            (10..40).filter_map(|power| offset_syncs.at_target_offset(offset_syncs.newest().target - (1 << power)));
        let marks: BTreeSet<OffsetSync> = offset_syncs.entries().iter().copied().chain(between).collect();
        for mark in marks.into_iter().rev() {
            if self.is_true(&offset_syncs, mark)? {
                return Ok(mark);
            }
        }
        Ok(offset_syncs.first())
    }

    /// Whether both clusters have the same record before a mark, unless retention or compaction has removed it.
    fn is_true(&self, offset_syncs: &OffsetSyncs, mark: OffsetSync) -> Result<bool, Error> {
        if mark.source > self.source.offsets.end || mark.target > self.target.offsets.end {
            return Ok(false);
        }
        let Some(copies) = self.target.batch_at(mark.target - 1)?.filter(|_| mark.sequence > 0) else {
            return Ok(true);
        };
        let header = copies.header;
        let sequence = i64::from(header.base_sequence) + (mark.target - header.base_offset);
        let is_other = header.producer != offset_syncs.producer || sequence != mark.sequence.cast_signed();
        if is_other && !offset_syncs.hides_sequences {
            return Ok(false);
        }
        let Some(originals) = self.source.batch_at(mark.source - 1)? else { return Ok(true) };
        let without_time = header.has_append_time();
        let copy = fingerprint_at(&copies, mark.target - 1, |record| {
            self.transform.fingerprint(Side::Target, record, without_time)
        });
        let original = fingerprint_at(&originals, self.last_kept_offset(&originals, mark.source), |record| {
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

    fn copies_behind(&self, producer: i64, mark: OffsetSync) -> Result<Copies, Error> {
        let mut copies = Copies::default();
        let mut next = ProducerSequence { producer, sequence: mark.sequence };
        let mut next_offset = mark.target;
        let mut foreign_bytes = 0;
        let mut has_others = false;
        let flow = self.target.each_batch(mark.target..i64::MAX, |batch, is_visible| {
            let header = batch.header;
            copies.has_holes |= header.base_offset > next_offset;
            next_offset = header.next_offset();
            if header.producer != next.producer && is_successor(header.producer, next.producer, next.sequence) {
                next = ProducerSequence { producer: header.producer, sequence: 0 };
            }
            let sequence =
                u64::try_from(i64::from(header.base_sequence) + i64::from(header.last_offset_delta) + 1).unwrap_or(0);
            if is_visible && header.producer == next.producer && sequence > next.sequence {
                copies.add(batch, self.transform, mark.target, sequence - next.sequence)?;
                copies.behind_others += if has_others { sequence - next.sequence } else { 0 };
                next.sequence = sequence;
            } else {
                has_others |= is_visible;
                foreign_bytes += batch.size();
            }
            let is_too_much = foreign_bytes > FOREIGN_BYTES_MAX || copies.left > COPIES_MAX;
            Ok(if is_too_much { ControlFlow::Break(()) } else { ControlFlow::Continue(()) })
        })?;
        copies.has_holes |= self.target.offsets.start > mark.target;
        copies.is_read_to_end = flow.is_continue();
        Ok(copies)
    }

    /// Passes the originals of the copies.
    fn pass(&self, mark: OffsetSync, copies: &Copies) -> Result<Located, Error> {
        let are_all_left = copies.left == copies.written;
        // Each copy had an offset of its own, also if the source has deleted it.
        let mut offset = self.source.offsets.start.clamp(mark.source, mark.source + copies.written.cast_signed());
        let mut passed = 0;
        // The offsets since the mark that certainly had no record to copy.
        let mut hidden = 0;
        let mut is_done = copies.written == 0;
        let _ = self.source.each_batch(mark.source..i64::MAX, |batch, is_visible| {
            if is_visible {
                batch.each_record(|record| {
                    if is_done || record.offset < mark.source {
                        return Ok(());
                    }
                    let Some(fingerprint) =
                        self.transform.fingerprint(Side::Source, &record, copies.has_append_time)?
                    else {
                        hidden += 1;
                        return Ok(());
                    };
                    let is_within_count = record.offset - mark.source - hidden < copies.written.cast_signed();
                    let is_copied = copies.fingerprints.contains(&fingerprint) || !are_all_left && is_within_count;
                    if is_copied {
                        offset = record.offset + 1;
                        passed += 1;
                    }
                    is_done = !is_copied || passed == copies.written;
                    Ok::<(), Damaged>(())
                })?;
            } else {
                hidden += batch.header.next_offset() - batch.header.base_offset.max(mark.source);
            }
            Ok(if is_done { ControlFlow::Break(()) } else { ControlFlow::Continue(()) })
        })?;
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
            Ok(())
        })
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
