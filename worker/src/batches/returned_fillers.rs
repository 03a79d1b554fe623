//! Deletes fillers again that have reappeared at the target. It does no I/O.
//!
//! *Fillers* are placeholder records that were written and deleted to move the target's log start offset.
//!
//! A broker writes its log start offsets to disk once a minute (`log.flush.start.offset.checkpoint.interval.ms`).
//! If all replicas crash before that, deleted records return.
//!
//! ```text
//!   FetchLogStart ── the log starts too early ──> FetchLastFiller ── it has fillers ──> Delete ──> FetchLogStart
//! ```

use std::time::Duration;

use kafka_core::batch::Batch;
use kafka_core::client::batches::{Fetched, RequestId};
use tokio::time::Instant;

use crate::clock::Now;

const CHECK_INTERVAL: Duration = Duration::from_secs(5);
/// After this many checks with the expected log start offset, the broker has run for three checkpoint intervals.
const CHECKS_REQUIRED: u32 = 36;

#[derive(Debug)]
pub(super) struct ReturnedFillers {
    /// The offset after the last filler, which is the expected log start offset.
    fillers_end: i64,
    checks_left: u32,
    step: Step,
    next_check_at: Instant,
    request: Option<RequestId>,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Step {
    FetchLogStart,
    FetchLastFiller,
    Delete,
}

/// A request to the target.
pub(super) enum CheckRequest {
    Fetch { offset: i64 },
    Delete { before: i64 },
}

impl ReturnedFillers {
    pub(super) fn new(fillers_end: i64, now: Now) -> Self {
        let checks_left = if fillers_end > 0 { CHECKS_REQUIRED } else { 0 };
        Self { fillers_end, checks_left, step: Step::FetchLogStart, next_check_at: now.instant, request: None }
    }

    /// The request to send with this id, if a check is due. A fetch at `target_end` returns the log start offset
    /// without transferring old records.
    pub(super) fn next_request(&mut self, id: RequestId, target_end: i64, now: Now) -> Option<CheckRequest> {
        if self.checks_left == 0
            || self.request.is_some()
            || now.instant < self.next_check_at
            || target_end < self.fillers_end
        {
            return None;
        }
        self.request = Some(id);
        self.next_check_at = now.instant + CHECK_INTERVAL;
        Some(match self.step {
            Step::FetchLogStart => CheckRequest::Fetch { offset: target_end },
            Step::FetchLastFiller => CheckRequest::Fetch { offset: self.fillers_end - 1 },
            Step::Delete => CheckRequest::Delete { before: self.fillers_end },
        })
    }

    /// When the next check is due, if that is still to come.
    pub(super) fn timer(&self, now: Now) -> Option<Instant> {
        (self.checks_left > 0 && self.next_check_at > now.instant).then_some(self.next_check_at)
    }

    pub(super) fn awaits(&self, id: RequestId) -> bool {
        self.request == Some(id)
    }

    /// Abandons the in-flight request, and returns its id. The step is repeated later.
    pub(super) fn cancel(&mut self) -> Option<RequestId> {
        self.request.take()
    }

    /// Handles a Fetch response, or an error if `fetched` is `None`.
    pub(super) fn on_fetched(&mut self, fetched: Option<Fetched>, now: Now) {
        self.request = None;
        let Some(mut fetched) = fetched else { return };
        if fetched.log_start_offset >= self.fillers_end {
            // A higher log start offset shows that the fillers were deleted long ago.
            self.checks_left = if fetched.log_start_offset == self.fillers_end { self.checks_left - 1 } else { 0 };
            self.step = Step::FetchLogStart;
        } else if self.step == Step::FetchLogStart {
            self.step = Step::FetchLastFiller;
            self.next_check_at = now.instant;
        } else if let Some(batch) = Batch::take(&mut fetched.batches) {
            if batch.is_ok_and(|batch| {
                batch.header.follows_only_fillers() && batch.header.next_offset() == self.fillers_end
            }) {
                self.step = Step::Delete;
                self.next_check_at = now.instant;
            } else {
                self.checks_left = 0;
            }
        }
    }

    /// Handles the DeleteRecords response. The next check verifies it. Returns the offset after the last filler.
    pub(super) fn on_deleted(&mut self, has_succeeded: bool) -> i64 {
        self.request = None;
        self.step = Step::FetchLogStart;
        self.checks_left = if has_succeeded { CHECKS_REQUIRED } else { self.checks_left - 1 };
        self.fillers_end
    }
}
