//! Decides when the next request to one registry may start. Pure.
//!
//! ```text
//!   initial rate ── requests have to wait ──> grows, up to the maximum ── HTTP 429 ──> reduced
//!                                                ^──────────── after `HOLD` ──────────────┘
//! ```
//!
//! The growth is TCP's slow start (RFC 5681). Writes have a second limit, which grows by itself. Half of a second's
//! requests may come in a burst, and the others are spread evenly, so a quota is exceeded only for a moment. Those in the
//! background stay below the initial rate, and stand still while others use it up.

use std::collections::VecDeque;
use std::time::{Duration, Instant};

use kafka_core::properties::registry::RequestRate;

/// A little more than a second, because the network delays some requests more than others.
const WINDOW: Duration = Duration::from_millis(1_050);
/// A thread that wakes up this late does not delay the next request.
const LATENESS_MAX: Duration = Duration::from_millis(10);
/// As in Confluent Cloud's quota.
const REQUESTS_PER_WRITE: usize = 3;
const BACKGROUND_PERCENT: usize = 90;
/// Up to this multiple of the initial rate, where the known quotas are, a request adds `CAREFUL_STEP` instead of 1.
const CAREFUL_FACTOR_MAX: f64 = 2.0;
const CAREFUL_STEP: f64 = 0.25;
/// What is left of a rate that has failed.
const REDUCTION: f64 = 0.6;
/// Other clients may be the cause of refusals, so the work must continue.
const FACTOR_MIN: f64 = 0.1;
/// Each new attempt can throttle applications for a moment.
const HOLD: Duration = Duration::from_secs(900);

#[derive(Default)]
pub struct Schedule {
    requests: Window,
    writes: Window,
    paused_until: Option<Instant>,
    held_until: Option<Instant>,
}

/// A request that waits for its start.
#[derive(Clone, Copy)]
pub struct Demand {
    /// Two clusters can give the same registry different rates.
    pub rate: RequestRate,
    pub is_write: bool,
    pub is_background: bool,
}

struct Window {
    /// Within the last `WINDOW`, oldest first.
    starts: VecDeque<Instant>,
    /// The next start at an even pace.
    next_at: Option<Instant>,
    /// The current rate as a multiple of the initial one.
    factor: f64,
    /// Whether a request that may raise the rate has had to wait since the last start.
    is_saturated: bool,
}

impl Schedule {
    /// Counts the request, or returns when to try again.
    pub fn try_start(&mut self, demand: Demand, now: Instant) -> Result<(), Instant> {
        let pause = self.pause_left(now);
        if !pause.is_zero() {
            return Err(now + pause);
        }
        let may_grow = self.held_until.is_none_or(|until| now >= until);
        self.requests.check(demand, now)?;
        if demand.is_write {
            let write = Demand { rate: write_rate(demand.rate), ..demand };
            self.writes.check(write, now)?;
            self.writes.start(write, may_grow, now);
        }
        self.requests.start(demand, may_grow, now);
        Ok(())
    }

    /// Handles HTTP 429. Requests that were in flight together reduce the rate only once.
    pub fn on_throttled(&mut self, rate: RequestRate, pause: Duration, now: Instant) {
        if self.pause_left(now).is_zero() {
            self.requests.reduce(rate, now);
            self.writes.reduce(write_rate(rate), now);
            self.held_until = Some(now + HOLD);
        }
        self.pause(pause, now);
    }

    pub fn pause(&mut self, pause: Duration, now: Instant) {
        self.paused_until = self.paused_until.max(Some(now + pause));
    }

    pub fn pause_left(&self, now: Instant) -> Duration {
        self.paused_until.map_or(Duration::ZERO, |until| until.saturating_duration_since(now))
    }
}

fn write_rate(rate: RequestRate) -> RequestRate {
    let initial = rate.initial.div_ceil(REQUESTS_PER_WRITE);
    if rate.initial == rate.max { RequestRate::fixed(initial) } else { RequestRate { initial, ..rate } }
}

impl Demand {
    fn rate_max(self) -> usize {
        if self.is_background { self.rate.initial } else { self.rate.max }
    }
}

impl Default for Window {
    fn default() -> Self {
        Self { starts: VecDeque::new(), next_at: None, factor: 1.0, is_saturated: false }
    }
}

impl Window {
    fn check(&mut self, demand: Demand, now: Instant) -> Result<(), Instant> {
        self.expire(now);
        let limit = self.limit(demand);
        let mut start_at = self.starts.len().checked_sub(limit).map_or(now, |index| self.starts[index] + WINDOW);
        if demand.is_background || self.starts.len() >= limit / 2 {
            start_at = start_at.max(self.next_at.unwrap_or(now));
        }
        if start_at <= now {
            return Ok(());
        }
        self.is_saturated |= self.rate(demand) < demand.rate_max();
        Err(start_at)
    }

    fn start(&mut self, demand: Demand, may_grow: bool, now: Instant) {
        if self.is_saturated && may_grow {
            let step = if self.factor < CAREFUL_FACTOR_MAX { CAREFUL_STEP } else { 1.0 };
            self.factor += step / demand.rate.initial as f64;
        }
        self.is_saturated = false;
        let due_at = self.next_at.filter(|at| *at <= now && now <= *at + LATENESS_MAX).unwrap_or(now);
        self.next_at = Some(due_at + WINDOW / self.limit(demand) as u32);
        self.starts.push_back(now);
    }

    /// A learned rate that was not in use is not the one that has failed.
    fn reduce(&mut self, rate: RequestRate, now: Instant) {
        self.expire(now);
        let used = self.starts.len() as f64 / rate.initial as f64;
        self.factor = (self.factor.min(used.max(1.0)) * REDUCTION).max(FACTOR_MIN);
    }

    fn rate(&self, demand: Demand) -> usize {
        ((demand.rate.initial as f64 * self.factor).round() as usize).clamp(1, demand.rate_max())
    }

    fn limit(&self, demand: Demand) -> usize {
        let percent = if demand.is_background { BACKGROUND_PERCENT } else { 100 };
        (self.rate(demand) * percent).div_ceil(100)
    }

    fn expire(&mut self, now: Instant) {
        let expired = self.starts.partition_point(|start| *start + WINDOW <= now);
        self.starts.drain(..expired);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const READ: Demand = Demand { rate: RequestRate::ADAPTIVE, is_write: false, is_background: false };
    const WRITE: Demand = Demand { is_write: true, ..READ };
    const BACKGROUND: Demand = Demand { is_background: true, ..READ };
    const FIXED: Demand = Demand { rate: RequestRate::fixed(50), ..READ };
    const SECOND: Duration = Duration::from_secs(1);

    struct Client {
        schedule: Schedule,
        now: Instant,
        /// For each second.
        quota: usize,
        /// For how long other clients were refused too.
        exceeded: Duration,
    }

    impl Client {
        fn new(quota: usize) -> Self {
            Self { schedule: Schedule::default(), now: Instant::now(), quota, exceeded: Duration::ZERO }
        }

        /// Sends as fast as it may. Returns the most requests of one second.
        fn peak(&mut self, demand: Demand, seconds: u32) -> usize {
            (0..seconds).map(|_| self.second(demand)).max().unwrap()
        }

        fn second(&mut self, demand: Demand) -> usize {
            let end = self.now + SECOND;
            let mut count = 0;
            while self.now < end {
                match self.schedule.try_start(demand, self.now) {
                    Ok(()) if count < self.quota => count += 1,
                    Ok(()) => {
                        self.exceeded += end - self.now;
                        self.schedule.on_throttled(demand.rate, SECOND, self.now);
                    }
                    Err(retry_at) => self.now = retry_at.min(end),
                }
            }
            count
        }
    }

    #[test]
    fn a_fixed_rate_never_grows_and_a_third_of_it_are_writes() {
        assert_eq!(Client::new(usize::MAX).peak(FIXED, 60), 50);
        assert_eq!(Client::new(usize::MAX).peak(Demand { is_write: true, ..FIXED }, 60), 17);
    }

    #[test]
    fn without_a_quota_the_maximum_is_reached_in_seconds_and_kept_but_not_for_the_background() {
        for demand in [READ, WRITE] {
            let mut client = Client::new(usize::MAX);
            assert!(client.peak(demand, 10) > 900);
            assert_eq!(client.peak(BACKGROUND, 60), 43);
            client.now += HOLD;
            assert_eq!(client.second(demand), 1_000);
        }
    }

    #[test]
    fn only_requests_that_wait_in_the_foreground_raise_the_rate() {
        let mut client = Client::new(usize::MAX);
        client.peak(BACKGROUND, 60);
        for tenths in 10..1_000 {
            client.schedule.try_start(READ, client.now + SECOND / 10 * tenths).unwrap();
        }
        assert_eq!(client.schedule.requests.rate(READ), 50);
    }

    #[test]
    fn a_quota_is_exceeded_for_a_moment_and_then_left_to_others() {
        for (demand, quota) in [(READ, 75), (WRITE, 25)] {
            let mut client = Client::new(quota);
            assert_eq!(client.peak(demand, 10), quota);
            assert!(client.peak(demand, 880) < quota * 3 / 4);
            assert!(client.exceeded < SECOND / 4, "{:?}", client.exceeded);
            assert_eq!(client.peak(demand, 60), quota, "it tries again");
        }
    }

    #[test]
    fn concurrent_refusals_pause_all_requests_and_count_once() {
        let mut client = Client::new(usize::MAX);
        client.schedule.on_throttled(FIXED.rate, SECOND * 3, client.now);
        client.schedule.on_throttled(FIXED.rate, SECOND, client.now);
        assert_eq!([3, 60].map(|seconds| client.peak(FIXED, seconds)), [0, 30]);
    }

    #[test]
    fn the_lowest_rate_still_lets_each_request_start() {
        let demand = Demand { rate: RequestRate::fixed(1), is_write: true, is_background: true };
        let mut client = Client::new(0);
        client.peak(demand, 60);
        client.quota = 9;
        assert_eq!(client.peak(demand, 3), 1);
    }
}
