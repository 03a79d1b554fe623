//! Deletes fillers again that a broker has brought back. Pure.
//!
//! A broker writes its log start offsets to disk once a minute (`log.flush.start.offset.checkpoint.interval.ms`).
//! If all replicas crash before that, deleted records return.
//!
//! ```text
//!   ReadStart ── the log starts too early ──> ReadLastBatch ── it has fillers ──> Delete ──> ReadStart
//! ```

use std::time::Duration;

use kafka::batch::Batch;
use kafka::client::batches::{Fetched, RequestId};
use tokio::time::Instant;

use crate::clock::Now;

const CHECK_EVERY: Duration = Duration::from_secs(5);
/// After so many responses with the right start, the broker has run for three of its intervals.
const CHECKS: u32 = 36;

#[derive(Debug)]
pub(super) struct ReturnedFillers {
    /// Where the fillers have ended, if there were any.
    start: i64,
    checks_left: u32,
    step: Step,
    due: Instant,
    request: Option<RequestId>,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Step {
    ReadStart,
    ReadLastBatch,
    Delete,
}

/// A request to the target.
pub(super) enum Check {
    Fetch { offset: i64 },
    Delete { before: i64 },
}

impl ReturnedFillers {
    pub(super) fn new(start: i64, now: Now) -> Self {
        let checks_left = if start > 0 { CHECKS } else { 0 };
        Self { start, checks_left, step: Step::ReadStart, due: now.instant, request: None }
    }

    /// The request to send with this id, if one is due. A fetch at `target_end` returns the start without old records.
    pub(super) fn next(&mut self, id: RequestId, target_end: i64, now: Now) -> Option<Check> {
        if self.checks_left == 0 || self.request.is_some() || now.instant < self.due || target_end < self.start {
            return None;
        }
        self.request = Some(id);
        self.due = now.instant + CHECK_EVERY;
        Some(match self.step {
            Step::ReadStart => Check::Fetch { offset: target_end },
            Step::ReadLastBatch => Check::Fetch { offset: self.start - 1 },
            Step::Delete => Check::Delete { before: self.start },
        })
    }

    /// When the next check is due, if that is still to come.
    pub(super) fn timer(&self, now: Now) -> Option<Instant> {
        (self.checks_left > 0 && self.due > now.instant).then_some(self.due)
    }

    pub(super) fn awaits(&self, id: RequestId) -> bool {
        self.request == Some(id)
    }

    /// Gives up the open request, and returns it. The step is repeated later.
    pub(super) fn cancel(&mut self) -> Option<RequestId> {
        self.request.take()
    }

    /// `None` stands for an error.
    pub(super) fn on_fetched(&mut self, fetched: Option<Fetched>, now: Now) {
        self.request = None;
        let Some(mut fetched) = fetched else { return };
        if fetched.log_start_offset >= self.start {
            // A later start shows that the fill was long ago.
            self.checks_left = if fetched.log_start_offset == self.start { self.checks_left - 1 } else { 0 };
            self.step = Step::ReadStart;
        } else if self.step == Step::ReadStart {
            self.step = Step::ReadLastBatch;
            self.due = now.instant;
        } else if let Some(batch) = Batch::take(&mut fetched.batches) {
            if batch.is_ok_and(|batch| batch.header.follows_only_fillers() && batch.header.next_offset() == self.start)
            {
                self.step = Step::Delete;
                self.due = now.instant;
            } else {
                self.checks_left = 0;
            }
        }
    }

    /// Called after the deletion. The next check shows its effect. Returns the offset behind the fillers.
    pub(super) fn on_deleted(&mut self, has_succeeded: bool) -> i64 {
        self.request = None;
        self.step = Step::ReadStart;
        self.checks_left = if has_succeeded { CHECKS } else { self.checks_left - 1 };
        self.start
    }
}
