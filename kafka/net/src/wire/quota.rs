//! Paces the fetching of backlogs (partitions with a large lag) while a broker enforces a quota. It does no I/O.
//!
//! A broker compares its quota with the average rate of about the last ten seconds. A consumer with a backlog uses the
//! allowance of that whole window at once. Then all its requests are throttled for ten seconds, even those for single
//! records. So after a throttled response, backlogs are fetched evenly, a little faster than that average, and the
//! other partitions are fetched in between.

use std::collections::VecDeque;
use std::time::{Duration, Instant};

use kafka_core::budget::RATE_INTERVAL;

/// Kafka's default for `quota.window.size.seconds`.
const SAMPLE_DURATION: Duration = Duration::from_secs(1);
/// `SAMPLE_DURATION` times Kafka's default for `quota.window.num`.
const WINDOW_DURATION: Duration = Duration::from_secs(11);

#[derive(Debug, Default)]
pub(super) struct Quota {
    /// The bytes of backlog that were fetched in each sample of the window.
    samples: VecDeque<Sample>,
    pace: Option<Pace>,
}

#[derive(Debug)]
struct Sample {
    started_at: Instant,
    bytes: usize,
}

/// The rate limit that the client applies to backlogs after it was throttled.
#[derive(Clone, Copy, Debug)]
struct Pace {
    bytes_per_second: f64,
    backlog_resumes_at: Instant,
    /// Pacing ends at this time, unless another response is throttled.
    expires_at: Instant,
}

impl Quota {
    /// Handles the response to a request that included a backlog.
    pub(super) fn on_response(&mut self, bytes: usize, sent_at: Instant, now: Instant) {
        self.expire(now);
        match self.samples.back_mut().filter(|sample| now < sample.started_at + SAMPLE_DURATION) {
            Some(sample) => sample.bytes += bytes,
            None => self.samples.push_back(Sample { started_at: now, bytes }),
        }
        self.reserve(bytes, sent_at);
    }

    /// Delays the next request by the time that this one takes at the paced rate.
    pub(super) fn reserve(&mut self, bytes: usize, sent_at: Instant) {
        if let Some(pace) = &mut self.pace {
            let transfer_time =
                Duration::try_from_secs_f64(bytes as f64 / pace.bytes_per_second).unwrap_or(Duration::ZERO);
            pace.backlog_resumes_at = pace.backlog_resumes_at.max(sent_at + transfer_time.min(WINDOW_DURATION));
        }
    }

    /// Handles a response that has a throttle time instead of partitions.
    pub(super) fn on_throttled(&mut self, throttle_time: Duration, now: Instant) {
        self.expire(now);
        let bytes: usize = self.samples.iter().map(|sample| sample.bytes).sum();
        let previous_rate = self.pace.map_or(0.0, |pace| pace.bytes_per_second);
        let bytes_per_second = previous_rate.max(bytes as f64 / (WINDOW_DURATION - SAMPLE_DURATION).as_secs_f64());
        self.pace = Some(Pace {
            bytes_per_second,
            backlog_resumes_at: now + throttle_time + RATE_INTERVAL,
            expires_at: now + throttle_time + WINDOW_DURATION,
        });
    }

    fn expire(&mut self, now: Instant) {
        self.samples.retain(|sample| now < sample.started_at + WINDOW_DURATION);
        self.pace.take_if(|pace| pace.expires_at <= now);
    }

    /// When backlogs may be read again.
    pub(super) fn backlog_resumes_at(&self) -> Option<Instant> {
        self.pace.map(|pace| pace.backlog_resumes_at)
    }

    /// The rate at which backlogs are fetched while they are paced. It is 0 if every response so far was throttled.
    pub(super) fn bytes_per_second(&self, now: Instant) -> Option<u64> {
        let pace = self.pace.filter(|pace| now < pace.expires_at)?;
        Some(pace.bytes_per_second as u64)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use kafka_core::budget::fetch_bytes_at_rate;

    const QUOTA: usize = 2_000_000;

    /// Models Kafka's `ClientQuotaManager`. Returns the throttle time if a response of this size exceeds the quota.
    fn admit(samples: &mut Vec<(Instant, usize)>, bytes: usize, now: Instant) -> Option<Duration> {
        samples.retain(|(started_at, _)| now < *started_at + WINDOW_DURATION);
        let window = samples
            .first()
            .map_or(Duration::ZERO, |(started_at, _)| now - *started_at)
            .max(WINDOW_DURATION - SAMPLE_DURATION);
        let sum = samples.iter().map(|(_, bytes)| bytes).sum::<usize>() + bytes;
        let throttle_time = Duration::from_secs_f64(sum as f64 / QUOTA as f64).checked_sub(window);
        match samples.last_mut().filter(|(started_at, _)| now < *started_at + SAMPLE_DURATION) {
            _ if throttle_time.is_some() => {}
            Some((_, sum)) => *sum += bytes,
            None => samples.push((now, bytes)),
        }
        throttle_time
    }

    #[test]
    fn a_backlog_uses_the_quota_without_long_throttle_times() {
        let started_at = Instant::now();
        let round_trip = Duration::from_millis(5);
        let mut quota = Quota::default();
        let mut samples = Vec::new();
        let mut now = started_at;
        let mut responses = Vec::new();
        while now < started_at + 10 * WINDOW_DURATION {
            let sent_at = now.max(quota.backlog_resumes_at().unwrap_or(now));
            let bytes = quota.bytes_per_second(sent_at).map_or(512 << 10, fetch_bytes_at_rate);
            now = sent_at + round_trip;
            match admit(&mut samples, bytes, now) {
                Some(throttle_time) => quota.on_throttled(throttle_time, now),
                None => {
                    quota.on_response(bytes, sent_at, now);
                    responses.extend((now > started_at + 2 * WINDOW_DURATION).then_some((now, bytes)));
                }
            }
        }
        let rate = responses.iter().map(|(_, bytes)| bytes).sum::<usize>() / (8 * WINDOW_DURATION).as_secs() as usize;
        let longest = responses.windows(2).map(|pair| pair[1].0 - pair[0].0).max().unwrap();
        assert!(rate >= QUOTA * 9 / 10 && longest < Duration::from_secs(2), "{rate} bytes per second, {longest:?}");
    }
}
