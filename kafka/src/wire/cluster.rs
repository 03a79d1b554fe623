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

use super::broker::{Broker, Content, Query, Question, RequestIds, Round, SOON, Sent, Write, fail};
use super::connection::{ConnectionEvent, Opener};
use super::flow::{Flow, Priority};
use super::further::{Channel, Further, QUIET};
use super::metadata::Metadata;
use super::reads::{Ended, Outcome, Read, Seen, passes, refused};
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
    opener: Opener,
    leaders: BTreeMap<TopicPartition, Leader>,
    /// The epochs of leaders that have failed since the last success. A broker that still names them may know less than others.
    failed: BTreeMap<TopicPartition, i32>,
    /// Each known broker has the channel 0.
    brokers: BTreeMap<Channel, Broker>,
    pub further: Further,
    /// Reads and writes whose leader is not known.
    unrouted_reads: BTreeMap<RequestId, Read>,
    unrouted_writes: VecDeque<Write>,
    metadata: Metadata,
    /// The number of the last connection.
    connections: u64,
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
    seen: Seen,
}

impl Leader {
    /// The epoch before a read, unless the log is known to have the same records up to there.
    fn doubted_epoch(&self, from: FetchPosition) -> Option<i32> {
        let is_checked = |epoch| self.epoch_end.is_some_and(|(checked, end)| checked == epoch && from.offset <= end);
        from.leader_epoch.map(|epoch| epoch.0).filter(|epoch| *epoch != self.epoch && !is_checked(*epoch))
    }
}

impl Cluster {
    pub(super) fn new(opener: Opener) -> Self {
        // The answers to writes are small.
        let answer_bytes_max =
            if opener.side == Side::Source { opener.settings.fetch_size.bytes_max } else { usize::MAX };
        let (metadata, further) = (Metadata::new(&opener.settings.bootstrap), Further::new(answer_bytes_max));
        Self {
            opener,
            leaders: BTreeMap::new(),
            failed: BTreeMap::new(),
            brokers: BTreeMap::new(),
            further,
            unrouted_reads: BTreeMap::new(),
            unrouted_writes: VecDeque::new(),
            metadata,
            connections: 0,
            free_bytes: None,
            rack_paused_until: None,
            has_warned: false,
            trouble: None,
        }
    }

    pub(super) fn fetch(&mut self, request_id: RequestId, partition: &TopicPartition, from: FetchPosition) {
        self.read(request_id, Read::new(partition.clone(), from));
    }

    pub(super) fn read(&mut self, request_id: RequestId, read: Read) {
        self.route_read(request_id, read);
        if self.unrouted_reads.contains_key(&request_id) {
            self.metadata.hurry();
        }
    }

    pub(super) fn cancel(&mut self, request_id: RequestId) {
        self.unrouted_reads.remove(&request_id);
        for broker in self.brokers.values_mut() {
            broker.reads.remove(&request_id);
            broker.queries.remove(&request_id);
        }
    }

    pub(super) fn write(&mut self, request_id: RequestId, partition: &TopicPartition, content: Content) {
        let Some(id) = self.leaders.get(partition).map(|leader| leader.broker) else {
            self.unrouted_writes.push_back(Write { request_id, partition: partition.clone(), content });
            return self.metadata.hurry();
        };
        let slow_channel = content.is_slow().then(|| self.further.for_slow_write(id));
        match content {
            Content::Batch(content) => {
                let is_open_at =
                    |channel| self.brokers.get(&channel).is_some_and(|broker| broker.is_writing(partition));
                let channel = slow_channel
                    .unwrap_or_else(|| self.further.for_write(id, partition, content.records.len(), is_open_at));
                self.channel(channel).writes.push_back(Write { request_id, partition: partition.clone(), content });
            }
            Content::LogOperation(content) => {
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
        let mut routed = self.brokers.values().filter_map(|broker| {
            broker.reads.get(&request_id).or_else(|| broker.queries.get(&request_id).map(|query| &query.read))
        });
        let (since, why) = self.unrouted_reads.get(&request_id).or_else(|| routed.next())?.delay.as_ref()?;
        Some((*since, why))
    }

    pub(super) fn throttled_until(&self) -> Option<Instant> {
        self.brokers.values().filter_map(|broker| broker.connection.throttled_until).max()
    }

    fn leader(&mut self, partition: &TopicPartition) -> Option<(&mut Broker, Leader)> {
        let leader = *self.leaders.get(partition)?;
        Some((self.brokers.get_mut(&(leader.broker, 0))?, leader))
    }

    /// A further channel is added when it is first used.
    fn channel(&mut self, channel @ (id, _): Channel) -> &mut Broker {
        if !self.brokers.contains_key(&channel) {
            self.brokers.insert(channel, Broker::new(self.brokers[&(id, 0)].address.clone()));
        }
        self.brokers.get_mut(&channel).expect("brokers are never forgotten")
    }

    /// All channels to a broker.
    fn channels(&self, id: i32) -> impl Iterator<Item = (Channel, &Broker)> {
        self.brokers.range((id, 0)..=(id, usize::MAX)).map(|(channel, broker)| (*channel, broker))
    }

    fn route_read(&mut self, request_id: RequestId, mut read: Read) {
        let Some((broker, leader)) = self.leader(&read.partition) else {
            self.unrouted_reads.insert(request_id, read);
            return;
        };
        (read.epoch, read.is_at_replica) = (leader.epoch, false);
        read.topic_id = leader.topic_id;
        if read.seen == Seen::default() {
            read.seen = leader.seen;
        }
        if read.from.returns_at_end && !leader.is_level {
            // It does not say where the partition ends before it knows (KIP-207).
            broker.query(request_id, read, Question::End { start: None });
        } else if let Some(epoch) = leader.doubted_epoch(read.from).filter(|_| broker.is_asked_for_epochs()) {
            broker.query(request_id, read, Question::Epoch(epoch));
        } else {
            let id = leader.replica.filter(|_| !read.from.returns_at_end).unwrap_or(leader.broker);
            read.is_at_replica = id != leader.broker;
            let channel = if read.has_backlog() {
                self.further.for_backlog(id, &read.partition)
            } else if read.is_quiet() && self.brokers.get(&(id, QUIET)).is_some_and(Broker::is_between_fetches) {
                (id, QUIET)
            } else {
                (id, 0)
            };
            self.channel(channel).reads.insert(request_id, read);
        }
    }

    /// Sends all requests that can be sent. Returns when to call it again, if that is known.
    pub(super) fn send(&mut self, now: Instant, events: &mut VecDeque<Event>) -> Option<Instant> {
        let mut due = self.ask_for_leaders(now);
        self.move_quiet_reads(now);
        let Self { brokers, opener, connections, .. } = self;
        let reading = brokers.values().filter(|broker| !broker.reads.is_empty() && broker.quiet.is_none()).count();
        let rack = opener.settings.rack.as_deref().filter(|_| self.rack_paused_until.is_none_or(|until| until <= now));
        let requested_bytes = brokers.values().map(Broker::requested_bytes).sum();
        let mut budget = Budget {
            configured: opener.settings.fetch_size,
            free_bytes: self.free_bytes,
            connections: reading,
            requested_bytes,
        };
        let priority = Priority::of_lane(brokers.values().map(|broker| broker.reads.len()).sum());
        let mut returned = Vec::new();
        for broker in brokers.values_mut() {
            budget.requested_bytes -= broker.requested_bytes();
            let later = broker.send(connections, Round { opener, budget, priority, rack, now }, events);
            budget.requested_bytes += broker.requested_bytes();
            due = due.into_iter().chain(later).min();
            returned.append(&mut broker.returned_reads);
        }
        for (request_id, mut read) in returned {
            read.seen.end = None;
            self.route_read(request_id, read);
            due = Some(now);
        }
        due
    }

    /// Until when answers may lie unread. A backlog causes no rest.
    pub(super) fn rests_until(&self, now: Instant) -> Option<Instant> {
        let has_backlog = |broker: &Broker| broker.is_fetching && broker.flow == Flow::Bulk;
        if self.brokers.values().any(has_backlog) {
            return None;
        }
        self.brokers.values().filter_map(|broker| broker.rests_until).filter(|until| *until > now).min()
    }

    fn ask_for_leaders(&mut self, now: Instant) -> Option<Instant> {
        let is_missing = !self.unrouted_reads.is_empty() || !self.unrouted_writes.is_empty();
        let is_reading = self.brokers.values().any(|broker| !broker.reads.is_empty());
        if self.metadata.is_asked {
            return None;
        }
        self.metadata.connection.close_if_idle(&self.opener, now);
        if !is_missing && !is_reading {
            return None;
        }
        if let Some(due) = self.metadata.due(is_missing).filter(|due| *due > now) {
            return Some(due);
        }
        let Self { metadata, opener, connections, .. } = self;
        if !is_missing {
            metadata.choose_another_broker();
        }
        match metadata.connection.open(metadata.addresses.make_contiguous(), connections, opener, now) {
            Ok(true) => {}
            Ok(false) => return None,
            Err(later) => return Some(later),
        }
        let reads = self.brokers.values().flat_map(|broker| broker.reads.values()).chain(self.unrouted_reads.values());
        let writes = self.unrouted_writes.iter().map(|write| &write.partition);
        let topics: BTreeSet<&TopicName> =
            reads.map(|read| &read.partition).chain(writes).map(|partition| &partition.topic).collect();
        match metadata.connection.ask(&messages::metadata(topics), SOON, opener) {
            Ok(_) => metadata.is_asked = true,
            Err(error) => {
                self.metadata_failed(error, now);
                return Some(now);
            }
        }
        None
    }

    /// Handles the news of a connection.
    pub(super) fn hear(&mut self, number: u64, happened: ConnectionEvent, now: Instant, events: &mut VecDeque<Event>) {
        if self.metadata.connection.is(number) {
            return self.hear_metadata(happened, now, events);
        }
        let Some((&channel, broker)) = self.brokers.iter_mut().find(|(_, broker)| broker.connection.is(number)) else {
            return;
        };
        match happened {
            ConnectionEvent::Opened { versions, round_trip, .. } => {
                broker.round_trip = round_trip;
                broker.connection.opened(versions, now);
            }
            ConnectionEvent::Answered { correlation, answer, began } => {
                broker.connection.answered(now);
                self.trouble = None;
                let outcome = match broker.sent.remove(&correlation) {
                    Some(Sent::Fetch(fetch)) => broker
                        .fetched(&fetch, answer, self.opener.side, (began, now))
                        .map(|ended| self.fetched(channel, ended, now, events)),
                    Some(Sent::QuietFetch { at, version }) => broker
                        .quiet_fetched(at, version, answer, self.opener.side, now)
                        .map(|ended| self.fetched(channel, ended, now, events)),
                    Some(Sent::Produce(request_ids)) => self.written(channel, request_ids, answer, now, events),
                    Some(Sent::Query(request_id)) => self.queried(channel, request_id, answer, now, events),
                    Some(sent) => self.adjusted(channel, (correlation, sent), answer, events),
                    None => Ok(()),
                };
                match outcome {
                    Ok(()) => {}
                    Err(why) if channel.1 == QUIET => {
                        tracing::debug!(broker = channel.0, why, "reading without a fetch session for a while");
                        self.give_up_quiet_connection(channel.0, now);
                    }
                    Err(why) => self.closed(channel, Error::new(ErrorKind::Protocol, why), now, events),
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
                    .channels(channel.0)
                    .find(|(_, other)| other.connection.versions.is_some() && other.quiet.is_none());
                if was_refused && let Some((open, _)) = open {
                    self.further.replace(channel, open);
                }
                self.closed(channel, error, now, events);
            }
        }
    }

    /// Forgets what a broker was asked, and which partitions it leads. Other brokers may lead them now.
    fn closed(&mut self, channel @ (id, _): Channel, error: Error, now: Instant, events: &mut VecDeque<Event>) {
        let Some(broker) = self.brokers.get_mut(&channel) else { return };
        broker.connection.closed(&self.opener, now);
        broker.is_fetching = false;
        broker.quiet_reads = 0;
        if let Some(quiet) = &mut broker.quiet {
            quiet.on_failure(now);
        }
        tracing::debug!(side = %self.opener.side, broker = id, %error, "a connection has ended");
        for sent in std::mem::take(&mut broker.sent).into_values() {
            match sent {
                Sent::Produce(request_ids) | Sent::Deletions(request_ids) | Sent::EndsAfterMarkers(request_ids) => {
                    fail(request_ids.into_values(), &error, events);
                }
                // The broker may have been reading from slow storage. Next time it gets longer.
                Sent::Fetch(fetch) => {
                    let may_have_records = broker.reads.values_mut().filter(|read| read.may_have_lag());
                    may_have_records.for_each(|read| read.seen.effort = now - fetch.at);
                }
                Sent::QuietFetch { .. } | Sent::Query(_) | Sent::Markers => {}
            }
        }
        // A batch must not overtake those before it.
        broker.fail_writes(&error, events);
        self.metadata.hurry();
        for (place, leader) in self.leaders.extract_if(.., |_, leader| leader.broker == id) {
            self.failed.insert(place, leader.epoch);
        }
        for leader in self.leaders.values_mut().filter(|leader| leader.replica == Some(id)) {
            (leader.replica, self.rack_paused_until) = (None, Some(now + RACK_PAUSE));
        }
        self.unrouted_reads.append(&mut broker.reads);
        let queries = std::mem::take(&mut broker.queries);
        self.unrouted_reads.extend(queries.into_iter().map(|(request_id, query)| (request_id, query.read)));
        self.note_trouble(error.text, now);
    }

    /// Notes why the reads without a leader wait.
    fn note_trouble(&mut self, why: String, now: Instant) {
        let why = self.trouble.insert(why.into());
        self.unrouted_reads.values_mut().for_each(|read| read.note_delay(why.clone(), now));
    }

    fn hear_metadata(&mut self, happened: ConnectionEvent, now: Instant, events: &mut VecDeque<Event>) {
        match happened {
            ConnectionEvent::Opened { address, versions, round_trip } => {
                self.further.connected(round_trip);
                self.metadata.opened(&address, versions, now);
            }
            ConnectionEvent::Answered { answer, .. } => {
                match self.metadata.connection.answer::<MetadataRequest>(answer) {
                    Ok(found) => {
                        let is_old = self.learn(&found, now, events);
                        let is_complete = self.unrouted_reads.is_empty() && self.unrouted_writes.is_empty();
                        self.metadata.answered(is_complete, is_old, &self.opener, now);
                    }
                    Err(why) => self.metadata_failed(Error::new(ErrorKind::Protocol, why), now),
                }
            }
            ConnectionEvent::Closed(error) => self.metadata_failed(error, now),
        }
    }

    fn metadata_failed(&mut self, error: Error, now: Instant) {
        tracing::debug!(side = %self.opener.side, %error, "the connection for metadata has ended");
        self.metadata.closed(&self.opener, now);
        self.note_trouble(error.text, now);
    }

    /// Takes in brokers and leaders, and routes what waited for them. Returns whether some of it goes to a leader that has failed.
    fn learn(&mut self, found: &MetadataResponse, now: Instant, events: &mut VecDeque<Event>) -> bool {
        let mut addresses = self.opener.settings.bootstrap.clone();
        for broker in &found.brokers {
            let Ok(port) = u16::try_from(broker.port) else { continue };
            let address = Address { host: broker.host.to_string(), port };
            addresses.push(address.clone());
            let id = broker.node_id.0;
            self.brokers.entry((id, 0)).or_insert_with(|| Broker::new(address.clone()));
            let moved = self.channels(id).filter(|(_, known)| known.address != address);
            for channel in Vec::from_iter(moved.map(|(channel, _)| channel)) {
                self.channel(channel).address = address.clone();
                self.closed(
                    channel,
                    Error::new(ErrorKind::Unreachable, "the broker has another address now"),
                    now,
                    events,
                );
            }
        }
        self.further.set_brokers(found.brokers.len());
        self.metadata.set_addresses(addresses);
        let mut missing: BTreeMap<TopicPartition, Code> = BTreeMap::new();
        for topic in &found.topics {
            let Some(name) = &topic.name else { continue };
            let of_topic = Code(topic.error_code.into());
            for partition in &topic.partitions {
                let Some(place) = messages::place(name, partition.partition_index) else { continue };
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
                if self.brokers.contains_key(&(leader.broker, 0)) {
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
        let is_old = self.unrouted_reads.values().any(|read| has_failed(&read.partition))
            || self.unrouted_writes.iter().any(|write| has_failed(&write.partition));
        for (request_id, mut read) in std::mem::take(&mut self.unrouted_reads) {
            let code = missing.get(&read.partition).copied();
            match code.map(Code::kind) {
                Some(ErrorKind::UnknownTopic) => {
                    let since = *read.missing_since.get_or_insert(now);
                    if now.duration_since(since) >= MISSING_AFTER {
                        let outcome = Err(refused(Code::UNKNOWN_TOPIC_OR_PART, &read.partition));
                        events.push_back(Event::Fetched { request_id, outcome });
                        continue;
                    }
                }
                Some(ErrorKind::TopicDenied) => {
                    let outcome = Err(refused(Code::TOPIC_AUTHORIZATION_FAILED, &read.partition));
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
        is_old
    }

    /// Takes reads back from brokers that serve their partitions no longer.
    fn leave_earlier_leaders(&mut self) {
        let Self { brokers, leaders, unrouted_reads, .. } = self;
        for (&(id, _), broker) in brokers {
            let has_moved = |read: &Read| {
                let is_other = |leader: &Leader| leader.broker != id && leader.replica != Some(id);
                leaders.get(&read.partition).is_some_and(|leader| read.epoch < leader.epoch || is_other(leader))
            };
            unrouted_reads.extend(broker.reads.extract_if(.., |_, read| has_moved(read)));
            let queries = broker.queries.extract_if(.., |_, query| has_moved(&query.read));
            unrouted_reads.extend(queries.map(|(request_id, query)| (request_id, query.read)));
        }
    }

    /// Reports the reads that a response has ended, or routes them again.
    fn fetched(&mut self, channel @ (id, _): Channel, ended: Vec<Ended>, now: Instant, events: &mut VecDeque<Event>) {
        let broker = &self.brokers[&channel];
        let is_copied = ended.iter().any(|(_, read, _)| !read.from.returns_at_end);
        if is_copied && !broker.shows_truncation() && !std::mem::replace(&mut self.has_warned, true) {
            tracing::warn!(
                broker = %broker.address,
                "the source has no leader epochs: if it loses records and accepts others in their place, those are skipped"
            );
        }
        if broker.quiet.is_none() {
            self.trouble = broker.reads.values().find_map(|read| Some(read.delay.as_ref()?.1.clone()));
        }
        for (request_id, mut read, outcome) in ended {
            let is_known = |replica| replica != id && self.brokers.contains_key(&(replica, 0));
            let mut leader = self.leaders.get_mut(&read.partition);
            let is_replica = read.is_at_replica;
            match outcome {
                Outcome::Is(Ok(fetched)) => {
                    leader.iter_mut().for_each(|leader| leader.seen = read.seen);
                    // A broker without connections to the others still answers reads, but cannot write.
                    if self.opener.side == Side::Source {
                        self.failed.remove(&read.partition);
                    }
                    events.push_back(Event::Fetched { request_id, outcome: Ok(fetched) });
                }
                Outcome::Nearer(replica) if !is_replica && is_known(replica) => {
                    leader.iter_mut().for_each(|leader| leader.replica = Some(replica));
                    self.route_read(request_id, read);
                }
                // It is no longer quiet.
                Outcome::Waits => self.route_read(request_id, read),
                Outcome::Moved(error) if !is_replica => self.refuse(request_id, read, error, now),
                Outcome::Outside if !is_replica => {
                    self.channel((id, 0)).query(request_id, read, Question::Start);
                }
                Outcome::Is(outcome) if !is_replica => events.push_back(Event::Fetched { request_id, outcome }),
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
        if self.failed.insert(read.partition.clone(), read.epoch) != Some(read.epoch) {
            self.metadata.hurry();
        }
        read.note_delay(error.text.into(), now);
        self.unrouted_reads.insert(request_id, read);
    }

    fn written(
        &mut self,
        channel: Channel,
        mut request_ids: RequestIds,
        answer: Bytes,
        now: Instant,
        events: &mut VecDeque<Event>,
    ) -> Result<(), String> {
        let connection = &mut self.channel(channel).connection;
        let answer = connection.answer::<ProduceRequest>(answer);
        if let Ok(answer) = &answer {
            connection.throttle(answer.throttle_time_ms, now);
            for topic in &answer.responses {
                for data in &topic.partition_responses {
                    let Some(place) = messages::place(&topic.name, data.index) else { continue };
                    let Some(request_id) = request_ids.remove(&place) else { continue };
                    let outcome = write_outcome(data, &place);
                    self.end_write(request_id, place, outcome, events);
                }
            }
        }
        fail(request_ids.into_values(), &unanswered(), events);
        answer.map(drop)
    }

    /// Handles the answer to a request with adjustments.
    fn adjusted(
        &mut self,
        channel: Channel,
        (correlation, sent): (i32, Sent),
        answer: Bytes,
        events: &mut VecDeque<Event>,
    ) -> Result<(), String> {
        let Broker { connection, sent: open, .. } = self.channel(channel);
        let (results, mut request_ids) = match sent {
            Sent::Deletions(request_ids) => {
                (connection.answer::<DeleteRecordsRequest>(answer).map(|it| log_operations::deleted(&it)), request_ids)
            }
            Sent::EndsAfterMarkers(request_ids) => {
                (connection.answer::<ListOffsetsRequest>(answer).map(|it| log_operations::ends(&it)), request_ids)
            }
            _ => {
                let refused = log_operations::refused_markers(&connection.answer::<WriteTxnMarkersRequest>(answer)?);
                let Some(Sent::EndsAfterMarkers(all)) = open.get_mut(&correlation.wrapping_add(1)) else {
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
        fail(request_ids.into_values(), &unanswered(), events);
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
        channel: Channel,
        request_id: RequestId,
        answer: Bytes,
        now: Instant,
        events: &mut VecDeque<Event>,
    ) -> Result<(), String> {
        let broker = self.brokers.get_mut(&channel).expect("it has answered");
        // A read that was taken back meanwhile may be here again, with another question.
        let is_last = !broker.sent.values().any(|sent| matches!(sent, Sent::Query(later) if *later == request_id));
        let Some(query) = broker.queries.get(&request_id).filter(|query| query.is_asked && is_last) else {
            return Ok(());
        };
        let found = if let Question::Epoch(_) = query.question {
            let answer = broker.connection.answer::<OffsetForLeaderEpochRequest>(answer)?;
            let found = answer.topics.first().and_then(|topic| topic.partitions.first());
            found.map(|found| (found.error_code, found.leader_epoch, found.end_offset))
        } else {
            let answer = broker.connection.answer::<ListOffsetsRequest>(answer)?;
            let found = answer.topics.first().and_then(|topic| topic.partitions.first());
            found.map(|found| (found.error_code, found.leader_epoch, found.offset))
        };
        let (error_code, found_epoch, offset) = found.ok_or("the broker's answer leaves the partition out")?;
        let Query { mut read, question, .. } = broker.queries.remove(&request_id).expect("it was just found");
        let leader = self.leaders.get_mut(&read.partition).filter(|leader| leader.epoch == read.epoch);
        let mut end_with = |outcome| events.push_back(Event::Fetched { request_id, outcome });
        match question {
            _ if error_code != 0 => match refused(Code(error_code.into()), &read.partition) {
                error if passes(error_code) || error.is_retryable() => self.refuse(request_id, read, error, now),
                error => end_with(Err(error)),
            },
            // The broker does not know the epoch.
            Question::Epoch(_) if offset < 0 => {
                read.from.leader_epoch = None;
                self.route_read(request_id, read);
            }
            Question::Epoch(epoch) if found_epoch < epoch || offset < read.from.offset => {
                end_with(Err(read.truncated()))
            }
            Question::Epoch(epoch) => {
                leader.into_iter().for_each(|leader| leader.epoch_end = Some((epoch, offset)));
                self.route_read(request_id, read);
            }
            _ if offset < 0 => {
                let error = refused(Code::LEADER_NOT_AVAILABLE, &read.partition);
                self.refuse(request_id, read, error, now);
            }
            Question::Start => broker.query(request_id, read, Question::End { start: Some(offset) }),
            Question::End { start } => {
                leader.into_iter().for_each(|leader| leader.is_level = true);
                read.seen.end = Some(offset);
                match start {
                    Some(start) if !(start..=offset).contains(&read.from.offset) => {
                        end_with(Ok(Fetched {
                            log_start_offset: start,
                            last_stable_offset: offset,
                            ..Fetched::default()
                        }));
                    }
                    _ => {
                        // The offset has appeared meanwhile, or the broker does not know the epoch before it.
                        read.from.leader_epoch.take_if(|_| start.is_some());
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
    let error = refused(code, partition);
    let kind = if error.kind == ErrorKind::UnknownTopic { ErrorKind::Unreachable } else { error.kind };
    Error { kind, ..error }
}

#[cfg(test)]
#[path = "cluster_test.rs"]
mod tests;
