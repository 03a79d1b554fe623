//! The fill level of a session: its number of partitions divided by its weight. Levels are compared without a division,
//! which avoids rounding.

use std::cmp::Ordering;

use common::weight::Weight;

/// The fill level of a session.
#[derive(Clone, Copy, Debug)]
pub(super) struct Level {
    pub count: usize,
    pub weight: Weight,
}

impl Level {
    /// The level of a session without partitions, whatever its weight.
    pub fn zero() -> Self {
        Self { count: 0, weight: Weight::default() }
    }
}

/// How full a session may get with the partitions of its rack, in percent of an even share. Without a limit, the first
/// worker with a rack, or the last one of a rack, would get a third of a large pool's partitions. It allows three racks
/// with two, one and one workers, and equals the throughput above which load balancing begins.
const RACK_SHARE_PERCENT_MAX: u128 = 150;

/// The highest level to which racks fill a session.
#[derive(Clone, Copy, Debug)]
pub(super) struct Limit {
    partitions: u128,
    weights: u128,
}

impl Limit {
    /// Shares are rounded up as in `State::share`. So the least full session of a pool always has room.
    pub fn new(partitions: usize, weights: impl Iterator<Item = Weight>) -> Self {
        let (sessions, weights) =
            weights.fold((0, 0), |(count, sum), weight| (count + 1, sum + u128::from(weight.number())));
        Self { partitions: (partitions as u128 + sessions).saturating_sub(1), weights }
    }

    pub fn allows(self, level: Level) -> bool {
        level.count as u128 * self.weights * 100
            <= self.partitions * u128::from(level.weight.number()) * RACK_SHARE_PERCENT_MAX
    }
}

impl Ord for Level {
    fn cmp(&self, other: &Self) -> Ordering {
        let product = |count: usize, weight: Weight| count as u128 * u128::from(weight.number());
        product(self.count, other.weight).cmp(&product(other.count, self.weight))
    }
}

impl PartialOrd for Level {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl PartialEq for Level {
    fn eq(&self, other: &Self) -> bool {
        self.cmp(other) == Ordering::Equal
    }
}

impl Eq for Level {}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn levels_are_compared_as_fractions() {
        let level = |count, weight| Level { count, weight: Weight::try_from(weight).unwrap() };
        assert!(level(1, 2) < level(2, 3) && level(2, 3) < level(1, 1) && level(1, 1) == level(7, 7));
        assert!(level(0, 5) == Level::zero() && level(usize::MAX, 1) > level(usize::MAX, 2));
    }
}
