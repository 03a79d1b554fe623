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
//! A batch is never sent twice blindly: after each stop, a search finds out what the target has.
//!
//! Invariant: the floor passes a batch only when the target has acknowledged it and all before it.

use std::ops::Range;

use common::backoff::Backoff;
use common::bug::{self, Bug};
use common::ids::TopicPartition;
use common::offsets::{NextOffset, Position};
use common::reason::{Reason, Side};
use common::trail::Trail;
use kafka::batch::{Marker, Provenance, Stamped};
use kafka::client::batches::{Event as Answer, FetchPosition, Fetched, RequestId, Written};
use kafka::client::record::Slot;
use kafka::error::{Error, ErrorKind};
use tokio::time::Instant;
use tracing::Level;

use super::memory::{Room, Usage};
use super::outage::Outage;
use super::read_back::WriteResult;
use super::reader::{Read, ReadError, Reader};
use super::recovery::{Recovery, Resume};
use super::search::{Search, Step};
use super::writer::Writer;
use crate::clock::Now;
use crate::crash_point;
use crate::lane::claim::{Claim, ClaimEvent, refusal};
use crate::lane::report::CopyState;
use crate::offsets::limits::RecordShape;

/// The pause before a search after repeated failures, and before a read is repeated.
const BACKOFF: Backoff = Backoff::from_millis(20, 2_000);

#[derive(Debug)]
pub struct Partition {
    claim: Claim,
    source: TopicPartition,
    target: TopicPartition,
    /// Set if records get a provenance header.
    marker: Option<Marker>,
    stage: Stage,
    /// The target has acknowledged all records below it.
    floor: Position,
    writer: Writer,
    recovery: Recovery,
    outage: Outage,
    /// The open request of the stage, and when the last one was answered.
    fetch: Option<RequestId>,
    fetched_at: Instant,
    /// Nothing is read before this time.
    retry_at: Option<Instant>,
    /// Nothing is read until the next acknowledgement.
    is_paused: bool,
}

#[derive(Debug)]
enum Stage {
    Stopped,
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
}

#[derive(Debug)]
pub(super) enum Request {
    Fetch(RequestId, Side, FetchPosition),
    Write(RequestId, Stamped),
    Cancel(RequestId),
}

/// The circumstances of an event, and where its requests go.
pub(super) struct Context<'a> {
    pub slot: Slot,
    pub now: Now,
    pub room: Room,
    pub is_target_far: bool,
    pub requests: &'a mut Requests,
}

/// The requests that a lane has not sent yet. Their ids grow, and end with the slot of their partition.
#[derive(Debug, Default)]
pub(super) struct Requests {
    unsent: Vec<Request>,
    count: u64,
}

impl Requests {
    pub(super) fn slot_of(id: RequestId) -> Slot {
        Slot(id.0 as u16)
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
            outage: Outage::default(),
            fetch: None,
            fetched_at: now.instant,
            retry_at: None,
            is_paused: false,
        }
    }

    pub(super) fn handle(&mut self, event: Event, cx: &mut Context<'_>) {
        match event {
            Event::Client(Answer::Fetched { request_id, outcome }) if self.fetch == Some(request_id) => {
                (self.fetch, self.fetched_at) = (None, cx.now.instant);
                match self.stage {
                    Stage::Searching { .. } => self.target_fetched(outcome, cx.now),
                    _ => self.source_fetched(outcome, cx),
                }
            }
            Event::Client(Answer::Fetched { request_id, outcome }) => self.read_back(request_id, outcome, cx),
            Event::Client(Answer::Written { request_id, outcome }) => self.written(request_id, outcome, cx),
            Event::Claim(event) => {
                if let Some(start) = self.claim.handle(event, self.state(), cx.now) {
                    self.floor = start.position;
                    self.recovery =
                        Recovery::new(start.trail.expect("a claim for whole batches finds or begins a trail"));
                }
            }
            Event::Pause => self.is_paused = true,
            Event::Evict => self.stop(cx),
            Event::Timer => {}
        }
        self.advance(cx);
    }

    /// Does everything that is possible now.
    fn advance(&mut self, cx: &mut Context<'_>) {
        if !self.claim.may_copy() {
            self.stop(cx);
        }
        if self.claim.is_overdue(cx.now) {
            // The next owner finds out what has arrived.
            self.writer.clear();
        }
        self.write(cx);
        if self.writer.is_empty() {
            self.all_written(cx);
        }
        self.claim.advance(self.state(), cx.now);
        self.retry_at.take_if(|at| *at <= cx.now.instant);
        if self.retry_at.is_none() {
            self.read(cx);
        }
    }

    /// Reads nothing more, and sends no further batch. Those in flight are still answered.
    fn stop(&mut self, cx: &mut Context<'_>) {
        self.stage = Stage::Stopped;
        self.writer.drop_unsent();
        cx.cancel(self.fetch.take());
    }

    fn all_written(&mut self, cx: &mut Context<'_>) {
        self.is_paused = false;
        cx.cancel(self.writer.read_back.clear());
        if let Stage::Copying(reader) = &self.stage
            && !reader.is_skipping()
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
        if matches!(self.stage, Stage::Stopped) && self.claim.may_copy() {
            self.start_search(cx);
        }
    }

    fn pass_to(&mut self, position: Position) {
        if position.next_offset > self.floor.next_offset {
            self.floor = position;
        }
    }

    /// Requests the next batches of the stage, and those that must be read back.
    fn read(&mut self, cx: &mut Context<'_>) {
        let at_target = |offset| FetchPosition { offset, leader_epoch: None, or_end: true };
        if let Some(offset) = self.writer.read_back.next(cx.next_id()) {
            self.outage.note(None, cx.now);
            cx.send(Request::Fetch(cx.next_id(), Side::Target, at_target(offset)));
        }
        let (side, from) = match &self.stage {
            Stage::Copying(_) if self.is_paused => return cx.cancel(self.fetch.take()),
            _ if self.fetch.is_some() => return,
            Stage::Searching { next, .. } => (Side::Target, at_target(*next)),
            Stage::Copying(reader) if self.writer.unsent_bytes() <= cx.room.free_bytes => (Side::Source, reader.next()),
            _ => return,
        };
        self.fetch = Some(cx.next_id());
        cx.send(Request::Fetch(cx.next_id(), side, from));
    }
}

/// Searching.
impl Partition {
    fn start_search(&mut self, cx: &mut Context<'_>) {
        let (search, next) = self.recovery.search();
        self.stage = Stage::Searching { search: Box::new(search), next };
        self.outage.note(None, cx.now);
        if self.outage.failures > 1 {
            self.retry_at = Some(cx.now.instant + BACKOFF.jittered(self.outage.failures, &self.target));
        }
    }

    fn target_fetched(&mut self, outcome: Result<Fetched, Error>, now: Now) {
        let Stage::Searching { search, next } = &mut self.stage else { return };
        match outcome.map(|fetched| search.see(fetched)) {
            Ok(Step::Read(from)) => *next = from,
            Ok(Step::Again) => self.target_was_empty(now),
            Ok(Step::Done(found)) => {
                self.outage.search_ended(now);
                let resume = self.recovery.found(found, self.floor, &mut self.claim.report, now);
                self.resume(resume, now);
            }
            Err(error) if error.kind == ErrorKind::TopicDenied => {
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
        self.stage = Stage::Copying(reader);
    }

    /// Called when it is known that the target lacks the records from `position` on.
    fn continue_at(&mut self, position: Position, now: Now) {
        match self.recovery.take_reason() {
            Some(why) => {
                self.claim.report.copies_again(&why, position.next_offset, self.floor.next_offset, now);
                if self.writer.is_empty() {
                    self.floor = Position::at(position.next_offset);
                }
            }
            None if self.writer.is_empty() => self.pass_to(position),
            None => {}
        }
    }
}

/// Copying.
impl Partition {
    fn source_fetched(&mut self, outcome: Result<Fetched, Error>, cx: &mut Context<'_>) {
        let (Stage::Copying(reader), now) = (&mut self.stage, cx.now) else { return };
        let fetched = match outcome {
            Ok(fetched) => fetched,
            Err(error) => return self.stage = Stage::Finishing(Obstacle::Source(error)),
        };
        let (next, start, end) = (reader.position.next_offset.0, fetched.start, fetched.end);
        if self.recovery.were_copied(next..start) {
            return self.source_deleted(next..start, now);
        }
        if fetched.batches.is_empty() && !(start..=end).contains(&next) {
            let text = format!("{} has offsets {start} to {end}, not {next}", self.source);
            return self.stage = Stage::Finishing(Obstacle::Source(Error::new(ErrorKind::OffsetOutOfRange, text)));
        }
        if fetched.batches.is_empty() {
            self.retry_at = Some(now.instant + BACKOFF.first);
        }
        let read = reader.read(fetched, self.writer.size, self.marker.as_ref(), cx.room.is_slow);
        if self.recovery.source_lacks_too_long(next >= end && reader.is_skipping(), now) {
            let resume = self.recovery.repeat("the source lacks records that the target has", &mut self.claim.report);
            return self.resume(resume, now);
        }
        self.enqueue(read, NextOffset(next), now);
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
            self.recovery.skipped_to(from.0, self.writer.number());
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
            self.claim.report.read(piece.timestamp_ms(), self.writer.is_empty(), now);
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
        if let Some(producer) = self.writer.take_successor() {
            self.recovery.succeeded_by(producer);
        }
        while let Some(batch) = self.writer.next(cx.next_id(), cx.is_target_far, cx.now) {
            if self.recovery.reads_back() {
                self.writer.read_back.expect(cx.next_id(), &batch);
            }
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
        if !self.writer.awaits(id) {
            return;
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
            self.claim.acknowledged(acknowledged.records, acknowledged.bytes, cx.now);
            (self.outage, self.is_paused) = (Outage::default(), false);
        }
        let Some(failure) = self.writer.take_failure() else { return };
        self.stop(cx);
        self.outage.failures += u32::from(!failure.is_of_records());
        if failure.kind == ErrorKind::ProducerFatal {
            self.recovery.refused(failure.number);
        }
        if failure.may_be_accepted_twice(cx.now) {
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
}

/// What the lane asks.
impl Partition {
    pub(super) fn at(&self, side: Side) -> &TopicPartition {
        if side == Side::Source { &self.source } else { &self.target }
    }

    /// When it needs an `Event::Timer`.
    pub(super) fn timer(&self, now: Now) -> Option<Instant> {
        self.retry_at.into_iter().chain(self.claim.deadline(now)).min()
    }

    pub(super) fn usage(&self, now: Now) -> Usage {
        let since_read = now.instant.saturating_duration_since(self.fetched_at);
        Usage {
            bytes: self.writer.bytes(),
            is_paused: self.is_paused,
            since_written: self.claim.report.waited(now),
            since_read,
        }
    }

    /// The open request of the stage, if it goes to this cluster.
    pub(super) fn open_fetch(&self, side: Side) -> Option<RequestId> {
        self.fetch.filter(|_| matches!(self.stage, Stage::Searching { .. }) == (side == Side::Target))
    }

    /// Since when the target has accepted nothing, and why. `trouble` is what the client reports.
    pub(super) fn outage(&self, trouble: Option<&str>, now: Now) -> Option<(Instant, String)> {
        let is_searching = matches!(self.stage, Stage::Searching { .. });
        let (since, why) = self.outage.current(is_searching || !self.writer.is_empty(), now)?;
        Some((since, format!("{}{}", trouble.filter(|_| is_searching).unwrap_or(why), self.recovery.remedy())))
    }

    fn state(&self) -> CopyState {
        let read = match &self.stage {
            Stage::Copying(reader) if !reader.is_skipping() => Some(reader.position.next_offset),
            _ => None,
        };
        let head = self.floor.next_offset.max(read.unwrap_or(NextOffset::ZERO));
        let floor = if bug::is(Bug::CommitsAhead) { Position { next_offset: head, ..self.floor } } else { self.floor };
        CopyState { floor, head, is_writing: !self.writer.is_empty(), is_settled: true, is_counted: read.is_some() }
    }
}

impl crate::lane::Partition for Partition {
    fn claim(&mut self) -> &mut Claim {
        &mut self.claim
    }

    fn copy_state(&self) -> CopyState {
        self.state()
    }

    fn trail(&mut self) -> Option<Trail> {
        self.claim.is_claimed().then(|| self.recovery.keep_trail())
    }
}
