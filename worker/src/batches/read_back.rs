//! Finds out whether a target with `LogAppendTime` has written a batch. Pure.
//!
//! A broker drops a batch whose numbers it has seen, whatever the records are. Usually its answer shows that. With
//! `LogAppendTime` it answers a dropped batch like a written one. So a batch counts as acknowledged only after its records were
//! read from the offset that the answer names.
//!
//! ```text
//!   expect ─> sent ── answered ─> unread ── see ─> the same records: acknowledged
//!                        │                   └───> others, or none: failed
//!                        └─ any other answer is clear
//! ```

use std::collections::VecDeque;
use std::ops::Range;

use kafka::batch::{Batch, SequencedBatch};
use kafka::client::batches::{Fetched, RequestId, Written};
use kafka::error::ErrorKind;

use super::digest::Digest;

/// What became of a batch.
pub(super) type WriteResult = Result<Written, ErrorKind>;

#[derive(Debug, Default)]
pub(super) struct ReadBack {
    /// The batches of one partition that are in flight, in order. The writer limits their number.
    checks: VecDeque<Check>,
    /// The open request to the target, and its offset.
    request: Option<(RequestId, i64)>,
}

#[derive(Debug)]
struct Check {
    id: RequestId,
    records: i32,
    sent_digest: Digest,
    fetched_digest: Digest,
    /// The answer, and the offsets at the target that are still to be read.
    unread: Option<(Written, Range<i64>)>,
}

impl ReadBack {
    /// Remembers a batch that is sent.
    pub(super) fn on_sent(&mut self, id: RequestId, sequenced: &SequencedBatch) {
        let (batch, mut sent_digest) = (sequenced.to_batch(), Digest::default());
        let records = batch.header.records;
        sent_digest.add_any_batch(&batch, 0..records.into());
        self.checks.push_back(Check { id, records, sent_digest, fetched_digest: Digest::default(), unread: None });
    }

    /// Takes in the answer to a batch. Returns it if it is clear.
    pub(super) fn on_response(&mut self, id: RequestId, response: WriteResult) -> Option<WriteResult> {
        let Some(index) = self.checks.iter().position(|check| check.id == id) else { return Some(response) };
        if let Ok(written @ Written { offset, is_repeated: true }) = response {
            let check = &mut self.checks[index];
            check.unread = Some((written, offset..offset.saturating_add(check.records.into())));
            return None;
        }
        self.checks.remove(index);
        Some(response)
    }

    /// The offset of the target to request with this id, unless a request is open.
    pub(super) fn next_fetch(&mut self, id: RequestId) -> Option<i64> {
        if self.request.is_some() {
            return None;
        }
        let offset = self.checks.iter().find_map(|check| Some(check.unread.as_ref()?.1.start))?;
        self.request = Some((id, offset));
        Some(offset)
    }

    /// Forgets the batches that are in flight. Returns the request to cancel.
    pub(super) fn clear(&mut self) -> Option<RequestId> {
        std::mem::take(self).request.map(|(id, _)| id)
    }

    /// Takes in the answer to a request. Returns the answers to batches that are clear now. `None` if it has no batch, although
    /// the partition goes on: the request must be repeated.
    pub(super) fn on_fetched(&mut self, id: RequestId, fetched: Fetched) -> Option<Vec<(RequestId, WriteResult)>> {
        let Some((_, fetch_offset)) = self.request.take_if(|(open, _)| *open == id) else { return Some(Vec::new()) };
        let Fetched { batches: mut bytes, log_start_offset: start, last_stable_offset: end, .. } = fetched;
        let mut batches = std::iter::from_fn(|| Batch::take(&mut bytes)).peekable();
        if batches.peek().is_none() && (start..end).contains(&fetch_offset) {
            return None;
        }
        // A damaged batch confirms nothing.
        let batches: Vec<Batch> = batches.map_while(Result::ok).collect();
        let mut results = Vec::new();
        self.checks.retain_mut(|check| {
            let response = check.on_fetched(fetch_offset, &batches);
            results.extend(response.map(|response| (check.id, response)));
            response.is_none()
        });
        Some(results)
    }
}

impl Check {
    fn on_fetched(&mut self, fetch_offset: i64, batches: &[Batch]) -> Option<WriteResult> {
        let (written, unread) = self.unread.as_mut()?;
        for batch in batches {
            let offsets = batch.header.base_offset..batch.header.next_offset();
            if !unread.is_empty() && offsets.contains(&unread.start) {
                self.fetched_digest.add_any_batch(batch, unread.clone());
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
