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
use super::placement::{Placement, PlacementResult};

/// With identical offsets, how often the search reads behind an end that keeps moving.
const TAIL_FETCHES_MAX: u32 = 10;

/// What is known so far.
#[derive(Clone, Debug)]
pub(super) struct Search {
    offset_syncs: OffsetSyncs,
    sync: OffsetSync,
    sync_index: usize,
    /// The next offset to read.
    next_offset: i64,
    /// Whether the batch before the mark was found, or cannot be expected.
    is_sync_confirmed: bool,
    /// Where to stop: the end of the partition when the search began.
    stop_offset: Option<i64>,
    /// How many records were found beyond the mark.
    records_after_sync: u64,
    /// The number of the record after them.
    next_sequence: ProducerSequence,
    digest: Digest,
    own_end_offset: i64,
    tail: UnreplicatedTail,
    /// With identical offsets: how often it reads behind the end again, and whether compaction has removed some of our records.
    placement: Option<Placement>,
    tail_fetches_left: u32,
    has_compacted_records: bool,
    has_seen_sequence: bool,
}

/// What to do about batches that the partition's leader has, and its replicas not yet. No reader sees them, but the leader checks
/// numbers against them.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum UnreplicatedTail {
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
    Fetch(i64),
    /// The answer has no batch, although the partition goes on. Ask again.
    Retry,
    Done(SearchResult),
}

/// The result of a search.
#[derive(Clone, PartialEq, Debug)]
pub(super) struct SearchResult {
    /// The newest mark that is still true.
    pub sync: OffsetSync,
    /// How many records the target has beyond the mark. They are at the source from the mark on.
    pub records_after_sync: u64,
    /// The number of the record after them.
    pub next_sequence: ProducerSequence,
    /// The end of the target partition.
    pub end: i64,
    /// Where the last of these records ends. Those of other producers can follow.
    pub own_end_offset: i64,
    /// The same records, to compare them with the source.
    pub digest: Digest,
    /// Whether the leader certainly had no further batches.
    pub is_complete: bool,
    /// Whether the numbers must start again.
    pub restarts_sequence: bool,
    /// Whether the target has returned a batch with our producer id and its sequence.
    pub has_seen_sequence: bool,
    /// Only with identical offsets.
    pub placement: Box<PlacementResult>,
}

impl Search {
    pub(super) fn new(offset_syncs: OffsetSyncs, tail: UnreplicatedTail) -> (Self, i64) {
        let mut search = Self {
            offset_syncs,
            sync: offset_syncs.newest(),
            sync_index: 0,
            next_offset: 0,
            is_sync_confirmed: false,
            stop_offset: None,
            records_after_sync: 0,
            next_sequence: ProducerSequence { producer: offset_syncs.producer, sequence: 0 },
            digest: Digest::default(),
            own_end_offset: 0,
            tail,
            placement: None,
            tail_fetches_left: 0,
            has_compacted_records: false,
            has_seen_sequence: false,
        };
        search.start_from(offset_syncs.newest());
        let next_offset = search.next_offset;
        (search, next_offset)
    }

    /// A search for a partition with identical offsets. A marker that waits for its replicas would be written twice, so it always reads
    /// behind the end.
    pub(super) fn with_identical_offsets(offset_syncs: OffsetSyncs, placement: Placement) -> (Self, i64) {
        let (search, next_offset) = Self::new(offset_syncs, UnreplicatedTail::Await);
        let next_offset = if placement.reads_fillers { placement.fillers_end() } else { next_offset };
        let mut search = Self { placement: Some(placement), tail_fetches_left: TAIL_FETCHES_MAX, ..search };
        search.start_from(offset_syncs.newest());
        (search, next_offset)
    }

    /// See `OffsetSyncs::hides_sequences`.
    pub(super) fn with_hidden_sequences(mut self, are_hidden: bool) -> Self {
        self.offset_syncs.hides_sequences = are_hidden;
        self
    }

    /// Starts at a mark. The batch before it must have our records or our marker, unless no record was written yet.
    fn start_from(&mut self, sync: OffsetSync) {
        let OffsetSync { sequence, target, .. } = sync;
        self.sync = sync;
        self.next_sequence = ProducerSequence { producer: self.offset_syncs.producer, sequence };
        self.is_sync_confirmed = sequence == 0 || target == 0;
        self.next_offset = if self.is_sync_confirmed { target } else { target - 1 };
        (self.records_after_sync, self.digest, self.own_end_offset, self.has_compacted_records) =
            (0, Digest::default(), target, false);
        self.placement.iter_mut().for_each(|placement| placement.begin(sync));
    }

    /// Goes on with the batches at the requested offset.
    pub(super) fn on_fetched(&mut self, fetched: Fetched) -> Step {
        let Fetched { batches, log_start_offset: start, last_stable_offset: end, .. } = fetched;
        if bug::is(Bug::TrustsCheckpoint) {
            return self.finish(self.sync.target, false);
        }
        if self.placement.as_ref().is_some_and(|placement| placement.reads_fillers) {
            return self.read_leading_fillers(batches, start..end);
        }
        let end = if batches.is_empty() && bug::is(Bug::EmptyIsEnd) { end.min(self.next_offset) } else { end };
        if self.tail == UnreplicatedTail::Awaiting {
            // If the end has moved, further batches can wait behind it.
            let later = if self.tail_fetches_left > 0 { UnreplicatedTail::Await } else { UnreplicatedTail::Ignore };
            self.tail = if end <= self.next_offset { UnreplicatedTail::Empty } else { later };
            self.tail_fetches_left = self.tail_fetches_left.saturating_sub(1);
            self.stop_offset = None;
            // Further fillers may have arrived.
            if let Some(placement) =
                self.placement.as_mut().filter(|it| end > self.next_offset && it.has_fillers_until(self.next_offset))
            {
                placement.reads_fillers = true;
            }
            return Step::Fetch(self.next_offset);
        }
        let stop_offset = *self.stop_offset.insert(self.stop_offset.map_or(end, |stop_offset| stop_offset.min(end)));
        let target = self.sync.target;
        if self.next_offset.max(target) > end {
            return self.try_older_sync(stop_offset);
        }
        if target < start {
            // The target has deleted what would tell. Nothing is lost if the numbers start again.
            return self.finish(stop_offset, true);
        }
        if self.next_offset < start {
            // Only the batch before the mark is deleted.
            (self.is_sync_confirmed, self.next_offset) = (true, start);
            return Step::Fetch(start);
        }
        let previous_offset = self.next_offset;
        match self.read_batches(batches) {
            Verdict::Truncated => self.try_older_sync(stop_offset),
            Verdict::SequenceGap => self.finish(stop_offset, true),
            Verdict::Consistent if self.next_offset >= stop_offset && self.tail == UnreplicatedTail::Await => {
                self.tail = UnreplicatedTail::Awaiting;
                Step::Fetch(self.next_offset + 1)
            }
            Verdict::Consistent if self.next_offset >= stop_offset => self.finish(stop_offset, false),
            Verdict::Consistent if self.next_offset == previous_offset => Step::Retry,
            Verdict::Consistent => Step::Fetch(self.next_offset),
        }
    }

    /// Passes the fillers at the start of the target, which are before the first record.
    fn read_leading_fillers(&mut self, batches: Bytes, offsets: Range<i64>) -> Step {
        let Some(placement) = &mut self.placement else { return Step::Retry };
        let previous_offset = placement.fillers_end();
        placement.read_leading_fillers(batches, offsets);
        let end = placement.fillers_end();
        if placement.reads_fillers {
            return if end == previous_offset { Step::Retry } else { Step::Fetch(end) };
        }
        self.start_from(OffsetSync { target: self.sync.target.max(end.min(self.sync.source)), ..self.sync });
        Step::Fetch(self.next_offset)
    }

    fn read_batches(&mut self, mut batches: Bytes) -> Verdict {
        while let Some(batch) = Batch::take(&mut batches) {
            // A damaged batch cannot confirm anything.
            let Ok(batch) = batch else { return Verdict::SequenceGap };
            self.has_seen_sequence |= batch.header.has_computed_sequence();
            let header = self.with_assumed_sequence(batch.header);
            if header.next_offset() <= self.next_offset {
                continue;
            }
            self.next_offset = header.next_offset();
            let OffsetSync { sequence, target, .. } = self.sync;
            let ProducerSequence { producer, sequence: written_records } = self.next_sequence;
            if header.base_offset >= target
                && header.producer != producer
                && is_successor(header.producer, producer, written_records)
            {
                self.next_sequence = ProducerSequence { producer: header.producer, sequence: 0 };
                if let Some(placement) = &mut self.placement {
                    placement.on_successor_batch(&header);
                }
            }
            let has_our_id = header.producer == self.next_sequence.producer;
            if has_our_id && let Some(placement) = &mut self.placement {
                placement.last_own_header = Some(header);
            }
            // Markers can have our producer id, but have no sequence.
            let is_ours = has_our_id && !header.is_control();
            // The first offset beyond the mark, and its number.
            let first = header.base_offset.max(target);
            let first_sequence = header.base_sequence.wrapping_add((first - header.base_offset) as i32) & i32::MAX;
            // If compaction has removed the batch before the mark, nothing can be compared.
            let confirms = || {
                is_ours && first_sequence == wire_sequence(sequence)
                    || batch.is_marker_in_place()
                    || header.is_emptied_marker()
            };
            if !std::mem::replace(&mut self.is_sync_confirmed, true) && header.base_offset < target && !confirms() {
                return Verdict::Truncated;
            }
            if !is_ours || header.next_offset() <= target {
                self.placement.iter_mut().for_each(|placement| placement.on_other_batch(&batch));
                continue;
            }
            let missing_records = first_sequence.wrapping_sub(self.next_sequence.wire_sequence()) & i32::MAX;
            // The number was used before: the target had forgotten its producer, and has the records twice.
            if missing_records > 1 << 30 {
                continue;
            }
            if missing_records > 0
                || !header.is_gapless()
                || self.digest.add_batch(&batch, first..self.next_offset).is_err()
            {
                if !self.placement.as_ref().is_some_and(|placement| placement.is_compacted) {
                    return Verdict::SequenceGap;
                }
                self.has_compacted_records = true;
            }
            let records = (self.next_offset - first).unsigned_abs() + u64::from(missing_records.unsigned_abs());
            self.records_after_sync += records;
            self.next_sequence.sequence += records;
            self.own_end_offset = self.next_offset;
            self.placement
                .iter_mut()
                .for_each(|placement| placement.on_own_records(first..self.next_offset, missing_records.into()));
        }
        Verdict::Consistent
    }

    /// At a target that hides sequences, each batch that can be ours counts as our next one. The comparison with the
    /// source shows whether that is true.
    fn with_assumed_sequence(&self, header: Header) -> Header {
        let is_foreign = header.is_transactional()
            || header.is_filler()
            || is_computed(header.producer) && header.producer != self.next_sequence.producer;
        if !self.offset_syncs.hides_sequences || is_foreign || header.has_computed_sequence() {
            return header;
        }
        let records_before_sync = self.sync.target.saturating_sub(header.base_offset).max(0);
        let base_sequence = self.next_sequence.wire_sequence().wrapping_sub(records_before_sync as i32);
        Header { producer: self.next_sequence.producer, base_sequence, ..header }
    }

    fn try_older_sync(&mut self, end: i64) -> Step {
        let syncs = self.offset_syncs.entries();
        let (first, current) = (syncs.len() - 1, self.sync);
        let Some(older) = (self.sync_index + 1..=first).find(|older| syncs[*older] != current) else {
            return self.finish(end, true);
        };
        self.sync_index = older;
        // The first mark can be far back. Usually the place of the end is known without reading everything since.
        let interpolated_sync =
            if older == first { self.offset_syncs.at_target_offset(end).filter(|sync| *sync != current) } else { None };
        if interpolated_sync.is_some() {
            self.sync_index = older - 1;
        }
        self.start_from(interpolated_sync.unwrap_or(syncs[older]));
        Step::Fetch(self.next_offset)
    }

    fn finish(&self, end: i64, restarts_sequence: bool) -> Step {
        let Self { offset_syncs, mut sync, mut records_after_sync, next_sequence, own_end_offset, digest, .. } = *self;
        let placement =
            self.placement.as_ref().map(|it| it.result(offset_syncs.first(), sync, own_end_offset)).unwrap_or_default();
        // Compacted records cannot be compared, but their offsets tell where the source continues.
        let offsets_show_position = self.placement.as_ref().is_some_and(|it| it.is_compacted && it.is_in_place())
            && !restarts_sequence
            && !offset_syncs.hides_sequences
            && next_sequence.producer == offset_syncs.producer;
        if offsets_show_position && records_after_sync > 0 {
            (sync, records_after_sync) =
                (OffsetSync { source: own_end_offset, sequence: next_sequence.sequence, target: own_end_offset }, 0);
        }
        Step::Done(SearchResult {
            sync,
            records_after_sync,
            next_sequence,
            end,
            own_end_offset,
            digest,
            is_complete: self.tail == UnreplicatedTail::Empty,
            restarts_sequence: restarts_sequence || self.has_compacted_records && !offsets_show_position,
            has_seen_sequence: self.has_seen_sequence,
            placement: Box::new(placement),
        })
    }
}

enum Verdict {
    Consistent,
    /// The target has lost the batch before the mark.
    Truncated,
    /// Numbers are missing.
    SequenceGap,
}

fn wire_sequence(sequence: u64) -> i32 {
    ProducerSequence { producer: 0, sequence }.wire_sequence()
}

#[cfg(test)]
#[path = "search_test.rs"]
mod tests;
