//! Exponential backoff. Pure: the caller counts the failures and reads the clock.

use std::hash::{DefaultHasher, Hash, Hasher};
use std::time::Duration;

/// Jitter shortens a delay by up to this many percent, as in Kafka's clients (KIP-580).
const JITTER_PERCENT: u32 = 20;

/// A delay that doubles with each retry, from `first` up to `max`.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Backoff {
    pub first: Duration,
    pub max: Duration,
}

impl Backoff {
    pub const fn from_millis(first: u64, max: u64) -> Self {
        Self { first: Duration::from_millis(first), max: Duration::from_millis(max) }
    }

    /// Returns the delay after `retries` earlier retries.
    pub fn delay(self, retries: u32) -> Duration {
        self.first.saturating_mul(2u32.saturating_pow(retries)).min(self.max)
    }

    /// Returns the delay with jitter, so that clients that failed together do not retry together. `client` seeds the
    /// jitter.
    pub fn jittered(self, retries: u32, client: impl Hash) -> Duration {
        let mut hasher = DefaultHasher::new();
        (client, retries).hash(&mut hasher);
        let delay = self.delay(retries);
        delay - delay / 100 * (hasher.finish() % u64::from(JITTER_PERCENT + 1)) as u32
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const BACKOFF: Backoff = Backoff::from_millis(100, 1_000);

    #[test]
    fn the_delay_doubles_up_to_its_maximum() {
        assert_eq!(
            [0, 1, 3, 4, u32::MAX].map(|retries| BACKOFF.delay(retries).as_millis()),
            [100, 200, 800, 1_000, 1_000]
        );
    }

    #[test]
    fn jitter_spreads_clients_over_the_last_fifth_of_the_delay() {
        let delays = || (0..1_000).map(|client| BACKOFF.jittered(9, client).as_millis());
        assert_eq!((delays().min(), delays().max()), (Some(800), Some(1_000)));
    }
}
