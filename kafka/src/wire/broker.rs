//! The requests to one broker: what waits for it, what it was sent, and what its answers to reads mean.
//!
//! A broker has one open Fetch request at a time, with all partitions that are wanted of it. It is sent only after the caller
//! has handled the previous answer, so that busy partitions are in it again.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::time::{Duration, Instant};

use common::ids::TopicPartition;
use common::reason::Side;
use kafka_protocol::ResponseError;
use kafka_protocol::messages::fetch_response::PartitionData;

use super::connection::OPEN_MAX;
use super::flow::{self, Flow};
use super::line::Line;
use super::settings::Address;
use super::{Opener, messages};
use crate::batch::{Aborted, Stamped};
use crate::error::{Error, ErrorKind};
use crate::ffi::code::{Code, Failure};
use crate::librdkafka::error_kind;
use crate::relay::{Event, Fetched, From, Ticket};

/// A request for writes gets no further batch once it has this size.
const REQUEST_BYTES: usize = 4 << 20;
/// How long brokers may work on small requests.
pub(super) const SOON: Duration = Duration::ZERO;

#[derive(Clone, Debug)]
pub(super) struct Read {
    pub partition: TopicPartition,
    pub from: From,
    /// Brokers that lead the partition no longer, or not yet, refuse this epoch. Followers would answer otherwise, and may lack
    /// records.
    pub epoch: i32,
    /// Since when the cluster says that the topic does not exist.
    pub missing_since: Option<Instant>,
}

#[derive(Debug)]
pub(super) struct Write {
    pub ticket: Ticket,
    pub partition: TopicPartition,
    pub batch: Stamped,
}

#[derive(Debug)]
pub(super) struct Broker {
    pub address: Address,
    pub line: Line,
    pub reads: BTreeMap<Ticket, Read>,
    /// Reads that need to know where their partition ends.
    pub unbounded: BTreeMap<Ticket, Unbounded>,
    pub writes: VecDeque<Write>,
    /// Whether a Fetch request is open.
    pub is_fetching: bool,
    pub flow: Flow,
    /// Until when its answers may lie unread.
    pub rests_until: Option<Instant>,
    pub sent: BTreeMap<i32, Sent>,
    /// How long a small request takes.
    pub round_trip: Duration,
}

/// A read outside of its partition, or the first one from a new leader. The answer says where the partition starts and ends.
#[derive(Debug)]
pub(super) struct Unbounded {
    pub read: Read,
    pub is_outside: bool,
    pub start: Option<i64>,
    pub is_asked: bool,
}

/// A request without an answer.
#[derive(Debug)]
pub(super) enum Sent {
    /// The reads that it contains, and when it was sent. Later reads of the same partitions can ask for other offsets.
    Fetch(BTreeSet<Ticket>, Instant),
    /// The tickets of its batches by partition, and the size of their records.
    Produce(BTreeMap<TopicPartition, Ticket>, usize),
    Offset(Ticket),
}

/// What an answer means for a read.
pub(super) enum Outcome {
    /// There is nothing yet.
    Waits,
    /// The broker does not lead the partition, or cannot serve it now.
    Moved,
    /// The partition does not contain the offset.
    Outside,
    Is(Result<Fetched, Error>),
}

impl Broker {
    pub(super) fn new(address: Address) -> Self {
        let (line, reads, unbounded, writes, sent) = Default::default();
        Self {
            address,
            line,
            reads,
            unbounded,
            writes,
            is_fetching: false,
            flow: Flow::Sparse,
            rests_until: None,
            sent,
            round_trip: Duration::ZERO,
        }
    }

    /// Sends what is waiting. `reading` is the number of brokers with reads. Returns when a closed connection may be opened again.
    pub(super) fn send(
        &mut self,
        numbers: &mut u64,
        opener: &Opener,
        reading: usize,
        now: Instant,
        events: &mut VecDeque<Event>,
    ) -> Option<Instant> {
        let wants_reads = !self.is_fetching && !self.reads.is_empty();
        let wants_offsets = self.unbounded.values().any(|query| !query.is_asked);
        if !wants_reads && !wants_offsets && self.writes.is_empty() {
            return None;
        }
        if let Err(later) = self.line.open(&self.address, numbers, opener, now) {
            // A batch that has to wait would only keep its memory.
            let unsent = |write: Write| {
                let outcome = Err(Error::new(ErrorKind::Unreachable, "the broker cannot be reached"));
                Event::Written { ticket: write.ticket, outcome }
            };
            events.extend(self.writes.drain(..).map(unsent));
            return Some(later);
        }
        let client_id = &opener.settings.client_id;
        while !self.writes.is_empty() && self.sent.len() < OPEN_MAX - 1 {
            // One batch of each partition fits into a request.
            let mut tickets = BTreeMap::new();
            let (mut batches, mut rest) = (Vec::new(), VecDeque::new());
            let mut bytes = 0;
            for write in self.writes.drain(..) {
                // Once the request is full, all others wait, so that no batch overtakes another one.
                if tickets.contains_key(&write.partition) || bytes >= REQUEST_BYTES {
                    rest.push_back(write);
                } else {
                    bytes += write.batch.records.len();
                    tickets.insert(write.partition.clone(), write.ticket);
                    batches.push((write.partition, write.batch));
                }
            }
            self.writes = rest;
            batches.sort_by(|(a, _), (b, _)| a.cmp(b));
            let correlation = self.line.next_correlation();
            let batches = batches.iter().map(|(partition, batch)| (partition, batch.clone()));
            let frame = messages::produce(batches, correlation, client_id);
            self.sent.insert(correlation, Sent::Produce(tickets, bytes));
            let unwritten = self.sent.values().map(|sent| if let Sent::Produce(_, bytes) = sent { *bytes } else { 0 });
            let pause = flow::rest_for_writes(unwritten.sum(), opener.settings.send_buffer, self.round_trip);
            self.rests_until = pause.map(|pause| now + pause);
            self.line.connection.as_ref().expect("just opened").send(correlation, frame, messages::REPLICATION);
        }
        let is_committed = opener.side == Side::Source;
        // One request is left for the batches.
        let free = (OPEN_MAX - 1).saturating_sub(self.sent.len());
        for (ticket, query) in self.unbounded.iter_mut().filter(|(_, query)| !query.is_asked).take(free) {
            let correlation = self.line.next_correlation();
            let request = messages::offset(&query.read.partition, query.start.is_some(), is_committed);
            self.sent.insert(correlation, Sent::Offset(*ticket));
            let frame = messages::request(&request, correlation, client_id);
            self.line.connection.as_ref().expect("just opened").send(correlation, frame, SOON);
            query.is_asked = true;
        }
        if wants_reads {
            let mut reads: Vec<_> =
                self.reads.values().map(|read| (&read.partition, (read.from, read.epoch))).collect();
            reads.sort_by_key(|(partition, _)| *partition);
            // The first partition of a request always gets a batch, however large. Each one has its turn.
            let correlation = self.line.next_correlation();
            let turn = correlation.unsigned_abs() as usize % reads.len();
            reads.rotate_left(turn);
            let settings = opener.settings.fetch.over(self.round_trip, reading);
            let settings = &self.flow.adjust(settings, reads.len());
            let frame = messages::request(&messages::fetch(reads, is_committed, settings), correlation, client_id);
            self.is_fetching = true;
            // Reads of the target are searches, and something waits for each of them.
            self.rests_until = self.flow.rest().filter(|_| opener.side == Side::Source).map(|rest| now + rest);
            self.sent.insert(correlation, Sent::Fetch(self.reads.keys().copied().collect(), now));
            self.line.connection.as_ref().expect("just opened").send(correlation, frame, settings.wait);
        }
        None
    }

    /// What an answer means for a read. `has_records` tells whether it has records of partitions before this one.
    pub(super) fn read_outcome(
        &mut self,
        ticket: Ticket,
        data: &PartitionData,
        side: Side,
        has_records: bool,
    ) -> Outcome {
        let Some(read) = self.reads.get(&ticket) else { return Outcome::Waits };
        let code = Code(data.error_code.into());
        let is_retriable = ResponseError::try_from_code(data.error_code).is_some_and(|error| error.is_retriable());
        match error_kind(code) {
            _ if code == Code::NONE => {}
            ErrorKind::OffsetOutOfRange => return Outcome::Outside,
            kind if kind == ErrorKind::Unreachable || kind != ErrorKind::Corrupt && is_retriable => {
                return Outcome::Moved;
            }
            _ => return Outcome::Is(Err(refused(code, &read.partition))),
        }
        if data.diverging_epoch.end_offset >= 0 {
            let error = format_args!("{}: the log was truncated before offset {}", read.partition, read.from.offset);
            return Outcome::Is(Err(Error::new(ErrorKind::Truncated, error)));
        }
        let batches = data.records.clone().unwrap_or_default();
        let end = if side == Side::Source { data.last_stable_offset } else { data.high_watermark };
        if batches.is_empty() && (!read.from.or_end || has_records && read.from.offset < end) {
            return Outcome::Waits;
        }
        let aborted = data.aborted_transactions.iter().flatten();
        let aborted = aborted
            .map(|transaction| Aborted { first_offset: transaction.first_offset, producer: transaction.producer_id.0 });
        Outcome::Is(Ok(Fetched { batches, aborted: aborted.collect(), start: data.log_start_offset, end }))
    }
}

pub(super) fn refused(code: Code, partition: &TopicPartition) -> Error {
    Error::new(error_kind(code), format_args!("{partition}: {}", Failure::of(code).text))
}
