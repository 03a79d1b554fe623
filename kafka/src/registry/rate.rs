//! Decides when the next request to one registry may start. Pure.
//!
//! No second has more requests than the rate, and at most a third of them are writes, as in Confluent Cloud's quota.
//! Requests that somebody waits for may come in a burst. Those in the background are spread evenly, and leave a reserve,
//! so they stand still while the others need the whole rate.

use std::collections::VecDeque;
use std::time::{Duration, Instant};

/// A little more than a second, because the network delays some requests more than others.
const WINDOW: Duration = Duration::from_millis(1_050);
const REQUESTS_PER_WRITE: usize = 3;
const RESERVE_PERCENT: usize = 10;
/// Each refusal halves the rate down to this share. Other clients may be the cause, so the work must continue.
const SHARE_PERCENT_MIN: usize = 5;
/// From half the rate, it takes 25 s to the whole one.
const RECOVERY_PER_PERCENT: Duration = Duration::from_millis(500);

#[derive(Default)]
pub struct Schedule {
    /// The start times within the last `WINDOW`, oldest first.
    requests: VecDeque<Instant>,
    writes: VecDeque<Instant>,
    next_in_background: Option<Instant>,
    throttle: Option<Throttle>,
}

/// A request that waits for its start.
#[derive(Clone, Copy)]
pub struct Demand {
    /// In requests per second. Two clusters can give the same registry different rates.
    pub rate: usize,
    pub is_write: bool,
    pub is_background: bool,
}

#[derive(Clone, Copy)]
struct Throttle {
    paused_until: Instant,
    /// The share of the rate at the end of the pause.
    share_percent: usize,
}

impl Schedule {
    /// Counts the request, or returns when to try again.
    pub fn try_start(&mut self, demand: Demand, now: Instant) -> Result<(), Instant> {
        let rate = (demand.rate * self.share_percent(now) / 100).max(1);
        let limit = if demand.is_background { rate - rate * RESERVE_PERCENT / 100 } else { rate };
        let mut start_at = free_at(&self.requests, limit).max(self.throttle.map(|throttle| throttle.paused_until));
        if demand.is_write {
            start_at = start_at.max(free_at(&self.writes, limit.div_ceil(REQUESTS_PER_WRITE)));
        }
        if demand.is_background {
            start_at = start_at.max(self.next_in_background);
        }
        if let Some(later) = start_at.filter(|start_at| *start_at > now) {
            return Err(later);
        }
        record(&mut self.requests, now);
        if demand.is_write {
            record(&mut self.writes, now);
        }
        if demand.is_background {
            self.next_in_background = Some(now + Duration::from_secs(1) / rate as u32);
        }
        Ok(())
    }

    /// Handles a response that asks for a pause. Requests that were in flight together halve the rate only once.
    pub fn on_throttled(&mut self, pause: Duration, now: Instant) {
        let pause_left = self.pause_left(now);
        let mut share_percent = self.share_percent(now);
        if pause_left.is_zero() {
            share_percent = (share_percent / 2).max(SHARE_PERCENT_MIN);
        }
        self.throttle = Some(Throttle { paused_until: now + pause.max(pause_left), share_percent });
    }

    pub fn pause_left(&self, now: Instant) -> Duration {
        self.throttle.map_or(Duration::ZERO, |throttle| throttle.paused_until.saturating_duration_since(now))
    }

    fn share_percent(&self, now: Instant) -> usize {
        let Some(Throttle { paused_until, share_percent }) = self.throttle else { return 100 };
        let recovered = now.saturating_duration_since(paused_until).as_millis() / RECOVERY_PER_PERCENT.as_millis();
        (share_percent as u128 + recovered).min(100) as usize
    }
}

/// From when the window has fewer than `limit` of these starts. `None` if there are fewer at all.
fn free_at(starts: &VecDeque<Instant>, limit: usize) -> Option<Instant> {
    Some(starts[starts.len().checked_sub(limit)?] + WINDOW)
}

fn record(starts: &mut VecDeque<Instant>, now: Instant) {
    let expired = starts.partition_point(|start| *start + WINDOW <= now);
    starts.drain(..expired);
    starts.push_back(now);
}

#[cfg(test)]
mod tests {
    use super::*;

    const READ: Demand = Demand { rate: 50, is_write: false, is_background: false };
    const WRITE: Demand = Demand { is_write: true, ..READ };
    const BACKGROUND: Demand = Demand { is_background: true, ..READ };
    const SECOND: Duration = Duration::from_secs(1);

    /// How many requests start at this moment.
    fn burst(schedule: &mut Schedule, demand: Demand, now: Instant) -> usize {
        (0..1_000).take_while(|_| schedule.try_start(demand, now).is_ok()).count()
    }

    #[test]
    fn a_second_has_at_most_the_rate_and_a_third_of_it_are_writes() {
        let now = Instant::now();
        let mut schedule = Schedule::default();
        assert_eq!(burst(&mut schedule, WRITE, now), 17);
        assert_eq!(burst(&mut schedule, READ, now + SECOND / 2), 33);
        assert_eq!(schedule.try_start(READ, now + SECOND), Err(now + WINDOW));
        assert_eq!(burst(&mut schedule, READ, now + WINDOW), 17);
        assert_eq!(schedule.requests.len(), 50);
    }

    #[test]
    fn requests_in_the_background_are_spread_and_give_way() {
        let start = Instant::now();
        let at = |ms| start + Duration::from_millis(ms);
        let mut schedule = Schedule::default();
        let started = Vec::from_iter((0..1_000).filter(|ms| schedule.try_start(BACKGROUND, at(*ms)).is_ok()));
        assert_eq!(started, Vec::from_iter((0..900).step_by(20)));
        assert_eq!(burst(&mut schedule, READ, at(1_000)), 5);
        for ms in 1_000..2_000 {
            assert_eq!(burst(&mut schedule, BACKGROUND, at(ms)), 0, "at {ms} ms");
            burst(&mut schedule, READ, at(ms));
        }
    }

    #[test]
    fn refusals_pause_all_requests_and_halve_the_rate_until_it_recovers() {
        let now = Instant::now();
        let mut schedule = Schedule::default();
        schedule.on_throttled(SECOND * 3, now);
        schedule.on_throttled(SECOND, now);
        assert_eq!(schedule.try_start(WRITE, now), Err(now + SECOND * 3));
        assert_eq!([3, 13, 28, 99].map(|seconds| burst(&mut schedule, READ, now + SECOND * seconds)), [25, 35, 50, 50]);
    }

    #[test]
    fn the_lowest_rate_still_lets_each_request_start() {
        let now = Instant::now();
        let mut schedule = Schedule::default();
        for seconds in 0..20 {
            schedule.on_throttled(SECOND, now + SECOND * seconds);
        }
        assert_eq!(burst(&mut schedule, Demand { rate: 1, is_write: true, ..BACKGROUND }, now + SECOND * 20), 1);
    }
}
