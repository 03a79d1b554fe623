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
use super::placement::PlacementResult;
use super::returned_fillers::ReturnedFillers;
use super::search::SearchResult;
use super::writer::AckedBatch;
use crate::clock::Now;

/// An earlier owner writes for at most this long after a claim, because it reads the stored offset once a second.
const PREVIOUS_OWNER_WRITES_FOR: Duration = Duration::from_millis(2_500);
/// How long a partition waits for the permission to write markers. Then its records matter more than their offsets.
const PERMISSION_TIMEOUT: Duration = Duration::from_secs(30);
/// Fillers are deleted after so many, because a new owner must read them all: about 50 MB.
const UNDELETED_FILLERS_MAX: i64 = 1 << 26;
const MARKER_ACL_HINT: &str = "grant Alter on the target cluster (ClusterAction on older brokers)";

#[derive(Debug)]
pub(super) struct Gaps {
    pub diverged: DivergedRange,
    /// The first offset that it speaks for. That stays when the producer id changes.
    identical_from: i64,
    pub returned_fillers: ReturnedFillers,
    /// Where the target ends when all that was sent is written, and where it should end before the next record.
    target_end: i64,
    fill_until: i64,
    /// The source offset of the first record, if none was copied before this owner. Otherwise 0.
    first_record_offset: i64,
    /// Whether gaps are filled. If that is denied, it is tried again after the next search.
    is_filling_enabled: bool,
    denied_since: Option<Instant>,
    log_start_move: Option<LogStartMove>,
    in_flight: Option<(RequestId, Step)>,
    /// Set while other markers may be on their way: when to search again before the next ones.
    search_at: Option<Instant>,
    marker_producer: MarkerProducer,
    /// Whether a request with markers has succeeded since the last search.
    has_fenced: bool,
    /// Whether the target topic refuses to delete records, and how many fillers it accepts in a batch.
    refuses_deletion: bool,
    fillers_max: u32,
    refused_codecs: RefusedCodecs,
    /// Whether this owner has moved the start of the target, and has not read the source since.
    pub has_moved_log_start: bool,
}

/// A target without records, which must start at `Gaps::fill_until`.
#[derive(Debug)]
struct LogStartMove {
    /// The target has only fillers from its start up to their end.
    fillers: Range<i64>,
    /// Whether the target has shown that it deletes records. No filler is written before.
    is_deletion_allowed: bool,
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
    LogOperation(LogOperation),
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
    DeletionAllowed,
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
            target_end: target,
            fill_until: source,
            first_record_offset: if sequence == 0 { source } else { 0 },
            is_filling_enabled: true,
            denied_since: None,
            log_start_move: None,
            in_flight: None,
            search_at: Some(now.instant + PREVIOUS_OWNER_WRITES_FOR),
            marker_producer: MarkerProducer::default(),
            has_fenced: false,
            refuses_deletion: false,
            fillers_max: FILLERS_MAX,
            refused_codecs: RefusedCodecs::default(),
            has_moved_log_start: false,
        })
    }

    /// Called when the first record of the target is at a later offset than the claim has expected.
    pub(super) fn start_at(&mut self, offset: i64, now: Now) {
        self.first_record_offset = offset;
        self.identical_from = offset;
        self.returned_fillers = ReturnedFillers::new(offset, now);
    }

    /// The range for a trail with this first mark.
    pub(super) fn diverged_range_to_commit(&self, first: OffsetSync) -> DivergedRange {
        if self.diverged.is_empty() && self.identical_from < first.source {
            DivergedRange { from: first.source, until: self.identical_from }
        } else {
            self.diverged
        }
    }

    /// Takes in the result of a search. Without `earlier_records_diverge`, records from before the route do not differ.
    pub(super) fn after_search(&mut self, result: &SearchResult, earlier_records_diverge: bool, now: Now) {
        let SearchResult { sync, end, .. } = *result;
        let PlacementResult { fillers, diverged_offsets, gap_after_earlier_records, last_own_header, .. } =
            PlacementResult::clone(&result.placement);
        self.marker_producer.on_searched(last_own_header.map(|header| header.max_timestamp));
        if let Some(offsets) = gap_after_earlier_records {
            self.mark_diverged(if earlier_records_diverge { 0..offsets.end } else { offsets });
        }
        (self.target_end, self.fill_until, self.is_filling_enabled, self.has_fenced) = (end, sync.source, true, false);
        if !result.is_complete {
            self.search_at = Some(now.instant + PREVIOUS_OWNER_WRITES_FOR);
        }
        diverged_offsets.into_iter().for_each(|offsets| self.mark_diverged(offsets));
        let has_work = |fillers: &Range<i64>| !fillers.is_empty() || fillers.end == end && end < sync.source;
        // A deletion before a negative offset would remove everything.
        let fillers = fillers.filter(|fillers| has_work(fillers) && !self.refuses_deletion && fillers.start >= 0);
        self.log_start_move = fillers.map(|fillers| LogStartMove { fillers, is_deletion_allowed: false });
    }

    /// Called instead if the target denies reading. Returns whether copying may go on: not while only its start is missing.
    pub(super) fn after_denied_search(&mut self, sync: OffsetSync) -> bool {
        (self.target_end, self.fill_until, self.is_filling_enabled, self.log_start_move) =
            (sync.target, sync.source, false, None);
        sync.sequence > 0 || sync.target >= sync.source
    }

    /// Whether a batch that begins at this source offset may be sent now.
    pub(super) fn allows_write_at(&self, offset: i64) -> bool {
        !self.is_busy() && (offset <= self.target_end || !self.is_filling_enabled)
    }

    pub(super) fn on_batch_sent(&mut self, records: u64) {
        self.target_end += records.cast_signed();
    }

    /// Called when the target has acknowledged a batch. `in_flight` more records were sent.
    pub(super) fn on_batch_acked(&mut self, batch: &AckedBatch, in_flight: u64, now: Now) {
        let OffsetSync { source, target, .. } = batch.offset_sync;
        self.marker_producer.on_written(batch.timestamp_ms, now);
        self.target_end = target + in_flight.cast_signed();
        if source != target && !bug::is(Bug::UncheckedOffsets) {
            self.mark_diverged(source.min(target) - i64::from(batch.records)..target.max(source + 1));
        }
    }

    /// The next step towards the record at this source offset, to be sent with this id. No batch may be in flight.
    pub(super) fn before_write(
        &mut self,
        fill_until: i64,
        id: RequestId,
        owner: Owner<'_>,
        now: Now,
    ) -> Option<Action> {
        self.fill_until = fill_until;
        if self.in_flight.is_some() {
            return None;
        }
        if let Some(LogStartMove { fillers: Range { start, end }, is_deletion_allowed }) = self.log_start_move {
            let needs_fillers = end == self.target_end && end < fill_until;
            if needs_fillers && is_deletion_allowed && end - start < UNDELETED_FILLERS_MAX {
                let offsets = end..fill_until.min(end + i64::from(self.fillers_max));
                self.in_flight = Some((id, Step::Fillers(offsets.clone())));
                return Some(Action::Write(fillers(start, offsets, self.refused_codecs.choose(Codec::Zstd))));
            }
            // The first deletion removes nothing. The start stays, so an earlier owner's fillers have the same numbers as ours.
            let before = if is_deletion_allowed { end } else { start };
            self.in_flight = Some((id, Step::Delete { before }));
            return Some(Action::LogOperation(LogOperation::Delete { before }));
        }
        if fill_until <= self.target_end {
            return None;
        }
        if !self.is_filling_enabled {
            self.mark_diverged(self.target_end..fill_until + 1);
            return None;
        }
        // Markers have no numbers that would show a rival. So only a search after its end counts.
        if let Some(at) = self.search_at.take() {
            return Some(Action::Search(at));
        }
        // A slow broker can still work on an earlier request. One marker ends that, and its answer shows where.
        let count = if self.has_fenced { MARKERS_MAX } else { 1 };
        // All markers of a request share the producer id, which changes where their epoch wraps.
        let offsets =
            self.target_end..fill_until.min(self.target_end + count).min((self.target_end | i64::from(i32::MAX)) + 1);
        let Some(markers) = self.marker_producer.request(offsets.clone(), owner, now) else {
            return Some(Action::ChangeProducer);
        };
        self.in_flight = Some((id, Step::Markers(offsets)));
        Some(Action::LogOperation(markers))
    }

    /// Takes in the answer to a request. `None` if that is not the open step.
    pub(super) fn after_response(
        &mut self,
        id: RequestId,
        response: &Result<Written, Error>,
        now: Now,
    ) -> Option<Outcome> {
        let (_, step) = self.in_flight.take_if(|(open, _)| *open == id)?;
        let offset = match response {
            Ok(written) => written.offset,
            Err(error) => return Some(self.on_step_failed(&step, error, now)),
        };
        let expected = match &step {
            Step::Fillers(offsets) => offsets.start,
            Step::Delete { before } => *before,
            Step::Markers(offsets) => offsets.end,
        };
        if offset != expected {
            return Some(Outcome::Failed(format!("the target is at offset {offset} instead of {expected}")));
        }
        if let Some(log_start_move) =
            self.log_start_move.as_mut().filter(|log_start_move| !log_start_move.is_deletion_allowed)
        {
            log_start_move.is_deletion_allowed = true;
            return Some(Outcome::DeletionAllowed);
        }
        self.denied_since = None;
        Some(Outcome::Done(self.on_step_succeeded(step, now)))
    }

    fn on_step_succeeded(&mut self, step: Step, now: Now) -> Option<i64> {
        match (step, &mut self.log_start_move) {
            (Step::Fillers(offsets), Some(log_start_move)) => {
                (log_start_move.fillers.end, self.target_end) = (offsets.end, offsets.end)
            }
            (Step::Delete { before }, Some(log_start_move)) => {
                *log_start_move = LogStartMove { fillers: before..before, is_deletion_allowed: true };
                if before != self.target_end || before >= self.fill_until {
                    (self.log_start_move, self.has_moved_log_start) = (None, before == self.target_end);
                    return Some(before.min(self.fill_until));
                }
            }
            (Step::Markers(offsets), _) => {
                (self.target_end, self.has_fenced) = (offsets.end, true);
                self.marker_producer.on_written(now.wall_ms, now);
                return Some(offsets.end);
            }
            (_, None) => {}
        }
        None
    }

    fn on_step_failed(&mut self, step: &Step, error: &Error, now: Now) -> Outcome {
        use ErrorKind::{ClusterDenied, InvalidRecord, RecordTooLarge, TopicDenied, Unsupported};
        match (step, error.kind) {
            (Step::Delete { .. }, InvalidRecord) => self.refuses_deletion = true,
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
                    self.fill_until
                ));
            }
            (Step::Delete { .. } | Step::Fillers(_), TopicDenied) => {
                return Outcome::Denied(format!(
                    "the target cannot be made to start at offset {}: {error}; grant Delete and Write on the target topic, or set --offsets \
                     translated",
                    self.fill_until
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
                let text = format!("the gap at offset {} cannot be filled: {error}; {MARKER_ACL_HINT}", offsets.start);
                let waited = now.instant - *self.denied_since.get_or_insert(now.instant);
                if waited >= PERMISSION_TIMEOUT || self.diverged.until > offsets.start {
                    return self.give_up(format!("{text}, then pause and resume the topic"));
                }
                return Outcome::Denied(format!(
                    "{text}; otherwise copying continues with other offsets after {} s",
                    PERMISSION_TIMEOUT.as_secs()
                ));
            }
            (Step::Markers(offsets), kind) => self.marker_producer.on_failed(offsets.start, kind),
            _ => {}
        }
        Outcome::Failed(error.text.clone())
    }

    fn give_up(&mut self, text: String) -> Outcome {
        self.is_filling_enabled = false;
        self.mark_diverged(self.target_end..self.fill_until + 1);
        Outcome::GivenUp(text)
    }

    /// Called when the source has shown that the records up to its offset `source` end at `target`.
    pub(super) fn on_skipped(&mut self, from: OffsetSync, source: i64, target: i64) {
        if source != target && self.diverged.until <= from.source {
            self.mark_diverged(from.source.min(from.target)..target);
        }
        if source != target {
            self.mark_diverged(source.min(target)..target.max(source + 1));
        }
    }

    pub(super) fn mark_diverged(&mut self, offsets: Range<i64>) {
        self.diverged = self.diverged.with(offsets);
    }

    /// Gives up the open step. A later answer is ignored.
    pub(super) fn abandon_request(&mut self) {
        self.in_flight = None;
    }

    pub(super) fn has_request_in_flight(&self) -> bool {
        self.in_flight.is_some()
    }

    /// Whether the source is not read yet, because the start of the target is being moved.
    pub(super) fn is_moving_log_start(&self) -> bool {
        self.log_start_move.is_some()
    }

    fn is_busy(&self) -> bool {
        self.has_request_in_flight() || self.is_moving_log_start()
    }

    /// How many offsets are missing before the next record, if that is the first one or takes more than one step.
    pub(super) fn offsets_to_fill(&self) -> u64 {
        let missing = u64::try_from(self.fill_until - self.target_end).unwrap_or(0);
        match self.is_moving_log_start() || self.target_end < self.first_record_offset && self.diverged.is_empty() {
            true => missing.max(1),
            false if self.is_filling_enabled && missing > MARKERS_MAX.unsigned_abs() => missing,
            false => 0,
        }
    }
}
