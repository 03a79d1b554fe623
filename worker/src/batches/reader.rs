//! Splits a Fetch response from the source into the batches to write. It does no I/O.
//!
//! The reader drops control batches, aborted transactions, and records that the target already has. It forwards most
//! other batches unchanged, and a `Splitter` rebuilds the remainder.

use bytes::{Bytes, BytesMut};
use common::batch_filter::BatchFilter;
use common::bug::{self, Bug};
use common::offsets::{NextOffset, Position};
use common::origin_tag::OriginTag;
use common::record_rules::IdMode;
use kafka_core::batch::{Batch, Damaged, Transactions};
use kafka_core::client::batches::{FetchPosition, Fetched};
use kafka_core::transform::Outcome;

use super::digest::{Comparison, RecordsToSkip};
use super::splitter::Splitter;
use super::transformer::Transformer;
use super::writer::{BatchLimits, PendingBatch};
use crate::offsets::request::Assignment;

/// A batch keeps the buffer of its whole Fetch response alive. So a partition's data is copied out below this size.
const COPY_BELOW_BYTES: usize = 64 << 10;

#[derive(Debug)]
pub(super) struct Reader {
    /// The next source offset to read, and the leader epoch of the last batch before it.
    pub position: Position,
    /// The records that the target already has.
    skip: Option<RecordsToSkip>,
    filter: Option<Box<BatchFilter>>,
    /// The reader stops at a batch with this tag that the filter does not leave out. So an owner from before a rolling
    /// switch returns no copy, even if it has not noticed that it was replaced.
    target_tag: Option<OriginTag>,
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
    /// The greatest timestamp of the last decoded batch, even if all its records were dropped.
    pub timestamp_ms: Option<i64>,
    /// The greatest timestamp of the last batch that the filter has left out, and the size of all such batches.
    pub left_out_timestamp_ms: Option<i64>,
    left_out_bytes: usize,
    /// The size of the rebuilt batches.
    rebuilt_bytes: usize,
}

#[derive(Clone, PartialEq, Debug)]
pub(super) enum ReadError {
    Damaged(Damaged),
    /// The source has other records than the target where both should have the same.
    RecordMismatch,
    /// The batch at this offset is a copy from the target topic.
    CopyFromTarget(i64),
    /// The record at this offset waits for its schema.
    Unresolved {
        offset: i64,
        mode: IdMode,
    },
}

impl From<Damaged> for ReadError {
    fn from(damaged: Damaged) -> Self {
        Self::Damaged(damaged)
    }
}

impl Reader {
    pub(super) fn new(position: Position, skip: Option<RecordsToSkip>) -> Self {
        Self { position, skip, filter: None, target_tag: None }
    }

    pub(super) fn with_filter_of(self, Assignment { route, grant }: &Assignment) -> Self {
        // A recovery copies exactly the records that were counted as stranded.
        let target_tag = route.recovers.is_none().then(|| OriginTag::of(grant.target_topic_id));
        Self { filter: grant.filter.clone(), target_tag, ..self }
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

    /// Reads a Fetch response. With `detaches_batches`, the batches are copied out of the response buffer.
    pub(super) fn read(
        &mut self,
        fetched: Fetched,
        limits: BatchLimits,
        transformer: &mut Transformer,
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
                Ok(batch) => self.read_batch(batch, &mut transactions, limits, transformer, &mut result),
                Err(damaged) => Err(ReadError::Damaged(damaged)),
            };
            if let Err(error) = outcome {
                result.error = Some(error);
                break;
            }
        }
        if let Some(ReadError::Unresolved { offset, .. }) = result.error {
            while let Some(Ok(batch)) = Batch::take(&mut batches) {
                if transactions.is_visible(&batch) {
                    look_ahead(&batch, offset, transformer);
                }
            }
        }
        // Batches that were left out do not count as used memory, so a few others must not keep them alive.
        if detaches_batches || result.left_out_bytes > result.bytes / 2 {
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
        transformer: &mut Transformer,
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
        let is_forwarded =
            has_records_to_copy && self.can_forward(&batch, limits) && transformer.is_inactive_from(next_offset);
        // The target verifies the checksum of a forwarded batch. Others are verified here, so that a corrupt header
        // cannot cause records to be skipped.
        let is_decoded = !is_forwarded || header.records == 1;
        if is_decoded {
            batch.check()?;
        }
        if header.next_offset() <= next_offset {
            return Ok(());
        }
        if is_filtered {
            result.left_out_bytes += batch.size();
            result.left_out_timestamp_ms = Some(header.max_timestamp).filter(|time| *time >= 0);
        } else if has_records_to_copy && self.target_tag.is_some_and(|tag| tag.is_on(header.producer)) {
            return Err(ReadError::CopyFromTarget(header.base_offset));
        }
        if is_forwarded {
            let has_key = !is_decoded || batch.first_has_key()?;
            result.pending_batches.push(PendingBatch { batch, last_offset: header.next_offset() - 1, has_key });
        } else if has_records_to_copy {
            self.read_records(batch, limits, transformer, result)?;
        } else if let Some(skip) = self.skip.as_mut().filter(|_| !is_visible && bug::is(Bug::CountsHidden)) {
            skip.miscount(header.records.unsigned_abs().into());
        }
        self.position =
            Position { next_offset: NextOffset(header.next_offset()), leader_epoch: header.known_leader_epoch() };
        Ok(())
    }

    /// Whether a batch can stay whole if none of its records changes.
    fn can_forward(&self, batch: &Batch, limits: BatchLimits) -> bool {
        let is_all_new = self.skip.is_none() && batch.header.base_offset >= self.position.next_offset.0;
        is_all_new && batch.header.is_forwardable() && limits.allows(batch)
    }

    /// Transforms the records that are still to be copied, and builds batches from them.
    fn read_records(
        &mut self,
        batch: Batch,
        limits: BatchLimits,
        transformer: &mut Transformer,
        result: &mut ReadResult,
    ) -> Result<(), ReadError> {
        let header = batch.header;
        let position_at =
            |offset| Position { next_offset: NextOffset(offset), leader_epoch: header.known_leader_epoch() };
        let start_offset = self.position.next_offset.0;
        let is_inactive = transformer.is_inactive_from(start_offset);
        let earlier_batches = result.pending_batches.len();
        let mut is_whole = self.can_forward(&batch, limits);
        let mut splitter = Splitter::new(header, limits, &mut result.pending_batches, &mut result.rebuilt_bytes);
        let mut buffer = BytesMut::new();
        result.timestamp_ms = Some(header.max_timestamp).filter(|time| *time >= 0);
        let outcome = batch.each_record(|record| {
            if record.offset < start_offset {
                return Ok(());
            }
            let outcome = if is_inactive {
                Outcome::Unchanged
            } else {
                transformer.apply(&record, self.skip.is_some(), &mut buffer)?
            };
            is_whole &= matches!(outcome, Outcome::Unchanged | Outcome::Unresolved(_));
            let record = match outcome {
                Outcome::Unchanged => record,
                Outcome::Changed(copy) => copy,
                Outcome::Skipped | Outcome::Dropped => return Ok(()),
                Outcome::Unresolved(schema) => {
                    return Err(ReadError::Unresolved { offset: record.offset, mode: schema.mode });
                }
            };
            match self.skip.as_mut().map(|skip| skip.skip_record(&record)) {
                None => splitter.push(&record)?,
                Some(Comparison::Incomplete) => {}
                Some(Comparison::Different) => return Err(ReadError::RecordMismatch),
                Some(Comparison::Same) => {
                    result.skipped_to = Some(position_at(record.offset + 1));
                    self.skip = None;
                }
            }
            Ok(())
        });
        match outcome {
            Ok(()) if is_whole => {
                let has_key = header.records > 1 || batch.first_has_key()?;
                result.pending_batches.truncate(earlier_batches);
                result.pending_batches.push(PendingBatch { batch, last_offset: header.next_offset() - 1, has_key });
            }
            Ok(()) => splitter.finish()?,
            Err(ReadError::Unresolved { offset, mode }) => {
                if is_whole && mode == IdMode::Keep {
                    // The whole batch waits, so that it can still be forwarded.
                    result.pending_batches.truncate(earlier_batches);
                } else if offset > start_offset.max(header.base_offset) {
                    splitter.finish()?;
                    self.position = position_at(offset);
                }
                look_ahead(&batch, offset, transformer);
            }
            Err(ReadError::Damaged(_) | ReadError::RecordMismatch | ReadError::CopyFromTarget(_)) => {}
        }
        outcome
    }
}

/// Notes the schemas of the records after an offset.
fn look_ahead(batch: &Batch, offset: i64, transformer: &mut Transformer) {
    let mut buffer = BytesMut::new();
    // A damaged batch is reported when it is its turn.
    let _ = batch.each_record::<Damaged>(|record| {
        if record.offset > offset {
            transformer.look_ahead(&record, &mut buffer);
        }
        Ok(())
    });
}

#[cfg(test)]
#[path = "reader_test.rs"]
mod tests;
