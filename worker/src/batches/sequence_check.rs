//! Finds out whether the target returns batches with the producer id and the sequence that they were written with.
//! It does no I/O.
//!
//! The *search*, which fetches the target after a failure, cannot decide this: a batch without them might come from
//! another producer, at the offsets of records that the target has lost. So the first batches are fetched right after
//! their acknowledgement, while copying continues.

use std::time::Duration;

use kafka_core::batch::{Batch, Header, SequencedBatch};
use kafka_core::client::batches::{Fetched, RequestId};
use kafka_core::error::Error;
use tokio::time::Instant;

use super::digest::Digest;

/// The most batches to fetch. Usually two are needed, because a target that hides sequences may return 0 for all. A
/// target that denies Read never gives a result.
const FETCHES_MAX: u8 = 4;
/// How long a search, or the handover of the partition, waits for the result.
const TIMEOUT: Duration = Duration::from_secs(5);
/// During a rolling switch, this limits how long records circle if both clusters begin to hide producer ids.
const REPEAT_INTERVAL: Duration = Duration::from_secs(60);

#[derive(Debug, Default)]
pub(super) struct SequenceCheck {
    pub result: SequenceVisibility,
    /// The batches to check: at most one with base sequence 0, and one with a higher one.
    samples: Vec<Sample>,
    fetch_count: u8,
    /// Set while a result is awaited.
    deadline: Option<Instant>,
    /// Whether batches are checked although there is a result, and when that was last requested.
    is_repeating: bool,
    repeated_at: Option<Instant>,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub(super) enum SequenceVisibility {
    #[default]
    Unknown,
    Returned,
    Hidden,
}

#[derive(Debug)]
struct Sample {
    /// The id of the write, and then of the fetch.
    request: RequestId,
    sent_header: Header,
    /// The last record is checked, because a target can split the batch, and only a later part shows a wrong sequence.
    last_record: Digest,
    /// The target offset of the last record. It is set while that record is fetched.
    offset: Option<i64>,
}

impl SequenceCheck {
    /// Checks the next batches, whatever the result is so far, and again after each `REPEAT_INTERVAL`.
    pub(super) fn repeat(&mut self, now: Instant) {
        self.is_repeating = true;
        self.repeated_at = Some(now);
        self.fetch_count = 0;
    }

    fn needs_samples(&self) -> bool {
        self.result == SequenceVisibility::Unknown || self.is_repeating
    }

    pub(super) fn on_sent(&mut self, request: RequestId, sequenced: &SequencedBatch) {
        if !self.needs_samples() || self.fetch_count >= FETCHES_MAX {
            return;
        }
        let Some(sent_header) = Header::read(&sequenced.header) else { return };
        if self
            .samples
            .iter()
            .all(|sample| sample.sent_header.base_sequence.signum() != sent_header.base_sequence.signum())
        {
            let last_record = digest_of_record(&sequenced.to_batch(), sent_header.last_offset_delta.into());
            self.samples.push(Sample { request, sent_header, last_record, offset: None });
        }
    }

    /// Handles a Produce response; `offset` is `None` after an error. Returns the offset to fetch with the id `fetch`.
    pub(super) fn on_written(
        &mut self,
        write: RequestId,
        offset: Option<i64>,
        fetch: RequestId,
        now: Instant,
    ) -> Option<i64> {
        let sample = self.take_sample(write)?;
        if !self.needs_samples() {
            // Another batch or another partition of the topic has given the result in the meantime.
            return None;
        }
        let offset = offset?.saturating_add(sample.sent_header.last_offset_delta.into());
        self.samples.push(Sample { request: fetch, offset: Some(offset), ..sample });
        self.fetch_count += 1;
        self.deadline = Some(now + TIMEOUT);
        Some(offset)
    }

    pub(super) fn has_requested(&self, fetch: RequestId) -> bool {
        self.samples.iter().any(|sample| sample.request == fetch)
    }

    /// Returns what the response proves, if anything.
    pub(super) fn on_fetched(
        &mut self,
        fetch: RequestId,
        outcome: Result<Fetched, Error>,
    ) -> Option<SequenceVisibility> {
        let Sample { sent_header, last_record, offset, .. } = self.take_sample(fetch)?;
        if self.samples.iter().all(|sample| sample.offset.is_none()) {
            self.deadline = None;
        }
        let offset = offset?;
        if outcome.as_ref().map_or_else(Error::is_retryable, |fetched| fetched.batches.is_empty()) {
            // This attempt does not count, and a later batch is checked instead.
            self.fetch_count = self.fetch_count.saturating_sub(1);
        }
        let mut fetched = outcome.ok()?;
        let mut batches = std::iter::from_fn(|| Batch::take(&mut fetched.batches)).map_while(Result::ok);
        let batch = batches.find(|batch| batch.header.next_offset() > offset)?;
        let header = batch.header;
        let sequence = i64::from(header.base_sequence).saturating_add(offset.saturating_sub(header.base_offset));
        let expected = i64::from(sent_header.base_sequence) + i64::from(sent_header.last_offset_delta);
        if header.producer == sent_header.producer && sequence == expected {
            self.is_repeating = false;
            return (header.base_sequence > 0).then_some(SequenceVisibility::Returned);
        }
        let is_same_record = digest_of_record(&batch, offset).is_copy_of(&last_record);
        (is_same_record && !header.has_computed_sequence()).then_some(SequenceVisibility::Hidden)
    }

    pub(super) fn deadline(&self) -> Option<Instant> {
        self.deadline
    }

    pub(super) fn is_awaited(&self) -> bool {
        self.deadline.is_some()
    }

    /// Ends the wait at its deadline. A later response still counts.
    pub(super) fn advance(&mut self, now: Instant) {
        if self.repeated_at.is_some_and(|at| at + REPEAT_INTERVAL <= now) {
            self.repeat(now);
        }
        if self.deadline.is_some_and(|deadline| deadline <= now) {
            self.deadline = None;
        }
    }

    /// Abandons the in-flight fetches, and returns their ids.
    pub(super) fn cancel(&mut self) -> Vec<RequestId> {
        self.deadline = None;
        self.samples.extract_if(.., |sample| sample.offset.is_some()).map(|sample| sample.request).collect()
    }

    fn take_sample(&mut self, request: RequestId) -> Option<Sample> {
        let index = self.samples.iter().position(|sample| sample.request == request)?;
        Some(self.samples.remove(index))
    }
}

fn digest_of_record(batch: &Batch, offset: i64) -> Digest {
    let mut digest = Digest::default();
    digest.add_batch_or_raw_bytes(batch, offset..offset.saturating_add(1));
    digest
}
