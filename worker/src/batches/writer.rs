//! The batches of one partition on their way to the target, and their sequence numbers. Pure.
//!
//! ```text
//!   push ──> unsent ── next: numbered ──> sent ── answered ──> take_acknowledged, in order
//!                                                          └─> take_failure, when all are answered
//! ```
//!
//! Several batches are in flight while the broker remembers our numbers: it then refuses every batch after a refused one. A
//! broker forgets a producer whose last record is older than `producer.id.expiration.ms` by its timestamp. It accepts
//! any number then, so old records are sent one batch at a time.

use std::collections::VecDeque;
use std::ops::Range;
use std::time::Duration;

use common::bug::{self, Bug};
use common::offset_syncs::{OffsetSync, successor};
use common::offsets::LeaderEpoch;
use kafka::batch::{Batch, Builder, Codec, Header, ProducerSequence, SequencedBatch};
use kafka::client::batches::RequestId;
use kafka::engines::remembered_for;
use kafka::error::ErrorKind;
use tokio::time::Instant;

use super::codecs::RefusedCodecs;
use super::read_back::{ReadBack, WriteResult};
use super::window::Window;
use crate::clock::Now;
use crate::offsets::limits::RecordShape;

/// Smaller batches are merged if more are waiting than may be in flight: at most five batches arrive in one round trip.
const SMALL_BYTES: usize = 16 << 10;
/// Up to this size. Merging copies the records, and may have to compress them again.
const MERGED_BYTES: usize = 128 << 10;
/// A new batch has at most this size before compression, unless it has a single record. Consumers decompress a whole batch at once,
/// and have limits for that. Producers have the same default (`batch.size` of librdkafka).
pub(super) const UNPACKED_BYTES_MAX: usize = 1_000_000;
/// The memory of an unsent batch besides its bytes.
const PIECE_OVERHEAD_BYTES: usize = 256;
/// No batch starts at these numbers, so none reaches 2^31. Kafka continues with 0 there, but some brokers refuse that. A greater
/// count is from an earlier release, and shows that the target accepts it.
const EXHAUSTED: Range<u64> = (1 << 31) - (1 << 26)..1 << 31;

#[derive(Debug, Default)]
pub(super) struct Writer {
    /// What the target accepts. Refused batches are split until the refused record is alone.
    pub size: Size,
    pub read_back: ReadBack,
    /// Of the target, if it is known.
    pub producer_expiry: Option<Duration>,
    /// The number of the next record.
    number: ProducerSequence,
    /// Whether the next batch gets the successor of the producer id.
    retires: bool,
    unsent: VecDeque<Piece>,
    unsent_bytes: usize,
    sent: VecDeque<Sent>,
    window: Window,
    /// The greatest timestamp of the last batch that the target has accepted under these numbers.
    accepted_ms: Option<i64>,
}

/// A batch that a target accepts: a batch of the source, a part of one, or the records of several.
#[derive(Clone, PartialEq, Debug)]
pub(super) struct Piece {
    pub batch: Batch,
    /// The source offset of the last record. The source can have gaps before it, the batch has none.
    pub last_offset: i64,
    /// Whether the first record has a key. Only known for a single record.
    pub has_key: bool,
}

impl Piece {
    /// The greatest timestamp, if the records have any.
    pub(super) fn timestamp_ms(&self) -> Option<i64> {
        Some(self.batch.header.max_timestamp).filter(|time| *time >= 0)
    }

    /// The source offset of the first record, if there is no gap after it.
    fn first_offset(&self) -> i64 {
        self.last_offset + 1 - i64::from(self.batch.header.records)
    }

    /// Its record without the timestamp, if it has only one.
    pub(super) fn single_record(&self) -> Option<RecordShape> {
        (self.batch.header.records == 1).then(|| RecordShape {
            offset: self.last_offset,
            batch_bytes: self.batch.size() as u64,
            timestamp_ms: None,
            has_key: self.has_key,
        })
    }
}

/// The batches that the target accepts, as far as known.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) struct Size {
    pub records: u32,
    pub bytes: usize,
    /// Whether a batch must end at each gap of the source's offsets.
    pub keeps_gaps: bool,
    pub refused_codecs: RefusedCodecs,
}

impl Default for Size {
    fn default() -> Self {
        Self { records: u32::MAX, bytes: usize::MAX, keeps_gaps: false, refused_codecs: RefusedCodecs::default() }
    }
}

impl Size {
    pub(super) fn allows(self, batch: &Batch) -> bool {
        batch.header.records.unsigned_abs() <= self.records
            && batch.size() <= self.bytes
            && !self.refused_codecs.contains(codec_of(&batch.header))
    }

    /// A builder with the codec of this batch, if the target accepts that.
    pub(super) fn builder_like(self, header: &Header) -> Builder {
        Builder::new(self.refused_codecs.choose(codec_of(header)))
    }
}

#[derive(Debug)]
struct Sent {
    id: RequestId,
    at: Instant,
    number: ProducerSequence,
    header: Header,
    bytes: usize,
    /// The source offset of its last record, and the size of its pieces before they were merged.
    last_offset: i64,
    source_bytes: usize,
    result: Option<WriteResult>,
}

#[derive(Clone, Copy, PartialEq, Debug)]
pub(super) struct Acknowledged {
    /// The place after the batch.
    pub mark: OffsetSync,
    pub leader_epoch: Option<LeaderEpoch>,
    pub timestamp_ms: i64,
    pub records: u32,
    pub bytes: usize,
}

/// Why a batch was not written.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) struct Failure {
    pub kind: ErrorKind,
    /// The number of its first record, and the source offset of its last.
    pub number: ProducerSequence,
    pub last_offset: i64,
    pub codec: Codec,
    records: u32,
    timestamp_ms: i64,
}

impl Failure {
    pub(super) fn is_of_records(self) -> bool {
        use ErrorKind::{Corrupt, InvalidRecord, InvalidTimestamp, RecordTooLarge};
        matches!(self.kind, RecordTooLarge | InvalidTimestamp | InvalidRecord | Corrupt)
    }

    /// What the target has judged, if it has refused the timestamp.
    pub(super) fn record_with_refused_timestamp(self) -> Option<RecordShape> {
        let record = RecordShape {
            offset: self.last_offset,
            batch_bytes: 0,
            timestamp_ms: Some(self.timestamp_ms),
            has_key: true,
        };
        (self.kind == ErrorKind::InvalidTimestamp).then_some(record)
    }

    /// Whether the target may have the batch, and would accept it a second time.
    pub(super) fn may_be_accepted_twice(self, producer_expiry: Option<Duration>, now: Now) -> bool {
        self.kind == ErrorKind::Unreachable && !is_recent(self.timestamp_ms, producer_expiry, now)
    }

    /// Whether another attempt would fail in the same way.
    pub(super) fn is_lasting(self) -> bool {
        matches!(self.kind, ErrorKind::TopicDenied | ErrorKind::UnknownTopic)
            || self.is_of_records() && self.records == 1
    }
}

impl Writer {
    /// Continues with this number, or with the successor of its producer id.
    ///
    /// # Panics
    /// If it has batches.
    pub(super) fn start(&mut self, number: ProducerSequence, retires: bool) {
        assert!(self.is_empty(), "numbers change while batches are outstanding");
        (self.number, self.retires, self.accepted_ms, self.window) = (number, retires, None, Window::default());
    }

    pub(super) fn push(&mut self, piece: Piece) {
        self.unsent_bytes += piece.batch.size() + PIECE_OVERHEAD_BYTES;
        self.unsent.push_back(piece);
    }

    /// Gives the next batch the successor of the producer id.
    pub(super) fn retire(&mut self) {
        self.retires = true;
    }

    /// Where the next batch begins at the source, with `Size::keeps_gaps`.
    pub(super) fn next_offset(&self) -> Option<i64> {
        self.unsent.front().map(Piece::first_offset)
    }

    /// The number of records that were sent and are not acknowledged.
    pub(super) fn in_flight(&self) -> u64 {
        self.sent.front().map_or(0, |sent| self.number.sequence - sent.number.sequence)
    }

    /// Changes to the successor of a retired producer id, if there is something to send. Returns it.
    pub(super) fn take_successor(&mut self) -> Option<i64> {
        (self.retires && !self.unsent.is_empty()).then(|| self.succeed())
    }

    /// Changes to the successor now, and returns it. No batch may be in flight.
    pub(super) fn succeed(&mut self) -> i64 {
        self.number = ProducerSequence { producer: successor(self.number.producer, self.number.sequence), sequence: 0 };
        self.retires = false;
        self.accepted_ms = None;
        self.number.producer
    }

    /// The next batch to send with this id, if one may be sent.
    pub(super) fn next(&mut self, id: RequestId, is_target_far: bool, now: Now) -> Option<SequencedBatch> {
        let first = self
            .unsent
            .front()
            .filter(|_| self.first_error().is_none() && !EXHAUSTED.contains(&self.number.sequence))?;
        let is_recent = |timestamp_ms| is_recent(timestamp_ms, self.producer_expiry, now);
        let is_remembered = self.accepted_ms.is_some_and(is_recent)
            && self.sent.iter().all(|sent| is_recent(sent.header.max_timestamp))
            && is_recent(first.batch.header.max_timestamp);
        let in_flight_max = if is_remembered || bug::is(Bug::ForgottenFlight) { self.window.batches() } else { 1 };
        let free = in_flight_max.checked_sub(self.sent.len()).filter(|free| *free > 0)?;
        let (small_bytes, merged_bytes) = match is_target_far && !is_remembered {
            // A round trip carries only this batch.
            true => (UNPACKED_BYTES_MAX / 2, UNPACKED_BYTES_MAX),
            false => (SMALL_BYTES, MERGED_BYTES),
        };
        let merges = self.unsent.len() > free && first.batch.size() < small_bytes;
        let merged =
            merges.then(|| merge(&self.unsent, Size { bytes: self.size.bytes.min(merged_bytes), ..self.size }));
        let (batch, count) = merged.flatten().unwrap_or_else(|| (first.batch.clone(), 1));
        let last_offset = self.unsent[count - 1].last_offset;
        let source_bytes: usize = self.unsent.drain(..count).map(|piece| piece.batch.size()).sum();
        self.unsent_bytes -= source_bytes + count * PIECE_OVERHEAD_BYTES;
        let (number, header) = (self.number, batch.header);
        self.number.sequence += u64::from(header.records.unsigned_abs());
        self.sent.push_back(Sent {
            id,
            at: now.instant,
            number,
            header,
            bytes: batch.size(),
            last_offset,
            source_bytes,
            result: None,
        });
        Some(batch.with_sequence(number))
    }

    pub(super) fn awaits(&self, id: RequestId) -> bool {
        self.sent.iter().any(|sent| sent.id == id)
    }

    pub(super) fn answered(&mut self, id: RequestId, result: WriteResult) {
        if let Some(sent) = self.sent.iter_mut().find(|sent| sent.id == id) {
            sent.result = Some(result);
        }
    }

    /// Removes the first batch, if the target has accepted it.
    pub(super) fn take_acknowledged(&mut self, is_target_far: bool, now: Now) -> Option<Acknowledged> {
        let written = self.sent.front()?.result?.ok()?;
        let is_used = self.sent.len() > self.window.batches() / 2;
        let Sent { at, number, header, last_offset, source_bytes, .. } = self.sent.pop_front()?;
        self.window.acknowledged(now.instant - at, is_target_far && is_used && !self.unsent.is_empty());
        let records = header.records.unsigned_abs();
        self.accepted_ms = Some(header.max_timestamp);
        self.size.records = self.size.records.saturating_mul(2);
        let (sequence, target) = (number.sequence + u64::from(records), written.offset + i64::from(records));
        let mark = OffsetSync { source: last_offset + 1, sequence, target };
        Some(Acknowledged {
            mark,
            leader_epoch: header.known_leader_epoch(),
            timestamp_ms: header.max_timestamp,
            records,
            bytes: source_bytes,
        })
    }

    /// Gives up all batches, if the first one has failed and all are answered.
    pub(super) fn take_failure(&mut self) -> Option<Failure> {
        let kind = self.first_error().filter(|_| self.sent.iter().all(|sent| sent.result.is_some()))?;
        let Sent { number, header, bytes, last_offset, .. } = self.sent.pop_front()?;
        let failure = Failure {
            kind,
            number,
            last_offset,
            codec: codec_of(&header),
            records: header.records.unsigned_abs(),
            timestamp_ms: header.max_timestamp,
        };
        if failure.is_of_records() && failure.records > 1 {
            self.size.records = failure.records / 2;
            if kind == ErrorKind::RecordTooLarge {
                self.size.bytes = self.size.bytes.min(bytes / 2);
            }
        }
        self.clear();
        Some(failure)
    }

    pub(super) fn drop_unsent(&mut self) {
        (self.unsent, self.unsent_bytes) = Default::default();
    }

    /// Gives up all batches. Later answers to them are ignored.
    pub(super) fn clear(&mut self) {
        self.drop_unsent();
        self.sent.clear();
    }

    pub(super) fn number(&self) -> ProducerSequence {
        self.number
    }

    pub(super) fn is_empty(&self) -> bool {
        self.unsent.is_empty() && self.sent.is_empty()
    }

    /// Whether the next batch waits only because the numbers of the producer id are used up.
    pub(super) fn is_exhausted(&self) -> bool {
        EXHAUSTED.contains(&self.number.sequence) && self.sent.is_empty() && !self.unsent.is_empty()
    }

    pub(super) fn unsent_bytes(&self) -> usize {
        self.unsent_bytes
    }

    /// The memory of all its batches.
    pub(super) fn bytes(&self) -> usize {
        self.unsent_bytes + self.sent.iter().map(|sent| sent.bytes).sum::<usize>()
    }

    fn first_error(&self) -> Option<ErrorKind> {
        self.sent.front()?.result?.err()
    }
}

/// Whether a broker certainly remembers a producer whose last record has this timestamp.
fn is_recent(timestamp_ms: i64, producer_expiry: Option<Duration>, now: Now) -> bool {
    let age_ms = now.wall_ms.saturating_sub(timestamp_ms).max(0);
    timestamp_ms >= 0 && Duration::from_millis(age_ms.unsigned_abs()) < remembered_for(producer_expiry)
}

/// Merges the first pieces into one batch, as many as fit into `size` and `UNPACKED_BYTES_MAX`. Returns how many that were. `None`
/// if fewer than two.
pub(super) fn merge(pieces: &VecDeque<Piece>, size: Size) -> Option<(Batch, usize)> {
    let first = &pieces.front()?.batch.header;
    let mut builder = size.builder_like(first);
    let (mut count, mut bytes) = (0, 0);
    for piece @ Piece { batch, .. } in pieces {
        if size.keeps_gaps && count > 0 && piece.first_offset() != pieces[count - 1].last_offset + 1 {
            break;
        }
        bytes += batch.size();
        let records = builder.count().saturating_add(batch.header.records.unsigned_abs());
        if bytes > size.bytes || records > size.records || batch.header.codec() != first.codec() {
            break;
        }
        // The new batch gets a new checksum.
        let room = UNPACKED_BYTES_MAX.saturating_sub(builder.size());
        let Ok(records) = batch.check().and_then(|()| batch.records_within(room)) else { break };
        for record in records.iter() {
            builder.push(&record.ok()?);
        }
        count += 1;
    }
    let last = (count > 1).then(|| &pieces[count - 1].batch.header)?;
    Some((builder.finish(first.base_offset, last.leader_epoch).ok()?, count))
}

fn codec_of(header: &Header) -> Codec {
    header.codec().unwrap_or(Codec::None)
}

#[cfg(test)]
#[path = "writer_test.rs"]
mod tests;
