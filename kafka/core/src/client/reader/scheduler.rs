//! Decides when the reads of a run are sent, retried or failed, and polls the client.
//!
//! Reads are sent in the order of their searches while memory lasts. The oldest search may always read, so it ends and
//! frees its memory. Batches can be larger than requested; then the youngest reads return to the queue.
//!
//! The clock of reads runs only while the client is polled. A poll without an event counts as its whole timeout, so a
//! client in memory need not wait. Other times come from Tokio's clock, which a simulation controls. Only deferring
//! takes real time, so that a simulation starts no probe threads.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::task::{Poll, Waker};
use std::time::Duration;

use common::ids::TopicPartition;
use common::reason::Side;
use tokio::time::Instant;

use super::limits::Budget;
use super::memory::{HeldMemory, SharedMemory};
use super::sizes::BatchSizes;
use super::stalls::Stalls;
use crate::batch::Batch;
use crate::budget::{RATE_INTERVAL, fetch_bytes_at_rate};
use crate::client::batches::{
    BatchClient, Event, FetchLimits, FetchPosition, Fetched, RequestId, empty_responses_message,
};
use crate::error::{Error, ErrorKind};

const ACTIVE_SEARCHES_MAX: usize = 4_096;
/// The timeout of one poll, which is also the backoff after an empty response.
const POLL_INTERVAL: Duration = Duration::from_millis(50);
/// How long a lookup waits for searches that still read, so that they can join it.
const LOOKUP_LINGER: Duration = Duration::from_millis(200);
/// A search typically holds a response of each side, and requests another one.
const RESPONSES_PER_SEARCH: usize = 3;
/// How many reads the oldest search may send without free memory: one for each side.
const GUARANTEED_READS: usize = 2;
/// The largest batch that a broker accepts by default.
const UNKNOWN_BATCH_BYTES: u64 = 1 << 20;

/// Sorts by the age of the search, and then by that of the read.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct ReadId {
    search: usize,
    number: u64,
}

#[derive(Clone)]
pub(super) struct ReadRequest {
    pub side: Side,
    pub partition: TopicPartition,
    pub offsets: Range<i64>,
    pub returns_at_end: bool,
}

struct PendingRead {
    request: ReadRequest,
    waker: Waker,
    fetch: Option<SentFetch>,
    retry: Option<Retry>,
}

#[derive(Clone, Copy)]
struct SentFetch {
    request_id: RequestId,
    bytes: usize,
    sent_at: Duration,
}

/// The state of a read after a response without progress.
struct Retry {
    not_before: Duration,
    /// The time of all attempts and backoffs so far.
    spent: Duration,
}

#[derive(Default)]
struct SideState {
    sizes: BTreeMap<TopicPartition, BatchSizes>,
    last_progress_at: Duration,
}

/// The state that each run begins anew.
#[derive(Default)]
struct RunState {
    budget: Budget,
    clock: Duration,
    fetched_bytes: u64,
    searches: BTreeSet<usize>,
    /// The searches that have had no response yet.
    new_searches: BTreeSet<usize>,
    /// Indexed by `Side`.
    sides: [SideState; 2],
    lookup_wakers: Vec<Waker>,
    lookups_due_at: Option<Duration>,
}

pub(super) struct Scheduler {
    client: Box<dyn BatchClient>,
    pub memory: HeldMemory,
    pub shared_memory: Option<&'static SharedMemory>,
    pub count: Box<dyn Fn(u64) + Send>,
    pub fetched_bytes: u64,
    pub stalls: Stalls,
    /// The real time in polls since a read has ended. `None` before the first one, which waits for new connections.
    idle_time: Option<Duration>,
    /// How often the waiting lookups were released.
    pub lookup_round: u64,
    last_id: u64,
    reads: BTreeMap<ReadId, PendingRead>,
    in_flight: BTreeMap<RequestId, ReadId>,
    /// The total size of the fetches in flight.
    requested_bytes: usize,
    results: BTreeMap<ReadId, Result<Fetched, Error>>,
    started_at: Instant,
    run: RunState,
}

impl Scheduler {
    pub fn new(client: Box<dyn BatchClient>) -> Self {
        Self {
            client,
            memory: HeldMemory::default(),
            shared_memory: None,
            count: Box::new(|_| {}),
            fetched_bytes: 0,
            stalls: Stalls::default(),
            idle_time: None,
            lookup_round: 0,
            last_id: 0,
            reads: BTreeMap::new(),
            in_flight: BTreeMap::new(),
            requested_bytes: 0,
            results: BTreeMap::new(),
            started_at: Instant::now(),
            run: RunState::default(),
        }
    }

    pub fn start_run(&mut self, budget: Budget) {
        self.started_at = Instant::now();
        self.run = RunState { budget, ..RunState::default() };
    }

    pub fn end_run(&mut self) {
        self.client.stop_reading_ahead();
    }

    pub fn memory_limit(&self) -> usize {
        self.run.budget.memory.min(self.shared_memory.map_or(usize::MAX, SharedMemory::bytes_per_run))
    }

    pub fn has_room_for_search(&self) -> bool {
        let active = self.run.searches.len();
        active == 0 || active < ACTIVE_SEARCHES_MAX && self.memory.bytes() < self.memory_for_new_searches()
    }

    pub fn start_search(&mut self, search: usize) {
        self.run.searches.insert(search);
        self.run.new_searches.insert(search);
    }

    pub fn end_search(&mut self, search: usize) {
        self.run.searches.remove(&search);
        self.run.new_searches.remove(&search);
    }

    pub fn add_read(&mut self, search: usize, request: ReadRequest) -> ReadId {
        self.last_id += 1;
        let id = ReadId { search, number: self.last_id };
        self.reads.insert(id, PendingRead { request, waker: Waker::noop().clone(), fetch: None, retry: None });
        id
    }

    pub fn poll_read(&mut self, id: ReadId, waker: &Waker) -> Poll<Result<Fetched, Error>> {
        if let Some(read) = self.reads.get_mut(&id) {
            read.waker.clone_from(waker);
        }
        self.results.remove(&id).map_or(Poll::Pending, Poll::Ready)
    }

    pub fn remove_read(&mut self, id: ReadId) {
        self.cancel_fetch(id);
        self.reads.remove(&id);
        self.results.remove(&id);
    }

    /// Ready when the lookups of this round may be sent.
    pub fn poll_lookup(&mut self, round: u64, waker: &Waker) -> Poll<()> {
        if self.lookup_round > round {
            return Poll::Ready(());
        }
        self.run.lookups_due_at.get_or_insert(self.run.clock + LOOKUP_LINGER);
        self.run.lookup_wakers.push(waker.clone());
        Poll::Pending
    }

    pub fn check_budget(&self) -> Result<(), Error> {
        let budget = &self.run.budget;
        if budget.cancellation.is_cancelled() {
            return Err(Error::new(ErrorKind::Cancelled, "reading was cancelled"));
        }
        let limit = match budget.run_timeout {
            Some(timeout) if self.elapsed() >= timeout => format!("{:.1} s", timeout.as_secs_f64()),
            _ if self.run.fetched_bytes >= budget.bytes => format!("{} bytes", budget.bytes),
            _ => return Ok(()),
        };
        Err(Error::new(ErrorKind::BudgetExhausted, format_args!("reading has reached its limit of {limit}")))
    }

    /// Sends reads and waits for one poll. Call it when no search can continue.
    pub fn advance(&mut self) {
        if let Err(error) = self.check_budget() {
            self.fail_all(&error);
            self.release_lookups();
            return;
        }
        self.requeue_over_memory();
        self.send_reads();
        if self.run.lookups_due_at.is_some_and(|due_at| self.in_flight.is_empty() || self.run.clock >= due_at) {
            self.release_lookups();
            return;
        }
        self.poll_client();
        let timed_out = self.in_flight.values().filter_map(|id| Some((*id, self.timeout_error(&self.reads[id])?)));
        for (id, error) in Vec::from_iter(timed_out) {
            self.finish(id, Err(error));
        }
        self.defer_stalled_reads();
    }

    fn defer_stalled_reads(&mut self) {
        let Budget { defer_after, read_timeout, .. } = self.run.budget;
        if defer_after >= read_timeout || self.idle_time.is_none_or(|idle_time| idle_time <= defer_after) {
            return;
        }
        let sent = self.reads.iter().filter(|(_, read)| read.fetch.is_some() || read.retry.is_some());
        for id in Vec::from_iter(sent.map(|(id, _)| *id)) {
            if let Some(error) = self.stalls.defer(&self.reads[&id].request) {
                self.finish(id, Err(error));
            }
        }
    }

    fn elapsed(&self) -> Duration {
        self.started_at.elapsed().max(self.run.clock)
    }

    /// The rest is kept for the searches that already hold memory, so that many of them can go on.
    fn memory_for_new_searches(&self) -> usize {
        self.memory_limit() / 4 * 3
    }

    fn used_memory(&self) -> usize {
        self.memory.bytes().saturating_add(self.requested_bytes)
    }

    fn fail_all(&mut self, error: &Error) {
        while let Some((&id, read)) = self.reads.first_key_value() {
            let mut error = error.clone();
            if let Some((_, reason)) = read.fetch.and_then(|fetch| self.client.delay(fetch.request_id)) {
                error.text = format!("{}: {reason}", error.text);
            }
            self.finish(id, Err(error));
        }
    }

    fn release_lookups(&mut self) {
        self.lookup_round += 1;
        self.run.lookups_due_at = None;
        self.run.lookup_wakers.drain(..).for_each(Waker::wake);
    }

    /// The reads that need no free memory. If the oldest search waits for a lookup, no other takes its place, because
    /// each one in turn could then add to the memory.
    fn guaranteed_reads(&self) -> Vec<ReadId> {
        let oldest = match self.run.lookups_due_at {
            Some(_) => self.run.searches.first().copied(),
            None => self.reads.keys().next().map(|id| id.search),
        };
        self.reads.keys().take(GUARANTEED_READS).filter(|id| Some(id.search) == oldest).copied().collect()
    }

    fn requeue_over_memory(&mut self) {
        if self.used_memory() <= self.memory_limit() {
            return;
        }
        let guaranteed = self.guaranteed_reads();
        let mut sent = BTreeSet::from_iter(self.in_flight.values().copied().filter(|id| !guaranteed.contains(id)));
        while self.used_memory() > self.memory_limit()
            && let Some(youngest) = sent.pop_last()
        {
            self.cancel_fetch(youngest);
        }
    }

    fn send_reads(&mut self) {
        let guaranteed = self.guaranteed_reads();
        let share = self.share();
        let allowed_bytes = self.allowed_bytes();
        let mut reserved_bytes: u64 = self.in_flight.values().map(|id| self.rate_reserve(*id)).sum();
        let queued = self.reads.iter().filter(|(_, read)| read.is_due(self.run.clock));
        for id in Vec::from_iter(queued.map(|(id, _)| *id)) {
            let ReadRequest { side, partition, offsets, .. } = &self.reads[&id].request;
            let sizes = self.run.sides[*side as usize].sizes.get(partition).copied().unwrap_or_default();
            let bytes = sizes.fetch_bytes(offsets, share);
            let is_new = self.run.new_searches.contains(&id.search);
            let memory = if is_new { self.memory_for_new_searches() } else { self.memory_limit() };
            let has_memory = self.used_memory().saturating_add(bytes) <= memory || guaranteed.contains(&id);
            if !has_memory || self.run.fetched_bytes + self.requested_bytes as u64 + reserved_bytes >= allowed_bytes {
                break;
            }
            self.send(id, bytes);
            reserved_bytes += self.rate_reserve(id);
        }
    }

    /// What a read in flight takes from the rate besides its size. Even the smallest read gets a whole batch, and the
    /// first read of a partition does not know how large that is.
    fn rate_reserve(&self, id: ReadId) -> u64 {
        if self.run.budget.rate.is_none() {
            return 0;
        }
        let ReadRequest { side, partition, .. } = &self.reads[&id].request;
        if self.run.sides[*side as usize].sizes.contains_key(partition) { 0 } else { UNKNOWN_BATCH_BYTES }
    }

    /// How many bytes the run may have requested by now.
    fn allowed_bytes(&self) -> u64 {
        let seconds = (self.elapsed() + RATE_INTERVAL).as_secs_f64();
        let at_rate = self.run.budget.rate.map_or(u64::MAX, |rate| (rate.max(1) as f64 * seconds) as u64);
        at_rate.min(self.run.budget.bytes)
    }

    /// The size of a read with which all searches can read at once.
    fn share(&self) -> usize {
        let Budget { bytes, rate, .. } = self.run.budget;
        let memory = self.memory_limit();
        let remaining = usize::try_from(bytes.saturating_sub(self.run.fetched_bytes)).unwrap_or(usize::MAX);
        let total = (memory / RESPONSES_PER_SEARCH).min(remaining).min(rate.map_or(usize::MAX, fetch_bytes_at_rate));
        total / self.run.searches.len().max(self.reads.len().div_ceil(2)).max(1)
    }

    /// How much the client may fetch in advance from each side: half of the memory and the bytes that the run has left.
    fn ahead_bytes(&self) -> usize {
        let Budget { bytes, rate, .. } = self.run.budget;
        let remaining = usize::try_from(bytes.saturating_sub(self.run.fetched_bytes)).unwrap_or(usize::MAX);
        let at_rate = rate.map_or(FetchLimits::NONE, FetchLimits::at_rate).ahead_bytes;
        self.memory_limit().saturating_sub(self.used_memory()).min(remaining).min(at_rate) / 2
    }

    fn send(&mut self, id: ReadId, bytes: usize) {
        let ahead_bytes = self.ahead_bytes();
        let Some(read) = self.reads.get_mut(&id) else { return };
        self.last_id += 1;
        let request_id = RequestId(self.last_id);
        let position = FetchPosition { offset: read.request.offsets.start, leader_epoch: None, returns_at_end: true };
        let limits = FetchLimits { response_bytes: bytes, ahead_bytes, ahead_until: read.request.offsets.end };
        let limits = if read.request.returns_at_end { limits.without_reading_ahead() } else { limits };
        self.client.fetch_up_to(request_id, read.request.side, &read.request.partition, position, limits);
        read.fetch = Some(SentFetch { request_id, bytes, sent_at: self.run.clock });
        self.in_flight.insert(request_id, id);
        self.requested_bytes += bytes;
    }

    fn take_fetch(&mut self, id: ReadId) -> Option<SentFetch> {
        let fetch = self.reads.get_mut(&id)?.fetch.take()?;
        self.in_flight.remove(&fetch.request_id);
        self.requested_bytes -= fetch.bytes;
        Some(fetch)
    }

    fn cancel_fetch(&mut self, id: ReadId) {
        if let Some(fetch) = self.take_fetch(id) {
            self.client.cancel(fetch.request_id);
        }
    }

    fn finish(&mut self, id: ReadId, result: Result<Fetched, Error>) {
        self.cancel_fetch(id);
        if let Some(read) = self.reads.remove(&id) {
            self.idle_time = Some(Duration::ZERO);
            self.results.insert(id, result);
            read.waker.wake();
        }
    }

    fn poll_client(&mut self) {
        let polled_at = Instant::now();
        let real_polled_at = std::time::Instant::now();
        let mut next = self.client.poll(POLL_INTERVAL);
        if let Some(idle_time) = &mut self.idle_time {
            *idle_time += real_polled_at.elapsed();
        }
        self.run.clock += if next.is_some() { polled_at.elapsed() } else { POLL_INTERVAL };
        while let Some(event) = next {
            if let Event::Fetched { request_id, outcome } = event {
                self.on_response(request_id, outcome);
            }
            next = self.client.next_received();
        }
    }

    fn on_response(&mut self, request_id: RequestId, outcome: Result<Fetched, Error>) {
        let bytes = outcome.as_ref().map_or(0, |fetched| fetched.batches.len() as u64);
        self.fetched_bytes += bytes;
        self.run.fetched_bytes += bytes;
        (self.count)(bytes);
        let Some(&id) = self.in_flight.get(&request_id) else { return };
        let Some(fetch) = self.take_fetch(id) else { return };
        match outcome {
            Ok(fetched) if self.reads[&id].request.is_completed_by(&fetched) => self.deliver(id, fetched),
            Ok(fetched) => self.retry(id, fetch, fetched.last_stable_offset),
            Err(error) => self.finish(id, Err(error)),
        }
    }

    fn deliver(&mut self, id: ReadId, mut fetched: Fetched) {
        let request = &self.reads[&id].request;
        let side = &mut self.run.sides[request.side as usize];
        side.last_progress_at = self.run.clock;
        if let Some(sizes) = BatchSizes::measure(fetched.batches.clone()) {
            side.sizes.insert(request.partition.clone(), sizes);
        }
        self.run.new_searches.remove(&id.search);
        fetched.batches = self.memory.copy(&fetched.batches);
        self.finish(id, Ok(fetched));
    }

    /// A broker with slow tiered storage can respond without records, and a new leader can briefly report an earlier
    /// end offset. So neither is an error before the timeout.
    fn retry(&mut self, id: ReadId, fetch: SentFetch, end: i64) {
        let Some(read) = self.reads.get_mut(&id) else { return };
        let earlier = read.retry.as_ref().map_or(Duration::ZERO, |retry| retry.spent);
        let spent = earlier + (self.run.clock - fetch.sent_at) + POLL_INTERVAL;
        if spent < self.run.budget.read_timeout {
            read.retry = Some(Retry { not_before: self.run.clock + POLL_INTERVAL, spent });
            return;
        }
        let request = &read.request;
        let error = if end <= request.offsets.start {
            request.error(ErrorKind::OffsetOutOfRange, &format!("it now ends at offset {end}"))
        } else {
            Error::new(ErrorKind::Unreachable, empty_responses_message(&request.partition, request.offsets.start))
        };
        self.finish(id, Err(error));
    }

    fn timeout_error(&self, read: &PendingRead) -> Option<Error> {
        let fetch = read.fetch?;
        let has_expired = |since: Duration| self.run.clock - since >= self.run.budget.read_timeout;
        if !has_expired(fetch.sent_at) {
            return None;
        }
        let side = read.request.side;
        let is_silent = has_expired(self.run.sides[side as usize].last_progress_at);
        let reason = match self.client.delay(fetch.request_id) {
            Some((since, reason)) if is_silent || since.elapsed() >= self.run.budget.read_timeout => reason,
            None if is_silent => self.client.last_error(side).unwrap_or("no response"),
            // Other partitions may have filled the responses so far.
            _ => return None,
        };
        Some(read.request.error(ErrorKind::Unreachable, reason))
    }
}

impl PendingRead {
    fn is_due(&self, clock: Duration) -> bool {
        self.fetch.is_none() && self.retry.as_ref().is_none_or(|retry| retry.not_before <= clock)
    }
}

impl ReadRequest {
    /// A corrupt batch completes a read, so that the search reports it.
    fn is_completed_by(&self, fetched: &Fetched) -> bool {
        let offset = self.offsets.start;
        let mut remaining = fetched.batches.clone();
        fetched.log_start_offset > offset
            || self.returns_at_end && fetched.last_stable_offset <= offset
            || std::iter::from_fn(|| Batch::take(&mut remaining))
                .any(|batch| batch.ok().is_none_or(|batch| batch.header.next_offset() > offset))
    }

    pub fn error(&self, kind: ErrorKind, reason: &str) -> Error {
        Error::new(kind, format_args!("reading {} at offset {}: {reason}", self.partition, self.offsets.start))
    }
}
