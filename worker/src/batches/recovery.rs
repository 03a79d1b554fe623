//! Decides where copying continues after a search, and under which producer id. Keeps the trail. Pure.
//!
//! The rule for everything unexpected is: repeat records, never skip any. The numbers then start again under a new producer id, so
//! that the target accepts the repeated records.

use std::ops::Range;
use std::time::Duration;

use common::bug::{self, Bug};
use common::offset_syncs::{DivergedRange, OffsetSync, OffsetSyncs};
use common::offsets::{NextOffset, Position};
use kafka::batch::ProducerSequence;
use kafka::client::batches::Written;
use tokio::time::Instant;
use tracing::Level;

use super::digest::Skip;
use super::placement::Placement;
use super::reader::Reader;
use super::search::{Found, Search, Tail};
use crate::clock::Now;
use crate::lane::report::Report;

/// After so many repetitions in a row, the target itself is the cause: a proxy, or a broker that encodes records again.
const REPETITIONS_MAX: u32 = 3;
/// After so many refusals of its numbers with nothing written, a producer id is replaced. The first one can be caused by a batch
/// that arrived during the search.
const REFUSALS_MAX: u32 = 2;
/// The same if other producers keep moving the end, so that no search is complete. With the pauses, this takes longer than a leader
/// waits for a replica (`replica.lag.time.max.ms`).
const REFUSALS_WHILE_BUSY_MAX: u32 = 30;
/// How long the source may lack records that the target has. A new leader needs time until it returns everything.
const SOURCE_LACKS_MAX: Duration = Duration::from_secs(10);

/// The default stands until the partition is claimed.
#[derive(Debug, Default)]
pub(super) struct Recovery {
    offset_syncs: OffsetSyncs,
    last_search: SearchResult,
    on_repeat: OnRepeat,
    /// Why records are copied again, until that is reported.
    reason: Option<String>,
    /// Since when the source has lacked records that the target has.
    lacks_since: Option<Instant>,
    /// How often records were repeated since the last acknowledgement.
    repetitions: u32,
    /// How often the target has refused which number since the last acknowledgement. Successors continue the count.
    refusals: Option<(u32, ProducerSequence)>,
    /// Whether a batch may wait for its replicas, and the target would not refuse its repetition.
    awaits_replicas: bool,
    /// The number at which the producer id is used up.
    exhausted: Option<ProducerSequence>,
}

#[derive(Clone, Copy, Debug, Default)]
struct SearchResult {
    /// The source offset of the newest mark that the target still has.
    source: i64,
    /// The end of the target partition, and of our last batch there. Those of other producers can follow.
    target_end: i64,
    own_end: i64,
    /// The floor at that time, and how many of the last records before it the target has lost.
    floor: i64,
    lost: u64,
}

/// What to do if the target answers a batch as it answers a repeated one.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
enum OnRepeat {
    /// Someone else has written records under these numbers. Only a search tells which.
    #[default]
    Search,
    /// The target sets the timestamps of records, so all its answers look like that.
    ReadBack,
    /// Reading would not tell: the target denies it, or alters records. The producer id is a new one.
    Accept,
}

/// How copying continues.
pub(super) struct Resume {
    /// The number of the next record.
    pub number: ProducerSequence,
    /// Whether that record gets the successor of the producer id instead.
    pub retires: bool,
    pub reader: Reader,
}

/// After a stop.
impl Recovery {
    pub(super) fn new(offset_syncs: OffsetSyncs) -> Self {
        Self { offset_syncs, ..Self::default() }
    }

    /// A new search, and the first offset that it reads.
    pub(super) fn search(&self) -> (Search, i64) {
        let awaits_replicas = self.awaits_replicas || self.refused_number().is_some();
        Search::new(self.offset_syncs, if awaits_replicas { Tail::Await } else { Tail::Ignore })
    }

    /// The same for a partition with identical offsets.
    pub(super) fn search_with_offsets(&self, diverged: DivergedRange, is_compacted: bool) -> (Search, i64) {
        Search::with_offsets(self.offset_syncs, Placement::new(&self.offset_syncs, diverged, is_compacted))
    }

    pub(super) fn found(&mut self, found: Found, floor: Position, report: &mut Report, now: Now) -> Resume {
        let Found { mark, beyond, mut number, end, own_end, digest, is_complete, starts_again, .. } = found;
        let sets_timestamps = digest.has_append_time || self.on_repeat == OnRepeat::ReadBack;
        self.on_repeat = if sets_timestamps { OnRepeat::ReadBack } else { OnRepeat::Search };
        let newest = self.offset_syncs.newest();
        let lost = newest.sequence.saturating_sub(mark.sequence + beyond);
        self.last_search =
            SearchResult { source: mark.source, target_end: end, own_end, floor: floor.next_offset.0, lost };
        self.lacks_since = None;
        if starts_again && end < mark.target {
            report.foreign_writes.count_lost((mark.target - end).unsigned_abs(), now);
            let why = format!(
                "the target has lost its offsets {end} to {} (these are not copied again) and does not show which later records it has",
                mark.target - 1
            );
            return self.repeat(&why, report);
        }
        if starts_again {
            return self.repeat("the target does not show which records it has", report);
        }
        self.offset_syncs.go_back_to(mark);
        // With identical offsets, a search can tell a later mark.
        if (mark.sequence, mark.target) > (newest.sequence, newest.target) {
            self.offset_syncs.reach(mark);
        }
        if bug::is(Bug::NewProducer) {
            self.offset_syncs.producer = self.offset_syncs.begin_again(floor.next_offset.0, end).producer;
            number.producer = self.offset_syncs.producer;
        }
        let enough = if is_complete { REFUSALS_MAX } else { REFUSALS_WHILE_BUSY_MAX };
        let is_exhausted = self.exhausted.take() == Some(number);
        let is_refused = self.refusals.is_some_and(|(count, refused)| count >= enough && refused == number)
            && !bug::is(Bug::KeepsRefusedId);
        if is_refused && !is_exhausted && number.sequence > 0 {
            report.log(Level::INFO, "the target refuses the producer id; taking a new one", None);
        }
        self.reason = (lost > 0).then(|| format!("the target has lost {lost} records that it had acknowledged"));
        // The floor's epoch belongs to the record before it.
        let leader_epoch = floor.leader_epoch.filter(|_| (newest.source..=floor.next_offset.0).contains(&mark.source));
        // Markers move a mark beyond the floor. Only the floor has the epoch that shows a truncated source.
        let position = match mark.sequence == newest.sequence && mark.source > floor.next_offset.0 {
            true => floor,
            false => Position { next_offset: NextOffset(mark.source), leader_epoch },
        };
        let skip = (beyond > 0 && !bug::is(Bug::RepeatsKnown)).then(|| Skip::new(beyond, digest));
        let reader = Reader::new(position, skip);
        Resume { number, retires: is_exhausted || is_refused, reader }
    }

    /// Continues without a search. Users often may not read what they write. Copying then works, but not exactly once.
    pub(super) fn denied(&mut self, floor: Position, report: &mut Report, now: Now) -> Resume {
        let text =
            "the target denies Read on the topic, so records can arrive twice; grant it for exactly-once delivery";
        report.log(Level::WARN, text, None);
        let OffsetSync { source, target, .. } = self.offset_syncs.newest();
        // An earlier owner may have started here too, with other records. So the producer id must be a new one.
        self.offset_syncs =
            OffsetSyncs::begin(&format!("{} {}", self.offset_syncs.producer, now.wall_ms), source, target);
        self.last_search =
            SearchResult { source, target_end: target, own_end: target, floor: floor.next_offset.0, lost: 0 };
        self.on_repeat = OnRepeat::Accept;
        self.start_again(None)
    }

    /// Copies the records from the last search's mark on, although the target may have some of them.
    pub(super) fn repeat(&mut self, why: &str, report: &mut Report) -> Resume {
        self.repetitions += 1;
        // If no batch is confirmed under several new producer ids, no other owner is the cause. Reading back would then repeat
        // the same batch forever.
        if self.repetitions >= REPETITIONS_MAX && self.on_repeat == OnRepeat::ReadBack {
            report.log(Level::WARN, "the target alters records, so they can arrive twice", None);
            self.on_repeat = OnRepeat::Accept;
        }
        self.start_again(Some(format!("{why}, so records can arrive twice")))
    }

    fn start_again(&mut self, reason: Option<String>) -> Resume {
        let SearchResult { source, target_end, .. } = self.last_search;
        (self.offset_syncs, self.reason, self.lacks_since) =
            (self.offset_syncs.begin_again(source, target_end), reason, None);
        let reader = Reader::new(Position::at(NextOffset(source)), None);
        Resume {
            number: ProducerSequence { producer: self.offset_syncs.producer, sequence: 0 },
            retires: false,
            reader,
        }
    }

    /// Starts to count at a later source offset. Nothing was written yet, and the target ends at `target`.
    pub(super) fn start_at(&mut self, source: i64, target: i64) {
        self.offset_syncs = self.offset_syncs.begin_again(source, target);
    }

    /// Forgets the count, because these offsets are compared with the source instead.
    pub(super) fn compare(&mut self, offsets: Range<i64>) {
        self.offset_syncs =
            OffsetSyncs::comparing(self.offset_syncs.begin_again(offsets.start, offsets.end).producer, offsets);
    }

    pub(super) fn take_reason(&mut self) -> Option<String> {
        self.reason.take()
    }

    /// Whether the last search has missed records that the target had acknowledged.
    pub(super) fn has_lost(&self) -> bool {
        self.last_search.lost > 0
    }
}

/// While the source is read.
impl Recovery {
    /// Whether there are such source offsets, and all were below the floor at the last search.
    pub(super) fn were_copied(&self, offsets: Range<i64>) -> bool {
        !offsets.is_empty() && offsets.end <= self.last_search.floor
    }

    /// Called when the source has deleted such offsets. Counts the records that the target has lost among them.
    pub(super) fn source_deleted(&mut self, offsets: Range<i64>, report: &mut Report, now: Now) {
        let SearchResult { floor, lost, .. } = self.last_search;
        let gone = lost.saturating_sub((floor - offsets.end).unsigned_abs());
        report.foreign_writes.count_lost(gone, now);
        (self.last_search.source, self.last_search.lost) = (offsets.end, lost - gone);
        self.reason =
            (lost > 0).then(|| format!("both clusters have lost the records from source offset {} on", offsets.start));
    }

    /// Notes whether an answer of the source ends before the records that the target has. Returns whether that has lasted too long.
    pub(super) fn source_lacks_too_long(&mut self, lacks: bool, now: Now) -> bool {
        self.lacks_since = lacks.then(|| self.lacks_since.unwrap_or(now.instant));
        self.lacks_since.is_some_and(|since| now.instant - since >= SOURCE_LACKS_MAX)
    }

    /// Called when the source has shown all records that the search found. `next` is the number after them.
    pub(super) fn skipped_to(&mut self, source: i64, next: ProducerSequence) {
        self.reach(OffsetSync { source, sequence: next.sequence, target: self.last_search.own_end }, next.producer);
    }

    /// Moves the newest mark past records that were left out, when the target has all others. Otherwise the next owner would read
    /// them again, and copy them if the route's rules have changed.
    pub(super) fn left_out_until(&mut self, source: i64, next: ProducerSequence) {
        let mark = self.offset_syncs.newest();
        if next == (ProducerSequence { producer: self.offset_syncs.producer, sequence: mark.sequence }) {
            self.offset_syncs.reach(OffsetSync { source: mark.source.max(source), ..mark });
        }
    }
}

/// While the target is written.
impl Recovery {
    pub(super) fn reads_back(&self) -> bool {
        self.on_repeat == OnRepeat::ReadBack
    }

    /// Whether a successful answer needs a search: the batch was a repeated one, or it lies before acknowledged records, which the
    /// target has then lost.
    pub(super) fn doubts(&self, written: Written) -> bool {
        let newest = self.offset_syncs.newest();
        written.is_repeated && self.on_repeat == OnRepeat::Search
            || newest.sequence > 0 && written.offset < newest.target
    }

    pub(super) fn acknowledged(&mut self, mark: OffsetSync, producer: i64) {
        self.reach(mark, producer);
        (self.repetitions, self.refusals, self.awaits_replicas) = (0, None, false);
    }

    /// Moves the newest mark past a gap, or a part of one. Otherwise each search would read its markers again.
    pub(super) fn filled_until(&mut self, target: i64) {
        let mark = self.offset_syncs.newest();
        self.acknowledged(OffsetSync { source: mark.source.max(target), target, ..mark }, self.offset_syncs.producer);
    }

    pub(super) fn refused(&mut self, number: ProducerSequence) {
        let earlier = self.refusals.filter(|(_, refused)| *refused == number || number.sequence == 0);
        self.refusals = Some((earlier.map_or(1, |(count, _)| count.saturating_add(1)), number));
    }

    pub(super) fn await_replicas(&mut self) {
        self.awaits_replicas = true;
    }

    pub(super) fn exhausted(&mut self, number: ProducerSequence) {
        self.exhausted = Some(number);
    }

    pub(super) fn succeeded_by(&mut self, producer: i64) {
        match self.offset_syncs.newest() {
            // The first mark tells what the target had before it was filled.
            OffsetSync { sequence: 0, .. } => self.offset_syncs.producer = producer,
            newest => self.offset_syncs = OffsetSyncs::at(producer, OffsetSync { sequence: 0, ..newest }),
        }
    }

    pub(super) fn offset_syncs(&self) -> OffsetSyncs {
        self.offset_syncs
    }

    /// The trail to store. Call this about once a second.
    pub(super) fn keep_offset_syncs(&mut self) -> OffsetSyncs {
        self.offset_syncs.keep();
        self.offset_syncs
    }

    /// What an operator can do about an outage, as the end of a sentence.
    pub(super) fn remedy(&self) -> &'static str {
        match self.refused_number() {
            Some(ProducerSequence { sequence: 0, .. }) => {
                "; it refuses even new producer ids that its brokers did not allocate; copy with --engine records"
            }
            _ => "",
        }
    }

    /// Moves the newest mark. `producer` has written the records before it, and can be a successor of the trail's.
    fn reach(&mut self, mark: OffsetSync, producer: i64) {
        match self.offset_syncs.producer == producer {
            true => self.offset_syncs.reach(mark),
            false => self.offset_syncs = OffsetSyncs::at(producer, mark),
        }
    }

    /// The number that the target refuses repeatedly, if there is one.
    fn refused_number(&self) -> Option<ProducerSequence> {
        self.refusals.filter(|(count, _)| *count >= REFUSALS_MAX).map(|(_, number)| number)
    }
}
