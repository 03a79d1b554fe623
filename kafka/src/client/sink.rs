//! Writing: records to explicit partitions, each acknowledged or failed exactly once.

use std::time::{Duration, Instant};

use common::ids::TopicPartition;
use common::trail::Trail;

use crate::client::record::Slot;
use crate::error::{Error, ErrorKind};
use crate::form::{Form, OneByOne};

/// An idempotent producer that waits for all replicas. One thread uses it.
///
/// Keeps the order of each partition, also over retries. A record that fails for good makes the producer fatal
/// (`enable.gapless.guarantee`): no later record of any partition is written before a failed one. After that every
/// outstanding record fails, and the sink must be dropped.
pub trait Sink<F: Form = OneByOne>: Send {
    /// Prepares a slot for records to `target`. The slot is free again once `close` was called and nothing of it is
    /// outstanding.
    fn open(&mut self, slot: Slot, target: &TopicPartition) -> Result<(), Error>;

    /// Forgets a slot's target. Its outstanding records are still delivered.
    fn close(&mut self, slot: Slot);

    /// Queues a copy of the record for the slot's partition: same key, value, headers and timestamp. Never waits.
    ///
    /// # Errors
    /// `QueueFull` when no more fits; a kind of its own record for a record that can't be sent; `ProducerFatal` when
    /// the sink is of no more use. Nothing was queued then.
    fn produce(&mut self, slot: Slot, record: &F::Item<'_>) -> Result<(), Error>;

    /// Appends to `deliveries` what became of records since the last call. Never waits.
    fn serve(&mut self, deliveries: &mut Vec<Delivery>);

    /// Records queued or sent, whose delivery has not been served.
    fn outstanding(&self) -> usize;

    /// Why the target takes no records, as far as the client knows; `None` once a record has arrived.
    fn trouble(&self) -> Option<&str> {
        None
    }

    /// Whether no broker of the target can be reached. Ends at the latest when a record has arrived.
    fn is_cut_off(&self) -> bool {
        false
    }

    /// Whether `produce` would fail with `QueueFull`.
    fn is_full(&self) -> bool {
        false
    }

    /// The end of the last pause that a broker has announced because of a quota.
    fn throttled_until(&self) -> Option<Instant> {
        None
    }

    /// Whether batches are compressed.
    fn compresses(&self) -> bool {
        false
    }

    /// Bytes of a compressed batch that holds the record alone, by a good codec. `None` if compression is switched off.
    /// Compresses the record: not for each one.
    fn compressed_bytes(&self, _record: &F::Item<'_>) -> Option<u64> {
        None
    }

    /// Whether a failure concerns only its partition: the sink can still be used, and nothing of the partition is written
    /// after what failed, until the source is assigned again.
    fn isolates_failures(&self) -> bool {
        false
    }

    /// Tells the time before each step of the lane: by the monotonic clock, and in milliseconds since the Unix epoch.
    fn set_time(&mut self, _now: Instant, _wall_ms: i64) {}

    /// Waits for the next delivery, for up to `time`. Returns false at once if the sink cannot wait.
    fn wait(&mut self, _time: Duration) -> bool {
        false
    }

    /// Whether a delivery ends a wait for the source.
    fn wakes_source(&self) -> bool {
        false
    }

    /// Since when the target has accepted no records of a slot, and why. For sinks that give up records after a failure: these do
    /// not count as outstanding.
    fn silence(&self, _slot: Slot) -> Option<(Instant, String)> {
        None
    }

    /// Gives up the outstanding records of one partition, if the sink isolates failures.
    fn abandon(&mut self, _slot: Slot) {}

    /// Continues the trail of the slot's previous owner.
    fn follow(&mut self, _slot: Slot, _trail: Trail) {}

    /// The trail to store with the offset below which everything is acknowledged.
    fn trail(&mut self, _slot: Slot) -> Option<Trail> {
        None
    }

    /// Whether the trail counts all copies that the target has of the records that were read.
    fn is_counted(&self, _slot: Slot) -> bool {
        true
    }

    /// How many acknowledged records the target has lost for good since the last call, if the sink reads the target.
    fn take_lost(&mut self, _slot: Slot) -> u64 {
        0
    }

    /// Throws away everything queued or in flight: each such record is served as `Purged`, though it may have been
    /// written. The sink is of no more use for new records.
    fn purge(&mut self);
}

/// What became of one record.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Delivery {
    /// The slot it was produced for.
    pub slot: Slot,
    /// Its source offset.
    pub offset: i64,
    /// Its offset at the target, if it is a single record and the target has named it.
    pub target_offset: Option<i64>,
    /// `Ok` once all in-sync replicas of the target have it.
    pub outcome: Result<(), ErrorKind>,
}

/// How much a sink may hold.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct SinkBounds {
    /// Bytes of records queued or in flight, overshot by up to one record.
    pub queued_bytes: usize,
    /// Bytes of one batch, so that none is larger than the smallest `max.message.bytes` among its topics.
    pub batch_bytes: usize,
}
