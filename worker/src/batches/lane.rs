//! The event loop of a *lane*: a thread that copies several partitions through one Kafka client.
//!
//! ```text
//!   client.poll ──> Event ──> Partition::handle ──> Request ──> client.fetch, client.write
//! ```
//!
//! A turn decodes a limited amount of records, so that acknowledgements, checks and commands never wait long.

use std::collections::BTreeSet;
use std::ops::Bound;
use std::sync::Arc;
use std::time::Duration;

use common::ids::{TopicName, TopicPartition};
use common::offsets::NextOffset;
use common::reason::Side;
use kafka_core::client::batches::{BatchClient, Event as Response, FetchLimits};
use kafka_core::client::record::PartitionIndex;
use tokio::time::Instant;

use super::fetch_scheduler::{FetchScheduler, Permit, ScheduledFetch};
use super::memory::Memory;
use super::partition::{Context, Event, Partition, Request, Requests};
use super::reader::Work;
use crate::clock::Now;
use crate::host::Turn;
use crate::lane::claim::{Claim, ClaimEvent};
use crate::lane::partitions::Partitions;
use crate::lane::report::{Delays, Stall};
use crate::lane::{IDLE_POLL_TIMEOUT, Lane, Partition as _};
use crate::offsets::ends::EndOffsets;
use crate::offsets::request::Assignment;
use crate::rates::Rates;
use crate::schemas::SchemaQueue;

/// The poll timeout while responses are likely: after other responses, and during a lookup of schemas.
const BUSY_POLL_TIMEOUT: Duration = Duration::from_millis(5);

pub struct BatchLane<C> {
    client: C,
    schemas: SchemaQueue,
    partitions: Partitions<Partition>,
    memory: Memory,
    scheduler: FetchScheduler,
    requests: Requests,
    /// The target topics whose fetched batches have the producer sequences that were written. The set is cleared
    /// whenever a partition starts, as its topic may be a new one.
    topics_with_sequences: BTreeSet<TopicName>,
    /// The responses from the last poll. They are handled in the next iteration, after the lane has checked whether the
    /// process was suspended during the poll.
    responses: Vec<Response>,
    timers: BTreeSet<Timer>,
    work: Work,
    /// The partitions with unread batches, and the one that was served last.
    readers: BTreeSet<PartitionIndex>,
    last_reader: PartitionIndex,
}

/// Timers are ordered by their deadline.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Timer {
    deadline: Instant,
    index: PartitionIndex,
}

impl<C: BatchClient> BatchLane<C> {
    pub fn new(client: C, schemas: SchemaQueue, memory_bytes: usize, rates: Arc<Rates>, now: Now) -> Self {
        Self {
            client,
            schemas,
            partitions: Partitions::new(now),
            memory: Memory::new(memory_bytes, now),
            scheduler: FetchScheduler::new(rates),
            requests: Requests::default(),
            topics_with_sequences: BTreeSet::new(),
            responses: Vec::new(),
            timers: BTreeSet::new(),
            work: Work::new(),
            readers: BTreeSet::new(),
            last_reader: PartitionIndex(0),
        }
    }

    pub fn client(&mut self) -> &mut C {
        &mut self.client
    }

    #[cfg(test)]
    pub(super) fn batch_bytes(&self, now: Now) -> usize {
        self.partitions.iter().map(|(_, partition)| partition.usage(now).bytes).sum()
    }

    fn apply(&mut self, index: PartitionIndex, event: Event, now: Now) {
        self.apply_with_permit(index, event, None, now);
    }

    /// Passes an event to a partition, and sends its requests. `granted_permit` is set if the scheduler has just
    /// allowed the partition to fetch.
    fn apply_with_permit(&mut self, index: PartitionIndex, event: Event, granted_permit: Option<Permit>, now: Now) {
        // The partition may have been released since.
        let Some(partition) = self.partitions.get_mut(index) else { return };
        let usage_before = partition.usage(now);
        self.memory.observe(usage_before, now);
        let budget = self.memory.budget(now);
        let has_high_target_latency = self.client.has_high_target_latency();
        let permit = granted_permit.unwrap_or_else(|| self.scheduler.permit(partition.route()));
        let mut cx = Context {
            index,
            now,
            budget,
            work: &mut self.work,
            has_high_target_latency,
            target_codec: self.client.target_codec(),
            permit,
            requests: &mut self.requests,
            topics_with_sequences: &mut self.topics_with_sequences,
            fetched_bytes: None,
        };
        partition.handle(event, &mut cx);
        if permit == Permit::Wait {
            if let Some(bytes) = cx.fetched_bytes {
                self.scheduler.on_fetched(partition.route(), index, bytes, now.instant);
            }
            if let Some(demand) = partition.fetch_demand(budget) {
                self.scheduler.enqueue(partition.route(), index, demand, now.instant);
            }
        }
        self.memory.update(usage_before, partition.usage(now));
        // The other fetches look for the end of a log, which a response that was fetched ahead may not show.
        let copy_fetch = partition.in_flight_copy_fetch().map(|fetch| fetch.id);
        let is_copy_fetch = |id| copy_fetch == Some(id);
        for request in self.requests.drain() {
            match request {
                Request::Fetch(id, side, position) if is_copy_fetch(id) => {
                    self.client.fetch_up_to(id, side, partition.topic_partition(side), position, FetchLimits::NONE)
                }
                Request::Fetch(id, side, position) => {
                    self.client.fetch(id, side, partition.topic_partition(side), position)
                }
                Request::Write(id, batch) => self.client.write(id, partition.topic_partition(Side::Target), batch),
                Request::FetchAtRate(id, position, rate) => {
                    let source = partition.topic_partition(Side::Source);
                    let limits = FetchLimits::at_rate(rate);
                    let limits = if is_copy_fetch(id) { limits } else { limits.without_reading_ahead() };
                    self.client.fetch_up_to(id, Side::Source, source, position, limits)
                }
                Request::LogOperation(id, operation) => {
                    self.client.send_log_operation(id, partition.topic_partition(Side::Target), operation)
                }
                Request::ResolveSchemas(id, schemas) => self.schemas.send(id, &partition.claim().assignment, schemas),
                Request::Cancel(id) => self.client.cancel(id),
            }
        }
        if let Some(deadline) = partition.timer(now) {
            self.timers.insert(Timer { deadline, index });
        }
        if partition.wants_to_read() {
            self.readers.insert(index);
        } else {
            self.readers.remove(&index);
        }
        self.partitions.review(index);
    }

    /// Lets the partitions continue with their unread batches, round-robin. They get their own share of work, so that
    /// new responses cannot starve them.
    fn continue_reading(&mut self, now: Now) {
        self.work = Work::new();
        for _ in 0..self.readers.len() {
            let later = self.readers.range((Bound::Excluded(self.last_reader), Bound::Unbounded));
            let Some(&index) = later.chain(&self.readers).next().filter(|_| !self.work.is_used_up()) else { break };
            self.last_reader = index;
            self.apply(index, Event::Read, now);
        }
    }

    /// Takes memory from stalled partitions, so that the others can fetch.
    fn reclaim_memory(&mut self, now: Now) {
        let stalled = self.partitions.iter().filter(|(_, partition)| self.memory.is_stalled(partition.usage(now)));
        let stalled: Vec<PartitionIndex> = stalled.map(|(index, _)| index).collect();
        for &index in &stalled {
            self.apply(index, Event::Pause, now);
        }
        if self.memory.needs_eviction() {
            for &index in &stalled {
                self.apply(index, Event::Evict, now);
            }
        }
    }
}

impl<C: BatchClient + 'static> Lane for BatchLane<C> {
    type Partition = Partition;

    fn partitions(&mut self) -> &mut Partitions<Partition> {
        &mut self.partitions
    }

    fn start(&mut self, assignment: Arc<Assignment>, now: Now) {
        // The connections are opened while the committer claims the partition.
        self.connect(&assignment.grant.partition.source(), &assignment.grant.target());
        let index = self.partitions.insert(Partition::new(Claim::new(assignment, self.partitions.started, now), now));
        self.scheduler.forget(index);
        self.topics_with_sequences.clear();
    }

    fn connect(&mut self, source: &TopicPartition, target: &TopicPartition) {
        self.client.connect(Side::Source, source);
        self.client.connect(Side::Target, target);
    }

    fn handle(&mut self, index: PartitionIndex, event: ClaimEvent, now: Now) {
        self.apply(index, Event::Claim(event), now);
    }

    fn copy(&mut self, now: Now, timeout: Duration) -> Turn {
        self.memory.on_turn(now);
        self.work = Work::new();
        let mut responses = std::mem::take(&mut self.responses);
        for response in responses.drain(..) {
            self.apply(Requests::partition_of(response.request_id()), Event::Client(response), now);
        }
        while let Some(response) = self.schemas.next_response() {
            self.apply(Requests::partition_of(response.id), Event::SchemasResolved(response), now);
        }
        self.continue_reading(now);
        while let Some(&Timer { deadline, index }) = self.timers.first()
            && deadline <= now.instant
        {
            self.timers.pop_first();
            self.apply(index, Event::Timer, now);
        }
        while let Some(ScheduledFetch { index, permit }) = self.scheduler.next_permit(now.instant) {
            self.apply_with_permit(index, Event::FetchPermitted, Some(permit), now);
        }
        let source_fetch_of = |index| self.partitions.get(index)?.in_flight_fetch(Side::Source);
        let is_delayed = |index| source_fetch_of(index).is_some_and(|id| self.client.delay(id).is_some());
        for index in self.scheduler.take_fetches_to_cancel(is_delayed) {
            self.apply(index, Event::CancelFetch, now);
        }
        if self.memory.is_scan_due(now) {
            self.memory.on_scan(now);
            self.reclaim_memory(now);
        }
        self.client.limit_source_fetch_bytes(self.memory.free_bytes_under_pressure());

        let next_timer = self.timers.first().map_or(IDLE_POLL_TIMEOUT, |timer| timer.deadline - now.instant);
        let wait_max = self.partitions.wait_max(now).min(next_timer).min(self.scheduler.wait_max());
        let wait_max = if self.readers.is_empty() { wait_max } else { Duration::ZERO };
        let mut poll_timeout = timeout.min(wait_max);
        while let Some(response) = self.client.poll(poll_timeout) {
            responses.push(response);
            // Only the first poll blocks.
            poll_timeout = Duration::ZERO;
        }
        self.responses = responses;
        Turn::Next(if self.responses.is_empty() && self.schemas.is_idle() { wait_max } else { BUSY_POLL_TIMEOUT })
    }

    fn fetched_end(&self, index: PartitionIndex, now: Now) -> Option<EndOffsets> {
        let fetch = self.partitions[index].in_flight_copy_fetch()?;
        let offset = NextOffset(fetch.offset);
        let as_of = self.client.at_end_as_of(fetch.id, now.instant.into_std())?;
        Some(EndOffsets::new(offset, offset, None, Instant::from_std(as_of), now.wall_ms))
    }

    fn delays(&self, index: PartitionIndex, now: Now) -> Delays {
        let partition = &self.partitions[index];
        let client = &self.client;
        let delay_at = |side| client.delay(partition.in_flight_fetch(side)?);
        let target_error = delay_at(Side::Target).map(|(_, error)| error).or(client.last_error(Side::Target));
        Delays {
            source: delay_at(Side::Source)
                .map(|(since, cause)| Stall { since: Instant::from_std(since), cause: cause.to_owned() }),
            target: partition.outage(target_error, now),
            schema: partition.schema_hold().cloned(),
            source_throttled_until: client.throttled_until(Side::Source),
            target_throttled_until: client.throttled_until(Side::Target),
            ..Delays::default()
        }
    }
}
