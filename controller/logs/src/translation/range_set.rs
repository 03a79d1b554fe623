//! A set of offsets, stored as ranges. Pure.

use std::cmp::Reverse;
use std::ops::Range;

/// The ranges ascend, and do not touch each other.
#[derive(Default, Debug)]
pub(crate) struct RangeSet(Vec<Range<i64>>);

impl RangeSet {
    pub fn insert(&mut self, new: Range<i64>) {
        if new.is_empty() {
            return;
        }
        let from = self.0.partition_point(|range| range.end < new.start);
        let until = self.0.partition_point(|range| range.start <= new.end);
        let merged =
            self.0.drain(from..until).fold(new, |all, range| all.start.min(range.start)..all.end.max(range.end));
        self.0.insert(from, merged);
    }

    pub fn contains(&self, offset: i64) -> bool {
        self.next_outside(offset) > offset
    }

    /// The first offset from this one on that is not in the set.
    pub fn next_outside(&self, offset: i64) -> i64 {
        let index = self.0.partition_point(|range| range.end <= offset);
        self.0.get(index).filter(|range| range.start <= offset).map_or(offset, |range| range.end)
    }

    /// How many of these offsets are not in the set.
    pub fn count_outside(&self, offsets: Range<i64>) -> u64 {
        let length = |start: i64, end: i64| u64::try_from(end - start).unwrap_or(0);
        let inside = self.0.iter().map(|range| length(range.start.max(offsets.start), range.end.min(offsets.end)));
        length(offsets.start, offsets.end) - inside.sum::<u64>()
    }

    /// Keeps the last range, which can still grow, and the longest of the others.
    pub fn shrink_to(&mut self, ranges_max: usize) {
        if self.0.len() <= ranges_max {
            return;
        }
        let last = self.0.pop();
        self.0.sort_by_key(|range| Reverse(range.end - range.start));
        self.0.truncate(ranges_max - 1);
        self.0.sort_by_key(|range| range.start);
        self.0.extend(last);
        self.0.shrink_to_fit();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ranges_that_touch_are_merged_and_short_ones_are_dropped_first() {
        let mut set = RangeSet::default();
        for range in [10..20, 30..40, 1..3, 50..51, 20..32, 7..7] {
            set.insert(range);
        }
        assert_eq!(set.0, [1..3, 10..40, 50..51]);
        assert_eq!([0, 1, 3, 39, 60].map(|offset| set.next_outside(offset)), [0, 3, 3, 40, 60]);
        assert_eq!(set.count_outside(2..45), 12);
        set.shrink_to(2);
        assert_eq!(set.0, [10..40, 50..51]);
    }
}
