//! Tells a large response on a long link from a broker that is silent.

use std::time::Duration;

use parking_lot::Mutex;
use tokio::time::{Instant, sleep_until};

/// After so long without a byte, a response has stalled. TCP resends a lost packet sooner.
const SILENCE_MAX: Duration = Duration::from_secs(2);
/// How long responses may continue to arrive after their deadline.
const EXTENSION_MAX: Duration = Duration::from_secs(20);

/// When bytes of a response have last arrived.
#[derive(Default)]
pub(super) struct Progress(Mutex<Option<Instant>>);

impl Progress {
    pub fn on_received(&self) {
        *self.0.lock() = Some(Instant::now());
    }

    pub fn received_at(&self) -> Option<Instant> {
        *self.0.lock()
    }

    /// Waits until the deadline, and then for as long as bytes arrive.
    pub async fn expired(&self, deadline: Instant) {
        let mut expires_at = deadline;
        while Instant::now() < expires_at {
            sleep_until(expires_at).await;
            if let Some(received_at) = self.received_at() {
                expires_at = (received_at + SILENCE_MAX).min(deadline + EXTENSION_MAX);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use tokio::time::sleep;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn only_arriving_bytes_extend_a_deadline_and_not_for_ever() {
        for (receiving_seconds, expected_seconds) in [(0, 5), (1, 5), (9, 11), (100, 25)] {
            let progress = Progress::default();
            let started_at = Instant::now();
            let receiving = async {
                for _ in 0..receiving_seconds {
                    sleep(Duration::from_secs(1)).await;
                    progress.on_received();
                }
            };
            let waiting = async {
                progress.expired(started_at + Duration::from_secs(5)).await;
                started_at.elapsed().as_secs()
            };
            assert_eq!(tokio::join!(waiting, receiving).0, expected_seconds);
        }
    }
}
