//! One partition: what to read and to send next, and what follows from each answer. Pure.

use std::time::{Duration, Instant};

use common::bug::{self, Bug};
use common::ids::TopicPartition;
use common::offsets::Position;
use common::reason::Side;
use common::trail::{Mark, Trail};
use kafka::batch::{Marker, Number, Provenance, Stamped};
use kafka::client::batches::{FetchPosition, Fetched, RequestId, Written};
use kafka::error::{Error, ErrorKind};

use super::digest::{Digest, Skip};
use super::read_back::ReadBack;
use super::reader::{Reader, Size, Trouble};
use super::search::{Found, Search, Step, Tail};
use super::writer::{Answer, Change, Failure, Writer};

/// How much of a partition is read ahead in bytes, in addition to one answer of the source.
const READ_AHEAD_BYTES: usize = 1 << 20;
/// The pause before a partition is searched again after repeated failures. It doubles each time, up to the second value.
const PAUSES: (Duration, Duration) = (Duration::from_millis(20), Duration::from_secs(2));
/// Failures less than this time apart count as one outage. A write without an answer fails after about ten seconds.
const OUTAGE_GAP: Duration = Duration::from_secs(20);
/// How long a partition may need to read its next records after a failure.
const NEXT_WRITE_MAX: Duration = Duration::from_secs(2);
/// After so many repetitions in a row, the target itself is the cause: a proxy, or a broker that encodes records again.
const REPETITIONS_MAX: u32 = 3;
/// After so many refusals of its numbers with nothing written, a producer id is replaced. The first one can be caused by a batch
/// that arrived during the search.
const REFUSALS_MAX: u32 = 2;
/// The same if other producers keep moving the end, so that no search is complete. With the pauses, this takes longer than a leader
/// waits for a replica (`replica.lag.time.max.ms`).
const REFUSALS_WHILE_BUSY_MAX: u32 = 30;
/// How long the source may lack records that the target has. A new leader needs time until it returns everything.
const PATIENCE: Duration = Duration::from_secs(10);

pub(super) struct Line {
    source: Option<TopicPartition>,
    pub target: TopicPartition,
    marker: Option<Marker>,
    pub trail: Option<Trail>,
    pub stage: Stage,
    /// The open request for batches, of either cluster.
    pub request: Option<RequestId>,
    /// When the last one was answered.
    pub fetched_at: Instant,
    pub is_paused: bool,
    /// The size of its batches in flight when it was paused.
    pub stalled_bytes: usize,
    /// Whether the lane has taken a piece and not produced it yet.
    pub is_taken: bool,
    pub writer: Writer,
    /// What the target accepts. Refused batches are split until the refused record is alone.
    pub size: Size,
    on_repeat: OnRepeat,
    pub read_back: ReadBack,
    /// How often records were repeated under a new producer id since the last acknowledgement.
    repetitions: u32,
    /// How often it has failed since the last acknowledgement, and when it may go on.
    failures: u32,
    pub paused_until: Option<Instant>,
    /// The number that the target has refused since the last acknowledgement, and how often. Successors continue the count.
    refusals: Option<(u32, Number)>,
    /// The number at which the producer id is used up, if the next batch has it.
    pub exhausted: Option<Number>,
    /// How many acknowledged records the target has lost for good, until the lane learns of it.
    pub lost: u64,
    /// When a batch was last acknowledged, or was the first one in the writer.
    pub moved_at: Instant,
    silence: Option<Silence>,
}

/// What to do if the answer to a batch looks like the answer to a repeated one.
#[derive(Clone, Copy, PartialEq, Eq)]
enum OnRepeat {
    /// Someone else has written records under these numbers. Which ones, only the target knows.
    Search,
    /// The target sets the timestamps of records, so all its answers look like that.
    ReadBack,
    /// Reading would not tell: the target denies it, or alters records. The producer id is a new one.
    Accept,
}

/// The target accepts nothing of a partition, or does not tell what it has.
struct Silence {
    since: Instant,
    /// When that was last the case.
    last: Instant,
    why: Option<String>,
}

pub(super) enum Stage {
    /// Not assigned, or failed.
    Idle,
    Searching {
        search: Search,
        next: i64,
        position: Position,
    },
    Reading {
        reader: Reader,
        /// Where the numbers start again if the source turns out to be different.
        restart: Restart,
        /// Since when the source has lacked records that the target has.
        lacks_since: Option<Instant>,
        /// Why nothing more can be read. The lane learns of it when everything before it is copied.
        failure: Option<Error>,
    },
}

/// Where reading started.
#[derive(Clone, Copy)]
pub(super) struct Restart {
    mark: Mark,
    target_end: i64,
    /// Where our last batch ends at the target. Those of other producers can follow.
    own_end: i64,
    /// The source offset at which the lane stands.
    floor: i64,
    /// How many of the last records before the floor the target has lost.
    lost: u64,
}

/// Starting and stopping.
impl Line {
    pub(super) fn new(target: TopicPartition, now: Instant) -> Self {
        Self {
            source: None,
            target,
            marker: None,
            trail: None,
            stage: Stage::Idle,
            request: None,
            fetched_at: now,
            is_paused: false,
            stalled_bytes: 0,
            is_taken: false,
            writer: Writer::default(),
            size: Size::MAX,
            on_repeat: OnRepeat::Search,
            read_back: ReadBack::default(),
            repetitions: 0,
            failures: 0,
            paused_until: None,
            refusals: None,
            exhausted: None,
            lost: 0,
            moved_at: now,
            silence: None,
        }
    }

    /// Starts to search the target.
    pub(super) fn assign(
        &mut self,
        source: &TopicPartition,
        position: Position,
        provenance: Option<&Provenance>,
        now: Instant,
    ) {
        let next = position.next_offset.0;
        // The committer finds or begins a trail with each claim.
        let trail = *self.trail.get_or_insert_with(|| Trail::begin(&format!("{source} {}", self.target), next, 0));
        let (search, next) = Search::new(trail, if self.refused().is_some() { Tail::Await } else { Tail::Ignore });
        self.marker = provenance.map(|provenance| provenance.marker(&source.topic, &self.target.topic));
        self.source = Some(source.clone());
        (self.is_paused, self.is_taken) = (false, false);
        self.note_silence(now, None);
        self.stage = Stage::Searching { search, next, position };
        if self.failures > 1 {
            let (first, longest) = PAUSES;
            let pause = first.saturating_mul(1 << self.failures.min(16)).min(longest);
            self.paused_until = Some(now + pause);
        }
        if bug::is(Bug::TrustsCheckpoint) {
            let mark = trail.newest();
            let (end, digest) = (mark.target, Digest::default());
            let number = Number { producer: trail.producer, sequence: mark.sequence };
            self.found(
                Found { mark, beyond: 0, number, end, own_end: end, digest, is_complete: false, starts_again: false },
                position,
                now,
            );
        }
    }

    /// Returns the request to cancel.
    pub(super) fn stop_reading(&mut self) -> Option<RequestId> {
        self.pass_left_out();
        (self.stage, self.stalled_bytes) = (Stage::Idle, 0);
        self.request.take()
    }

    /// Reads nothing more for the lane for now, and keeps nothing in memory. Returns the request to cancel.
    pub(super) fn pause(&mut self) -> Option<RequestId> {
        (self.is_paused, self.stalled_bytes) = (true, self.writer.bytes());
        let Stage::Reading { reader, failure: None, .. } = &mut self.stage else { return None };
        reader.clear();
        self.request.take()
    }

    /// Moves the newest mark past the records that were left out, if the target has all others. Otherwise the next owner would read
    /// them again, and copy them if the route's rules have changed.
    pub(super) fn pass_left_out(&mut self) {
        let (Some(_), Some(trail), Stage::Reading { reader, .. }) = (&self.marker, &mut self.trail, &self.stage) else {
            return;
        };
        let mark = trail.newest();
        let number = Number { producer: trail.producer, sequence: mark.sequence };
        if !self.is_taken && self.writer.is_empty() && self.writer.number() == number {
            trail.reach(Mark { source: mark.source.max(reader.taken()), ..mark });
        }
    }

    /// Moves the newest mark. The records before it can be those of a successor of the trail's producer id.
    fn reach(&mut self, mark: Mark) {
        let producer = self.writer.number().producer;
        match &mut self.trail {
            Some(trail) if trail.producer == producer => trail.reach(mark),
            trail => *trail = Some(Trail::at(producer, mark)),
        }
    }

    /// The number that the target refuses repeatedly, if there is one.
    fn refused(&self) -> Option<Number> {
        self.refusals.filter(|(count, _)| *count >= REFUSALS_MAX).map(|(_, number)| number)
    }
}

/// Reading.
impl Line {
    pub(super) fn is_reading(&self) -> bool {
        matches!(self.stage, Stage::Reading { .. })
    }

    /// Whether the search has ended, and the source has passed the records that it found.
    pub(super) fn is_counted(&self) -> bool {
        matches!(&self.stage, Stage::Reading { reader, .. } if !reader.is_skipping())
    }

    /// Whether the source had further records at its last answer.
    pub(super) fn has_backlog(&self) -> bool {
        matches!(&self.stage, Stage::Reading { reader, .. } if reader.next < reader.end)
    }

    /// What to read next, and from which cluster.
    pub(super) fn next_read(&self) -> Option<(Side, TopicPartition, FetchPosition)> {
        match &self.stage {
            Stage::Searching { next, .. } => Some((
                Side::Target,
                self.target.clone(),
                FetchPosition { offset: *next, leader_epoch: None, or_end: true },
            )),
            Stage::Reading { reader, failure: None, .. } if reader.ready_bytes() < READ_AHEAD_BYTES => {
                let from = FetchPosition {
                    offset: reader.next,
                    leader_epoch: reader.leader_epoch,
                    or_end: reader.is_skipping(),
                };
                Some((Side::Source, self.source.clone().expect("it is assigned"), from))
            }
            _ => None,
        }
    }

    /// The memory of what was read for the lane.
    pub(super) fn ready_bytes(&self) -> usize {
        match &self.stage {
            Stage::Reading { reader, .. } if !self.is_paused => reader.ready_bytes(),
            _ => 0,
        }
    }

    /// Handles the answer to `next_read`.
    pub(super) fn fetched(&mut self, outcome: Result<Fetched, Error>, now: Instant, wall_ms: i64) {
        self.fetched_at = now;
        match &self.stage {
            Stage::Searching { .. } => self.seen(outcome, now, wall_ms),
            Stage::Reading { .. } => self.read(outcome, now),
            Stage::Idle => {}
        }
    }

    /// Handles an answer of the target about what it has.
    fn seen(&mut self, outcome: Result<Fetched, Error>, now: Instant, wall_ms: i64) {
        let Stage::Searching { search, next, position } = &mut self.stage else { return };
        match outcome {
            Ok(fetched) => match search.see(fetched) {
                Step::Read(from) => *next = from,
                Step::Again => self.ask_again(now),
                Step::Done(found) => {
                    let position = *position;
                    self.found(found, position, now);
                }
            },
            // Users often have no permission to read what they write. Copying works without, but not exactly once.
            Err(error) if error.kind == ErrorKind::TopicDenied => {
                let Some(trail) = &mut self.trail else { return };
                let (mark, floor) = (trail.newest(), position.next_offset.0);
                // An earlier owner may have started here too, with other records. So the producer id must be a new one.
                *trail = Trail::begin(&format!("{} {}", trail.producer, wall_ms), mark.source, mark.target);
                let restart = Restart { mark, target_end: mark.target, own_end: mark.target, floor, lost: 0 };
                self.on_repeat = OnRepeat::Accept;
                tracing::warn!(
                    target_partition = %self.target,
                    "the target denies Read on the topic, so records can arrive twice; grant it for exactly-once delivery"
                );
                self.start_again(restart, None);
            }
            Err(error) => {
                // The committer checks the topic, and holds the partition if it is missing or denied.
                tracing::debug!(partition = %self.target, %error, "cannot read the target partition; will retry");
                self.note_silence(now, Some(error.text));
                self.paused_until = Some(now + PAUSES.1);
            }
        }
    }

    /// Handles an answer of the target that has no batch, although the partition goes on.
    pub(super) fn ask_again(&mut self, now: Instant) {
        self.note_silence(now, Some(format!("{} returns no records below its end", self.target)));
        self.paused_until = Some(now + PAUSES.0);
    }

    /// Starts to read the source.
    fn found(&mut self, found: Found, position: Position, now: Instant) {
        let Some(trail) = &mut self.trail else { return };
        let Found { mark, beyond, mut number, end, own_end, digest, is_complete, starts_again } = found;
        let stamps = digest.has_append_time || self.on_repeat == OnRepeat::ReadBack;
        self.on_repeat = if stamps { OnRepeat::ReadBack } else { OnRepeat::Search };
        self.silence = self.silence.take().filter(|_| self.failures > 0);
        self.silence.iter_mut().for_each(|silence| silence.last = now);
        let newest = trail.newest();
        let lost = newest.sequence.saturating_sub(mark.sequence + beyond);
        let floor = position.next_offset.0;
        let restart = Restart { mark, target_end: end, own_end, floor, lost };
        let skip = (beyond > 0 && !bug::is(Bug::RepeatsKnown)).then(|| Skip::new(beyond, digest));
        if starts_again && end < mark.target {
            self.lost += (mark.target - end).unsigned_abs();
            let why = format!(
                "the target has lost its offsets {end} to {} (these are not copied again) and does not show which later records it has",
                mark.target - 1
            );
            return self.repeat(restart, &why);
        }
        if starts_again {
            return self.repeat(restart, "the target does not show which records it has");
        }
        trail.go_back_to(mark);
        if bug::is(Bug::NewProducer) {
            trail.producer = trail.begin_again(floor, end).producer;
            number.producer = trail.producer;
        }
        self.writer.start(number);
        let enough = if is_complete { REFUSALS_MAX } else { REFUSALS_WHILE_BUSY_MAX };
        if self.exhausted.take() == Some(number) {
            self.writer.retire();
        } else if self.refusals.is_some_and(|(count, refused)| count >= enough && refused == number)
            && !bug::is(Bug::KeepsRefusedId)
        {
            if number.sequence > 0 {
                tracing::info!(target_partition = %self.target, "the target refuses the producer id; taking a new one");
            }
            self.writer.retire();
        }
        // The epoch belongs to the record before the position.
        let leader_epoch = position.leader_epoch.filter(|_| (newest.source..=floor).contains(&mark.source));
        let why = (lost > 0).then(|| format!("the target has lost {lost} records that it had acknowledged"));
        let reader = Reader::new(mark.source, leader_epoch, skip, why, floor);
        self.stage = Stage::Reading { reader, restart, lacks_since: None, failure: None };
    }

    /// Copies the records from a mark on, although the target may have some of them.
    fn repeat(&mut self, restart: Restart, why: &str) {
        self.repetitions += 1;
        // If no batch is confirmed under several new producer ids, no other owner is the cause. Reading back would then repeat
        // the same batch forever.
        if self.repetitions >= REPETITIONS_MAX && self.on_repeat == OnRepeat::ReadBack {
            tracing::warn!(target_partition = %self.target, "the target alters records, so they can arrive twice");
            self.on_repeat = OnRepeat::Accept;
        }
        self.start_again(restart, Some(format!("{why}, so records can arrive twice")));
    }

    /// Numbers the records anew from a mark on.
    fn start_again(&mut self, restart: Restart, why: Option<String>) {
        let Some(trail) = &mut self.trail else { return };
        let Restart { mark, target_end, .. } = restart;
        *trail = trail.begin_again(mark.source, target_end);
        self.writer.start(Number { producer: trail.producer, sequence: 0 });
        let restart = Restart { mark: trail.newest(), ..restart };
        let reader = Reader::new(mark.source, None, None, why, restart.floor);
        self.stage = Stage::Reading { reader, restart, lacks_since: None, failure: None };
    }

    /// Handles an answer of the source.
    fn read(&mut self, outcome: Result<Fetched, Error>, now: Instant) {
        let Stage::Reading { reader, restart, lacks_since, failure } = &mut self.stage else { return };
        let source = self.source.as_ref().expect("it is assigned");
        match outcome {
            Err(error) => *failure = Some(error),
            // The source has deleted records before the floor.
            Ok(fetched) if (reader.next + 1..=restart.floor).contains(&fetched.start) => {
                let has_losses = restart.lost > 0;
                let gone = restart.lost.saturating_sub((restart.floor - fetched.start).unsigned_abs());
                (self.lost, restart.lost) = (self.lost + gone, restart.lost - gone);
                if reader.is_skipping() {
                    let restart = Restart { mark: Mark { source: fetched.start, ..restart.mark }, ..*restart };
                    self.repeat(restart, "the source has deleted records that the target has");
                } else {
                    let gone = || format!("both clusters have lost the records from source offset {} on", reader.next);
                    let why = has_losses.then(gone);
                    reader.begin_at(fetched.start, why);
                }
            }
            Ok(fetched) if !(fetched.start..=fetched.end).contains(&reader.next) && fetched.batches.is_empty() => {
                let Fetched { start, end, .. } = fetched;
                let text = format!("{source} has offsets {start} to {end}, not {}", reader.next);
                *failure = Some(Error::new(ErrorKind::OffsetOutOfRange, text));
            }
            Ok(fetched) => {
                let is_at_end = reader.next >= fetched.end;
                if fetched.batches.is_empty() {
                    self.paused_until = Some(now + PAUSES.0);
                }
                if !is_at_end {
                    *lacks_since = None;
                }
                match reader.take(fetched, self.size, self.marker.as_ref()) {
                    Ok(_) if is_at_end && reader.is_skipping() => {
                        // The source lacks records that the target has.
                        let since = *lacks_since.get_or_insert(now);
                        if now.duration_since(since) >= PATIENCE {
                            let restart = *restart;
                            self.repeat(restart, "the source lacks records that the target has");
                        }
                    }
                    Ok(None) => {}
                    // Nothing was sent since the search, so the next number is the one after these records.
                    Ok(Some(source)) => {
                        let mark = Mark { source, sequence: self.writer.number().sequence, target: restart.own_end };
                        self.reach(mark);
                    }
                    Err(Trouble::OtherRecords) => {
                        let restart = *restart;
                        self.repeat(restart, "the source has other records than the target");
                    }
                    Err(Trouble::Damaged(damaged)) => {
                        *failure = Some(Error::new(ErrorKind::Corrupt, format_args!("{source}: {damaged}")));
                    }
                }
            }
        }
    }
}

/// Writing.
impl Line {
    /// The next batch to send, if one may be sent.
    pub(super) fn next_write(&mut self, id: RequestId, wall_ms: i64) -> Option<Stamped> {
        if let Some((producer, trail)) = self.writer.renumber().zip(self.trail.as_mut()) {
            *trail = Trail::at(producer, Mark { sequence: 0, ..trail.newest() });
        }
        let stamped = self.writer.next(id, self.size, wall_ms)?;
        if self.on_repeat == OnRepeat::ReadBack {
            self.read_back.expect(id, &stamped);
        }
        Some(stamped)
    }

    /// Handles the answer to a batch. Returns its outcome, unless the batch must be read back first.
    pub(super) fn written(&mut self, id: RequestId, outcome: Result<Written, Error>, now: Instant) -> Option<Answer> {
        let answer = match outcome {
            Ok(Written { is_repeated: true, .. }) if self.on_repeat == OnRepeat::Search => {
                Err(ErrorKind::ProducerFatal)
            }
            // Before records that the target had acknowledged: it has lost them.
            Ok(Written { offset, .. })
                if self.trail.is_some_and(|trail| trail.newest().sequence > 0 && offset < trail.newest().target) =>
            {
                Err(ErrorKind::ProducerFatal)
            }
            Ok(written) => Ok(written),
            Err(error) => {
                tracing::debug!(partition = %self.target, %error, "a batch was not written");
                self.note_silence(now, Some(error.text));
                Err(error.kind)
            }
        };
        self.read_back.answered(id, answer)
    }

    /// Handles a batch whose outcome is clear. `None` if the batch was given up.
    pub(super) fn answered(&mut self, id: RequestId, answer: Answer) -> Option<Change> {
        let change = self.writer.answered(id, answer)?;
        if let Some(mark) = change.mark {
            self.reach(mark);
            (self.repetitions, self.failures, self.refusals, self.silence) = (0, 0, None, None);
            self.size.records = self.size.records.saturating_mul(2);
        }
        Some(change)
    }

    /// Gives up all batches after a failure. Returns their source offsets, each with the reason that the lane shows.
    pub(super) fn failed(
        &mut self,
        Failure { kind, number, records, bytes }: Failure,
    ) -> impl Iterator<Item = (i64, ErrorKind)> {
        let of_record = matches!(
            kind,
            ErrorKind::RecordTooLarge | ErrorKind::InvalidTimestamp | ErrorKind::InvalidRecord | ErrorKind::Corrupt
        );
        let of_topic = matches!(kind, ErrorKind::TopicDenied | ErrorKind::UnknownTopic);
        if of_record && records > 1 {
            self.size.records = records / 2;
            if kind == ErrorKind::RecordTooLarge {
                self.size.bytes = self.size.bytes.min(bytes / 2);
            }
        } else if !of_record {
            self.failures += 1;
        }
        if kind == ErrorKind::ProducerFatal {
            let earlier = self.refusals.filter(|(_, refused)| *refused == number || number.sequence == 0);
            self.refusals = Some((earlier.map_or(1, |(count, _)| count.saturating_add(1)), number));
        }
        // The lane shows the reason for the first record. The others wait for it.
        let first = if of_topic || of_record && records == 1 { kind } else { ErrorKind::Purged };
        let kinds = std::iter::once(first).chain(std::iter::repeat(ErrorKind::Purged));
        self.writer.clear().into_iter().zip(kinds)
    }

    /// Notes that the target accepts nothing now.
    pub(super) fn note_silence(&mut self, now: Instant, why: Option<String>) {
        let before = self.silence.take().filter(|silence| now.duration_since(silence.last) < OUTAGE_GAP);
        let (since, known) = before.map_or((now, None), |silence| (silence.since, silence.why));
        self.silence = Some(Silence { since, last: now, why: why.or(known) });
    }

    /// Since when the target has accepted nothing, and why. `trouble` is what the connections to the target report.
    pub(super) fn silence(&self, now: Instant, trouble: Option<&str>) -> Option<(Instant, String)> {
        let is_searching = matches!(self.stage, Stage::Searching { .. });
        let is_writing = !self.writer.is_empty();
        let is_current =
            |silence: &&Silence| is_searching || is_writing || now.duration_since(silence.last) < NEXT_WRITE_MAX;
        let Silence { since, why, .. } = self.silence.as_ref().filter(is_current)?;
        let trouble = trouble.filter(|_| is_searching);
        let why = trouble.or(why.as_deref()).unwrap_or("the target partition does not answer");
        let remedy = match self.refused() {
            Some(Number { sequence: 0, .. }) => {
                "; it refuses even new producer ids that its brokers did not allocate; copy with --engine records"
            }
            _ => "",
        };
        Some((*since, format!("{why}{remedy}")))
    }
}
