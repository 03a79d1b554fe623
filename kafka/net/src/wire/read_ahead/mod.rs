//! Reads one partition of a far cluster over several connections.
//!
//! A connection carries one socket buffer per round trip, and Kafka's default is 100 KiB. So when a large response
//! shows that one connection is too slow, a *stream* begins: it fetches consecutive ranges of offsets at once, and
//! serves the caller's next reads from them in order.
//!
//! ```text
//!                     a large response, and more to read
//!   ordinary reads ──────────────────────────────────────> stream: read ─> ranges ─> pool of connections
//!         ^                                                   │
//!         └───────────────────────────────────────────────────┘
//!            one connection is enough again, or anything but batches arrives
//! ```
//!
//! A stream handles no error. It ends, and an ordinary read then meets the error and retries or reports it.
//!
//! Invariant: all ranges of a stream come from one broker and one leader epoch, and so from one log that only grows.
//! The broker rejects a range after the epoch has changed, and the next ordinary read checks for truncation.
//!
//! - `stream.rs` has the reads of one stream, and decides when it ends.
//! - `ranges.rs` decides what to request, and puts the responses in order.
//! - `sizes.rs` estimates where a range ends.
//! - `pool.rs` has the connections to a broker, and `width.rs` decides their number.

mod pool;
mod ranges;
mod sizes;
mod stream;
mod width;

use std::collections::{BTreeMap, VecDeque};
use std::time::{Duration, Instant};

use kafka_core::budget::RATE_INTERVAL;
use kafka_core::client::batches::{Event, Fetched, RequestId};

use self::pool::{InFlight, Pool, RangeResult};
use self::ranges::{Limits, RangeKind, Ranges};
use self::stream::Stream;
pub(super) use self::width::Transfer;
use super::connection::{ConnectionContext, ConnectionEvent};
use super::reads::Read;
use super::settings::Address;

/// Smaller responses fit into a default socket buffer. Smaller ranges would lose too much at their ends.
const RANGE_BYTES_MIN: usize = 128 << 10;
/// The most connections of a client to one cluster. With default buffers, they carry 100 MB/s over 70 ms.
const CONNECTIONS_MAX: usize = 48;
/// The usual size of a range. Each request costs a round trip without data, and a part of a batch.
const RANGE_BYTES: usize = 1 << 20;
/// Further partitions are left to ordinary reads, which have several connections too.
const STREAMS_MAX: usize = 16;
/// After a failed range, no stream begins at its broker for this long, so that a lasting cause wastes few bytes.
const FAILURE_PAUSE: Duration = Duration::from_secs(5);
/// How often streams and connections are checked for use.
const CHECK_INTERVAL: Duration = Duration::from_secs(1);

#[derive(Debug)]
pub(super) struct ReadAhead {
    /// The memory for the ranges of all streams, if no other read needs any.
    bytes_max: usize,
    streams: BTreeMap<u64, Stream>,
    last_stream_id: u64,
    /// By broker.
    pools: BTreeMap<i32, Pool>,
    paused_until: BTreeMap<i32, Instant>,
    /// The reads whose stream has ended. The cluster takes them and routes them.
    pub returned_reads: Vec<(RequestId, Read)>,
}

impl ReadAhead {
    pub(super) fn new(bytes_max: usize) -> Self {
        Self {
            bytes_max,
            streams: BTreeMap::new(),
            last_stream_id: 0,
            pools: BTreeMap::new(),
            paused_until: BTreeMap::new(),
            returned_reads: Vec::new(),
        }
    }

    /// Begins a stream after the result of an ordinary read, if more connections would help.
    pub(super) fn on_fetched(
        &mut self,
        (broker, address): (i32, &Address),
        read: &Read,
        fetched: &Fetched,
        transfer: Transfer,
        now: Instant,
    ) {
        self.streams.retain(|_, stream| !stream.needs_connections || stream.origin.partition != read.partition);
        let bytes = fetched.batches.len();
        let limits = read.limits;
        let keeps_up_with_rate = read.is_rate_limited() && transfer.latency() < RATE_INTERVAL;
        if bytes < RANGE_BYTES_MIN || keeps_up_with_rate || !self.may_begin(broker, read, now) {
            return;
        }
        let Some(ranges) = Ranges::after(fetched) else { return };
        // The end offset is as old as the request. A caller that follows it has fallen behind during a slow response.
        let has_fallen_behind = limits.ahead_until == i64::MAX && transfer.is_limited_by_link();
        if !has_fallen_behind && !ranges.has_more_than(bytes, limits.ahead_until) {
            return;
        }
        let is_twin = |stream: &Stream| {
            stream.origin.partition == read.partition && stream.ranges.next_offset() == ranges.next_offset()
        };
        if self.streams.values().any(is_twin) {
            return;
        }
        self.pools.entry(broker).or_insert_with(|| Pool::new(address.clone(), transfer));
        self.last_stream_id += 1;
        self.streams.insert(self.last_stream_id, Stream::new(broker, read, ranges, now));
    }

    fn may_begin(&self, broker: i32, read: &Read, now: Instant) -> bool {
        // Without leader epochs, two ranges could come from different logs.
        read.current_leader_epoch >= 0
            && read.may_read_ahead()
            && self.bytes_max.min(read.limits.ahead_bytes) >= 4 * RANGE_BYTES_MIN
            && self.has_room(broker, now)
    }

    /// Whether another stream would get a connection of its own.
    fn has_room(&self, broker: i32, now: Instant) -> bool {
        let has_connection =
            |pool: &Pool| pool.is_useful(now) && pool.width.connections(now) > self.streams_at(broker).count();
        self.streams.len() < STREAMS_MAX.min(self.connections_max())
            && self.paused_until.get(&broker).is_none_or(|until| *until <= now)
            && self.pools.get(&broker).is_none_or(has_connection)
    }

    fn streams_at(&self, broker: i32) -> impl Iterator<Item = (&u64, &Stream)> {
        self.streams.iter().filter(move |(_, stream)| stream.broker == broker)
    }

    /// Lets a stream serve a new read, or returns the read if none can.
    pub(super) fn read(&mut self, request_id: RequestId, read: Read) -> Option<Read> {
        let continues = |stream: &&mut Stream| {
            stream.origin.partition == read.partition && stream.ranges.continues_at(read.position)
        };
        let Some(stream) = self.streams.values_mut().find(continues) else { return Some(read) };
        if !read.may_read_ahead() {
            return Some(read);
        }
        if stream.ranges.is_empty() && !self.pools[&stream.broker].has_open_connection() {
            // A read does not wait for a connection that may never open. Its result begins the next stream.
            stream.needs_connections = stream.waiting.is_empty();
            return Some(read);
        }
        stream.add_read(request_id, read);
        None
    }

    /// A limit for each partition of an ordinary request to this broker, while their results would begin streams. A
    /// large response on one connection would only delay that.
    pub(super) fn partition_bytes_max(&self, broker: i32, now: Instant) -> Option<usize> {
        let has_streams = self.streams_at(broker).any(|(_, stream)| !stream.is_ending);
        (has_streams && self.has_room(broker, now)).then_some(RANGE_BYTES / 2)
    }

    pub(super) fn cancel(&mut self, request_id: RequestId) {
        for stream in self.streams.values_mut() {
            stream.waiting.remove(&request_id);
        }
        self.returned_reads.retain(|(id, _)| *id != request_id);
    }

    /// Ends all streams, and closes all connections. Returns whether there were any.
    pub(super) fn stop(&mut self) -> bool {
        self.end_streams(|_, _| true);
        !std::mem::take(&mut self.pools).is_empty()
    }

    /// Closes the connections to a broker that has refused a more important one.
    pub(super) fn give_up(&mut self, broker: i32, now: Instant) {
        if let Some(pool) = self.pools.get_mut(&broker) {
            pool.give_up(now);
            self.end_streams(|stream, _| stream.broker == broker);
        }
    }

    /// The size of the requested and the received ranges.
    pub(super) fn bytes(&self) -> usize {
        let received: usize = self.streams.values().map(|stream| stream.ranges.received_bytes()).sum();
        received + self.pools.values().map(Pool::requested_bytes).sum::<usize>()
    }

    pub(super) fn is_active(&self) -> bool {
        !self.streams.is_empty()
    }

    pub(super) fn throttled_until(&self) -> Option<Instant> {
        self.pools.values().filter_map(|pool| pool.throttled_until).max()
    }

    /// Requests ranges within this much memory, and reports the results of reads. Returns when to call this again.
    pub(super) fn send(
        &mut self,
        bytes_max: usize,
        last_connection_id: &mut u64,
        context: &ConnectionContext,
        now: Instant,
        events: &mut VecDeque<Event>,
    ) -> Option<Instant> {
        if self.pools.is_empty() {
            return None;
        }
        let connections_max = self.connections_max().div_ceil(self.pools.len());
        for pool in self.pools.values_mut() {
            pool.shrink(connections_max, now);
        }
        for broker in Vec::from_iter(self.pools.keys().copied()) {
            let has_unsent = self.request_ranges(broker, bytes_max, context, now);
            if has_unsent || self.streams_at(broker).any(|(_, stream)| stream.needs_connections) {
                self.pool(broker).grow(connections_max, last_connection_id, context, now);
            }
        }
        for stream in self.streams.values_mut() {
            stream.is_ending |= !self.pools[&stream.broker].is_useful(now);
            stream.deliver(now, events);
        }
        let is_stuck = |stream: &Stream, pool: &Pool| !stream.waiting.is_empty() && pool.width.connections(now) == 0;
        self.end_streams(|stream, this| {
            stream.is_over(this.streams.values(), now) || is_stuck(stream, &this.pools[&stream.broker])
        });
        self.pools.retain(|broker, pool| {
            pool.len() > 0 || pool.width.is_refused(now) || self.streams.values().any(|stream| stream.broker == *broker)
        });
        self.pools.values().filter_map(|pool| pool.paused_until(now)).chain([now + CHECK_INTERVAL]).min()
    }

    /// Sends the requests of the streams at a broker. Returns whether more could be sent with more connections.
    fn request_ranges(&mut self, broker: i32, bytes_max: usize, context: &ConnectionContext, now: Instant) -> bool {
        let range_bytes = RANGE_BYTES.min(self.pools[&broker].width.range_bytes_max());
        let mut limits = Limits { range_bytes, bytes_max, used_bytes: self.bytes(), until: i64::MAX };
        loop {
            let requests = self.streams_at(broker).filter_map(|(id, stream)| Some((stream.next_request(limits)?, *id)));
            let Some(((_, request), stream_id)) = requests.min_by_key(|((priority, _), _)| *priority) else {
                return false;
            };
            let pool = self.pools.get_mut(&broker).expect("the pool exists");
            if !pool.can_send(now) {
                return true;
            }
            let stream = self.streams.get_mut(&stream_id).expect("the stream was just found");
            if pool.send(&stream.origin, InFlight { stream_id, request, sent_at: now }, context) {
                stream.ranges.on_sent(request);
                limits.used_bytes += request.estimate.bytes;
            } else {
                self.fail_stream(stream_id, now);
            }
        }
    }

    /// Handles an event of one of its connections, and ignores others.
    pub(super) fn on_event(
        &mut self,
        connection_id: u64,
        event: ConnectionEvent,
        context: &ConnectionContext,
        now: Instant,
    ) {
        let Some(pool) = self.pools.values_mut().find(|pool| pool.has_connection(connection_id)) else { return };
        let Some((InFlight { stream_id, request, .. }, result)) = pool.on_event(connection_id, event, now) else {
            return;
        };
        let Some(stream) = self.streams.get_mut(&stream_id) else { return };
        match result {
            RangeResult::Throttled => stream.ranges.on_unserved(request),
            RangeResult::Response(data, transfer) => {
                let has_batches = stream.ranges.on_received(request, data.into_fetched(context.isolation_level));
                if request.kind == RangeKind::Probe {
                    stream.is_ending = !has_batches || !transfer.is_limited_by_link();
                } else if !has_batches {
                    self.fail_stream(stream_id, now);
                }
            }
            RangeResult::Failed => self.fail_stream(stream_id, now),
        }
    }

    fn connections_max(&self) -> usize {
        (self.bytes_max / RANGE_BYTES).clamp(2, CONNECTIONS_MAX)
    }

    fn pool(&mut self, broker: i32) -> &mut Pool {
        self.pools.get_mut(&broker).expect("the pool exists")
    }

    fn fail_stream(&mut self, id: u64, now: Instant) {
        self.paused_until.insert(self.streams[&id].broker, now + FAILURE_PAUSE);
        self.end_stream(id);
    }

    fn end_streams(&mut self, should_end: impl Fn(&Stream, &Self) -> bool) {
        let ending = self.streams.iter().filter(|(_, stream)| should_end(stream, self));
        for id in Vec::from_iter(ending.map(|(id, _)| *id)) {
            self.end_stream(id);
        }
    }

    /// The responses to its requests in flight are ignored.
    fn end_stream(&mut self, id: u64) {
        self.returned_reads.extend(self.streams.remove(&id).into_iter().flat_map(|stream| stream.waiting));
    }
}
