//! The loop between a consumer, the partitions of one thread, and a producer.
//!
//! A predicted refusal holds one partition. An unpredicted one breaks the sink: all queued records are discarded, and each partition
//! is read again from its floor through a new sink.
//!
//! Invariants:
//!
//! - The records of a partition are produced in the order of their offsets, and never after a failed one.
//! - In-flight records need at most the sink's `queued_bytes`. Stalled partitions never use all of it, except with their first
//!   records through a sink.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use common::config::RouteConfig;
use common::offsets::NextOffset;
use common::reason::{Reason, Side};
use kafka::client::Clients;
use kafka::client::record::{PartitionIndex, Record};
use kafka::client::sink::{Delivery, Sink};
use kafka::client::source::{Polled, Source, SourceBounds};
use kafka::error::{Error, ErrorKind};
use tokio::time::Instant;
use tracing::Level;

use super::in_flight::InFlight;
use super::partition::{Partition, STALLED_AFTER};
use super::producer::Producer;
use crate::clock::Now;
use crate::crash_point;
use crate::host::Turn;
use crate::lane::claim::{Claim, ClaimEvent, Doubt, refusal};
use crate::lane::partitions::Partitions;
use crate::lane::report::{Delays, Stall};
use crate::lane::{Lane, Partition as _, WAIT_FOR_COMMITTER};
use crate::offsets::cut_off::CutOff;
use crate::offsets::limits::{Packing, RecordShape};
use crate::offsets::request::{Assignment, Outcome};

/// The records that a turn copies before deliveries are served again.
const RECORDS_PER_TURN: usize = 500;
/// The partitions that a turn starts to read. librdkafka needs over a second for ten thousand, which would look like a suspension.
const ASSIGNMENTS_PER_TURN: usize = 250;
/// How long to wait for the source while deliveries are expected. They cannot end the wait.
const WAIT_FOR_DELIVERIES: Duration = Duration::from_millis(2);
/// The same while nothing may be read.
const WAIT_FOR_ROOM: Duration = Duration::from_millis(1);

pub struct RecordLane<C: Clients> {
    pub(super) source: C::Source,
    pub(super) producer: Producer<C>,
    partitions: Partitions<Partition>,
    /// The partitions that may be able to start or to complete their release.
    dirty: BTreeSet<PartitionIndex>,
    paused: BTreeSet<PartitionIndex>,
    /// The memory of all in-flight records, and the part of paused partitions.
    in_flight_bytes: usize,
    paused_bytes: usize,
    /// When the target last acknowledged a record, or none was in flight.
    delivered_at: Instant,
    /// When the source last had more records than the lane could take, and when it last had none.
    busy_at: Instant,
    drained_at: Instant,
    deliveries: Vec<Delivery>,
}

/// Why a record was not produced, or why no further one may follow.
enum Interruption {
    Hold(Reason, Option<RecordShape>),
    Doubt(Doubt),
    SourceFailed(Error),
    ReadAgain,
    /// The first record through a sink must be acknowledged first.
    Pause,
    SinkFailed,
    /// The target takes the record only in a compressed batch.
    Compress,
}

impl<C: Clients> RecordLane<C> {
    /// A lane between the clusters of this route. A third of the memory is for reading and a quarter for records in flight. The
    /// rest is for what librdkafka keeps beside them.
    pub fn new(clients: Arc<C>, route: &RouteConfig, memory_bytes: usize, now: Now) -> Result<Self, Error> {
        Ok(Self {
            source: clients.source(&route.source, SourceBounds { queued_bytes: memory_bytes / 3 })?,
            producer: Producer::new(clients, route.target.clone(), memory_bytes / 4)?,
            partitions: Partitions::new(now),
            dirty: BTreeSet::new(),
            paused: BTreeSet::new(),
            in_flight_bytes: 0,
            paused_bytes: 0,
            delivered_at: now.instant,
            busy_at: now.instant,
            drained_at: now.instant,
            deliveries: Vec::new(),
        })
    }

    #[cfg(test)]
    pub fn in_flight_bytes(&self) -> usize {
        self.in_flight_bytes
    }

    /// Handles all available deliveries. Acknowledgements advance the floor, and the first failure breaks the sink.
    fn serve(&mut self, now: Now) {
        self.producer.sink.serve(&mut self.deliveries);
        if self.producer.sink.outstanding() == 0 || !self.deliveries.is_empty() {
            self.delivered_at = now.instant;
        }
        let mut refused: Vec<(PartitionIndex, Reason)> = Vec::new();
        for Delivery { slot, offset, target_offset, outcome } in self.deliveries.drain(..) {
            let partition = &mut self.partitions[slot];
            let before = partition.flight.bytes();
            match outcome {
                Ok(()) => {
                    partition.acknowledged(offset, target_offset, now);
                    self.producer.acknowledged(now);
                }
                Err(kind) => {
                    partition.failed(offset, now);
                    self.producer.fail(now);
                    let is_cause = !matches!(kind, ErrorKind::ProducerFatal | ErrorKind::Purged);
                    if is_cause && refused.iter().all(|(other, _)| *other != slot) {
                        refused.push((slot, refusal(kind, offset, "refused when it was written")));
                    }
                }
            }
            let freed = before - partition.flight.bytes();
            self.in_flight_bytes -= freed;
            self.paused_bytes -= if partition.is_paused { freed } else { 0 };
            if !partition.is_assigned && partition.flight.outstanding() == 0
                || !partition.claim.report.notices.is_empty()
            {
                self.dirty.insert(slot);
            }
        }
        self.producer.note_error();
        for (slot, reason) in refused {
            self.blame(slot, &reason, now);
        }
    }

    /// Holds the partition of a refused record. If the cause concerns the whole topic, holds all its partitions, because each of
    /// them would break another sink.
    fn blame(&mut self, slot: PartitionIndex, reason: &Reason, now: Now) {
        let is_of_topic = matches!(reason, Reason::Denied { .. } | Reason::TopicMissing { .. });
        let topic = self.partitions[slot].claim.assignment.grant.target_topic.clone();
        for other in self.partitions.slots() {
            let claim = &self.partitions[other].claim;
            if other == slot || is_of_topic && claim.is_claimed() && claim.assignment.grant.target_topic == topic {
                self.interrupt(other, Interruption::Hold(reason.clone(), None), now);
            }
        }
    }

    /// Completes releases, and starts to read the partitions that may be read.
    fn advance(&mut self, now: Now) {
        let mut starts = Vec::new();
        for slot in std::mem::take(&mut self.dirty) {
            let Some(partition) = self.partitions.get_mut(slot) else { continue };
            let state = partition.copy_state();
            partition.claim.advance(state, now);
            if state.is_writing && partition.claim.is_overdue(now) {
                partition.claim.report.log_shared(
                    Level::WARN,
                    "a release has reached its deadline; discarding in-flight records",
                    None,
                );
                self.producer.purge(now);
            }
            let starts_now =
                partition.claim.may_copy() && !partition.is_assigned && !state.is_writing && self.producer.is_working();
            if starts_now && starts.len() < ASSIGNMENTS_PER_TURN {
                starts.push(slot);
            } else if starts_now || partition.claim.is_stopping() {
                self.dirty.insert(slot);
            }
            self.review(slot);
        }
        self.assign(starts, now);
    }

    /// Reads partitions from their floors, in one call to the source.
    fn assign(&mut self, slots: Vec<PartitionIndex>, now: Now) {
        let mut assignments = Vec::new();
        for slot in slots {
            let partition = &mut self.partitions[slot];
            let grant = &partition.claim.assignment.grant;
            let (source, target) = (grant.partition.source(), grant.target());
            match if partition.is_open { Ok(()) } else { self.producer.sink.open(slot, &target) } {
                Ok(()) => {
                    (partition.is_open, partition.is_assigned) = (true, true);
                    partition.claim.report.progressed_at = now.instant;
                    assignments.push((slot, source, partition.flight.rewind()));
                }
                Err(error) => self.interrupt(slot, unreachable(Side::Target, &error), now),
            }
        }
        if !assignments.is_empty()
            && let Err(error) = self.source.assign(&assignments)
        {
            assignments.iter().for_each(|(slot, ..)| self.interrupt(*slot, unreachable(Side::Source, &error), now));
        }
    }

    /// Stops reading a partition. It is read again from its floor, if its claim allows that.
    fn unassign(&mut self, slot: PartitionIndex) {
        self.dirty.insert(slot);
        let partition = &mut self.partitions[slot];
        if std::mem::take(&mut partition.is_paused) {
            self.paused.remove(&slot);
            self.paused_bytes -= partition.flight.bytes();
        }
        if std::mem::take(&mut partition.is_assigned)
            && let Err(error) = self.source.unassign(&[slot])
        {
            tracing::warn!(%error, "cannot unassign a partition; its records are ignored");
        }
    }

    /// Acts on a change of a partition's claim.
    fn review(&mut self, slot: PartitionIndex) {
        let partition = &self.partitions[slot];
        if partition.is_assigned && !partition.claim.may_copy() {
            self.unassign(slot);
        }
        if self.partitions.review(slot).is_some_and(|released| released.is_open) {
            self.producer.sink.close(slot);
        }
    }

    /// Pauses partitions that fill the memory without acknowledgements, and resumes them after one. While no broker of the target
    /// can be reached, all are paused. A pause discards the records that the source has fetched.
    fn make_room(&mut self, now: Now) {
        let is_cut_off = self.is_silent(now) && self.producer.sink.is_cut_off();
        let may_resume = |partition: &Partition| !is_cut_off && !partition.is_stalled(now) && partition.may_send();
        for slot in Vec::from_iter(self.paused.iter().copied().filter(|slot| may_resume(&self.partitions[*slot]))) {
            self.set_paused(slot, false);
        }
        if self.has_room() && !is_cut_off {
            return;
        }
        let read = || self.partitions.iter().filter(|(_, partition)| partition.is_assigned && !partition.is_paused);
        let others_move = read().any(|(_, partition)| !partition.is_stalled(now));
        let stalled = read().filter(|(_, partition)| is_cut_off || others_move && partition.is_stalled(now));
        for slot in Vec::from_iter(stalled.map(|(slot, _)| slot)) {
            self.set_paused(slot, true);
            if !is_cut_off {
                let text = "reading is paused, because the target acknowledges none of the partition's records";
                self.partitions[slot].claim.report.log_shared(Level::INFO, text, None);
                self.review(slot);
            }
        }
    }

    fn set_paused(&mut self, slot: PartitionIndex, is_paused: bool) {
        let partition = &mut self.partitions[slot];
        if std::mem::replace(&mut partition.is_paused, is_paused) == is_paused {
            return;
        }
        let result = if is_paused {
            self.paused.insert(slot);
            self.paused_bytes += partition.flight.bytes();
            self.source.pause(slot)
        } else {
            self.paused.remove(&slot);
            self.paused_bytes -= partition.flight.bytes();
            self.source.resume(slot)
        };
        if let Err(error) = result {
            tracing::warn!(%error, "cannot pause or resume reading a partition");
        }
    }

    /// Waits for the last results of a sink that is no longer used, and then reads all partitions again through a new one.
    fn replace_sink(&mut self, now: Now) -> Turn {
        let assigned = self.partitions.iter().filter(|(_, partition)| partition.is_assigned);
        Vec::from_iter(assigned.map(|(slot, _)| slot)).into_iter().for_each(|slot| self.unassign(slot));
        let limits = self.partitions.iter().map(|(_, partition)| partition.claim.limits().batch_bytes_max);
        if !self.producer.replace(|| limits.min().unwrap_or(u64::MAX), now) {
            return Turn::Pause(if self.producer.sink.outstanding() > 0 { WAIT_FOR_ROOM } else { WAIT_FOR_COMMITTER });
        }
        for slot in self.partitions.slots() {
            let partition = &mut self.partitions[slot];
            (partition.is_open, partition.is_proven) = (false, false);
            self.dirty.insert(slot);
        }
        Turn::Next(Duration::ZERO)
    }

    /// Reads and produces records. After a wait it copies only one, because the process may have been suspended meanwhile.
    fn forward(&mut self, now: Now, timeout: Duration) -> Turn {
        let records = if timeout.is_zero() { RECORDS_PER_TURN } else { 1 };
        let mut wait = timeout.min(self.wait_max(now));
        for _ in 0..records {
            // Partitions are paused after their first record, so these can fill the sink although `has_room` holds.
            if !self.has_room() || self.producer.sink.is_full() {
                self.busy_at = now.instant;
                return Turn::Pause(if self.is_silent(now) { WAIT_FOR_COMMITTER } else { WAIT_FOR_ROOM });
            }
            let Some(polled) = self.source.poll(std::mem::take(&mut wait)) else {
                self.drained_at = now.instant;
                return Turn::Next(self.wait_max(now));
            };
            let slot = match &polled {
                Polled::Record { slot, .. } | Polled::End { slot, .. } | Polled::Failed { slot: Some(slot), .. } => {
                    *slot
                }
                Polled::Failed { slot: None, error } => {
                    tracing::debug!(%error, "the source cluster reports an error; the client reconnects by itself");
                    continue;
                }
            };
            let Some(partition) = self.partitions.get_mut(slot).filter(|partition| partition.is_assigned) else {
                continue;
            };
            let interruption = match polled {
                Polled::Record { record, .. } if partition.claim.assignment.grant.ends_before(record.offset) => {
                    partition.flight.pass(NextOffset(record.offset));
                    None
                }
                Polled::Record { record, .. } => {
                    match produce(partition, slot, &record, &mut self.producer.sink, now) {
                        Ok(bytes) => {
                            self.in_flight_bytes += bytes;
                            (!partition.may_send()).then_some(Interruption::Pause)
                        }
                        Err(interruption) => Some(interruption),
                    }
                }
                Polled::End { position, .. } => {
                    partition.flight.pass(position);
                    None
                }
                Polled::Failed { error, .. } => Some(Interruption::SourceFailed(error)),
            };
            if let Some(interruption) = interruption {
                self.interrupt(slot, interruption, now);
                if !self.producer.is_working() {
                    break;
                }
            }
        }
        if records == RECORDS_PER_TURN {
            self.busy_at = now.instant;
        }
        Turn::Next(Duration::ZERO)
    }

    fn interrupt(&mut self, slot: PartitionIndex, interruption: Interruption, now: Now) {
        let state = self.partitions[slot].copy_state();
        let claim = &mut self.partitions[slot].claim;
        match interruption {
            Interruption::Hold(reason, record) => claim.hold(reason, record, state, now),
            Interruption::Doubt(doubt) => claim.doubt(doubt),
            Interruption::SourceFailed(error) => claim.source_failed(&error, state, now),
            Interruption::ReadAgain => self.unassign(slot),
            Interruption::Pause => self.set_paused(slot, true),
            Interruption::SinkFailed => self.producer.fail(now),
            Interruption::Compress => self.producer.compress(now),
        }
        self.review(slot);
    }

    /// How long the lane may wait for the source.
    fn wait_max(&self, now: Now) -> Duration {
        let is_writing = self.producer.sink.outstanding() > 0;
        let own = match is_writing && !self.is_silent(now) {
            true => WAIT_FOR_DELIVERIES,
            false if is_writing || !self.dirty.is_empty() => WAIT_FOR_COMMITTER,
            false => Duration::MAX,
        };
        own.min(self.partitions.wait_max(now))
    }

    /// Whether the target has acknowledged none of the in-flight records for a while.
    fn is_silent(&self, now: Now) -> bool {
        now.instant - self.delivered_at > STALLED_AFTER
    }

    /// Whether another record may be read. The others can always use half of what paused partitions leave, and one record.
    #[inline]
    fn has_room(&self) -> bool {
        let active = self.in_flight_bytes - self.paused_bytes;
        active == 0 || active < self.producer.bounds.queued_bytes.saturating_sub(self.paused_bytes) / 2
    }
}

impl<C: Clients> Lane for RecordLane<C> {
    type Partition = Partition;

    fn partitions(&mut self) -> &mut Partitions<Partition> {
        &mut self.partitions
    }

    fn start(&mut self, assignment: Arc<Assignment>, now: Now) {
        self.partitions.insert(Partition::new(Claim::new(assignment, self.partitions.started, now)));
    }

    fn handle(&mut self, slot: PartitionIndex, event: ClaimEvent, now: Now) {
        // Reading restarts only if the consumer's queue was empty since a successful check. Otherwise the records can be there.
        let was_drained = matches!(&event, ClaimEvent::Checked(response)
            if matches!(response.outcome, Outcome::Stored(_)) && self.drained_at >= response.request.sent);
        let partition = &mut self.partitions[slot];
        let state = partition.copy_state();
        let is_cut_off =
            matches!(&event, ClaimEvent::Checked(response) if response.request.history.cut_off == CutOff::Yes);
        if is_cut_off && state.is_writing {
            // librdkafka would send its queue as soon as the target is back.
            self.producer.purge(now);
        }
        if let Some(start) = partition.claim.handle(event, state, now) {
            partition.flight = InFlight::new(start.position);
        }
        self.producer.fit(partition.claim.limits().batch_bytes_max, now);
        if partition.is_assigned && was_drained && partition.needs_restart(now) {
            self.unassign(slot);
        }
        self.dirty.insert(slot);
        self.review(slot);
    }

    fn copy(&mut self, now: Now, timeout: Duration) -> Turn {
        self.serve(now);
        self.advance(now);
        if !self.producer.is_working() {
            return self.replace_sink(now);
        }
        self.make_room(now);
        self.forward(now, timeout)
    }

    fn delays(&self, slot: PartitionIndex, _: Now) -> Delays {
        Delays {
            // In a busy lane, a partition can just wait for its turn.
            source: self.partitions[slot].source_delay().map(|cause| Stall { since: self.busy_at, cause }),
            target: None,
            target_error: self.producer.error.clone(),
            is_target_failing: self.producer.is_failing(),
            source_throttled_until: self.source.throttled_until(),
            target_throttled_until: self.producer.sink.throttled_until(),
        }
    }
}

/// Produces one record, unless a refusal is predicted. Returns its memory in bytes.
#[inline]
fn produce(
    partition: &mut Partition,
    slot: PartitionIndex,
    record: &Record<'_>,
    sink: &mut impl Sink,
    now: Now,
) -> Result<usize, Interruption> {
    if !partition.may_send() {
        return Err(Interruption::ReadAgain);
    }
    crash_point::pass("after-poll");
    let (shape, limits) = (RecordShape::of(record), partition.claim.limits());
    if let Some(reason) = limits.refusal(&shape, now.wall_ms) {
        match if let Reason::RecordTooLarge { .. } = reason { limits.packing(record, sink) } else { Packing::None } {
            Packing::None => return Err(Interruption::Hold(reason, Some(shape))),
            Packing::Unknown => return Err(Interruption::Doubt(Doubt::Packing)),
            Packing::Compressed if !sink.compresses() => return Err(Interruption::Compress),
            Packing::Compressed => {}
        }
    }
    sink.produce(slot, record).map_err(|error| match error.kind {
        ErrorKind::QueueFull => Interruption::ReadAgain,
        ErrorKind::ProducerFatal => Interruption::SinkFailed,
        kind => Interruption::Hold(refusal(kind, record.offset, &error.text), None),
    })?;
    crash_point::pass("after-produce");
    Ok(partition.produced(record, now))
}

fn unreachable(side: Side, error: &Error) -> Interruption {
    Interruption::Hold(Reason::Unreachable { side, error: error.text.clone() }, None)
}
