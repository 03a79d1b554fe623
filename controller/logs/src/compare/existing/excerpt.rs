//! Reads a bounded part of a log, and keeps hashes of its records.

use std::hash::{DefaultHasher, Hash, Hasher};
use std::ops::{ControlFlow, Range};

use common::reason::Side;
use kafka_core::batch::{Batch, Damaged, RawRecord};
use kafka_core::client::reader::MemoryGuard;
use kafka_core::error::Error;
use kafka_core::transform::{IdComparison, Transform};
use tokio_util::bytes::BytesMut;

use crate::compare::Log;

/// Consecutive records as a `read_committed` consumer gets them. At the source, those that the route would copy.
#[derive(Default)]
pub(super) struct Excerpt {
    pub records: Vec<HashedRecord>,
    /// The offsets that were read.
    pub offsets: Range<i64>,
    pub is_from_start: bool,
    pub is_until_end: bool,
    /// Whether compaction has removed offsets.
    pub has_gaps: bool,
    /// Whether it leaves out aborted or filtered records, which another replicator may have copied.
    pub has_omissions: bool,
    pub has_append_time: bool,
    pub bytes: usize,
    memory: MemoryGuard,
}

#[derive(Clone, Copy, Debug)]
pub(super) struct HashedRecord {
    pub offset: i64,
    pub timestamp_ms: i64,
    pub producer: i64,
    pub key: u64,
    pub is_tombstone: bool,
    /// Equal for an original and its copy, also if a replicator has added headers.
    pub identity: u64,
    /// Covers key, value, headers and timestamp.
    pub fingerprint: u64,
}

pub(super) struct ExcerptReader<'a> {
    pub log: &'a Log<'a>,
    pub side: Side,
    pub transform: &'a Transform,
    pub ignores_timestamps: bool,
}

impl Excerpt {
    pub fn contains(&self, record: &HashedRecord) -> bool {
        self.records.iter().any(|own| own.identity == record.identity)
    }

    pub fn timestamps(&self) -> impl Iterator<Item = i64> {
        self.records.iter().map(|record| record.timestamp_ms)
    }

    /// Whether each offset has one of its records.
    pub fn is_dense(&self) -> bool {
        self.offsets.end.abs_diff(self.offsets.start) == self.records.len() as u64
    }
}

impl ExcerptReader<'_> {
    /// Reads up to `records_max` records. It exceeds `bytes_max` by at most one batch.
    pub async fn read(&self, from: i64, records_max: usize, bytes_max: usize) -> Result<Excerpt, Error> {
        let Range { start, end } = self.log.offsets;
        let from = from.min(end).max(start);
        let memory = self.log.memory_guard();
        let mut excerpt = Excerpt { offsets: from..from, is_from_start: from == start, memory, ..Excerpt::default() };
        // The range sizes the Fetch requests. It doubles while offsets lack records.
        let mut length = records_max as i64;
        let mut flow = ControlFlow::Continue(());
        while flow.is_continue() && excerpt.offsets.end < end {
            let offsets = excerpt.offsets.end..excerpt.offsets.end.saturating_add(length).min(end);
            let visit = |batch: &Batch, is_visible: bool| {
                self.add_batch(&mut excerpt, batch, is_visible, records_max)?;
                let is_full = excerpt.records.len() >= records_max || excerpt.bytes >= bytes_max;
                Ok(if is_full { ControlFlow::Break(()) } else { ControlFlow::Continue(()) })
            };
            flow = self.log.each_batch(offsets.clone(), visit).await?;
            if flow.is_continue() && excerpt.offsets.end < offsets.end {
                excerpt.has_gaps = true;
                excerpt.offsets.end = offsets.end;
            }
            length = length.saturating_mul(2);
        }
        excerpt.is_until_end = excerpt.offsets.end >= end;
        Ok(excerpt)
    }

    fn add_batch(
        &self,
        excerpt: &mut Excerpt,
        batch: &Batch,
        is_visible: bool,
        records_max: usize,
    ) -> Result<(), Damaged> {
        let header = &batch.header;
        let from = excerpt.offsets.end;
        excerpt.bytes += batch.size();
        excerpt.offsets.end = header.next_offset();
        excerpt.has_gaps |= header.base_offset > from || is_visible && !header.is_gapless();
        excerpt.has_omissions |= !is_visible && !header.is_control();
        if !is_visible || header.records == 0 {
            return Ok(());
        }
        excerpt.has_append_time |= header.has_append_time();
        batch.check()?;
        let mut buffer = BytesMut::new();
        batch.each_record::<Damaged>(|record| {
            if excerpt.records.len() >= records_max {
                excerpt.offsets.end = excerpt.offsets.end.min(record.offset);
            } else if record.offset >= from {
                match (self.transform.comparable(self.side, &record, IdComparison::Ignore, &mut buffer)?, self.side) {
                    (Some(comparable), _) => excerpt.records.push(self.hash(&comparable, header.producer)?),
                    // It lacks the route's provenance header, but can be the copy of another replicator.
                    (None, Side::Target) => excerpt.records.push(self.hash(&record, header.producer)?),
                    (None, Side::Source) => excerpt.has_omissions = true,
                }
            }
            Ok(())
        })?;
        excerpt.memory.resize(excerpt.records.capacity() * size_of::<HashedRecord>());
        Ok(())
    }

    fn hash(&self, raw: &RawRecord<'_>, producer: i64) -> Result<HashedRecord, Damaged> {
        let timestamp_ms = if self.ignores_timestamps { 0 } else { raw.timestamp_ms };
        let hashed = raw.read(|record| HashedRecord {
            offset: raw.offset,
            timestamp_ms: raw.timestamp_ms,
            producer,
            key: hash_of(record.key),
            is_tombstone: record.value.is_none(),
            identity: hash_of((record.key, record.value, timestamp_ms)),
            fingerprint: raw.fingerprint(false),
        });
        hashed.ok_or_else(|| Damaged::new(raw.offset, "a record cannot be decoded"))
    }
}

fn hash_of(value: impl Hash) -> u64 {
    let mut hasher = DefaultHasher::new();
    value.hash(&mut hasher);
    hasher.finish()
}
