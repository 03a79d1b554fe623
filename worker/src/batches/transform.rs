//! Builds new batches where the source's cannot be forwarded. Pure.
//!
//! A batch is *split* or built anew if copying resumes within it, if compaction has left gaps, if the source has set the timestamps,
//! if the target refuses its size, or if records get a provenance header. Small batches are *merged*.

use std::collections::VecDeque;

use kafka::batch::{Batch, Builder, Codec, Damaged, Header, RawRecord};

use crate::offsets::limits::RecordShape;

/// A new batch has at most this size before compression, unless it has a single record. Consumers decompress a whole batch at once,
/// and have limits for that. Producers have the same default (`batch.size` of librdkafka).
const UNPACKED_BYTES_MAX: usize = 1_000_000;
/// The parts of a batch can be much larger than the batch, if it was compressed as a whole. This is their limit in one answer.
const REBUILT_BYTES_MAX: usize = 256 << 20;

/// A batch that a target accepts: a batch of the source, a part of one, or the records of several.
#[derive(Clone, PartialEq, Debug)]
pub(super) struct Piece {
    pub batch: Batch,
    /// The source offset of the last record. The source can have gaps before it, the batch has none.
    pub last_offset: i64,
    /// Whether the first record has a key. Only known for a single record.
    pub has_key: bool,
}

impl Piece {
    /// The greatest timestamp, if the records have any.
    pub(super) fn timestamp_ms(&self) -> Option<i64> {
        Some(self.batch.header.max_timestamp).filter(|time| *time >= 0)
    }

    /// Its record, if it has only one.
    pub(super) fn single_record(&self) -> Option<RecordShape> {
        (self.batch.header.records == 1).then(|| RecordShape {
            offset: self.last_offset,
            batch_bytes: self.batch.size() as u64,
            timestamp_ms: self.timestamp_ms(),
            has_key: self.has_key,
        })
    }
}

/// The greatest batch that the target accepts, as far as known.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) struct Size {
    pub records: u32,
    pub bytes: usize,
}

impl Default for Size {
    fn default() -> Self {
        Self { records: u32::MAX, bytes: usize::MAX }
    }
}

impl Size {
    pub(super) fn allows(self, batch: &Batch) -> bool {
        batch.header.records.unsigned_abs() <= self.records && batch.size() <= self.bytes
    }
}

/// Adds records of one source batch to a list of pieces.
pub(super) struct Splitter<'a> {
    source: Header,
    size: Size,
    pieces: &'a mut Vec<Piece>,
    /// The size of all pieces that were built from this answer.
    built_bytes: &'a mut usize,
    builder: Builder,
    last_offset: i64,
    has_key: bool,
}

impl<'a> Splitter<'a> {
    pub(super) fn new(source: Header, size: Size, pieces: &'a mut Vec<Piece>, built_bytes: &'a mut usize) -> Self {
        Self { source, size, pieces, built_bytes, builder: builder_like(&source), last_offset: 0, has_key: true }
    }

    pub(super) fn push(&mut self, record: &RawRecord<'_>) -> Result<(), Damaged> {
        let (count, bytes) = (self.builder.count(), self.builder.size());
        let is_large = bytes + record.body.len() > UNPACKED_BYTES_MAX;
        if count > 0 && (count >= self.size.records || bytes >= self.size.bytes || is_large) {
            self.finish()?;
            if *self.built_bytes > REBUILT_BYTES_MAX {
                let why = format_args!("its parts have more than {REBUILT_BYTES_MAX} bytes");
                return Err(Damaged::new(self.source.base_offset, why));
            }
        }
        if self.builder.count() == 0 {
            self.has_key = record.has_key();
        }
        self.builder.push(record);
        self.last_offset = record.offset;
        Ok(())
    }

    /// Ends the current piece.
    pub(super) fn finish(&mut self) -> Result<(), Damaged> {
        if self.builder.count() > 0 {
            let Header { base_offset, leader_epoch, .. } = self.source;
            let builder = std::mem::replace(&mut self.builder, builder_like(&self.source));
            let batch = builder.finish(base_offset, leader_epoch).map_err(|why| Damaged::new(base_offset, why))?;
            *self.built_bytes += batch.size();
            self.pieces.push(Piece { batch, last_offset: self.last_offset, has_key: self.has_key });
        }
        Ok(())
    }
}

/// Merges the first pieces into one batch, as many as fit into `size` and `UNPACKED_BYTES_MAX`. Returns how many that were. `None`
/// if fewer than two.
pub(super) fn merge(pieces: &VecDeque<Piece>, size: Size) -> Option<(Batch, usize)> {
    let first = &pieces.front()?.batch.header;
    let mut builder = builder_like(first);
    let (mut count, mut bytes) = (0, 0);
    for Piece { batch, .. } in pieces {
        bytes += batch.size();
        let records = builder.count().saturating_add(batch.header.records.unsigned_abs());
        if bytes > size.bytes || records > size.records || batch.header.codec() != first.codec() {
            break;
        }
        // The new batch gets a new checksum.
        let room = UNPACKED_BYTES_MAX.saturating_sub(builder.size());
        let Ok(records) = batch.check().and_then(|()| batch.records_within(room)) else { break };
        for record in records.iter() {
            builder.push(&record.ok()?);
        }
        count += 1;
    }
    let last = (count > 1).then(|| &pieces[count - 1].batch.header)?;
    Some((builder.finish(first.base_offset, last.leader_epoch).ok()?, count))
}

fn builder_like(header: &Header) -> Builder {
    Builder::new(header.codec().unwrap_or(Codec::None))
}
