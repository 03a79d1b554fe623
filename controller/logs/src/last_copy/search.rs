//! Finds the last copy in a target partition by the headers of its batches. Pure.
//!
//! ```text
//!   LastBatch ── it continues the newest offset sync without a gap ────────> Done
//!       v
//!   FromSync ─── the batch before the offset sync is there, or a copy is ──> Done
//!       v
//!   Earlier ──── windows of doubling size, until one has a copy ───────────> Done
//! ```
//!
//! A worker's search reads and hashes every record after the offset sync, to compare it with the source. This one has
//! no source, starts from an offset sync that can be minutes old, and usually reads one batch. It skips the offsets
//! that the route knows to be those of other producers.
//!
//! Invariant: the end that it finds is never before the first offset sync, unless the log ends there. So the copies of
//! earlier producer ids are before it, and a reverse route that starts there only has to know the current id.

use std::ops::Range;

use common::offset_syncs::{DivergedRange, OffsetSync, is_computed};
use common::offsets::NextOffset;
use kafka_core::batch::{Batch, ProducerSequence};
use kafka_core::client::batches::Fetched;
use kafka_core::error::{Error, ErrorKind};
use model::table::{Checkpoint, ShortOffsetSyncs};

/// After so many bytes of other producers in a row, the applications are taken to have moved to the target.
const FOREIGN_BYTES_MAX: usize = 4 << 20;
/// What all searches in rolling topics read of other producers together, and the least part of one.
const ROLLING_BYTES_MAX: usize = 128 << 20;
const ROLLING_PART_BYTES_MIN: usize = 64 << 10;
/// The number of offsets in the first window before an offset sync.
const WINDOW_MIN: i64 = 1_024;

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct LastCopy {
    /// The checkpoint, corrected by what the target has.
    pub checkpoint: Checkpoint,
    /// The target offset behind the last copy. Later records were written by applications.
    pub end: NextOffset,
    /// Whether it follows the newest offset sync of the checkpoint, possibly with another producer id.
    pub is_behind_sync: bool,
}

#[derive(Clone, Debug)]
pub struct Search {
    checkpoint: Checkpoint,
    offset_syncs: ShortOffsetSyncs,
    /// The offsets of the target that can have copies of this producer id.
    log: Range<i64>,
    stage: Stage,
    /// The offsets that this stage reads, and the next one.
    window: Range<i64>,
    next: i64,
    /// Whether the target is known to have everything before the newest offset sync.
    is_confirmed: bool,
    last_own: Option<BatchEnd>,
    /// The end of the last batch that any route has written. The producer id can have changed since the checkpoint.
    copies_end: Option<i64>,
    /// The first offset behind the offset sync that this producer id has not written.
    first_foreign: Option<i64>,
    foreign_bytes: usize,
    /// In a rolling topic: how much of other producers may still be read behind the offset sync.
    rolling_bytes_left: Option<usize>,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Stage {
    LastBatch,
    FromSync,
    Earlier,
    Done,
}

/// The offset and the sequence number of the record behind a batch.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
struct BatchEnd {
    offset: i64,
    sequence: u64,
}

impl Search {
    /// `log` has the offsets of the target partition. `None` if the checkpoint has no offset syncs.
    pub fn new(checkpoint: Checkpoint, log: Range<i64>) -> Option<Self> {
        let offset_syncs = checkpoint.offset_syncs?;
        let log = log.start.max(offset_syncs.first.target).min(log.end)..log.end;
        // Without sequences, no batch can be recognised as a copy. So the offset sync stands, if the target reaches it.
        let is_assumed = offset_syncs.hides_sequences && offset_syncs.newest.target <= log.end;
        let last = if offset_syncs.hides_sequences { log.end } else { (log.end - 1).max(log.start) };
        Some(Self {
            checkpoint,
            offset_syncs,
            stage: if last == log.end { Stage::Done } else { Stage::LastBatch },
            window: last..log.end,
            next: last,
            // There is no batch before the offset sync, or retention has deleted it.
            is_confirmed: offset_syncs.newest.sequence == 0 || offset_syncs.newest.target <= log.start || is_assumed,
            log,
            last_own: None,
            copies_end: None,
            first_foreign: None,
            foreign_bytes: 0,
            rolling_bytes_left: None,
        })
    }

    /// Makes it one of so many searches in rolling topics. Applications write to all of them, and no route starts at
    /// the result, so they share one limit. Copies behind it are found when the stranded records are counted.
    #[must_use]
    pub fn in_rolling_topic(self, searches: usize) -> Self {
        let bytes = (ROLLING_BYTES_MAX / searches.max(1)).clamp(ROLLING_PART_BYTES_MIN, FOREIGN_BYTES_MAX);
        Self { rolling_bytes_left: Some(bytes), ..self }
    }

    /// The offsets to fetch. `None` when the result is known.
    pub fn next_read(&self) -> Option<Range<i64>> {
        let end = match self.stage {
            Stage::Done => return None,
            Stage::FromSync if self.next < self.offset_syncs.newest.target && self.has_foreign_range() => self.next + 1,
            Stage::FromSync if self.rolling_bytes_left.is_some() => self.window.end.min(self.next + WINDOW_MIN),
            _ => self.window.end,
        };
        Some(self.next..end)
    }

    /// Takes a result of `Reader::read_or_end`.
    pub fn on_fetched(&mut self, mut fetched: Fetched) -> Result<(), Error> {
        let requested = self.next;
        self.next = self.next.max(fetched.log_start_offset);
        while self.next < self.window.end
            && let Some(batch) = Batch::take(&mut fetched.batches)
        {
            let batch = batch.map_err(|damaged| Error::new(ErrorKind::Corrupt, damaged))?;
            if batch.header.next_offset() > self.next {
                self.on_batch(&batch);
                self.next = batch.header.next_offset();
            }
        }
        if self.next == requested {
            return Err(Error::new(
                ErrorKind::Unreachable,
                format_args!("the target has no batch at offset {requested}"),
            ));
        }
        let is_over_limit = self.foreign_bytes > FOREIGN_BYTES_MAX
            || self.stage == Stage::FromSync && self.rolling_bytes_left == Some(0);
        if self.next >= self.window.end || is_over_limit {
            self.next_stage();
        }
        self.skip_foreign_range();
        Ok(())
    }

    /// Whether only other producers have written the offsets directly behind the offset sync. After a truncation,
    /// copies can be among them.
    fn has_foreign_range(&self) -> bool {
        (self.offset_syncs.newest.target + 1..=self.log.end).contains(&self.offset_syncs.foreign_until)
    }

    fn skip_foreign_range(&mut self) {
        if self.stage == Stage::FromSync && self.is_confirmed && self.has_foreign_range() {
            self.next = self.next.max(self.offset_syncs.foreign_until);
            if self.next >= self.window.end {
                self.stage = Stage::Done;
            }
        }
    }

    fn on_batch(&mut self, batch: &Batch) {
        let header = &batch.header;
        let sync = self.offset_syncs.newest;
        let own = self.own_end(batch);
        let is_marker = batch.is_marker_at_intended_offset() || header.is_emptied_marker();
        let fits_sync = own.is_some_and(|own| {
            own.offset >= sync.target
                && own.offset - sync.target == own.sequence.cast_signed() - sync.sequence.cast_signed()
        });
        let is_before_sync = self.next == sync.target - 1;
        let is_compacted_away = header.base_offset >= sync.target;
        self.is_confirmed |= fits_sync || is_before_sync && (is_marker || is_compacted_away);
        self.last_own = self.last_own.max(own);
        if is_marker || is_computed(header.producer) || header.is_filler() {
            self.copies_end = self.copies_end.max(Some(header.next_offset()));
        }
        if own.is_some() || is_marker {
            self.foreign_bytes = 0;
        } else if self.stage != Stage::LastBatch {
            self.foreign_bytes += batch.size();
            self.first_foreign.get_or_insert(header.base_offset);
            if header.base_offset >= self.offset_syncs.foreign_until {
                self.rolling_bytes_left = self.rolling_bytes_left.map(|left| left.saturating_sub(batch.size()));
            }
        }
        if fits_sync && self.stage == Stage::LastBatch {
            self.stage = Stage::Done;
        }
    }

    fn own_end(&self, batch: &Batch) -> Option<BatchEnd> {
        let header = &batch.header;
        if header.producer != self.offset_syncs.producer || header.is_control() {
            return None;
        }
        let at_sync =
            ProducerSequence { producer: self.offset_syncs.producer, sequence: self.offset_syncs.newest.sequence };
        let records = i64::from(header.last_offset_delta) + 1 - i64::from(at_sync.distance_from(header.base_sequence));
        Some(BatchEnd { offset: header.next_offset(), sequence: at_sync.sequence.saturating_add_signed(records) })
    }

    fn next_stage(&mut self) {
        let before_sync = (self.offset_syncs.newest.target - 1).clamp(self.log.start, self.log.end - 1);
        let has_result = self.is_confirmed || self.last_own.is_some();
        let is_exhausted = self.window.start == self.log.start
            || self.stage == Stage::Earlier && self.foreign_bytes > FOREIGN_BYTES_MAX;
        match self.stage {
            Stage::LastBatch => self.read(Stage::FromSync, before_sync..self.log.end),
            Stage::FromSync | Stage::Earlier if !has_result && !is_exhausted => {
                let size = (before_sync - self.window.start).max(WINDOW_MIN);
                self.read(Stage::Earlier, (self.window.start - size).max(self.log.start)..self.window.start);
            }
            _ => self.stage = Stage::Done,
        }
    }

    fn read(&mut self, stage: Stage, window: Range<i64>) {
        self.stage = stage;
        self.next = window.start;
        self.window = window;
        self.foreign_bytes = 0;
    }

    pub fn result(&self) -> LastCopy {
        let ShortOffsetSyncs { first, newest, .. } = self.offset_syncs;
        // What holds without any batch that was read.
        let (least_end, least_sequence) = if self.is_confirmed {
            (newest.target.clamp(self.log.start, self.log.end), newest.sequence)
        } else {
            (self.window.start, first.sequence)
        };
        let end = self.copies_end.map_or(least_end, |end| end.max(least_end));
        let sequence = self.last_own.map_or(least_sequence, |own| own.sequence.max(least_sequence));
        let sync = if self.is_confirmed { self.advanced_sync(end, sequence) } else { self.rewound_sync() };
        let acknowledged = if self.is_confirmed { self.checkpoint.next_offset.0 } else { 0 };
        let foreign_until = if self.is_confirmed { self.offset_syncs.foreign_until } else { 0 };
        let checkpoint = Checkpoint {
            next_offset: NextOffset(acknowledged.max(sync.source)),
            source_end: self.checkpoint.source_end,
            offset_syncs: Some(ShortOffsetSyncs { newest: sync, foreign_until, ..self.offset_syncs }),
            records_beyond: sequence.saturating_sub(sync.sequence),
        };
        LastCopy { checkpoint, end: NextOffset(end), is_behind_sync: self.copies_end > Some(newest.target) }
    }

    /// Only identical offsets tell where later copies are at the source: it can have had offsets without records.
    fn advanced_sync(&self, end: i64, sequence: u64) -> OffsetSync {
        let newest = self.offset_syncs.newest;
        let is_undisturbed = self.first_foreign.is_none_or(|foreign| foreign >= end);
        if self.has_identical_offsets() && is_undisturbed && sequence > newest.sequence {
            OffsetSync { source: end, sequence, target: end }
        } else {
            newest
        }
    }

    /// The latest offset sync that holds although the target has lost records. Never counts back in target offsets, because those
    /// of other producers would make it skip records.
    fn rewound_sync(&self) -> OffsetSync {
        let ShortOffsetSyncs { first, newest, .. } = self.offset_syncs;
        let Some(own) = self.last_own.filter(|own| (first.sequence..=newest.sequence).contains(&own.sequence)) else {
            return first;
        };
        let lost = (newest.sequence - own.sequence).cast_signed();
        let is_source_gapless = newest.source - first.source == (newest.sequence - first.sequence).cast_signed();
        if self.has_identical_offsets() && own.offset + lost <= newest.target {
            OffsetSync { source: own.offset, sequence: own.sequence, target: own.offset }
        } else if is_source_gapless || lost == 0 {
            OffsetSync { source: newest.source - lost, sequence: own.sequence, target: own.offset }
        } else {
            first
        }
    }

    fn has_identical_offsets(&self) -> bool {
        self.offset_syncs.diverged.is_some_and(DivergedRange::is_empty)
    }
}
