//! How much the workers have copied lately, by route or by session. The meters of `traffic` differ: they are smoothed
//! for balancing, and count what arrives at the source, too.

use std::collections::{BTreeMap, VecDeque};
use std::ops::Add;

use parking_lot::{Mutex, MutexGuard};
use tokio::time::Instant;

/// A rate is the mean of so many seconds. Each worker reports at least once in this time.
const WINDOW_SECONDS: u64 = 10;
/// A shorter measurement says too little.
const WINDOW_SECONDS_MIN: u64 = 2;

/// An amount of copied data.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct Copied {
    pub records: u64,
    pub bytes: u64,
}

/// The recent throughput of each key, which is a route or a session.
#[derive(Debug)]
pub(crate) struct Throughput<K>(Mutex<BTreeMap<K, Window>>);

#[derive(Debug)]
struct Window {
    /// The time of the key's first report.
    begun: Instant,
    /// What was reported in each of the last seconds, which count from `begun`.
    seconds: VecDeque<(u64, Copied)>,
}

impl<K> Default for Throughput<K> {
    fn default() -> Self {
        Self(Mutex::new(BTreeMap::new()))
    }
}

impl<K: Ord> Throughput<K> {
    /// Adds what a worker has copied since its previous report.
    pub fn add(&self, reported: BTreeMap<K, Copied>, now: Instant) {
        let mut all = self.all();
        for (key, copied) in reported {
            let window = all.entry(key).or_insert_with(|| Window { begun: now, seconds: VecDeque::new() });
            let second = now.duration_since(window.begun).as_secs();
            match window.seconds.back_mut() {
                Some((last, sum)) if *last >= second => *sum = *sum + copied,
                _ => window.seconds.push_back((second, copied)),
            }
            window.seconds.retain(|(other, _)| other + WINDOW_SECONDS >= second);
        }
    }

    /// What a route or a session copies per second; `None` until a moment after its first report.
    pub fn per_second(&self, key: &K, now: Instant) -> Option<Copied> {
        let all = self.all();
        let window = all.get(key)?;
        let end = now.duration_since(window.begun).as_secs();
        let length = Some(end.min(WINDOW_SECONDS)).filter(|length| *length >= WINDOW_SECONDS_MIN)?;
        let complete = window.seconds.iter().filter(|(second, _)| (end - length..end).contains(second));
        let Copied { records, bytes } = complete.fold(Copied::default(), |sum, (_, copied)| sum + *copied);
        // Rounded up: 0 means that nothing was copied.
        Some(Copied { records: records.div_ceil(length), bytes: bytes.div_ceil(length) })
    }

    /// Forgets the keys that no longer exist.
    pub fn retain(&self, exists: impl Fn(&K) -> bool) {
        self.all().retain(|key, _| exists(key));
    }

    fn all(&self) -> MutexGuard<'_, BTreeMap<K, Window>> {
        self.0.lock()
    }
}

impl Copied {
    /// What was added to the counters of a grant since they were `before`. They start at 0 again if the partition restarts.
    pub fn since(self, before: Self) -> Self {
        let added = self.records.checked_sub(before.records).zip(self.bytes.checked_sub(before.bytes));
        added.map_or(self, |(records, bytes)| Self { records, bytes })
    }
}

impl Add for Copied {
    type Output = Self;

    fn add(self, other: Self) -> Self {
        Self { records: self.records.saturating_add(other.records), bytes: self.bytes.saturating_add(other.bytes) }
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use common::ids::RouteName;

    use super::*;

    #[test]
    fn a_rate_is_unknown_at_first_and_then_the_mean_of_the_last_seconds() {
        let throughput = Throughput::<RouteName>::default();
        let route = RouteName::new("r").unwrap();
        let begin = Instant::now();
        let at = |millis| begin + Duration::from_millis(millis);
        let records = |millis| throughput.per_second(&route, at(millis)).map(|rate| rate.records);
        for millis in (0..30_000).step_by(500) {
            throughput.add([(route.clone(), Copied { records: 50, bytes: 5_000 })].into(), at(millis));
            assert_eq!(records(millis), (millis >= 2_000).then_some(100), "after {millis} ms");
        }
        assert_eq!([35_000, 40_000].map(records), [Some(50), Some(0)]);
        throughput.retain(|_| false);
        assert_eq!(records(40_000), None);
    }
}
