//! Checks during a search whether our records at the target are *in place*, which means at their source offsets. Only
//! routes with identical offsets need this. It does no I/O.
//!
//! A *search* fetches the target from an *offset sync* on: a source offset with its target offset and sequence.
//!
//! A worker sends a record only when the target has reached its offset. So a record can only get too high an offset (it
//! is *displaced*), and then something else has taken an offset before it. A record is in place if each offset since
//! the search's offset sync has one of our sequences or a transaction marker that was written for that offset, or if it
//! directly follows such a marker. If the log cleaner has removed offsets in between, the records must be compared with
//! the source.

use std::ops::Range;

use bytes::Bytes;
use common::offset_syncs::{DivergedRange, OffsetSync, OffsetSyncs};
use kafka_core::batch::{Batch, Header};

#[derive(Clone, Debug)]
pub(super) struct Placement {
    /// Whether compaction removes records on both sides, so that they cannot be compared.
    pub is_compacted: bool,
    diverged: DivergedRange,
    /// The placeholder records (fillers) from the target's log start offset on. Only set before the first record is
    /// copied.
    fillers: Option<Range<i64>>,
    /// Whether the search has yet to find the end of the fillers.
    pub is_reading_fillers: bool,
    /// The records before this offset are in place.
    verified_until: i64,
    /// The number of markers after `verified_until` that are at their intended offsets.
    marker_count: i64,
    /// The offset after the last of these markers.
    markers_end: i64,
    /// Whether there are batches after the offset sync that are neither our records nor such markers.
    has_other_batches: bool,
    is_displaced: bool,
    /// Whether the records can be in place, although the target alone does not show it.
    needs_comparison: bool,
    /// The last batch or marker with our producer id.
    pub last_own_header: Option<Header>,
    /// The offsets from the first record of another producer to its last one, or to the last filler after that.
    foreign_offsets: Option<Range<i64>>,
}

/// The result of a search.
#[derive(Clone, PartialEq, Debug, Default)]
pub(super) struct PlacementResult {
    pub fillers: Option<Range<i64>>,
    /// Offsets that differ, or may differ.
    pub diverged_offsets: Vec<Range<i64>>,
    /// If the target had records before this route: the offsets from their end to the route's start offset.
    pub gap_after_earlier_records: Option<Range<i64>>,
    /// Offsets that must be compared with the source.
    pub offsets_to_compare: Option<Range<i64>>,
    pub last_own_header: Option<Header>,
}

impl Placement {
    pub(super) fn new(offset_syncs: &OffsetSyncs, diverged: DivergedRange, is_compacted: bool) -> Self {
        let first = offset_syncs.first();
        let newest = offset_syncs.newest();
        let is_reading_fillers = newest.sequence == 0 && first.target < first.source;
        Self {
            is_compacted,
            diverged,
            fillers: None,
            is_reading_fillers,
            verified_until: 0,
            marker_count: 0,
            markers_end: 0,
            is_displaced: false,
            needs_comparison: false,
            last_own_header: None,
            has_other_batches: false,
            foreign_offsets: None,
        }
    }

    /// The next offset to read while `is_reading_fillers` is set.
    pub(super) fn fillers_end(&self) -> i64 {
        self.fillers.as_ref().map_or(0, |fillers| fillers.end)
    }

    /// Whether the target has only fillers before this offset.
    pub(super) fn has_fillers_until(&self, offset: i64) -> bool {
        self.fillers.as_ref().is_some_and(|fillers| fillers.end == offset)
    }

    /// Handles the batches from `fillers_end` on. `offsets` is the target's range from log start offset to end offset.
    pub(super) fn read_leading_fillers(&mut self, mut batches: Bytes, offsets: Range<i64>) {
        let end = self.fillers_end().clamp(offsets.start, offsets.end.max(offsets.start));
        let fillers = self.fillers.insert(offsets.start..end);
        while let Some(batch) = Batch::take(&mut batches) {
            match batch.map(|batch| batch.header) {
                Ok(header) if header.next_offset() <= fillers.end => {}
                Ok(header) if header.is_filler() && header.base_offset <= fillers.end => {
                    fillers.end = header.next_offset()
                }
                _ => {
                    self.is_reading_fillers = false;
                    return;
                }
            }
        }
        self.is_reading_fillers = fillers.end < offsets.end;
    }

    /// Starts the check at an offset sync.
    pub(super) fn begin(&mut self, OffsetSync { source, target, .. }: OffsetSync) {
        self.verified_until = target;
        self.marker_count = 0;
        self.markers_end = target;
        self.foreign_offsets = None;
        self.is_displaced = target > source || self.diverged.until > source;
        self.needs_comparison = false;
        self.has_other_batches = false;
        self.last_own_header = None;
    }

    /// Handles the first batch after a change of our producer id. If no marker comes with the change, the worker may
    /// have given up filling a gap.
    pub(super) fn on_successor_batch(&mut self, header: &Header) {
        self.needs_comparison |= self.is_compacted && (header.is_control() || self.marker_count > 0);
    }

    /// Handles a marker, or a batch of another producer id.
    pub(super) fn on_other_batch(&mut self, batch: &Batch) {
        let header = &batch.header;
        if header.base_offset < self.verified_until {
            return;
        }
        if batch.is_marker_at_intended_offset() {
            self.marker_count += 1;
            self.markers_end = header.next_offset();
            return;
        }
        self.has_other_batches |= !header.is_emptied_marker();
        if !header.is_control() && (self.foreign_offsets.is_some() || !header.is_filler()) {
            // Foreign records inside a gap displace none of ours, but they diverge because consumers read them.
            let start = self.foreign_offsets.as_ref().map_or(header.base_offset, |offsets| offsets.start);
            self.foreign_offsets = Some(start..header.next_offset());
        }
    }

    /// Handles our records at these offsets. Compaction has removed `compacted_records` since our previous batch.
    pub(super) fn on_own_records(&mut self, offsets: Range<i64>, compacted_records: i64) {
        let follows_marker = compacted_records == 0 && offsets.start == self.markers_end;
        let expected = self.verified_until + self.marker_count + compacted_records;
        if !follows_marker && offsets.start != expected {
            let may_be_cleaned = self.is_compacted && !self.has_other_batches && offsets.start > expected;
            self.needs_comparison |= may_be_cleaned;
            self.is_displaced |= !may_be_cleaned;
        }
        if !self.is_displaced {
            self.verified_until = offsets.end;
            self.marker_count = 0;
        }
    }

    pub(super) fn is_in_place(&self) -> bool {
        !self.is_displaced
    }

    /// The result of a search from `sync` on, in which our last record ends at `own_end_offset`. `first` is the oldest
    /// offset sync.
    pub(super) fn result(&self, first: OffsetSync, sync: OffsetSync, own_end_offset: i64) -> PlacementResult {
        let displaced_offsets =
            (self.is_displaced && own_end_offset > sync.target).then_some(self.verified_until..own_end_offset);
        // Another tool or route has written records to the target, and they end below this route's start offset.
        let has_earlier_records = self.fillers.as_ref().is_some_and(|fillers| fillers.end < first.target);
        let needs_comparison = self.needs_comparison && !self.is_displaced && own_end_offset > sync.source;
        PlacementResult {
            fillers: self.fillers.clone(),
            diverged_offsets: [displaced_offsets, self.foreign_offsets.clone()].into_iter().flatten().collect(),
            gap_after_earlier_records: has_earlier_records.then_some(first.target..first.source),
            offsets_to_compare: needs_comparison.then_some(sync.source..own_end_offset),
            last_own_header: self.last_own_header,
        }
    }
}
