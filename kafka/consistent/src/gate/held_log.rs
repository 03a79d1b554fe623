//! The batches of one source partition, from their arrival until the target has acknowledged them. Pure.
//!
//! ```text
//!   released │ served, or may be │ in the cut or not; kept back
//!          anchor             frontier of the last cut in the journal
//! ```

use std::collections::VecDeque;

use bytes::{Bytes, BytesMut};
use common::offset_syncs::{OffsetSync, OffsetSyncs};
use kafka_core::batch::{Batch, Damaged};

use crate::cut::TransactionId;

/// The memory that a batch needs besides its bytes, here and in the cut.
const BATCH_OVERHEAD_BYTES: usize = 256;
/// The size of a result for the partition, unless its first batch is larger.
const SERVED_BYTES_MAX: usize = 1 << 20;

/// What the target has acknowledged of a partition.
#[derive(Clone, Copy, Debug)]
pub struct Copied {
    pub syncs: OffsetSyncs,
    pub acked_offset: i64,
}

#[derive(Debug)]
pub(super) struct HeldLog {
    batches: VecDeque<Held>,
    /// Records before this offset are not here.
    floor: i64,
    /// The partition has had everything before this offset.
    served_until: i64,
    /// The offset of the partition's last fetch for new records. A partition that compares records has none.
    fetch_offset: Option<i64>,
    copied: Copied,
    /// Where the records are, from `runs_from` on. They translate the offsets of groups.
    runs: VecDeque<Run>,
    runs_from: i64,
    pub bytes: usize,
}

#[derive(Debug)]
pub(super) struct Held {
    pub batch: Batch,
    /// Whether it has records to copy.
    pub is_visible: bool,
    pub transaction: Option<TransactionId>,
    /// The offset of its message in the journal.
    pub journaled_at: Option<i64>,
}

/// Records with consecutive offsets.
#[derive(Clone, Copy, Debug)]
struct Run {
    start: i64,
    end: i64,
    /// How many records precede `end`.
    count: i64,
}

impl HeldLog {
    /// It gets the batches from `start` on. The partition asks for those from `requested` on.
    pub fn new(start: i64, requested: i64, copied: Copied) -> Self {
        // After a failed write, a partition returns to its last copy. Only offsets without records can follow that.
        let floor = if start == copied.acked_offset { start.min(copied.syncs.newest().source) } else { start };
        Self {
            batches: VecDeque::new(),
            floor,
            served_until: requested,
            fetch_offset: None,
            copied,
            runs: VecDeque::new(),
            runs_from: start,
            bytes: 0,
        }
    }

    pub fn push(&mut self, mut held: Held) -> Result<(), Damaged> {
        let header = held.batch.header;
        if held.is_visible && header.is_gapless() {
            self.add_run(header.base_offset, header.next_offset());
        } else if held.is_visible {
            held.batch.each_record(|record| {
                self.add_run(record.offset, record.offset + 1);
                Ok::<(), Damaged>(())
            })?;
        }
        // It would keep the whole Fetch response alive.
        held.batch.detach();
        self.bytes += held.batch.size() + BATCH_OVERHEAD_BYTES;
        self.batches.push_back(held);
        Ok(())
    }

    pub fn batches_mut(&mut self) -> impl Iterator<Item = &mut Held> {
        self.batches.iter_mut()
    }

    /// Notes a fetch of the partition. Returns false if it has left the records that it has been given: after a loss at
    /// the target, or past records that the source has deleted.
    pub fn on_fetch(&mut self, offset: i64, is_comparing: bool) -> bool {
        self.fetch_offset = (!is_comparing).then_some(offset);
        (self.floor..=self.served_until).contains(&offset)
    }

    /// The batches from `offset` on that lie before `frontier`.
    pub fn serve(&mut self, offset: i64, frontier: i64, bytes_max: usize) -> Option<Bytes> {
        let first = self.batches.partition_point(|held| held.batch.header.next_offset() <= offset);
        let mut bytes = BytesMut::new();
        for Held { batch, .. } in
            self.batches.range(first..).take_while(|held| held.batch.header.base_offset < frontier)
        {
            if !bytes.is_empty() && bytes.len() + batch.size() > bytes_max.min(SERVED_BYTES_MAX) {
                break;
            }
            bytes.extend_from_slice(batch.bytes());
            self.served_until = self.served_until.max(batch.header.next_offset());
        }
        (!bytes.is_empty()).then(|| bytes.freeze())
    }

    /// Frees what the target has acknowledged, and the oldest runs beyond `runs_max`.
    pub fn release(&mut self, copied: Copied, runs_max: usize) {
        self.copied = copied;
        let anchor = self.anchor().source;
        while let Some(held) = self.batches.pop_front_if(|held| held.batch.header.next_offset() <= anchor) {
            self.bytes -= held.batch.size() + BATCH_OVERHEAD_BYTES;
            if held.is_visible {
                self.floor = held.batch.header.next_offset();
            }
        }
        while self.runs.len() > runs_max && self.runs[1].end <= anchor {
            self.runs.pop_front();
            self.runs_from = self.runs[0].start;
        }
    }

    /// The latest offset sync that the target has acknowledged. It moves past offsets without records.
    pub fn anchor(&self) -> OffsetSync {
        let newest = self.copied.syncs.newest();
        // After a loss at the target, the acked offset is too high until the partition has read the lost records again.
        let passed = self.fetch_offset.map_or(0, |offset| offset.min(self.copied.acked_offset));
        OffsetSync { source: newest.source.max(passed), ..newest }
    }

    pub fn producer(&self) -> i64 {
        self.copied.syncs.producer
    }

    /// Whether the target has all records before the first one that is here.
    pub fn follows_target(&self) -> bool {
        self.anchor().source >= self.floor
    }

    /// Whether the target will acknowledge batches that are here, without a further cut.
    pub fn has_batches_before(&self, frontier: i64) -> bool {
        self.batches.front().is_some_and(|held| held.batch.header.base_offset < frontier)
    }

    /// The target offset for a source offset before the anchor.
    pub fn translate(&self, offset: i64) -> Option<i64> {
        let syncs = &self.copied.syncs;
        let newest = syncs.newest();
        if offset >= newest.source {
            return Some(newest.target);
        }
        let records = if offset >= self.runs_from {
            self.count_before(newest.source) - self.count_before(offset)
        } else if syncs.entries().iter().any(|sync| sync.source <= offset && sync.is_gapless_to(newest)) {
            newest.source - offset
        } else {
            return None;
        };
        // Nobody else has written to the target since such an offset sync.
        let has_only_copies = |sync: &OffsetSync| {
            let copies = newest.sequence.cast_signed() - sync.sequence.cast_signed();
            copies >= records && newest.target - sync.target == copies
        };
        syncs.entries().iter().any(has_only_copies).then_some(newest.target - records)
    }

    fn count_before(&self, offset: i64) -> i64 {
        match self.runs.get(self.runs.partition_point(|run| run.end <= offset)) {
            Some(run) => run.count - (run.end - run.start.max(offset)),
            None => self.runs.back().map_or(0, |run| run.count),
        }
    }

    fn add_run(&mut self, start: i64, end: i64) {
        let count = self.runs.back().map_or(0, |run| run.count) + (end - start);
        let start = self.runs.pop_back_if(|run| run.end == start).map_or(start, |run| run.start);
        self.runs.push_back(Run { start, end, count });
    }
}
