//! Spreads the reading of a backlog over time while a broker enforces a quota. Pure.
//!
//! A broker compares its quota with the average of the last ten seconds or so. A reader with a backlog takes all of that at
//! once, and then each of its requests is refused for ten seconds, also those for single records. So after a refusal, backlogs
//! are read evenly, a little faster than that average, and the other partitions are read in between.

use std::collections::VecDeque;
use std::time::{Duration, Instant};

use crate::budget::RATE_INTERVAL;

/// The defaults of `quota.window.size.seconds`, and of that times `quota.window.num`.
const SAMPLE: Duration = Duration::from_secs(1);
const WINDOW: Duration = Duration::from_secs(11);

#[derive(Debug, Default)]
pub(super) struct Quota {
    /// The sizes of the answers with a backlog, for each sample of the window.
    samples: VecDeque<(Instant, usize)>,
    pace: Option<Pace>,
}

#[derive(Clone, Copy, Debug)]
struct Pace {
    bytes_per_second: f64,
    backlog_at: Instant,
    /// Without a further refusal, the pace ends here.
    until: Instant,
}

impl Quota {
    /// Takes in an answer with a backlog, to a request that was sent at this time.
    pub(super) fn received(&mut self, bytes: usize, sent: Instant, now: Instant) {
        self.forget(now);
        match self.samples.back_mut().filter(|(began, _)| now < *began + SAMPLE) {
            Some((_, sum)) => *sum += bytes,
            None => self.samples.push_back((now, bytes)),
        }
        if let Some(pace) = &mut self.pace {
            let time = Duration::try_from_secs_f64(bytes as f64 / pace.bytes_per_second).unwrap_or(Duration::ZERO);
            pace.backlog_at = sent + time.min(WINDOW);
        }
    }

    /// Takes in an answer that announces a pause instead of partitions.
    pub(super) fn refused(&mut self, pause: Duration, now: Instant) {
        self.forget(now);
        let bytes: usize = self.samples.iter().map(|(_, bytes)| bytes).sum();
        let before = self.pace.map_or(0.0, |pace| pace.bytes_per_second);
        let bytes_per_second = before.max(bytes as f64 / (WINDOW - SAMPLE).as_secs_f64());
        self.pace =
            Some(Pace { bytes_per_second, backlog_at: now + pause + RATE_INTERVAL, until: now + pause + WINDOW });
    }

    fn forget(&mut self, now: Instant) {
        self.samples.retain(|(began, _)| now < *began + WINDOW);
        self.pace.take_if(|pace| pace.until <= now);
    }

    /// When backlogs may be read again.
    pub(super) fn backlog_at(&self) -> Option<Instant> {
        self.pace.map(|pace| pace.backlog_at)
    }

    /// The rate at which backlogs are read, if there is a limit. It is 0 until a response has passed.
    pub(super) fn bytes_per_second(&self, now: Instant) -> Option<u64> {
        let pace = self.pace.filter(|pace| now < pace.until)?;
        Some(pace.bytes_per_second as u64)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::budget::fetch_bytes_at_rate;

    const QUOTA: usize = 2_000_000;

    /// A broker that counts like `ClientQuotaManager`. Returns the pause if it refuses an answer of this size.
    fn admit(samples: &mut Vec<(Instant, usize)>, bytes: usize, now: Instant) -> Option<Duration> {
        samples.retain(|(began, _)| now < *began + WINDOW);
        let window = samples.first().map_or(Duration::ZERO, |(began, _)| now - *began).max(WINDOW - SAMPLE);
        let sum = samples.iter().map(|(_, bytes)| bytes).sum::<usize>() + bytes;
        let pause = Duration::from_secs_f64(sum as f64 / QUOTA as f64).checked_sub(window);
        match samples.last_mut().filter(|(began, _)| now < *began + SAMPLE) {
            _ if pause.is_some() => {}
            Some((_, sum)) => *sum += bytes,
            None => samples.push((now, bytes)),
        }
        pause
    }

    #[test]
    fn a_backlog_uses_the_quota_without_long_refusals() {
        let (began, round_trip) = (Instant::now(), Duration::from_millis(5));
        let (mut quota, mut samples, mut now) = (Quota::default(), Vec::new(), began);
        let mut answers = Vec::new();
        while now < began + 10 * WINDOW {
            let sent = now.max(quota.backlog_at().unwrap_or(now));
            let bytes = quota.bytes_per_second(sent).map_or(512 << 10, fetch_bytes_at_rate);
            now = sent + round_trip;
            match admit(&mut samples, bytes, now) {
                Some(pause) => quota.refused(pause, now),
                None => {
                    quota.received(bytes, sent, now);
                    answers.extend((now > began + 2 * WINDOW).then_some((now, bytes)));
                }
            }
        }
        let rate = answers.iter().map(|(_, bytes)| bytes).sum::<usize>() / (8 * WINDOW).as_secs() as usize;
        let longest = answers.windows(2).map(|pair| pair[1].0 - pair[0].0).max().unwrap();
        assert!(rate >= QUOTA * 9 / 10 && longest < Duration::from_secs(2), "{rate} bytes per second, {longest:?}");
    }
}
