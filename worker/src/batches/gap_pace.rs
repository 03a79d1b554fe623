//! Notices that a partition with identical offsets falls behind because of its gaps. Pure.
//!
//! Markers and batches are never in flight together, so each transaction of the source takes two round trips to the
//! target. Over a long link, that allows only a few per second.

use std::time::Duration;

use tokio::time::Instant;

/// Lag that grows in so many consecutive periods is more than a burst or a short outage.
const PERIOD: Duration = Duration::from_secs(4);
const SLOW_PERIODS_MIN: u32 = 3;
/// A partition that only alternates between batches and markers waits for markers half of the time.
const FILLING_SHARE_MIN: f64 = 1.0 / 3.0;

#[derive(Debug)]
pub(super) struct GapPace {
    period_started_at: Instant,
    lag_at_start: u64,
    /// How long markers were in flight in this period, and since when the current ones are.
    filling_time: Duration,
    filling_since: Option<Instant>,
    slow_periods: u32,
}

impl GapPace {
    pub(super) fn new(now: Instant) -> Self {
        Self {
            period_started_at: now,
            lag_at_start: 0,
            filling_time: Duration::ZERO,
            filling_since: None,
            slow_periods: 0,
        }
    }

    /// Whether the lag has grown in the last periods, although the partition was busy with gaps.
    pub(super) fn is_too_slow(&self) -> bool {
        self.slow_periods >= SLOW_PERIODS_MIN
    }

    pub(super) fn observe(&mut self, is_filling: bool, lag: u64, now: Instant) {
        if lag == 0 {
            *self = Self::new(now);
            return;
        }
        self.filling_time += self.filling_since.map_or(Duration::ZERO, |since| now - since);
        self.filling_since = is_filling.then_some(now);
        if self.lag_at_start == 0 {
            self.begin_period(lag, now);
        } else if now >= self.period_started_at + PERIOD {
            let is_busy = self.filling_time >= (now - self.period_started_at).mul_f64(FILLING_SHARE_MIN);
            self.slow_periods =
                if is_busy && lag > self.lag_at_start { self.slow_periods.saturating_add(1) } else { 0 };
            self.begin_period(lag, now);
        }
    }

    fn begin_period(&mut self, lag: u64, now: Instant) {
        self.period_started_at = now;
        self.lag_at_start = lag;
        self.filling_time = Duration::ZERO;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Observes a partition five times per second for half a minute. It fills gaps in one of so many steps.
    fn is_too_slow(filling_each: u32, lag_at: impl Fn(u64) -> u64) -> bool {
        let start = Instant::now();
        let mut pace = GapPace::new(start);
        for step in 0..150 {
            pace.observe(step % filling_each == 0, lag_at(step.into()), start + Duration::from_millis(200) * step);
        }
        pace.is_too_slow()
    }

    #[test]
    fn only_growing_lag_of_a_partition_that_is_busy_with_gaps_counts() {
        assert!(is_too_slow(2, |step| 10 + step));
        assert!(!is_too_slow(2, |step| 1_000 - step), "a backlog shrinks");
        assert!(!is_too_slow(2, |step| 1_000 - step + step / 130 * 500), "a burst arrives");
        assert!(!is_too_slow(20, |step| 10 + step), "something else is slow");
        assert!(!is_too_slow(2, |step| if step < 149 { 10 + step } else { 0 }), "it has caught up");
    }
}
