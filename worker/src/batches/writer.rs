//! Queues the batches of one partition for the target, assigns their sequences, and tracks their responses. It does no
//! I/O.
//!
//! Producer ids are computed, not requested with InitProducerId. The *successor* of an id is derived from that id and
//! from the number of records that it has written.
//!
//! ```text
//!   push ──> unsent ── next_batch ──> in flight ── on_response ──> take_acked, in order
//!                                                              └─> take_failure, when all have a response
//! ```
//!
//! Several batches may be in flight while the broker has state for our producer id, because it then rejects every batch
//! after a rejected one. A broker expires that state when the timestamp of the producer's last record is older than
//! `producer.id.expiration.ms`. It then accepts any sequence, so old records are sent one batch at a time.

use std::collections::VecDeque;
use std::ops::Range;
use std::time::Duration;

use common::bug::{self, Bug};
use common::offset_syncs::{OffsetSync, successor};
use common::offsets::LeaderEpoch;
use common::origin_tag::OriginTag;
use kafka_core::batch::{Batch, Builder, Codec, Header, ProducerSequence, SequencedBatch};
use kafka_core::client::batches::RequestId;
use kafka_core::engines::producer_state_retention;
use kafka_core::error::ErrorKind;
use tokio::time::Instant;

use super::codecs::RefusedCodecs;
use super::read_back::{ReadBack, WriteResult};
use super::window::Window;
use crate::clock::Now;
use crate::offsets::limits::RecordShape;

/// Batches below this size are merged if more are waiting than may be in flight, so that a round trip carries more
/// data.
const SMALL_BATCH_BYTES: usize = 16 << 10;
/// The size limit of a merged batch. Merging copies the records, and may have to compress them again.
const MERGED_BYTES_MAX: usize = 128 << 10;
/// A new batch has at most this size before compression, unless it has a single record. Consumers decompress a whole
/// batch at once, and have limits for that. Producers have the same default (`batch.size` of librdkafka).
pub(super) const UNCOMPRESSED_BYTES_MAX: usize = 1_000_000;
/// The memory of an unsent batch besides its bytes.
const PENDING_OVERHEAD_BYTES: usize = 256;
/// No batch starts at these sequences, so none reaches 2^31. Kafka wraps to 0 there, but some brokers reject that. A
/// higher sequence comes from an earlier version of Replisome, and shows that this target accepts the wrap.
const EXHAUSTED_SEQUENCES: Range<u64> = (1 << 31) - (1 << 26)..1 << 31;

#[derive(Debug, Default)]
pub(super) struct Writer {
    /// The limits shrink after a rejection, so batches are split until the rejected record is alone.
    pub limits: BatchLimits,
    /// Verifies writes by fetching them, because with `LogAppendTime` a response does not reveal a dropped duplicate.
    pub read_back: ReadBack,
    /// `producer.id.expiration.ms` of the target, if it is known.
    pub producer_expiry: Option<Duration>,
    /// The tag for the successors of the producer id.
    pub tag: Option<OriginTag>,
    /// The producer id and sequence of the next record.
    next_sequence: ProducerSequence,
    /// Whether the next batch gets the successor of the producer id.
    needs_new_producer: bool,
    unsent: VecDeque<PendingBatch>,
    unsent_bytes: usize,
    in_flight: VecDeque<InFlightBatch>,
    /// How many batches may be in flight.
    window: Window,
    /// The maximum timestamp of the last batch that the target has acknowledged for this producer id.
    last_acked_timestamp_ms: Option<i64>,
}

/// A batch that waits to be sent: a batch of the source, or a rebuilt part of one.
#[derive(Clone, PartialEq, Debug)]
pub(super) struct PendingBatch {
    pub batch: Batch,
    /// The source offset of the last record. The batch's own offsets are consecutive even if the source has gaps.
    pub last_offset: i64,
    /// Whether the first record has a key. Only known for a single record.
    pub has_key: bool,
}

impl PendingBatch {
    /// The greatest timestamp, if the records have any.
    pub(super) fn timestamp_ms(&self) -> Option<i64> {
        Some(self.batch.header.max_timestamp).filter(|time| *time >= 0)
    }

    /// The source offset of the first record, if there is no gap after it.
    fn first_offset(&self) -> i64 {
        self.last_offset + 1 - i64::from(self.batch.header.records)
    }

    /// The properties to validate, if the batch has exactly one record. The timestamp is left out.
    pub(super) fn single_record(&self) -> Option<RecordShape> {
        (self.batch.header.records == 1).then(|| RecordShape {
            offset: self.last_offset,
            batch_bytes: self.batch.size() as u64,
            timestamp_ms: None,
            has_key: self.has_key,
        })
    }
}

/// The limits for batches to the target, as far as its rejections have shown them.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) struct BatchLimits {
    pub records: u32,
    pub bytes: usize,
    /// Whether a batch must end at each gap of the source's offsets.
    pub splits_at_gaps: bool,
    /// The codec that the properties of the target ask for. Without one, batches keep theirs.
    pub codec: Option<Codec>,
    pub refused_codecs: RefusedCodecs,
}

impl Default for BatchLimits {
    fn default() -> Self {
        Self {
            records: u32::MAX,
            bytes: usize::MAX,
            splits_at_gaps: false,
            codec: None,
            refused_codecs: RefusedCodecs::default(),
        }
    }
}

impl BatchLimits {
    pub(super) fn allows(self, batch: &Batch) -> bool {
        batch.header.records.unsigned_abs() <= self.records
            && batch.size() <= self.bytes
            && self.codec_for(&batch.header) == codec_of(&batch.header)
    }

    /// A builder for the records of this batch.
    pub(super) fn builder_for(self, header: &Header) -> Builder {
        Builder::new(self.codec_for(header))
    }

    /// The configured codec or that of the batch, or a substitute if the target rejects it.
    fn codec_for(self, header: &Header) -> Codec {
        self.refused_codecs.choose(self.codec.unwrap_or_else(|| codec_of(header)))
    }
}

/// The batch for one write, which consists of the first `count` pending batches.
pub(super) struct MergedBatch {
    pub batch: Batch,
    pub count: usize,
}

#[derive(Debug)]
struct InFlightBatch {
    id: RequestId,
    sent_at: Instant,
    base_sequence: ProducerSequence,
    header: Header,
    bytes: usize,
    /// The source offset of the last record.
    last_offset: i64,
    /// The size before merging.
    source_bytes: usize,
    result: Option<WriteResult>,
}

#[derive(Clone, Copy, PartialEq, Debug)]
pub(super) struct AckedBatch {
    /// The offsets and the sequence after the last record of the batch.
    pub offset_sync: OffsetSync,
    pub leader_epoch: Option<LeaderEpoch>,
    pub timestamp_ms: i64,
    pub records: u32,
    pub bytes: usize,
}

/// Why a batch was not written.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) struct Failure {
    pub kind: ErrorKind,
    /// The producer id and sequence of the first record.
    pub base_sequence: ProducerSequence,
    /// The source offset of the last record.
    pub last_offset: i64,
    pub codec: Codec,
    records: u32,
    timestamp_ms: i64,
}

impl Failure {
    pub(super) fn is_record_error(self) -> bool {
        use ErrorKind::{Corrupt, InvalidRecord, InvalidTimestamp, PolicyViolation, RecordTooLarge};
        matches!(self.kind, RecordTooLarge | InvalidTimestamp | InvalidRecord | PolicyViolation | Corrupt)
    }

    /// The offset and timestamp of the record, if the target has rejected it for its timestamp.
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
        self.kind == ErrorKind::Unreachable && !is_producer_state_retained(self.timestamp_ms, producer_expiry, now)
    }

    /// Whether another attempt would probably fail in the same way.
    pub(super) fn is_permanent(self) -> bool {
        matches!(self.kind, ErrorKind::TopicDenied | ErrorKind::UnknownTopic)
            || self.is_record_error() && self.records == 1
    }
}

impl Writer {
    /// Continues with this sequence. With `needs_new_producer`, the next batch gets the successor of the producer id.
    ///
    /// # Panics
    /// If a batch is unsent or in flight.
    pub(super) fn start(&mut self, base_sequence: ProducerSequence, needs_new_producer: bool) {
        assert!(self.is_empty(), "the sequence changes while batches are outstanding");
        self.next_sequence = base_sequence;
        self.needs_new_producer = needs_new_producer;
        self.last_acked_timestamp_ms = None;
        self.window = Window::default();
    }

    pub(super) fn push(&mut self, pending: PendingBatch) {
        self.unsent_bytes += pending.batch.size() + PENDING_OVERHEAD_BYTES;
        self.unsent.push_back(pending);
    }

    /// Gives the next batch the successor of the producer id.
    pub(super) fn retire_producer(&mut self) {
        self.needs_new_producer = true;
    }

    /// The source offset of the next unsent record. It is exact only with `BatchLimits::splits_at_gaps`.
    pub(super) fn next_offset(&self) -> Option<i64> {
        self.unsent.front().map(PendingBatch::first_offset)
    }

    /// The number of records that were sent and are not acknowledged.
    pub(super) fn records_in_flight(&self) -> u64 {
        self.in_flight.front().map_or(0, |sent| self.next_sequence.sequence - sent.base_sequence.sequence)
    }

    /// Switches to the successor of a retired producer id once there is a batch to send. Returns the new id.
    pub(super) fn switch_producer_if_retired(&mut self) -> Option<i64> {
        if !self.needs_new_producer || self.unsent.is_empty() {
            return None;
        }
        Some(self.switch_producer())
    }

    /// Switches to the successor of the producer id, and returns it. No batch may be in flight.
    pub(super) fn switch_producer(&mut self) -> i64 {
        let mut producer = successor(self.next_sequence.producer, self.next_sequence.sequence);
        if let Some(tag) = self.tag
            && !bug::is(Bug::UntaggedSuccessor)
        {
            producer = tag.apply(producer);
        }
        self.next_sequence = ProducerSequence { producer, sequence: 0 };
        self.needs_new_producer = false;
        self.last_acked_timestamp_ms = None;
        self.next_sequence.producer
    }

    /// The next batch to send with this request id, if one may be sent.
    pub(super) fn next_batch(
        &mut self,
        id: RequestId,
        has_high_target_latency: bool,
        now: Now,
    ) -> Option<SequencedBatch> {
        let first = self.unsent.front()?;
        if self.first_error().is_some() || EXHAUSTED_SEQUENCES.contains(&self.next_sequence.sequence) {
            return None;
        }
        let is_producer_state_retained =
            |timestamp_ms| is_producer_state_retained(timestamp_ms, self.producer_expiry, now);
        let has_producer_state = self.last_acked_timestamp_ms.is_some_and(is_producer_state_retained)
            && self.in_flight.iter().all(|sent| is_producer_state_retained(sent.header.max_timestamp))
            && is_producer_state_retained(first.batch.header.max_timestamp);
        let in_flight_max = if has_producer_state || bug::is(Bug::ForgottenFlight) { self.window.batches() } else { 1 };
        let window_space = in_flight_max.saturating_sub(self.in_flight.len());
        if window_space == 0 {
            return None;
        }
        // If a long round trip carries only this batch, the batch should be as large as possible.
        let prefers_large_batch = has_high_target_latency && !has_producer_state;
        let small_batch_bytes = if prefers_large_batch { UNCOMPRESSED_BYTES_MAX / 2 } else { SMALL_BATCH_BYTES };
        let merged_bytes_max = if prefers_large_batch { UNCOMPRESSED_BYTES_MAX } else { MERGED_BYTES_MAX };
        let merged = if self.unsent.len() > window_space && first.batch.size() < small_batch_bytes {
            merge(&self.unsent, BatchLimits { bytes: self.limits.bytes.min(merged_bytes_max), ..self.limits })
        } else {
            None
        };
        let MergedBatch { batch, count } =
            merged.unwrap_or_else(|| MergedBatch { batch: first.batch.clone(), count: 1 });
        let last_offset = self.unsent[count - 1].last_offset;
        let source_bytes: usize = self.unsent.drain(..count).map(|pending| pending.batch.size()).sum();
        self.unsent_bytes -= source_bytes + count * PENDING_OVERHEAD_BYTES;
        let base_sequence = self.next_sequence;
        let header = batch.header;
        self.next_sequence.sequence += u64::from(header.records.unsigned_abs());
        self.in_flight.push_back(InFlightBatch {
            id,
            sent_at: now.instant,
            base_sequence,
            header,
            bytes: batch.size(),
            last_offset,
            source_bytes,
            result: None,
        });
        Some(batch.with_sequence(base_sequence))
    }

    pub(super) fn awaits(&self, id: RequestId) -> bool {
        self.in_flight.iter().any(|sent| sent.id == id)
    }

    pub(super) fn on_response(&mut self, id: RequestId, result: WriteResult) {
        if let Some(sent) = self.in_flight.iter_mut().find(|sent| sent.id == id) {
            sent.result = Some(result);
        }
    }

    /// Removes the first batch, if the target has accepted it.
    pub(super) fn take_acked(&mut self, has_high_target_latency: bool, now: Now) -> Option<AckedBatch> {
        let written = self.in_flight.front()?.result?.ok()?;
        let is_window_used = self.in_flight.len() > self.window.batches() / 2;
        let InFlightBatch { sent_at, base_sequence, header, last_offset, source_bytes, .. } =
            self.in_flight.pop_front()?;
        self.window
            .on_acked(now.instant - sent_at, has_high_target_latency && is_window_used && !self.unsent.is_empty());
        let records = header.records.unsigned_abs();
        self.last_acked_timestamp_ms = Some(header.max_timestamp);
        self.limits.records = self.limits.records.saturating_mul(2);
        let sequence = base_sequence.sequence + u64::from(records);
        let target = written.offset + i64::from(records);
        let offset_sync = OffsetSync { source: last_offset + 1, sequence, target };
        Some(AckedBatch {
            offset_sync,
            leader_epoch: header.known_leader_epoch(),
            timestamp_ms: header.max_timestamp,
            records,
            bytes: source_bytes,
        })
    }

    /// If the oldest batch has failed and all in-flight batches have a response, drops all and returns that failure.
    pub(super) fn take_failure(&mut self) -> Option<Failure> {
        let kind = self.first_error()?;
        if self.in_flight.iter().any(|sent| sent.result.is_none()) {
            return None;
        }
        let InFlightBatch { base_sequence, header, bytes, last_offset, .. } = self.in_flight.pop_front()?;
        let failure = Failure {
            kind,
            base_sequence,
            last_offset,
            codec: codec_of(&header),
            records: header.records.unsigned_abs(),
            timestamp_ms: header.max_timestamp,
        };
        if failure.is_record_error() && failure.records > 1 {
            self.limits.records = failure.records / 2;
            if kind == ErrorKind::RecordTooLarge {
                self.limits.bytes = self.limits.bytes.min(bytes / 2);
            }
        }
        self.clear();
        Some(failure)
    }

    pub(super) fn drop_unsent(&mut self) {
        self.unsent = VecDeque::new();
        self.unsent_bytes = 0;
    }

    /// Drops all batches. Later responses to them are ignored.
    pub(super) fn clear(&mut self) {
        self.drop_unsent();
        self.in_flight.clear();
    }

    pub(super) fn next_sequence(&self) -> ProducerSequence {
        self.next_sequence
    }

    pub(super) fn is_empty(&self) -> bool {
        self.unsent.is_empty() && self.in_flight.is_empty()
    }

    /// Whether the next batch waits only because the producer id has run out of sequences.
    pub(super) fn is_exhausted(&self) -> bool {
        EXHAUSTED_SEQUENCES.contains(&self.next_sequence.sequence)
            && self.in_flight.is_empty()
            && !self.unsent.is_empty()
    }

    pub(super) fn unsent_bytes(&self) -> usize {
        self.unsent_bytes
    }

    /// The memory of all unsent and in-flight batches.
    pub(super) fn bytes(&self) -> usize {
        self.unsent_bytes + self.in_flight.iter().map(|sent| sent.bytes).sum::<usize>()
    }

    fn first_error(&self) -> Option<ErrorKind> {
        self.in_flight.front()?.result?.err()
    }
}

/// Whether a broker certainly still has the state of a producer whose last record has this timestamp.
fn is_producer_state_retained(timestamp_ms: i64, producer_expiry: Option<Duration>, now: Now) -> bool {
    let age_ms = now.wall_ms.saturating_sub(timestamp_ms).max(0);
    timestamp_ms >= 0 && Duration::from_millis(age_ms.unsigned_abs()) < producer_state_retention(producer_expiry)
}

/// Merges as many of the first batches as fit into `limits` and `UNCOMPRESSED_BYTES_MAX`. Returns `None` if fewer than
/// two fit.
pub(super) fn merge(pending_batches: &VecDeque<PendingBatch>, limits: BatchLimits) -> Option<MergedBatch> {
    let first = &pending_batches.front()?.batch.header;
    let mut builder = limits.builder_for(first);
    let mut count = 0;
    let mut bytes = 0;
    for pending in pending_batches {
        let batch = &pending.batch;
        if limits.splits_at_gaps && count > 0 && pending.first_offset() != pending_batches[count - 1].last_offset + 1 {
            break;
        }
        bytes += batch.size();
        let records = builder.count().saturating_add(batch.header.records.unsigned_abs());
        if bytes > limits.bytes || records > limits.records || batch.header.codec() != first.codec() {
            break;
        }
        // The merged batch gets a new checksum, which would hide corruption. So the old checksum is verified first.
        let remaining_bytes = UNCOMPRESSED_BYTES_MAX.saturating_sub(builder.size());
        let Ok(records) = batch.check().and_then(|()| batch.records_within(remaining_bytes)) else { break };
        for record in records.iter() {
            builder.push(&record.ok()?);
        }
        count += 1;
    }
    if count < 2 {
        return None;
    }
    let last = &pending_batches[count - 1].batch.header;
    let batch = builder.finish(first.base_offset, last.leader_epoch).ok()?;
    Some(MergedBatch { batch, count })
}

fn codec_of(header: &Header) -> Codec {
    header.codec().unwrap_or(Codec::None)
}

#[cfg(test)]
#[path = "writer_test.rs"]
mod tests;
