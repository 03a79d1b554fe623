//! The loop between the client and the partitions of one thread.
//!
//! ```text
//!   client.poll ──> Event ──> Partition::handle ──> Request ──> client.fetch, client.write
//! ```

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use common::ids::TopicName;
use common::reason::Side;
use kafka::client::batches::{BatchClient, Event as Answer};
use kafka::client::record::PartitionIndex;
use tokio::time::Instant;

use super::memory::Memory;
use super::partition::{Context, Event, Partition, Request, Requests};
use super::turns::{Gate, Turns};
use crate::clock::Now;
use crate::host::Turn;
use crate::lane::claim::{Claim, ClaimEvent};
use crate::lane::partitions::Partitions;
use crate::lane::report::{Delays, Stall};
use crate::lane::{Lane, WAIT_IDLE};
use crate::offsets::ends::EndOffsets;
use crate::offsets::request::Assignment;
use crate::rates::Rates;

/// The wait for the client after a turn with answers. Further ones follow soon.
const WAIT_BUSY: Duration = Duration::from_millis(5);

pub struct BatchLane<C> {
    client: C,
    partitions: Partitions<Partition>,
    memory: Memory,
    turns: Turns,
    requests: Requests,
    /// See `Context`. It is emptied at each start, so it never outlives a topic.
    topics_with_sequences: BTreeSet<TopicName>,
    /// What the last poll has returned. It is handled in the next turn, because the process may have been suspended in the poll.
    answers: Vec<Answer>,
    timers: BTreeSet<(Instant, PartitionIndex)>,
}

impl<C: BatchClient> BatchLane<C> {
    pub fn new(client: C, memory_bytes: usize, rates: Arc<Rates>, now: Now) -> Self {
        let (partitions, memory) = (Partitions::new(now), Memory::new(memory_bytes, now));
        let (requests, answers, timers) = Default::default();
        Self {
            client,
            partitions,
            memory,
            turns: Turns::new(rates),
            requests,
            topics_with_sequences: BTreeSet::new(),
            answers,
            timers,
        }
    }

    #[cfg(test)]
    pub(super) fn batch_bytes(&self, now: Now) -> usize {
        self.partitions.iter().map(|(_, partition)| partition.usage(now).bytes).sum()
    }

    fn apply(&mut self, slot: PartitionIndex, event: Event, now: Now) {
        self.apply_in_turn(slot, event, None, now);
    }

    /// Gives an event to a partition, and sends its requests. `turn` is set if it has waited for its turn.
    fn apply_in_turn(&mut self, slot: PartitionIndex, event: Event, turn: Option<Gate>, now: Now) {
        // The partition may have been released since.
        let Some(partition) = self.partitions.get_mut(slot) else { return };
        let before = partition.usage(now);
        self.memory.observe(before, now);
        let (room, is_target_far) = (self.memory.room(now), self.client.is_target_far());
        let gate = turn.unwrap_or_else(|| self.turns.gate(partition.route()));
        let mut cx = Context {
            slot,
            now,
            room,
            is_target_far,
            gate,
            requests: &mut self.requests,
            topics_with_sequences: &mut self.topics_with_sequences,
            read_bytes: None,
        };
        partition.handle(event, &mut cx);
        if gate == Gate::Closed {
            cx.read_bytes.inspect(|bytes| self.turns.read(partition.route(), slot, *bytes, now.instant));
            partition
                .wants_to_read(room)
                .inspect(|has_lag| self.turns.enqueue(partition.route(), slot, *has_lag, now.instant));
        }
        self.memory.update(before, partition.usage(now));
        for request in self.requests.drain() {
            match request {
                Request::Fetch(id, side, from) => self.client.fetch(id, side, partition.at(side), from),
                Request::Write(id, batch) => self.client.write(id, partition.at(Side::Target), batch),
                Request::FetchAtRate(id, from, rate) => {
                    self.client.fetch_at_rate(id, partition.at(Side::Source), from, rate)
                }
                Request::Adjust(id, operation) => {
                    self.client.send_log_operation(id, partition.at(Side::Target), operation)
                }
                Request::Cancel(id) => self.client.cancel(id),
            }
        }
        self.timers.extend(partition.timer(now).map(|at| (at, slot)));
        self.partitions.review(slot);
    }

    /// Takes memory from stalled partitions, so that the others can be read.
    fn make_room(&mut self, now: Now) {
        let stalled = self.partitions.iter().filter(|(_, partition)| self.memory.is_stalled(partition.usage(now)));
        let stalled: Vec<PartitionIndex> = stalled.map(|(slot, _)| slot).collect();
        stalled.iter().for_each(|slot| self.apply(*slot, Event::Pause, now));
        if self.memory.is_exceeded() {
            stalled.iter().for_each(|slot| self.apply(*slot, Event::Evict, now));
        }
    }
}

impl<C: BatchClient + 'static> Lane for BatchLane<C> {
    type Partition = Partition;

    fn partitions(&mut self) -> &mut Partitions<Partition> {
        &mut self.partitions
    }

    fn start(&mut self, assignment: Arc<Assignment>, now: Now) {
        let slot = self.partitions.insert(Partition::new(Claim::new(assignment, self.partitions.started, now), now));
        self.turns.forget(slot);
        self.topics_with_sequences.clear();
    }

    fn handle(&mut self, slot: PartitionIndex, event: ClaimEvent, now: Now) {
        self.apply(slot, Event::Claim(event), now);
    }

    fn copy(&mut self, now: Now, timeout: Duration) -> Turn {
        let mut answers = std::mem::take(&mut self.answers);
        for answer in answers.drain(..) {
            self.apply(Requests::slot_of(answer.request_id()), Event::Client(answer), now);
        }
        while let Some(&(_, slot)) = self.timers.first().filter(|(at, _)| *at <= now.instant) {
            self.timers.pop_first();
            self.apply(slot, Event::Timer, now);
        }
        while let Some((slot, gate)) = self.turns.next(now.instant) {
            self.apply_in_turn(slot, Event::Timer, Some(gate), now);
        }
        let read_of = |slot| self.partitions.get(slot)?.open_fetch(Side::Source);
        let is_delayed = |slot| read_of(slot).is_some_and(|id| self.client.delay(id).is_some());
        for slot in self.turns.take_recalled(is_delayed) {
            self.apply(slot, Event::Recall, now);
        }
        if self.memory.needs_room(now) {
            self.make_room(now);
        }
        self.client.limit_source(self.memory.free_if_short());

        let next_timer = self.timers.first().map_or(WAIT_IDLE, |(at, _)| *at - now.instant);
        let longest = self.partitions.wait_max(now).min(next_timer).min(self.turns.wait_max());
        let mut wait = timeout.min(longest);
        answers.extend(std::iter::from_fn(|| self.client.poll(std::mem::take(&mut wait))));
        self.answers = answers;
        Turn::Next(if self.answers.is_empty() { longest } else { WAIT_BUSY })
    }

    fn fetched_end(&self, slot: PartitionIndex, now: Now) -> Option<EndOffsets> {
        let (request_id, offset) = self.partitions[slot].awaited_records()?;
        let as_of = self.client.at_end_as_of(request_id, now.instant.into_std())?;
        Some(EndOffsets::new(offset, offset, None, Instant::from_std(as_of), now.wall_ms))
    }

    fn delays(&self, slot: PartitionIndex, now: Now) -> Delays {
        let (partition, client) = (&self.partitions[slot], &self.client);
        let delay_at = |side| client.delay(partition.open_fetch(side)?);
        let target_trouble = delay_at(Side::Target).map(|(_, why)| why).or(client.last_error(Side::Target));
        Delays {
            source: delay_at(Side::Source)
                .map(|(since, cause)| Stall { since: Instant::from_std(since), cause: cause.to_owned() }),
            target: partition.outage(target_trouble, now).map(|(since, cause)| Stall { since, cause }),
            source_throttled_until: client.throttled_until(Side::Source),
            target_throttled_until: client.throttled_until(Side::Target),
            ..Delays::default()
        }
    }
}
