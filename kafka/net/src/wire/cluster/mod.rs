//! The batch client's state for one cluster: the leader of each partition, and the channels to the brokers.
//!
//! - The *batch client* is the Kafka client that fetches and produces whole record batches.
//! - A *channel* is one connection to a broker, with its queued and in-flight requests. The *main* channel of a broker
//!   carries everything that has no dedicated channel.
//! - A *read* is the caller's demand for the next batches of one partition. It can span many Fetch requests.
//! - A *write* is one partition's part of a Produce, DeleteRecords or WriteTxnMarkers request.
//! - A read is *quiet* if it has waited at the end of its partition for a while. Quiet reads move to a dedicated
//!   channel, which fetches less often.
//!
//! ```text
//!            leader known                           response
//!  unrouted ─────────────> on a channel ─> in flight ───────> event
//!     ^  │                                     │
//!     │  └─ Metadata request                   │ reads only: the leader has moved, or the connection has ended
//!     └────────────────────────────────────────┘
//! ```
//!
//! This file has the state, and sends the queued requests. The other files have one job each:
//!
//! - `metadata.rs` finds the leaders.
//! - `early_connections.rs` connects to them before the first read or write.
//! - `routing.rs` and `quiet_reads.rs` assign reads and writes to channels.
//! - `connection_events.rs` dispatches responses, and cleans up after a failed connection.
//! - `fetch_results.rs` reports or reroutes the reads of a Fetch response.
//! - `offset_lookups.rs` detects log truncation and offsets that are out of range.
//! - `write_results.rs` reports the results of Produce, DeleteRecords and WriteTxnMarkers.

mod connection_events;
mod early_connections;
mod fetch_results;
mod metadata;
mod offset_lookups;
mod quiet_reads;
mod routing;
mod write_results;

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;
use std::time::{Duration, Instant};

use common::ids::{TopicId, TopicPartition};
use common::reason::Side;
use kafka_core::budget::Budget;
use kafka_core::client::batches::{Event, RequestId};

use super::broker::{BrokerChannel, SendContext, Write};
use super::connection::ConnectionContext;
use super::connection_selector::{ChannelId, ConnectionSelector};
use super::flow::{Flow, Priority};
use super::metadata_connection::MetadataConnection;
use super::read_ahead::ReadAhead;
use super::reads::{PartitionState, Read};

/// After a preferred read replica has failed, Fetch requests omit the rack for this long. Leaders keep returning that
/// replica until it has left the in-sync replicas, after `replica.lag.time.max.ms`.
const RACK_PAUSE: Duration = Duration::from_secs(30);
/// `fetch.max.bytes` is half of the memory for responses, because their batches may have to be copied out. Ranges are
/// small, so they can use all of it.
const READ_AHEAD_MEMORY_FACTOR: usize = 2;

#[derive(Debug)]
pub(super) struct Cluster {
    pub context: ConnectionContext,
    leaders: BTreeMap<TopicPartition, Leader>,
    /// For each partition, the epoch of a leader that has rejected a request or lost its connection. A successful
    /// request removes the entry. Metadata that still has this epoch may be stale.
    failed_leader_epochs: BTreeMap<TopicPartition, i32>,
    /// Each known broker has at least its main channel. Channels are never removed.
    channels: BTreeMap<ChannelId, BrokerChannel>,
    /// Chooses which of a broker's channels a partition uses.
    pub selector: ConnectionSelector,
    /// Serves the reads of partitions for which one connection is too slow.
    pub read_ahead: ReadAhead,
    /// The reads and writes whose leader is not known.
    unrouted_reads: BTreeMap<RequestId, Read>,
    unrouted_writes: VecDeque<Write>,
    /// The partitions whose leader is looked up only to connect to it.
    partitions_to_connect: BTreeSet<TopicPartition>,
    metadata: MetadataConnection,
    last_connection_id: u64,
    /// The memory that is left for Fetch responses. It is set only while the caller is short of memory.
    pub free_bytes: Option<usize>,
    rack_paused_until: Option<Instant>,
    has_warned_of_missing_epochs: bool,
    /// Whether this is librdkafka's mock cluster, which the demo uses.
    is_mock: bool,
    last_error: Option<Arc<str>>,
}

/// The leader of a partition, its leader epoch, and what its responses have shown.
#[derive(Clone, Copy, Debug, Default)]
struct Leader {
    broker: i32,
    epoch: i32,
    topic_id: TopicId,
    /// Whether its high watermark is known to cover everything that earlier leaders have acknowledged. The high
    /// watermark of a new leader can lag until its followers have fetched.
    has_high_watermark: bool,
    preferred_read_replica: Option<i32>,
    /// The result of the last OffsetForLeaderEpoch request that found no truncation.
    validated_epoch: Option<EpochEnd>,
    /// The end offset from the last Fetch response, and how long the partition has had no new records.
    partition_state: PartitionState,
}

/// Where an earlier leader epoch ends in the log of the current leader.
#[derive(Clone, Copy, Debug)]
struct EpochEnd {
    epoch: i32,
    end_offset: i64,
}

impl Cluster {
    pub(super) fn new(context: ConnectionContext) -> Self {
        let response_bytes_max = match context.side {
            Side::Source => context.settings.fetch_size.bytes_max,
            // Produce responses are small, so memory does not limit the number of connections.
            Side::Target => usize::MAX,
        };
        let metadata = MetadataConnection::new(&context.settings.bootstrap);
        let read_ahead = ReadAhead::new(context.settings.fetch_size.bytes_max.saturating_mul(READ_AHEAD_MEMORY_FACTOR));
        Self {
            context,
            read_ahead,
            leaders: BTreeMap::new(),
            failed_leader_epochs: BTreeMap::new(),
            channels: BTreeMap::new(),
            selector: ConnectionSelector::new(response_bytes_max),
            unrouted_reads: BTreeMap::new(),
            unrouted_writes: VecDeque::new(),
            partitions_to_connect: BTreeSet::new(),
            metadata,
            last_connection_id: 0,
            free_bytes: None,
            rack_paused_until: None,
            has_warned_of_missing_epochs: false,
            is_mock: false,
            last_error: None,
        }
    }

    /// Sends all requests that can be sent. Returns when to call this again, if a request has to wait for a timer.
    pub(super) fn send(&mut self, now: Instant, events: &mut VecDeque<Event>) -> Option<Instant> {
        let ranges_due_at = self.send_ranges(now, events);
        let mut wake_at = self.request_metadata(now).into_iter().chain(ranges_due_at).min();
        self.move_quiet_reads(now);
        let Self { channels, context, last_connection_id, read_ahead, .. } = self;
        let is_rack_paused = self.rack_paused_until.is_some_and(|until| until > now);
        let rack = if is_rack_paused { None } else { context.settings.rack.as_deref() };
        let busy_channels = channels.values().filter(|channel| !channel.reads.is_empty() && channel.quiet.is_none());
        let mut budget = Budget {
            configured: context.settings.fetch_size,
            free_bytes: self.free_bytes,
            connections: busy_channels.count(),
            requested_bytes: channels.values().map(BrokerChannel::requested_bytes).sum(),
        };
        // Ordinary reads may always take half of the memory. The ranges then give way.
        budget.requested_bytes += (read_ahead.bytes() / READ_AHEAD_MEMORY_FACTOR).min(budget.configured.bytes_max / 2);
        // With few partitions, fetches favour low latency. With many, they favour fewer requests.
        let partitions = channels.values().map(|channel| channel.reads.len()).sum();
        let priority = Priority::of(partitions, context.far_round_trip.unwrap_or_default());
        // A channel returns the reads that it cannot serve. They are routed again below.
        let mut returned_reads = Vec::new();
        for (id, channel) in channels {
            // The budget of a channel counts only what the other channels have requested.
            budget.requested_bytes -= channel.requested_bytes();
            budget.configured = context.settings.fetch_size;
            if let Some(bytes) = read_ahead.partition_bytes_max(id.broker, now) {
                budget.configured.partition_bytes_max = budget.configured.partition_bytes_max.min(bytes);
            }
            let retry_at =
                channel.send(last_connection_id, SendContext { context, budget, priority, rack, now }, events);
            budget.requested_bytes += channel.requested_bytes();
            wake_at = wake_at.into_iter().chain(retry_at).min();
            returned_reads.append(&mut channel.returned_reads);
        }
        for (request_id, mut read) in returned_reads {
            // A read is quiet only at its known end offset. Clearing that offset keeps it off the quiet channel, which
            // has just returned it.
            read.partition_state.end_offset = None;
            self.route_read(request_id, read);
            wake_at = Some(now);
        }
        wake_at
    }

    /// Lets `read_ahead` use the memory that ordinary reads leave, and routes the reads that it returns.
    fn send_ranges(&mut self, now: Instant, events: &mut VecDeque<Event>) -> Option<Instant> {
        let memory = self.context.settings.fetch_size.bytes_max.min(self.free_bytes.unwrap_or(usize::MAX));
        let requested_bytes: usize = self.channels.values().map(BrokerChannel::requested_bytes).sum();
        let bytes_max = memory.saturating_sub(requested_bytes).saturating_mul(READ_AHEAD_MEMORY_FACTOR);
        let wake_at = self.read_ahead.send(bytes_max, &mut self.last_connection_id, &self.context, now, events);
        for (request_id, read) in std::mem::take(&mut self.read_ahead.returned_reads) {
            self.route_read(request_id, read);
        }
        wake_at
    }

    /// Returns until when the client may sleep without polling its sockets, so that one wake-up handles several
    /// responses. Returns `None` while a channel fetches a backlog (`Flow::Bulk`: its last response was large).
    pub(super) fn linger_until(&self, now: Instant) -> Option<Instant> {
        let has_backlog = |channel: &BrokerChannel| channel.is_fetching && channel.flow == Flow::Bulk;
        if self.read_ahead.is_active() || self.channels.values().any(has_backlog) {
            return None;
        }
        self.channels.values().filter_map(|channel| channel.linger_until).filter(|until| *until > now).min()
    }

    pub(super) fn last_error(&self) -> Option<&str> {
        self.last_error.as_deref()
    }

    /// Returns since when a read is stalled, and why. Waiting for new records does not count as a stall.
    pub(super) fn delay(&self, request_id: RequestId) -> Option<(Instant, &str)> {
        let read = match self.unrouted_reads.get(&request_id) {
            Some(read) => read,
            None => self.channels.values().find_map(|channel| channel.find_read(request_id))?,
        };
        let delay = read.delay.as_ref()?;
        Some((delay.since, &*delay.reason))
    }

    pub(super) fn throttled_until(&self) -> Option<Instant> {
        let of_channels = self.channels.values().filter_map(|channel| channel.connection.throttled_until).max();
        of_channels.max(self.read_ahead.throttled_until())
    }

    /// Returns a channel to a known broker. Channels other than the main one are created on first use.
    fn channel(&mut self, id: ChannelId) -> &mut BrokerChannel {
        if !self.channels.contains_key(&id) {
            let address = self.channels[&ChannelId::main(id.broker)].address.clone();
            self.channels.insert(id, BrokerChannel::new(address));
        }
        self.channels.get_mut(&id).expect("channels are never removed")
    }

    fn channels_to(&self, broker: i32) -> impl Iterator<Item = (ChannelId, &BrokerChannel)> {
        let last = ChannelId { broker, index: usize::MAX };
        self.channels.range(ChannelId::main(broker)..=last).map(|(id, channel)| (*id, channel))
    }

    fn is_known_broker(&self, broker: i32) -> bool {
        self.channels.contains_key(&ChannelId::main(broker))
    }

    /// Records a connection error, also as the reason why the unrouted reads are delayed.
    fn set_last_error(&mut self, message: String, now: Instant) {
        let message = Arc::<str>::from(message);
        for read in self.unrouted_reads.values_mut() {
            read.record_delay(message.clone(), now);
        }
        self.last_error = Some(message);
    }
}

#[cfg(test)]
#[path = "cluster_test.rs"]
mod tests;
