//! Finds out why the log start offset of the source has moved before the first record was copied. It does no I/O.
//!
//! A *route* copies topics from one cluster to another. In a chain of routes, the source is the target of another
//! route. That route writes placeholder records (*fillers*) and deletes them to move the log start offset, which loses
//! nothing. In that case, the first batch at the new log start offset has further fillers, or the first record that the
//! other route has copied.

use std::time::Duration;

use common::offset_syncs::is_computed;
use kafka_core::batch::Batch;
use kafka_core::client::batches::{FetchPosition, Fetched};
use tokio::time::Instant;

use crate::clock::Now;

/// How long to wait for a batch at the new log start offset. The other route can need seconds for the transaction
/// markers that fill offsets before its first record.
const FIRST_BATCH_TIMEOUT: Duration = Duration::from_secs(10);

#[derive(Debug, Default)]
pub(super) struct SourceStart {
    /// Set while the batch at a new log start offset is fetched.
    new_start: Option<LogStart>,
}

#[derive(Clone, Copy, Debug)]
struct LogStart {
    offset: i64,
    /// When a response first had this log start offset.
    since: Instant,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Verdict {
    /// The source still has the next offset to copy.
    Unchanged,
    /// Another response is needed.
    Retry,
    /// The source had only fillers before this offset.
    FillersUntil(i64),
    /// The source has deleted records.
    Deleted,
    /// The source has no record that would show what it has deleted.
    Empty,
}

impl SourceStart {
    /// The position to fetch instead of the next offset to copy.
    pub(super) fn position(&self) -> Option<FetchPosition> {
        self.new_start.map(|start| FetchPosition { offset: start.offset, leader_epoch: None, returns_at_end: true })
    }

    /// `next_offset` is the next offset to copy.
    pub(super) fn on_fetched(&mut self, next_offset: i64, fetched: &Fetched, now: Now) -> Verdict {
        let LogStart { offset: fetch_offset, since } =
            self.new_start.take().unwrap_or(LogStart { offset: next_offset, since: now.instant });
        let has_moved = next_offset < fetched.log_start_offset;
        if fetch_offset != next_offset.max(fetched.log_start_offset) {
            self.new_start = has_moved.then_some(LogStart { offset: fetched.log_start_offset, since: now.instant });
            return Verdict::Retry;
        }
        let mut bytes = fetched.batches.clone();
        let mut headers = std::iter::from_fn(|| Batch::take(&mut bytes)?.ok())
            .map(|batch| batch.header)
            .filter(|header| !header.is_control() && header.next_offset() > fetch_offset);
        match headers.next() {
            Some(first) if first.is_filler() => {
                let last = headers.take_while(|header| header.is_filler()).last().unwrap_or(first);
                Verdict::FillersUntil(last.next_offset())
            }
            _ if !has_moved => Verdict::Unchanged,
            Some(first)
                if is_computed(first.producer) && first.base_sequence == 0 && first.base_offset >= fetch_offset =>
            {
                Verdict::FillersUntil(fetch_offset)
            }
            Some(_) => Verdict::Deleted,
            None if now.instant - since >= FIRST_BATCH_TIMEOUT => Verdict::Empty,
            None => {
                self.new_start = Some(LogStart { offset: fetch_offset, since });
                Verdict::Retry
            }
        }
    }
}
