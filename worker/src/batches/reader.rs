//! Turns what the source returns into batches that the target accepts. Pure.
//!
//! Most batches are forwarded as they are. Others are built anew: if copying resumes within a batch, if compaction has left gaps,
//! if the source has set the timestamps, if the target refuses larger batches, or if records get a provenance header.

use std::collections::VecDeque;

use bytes::BytesMut;
use common::bug::{self, Bug};
use common::offsets::LeaderEpoch;
use kafka::batch::{Batch, Builder, Codec, Damaged, Header, Marker, RawRecord, Transactions};
use kafka::client::batches::Fetched;
use kafka::form::Piece;

use super::digest::{Comparison, Skip};

/// A batch that is built has at most this size before compression, unless it has a single record. Consumers decompress a whole
/// batch at once, and have limits for that. Producers have the same default (`batch.size` of librdkafka).
const UNPACKED_BYTES_MAX: usize = 1_000_000;
/// The parts of a batch can be much larger than the batch, if it was compressed as a whole. This is their limit.
const REBUILT_BYTES_MAX: usize = 256 << 20;

/// The batches of one source partition, from an offset on.
#[derive(Debug)]
pub(super) struct Reader {
    /// The next source offset to read.
    pub next: i64,
    /// The leader epoch of the last batch before it.
    pub leader_epoch: Option<LeaderEpoch>,
    /// The end of the partition at the last answer.
    pub end: i64,
    /// The records that the target already has.
    skip: Option<Skip>,
    /// What was read, in order.
    ready: VecDeque<Ready>,
    ready_bytes: usize,
    /// One past the last offset in `ready`.
    told: i64,
    /// One past the last offset that was taken out, and the leader epoch before it.
    taken: (i64, Option<LeaderEpoch>),
    /// Why records that the target had acknowledged are copied again.
    why: Option<String>,
    /// Where the lane stands. It must go back before it gets earlier records.
    floor: i64,
}

#[derive(Debug)]
pub(super) enum Ready {
    Piece(Piece),
    /// There are no more records below this offset. The leader epoch of the last batch before it.
    End(i64, Option<LeaderEpoch>),
    /// Everything from this offset on follows, even if the lane was further. The reason, unless it was reported before.
    Again(i64, Option<LeaderEpoch>, Option<String>),
}

/// The greatest batch that the target accepts, as far as known.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) struct Size {
    pub records: u32,
    pub bytes: usize,
}

impl Size {
    pub(super) const MAX: Self = Self { records: u32::MAX, bytes: usize::MAX };
}

/// Why reading cannot go on.
#[derive(Clone, PartialEq, Debug)]
pub(super) enum Trouble {
    Damaged(Damaged),
    /// The source has other records than the target where both should have the same.
    OtherRecords,
}

impl From<Damaged> for Trouble {
    fn from(damaged: Damaged) -> Self {
        Self::Damaged(damaged)
    }
}

impl Reader {
    /// Reads from the offset `next` on. The target already has the first records. Others are copied again if there is a reason.
    /// The lane stands at `floor`.
    pub(super) fn new(
        next: i64,
        leader_epoch: Option<LeaderEpoch>,
        skip: Option<Skip>,
        why: Option<String>,
        floor: i64,
    ) -> Self {
        let ready = VecDeque::new();
        let mut reader = Self {
            next,
            leader_epoch,
            end: next,
            skip,
            ready,
            ready_bytes: 0,
            told: next,
            taken: (next, leader_epoch),
            why,
            floor,
        };
        if reader.skip.is_none() {
            reader.start_at(next);
        }
        reader
    }

    /// Called when everything before `position` is at the target.
    fn start_at(&mut self, position: i64) {
        self.told = position;
        self.ready.push_back(match self.why.take() {
            None => Ready::End(position, self.leader_epoch),
            why => {
                self.floor = position;
                Ready::Again(position, self.leader_epoch, why)
            }
        });
    }

    /// The source has deleted everything before this offset. `why` is set if the target lacks some of it.
    pub(super) fn begin_at(&mut self, start: i64, why: Option<String>) {
        (self.next, self.why) = (start, why);
        self.start_at(start);
    }

    /// Whether the source must still pass records that the target already has.
    pub(super) fn is_skipping(&self) -> bool {
        self.skip.is_some()
    }

    /// Whether the lane must start at another place next.
    pub(super) fn starts_again(&self) -> bool {
        matches!(self.ready.front(), Some(Ready::Again(..)))
    }

    /// One past the last offset that the lane was told about.
    pub(super) fn taken(&self) -> i64 {
        self.taken.0
    }

    pub(super) fn ready_bytes(&self) -> usize {
        self.ready_bytes
    }

    pub(super) fn pop(&mut self) -> Option<Ready> {
        let ready = self.ready.pop_front()?;
        self.taken = place_after(&ready);
        if let Ready::Piece(piece) = &ready {
            self.ready_bytes -= piece.batch.size();
        }
        Some(ready)
    }

    /// Gives back the memory of the batches that nobody has taken yet. They are read again.
    pub(super) fn clear(&mut self) {
        let Some(first) = self.ready.iter().position(|ready| matches!(ready, Ready::Piece(_))) else { return };
        self.ready.truncate(first);
        self.ready_bytes = 0;
        (self.next, self.leader_epoch) = self.ready.back().map_or(self.taken, place_after);
        self.told = self.next;
    }

    /// Takes in an answer of the source. Returns the offset after the records that the target already has, if the answer
    /// contains the last of them. `marker` marks records, or leaves them out.
    pub(super) fn take(
        &mut self,
        fetched: Fetched,
        size: Size,
        marker: Option<&Marker>,
    ) -> Result<Option<i64>, Trouble> {
        let mut passed = None;
        let Fetched { mut batches, aborted, end, .. } = fetched;
        self.end = end;
        let mut transactions = Transactions::new(aborted);
        while let Some(batch) = Batch::take(&mut batches) {
            let batch = batch?;
            let is_shown = transactions.shows(&batch);
            let header = &batch.header;
            let is_old = header.next_offset() <= self.next;
            if is_old || !is_shown || header.records <= 0 {
                // Damage must not hide records.
                batch.check()?;
            }
            if is_old {
                continue;
            }
            if !is_shown
                && bug::is(Bug::CountsHidden)
                && let Some(skip) = &mut self.skip
            {
                skip.miscount(header.records.unsigned_abs().into());
            }
            if is_shown && header.records > 0 {
                passed = self.add(&batch, size, marker)?.or(passed);
            }
            self.next = batch.header.next_offset();
            self.leader_epoch = batch.header.known_leader_epoch();
        }
        if self.next > self.told && self.skip.is_none() {
            self.told = self.next;
            self.ready.push_back(Ready::End(self.next, self.leader_epoch));
        }
        Ok(passed)
    }

    fn add(&mut self, batch: &Batch, size: Size, marker: Option<&Marker>) -> Result<Option<i64>, Trouble> {
        let header = &batch.header;
        let fits = header.records.unsigned_abs() <= size.records && batch.size() <= size.bytes;
        let is_whole = self.skip.is_none() && header.base_offset >= self.next && marker.is_none();
        let is_forwarded = is_whole && header.is_forwardable() && fits;
        // The target checks the checksum of several records. If it refuses the batch, they are checked here.
        let is_read = !is_forwarded || header.records == 1;
        if is_read {
            batch.check()?;
        }
        if !is_forwarded {
            return self.rebuild(batch, size, marker);
        }
        let has_key = !is_read || batch.first_has_key()?;
        self.push(Piece { batch: batch.clone(), last_offset: header.next_offset() - 1, has_key });
        Ok(None)
    }

    /// Builds batches from the records that are still to be copied.
    fn rebuild(&mut self, batch: &Batch, size: Size, marker: Option<&Marker>) -> Result<Option<i64>, Trouble> {
        let mut passed = None;
        let header = batch.header;
        let codec = header.codec().unwrap_or(Codec::None);
        let (mut open, mut buffer) = (Open::new(codec), BytesMut::new());
        batch.each_record(|record| {
            if record.offset < self.next {
                return Ok(());
            }
            let copy = match marker {
                Some(marker) => marker.mark(&record, &mut buffer)?,
                None => Some(record),
            };
            let Some(record) = copy else { return Ok(()) };
            if let Some(skip) = &mut self.skip {
                match skip.pass(&record) {
                    Comparison::Incomplete => {}
                    Comparison::Same => self.skip = None,
                    Comparison::Different => return Err(Trouble::OtherRecords),
                }
                if self.skip.is_none() {
                    self.leader_epoch = header.known_leader_epoch();
                    self.start_at(record.offset + 1);
                    passed = Some(record.offset + 1);
                }
                return Ok(());
            }
            let (count, bytes) = (open.builder.count(), open.builder.size());
            if count > 0
                && (count >= size.records || bytes >= size.bytes || bytes + record.body.len() > UNPACKED_BYTES_MAX)
            {
                self.push(std::mem::replace(&mut open, Open::new(codec)).finish(&header)?);
                if self.ready_bytes > REBUILT_BYTES_MAX {
                    let why = format_args!("its parts have more than {REBUILT_BYTES_MAX} bytes");
                    return Err(Damaged::new(header.base_offset, why).into());
                }
            }
            open.push(&record);
            Ok(())
        })?;
        if open.builder.count() > 0 {
            self.push(open.finish(&batch.header)?);
        }
        Ok(passed)
    }

    fn push(&mut self, piece: Piece) {
        if piece.last_offset < self.floor {
            self.floor = self.told;
            self.ready.push_back(Ready::Again(self.told, self.leader_epoch, None));
        }
        self.told = piece.last_offset + 1;
        self.ready_bytes += piece.batch.size();
        self.ready.push_back(Ready::Piece(piece));
    }
}

/// Where to go on after it: an offset, and the leader epoch of the last batch before it.
fn place_after(ready: &Ready) -> (i64, Option<LeaderEpoch>) {
    match ready {
        Ready::Piece(piece) => (piece.last_offset + 1, piece.batch.header.known_leader_epoch()),
        Ready::End(position, leader_epoch) | Ready::Again(position, leader_epoch, _) => (*position, *leader_epoch),
    }
}

/// A batch under construction.
struct Open {
    builder: Builder,
    last_offset: i64,
    has_key: bool,
}

impl Open {
    fn new(codec: Codec) -> Self {
        Self { builder: Builder::new(codec), last_offset: 0, has_key: true }
    }

    fn push(&mut self, record: &RawRecord<'_>) {
        if self.builder.count() == 0 {
            self.has_key = record.has_key();
        }
        self.builder.push(record);
        self.last_offset = record.offset;
    }

    fn finish(self, of: &Header) -> Result<Piece, Trouble> {
        let Self { builder, last_offset, has_key } = self;
        let damaged = |why| Damaged::new(of.base_offset, why);
        let batch = builder.finish(of.base_offset, of.leader_epoch).map_err(damaged)?;
        Ok(Piece { batch, last_offset, has_key })
    }
}

/// Merges pieces of one partition into one, as many as fit into `size` and `UNPACKED_BYTES_MAX`. Returns how many that were; at
/// least the first one.
pub(super) fn merge(pieces: &VecDeque<Piece>, size: Size) -> (Piece, usize) {
    let first = pieces.front().expect("there is something to send");
    let alone = (first.clone(), 1);
    let codec = first.batch.header.codec();
    let mut builder = Builder::new(codec.unwrap_or(Codec::None));
    let (mut count, mut bytes) = (0, 0);
    for Piece { batch, .. } in pieces {
        bytes += batch.size();
        let records = builder.count().saturating_add(batch.header.records.unsigned_abs());
        if bytes > size.bytes || records > size.records || batch.header.codec() != codec {
            break;
        }
        // The new batch gets a new checksum.
        let room = UNPACKED_BYTES_MAX.saturating_sub(builder.size());
        let Ok(records) = batch.check().and_then(|()| batch.records_within(room)) else { break };
        for record in records.iter() {
            let Ok(record) = record else { return alone };
            builder.push(&record);
        }
        count += 1;
    }
    if count < 2 {
        return alone;
    }
    let last = &pieces[count - 1];
    match builder.finish(first.batch.header.base_offset, last.batch.header.leader_epoch) {
        Ok(batch) => (Piece { batch, last_offset: last.last_offset, has_key: true }, count),
        Err(_) => alone,
    }
}

#[cfg(test)]
#[path = "reader_test.rs"]
mod tests;
