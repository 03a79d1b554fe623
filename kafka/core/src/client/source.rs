//! Reads records from assigned partitions, in the order of their offsets.

use std::time::{Duration, Instant};

use common::ids::TopicPartition;
use common::offsets::{NextOffset, Position};

use crate::client::record::{PartitionIndex, Record};
use crate::error::Error;

/// A consumer that belongs to no group. Used by one thread.
///
/// Reads only committed records. Never resets an offset by itself: an invalid position is an error of its partition.
/// After an error, a partition returns nothing more until it is assigned again.
pub trait Source: Send {
    /// Starts to read partitions, each from its position. Each index is a handle that the caller chooses, and
    /// identifies the partition in later calls and events. If an index is already assigned, it continues from the new
    /// position, and prefetched records are discarded. Returns within milliseconds for a known topic, and never waits
    /// for an unresponsive broker: `poll` reports errors of partitions.
    fn assign(&mut self, assignments: &[(PartitionIndex, TopicPartition, Position)]) -> Result<(), Error>;

    /// Stops reading partitions and discards prefetched records. Ignores unknown indexes.
    fn unassign(&mut self, indexes: &[PartitionIndex]) -> Result<(), Error>;

    /// Returns no more records of a partition until `resume`. Prefetched records are fetched again.
    fn pause(&mut self, index: PartitionIndex) -> Result<(), Error>;

    /// Resumes a paused partition at its position.
    fn resume(&mut self, index: PartitionIndex) -> Result<(), Error>;

    /// The next event. Waits up to `timeout` for it.
    fn poll(&mut self, timeout: Duration) -> Option<Polled<'_>>;

    /// Returns when the latest quota throttle of a broker ends.
    fn throttled_until(&self) -> Option<Instant> {
        None
    }
}

/// An event of a source.
#[derive(Debug)]
pub enum Polled<'a> {
    Record {
        slot: PartitionIndex,
        /// Valid until the next poll.
        record: Record<'a>,
    },
    /// All readable records of a partition were returned. Repeated each time the consumer reaches a new last stable
    /// offset.
    End {
        slot: PartitionIndex,
        /// The position of the consumer, after control records, aborted transactions and compacted records.
        position: NextOffset,
    },
    /// A partition cannot be read any more (see `ErrorKind`), or the whole client has an error.
    Failed {
        /// The affected partition. `None` if the whole client is affected; it continues to retry.
        slot: Option<PartitionIndex>,
        error: Error,
    },
}

/// The prefetch limit of a source.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct SourceBounds {
    /// The limit for all partitions together, in bytes.
    pub queued_bytes: usize,
}
