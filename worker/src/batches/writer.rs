//! The batches of one partition on their way to the target, and their numbers.
//!
//! Up to five batches are in flight while the broker remembers our numbers: it then refuses every batch after a refused one. A
//! broker forgets a producer whose last record is a day old by its timestamp. It accepts any number then, so old records are sent
//! one batch at a time.

use std::collections::VecDeque;
use std::ops::Range;

use common::bug::{self, Bug};
use common::trail::{Mark, successor};
use kafka::batch::{Number, Stamped};
use kafka::client::batches::{RequestId, Written};
use kafka::error::ErrorKind;
use kafka::form::Piece;

use super::reader::{Size, merge};

/// How many batches of a producer a broker remembers (`ProducerStateEntry.NUM_BATCHES_TO_RETAIN`).
const IN_FLIGHT_MAX: usize = 5;
/// How old a record may be so that the broker certainly remembers its producer. The default of `producer.id.expiration.ms` is a
/// day.
const REMEMBERED_MS: i64 = 3_600_000;
/// Smaller batches are merged if more are waiting than may be in flight: at most five batches arrive in one round trip.
const SMALL_BYTES: usize = 16 << 10;
/// Up to this size. Merging copies the records, and may have to compress them again.
const MERGED_BYTES: usize = 128 << 10;

/// No batch starts at these numbers, so none reaches 2^31. Kafka continues with 0 there, but some brokers refuse that. A greater
/// count is from an earlier release, and shows that the target accepts it.
const EXHAUSTED: Range<u64> = (1 << 31) - (1 << 26)..1 << 31;

/// What became of a batch.
pub(super) type Answer = Result<Written, ErrorKind>;

#[derive(Debug, Default)]
pub(super) struct Writer {
    producer: i64,
    /// The number of the next record.
    sequence: u64,
    queue: VecDeque<Piece>,
    sent: VecDeque<Sent>,
    /// The greatest timestamp of the last batch that the target has accepted under these numbers.
    accepted_ms: Option<i64>,
    /// Whether a batch has failed since the last start. Nothing more is sent.
    has_failed: bool,
    /// Whether the next batch gets the successor of the producer id.
    is_retired: bool,
}

/// A batch that was sent.
#[derive(Debug)]
struct Sent {
    id: RequestId,
    number: Number,
    /// The last source offset of each of its pieces.
    offsets: Vec<i64>,
    records: u32,
    bytes: usize,
    max_timestamp: i64,
    answer: Option<Answer>,
}

/// Why a batch was not written.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) struct Failure {
    pub kind: ErrorKind,
    /// The number of its first record.
    pub number: Number,
    /// How many records it has, and its size.
    pub records: u32,
    pub bytes: usize,
}

/// What has changed with an answer.
#[derive(Clone, PartialEq, Debug, Default)]
pub(super) struct Change {
    /// These source offsets are acknowledged.
    pub accepted: Vec<i64>,
    /// The mark after the last one of them.
    pub mark: Option<Mark>,
    /// A batch has failed, and no other one is in flight. Nothing is written until the next start.
    pub failed: Option<Failure>,
}

impl Writer {
    /// Continues with these numbers. Nothing may be outstanding.
    pub(super) fn start(&mut self, next: Number) {
        assert!(self.is_empty(), "numbers change while batches are outstanding");
        *self = Self { producer: next.producer, sequence: next.sequence, ..Self::default() };
    }

    pub(super) fn is_empty(&self) -> bool {
        self.queue.is_empty() && self.sent.is_empty()
    }

    /// The size of its batches.
    pub(super) fn bytes(&self) -> usize {
        self.queue.iter().map(|piece| piece.batch.size()).chain(self.sent.iter().map(|sent| sent.bytes)).sum()
    }

    /// The number of the next record.
    pub(super) fn number(&self) -> Number {
        Number { producer: self.producer, sequence: self.sequence }
    }

    /// Sends nothing more under this producer id.
    pub(super) fn retire(&mut self) {
        self.is_retired = true;
    }

    /// Whether the next batch waits only because the numbers of the producer id are used up.
    pub(super) fn is_exhausted(&self) -> bool {
        EXHAUSTED.contains(&self.sequence) && !self.is_retired && self.sent.is_empty() && !self.queue.is_empty()
    }

    /// Changes to the successor of a retired producer id, if there is something to send. Returns it.
    pub(super) fn renumber(&mut self) -> Option<i64> {
        if !self.is_retired || self.queue.is_empty() {
            return None;
        }
        let (producer, queue) = (successor(self.producer, self.sequence), std::mem::take(&mut self.queue));
        *self = Self { producer, queue, ..Self::default() };
        Some(producer)
    }

    pub(super) fn push(&mut self, piece: Piece) {
        self.queue.push_back(piece);
    }

    /// The next batch to send, if one may be sent.
    pub(super) fn next(&mut self, id: RequestId, size: Size, wall_ms: i64) -> Option<Stamped> {
        let first = self.queue.front().filter(|_| !self.has_failed && !EXHAUSTED.contains(&self.sequence))?;
        let is_recent = |timestamp: i64| timestamp >= 0 && wall_ms.saturating_sub(timestamp) < REMEMBERED_MS;
        let is_remembered = self.accepted_ms.is_some_and(is_recent)
            && self.sent.iter().all(|sent| is_recent(sent.max_timestamp))
            && is_recent(first.batch.header.max_timestamp);
        let in_flight_max = if is_remembered || bug::is(Bug::ForgottenFlight) { IN_FLIGHT_MAX } else { 1 };
        if self.sent.len() >= in_flight_max {
            return None;
        }
        let free = in_flight_max - self.sent.len();
        let (piece, count) = if self.queue.len() > free && first.batch.size() < SMALL_BYTES {
            merge(&self.queue, Size { bytes: size.bytes.min(MERGED_BYTES), ..size })
        } else {
            (first.clone(), 1)
        };
        let header = piece.batch.header;
        let offsets = self.queue.drain(..count).map(|piece| piece.last_offset).collect();
        let records = header.records.unsigned_abs();
        let number = self.number();
        let stamped = piece.batch.stamped(number);
        self.sequence += u64::from(records);
        let (bytes, max_timestamp) = (piece.batch.size(), header.max_timestamp);
        self.sent.push_back(Sent { id, number, offsets, records, bytes, max_timestamp, answer: None });
        Some(stamped)
    }

    /// Takes in the answer to a batch. `None` if the batch was given up.
    pub(super) fn answered(&mut self, id: RequestId, answer: Answer) -> Option<Change> {
        self.sent.iter_mut().find(|sent| sent.id == id)?.answer = Some(answer);
        let mut change = Change::default();
        while let Some(Ok(written)) = self.sent.front().and_then(|first| first.answer) {
            let Sent { number, offsets, records, max_timestamp, .. } = self.sent.pop_front()?;
            change.mark = offsets.last().map(|last| Mark {
                source: last + 1,
                sequence: number.sequence + u64::from(records),
                target: written.offset + i64::from(records),
            });
            change.accepted.extend(offsets);
            self.accepted_ms = Some(max_timestamp);
        }
        if let Some(&Sent { answer: Some(Err(kind)), number, records, bytes, .. }) = self.sent.front() {
            self.has_failed = true;
            let is_complete = self.sent.iter().all(|sent| sent.answer.is_some());
            change.failed = is_complete.then_some(Failure { kind, number, records, bytes });
        }
        Some(change)
    }

    /// Gives up what was not sent. Returns the source offsets in order.
    pub(super) fn clear_queue(&mut self) -> Vec<i64> {
        self.queue.drain(..).map(|piece| piece.last_offset).collect()
    }

    /// Gives up everything. Returns the source offsets in order.
    pub(super) fn clear(&mut self) -> Vec<i64> {
        let mut offsets: Vec<i64> = self.sent.drain(..).flat_map(|sent| sent.offsets).collect();
        offsets.extend(self.clear_queue());
        offsets
    }
}

#[cfg(test)]
#[path = "writer_test.rs"]
mod tests;
