//! What a search learns about a partition with identical offsets: whether the records beyond the mark have their source offsets. Pure.
//!
//! An owner sends a record only when the target has reached its offset. So a record can only be too late, and then something else takes
//! up an offset before it. It is in place if each offset since the mark has one of our numbers or a marker that was meant for it, or if
//! it directly follows such a marker. If the log cleaner has removed offsets in between, only the source can tell.

use std::ops::Range;

use bytes::Bytes;
use common::offset_syncs::{DivergedRange, OffsetSync, OffsetSyncs};
use kafka::batch::{Batch, Header};

#[derive(Clone, Debug)]
pub(super) struct Placement {
    /// Whether compaction removes records on both sides, so that they cannot be compared.
    pub is_compacted: bool,
    diverged: DivergedRange,
    /// Before the first record: where the target starts, and where the fillers there end.
    fillers: Option<Range<i64>>,
    /// Whether the batch at their end is still to be seen.
    pub reads_fillers: bool,
    /// The records before this offset are in place, and so many markers follow them.
    verified_until: i64,
    marker_count: i64,
    /// The offset after the last of these markers.
    markers_end: i64,
    /// Whether anything else was seen since the mark.
    has_other_batches: bool,
    is_displaced: bool,
    /// Whether the records can be in place, although the target alone does not show it.
    needs_comparison: bool,
    /// The last batch or marker with our producer id.
    pub last_own_header: Option<Header>,
    /// From the first record of another producer to the last one, or to the last filler behind it.
    foreign_offsets: Option<Range<i64>>,
}

/// The result of a search.
#[derive(Clone, PartialEq, Debug, Default)]
pub(super) struct PlacementResult {
    pub fillers: Option<Range<i64>>,
    /// Offsets that differ, or may differ.
    pub diverged_offsets: Vec<Range<i64>>,
    /// The offsets from the end of earlier records of others to the start of this route.
    pub gap_after_earlier_records: Option<Range<i64>>,
    /// Offsets that must be compared with the source.
    pub offsets_to_compare: Option<Range<i64>>,
    pub last_own_header: Option<Header>,
}

impl Placement {
    pub(super) fn new(offset_syncs: &OffsetSyncs, diverged: DivergedRange, is_compacted: bool) -> Self {
        let (first, newest) = (offset_syncs.first(), offset_syncs.newest());
        let reads_fillers = newest.sequence == 0 && first.target < first.source;
        Self {
            is_compacted,
            diverged,
            fillers: None,
            reads_fillers,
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

    /// The next offset to read while `reads_fillers` is set.
    pub(super) fn fillers_end(&self) -> i64 {
        self.fillers.as_ref().map_or(0, |fillers| fillers.end)
    }

    /// Whether the target has only fillers before this offset.
    pub(super) fn has_fillers_until(&self, offset: i64) -> bool {
        self.fillers.as_ref().is_some_and(|fillers| fillers.end == offset)
    }

    /// Takes in the batches from there on, in a target with these offsets.
    pub(super) fn read_leading_fillers(&mut self, mut batches: Bytes, offsets: Range<i64>) {
        let end = self.fillers_end().clamp(offsets.start, offsets.end.max(offsets.start));
        let fillers = self.fillers.insert(offsets.start..end);
        while let Some(batch) = Batch::take(&mut batches) {
            match batch.map(|batch| batch.header) {
                Ok(header) if header.next_offset() <= fillers.end => {}
                Ok(header) if header.is_filler() && header.base_offset <= fillers.end => {
                    fillers.end = header.next_offset()
                }
                _ => return self.reads_fillers = false,
            }
        }
        self.reads_fillers = fillers.end < offsets.end;
    }

    /// Starts at a mark.
    pub(super) fn begin(&mut self, OffsetSync { source, target, .. }: OffsetSync) {
        (self.verified_until, self.marker_count, self.markers_end, self.foreign_offsets) = (target, 0, target, None);
        self.is_displaced = target > source || self.diverged.until > source;
        self.needs_comparison = false;
        self.has_other_batches = false;
        self.last_own_header = None;
    }

    /// Takes in the first batch of a successor of the producer id. Without a marker, an owner may have left out a gap.
    pub(super) fn on_successor_batch(&mut self, header: &Header) {
        self.needs_comparison |= self.is_compacted && (header.is_control() || self.marker_count > 0);
    }

    /// Takes in a marker, or a batch of another producer id.
    pub(super) fn on_other_batch(&mut self, batch: &Batch) {
        let header = &batch.header;
        if header.base_offset < self.verified_until {
            return;
        }
        if batch.is_marker_in_place() {
            (self.marker_count, self.markers_end) = (self.marker_count + 1, header.next_offset());
            return;
        }
        self.has_other_batches |= !header.is_emptied_marker();
        if !header.is_control() && (self.foreign_offsets.is_some() || !header.is_filler()) {
            // In a gap they displace no record, but consumers read them.
            self.foreign_offsets.get_or_insert(header.base_offset..0).end = header.next_offset();
        }
    }

    /// Takes in our records at these offsets. Compaction has removed so many since the last ones.
    pub(super) fn on_own_records(&mut self, offsets: Range<i64>, compacted_records: i64) {
        let follows_marker = compacted_records == 0 && offsets.start == self.markers_end;
        let expected = self.verified_until + self.marker_count + compacted_records;
        if !follows_marker && offsets.start != expected {
            let may_be_cleaned = self.is_compacted && !self.has_other_batches && offsets.start > expected;
            self.needs_comparison |= may_be_cleaned;
            self.is_displaced |= !may_be_cleaned;
        }
        if !self.is_displaced {
            (self.verified_until, self.marker_count) = (offsets.end, 0);
        }
    }

    pub(super) fn is_in_place(&self) -> bool {
        !self.is_displaced
    }

    /// The result for a search from `sync` on, in which our last record has ended at `own_end_offset`. `first` is where counting started.
    pub(super) fn result(&self, first: OffsetSync, sync: OffsetSync, own_end_offset: i64) -> PlacementResult {
        let displaced_offsets =
            (self.is_displaced && own_end_offset > sync.target).then_some(self.verified_until..own_end_offset);
        // Another tool or route has copied them, and has not reached the offset of the source.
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
