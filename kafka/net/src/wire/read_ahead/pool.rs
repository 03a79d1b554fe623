//! The connections on which one broker is asked for ranges. Each has at most one request in flight.

use std::time::{Duration, Instant};

use bytes::Bytes;
use kafka_core::budget::FetchSize;
use kafka_core::client::batches::FetchPosition;
use kafka_protocol::messages::FetchRequest;

use super::ranges::{RangeKind, RangeRequest};
use super::width::{Transfer, Width};
use crate::wire::connection::{Connection, ConnectionContext, ConnectionEvent};
use crate::wire::fetch_response::{DecodedFetch, PartitionResponse};
use crate::wire::flow::FetchWait;
use crate::wire::messages::{self, FetchOptions};
use crate::wire::quota::Quota;
use crate::wire::reads::Read;
use crate::wire::session::SessionIdAndEpoch;
use crate::wire::settings::Address;

/// A connection is closed after this time without a request.
const IDLE_MAX: Duration = Duration::from_secs(5);
/// The broker waits only for its storage. A range that takes longer is left to an ordinary read.
const WAIT: FetchWait = FetchWait { time_max: Duration::from_secs(2), bytes_min: 0 };

#[derive(Debug)]
pub(super) struct Pool {
    address: Address,
    /// Requests use the first free one, so that the last ones become idle.
    connections: Vec<RangeConnection>,
    pub width: Width,
    quota: Quota,
    pub throttled_until: Option<Instant>,
}

#[derive(Debug)]
struct RangeConnection {
    connection: Connection,
    round_trip: Duration,
    in_flight: Option<InFlight>,
    used_at: Instant,
    has_fetched: bool,
}

/// A request, and the stream that waits for it.
#[derive(Clone, Copy, Debug)]
pub(super) struct InFlight {
    pub stream_id: u64,
    pub request: RangeRequest,
    pub sent_at: Instant,
}

pub(super) enum RangeResult {
    Response(PartitionResponse, Transfer),
    /// A quota has kept the broker from reading it.
    Throttled,
    /// The broker has returned an error, or the connection has ended.
    Failed,
}

impl Pool {
    pub(super) fn new(address: Address, first: Transfer) -> Self {
        let width = Width::new(first);
        Self { address, connections: Vec::new(), width, quota: Quota::default(), throttled_until: None }
    }

    pub(super) fn len(&self) -> usize {
        self.connections.len()
    }

    pub(super) fn has_open_connection(&self) -> bool {
        self.connections.iter().any(RangeConnection::is_open)
    }

    pub(super) fn has_connection(&self, connection_id: u64) -> bool {
        self.connections.iter().any(|entry| entry.connection.has_id(connection_id))
    }

    pub(super) fn requested_bytes(&self) -> usize {
        self.in_flight().map(|in_flight| in_flight.request.estimate.bytes).sum()
    }

    fn in_flight(&self) -> impl Iterator<Item = &InFlight> {
        self.connections.iter().filter_map(|entry| entry.in_flight.as_ref())
    }

    /// Whether several connections carry more than one would. They do not if the link or a quota is the limit.
    pub(super) fn is_useful(&self, now: Instant) -> bool {
        let is_faster = |quota: u64| quota as f64 > self.width.bytes_per_second();
        self.width.connections(now) > 1 && self.quota.bytes_per_second(now).is_none_or(is_faster)
    }

    /// Until when a quota allows no request, if it does not.
    pub(super) fn paused_until(&self, now: Instant) -> Option<Instant> {
        self.quota.backlog_resumes_at().filter(|at| *at > now)
    }

    pub(super) fn can_send(&self, now: Instant) -> bool {
        self.paused_until(now).is_none() && self.connections.iter().any(RangeConnection::is_free)
    }

    /// Opens connections until there are as many as the width allows, but at most `count_max`.
    pub(super) fn grow(&mut self, count_max: usize, last_id: &mut u64, context: &ConnectionContext, now: Instant) {
        while self.len() < self.width.connections(now).min(count_max) && self.paused_until(now).is_none() {
            let mut connection = Connection::default();
            connection.open(std::slice::from_ref(&self.address), last_id, context, now);
            let round_trip = Duration::ZERO;
            let entry = RangeConnection { connection, round_trip, in_flight: None, used_at: now, has_fetched: false };
            self.connections.push(entry);
        }
    }

    /// Closes the idle connections, and those without a request that exceed the width or `count_max`.
    pub(super) fn shrink(&mut self, count_max: usize, now: Instant) {
        self.connections.retain(|entry| !entry.is_free() || now < entry.used_at + IDLE_MAX);
        while self.len() > self.width.connections(now).min(count_max)
            && let Some(index) = self.connections.iter().rposition(|entry| entry.in_flight.is_none())
        {
            self.connections.remove(index);
        }
    }

    /// Closes all connections for a while. Their requests get no result.
    pub(super) fn give_up(&mut self, now: Instant) {
        self.connections.clear();
        self.width.on_refused(0, now);
    }

    /// Requests a range of the partition of this read, from the leader epoch that has served the read. Returns whether
    /// the request was sent.
    pub(super) fn send(&mut self, read: &Read, in_flight: InFlight, context: &ConnectionContext) -> bool {
        let Some(entry) = self.connections.iter_mut().find(|entry| entry.is_free()) else { return false };
        let RangeRequest { offset, estimate, .. } = in_flight.request;
        let position = FetchPosition { offset, leader_epoch: None, returns_at_end: false };
        let mut range = Read::new(read.partition.clone(), position);
        range.current_leader_epoch = read.current_leader_epoch;
        range.topic_id = read.topic_id;
        let options = FetchOptions {
            isolation_level: context.isolation_level,
            rack: None,
            wait: WAIT,
            size: FetchSize { bytes_max: estimate.bytes_max, partition_bytes_max: estimate.bytes_max },
            session: SessionIdAndEpoch::NONE,
            forgotten: &[],
        };
        let connection = &mut entry.connection;
        let request = connection.version::<FetchRequest>().map(|version| messages::fetch([&range], options, version));
        if request.and_then(|request| connection.send(&request, WAIT.time_max, context)).is_err() {
            return false;
        }
        entry.in_flight = Some(in_flight);
        self.quota.reserve(estimate.bytes, in_flight.sent_at);
        true
    }

    /// Handles an event of one of its connections. Returns the request that the event ends, if there is one.
    pub(super) fn on_event(
        &mut self,
        connection_id: u64,
        event: ConnectionEvent,
        now: Instant,
    ) -> Option<(InFlight, RangeResult)> {
        let index = self.connections.iter().position(|entry| entry.connection.has_id(connection_id))?;
        let entry = &mut self.connections[index];
        entry.used_at = now;
        match event {
            ConnectionEvent::Opened { versions, round_trip, .. } => {
                entry.round_trip = round_trip;
                entry.connection.on_opened(versions, now);
                None
            }
            ConnectionEvent::Response { response, first_byte_at, .. } => {
                let in_flight = entry.in_flight?;
                let result = self.on_response(index, in_flight, response, first_byte_at, now);
                self.connections[index].in_flight = None;
                Some((in_flight, result))
            }
            ConnectionEvent::Closed(error) => {
                tracing::debug!(broker = %self.address, %error, "a connection for ranges has ended");
                let closed = self.connections.remove(index);
                if !closed.is_open() {
                    self.width.on_refused(self.len(), now);
                }
                Some((closed.in_flight?, RangeResult::Failed))
            }
        }
    }

    fn on_response(
        &mut self,
        index: usize,
        InFlight { request, sent_at, .. }: InFlight,
        bytes: Bytes,
        first_byte_at: Instant,
        now: Instant,
    ) -> RangeResult {
        let in_flight = self.in_flight().count();
        let entry = &mut self.connections[index];
        entry.round_trip = entry.round_trip.min(first_byte_at.saturating_duration_since(sent_at));
        let duration = now.saturating_duration_since(first_byte_at);
        let transfer = Transfer { bytes: bytes.len(), round_trip: entry.round_trip, duration };
        let version = entry.connection.version::<FetchRequest>().map_err(|error| error.text);
        let Ok(mut response) = version.and_then(|version| DecodedFetch::decode(bytes, version, 1)) else {
            return RangeResult::Failed;
        };
        if let Some(pause) = entry.connection.throttle(response.throttle_time_ms, now) {
            self.throttled_until = self.throttled_until.max(Some(now + pause));
            if response.is_throttled() {
                self.quota.on_throttled(pause, now);
                return RangeResult::Throttled;
            }
        }
        self.quota.on_response(transfer.bytes, sent_at, now);
        let Some(data) = response.partitions.pop().filter(|data| data.error_code == 0) else {
            return RangeResult::Failed;
        };
        let is_new_connection = !std::mem::replace(&mut entry.has_fetched, true);
        if request.kind != RangeKind::Gap {
            self.width.on_response(transfer, in_flight, is_new_connection);
        }
        RangeResult::Response(data, transfer)
    }
}

impl RangeConnection {
    fn is_open(&self) -> bool {
        self.connection.versions.is_some()
    }

    fn is_free(&self) -> bool {
        self.is_open() && self.in_flight.is_none()
    }
}
