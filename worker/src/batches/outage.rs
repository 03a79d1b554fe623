//! Tracks for how long the writes or fetches of a partition have failed at the target, for its status. Pure.

use std::time::Duration;

use tokio::time::Instant;

use crate::clock::Now;

/// Failures less than this time apart count as one outage. A Produce request times out after about ten seconds.
const GAP_MAX: Duration = Duration::from_secs(20);
/// How long a partition may need to read its next records after a search.
const NEXT_WRITE_MAX: Duration = Duration::from_secs(2);

/// The partition resets this when the target acknowledges a write.
#[derive(Debug, Default)]
pub(super) struct Outage {
    /// How many writes have failed.
    pub failures: u32,
    /// When it began, and when it was last noted.
    span: Option<(Instant, Instant)>,
    last_error: Option<String>,
}

impl Outage {
    /// Records that the partition waits for the target. Without a new error, the last one of this outage is kept.
    pub(super) fn record_wait(&mut self, last_error: Option<String>, now: Now) {
        let earlier = self.span.filter(|(_, last)| now.instant - *last < GAP_MAX);
        self.last_error = last_error.or(self.last_error.take().filter(|_| earlier.is_some()));
        self.span = Some((earlier.map_or(now.instant, |(since, _)| since), now.instant));
    }

    /// After failed writes, a successful search does not end the outage.
    pub(super) fn on_search_ended(&mut self, now: Now) {
        self.span = self.span.filter(|_| self.failures > 0).map(|(since, _)| (since, now.instant));
    }

    /// The start and the cause of the outage, unless it has ended.
    pub(super) fn current(&self, is_waiting: bool, now: Now) -> Option<(Instant, &str)> {
        let (since, _) = self.span.filter(|(_, last)| is_waiting || now.instant - *last < NEXT_WRITE_MAX)?;
        Some((since, self.last_error.as_deref().unwrap_or("the target partition does not answer")))
    }
}
