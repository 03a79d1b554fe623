//! The state machine of one partition. It does no I/O: it takes an event and the time, and returns requests.
//!
//! ```text
//!            may copy, and             the target's              the source fails, or a
//!            nothing in flight         records are known         record cannot be written
//!   Stopped ──────────────> Searching ──────────────> Copying ──────────────────────────> Draining
//!      ^                        │                        │                                   │ all earlier
//!      └────────────────────────┴────────────────────────┴───────────────────────────────────┘ batches are written
//!         a write has failed, or the claim allows no copying
//! ```
//!
//! Identical offsets add the stage `Comparing`. They also add *filling* within `Copying` and `Draining`: batches wait
//! while `Gaps` brings the target to the source offset of the next record. The state for both is in `IdenticalOffsets`.
//!
//! ```text
//!   Stopped or Searching ── the target has records of unknown origin or position ──> Comparing ──> Stopped
//!
//!                    the next record is past the target's
//!                    end offset, and no batch is in flight
//!   sending batches ───────────────────────────────────────> filling ── an error, an unexpected offset, ──> Stopped
//!          ^                                                    │       or another owner may still write
//!          └──────── the gap is filled, or is given up ─────────┘
//! ```
//!
//! A failed batch is never simply retried: after each stop, a *search* fetches the target to find out which records
//! have arrived. It starts at an *offset sync*, which is a source offset with its target offset and sequence.
//!
//! A *lane* is the thread that runs several partitions. The *claim* tracks whether this worker is the partition's
//! *owner*, which alone may copy it; it *holds* the partition while an error prevents copying. A *grant* is the
//! controller's assignment. Gaps are filled with transaction *markers*, or with *fillers*: placeholder records that are
//! deleted afterwards.
//!
//! Invariant: the acked offset moves past a batch only when the target has acknowledged it and all earlier ones.

mod rolling;
mod rules;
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
use kafka_core::batch::{Codec, SequencedBatch};
use kafka_core::client::batches::{Event as Response, FetchPosition, Fetched, LogOperation, RequestId, Written};
use kafka_core::client::record::PartitionIndex;
use kafka_core::error::{Error, ErrorKind};
use kafka_core::transform::SchemaUse;
use tokio::time::Instant;
use tracing::Level;

use super::fetch_scheduler::{FetchDemand, Permit};
use super::foreign_markers::ForeignMarkers;
use super::foreign_tail::ForeignTail;
use super::gaps::{Action, GapStatus, Observation, Outcome};
use super::identical_offsets::IdenticalOffsets;
use super::marker_producer::Owner;
use super::memory::{MemoryBudget, Usage};
use super::outage::Outage;
use super::prefix::PrefixComparison;
use super::read_back::{BatchResult, InFlightFetch, WriteResult};
use super::reader::{ReadError, ReadResult, Reader, Work};
use super::recovery::{Recovery, ResumePoint};
use super::search::{Search, SearchResult, Step};
use super::sequence_check::{SequenceCheck, SequenceVisibility};
use super::source_start::SourceStart;
use super::transformer::Transformer;
use super::writer::{Failure, Writer};
use crate::clock::Now;
use crate::crash_point;
use crate::lane::claim::{CheckCause, Claim, ClaimEvent};
use crate::lane::report::{CopyState, Stall};
use crate::offsets::limits::RecordShape;
use crate::schemas::LookupResponse;

/// The backoff before a search after repeated failures, and before a fetch is retried.
const BACKOFF: Backoff = Backoff::from_millis(20, 2_000);
/// Kafka's default for `producer.id.expiration.ms`.
const DEFAULT_PRODUCER_EXPIRY: Duration = Duration::from_secs(86_400);

#[derive(Debug)]
pub struct Partition {
    claim: Claim,
    source: TopicPartition,
    target: TopicPartition,
    transformer: Transformer,
    /// Set from a change of the record rules until this owner has a batch acknowledged.
    before_rule_change: Option<Box<rules::BeforeChange>>,
    stage: Stage,
    /// The target has acknowledged all records below this source offset. This is the offset to commit.
    acked_offset: Position,
    writer: Writer,
    recovery: Recovery,
    sequence_check: SequenceCheck,
    /// Set when the claim succeeds, if offsets are kept identical.
    identical: Option<IdenticalOffsets>,
    source_start: SourceStart,
    /// Whether the partition stays stopped until the acked offset is committed.
    awaits_commit: bool,
    /// Whether the last search has ended with a check of the topic ids, because the target lacked records.
    has_checked_loss: bool,
    /// Set while the transaction markers of other producers at the target are counted.
    foreign_markers: Option<ForeignMarkers>,
    foreign_tail: ForeignTail,
    outage: Outage,
    /// The in-flight fetch of the current stage.
    fetch: Option<RequestId>,
    /// When the last such fetch returned.
    fetched_at: Instant,
    /// The last stable offset in the latest Fetch response from the source.
    source_end: Option<i64>,
    /// No fetch is sent before this time.
    retry_at: Option<Instant>,
    /// Whether fetching is paused until the next acknowledgement, to save memory.
    is_paused: bool,
}

#[derive(Debug)]
enum Stage {
    Stopped,
    /// Records that the target already has are compared with the source; see `IdenticalOffsets::prefix`.
    Comparing,
    /// The search fetches the target from `next_offset` on.
    Searching {
        search: Box<Search>,
        next_offset: i64,
    },
    Copying(Reader),
    /// The batches before the error are still written. The error is reported afterwards.
    Draining(CopyError),
}

/// Why the next record cannot be copied.
#[derive(Debug)]
enum CopyError {
    Source(Error),
    /// The target topic would reject the record.
    Record(Reason, RecordShape),
    /// The batch at this offset would return to the topic that it came from.
    CopyFromTarget(i64),
}

#[derive(Debug)]
pub(super) enum Event {
    Claim(ClaimEvent),
    Client(Response),
    SchemasResolved(LookupResponse),
    /// The time of `Partition::timer` has come.
    Timer,
    /// The lane has work left for the partition's unread batches.
    Read,
    /// The scheduler allows the partition to fetch; see `Context::permit`.
    FetchPermitted,
    /// The lane is short of memory, so the partition must stop fetching.
    Pause,
    /// Pausing has not freed enough memory, so the partition must drop its unsent batches.
    Evict,
    /// The route has reached its rate limit, so the partition must cancel its fetch from the source.
    CancelFetch,
}

#[derive(Debug)]
pub(super) enum Request {
    Fetch(RequestId, Side, FetchPosition),
    /// A fetch from the source under a rate limit, in bytes per second.
    FetchAtRate(RequestId, FetchPosition, u64),
    Write(RequestId, SequencedBatch),
    LogOperation(RequestId, LogOperation),
    ResolveSchemas(RequestId, Vec<SchemaUse>),
    Cancel(RequestId),
}

/// The state of the lane that a partition needs to handle an event, and the queue for its requests.
pub(super) struct Context<'a> {
    pub index: PartitionIndex,
    pub now: Now,
    pub budget: MemoryBudget,
    pub work: &'a mut Work,
    /// Whether the round-trip time to the target is high.
    pub has_high_target_latency: bool,
    /// See `BatchLimits::codec`.
    pub target_codec: Option<Codec>,
    pub permit: Permit,
    pub requests: &'a mut Requests,
    /// The target topics that are known to return sequences. Their other partitions skip the `SequenceCheck`.
    pub topics_with_sequences: &'a mut BTreeSet<TopicName>,
    /// An output for the rate limit: the partition sets it to the size of the batches fetched from the source.
    pub fetched_bytes: Option<usize>,
}

/// The requests that a lane has not sent yet. A request id is a counter, with the partition index in its low 16 bits.
#[derive(Debug, Default)]
pub(super) struct Requests {
    unsent: Vec<Request>,
    count: u64,
}

impl Requests {
    pub(super) fn partition_of(id: RequestId) -> PartitionIndex {
        PartitionIndex(id.0 as u16)
    }

    pub(super) fn drain(&mut self) -> impl Iterator<Item = Request> {
        self.unsent.drain(..)
    }
}

impl Context<'_> {
    /// The id of the next request. It stays the same until one is sent.
    fn next_id(&self) -> RequestId {
        RequestId(self.requests.count << u16::BITS | u64::from(self.index.0))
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
        let source = claim.assignment.grant.partition.source();
        let target = claim.assignment.grant.target();
        Self {
            transformer: Transformer::default(),
            before_rule_change: None,
            claim,
            source,
            target,
            stage: Stage::Stopped,
            acked_offset: Position::at(NextOffset::ZERO),
            writer: Writer::default(),
            recovery: Recovery::default(),
            sequence_check: SequenceCheck::default(),
            identical: None,
            source_start: SourceStart::default(),
            awaits_commit: false,
            has_checked_loss: false,
            foreign_markers: None,
            foreign_tail: ForeignTail::Empty,
            outage: Outage::default(),
            fetch: None,
            source_end: None,
            fetched_at: now.instant,
            retry_at: None,
            is_paused: false,
        }
    }

    pub(super) fn handle(&mut self, event: Event, cx: &mut Context<'_>) {
        let was_diverged = self.diverged_from().is_some();
        match event {
            Event::Client(response) => self.on_response(response, cx),
            Event::Claim(event) => self.on_claim_event(event, cx.now),
            Event::SchemasResolved(response) => self.on_schemas_resolved(response, cx.now),
            Event::Read => self.read(cx),
            Event::Pause => {
                self.is_paused = true;
                self.drop_batches_without_schema();
            }
            Event::Evict => self.stop(cx),
            Event::CancelFetch if !self.reads_target() => cx.cancel(self.fetch.take()),
            Event::CancelFetch | Event::FetchPermitted | Event::Timer => {}
        }
        self.advance(cx);
        if !was_diverged && let Some(from) = self.diverged_from() {
            self.claim.report.log_event(format!("offsets are not identical from offset {from} on"), cx.now);
        }
    }

    /// Passes a response to the component that has sent the request.
    fn on_response(&mut self, response: Response, cx: &mut Context<'_>) {
        self.claim.record_activity();
        match response {
            Response::Fetched { request_id, outcome } if self.fetch == Some(request_id) => {
                self.fetch = None;
                self.fetched_at = cx.now.instant;
                match self.stage {
                    Stage::Searching { .. } => self.on_search_fetched(outcome, cx.now),
                    Stage::Comparing => self.on_comparison_fetched(outcome, cx),
                    _ => self.on_source_fetched(outcome, cx),
                }
            }
            response if self.is_target_check(response.request_id()) => self.on_target_check_response(response, cx.now),
            Response::Fetched { request_id, outcome } if self.sequence_check.has_requested(request_id) => {
                if let Some(result) = self.sequence_check.on_fetched(request_id, outcome) {
                    self.set_sequence_visibility(result, cx.now);
                    if result == SequenceVisibility::Returned {
                        cx.topics_with_sequences.insert(self.target.topic.clone());
                    }
                }
            }
            Response::Fetched { request_id, outcome } => self.on_read_back(request_id, outcome, cx),
            Response::Written { request_id, outcome } => self.on_written(request_id, outcome, cx),
        }
    }

    /// Passes an event to the claim. When the claim succeeds, the partition starts from its committed offset.
    fn on_claim_event(&mut self, event: ClaimEvent, now: Now) {
        self.pass_foreign_tail(now);
        let Some(start) = self.claim.handle(event, self.state(), now) else { return };
        let offset_syncs = start.offset_syncs.expect("a claim of the batch engine always has offset syncs");
        self.acked_offset = start.position;
        self.writer.tag = self.claim.assignment.origin_tag();
        self.recovery = Recovery::new(offset_syncs, self.writer.tag);
        self.identical = IdenticalOffsets::new(&offset_syncs, now);
        if self.identical.is_some() {
            self.writer.limits.splits_at_gaps = true;
        }
        self.begin_comparison(false);
        self.on_rules_claimed(now);
        if offset_syncs.hides_sequences {
            self.set_sequence_visibility(SequenceVisibility::Hidden, now);
        }
    }

    /// Makes the state transitions and sends the requests that are possible after an event.
    fn advance(&mut self, cx: &mut Context<'_>) {
        if self.hides_origin() && matches!(self.stage, Stage::Copying(_) | Stage::Draining(_)) {
            self.hold_for_hidden_origin(cx.now);
        }
        if !self.claim.may_copy() {
            self.stop(cx);
        }
        if self.claim.is_release_overdue(cx.now) {
            // The deadline for releasing the partition has passed. The next owner finds out what has arrived.
            self.writer.clear();
            self.notify_gaps(Observation::RequestsAbandoned, cx.now);
        }
        self.apply_pending_rules(cx);
        self.advance_sequence_check(cx);
        self.send_batches(cx);
        self.fill_gap(cx);
        if !self.is_writing() {
            self.on_writes_finished(cx);
        }
        self.observe_gap_pace(cx.now);
        self.claim.advance(self.state(), cx.now);
        if self.retry_at.is_some_and(|retry_at| retry_at <= cx.now.instant) {
            self.retry_at = None;
        }
        if self.retry_at.is_none() {
            self.send_fetches(cx);
        }
        self.send_target_checks(cx);
        self.send_schema_lookup(cx);
    }

    /// Stops fetching and drops the unsent batches. The responses to in-flight batches are still handled.
    fn stop(&mut self, cx: &mut Context<'_>) {
        self.stage = Stage::Stopped;
        self.writer.drop_unsent();
        self.source_start = SourceStart::default();
        self.transformer.schema_ids.stop_waiting();
        self.cancel_target_checks(cx);
        cx.cancel(self.fetch.take());
    }

    /// Makes the state transitions that must wait until no batch is unsent or in flight.
    fn on_writes_finished(&mut self, cx: &mut Context<'_>) {
        self.is_paused = false;
        cx.cancel(self.writer.read_back.clear());
        if let Stage::Copying(reader) = &self.stage
            && !reader.is_skipping()
            && self.gap_status().allows_write_at(reader.position.next_offset.0)
        {
            // Offsets without records need no acknowledgement.
            let position = reader.position;
            self.advance_acked_offset(position);
            if self.transformer.can_leave_out_records() || self.passes_foreign_records() {
                self.recovery.on_records_filtered(position.next_offset.0, self.writer.next_sequence());
            }
        }
        if let Stage::Draining(_) = self.stage {
            match std::mem::replace(&mut self.stage, Stage::Stopped) {
                Stage::Draining(CopyError::Source(error)) => self.claim.source_failed(&error, self.state(), cx.now),
                Stage::Draining(CopyError::Record(reason, record)) => {
                    self.claim.hold(reason, Some(record), self.state(), cx.now);
                }
                Stage::Draining(CopyError::CopyFromTarget(offset)) => {
                    self.hold_for_returning_copy(offset, cx.now);
                }
                _ => {}
            }
        }
        if matches!(self.stage, Stage::Stopped) && self.claim.may_copy() && !self.sequence_check.is_awaited() {
            self.awaits_commit = self.awaits_commit && !self.claim.is_committed(self.state());
            if self.prefix().is_some() {
                self.stage = Stage::Comparing;
            } else if !self.awaits_commit {
                self.start_search(cx);
            }
        }
    }

    fn advance_acked_offset(&mut self, position: Position) {
        if position.next_offset > self.acked_offset.next_offset {
            self.acked_offset = position;
        }
    }

    /// Sends the next fetch of the current stage, and the fetch for batches that must be read back.
    fn send_fetches(&mut self, cx: &mut Context<'_>) {
        if let Some(offset) = self.writer.read_back.next_fetch(cx.next_id()) {
            self.outage.record_wait(None, cx.now);
            cx.send(Request::Fetch(cx.next_id(), Side::Target, target_position(offset)));
        }
        if self.is_paused && matches!(self.stage, Stage::Copying(_)) {
            cx.cancel(self.fetch.take());
            return;
        }
        if self.fetch.is_some() {
            return;
        }
        let (side, position) = match &self.stage {
            Stage::Searching { next_offset, .. } => (Side::Target, target_position(*next_offset)),
            Stage::Copying(reader) if self.may_fetch(cx.budget) => {
                (Side::Source, self.source_start.position().unwrap_or(reader.fetch_position()))
            }
            _ => match self.comparison() {
                Some(prefix) => (prefix.side(), prefix.position()),
                None => return,
            },
        };
        let id = cx.next_id();
        let request = match (side, cx.permit) {
            (Side::Target, _) | (_, Permit::Unlimited) => Request::Fetch(id, side, position),
            (_, Permit::Limited { bytes_per_second }) => Request::FetchAtRate(id, position, bytes_per_second),
            (_, Permit::Wait) => return,
        };
        cx.send(request);
        self.fetch = Some(id);
    }

    fn reader(&self) -> Option<&Reader> {
        if let Stage::Copying(reader) = &self.stage { Some(reader) } else { None }
    }

    fn may_fetch(&self, budget: MemoryBudget) -> bool {
        !self.claim.assignment.grant.ends_before(self.acked_offset.next_offset.0)
            && !self.reader().is_some_and(Reader::has_unread)
            && self.writer.unsent_bytes() <= budget.free_bytes
            && !self.gap_status().is_moving_log_start
            && !self.transformer.schema_ids.is_waiting()
    }
}

fn target_position(offset: i64) -> FetchPosition {
    FetchPosition { offset, leader_epoch: None, returns_at_end: true }
}

/// Searching.
impl Partition {
    fn start_search(&mut self, cx: &mut Context<'_>) {
        let search = match &self.identical {
            Some(identical) => {
                let diverged = identical.gaps.status().diverged;
                self.recovery.search_with_identical_offsets(diverged, self.claim.limits().compacted)
            }
            None => self.recovery.search(),
        };
        let search = search.with_hidden_sequences(self.hides_sequences());
        let next_offset = search.first_fetch_offset();
        self.stage = Stage::Searching { search: Box::new(search), next_offset };
        self.outage.record_wait(None, cx.now);
        if self.outage.failures > 1 {
            let backoff = BACKOFF.jittered(self.outage.failures, &self.target);
            self.retry_at = self.retry_at.max(Some(cx.now.instant + backoff));
        }
    }

    fn on_search_fetched(&mut self, outcome: Result<Fetched, Error>, now: Now) {
        if self.hides_origin()
            && let Ok(fetched) = &outcome
        {
            if self.shows_last_copy(fetched) {
                self.set_sequence_visibility(SequenceVisibility::Returned, now);
            } else {
                self.hold_for_hidden_origin(now);
            }
            // This search would take the records of applications for copies.
            self.stage = Stage::Stopped;
            return;
        }
        let Stage::Searching { search, next_offset } = &mut self.stage else { return };
        match outcome {
            Ok(fetched) => match search.on_fetched(fetched) {
                Step::Fetch(offset) => {
                    *next_offset = offset;
                    self.outage.on_search_progress(now);
                }
                Step::Retry => self.on_empty_target_response(now),
                Step::Done(result) => self.on_search_done(result, now),
            },
            Err(error) if error.kind == ErrorKind::TopicDenied => self.on_search_denied(now),
            // The thread that commits offsets also checks the topic, and holds the partition if it is missing.
            Err(error) => {
                self.outage.record_wait(Some(error.to_string()), now);
                self.retry_at = Some(now.instant + BACKOFF.max);
            }
        }
    }

    fn on_search_denied(&mut self, now: Now) {
        let newest = self.recovery.offset_syncs().newest();
        self.notify_gaps(Observation::SearchDenied(newest), now);
        let must_fill_before_first_record = newest.sequence == 0 && newest.target < newest.source;
        if self.identical.is_some() && must_fill_before_first_record {
            let text = "identical offsets need Read on the target topic; grant it, or set --offsets translated";
            self.claim.hold(Reason::Waiting { text: text.to_owned() }, None, self.state(), now);
            return;
        }
        let resume = self.recovery.resume_without_search(self.acked_offset, &mut self.claim.report, now);
        self.resume(resume, now);
    }

    fn on_search_done(&mut self, result: SearchResult, now: Now) {
        self.outage.on_search_ended(now);
        let has_checked_loss = std::mem::take(&mut self.has_checked_loss);
        if !has_checked_loss && self.recovery.shows_loss(&result) {
            // A new topic with the same name looks like a loss, and must not get the records again.
            self.has_checked_loss = true;
            self.claim.require_check(CheckCause::TargetLoss(now.instant));
            return;
        }
        if result.has_seen_sequence {
            self.set_sequence_visibility(SequenceVisibility::Returned, now);
        }
        if self.is_rolling() {
            self.sequence_check.repeat(now.instant);
        }
        self.record_searched_records(&result);
        if let Some(identical) = &mut self.identical {
            // A reverse route starts at an offset, and the records before it are the originals.
            let earlier_records_diverge = !matches!(self.claim.assignment.grant.start, StartPosition::Offset(_));
            identical.gaps.after_search(&result, earlier_records_diverge, now);
        }
        if let Some(offsets) = result.placement.offsets_to_compare.clone() {
            self.recovery.start_comparison(offsets);
            self.begin_comparison(true);
            self.stage = Stage::Comparing;
            return;
        }
        let ends_with_marker = result.placement.last_own_header.is_some_and(|header| header.is_control());
        let resume = self.recovery.resume_after_search(result, self.acked_offset, &mut self.claim.report, now);
        if resume.needs_new_producer && ends_with_marker {
            self.warn_of_emptied_markers(now);
        }
        self.resume(resume, now);
    }

    /// Handles a Fetch response from the target that has no batch, although the fetch offset is below the end offset.
    fn on_empty_target_response(&mut self, now: Now) {
        self.outage.record_wait(Some(format!("{} returns no records below its end", self.target)), now);
        self.retry_at = Some(now.instant + BACKOFF.first);
    }

    fn resume(&mut self, ResumePoint { next_sequence, needs_new_producer, reader }: ResumePoint, now: Now) {
        self.writer.start(next_sequence, needs_new_producer);
        if !reader.is_skipping() {
            self.continue_at(reader.position, now);
        }
        self.stage = Stage::Copying(reader.with_filter_of(&self.claim.assignment));
        self.skip_purged_records(now);
    }

    /// Called when it is known that the target lacks the records from `position` on.
    fn continue_at(&mut self, position: Position, now: Now) {
        let reason = self.recovery.take_recopy_reason();
        if let Some(cause) = &reason {
            self.claim.report.on_rewind(cause, position.next_offset, self.acked_offset.next_offset, now);
        }
        if !self.writer.is_empty() {
            return;
        }
        if reason.is_some() && self.recovery.has_lost_records() {
            self.acked_offset = Position::at(position.next_offset);
        } else {
            // The acked offset can already be higher, past offsets without records.
            self.advance_acked_offset(position);
        }
    }
}

/// Copying.
impl Partition {
    fn on_source_fetched(&mut self, outcome: Result<Fetched, Error>, cx: &mut Context<'_>) {
        let Stage::Copying(reader) = &self.stage else { return };
        let now = cx.now;
        let fetched = match outcome {
            Ok(fetched) => fetched,
            Err(error) => {
                self.stage = Stage::Draining(CopyError::Source(error));
                return;
            }
        };
        let next_offset = reader.position.next_offset.0;
        let Fetched { log_start_offset, last_stable_offset, .. } = fetched;
        self.source_end = Some(last_stable_offset);
        if self.recovery.were_copied(next_offset..log_start_offset) {
            self.on_source_deleted(next_offset..log_start_offset, now);
            return;
        }
        let is_before_first_copy =
            self.writer.next_sequence().sequence == 0 && self.writer.is_empty() && !reader.is_skipping();
        let has_end_offset = self.claim.assignment.grant.ends_before(i64::MAX);
        if is_before_first_copy && !has_end_offset {
            let should_copy = self.follow_source_start(next_offset, &fetched, cx);
            if !should_copy {
                return;
            }
        }
        if fetched.batches.is_empty() && !(log_start_offset..=last_stable_offset).contains(&next_offset) {
            self.on_offset_out_of_range(next_offset, &fetched);
            return;
        }
        let Stage::Copying(reader) = &mut self.stage else { return };
        if fetched.batches.is_empty() {
            self.retry_at = Some(now.instant + BACKOFF.first);
        }
        if !reader.is_skipping()
            && let Some(identical) = &mut self.identical
        {
            // The target of a reverse route has the earlier records from the start.
            let has_copies =
                self.writer.next_sequence().sequence > 0 || self.recovery.offset_syncs().first().target > 0;
            if let Err(reason) = identical.admit(&fetched, next_offset, has_copies, self.claim.limits()) {
                self.claim.hold(reason, None, self.state(), now);
                return;
            }
        }
        reader.accept(fetched, cx.budget.detaches_batches);
        cx.fetched_bytes = Some(reader.unread_bytes());
        let is_source_behind = next_offset >= last_stable_offset && reader.is_skipping();
        let has_timed_out = self.recovery.track_source_behind(is_source_behind, now);
        if has_timed_out {
            self.on_mismatch("the source lacks records that the target has", cx);
            return;
        }
        self.read(cx);
    }

    /// Passes as many unread batches to the writer as this turn has work left for.
    fn read(&mut self, cx: &mut Context<'_>) {
        let Stage::Copying(reader) = &mut self.stage else { return };
        let from = reader.position.next_offset;
        self.writer.limits.codec = cx.target_codec;
        let result = reader.read(self.writer.limits, &mut self.transformer, cx.work, cx.budget.detaches_batches);
        self.enqueue(result, from, cx);
    }

    fn on_offset_out_of_range(&mut self, next_offset: i64, fetched: &Fetched) {
        let text = format!(
            "{} has offsets {} to {}, not {next_offset}",
            self.source, fetched.log_start_offset, fetched.last_stable_offset
        );
        self.stage = Stage::Draining(CopyError::Source(Error::new(ErrorKind::OffsetOutOfRange, text)));
    }

    /// Called when the source has deleted offsets that were copied before.
    fn on_source_deleted(&mut self, offsets: Range<i64>, now: Now) {
        let Stage::Copying(reader) = &mut self.stage else { return };
        let position = Position::at(NextOffset(offsets.end));
        self.recovery.on_source_deleted(offsets, &mut self.claim.report, now);
        if reader.is_skipping() {
            let loss = self.recovery.take_recopy_reason();
            let cause = loss.as_deref().unwrap_or("the source has deleted records that the target has");
            let resume = self.recovery.copy_again(cause, &mut self.claim.report);
            self.resume(resume, now);
        } else {
            reader.position = position;
            self.continue_at(position, now);
        }
    }

    /// Passes the batches that were read from the source offset `from` on to the writer.
    fn enqueue(&mut self, result: ReadResult, mut from: NextOffset, cx: &mut Context<'_>) {
        let now = cx.now;
        let ReadResult { skipped_to, pending_batches, error, timestamp_ms, left_out_timestamp_ms, .. } = result;
        if let Some(position) = skipped_to {
            from = position.next_offset;
            let before = self.recovery.offset_syncs().newest();
            let has_found_successor = self.writer.next_sequence().producer != self.recovery.offset_syncs().producer;
            self.recovery.on_skipped(from.0, self.writer.next_sequence());
            let after = self.recovery.offset_syncs().newest();
            self.notify_gaps(Observation::RecordsSkipped { from: before, to: after }, now);
            if has_found_successor {
                self.replace_untagged_successor();
            }
            self.continue_at(position, now);
            if self.transformer.pending_rules.is_some() {
                // The following records are read again, by the new rules.
                return;
            }
        }
        self.claim.report.on_read(timestamp_ms, false, now);
        for pending in pending_batches {
            crash_point::pass("after-poll");
            // A batch below the acked offset means that the target has lost records, so the acked offset is rewound.
            // This can only happen for the first batch, which begins at `from`.
            if pending.last_offset < self.acked_offset.next_offset.0 {
                self.acked_offset = Position::at(from);
            }
            // Only single records are validated here; the writer splits a larger batch if the target rejects it.
            // Timestamps are left to the target, because our clock may be wrong.
            if let Some(record) = pending.single_record()
                && let Some(reason) = self.claim.limits().refusal(&record, now.wall_ms)
            {
                self.stage = Stage::Draining(CopyError::Record(reason, record));
                return;
            }
            self.claim.report.on_read(pending.timestamp_ms(), self.writer.is_empty(), now);
            self.writer.push(pending);
        }
        if self.writer.is_empty() {
            // The last copy can be weeks old, which says nothing about the next record.
            self.claim.report.on_read(left_out_timestamp_ms, false, now);
        }
        match error {
            Some(ReadError::RecordMismatch) => self.on_mismatch("the source has other records than the target", cx),
            Some(ReadError::Damaged(damaged)) => {
                let error = Error::new(ErrorKind::Corrupt, format_args!("{}: {damaged}", self.source));
                self.stage = Stage::Draining(CopyError::Source(error));
            }
            Some(ReadError::CopyFromTarget(offset)) => self.stage = Stage::Draining(CopyError::CopyFromTarget(offset)),
            Some(ReadError::Unresolved { .. }) | None => {}
        }
    }

    fn send_batches(&mut self, cx: &mut Context<'_>) {
        // A target that hides sequences may not check them either.
        self.writer.producer_expiry =
            if self.hides_sequences() { Some(Duration::ZERO) } else { self.claim.producer_expiry() };
        if let Some(producer) = self.writer.switch_producer_if_retired() {
            self.recovery.on_producer_switched(producer);
        }
        // Until a rewind is committed, the leader or the next owner could take new copies for the lost ones. A new producer
        // id is safe, and waits only because it resets the count.
        if self.recovery.offset_syncs().rewinds() != self.claim.committed_rewinds() {
            self.claim.record_activity();
            return;
        }
        // Each batch whose producer id is hidden would come back through the opposite route.
        let awaits_sequence_check = self.is_rolling() && self.sequence_check.is_awaited();
        while !awaits_sequence_check && !self.awaits_filling() {
            let base_sequence = self.writer.next_sequence().sequence;
            let Some(batch) = self.writer.next_batch(cx.next_id(), cx.has_high_target_latency, cx.now) else { break };
            let records = self.writer.next_sequence().sequence - base_sequence;
            self.notify_gaps(Observation::BatchSent { records }, cx.now);
            if self.recovery.reads_back() {
                self.writer.read_back.on_sent(cx.next_id(), &batch);
            }
            self.sequence_check.on_sent(cx.next_id(), &batch);
            cx.send(Request::Write(cx.next_id(), batch));
            crash_point::pass("after-produce");
        }
        if self.writer.is_exhausted() {
            // Stopping causes a search. It is the last chance to detect lost records of this producer id.
            self.recovery.on_exhausted(self.writer.next_sequence());
            self.stop(cx);
        }
    }

    fn on_written(&mut self, id: RequestId, outcome: Result<Written, Error>, cx: &mut Context<'_>) {
        let fill_outcome = self.identical.as_mut().and_then(|identical| identical.on_written(id, &outcome, cx.now));
        if let Some(outcome) = fill_outcome {
            self.on_fill_outcome(outcome, cx);
            return;
        }
        if !self.writer.awaits(id) {
            return;
        }
        let offset = outcome.as_ref().ok().map(|written| written.offset);
        if let Some(offset) = offset {
            self.recovery.on_copy_at(offset);
        }
        if let Some(offset) = self.sequence_check.on_written(id, offset, cx.next_id(), cx.now.instant) {
            cx.send(Request::Fetch(cx.next_id(), Side::Target, target_position(offset)));
        }
        let result = match outcome {
            Ok(written) if self.recovery.needs_search(written) => Err(ErrorKind::ProducerFatal),
            Ok(written) => Ok(written),
            Err(error) => {
                self.claim.report.log(Level::DEBUG, format!("a batch was not written: {error}"), None);
                self.outage.record_wait(Some(error.to_string()), cx.now);
                Err(error.kind)
            }
        };
        if let Some(result) = self.writer.read_back.on_response(id, result) {
            self.on_write_result(id, result, cx);
        }
    }

    fn on_read_back(&mut self, id: RequestId, outcome: Result<Fetched, Error>, cx: &mut Context<'_>) {
        let fetched = match outcome {
            Ok(fetched) => fetched,
            Err(error) => {
                self.outage.record_wait(Some(error.to_string()), cx.now);
                // With an empty log, the batches count as failed, and a search follows.
                Fetched::default()
            }
        };
        let Some(results) = self.writer.read_back.on_fetched(id, fetched) else {
            self.on_empty_target_response(cx.now);
            return;
        };
        for BatchResult { id, result } in results {
            self.on_write_result(id, result, cx);
        }
    }

    /// Handles the final result of a batch, which comes from its Produce response or from reading it back.
    fn on_write_result(&mut self, id: RequestId, result: WriteResult, cx: &mut Context<'_>) {
        self.writer.on_response(id, result);
        while let Some(acked) = self.writer.take_acked(cx.has_high_target_latency, cx.now) {
            let leader_epoch = acked.leader_epoch.or(self.acked_offset.leader_epoch);
            self.acked_offset = Position { next_offset: NextOffset(acked.offset_sync.source), leader_epoch };
            self.recovery.on_acked(acked.offset_sync, self.writer.next_sequence().producer);
            let records_in_flight = self.writer.records_in_flight();
            self.notify_gaps(Observation::BatchAcked { batch: &acked, records_in_flight }, cx.now);
            self.claim.acknowledged(acked.records, acked.bytes, cx.now);
            self.before_rule_change = None;
            self.outage = Outage::default();
            self.is_paused = false;
        }
        if let Some(failure) = self.writer.take_failure() {
            self.on_write_failed(failure, cx);
        }
    }

    fn on_write_failed(&mut self, failure: Failure, cx: &mut Context<'_>) {
        self.stop(cx);
        if !failure.is_record_error() || failure.kind == ErrorKind::PolicyViolation {
            self.outage.failures += 1;
        }
        if failure.kind == ErrorKind::ProducerFatal {
            self.recovery.on_refused(failure.base_sequence);
        }
        if failure.kind == ErrorKind::UnsupportedCodec {
            self.on_codec_refused(failure.codec, cx.now);
        }
        if failure.may_be_accepted_twice(self.writer.producer_expiry, cx.now) {
            self.recovery.await_replicas();
        }
        if failure.is_permanent()
            && let Some(refusal) = self.claim.on_write_refused(failure.kind, failure.last_offset)
        {
            let record = failure.record_with_refused_timestamp();
            let violated_limit = record.and_then(|record| self.claim.limits().refusal(&record, cx.now.wall_ms));
            self.claim.hold(violated_limit.unwrap_or(refusal), record, self.state(), cx.now);
        }
    }

    fn on_codec_refused(&mut self, codec: Codec, now: Now) {
        let Some(substitute) = self.writer.limits.refused_codecs.insert(codec) else {
            let text = "the target refuses batches with each codec, and without one; set message.format.version of \
                        the target topic to 0.11 or later; for details: `replisome cluster check NAME`";
            self.claim.hold(Reason::Waiting { text: text.to_owned() }, None, self.state(), now);
            return;
        };
        let text = format!("the target refuses the codec {}; using {} instead", codec.name(), substitute.name());
        self.claim.report.log_deduplicated(Level::INFO, text, None);
    }
}

/// Identical offsets.
impl Partition {
    fn gap_status(&self) -> GapStatus {
        self.identical.as_ref().map(|identical| identical.gaps.status()).unwrap_or_default()
    }

    /// The unfinished comparison, in any stage.
    fn prefix(&self) -> Option<&PrefixComparison> {
        self.identical.as_ref()?.prefix.as_deref()
    }

    fn notify_gaps(&mut self, observation: Observation<'_>, now: Now) {
        if let Some(identical) = &mut self.identical {
            identical.gaps.observe(observation, now);
        }
    }

    /// Whether the next unsent batch must wait until a gap before it is filled.
    fn awaits_filling(&self) -> bool {
        self.writer.next_offset().is_some_and(|offset| !self.gap_status().allows_write_at(offset))
    }

    /// Fills the target up to the source offset of the next unsent batch, or up to the fetch position if there is none.
    fn fill_gap(&mut self, cx: &mut Context<'_>) {
        let Some(IdenticalOffsets { gaps, .. }) = &mut self.identical else { return };
        if self.writer.records_in_flight() > 0 && !bug::is(Bug::EarlyMarkers) {
            return;
        }
        let fill_until = match &self.stage {
            Stage::Copying(reader) if !reader.is_skipping() || gaps.status().is_moving_log_start => {
                self.writer.next_offset().or(Some(reader.position.next_offset.0))
            }
            Stage::Draining(_) => self.writer.next_offset(),
            _ => None,
        };
        let Some(fill_until) = fill_until else { return };
        let id = cx.next_id();
        let owner = Owner {
            assignment: &self.claim.assignment,
            next_sequence: self.writer.next_sequence(),
            is_compacted: self.claim.limits().compacted,
            producer_expiry: self.claim.producer_expiry().unwrap_or(DEFAULT_PRODUCER_EXPIRY),
        };
        match gaps.before_write(fill_until, id, owner, cx.now) {
            Some(Action::Write(fillers)) => cx.send(Request::Write(id, fillers)),
            Some(Action::LogOperation(operation)) => cx.send(Request::LogOperation(id, operation)),
            Some(Action::ChangeProducer) => {
                let successor = self.writer.switch_producer();
                self.recovery.on_producer_switched(successor);
                if self.writer.next_offset().is_none() && self.source_end.is_none_or(|end| fill_until >= end) {
                    self.warn_of_emptied_markers(cx.now);
                }
                self.fill_gap(cx);
                return;
            }
            Some(Action::Search(at)) => {
                self.stop(cx);
                self.retry_at = Some(at);
            }
            None => return,
        }
        self.claim.report.on_read(None, self.writer.is_empty(), cx.now);
    }

    fn on_fill_outcome(&mut self, outcome: Outcome, cx: &mut Context<'_>) {
        match outcome {
            Outcome::Progress => self.on_fill_progress(cx.now),
            Outcome::FilledUntil(offset) | Outcome::LogStartMoved { offset, .. } => {
                self.recovery.on_filled(offset);
                self.on_fill_progress(cx.now);
            }
            Outcome::DeletionAllowed => {}
            Outcome::Failed(cause) => {
                self.claim.report.log(Level::DEBUG, format!("a gap was not filled: {cause}"), None);
                self.outage.record_wait(Some(cause), cx.now);
                self.outage.failures += 1;
                self.stop(cx);
            }
            Outcome::Denied(text) => self.claim.hold(Reason::Waiting { text }, None, self.state(), cx.now),
            Outcome::GivenUp(cause) => {
                self.claim.report.log_event(cause, cx.now);
                // A new producer id shows the next owner that the following records may not have their source offsets.
                self.writer.retire_producer();
            }
        }
    }

    fn observe_gap_pace(&mut self, now: Now) {
        let Some(IdenticalOffsets { gaps, gap_pace, .. }) = &mut self.identical else { return };
        let status = gaps.status();
        let end = self.source_end.max(self.claim.report.source_end.map(|end| end.last_stable.0));
        let uncopied = self.acked_offset.next_offset.0..end.unwrap_or(0);
        // A long gap is reported with `offsets_to_fill`.
        gap_pace.observe(status.has_request_in_flight && status.offsets_to_fill == 0, uncopied, now.instant);
    }

    fn on_fill_progress(&mut self, now: Now) {
        self.outage = Outage::default();
        self.claim.report.progressed_at = now.instant;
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
            self.claim.report.log_event(text, now);
        }
    }

    fn diverged_from(&self) -> Option<i64> {
        let diverged = self.gap_status().diverged;
        (!diverged.is_empty()).then_some(diverged.from)
    }

    /// Adds what this owner has found out about the target, for the commit or the progress report.
    fn with_target_state(&self, mut offset_syncs: OffsetSyncs) -> OffsetSyncs {
        let status = self.identical.as_ref().map(|identical| identical.gaps.status());
        offset_syncs.diverged = status.map(|status| status.diverged_range_to_commit(offset_syncs.first()));
        offset_syncs.hides_sequences = self.hides_sequences();
        offset_syncs
    }
}

/// Some targets *hide sequences*: they return batches without the producer id or sequence that was written.
impl Partition {
    fn hides_sequences(&self) -> bool {
        self.sequence_check.result == SequenceVisibility::Hidden
    }

    fn set_sequence_visibility(&mut self, result: SequenceVisibility, now: Now) {
        if result == SequenceVisibility::Hidden && !self.hides_sequences() {
            let text = "delivery is at-least-once: the target does not return the producer ids and sequences of \
                        batches, so records can arrive twice after a failure";
            self.claim.report.log_deduplicated(Level::WARN, text, None);
            self.claim.offset_syncs_changed(now);
        }
        self.sequence_check.result = result;
    }

    fn advance_sequence_check(&mut self, cx: &mut Context<'_>) {
        if self.sequence_check.result == SequenceVisibility::Unknown
            && cx.topics_with_sequences.contains(&self.target.topic)
        {
            self.set_sequence_visibility(SequenceVisibility::Returned, cx.now);
        }
        self.sequence_check.advance(cx.now.instant);
        if self.claim.is_release_overdue(cx.now) || self.claim.is_stopping() && !self.sequence_check.is_awaited() {
            for fetch in self.sequence_check.cancel() {
                cx.cancel(Some(fetch));
            }
        }
    }
}

/// Queries for the lane.
impl Partition {
    /// Returns `None` unless the partition is ready to fetch from the source.
    pub(super) fn fetch_demand(&self, budget: MemoryBudget) -> Option<FetchDemand> {
        if self.fetch.is_some() || self.retry_at.is_some() {
            return None;
        }
        let has_lag = match (&self.stage, self.prefix()) {
            (Stage::Comparing, Some(prefix)) if prefix.side() == Side::Source => !prefix.is_target_ahead(),
            (Stage::Copying(reader), _) if !self.is_paused && self.may_fetch(budget) => {
                let end = self.source_end.max(self.claim.report.source_end.map(|end| end.last_stable.0))?;
                end > reader.position.next_offset.0
            }
            _ => return None,
        };
        Some(if has_lag { FetchDemand::Lagging } else { FetchDemand::CaughtUp })
    }

    /// Whether the partition needs an `Event::Read`.
    pub(super) fn wants_to_read(&self) -> bool {
        self.reader().is_some_and(Reader::has_unread) && !self.transformer.schema_ids.is_waiting()
    }

    pub(super) fn route(&self) -> &RouteName {
        &self.claim.assignment.grant.partition.route
    }

    pub(super) fn topic_partition(&self, side: Side) -> &TopicPartition {
        if side == Side::Source { &self.source } else { &self.target }
    }

    /// When the partition needs its next `Event::Timer`.
    pub(super) fn timer(&self, now: Now) -> Option<Instant> {
        let fillers = self.identical.as_ref().and_then(|identical| identical.returned_fillers.timer(now));
        let schemas = self.transformer.schema_ids.timer();
        [self.retry_at, self.claim.deadline(now), self.sequence_check.deadline(), fillers, schemas]
            .into_iter()
            .flatten()
            .min()
    }

    pub(super) fn usage(&self, now: Now) -> Usage {
        let since_last_fetch = now.instant.saturating_duration_since(self.fetched_at);
        let waits_only_for_lane = self.writer.is_empty() && self.wants_to_read();
        Usage {
            bytes: self.writer.bytes() + self.reader().map_or(0, Reader::unread_bytes),
            is_paused: self.is_paused,
            since_last_ack: if waits_only_for_lane {
                Duration::ZERO
            } else {
                self.claim.report.time_since_progress(now)
            },
            since_last_fetch,
        }
    }

    /// The in-flight fetch of the current stage, if it goes to this cluster.
    pub(super) fn in_flight_fetch(&self, side: Side) -> Option<RequestId> {
        self.fetch.filter(|_| self.reads_target() == (side == Side::Target))
    }

    /// The in-flight fetch for the next records to copy.
    pub(super) fn in_flight_copy_fetch(&self) -> Option<InFlightFetch> {
        let Stage::Copying(reader) = &self.stage else { return None };
        if self.source_start.position().is_some() {
            return None;
        }
        Some(InFlightFetch { id: self.fetch?, offset: reader.position.next_offset.0 })
    }

    fn reads_target(&self) -> bool {
        matches!(self.stage, Stage::Searching { .. })
            || self.comparison().is_some_and(|prefix| prefix.side() == Side::Target)
    }

    /// Since when the target has accepted nothing, and why. `client_error` is the last error of the Kafka client.
    pub(super) fn outage(&self, client_error: Option<&str>, now: Now) -> Option<Stall> {
        let is_searching = self.reads_target();
        let since = self.outage.since(is_searching || self.is_writing(), now)?;
        let cause = match client_error {
            Some(error) if is_searching => error,
            _ => self.outage.cause(),
        };
        Some(Stall { since, cause: format!("{cause}{}", self.recovery.remedy()) })
    }

    /// Whether a batch is unsent, or a write to the target is in flight.
    fn is_writing(&self) -> bool {
        !self.writer.is_empty() || self.gap_status().has_request_in_flight
    }

    fn state(&self) -> CopyState {
        let fetch_offset = match &self.stage {
            Stage::Copying(reader) if !reader.is_skipping() => Some(reader.position.next_offset),
            _ => None,
        };
        let read_offset = self.acked_offset.next_offset.max(fetch_offset.unwrap_or(NextOffset::ZERO));
        let mut acked_offset = self.acked_offset;
        if bug::is(Bug::CommitsAhead) {
            acked_offset.next_offset = read_offset;
        }
        // A release also waits for the sequence check, because the next owner needs its result.
        let is_writing = self.is_writing() || self.claim.is_stopping() && self.sequence_check.is_awaited();
        CopyState {
            acked_offset,
            read_offset,
            is_writing,
            is_settled: true,
            can_detect_foreign_writes: fetch_offset.is_some() && !self.is_rolling(),
        }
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
        if !self.claim.is_claimed() {
            return None;
        }
        let offset_syncs = self.recovery.rotate_offset_syncs();
        Some(self.with_target_state(offset_syncs))
    }

    fn describe(&self, progress: &mut Progress) {
        progress.offset_syncs = self.claim.is_claimed().then(|| self.with_target_state(self.recovery.offset_syncs()));
        progress.dropped = self.transformer.dropped_records();
        progress.schema_ids = self.written_ids();
        progress.offsets_to_fill = self.gap_status().offsets_to_fill;
        if let Some(identical) = &self.identical {
            progress.gaps_too_slow = identical.gap_pace.is_too_slow();
            identical.describe_comparison(progress);
        }
    }
}
