//! The requests to one broker: what waits for it, and what it was sent.
//!
//! A broker has one open Fetch request at a time, with the partitions that are wanted of it. It is sent only after the caller
//! has handled the previous answer, so that busy partitions are in it again.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;
use std::time::{Duration, Instant};

use bytes::Bytes;
use common::ids::TopicPartition;
use common::reason::Side;
use kafka_protocol::messages::{FetchRequest, OffsetForLeaderEpochRequest, ProduceRequest};

use super::connection::{Connection, OPEN_MAX, Opener};
use super::fetch_answer::FetchAnswer;
use super::flow::{self, Flow, Priority, Received, Wanted};
use super::link::unreachable;
use super::log_operations::{self, LogOperations};
use super::messages;
use super::messages::{FETCH_WITH_TOPIC_IDS, FetchOptions, Versions};
use super::quiet::QuietFetches;
use super::quota::Quota;
use super::reads::{self, Answered, Ended, Outcome, Read};
use super::session::{Changes, SessionKey};
use super::settings::Address;
use crate::batch::SequencedBatch;
use crate::budget::{Budget, Demand};
use crate::client::batches::{Event, LogOperation, MARKERS_MAX, RequestId};
use crate::code::Code;
use crate::error::Error;

/// A request for writes gets no further batch once it has this size.
const REQUEST_BYTES: usize = 4 << 20;
/// How long brokers may work on small requests.
pub(super) const SOON: Duration = Duration::ZERO;
const OVER_QUOTA: &str =
    "the broker returns no records because of a quota; raise consumer_byte_rate of the user or client";

#[derive(Debug)]
pub(super) struct Write<T = Content> {
    pub request_id: RequestId,
    pub partition: TopicPartition,
    pub content: T,
}

#[derive(Debug)]
pub(super) enum Content {
    Batch(SequencedBatch),
    LogOperation(LogOperation),
}

impl Content {
    /// Whether it keeps a broker busy for much longer than a batch of records does.
    pub(super) fn is_slow(&self) -> bool {
        /// A broker needs about two milliseconds for them.
        const QUICK_MARKERS_MAX: i64 = 100;
        match self {
            Self::Batch(batch) => batch.has_fillers(),
            Self::LogOperation(LogOperation::Delete { .. }) => true,
            Self::LogOperation(LogOperation::Markers { offsets, .. }) => {
                offsets.end - offsets.start > QUICK_MARKERS_MAX
            }
        }
    }
}

/// The ids of the writes in a request.
pub(super) type RequestIds = BTreeMap<TopicPartition, RequestId>;

#[derive(Debug)]
pub(super) struct Broker {
    pub address: Address,
    pub connection: Connection,
    pub reads: BTreeMap<RequestId, Read>,
    /// Reads that need to know something about their partition first.
    pub queries: BTreeMap<RequestId, Query>,
    pub writes: VecDeque<Write<SequencedBatch>>,
    pub log_operations: VecDeque<Write<LogOperation>>,
    /// Whether a Fetch request is open.
    pub is_fetching: bool,
    /// What the last one has asked for, if records may be waiting.
    fetch_bytes: usize,
    /// The number of the last one.
    fetches: u64,
    pub flow: Flow,
    /// Set if this is the connection for quiet partitions.
    pub quiet: Option<QuietFetches>,
    /// How many reads should move to that connection, as of the last response.
    pub quiet_reads: usize,
    /// The reads that this connection cannot serve, until the cluster routes them again.
    pub returned_reads: Vec<(RequestId, Read)>,
    quota: Quota,
    /// Until when its answers may lie unread.
    pub rests_until: Option<Instant>,
    pub sent: BTreeMap<i32, Sent>,
    /// How long a small request takes.
    pub round_trip: Duration,
}

#[derive(Debug)]
pub(super) struct Query {
    pub read: Read,
    pub question: Question,
    pub is_asked: bool,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Question {
    /// Where the partition starts. For a read outside of it.
    Start,
    /// Where it ends. For the same read, which then knows the start, or for the first one from a new leader.
    End { start: Option<i64> },
    /// Where the epoch of the record before the read ends. For brokers that do not check it with each Fetch request.
    Epoch(i32),
}

/// A request without an answer.
#[derive(Debug)]
pub(super) enum Sent {
    Fetch(Fetch),
    QuietFetch {
        at: Instant,
        version: i16,
    },
    Produce(RequestIds),
    Deletions(RequestIds),
    /// The next request has the ids.
    Markers,
    EndsAfterMarkers(RequestIds),
    Query(RequestId),
}

#[derive(Debug)]
pub(super) struct Fetch {
    /// Its reads in the order of their partitions. Later reads of the same partitions can ask for other offsets.
    pub reads: Vec<(TopicPartition, RequestId)>,
    pub at: Instant,
    /// How long the broker may wait for new records.
    idle: Duration,
    has_backlog: bool,
    priority: Priority,
}

/// What the requests to all brokers of a cluster have in common.
#[derive(Clone, Copy)]
pub(super) struct Round<'a> {
    pub opener: &'a Opener,
    pub budget: Budget,
    pub priority: Priority,
    /// Set if leaders may name a nearer replica.
    pub rack: Option<&'a str>,
    pub now: Instant,
}

impl Broker {
    pub(super) fn new(address: Address) -> Self {
        let (connection, reads, queries, writes, quota, sent) = Default::default();
        Self {
            address,
            connection,
            reads,
            queries,
            writes,
            log_operations: VecDeque::new(),
            is_fetching: false,
            fetch_bytes: 0,
            fetches: 0,
            flow: Flow::Sparse,
            quiet: None,
            quiet_reads: 0,
            returned_reads: Vec::new(),
            quota,
            rests_until: None,
            sent,
            round_trip: Duration::ZERO,
        }
    }

    pub(super) fn query(&mut self, request_id: RequestId, read: Read, question: Question) {
        self.queries.insert(request_id, Query { read, question, is_asked: false });
    }

    /// Whether a truncated log shows only in a request of its own (KIP-320), or may do so because the broker has not answered yet.
    pub(super) fn is_asked_for_epochs(&self) -> bool {
        self.connection.versions.as_ref().is_none_or(|versions| {
            !versions.checks_epochs_with_fetch() && versions.of::<OffsetForLeaderEpochRequest>().is_ok()
        })
    }

    pub(super) fn shows_truncation(&self) -> bool {
        self.is_asked_for_epochs() || self.connection.versions.as_ref().is_some_and(Versions::checks_epochs_with_fetch)
    }

    /// Sends what is waiting. Returns when more is due.
    pub(super) fn send(&mut self, numbers: &mut u64, round: Round, events: &mut VecDeque<Event>) -> Option<Instant> {
        let Round { opener, now, .. } = round;
        if self.sent.is_empty() {
            self.connection.close_if_idle(opener, now);
        }
        let wants_reads = !self.is_fetching && !self.reads.is_empty();
        let wants_writes = !self.writes.is_empty() || !self.log_operations.is_empty();
        if !wants_reads && !wants_writes && self.queries.values().all(|query| query.is_asked) {
            return None;
        }
        match self.connection.open(std::slice::from_ref(&self.address), numbers, opener, now) {
            Ok(true) => {}
            Ok(false) => return None,
            Err(later) => {
                // A batch that has to wait would only keep its memory.
                self.fail_writes(&unreachable("the broker cannot be reached"), events);
                return Some(later);
            }
        }
        match self.connection.version::<ProduceRequest>() {
            Ok(version) => self.send_writes(version, opener, events),
            Err(error) => self.fail_writes(&error, events),
        }
        self.send_log_operations(opener, events);
        self.send_queries(opener, events);
        if self.is_fetching || self.reads.is_empty() {
            return None;
        }
        let sent = if self.quiet.is_some() { self.send_quiet_reads(round) } else { self.send_reads(round) };
        sent.unwrap_or_else(|error| {
            let failed = |request_id| Event::Fetched { request_id, outcome: Err(error.clone()) };
            events.extend(std::mem::take(&mut self.reads).into_keys().map(failed));
            None
        })
    }

    /// How much the open Fetch request is expected to return.
    pub(super) fn requested_bytes(&self) -> usize {
        if self.is_fetching { self.fetch_bytes } else { 0 }
    }

    /// Whether a batch of the partition waits for this broker or for its answer.
    pub(super) fn is_writing(&self, partition: &TopicPartition) -> bool {
        self.sent.values().any(|sent| matches!(sent, Sent::Produce(batches) if batches.contains_key(partition)))
            || self.writes.iter().any(|write| write.partition == *partition)
    }

    pub(super) fn fail_writes(&mut self, error: &Error, events: &mut VecDeque<Event>) {
        let batches = self.writes.drain(..).map(|write| write.request_id);
        fail(batches.chain(self.log_operations.drain(..).map(|write| write.request_id)), error, events);
    }

    fn send_writes(&mut self, version: i16, opener: &Opener, events: &mut VecDeque<Event>) {
        while !self.writes.is_empty() && self.sent.len() < OPEN_MAX - 1 {
            // One batch of each partition fits into a request.
            let mut request_ids = BTreeMap::new();
            let (mut batches, mut rest) = (Vec::new(), VecDeque::new());
            let mut bytes = 0;
            for write in self.writes.drain(..) {
                // Once the request is full, all others wait, so that no batch overtakes another one.
                if request_ids.contains_key(&write.partition) || bytes >= REQUEST_BYTES {
                    rest.push_back(write);
                } else {
                    bytes += write.content.records.len();
                    request_ids.insert(write.partition.clone(), write.request_id);
                    batches.push((write.partition, write.content));
                }
            }
            self.writes = rest;
            batches.sort_by(|(a, _), (b, _)| a.cmp(b));
            let batches = batches.iter().map(|(partition, batch)| (partition, batch.clone()));
            let frame = |correlation| messages::produce(batches, version, correlation, &opener.settings.client_id);
            match self.connection.send(messages::REPLICATION, frame) {
                Ok(correlation) => drop(self.sent.insert(correlation, Sent::Produce(request_ids))),
                Err(error) => fail(request_ids.into_values(), &error, events),
            }
        }
    }

    /// A broker waits for the replicas in each request, so one request has many partitions.
    fn send_log_operations(&mut self, opener: &Opener, events: &mut VecDeque<Event>) {
        while !self.log_operations.is_empty() && self.sent.len() < OPEN_MAX - 2 {
            let is_deletion = |write: &Write<LogOperation>| matches!(write.content, LogOperation::Delete { .. });
            let deletes = is_deletion(&self.log_operations[0]);
            let (mut chosen, mut request_ids, mut markers) = (LogOperations::new(), RequestIds::new(), 0);
            for write in std::mem::take(&mut self.log_operations) {
                if is_deletion(&write) != deletes || markers >= MARKERS_MAX || chosen.contains_key(&write.partition) {
                    self.log_operations.push_back(write);
                    continue;
                }
                if let LogOperation::Markers { offsets, .. } = &write.content {
                    markers += offsets.end - offsets.start;
                }
                request_ids.insert(write.partition.clone(), write.request_id);
                chosen.insert(write.partition, write.content);
            }
            let asked = match deletes {
                true => self.connection.ask(&log_operations::deletions(&chosen), messages::REPLICATION, opener),
                false => self.send_markers(&chosen, opener),
            };
            match asked {
                Ok(correlation) if deletes => drop(self.sent.insert(correlation, Sent::Deletions(request_ids))),
                Ok(correlation) => drop(self.sent.insert(correlation, Sent::EndsAfterMarkers(request_ids))),
                Err(error) => fail(request_ids.into_values(), &error, events),
            }
        }
    }

    /// Returns the correlation id of the request for the ends.
    fn send_markers(&mut self, chosen: &LogOperations, opener: &Opener) -> Result<i32, Error> {
        let correlation = self.connection.ask(&log_operations::markers(chosen), messages::REPLICATION, opener)?;
        self.sent.insert(correlation, Sent::Markers);
        self.connection.ask(&messages::offsets(chosen.keys(), true, false), SOON, opener)
    }

    fn send_queries(&mut self, opener: &Opener, events: &mut VecDeque<Event>) {
        let is_asked_for_epochs = self.is_asked_for_epochs();
        // One request is left for the batches.
        while self.sent.len() < OPEN_MAX - 1
            && let Some((&request_id, query)) = self.queries.iter_mut().find(|(_, query)| !query.is_asked)
        {
            let offset = |end| messages::offsets([&query.read.partition], end, opener.side == Side::Source);
            let asked = match query.question {
                Question::Start => self.connection.ask(&offset(false), SOON, opener),
                Question::End { .. } => self.connection.ask(&offset(true), SOON, opener),
                Question::Epoch(epoch) if is_asked_for_epochs => {
                    self.connection.ask(&messages::epoch_end(&query.read, epoch), SOON, opener)
                }
                Question::Epoch(_) => {
                    self.reads.extend(self.queries.remove(&request_id).map(|query| (request_id, query.read)));
                    continue;
                }
            };
            match asked {
                Ok(correlation) => {
                    query.is_asked = true;
                    self.sent.insert(correlation, Sent::Query(request_id));
                }
                Err(error) => {
                    self.queries.remove(&request_id);
                    events.push_back(Event::Fetched { request_id, outcome: Err(error) });
                }
            }
        }
    }

    /// Sends a Fetch request, unless all reads must wait. Then it returns for how long.
    fn send_reads(&mut self, Round { opener, budget, priority, rack, now }: Round) -> Result<Option<Instant>, Error> {
        let version = self.connection.version::<FetchRequest>()?;
        let (chosen, due) = reads::choose(&mut self.reads, self.fetches + 1, self.quota.backlog_at(), now);
        if chosen.is_empty() {
            return Ok(due);
        }
        let reads = || chosen.iter().map(|(_, read)| &**read);
        let stops_at_end = reads().any(|read| read.from.returns_at_end);
        let wanted = Wanted {
            partitions: chosen.len(),
            priority,
            has_lag: reads().any(|read| read.lag() > 0),
            // A broker answers in order, so further questions would wait, too.
            wait_max: if stops_at_end || !self.queries.is_empty() {
                Some(Duration::ZERO)
            } else {
                due.map(|due| due - now)
            },
            effort: reads().filter(|read| read.may_have_lag()).map(|read| read.seen.effort).max().unwrap_or_default(),
        };
        let demand = Demand {
            round_trip: self.round_trip,
            broker_time: wanted.effort,
            lagging_partitions: reads().filter(|read| read.may_have_lag() && read.rate_limit.is_none()).count(),
            quota: self.quota.bytes_per_second(now),
            batch_bytes: reads().map(|read| read.batch_bytes).max().unwrap_or_default(),
        };
        let wait = self.flow.wait(opener.settings.fetch_wait, wanted);
        let options = FetchOptions {
            is_committed: opener.side == Side::Source,
            // Only the leader knows where a partition ends.
            rack: rack.filter(|_| !stops_at_end),
            wait,
            size: budget.size(demand),
            session: SessionKey::NONE,
            forgotten: &[],
        };
        let request = messages::fetch(reads(), options, version);
        let correlation = self.connection.ask(&request, wait.time_max.max(flow::timeout(wanted.effort)), opener)?;
        let mut fetch = Fetch {
            reads: chosen.iter().map(|(request_id, read)| (read.partition.clone(), *request_id)).collect(),
            at: now,
            idle: if wanted.has_lag { Duration::ZERO } else { wait.time_max },
            has_backlog: reads().any(Read::has_backlog),
            priority,
        };
        fetch.reads.sort();
        let lagging = reads().filter(|read| read.may_have_lag()).count();
        self.fetch_bytes = options.size.bytes_max.min(lagging.saturating_mul(options.size.partition_bytes_max));
        self.sent.insert(correlation, Sent::Fetch(fetch));
        (self.is_fetching, self.fetches) = (true, self.fetches + 1);
        self.rests_until = self.flow.rest(priority).map(|rest| now + rest);
        Ok(None)
    }

    /// Takes in the answer to a Fetch request, whose first byte came at `began`. Returns the reads that it ends at this broker.
    pub(super) fn fetched(
        &mut self,
        fetch: &Fetch,
        bytes: Bytes,
        side: Side,
        (began, now): (Instant, Instant),
    ) -> Result<Vec<Ended>, String> {
        let (version, size) = (self.connection.version::<FetchRequest>().map_err(|error| error.text)?, bytes.len());
        let FetchAnswer { throttle_time_ms, error_code, parts, .. } =
            FetchAnswer::read(bytes, version, fetch.reads.len())?;
        self.is_fetching = false;
        // A broker takes up a request only after the pause that it has announced.
        let taken_up = self.connection.throttled_until.map_or(fetch.at, |until| until.max(fetch.at));
        let pause = self.connection.throttle(throttle_time_ms, now);
        if error_code != 0 {
            return Err(format!("the broker refuses to read: {}", Code(error_code.into())));
        }
        match pause {
            Some(pause) if parts.is_empty() => self.quota.refused(pause, now),
            _ if fetch.has_backlog => self.quota.received(size, fetch.at, now),
            _ => {}
        }
        let received = Received {
            bytes: parts.iter().map(|part| part.batches.len()).sum(),
            batches: parts.iter().flat_map(|part| reads::batches(&part.batches)).take(flow::DENSE_BATCHES).count(),
            waited: (now - fetch.at).saturating_sub(self.round_trip),
        };
        self.flow = self.flow.after(received, fetch.priority);
        let effort = began.saturating_duration_since(taken_up).saturating_sub(self.round_trip + fetch.idle);
        let mut answered = Answered { side, request: self.fetches, effort, has_records: false, now };
        let mut unanswered: Vec<_> = fetch.reads.iter().map(|(_, request_id)| Some(*request_id)).collect();
        let mut ended = Vec::new();
        for part in parts {
            let key = (&part.topic[..], i64::from(part.partition));
            let at = fetch
                .reads
                .binary_search_by_key(&key, |(place, _)| (place.topic.as_str().as_bytes(), place.partition.0.into()));
            let has_records = !part.batches.is_empty();
            if let Some(request_id) = at.ok().and_then(|at| unanswered[at].take())
                && let Some(read) = self.reads.get_mut(&request_id)
            {
                match read.outcome(part, answered) {
                    Outcome::Waits => {}
                    outcome => ended.extend(self.reads.remove(&request_id).map(|read| (request_id, read, outcome))),
                }
            }
            answered.has_records |= has_records;
        }
        if self.reads.len() + ended.len() > fetch.reads.len() {
            reads::share(&mut self.reads, &mut ended);
        }
        let mut why: Option<Arc<str>> = None;
        for request_id in unanswered.into_iter().flatten() {
            let Some(read) = self.reads.get_mut(&request_id) else { continue };
            read.pause(Duration::ZERO, now);
            // A copy under a quota is slow and does not fail. `BatchClient::throttled_until` shows it.
            if pause.is_none() || read.from.returns_at_end {
                let text = if pause.is_some() { OVER_QUOTA } else { "the broker's answers leave the partition out" };
                read.note_delay(why.get_or_insert_with(|| text.into()).clone(), now);
            }
        }
        self.quiet_reads = self.reads.values().filter(|read| read.is_quiet()).count();
        Ok(ended)
    }
}

/// The connection for quiet partitions.
impl Broker {
    /// Whether a read that is added now will be part of the next request.
    pub(super) fn is_between_fetches(&self) -> bool {
        self.connection.versions.is_some() && !self.is_fetching
    }

    /// Connects if necessary. Returns whether a request can be sent now.
    pub(super) fn prepare_quiet_fetch(&mut self, numbers: &mut u64, opener: &Opener, now: Instant) -> bool {
        if self.is_fetching || self.quiet.get_or_insert_default().paused_until(now).is_some() {
            return false;
        }
        self.connection.open(std::slice::from_ref(&self.address), numbers, opener, now) == Ok(true)
    }

    /// Like `send_reads`.
    fn send_quiet_reads(&mut self, Round { opener, budget, rack, now, .. }: Round) -> Result<Option<Instant>, Error> {
        let version = self.connection.version::<FetchRequest>()?;
        let quiet = self.quiet.as_mut().expect("it is the connection for quiet partitions");
        if let Some(due) = quiet.paused_until(now) {
            return Ok(Some(due));
        }
        let accepts_topic_ids = self.connection.versions.as_ref().is_some_and(Versions::fetches_by_topic_id);
        let Changes { key, has_topic_ids, listed, forgotten, conflicts } =
            quiet.request(&self.reads, accepts_topic_ids, now);
        let version = if has_topic_ids { FETCH_WITH_TOPIC_IDS } else { version };
        let wait = opener.settings.fetch_wait.at_least(quiet.wait());
        let size = budget.size(Demand { quota: self.quota.bytes_per_second(now), ..Demand::default() });
        let is_committed = opener.side == Side::Source;
        let options = FetchOptions { is_committed, rack, wait, size, session: key, forgotten: &forgotten };
        let request = messages::fetch(listed, options, version);
        let frame = |correlation| messages::request(&request, version, correlation, &opener.settings.client_id);
        let correlation = self.connection.send(wait.time_max, frame).inspect_err(|_| quiet.on_failure(now))?;
        self.sent.insert(correlation, Sent::QuietFetch { at: now, version });
        self.is_fetching = true;
        self.returned_reads.extend(conflicts.iter().filter_map(|id| self.reads.remove_entry(id)));
        Ok(None)
    }

    /// Like `fetched`.
    pub(super) fn quiet_fetched(
        &mut self,
        requested_at: Instant,
        version: i16,
        bytes: Bytes,
        side: Side,
        now: Instant,
    ) -> Result<Vec<Ended>, String> {
        let quiet = self.quiet.as_mut().expect("it is the connection for quiet partitions");
        let response = FetchAnswer::read(bytes, version, quiet.partitions())?;
        self.is_fetching = false;
        if let Some(pause) = self.connection.throttle(response.throttle_time_ms, now) {
            self.quota.refused(pause, now);
        }
        let answered = Answered { side, request: 0, effort: Duration::ZERO, has_records: false, now };
        quiet.on_response(response, &mut self.reads, requested_at, answered)
    }

    /// See `BatchClient::at_end_as_of`.
    pub(super) fn at_end_as_of(&self, request_id: RequestId, now: Instant) -> Option<Instant> {
        let confirmed_at = self.quiet.as_ref()?.confirmed_at(request_id, now)?;
        // A follower can be behind.
        (!self.reads.get(&request_id)?.is_at_replica).then_some(confirmed_at)
    }
}

/// Ends writes with an error.
pub(super) fn fail(request_ids: impl IntoIterator<Item = RequestId>, error: &Error, events: &mut VecDeque<Event>) {
    events.extend(request_ids.into_iter().map(|request_id| Event::Written { request_id, outcome: Err(error.clone()) }));
}
