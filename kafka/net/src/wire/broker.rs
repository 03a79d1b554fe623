//! A *channel*: one connection to a broker, with its queued reads and writes and its in-flight requests.
//!
//! A *read* is a pending fetch of one partition. Its `RequestId` comes from the user of the client (the *caller*), and
//! is not a correlation id. A *write* is one batch to produce, or one DeleteRecords or WriteTxnMarkers operation.
//! *Quiet* partitions rarely get records, and are fetched in a fetch session on a channel of their own.
//!
//! A channel has at most one Fetch request in flight. The next one is sent only after the caller has handled the
//! previous response and has started new reads, so that the request includes the busy partitions again.

use std::collections::{BTreeMap, VecDeque};
use std::mem::discriminant;
use std::sync::Arc;
use std::time::{Duration, Instant};

use bytes::Bytes;
use common::ids::TopicPartition;
use kafka_core::batch::SequencedBatch;
use kafka_core::budget::{Budget, Demand};
use kafka_core::client::batches::{Event, LogOperation, MARKERS_MAX, RequestId};
use kafka_core::error::Error;
use kafka_protocol::messages::{FetchRequest, OffsetForLeaderEpochRequest, ProduceRequest};

use super::busy_session::{BusySession, Omission};
use super::connection::{Connection, ConnectionContext, IN_FLIGHT_MAX, Readiness};
use super::fetch_response::DecodedFetch;
use super::flow::{self, FetchNeeds, Flow, Priority, ResponseStats};
use super::link::unreachable;
use super::log_operations::{self, LogOperations};
use super::messages::{self, EARLIEST, FETCH_WITH_TOPIC_IDS, FetchOptions, IsolationLevel, LATEST, Versions};
use super::quiet::QuietFetches;
use super::quota::Quota;
use super::reads::{self, FinishedRead, Outcome, Read, ResponseInfo};
use super::remote_reads::RemoteReads;
use super::session::{SessionChanges, SessionIdAndEpoch};
use super::settings::Address;
use crate::code::Code;

/// No more batches are added to a Produce request once it has this size.
const PRODUCE_BYTES_MAX: usize = 4 << 20;
/// The broker-side wait of requests that brokers do not delay, such as Metadata and ListOffsets.
pub(super) const NO_WAIT: Duration = Duration::ZERO;
const OVER_QUOTA_REASON: &str =
    "the broker returns no records because of a quota; raise consumer_byte_rate of the user or client";

/// A queued write to one partition.
#[derive(Debug)]
pub(super) struct Write<T = WriteContent> {
    pub request_id: RequestId,
    pub partition: TopicPartition,
    pub content: T,
}

#[derive(Debug)]
pub(super) enum WriteContent {
    Batch(SequencedBatch),
    LogOperation(LogOperation),
}

impl WriteContent {
    /// Whether this write keeps a broker busy for much longer than an ordinary batch does.
    pub(super) fn is_slow(&self) -> bool {
        /// A broker needs about two milliseconds to append this many transaction markers.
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

/// The caller's id for the write or the lookup of each partition of a request.
pub(super) type RequestIds = BTreeMap<TopicPartition, RequestId>;

#[derive(Debug)]
pub(super) struct BrokerChannel {
    pub address: Address,
    pub connection: Connection,
    /// Whether to open the connection even without a request.
    pub should_connect: bool,
    pub reads: BTreeMap<RequestId, Read>,
    /// The reads that need an offset lookup before they can be fetched.
    pub lookups: BTreeMap<RequestId, Lookup>,
    pub writes: VecDeque<Write<SequencedBatch>>,
    pub log_operations: VecDeque<Write<LogOperation>>,
    /// Whether a Fetch request is in flight.
    pub is_fetching: bool,
    /// The expected size of the response to the last Fetch request. Only partitions that may have lag count.
    expected_fetch_bytes: usize,
    /// How many Fetch requests were sent.
    fetch_count: u64,
    /// The recent traffic, which decides how long the next Fetch request waits.
    pub flow: Flow,
    /// The fetch session of any other channel than that for quiet partitions.
    pub busy_session: BusySession,
    /// The fetch session and its timing, if this is the channel for quiet partitions.
    pub quiet: Option<QuietFetches>,
    /// How many reads should move to the channel for quiet partitions, as of the last response.
    pub quiet_read_count: usize,
    /// The reads that this channel cannot serve. The cluster takes them and routes them again.
    pub returned_reads: Vec<(RequestId, Read)>,
    quota: Quota,
    remote_reads: RemoteReads,
    /// The client may sleep until this time before it reads the Fetch response, which saves thread wake-ups.
    pub linger_until: Option<Instant>,
    /// The requests without a response, by correlation id.
    pub in_flight: BTreeMap<i32, InFlightRequest>,
    /// The round-trip time of the network.
    pub round_trip: Duration,
}

/// An offset that a read needs from ListOffsets or OffsetForLeaderEpoch.
#[derive(Debug)]
pub(super) struct Lookup {
    pub read: Read,
    pub kind: LookupKind,
    /// Set once the request is sent.
    pub correlation_id: Option<i32>,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum LookupKind {
    /// The log start offset. This is the first lookup after OFFSET_OUT_OF_RANGE.
    LogStart,
    /// The end offset. After OFFSET_OUT_OF_RANGE, this is the second lookup and carries the result of the first. It
    /// also confirms that a new leader has an up-to-date high watermark.
    End { log_start_offset: Option<i64> },
    /// The end offset of the last fetched leader epoch. It detects truncation on brokers whose Fetch version cannot.
    EpochEnd(i32),
}

/// A request that was sent and has no response yet.
#[derive(Debug)]
pub(super) enum InFlightRequest {
    Fetch(InFlightFetch),
    QuietFetch {
        sent_at: Instant,
        version: i16,
    },
    Produce(RequestIds),
    DeleteRecords(RequestIds),
    /// The ids of these writes are kept with the ListOffsets request that follows.
    WriteTxnMarkers,
    EndOffsetsAfterMarkers(RequestIds),
    /// The lookups of one request have the same variant of `LookupKind`.
    Lookups(LookupKind, RequestIds),
}

#[derive(Debug)]
pub(super) struct InFlightFetch {
    /// The reads in the request, sorted by partition. A newer read of the same partition may have another offset, and
    /// must not get this response.
    pub reads: Vec<(TopicPartition, RequestId)>,
    pub sent_at: Instant,
    /// How long the broker may wait for new records.
    long_poll_max: Duration,
    bytes_max: usize,
    has_backlog: bool,
    priority: Priority,
}

/// What the requests to all brokers of a cluster have in common.
#[derive(Clone, Copy)]
pub(super) struct SendContext<'a> {
    pub context: &'a ConnectionContext,
    pub budget: Budget,
    pub priority: Priority,
    /// The client's rack, if leaders may return a preferred read replica.
    pub rack: Option<&'a str>,
    pub now: Instant,
}

impl BrokerChannel {
    pub(super) fn new(address: Address) -> Self {
        Self {
            address,
            connection: Connection::default(),
            should_connect: false,
            reads: BTreeMap::new(),
            lookups: BTreeMap::new(),
            writes: VecDeque::new(),
            log_operations: VecDeque::new(),
            is_fetching: false,
            expected_fetch_bytes: 0,
            fetch_count: 0,
            flow: Flow::Sparse,
            busy_session: BusySession::default(),
            quiet: None,
            quiet_read_count: 0,
            returned_reads: Vec::new(),
            quota: Quota::default(),
            remote_reads: RemoteReads::default(),
            linger_until: None,
            in_flight: BTreeMap::new(),
            round_trip: Duration::ZERO,
        }
    }

    /// A read of this channel, whether it waits for a Fetch response or for an offset lookup.
    pub(super) fn find_read(&self, request_id: RequestId) -> Option<&Read> {
        self.reads.get(&request_id).or_else(|| self.lookups.get(&request_id).map(|lookup| &lookup.read))
    }

    pub(super) fn queue_lookup(&mut self, request_id: RequestId, read: Read, kind: LookupKind) {
        self.lookups.insert(request_id, Lookup { read, kind, correlation_id: None });
    }

    /// Whether truncation must be detected with OffsetForLeaderEpoch (KIP-320). This is also assumed while the broker's
    /// API versions are unknown.
    pub(super) fn needs_epoch_lookup(&self) -> bool {
        self.connection.versions.as_ref().is_none_or(|versions| {
            !versions.fetch_detects_truncation() && versions.of::<OffsetForLeaderEpochRequest>().is_ok()
        })
    }

    pub(super) fn can_detect_truncation(&self) -> bool {
        self.needs_epoch_lookup() || self.connection.versions.as_ref().is_some_and(Versions::fetch_detects_truncation)
    }

    /// Sends the queued requests. Returns when to call this again, if a request has to wait for a backoff.
    pub(super) fn send(
        &mut self,
        last_connection_id: &mut u64,
        send_context: SendContext,
        events: &mut VecDeque<Event>,
    ) -> Option<Instant> {
        let SendContext { context, now, .. } = send_context;
        if self.in_flight.is_empty() {
            self.connection.close_if_idle(context, now);
        }
        let has_reads_to_send = !self.is_fetching && !self.reads.is_empty();
        let has_writes_to_send = !self.writes.is_empty() || !self.log_operations.is_empty();
        let should_connect = std::mem::take(&mut self.should_connect);
        if !should_connect
            && !has_reads_to_send
            && !has_writes_to_send
            && self.lookups.values().all(|lookup| lookup.correlation_id.is_some())
        {
            return None;
        }
        match self.connection.open(std::slice::from_ref(&self.address), last_connection_id, context, now) {
            Readiness::Ready => {}
            Readiness::Connecting => return None,
            Readiness::BackingOff { retry_at } => {
                // The writes fail now, because queued batches would hold their memory throughout the backoff.
                self.fail_writes(&unreachable("the broker cannot be reached"), events);
                return Some(retry_at);
            }
        }
        match self.connection.version::<ProduceRequest>() {
            Ok(version) => self.send_writes(version, context, events),
            Err(error) => self.fail_writes(&error, events),
        }
        self.send_log_operations(context, events);
        self.send_lookups(context, events);
        if self.is_fetching || self.reads.is_empty() {
            return None;
        }
        let result =
            if self.quiet.is_some() { self.send_quiet_reads(send_context) } else { self.send_reads(send_context) };
        match result {
            Ok(resume_at) => resume_at,
            Err(error) => {
                for request_id in std::mem::take(&mut self.reads).into_keys() {
                    events.push_back(Event::Fetched { request_id, outcome: Err(error.clone()) });
                }
                None
            }
        }
    }

    /// How many bytes the in-flight Fetch request is expected to return.
    pub(super) fn requested_bytes(&self) -> usize {
        if self.is_fetching { self.expected_fetch_bytes } else { 0 }
    }

    /// Whether a quota limits its backlogs.
    pub(super) fn is_paced(&self, now: Instant) -> bool {
        self.quota.bytes_per_second(now).is_some()
    }

    /// Whether a batch of the partition is queued or in flight on this channel.
    pub(super) fn is_writing(&self, partition: &TopicPartition) -> bool {
        self.in_flight
            .values()
            .any(|request| matches!(request, InFlightRequest::Produce(batches) if batches.contains_key(partition)))
            || self.writes.iter().any(|write| write.partition == *partition)
    }

    pub(super) fn fail_writes(&mut self, error: &Error, events: &mut VecDeque<Event>) {
        let batches = self.writes.drain(..).map(|write| write.request_id);
        report_failed_writes(batches.chain(self.log_operations.drain(..).map(|write| write.request_id)), error, events);
    }

    /// Packs the queued batches into Produce requests. One in-flight slot is reserved for a Fetch request.
    fn send_writes(&mut self, version: i16, context: &ConnectionContext, events: &mut VecDeque<Event>) {
        while !self.writes.is_empty() && self.in_flight.len() < IN_FLIGHT_MAX - 1 {
            // A Produce request can hold only one batch for each partition.
            let mut request_ids = BTreeMap::new();
            let mut batches = Vec::new();
            let mut deferred = VecDeque::new();
            let mut bytes = 0;
            for write in self.writes.drain(..) {
                // Once the request is full, all remaining batches wait, so that no batch overtakes another one.
                if request_ids.contains_key(&write.partition) || bytes >= PRODUCE_BYTES_MAX {
                    deferred.push_back(write);
                } else {
                    bytes += write.content.records.len();
                    request_ids.insert(write.partition.clone(), write.request_id);
                    batches.push((write.partition, write.content));
                }
            }
            self.writes = deferred;
            batches.sort_by(|(a, _), (b, _)| a.cmp(b));
            let batches = batches.iter().map(|(partition, batch)| (partition, batch.clone()));
            let frame =
                |correlation_id| messages::produce(batches, version, correlation_id, &context.settings.client_id);
            match self.connection.send_frame(messages::REPLICATION_TIMEOUT, frame) {
                Ok(correlation_id) => {
                    self.in_flight.insert(correlation_id, InFlightRequest::Produce(request_ids));
                }
                Err(error) => report_failed_writes(request_ids.into_values(), &error, events),
            }
        }
    }

    /// Sends DeleteRecords and WriteTxnMarkers requests. Each request covers as many partitions as possible, because
    /// the broker waits for replication once per request.
    fn send_log_operations(&mut self, context: &ConnectionContext, events: &mut VecDeque<Event>) {
        while !self.log_operations.is_empty() && self.in_flight.len() < IN_FLIGHT_MAX - 2 {
            let is_deletion = |write: &Write<LogOperation>| matches!(write.content, LogOperation::Delete { .. });
            let is_delete_request = is_deletion(&self.log_operations[0]);
            let mut selected = LogOperations::new();
            let mut request_ids = RequestIds::new();
            let mut markers = 0;
            for write in std::mem::take(&mut self.log_operations) {
                if is_deletion(&write) != is_delete_request
                    || markers >= MARKERS_MAX
                    || selected.contains_key(&write.partition)
                {
                    self.log_operations.push_back(write);
                    continue;
                }
                if let LogOperation::Markers { offsets, .. } = &write.content {
                    markers += offsets.end - offsets.start;
                }
                request_ids.insert(write.partition.clone(), write.request_id);
                selected.insert(write.partition, write.content);
            }
            let result = if is_delete_request {
                self.connection.send(&log_operations::delete_records(&selected), messages::REPLICATION_TIMEOUT, context)
            } else {
                self.send_markers(&selected, context)
            };
            match result {
                Ok(correlation_id) if is_delete_request => {
                    self.in_flight.insert(correlation_id, InFlightRequest::DeleteRecords(request_ids));
                }
                Ok(correlation_id) => {
                    self.in_flight.insert(correlation_id, InFlightRequest::EndOffsetsAfterMarkers(request_ids));
                }
                Err(error) => report_failed_writes(request_ids.into_values(), &error, events),
            }
        }
    }

    /// Sends WriteTxnMarkers, and then ListOffsets for the new end offsets. Returns the correlation id of the latter.
    fn send_markers(&mut self, selected: &LogOperations, context: &ConnectionContext) -> Result<i32, Error> {
        let correlation_id = self.connection.send(
            &log_operations::write_txn_markers(selected),
            messages::REPLICATION_TIMEOUT,
            context,
        )?;
        self.in_flight.insert(correlation_id, InFlightRequest::WriteTxnMarkers);
        let request = messages::list_offsets(selected.keys(), LATEST, IsolationLevel::ReadUncommitted);
        self.connection.send(&request, NO_WAIT, context)
    }

    /// Sends one request for all lookups of the same kind. A request can name a partition only once.
    fn send_lookups(&mut self, context: &ConnectionContext, events: &mut VecDeque<Event>) {
        // One in-flight slot is reserved for a Fetch request.
        while self.in_flight.len() < IN_FLIGHT_MAX - 1
            && let Some((kind, request_ids)) = self.next_lookups()
        {
            let list_offsets =
                |timestamp| messages::list_offsets(request_ids.keys(), timestamp, context.isolation_level);
            let result = match kind {
                LookupKind::LogStart => self.connection.send(&list_offsets(EARLIEST), NO_WAIT, context),
                LookupKind::End { .. } => self.connection.send(&list_offsets(LATEST), NO_WAIT, context),
                LookupKind::EpochEnd(_) if self.needs_epoch_lookup() => {
                    let epochs = request_ids.values().filter_map(|id| match &self.lookups[id] {
                        Lookup { read, kind: LookupKind::EpochEnd(epoch), .. } => Some((read, *epoch)),
                        _ => None,
                    });
                    let request = messages::offset_for_leader_epoch(epochs);
                    self.connection.send(&request, NO_WAIT, context)
                }
                LookupKind::EpochEnd(_) => {
                    for request_id in request_ids.into_values() {
                        if let Some(lookup) = self.lookups.remove(&request_id) {
                            self.reads.insert(request_id, lookup.read);
                        }
                    }
                    continue;
                }
            };
            match result {
                Ok(correlation_id) => {
                    for request_id in request_ids.values() {
                        self.lookups
                            .entry(*request_id)
                            .and_modify(|lookup| lookup.correlation_id = Some(correlation_id));
                    }
                    self.in_flight.insert(correlation_id, InFlightRequest::Lookups(kind, request_ids));
                }
                Err(error) => {
                    for request_id in request_ids.into_values() {
                        self.lookups.remove(&request_id);
                        events.push_back(Event::Fetched { request_id, outcome: Err(error.clone()) });
                    }
                }
            }
        }
    }

    /// The oldest unsent lookup, and those that can share its request.
    fn next_lookups(&self) -> Option<(LookupKind, RequestIds)> {
        let mut unsent = self.lookups.iter().filter(|(_, lookup)| lookup.correlation_id.is_none()).peekable();
        let kind = unsent.peek()?.1.kind;
        let mut request_ids = RequestIds::new();
        for (request_id, lookup) in unsent.filter(|(_, lookup)| discriminant(&lookup.kind) == discriminant(&kind)) {
            request_ids.entry(lookup.read.partition.clone()).or_insert(*request_id);
        }
        Some((kind, request_ids))
    }

    /// Sends a Fetch request. If all reads are paused, it sends none and returns when the first pause ends.
    fn send_reads(
        &mut self,
        SendContext { context, budget, priority, rack, now }: SendContext,
    ) -> Result<Option<Instant>, Error> {
        let version = self.connection.version::<FetchRequest>()?;
        let (mut selected, resume_at) =
            reads::select_for_fetch(&mut self.reads, self.fetch_count + 1, self.quota.backlog_resumes_at(), now);
        if selected.is_empty() {
            return Ok(resume_at);
        }
        if let Some(count) = self.remote_reads.limit(now) {
            reads::limit_remote(&mut selected, count, self.fetch_count + 1);
        }
        let reads = || selected.iter().map(|(_, read)| &**read);
        let returns_at_end = reads().any(|read| read.position.returns_at_end);
        let needs = FetchNeeds {
            partitions: selected.len(),
            priority,
            has_lag: reads().any(|read| read.lag() > 0),
            // A broker responds in order, so offset lookups would have to wait behind a long poll.
            wait_max: if returns_at_end || !self.lookups.is_empty() {
                Some(Duration::ZERO)
            } else {
                resume_at.map(|resume_at| resume_at - now)
            },
            broker_time: reads()
                .filter(|read| read.may_have_lag())
                .map(|read| read.partition_state.broker_time)
                .max()
                .unwrap_or_default(),
        };
        // Until a response shows the lag, all partitions share one new connection. A large response would need many
        // round trips there, and delay their move to connections of their own.
        let is_first_fetch = !returns_at_end && reads().all(|read| read.partition_state.end_offset.is_none());
        let demand = Demand {
            round_trip: if is_first_fetch { Duration::ZERO } else { self.round_trip },
            broker_time: needs.broker_time,
            lagging_partitions: reads().filter(|read| read.may_have_lag() && !read.is_rate_limited()).count(),
            quota: self.quota.bytes_per_second(now),
            batch_bytes: reads().map(|read| read.batch_bytes).max().unwrap_or_default(),
        };
        let wait = self.flow.wait(context.settings.fetch_wait, needs);
        let options = FetchOptions {
            isolation_level: context.isolation_level,
            // Only the leader knows the current end offset.
            rack: rack.filter(|_| !returns_at_end),
            wait,
            size: budget.size(demand),
            session: SessionIdAndEpoch::NONE,
            forgotten: &[],
        };
        let mut fetch = InFlightFetch {
            reads: selected.iter().map(|(request_id, read)| (read.partition.clone(), *request_id)).collect(),
            sent_at: now,
            long_poll_max: if needs.has_lag { Duration::ZERO } else { wait.time_max },
            bytes_max: options.size.bytes_max,
            has_backlog: reads().any(Read::has_backlog),
            priority,
        };
        let lagging_count = reads().filter(|read| read.may_have_lag()).count();
        let request = self.fetch_request(&fetch.reads, options, version, now);
        let broker_wait = wait.time_max.max(flow::storage_timeout(needs.broker_time));
        let correlation_id =
            self.connection.send(&request, broker_wait, context).inspect_err(|_| self.busy_session.on_failure(now))?;
        fetch.reads.sort();
        self.expected_fetch_bytes =
            options.size.bytes_max.min(lagging_count.saturating_mul(options.size.partition_bytes_max));
        self.in_flight.insert(correlation_id, InFlightRequest::Fetch(fetch));
        self.is_fetching = true;
        self.fetch_count += 1;
        self.linger_until = self.flow.linger(priority).map(|linger| now + linger);
        Ok(None)
    }

    /// Builds the request for these reads. Without the session, it lists them in this order.
    fn fetch_request(
        &mut self,
        selected: &[(TopicPartition, RequestId)],
        options: FetchOptions,
        version: i16,
        now: Instant,
    ) -> FetchRequest {
        match self.busy_session.request(&self.reads, selected.len(), now) {
            Some(SessionChanges { key, listed, forgotten, .. }) => {
                messages::fetch(listed, FetchOptions { session: key, forgotten: &forgotten, ..options }, version)
            }
            None => messages::fetch(selected.iter().map(|(_, request_id)| &self.reads[request_id]), options, version),
        }
    }

    /// Handles a Fetch response. Removes and returns the reads that have a result or must be routed again.
    pub(super) fn on_fetch_response(
        &mut self,
        fetch: &InFlightFetch,
        bytes: Bytes,
        isolation_level: IsolationLevel,
        first_byte_at: Instant,
        now: Instant,
    ) -> Result<Vec<FinishedRead>, String> {
        let version = self.connection.version::<FetchRequest>().map_err(|error| error.text)?;
        let size = bytes.len();
        let response = DecodedFetch::decode(bytes, version, fetch.reads.len())?;
        self.is_fetching = false;
        // A busy broker or client can make a new connection look far. No response is faster than the network.
        self.round_trip = self.round_trip.min(first_byte_at.saturating_duration_since(fetch.sent_at));
        let omission = self.busy_session.on_response(&response, now);
        let DecodedFetch { throttle_time_ms, error_code, partitions, .. } = response;
        // A broker starts to process a request only after the previous throttle time has passed.
        let processing_started_at =
            self.connection.throttled_until.map_or(fetch.sent_at, |until| until.max(fetch.sent_at));
        let pause = self.connection.throttle(throttle_time_ms, now);
        if omission == Omission::SessionLost {
            return Ok(Vec::new());
        }
        if error_code != 0 {
            return Err(format!("the broker refuses to read: {}", Code(error_code.into())));
        }
        match pause {
            Some(pause) if partitions.is_empty() => self.quota.on_throttled(pause, now),
            _ if fetch.has_backlog => self.quota.on_response(size, fetch.sent_at, now),
            _ => {}
        }
        let stats = ResponseStats {
            bytes: partitions.iter().map(|data| data.batches.len()).sum(),
            batches: partitions.iter().flat_map(|data| reads::batches(&data.batches)).take(flow::DENSE_BATCHES).count(),
            waited: (now - fetch.sent_at).saturating_sub(self.round_trip),
        };
        let unused_bytes = fetch.bytes_max.saturating_sub(stats.bytes);
        self.flow = self.flow.after(stats, fetch.priority);
        let broker_time = first_byte_at
            .saturating_duration_since(processing_started_at)
            .saturating_sub(self.round_trip + fetch.long_poll_max);
        let mut info = ResponseInfo {
            isolation_level,
            fetch_index: self.fetch_count,
            requested_at: fetch.sent_at,
            broker_time,
            has_earlier_records: false,
            now,
        };
        // Each partition of the response takes its id out of this list.
        let mut omitted: Vec<_> = fetch.reads.iter().map(|(_, request_id)| Some(*request_id)).collect();
        let mut finished = Vec::new();
        let mut unserved = 0;
        for data in partitions {
            let has_failed = reads::is_server_error(data.error_code);
            if has_failed {
                self.remote_reads.on_overload(now);
            }
            let key = (&data.topic[..], i64::from(data.partition));
            let index = fetch.reads.binary_search_by_key(&key, |(partition, _)| {
                (partition.topic.as_str().as_bytes(), partition.partition.0.into())
            });
            let has_records = !data.batches.is_empty();
            let request_id = index.ok().and_then(|index| omitted[index].take());
            if let Some(request_id) = request_id
                && let Some(read) = self.reads.get_mut(&request_id)
            {
                let outcome = read.outcome(data, info);
                if !matches!(outcome, Outcome::Pending) {
                    let read = self.reads.remove(&request_id).expect("the read was just found");
                    finished.push(FinishedRead { request_id, read, outcome });
                } else if !has_records && !has_failed {
                    read.raise_limit(unused_bytes);
                    unserved += usize::from(read.lag() > 0 && unused_bytes > fetch.bytes_max / 2);
                }
            }
            info.has_earlier_records |= has_records;
        }
        self.remote_reads.on_response(broker_time, unserved, now);
        // A request lists a partition only once, so reads that it left out may wait for the same batches.
        if self.reads.len() + finished.len() > fetch.reads.len() {
            reads::finish_reads_at_same_position(&mut self.reads, &mut finished);
        }
        if omission == Omission::Unchanged {
            self.confirm_omitted_reads(omitted, info);
        } else {
            self.pause_omitted_reads(omitted, pause.is_some(), now);
        }
        self.quiet_read_count = self.reads.values().filter(|read| read.is_quiet()).count();
        Ok(finished)
    }

    fn confirm_omitted_reads(&mut self, omitted: Vec<Option<RequestId>>, info: ResponseInfo) {
        for request_id in omitted.into_iter().flatten() {
            if let Some(read) = self.reads.get_mut(&request_id) {
                read.on_unchanged(info);
            }
        }
    }

    /// Pauses the reads that were in a Fetch request but not in its response.
    fn pause_omitted_reads(&mut self, omitted: Vec<Option<RequestId>>, is_throttled: bool, now: Instant) {
        let mut reason: Option<Arc<str>> = None;
        for request_id in omitted.into_iter().flatten() {
            let Some(read) = self.reads.get_mut(&request_id) else { continue };
            read.pause(Duration::ZERO, now);
            // Throttling slows replication down but is no failure. `BatchClient::throttled_until` reports it.
            if !is_throttled || read.position.returns_at_end {
                let text = if is_throttled { OVER_QUOTA_REASON } else { "the broker's responses omit the partition" };
                read.record_delay(reason.get_or_insert_with(|| text.into()).clone(), now);
            }
        }
    }
}

/// The methods of the channel for quiet partitions. `quiet.rs` describes it.
impl BrokerChannel {
    /// Whether a read that is added now will be part of the next request.
    pub(super) fn is_between_fetches(&self) -> bool {
        self.connection.versions.is_some() && !self.is_fetching
    }

    /// Connects if necessary. Returns whether a request can be sent now.
    pub(super) fn prepare_quiet_fetch(
        &mut self,
        last_connection_id: &mut u64,
        context: &ConnectionContext,
        now: Instant,
    ) -> bool {
        if self.is_fetching {
            return false;
        }
        let quiet = self.quiet.get_or_insert_default();
        if quiet.paused_until(now).is_some() {
            return false;
        }
        let readiness = self.connection.open(std::slice::from_ref(&self.address), last_connection_id, context, now);
        readiness == Readiness::Ready
    }

    /// Sends the next Fetch request of the session. If it is too early for that, returns when it may be sent.
    fn send_quiet_reads(
        &mut self,
        SendContext { context, budget, rack, now, .. }: SendContext,
    ) -> Result<Option<Instant>, Error> {
        let version = self.connection.version::<FetchRequest>()?;
        let quiet = self.quiet.as_mut().expect("it is the connection for quiet partitions");
        if let Some(resume_at) = quiet.paused_until(now) {
            return Ok(Some(resume_at));
        }
        let accepts_topic_ids = self.connection.versions.as_ref().is_some_and(Versions::fetches_by_topic_id);
        let SessionChanges { key, has_topic_ids, listed, forgotten, conflicts } =
            quiet.request(&self.reads, accepts_topic_ids, now);
        let version = if has_topic_ids { FETCH_WITH_TOPIC_IDS } else { version };
        let wait = context.settings.fetch_wait.at_least(quiet.wait());
        let size = budget.size(Demand { quota: self.quota.bytes_per_second(now), ..Demand::default() });
        let isolation_level = context.isolation_level;
        let options = FetchOptions { isolation_level, rack, wait, size, session: key, forgotten: &forgotten };
        let request = messages::fetch(listed, options, version);
        let frame = |correlation_id| messages::request(&request, version, correlation_id, &context.settings.client_id);
        let correlation_id = match self.connection.send_frame(wait.time_max, frame) {
            Ok(correlation_id) => correlation_id,
            Err(error) => {
                quiet.on_failure(now);
                return Err(error);
            }
        };
        self.in_flight.insert(correlation_id, InFlightRequest::QuietFetch { sent_at: now, version });
        self.is_fetching = true;
        for request_id in conflicts {
            if let Some(read) = self.reads.remove(&request_id) {
                self.returned_reads.push((request_id, read));
            }
        }
        Ok(None)
    }

    /// Handles a Fetch response of the session. Removes and returns the reads that leave this channel.
    pub(super) fn on_quiet_fetch_response(
        &mut self,
        requested_at: Instant,
        version: i16,
        bytes: Bytes,
        isolation_level: IsolationLevel,
        now: Instant,
    ) -> Result<Vec<FinishedRead>, String> {
        let quiet = self.quiet.as_mut().expect("it is the connection for quiet partitions");
        let response = DecodedFetch::decode(bytes, version, quiet.partitions())?;
        self.is_fetching = false;
        let pause = self.connection.throttle(response.throttle_time_ms, now);
        if let Some(pause) = pause {
            self.quota.on_throttled(pause, now);
        }
        let info = ResponseInfo {
            isolation_level,
            fetch_index: 0,
            requested_at,
            broker_time: Duration::ZERO,
            has_earlier_records: false,
            now,
        };
        quiet.on_response(response, &mut self.reads, info)
    }

    /// Returns a recent time at which the read was at the end offset of its partition.
    pub(super) fn at_end_as_of(&self, request_id: RequestId, now: Instant) -> Option<Instant> {
        let read = self.reads.get(&request_id)?;
        match &self.quiet {
            // A follower's high watermark can be behind the leader's.
            Some(_) if read.is_at_follower => None,
            Some(quiet) => quiet.confirmed_at(request_id, now),
            None => read.confirmed_at(now),
        }
    }
}

/// Reports an error as the result of each of these writes.
pub(super) fn report_failed_writes(
    request_ids: impl IntoIterator<Item = RequestId>,
    error: &Error,
    events: &mut VecDeque<Event>,
) {
    events.extend(request_ids.into_iter().map(|request_id| Event::Written { request_id, outcome: Err(error.clone()) }));
}
