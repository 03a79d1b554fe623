//! Maps source offsets of one partition to target offsets, as far as that is possible without reading records. It does
//! no I/O.
//!
//! A *route* replicates topics from a source cluster to a target cluster. It commits its progress like a consumer, and
//! the metadata of each commit contains offset syncs. Each has a source offset, its target offset, and a sequence,
//! which counts the records copied before it. If all three grow by the same amount between two offset syncs, the range
//! is *gapless*, and each target offset in it can be computed.
//!
//! A *reversed* map translates against the route's direction. Its offset syncs have source and target exchanged.

use std::ops::Range;

use common::offset_syncs::{OffsetSync, OffsetSyncs};
use common::record_rules::RuleHistory;

use super::log_index::CopyMatcher;
use super::offset::{SourceOffset, TargetOffset, TypedSync};

/// How many offset syncs are kept for a partition.
const SYNCS_MAX: usize = 256;

/// The collected offset syncs of a partition, the oldest one first.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct OffsetMap {
    /// Whether the source of this map has the copies, and its target the originals.
    pub is_reversed: bool,
    /// Recognises the copies at the source of this map, if another map covers the records of the opposite flow.
    pub(crate) copies: Option<CopyMatcher>,
    /// Whether it is unknown which batches with computed producer ids the route has left out.
    pub(crate) lacks_filter: bool,
    /// The target offset from which stranded records can have replaced originals.
    pub stranded_from: Option<TargetOffset>,
    /// The producer id under which the records were copied.
    pub producer: i64,
    /// See `OffsetSyncs::rewinds`.
    rewinds: u8,
    /// Whether the target returns batches without the producer id or the sequence with which they were written.
    pub hides_sequences: bool,
    /// Which records were copied. Only a search needs that.
    pub rules: RuleHistory,
    /// The offset up to which all originals are copied. It is at the source of the route, also in a reversed map.
    committed_offset: i64,
    syncs: Vec<TypedSync>,
    /// The offset syncs of the last commit, if the route gives each record the same offset as at the source.
    identical_offset_syncs: Option<OffsetSyncs>,
}

/// The target offset of a source offset.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Mapping {
    At(TargetOffset),
    /// The offset is between these offset syncs, in a range with gaps. Records must be counted.
    Between(TypedSync, TypedSync),
    /// The offset is before this offset sync, which is the first one. Records must be compared.
    Before(TypedSync),
    /// The partition has no offset syncs. Only a route with `--engine batches` commits them.
    Unknown,
}

impl OffsetMap {
    pub fn new(is_reversed: bool) -> Self {
        Self { is_reversed, ..Self::default() }
    }

    /// Adds the offset syncs of a route's committed offset. Returns whether earlier translations are still valid.
    pub fn update(&mut self, next_offset: i64, offset_syncs: &OffsetSyncs) -> bool {
        let is_continued = self.producer == offset_syncs.producer && self.rewinds == offset_syncs.rewinds();
        if !is_continued {
            *self = Self {
                producer: offset_syncs.producer,
                rewinds: offset_syncs.rewinds(),
                ..Self::new(self.is_reversed)
            };
        }
        self.committed_offset = next_offset;
        self.identical_offset_syncs = offset_syncs.diverged.is_some().then_some(*offset_syncs);
        self.hides_sequences = offset_syncs.hides_sequences;
        let entries = Vec::from_iter(offset_syncs.entries().iter().map(|sync| self.oriented(*sync)));
        // Checkpoints and the workers of earlier releases count no rewinds. A loss then shows only as a contradiction.
        let newest = offset_syncs.newest();
        let is_valid = |existing: &TypedSync| {
            existing.sequence <= newest.sequence && entries.iter().all(|sync| are_consistent(*existing, *sync))
        };
        let count_before = self.syncs.len();
        self.syncs.retain(is_valid);
        let all_were_valid = self.syncs.len() == count_before;
        // The newest offset sync passes left-out batches. The one directly after the last copy can end a gapless range.
        let after_last_copy = self.syncs.iter().copied().find(|existing| {
            let OffsetSync { source, sequence, target } = self.of_route(*existing);
            sequence == newest.sequence && target == newest.target && source < newest.source
        });
        self.syncs.retain(|existing| existing.sequence < newest.sequence);
        for sync in entries.into_iter().chain(after_last_copy) {
            self.add(sync);
        }
        is_continued && all_were_valid
    }

    /// Converts an offset sync of the route to one of this map.
    fn oriented(&self, sync: OffsetSync) -> TypedSync {
        TypedSync::new(self.swap_if_reversed(sync))
    }

    /// Converts an offset sync of this map to one of the route.
    fn of_route(&self, sync: TypedSync) -> OffsetSync {
        self.swap_if_reversed(sync.get())
    }

    fn swap_if_reversed(&self, sync: OffsetSync) -> OffsetSync {
        if self.is_reversed { OffsetSync { source: sync.target, target: sync.source, ..sync } } else { sync }
    }

    /// Whether the logs show which records were copied after this offset sync.
    pub fn can_count_from(&self, sync: TypedSync) -> bool {
        self.of_route(sync).source >= self.rules.known_from() && !(self.is_reversed && self.hides_sequences)
    }

    /// Adds an offset sync, and drops those in the middle of a gapless range, which are redundant.
    pub fn add(&mut self, sync: TypedSync) {
        // While a route compares existing records, its first offset sync has a greater target than its newest one.
        let is_comparing = self.identical_offset_syncs.is_some_and(|syncs| syncs.uncompared().is_some());
        let key = |sync: TypedSync| if is_comparing { TypedSync { target: TargetOffset::ZERO, ..sync } } else { sync };
        let index = self.syncs.partition_point(|existing| key(*existing) < key(sync));
        if self.syncs.get(index) == Some(&sync) {
            return;
        }
        self.syncs.insert(index, sync);
        // Only the new offset sync and its neighbours can have become redundant.
        for middle in (index.max(2) - 1..=index + 1).rev() {
            if let Some(&[before, between, after]) = self.syncs.get(middle - 1..middle + 2)
                && before.is_gapless_to(between)
                && between.is_gapless_to(after)
            {
                self.syncs.remove(middle);
            }
        }
        if self.syncs.len() > SYNCS_MAX {
            // Every second offset sync is dropped. The first and the newest one stay.
            let newest = self.syncs.pop();
            self.syncs = self.syncs.iter().copied().step_by(2).chain(newest).collect();
        }
    }

    /// Locates the copy of the first record at or after this source offset.
    pub fn locate(&self, source: SourceOffset) -> Mapping {
        if self
            .identical_offset_syncs
            .is_some_and(|offset_syncs| offset_syncs.is_identical_at(source.get(), self.committed_offset))
        {
            return Mapping::At(TargetOffset::new(source.get()));
        }
        let after = self.syncs.partition_point(|sync| sync.source <= source);
        let Some(before) = after.checked_sub(1).map(|index| self.syncs[index]) else {
            return self.syncs.first().map_or(Mapping::Unknown, |first| Mapping::Before(*first));
        };
        match self.syncs.get(after) {
            _ if before.source == source => Mapping::At(before.target),
            Some(after) if before.is_gapless_to(*after) => Mapping::At(before.target + (source - before.source)),
            Some(after) => Mapping::Between(before, *after),
            // The records after the newest offset sync are not copied yet.
            None => Mapping::At(before.target),
        }
    }

    /// Like `locate`, if any offset between the previous copy and the next one will do.
    pub fn locate_any(&self, source: SourceOffset) -> Mapping {
        match self.locate(source) {
            Mapping::Between(before, after)
                if before.sequence == after.sequence && self.identical_offset_syncs.is_none() =>
            {
                Mapping::At(before.target)
            }
            mapping => mapping,
        }
    }

    /// Like `locate`, for a partition that other routes write, too. Their records can be between an offset sync and
    /// this route's next copy, so even the source offset of an offset sync can need a search.
    pub fn locate_next_copy(&self, source: SourceOffset) -> Mapping {
        if self.identical_offset_syncs.is_some() {
            return self.locate(source);
        }
        let sync = self.syncs.iter().rfind(|sync| sync.source == source);
        match sync.and_then(|sync| Some((*sync, self.sync_after(sync.sequence)?))) {
            Some((sync, after)) if !sync.is_gapless_to(after) => Mapping::Between(sync, after),
            _ => self.locate(source),
        }
    }

    /// The first offset sync after the copy with this sequence.
    pub fn sync_after(&self, sequence: u64) -> Option<TypedSync> {
        self.syncs.iter().find(|sync| sync.sequence > sequence).copied()
    }

    pub fn first_sync(&self) -> Option<TypedSync> {
        self.syncs.first().copied()
    }

    pub fn newest_sync(&self) -> Option<TypedSync> {
        self.syncs.last().copied()
    }

    /// A target offset at or before the translation of `source`. `None` if no offset sync precedes `source`.
    pub fn lower_bound(&self, source: SourceOffset) -> Option<TargetOffset> {
        match self.locate(source) {
            Mapping::At(offset) => Some(offset),
            Mapping::Between(before, after) => {
                // The bound assumes that each source offset from here to the next offset sync had a record.
                let records = (after.sequence - before.sequence).saturating_sub(after.source.abs_diff(source));
                Some(before.target + records.cast_signed())
            }
            Mapping::Before(_) | Mapping::Unknown => None,
        }
    }

    /// The target offsets at which no other producer has written, in ascending order.
    pub fn exclusive_ranges(&self) -> Vec<Range<TargetOffset>> {
        let pairs = self.syncs.iter().zip(self.syncs.iter().skip(1));
        let exclusive =
            pairs.filter(|(from, to)| to.target.abs_diff(from.target) == to.sequence.abs_diff(from.sequence));
        exclusive.map(|(from, to)| from.target..to.target).collect()
    }

    /// Whether everything before this source offset is copied.
    pub fn has_copied(&self, source: SourceOffset) -> bool {
        source.get() <= self.committed_offset
    }
}

/// Whether both logs have enough offsets between two offset syncs for the records that were copied between them.
pub(crate) fn are_consistent(one: TypedSync, other: TypedSync) -> bool {
    let (from, to) = if one.sequence <= other.sequence { (one, other) } else { (other, one) };
    let records = (to.sequence - from.sequence).cast_signed();
    records == 0 || to.source - from.source >= records && to.target - from.target >= records
}

#[cfg(test)]
mod tests {
    use super::*;

    fn sync(source: i64, sequence: u64, target: i64) -> TypedSync {
        TypedSync::new(OffsetSync { source, sequence, target })
    }

    fn at(target: i64) -> Mapping {
        Mapping::At(TargetOffset::new(target))
    }

    fn offset_map(syncs: &[TypedSync]) -> OffsetMap {
        let mut offset_map = OffsetMap::default();
        for sync in syncs {
            offset_map.add(*sync);
        }
        offset_map
    }

    #[test]
    fn between_syncs_without_gaps_every_offset_is_computed() {
        let offset_map = offset_map(&[sync(10, 0, 100), sync(500, 490, 590), sync(1_000, 990, 1_090)]);
        assert_eq!(offset_map.syncs.len(), 2, "the one in the middle is redundant");
        for (source, expected) in [(10, 100), (11, 101), (500, 590), (999, 1_089), (1_000, 1_090), (2_000, 1_090)] {
            assert_eq!(offset_map.locate(SourceOffset::new(source)), at(expected), "{source}");
        }
        assert_eq!(offset_map.locate(SourceOffset::new(9)), Mapping::Before(sync(10, 0, 100)));
        assert_eq!(OffsetMap::default().locate(SourceOffset::new(0)), Mapping::Unknown);
    }

    #[test]
    fn a_redundant_sync_is_dropped_in_any_order() {
        let [first, middle, last] = [sync(0, 0, 0), sync(5, 5, 5), sync(9, 9, 9)];
        let after_gap = sync(20, 10, 10);
        for order in
            [[after_gap, first, middle, last], [after_gap, first, last, middle], [after_gap, last, middle, first]]
        {
            assert_eq!(offset_map(&order).syncs, [first, last, after_gap], "{order:?}");
        }
    }

    #[test]
    fn between_syncs_with_gaps_records_must_be_counted() {
        // The gaps are control records at the source, records of other producers at the target, or both.
        for (source, target) in [(120, 100), (100, 120), (120, 120)] {
            let from = sync(0, 0, 0);
            let to = sync(source, 100, target);
            let offset_map = offset_map(&[from, to]);
            assert_eq!(offset_map.locate(SourceOffset::new(50)), Mapping::Between(from, to));
            assert_eq!(
                (offset_map.locate(SourceOffset::new(0)), offset_map.locate(SourceOffset::new(source))),
                (at(0), at(target))
            );
        }
    }

    #[test]
    fn syncs_that_restart_or_go_back_replace_the_collected_ones() {
        let mut offset_syncs = OffsetSyncs::begin("a", 0, 0);
        let mut offset_map = OffsetMap::default();
        for second in 1..=100 {
            offset_syncs.advance_to(sync(second * 11, second.cast_unsigned() * 10, second * 10).get());
            offset_syncs.rotate();
            offset_map.update(second * 11 + 1, &offset_syncs);
        }
        assert!(offset_map.syncs.len() > 90, "{offset_map:?}");
        assert!(offset_map.has_copied(SourceOffset::new(1_101)) && !offset_map.has_copied(SourceOffset::new(1_102)));
        assert!(offset_map.update(1_101, &offset_syncs));
        offset_syncs.rewind_to(offset_syncs.entries()[2]);
        assert!(!offset_map.update(0, &offset_syncs));
        assert_eq!(offset_map.syncs.last(), Some(&TypedSync::new(offset_syncs.newest())));
        let other = OffsetSyncs::begin("b", 7, 9);
        assert!(!offset_map.update(0, &other));
        assert_eq!(offset_map.syncs, [sync(7, 0, 9)]);
    }

    #[test]
    fn syncs_from_before_a_loss_are_dropped_when_the_copy_has_passed_them() {
        let mut offset_syncs = OffsetSyncs::begin("a", 0, 0);
        let mut offset_map = OffsetMap::default();
        // Fifty records of another producer precede this offset sync.
        offset_syncs.advance_to(sync(1_000, 1_000, 1_050).get());
        offset_map.update(1_000, &offset_syncs);
        // The target has lost all of them, and has other records there now.
        offset_syncs.advance_to(sync(1_200, 1_200, 1_200).get());
        assert!(!offset_map.update(1_200, &offset_syncs));
        assert_eq!(offset_map.locate(SourceOffset::new(1_000)), at(1_000));
    }

    #[test]
    fn a_rewind_drops_syncs_that_the_new_ones_do_not_contradict() {
        let first = sync(0, 0, 0);
        let mut offset_map = OffsetMap::default();
        offset_map.update(100, &OffsetSyncs::between(1, first.get(), sync(100, 100, 100).get(), None));
        // The target has lost all copies, and the source the first 50 originals.
        let mut recopied = OffsetSyncs::between(1, first.get(), sync(300, 250, 250).get(), None);
        recopied.count_rewind();
        assert!(!offset_map.update(300, &recopied));
        assert_eq!(offset_map.lower_bound(SourceOffset::new(80)).map(TargetOffset::get), Some(30));
        assert!(offset_map.update(300, &recopied));
    }

    #[test]
    fn the_lower_bound_assumes_that_all_gaps_precede_the_offset() {
        let offset_map = offset_map(&[sync(10, 0, 100), sync(130, 100, 200)]);
        let found = [5, 10, 20, 70, 129, 130]
            .map(|source| offset_map.lower_bound(SourceOffset::new(source)).map(TargetOffset::get));
        assert_eq!(found, [None, Some(100), Some(100), Some(140), Some(199), Some(200)]);
    }

    #[test]
    fn the_copy_after_a_sync_is_searched_if_others_have_written_in_between() {
        let syncs = [sync(0, 0, 0), sync(100, 100, 100), sync(150, 150, 250)];
        let found = [0, 100, 150].map(|source| offset_map(&syncs).locate_next_copy(SourceOffset::new(source)));
        assert_eq!(found, [at(0), Mapping::Between(syncs[1], syncs[2]), at(250)]);
    }

    #[test]
    fn a_reversed_map_translates_target_offsets() {
        let mut offset_map = OffsetMap::new(true);
        offset_map.update(60, &OffsetSyncs::between(1, sync(10, 0, 100).get(), sync(60, 50, 150).get(), None));
        let found = [99, 120, 200].map(|target| offset_map.locate(SourceOffset::new(target)));
        assert_eq!(found, [Mapping::Before(sync(100, 0, 10)), at(30), at(60)]);
    }

    #[test]
    fn memory_is_bounded() {
        let mut offset_map = OffsetMap::default();
        for second in 0..10_000 {
            offset_map.add(sync(second * 11, second.cast_unsigned() * 10, second * 10));
            assert!(offset_map.syncs.len() <= SYNCS_MAX + 1);
        }
        assert_eq!(
            (offset_map.syncs[0].source.get(), offset_map.syncs.last().map(|sync| sync.source.get())),
            (0, Some(9_999 * 11))
        );
    }
}
