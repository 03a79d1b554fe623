//! A broker enforces a quota by ignoring a connection for some time. It announces that time in a response (KIP-219).
//! Meanwhile its silence is no failure, and a new connection would evade the quota.

use std::time::Duration;

/// The limit for a throttle time, so that a broker that fails during a longer one is still noticed.
const PAUSE_MAX: Duration = Duration::from_secs(300);

/// The pause that `throttle_time_ms` of a response announces.
pub(crate) fn pause(throttle_time_ms: i32) -> Option<Duration> {
    let ms = u64::try_from(throttle_time_ms).ok().filter(|ms| *ms > 0)?;
    Some(Duration::from_millis(ms).min(PAUSE_MAX))
}
