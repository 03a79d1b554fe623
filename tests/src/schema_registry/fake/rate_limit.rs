//! A limit on the requests of all clients together, as hosted registries have.

use std::time::{Duration, Instant};

/// A window begins with its first request.
#[derive(Debug)]
pub struct RateLimit {
    requests_max: usize,
    window: Duration,
    window_end: Instant,
    requests: usize,
    pub refused: usize,
}

impl RateLimit {
    pub fn new(requests_max: usize, window: Duration, now: Instant) -> Self {
        Self { requests_max, window, window_end: now, requests: 0, refused: 0 }
    }

    /// Counts a request. If it is one too many, returns the seconds until the window ends.
    pub fn retry_after(&mut self, now: Instant) -> Option<u64> {
        if now >= self.window_end {
            self.window_end = now + self.window;
            self.requests = 0;
        }
        self.requests += 1;
        if self.requests <= self.requests_max {
            return None;
        }
        self.refused += 1;
        Some((self.window_end - now).as_secs_f64().ceil() as u64)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_client_that_waits_as_it_is_told_is_served() {
        let start = Instant::now();
        let mut limit = RateLimit::new(2, Duration::from_secs(3), start);
        let responses = [0, 1, 1_500, 3_500].map(|millis| limit.retry_after(start + Duration::from_millis(millis)));
        assert_eq!(responses, [None, None, Some(2), None]);
    }
}
