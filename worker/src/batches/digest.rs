//! Compares records of the source with those that the target has. It does no I/O.
//!
//! After a failure, the number of records that the target has after an offset sync (a source offset and its target
//! offset) shows how many to skip at the source. But the source may have been compacted or truncated since, and two
//! workers may have written different ranges of it. So the skipped records are also compared by a hash.

use std::hash::{DefaultHasher, Hash, Hasher};
use std::ops::Range;

use common::bug::{self, Bug};
use kafka_core::batch::{Batch, Damaged, HEADER_BYTES, RawRecord};

/// A hash of a series of records. It depends on their order, but not on their offsets.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub(super) struct Digest {
    /// A hash of their keys, values and headers.
    body_hash: u64,
    /// A hash of their timestamps.
    timestamp_hash: u64,
    /// Whether a broker has replaced some of the timestamps.
    pub has_append_time: bool,
}

impl Digest {
    /// Adds the records of a batch that have these offsets.
    pub(super) fn add_batch(&mut self, batch: &Batch, offsets: Range<i64>) -> Result<(), Damaged> {
        self.has_append_time |= batch.header.has_append_time();
        batch.each_record(|record| {
            if offsets.contains(&record.offset) {
                self.add(&record);
            }
            Ok(())
        })
    }

    /// Like `add_batch`, but hashes the raw bytes of a batch that cannot be decoded. Only an exact copy then matches.
    pub(super) fn add_batch_or_raw_bytes(&mut self, batch: &Batch, offsets: Range<i64>) {
        let decoding = self.add_batch(batch, offsets);
        if decoding.is_err() {
            self.body_hash = hash((self.body_hash, &batch.bytes()[HEADER_BYTES..]));
        }
    }

    fn add(&mut self, record: &RawRecord<'_>) {
        self.body_hash = hash((self.body_hash, record.body));
        self.timestamp_hash = hash((self.timestamp_hash, record.timestamp_ms));
    }

    /// Whether these records of the target are a copy of the source records in `original`.
    pub(super) fn is_copy_of(&self, original: &Self) -> bool {
        self.body_hash == original.body_hash && (self.has_append_time || self.timestamp_hash == original.timestamp_hash)
    }
}

pub(super) fn hash(value: impl Hash) -> u64 {
    let mut hasher = DefaultHasher::new();
    value.hash(&mut hasher);
    hasher.finish()
}

/// The records that the target already has, which the reader skips at the source.
#[derive(Clone, Debug)]
pub(super) struct RecordsToSkip {
    /// How many records are left to skip.
    remaining_records: u64,
    target_digest: Digest,
    source_digest: Digest,
}

/// The result of the comparison, which is known after the last skipped record.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Comparison {
    /// More records follow.
    Incomplete,
    Same,
    Different,
}

impl RecordsToSkip {
    /// `count` and `target_digest` describe the records that the target has after the offset sync.
    pub(super) fn new(count: u64, target_digest: Digest) -> Self {
        Self { remaining_records: count, target_digest, source_digest: Digest::default() }
    }

    /// Implements `Bug::CountsHidden`, a deliberate bug that the simulation must find.
    pub(super) fn miscount(&mut self, records: u64) {
        self.remaining_records = self.remaining_records.saturating_sub(records).max(1);
    }

    /// Skips one record of the source.
    pub(super) fn skip_record(&mut self, record: &RawRecord<'_>) -> Comparison {
        self.source_digest.add(record);
        self.remaining_records -= 1;
        if self.remaining_records > 0 {
            return Comparison::Incomplete;
        }
        let is_same = self.target_digest.is_copy_of(&self.source_digest)
            || bug::is(Bug::OnlyCounts)
            || bug::is(Bug::CountsHidden);
        if is_same { Comparison::Same } else { Comparison::Different }
    }
}
