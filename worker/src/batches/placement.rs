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
    reached: i64,
    markers: i64,
    /// The offset after the last of these markers.
    marked: i64,
    /// Whether anything else was seen since the mark.
    has_others: bool,
    is_displaced: bool,
    /// Whether the records can be in place, although the target alone does not show it.
    is_unproven: bool,
    /// The last batch or marker with our producer id.
    pub last_own: Option<Header>,
    /// From the first record of another producer to the last one, or to the last filler behind it.
    foreign: Option<Range<i64>>,
}

/// The result of a search.
#[derive(Clone, PartialEq, Debug, Default)]
pub(super) struct Placed {
    pub fillers: Option<Range<i64>>,
    /// Offsets that differ, or may differ.
    pub displaced: Vec<Range<i64>>,
    /// The offsets from the end of earlier records of others to the start of this route.
    pub after_earlier: Option<Range<i64>>,
    /// Offsets that must be compared with the source.
    pub unproven: Option<Range<i64>>,
    pub last_own: Option<Header>,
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
            reached: 0,
            markers: 0,
            marked: 0,
            is_displaced: false,
            is_unproven: false,
            last_own: None,
            has_others: false,
            foreign: None,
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
    pub(super) fn see_start(&mut self, mut batches: Bytes, offsets: Range<i64>) {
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
        (self.reached, self.markers, self.marked, self.foreign) = (target, 0, target, None);
        self.is_displaced = target > source || self.diverged.until > source;
        self.is_unproven = false;
        self.has_others = false;
        self.last_own = None;
    }

    /// Takes in the first batch of a successor of the producer id. Without a marker, an owner may have left out a gap.
    pub(super) fn see_successor(&mut self, header: &Header) {
        self.is_unproven |= self.is_compacted && (header.is_control() || self.markers > 0);
    }

    /// Takes in a marker, or a batch of another producer id.
    pub(super) fn see_other(&mut self, batch: &Batch) {
        let header = &batch.header;
        if header.base_offset < self.reached {
            return;
        }
        if batch.is_marker_in_place() {
            (self.markers, self.marked) = (self.markers + 1, header.next_offset());
            return;
        }
        self.has_others |= !header.is_emptied_marker();
        if !header.is_control() && (self.foreign.is_some() || !header.is_filler()) {
            // In a gap they displace no record, but consumers read them.
            self.foreign.get_or_insert(header.base_offset..0).end = header.next_offset();
        }
    }

    /// Takes in our records at these offsets. Compaction has removed so many since the last ones.
    pub(super) fn see_own(&mut self, offsets: Range<i64>, removed: i64) {
        let follows_marker = removed == 0 && offsets.start == self.marked;
        let expected = self.reached + self.markers + removed;
        if !follows_marker && offsets.start != expected {
            let may_be_cleaned = self.is_compacted && !self.has_others && offsets.start > expected;
            self.is_unproven |= may_be_cleaned;
            self.is_displaced |= !may_be_cleaned;
        }
        if !self.is_displaced {
            (self.reached, self.markers) = (offsets.end, 0);
        }
    }

    pub(super) fn is_in_place(&self) -> bool {
        !self.is_displaced
    }

    /// The result for a search from `mark` on, in which our last record has ended at `own_end`. `first` is where counting started.
    pub(super) fn placed(&self, first: OffsetSync, mark: OffsetSync, own_end: i64) -> Placed {
        let beyond = (self.is_displaced && own_end > mark.target).then_some(self.reached..own_end);
        // Another tool or route has copied them, and has not reached the offset of the source.
        let has_earlier = self.fillers.as_ref().is_some_and(|fillers| fillers.end < first.target);
        let is_unproven = self.is_unproven && !self.is_displaced && own_end > mark.source;
        Placed {
            fillers: self.fillers.clone(),
            displaced: [beyond, self.foreign.clone()].into_iter().flatten().collect(),
            after_earlier: has_earlier.then_some(first.target..first.source),
            unproven: is_unproven.then_some(mark.source..own_end),
            last_own: self.last_own,
        }
    }
}
