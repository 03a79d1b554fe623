//! Splits an answer of the source into the batches to write. Pure.
//!
//! It leaves out control batches, aborted transactions, and records that the target already has. Most other batches are forwarded
//! as they are. The rest is built anew by `transform`.

use bytes::{Bytes, BytesMut};
use common::batch_filter::BatchFilter;
use common::bug::{self, Bug};
use common::offsets::{NextOffset, Position};
use kafka::batch::{Batch, Damaged, ProvenanceHeader, Transactions};
use kafka::client::batches::{FetchPosition, Fetched};

use super::digest::{Comparison, Skip};
use super::transform::Splitter;
use super::writer::{Piece, Size};

/// A batch keeps the whole answer in memory that it came in. So a partition's part is copied out of it if it is smaller than this.
const SMALL_BYTES: usize = 64 << 10;

#[derive(Debug)]
pub(super) struct Reader {
    /// The next source offset to read, and the leader epoch of the last batch before it.
    pub position: Position,
    /// The records that the target already has.
    skip: Option<Skip>,
    filter: Option<Box<BatchFilter>>,
}

/// The content of an answer.
#[derive(Debug, Default)]
pub(super) struct Read {
    /// The position after the records that the target already has, if the answer contains the last of them.
    pub skipped_to: Option<Position>,
    pub pieces: Vec<Piece>,
    /// Why nothing after them can be read.
    pub error: Option<ReadError>,
    /// The size of its whole batches.
    pub bytes: usize,
    built_bytes: usize,
}

#[derive(Clone, PartialEq, Debug)]
pub(super) enum ReadError {
    Damaged(Damaged),
    /// The source has other records than the target where both should have the same.
    OtherRecords,
}

impl From<Damaged> for ReadError {
    fn from(damaged: Damaged) -> Self {
        Self::Damaged(damaged)
    }
}

impl Reader {
    pub(super) fn new(position: Position, skip: Option<Skip>) -> Self {
        Self { position, skip, filter: None }
    }

    pub(super) fn with_filter(self, filter: Option<Box<BatchFilter>>) -> Self {
        Self { filter, ..self }
    }

    /// Whether the source must still pass records that the target already has.
    pub(super) fn is_skipping(&self) -> bool {
        self.skip.is_some()
    }

    /// What to request next.
    pub(super) fn next(&self) -> FetchPosition {
        let Position { next_offset, leader_epoch } = self.position;
        FetchPosition { offset: next_offset.0, leader_epoch, returns_at_end: self.is_skipping() }
    }

    /// Takes in an answer. `marker` adds a header to records, or leaves them out. With `detaches`, no piece refers to the answer.
    pub(super) fn read(
        &mut self,
        fetched: Fetched,
        size: Size,
        marker: Option<&ProvenanceHeader>,
        detaches: bool,
    ) -> Read {
        let Fetched { mut batches, aborted, .. } = fetched;
        if batches.len() < SMALL_BYTES && !detaches {
            batches = Bytes::copy_from_slice(&batches);
        }
        let (mut read, mut transactions) = (Read::default(), Transactions::new(aborted));
        read.error = std::iter::from_fn(|| Batch::take(&mut batches))
            .try_for_each(|batch| self.take(batch?, &mut transactions, size, marker, &mut read))
            .err();
        if detaches {
            read.pieces.iter_mut().for_each(|piece| piece.batch.detach());
        }
        read
    }

    fn take(
        &mut self,
        batch: Batch,
        transactions: &mut Transactions,
        size: Size,
        marker: Option<&ProvenanceHeader>,
        read: &mut Read,
    ) -> Result<(), ReadError> {
        let (header, next) = (batch.header, self.position.next_offset.0);
        read.bytes += batch.size();
        let is_shown = transactions.shows(&batch);
        let is_left_out =
            self.filter.as_ref().is_some_and(|filter| filter.leaves_out(header.producer, header.base_offset));
        let is_wanted = is_shown && !is_left_out && header.records > 0 && header.next_offset() > next;
        let is_whole = self.skip.is_none() && header.base_offset >= next && marker.is_none();
        let is_forwarded = is_wanted && is_whole && header.is_forwardable() && size.allows(&batch);
        // The target checks the checksum of a forwarded batch. Others are checked here, so that damage hides no records.
        let is_opened = !is_forwarded || header.records == 1;
        if is_opened {
            batch.check()?;
        }
        if header.next_offset() <= next {
            return Ok(());
        }
        if is_forwarded {
            let has_key = !is_opened || batch.first_has_key()?;
            read.pieces.push(Piece { batch, last_offset: header.next_offset() - 1, has_key });
        } else if is_wanted {
            self.rebuild(&batch, size, marker, read)?;
        } else if let Some(skip) = self.skip.as_mut().filter(|_| !is_shown && bug::is(Bug::CountsHidden)) {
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
        size: Size,
        marker: Option<&ProvenanceHeader>,
        read: &mut Read,
    ) -> Result<(), ReadError> {
        let (mut splitter, mut buffer) =
            (Splitter::new(batch.header, size, &mut read.pieces, &mut read.built_bytes), BytesMut::new());
        batch.each_record(|record| {
            let record = match marker {
                _ if record.offset < self.position.next_offset.0 => None,
                Some(marker) => marker.mark(&record, &mut buffer)?,
                None => Some(record),
            };
            let Some(record) = record else { return Ok(()) };
            match self.skip.as_mut().map(|skip| skip.pass(&record)) {
                None => splitter.push(&record)?,
                Some(Comparison::Incomplete) => {}
                Some(Comparison::Different) => return Err(ReadError::OtherRecords),
                Some(Comparison::Same) => {
                    let leader_epoch = batch.header.known_leader_epoch();
                    read.skipped_to = Some(Position { next_offset: NextOffset::after(record.offset), leader_epoch });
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
