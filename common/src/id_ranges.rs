//! A bounded set of schema ids that never forgets one. Registries count upwards, so it is exact for the lowest ids, and
//! its last range can have further ones.

/// 2 kB for a partition, in memory and in a report.
const RANGES_MAX: usize = 256;

/// The first and the last id of each range. They are sorted, and do not touch.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct IdRanges(Vec<[i32; 2]>);

impl IdRanges {
    pub fn contains(&self, id: i32) -> bool {
        self.0.get(self.0.partition_point(|[_, last]| *last < id)).is_some_and(|[first, _]| *first <= id)
    }

    /// Ignores a range that ends before it begins.
    pub fn add(&mut self, ranges: &[[i32; 2]]) {
        for &[first, last] in ranges.iter().filter(|[first, last]| first <= last) {
            let start = self.0.partition_point(|known| known[1] < first.saturating_sub(1));
            let end = self.0.partition_point(|known| known[0] <= last.saturating_add(1));
            let merged = self.0.drain(start..end).fold([first, last], |all, it| [all[0].min(it[0]), all[1].max(it[1])]);
            self.0.insert(start, merged);
            if self.0.len() > RANGES_MAX {
                let [_, highest] = self.0.remove(RANGES_MAX);
                self.0[RANGES_MAX - 1][1] = highest;
            }
        }
    }

    pub fn ranges(&self) -> &[[i32; 2]] {
        &self.0
    }

    pub fn of(ranges: &[[i32; 2]]) -> Self {
        let mut ids = Self::default();
        ids.add(ranges);
        ids
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn neighbours_merge_and_no_id_is_forgotten_beyond_the_bound() {
        assert_eq!(IdRanges::of(&[[7, 7], [1, 2], [4, 5], [3, 3], [9, 0]]).ranges(), [[1, 5], [7, 7]]);
        let even = IdRanges::of(&Vec::from_iter((1..=5_000).map(|number| [2 * number; 2])));
        assert_eq!(even.ranges().len(), RANGES_MAX);
        assert_eq!([3, 4, 9_000, 20_000].map(|id| even.contains(id)), [false, true, true, false]);
    }
}
