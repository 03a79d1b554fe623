//! A sink is the producer of the engine `records`, which copies record by record instead of whole batches. It writes to
//! explicit partitions, and returns exactly one delivery report for each record.

use std::time::Instant;

use common::ids::TopicPartition;

use crate::client::record::{PartitionIndex, Record};
use crate::error::{Error, ErrorKind};

/// An idempotent producer that waits for all replicas. One thread uses it.
///
/// It keeps the order of each partition across retries. If a record fails permanently, the producer has a fatal error
/// (`enable.gapless.guarantee`), so that no later record overtakes it. All outstanding records then fail, and the sink
/// must be dropped.
pub trait Sink: Send {
    /// Binds an index, which is a handle that the caller chooses, to a target partition. The index can be reused after
    /// `close`, once it has no outstanding records.
    fn open(&mut self, index: PartitionIndex, target: &TopicPartition) -> Result<(), Error>;

    /// Unbinds an index. Its outstanding records are still delivered.
    fn close(&mut self, index: PartitionIndex);

    /// Queues a record with the same key, value, headers and timestamp for the partition. Never blocks.
    ///
    /// # Errors
    /// `QueueFull` if the queue is full, `ProducerFatal` if the sink must be dropped, or an error such as
    /// `RecordTooLarge` for this record. The record is then not queued.
    fn produce(&mut self, index: PartitionIndex, record: &Record<'_>) -> Result<(), Error>;

    /// Appends the delivery reports that have arrived since the last call. Never blocks.
    fn serve(&mut self, deliveries: &mut Vec<Delivery>);

    /// Returns the number of produced records whose delivery report `serve` has not returned yet.
    fn outstanding(&self) -> usize;

    /// Returns why the target accepts no records, if that is known. The next successful delivery clears it.
    fn last_error(&self) -> Option<&str> {
        None
    }

    /// Whether no broker of the target can be reached. The next successful delivery clears this at the latest.
    fn is_cut_off(&self) -> bool {
        false
    }

    /// Whether `produce` would fail with `QueueFull`.
    fn is_full(&self) -> bool {
        false
    }

    /// Returns when the latest quota throttle of a broker ends.
    fn throttled_until(&self) -> Option<Instant> {
        None
    }

    /// Whether batches are compressed.
    fn compresses(&self) -> bool {
        false
    }

    /// Returns the size of a compressed batch with only this record, or `None` if compression is off. This compresses
    /// the record, so it is too slow to call for each record.
    fn compressed_bytes(&self, _record: &Record<'_>) -> Option<u64> {
        None
    }

    /// Discards all queued and in-flight records. Each is reported as `Purged`, though it may have been written. The
    /// sink accepts no records afterwards.
    fn purge(&mut self);
}

/// The delivery report of one record.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Delivery {
    /// The partition of the record.
    pub slot: PartitionIndex,
    /// Its source offset.
    pub offset: i64,
    /// Its offset at the target, if the broker has returned it.
    pub target_offset: Option<i64>,
    /// `Ok` once all in-sync replicas of the target have it.
    pub outcome: Result<(), ErrorKind>,
}

/// The size limits of a sink.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct SinkBounds {
    /// The maximum size of the queued and in-flight records. It can be exceeded by one record.
    pub queued_bytes: usize,
    /// The maximum size of a batch, which must fit the smallest `max.message.bytes` of the sink's topics.
    pub batch_bytes: usize,
}
