//! Waits until a write is visible. A follower forwards writes to its leader, and serves reads from a copy that lags.

use std::thread;
use std::time::{Duration, Instant};

use common::backoff::Backoff;
use kafka_core::error::Error;

use crate::client::Registry;

/// A healthy follower lags by milliseconds. A registry that ignores a write costs its caller this much.
const LAG_MAX: Duration = Duration::from_secs(5);
const POLL_BACKOFF: Backoff = Backoff::from_millis(20, 500);

impl Registry {
    /// After an accepted write, repeats `read` until its value `shows_write`, or for a few seconds. Returns the last
    /// value in both cases. Behind a load balancer, the next read can still reach a node that lags.
    pub(super) fn read_after_write<T>(
        mut read: impl FnMut() -> Result<T, Error>,
        shows_write: impl Fn(&T) -> bool,
    ) -> Result<T, Error> {
        let deadline = Instant::now() + LAG_MAX;
        let mut retries = 0;
        loop {
            let is_last = Instant::now() >= deadline;
            let value = read()?;
            if is_last || shows_write(&value) {
                return Ok(value);
            }
            thread::sleep(POLL_BACKOFF.delay(retries));
            retries += 1;
        }
    }
}
