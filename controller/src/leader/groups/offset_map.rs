//! Where the records of a partition are at the target. Pure.
//!
//! The stored offset of a route contains marks: source offsets with their target offsets, and how many records were copied up to
//! there. Between two marks, each offset had a record if their distances are equal at the source, at the target and in the count.
//! Then all positions between them are known.

use common::offset_syncs::{OffsetSync, OffsetSyncs};

/// How many marks are kept for a partition.
const MARKS_MAX: usize = 256;

/// The known marks of a partition, the oldest one first.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct OffsetMap {
    /// The producer id under which the records were copied.
    pub producer: i64,
    /// See `OffsetSyncs::hides_sequences`.
    pub hides_sequences: bool,
    /// The source offset up to which everything is copied.
    copied: i64,
    marks: Vec<OffsetSync>,
    /// The last trail, if it keeps offsets identical.
    identical: Option<OffsetSyncs>,
}

/// The target offset of a source offset.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Mapping {
    At(i64),
    /// It is between these marks. Records must be counted.
    Between(OffsetSync, OffsetSync),
    /// It is before the first known mark.
    Before(OffsetSync),
    /// Nothing was copied in whole batches yet.
    Unknown,
}

impl OffsetMap {
    /// Learns from the stored offset of a route. Returns whether the places that were known before are still true.
    pub fn learn(&mut self, next_offset: i64, offset_syncs: &OffsetSyncs) -> bool {
        let is_same_count = self.producer == offset_syncs.producer;
        if !is_same_count {
            *self = Self { producer: offset_syncs.producer, ..Self::default() };
        }
        (self.copied, self.identical) = (next_offset, offset_syncs.diverged.map(|_| *offset_syncs));
        self.hides_sequences = offset_syncs.hides_sequences;
        // If the target has lost records, they were copied again to other places.
        let newest = offset_syncs.newest();
        let is_true = |known: &OffsetSync| {
            known.sequence <= newest.sequence
                && offset_syncs.entries().iter().all(|mark| can_both_be_true(*known, *mark))
        };
        let are_true = self.marks.iter().all(is_true);
        self.marks.retain(|known| known.sequence < newest.sequence && is_true(known));
        offset_syncs.entries().iter().for_each(|mark| self.add(*mark));
        is_same_count && are_true
    }

    /// Adds a mark. Keeps none between two others that already tell everything between them.
    pub fn add(&mut self, mark: OffsetSync) {
        let at = self.marks.partition_point(|known| (known.source, known.sequence) < (mark.source, mark.sequence));
        if self.marks.get(at) == Some(&mark) {
            return;
        }
        self.marks.insert(at, mark);
        let mut kept: Vec<OffsetSync> = Vec::with_capacity(self.marks.len());
        for mark in self.marks.drain(..) {
            if let [.., before, between] = kept[..]
                && before.is_gapless_to(between)
                && between.is_gapless_to(mark)
            {
                kept.pop();
            }
            kept.push(mark);
        }
        if kept.len() > MARKS_MAX {
            let last = kept.len() - 1;
            let mut number = 0..;
            kept.retain(|_| number.next().is_some_and(|number| number % 2 == 0 || number == last));
        }
        self.marks = kept;
    }

    /// Where the first record from this source offset on is.
    pub fn of(&self, source: i64) -> Mapping {
        if self.identical.is_some_and(|offset_syncs| offset_syncs.is_identical_at(source, self.copied)) {
            return Mapping::At(source);
        }
        let after = self.marks.partition_point(|mark| mark.source <= source);
        let Some(before) = after.checked_sub(1).map(|at| self.marks[at]) else {
            return self.marks.first().map_or(Mapping::Unknown, |first| Mapping::Before(*first));
        };
        match self.marks.get(after) {
            _ if before.source == source => Mapping::At(before.target),
            Some(after) if before.is_gapless_to(*after) => Mapping::At(before.target + (source - before.source)),
            Some(after) => Mapping::Between(before, *after),
            // The records in between are not copied yet.
            None => Mapping::At(before.target),
        }
    }

    /// Like `of`, but never before records of other routes, which can be between a mark and the next copy.
    pub fn of_next_copy(&self, source: i64) -> Mapping {
        let mark = self.marks.iter().rfind(|mark| mark.source == source).filter(|_| self.identical.is_none());
        match mark.and_then(|mark| Some((*mark, self.mark_after(mark.sequence)?))) {
            Some((mark, after)) if !mark.is_gapless_to(after) => Mapping::Between(mark, after),
            _ => self.of(source),
        }
    }

    /// The first mark after the copy with this sequence.
    pub fn mark_after(&self, sequence: u64) -> Option<OffsetSync> {
        self.marks.iter().find(|mark| mark.sequence > sequence).copied()
    }

    /// The first and the newest mark.
    pub fn ends(&self) -> Option<(OffsetSync, OffsetSync)> {
        Some((*self.marks.first()?, *self.marks.last()?))
    }

    /// A target offset that is not after that record, without a look at any records. `None` if the marks tell nothing.
    pub fn at_least(&self, source: i64) -> Option<i64> {
        match self.of(source) {
            Mapping::At(offset) => Some(offset),
            Mapping::Between(before, after) => {
                // At most each of the offsets up to the next mark had a record.
                let records = (after.sequence - before.sequence).saturating_sub(after.source.abs_diff(source));
                Some(before.target + records.cast_signed())
            }
            Mapping::Before(_) | Mapping::Unknown => None,
        }
    }

    /// Whether everything before this source offset is copied.
    pub fn has_copied(&self, source: i64) -> bool {
        source <= self.copied
    }
}

/// Whether there are at least as many offsets between two marks as records.
fn can_both_be_true(one: OffsetSync, other: OffsetSync) -> bool {
    let (from, to) = if one.sequence <= other.sequence { (one, other) } else { (other, one) };
    let records = (to.sequence - from.sequence).cast_signed();
    records == 0 || to.source - from.source >= records && to.target - from.target >= records
}

#[cfg(test)]
mod tests {
    use super::*;

    fn mark(source: i64, sequence: u64, target: i64) -> OffsetSync {
        OffsetSync { source, sequence, target }
    }

    fn places(marks: &[OffsetSync]) -> OffsetMap {
        let mut places = OffsetMap::default();
        marks.iter().for_each(|mark| places.add(*mark));
        places
    }

    #[test]
    fn between_marks_without_gaps_every_place_is_known() {
        let places = places(&[mark(10, 0, 100), mark(500, 490, 590), mark(1_000, 990, 1_090)]);
        assert_eq!(places.marks.len(), 2, "the one in the middle tells nothing new");
        for (source, expected) in [(10, 100), (11, 101), (500, 590), (999, 1_089), (1_000, 1_090), (2_000, 1_090)] {
            assert_eq!(places.of(source), Mapping::At(expected), "{source}");
        }
        assert_eq!(places.of(9), Mapping::Before(mark(10, 0, 100)));
        assert_eq!(OffsetMap::default().of(0), Mapping::Unknown);
    }

    #[test]
    fn between_marks_with_gaps_records_must_be_counted() {
        // Each of them hides something: control records at the source, other records at the target, both.
        for (source, target) in [(120, 100), (100, 120), (120, 120)] {
            let (from, to) = (mark(0, 0, 0), mark(source, 100, target));
            let places = places(&[from, to]);
            assert_eq!(places.of(50), Mapping::Between(from, to));
            assert_eq!((places.of(0), places.of(source)), (Mapping::At(0), Mapping::At(target)));
        }
    }

    #[test]
    fn a_trail_that_starts_again_or_goes_back_replaces_what_was_known() {
        let mut offset_syncs = OffsetSyncs::begin("a", 0, 0);
        let mut places = OffsetMap::default();
        for second in 1..=100 {
            offset_syncs.reach(mark(second * 11, second.cast_unsigned() * 10, second * 10));
            offset_syncs.keep();
            places.learn(second * 11 + 1, &offset_syncs);
        }
        assert!(places.marks.len() > 90, "{places:?}");
        assert!(places.has_copied(1_101) && !places.has_copied(1_102));
        assert!(places.learn(1_101, &offset_syncs));
        offset_syncs.go_back_to(offset_syncs.entries()[2]);
        assert!(!places.learn(0, &offset_syncs));
        assert_eq!(places.marks.last(), Some(&offset_syncs.newest()));
        let other = OffsetSyncs::begin("b", 7, 9);
        assert!(!places.learn(0, &other));
        assert_eq!(places.marks, [mark(7, 0, 9)]);
    }

    #[test]
    fn places_from_before_a_loss_are_forgotten_when_the_copy_has_passed_them() {
        let mut offset_syncs = OffsetSyncs::begin("a", 0, 0);
        let mut places = OffsetMap::default();
        // Fifty records of another producer precede this mark.
        offset_syncs.reach(mark(1_000, 1_000, 1_050));
        places.learn(1_000, &offset_syncs);
        // The target has lost all of them, and has other records there now.
        offset_syncs.reach(mark(1_200, 1_200, 1_200));
        assert!(!places.learn(1_200, &offset_syncs));
        assert_eq!(places.of(1_000), Mapping::At(1_000));
    }

    #[test]
    fn without_the_source_each_gap_counts_as_if_it_were_ahead() {
        let places = places(&[mark(10, 0, 100), mark(130, 100, 200)]);
        let found = [5, 10, 20, 70, 129, 130].map(|source| places.at_least(source));
        assert_eq!(found, [None, Some(100), Some(100), Some(140), Some(199), Some(200)]);
    }

    #[test]
    fn the_copy_after_a_mark_is_searched_if_others_have_written_in_between() {
        let marks = [mark(0, 0, 0), mark(100, 100, 100), mark(150, 150, 250)];
        let found = [0, 100, 150].map(|source| places(&marks).of_next_copy(source));
        assert_eq!(found, [Mapping::At(0), Mapping::Between(marks[1], marks[2]), Mapping::At(250)]);
    }

    #[test]
    fn memory_is_bounded() {
        let mut places = OffsetMap::default();
        for second in 0..10_000 {
            places.add(mark(second * 11, second.cast_unsigned() * 10, second * 10));
            assert!(places.marks.len() <= MARKS_MAX + 1);
        }
        assert_eq!((places.marks[0].source, places.marks.last().map(|mark| mark.source)), (0, Some(9_999 * 11)));
    }
}
