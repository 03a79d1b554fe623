//! Tracks for how long the writes or fetches of a partition have failed at the target, for its status. It does no I/O.

use std::time::Duration;

use tokio::time::Instant;

use crate::clock::Now;

/// Failures less than this time apart count as one outage. A Produce request times out after about ten seconds.
const FAILURE_INTERVAL_MAX: Duration = Duration::from_secs(20);
/// How long a partition may need to read its next records after a *search*, which fetches the target to find out which
/// records have arrived.
const NEXT_WRITE_DELAY_MAX: Duration = Duration::from_secs(2);

/// The partition resets this when the target acknowledges a write.
#[derive(Debug, Default)]
pub(super) struct Outage {
    /// How many writes have failed.
    pub failures: u32,
    span: Option<Span>,
    last_error: Option<String>,
}

#[derive(Clone, Copy, Debug)]
struct Span {
    started_at: Instant,
    updated_at: Instant,
}

impl Outage {
    /// Records that the partition waits for the target. Without a new error, the last one of this outage is kept.
    pub(super) fn record_wait(&mut self, last_error: Option<String>, now: Now) {
        match &mut self.span {
            Some(span) if now.instant - span.updated_at < FAILURE_INTERVAL_MAX => span.updated_at = now.instant,
            _ => {
                self.span = Some(Span { started_at: now.instant, updated_at: now.instant });
                self.last_error = None;
            }
        }
        if last_error.is_some() {
            self.last_error = last_error;
        }
    }

    /// A search that has many records of other producers to read is no outage.
    pub(super) fn on_search_progress(&mut self, now: Now) {
        self.on_search_ended(now);
        self.record_wait(None, now);
    }

    /// After failed writes, a successful search does not end the outage.
    pub(super) fn on_search_ended(&mut self, now: Now) {
        if self.failures == 0 {
            self.span = None;
        } else if let Some(span) = &mut self.span {
            span.updated_at = now.instant;
        }
    }

    /// When the outage began, unless it has ended. `is_waiting` is true while the partition waits for the target.
    pub(super) fn since(&self, is_waiting: bool, now: Now) -> Option<Instant> {
        let span = self.span?;
        let is_ongoing = is_waiting || now.instant - span.updated_at < NEXT_WRITE_DELAY_MAX;
        is_ongoing.then_some(span.started_at)
    }

    pub(super) fn cause(&self) -> &str {
        self.last_error.as_deref().unwrap_or("the target partition does not respond")
    }
}
