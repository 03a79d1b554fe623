//! Rebuilds the batches of the source that cannot be forwarded unchanged. It does no I/O.
//!
//! A batch is rebuilt if copying resumes within it, if compaction has left gaps, if the source uses `LogAppendTime`, if
//! the target needs another size or codec, or if the transform step changes or drops one of its records.

use kafka_core::batch::{Builder, Damaged, Header, RawRecord};

use super::writer::{BatchLimits, PendingBatch, UNCOMPRESSED_BYTES_MAX};

/// The limit for all batches that are rebuilt from one Fetch response. The parts of a batch can be much larger than the
/// batch, because they are compressed separately.
const REBUILT_BYTES_MAX: usize = 256 << 20;

/// Packs the records of one source batch into new batches that keep to the limits of the target.
pub(super) struct Splitter<'a> {
    source_header: Header,
    limits: BatchLimits,
    pending_batches: &'a mut Vec<PendingBatch>,
    /// The size of all batches that were rebuilt from this Fetch response.
    rebuilt_bytes: &'a mut usize,
    builder: Builder,
    last_offset: i64,
    has_key: bool,
}

impl<'a> Splitter<'a> {
    pub(super) fn new(
        source_header: Header,
        limits: BatchLimits,
        pending_batches: &'a mut Vec<PendingBatch>,
        rebuilt_bytes: &'a mut usize,
    ) -> Self {
        // A new schema id does not change the size of a record, so the copy is often as large as the original.
        let mut builder = limits.builder_for(&source_header);
        builder.reserve(limits.bytes.min(source_header.size as usize).min(UNCOMPRESSED_BYTES_MAX));
        Self { source_header, limits, pending_batches, rebuilt_bytes, builder, last_offset: 0, has_key: true }
    }

    pub(super) fn push(&mut self, record: &RawRecord<'_>) -> Result<(), Damaged> {
        let count = self.builder.count();
        let bytes = self.builder.size();
        let is_large = bytes + record.body.len() > UNCOMPRESSED_BYTES_MAX;
        let follows_gap = self.limits.splits_at_gaps && record.offset != self.last_offset + 1;
        if count > 0 && (count >= self.limits.records || bytes >= self.limits.bytes || is_large || follows_gap) {
            self.finish()?;
            if *self.rebuilt_bytes > REBUILT_BYTES_MAX {
                let error = format_args!("its parts have more than {REBUILT_BYTES_MAX} bytes");
                return Err(Damaged::new(self.source_header.base_offset, error));
            }
        }
        if self.builder.count() == 0 {
            self.has_key = record.has_key();
        }
        self.builder.push(record);
        self.last_offset = record.offset;
        Ok(())
    }

    /// Completes the current batch.
    pub(super) fn finish(&mut self) -> Result<(), Damaged> {
        if self.builder.count() > 0 {
            let Header { base_offset, leader_epoch, .. } = self.source_header;
            let builder = std::mem::replace(&mut self.builder, self.limits.builder_for(&self.source_header));
            let batch = builder.finish(base_offset, leader_epoch).map_err(|error| Damaged::new(base_offset, error))?;
            *self.rebuilt_bytes += batch.size();
            self.pending_batches.push(PendingBatch { batch, last_offset: self.last_offset, has_key: self.has_key });
        }
        Ok(())
    }
}
