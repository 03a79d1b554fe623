//! The requests to one cluster: finds the leader of each partition, groups requests by broker, and handles the answers.
//!
//! ```text
//!            leader known                        answered
//!  unrouted ─────────────> at a broker ─> sent ───────────> event
//!     ^  │                                  │
//!     │  └─ metadata request                │ reads only: the leader has moved, or the connection has ended
//!     └─────────────────────────────────────┘
//! ```
//!
//! While partitions are read, their leaders are asked for regularly. A broker that is cut off from its cluster does not know that
//! it no longer leads.
//!
//! With a rack, a leader can name a nearer replica (KIP-392). Only its batches count: after any other answer, or when it falls
//! behind, the leader is asked.

mod quiet_reads;

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;
use std::time::{Duration, Instant};

use bytes::Bytes;
use common::ids::{TopicId, TopicName, TopicPartition};
use common::reason::Side;
use kafka_protocol::messages::produce_response::PartitionProduceResponse;
use kafka_protocol::messages::{
    DeleteRecordsRequest, ListOffsetsRequest, MetadataRequest, MetadataResponse, OffsetForLeaderEpochRequest,
    ProduceRequest, WriteTxnMarkersRequest,
};

use super::broker::{
    BrokerChannel, InFlightRequest, Lookup, LookupKind, NO_WAIT, RequestIds, SendContext, Write, WriteContent,
    report_failed_writes,
};
use super::connection::{ConnectionContext, ConnectionEvent};
use super::connection_selector::{ChannelId, ConnectionSelector, QUIET};
use super::flow::{Flow, Priority};
use super::metadata_connection::MetadataConnection;
use super::reads::{FinishedRead, Outcome, PartitionState, Read, is_retriable, partition_error};
use super::settings::Address;
use super::{log_operations, messages};
use crate::budget::Budget;
use crate::client::batches::{Event, FetchPosition, Fetched, RequestId, Written};
use crate::code::Code;
use crate::error::{Error, ErrorKind};

/// A topic that is missing for so long does not exist. A new one needs time to become known to every broker.
const MISSING_AFTER: Duration = Duration::from_secs(2);
/// After a nearer replica has failed, leaders are asked for none for so long. They name it until it has left the in-sync replicas,
/// after `replica.lag.time.max.ms`.
const RACK_PAUSE: Duration = Duration::from_secs(30);
/// librdkafka's mock cluster answers each batch with this time.
const MOCK_APPEND_TIME_MS: i64 = 1234;

#[derive(Debug)]
pub(super) struct Cluster {
    context: ConnectionContext,
    leaders: BTreeMap<TopicPartition, Leader>,
    /// The epochs of leaders that have failed since the last success. A broker that still names them may know less than others.
    failed: BTreeMap<TopicPartition, i32>,
    /// Each known broker has the channel 0.
    channels: BTreeMap<ChannelId, BrokerChannel>,
    pub selector: ConnectionSelector,
    /// Reads and writes whose leader is not known.
    unrouted_reads: BTreeMap<RequestId, Read>,
    unrouted_writes: VecDeque<Write>,
    metadata: MetadataConnection,
    /// The number of the last connection.
    last_connection_id: u64,
    /// The memory for responses while the lane is short of it.
    pub free_bytes: Option<usize>,
    rack_paused_until: Option<Instant>,
    /// Whether the log says that a broker cannot show a truncated log.
    has_warned: bool,
    trouble: Option<Arc<str>>,
}

/// The broker that leads a partition, and since when, as a number.
#[derive(Clone, Copy, Debug, Default)]
struct Leader {
    broker: i32,
    epoch: i32,
    topic_id: TopicId,
    /// Whether it shows everything that was written to earlier leaders. At first a leader does not know how much of it all
    /// replicas have.
    is_level: bool,
    /// The nearer replica that it has named.
    replica: Option<i32>,
    /// An earlier epoch, and where that ends in its log.
    epoch_end: Option<(i32, i64)>,
    partition_state: PartitionState,
}

impl Leader {
    /// The epoch before a read, unless the log is known to have the same records up to there.
    fn doubted_epoch(&self, position: FetchPosition) -> Option<i32> {
        let is_checked =
            |epoch| self.epoch_end.is_some_and(|(checked, end)| checked == epoch && position.offset <= end);
        position.leader_epoch.map(|epoch| epoch.0).filter(|epoch| *epoch != self.epoch && !is_checked(*epoch))
    }
}

impl Cluster {
    pub(super) fn new(context: ConnectionContext) -> Self {
        // The answers to writes are small.
        let response_bytes_max =
            if context.side == Side::Source { context.settings.fetch_size.bytes_max } else { usize::MAX };
        let metadata = MetadataConnection::new(&context.settings.bootstrap);
        let selector = ConnectionSelector::new(response_bytes_max);
        Self {
            context,
            leaders: BTreeMap::new(),
            failed: BTreeMap::new(),
            channels: BTreeMap::new(),
            selector,
            unrouted_reads: BTreeMap::new(),
            unrouted_writes: VecDeque::new(),
            metadata,
            last_connection_id: 0,
            free_bytes: None,
            rack_paused_until: None,
            has_warned: false,
            trouble: None,
        }
    }

    pub(super) fn fetch(&mut self, request_id: RequestId, partition: &TopicPartition, position: FetchPosition) {
        self.read(request_id, Read::new(partition.clone(), position));
    }

    pub(super) fn read(&mut self, request_id: RequestId, read: Read) {
        self.route_read(request_id, read);
        if self.unrouted_reads.contains_key(&request_id) {
            self.metadata.reset_backoff();
        }
    }

    pub(super) fn cancel(&mut self, request_id: RequestId) {
        self.unrouted_reads.remove(&request_id);
        for broker in self.channels.values_mut() {
            broker.reads.remove(&request_id);
            broker.lookups.remove(&request_id);
        }
    }

    pub(super) fn write(&mut self, request_id: RequestId, partition: &TopicPartition, content: WriteContent) {
        let Some(id) = self.leaders.get(partition).map(|leader| leader.broker) else {
            self.unrouted_writes.push_back(Write { request_id, partition: partition.clone(), content });
            return self.metadata.reset_backoff();
        };
        let slow_channel = content.is_slow().then(|| self.selector.for_slow_write(id));
        match content {
            WriteContent::Batch(content) => {
                let is_open_at =
                    |channel| self.channels.get(&channel).is_some_and(|broker| broker.is_writing(partition));
                let channel = slow_channel
                    .unwrap_or_else(|| self.selector.for_write(id, partition, content.records.len(), is_open_at));
                self.channel(channel).writes.push_back(Write { request_id, partition: partition.clone(), content });
            }
            WriteContent::LogOperation(content) => {
                self.channel(slow_channel.unwrap_or((id, 0))).log_operations.push_back(Write {
                    request_id,
                    partition: partition.clone(),
                    content,
                });
            }
        }
    }

    pub(super) fn last_error(&self) -> Option<&str> {
        self.trouble.as_deref()
    }

    pub(super) fn delay(&self, request_id: RequestId) -> Option<(Instant, &str)> {
        let mut routed = self.channels.values().filter_map(|broker| {
            broker.reads.get(&request_id).or_else(|| broker.lookups.get(&request_id).map(|lookup| &lookup.read))
        });
        let (since, reason) = self.unrouted_reads.get(&request_id).or_else(|| routed.next())?.delay.as_ref()?;
        Some((*since, reason))
    }

    pub(super) fn throttled_until(&self) -> Option<Instant> {
        self.channels.values().filter_map(|broker| broker.connection.throttled_until).max()
    }

    fn leader(&mut self, partition: &TopicPartition) -> Option<(&mut BrokerChannel, Leader)> {
        let leader = *self.leaders.get(partition)?;
        Some((self.channels.get_mut(&(leader.broker, 0))?, leader))
    }

    /// A further channel is added when it is first used.
    fn channel(&mut self, channel @ (id, _): ChannelId) -> &mut BrokerChannel {
        if !self.channels.contains_key(&channel) {
            self.channels.insert(channel, BrokerChannel::new(self.channels[&(id, 0)].address.clone()));
        }
        self.channels.get_mut(&channel).expect("brokers are never forgotten")
    }

    /// All channels to a broker.
    fn channels_to(&self, id: i32) -> impl Iterator<Item = (ChannelId, &BrokerChannel)> {
        self.channels.range((id, 0)..=(id, usize::MAX)).map(|(channel, broker)| (*channel, broker))
    }

    fn route_read(&mut self, request_id: RequestId, mut read: Read) {
        let Some((broker, leader)) = self.leader(&read.partition) else {
            self.unrouted_reads.insert(request_id, read);
            return;
        };
        read.current_leader_epoch = leader.epoch;
        read.is_at_replica = false;
        read.topic_id = leader.topic_id;
        if read.partition_state == PartitionState::default() {
            read.partition_state = leader.partition_state;
        }
        if read.position.returns_at_end && !leader.is_level {
            // It does not say where the partition ends before it knows (KIP-207).
            broker.queue_lookup(request_id, read, LookupKind::EndOffset { log_start_offset: None });
        } else if let Some(epoch) = leader.doubted_epoch(read.position).filter(|_| broker.needs_epoch_lookup()) {
            broker.queue_lookup(request_id, read, LookupKind::EpochEndOffset(epoch));
        } else {
            let id = leader.replica.filter(|_| !read.position.returns_at_end).unwrap_or(leader.broker);
            read.is_at_replica = id != leader.broker;
            let channel = if read.has_backlog() {
                self.selector.for_backlog(id, &read.partition)
            } else if read.is_quiet() && self.channels.get(&(id, QUIET)).is_some_and(BrokerChannel::is_between_fetches)
            {
                (id, QUIET)
            } else {
                (id, 0)
            };
            self.channel(channel).reads.insert(request_id, read);
        }
    }

    /// Sends all requests that can be sent. Returns when to call it again, if that is known.
    pub(super) fn send(&mut self, now: Instant, events: &mut VecDeque<Event>) -> Option<Instant> {
        let mut due = self.request_metadata(now);
        self.move_quiet_reads(now);
        let Self { channels, context, last_connection_id, .. } = self;
        let reading = channels.values().filter(|broker| !broker.reads.is_empty() && broker.quiet.is_none()).count();
        let rack = context.settings.rack.as_deref().filter(|_| self.rack_paused_until.is_none_or(|until| until <= now));
        let requested_bytes = channels.values().map(BrokerChannel::requested_bytes).sum();
        let mut budget = Budget {
            configured: context.settings.fetch_size,
            free_bytes: self.free_bytes,
            connections: reading,
            requested_bytes,
        };
        let priority = Priority::of_lane(channels.values().map(|broker| broker.reads.len()).sum());
        let mut returned = Vec::new();
        for broker in channels.values_mut() {
            budget.requested_bytes -= broker.requested_bytes();
            let later = broker.send(last_connection_id, SendContext { context, budget, priority, rack, now }, events);
            budget.requested_bytes += broker.requested_bytes();
            due = due.into_iter().chain(later).min();
            returned.append(&mut broker.returned_reads);
        }
        for (request_id, mut read) in returned {
            read.partition_state.end_offset = None;
            self.route_read(request_id, read);
            due = Some(now);
        }
        due
    }

    /// Until when answers may lie unread. A backlog causes no rest.
    pub(super) fn linger_until(&self, now: Instant) -> Option<Instant> {
        let has_backlog = |broker: &BrokerChannel| broker.is_fetching && broker.flow == Flow::Bulk;
        if self.channels.values().any(has_backlog) {
            return None;
        }
        self.channels.values().filter_map(|broker| broker.linger_until).filter(|until| *until > now).min()
    }

    fn request_metadata(&mut self, now: Instant) -> Option<Instant> {
        let is_missing = !self.unrouted_reads.is_empty() || !self.unrouted_writes.is_empty();
        let is_reading = self.channels.values().any(|broker| !broker.reads.is_empty());
        if self.metadata.is_in_flight {
            return None;
        }
        self.metadata.connection.close_if_idle(&self.context, now);
        if !is_missing && !is_reading {
            return None;
        }
        if let Some(due) = self.metadata.next_request_at(is_missing).filter(|due| *due > now) {
            return Some(due);
        }
        let Self { metadata, context, last_connection_id, .. } = self;
        if !is_missing {
            metadata.choose_another_broker();
        }
        match metadata.connection.open(metadata.addresses.make_contiguous(), last_connection_id, context, now) {
            Ok(true) => {}
            Ok(false) => return None,
            Err(later) => return Some(later),
        }
        let reads = self.channels.values().flat_map(|broker| broker.reads.values()).chain(self.unrouted_reads.values());
        let writes = self.unrouted_writes.iter().map(|write| &write.partition);
        let topics: BTreeSet<&TopicName> =
            reads.map(|read| &read.partition).chain(writes).map(|partition| &partition.topic).collect();
        match metadata.connection.send(&messages::metadata(topics), NO_WAIT, context) {
            Ok(_) => metadata.is_in_flight = true,
            Err(error) => {
                self.metadata_failed(error, now);
                return Some(now);
            }
        }
        None
    }

    /// Handles the news of a connection.
    pub(super) fn on_event(&mut self, number: u64, event: ConnectionEvent, now: Instant, events: &mut VecDeque<Event>) {
        if self.metadata.connection.has_id(number) {
            return self.hear_metadata(event, now, events);
        }
        let Some((&channel, broker)) = self.channels.iter_mut().find(|(_, broker)| broker.connection.has_id(number))
        else {
            return;
        };
        match event {
            ConnectionEvent::Opened { versions, round_trip, .. } => {
                broker.round_trip = round_trip;
                broker.connection.on_opened(versions, now);
            }
            ConnectionEvent::Response { correlation_id, response, first_byte_at } => {
                broker.connection.on_response(now);
                self.trouble = None;
                let outcome = match broker.in_flight.remove(&correlation_id) {
                    Some(InFlightRequest::Fetch(fetch)) => broker
                        .on_fetch_response(&fetch, response, self.context.side, (first_byte_at, now))
                        .map(|finished| self.fetched(channel, finished, now, events)),
                    Some(InFlightRequest::QuietFetch { sent_at: at, version }) => broker
                        .on_quiet_fetch_response(at, version, response, self.context.side, now)
                        .map(|finished| self.fetched(channel, finished, now, events)),
                    Some(InFlightRequest::Produce(request_ids)) => {
                        self.written(channel, request_ids, response, now, events)
                    }
                    Some(InFlightRequest::Lookup(request_id)) => {
                        self.queried(channel, request_id, response, now, events)
                    }
                    Some(sent) => self.adjusted(channel, (correlation_id, sent), response, events),
                    None => Ok(()),
                };
                match outcome {
                    Ok(()) => {}
                    Err(reason) if channel.1 == QUIET => {
                        tracing::debug!(
                            broker = channel.0,
                            why = reason,
                            "reading without a fetch session for a while"
                        );
                        self.give_up_quiet_connection(channel.0, now);
                    }
                    Err(reason) => self.on_closed(channel, Error::new(ErrorKind::Protocol, reason), now, events),
                }
            }
            ConnectionEvent::Closed(error) => {
                let was_refused = broker.connection.versions.is_none();
                if was_refused && matches!(channel, (_, 0 | QUIET)) {
                    self.give_up_quiet_connection(channel.0, now);
                }
                if was_refused && channel.1 == QUIET {
                    return;
                }
                let open = self
                    .channels_to(channel.0)
                    .find(|(_, other)| other.connection.versions.is_some() && other.quiet.is_none());
                if was_refused && let Some((open, _)) = open {
                    self.selector.replace(channel, open);
                }
                self.on_closed(channel, error, now, events);
            }
        }
    }

    /// Forgets what a broker was asked, and which partitions it leads. Other brokers may lead them now.
    fn on_closed(&mut self, channel @ (id, _): ChannelId, error: Error, now: Instant, events: &mut VecDeque<Event>) {
        let Some(broker) = self.channels.get_mut(&channel) else { return };
        broker.connection.on_closed(&self.context, now);
        broker.is_fetching = false;
        broker.quiet_reads = 0;
        if let Some(quiet) = &mut broker.quiet {
            quiet.on_failure(now);
        }
        tracing::debug!(side = %self.context.side, broker = id, %error, "a connection has ended");
        for sent in std::mem::take(&mut broker.in_flight).into_values() {
            match sent {
                InFlightRequest::Produce(request_ids)
                | InFlightRequest::DeleteRecords(request_ids)
                | InFlightRequest::EndOffsetsAfterMarkers(request_ids) => {
                    report_failed_writes(request_ids.into_values(), &error, events);
                }
                // The broker may have been reading from slow storage. Next time it gets longer.
                InFlightRequest::Fetch(fetch) => {
                    let may_have_records = broker.reads.values_mut().filter(|read| read.may_have_lag());
                    may_have_records.for_each(|read| read.partition_state.broker_time = now - fetch.sent_at);
                }
                InFlightRequest::QuietFetch { .. } | InFlightRequest::Lookup(_) | InFlightRequest::WriteTxnMarkers => {}
            }
        }
        // A batch must not overtake those before it.
        broker.fail_writes(&error, events);
        self.metadata.reset_backoff();
        for (place, leader) in self.leaders.extract_if(.., |_, leader| leader.broker == id) {
            self.failed.insert(place, leader.epoch);
        }
        for leader in self.leaders.values_mut().filter(|leader| leader.replica == Some(id)) {
            leader.replica = None;
            self.rack_paused_until = Some(now + RACK_PAUSE);
        }
        self.unrouted_reads.append(&mut broker.reads);
        let lookups = std::mem::take(&mut broker.lookups);
        self.unrouted_reads.extend(lookups.into_iter().map(|(request_id, lookup)| (request_id, lookup.read)));
        self.note_trouble(error.text, now);
    }

    /// Notes why the reads without a leader wait.
    fn note_trouble(&mut self, reason: String, now: Instant) {
        let reason = self.trouble.insert(reason.into());
        self.unrouted_reads.values_mut().for_each(|read| read.note_delay(reason.clone(), now));
    }

    fn hear_metadata(&mut self, event: ConnectionEvent, now: Instant, events: &mut VecDeque<Event>) {
        match event {
            ConnectionEvent::Opened { address, versions, round_trip } => {
                self.selector.on_connected(round_trip);
                self.metadata.on_opened(&address, versions, now);
            }
            ConnectionEvent::Response { response, .. } => {
                match self.metadata.connection.decode_response::<MetadataRequest>(response) {
                    Ok(found) => {
                        let is_stale = self.update_metadata(&found, now, events);
                        let is_complete = self.unrouted_reads.is_empty() && self.unrouted_writes.is_empty();
                        self.metadata.on_response(is_complete, is_stale, &self.context, now);
                    }
                    Err(reason) => self.metadata_failed(Error::new(ErrorKind::Protocol, reason), now),
                }
            }
            ConnectionEvent::Closed(error) => self.metadata_failed(error, now),
        }
    }

    fn metadata_failed(&mut self, error: Error, now: Instant) {
        tracing::debug!(side = %self.context.side, %error, "the connection for metadata has ended");
        self.metadata.on_closed(&self.context, now);
        self.note_trouble(error.text, now);
    }

    /// Takes in brokers and leaders, and routes what waited for them. Returns whether some of it goes to a leader that has failed.
    fn update_metadata(&mut self, found: &MetadataResponse, now: Instant, events: &mut VecDeque<Event>) -> bool {
        let mut addresses = self.context.settings.bootstrap.clone();
        for broker in &found.brokers {
            let Ok(port) = u16::try_from(broker.port) else { continue };
            let address = Address { host: broker.host.to_string(), port };
            addresses.push(address.clone());
            let id = broker.node_id.0;
            self.channels.entry((id, 0)).or_insert_with(|| BrokerChannel::new(address.clone()));
            let moved = self.channels_to(id).filter(|(_, known)| known.address != address);
            for channel in Vec::from_iter(moved.map(|(channel, _)| channel)) {
                self.channel(channel).address = address.clone();
                self.on_closed(
                    channel,
                    Error::new(ErrorKind::Unreachable, "the broker has another address now"),
                    now,
                    events,
                );
            }
        }
        self.selector.set_broker_count(found.brokers.len());
        self.metadata.set_addresses(addresses);
        let mut missing: BTreeMap<TopicPartition, Code> = BTreeMap::new();
        for topic in &found.topics {
            let Some(name) = &topic.name else { continue };
            let of_topic = Code(topic.error_code.into());
            for partition in &topic.partitions {
                let Some(place) = messages::topic_partition(name, partition.partition_index) else { continue };
                let leader = Leader {
                    broker: partition.leader_id.0,
                    epoch: partition.leader_epoch,
                    topic_id: TopicId(topic.topic_id),
                    ..Leader::default()
                };
                if let Some(known) = self.leaders.get_mut(&place) {
                    known.replica.take_if(|replica| partition.isr_nodes.iter().all(|node| node.0 != *replica));
                    // This broker may know less than the one that was asked before. Without epochs, the last answer counts.
                    if known.epoch >= leader.epoch && (known.epoch >= 0 || known.broker == leader.broker) {
                        continue;
                    }
                }
                if self.channels.contains_key(&(leader.broker, 0)) {
                    self.leaders.insert(place, leader);
                } else {
                    missing.insert(place, Code::LEADER_NOT_AVAILABLE);
                }
            }
            let waiting = self.unrouted_reads.values().map(|read| &read.partition);
            let waiting = waiting.chain(self.unrouted_writes.iter().map(|write| &write.partition));
            let waiting = waiting.filter(|partition| partition.topic.as_str() == name.as_str());
            for partition in waiting.filter(|partition| !self.leaders.contains_key(*partition)) {
                let code = if of_topic == Code::NONE { Code::UNKNOWN_TOPIC_OR_PART } else { of_topic };
                missing.entry(partition.clone()).or_insert(code);
            }
        }
        self.leave_earlier_leaders();
        let has_failed = |place: &TopicPartition| {
            self.leaders.get(place).is_some_and(|leader| self.failed.get(place) == Some(&leader.epoch))
        };
        let is_stale = self.unrouted_reads.values().any(|read| has_failed(&read.partition))
            || self.unrouted_writes.iter().any(|write| has_failed(&write.partition));
        for (request_id, mut read) in std::mem::take(&mut self.unrouted_reads) {
            let code = missing.get(&read.partition).copied();
            match code.map(Code::kind) {
                Some(ErrorKind::UnknownTopic) => {
                    let since = *read.missing_since.get_or_insert(now);
                    if now.duration_since(since) >= MISSING_AFTER {
                        let outcome = Err(partition_error(Code::UNKNOWN_TOPIC_OR_PART, &read.partition));
                        events.push_back(Event::Fetched { request_id, outcome });
                        continue;
                    }
                }
                Some(ErrorKind::TopicDenied) => {
                    let outcome = Err(partition_error(Code::TOPIC_AUTHORIZATION_FAILED, &read.partition));
                    events.push_back(Event::Fetched { request_id, outcome });
                    continue;
                }
                _ => read.missing_since = None,
            }
            self.route_read(request_id, read);
        }
        for write in std::mem::take(&mut self.unrouted_writes) {
            match missing.get(&write.partition) {
                Some(code) => {
                    let outcome = Err(not_written(*code, &write.partition));
                    events.push_back(Event::Written { request_id: write.request_id, outcome });
                }
                None => self.write(write.request_id, &write.partition, write.content),
            }
        }
        is_stale
    }

    /// Takes reads back from brokers that serve their partitions no longer.
    fn leave_earlier_leaders(&mut self) {
        let Self { channels, leaders, unrouted_reads, .. } = self;
        for (&(id, _), broker) in channels {
            let has_moved = |read: &Read| {
                let is_other = |leader: &Leader| leader.broker != id && leader.replica != Some(id);
                leaders
                    .get(&read.partition)
                    .is_some_and(|leader| read.current_leader_epoch < leader.epoch || is_other(leader))
            };
            unrouted_reads.extend(broker.reads.extract_if(.., |_, read| has_moved(read)));
            let lookups = broker.lookups.extract_if(.., |_, lookup| has_moved(&lookup.read));
            unrouted_reads.extend(lookups.map(|(request_id, lookup)| (request_id, lookup.read)));
        }
    }

    /// Reports the reads that a response has ended, or routes them again.
    fn fetched(
        &mut self,
        channel @ (id, _): ChannelId,
        finished: Vec<FinishedRead>,
        now: Instant,
        events: &mut VecDeque<Event>,
    ) {
        let broker = &self.channels[&channel];
        let is_copied = finished.iter().any(|(_, read, _)| !read.position.returns_at_end);
        if is_copied && !broker.can_detect_truncation() && !std::mem::replace(&mut self.has_warned, true) {
            tracing::warn!(
                broker = %broker.address,
                "the source has no leader epochs: if it loses records and accepts others in their place, those are skipped"
            );
        }
        if broker.quiet.is_none() {
            self.trouble = broker.reads.values().find_map(|read| Some(read.delay.as_ref()?.1.clone()));
        }
        for (request_id, mut read, outcome) in finished {
            let is_known = |replica| replica != id && self.channels.contains_key(&(replica, 0));
            let mut leader = self.leaders.get_mut(&read.partition);
            let is_replica = read.is_at_replica;
            match outcome {
                Outcome::Done(Ok(fetched)) => {
                    leader.iter_mut().for_each(|leader| leader.partition_state = read.partition_state);
                    // A broker without connections to the others still answers reads, but cannot write.
                    if self.context.side == Side::Source {
                        self.failed.remove(&read.partition);
                    }
                    events.push_back(Event::Fetched { request_id, outcome: Ok(fetched) });
                }
                Outcome::PreferredReplica(replica) if !is_replica && is_known(replica) => {
                    leader.iter_mut().for_each(|leader| leader.replica = Some(replica));
                    self.route_read(request_id, read);
                }
                // It is no longer quiet.
                Outcome::Pending => self.route_read(request_id, read),
                Outcome::Retriable(error) if !is_replica => self.refuse(request_id, read, error, now),
                Outcome::OffsetOutOfRange if !is_replica => {
                    self.channel((id, 0)).queue_lookup(request_id, read, LookupKind::LogStartOffset);
                }
                Outcome::Done(outcome) if !is_replica => events.push_back(Event::Fetched { request_id, outcome }),
                _ => {
                    leader.iter_mut().for_each(|leader| leader.replica = None);
                    self.rack_paused_until = Some(now + RACK_PAUSE);
                    read.pause(Duration::ZERO, now);
                    self.route_read(request_id, read);
                }
            }
        }
    }

    /// Looks for another leader, because this one has refused a read.
    fn refuse(&mut self, request_id: RequestId, mut read: Read, error: Error, now: Instant) {
        self.leaders.remove(&read.partition);
        if self.failed.insert(read.partition.clone(), read.current_leader_epoch) != Some(read.current_leader_epoch) {
            self.metadata.reset_backoff();
        }
        read.note_delay(error.text.into(), now);
        self.unrouted_reads.insert(request_id, read);
    }

    fn written(
        &mut self,
        channel: ChannelId,
        mut request_ids: RequestIds,
        response: Bytes,
        now: Instant,
        events: &mut VecDeque<Event>,
    ) -> Result<(), String> {
        let connection = &mut self.channel(channel).connection;
        let response = connection.decode_response::<ProduceRequest>(response);
        if let Ok(response) = &response {
            connection.throttle(response.throttle_time_ms, now);
            for topic in &response.responses {
                for data in &topic.partition_responses {
                    let Some(place) = messages::topic_partition(&topic.name, data.index) else { continue };
                    let Some(request_id) = request_ids.remove(&place) else { continue };
                    let outcome = write_outcome(data, &place);
                    self.end_write(request_id, place, outcome, events);
                }
            }
        }
        report_failed_writes(request_ids.into_values(), &unanswered(), events);
        response.map(drop)
    }

    /// Handles the answer to a request with adjustments.
    fn adjusted(
        &mut self,
        channel: ChannelId,
        (correlation_id, sent): (i32, InFlightRequest),
        response: Bytes,
        events: &mut VecDeque<Event>,
    ) -> Result<(), String> {
        let BrokerChannel { connection, in_flight: open, .. } = self.channel(channel);
        let (results, mut request_ids) = match sent {
            InFlightRequest::DeleteRecords(request_ids) => (
                connection
                    .decode_response::<DeleteRecordsRequest>(response)
                    .map(|it| log_operations::log_start_offsets(&it)),
                request_ids,
            ),
            InFlightRequest::EndOffsetsAfterMarkers(request_ids) => (
                connection.decode_response::<ListOffsetsRequest>(response).map(|it| log_operations::end_offsets(&it)),
                request_ids,
            ),
            _ => {
                let refused =
                    log_operations::marker_errors(&connection.decode_response::<WriteTxnMarkersRequest>(response)?);
                let Some(InFlightRequest::EndOffsetsAfterMarkers(all)) = open.get_mut(&correlation_id.wrapping_add(1))
                else {
                    return Ok(());
                };
                let request_ids = refused.iter().filter_map(|(place, _)| all.remove_entry(place)).collect();
                (Ok(refused), request_ids)
            }
        };
        for (place, result) in results.iter().flatten() {
            let Some(request_id) = request_ids.remove(place) else { continue };
            let outcome = result.map(|offset| Written { offset, is_repeated: false });
            let outcome = outcome.map_err(|code| log_operations::classify(code, not_written(code, place)));
            self.end_write(request_id, place.clone(), outcome, events);
        }
        report_failed_writes(request_ids.into_values(), &unanswered(), events);
        results.map(drop)
    }

    /// Reports the outcome of a write, and forgets a leader that has refused it.
    fn end_write(
        &mut self,
        request_id: RequestId,
        place: TopicPartition,
        outcome: Result<Written, Error>,
        events: &mut VecDeque<Event>,
    ) {
        if outcome.is_ok() {
            self.failed.remove(&place);
        } else if outcome.as_ref().is_err_and(|error| error.kind == ErrorKind::Unreachable)
            && let Some(leader) = self.leaders.remove(&place)
        {
            self.failed.insert(place, leader.epoch);
        }
        events.push_back(Event::Written { request_id, outcome });
    }

    /// Handles the answer to the question of a read.
    fn queried(
        &mut self,
        channel: ChannelId,
        request_id: RequestId,
        response: Bytes,
        now: Instant,
        events: &mut VecDeque<Event>,
    ) -> Result<(), String> {
        let broker = self.channels.get_mut(&channel).expect("it has answered");
        // A read that was taken back meanwhile may be here again, with another question.
        let is_last = !broker
            .in_flight
            .values()
            .any(|sent| matches!(sent, InFlightRequest::Lookup(later) if *later == request_id));
        let Some(lookup) = broker.lookups.get(&request_id).filter(|lookup| lookup.is_sent && is_last) else {
            return Ok(());
        };
        let found = if let LookupKind::EpochEndOffset(_) = lookup.kind {
            let response = broker.connection.decode_response::<OffsetForLeaderEpochRequest>(response)?;
            let found = response.topics.first().and_then(|topic| topic.partitions.first());
            found.map(|found| (found.error_code, found.leader_epoch, found.end_offset))
        } else {
            let response = broker.connection.decode_response::<ListOffsetsRequest>(response)?;
            let found = response.topics.first().and_then(|topic| topic.partitions.first());
            found.map(|found| (found.error_code, found.leader_epoch, found.offset))
        };
        let (error_code, found_epoch, offset) = found.ok_or("the broker's answer leaves the partition out")?;
        let Lookup { mut read, kind, .. } = broker.lookups.remove(&request_id).expect("it was just found");
        let leader = self.leaders.get_mut(&read.partition).filter(|leader| leader.epoch == read.current_leader_epoch);
        let mut end_with = |outcome| events.push_back(Event::Fetched { request_id, outcome });
        match kind {
            _ if error_code != 0 => match partition_error(Code(error_code.into()), &read.partition) {
                error if is_retriable(error_code) || error.is_retryable() => self.refuse(request_id, read, error, now),
                error => end_with(Err(error)),
            },
            // The broker does not know the epoch.
            LookupKind::EpochEndOffset(_) if offset < 0 => {
                read.position.leader_epoch = None;
                self.route_read(request_id, read);
            }
            LookupKind::EpochEndOffset(epoch) if found_epoch < epoch || offset < read.position.offset => {
                end_with(Err(read.truncation_error()))
            }
            LookupKind::EpochEndOffset(epoch) => {
                leader.into_iter().for_each(|leader| leader.epoch_end = Some((epoch, offset)));
                self.route_read(request_id, read);
            }
            _ if offset < 0 => {
                let error = partition_error(Code::LEADER_NOT_AVAILABLE, &read.partition);
                self.refuse(request_id, read, error, now);
            }
            LookupKind::LogStartOffset => {
                broker.queue_lookup(request_id, read, LookupKind::EndOffset { log_start_offset: Some(offset) })
            }
            LookupKind::EndOffset { log_start_offset: start } => {
                leader.into_iter().for_each(|leader| leader.is_level = true);
                read.partition_state.end_offset = Some(offset);
                match start {
                    Some(start) if !(start..=offset).contains(&read.position.offset) => {
                        end_with(Ok(Fetched {
                            log_start_offset: start,
                            last_stable_offset: offset,
                            ..Fetched::default()
                        }));
                    }
                    _ => {
                        // The offset has appeared meanwhile, or the broker does not know the epoch before it.
                        read.position.leader_epoch.take_if(|_| start.is_some());
                        self.route_read(request_id, read);
                    }
                }
            }
        }
        Ok(())
    }
}

fn unanswered() -> Error {
    Error::new(ErrorKind::Protocol, "the broker did not say what became of a batch")
}

fn write_outcome(data: &PartitionProduceResponse, partition: &TopicPartition) -> Result<Written, Error> {
    let code = Code(data.error_code.into());
    if code != Code::NONE {
        let mut error = not_written(code, partition);
        if [Code::UNSUPPORTED_COMPRESSION_TYPE, Code::UNSUPPORTED_FOR_MESSAGE_FORMAT].contains(&code) {
            error.kind = ErrorKind::UnsupportedCodec;
        }
        if let Some(message) = &data.error_message {
            error.text = format!("{}: {message}", error.text);
        }
        return Err(error);
    }
    // Brokers return a time for a repeated batch, or if they set the timestamps of all records.
    let is_repeated = data.log_append_time_ms >= 0 && data.log_append_time_ms != MOCK_APPEND_TIME_MS;
    Ok(Written { offset: data.base_offset, is_repeated })
}

/// The same for a write. A broker learns of a new topic after others, and forgets all while it restarts. So only reads find out
/// whether a topic is missing.
fn not_written(code: Code, partition: &TopicPartition) -> Error {
    let error = partition_error(code, partition);
    let kind = if error.kind == ErrorKind::UnknownTopic { ErrorKind::Unreachable } else { error.kind };
    Error { kind, ..error }
}

#[cfg(test)]
#[path = "cluster_test.rs"]
mod tests;
