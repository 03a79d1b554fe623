//! The state machine of one partition. Pure: it takes an event and the time, and returns requests.
//!
//! ```text
//!             may copy, and                  the target's
//!             nothing in flight              records are known
//!   Stopped ───────────────────> Searching ───────────────────> Copying ── the source fails, or ──> Finishing
//!      ^                             │                             │       a record cannot be          │
//!      │                             │                             │       written                     │ all before it is
//!      └─────────────────────────────┴─────────────────────────────┴───────────────────────────────────┘ written
//!         a write has failed, or the claim allows no copying
//! ```
//!
//! A batch is never sent twice blindly: after each stop, a search finds out what the target has. With identical
//! offsets, `Comparing` comes before it if the target has records that no trail accounts for.
//!
//! Invariant: the floor passes a batch only when the target has acknowledged it and all before it.

mod start;
mod target_checks;

use std::collections::BTreeSet;
use std::ops::Range;
use std::time::Duration;

use common::assignment::Progress;
use common::backoff::Backoff;
use common::bug::{self, Bug};
use common::ids::{RouteName, TopicName, TopicPartition};
use common::offset_syncs::OffsetSyncs;
use common::offsets::{NextOffset, Position, StartPosition};
use common::reason::{Reason, Side};
use kafka::batch::{Codec, Provenance, ProvenanceHeader, SequencedBatch};
use kafka::client::batches::{Event as Answer, FetchPosition, Fetched, LogOperation, RequestId, Written};
use kafka::client::record::PartitionIndex;
use kafka::error::{Error, ErrorKind};
use tokio::time::Instant;
use tracing::Level;

use super::foreign_markers::ForeignMarkers;
use super::gaps::{Action, Gaps, Outcome};
use super::marker_producer::Owner;
use super::memory::{Room, Usage};
use super::outage::Outage;
use super::prefix::Prefix;
use super::read_back::WriteResult;
use super::reader::{Read, ReadError, Reader};
use super::recovery::{Recovery, Resume};
use super::retention::RetentionGuard;
use super::search::{Found, Search, Step};
use super::sequence_check::{SequenceCheck, Sequences};
use super::source_start::SourceStart;
use super::turns::Gate;
use super::writer::Writer;
use crate::clock::Now;
use crate::crash_point;
use crate::lane::claim::{Claim, ClaimEvent, refusal};
use crate::lane::report::CopyState;
use crate::offsets::limits::RecordShape;

/// The pause before a search after repeated failures, and before a read is repeated.
const BACKOFF: Backoff = Backoff::from_millis(20, 2_000);
/// Of `producer.id.expiration.ms`.
const DEFAULT_PRODUCER_EXPIRY: Duration = Duration::from_secs(86_400);

#[derive(Debug)]
pub struct Partition {
    claim: Claim,
    source: TopicPartition,
    target: TopicPartition,
    /// Set if records get a provenance header.
    marker: Option<ProvenanceHeader>,
    stage: Stage,
    /// The target has acknowledged all records below it.
    floor: Position,
    writer: Writer,
    recovery: Recovery,
    sequence_check: SequenceCheck,
    /// Set if offsets are kept identical.
    gaps: Option<Gaps>,
    /// Set until the records that the target already has are compared.
    prefix: Option<Box<Prefix>>,
    source_start: SourceStart,
    /// Whether it stays stopped until the floor is committed.
    awaits_commit: bool,
    foreign_markers: Option<ForeignMarkers>,
    retention: RetentionGuard,
    outage: Outage,
    /// The open request of the stage, and when the last one was answered.
    fetch: Option<RequestId>,
    fetched_at: Instant,
    /// Where the source ended in its last answer.
    source_end: Option<i64>,
    /// Nothing is read before this time.
    retry_at: Option<Instant>,
    /// Nothing is read until the next acknowledgement.
    is_paused: bool,
}

#[derive(Debug)]
enum Stage {
    Stopped,
    Comparing,
    /// Reads the target from `next` on.
    Searching {
        search: Box<Search>,
        next: i64,
    },
    Copying(Reader),
    Finishing(Obstacle),
}

/// Why the next record cannot be copied.
#[derive(Debug)]
enum Obstacle {
    Source(Error),
    /// The target topic would refuse it.
    Record(Reason, RecordShape),
}

#[derive(Debug)]
pub(super) enum Event {
    Claim(ClaimEvent),
    Client(Answer),
    /// The time of `Partition::timer` has come.
    Timer,
    /// The lane needs memory: read nothing more for now.
    Pause,
    /// That was not enough: give up the batches that were not sent.
    Evict,
    /// The rate limit is used up: cancel the open read of the source.
    Recall,
}

#[derive(Debug)]
pub(super) enum Request {
    Fetch(RequestId, Side, FetchPosition),
    FetchAtRate(RequestId, FetchPosition, u64),
    Write(RequestId, SequencedBatch),
    Adjust(RequestId, LogOperation),
    Cancel(RequestId),
}

/// The circumstances of an event, and where its requests go.
pub(super) struct Context<'a> {
    pub slot: PartitionIndex,
    pub now: Now,
    pub room: Room,
    pub is_target_far: bool,
    pub gate: Gate,
    pub requests: &'a mut Requests,
    /// The target topics of which a partition has passed its `SequenceCheck`. The others need none.
    pub topics_with_sequences: &'a mut BTreeSet<TopicName>,
    /// Set to the size of the batches in an answer of the source.
    pub read_bytes: Option<usize>,
}

/// The requests that a lane has not sent yet. Their ids grow, and end with the slot of their partition.
#[derive(Debug, Default)]
pub(super) struct Requests {
    unsent: Vec<Request>,
    count: u64,
}

impl Requests {
    pub(super) fn slot_of(id: RequestId) -> PartitionIndex {
        PartitionIndex(id.0 as u16)
    }

    pub(super) fn drain(&mut self) -> impl Iterator<Item = Request> {
        self.unsent.drain(..)
    }
}

impl Context<'_> {
    /// The id of the next request. It stays the same until one is sent.
    fn next_id(&self) -> RequestId {
        RequestId(self.requests.count << u16::BITS | u64::from(self.slot.0))
    }

    fn send(&mut self, request: Request) {
        self.requests.count += 1;
        self.requests.unsent.push(request);
    }

    fn cancel(&mut self, id: Option<RequestId>) {
        self.requests.unsent.extend(id.map(Request::Cancel));
    }
}

impl Partition {
    pub(super) fn new(claim: Claim, now: Now) -> Self {
        let (source, target) = (claim.assignment.grant.partition.source(), claim.assignment.grant.target());
        Self {
            marker: Provenance::of(&claim.assignment.route).map(|it| it.marker(&source.topic, &target.topic)),
            claim,
            source,
            target,
            stage: Stage::Stopped,
            floor: Position::at(NextOffset::ZERO),
            writer: Writer::default(),
            recovery: Recovery::default(),
            sequence_check: SequenceCheck::default(),
            gaps: None,
            prefix: None,
            source_start: SourceStart::default(),
            awaits_commit: false,
            foreign_markers: None,
            retention: RetentionGuard::default(),
            outage: Outage::default(),
            fetch: None,
            source_end: None,
            fetched_at: now.instant,
            retry_at: None,
            is_paused: false,
        }
    }

    pub(super) fn handle(&mut self, event: Event, cx: &mut Context<'_>) {
        let differed = self.differs_from().is_some();
        if let Event::Client(_) = event {
            self.claim.note_activity();
        }
        match event {
            Event::Client(Answer::Fetched { request_id, outcome }) if self.fetch == Some(request_id) => {
                (self.fetch, self.fetched_at) = (None, cx.now.instant);
                match self.stage {
                    Stage::Searching { .. } => self.target_fetched(outcome, cx.now),
                    Stage::Comparing => self.prefix_fetched(outcome, cx),
                    _ => self.source_fetched(outcome, cx),
                }
            }
            Event::Client(response) if self.is_target_check(response.request_id()) => {
                self.target_checked(response, cx.now)
            }
            Event::Client(Answer::Fetched { request_id, outcome }) if self.sequence_check.has_requested(request_id) => {
                if let Some(result) = self.sequence_check.on_fetched(request_id, outcome) {
                    self.set_sequences(result, cx.now);
                    if result == Sequences::Returned {
                        cx.topics_with_sequences.insert(self.target.topic.clone());
                    }
                }
            }
            Event::Client(Answer::Fetched { request_id, outcome }) => self.read_back(request_id, outcome, cx),
            Event::Client(Answer::Written { request_id, outcome }) => self.written(request_id, outcome, cx),
            Event::Claim(event) => {
                if let Some(start) = self.claim.handle(event, self.state(), cx.now) {
                    let offset_syncs = start.offset_syncs.expect("a claim for whole batches finds or begins a trail");
                    (self.floor, self.recovery) = (start.position, Recovery::new(offset_syncs));
                    self.gaps = Gaps::new(&offset_syncs, cx.now);
                    self.writer.size.keeps_gaps = self.gaps.is_some();
                    self.begin_comparison(false);
                    if offset_syncs.hides_sequences {
                        self.set_sequences(Sequences::Hidden, cx.now);
                    }
                }
            }
            Event::Pause => self.is_paused = true,
            Event::Evict => self.stop(cx),
            Event::Recall if !self.reads_target() => cx.cancel(self.fetch.take()),
            Event::Recall | Event::Timer => {}
        }
        self.advance(cx);
        if let Some(from) = self.differs_from().filter(|_| !differed) {
            self.claim.report.log_offsets_event(format!("offsets are not identical from offset {from} on"), cx.now);
        }
    }

    /// Does everything that is possible now.
    fn advance(&mut self, cx: &mut Context<'_>) {
        if !self.claim.may_copy() {
            self.stop(cx);
        }
        if self.claim.is_overdue(cx.now) {
            // The next owner finds out what has arrived.
            self.writer.clear();
            self.gaps.iter_mut().for_each(Gaps::clear);
        }
        self.advance_sequence_check(cx);
        self.write(cx);
        self.fill(cx);
        if !self.is_writing() {
            self.all_written(cx);
        }
        self.claim.advance(self.state(), cx.now);
        self.retry_at.take_if(|at| *at <= cx.now.instant);
        if self.retry_at.is_none() {
            self.read(cx);
        }
        self.send_target_checks(cx);
    }

    /// Reads nothing more, and sends no further batch. Those in flight are still answered.
    fn stop(&mut self, cx: &mut Context<'_>) {
        self.stage = Stage::Stopped;
        self.writer.drop_unsent();
        self.source_start = SourceStart::default();
        self.cancel_target_checks(cx);
        cx.cancel(self.fetch.take());
    }

    fn all_written(&mut self, cx: &mut Context<'_>) {
        self.is_paused = false;
        cx.cancel(self.writer.read_back.clear());
        if let Stage::Copying(reader) = &self.stage
            && !reader.is_skipping()
            && self.gaps.as_ref().is_none_or(|gaps| gaps.admits(reader.position.next_offset.0))
        {
            // Offsets without records need no acknowledgement.
            let position = reader.position;
            self.pass_to(position);
            if self.marker.is_some() {
                self.recovery.left_out_until(position.next_offset.0, self.writer.number());
            }
        }
        if let Stage::Finishing(_) = self.stage {
            match std::mem::replace(&mut self.stage, Stage::Stopped) {
                Stage::Finishing(Obstacle::Source(error)) => self.claim.source_failed(&error, self.state(), cx.now),
                Stage::Finishing(Obstacle::Record(reason, record)) => {
                    self.claim.hold(reason, Some(record), self.state(), cx.now);
                }
                _ => {}
            }
        }
        if matches!(self.stage, Stage::Stopped) && self.claim.may_copy() && !self.sequence_check.is_awaited() {
            self.awaits_commit = self.awaits_commit && !self.claim.is_committed(self.state());
            if self.prefix.is_some() {
                self.stage = Stage::Comparing;
            } else if !self.awaits_commit {
                self.start_search(cx);
            }
        }
    }

    fn pass_to(&mut self, position: Position) {
        if position.next_offset > self.floor.next_offset {
            self.floor = position;
        }
    }

    /// Requests the next batches of the stage, and those that must be read back.
    fn read(&mut self, cx: &mut Context<'_>) {
        if let Some(offset) = self.writer.read_back.next(cx.next_id()) {
            self.outage.note(None, cx.now);
            cx.send(Request::Fetch(cx.next_id(), Side::Target, at_target(offset)));
        }
        let (side, from) = match &self.stage {
            Stage::Copying(_) if self.is_paused => return cx.cancel(self.fetch.take()),
            _ if self.fetch.is_some() => return,
            Stage::Searching { next, .. } => (Side::Target, at_target(*next)),
            Stage::Copying(reader) if self.may_read(cx.room) => {
                (Side::Source, self.source_start.position().unwrap_or(reader.next()))
            }
            _ => match self.comparison() {
                Some(prefix) => (prefix.side(), prefix.position()),
                None => return,
            },
        };
        let id = cx.next_id();
        cx.send(match (side, cx.gate) {
            (Side::Target, _) | (_, Gate::Open) => Request::Fetch(id, side, from),
            (_, Gate::Turn { bytes_per_second }) => Request::FetchAtRate(id, from, bytes_per_second),
            (_, Gate::Closed) => return,
        });
        self.fetch = Some(id);
    }

    fn may_read(&self, room: Room) -> bool {
        !self.claim.assignment.grant.ends_before(self.floor.next_offset.0)
            && self.writer.unsent_bytes() <= room.free_bytes
            && !self.gaps.as_ref().is_some_and(Gaps::is_preparing)
    }
}

fn at_target(offset: i64) -> FetchPosition {
    FetchPosition { offset, leader_epoch: None, returns_at_end: true }
}

/// Searching.
impl Partition {
    fn start_search(&mut self, cx: &mut Context<'_>) {
        let (search, next) = match &self.gaps {
            Some(gaps) => self.recovery.search_with_offsets(gaps.diverged, self.claim.limits().compacted),
            None => self.recovery.search(),
        };
        let search = search.with_hidden_sequences(self.hides_sequences());
        self.stage = Stage::Searching { search: Box::new(search), next };
        self.outage.note(None, cx.now);
        if self.outage.failures > 1 {
            let pause = BACKOFF.jittered(self.outage.failures, &self.target);
            self.retry_at = self.retry_at.max(Some(cx.now.instant + pause));
        }
    }

    fn target_fetched(&mut self, outcome: Result<Fetched, Error>, now: Now) {
        let Stage::Searching { search, next } = &mut self.stage else { return };
        match outcome.map(|fetched| search.see(fetched)) {
            Ok(Step::Read(from)) => *next = from,
            Ok(Step::Again) => self.target_was_empty(now),
            Ok(Step::Done(found)) => self.found(found, now),
            Err(error) if error.kind == ErrorKind::TopicDenied => {
                let newest = self.recovery.offset_syncs().newest();
                if self.gaps.as_mut().is_some_and(|gaps| !gaps.found_nothing(newest)) {
                    let text = "identical offsets need Read on the target topic; grant it, or set --offsets translated";
                    return self.claim.hold(Reason::Waiting { text: text.to_owned() }, None, self.state(), now);
                }
                let resume = self.recovery.denied(self.floor, &mut self.claim.report, now);
                self.resume(resume, now);
            }
            // The committer checks the topic, and holds the partition if it is missing.
            Err(error) => {
                self.outage.note(Some(error.text), now);
                self.retry_at = Some(now.instant + BACKOFF.max);
            }
        }
    }

    fn found(&mut self, found: Found, now: Now) {
        self.outage.search_ended(now);
        if found.has_seen_sequence {
            self.set_sequences(Sequences::Returned, now);
        }
        if let Some(gaps) = &mut self.gaps {
            // A reverse route starts at an offset, and the records before it are the originals.
            let judges_earlier = !matches!(self.claim.assignment.grant.start, StartPosition::Offset(_));
            gaps.found(&found, judges_earlier, now);
        }
        if let Some(offsets) = found.placed.unproven.clone() {
            self.recovery.compare(offsets);
            self.begin_comparison(true);
            self.stage = Stage::Comparing;
            return;
        }
        let ends_with_marker = found.placed.last_own.is_some_and(|header| header.is_control());
        let resume = self.recovery.found(found, self.floor, &mut self.claim.report, now);
        if resume.retires && ends_with_marker {
            self.warn_of_emptied_markers(now);
        }
        self.resume(resume, now);
    }

    /// Handles an answer of the target that has no batch, although the partition goes on.
    fn target_was_empty(&mut self, now: Now) {
        self.outage.note(Some(format!("{} returns no records below its end", self.target)), now);
        self.retry_at = Some(now.instant + BACKOFF.first);
    }

    fn resume(&mut self, Resume { number, retires, reader }: Resume, now: Now) {
        self.writer.start(number, retires);
        if !reader.is_skipping() {
            self.continue_at(reader.position, now);
        }
        self.stage = Stage::Copying(reader.with_filter(self.claim.assignment.grant.filter.clone()));
    }

    /// Called when it is known that the target lacks the records from `position` on.
    fn continue_at(&mut self, position: Position, now: Now) {
        let reason = self.recovery.take_reason();
        if let Some(why) = &reason {
            self.claim.report.on_rewind(why, position.next_offset, self.floor.next_offset, now);
        }
        match self.writer.is_empty() {
            true if reason.is_some() && self.recovery.has_lost() => self.floor = Position::at(position.next_offset),
            // The floor can be further, behind offsets without records.
            true => self.pass_to(position),
            false => {}
        }
    }
}

/// Copying.
impl Partition {
    fn source_fetched(&mut self, outcome: Result<Fetched, Error>, cx: &mut Context<'_>) {
        let (Stage::Copying(reader), now) = (&self.stage, cx.now) else { return };
        let fetched = match outcome {
            Ok(fetched) => fetched,
            Err(error) => return self.stage = Stage::Finishing(Obstacle::Source(error)),
        };
        let (next, start, end) = (reader.position.next_offset.0, fetched.log_start_offset, fetched.last_stable_offset);
        self.source_end = Some(end);
        if self.recovery.were_copied(next..start) {
            return self.source_deleted(next..start, now);
        }
        let is_before_first_copy =
            self.writer.number().sequence == 0 && self.writer.is_empty() && !reader.is_skipping();
        let has_end = self.claim.assignment.grant.ends_before(i64::MAX);
        if is_before_first_copy && !has_end && !self.follow_source_start(next, &fetched, cx) {
            return;
        }
        if fetched.batches.is_empty() && !(start..=end).contains(&next) {
            return self.source_lacks(next, &fetched);
        }
        let Stage::Copying(reader) = &mut self.stage else { return };
        if fetched.batches.is_empty() {
            self.retry_at = Some(now.instant + BACKOFF.first);
        }
        let fills_gaps = !reader.is_skipping() && self.gaps.as_ref().is_some_and(|gaps| gaps.diverged.until <= next);
        if let Some(limit) = self.claim.limits().retention_bytes.filter(|_| fills_gaps) {
            // The target of a reverse route has the earlier records from the start.
            let has_copies = self.writer.number().sequence > 0 || self.recovery.offset_syncs().first().target > 0;
            self.retention.is_compacted = self.claim.limits().compacted;
            if let Err(reason) = self.retention.admit(&fetched, next, has_copies, limit) {
                return self.claim.hold(reason, None, self.state(), now);
            }
        }
        let read = reader.read(fetched, self.writer.size, self.marker.as_ref(), cx.room.is_slow);
        cx.read_bytes = Some(read.bytes);
        if self.recovery.source_lacks_too_long(next >= end && reader.is_skipping(), now) {
            let resume = self.recovery.repeat("the source lacks records that the target has", &mut self.claim.report);
            return self.resume(resume, now);
        }
        self.enqueue(read, NextOffset(next), now);
    }

    fn source_lacks(&mut self, next: i64, fetched: &Fetched) {
        let text = format!(
            "{} has offsets {} to {}, not {next}",
            self.source, fetched.log_start_offset, fetched.last_stable_offset
        );
        self.stage = Stage::Finishing(Obstacle::Source(Error::new(ErrorKind::OffsetOutOfRange, text)));
    }

    /// Called when the source has deleted offsets that were copied before.
    fn source_deleted(&mut self, offsets: Range<i64>, now: Now) {
        let Stage::Copying(reader) = &mut self.stage else { return };
        let position = Position::at(NextOffset(offsets.end));
        self.recovery.source_deleted(offsets, &mut self.claim.report, now);
        if reader.is_skipping() {
            let resume =
                self.recovery.repeat("the source has deleted records that the target has", &mut self.claim.report);
            self.resume(resume, now);
        } else {
            reader.position = position;
            self.continue_at(position, now);
        }
    }

    /// Gives the writer what was read from the offset `from` on.
    fn enqueue(&mut self, Read { skipped_to, pieces, error, .. }: Read, mut from: NextOffset, now: Now) {
        if let Some(position) = skipped_to {
            from = position.next_offset;
            let before = self.recovery.offset_syncs().newest();
            self.recovery.skipped_to(from.0, self.writer.number());
            if let Some(gaps) = &mut self.gaps {
                gaps.compared(before, from.0, self.recovery.offset_syncs().newest().target);
            }
            self.continue_at(position, now);
        }
        for piece in pieces {
            crash_point::pass("after-poll");
            // The target lacks records below the floor. Only the first piece can show that, and it begins at `from`.
            if piece.last_offset < self.floor.next_offset.0 {
                self.floor = Position::at(from);
            }
            // Of several records, the writer finds out which one is refused. Timestamps are left to the target, because our clock
            // may be wrong.
            if let Some(record) = piece.single_record()
                && let Some(reason) = self.claim.limits().refusal(&record, now.wall_ms)
            {
                return self.stage = Stage::Finishing(Obstacle::Record(reason, record));
            }
            self.claim.report.on_read(piece.timestamp_ms(), self.writer.is_empty(), now);
            self.writer.push(piece);
        }
        match error {
            Some(ReadError::OtherRecords) => {
                let resume =
                    self.recovery.repeat("the source has other records than the target", &mut self.claim.report);
                self.resume(resume, now);
            }
            Some(ReadError::Damaged(damaged)) => {
                let error = Error::new(ErrorKind::Corrupt, format_args!("{}: {damaged}", self.source));
                self.stage = Stage::Finishing(Obstacle::Source(error));
            }
            None => {}
        }
    }

    fn write(&mut self, cx: &mut Context<'_>) {
        // A target that hides sequences may not check them either.
        self.writer.producer_expiry =
            if self.hides_sequences() { Some(Duration::ZERO) } else { self.claim.producer_expiry() };
        if let Some(producer) = self.writer.take_successor() {
            self.recovery.succeeded_by(producer);
        }
        while self.gaps.as_ref().is_none_or(|gaps| self.writer.next_offset().is_some_and(|at| gaps.admits(at)))
            && let sequence = self.writer.number().sequence
            && let Some(batch) = self.writer.next(cx.next_id(), cx.is_target_far, cx.now)
        {
            self.gaps.iter_mut().for_each(|gaps| gaps.sent(self.writer.number().sequence - sequence));
            if self.recovery.reads_back() {
                self.writer.read_back.expect(cx.next_id(), &batch);
            }
            self.sequence_check.on_sent(cx.next_id(), &batch);
            cx.send(Request::Write(cx.next_id(), batch));
            crash_point::pass("after-produce");
        }
        if self.writer.is_exhausted() {
            // The search that follows is the last one that can go back to the marks of this producer id.
            self.recovery.exhausted(self.writer.number());
            self.stop(cx);
        }
    }

    fn written(&mut self, id: RequestId, outcome: Result<Written, Error>, cx: &mut Context<'_>) {
        if let Some(outcome) = self.gaps.as_mut().and_then(|gaps| gaps.answered(id, &outcome, cx.now)) {
            return self.filled(outcome, cx);
        }
        if !self.writer.awaits(id) {
            return;
        }
        let offset = outcome.as_ref().ok().map(|written| written.offset);
        if let Some(offset) = self.sequence_check.on_written(id, offset, cx.next_id(), cx.now.instant) {
            cx.send(Request::Fetch(cx.next_id(), Side::Target, at_target(offset)));
        }
        let result = match outcome {
            Ok(written) if self.recovery.doubts(written) => Err(ErrorKind::ProducerFatal),
            Ok(written) => Ok(written),
            Err(error) => {
                self.claim.report.log(Level::DEBUG, format!("a batch was not written: {error}"), None);
                self.outage.note(Some(error.text), cx.now);
                Err(error.kind)
            }
        };
        if let Some(result) = self.writer.read_back.answered(id, result) {
            self.settle(id, result, cx);
        }
    }

    fn read_back(&mut self, id: RequestId, outcome: Result<Fetched, Error>, cx: &mut Context<'_>) {
        // After an error the batches count as failed, and a search follows.
        let fetched = outcome.map_err(|error| self.outage.note(Some(error.text), cx.now));
        match self.writer.read_back.see(id, fetched.unwrap_or_default()) {
            Some(results) => results.into_iter().for_each(|(id, result)| self.settle(id, result, cx)),
            None => self.target_was_empty(cx.now),
        }
    }

    /// Handles a batch whose result is certain.
    fn settle(&mut self, id: RequestId, result: WriteResult, cx: &mut Context<'_>) {
        self.writer.answered(id, result);
        while let Some(acknowledged) = self.writer.take_acknowledged(cx.is_target_far, cx.now) {
            let leader_epoch = acknowledged.leader_epoch.or(self.floor.leader_epoch);
            self.floor = Position { next_offset: NextOffset(acknowledged.mark.source), leader_epoch };
            self.recovery.acknowledged(acknowledged.mark, self.writer.number().producer);
            if let Some(gaps) = &mut self.gaps {
                gaps.acknowledged(&acknowledged, self.writer.in_flight(), cx.now);
            }
            self.claim.acknowledged(acknowledged.records, acknowledged.bytes, cx.now);
            (self.outage, self.is_paused) = (Outage::default(), false);
        }
        let Some(failure) = self.writer.take_failure() else { return };
        self.stop(cx);
        self.outage.failures += u32::from(!failure.is_of_records());
        if failure.kind == ErrorKind::ProducerFatal {
            self.recovery.refused(failure.number);
        }
        if failure.kind == ErrorKind::UnsupportedCodec {
            self.codec_refused(failure.codec, cx.now);
        }
        if failure.may_be_accepted_twice(self.writer.producer_expiry, cx.now) {
            self.recovery.await_replicas();
        }
        if failure.is_lasting() {
            let record = failure.record_with_refused_timestamp();
            let explained = record.and_then(|record| self.claim.limits().refusal(&record, cx.now.wall_ms));
            let reason =
                explained.unwrap_or_else(|| refusal(failure.kind, failure.last_offset, "refused when it was written"));
            self.claim.hold(reason, record, self.state(), cx.now);
        }
    }

    fn codec_refused(&mut self, codec: Codec, now: Now) {
        let Some(substitute) = self.writer.size.refused_codecs.insert(codec) else {
            let text = "the target refuses batches with each codec, and without one; set message.format.version of \
                        the target topic to 0.11 or later; for details: `replisome cluster check NAME`";
            return self.claim.hold(Reason::Waiting { text: text.to_owned() }, None, self.state(), now);
        };
        let text = format!("the target refuses the codec {}; using {} instead", codec.name(), substitute.name());
        self.claim.report.log_shared(Level::INFO, text, None);
    }
}

/// Identical offsets.
impl Partition {
    /// Lets the target pass the offsets before the next record, or before the end of what was read.
    fn fill(&mut self, cx: &mut Context<'_>) {
        let Some(gaps) = &mut self.gaps else { return };
        let goal = match &self.stage {
            _ if self.writer.in_flight() > 0 && !bug::is(Bug::EarlyMarkers) => None,
            Stage::Copying(reader) if !reader.is_skipping() || gaps.is_preparing() => {
                self.writer.next_offset().or(Some(reader.position.next_offset.0))
            }
            Stage::Finishing(_) => self.writer.next_offset(),
            _ => None,
        };
        let id = cx.next_id();
        let owner = Owner {
            assignment: &self.claim.assignment,
            next: self.writer.number(),
            is_compacted: self.claim.limits().compacted,
            producer_expiry: self.claim.producer_expiry().unwrap_or(DEFAULT_PRODUCER_EXPIRY),
        };
        match goal.and_then(|goal| gaps.next(goal, id, owner, cx.now)) {
            Some(Action::Write(fillers)) => cx.send(Request::Write(id, fillers)),
            Some(Action::Adjust(operation)) => cx.send(Request::Adjust(id, operation)),
            Some(Action::ChangeProducer) => {
                let successor = self.writer.succeed();
                self.recovery.succeeded_by(successor);
                if self.writer.next_offset().is_none() && goal >= self.source_end {
                    self.warn_of_emptied_markers(cx.now);
                }
                return self.fill(cx);
            }
            Some(Action::Search(at)) => {
                self.stop(cx);
                self.retry_at = Some(at);
            }
            None => return,
        }
        self.claim.report.on_read(None, self.writer.is_empty(), cx.now);
    }

    fn filled(&mut self, outcome: Outcome, cx: &mut Context<'_>) {
        match outcome {
            Outcome::Done(reached) => {
                reached.into_iter().for_each(|offset| self.recovery.filled_until(offset));
                (self.outage, self.claim.report.progressed_at) = (Outage::default(), cx.now.instant);
            }
            Outcome::Allowed => {}
            Outcome::Failed(why) => {
                self.claim.report.log(Level::DEBUG, format!("a gap was not filled: {why}"), None);
                self.outage.note(Some(why), cx.now);
                self.outage.failures += 1;
                self.stop(cx);
            }
            Outcome::Denied(text) => self.claim.hold(Reason::Waiting { text }, None, self.state(), cx.now),
            Outcome::GivenUp(why) => {
                self.claim.report.log_offsets_event(why, cx.now);
                // The next owner must not take the offsets of the following records for those of the source.
                self.writer.retire();
            }
        }
    }

    /// Called when no record follows the first markers of a producer id, so the log cleaner keeps them.
    fn warn_of_emptied_markers(&mut self, now: Now) {
        let retention_ms = self.claim.limits().delete_retention_ms;
        let expiry_ms = self.claim.producer_expiry().unwrap_or(DEFAULT_PRODUCER_EXPIRY).as_millis();
        if u128::from(retention_ms.unsigned_abs()) < expiry_ms {
            let text = format!(
                "the producer id may have expired at the target before a marker, so its log cleaner can keep emptied \
                 markers for a while, on which kafka-go and aiokafka fail; to prevent that, raise delete.retention.ms \
                 of the topic from {retention_ms} to {expiry_ms}"
            );
            self.claim.report.log_offsets_event(text, now);
        }
    }

    fn differs_from(&self) -> Option<i64> {
        self.gaps.as_ref().filter(|gaps| !gaps.diverged.is_empty()).map(|gaps| gaps.diverged.from)
    }

    fn with_findings(&self, mut offset_syncs: OffsetSyncs) -> OffsetSyncs {
        offset_syncs.diverged = self.gaps.as_ref().map(|gaps| gaps.differing_for(offset_syncs.first()));
        offset_syncs.hides_sequences = self.hides_sequences();
        offset_syncs
    }
}

/// Targets that hide sequences.
impl Partition {
    fn hides_sequences(&self) -> bool {
        self.sequence_check.result == Sequences::Hidden
    }

    fn set_sequences(&mut self, result: Sequences, now: Now) {
        if result == Sequences::Hidden && !self.hides_sequences() {
            let text = "delivery is at-least-once: the target does not return the producer ids and sequences of \
                        batches, so records can arrive twice after a failure";
            self.claim.report.log_shared(Level::WARN, text, None);
            self.claim.offset_syncs_changed(now);
        }
        self.sequence_check.result = result;
    }

    fn advance_sequence_check(&mut self, cx: &mut Context<'_>) {
        if self.sequence_check.result == Sequences::Unknown && cx.topics_with_sequences.contains(&self.target.topic) {
            self.set_sequences(Sequences::Returned, cx.now);
        }
        self.sequence_check.advance(cx.now.instant);
        if self.claim.is_overdue(cx.now) || self.claim.is_stopping() && !self.sequence_check.is_awaited() {
            for fetch in self.sequence_check.cancel() {
                cx.cancel(Some(fetch));
            }
        }
    }
}

/// What the lane asks.
impl Partition {
    /// Whether it would read the source now, and then whether the source is known to have more.
    pub(super) fn wants_to_read(&self, room: Room) -> Option<bool> {
        if let Some(prefix) = self.comparison() {
            let is_ready = self.fetch.is_none() && self.retry_at.is_none() && prefix.side() == Side::Source;
            return is_ready.then_some(!prefix.is_ahead());
        }
        let Stage::Copying(reader) = &self.stage else { return None };
        let is_ready = self.fetch.is_none() && self.retry_at.is_none() && !self.is_paused && self.may_read(room);
        let end = self.source_end.max(self.claim.report.source_end.map(|end| end.last_stable.0))?;
        is_ready.then_some(end > reader.position.next_offset.0)
    }

    pub(super) fn route(&self) -> &RouteName {
        &self.claim.assignment.grant.partition.route
    }

    pub(super) fn at(&self, side: Side) -> &TopicPartition {
        if side == Side::Source { &self.source } else { &self.target }
    }

    /// When it needs an `Event::Timer`.
    pub(super) fn timer(&self, now: Now) -> Option<Instant> {
        let fillers = self.gaps.as_ref().and_then(|gaps| gaps.returned_fillers.timer(now));
        [self.retry_at, self.claim.deadline(now), self.sequence_check.deadline(), fillers].into_iter().flatten().min()
    }

    pub(super) fn usage(&self, now: Now) -> Usage {
        let since_read = now.instant.saturating_duration_since(self.fetched_at);
        Usage {
            bytes: self.writer.bytes(),
            is_paused: self.is_paused,
            since_written: self.claim.report.time_since_progress(now),
            since_read,
        }
    }

    /// The open request of the stage, if it goes to this cluster.
    pub(super) fn open_fetch(&self, side: Side) -> Option<RequestId> {
        self.fetch.filter(|_| self.reads_target() == (side == Side::Target))
    }

    /// The open request for the next records, and their offset.
    pub(super) fn awaited_records(&self) -> Option<(RequestId, NextOffset)> {
        let Stage::Copying(reader) = &self.stage else { return None };
        let fetch = self.fetch.filter(|_| self.source_start.position().is_none())?;
        Some((fetch, reader.position.next_offset))
    }

    fn reads_target(&self) -> bool {
        matches!(self.stage, Stage::Searching { .. })
            || self.comparison().is_some_and(|prefix| prefix.side() == Side::Target)
    }

    /// Since when the target has accepted nothing, and why. `trouble` is what the client reports.
    pub(super) fn outage(&self, trouble: Option<&str>, now: Now) -> Option<(Instant, String)> {
        let is_searching = self.reads_target();
        let (since, why) = self.outage.current(is_searching || self.is_writing(), now)?;
        Some((since, format!("{}{}", trouble.filter(|_| is_searching).unwrap_or(why), self.recovery.remedy())))
    }

    /// Whether the target must still answer.
    fn is_writing(&self) -> bool {
        !self.writer.is_empty() || self.gaps.as_ref().is_some_and(Gaps::is_open)
    }

    fn state(&self) -> CopyState {
        let read = match &self.stage {
            Stage::Copying(reader) if !reader.is_skipping() => Some(reader.position.next_offset),
            _ => None,
        };
        let head = self.floor.next_offset.max(read.unwrap_or(NextOffset::ZERO));
        let floor = if bug::is(Bug::CommitsAhead) { Position { next_offset: head, ..self.floor } } else { self.floor };
        // The next owner needs the result of the check.
        let is_writing = self.is_writing() || self.claim.is_stopping() && self.sequence_check.is_awaited();
        CopyState { acked_offset: floor, read_offset: head, is_writing, is_settled: true, is_counted: read.is_some() }
    }
}

impl crate::lane::Partition for Partition {
    fn claim(&mut self) -> &mut Claim {
        &mut self.claim
    }

    fn copy_state(&self) -> CopyState {
        self.state()
    }

    fn offset_syncs(&mut self) -> Option<OffsetSyncs> {
        let offset_syncs = self.claim.is_claimed().then(|| self.recovery.keep_offset_syncs())?;
        Some(self.with_findings(offset_syncs))
    }

    fn describe(&self, progress: &mut Progress) {
        progress.offset_syncs = self.claim.is_claimed().then(|| self.with_findings(self.recovery.offset_syncs()));
        progress.offsets_to_fill = self.gaps.as_ref().map_or(0, Gaps::to_fill);
        let (Some(prefix), Some(offset_syncs)) = (&self.prefix, &mut progress.offset_syncs) else { return };
        let unconfirmed = prefix.unconfirmed();
        if prefix.is_ahead() {
            // This is not committed, because the source can still get the same records.
            offset_syncs.diverged = offset_syncs.diverged.map(|diverged| diverged.with(unconfirmed));
        } else {
            progress.offsets_to_fill = unconfirmed.end.abs_diff(unconfirmed.start);
        }
    }
}
