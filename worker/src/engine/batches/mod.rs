//! Copies whole batches, exactly once.
//!
//! ```text
//!  Source::assign ─> Searching: what does the target have? ─> Reading: the source, from there on
//!                        ^                                        │
//!                        │                                     feed ─> lane ─> outbox ─> target
//!                        └──── whatever goes wrong ───────────────────────────────┘
//! ```
//!
//! A lane drives this like any source and sink. It owns the partitions, counts what is acknowledged, and stores offsets with their
//! trails. A `Copier` owns what is special about batches: the numbers of the records. They are never sent twice blindly: after any
//! failure, the target is asked what it has.
//!
//! `docs/design/batches.md` explains why this copies each record once.

mod feed;
mod handles;
mod outbox;
mod read_back;
mod search;
mod witness;

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::time::{Duration, Instant};

use common::bug::{self, Bug};
use common::ids::TopicPartition;
use common::offsets::{NextOffset, Position};
use common::reason::Side;
use common::trail::{Mark, Trail};
use feed::{Feed, Ready, Size, Trouble};
pub(crate) use handles::{Intake, Outlet, connect};
use kafka::batch::{Marker, Number, Provenance};
use kafka::error::{Error, ErrorKind};
use kafka::form::InBatches;
use kafka::record::Slot;
use kafka::relay::{Event, Fetched, From, Relay, Ticket, Written};
use kafka::sink::Delivery;
use kafka::source::Polled;
use outbox::{Change, Failure, Outbox};
use read_back::{Answer, ReadBack};
use search::{Found, Search, Step};
use witness::{Skip, Witness};

/// How much of a partition is read ahead in bytes, in addition to one answer of the source.
const READ_AHEAD_BYTES: usize = 1 << 20;
/// With more than this in bytes, nothing further is read ahead.
const READ_AHEAD_BYTES_IN_ALL: usize = 4 << 20;
/// The pause before a partition is searched again after repeated failures. It doubles each time, up to the second value.
const PAUSES: (Duration, Duration) = (Duration::from_millis(20), Duration::from_secs(2));
/// Failures less than this time apart count as one outage. A write without an answer fails after about ten seconds.
const OUTAGE_GAP: Duration = Duration::from_secs(20);
/// How long a partition may need to read its next records after a failure.
const NEXT_WRITE_MAX: Duration = Duration::from_secs(2);
/// Connections work at least each time the lane has taken so many pieces.
const PIECES_BETWEEN_IO: u32 = 100;
/// After so many differences in a row, the target itself is the cause: a proxy, or a broker that encodes records again.
const DIFFERENCES_MAX: u32 = 3;
/// How long the source may lack records that the target has. A new leader needs time until it returns everything.
const PATIENCE: Duration = Duration::from_secs(10);

struct Copier<R> {
    relay: R,
    /// Set if records get a provenance header.
    provenance: Option<Provenance>,
    lines: BTreeMap<Slot, Line>,
    /// Slots that may have something for the lane, in turns.
    turns: VecDeque<Slot>,
    /// Slots that may have something to request or to send.
    stirred: BTreeSet<Slot>,
    requests: BTreeMap<Ticket, Slot>,
    tickets: u64,
    deliveries: Vec<Delivery>,
    outstanding: usize,
    /// How many pieces the lane has taken since the connections last worked.
    taken: u32,
    /// The time of the lane's step.
    now: Instant,
    wall_ms: i64,
}

/// One partition.
struct Line {
    source: Option<TopicPartition>,
    target: TopicPartition,
    marker: Option<Marker>,
    trail: Option<Trail>,
    stage: Stage,
    /// The open request for batches, of either cluster.
    request: Option<Ticket>,
    is_paused: bool,
    /// Whether the lane has taken a piece and not produced it yet.
    is_taken: bool,
    outbox: Outbox,
    /// What the target accepts. Refused batches are split until the refused record is alone.
    size: Size,
    on_repeat: OnRepeat,
    read_back: ReadBack,
    /// The open request for batches that are read back, and its offset.
    read_back_request: Option<(Ticket, i64)>,
    /// How often the target had other records than the source since the last acknowledgement.
    differences: u32,
    /// How often it has failed since the last acknowledgement, and when it may go on.
    failures: u32,
    paused_until: Option<Instant>,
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

enum Stage {
    /// Not assigned, or failed.
    Idle,
    Searching {
        search: Search,
        next: i64,
        position: Position,
    },
    Reading {
        feed: Feed,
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
struct Restart {
    mark: Mark,
    target_end: i64,
    /// Where our last batch ends at the target. Those of other producers can follow.
    own_end: i64,
    /// The source offset at which the lane stands.
    floor: i64,
    /// Whether the target has lost records before the floor.
    has_losses: bool,
}

impl Line {
    /// Notes that the target accepts nothing now.
    fn note_silence(&mut self, now: Instant, why: Option<String>) {
        let before = self.silence.take().filter(|silence| now.duration_since(silence.last) < OUTAGE_GAP);
        let (since, known) = before.map_or((now, None), |silence| (silence.since, silence.why));
        self.silence = Some(Silence { since, last: now, why: why.or(known) });
    }

    /// Notes that the target has other records than the source. If it does so under each new producer id, no other owner is the
    /// cause, and reading back would repeat the same batch forever.
    fn note_difference(&mut self) {
        self.differences += 1;
        if self.differences >= DIFFERENCES_MAX && self.on_repeat == OnRepeat::ReadBack {
            tracing::warn!(target_partition = %self.target, "the target alters records, so they can arrive twice");
            self.on_repeat = OnRepeat::Accept;
        }
    }

    /// Moves the newest mark past the records that were left out, if the target has all others. Otherwise the next owner would read
    /// them again, and copy them if the route's rules have changed.
    fn pass_left_out(&mut self) {
        let (Some(_), Some(trail), Stage::Reading { feed, .. }) = (&self.marker, &mut self.trail, &self.stage) else {
            return;
        };
        let mark = trail.newest();
        if !self.is_taken && self.outbox.is_empty() && self.outbox.sequence() == mark.sequence {
            trail.reach(Mark { source: mark.source.max(feed.taken()), ..mark });
        }
    }

    /// What to read next, and from which cluster.
    fn next_read(&self) -> Option<(Side, TopicPartition, From)> {
        match &self.stage {
            Stage::Searching { next, .. } => {
                Some((Side::Target, self.target.clone(), From { offset: *next, leader_epoch: None, or_end: true }))
            }
            Stage::Reading { feed, failure: None, .. } if feed.ready_bytes() < READ_AHEAD_BYTES => {
                let from = From { offset: feed.next, leader_epoch: feed.leader_epoch, or_end: feed.is_skipping() };
                Some((Side::Source, self.source.clone().expect("it is assigned"), from))
            }
            _ => None,
        }
    }

    /// The memory of what was read for the lane.
    fn ready_bytes(&self) -> usize {
        match &self.stage {
            Stage::Reading { feed, .. } if !self.is_paused => feed.ready_bytes(),
            _ => 0,
        }
    }
}

impl<R: Relay> Copier<R> {
    fn new(relay: R, provenance: Option<Provenance>) -> Self {
        let (lines, turns, stirred, requests, deliveries) = Default::default();
        Self {
            relay,
            provenance,
            lines,
            turns,
            stirred,
            requests,
            tickets: 0,
            deliveries,
            outstanding: 0,
            taken: 0,
            now: Instant::now(),
            wall_ms: 0,
        }
    }

    fn ticket(&mut self, slot: Slot) -> Ticket {
        self.tickets += 1;
        let ticket = Ticket(self.tickets);
        self.requests.insert(ticket, slot);
        ticket
    }

    fn open(&mut self, slot: Slot, target: &TopicPartition) {
        let line = Line {
            source: None,
            target: target.clone(),
            marker: None,
            trail: None,
            stage: Stage::Idle,
            request: None,
            is_paused: false,
            is_taken: false,
            outbox: Outbox::default(),
            size: Size::MAX,
            on_repeat: OnRepeat::Search,
            read_back: ReadBack::default(),
            read_back_request: None,
            differences: 0,
            failures: 0,
            paused_until: None,
            silence: None,
        };
        self.lines.insert(slot, line);
    }

    fn assign(&mut self, slot: Slot, source: &TopicPartition, position: Position) {
        self.stop_reading(slot);
        let Some(line) = self.lines.get_mut(&slot) else { return };
        let next = position.next_offset.0;
        // The keeper finds or begins a trail with each claim.
        let trail = *line.trail.get_or_insert_with(|| Trail::begin(&format!("{source} {}", line.target), next, 0));
        let (search, next) = Search::new(trail);
        line.marker = self.provenance.as_ref().map(|provenance| provenance.marker(&source.topic, &line.target.topic));
        line.source = Some(source.clone());
        (line.is_paused, line.is_taken) = (false, false);
        line.note_silence(self.now, None);
        line.stage = Stage::Searching { search, next, position };
        if line.failures > 1 {
            let (first, longest) = PAUSES;
            let pause = first.saturating_mul(1 << line.failures.min(16)).min(longest);
            line.paused_until = Some(self.now + pause);
        }
        if bug::is(Bug::TrustsCheckpoint) {
            let mark = trail.newest();
            let (end, witness) = (mark.target, Witness::default());
            self.found(slot, Found { mark, beyond: 0, end, own_end: end, witness, starts_again: false }, position);
        }
        self.stirred.insert(slot);
    }

    fn stop_reading(&mut self, slot: Slot) {
        let Some(line) = self.lines.get_mut(&slot) else { return };
        line.pass_left_out();
        line.stage = Stage::Idle;
        if let Some(ticket) = line.request.take() {
            self.relay.cancel(ticket);
            self.requests.remove(&ticket);
        }
    }

    /// Forgets the batches that are in flight.
    fn stop_reading_back(&mut self, slot: Slot) {
        let Some(line) = self.lines.get_mut(&slot) else { return };
        line.read_back = ReadBack::default();
        if let Some((ticket, _)) = line.read_back_request.take() {
            self.relay.cancel(ticket);
            self.requests.remove(&ticket);
        }
    }

    /// Reads nothing more for the lane for now, and keeps nothing in memory.
    fn pause(&mut self, slot: Slot) {
        let Some(line) = self.lines.get_mut(&slot) else { return };
        line.is_paused = true;
        if let Stage::Reading { feed, failure: None, .. } = &mut line.stage {
            feed.clear();
            if let Some(ticket) = line.request.take() {
                self.relay.cancel(ticket);
                self.requests.remove(&ticket);
            }
        }
    }

    /// Stops reading, and sends nothing more. The next owner finds out what has arrived. But if the lane refuses the piece that it
    /// took last, those before it are still sent.
    fn unassign(&mut self, slot: Slot) {
        let refuses_piece = self.lines.get(&slot).is_some_and(|line| line.is_taken);
        self.give_up(slot, if refuses_piece { |_| Vec::new() } else { Outbox::clear_queue });
    }

    /// Stops reading, and reports what `clear` takes out of the outbox as given up.
    fn give_up(&mut self, slot: Slot, clear: fn(&mut Outbox) -> Vec<i64>) {
        self.stop_reading(slot);
        let Some(line) = self.lines.get_mut(&slot) else { return };
        let outcome = Err(ErrorKind::Purged);
        let given_up = clear(&mut line.outbox).into_iter();
        self.deliveries.extend(given_up.map(|offset| Delivery { slot, offset, outcome }));
    }

    /// What the lane must know next.
    fn next_for_lane<'a>(&mut self) -> Option<Polled<'a, InBatches>> {
        for _ in 0..self.turns.len() {
            let slot = self.turns.pop_front()?;
            let Some(line) = self.lines.get_mut(&slot).filter(|line| !line.is_paused) else { continue };
            let Stage::Reading { feed, failure, .. } = &mut line.stage else { continue };
            let is_delivered = || line.outbox.is_empty() && self.deliveries.iter().all(|it| it.slot != slot);
            if feed.starts_again() && !is_delivered() {
                // The lane would forget the batches that are in flight.
                self.turns.push_back(slot);
                continue;
            }
            if let Some(ready) = feed.pop() {
                self.stirred.insert(slot);
                self.turns.push_back(slot);
                line.is_taken = matches!(ready, Ready::Piece(_));
                return Some(match ready {
                    Ready::Piece(record) => Polled::Record { slot, record },
                    Ready::End(offset, leader_epoch) => {
                        Polled::Passed { slot, position: Position { next_offset: NextOffset(offset), leader_epoch } }
                    }
                    Ready::Again(position, _, why) => Polled::Again { slot, position: NextOffset(position), why },
                });
            }
            if line.outbox.is_empty()
                && let Some(error) = failure.take()
            {
                line.stage = Stage::Idle;
                return Some(Polled::Failed { slot: Some(slot), error });
            }
        }
        None
    }

    /// Sends what can be sent, and requests what is missing.
    fn request(&mut self) {
        let now = self.now;
        let mut has_room = None;
        for slot in std::mem::take(&mut self.stirred) {
            self.send(slot);
            self.read_back(slot);
            let Some(line) = self.lines.get_mut(&slot) else { continue };
            if line.request.is_some() || line.is_paused {
                continue;
            }
            if line.paused_until.is_some_and(|until| until > now) {
                // Later.
                self.stirred.insert(slot);
                continue;
            }
            line.paused_until = None;
            let Some((side, partition, from)) = line.next_read() else { continue };
            let is_below = || self.lines.values().map(Line::ready_bytes).sum::<usize>() < READ_AHEAD_BYTES_IN_ALL;
            if side == Side::Source && !*has_room.get_or_insert_with(is_below) {
                self.stirred.insert(slot);
                continue;
            }
            let ticket = self.ticket(slot);
            self.relay.fetch(ticket, side, &partition, from);
            if let Some(line) = self.lines.get_mut(&slot) {
                line.request = Some(ticket);
            }
        }
    }

    fn send(&mut self, slot: Slot) {
        loop {
            let ticket = Ticket(self.tickets + 1);
            let Some(line) = self.lines.get_mut(&slot) else { return };
            let Some(stamped) = line.outbox.next(ticket, line.size, self.wall_ms) else { return };
            if line.on_repeat == OnRepeat::ReadBack {
                line.read_back.expect(ticket, &stamped);
            }
            let target = line.target.clone();
            let ticket = self.ticket(slot);
            self.relay.write(ticket, &target, stamped);
        }
    }

    /// Requests the batches whose answers are not clear.
    fn read_back(&mut self, slot: Slot) {
        let ticket = Ticket(self.tickets + 1);
        let Some(line) = self.lines.get_mut(&slot).filter(|line| line.read_back_request.is_none()) else { return };
        let Some(offset) = line.read_back.next() else { return };
        line.read_back_request = Some((ticket, offset));
        line.note_silence(self.now, None);
        let target = line.target.clone();
        let ticket = self.ticket(slot);
        self.relay.fetch(ticket, Side::Target, &target, From { offset, leader_epoch: None, or_end: true });
    }

    fn hear(&mut self, event: Event) {
        match event {
            Event::Fetched { ticket, outcome } => {
                let Some(slot) = self.requests.remove(&ticket) else { return };
                let Some(line) = self.lines.get_mut(&slot) else { return };
                self.stirred.insert(slot);
                if let Some((_, from)) = line.read_back_request.take_if(|(open, _)| *open == ticket) {
                    // After an error the batches count as failed.
                    let fetched = outcome.map_err(|error| line.note_silence(self.now, Some(error.text)));
                    let answers = line.read_back.see(from, fetched.unwrap_or_default().batches);
                    return answers.into_iter().for_each(|(ticket, answer)| self.answered(slot, ticket, answer));
                }
                if line.request.take_if(|open| *open == ticket).is_none() {
                    return;
                }
                match &line.stage {
                    Stage::Searching { .. } => self.seen(slot, outcome),
                    Stage::Reading { .. } => self.read(slot, outcome),
                    Stage::Idle => {}
                }
            }
            Event::Written { ticket, outcome } => {
                let Some(slot) = self.requests.remove(&ticket) else { return };
                self.written(slot, ticket, outcome);
            }
        }
    }

    /// Handles an answer of the target about what it has.
    fn seen(&mut self, slot: Slot, outcome: Result<Fetched, Error>) {
        let Some(line) = self.lines.get_mut(&slot) else { return };
        let Stage::Searching { search, next, position } = &mut line.stage else { return };
        match outcome {
            Ok(fetched) => match search.see(fetched) {
                Step::Read(from) => *next = from,
                Step::Done(found) => {
                    let position = *position;
                    self.found(slot, found, position);
                }
            },
            // Users often have no permission to read what they write. Copying works without, but not exactly once.
            Err(error) if error.kind == ErrorKind::TopicDenied => {
                let Some(trail) = &mut line.trail else { return };
                let (mark, floor) = (trail.newest(), position.next_offset.0);
                // An earlier owner may have started here too, with other records. So the producer id must be a new one.
                *trail = Trail::begin(&format!("{} {}", trail.producer, self.wall_ms), mark.source, mark.target);
                let restart = Restart { mark, target_end: mark.target, own_end: mark.target, floor, has_losses: false };
                line.on_repeat = OnRepeat::Accept;
                tracing::warn!(
                    target_partition = %line.target,
                    "the target denies Read on the topic, so records can arrive twice; grant it for exactly-once delivery"
                );
                self.start_again(slot, restart, None);
            }
            Err(error) => {
                // The keeper checks the topic, and holds the partition if it is missing or denied.
                tracing::debug!(partition = %line.target, %error, "cannot read the target partition; will retry");
                line.paused_until = Some(self.now + PAUSES.1);
            }
        }
    }

    /// Starts to read the source.
    fn found(&mut self, slot: Slot, found: Found, position: Position) {
        let Some(line) = self.lines.get_mut(&slot) else { return };
        let Some(trail) = &mut line.trail else { return };
        let Found { mark, beyond, end, own_end, witness, starts_again } = found;
        let stamps = witness.has_append_time || line.on_repeat == OnRepeat::ReadBack;
        line.on_repeat = if stamps { OnRepeat::ReadBack } else { OnRepeat::Search };
        line.silence = line.silence.take().filter(|_| line.failures > 0);
        line.silence.iter_mut().for_each(|silence| silence.last = self.now);
        let newest = trail.newest();
        let known = mark.sequence + beyond;
        let lost = newest.sequence.saturating_sub(known);
        let floor = position.next_offset.0;
        let restart = Restart { mark, target_end: end, own_end, floor, has_losses: lost > 0 };
        let skip = (beyond > 0 && !bug::is(Bug::RepeatsKnown)).then(|| Skip::new(beyond, witness));
        if starts_again {
            return self.repeat(slot, restart, "the target does not show which records it has");
        }
        trail.go_back_to(mark);
        if bug::is(Bug::NewProducer) {
            trail.producer = trail.begin_again(floor, end).producer;
        }
        line.outbox.start(Number { producer: trail.producer, sequence: known });
        // The epoch belongs to the record before the position.
        let leader_epoch = position.leader_epoch.filter(|_| (newest.source..=floor).contains(&mark.source));
        let why = (lost > 0).then(|| format!("the target has lost {lost} records that it had acknowledged"));
        let feed = Feed::new(mark.source, leader_epoch, skip, why, floor);
        line.stage = Stage::Reading { feed, restart, lacks_since: None, failure: None };
        self.turns.push_back(slot);
    }

    /// Copies the records from a mark on, although the target may have some of them.
    fn repeat(&mut self, slot: Slot, restart: Restart, why: &str) {
        self.start_again(slot, restart, Some(format!("{why}, so records can arrive twice")));
    }

    /// Numbers the records anew from a mark on.
    fn start_again(&mut self, slot: Slot, restart: Restart, why: Option<String>) {
        let Some(line) = self.lines.get_mut(&slot) else { return };
        let Some(trail) = &mut line.trail else { return };
        let Restart { mark, target_end, .. } = restart;
        *trail = trail.begin_again(mark.source, target_end);
        line.outbox.start(Number { producer: trail.producer, sequence: 0 });
        let restart = Restart { mark: trail.newest(), ..restart };
        let feed = Feed::new(mark.source, None, None, why, restart.floor);
        line.stage = Stage::Reading { feed, restart, lacks_since: None, failure: None };
        self.turns.push_back(slot);
        self.stirred.insert(slot);
    }

    /// Handles an answer of the source.
    fn read(&mut self, slot: Slot, outcome: Result<Fetched, Error>) {
        let Some(line) = self.lines.get_mut(&slot) else { return };
        let Stage::Reading { feed, restart, lacks_since, failure } = &mut line.stage else { return };
        let source = line.source.as_ref().expect("it is assigned");
        self.turns.push_back(slot);
        match outcome {
            Err(error) => *failure = Some(error),
            // The source has deleted records before the floor.
            Ok(fetched) if (feed.next + 1..=restart.floor).contains(&fetched.start) => {
                if feed.is_skipping() {
                    let restart = Restart { mark: Mark { source: fetched.start, ..restart.mark }, ..*restart };
                    self.repeat(slot, restart, "the source has deleted records that the target has");
                } else {
                    let gone = || format!("both clusters have lost the records from source offset {} on", feed.next);
                    let why = restart.has_losses.then(gone);
                    feed.begin_at(fetched.start, why);
                }
            }
            Ok(fetched) if !(fetched.start..=fetched.end).contains(&feed.next) && fetched.batches.is_empty() => {
                let Fetched { start, end, .. } = fetched;
                let text = format!("{source} has offsets {start} to {end}, not {}", feed.next);
                *failure = Some(Error::new(ErrorKind::OffsetOutOfRange, text));
            }
            Ok(fetched) => {
                let is_at_end = fetched.batches.is_empty();
                if !is_at_end {
                    *lacks_since = None;
                }
                match feed.take(fetched, line.size, line.marker.as_ref()) {
                    Ok(_) if is_at_end && feed.is_skipping() => {
                        // The source lacks records that the target has.
                        let now = self.now;
                        let since = *lacks_since.get_or_insert(now);
                        if now.duration_since(since) >= PATIENCE {
                            let restart = *restart;
                            self.repeat(slot, restart, "the source lacks records that the target has");
                        } else {
                            line.paused_until = Some(now + PAUSES.0);
                        }
                    }
                    Ok(None) => {}
                    // Nothing was sent since the search, so the next number is the one after these records.
                    Ok(Some(source)) => {
                        let mark = Mark { source, sequence: line.outbox.sequence(), target: restart.own_end };
                        line.trail.iter_mut().for_each(|trail| trail.reach(mark));
                    }
                    Err(Trouble::OtherRecords) => {
                        let restart = *restart;
                        line.note_difference();
                        self.repeat(slot, restart, "the source has other records than the target");
                    }
                    Err(Trouble::Damaged(damaged)) => {
                        *failure = Some(Error::new(ErrorKind::Corrupt, format_args!("{source}: {damaged}")));
                    }
                }
            }
        }
    }

    /// Handles the answer to a batch.
    fn written(&mut self, slot: Slot, ticket: Ticket, outcome: Result<Written, Error>) {
        let Some(line) = self.lines.get_mut(&slot) else { return };
        let answer = match outcome {
            Ok(Written { is_repeated: true, .. }) if line.on_repeat == OnRepeat::Search => {
                Err(ErrorKind::ProducerFatal)
            }
            // Before records that the target had acknowledged: it has lost them.
            Ok(Written { offset, .. })
                if line.trail.is_some_and(|trail| trail.newest().sequence > 0 && offset < trail.newest().target) =>
            {
                Err(ErrorKind::ProducerFatal)
            }
            Ok(written) => Ok(written),
            Err(error) => {
                tracing::debug!(partition = %line.target, %error, "a batch was not written");
                line.note_silence(self.now, Some(error.text));
                Err(error.kind)
            }
        };
        match line.read_back.answered(ticket, answer) {
            Some(answer) => self.answered(slot, ticket, answer),
            None => drop(self.stirred.insert(slot)),
        }
    }

    /// Handles a batch whose outcome is clear.
    fn answered(&mut self, slot: Slot, ticket: Ticket, answer: Answer) {
        let Some(line) = self.lines.get_mut(&slot) else { return };
        let Some(Change { accepted, mark, failed }) = line.outbox.answered(ticket, answer) else { return };
        if let Some((mark, trail)) = mark.zip(line.trail.as_mut()) {
            trail.reach(mark);
            (line.differences, line.failures, line.silence) = (0, 0, None);
            line.size.records = line.size.records.saturating_mul(2);
        }
        self.deliveries.extend(accepted.into_iter().map(|offset| Delivery { slot, offset, outcome: Ok(()) }));
        self.stirred.insert(slot);
        if matches!(line.stage, Stage::Reading { failure: Some(_), .. }) {
            self.turns.push_back(slot);
        }
        if let Some(failure) = failed {
            self.failed(slot, failure);
        }
    }

    /// Reports what was not written. The lane assigns the partition again.
    fn failed(&mut self, slot: Slot, Failure { kind, records, bytes }: Failure) {
        self.stop_reading(slot);
        let Some(line) = self.lines.get_mut(&slot) else { return };
        let of_record = matches!(
            kind,
            ErrorKind::RecordTooLarge | ErrorKind::InvalidTimestamp | ErrorKind::InvalidRecord | ErrorKind::Corrupt
        );
        let of_topic = matches!(kind, ErrorKind::TopicDenied | ErrorKind::UnknownTopic);
        if of_record && records > 1 {
            line.size.records = records / 2;
            if kind == ErrorKind::RecordTooLarge {
                line.size.bytes = line.size.bytes.min(bytes / 2);
            }
        } else if !of_record {
            line.failures += 1;
        }
        // The lane shows the reason for the first record. The others wait for it.
        let first = if of_topic || of_record && records == 1 { kind } else { ErrorKind::Purged };
        let kinds = std::iter::once(first).chain(std::iter::repeat(ErrorKind::Purged));
        let failed = line.outbox.clear().into_iter().zip(kinds);
        self.deliveries.extend(failed.map(|(offset, kind)| Delivery { slot, offset, outcome: Err(kind) }));
    }

    /// Since when the target has accepted nothing of a partition, and why.
    fn silence(&self, slot: Slot) -> Option<(Instant, String)> {
        let line = self.lines.get(&slot)?;
        let is_searching = matches!(line.stage, Stage::Searching { .. });
        let is_writing = !line.outbox.is_empty();
        let is_current =
            |silence: &&Silence| is_searching || is_writing || self.now.duration_since(silence.last) < NEXT_WRITE_MAX;
        let Silence { since, why, .. } = line.silence.as_ref().filter(is_current)?;
        let trouble = self.relay.trouble(Side::Target).filter(|_| is_searching);
        let why = trouble.or(why.as_deref()).unwrap_or("the target partition does not answer");
        Some((*since, why.to_owned()))
    }

    fn poll<'a>(&mut self, mut wait: Duration) -> Option<Polled<'a, InBatches>> {
        loop {
            if let Some(polled) = self.next_for_lane() {
                self.taken += 1;
                return Some(polled);
            }
            self.taken = 0;
            if !self.deliveries.is_empty() {
                // The lane must learn of them before it waits.
                wait = Duration::ZERO;
            }
            self.request();
            let event = self.relay.poll(wait)?;
            wait = Duration::ZERO;
            self.hear(event);
        }
    }

    /// Works until something was delivered, for up to `time`.
    fn wait(&mut self, mut time: Duration) {
        self.request();
        if self.deliveries.is_empty() {
            while let Some(event) = self.relay.poll(std::mem::take(&mut time)) {
                self.hear(event);
            }
        }
    }

    fn serve(&mut self, deliveries: &mut Vec<Delivery>) {
        // Real connections also work while the lane polls its source or waits for room. Each further look is a system call.
        if !self.relay.waits() || self.taken >= PIECES_BETWEEN_IO {
            self.taken = 0;
            self.request();
            while let Some(event) = self.relay.poll(Duration::ZERO) {
                self.hear(event);
            }
        }
        self.outstanding -= self.deliveries.len();
        deliveries.append(&mut self.deliveries);
    }
}
