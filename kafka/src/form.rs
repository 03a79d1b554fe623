//! The forms in which records are copied: one by one, or in whole batches. Sources, sinks and lanes work with either.

use std::fmt::Debug;

use common::offsets::LeaderEpoch;

use crate::batch::Batch;
use crate::client::record::Record;

/// A form in which records are copied.
pub trait Form: Debug + 'static {
    /// What a source returns and a sink takes at a time.
    type Item<'a>: Item;

    /// Whether the client that reads can lose track of a partition (`docs/design/librdkafka.md`).
    const LOSES_TRACK: bool;
}

/// Records one by one.
#[derive(Debug)]
pub enum OneByOne {}

/// Records in whole batches.
#[derive(Debug)]
pub enum InBatches {}

impl Form for OneByOne {
    type Item<'a> = Record<'a>;

    const LOSES_TRACK: bool = true;
}

impl Form for InBatches {
    type Item<'a> = Piece;

    const LOSES_TRACK: bool = false;
}

/// One or more consecutive records of a partition.
pub trait Item: Debug {
    /// The number of records.
    fn count(&self) -> u32;

    /// The source offset of the last record.
    fn last_offset(&self) -> i64;

    /// The epoch of the leader that returned the last record, if known.
    fn leader_epoch(&self) -> Option<LeaderEpoch>;

    /// The greatest timestamp, in milliseconds since the Unix epoch.
    fn timestamp_ms(&self) -> Option<i64>;

    /// The size of the content in bytes.
    fn payload_bytes(&self) -> usize;

    /// The size of the batch in which the records are sent, if no others are in it.
    fn batch_bytes(&self) -> u64;

    /// Whether the first record has a key.
    fn has_key(&self) -> bool;
}

impl Item for Record<'_> {
    fn count(&self) -> u32 {
        1
    }

    fn last_offset(&self) -> i64 {
        self.offset
    }

    fn leader_epoch(&self) -> Option<LeaderEpoch> {
        self.leader_epoch
    }

    fn timestamp_ms(&self) -> Option<i64> {
        self.timestamp_ms
    }

    fn payload_bytes(&self) -> usize {
        self.payload_bytes()
    }

    fn batch_bytes(&self) -> u64 {
        self.batch_bytes()
    }

    fn has_key(&self) -> bool {
        self.key.is_some()
    }
}

/// A batch that a target accepts: a batch of the source, a part of one, or the records of several.
#[derive(Clone, PartialEq, Debug)]
pub struct Piece {
    pub batch: Batch,
    /// The source offset of the last record. The source can have gaps before it, the batch has none.
    pub last_offset: i64,
    /// Whether the first record has a key. Only known for a single record.
    pub has_key: bool,
}

impl Item for Piece {
    fn count(&self) -> u32 {
        self.batch.header.records.unsigned_abs()
    }

    fn last_offset(&self) -> i64 {
        self.last_offset
    }

    fn leader_epoch(&self) -> Option<LeaderEpoch> {
        self.batch.header.known_leader_epoch()
    }

    fn timestamp_ms(&self) -> Option<i64> {
        Some(self.batch.header.max_timestamp).filter(|time| *time >= 0)
    }

    fn payload_bytes(&self) -> usize {
        self.batch.size()
    }

    fn batch_bytes(&self) -> u64 {
        self.batch.size() as u64
    }

    fn has_key(&self) -> bool {
        self.has_key
    }
}
