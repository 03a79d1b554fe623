//! The clocks of a worker. `Instant` stops while the machine is suspended, so after a wake-up, outdated information
//! would look recent. `Moment` also counts the suspended time.

use std::time::{Duration, SystemTime, UNIX_EPOCH};

use tokio::time::Instant;

/// Shorter differences between the two clocks are not a suspension. They result from reading one clock after the other.
const SUSPENDED_MIN: Duration = Duration::from_millis(100);

/// One reading of all clocks.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Now {
    pub instant: Instant,
    pub moment: Moment,
    /// The wall clock in milliseconds since the Unix epoch. Only for timestamps.
    pub wall_ms: i64,
}

impl Now {
    pub fn read() -> Self {
        let since_epoch = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
        Self::at(Instant::now(), i64::try_from(since_epoch.as_millis()).unwrap_or(i64::MAX))
    }

    pub fn at(instant: Instant, wall_ms: i64) -> Self {
        Self { instant, moment: Moment::at(instant), wall_ms }
    }
}

/// A point in time on a monotonic clock that keeps running during a suspension.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Moment {
    instant: Instant,
    /// The total time that the machine had been suspended.
    suspended: Duration,
}

impl Moment {
    pub fn now() -> Self {
        Self::at(Instant::now())
    }

    /// Converts an `Instant`. The machine must not have been suspended since then.
    pub fn at(instant: Instant) -> Self {
        Self { instant, suspended: suspended() }
    }

    /// The time from `earlier` until this moment.
    pub fn since(self, earlier: Self) -> Duration {
        let suspended = self.suspended.saturating_sub(earlier.suspended);
        let slept = if suspended >= SUSPENDED_MIN { suspended } else { Duration::ZERO };
        self.instant.saturating_duration_since(earlier.instant) + slept
    }

    /// The later of two moments.
    pub fn max(self, other: Self) -> Self {
        if self.instant + self.suspended > other.instant + other.suspended { self } else { other }
    }
}

/// The total time that the machine was suspended since it started.
#[cfg(target_os = "linux")]
fn suspended() -> Duration {
    use rustix::time::{ClockId, clock_gettime};
    let read = |clock| Duration::try_from(clock_gettime(clock)).expect("a clock that counts from the start");
    read(ClockId::Boottime).saturating_sub(read(ClockId::Monotonic))
}

/// Other systems have no such clock, or `Instant` includes the time.
#[cfg(not(target_os = "linux"))]
fn suspended() -> Duration {
    Duration::ZERO
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_suspended_machine_grows_older() {
        let instant = Instant::now();
        let second = Duration::from_secs(1);
        let moment = |after, suspended| Moment { instant: instant + after * second, suspended: suspended * second };
        let earlier = moment(1, 5);
        assert_eq!(moment(3, 5).since(earlier), 2 * second);
        assert_eq!(moment(1, 65).since(earlier), 60 * second);
        assert_eq!(moment(0, 5).since(earlier), Duration::ZERO);
        assert_eq!(earlier.max(moment(0, 6)), moment(0, 6));
        assert_eq!(earlier.max(moment(0, 5)), earlier);
        assert!(Moment::now().since(Moment::now()) < second);
    }
}
