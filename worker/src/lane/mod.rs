//! The copy loop: copies the partitions of one thread with one source, one sink and one ledger.
//!
//! Owns the order of a record's steps. Blocks only for the wait that `step` is given. Never reads a clock, never
//! produces records after a failed one, and never decides which partitions to copy.
//!
//! ```text
//!  source.poll -> limits -> sink.produce -> in_flight.begin          (copy)
//!  sink.serve  -> in_flight.ack | fail -> floor                      (serve)
//!  floor       -> ledger: check, then store -> stored                (ask, hear)
//! ```
//!
//! Through a new sink, a partition first sends a single record and waits for its acknowledgement. A lane that was
//! suspended (a stopped process, a suspended machine) may have lost its partitions meanwhile. It checks each one before
//! it reads the partition again.
//!
//! A predicted refusal holds one partition. An unpredicted one breaks the sink, because no record that is queued after
//! the refused one may be written before it. So the lane discards all queued records, the driver creates a new sink,
//! and each partition is read again from its floor. The refused partition resumes only when the cause is fixed.
//!
//! Invariants:
//!
//! - A partition is read only while its claim is valid. After a suspension, this is checked first.
//! - The records of a partition are produced in the order of their offsets.
//! - The floor never passes an unacknowledged record (D6). It is stored only after a check of both topics that started
//!   after the floor was reached.
//! - In-flight records need at most `LaneBounds::in_flight_bytes`. Partitions without acknowledgements never use all of
//!   it, except with their first records through a sink.

mod advance;
mod hold;
mod in_flight;
mod partition;
mod questions;
mod serve;
mod tally;

use std::marker::PhantomData;
use std::sync::Arc;
use std::time::Duration;

use common::assignment::{Grant, Phase, Progress};
use common::ids::{RoutePartition, TopicPartition};
use common::offsets::{NextOffset, Position};
use common::reason::{Reason, Side};
use kafka::client::record::Slot;
use kafka::client::sink::{Delivery, Sink};
use kafka::client::source::{Polled, Source};
use kafka::error::ErrorKind;
use kafka::form::{Form, Item, OneByOne};
use tokio::time::Instant;

use crate::clock::Moment;
use crate::crash_point;
use crate::engine::Released;
use crate::lane::hold::Hold;
use crate::lane::in_flight::InFlight;
use crate::lane::partition::{Doubt, LanePartition, Stage};
use crate::offsets::ends::End;
use crate::offsets::limits::{Packing, RecordShape};
use crate::offsets::request::Ledger;
use crate::say::say;

/// The maximum number of records that a step copies before deliveries are served again.
const RECORDS_PER_STEP: usize = 500;
/// How long a partition may fill the memory without an acknowledgement. Then it is kept back at the source, which
/// discards records that were already fetched.
const STALL_MAX: Duration = Duration::from_millis(400);
/// How long a step may wait for the source while deliveries are outstanding, if they cannot end the wait.
const WAIT_FOR_DELIVERIES: Duration = Duration::from_millis(2);
/// How long a step may wait for room while the memory is full, if deliveries cannot end the wait.
const WAIT_FOR_ROOM: Duration = Duration::from_millis(1);
/// How long a step may wait for the ledger, for deliveries that end the wait, or for a target that acknowledges nothing.
const WAIT_FOR_ANSWERS: Duration = Duration::from_millis(20);
/// How long a step may wait while the lane expects no answer. Commands to the lane wait equally long.
const WAIT_IDLE: Duration = Duration::from_millis(50);

/// The limits of a lane.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct LaneBounds {
    /// The memory for in-flight records in bytes, including overhead.
    pub in_flight_bytes: usize,
    /// The maximum batch size of the first sink in bytes.
    pub batch_bytes: usize,
    /// The interval of offset commits.
    pub commit_interval: Duration,
}

/// What the driver must do before the next step.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Wait {
    /// Run the next step immediately.
    Ready,
    /// Run the next step, which may wait for the source for this long.
    Source(Duration),
    /// Sleep for this long. The memory is full, so the source must not be polled.
    Deliveries(Duration),
    /// Create a new sink with this batch size, call `sink_replaced`, and drop the old sink.
    Sink {
        /// The maximum batch size.
        batch_bytes: usize,
        /// The delay before the creation, after repeated failures.
        back_off: Duration,
    },
}

/// The time of a step. The driver reads each clock once.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Now {
    /// The monotonic clock.
    pub instant: Instant,
    /// The same time, including suspensions of the machine.
    pub moment: Moment,
    /// The wall clock in milliseconds since the Unix epoch. Only for timestamps.
    pub wall_ms: i64,
}

impl Now {
    /// Combines two current readings.
    pub fn at(instant: Instant, wall_ms: i64) -> Self {
        Self { instant, moment: Moment::at(instant), wall_ms }
    }
}

/// The status of a partition for the board.
#[derive(Clone, PartialEq, Debug)]
pub struct PartitionStatus {
    pub phase: Phase,
    pub progress: Progress,
}

impl PartitionStatus {
    /// The status of a partition whose lane has no clients yet.
    pub fn waiting(grant: &Grant, why: &str) -> Self {
        let progress = Progress::unknown(grant.partition.clone(), grant.epoch);
        Self { phase: Phase::held(Reason::Waiting { text: why.to_owned() }), progress }
    }
}

/// The partitions of one thread and their shared state.
#[derive(Debug)]
pub struct Lane<F = OneByOne> {
    bounds: LaneBounds,
    partitions: Vec<Option<LanePartition>>,
    sink: SinkState,
    /// How often the sink has broken since the last acknowledgement.
    sink_failures: u32,
    /// Why the target accepts no records, as reported by the sinks since the last acknowledgement.
    sink_trouble: Option<String>,
    batch_bytes: usize,
    must_compress: bool,
    /// The memory of all in-flight records, and the part that belongs to kept-back partitions.
    in_flight_bytes: usize,
    kept_back_bytes: usize,
    /// The number of kept-back partitions.
    kept_back: usize,
    questions: questions::Open,
    /// When the target last acknowledged a record, or no record was in flight.
    delivered: Instant,
    /// When the source last had more records than the lane could take.
    busy: Instant,
    /// When it last had none.
    drained: Instant,
    /// The time of the last step.
    stepped: Moment,
    /// The end of the last suspension. Answers to earlier questions are outdated.
    woke: Option<Instant>,
    /// Whether a partition may be able to continue.
    attention: bool,
    changed: bool,
    released: Vec<Released>,
    deliveries: Vec<Delivery>,
    form: PhantomData<fn() -> F>,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum SinkState {
    Working,
    /// Its batches are too large for a topic. When nothing is outstanding, a sink with smaller or compressed batches
    /// replaces it.
    Narrowing {
        since: Instant,
    },
    /// It has failed and sends nothing more. Records without a result at `purge_at` are discarded.
    Broken {
        purge_at: Option<Instant>,
    },
}

/// What to do after a polled record, which is no longer borrowed then.
enum RecordOutcome {
    GoOn,
    Hold(Slot, Reason, Option<RecordShape>),
    Again(Slot),
    /// The first record through a sink must be acknowledged before the next one is read.
    KeepBack(Slot),
    SinkBroken,
    /// The target takes the record only in a compressed batch.
    Compress,
    Doubt(Slot, Doubt),
}

impl<F: Form> Lane<F> {
    /// A lane without partitions.
    pub fn new(bounds: LaneBounds, now: Instant) -> Self {
        Self {
            bounds,
            partitions: Vec::new(),
            sink: SinkState::Working,
            sink_failures: 0,
            sink_trouble: None,
            batch_bytes: bounds.batch_bytes,
            must_compress: false,
            in_flight_bytes: 0,
            kept_back_bytes: 0,
            kept_back: 0,
            questions: questions::Open::new(now),
            delivered: now,
            busy: now,
            drained: now,
            stepped: Moment::at(now),
            woke: None,
            attention: false,
            changed: false,
            released: Vec::new(),
            deliveries: Vec::new(),
            form: PhantomData,
        }
    }

    /// Claims a partition, then copies it.
    ///
    /// # Panics
    /// If the partition is already running.
    pub fn start(&mut self, grant: Arc<Grant>, now: Instant) {
        assert!(self.find(&grant.partition).is_none(), "{} started twice", grant.partition);
        let partition = LanePartition::new(grant, now);
        match self.partitions.iter().position(Option::is_none) {
            Some(free) => self.partitions[free] = Some(partition),
            None => self.partitions.push(Some(partition)),
        }
        assert!(self.partitions.len() <= usize::from(u16::MAX), "a slot is a u16");
        self.attention = true;
        self.changed = true;
    }

    /// Releases a partition: completes its in-flight records and stores its floor. At the deadline, records without an
    /// acknowledgement are discarded, and the next owner reads them again.
    pub fn stop(&mut self, partition: &RoutePartition, by: Instant, source: &mut impl Source<F>) {
        let Some(slot) = self.find(partition) else { return };
        self.unread(slot, source);
        let partition = self.partition_mut(slot);
        partition.stop_by = Some(partition.stop_by.map_or(by, |earlier| earlier.min(by)));
        if let Stage::Copying = partition.stage {
            partition.stage = Stage::Rewinding { doubt: None };
        }
        self.attention = true;
        self.changed = true;
    }

    /// Does everything that is possible now. `patience` is the time from the last step's `Wait::Source`.
    pub fn step(
        &mut self,
        now: Now,
        patience: Duration,
        source: &mut impl Source<F>,
        sink: &mut impl Sink<F>,
        ledger: &mut impl Ledger,
    ) -> Wait {
        sink.set_time(now.instant.into_std(), now.wall_ms);
        self.detect_suspension(now, source);
        self.serve(now, source, sink);
        self.hear(now, source, ledger);
        self.advance(now, source, sink);
        self.make_room(now, source, sink);
        self.ask(now, sink, ledger);
        match self.sink {
            SinkState::Working => self.copy(now, patience, source, sink),
            SinkState::Narrowing { .. } | SinkState::Broken { .. } if sink.outstanding() == 0 => {
                self.rewind_all(source);
                Wait::Sink { batch_bytes: self.narrowest_batch(), back_off: self.sink_back_off() }
            }
            SinkState::Narrowing { .. } | SinkState::Broken { .. } => Wait::Deliveries(Duration::from_millis(1)),
        }
    }

    /// Whether the next sink must compress, even if the route's settings name no codec.
    pub fn must_compress(&self) -> bool {
        self.must_compress
    }

    /// Called when the driver has created the sink that `Wait::Sink` requested.
    pub fn sink_replaced(&mut self, batch_bytes: usize) {
        self.batch_bytes = batch_bytes;
        self.sink = SinkState::Working;
        for (_, partition) in self.entries() {
            partition.open = false;
            partition.proven = false;
        }
        self.attention = true;
    }

    /// Updates the end offsets of the partitions at both clusters, if the functions return them.
    pub fn see_ends(
        &mut self,
        source: impl Fn(&TopicPartition) -> Option<End>,
        target: impl Fn(&TopicPartition) -> Option<End>,
    ) {
        for (_, partition) in self.entries() {
            partition.end = source(&partition.grant.partition.source()).or(partition.end);
            target(&partition.grant.target()).inspect(|end| partition.tally.see_target(end));
        }
    }

    /// The status of all partitions, if a phase has changed since the last call or `always` is set.
    pub fn statuses(
        &mut self,
        now: Now,
        always: bool,
        source: &impl Source<F>,
        sink: &impl Sink<F>,
    ) -> Option<Vec<PartitionStatus>> {
        if !std::mem::take(&mut self.changed) && !always {
            return None;
        }
        let (mut statuses, mut is_logged) = (Vec::new(), false);
        for (index, partition) in self.partitions.iter_mut().enumerate() {
            let Some(partition) = partition else { continue };
            partition.target_silence = sink.silence(slot(index));
            // In a busy lane, a partition can just wait for its turn.
            partition.source_silence =
                source.silence(slot(index)).or_else(|| Some((self.busy.into_std(), partition.deafness()?)));
            let phase = partition.phase(now.instant, self.sink_failures, self.sink_trouble.as_deref());
            // One line stands for all partitions that stall together.
            if let Some(reason) = partition.newly_stalled(&phase)
                && !std::mem::replace(&mut is_logged, true)
            {
                say!(warn, partition.grant.partition, partition.grant.epoch, %reason, "partition makes no progress");
            }
            statuses.push(PartitionStatus { phase, progress: partition.progress(now.instant, now.wall_ms) });
        }
        Some(statuses)
    }

    /// The partitions that were released since the last call. This lane can neither write them nor store their offsets.
    pub fn take_released(&mut self) -> Vec<Released> {
        std::mem::take(&mut self.released)
    }

    /// The greatest number of partitions that the lane has had at a time.
    pub fn slots(&self) -> usize {
        self.partitions.len()
    }

    /// Whether the lane has no partitions.
    pub fn is_empty(&self) -> bool {
        self.partitions.iter().all(Option::is_none)
    }

    /// Reads and produces up to `RECORDS_PER_STEP` records. After a wait it copies only one, because the process may
    /// have been suspended meanwhile. The next step detects that.
    fn copy(&mut self, now: Now, patience: Duration, source: &mut impl Source<F>, sink: &mut impl Sink<F>) -> Wait {
        let records = if patience.is_zero() { RECORDS_PER_STEP } else { 1 };
        // This step may have asked the ledger.
        let mut wait = patience.min(self.next_patience(now, sink));
        for _ in 0..records {
            // First records are kept back at once, so they can fill the sink although `has_room` holds.
            if !self.has_room() || sink.is_full() {
                self.busy = now.instant;
                let is_soon = !self.is_silent(now) && !sink.wakes_source();
                return Wait::Deliveries(if is_soon { WAIT_FOR_ROOM } else { WAIT_FOR_ANSWERS });
            }
            let Some(polled) = source.poll(std::mem::take(&mut wait)) else {
                self.drained = now.instant;
                return Wait::Source(self.next_patience(now, sink));
            };
            match self.take(polled, now, sink) {
                RecordOutcome::GoOn => {}
                RecordOutcome::Hold(slot, reason, record) => self.hold(slot, reason, record, now, source),
                RecordOutcome::Again(slot) => self.rewind(slot, None, source),
                RecordOutcome::KeepBack(slot) => self.keep_back(slot, true, source),
                RecordOutcome::Doubt(slot, doubt) => self.rewind(slot, Some(doubt), source),
                RecordOutcome::SinkBroken => {
                    self.break_sink(now, source);
                    return Wait::Ready;
                }
                RecordOutcome::Compress => {
                    tracing::info!(
                        "a record fits the target only if it is compressed: this lane compresses from now on"
                    );
                    self.must_compress = true;
                    self.sink = SinkState::Narrowing { since: now.instant };
                    return Wait::Ready;
                }
            }
        }
        if records == RECORDS_PER_STEP {
            self.busy = now.instant;
        }
        Wait::Ready
    }

    /// How long the next step may wait for the source.
    fn next_patience(&self, now: Now, sink: &impl Sink<F>) -> Duration {
        let is_writing = sink.outstanding() > 0;
        if is_writing && !self.is_silent(now) && !sink.wakes_source() {
            WAIT_FOR_DELIVERIES
        } else if is_writing || self.attention || self.questions.is_open() {
            WAIT_FOR_ANSWERS
        } else {
            WAIT_IDLE
        }
    }

    #[inline]
    fn take(&mut self, polled: Polled<'_, F>, now: Now, sink: &mut impl Sink<F>) -> RecordOutcome {
        match polled {
            Polled::Record { slot, record } => self.produce(slot, &record, now, sink),
            Polled::End { slot, position } => self.pass(slot, |flight| flight.pass(position)),
            Polled::Passed { slot, position } => self.pass(slot, |flight| flight.pass_to(position)),
            Polled::Again { slot, position, why } => self.go_back(slot, position, why, now),
            Polled::Failed { slot, error } => source_failed(slot, &error),
        }
    }

    /// Produces one record, unless a refusal is predicted.
    #[inline]
    fn produce(&mut self, slot: Slot, record: &F::Item<'_>, now: Now, sink: &mut impl Sink<F>) -> RecordOutcome {
        let partition = self.partition_mut(slot);
        if !partition.is_read() {
            return RecordOutcome::GoOn;
        }
        if !sink.isolates_failures() && !partition.may_send() {
            return RecordOutcome::Again(slot);
        }
        crash_point::pass("after-poll");
        let shape = RecordShape::of(record);
        // Of several records, the sink finds out which one is refused.
        if record.count() == 1
            && let Some(reason) = partition.limits.refusal(&shape, now.wall_ms)
        {
            let packing = match reason {
                Reason::RecordTooLarge { .. } => partition.limits.packing(record, sink),
                _ => Packing::None,
            };
            match packing {
                Packing::None => return RecordOutcome::Hold(slot, reason, Some(shape)),
                Packing::Unknown => return RecordOutcome::Doubt(slot, Doubt::Packing),
                Packing::Compressed if !sink.compresses() => return RecordOutcome::Compress,
                Packing::Compressed => {}
            }
        }
        match sink.produce(slot, record) {
            Ok(()) => {
                partition.produced(record, now.instant);
                let may_go_on = sink.isolates_failures() || partition.may_send();
                self.in_flight_bytes += record.payload_bytes() + partition::RECORD_OVERHEAD_BYTES;
                crash_point::pass("after-produce");
                if may_go_on { RecordOutcome::GoOn } else { RecordOutcome::KeepBack(slot) }
            }
            Err(error) => match error.kind {
                ErrorKind::QueueFull => RecordOutcome::Again(slot),
                ErrorKind::ProducerFatal => RecordOutcome::SinkBroken,
                kind => RecordOutcome::Hold(slot, serve::refusal(kind, record.last_offset(), &error.text), None),
            },
        }
    }

    /// Called when all records below a position were read.
    fn pass(&mut self, slot: Slot, pass: impl FnOnce(&mut InFlight)) -> RecordOutcome {
        let partition = self.partition_mut(slot);
        if partition.is_read() {
            pass(&mut partition.flight);
        }
        RecordOutcome::GoOn
    }

    /// Continues at `position`, even if that is before the floor.
    fn go_back(&mut self, slot: Slot, position: NextOffset, why: Option<String>, now: Now) -> RecordOutcome {
        let partition = self.partition_mut(slot);
        if partition.is_read() {
            if let Some(why) = why {
                let text = format!("{why}; copying again from source offset {position}");
                say!(warn, partition.grant.partition, partition.grant.epoch, "{text}");
                partition.copied_again = Some((now.instant, text));
                partition.tally.repeated += position.lag_to(partition.flight.head());
            }
            partition.flight = InFlight::new(Position::at(position));
        }
        RecordOutcome::GoOn
    }

    /// Whether the target has acknowledged none of the in-flight records for a while. The next acknowledgement is then not a
    /// matter of milliseconds.
    fn is_silent(&self, now: Now) -> bool {
        now.instant.saturating_duration_since(self.delivered) > STALL_MAX
    }

    /// Whether another record may be read. The memory of kept-back partitions counts double. So the other partitions
    /// can always use half of the rest, and at least one record.
    #[inline]
    fn has_room(&self) -> bool {
        let active = self.in_flight_bytes - self.kept_back_bytes;
        active == 0 || active < self.bounds.in_flight_bytes.saturating_sub(self.kept_back_bytes) / 2
    }

    fn find(&self, partition: &RoutePartition) -> Option<Slot> {
        let found = |entry: &Option<LanePartition>| entry.as_ref().is_some_and(|p| p.grant.partition == *partition);
        self.partitions.iter().position(found).map(slot)
    }

    fn partition_mut(&mut self, slot: Slot) -> &mut LanePartition {
        self.partitions[usize::from(slot.0)].as_mut().expect("a slot is occupied while its records are outstanding")
    }

    fn entries(&mut self) -> impl Iterator<Item = (Slot, &mut LanePartition)> {
        self.partitions.iter_mut().enumerate().filter_map(|(index, entry)| Some((slot(index), entry.as_mut()?)))
    }
}

fn slot(index: usize) -> Slot {
    Slot(u16::try_from(index).expect("slots are counted when a partition starts"))
}

/// What to do after an error of the source.
fn source_failed(slot: Option<Slot>, error: &kafka::error::Error) -> RecordOutcome {
    let Some(slot) = slot else {
        tracing::debug!(%error, "the source cluster reports an error; the client reconnects by itself");
        return RecordOutcome::GoOn;
    };
    match error.kind {
        ErrorKind::OffsetOutOfRange => RecordOutcome::Doubt(slot, Doubt::OutOfRange),
        ErrorKind::Truncated => RecordOutcome::Doubt(slot, Doubt::Truncated),
        ErrorKind::UnknownTopic => RecordOutcome::Hold(slot, Reason::TopicMissing { side: Side::Source }, None),
        ErrorKind::TopicDenied => RecordOutcome::Hold(slot, Reason::Denied { side: Side::Source }, None),
        ErrorKind::Corrupt => RecordOutcome::Hold(slot, Reason::Waiting { text: damaged(&error.text) }, None),
        _ => RecordOutcome::Hold(slot, Reason::Unreachable { side: Side::Source, error: error.text.clone() }, None),
    }
}

/// The fix for a damaged batch at the source. `error` contains its offset.
fn damaged(error: &str) -> String {
    format!(
        "the source contains a damaged batch: {error}; if another replica is intact, make it the leader; to skip the batch, \
         stop copying the partition, and set the group's offset after the last offset that kafka-dump-log shows for it"
    )
}

#[cfg(test)]
mod batches_test;
#[cfg(test)]
mod lane_test;
#[cfg(test)]
mod random_test;
#[cfg(test)]
mod tally_test;
#[cfg(test)]
mod world_test;
