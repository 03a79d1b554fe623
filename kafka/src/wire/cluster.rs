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

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::time::{Duration, Instant};

use bytes::Bytes;
use common::ids::{TopicName, TopicPartition};
use kafka_protocol::messages::fetch_response::PartitionData;
use kafka_protocol::messages::produce_response::PartitionProduceResponse;
use kafka_protocol::messages::{FetchRequest, ListOffsetsRequest, MetadataRequest, MetadataResponse, ProduceRequest};

use super::broker::{Broker, Outcome, Read, SOON, Sent, Unbounded, Write, refused};
use super::connection::Happened;
use super::flow::Flow;
use super::metadata::Metadata;
use super::settings::Address;
use super::{Opener, messages};
use crate::batch::Stamped;
use crate::error::{Error, ErrorKind};
use crate::ffi::code::Code;
use crate::librdkafka::error_kind;
use crate::relay::{Event, Fetched, From, Ticket, Written};
use common::reason::Side;

/// A topic that is missing for so long does not exist. A new one needs time to become known to every broker.
const MISSING_AFTER: Duration = Duration::from_secs(2);

#[derive(Debug)]
pub(super) struct Cluster {
    opener: Opener,
    leaders: BTreeMap<TopicPartition, Leader>,
    /// The epochs of leaders that have failed since the last success. A broker that still names them may know less than others.
    failed: BTreeMap<TopicPartition, i32>,
    brokers: BTreeMap<i32, Broker>,
    /// Reads and writes whose leader is not known.
    unrouted_reads: BTreeMap<Ticket, Read>,
    unrouted_writes: VecDeque<Write>,
    metadata: Metadata,
    /// The number of the last connection.
    connections: u64,
    trouble: Option<String>,
}

/// The broker that leads a partition, and since when, as a number.
#[derive(Clone, Copy, Debug)]
struct Leader {
    broker: i32,
    epoch: i32,
    /// Whether it shows everything that was written to earlier leaders. At first a leader does not know how much of it all
    /// replicas have.
    is_level: bool,
}

impl Cluster {
    pub(super) fn new(opener: Opener) -> Self {
        let metadata = Metadata::new(&opener.settings.bootstrap);
        Self {
            opener,
            leaders: BTreeMap::new(),
            failed: BTreeMap::new(),
            brokers: BTreeMap::new(),
            unrouted_reads: BTreeMap::new(),
            unrouted_writes: VecDeque::new(),
            metadata,
            connections: 0,
            trouble: None,
        }
    }

    pub(super) fn fetch(&mut self, ticket: Ticket, partition: &TopicPartition, from: From) {
        let read = Read { partition: partition.clone(), from, epoch: -1, missing_since: None };
        self.route_read(ticket, read);
        if self.unrouted_reads.contains_key(&ticket) {
            self.metadata.hurry();
        }
    }

    pub(super) fn cancel(&mut self, ticket: Ticket) {
        self.unrouted_reads.remove(&ticket);
        for broker in self.brokers.values_mut() {
            broker.reads.remove(&ticket);
            broker.unbounded.remove(&ticket);
        }
    }

    pub(super) fn write(&mut self, ticket: Ticket, partition: &TopicPartition, batch: Stamped) {
        let write = Write { ticket, partition: partition.clone(), batch };
        match self.leader(partition) {
            Some((broker, _)) => broker.writes.push_back(write),
            None => {
                self.unrouted_writes.push_back(write);
                self.metadata.hurry();
            }
        }
    }

    pub(super) fn trouble(&self) -> Option<&str> {
        self.trouble.as_deref()
    }

    fn leader(&mut self, partition: &TopicPartition) -> Option<(&mut Broker, Leader)> {
        let leader = *self.leaders.get(partition)?;
        Some((self.brokers.get_mut(&leader.broker)?, leader))
    }

    fn route_read(&mut self, ticket: Ticket, mut read: Read) {
        let Some((broker, leader)) = self.leader(&read.partition) else {
            self.unrouted_reads.insert(ticket, read);
            return;
        };
        read.epoch = leader.epoch;
        if read.from.or_end && !leader.is_level {
            // It does not say where the partition ends before it knows (KIP-207).
            broker.unbounded.insert(ticket, Unbounded { read, is_outside: false, start: Some(0), is_asked: false });
        } else {
            broker.reads.insert(ticket, read);
        }
    }

    /// Sends all requests that can be sent. Returns when to call it again, if that is known.
    pub(super) fn send(&mut self, now: Instant, events: &mut VecDeque<Event>) -> Option<Instant> {
        let mut due = self.ask_for_leaders(now);
        let Self { brokers, opener, connections, .. } = self;
        let reading = brokers.values().filter(|broker| !broker.reads.is_empty()).count();
        for broker in brokers.values_mut() {
            let later = broker.send(connections, opener, reading, now, events);
            due = due.into_iter().chain(later).min();
        }
        due
    }

    /// Until when answers may lie unread. A source with a backlog causes no rest.
    pub(super) fn rests_until(&self, now: Instant) -> Option<Instant> {
        let has_backlog = |broker: &Broker| broker.is_fetching && broker.flow == Flow::Bulk;
        if self.opener.side == Side::Source && self.brokers.values().any(has_backlog) {
            return None;
        }
        self.brokers.values().filter_map(|broker| broker.rests_until).filter(|until| *until > now).min()
    }

    fn ask_for_leaders(&mut self, now: Instant) -> Option<Instant> {
        let is_missing = !self.unrouted_reads.is_empty() || !self.unrouted_writes.is_empty();
        let is_reading = self.brokers.values().any(|broker| !broker.reads.is_empty());
        if self.metadata.is_asked || !is_missing && !is_reading {
            return None;
        }
        if let Some(due) = self.metadata.due(is_missing).filter(|due| *due > now) {
            return Some(due);
        }
        if !is_missing {
            self.metadata.choose_another_broker();
        }
        let Self { metadata, opener, connections, .. } = self;
        let address = metadata.addresses.front()?.clone();
        if let Err(later) = metadata.line.open(&address, connections, opener, now) {
            return Some(later);
        }
        let reads = self.brokers.values().flat_map(|broker| broker.reads.values()).chain(self.unrouted_reads.values());
        let writes = self.unrouted_writes.iter().map(|write| &write.partition);
        let topics: BTreeSet<&TopicName> =
            reads.map(|read| &read.partition).chain(writes).map(|partition| &partition.topic).collect();
        let correlation = metadata.line.next_correlation();
        let frame = messages::request(&messages::metadata(topics), correlation, &opener.settings.client_id);
        metadata.line.connection.as_ref().expect("just opened").send(correlation, frame, SOON);
        metadata.is_asked = true;
        None
    }

    /// Handles the news of a connection.
    pub(super) fn hear(&mut self, number: u64, happened: Happened, now: Instant, events: &mut VecDeque<Event>) {
        if self.metadata.line.is(number) {
            return self.hear_metadata(happened, now, events);
        }
        let Some((&id, broker)) = self.brokers.iter_mut().find(|(_, broker)| broker.line.is(number)) else { return };
        match happened {
            Happened::Opened { round_trip } => broker.round_trip = round_trip,
            Happened::Answered { correlation, answer } => {
                broker.line.answered();
                self.trouble = None;
                let sent = broker.sent.remove(&correlation);
                let outcome = match sent {
                    Some(Sent::Fetch(tickets, at)) => self.fetched(id, &tickets, now - at, answer, events),
                    Some(Sent::Produce(tickets, _)) => self.written(id, tickets, answer, events),
                    Some(Sent::Offset(ticket)) => self.found_offset(id, ticket, answer, events),
                    None => Ok(()),
                };
                if let Err(why) = outcome {
                    self.closed(id, Error::new(ErrorKind::Protocol, why), now, events);
                }
            }
            Happened::Closed(error) => self.closed(id, error, now, events),
        }
    }

    /// Forgets what a broker was asked, and which partitions it leads. Other brokers may lead them now.
    fn closed(&mut self, id: i32, error: Error, now: Instant, events: &mut VecDeque<Event>) {
        let Some(broker) = self.brokers.get_mut(&id) else { return };
        broker.line.closed(&self.opener, now);
        broker.is_fetching = false;
        tracing::debug!(side = %self.opener.side, broker = id, %error, "a connection has ended");
        let failed = |ticket| Event::Written { ticket, outcome: Err(error.clone()) };
        for sent in std::mem::take(&mut broker.sent).into_values() {
            if let Sent::Produce(tickets, _) = sent {
                events.extend(tickets.into_values().map(failed));
            }
        }
        // A batch must not overtake those before it.
        events.extend(broker.writes.drain(..).map(|write| failed(write.ticket)));
        self.trouble = Some(error.text);
        self.metadata.hurry();
        for (place, leader) in self.leaders.extract_if(.., |_, leader| leader.broker == id) {
            self.failed.insert(place, leader.epoch);
        }
        self.unrouted_reads.append(&mut broker.reads);
        self.unrouted_reads
            .extend(std::mem::take(&mut broker.unbounded).into_iter().map(|(ticket, query)| (ticket, query.read)));
    }

    fn hear_metadata(&mut self, happened: Happened, now: Instant, events: &mut VecDeque<Event>) {
        match happened {
            Happened::Opened { .. } => {}
            Happened::Answered { answer, .. } => {
                let is_old = match messages::answer::<MetadataRequest>(answer) {
                    Ok(found) => self.learn(&found, now, events),
                    Err(why) => {
                        self.trouble = Some(why);
                        false
                    }
                };
                let is_complete = self.unrouted_reads.is_empty() && self.unrouted_writes.is_empty();
                self.metadata.answered(is_complete, is_old, &self.opener, now);
            }
            Happened::Closed(error) => {
                tracing::debug!(side = %self.opener.side, %error, "the connection for metadata has ended");
                self.metadata.closed(&self.opener, now);
                self.trouble = Some(error.text);
            }
        }
    }

    /// Takes in brokers and leaders, and routes what waited for them. Returns whether some of it goes to a leader that has failed.
    fn learn(&mut self, found: &MetadataResponse, now: Instant, events: &mut VecDeque<Event>) -> bool {
        let mut addresses = self.opener.settings.bootstrap.clone();
        for broker in &found.brokers {
            let Ok(port) = u16::try_from(broker.port) else { continue };
            let address = Address { host: broker.host.to_string(), port };
            addresses.push(address.clone());
            match self.brokers.get_mut(&broker.node_id.0) {
                Some(known) if known.address == address => {}
                Some(known) => {
                    known.address = address;
                    let moved = Error::new(ErrorKind::Unreachable, "the broker has another address now");
                    self.closed(broker.node_id.0, moved, now, events);
                }
                None => drop(self.brokers.insert(broker.node_id.0, Broker::new(address))),
            }
        }
        self.metadata.set_addresses(addresses);
        let mut missing: BTreeMap<TopicPartition, Code> = BTreeMap::new();
        for topic in &found.topics {
            let Some(name) = &topic.name else { continue };
            let of_topic = Code(topic.error_code.into());
            for partition in &topic.partitions {
                let Some(place) = messages::place(name, partition.partition_index) else { continue };
                let leader = Leader { broker: partition.leader_id.0, epoch: partition.leader_epoch, is_level: false };
                // This broker may know less than the one that was asked before.
                if self.leaders.get(&place).is_some_and(|known| known.epoch >= leader.epoch) {
                    continue;
                }
                if self.brokers.contains_key(&leader.broker) {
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
        for (ticket, mut read) in std::mem::take(&mut self.unrouted_reads) {
            let code = missing.get(&read.partition).copied();
            match code.map(error_kind) {
                Some(ErrorKind::UnknownTopic) => {
                    let since = *read.missing_since.get_or_insert(now);
                    if now.duration_since(since) >= MISSING_AFTER {
                        let outcome = Err(refused(Code::UNKNOWN_TOPIC_OR_PART, &read.partition));
                        events.push_back(Event::Fetched { ticket, outcome });
                        continue;
                    }
                }
                Some(ErrorKind::TopicDenied) => {
                    let outcome = Err(refused(Code::TOPIC_AUTHORIZATION_FAILED, &read.partition));
                    events.push_back(Event::Fetched { ticket, outcome });
                    continue;
                }
                _ => read.missing_since = None,
            }
            self.route_read(ticket, read);
        }
        for write in std::mem::take(&mut self.unrouted_writes) {
            match missing.get(&write.partition) {
                Some(code) => {
                    let outcome = Err(not_written(*code, &write.partition));
                    events.push_back(Event::Written { ticket: write.ticket, outcome });
                }
                None => self.write(write.ticket, &write.partition, write.batch),
            }
        }
        is_old
    }

    /// Takes reads back from brokers that lead their partitions no longer.
    fn leave_earlier_leaders(&mut self) {
        let Self { brokers, leaders, unrouted_reads, .. } = self;
        let has_moved = |read: &Read| leaders.get(&read.partition).is_some_and(|leader| read.epoch < leader.epoch);
        for broker in brokers.values_mut() {
            unrouted_reads.extend(broker.reads.extract_if(.., |_, read| has_moved(read)));
            let unbounded = broker.unbounded.extract_if(.., |_, query| has_moved(&query.read));
            unrouted_reads.extend(unbounded.map(|(ticket, query)| (ticket, query.read)));
        }
    }

    fn fetched(
        &mut self,
        id: i32,
        tickets: &BTreeSet<Ticket>,
        took: Duration,
        answer: Bytes,
        events: &mut VecDeque<Event>,
    ) -> Result<(), String> {
        let answer = messages::answer::<FetchRequest>(answer)?;
        let Some(broker) = self.brokers.get_mut(&id) else { return Ok(()) };
        broker.is_fetching = false;
        broker.line.throttle(answer.throttle_time_ms);
        if answer.error_code != 0 {
            return Err(format!("the broker refuses to read: {}", Code(answer.error_code.into())));
        }
        // An answer has all partitions that were asked for. Most of them have nothing new, and are passed over quickly.
        let all_wait = broker.reads.values().all(|read| !read.from.or_end);
        let is_news = |data: &PartitionData| {
            let is_empty = data.records.as_ref().is_none_or(Bytes::is_empty);
            !all_wait || !is_empty || data.error_code != 0 || data.diverging_epoch.end_offset >= 0
        };
        let mut news: Vec<(TopicPartition, PartitionData)> = Vec::new();
        for topic in answer.responses {
            let partitions = topic.partitions.into_iter().filter(is_news);
            news.extend(
                partitions.filter_map(|data| Some((messages::place(&topic.topic, data.partition_index)?, data))),
            );
        }
        let bytes = news.iter().filter_map(|(_, data)| data.records.as_ref()).map(Bytes::len).sum();
        broker.flow = broker.flow.after(bytes, took.saturating_sub(broker.round_trip));
        let mut asking: BTreeMap<TopicPartition, Vec<Ticket>> =
            news.iter().map(|(place, _)| (place.clone(), Vec::new())).collect();
        for (ticket, read) in broker.reads.iter().filter(|(ticket, _)| tickets.contains(ticket)) {
            if let Some(asking) = asking.get_mut(&read.partition) {
                asking.push(*ticket);
            }
        }
        let mut moved = Vec::new();
        // An answer has a limited size. Behind the first partition with records, an empty one may have some too.
        let mut has_records = false;
        for (place, data) in news {
            for ticket in asking.remove(&place).unwrap_or_default() {
                match broker.read_outcome(ticket, &data, self.opener.side, has_records) {
                    Outcome::Waits => {}
                    Outcome::Moved => moved.push(ticket),
                    Outcome::Outside => {
                        let read = broker.reads.remove(&ticket).expect("it has an outcome");
                        broker
                            .unbounded
                            .insert(ticket, Unbounded { read, is_outside: true, start: None, is_asked: false });
                    }
                    Outcome::Is(outcome) => {
                        broker.reads.remove(&ticket);
                        // A broker without connections to the others still answers reads, but cannot write.
                        if self.opener.side == Side::Source {
                            self.failed.remove(&place);
                        }
                        events.push_back(Event::Fetched { ticket, outcome });
                    }
                }
            }
            has_records |= data.records.is_some_and(|records| !records.is_empty());
        }
        for ticket in moved {
            let read = self.brokers.get_mut(&id).and_then(|broker| broker.reads.remove(&ticket));
            if let Some(read) = read {
                self.refuse(ticket, read);
            }
        }
        Ok(())
    }

    /// Looks for another leader, because this one has refused a read.
    fn refuse(&mut self, ticket: Ticket, read: Read) {
        self.leaders.remove(&read.partition);
        if self.failed.insert(read.partition.clone(), read.epoch) != Some(read.epoch) {
            self.metadata.hurry();
        }
        self.unrouted_reads.insert(ticket, read);
    }

    fn written(
        &mut self,
        id: i32,
        mut tickets: BTreeMap<TopicPartition, Ticket>,
        answer: Bytes,
        events: &mut VecDeque<Event>,
    ) -> Result<(), String> {
        let answer = messages::answer::<ProduceRequest>(answer);
        if let Ok(answer) = &answer {
            if let Some(broker) = self.brokers.get(&id) {
                broker.line.throttle(answer.throttle_time_ms);
            }
            for topic in &answer.responses {
                for data in &topic.partition_responses {
                    let Some(place) = messages::place(&topic.name, data.index) else { continue };
                    let Some(ticket) = tickets.remove(&place) else { continue };
                    let outcome = write_outcome(data, &place);
                    if outcome.is_ok() {
                        self.failed.remove(&place);
                    } else if outcome.as_ref().is_err_and(|error| error.kind == ErrorKind::Unreachable)
                        && let Some(leader) = self.leaders.remove(&place)
                    {
                        self.failed.insert(place, leader.epoch);
                    }
                    events.push_back(Event::Written { ticket, outcome });
                }
            }
        }
        let unknown = || Err(Error::new(ErrorKind::Protocol, "the broker did not say what became of a batch"));
        events.extend(tickets.into_values().map(|ticket| Event::Written { ticket, outcome: unknown() }));
        answer.map(drop)
    }

    /// Handles the start of a partition, and then its end.
    fn found_offset(
        &mut self,
        id: i32,
        ticket: Ticket,
        answer: Bytes,
        events: &mut VecDeque<Event>,
    ) -> Result<(), String> {
        let answer = messages::answer::<ListOffsetsRequest>(answer)?;
        let found =
            answer.topics.first().and_then(|topic| topic.partitions.first()).filter(|found| found.error_code == 0);
        let Some(broker) = self.brokers.get_mut(&id) else { return Ok(()) };
        let Some(mut query) = broker.unbounded.remove(&ticket) else { return Ok(()) };
        match (found, query.start) {
            (Some(found), None) => {
                (query.start, query.is_asked) = (Some(found.offset), false);
                broker.unbounded.insert(ticket, query);
            }
            (Some(found), Some(start)) => {
                let end = found.offset;
                if let Some(leader) = self.leaders.get_mut(&query.read.partition) {
                    leader.is_level |= leader.epoch == query.read.epoch;
                }
                let contains = (start..=end).contains(&query.read.from.offset);
                if !contains && query.is_outside {
                    let outcome = Ok(Fetched { start, end, ..Fetched::default() });
                    events.push_back(Event::Fetched { ticket, outcome });
                } else if !contains {
                    let query = Unbounded { is_outside: true, start: None, is_asked: false, ..query };
                    broker.unbounded.insert(ticket, query);
                } else {
                    if query.is_outside {
                        // The offset has appeared meanwhile, or the broker does not know the epoch before it.
                        query.read.from.leader_epoch = None;
                    }
                    self.route_read(ticket, query.read);
                }
            }
            (None, _) => self.refuse(ticket, query.read),
        }
        Ok(())
    }
}

fn write_outcome(data: &PartitionProduceResponse, partition: &TopicPartition) -> Result<Written, Error> {
    let code = Code(data.error_code.into());
    if code != Code::NONE {
        let mut error = not_written(code, partition);
        if let Some(message) = &data.error_message {
            error.text = format!("{}: {message}", error.text);
        }
        return Err(error);
    }
    // Brokers return a time for a repeated batch, or if they set the timestamps of all records.
    Ok(Written { offset: data.base_offset, is_repeated: data.log_append_time_ms >= 0 })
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
