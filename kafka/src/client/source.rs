//! Reads records from assigned partitions, in the order of their offsets.

use std::time::{Duration, Instant};

use common::ids::TopicPartition;
use common::offsets::{NextOffset, Position};

use crate::client::record::Slot;
use crate::error::Error;
use crate::form::{Form, OneByOne};

/// A consumer that belongs to no group. Used by one thread.
///
/// Reads only committed records. Never resets an offset by itself: an invalid position is an error of its partition.
/// After an error, a partition returns nothing more until it is assigned again.
pub trait Source<F: Form = OneByOne>: Send {
    /// Starts to read partitions, each from its position. Their slots are open in the sink. If a slot is already
    /// assigned, it continues from the new position, and prefetched records are discarded. Returns within milliseconds
    /// for a known topic, and never waits for an unresponsive broker: `poll` reports errors of partitions.
    fn assign(&mut self, assignments: &[(Slot, TopicPartition, Position)]) -> Result<(), Error>;

    /// Stops reading partitions and discards prefetched records. Ignores unknown slots.
    fn unassign(&mut self, slots: &[Slot]) -> Result<(), Error>;

    /// Returns no more records of a partition until `resume`. Prefetched records are fetched again.
    fn pause(&mut self, slot: Slot) -> Result<(), Error>;

    /// Resumes a paused partition at its position.
    fn resume(&mut self, slot: Slot) -> Result<(), Error>;

    /// The next event. Waits up to `wait` for it.
    fn poll(&mut self, wait: Duration) -> Option<Polled<'_, F>>;

    /// Since when a partition returns nothing although it may have more records, and why, if the client knows that.
    fn silence(&self, _slot: Slot) -> Option<(Instant, String)> {
        None
    }

    /// The end of the last pause that a broker has announced because of a quota.
    fn throttled_until(&self) -> Option<Instant> {
        None
    }
}

/// An event of a source.
#[derive(Debug)]
pub enum Polled<'a, F: Form = OneByOne> {
    /// A record, or several in a batch.
    Record {
        slot: Slot,
        /// Valid until the next poll.
        record: F::Item<'a>,
    },
    /// All readable records of a partition were returned. Repeated each time the reader reaches a new end.
    End {
        slot: Slot,
        /// The position of the reader, after control records, aborted transactions and compacted records.
        position: NextOffset,
    },
    /// Like `End`, but the offsets before the position can contain records that are not copied. So it has a leader epoch of its
    /// own.
    Passed { slot: Slot, position: Position },
    /// Everything from this offset on is copied, even if the target had acknowledged some of it.
    Again {
        slot: Slot,
        position: NextOffset,
        /// The reason, unless it was reported before.
        why: Option<String>,
    },
    /// A partition cannot be read any more (see `ErrorKind`). Without a slot, the cluster has a problem.
    Failed {
        /// The affected partition. `None` if the whole client is affected; it continues to retry.
        slot: Option<Slot>,
        error: Error,
    },
}

/// The prefetch limit of a source.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct SourceBounds {
    /// The limit for all partitions together, in bytes.
    pub queued_bytes: usize,
}
