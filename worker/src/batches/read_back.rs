//! Finds out whether a target with `LogAppendTime` has written a batch. It does no I/O.
//!
//! A broker drops a batch with duplicate sequences, whatever its records are. Usually the Produce response shows that.
//! With `LogAppendTime`, the responses for a dropped and a written batch look the same. So a batch counts as
//! acknowledged only after its records were fetched from the offset in the response.
//!
//! ```text
//!   on_sent ─> in flight ── on_response ─> unread ── on_fetched ─> the same records: acknowledged
//!                               │                        └───────> other records, or none: failed
//!                               └─ an error, or certainly no duplicate: the response is final
//! ```

use std::collections::VecDeque;
use std::ops::Range;

use kafka_core::batch::{Batch, SequencedBatch};
use kafka_core::client::batches::{Fetched, RequestId, Written};
use kafka_core::error::ErrorKind;

use super::digest::Digest;

/// The result of writing a batch.
pub(super) type WriteResult = Result<Written, ErrorKind>;

#[derive(Debug, Default)]
pub(super) struct ReadBack {
    /// The batches of one partition that are in flight, in order. The writer limits their number.
    checks: VecDeque<Check>,
    /// The in-flight fetch from the target.
    request: Option<InFlightFetch>,
}

#[derive(Clone, Copy, Debug)]
pub(super) struct InFlightFetch {
    pub id: RequestId,
    pub offset: i64,
}

/// The final result of the write with this id.
#[derive(Debug)]
pub(super) struct BatchResult {
    pub id: RequestId,
    pub result: WriteResult,
}

/// The comparison of one sent batch with the records at the target.
#[derive(Debug)]
struct Check {
    id: RequestId,
    records: i32,
    sent_digest: Digest,
    fetched_digest: Digest,
    /// Set once the Produce response has arrived.
    unread: Option<UnreadRecords>,
}

#[derive(Debug)]
struct UnreadRecords {
    response: Written,
    /// The target offsets that are still to be fetched.
    offsets: Range<i64>,
}

impl ReadBack {
    /// Remembers a batch that is sent.
    pub(super) fn on_sent(&mut self, id: RequestId, sequenced: &SequencedBatch) {
        let batch = sequenced.to_batch();
        let mut sent_digest = Digest::default();
        let records = batch.header.records;
        sent_digest.add_batch_or_raw_bytes(&batch, 0..records.into());
        self.checks.push_back(Check { id, records, sent_digest, fetched_digest: Digest::default(), unread: None });
    }

    /// Handles a Produce response. Returns it, unless the batch must be read back first.
    pub(super) fn on_response(&mut self, id: RequestId, response: WriteResult) -> Option<WriteResult> {
        let Some(index) = self.checks.iter().position(|check| check.id == id) else { return Some(response) };
        if let Ok(written @ Written { offset, is_repeated: true }) = response {
            let check = &mut self.checks[index];
            let offsets = offset..offset.saturating_add(check.records.into());
            check.unread = Some(UnreadRecords { response: written, offsets });
            return None;
        }
        self.checks.remove(index);
        Some(response)
    }

    /// The target offset to fetch with this id, unless a fetch is in flight.
    pub(super) fn next_fetch(&mut self, id: RequestId) -> Option<i64> {
        if self.request.is_some() {
            return None;
        }
        let offset = self.checks.iter().find_map(|check| check.unread.as_ref())?.offsets.start;
        self.request = Some(InFlightFetch { id, offset });
        Some(offset)
    }

    /// Forgets the batches that are in flight. Returns the request to cancel.
    pub(super) fn clear(&mut self) -> Option<RequestId> {
        let request = self.request;
        *self = Self::default();
        request.map(|fetch| fetch.id)
    }

    /// Handles a Fetch response, and returns the results of the batches that it decides. Returns `None` if the fetch
    /// must be retried, because the response has no batch although the offset is below the end offset.
    pub(super) fn on_fetched(&mut self, id: RequestId, fetched: Fetched) -> Option<Vec<BatchResult>> {
        let Some(fetch) = self.request.take_if(|fetch| fetch.id == id) else { return Some(Vec::new()) };
        let fetch_offset = fetch.offset;
        let Fetched { batches: mut bytes, log_start_offset: start, last_stable_offset: end, .. } = fetched;
        let mut batches = std::iter::from_fn(|| Batch::take(&mut bytes)).peekable();
        if batches.peek().is_none() && (start..end).contains(&fetch_offset) {
            return None;
        }
        // A damaged batch confirms nothing.
        let batches: Vec<Batch> = batches.map_while(Result::ok).collect();
        let mut results = Vec::new();
        self.checks.retain_mut(|check| {
            let Some(result) = check.on_fetched(fetch_offset, &batches) else { return true };
            results.push(BatchResult { id: check.id, result });
            false
        });
        Some(results)
    }
}

impl Check {
    fn on_fetched(&mut self, fetch_offset: i64, batches: &[Batch]) -> Option<WriteResult> {
        let UnreadRecords { response: written, offsets: unread } = self.unread.as_mut()?;
        for batch in batches {
            let offsets = batch.header.base_offset..batch.header.next_offset();
            if !unread.is_empty() && offsets.contains(&unread.start) {
                self.fetched_digest.add_batch_or_raw_bytes(batch, unread.clone());
                unread.start = offsets.end;
            }
        }
        let is_missing = unread.start == fetch_offset || batches.is_empty();
        if !unread.is_empty() && !is_missing {
            return None;
        }
        let is_written = unread.is_empty() && self.fetched_digest.is_copy_of(&self.sent_digest);
        Some(if is_written { Ok(*written) } else { Err(ErrorKind::ProducerFatal) })
    }
}

#[cfg(test)]
#[path = "read_back_test.rs"]
mod tests;
