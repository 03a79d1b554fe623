//! Copies whole batches: reads them from one cluster, and writes them to another.

use std::ops::Range;
use std::time::{Duration, Instant};

use bytes::Bytes;
use common::ids::TopicPartition;
use common::offsets::LeaderEpoch;
use common::reason::Side;

use crate::batch::{Aborted, SequencedBatch};
use crate::error::Error;

/// Names a request. The caller chooses it, and uses it once.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub struct RequestId(pub u64);

/// Connections to a source and a target cluster. One thread uses them.
///
/// Finds the leaders of partitions by itself. Repeats reads until they succeed, but sends each batch only once: the caller
/// finds out what became of it.
pub trait BatchClient: Send {
    /// Requests the batches of a partition from an offset on. One `Fetched` event follows when there are any.
    ///
    /// While the partition contains the offset, the event has at least one whole batch or an error. After an empty answer the
    /// client asks again, for as long as it takes; see `delay`.
    fn fetch(&mut self, request_id: RequestId, side: Side, partition: &TopicPartition, from: FetchPosition);

    /// The same for the source, with a response that suits a rate limit in bytes per second. The caller keeps the rate.
    fn fetch_at_rate(&mut self, request_id: RequestId, source: &TopicPartition, from: FetchPosition, _rate: u64) {
        self.fetch(request_id, Side::Source, source, from);
    }

    /// Gives up a request for batches.
    fn cancel(&mut self, request_id: RequestId);

    /// Sends a batch to the target. One `Written` event follows. Batches of one partition arrive in the order of these calls.
    fn write(&mut self, request_id: RequestId, target: &TopicPartition, batch: SequencedBatch);

    /// Moves the start or the end of a target partition. One `Written` event follows, whose offset is the new start or end. No batch of
    /// the partition may be in flight with markers.
    fn send_log_operation(&mut self, request_id: RequestId, target: &TopicPartition, operation: LogOperation);

    /// The next event. Waits up to `wait` for it, and only then sends new requests.
    fn poll(&mut self, wait: Duration) -> Option<Event>;

    /// Tells how much memory is free for responses of the source, while it is short. With 0, no further request is sent to the
    /// source; its reads stay open.
    fn limit_source(&mut self, bytes: Option<usize>);

    /// Why a cluster does not answer, as far as known.
    fn last_error(&self, side: Side) -> Option<&str>;

    /// Since when an open request for batches gets none, and why. `None` if it only waits for new records or for its turn.
    fn delay(&self, _ticket: RequestId) -> Option<(Instant, &str)> {
        None
    }

    /// A recent time at which the source partition of an open request ended at the requested offset, and had no open
    /// transaction. `None` if that is not known.
    fn at_end_as_of(&self, _request_id: RequestId, _now: Instant) -> Option<Instant> {
        None
    }

    /// Whether the network needs long for a round trip to the target.
    fn is_target_far(&self) -> bool {
        false
    }

    /// The end of the last pause that a broker of a cluster has announced because of a quota.
    fn throttled_until(&self, _side: Side) -> Option<Instant> {
        None
    }
}

/// Why a partition is not read although it has more offsets.
pub fn only_empty_responses(partition: &TopicPartition, offset: i64) -> String {
    format!(
        "the broker returns no records of {partition} from offset {offset} on, although it has more offsets; with tiered \
         storage, raise remote.fetch.max.wait.ms or remote.log.manager.fetch.max.bytes.per.second of the brokers; if \
         compaction has removed the last records, write any record to the partition"
    )
}

/// The most markers in one adjustment. A broker needs about a tenth of a second for them.
pub const MARKERS_MAX: i64 = 5_000;

/// A change of a log without records.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum LogOperation {
    /// Deletes the records before this offset. A compacted topic refuses that with `InvalidRecord`.
    Delete { before: i64 },
    /// Appends one abort marker for each of these offsets, with its `marker_epoch`. A broker refuses them after markers with a greater
    /// producer epoch.
    Markers { producer: i64, producer_epoch: i16, offsets: Range<i64> },
}

/// Where to read.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct FetchPosition {
    pub offset: i64,
    /// The leader epoch of the record before, if known. It shows whether the log was truncated since.
    pub leader_epoch: Option<LeaderEpoch>,
    /// Whether to answer at the end of the partition, too. Otherwise, the answer waits for the next batch.
    pub returns_at_end: bool,
}

/// An answer to a request.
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

/// Batches of a partition.
#[derive(Clone, PartialEq, Debug, Default)]
pub struct Fetched {
    /// Whole batches in order; the last one may be cut off. The first one contains the requested offset or follows it. Empty
    /// only if the offset is outside of the partition or at its end.
    pub batches: Bytes,
    /// Aborted transactions that these batches belong to.
    pub aborted: Vec<Aborted>,
    /// The first available offset.
    pub log_start_offset: i64,
    /// One past the last offset that can be read.
    pub last_stable_offset: i64,
}

/// What became of a batch that the target has accepted.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Written {
    /// The offset of its first record at the target.
    pub offset: i64,
    /// Whether the target already had a batch with these sequence numbers, as far as known.
    pub is_repeated: bool,
}
