//! Copies whole batches: reads them from one cluster, and writes them to another.

use std::ops::Range;
use std::time::{Duration, Instant};

use bytes::Bytes;
use common::ids::TopicPartition;
use common::offsets::LeaderEpoch;
use common::reason::Side;

use crate::batch::{Aborted, Codec, SequencedBatch};
use crate::budget::fetch_bytes_at_rate;
use crate::error::Error;

/// Identifies one fetch, write or log operation of one partition; it is not a Kafka correlation id. The caller chooses
/// it, and never reuses it.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub struct RequestId(pub u64);

/// Connections to a source and a target cluster. One thread uses them.
///
/// The client finds partition leaders by itself. It retries fetches until they succeed, but produces each batch only
/// once: after a failure, the caller must find out whether the batch was written.
pub trait BatchClient: Send {
    /// Requests the batches of a partition from an offset on. One `Fetched` event follows when there are any.
    ///
    /// While the partition contains the offset, the event has at least one whole batch or an error. After an empty
    /// response the client fetches again, without a time limit; see `delay`. It does not read ahead.
    fn fetch(&mut self, request_id: RequestId, side: Side, partition: &TopicPartition, from: FetchPosition);

    /// Like `fetch`, but within these limits, which can let the client read ahead.
    fn fetch_up_to(
        &mut self,
        request_id: RequestId,
        side: Side,
        partition: &TopicPartition,
        from: FetchPosition,
        _limits: FetchLimits,
    ) {
        self.fetch(request_id, side, partition, from);
    }

    /// Looks up the leader of a partition and connects to it in the background, so that the first fetch or write need
    /// not wait for that. No event follows, and a failure is not retried.
    fn connect(&mut self, _side: Side, _partition: &TopicPartition) {}

    /// Cancels a fetch.
    fn cancel(&mut self, request_id: RequestId);

    /// Drops the batches that were fetched ahead of the caller, and closes the connections for them.
    fn stop_reading_ahead(&mut self) {}

    /// Sends a batch to the target. One `Written` event follows. Batches of one partition arrive in the order of these
    /// calls.
    fn write(&mut self, request_id: RequestId, target: &TopicPartition, batch: SequencedBatch);

    /// Advances the log start offset or the log end offset of a target partition. One `Written` event follows, with the
    /// new offset. Abort markers must not be in flight together with a batch of the same partition.
    fn send_log_operation(&mut self, request_id: RequestId, target: &TopicPartition, operation: LogOperation);

    /// The next event. Waits up to `wait` for it, and only then sends new requests.
    fn poll(&mut self, wait: Duration) -> Option<Event>;

    /// The next event of the responses that have already arrived. A client with connections sends no request.
    fn next_received(&mut self) -> Option<Event> {
        self.poll(Duration::ZERO)
    }

    /// Limits the size of Fetch responses from the source while memory is short. `None` lifts the limit. With 0, no
    /// further request is sent to the source, and its fetches stay pending.
    fn limit_source_fetch_bytes(&mut self, bytes: Option<usize>);

    /// Returns why a cluster does not respond, if that is known.
    fn last_error(&self, side: Side) -> Option<&str>;

    /// Returns since when a pending fetch is stalled, and why. Returns `None` if it only waits for new records or to be
    /// scheduled.
    fn delay(&self, _request_id: RequestId) -> Option<(Instant, &str)> {
        None
    }

    /// Returns a recent time at which the offset of a pending fetch was the end of the source partition, with no open
    /// transaction. Returns `None` if no such time is known.
    fn at_end_as_of(&self, _request_id: RequestId, _now: Instant) -> Option<Instant> {
        None
    }

    /// The codec in `compression.type` of the target's properties, unless that is `none`. The caller applies it.
    fn target_codec(&self) -> Option<Codec> {
        None
    }

    /// Whether the round-trip time to the target is high.
    fn has_high_target_latency(&self) -> bool {
        false
    }

    /// Returns when the latest quota throttle of a broker of the cluster ends.
    fn throttled_until(&self, _side: Side) -> Option<Instant> {
        None
    }
}

/// The error text for a partition whose Fetch responses stay empty before its end.
pub fn empty_responses_message(partition: &TopicPartition, offset: i64) -> String {
    format!(
        "the broker returns no records of {partition} from offset {offset} on, although it has more offsets; with tiered \
         storage, raise remote.fetch.max.wait.ms or remote.log.manager.fetch.max.bytes.per.second of the brokers; if \
         compaction has removed the last records, write any record to the partition"
    )
}

/// The maximum number of abort markers in one `LogOperation`. A broker needs about a tenth of a second for them.
pub const MARKERS_MAX: i64 = 5_000;

/// A request that changes the offsets of a log without producing records: DeleteRecords or WriteTxnMarkers.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum LogOperation {
    /// Deletes the records before this offset. A compacted topic refuses that with `InvalidRecord`.
    Delete { before: i64 },
    /// Appends one abort marker for each of these offsets, with `marker_epoch(offset)` as its coordinator epoch. A
    /// broker refuses them after markers with a greater producer epoch.
    Markers { producer: i64, producer_epoch: i16, offsets: Range<i64> },
}

/// Whether Fetch and ListOffsets stop at the last stable offset or at the high watermark. The values are Kafka's.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub enum IsolationLevel {
    ReadUncommitted = 0,
    ReadCommitted = 1,
}

/// An offset behind each log. A fetch from it that returns at the end yields only the end offset.
pub const BEHIND_END: i64 = i64::MAX;

/// Where to read.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct FetchPosition {
    pub offset: i64,
    /// The leader epoch of the record before, if known. It shows whether the log was truncated since.
    pub leader_epoch: Option<LeaderEpoch>,
    /// Whether the fetch completes without batches at the end of the partition. Otherwise, it waits for the next batch.
    pub returns_at_end: bool,
}

/// How much a client may fetch for one partition.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct FetchLimits {
    /// The size of the result. It has more if its first batch needs that.
    pub response_bytes: usize,
    /// The client may fetch the following batches in advance, until it has this many bytes of all partitions of the
    /// cluster. The offsets in a result can then be some seconds older than the call.
    pub ahead_bytes: usize,
    /// The caller needs no batch from this offset on.
    pub ahead_until: i64,
}

impl FetchLimits {
    pub const NONE: Self = Self { response_bytes: usize::MAX, ahead_bytes: usize::MAX, ahead_until: i64::MAX };

    /// The limits under a rate limit. The client may be ahead by what the rate allows in two seconds, because
    /// batches spend most of a second in transit and behind earlier ones.
    pub fn at_rate(bytes_per_second: u64) -> Self {
        let ahead_bytes = usize::try_from(bytes_per_second.saturating_mul(2)).unwrap_or(usize::MAX);
        Self { response_bytes: fetch_bytes_at_rate(bytes_per_second), ahead_bytes, ..Self::NONE }
    }

    /// The limits for a caller that needs the end offset from a response that is newer than its call.
    #[must_use]
    pub fn without_reading_ahead(self) -> Self {
        Self { ahead_bytes: 0, ..self }
    }
}

/// The result of a request.
#[derive(Clone, PartialEq, Debug)]
pub enum Event {
    Fetched { request_id: RequestId, outcome: Result<Fetched, Error> },
    Written { request_id: RequestId, outcome: Result<Written, Error> },
}

impl Event {
    pub fn request_id(&self) -> RequestId {
        let (Self::Fetched { request_id, .. } | Self::Written { request_id, .. }) = self;
        *request_id
    }
}

/// One partition's part of a Fetch response.
#[derive(Clone, PartialEq, Debug, Default)]
pub struct Fetched {
    /// The batches in order; the last one may be truncated. The first one contains the requested offset or follows it.
    /// Empty only if the offset is outside of the partition or at its end.
    pub batches: Bytes,
    /// Aborted transactions that these batches belong to.
    pub aborted: Vec<Aborted>,
    /// The first available offset.
    pub log_start_offset: i64,
    /// The end of the readable offsets. For a fetch with `read_uncommitted`, this is the high watermark.
    pub last_stable_offset: i64,
}

/// The acknowledgement of a batch or a log operation.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Written {
    /// The base offset of the batch at the target, or the offset to which a log operation has advanced.
    pub offset: i64,
    /// Whether the target already had a batch with these sequence numbers, as far as known.
    pub is_repeated: bool,
}
