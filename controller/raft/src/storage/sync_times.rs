//! The latency of the last few hundred syncs, and whether the disk is too slow. Pure: returns what the caller should
//! log.

use std::collections::VecDeque;
use std::time::Duration;

use tokio::time::Instant;

/// The number of syncs in the window, enough for the 99th percentile.
const WINDOW: usize = 200;
/// The minimum number of syncs for a result.
const ENOUGH: usize = 10;
/// A greater latency delays heartbeats, because openraft waits for the disk in the same loop. One tenth of the shortest
/// election timeout (`RaftTuning`), as recommended in openraft's guide ("frequent elections").
pub(crate) const P99_MAX: Duration = Duration::from_millis(50);
/// How often a slow disk is reported again.
const AGAIN: Duration = Duration::from_secs(300);

#[derive(Debug, Default)]
pub(crate) struct SyncTimes {
    window: VecDeque<Duration>,
    /// When a slow disk was last reported, while it is slow.
    slow_since: Option<Instant>,
}

/// A change of the disk's speed that should be logged.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum DiskSpeed {
    /// The 99th percentile is too high.
    Slow(Duration),
    /// The 99th percentile is acceptable again.
    Fine(Duration),
}

impl SyncTimes {
    /// Adds the duration of a sync.
    pub fn add(&mut self, took: Duration, now: Instant) -> Option<DiskSpeed> {
        if self.window.len() == WINDOW {
            self.window.pop_front();
        }
        self.window.push_back(took);
        if self.window.len() < ENOUGH {
            return None;
        }
        let p99 = self.p99();
        match self.slow_since {
            _ if p99 <= P99_MAX => self.slow_since.take().map(|_| DiskSpeed::Fine(p99)),
            Some(said) if now.duration_since(said) < AGAIN => None,
            _ => {
                self.slow_since = Some(now);
                Some(DiskSpeed::Slow(p99))
            }
        }
    }

    /// Whether the disk was too slow at the last check.
    pub fn is_slow(&self) -> bool {
        self.slow_since.is_some()
    }

    /// The 99th percentile, but never the slowest sync: a single one means nothing.
    pub fn p99(&self) -> Duration {
        let mut sorted: Vec<_> = self.window.iter().copied().collect();
        sorted.sort_unstable();
        let rank = (sorted.len() * 99).div_ceil(100).min(sorted.len().saturating_sub(1));
        rank.checked_sub(1).map_or(Duration::ZERO, |rank| sorted[rank])
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::types::settings::RaftTuning;

    const FAST: Duration = Duration::from_millis(1);
    const SLOW: Duration = Duration::from_millis(80);

    #[test]
    fn the_bound_is_a_tenth_of_the_shortest_election_timeout() {
        assert_eq!(P99_MAX.as_millis() * 10, u128::from(RaftTuning::default().election_ms.start));
    }

    #[test]
    fn a_slow_disk_is_reported_periodically_until_it_recovers() {
        let mut times = SyncTimes::default();
        let start = Instant::now();
        let mut add = |took, after: u64| times.add(took, start + Duration::from_secs(after));
        assert_eq!([(); ENOUGH - 1].map(|()| add(SLOW, 0)), [None; ENOUGH - 1]);
        assert_eq!(add(SLOW, 0), Some(DiskSpeed::Slow(SLOW)));
        assert_eq!(add(SLOW, 299), None);
        assert_eq!(add(SLOW, 300), Some(DiskSpeed::Slow(SLOW)));
        let said: Vec<_> = (0..WINDOW).filter_map(|_| add(FAST, 301)).collect();
        assert_eq!(said, [DiskSpeed::Fine(FAST)]);
    }

    #[test]
    fn one_slow_sync_at_the_start_makes_no_slow_disk() {
        let mut times = SyncTimes::default();
        times.add(SLOW, Instant::now());
        for _ in 0..WINDOW {
            assert_eq!(times.add(FAST, Instant::now()), None);
        }
    }

    #[test]
    fn three_slow_syncs_in_two_hundred_make_a_slow_disk() {
        let mut times = SyncTimes::default();
        let now = Instant::now();
        for _ in 0..WINDOW {
            assert_eq!(times.add(FAST, now), None);
        }
        assert_eq!([(); 2].map(|()| times.add(SLOW, now)), [None; 2]);
        assert_eq!(times.add(SLOW, now), Some(DiskSpeed::Slow(SLOW)));
    }
}
