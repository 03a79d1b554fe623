//! The reads of one broker: which of them go into the next Fetch request, in which order, and what an answer means. Pure.
//!
//! **An empty answer below the end of a partition means "ask again".** A broker gives one if the answer was full before it came
//! to the partition, and if tiered storage was too slow, over its quota, or busy with another partition of the request. It gives
//! the same answer if compaction has removed the last batches. Nothing tells these apart, so the read waits, and says why.
//!
//! A broker fills its answer in the order of the request, and only the first partition with records is sure to get a batch. So
//! partitions with little lag come first. In every other request, the read that was passed over for longest comes before them.

use std::cmp::Ordering;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use common::ids::{TopicId, TopicPartition};
use common::reason::Side;
use kafka_protocol::ResponseError;

use super::fetch_answer::Part;
use crate::batch::HEADER_BYTES;
use crate::client::batches::{FetchPosition, Fetched, RequestId, only_empty_responses};
use crate::code::Code;
use crate::error::{Error, ErrorKind};

/// The least pause after an answer without a result. Under a quota, such answers come at once.
const PAUSE_MIN: Duration = Duration::from_millis(100);
/// After so many empty answers, a read says why it waits.
const MISSES_REPORTED: u32 = 2;
/// With a lag of so many offsets, a partition has a backlog.
const BACKLOG: i64 = 100;
/// A partition is quiet after this time without records, or after so many responses for busier partitions.
const QUIET_AFTER: Duration = Duration::from_secs(1);
const QUIET_AFTER_RESPONSES: u32 = 50;
/// It is busy again if it gets records twice within this time.
const BUSY_WITHIN: Duration = Duration::from_millis(250);
/// A batch starts with its offset and the length of its rest. Its format follows within the next five bytes.
const LENGTH_AT: usize = 8;
const COUNTED_FROM: usize = 12;
const FORMAT_END: usize = 17;

#[derive(Clone, Debug)]
pub(super) struct Read {
    pub partition: TopicPartition,
    pub from: FetchPosition,
    /// Brokers that lead the partition no longer, or not yet, refuse this epoch. Followers would answer otherwise, and may lack
    /// records.
    pub epoch: i32,
    /// From the metadata that named its leader.
    pub topic_id: TopicId,
    /// Whether the log has another id, as can happen with ZooKeeper. It can then be read only by its name.
    has_wrong_topic_id: bool,
    /// Whether it goes to a nearer replica, and not to the leader.
    pub is_at_replica: bool,
    /// Since when the cluster says that the topic does not exist.
    pub missing_since: Option<Instant>,
    pub seen: Seen,
    /// The size of its next batch, if an answer had only a part of it.
    pub batch_bytes: usize,
    /// The rate limit of its route, in bytes per second.
    pub rate_limit: Option<u64>,
    /// Since when it gets nothing, and why.
    pub delay: Option<(Instant, Arc<str>)>,
    /// The request since which it waits for the first place.
    passed_over: Option<u64>,
    /// How many answers were empty although they had room.
    misses: u32,
    paused_until: Option<Instant>,
}

/// What the last answer has shown about a partition.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub(super) struct Seen {
    pub end: Option<i64>,
    /// When the answer came.
    pub at: Option<Instant>,
    /// How long the broker has worked on the answer.
    pub effort: Duration,
    /// Since when the partition has had no new records, and in how many responses.
    idle_since: Option<Instant>,
    idle_responses: u32,
    is_quiet: bool,
}

/// A read that leaves its connection.
pub(super) type Ended = (RequestId, Read, Outcome);

/// The circumstances of an answer about a partition.
#[derive(Clone, Copy, Debug)]
pub(super) struct Answered {
    pub side: Side,
    /// The number of its request.
    pub request: u64,
    pub effort: Duration,
    /// Whether the answer has records of partitions before this one.
    pub has_records: bool,
    pub now: Instant,
}

/// What an answer means for a read.
#[derive(Debug)]
pub(super) enum Outcome {
    /// There is nothing yet.
    Waits,
    /// The broker does not lead the partition, or cannot serve it now.
    Moved(Error),
    /// This replica is nearer.
    Nearer(i32),
    /// The partition does not contain the offset.
    Outside,
    Is(Result<Fetched, Error>),
}

/// The reads of the request with this number, in order, and when further ones are due. Those with a backlog wait for
/// `backlog_at`.
pub(super) fn choose(
    reads: &mut BTreeMap<RequestId, Read>,
    request: u64,
    backlog_at: Option<Instant>,
    now: Instant,
) -> (Vec<(RequestId, &mut Read)>, Option<Instant>) {
    let (mut chosen, mut due) = (Vec::with_capacity(reads.len()), None);
    for (request_id, read) in reads {
        match read.paused_until.max(backlog_at.filter(|_| read.has_backlog())).filter(|until| *until > now) {
            Some(until) => due = due.into_iter().chain([until]).min(),
            None => chosen.push((*request_id, read)),
        }
    }
    // A request names a partition once, although several routes can read it.
    chosen.sort_by(|(_, a), (_, b)| a.partition.cmp(&b.partition));
    chosen
        .chunk_by_mut(|(_, a), (_, b)| a.partition == b.partition)
        .filter(|same| same.len() > 1)
        .for_each(sort_by_need);
    chosen.dedup_by(|(_, a), (_, b)| a.partition == b.partition);
    // Similar lags take turns. Partitions without lag stay next to the others of their topic, which keeps the request short.
    chosen.sort_by_key(|(request_id, read)| read.lag().checked_ilog10().map(|digits| (digits, *request_id)));
    let longest = chosen.iter().enumerate().filter_map(|(at, (_, read))| Some((read.passed_over?, at))).min();
    if let Some((_, at)) = longest.filter(|_| request % 2 == 1) {
        chosen[at].1.passed_over = Some(request);
        chosen[..=at].rotate_right(1);
    }
    (chosen, due)
}

/// Sorts reads of one partition: first those that the last answer shows to have records, and last those at its end. Otherwise the
/// oldest comes first. A read at the end would keep its place for as long as nothing is written.
fn sort_by_need(reads: &mut [(RequestId, &mut Read)]) {
    let end = reads.iter().map(|(_, read)| read.seen).max_by_key(|seen| seen.at).and_then(|seen| seen.end);
    reads.sort_by_key(|(_, read)| match end.map(|end| read.from.offset.cmp(&end)) {
        None | Some(Ordering::Less) => 0,
        Some(Ordering::Equal) if !read.from.returns_at_end => 2,
        Some(_) => 1,
    });
}

/// Ends the reads that want the same batches as a read that has got some. Routes that follow one partition then need one request.
pub(super) fn share(waiting: &mut BTreeMap<RequestId, Read>, ended: &mut Vec<Ended>) {
    let results = ended.iter().filter_map(|(_, read, outcome)| match outcome {
        Outcome::Is(Ok(fetched)) if !read.from.returns_at_end => Some((&read.partition, (read, fetched))),
        _ => None,
    });
    let results: BTreeMap<_, _> = results.collect();
    let same = waiting
        .extract_if(.., |_, read| results.get(&read.partition).is_some_and(|(other, _)| other.from == read.from));
    let copies = same.map(|(id, read)| {
        let (other, fetched) = results[&read.partition];
        (id, other.clone(), Outcome::Is(Ok(fetched.clone())))
    });
    ended.extend(Vec::from_iter(copies));
}

impl Seen {
    fn note_activity(&mut self, has_records: bool, now: Instant) {
        let idle_for = now.saturating_duration_since(*self.idle_since.get_or_insert(now));
        if has_records {
            self.is_quiet &= idle_for >= BUSY_WITHIN;
            self.idle_since = Some(now);
            self.idle_responses = 0;
        } else {
            self.idle_responses = self.idle_responses.saturating_add(1);
            let is_costly = idle_for >= BUSY_WITHIN && self.idle_responses >= QUIET_AFTER_RESPONSES;
            self.is_quiet |= idle_for >= QUIET_AFTER || is_costly;
        }
    }
}

impl Read {
    pub(super) fn new(partition: TopicPartition, from: FetchPosition) -> Self {
        Self {
            partition,
            from,
            epoch: -1,
            topic_id: TopicId::NONE,
            has_wrong_topic_id: false,
            is_at_replica: false,
            missing_since: None,
            seen: Seen::default(),
            batch_bytes: 0,
            rate_limit: None,
            delay: None,
            passed_over: None,
            misses: 0,
            paused_until: None,
        }
    }

    /// Whether it only waits for new records, and has done so for a while.
    pub(super) fn is_quiet(&self) -> bool {
        self.seen.is_quiet
            && self.seen.end == Some(self.from.offset)
            && !self.from.returns_at_end
            && self.delay.is_none()
            && !self.has_wrong_topic_id
    }

    /// How many offsets are known to follow.
    pub(super) fn lag(&self) -> i64 {
        self.seen.end.map_or(0, |end| end.saturating_sub(self.from.offset))
    }

    pub(super) fn may_have_lag(&self) -> bool {
        self.seen.end.is_none_or(|end| end > self.from.offset)
    }

    /// Whether it may wait for others. Something waits for each read that stops at the end.
    pub(super) fn has_backlog(&self) -> bool {
        self.lag() >= BACKLOG && !self.from.returns_at_end
    }

    /// Notes why it gets nothing.
    pub(super) fn note_delay(&mut self, why: Arc<str>, now: Instant) {
        self.delay = Some((self.delay.take().map_or(now, |(since, _)| since), why));
    }

    /// Leaves it out of the next requests.
    pub(super) fn pause(&mut self, time: Duration, now: Instant) {
        self.paused_until = Some(now + time.max(PAUSE_MIN));
    }

    pub(super) fn outcome(&mut self, part: Part, answered: Answered) -> Outcome {
        let code = Code(part.error_code.into());
        if code != Code::NONE {
            self.has_wrong_topic_id |= part.error_code == ResponseError::InconsistentTopicId.code();
            let error = refused(code, &self.partition);
            return match error.kind {
                ErrorKind::OffsetOutOfRange => Outcome::Outside,
                _ if passes(part.error_code) => Outcome::Moved(error),
                _ => Outcome::Is(Err(error)),
            };
        }
        if part.is_truncated {
            return Outcome::Is(Err(self.truncated()));
        }
        if let Some(replica) = part.replica.filter(|_| part.batches.is_empty() && !self.from.returns_at_end) {
            return Outcome::Nearer(replica);
        }
        // A broker without transactions may name no last stable offset.
        let is_committed = answered.side == Side::Source && part.last_stable >= 0;
        let end = if is_committed { part.last_stable } else { part.high_watermark };
        self.seen.end = Some(end);
        self.seen.at = Some(answered.now);
        self.seen.effort = answered.effort;
        self.seen.note_activity(self.lag() != 0, answered.now);
        let (batch_bytes, Part { start, aborted, batches, .. }) = (first_batch_bytes(&part.batches), part);
        if batches.len() >= batch_bytes {
            return Outcome::Is(Ok(Fetched { batches, aborted, log_start_offset: start, last_stable_offset: end }));
        }
        if self.lag() > 0 || end < 0 {
            self.batch_bytes = self.batch_bytes.max(batch_bytes);
            self.miss(answered);
        } else if answered.side == Side::Target && self.lag() < 0 {
            // The leader has the offset, or it would have refused the read.
            let why = format!("{}: not all in-sync replicas have the records from offset {end} on", self.partition);
            self.note_delay(why.into(), answered.now);
            self.pause(Duration::ZERO, answered.now);
        } else if self.from.returns_at_end {
            return Outcome::Is(Ok(Fetched { log_start_offset: start, last_stable_offset: end, ..Fetched::default() }));
        } else {
            (self.delay, self.passed_over, self.misses) = (None, None, 0);
        }
        Outcome::Waits
    }

    /// Notes an answer without a whole batch, although there are more.
    fn miss(&mut self, Answered { request, effort, has_records, now, .. }: Answered) {
        self.passed_over.get_or_insert(request);
        if !has_records {
            self.misses = self.misses.saturating_add(1);
            // All partitions of a request wait for the slowest. The others get half of the time.
            self.pause(if self.misses > MISSES_REPORTED { effort } else { Duration::ZERO }, now);
        }
        match self.misses >= MISSES_REPORTED {
            true => self.note_delay(only_empty_responses(&self.partition, self.from.offset).into(), now),
            false => self.delay = None,
        }
    }

    pub(super) fn truncated(&self) -> Error {
        let text = format_args!("{}: the log was truncated before offset {}", self.partition, self.from.offset);
        Error::new(ErrorKind::Truncated, text)
    }
}

/// The whole batches in these bytes.
pub(super) fn batches(mut bytes: &[u8]) -> impl Iterator<Item = &[u8]> {
    std::iter::from_fn(move || bytes.split_off(..first_batch_bytes(bytes)))
}

/// The size of the first batch, as far as these bytes show it.
fn first_batch_bytes(batches: &[u8]) -> usize {
    match batches.get(LENGTH_AT..).and_then(<[u8]>::first_chunk).map(|length| i32::from_be_bytes(*length)) {
        // The reader of the batch reports a length that cannot be.
        Some(length) => (COUNTED_FROM + usize::try_from(length).unwrap_or(0)).max(FORMAT_END),
        None => HEADER_BYTES,
    }
}

/// Whether an error passes by itself, or with another leader.
pub(super) fn passes(error_code: i16) -> bool {
    let is_retriable = ResponseError::try_from_code(error_code).is_some_and(|error| error.is_retriable());
    let kind = Code(error_code.into()).kind();
    kind == ErrorKind::Unreachable || kind != ErrorKind::Corrupt && is_retriable
}

pub(super) fn refused(code: Code, partition: &TopicPartition) -> Error {
    Error::new(code.kind(), format_args!("{partition}: {code}"))
}

#[cfg(test)]
#[path = "reads_test.rs"]
mod tests;
