//! Keeps the offsets of a partition identical: decides how the target passes the offsets that have no record at the source. Pure.
//!
//! ```text
//!   source                    start            [records] commit [aborted] abort [records]
//!   target   [fillers, deleted when complete]  [records] marker [markers .....] [records]
//! ```
//!
//! An offset that was passed cannot be taken back. So one step is open at a time, and only while no batch is in flight. After each
//! failure or surprise, a search finds out where the target ends. Offsets that differ nevertheless are noted, and copying goes on.
//! `docs/design/offsets.md` has the reasons.

use std::ops::Range;
use std::time::Duration;

use common::bug::{self, Bug};
use common::offset_syncs::{DivergedRange, OffsetSync, OffsetSyncs};
use kafka::batch::{Codec, FILLERS_MAX, SequencedBatch, fillers};
use kafka::client::batches::{LogOperation, MARKERS_MAX, RequestId, Written};
use kafka::error::{Error, ErrorKind};
use tokio::time::Instant;

use super::codecs::RefusedCodecs;
use super::marker_producer::{MarkerProducer, Owner};
use super::placement::Placed;
use super::returned_fillers::ReturnedFillers;
use super::search::Found;
use super::writer::Acknowledged;
use crate::clock::Now;

/// An earlier owner writes for at most this long after a claim, because it reads the stored offset once a second.
const RIVAL_WRITES_FOR: Duration = Duration::from_millis(2_500);
/// How long a partition waits for the permission to write markers. Then its records matter more than their offsets.
const DENIED_MAX: Duration = Duration::from_secs(30);
/// Fillers are deleted after so many, because a new owner must read them all: about 50 MB.
const UNDELETED_MAX: i64 = 1 << 26;
const GRANT: &str = "grant Alter on the target cluster (ClusterAction on older brokers)";

#[derive(Debug)]
pub(super) struct Gaps {
    pub diverged: DivergedRange,
    /// The first offset that it speaks for. That stays when the producer id changes.
    identical_from: i64,
    pub returned_fillers: ReturnedFillers,
    /// Where the target ends when all that was sent is written, and where it should end before the next record.
    end: i64,
    goal: i64,
    /// The source offset of the first record, if none was copied before this owner. Otherwise 0.
    start: i64,
    /// Whether gaps are filled. If that is denied, it is tried again after the next search.
    fills: bool,
    denied_since: Option<Instant>,
    preparation: Option<Preparation>,
    open: Option<(RequestId, Step)>,
    /// Set while other markers may be on their way: when to search again before the next ones.
    search_at: Option<Instant>,
    marker_producer: MarkerProducer,
    /// Whether a request with markers has succeeded since the last search.
    has_fenced: bool,
    /// Whether the target topic refuses to delete records, and how many fillers it accepts in a batch.
    keeps_all: bool,
    fillers_max: u32,
    refused_codecs: RefusedCodecs,
    /// Whether this owner has moved the start of the target, and has not read the source since.
    pub has_prepared: bool,
}

/// A target without records, which must start at `Gaps::goal`.
#[derive(Debug)]
struct Preparation {
    /// The target has only fillers from its start up to their end.
    fillers: Range<i64>,
    /// Whether the target has shown that it deletes records. No filler is written before.
    deletes: bool,
}

#[derive(Clone, PartialEq, Eq, Debug)]
enum Step {
    Fillers(Range<i64>),
    Delete { before: i64 },
    Markers(Range<i64>),
}

/// What the partition must do before its next record.
#[derive(Debug)]
pub(super) enum Action {
    Write(SequencedBatch),
    Adjust(LogOperation),
    /// Search again, at this time.
    Search(Instant),
    /// Change to the successor of the producer id, and ask again.
    ChangeProducer,
}

/// What follows from the answer to a step.
#[derive(Debug)]
pub(super) enum Outcome {
    /// A search can begin at this target offset from now on, if there is one.
    Done(Option<i64>),
    /// The target would delete fillers. That is no progress.
    Allowed,
    /// Search again.
    Failed(String),
    /// Wait for a permission.
    Denied(String),
    /// Go on without filling gaps.
    GivenUp(String),
}

impl Gaps {
    /// `None` if the trail does not keep offsets identical.
    pub(super) fn new(offset_syncs: &OffsetSyncs, now: Now) -> Option<Self> {
        let OffsetSync { source, sequence, target } = offset_syncs.newest();
        Some(Self {
            diverged: Some(offset_syncs.diverged?).filter(|diverged| !diverged.is_empty()).unwrap_or_default(),
            identical_from: offset_syncs.identical_from(),
            returned_fillers: ReturnedFillers::new(offset_syncs.identical_from(), now),
            end: target,
            goal: source,
            start: if sequence == 0 { source } else { 0 },
            fills: true,
            denied_since: None,
            preparation: None,
            open: None,
            search_at: Some(now.instant + RIVAL_WRITES_FOR),
            marker_producer: MarkerProducer::default(),
            has_fenced: false,
            keeps_all: false,
            fillers_max: FILLERS_MAX,
            refused_codecs: RefusedCodecs::default(),
            has_prepared: false,
        })
    }

    /// Called when the first record of the target is at a later offset than the claim has expected.
    pub(super) fn start_at(&mut self, offset: i64, now: Now) {
        self.start = offset;
        self.identical_from = offset;
        self.returned_fillers = ReturnedFillers::new(offset, now);
    }

    /// The range for a trail with this first mark.
    pub(super) fn differing_for(&self, first: OffsetSync) -> DivergedRange {
        if self.diverged.is_empty() && self.identical_from < first.source {
            DivergedRange { from: first.source, until: self.identical_from }
        } else {
            self.diverged
        }
    }

    /// Takes in the result of a search. Without `judges_earlier`, records from before the route do not differ.
    pub(super) fn found(&mut self, found: &Found, judges_earlier: bool, now: Now) {
        let Found { mark, end, .. } = *found;
        let Placed { fillers, displaced, after_earlier, last_own, .. } = Placed::clone(&found.placed);
        self.marker_producer.on_searched(last_own.map(|header| header.max_timestamp));
        if let Some(offsets) = after_earlier {
            self.differ(if judges_earlier { 0..offsets.end } else { offsets });
        }
        (self.end, self.goal, self.fills, self.has_fenced) = (end, mark.source, true, false);
        if !found.is_complete {
            self.search_at = Some(now.instant + RIVAL_WRITES_FOR);
        }
        displaced.into_iter().for_each(|offsets| self.differ(offsets));
        let has_work = |fillers: &Range<i64>| !fillers.is_empty() || fillers.end == end && end < mark.source;
        // A deletion before a negative offset would remove everything.
        let fillers = fillers.filter(|fillers| has_work(fillers) && !self.keeps_all && fillers.start >= 0);
        self.preparation = fillers.map(|fillers| Preparation { fillers, deletes: false });
    }

    /// Called instead if the target denies reading. Returns whether copying may go on: not while only its start is missing.
    pub(super) fn found_nothing(&mut self, mark: OffsetSync) -> bool {
        (self.end, self.goal, self.fills, self.preparation) = (mark.target, mark.source, false, None);
        mark.sequence > 0 || mark.target >= mark.source
    }

    /// Whether a batch that begins at this source offset may be sent now.
    pub(super) fn admits(&self, offset: i64) -> bool {
        !self.is_busy() && (offset <= self.end || !self.fills)
    }

    pub(super) fn sent(&mut self, records: u64) {
        self.end += records.cast_signed();
    }

    /// Called when the target has acknowledged a batch. `in_flight` more records were sent.
    pub(super) fn acknowledged(&mut self, batch: &Acknowledged, in_flight: u64, now: Now) {
        let OffsetSync { source, target, .. } = batch.mark;
        self.marker_producer.on_written(batch.timestamp_ms, now);
        self.end = target + in_flight.cast_signed();
        if source != target && !bug::is(Bug::UncheckedOffsets) {
            self.differ(source.min(target) - i64::from(batch.records)..target.max(source + 1));
        }
    }

    /// The next step towards the record at this source offset, to be sent with this id. No batch may be in flight.
    pub(super) fn next(&mut self, goal: i64, id: RequestId, owner: Owner<'_>, now: Now) -> Option<Action> {
        self.goal = goal;
        if self.open.is_some() {
            return None;
        }
        if let Some(Preparation { fillers: Range { start, end }, deletes }) = self.preparation {
            let goes_on = end == self.end && end < goal;
            if goes_on && deletes && end - start < UNDELETED_MAX {
                let offsets = end..goal.min(end + i64::from(self.fillers_max));
                self.open = Some((id, Step::Fillers(offsets.clone())));
                return Some(Action::Write(fillers(start, offsets, self.refused_codecs.choose(Codec::Zstd))));
            }
            // The first deletion removes nothing. The start stays, so an earlier owner's fillers have the same numbers as ours.
            let before = if deletes { end } else { start };
            self.open = Some((id, Step::Delete { before }));
            return Some(Action::Adjust(LogOperation::Delete { before }));
        }
        if goal <= self.end {
            return None;
        }
        if !self.fills {
            self.differ(self.end..goal + 1);
            return None;
        }
        // Markers have no numbers that would show a rival. So only a search after its end counts.
        if let Some(at) = self.search_at.take() {
            return Some(Action::Search(at));
        }
        // A slow broker can still work on an earlier request. One marker ends that, and its answer shows where.
        let count = if self.has_fenced { MARKERS_MAX } else { 1 };
        // All markers of a request share the producer id, which changes where their epoch wraps.
        let offsets = self.end..goal.min(self.end + count).min((self.end | i64::from(i32::MAX)) + 1);
        let Some(markers) = self.marker_producer.request(offsets.clone(), owner, now) else {
            return Some(Action::ChangeProducer);
        };
        self.open = Some((id, Step::Markers(offsets)));
        Some(Action::Adjust(markers))
    }

    /// Takes in the answer to a request. `None` if that is not the open step.
    pub(super) fn answered(&mut self, id: RequestId, answer: &Result<Written, Error>, now: Now) -> Option<Outcome> {
        let (_, step) = self.open.take_if(|(open, _)| *open == id)?;
        let offset = match answer {
            Ok(written) => written.offset,
            Err(error) => return Some(self.failed(&step, error, now)),
        };
        let expected = match &step {
            Step::Fillers(offsets) => offsets.start,
            Step::Delete { before } => *before,
            Step::Markers(offsets) => offsets.end,
        };
        if offset != expected {
            return Some(Outcome::Failed(format!("the target is at offset {offset} instead of {expected}")));
        }
        if let Some(preparation) = self.preparation.as_mut().filter(|preparation| !preparation.deletes) {
            preparation.deletes = true;
            return Some(Outcome::Allowed);
        }
        self.denied_since = None;
        Some(Outcome::Done(self.done(step, now)))
    }

    fn done(&mut self, step: Step, now: Now) -> Option<i64> {
        match (step, &mut self.preparation) {
            (Step::Fillers(offsets), Some(preparation)) => {
                (preparation.fillers.end, self.end) = (offsets.end, offsets.end)
            }
            (Step::Delete { before }, Some(preparation)) => {
                *preparation = Preparation { fillers: before..before, deletes: true };
                if before != self.end || before >= self.goal {
                    (self.preparation, self.has_prepared) = (None, before == self.end);
                    return Some(before.min(self.goal));
                }
            }
            (Step::Markers(offsets), _) => {
                (self.end, self.has_fenced) = (offsets.end, true);
                self.marker_producer.on_written(now.wall_ms, now);
                return Some(offsets.end);
            }
            (_, None) => {}
        }
        None
    }

    fn failed(&mut self, step: &Step, error: &Error, now: Now) -> Outcome {
        use ErrorKind::{ClusterDenied, InvalidRecord, RecordTooLarge, TopicDenied, Unsupported};
        match (step, error.kind) {
            (Step::Delete { .. }, InvalidRecord) => self.keeps_all = true,
            (Step::Fillers(_), ErrorKind::UnsupportedCodec) => {
                let codec = self.refused_codecs.choose(Codec::Zstd);
                self.refused_codecs.insert(codec);
            }
            (Step::Fillers(offsets), RecordTooLarge) => {
                self.fillers_max = u32::try_from((offsets.end - offsets.start) / 2).unwrap_or(1).max(1);
            }
            (Step::Delete { .. }, Unsupported) => {
                return Outcome::Denied(format!(
                    "the target cannot be made to start at offset {}, because it does not delete records: {error}; \
                     set --offsets translated",
                    self.goal
                ));
            }
            (Step::Delete { .. } | Step::Fillers(_), TopicDenied) => {
                return Outcome::Denied(format!(
                    "the target cannot be made to start at offset {}: {error}; grant Delete and Write on the target topic, or set --offsets \
                     translated",
                    self.goal
                ));
            }
            (Step::Markers(offsets), Unsupported | InvalidRecord) => {
                return self.give_up(format!(
                    "the gap at offset {} cannot be filled, because the target does not accept transaction markers \
                     from clients: {error}; set --offsets translated",
                    offsets.start
                ));
            }
            (Step::Markers(offsets), ClusterDenied) => {
                let why = format!("the gap at offset {} cannot be filled: {error}; {GRANT}", offsets.start);
                let waited = now.instant - *self.denied_since.get_or_insert(now.instant);
                if waited >= DENIED_MAX || self.diverged.until > offsets.start {
                    return self.give_up(format!("{why}, then pause and resume the topic"));
                }
                return Outcome::Denied(format!(
                    "{why}; otherwise copying continues with other offsets after {} s",
                    DENIED_MAX.as_secs()
                ));
            }
            (Step::Markers(offsets), kind) => self.marker_producer.on_failed(offsets.start, kind),
            _ => {}
        }
        Outcome::Failed(error.text.clone())
    }

    fn give_up(&mut self, why: String) -> Outcome {
        self.fills = false;
        self.differ(self.end..self.goal + 1);
        Outcome::GivenUp(why)
    }

    /// Called when the source has shown that the records up to its offset `source` end at `target`.
    pub(super) fn compared(&mut self, from: OffsetSync, source: i64, target: i64) {
        if source != target && self.diverged.until <= from.source {
            self.differ(from.source.min(from.target)..target);
        }
        if source != target {
            self.differ(source.min(target)..target.max(source + 1));
        }
    }

    pub(super) fn differ(&mut self, offsets: Range<i64>) {
        self.diverged = self.diverged.with(offsets);
    }

    /// Gives up the open step. A later answer is ignored.
    pub(super) fn clear(&mut self) {
        self.open = None;
    }

    pub(super) fn is_open(&self) -> bool {
        self.open.is_some()
    }

    /// Whether the source is not read yet, because the start of the target is being moved.
    pub(super) fn is_preparing(&self) -> bool {
        self.preparation.is_some()
    }

    fn is_busy(&self) -> bool {
        self.is_open() || self.is_preparing()
    }

    /// How many offsets are missing before the next record, if that is the first one or takes more than one step.
    pub(super) fn to_fill(&self) -> u64 {
        let missing = u64::try_from(self.goal - self.end).unwrap_or(0);
        match self.is_preparing() || self.end < self.start && self.diverged.is_empty() {
            true => missing.max(1),
            false if self.fills && missing > MARKERS_MAX.unsigned_abs() => missing,
            false => 0,
        }
    }
}
