//! Notices that a partition with identical offsets falls behind because of its gaps. Pure.
//!
//! Markers and batches are never in flight together, so each transaction of the source takes two round trips to the
//! target. Over a long link, that allows only a few per second.

use std::ops::Range;
use std::time::Duration;

use tokio::time::Instant;

/// Lag that grows in so many consecutive periods is more than a burst or a short outage.
const PERIOD: Duration = Duration::from_secs(4);
const SLOW_PERIODS_MIN: u32 = 3;
/// A partition that only alternates between batches and markers waits for markers half of the time.
const FILLING_SHARE_MIN: f64 = 1.0 / 3.0;

#[derive(Debug, Default)]
pub(super) struct GapPace {
    /// `None` without lag.
    period: Option<Period>,
    slow_periods: u32,
}

#[derive(Debug)]
struct Period {
    started_at: Instant,
    uncopied_at_start: Range<i64>,
    /// How long markers were in flight, and since when the current ones are.
    filling_time: Duration,
    filling_since: Option<Instant>,
}

impl GapPace {
    /// Whether the lag has grown in the last periods, although the partition was busy with gaps.
    pub(super) fn is_too_slow(&self) -> bool {
        self.slow_periods >= SLOW_PERIODS_MIN
    }

    /// `uncopied` reaches from the acked offset to the end of the source.
    pub(super) fn observe(&mut self, is_filling: bool, uncopied: Range<i64>, now: Instant) {
        if uncopied.is_empty() {
            *self = Self::default();
            return;
        }
        let period = self.period.get_or_insert_with(|| Period::new(uncopied.clone(), now));
        period.filling_time += period.filling_since.map_or(Duration::ZERO, |since| now - since);
        if now >= period.started_at + PERIOD {
            self.slow_periods = if period.was_slow(&uncopied, now) { self.slow_periods.saturating_add(1) } else { 0 };
            *period = Period::new(uncopied, now);
        }
        period.filling_since = is_filling.then_some(now);
    }
}

impl Period {
    fn new(uncopied_at_start: Range<i64>, started_at: Instant) -> Self {
        Self { started_at, uncopied_at_start, filling_time: Duration::ZERO, filling_since: None }
    }

    fn was_slow(&self, uncopied: &Range<i64>, now: Instant) -> bool {
        let copied = uncopied.start - self.uncopied_at_start.start;
        let produced = uncopied.end - self.uncopied_at_start.end;
        // The lag of a partition that keeps up can also grow for a while, but it stays below the work of a period.
        let is_far_behind = uncopied.end - uncopied.start > copied;
        let is_busy = self.filling_time >= (now - self.started_at).mul_f64(FILLING_SHARE_MIN);
        is_busy && is_far_behind && produced > copied
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Observes a partition five times per second for half a minute. It copies ten offsets in each step, and fills gaps
    /// in one of so many steps.
    fn is_too_slow(filling_each: u32, lag_at: impl Fn(i64) -> i64) -> bool {
        let start = Instant::now();
        let mut pace = GapPace::default();
        for step in 0..150 {
            let acked = 10 * i64::from(step);
            let now = start + Duration::from_millis(200) * step;
            pace.observe(step % filling_each == 0, acked..acked + lag_at(step.into()), now);
        }
        pace.is_too_slow()
    }

    #[test]
    fn only_growing_lag_of_a_partition_that_is_busy_with_gaps_counts() {
        assert!(is_too_slow(2, |step| 10 + 5 * step));
        assert!(!is_too_slow(2, |step| 10 + step / 10), "the lag is short");
        assert!(!is_too_slow(2, |step| 1_000 - step), "a backlog shrinks");
        assert!(!is_too_slow(2, |step| 1_000 - step + step / 130 * 500), "a burst arrives");
        assert!(!is_too_slow(20, |step| 10 + 5 * step), "something else is slow");
        assert!(!is_too_slow(2, |step| if step < 149 { 10 + 5 * step } else { 0 }), "it has caught up");
    }
}
