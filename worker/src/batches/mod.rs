//! Copies whole batches, exactly once.
//!
//! ```text
//!  Source::assign ─> Searching: what does the target have? ─> Reading: the source, from there on
//!                        ^                                        │
//!                        │                                     reader ─> lane ─> writer ─> target
//!                        └──── whatever goes wrong ───────────────────────────────┘
//! ```
//!
//! A lane drives this like any source and sink. It owns the partitions, counts what is acknowledged, and stores offsets with their
//! trails. A `Copier` passes the requests and answers of all partitions between the relay and their `Line`s. A line owns what is
//! special about batches: the numbers of the records. They are never sent twice blindly: after any failure, the target is asked
//! what it has.
//!
//! `docs/design/batches.md` explains why this copies each record once.

mod digest;
mod handles;
mod partition;
mod read_back;
mod reader;
mod requests;
mod search;
mod writer;

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::time::{Duration, Instant};

use bytes::Bytes;
use common::ids::TopicPartition;
use common::offsets::{NextOffset, Position};
use common::reason::Side;
pub(crate) use handles::{Intake, Outlet, connect};
use kafka::batch::Provenance;
use kafka::client::batches::{BatchClient, Event, FetchPosition, RequestId};
use kafka::client::record::Slot;
use kafka::client::sink::Delivery;
use kafka::client::source::Polled;
use kafka::error::ErrorKind;
use kafka::form::InBatches;
use partition::{Line, Stage};
use reader::Ready;
use requests::Requests;
use writer::{Answer, Change, Writer};

/// With more than this in bytes, partitions with a backlog are not read further ahead.
const READ_AHEAD_BYTES_IN_ALL: usize = 4 << 20;
/// A batch keeps the whole answer in memory that it came in. So parts of an answer below this size are copied out of it.
const SMALL_BYTES: usize = 64 << 10;
/// If a batch waits this long for the target, all batches are copied out of their answers for `SLOW_FOR`.
const SLOW: Duration = Duration::from_millis(200);
const SLOW_FOR: Duration = Duration::from_secs(60);
/// Connections work at least each time the lane has taken so many pieces.
const PIECES_BETWEEN_IO: u32 = 100;

struct Copier<R> {
    requests: Requests<R>,
    /// Set if records get a provenance header.
    provenance: Option<Provenance>,
    lines: BTreeMap<Slot, Line>,
    /// Slots that may have something for the lane, in turns.
    turns: VecDeque<Slot>,
    /// Slots that may have something to request or to send.
    stirred: BTreeSet<Slot>,
    /// Slots with a backlog that are read when less is read ahead.
    deferred: BTreeSet<Slot>,
    /// The memory for reading, and the size of what was read for the lane.
    memory_bytes: usize,
    ready_bytes: usize,
    /// The size of the batches in flight of paused partitions.
    stalled_bytes: usize,
    /// Until when the target counts as slow.
    slow_until: Option<Instant>,
    deliveries: Vec<Delivery>,
    outstanding: usize,
    /// How many pieces the lane has taken since the connections last worked.
    taken: u32,
    /// The time of the lane's step.
    now: Instant,
    wall_ms: i64,
}

impl<R: BatchClient> Copier<R> {
    fn new(relay: R, provenance: Option<Provenance>, memory_bytes: usize) -> Self {
        let (lines, turns, stirred, deferred, deliveries) = Default::default();
        Self {
            requests: Requests::new(relay),
            provenance,
            lines,
            turns,
            stirred,
            deferred,
            memory_bytes,
            ready_bytes: 0,
            stalled_bytes: 0,
            slow_until: None,
            deliveries,
            outstanding: 0,
            taken: 0,
            now: Instant::now(),
            wall_ms: 0,
        }
    }

    fn assign(&mut self, slot: Slot, source: &TopicPartition, position: Position) {
        self.stop(slot, Line::stop_reading);
        let Some(line) = self.lines.get_mut(&slot) else { return };
        line.assign(source, position, self.provenance.as_ref(), self.now);
        self.stirred.insert(slot);
    }

    /// Cancels the request that `stop` returns.
    fn stop(&mut self, slot: Slot, stop: impl FnOnce(&mut Line) -> Option<RequestId>) {
        let request = self.change(slot, stop).flatten();
        self.requests.cancel(request);
    }

    /// Changes what a line has read for the lane.
    fn change<T>(&mut self, slot: Slot, change: impl FnOnce(&mut Line) -> T) -> Option<T> {
        let line = self.lines.get_mut(&slot)?;
        self.ready_bytes -= line.ready_bytes();
        self.stalled_bytes -= line.stalled_bytes;
        let result = change(line);
        self.ready_bytes += line.ready_bytes();
        self.stalled_bytes += line.stalled_bytes;
        Some(result)
    }

    /// Stops reading, and sends nothing more. The next owner finds out what has arrived. But if the lane refuses the piece that it
    /// took last, those before it are still sent.
    fn unassign(&mut self, slot: Slot) {
        let refuses_piece = self.lines.get(&slot).is_some_and(|line| line.is_taken);
        self.give_up(slot, if refuses_piece { |_| Vec::new() } else { Writer::clear_queue });
    }

    /// Stops reading, and reports what `clear` takes out of the writer as given up.
    fn give_up(&mut self, slot: Slot, clear: fn(&mut Writer) -> Vec<i64>) {
        self.stop(slot, Line::stop_reading);
        let Some(line) = self.lines.get_mut(&slot) else { return };
        let given_up = clear(&mut line.writer).into_iter();
        self.deliveries.extend(given_up.map(|offset| delivery(slot, offset, Err(ErrorKind::Purged))));
    }

    /// What the lane must know next.
    fn next_for_lane<'a>(&mut self) -> Option<Polled<'a, InBatches>> {
        for _ in 0..self.turns.len() {
            let slot = self.turns.pop_front()?;
            let Some(line) = self.lines.get_mut(&slot).filter(|line| !line.is_paused) else { continue };
            let Stage::Reading { reader, failure, .. } = &mut line.stage else { continue };
            let is_delivered = || line.writer.is_empty() && self.deliveries.iter().all(|it| it.slot != slot);
            if reader.starts_again() && !is_delivered() {
                // The lane would forget the batches that are in flight.
                self.turns.push_back(slot);
                continue;
            }
            if let Some(ready) = reader.pop() {
                self.stirred.insert(slot);
                self.turns.push_back(slot);
                line.is_taken = matches!(ready, Ready::Piece(_));
                return Some(match ready {
                    Ready::Piece(mut record) => {
                        self.ready_bytes -= record.batch.size();
                        if line.writer.is_empty() {
                            line.moved_at = self.now;
                        }
                        if self.now.duration_since(line.fetched_at.min(line.moved_at)) >= SLOW {
                            self.slow_until = Some(self.now + SLOW_FOR);
                        }
                        if Some(self.now) < self.slow_until {
                            record.batch.detach();
                        }
                        Polled::Record { slot, record }
                    }
                    Ready::End(offset, leader_epoch) => {
                        Polled::Passed { slot, position: Position { next_offset: NextOffset(offset), leader_epoch } }
                    }
                    Ready::Again(position, _, why) => Polled::Again { slot, position: NextOffset(position), why },
                });
            }
            if line.writer.is_empty()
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
        let has_room = self.ready_bytes < READ_AHEAD_BYTES_IN_ALL;
        if has_room && !self.deferred.is_empty() {
            self.stirred.append(&mut self.deferred);
        }
        for slot in std::mem::take(&mut self.stirred) {
            let Some(line) = self.lines.get_mut(&slot) else { continue };
            while let Some(batch) = line.next_write(self.requests.next_ticket(), self.wall_ms) {
                self.requests.write(slot, &line.target, batch);
            }
            if line.writer.is_exhausted() {
                // The lane assigns the partition again. That search is the last one that can go back to the marks of this id.
                line.exhausted = Some(line.writer.number());
                self.give_up(slot, Writer::clear);
                continue;
            }
            line.paused_until.take_if(|until| *until <= now);
            if line.paused_until.is_some() {
                // Later.
                self.stirred.insert(slot);
                continue;
            }
            if let Some(offset) = line.read_back.next(self.requests.next_ticket()) {
                line.note_silence(now, None);
                self.requests.fetch(
                    slot,
                    Side::Target,
                    &line.target,
                    FetchPosition { offset, leader_epoch: None, or_end: true },
                );
            }
            if line.request.is_some() || line.is_paused {
                continue;
            }
            let Some((side, partition, from)) = line.next_read() else { continue };
            if !has_room && line.has_backlog() {
                self.deferred.insert(slot);
            } else {
                line.request = Some(self.requests.fetch(slot, side, &partition, from));
            }
        }
    }

    /// Handles the next answer. Waits for up to `wait`, and returns whether there was one.
    fn receive(&mut self, wait: Duration) -> bool {
        let answer = self.requests.poll(wait, room(self.memory_bytes, self.ready_bytes, self.stalled_bytes));
        answer.map(|(slot, event)| self.hear(slot, event)).is_some()
    }

    fn hear(&mut self, slot: Slot, event: Event) {
        let Some(line) = self.lines.get_mut(&slot) else { return };
        self.stirred.insert(slot);
        match event {
            Event::Fetched { request_id: id, mut outcome } if line.request == Some(id) => {
                line.request = None;
                if let Ok(fetched) = &mut outcome
                    && (fetched.batches.len() < SMALL_BYTES || Some(self.now) < self.slow_until)
                {
                    fetched.batches = Bytes::copy_from_slice(&fetched.batches);
                }
                let (now, wall_ms) = (self.now, self.wall_ms);
                self.change(slot, |line| line.fetched(outcome, now, wall_ms));
                if self.lines[&slot].is_reading() {
                    self.turns.push_back(slot);
                }
            }
            Event::Fetched { request_id: id, outcome } => {
                // After an error the batches count as failed, and a search follows.
                let fetched = outcome.map_err(|error| line.note_silence(self.now, Some(error.text)));
                match line.read_back.see(id, fetched.unwrap_or_default()) {
                    Some(answers) => answers.into_iter().for_each(|(id, answer)| self.answered(slot, id, answer)),
                    None => line.ask_again(self.now),
                }
            }
            Event::Written { request_id: id, outcome } => {
                if let Some(answer) = line.written(id, outcome, self.now) {
                    self.answered(slot, id, answer);
                }
            }
        }
    }

    /// Reports what became of a batch. After a failure, the lane assigns the partition again.
    fn answered(&mut self, slot: Slot, id: RequestId, answer: Answer) {
        let Some(line) = self.lines.get_mut(&slot) else { return };
        let Some(Change { accepted, failed, .. }) = line.answered(id, answer) else { return };
        if !accepted.is_empty() {
            line.moved_at = self.now;
        }
        self.deliveries.extend(accepted.into_iter().map(|offset| delivery(slot, offset, Ok(()))));
        if matches!(line.stage, Stage::Reading { failure: Some(_), .. }) {
            self.turns.push_back(slot);
        }
        if let Some(failure) = failed {
            self.stop(slot, Line::stop_reading);
            let Some(line) = self.lines.get_mut(&slot) else { return };
            self.deliveries.extend(line.failed(failure).map(|(offset, kind)| delivery(slot, offset, Err(kind))));
        }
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
            if !self.receive(std::mem::take(&mut wait)) {
                return None;
            }
        }
    }

    /// Works until something was delivered, for up to `time`.
    fn wait(&mut self, mut time: Duration) {
        self.request();
        if self.deliveries.is_empty() {
            while self.receive(std::mem::take(&mut time)) {}
        }
    }

    fn serve(&mut self, deliveries: &mut Vec<Delivery>) {
        // Real connections also work while the lane polls its source or waits for room. Each further look is a system call.
        if !self.requests.batch_client().waits() || self.taken >= PIECES_BETWEEN_IO {
            self.taken = 0;
            self.request();
            while self.receive(Duration::ZERO) {}
        }
        self.outstanding -= self.deliveries.len();
        deliveries.append(&mut self.deliveries);
    }
}

/// How large the next answers of the source may be, if that is limited.
///
/// A quarter of the memory for reading is for what was read ahead. Beyond it, the source is not asked at all, because each open read
/// can add an answer. Stalled batches leave less room for others in flight, so a large answer would only wait.
fn room(memory_bytes: usize, ready_bytes: usize, stalled_bytes: usize) -> Option<usize> {
    if ready_bytes >= memory_bytes / 4 {
        return Some(0);
    }
    (stalled_bytes > 0).then(|| (memory_bytes / 2).saturating_sub(stalled_bytes).max(1))
}

/// The trail tells where batches are at the target.
fn delivery(slot: Slot, offset: i64, outcome: Result<(), ErrorKind>) -> Delivery {
    Delivery { slot, offset, target_offset: None, outcome }
}

#[cfg(test)]
mod tests {
    #[test]
    fn stalled_batches_make_answers_smaller_but_never_stop_reading() {
        let room = |(ready, stalled)| super::room(48, ready, stalled);
        assert_eq!([(11, 0), (12, 0), (0, 4), (0, 48)].map(room), [None, Some(0), Some(20), Some(1)]);
    }
}
