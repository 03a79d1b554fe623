//! Builds new batches where the source's cannot be forwarded. Pure.
//!
//! A batch is built anew if copying resumes within it, if compaction has left gaps, if the source has set the timestamps,
//! if the target refuses its size or its codec, or if records get a provenance header.

use kafka::batch::{Builder, Damaged, Header, RawRecord};

use super::writer::{Piece, Size, UNPACKED_BYTES_MAX};

/// The parts of a batch can be much larger than the batch, if it was compressed as a whole. This is their limit in one answer.
const REBUILT_BYTES_MAX: usize = 256 << 20;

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
        Self { source, size, pieces, built_bytes, builder: size.builder_like(&source), last_offset: 0, has_key: true }
    }

    pub(super) fn push(&mut self, record: &RawRecord<'_>) -> Result<(), Damaged> {
        let (count, bytes) = (self.builder.count(), self.builder.size());
        let is_large = bytes + record.body.len() > UNPACKED_BYTES_MAX;
        let follows_gap = self.size.keeps_gaps && record.offset != self.last_offset + 1;
        if count > 0 && (count >= self.size.records || bytes >= self.size.bytes || is_large || follows_gap) {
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
            let builder = std::mem::replace(&mut self.builder, self.size.builder_like(&self.source));
            let batch = builder.finish(base_offset, leader_epoch).map_err(|why| Damaged::new(base_offset, why))?;
            *self.built_bytes += batch.size();
            self.pieces.push(Piece { batch, last_offset: self.last_offset, has_key: self.has_key });
        }
        Ok(())
    }
}
