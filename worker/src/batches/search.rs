//! Finds out which of our records a target partition has. Pure: the headers of its batches tell.
//!
//! ```text
//!   target   … [ours 90..99] | [ours 100..104] [other] [ours 105..109] | end
//!                            mark: 100                 -> 10 records beyond the mark
//! ```
//!
//! Starts at the newest mark of the trail. If the target does not have the batch before a mark any more, it has lost its latest
//! records, and an older mark is tried. Follows the producer id to its successors.

use std::ops::Range;

use bytes::Bytes;
use common::bug::{self, Bug};
use common::offset_syncs::{OffsetSync, OffsetSyncs, is_computed, is_successor};
use kafka::batch::{Batch, Header, ProducerSequence};
use kafka::client::batches::Fetched;

use super::digest::Digest;
use super::placement::{Placed, Placement};

/// With identical offsets, how often the search reads behind an end that keeps moving.
const AWAITS_MAX: u32 = 10;

/// What is known so far.
#[derive(Clone, Debug)]
pub(super) struct Search {
    offset_syncs: OffsetSyncs,
    mark: OffsetSync,
    mark_index: usize,
    /// The next offset to read.
    next: i64,
    /// Whether the batch before the mark was found, or cannot be expected.
    is_confirmed: bool,
    /// Where to stop: the end of the partition when the search began.
    until: Option<i64>,
    /// How many records were found beyond the mark.
    beyond: u64,
    /// The number of the record after them.
    number: ProducerSequence,
    digest: Digest,
    own_end: i64,
    tail: Tail,
    /// With identical offsets: how often it reads behind the end again, and whether compaction has removed some of our records.
    placement: Option<Placement>,
    awaits_left: u32,
    has_holes: bool,
    has_seen_sequence: bool,
}

/// What to do about batches that the partition's leader has, and its replicas not yet. No reader sees them, but the leader checks
/// numbers against them.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Tail {
    /// They only cause a refusal, and another search.
    Ignore,
    /// Read behind the end. The answer comes when they are replicated, or at once if there are none.
    Await,
    /// That request is open.
    Awaiting,
    /// The leader had nothing behind the end.
    Empty,
}

/// What to do next.
#[derive(Clone, PartialEq, Debug)]
pub(super) enum Step {
    /// Read the target from this offset on.
    Read(i64),
    /// The answer has no batch, although the partition goes on. Ask again.
    Again,
    Done(Found),
}

/// The result of a search.
#[derive(Clone, PartialEq, Debug)]
pub(super) struct Found {
    /// The newest mark that is still true.
    pub mark: OffsetSync,
    /// How many records the target has beyond the mark. They are at the source from the mark on.
    pub beyond: u64,
    /// The number of the record after them.
    pub number: ProducerSequence,
    /// The end of the target partition.
    pub end: i64,
    /// Where the last of these records ends. Those of other producers can follow.
    pub own_end: i64,
    /// The same records, to compare them with the source.
    pub digest: Digest,
    /// Whether the leader certainly had no further batches.
    pub is_complete: bool,
    /// Whether the numbers must start again.
    pub starts_again: bool,
    /// Whether the target has returned a batch with our producer id and its sequence.
    pub has_seen_sequence: bool,
    /// Only with identical offsets.
    pub placed: Box<Placed>,
}

impl Search {
    pub(super) fn new(offset_syncs: OffsetSyncs, tail: Tail) -> (Self, i64) {
        let mut search = Self {
            offset_syncs,
            mark: offset_syncs.newest(),
            mark_index: 0,
            next: 0,
            is_confirmed: false,
            until: None,
            beyond: 0,
            number: ProducerSequence { producer: offset_syncs.producer, sequence: 0 },
            digest: Digest::default(),
            own_end: 0,
            tail,
            placement: None,
            awaits_left: 0,
            has_holes: false,
            has_seen_sequence: false,
        };
        search.try_mark(offset_syncs.newest());
        let next = search.next;
        (search, next)
    }

    /// A search for a partition with identical offsets. A marker that waits for its replicas would be written twice, so it always reads
    /// behind the end.
    pub(super) fn with_offsets(offset_syncs: OffsetSyncs, placement: Placement) -> (Self, i64) {
        let (search, next) = Self::new(offset_syncs, Tail::Await);
        let next = if placement.reads_fillers { placement.fillers_end() } else { next };
        let mut search = Self { placement: Some(placement), awaits_left: AWAITS_MAX, ..search };
        search.try_mark(offset_syncs.newest());
        (search, next)
    }

    /// See `OffsetSyncs::hides_sequences`.
    pub(super) fn with_hidden_sequences(mut self, are_hidden: bool) -> Self {
        self.offset_syncs.hides_sequences = are_hidden;
        self
    }

    /// Starts at a mark. The batch before it must have our records or our marker, unless no record was written yet.
    fn try_mark(&mut self, mark: OffsetSync) {
        let OffsetSync { sequence, target, .. } = mark;
        self.mark = mark;
        self.number = ProducerSequence { producer: self.offset_syncs.producer, sequence };
        self.is_confirmed = sequence == 0 || target == 0;
        self.next = if self.is_confirmed { target } else { target - 1 };
        (self.beyond, self.digest, self.own_end, self.has_holes) = (0, Digest::default(), target, false);
        self.placement.iter_mut().for_each(|placement| placement.begin(mark));
    }

    /// Goes on with the batches at the requested offset.
    pub(super) fn see(&mut self, fetched: Fetched) -> Step {
        let Fetched { batches, log_start_offset: start, last_stable_offset: end, .. } = fetched;
        if bug::is(Bug::TrustsCheckpoint) {
            return self.done(self.mark.target, false);
        }
        if self.placement.as_ref().is_some_and(|placement| placement.reads_fillers) {
            return self.see_start(batches, start..end);
        }
        let end = if batches.is_empty() && bug::is(Bug::EmptyIsEnd) { end.min(self.next) } else { end };
        if self.tail == Tail::Awaiting {
            // If the end has moved, further batches can wait behind it.
            let later = if self.awaits_left > 0 { Tail::Await } else { Tail::Ignore };
            self.tail = if end <= self.next { Tail::Empty } else { later };
            self.awaits_left = self.awaits_left.saturating_sub(1);
            self.until = None;
            // Further fillers may have arrived.
            if let Some(placement) =
                self.placement.as_mut().filter(|it| end > self.next && it.has_fillers_until(self.next))
            {
                placement.reads_fillers = true;
            }
            return Step::Read(self.next);
        }
        let until = *self.until.insert(self.until.map_or(end, |until| until.min(end)));
        let target = self.mark.target;
        if self.next.max(target) > end {
            return self.try_older(until);
        }
        if target < start {
            // The target has deleted what would tell. Nothing is lost if the numbers start again.
            return self.done(until, true);
        }
        if self.next < start {
            // Only the batch before the mark is deleted.
            (self.is_confirmed, self.next) = (true, start);
            return Step::Read(start);
        }
        let before = self.next;
        match self.read(batches) {
            Verdict::Lost => self.try_older(until),
            Verdict::Gap => self.done(until, true),
            Verdict::Fine if self.next >= until && self.tail == Tail::Await => {
                self.tail = Tail::Awaiting;
                Step::Read(self.next + 1)
            }
            Verdict::Fine if self.next >= until => self.done(until, false),
            Verdict::Fine if self.next == before => Step::Again,
            Verdict::Fine => Step::Read(self.next),
        }
    }

    /// Passes the fillers at the start of the target, which are before the first record.
    fn see_start(&mut self, batches: Bytes, offsets: Range<i64>) -> Step {
        let Some(placement) = &mut self.placement else { return Step::Again };
        let before = placement.fillers_end();
        placement.see_start(batches, offsets);
        let end = placement.fillers_end();
        if placement.reads_fillers {
            return if end == before { Step::Again } else { Step::Read(end) };
        }
        self.try_mark(OffsetSync { target: self.mark.target.max(end.min(self.mark.source)), ..self.mark });
        Step::Read(self.next)
    }

    fn read(&mut self, mut batches: Bytes) -> Verdict {
        while let Some(batch) = Batch::take(&mut batches) {
            // A damaged batch cannot confirm anything.
            let Ok(batch) = batch else { return Verdict::Gap };
            self.has_seen_sequence |= batch.header.has_computed_sequence();
            let header = self.with_assumed_sequence(batch.header);
            if header.next_offset() <= self.next {
                continue;
            }
            self.next = header.next_offset();
            let OffsetSync { sequence, target, .. } = self.mark;
            let ProducerSequence { producer, sequence: written } = self.number;
            if header.base_offset >= target
                && header.producer != producer
                && is_successor(header.producer, producer, written)
            {
                self.number = ProducerSequence { producer: header.producer, sequence: 0 };
                if let Some(placement) = &mut self.placement {
                    placement.see_successor(&header);
                }
            }
            let has_our_id = header.producer == self.number.producer;
            if has_our_id && let Some(placement) = &mut self.placement {
                placement.last_own = Some(header);
            }
            // Markers can have our producer id, but have no sequence.
            let is_ours = has_our_id && !header.is_control();
            // The first offset beyond the mark, and its number.
            let first = header.base_offset.max(target);
            let number = header.base_sequence.wrapping_add((first - header.base_offset) as i32) & i32::MAX;
            // If compaction has removed the batch before the mark, nothing can be compared.
            let confirms =
                || is_ours && number == wire(sequence) || batch.is_marker_in_place() || header.is_emptied_marker();
            if !std::mem::replace(&mut self.is_confirmed, true) && header.base_offset < target && !confirms() {
                return Verdict::Lost;
            }
            if !is_ours || header.next_offset() <= target {
                self.placement.iter_mut().for_each(|placement| placement.see_other(&batch));
                continue;
            }
            let removed = number.wrapping_sub(self.number.wire_sequence()) & i32::MAX;
            // The number was used before: the target had forgotten its producer, and has the records twice.
            if removed > 1 << 30 {
                continue;
            }
            if removed > 0 || !header.is_gapless() || self.digest.add_batch(&batch, first..self.next).is_err() {
                if !self.placement.as_ref().is_some_and(|placement| placement.is_compacted) {
                    return Verdict::Gap;
                }
                self.has_holes = true;
            }
            let records = (self.next - first).unsigned_abs() + u64::from(removed.unsigned_abs());
            self.beyond += records;
            self.number.sequence += records;
            self.own_end = self.next;
            self.placement.iter_mut().for_each(|placement| placement.see_own(first..self.next, removed.into()));
        }
        Verdict::Fine
    }

    /// At a target that hides sequences, each batch that can be ours counts as our next one. The comparison with the
    /// source shows whether that is true.
    fn with_assumed_sequence(&self, header: Header) -> Header {
        let is_of_other = header.is_transactional()
            || header.is_filler()
            || is_computed(header.producer) && header.producer != self.number.producer;
        if !self.offset_syncs.hides_sequences || is_of_other || header.has_computed_sequence() {
            return header;
        }
        let before_mark = self.mark.target.saturating_sub(header.base_offset).max(0);
        let base_sequence = self.number.wire_sequence().wrapping_sub(before_mark as i32);
        Header { producer: self.number.producer, base_sequence, ..header }
    }

    fn try_older(&mut self, end: i64) -> Step {
        let marks = self.offset_syncs.entries();
        let (first, current) = (marks.len() - 1, self.mark);
        let Some(older) = (self.mark_index + 1..=first).find(|older| marks[*older] != current) else {
            return self.done(end, true);
        };
        self.mark_index = older;
        // The first mark can be far back. Usually the place of the end is known without reading everything since.
        let known =
            if older == first { self.offset_syncs.at_target_offset(end).filter(|mark| *mark != current) } else { None };
        if known.is_some() {
            self.mark_index = older - 1;
        }
        self.try_mark(known.unwrap_or(marks[older]));
        Step::Read(self.next)
    }

    fn done(&self, end: i64, starts_again: bool) -> Step {
        let Self { offset_syncs, mut mark, mut beyond, number, own_end, digest, .. } = *self;
        let placed =
            self.placement.as_ref().map(|it| it.placed(offset_syncs.first(), mark, own_end)).unwrap_or_default();
        // Compacted records cannot be compared, but their offsets tell where the source continues.
        let is_told = self.placement.as_ref().is_some_and(|it| it.is_compacted && it.is_in_place())
            && !starts_again
            && !offset_syncs.hides_sequences
            && number.producer == offset_syncs.producer;
        if is_told && beyond > 0 {
            (mark, beyond) = (OffsetSync { source: own_end, sequence: number.sequence, target: own_end }, 0);
        }
        Step::Done(Found {
            mark,
            beyond,
            number,
            end,
            own_end,
            digest,
            is_complete: self.tail == Tail::Empty,
            starts_again: starts_again || self.has_holes && !is_told,
            has_seen_sequence: self.has_seen_sequence,
            placed: Box::new(placed),
        })
    }
}

enum Verdict {
    Fine,
    /// The target has lost the batch before the mark.
    Lost,
    /// Numbers are missing.
    Gap,
}

fn wire(sequence: u64) -> i32 {
    ProducerSequence { producer: 0, sequence }.wire_sequence()
}

#[cfg(test)]
#[path = "search_test.rs"]
mod tests;
