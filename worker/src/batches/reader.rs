//! Splits a Fetch response from the source into the batches to write. It does no I/O.
//!
//! The reader drops control batches, aborted transactions, and records that the target already has. It forwards most
//! other batches unchanged, and `transform` rebuilds the remainder.

use bytes::{Bytes, BytesMut};
use common::batch_filter::BatchFilter;
use common::bug::{self, Bug};
use common::offsets::{NextOffset, Position};
use kafka::batch::{Batch, Damaged, ProvenanceHeader, Transactions};
use kafka::client::batches::{FetchPosition, Fetched};

use super::digest::{Comparison, RecordsToSkip};
use super::transform::Splitter;
use super::writer::{BatchLimits, PendingBatch};

/// A batch keeps the buffer of its whole Fetch response alive. So a partition's data is copied out below this size.
const COPY_BELOW_BYTES: usize = 64 << 10;

#[derive(Debug)]
pub(super) struct Reader {
    /// The next source offset to read, and the leader epoch of the last batch before it.
    pub position: Position,
    /// The records that the target already has.
    skip: Option<RecordsToSkip>,
    filter: Option<Box<BatchFilter>>,
}

/// What the reader has extracted from one Fetch response.
#[derive(Debug, Default)]
pub(super) struct ReadResult {
    /// The position after the records that the target already has, if the response contains the last of them.
    pub skipped_to: Option<Position>,
    pub pending_batches: Vec<PendingBatch>,
    /// Why nothing after `pending_batches` can be read.
    pub error: Option<ReadError>,
    /// The size of all complete batches in the response.
    pub bytes: usize,
    /// The size of the rebuilt batches.
    rebuilt_bytes: usize,
}

#[derive(Clone, PartialEq, Debug)]
pub(super) enum ReadError {
    Damaged(Damaged),
    /// The source has other records than the target where both should have the same.
    RecordMismatch,
}

impl From<Damaged> for ReadError {
    fn from(damaged: Damaged) -> Self {
        Self::Damaged(damaged)
    }
}

impl Reader {
    pub(super) fn new(position: Position, skip: Option<RecordsToSkip>) -> Self {
        Self { position, skip, filter: None }
    }

    pub(super) fn with_filter(self, filter: Option<Box<BatchFilter>>) -> Self {
        Self { filter, ..self }
    }

    /// Whether the reader must still skip records that the target already has.
    pub(super) fn is_skipping(&self) -> bool {
        self.skip.is_some()
    }

    /// The position of the next fetch.
    pub(super) fn fetch_position(&self) -> FetchPosition {
        let Position { next_offset, leader_epoch } = self.position;
        FetchPosition { offset: next_offset.0, leader_epoch, returns_at_end: self.is_skipping() }
    }

    /// Reads a Fetch response. `provenance` adds a header to each record, or drops a record that would be copied in a
    /// loop. With `detaches_batches`, the batches are copied out of the response buffer.
    pub(super) fn read(
        &mut self,
        fetched: Fetched,
        limits: BatchLimits,
        provenance: Option<&ProvenanceHeader>,
        detaches_batches: bool,
    ) -> ReadResult {
        let Fetched { mut batches, aborted, .. } = fetched;
        if batches.len() < COPY_BELOW_BYTES && !detaches_batches {
            batches = Bytes::copy_from_slice(&batches);
        }
        let mut result = ReadResult::default();
        let mut transactions = Transactions::new(aborted);
        while let Some(batch) = Batch::take(&mut batches) {
            let outcome = match batch {
                Ok(batch) => self.read_batch(batch, &mut transactions, limits, provenance, &mut result),
                Err(damaged) => Err(ReadError::Damaged(damaged)),
            };
            if let Err(error) = outcome {
                result.error = Some(error);
                break;
            }
        }
        if detaches_batches {
            for pending in &mut result.pending_batches {
                pending.batch.detach();
            }
        }
        result
    }

    fn read_batch(
        &mut self,
        batch: Batch,
        transactions: &mut Transactions,
        limits: BatchLimits,
        provenance: Option<&ProvenanceHeader>,
        result: &mut ReadResult,
    ) -> Result<(), ReadError> {
        let header = batch.header;
        let next_offset = self.position.next_offset.0;
        result.bytes += batch.size();
        let is_visible = transactions.is_visible(&batch);
        let is_filtered =
            self.filter.as_ref().is_some_and(|filter| filter.leaves_out(header.producer, header.base_offset));
        let has_records_to_copy =
            is_visible && !is_filtered && header.records > 0 && header.next_offset() > next_offset;
        let needs_no_record_changes = self.skip.is_none() && header.base_offset >= next_offset && provenance.is_none();
        let is_forwarded =
            has_records_to_copy && needs_no_record_changes && header.is_forwardable() && limits.allows(&batch);
        // The target verifies the checksum of a forwarded batch. Others are verified here, so that a corrupt header
        // cannot cause records to be skipped.
        let is_decoded = !is_forwarded || header.records == 1;
        if is_decoded {
            batch.check()?;
        }
        if header.next_offset() <= next_offset {
            return Ok(());
        }
        if is_forwarded {
            let has_key = !is_decoded || batch.first_has_key()?;
            result.pending_batches.push(PendingBatch { batch, last_offset: header.next_offset() - 1, has_key });
        } else if has_records_to_copy {
            self.rebuild(&batch, limits, provenance, result)?;
        } else if let Some(skip) = self.skip.as_mut().filter(|_| !is_visible && bug::is(Bug::CountsHidden)) {
            skip.miscount(header.records.unsigned_abs().into());
        }
        self.position =
            Position { next_offset: NextOffset(header.next_offset()), leader_epoch: header.known_leader_epoch() };
        Ok(())
    }

    /// Builds batches from the records that are still to be copied.
    fn rebuild(
        &mut self,
        batch: &Batch,
        limits: BatchLimits,
        provenance: Option<&ProvenanceHeader>,
        result: &mut ReadResult,
    ) -> Result<(), ReadError> {
        let mut splitter = Splitter::new(batch.header, limits, &mut result.pending_batches, &mut result.rebuilt_bytes);
        let mut buffer = BytesMut::new();
        batch.each_record(|record| {
            if record.offset < self.position.next_offset.0 {
                return Ok(());
            }
            let record = match provenance {
                Some(provenance) => provenance.add_to(&record, &mut buffer)?,
                None => Some(record),
            };
            let Some(record) = record else { return Ok(()) };
            let Some(skip) = &mut self.skip else {
                splitter.push(&record)?;
                return Ok(());
            };
            match skip.skip_record(&record) {
                Comparison::Incomplete => {}
                Comparison::Different => return Err(ReadError::RecordMismatch),
                Comparison::Same => {
                    let leader_epoch = batch.header.known_leader_epoch();
                    result.skipped_to = Some(Position { next_offset: NextOffset::after(record.offset), leader_epoch });
                    self.skip = None;
                }
            }
            Ok(())
        })?;
        Ok(splitter.finish()?)
    }
}

#[cfg(test)]
#[path = "reader_test.rs"]
mod tests;
