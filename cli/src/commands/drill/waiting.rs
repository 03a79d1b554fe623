//! Waits for a condition, also through elections.

use std::time::Duration;

use tokio::time::{sleep, timeout};

use crate::output::failure::{Exit, Failure};

/// For each step. It is enough for a broker or a worker to be replaced.
pub const TIMEOUT: Duration = Duration::from_secs(90);
const PROBE_INTERVAL: Duration = Duration::from_millis(200);

/// Waits until `probe` returns a value.
pub async fn until<T>(what: &str, mut probe: impl AsyncFnMut() -> Result<Option<T>, Failure>) -> Result<T, Failure> {
    let waiting = async {
        loop {
            match probe().await {
                Ok(Some(value)) => return Ok(value),
                Err(failure) if !matches!(failure.exit, Exit::NoController | Exit::Unknown) => return Err(failure),
                _ => sleep(PROBE_INTERVAL).await,
            }
        }
    };
    within_timeout(what, waiting).await
}

pub async fn within_timeout<T>(what: &str, work: impl Future<Output = Result<T, Failure>>) -> Result<T, Failure> {
    let too_late = |_| Err(Failure::new(Exit::TimedOut, format!("{what}: not within {} s", TIMEOUT.as_secs())));
    timeout(TIMEOUT, work).await.unwrap_or_else(too_late)
}
