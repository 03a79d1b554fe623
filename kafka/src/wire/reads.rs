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

use super::fetch_response::PartitionResponse;
use crate::batch::HEADER_BYTES;
use crate::client::batches::{FetchPosition, Fetched, RequestId, only_empty_responses};
use crate::code::Code;
use crate::error::{Error, ErrorKind};

/// The least pause after an answer without a result. Under a quota, such answers come at once.
const PAUSE_MIN: Duration = Duration::from_millis(100);
/// After so many empty answers, a read says why it waits.
const EMPTY_RESPONSES_REPORTED: u32 = 2;
/// With a lag of so many offsets, a partition has a backlog.
const BACKLOG_LAG_MIN: i64 = 100;
/// A partition is quiet after this time without records, or after so many responses for busier partitions.
const QUIET_AFTER: Duration = Duration::from_secs(1);
const QUIET_AFTER_RESPONSES: u32 = 50;
/// It is busy again if it gets records twice within this time.
const BUSY_WITHIN: Duration = Duration::from_millis(250);
/// A batch starts with its offset and the length of its rest. Its format follows within the next five bytes.
const LENGTH_START: usize = 8;
const LENGTH_END: usize = 12;
const MAGIC_END: usize = 17;

#[derive(Clone, Debug)]
pub(super) struct Read {
    pub partition: TopicPartition,
    pub position: FetchPosition,
    /// Brokers that lead the partition no longer, or not yet, refuse this epoch. Followers would answer otherwise, and may lack
    /// records.
    pub current_leader_epoch: i32,
    /// From the metadata that named its leader.
    pub topic_id: TopicId,
    /// Whether the log has another id, as can happen with ZooKeeper. It can then be read only by its name.
    has_wrong_topic_id: bool,
    /// Whether it goes to a nearer replica, and not to the leader.
    pub is_at_replica: bool,
    /// Since when the cluster says that the topic does not exist.
    pub missing_since: Option<Instant>,
    pub partition_state: PartitionState,
    /// The size of its next batch, if an answer had only a part of it.
    pub batch_bytes: usize,
    /// The rate limit of its route, in bytes per second.
    pub rate_limit: Option<u64>,
    /// Since when it gets nothing, and why.
    pub delay: Option<(Instant, Arc<str>)>,
    /// The request since which it waits for the first place.
    skipped_since: Option<u64>,
    /// How many answers were empty although they had room.
    empty_responses: u32,
    paused_until: Option<Instant>,
}

/// What the last answer has shown about a partition.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub(super) struct PartitionState {
    pub end_offset: Option<i64>,
    /// When the answer came.
    pub updated_at: Option<Instant>,
    /// How long the broker has worked on the answer.
    pub broker_time: Duration,
    /// Since when the partition has had no new records, and in how many responses.
    idle_since: Option<Instant>,
    idle_responses: u32,
    is_quiet: bool,
}

/// A read that leaves its connection.
pub(super) type FinishedRead = (RequestId, Read, Outcome);

/// The circumstances of an answer about a partition.
#[derive(Clone, Copy, Debug)]
pub(super) struct ResponseInfo {
    pub side: Side,
    /// The number of its request.
    pub fetch_index: u64,
    pub broker_time: Duration,
    /// Whether the answer has records of partitions before this one.
    pub has_records: bool,
    pub now: Instant,
}

/// What an answer means for a read.
#[derive(Debug)]
pub(super) enum Outcome {
    /// There is nothing yet.
    Pending,
    /// The broker does not lead the partition, or cannot serve it now.
    Retriable(Error),
    /// This replica is nearer.
    PreferredReplica(i32),
    /// The partition does not contain the offset.
    OffsetOutOfRange,
    Done(Result<Fetched, Error>),
}

/// The reads of the request with this number, in order, and when further ones are due. Those with a backlog wait for
/// `backlog_resumes_at`.
pub(super) fn select_for_fetch(
    reads: &mut BTreeMap<RequestId, Read>,
    fetch_index: u64,
    backlog_resumes_at: Option<Instant>,
    now: Instant,
) -> (Vec<(RequestId, &mut Read)>, Option<Instant>) {
    let (mut selected, mut resume_at) = (Vec::with_capacity(reads.len()), None);
    for (request_id, read) in reads {
        match read.paused_until.max(backlog_resumes_at.filter(|_| read.has_backlog())).filter(|until| *until > now) {
            Some(until) => resume_at = resume_at.into_iter().chain([until]).min(),
            None => selected.push((*request_id, read)),
        }
    }
    // A request names a partition once, although several routes can read it.
    selected.sort_by(|(_, a), (_, b)| a.partition.cmp(&b.partition));
    selected
        .chunk_by_mut(|(_, a), (_, b)| a.partition == b.partition)
        .filter(|same| same.len() > 1)
        .for_each(sort_by_need);
    selected.dedup_by(|(_, a), (_, b)| a.partition == b.partition);
    // Similar lags take turns. Partitions without lag stay next to the others of their topic, which keeps the request short.
    selected.sort_by_key(|(request_id, read)| read.lag().checked_ilog10().map(|digits| (digits, *request_id)));
    let longest_skipped =
        selected.iter().enumerate().filter_map(|(index, (_, read))| Some((read.skipped_since?, index))).min();
    if let Some((_, index)) = longest_skipped.filter(|_| fetch_index % 2 == 1) {
        selected[index].1.skipped_since = Some(fetch_index);
        selected[..=index].rotate_right(1);
    }
    (selected, resume_at)
}

/// Sorts reads of one partition: first those that the last answer shows to have records, and last those at its end. Otherwise the
/// oldest comes first. A read at the end would keep its place for as long as nothing is written.
fn sort_by_need(reads: &mut [(RequestId, &mut Read)]) {
    let end = reads
        .iter()
        .map(|(_, read)| read.partition_state)
        .max_by_key(|partition_state| partition_state.updated_at)
        .and_then(|partition_state| partition_state.end_offset);
    reads.sort_by_key(|(_, read)| match end.map(|end| read.position.offset.cmp(&end)) {
        None | Some(Ordering::Less) => 0,
        Some(Ordering::Equal) if !read.position.returns_at_end => 2,
        Some(_) => 1,
    });
}

/// Ends the reads that want the same batches as a read that has got some. Routes that follow one partition then need one request.
pub(super) fn share_batches(waiting: &mut BTreeMap<RequestId, Read>, finished: &mut Vec<FinishedRead>) {
    let results = finished.iter().filter_map(|(_, read, outcome)| match outcome {
        Outcome::Done(Ok(fetched)) if !read.position.returns_at_end => Some((&read.partition, (read, fetched))),
        _ => None,
    });
    let results: BTreeMap<_, _> = results.collect();
    let same = waiting.extract_if(.., |_, read| {
        results.get(&read.partition).is_some_and(|(other, _)| other.position == read.position)
    });
    let copies = same.map(|(id, read)| {
        let (other, fetched) = results[&read.partition];
        (id, other.clone(), Outcome::Done(Ok(fetched.clone())))
    });
    finished.extend(Vec::from_iter(copies));
}

impl PartitionState {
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
    pub(super) fn new(partition: TopicPartition, position: FetchPosition) -> Self {
        Self {
            partition,
            position,
            current_leader_epoch: -1,
            topic_id: TopicId::NONE,
            has_wrong_topic_id: false,
            is_at_replica: false,
            missing_since: None,
            partition_state: PartitionState::default(),
            batch_bytes: 0,
            rate_limit: None,
            delay: None,
            skipped_since: None,
            empty_responses: 0,
            paused_until: None,
        }
    }

    /// Whether it only waits for new records, and has done so for a while.
    pub(super) fn is_quiet(&self) -> bool {
        self.partition_state.is_quiet
            && self.partition_state.end_offset == Some(self.position.offset)
            && !self.position.returns_at_end
            && self.delay.is_none()
            && !self.has_wrong_topic_id
    }

    /// How many offsets are known to follow.
    pub(super) fn lag(&self) -> i64 {
        self.partition_state.end_offset.map_or(0, |end| end.saturating_sub(self.position.offset))
    }

    pub(super) fn may_have_lag(&self) -> bool {
        self.partition_state.end_offset.is_none_or(|end| end > self.position.offset)
    }

    /// Whether it may wait for others. Something waits for each read that stops at the end.
    pub(super) fn has_backlog(&self) -> bool {
        self.lag() >= BACKLOG_LAG_MIN && !self.position.returns_at_end
    }

    /// Notes why it gets nothing.
    pub(super) fn note_delay(&mut self, reason: Arc<str>, now: Instant) {
        self.delay = Some((self.delay.take().map_or(now, |(since, _)| since), reason));
    }

    /// Leaves it out of the next requests.
    pub(super) fn pause(&mut self, time: Duration, now: Instant) {
        self.paused_until = Some(now + time.max(PAUSE_MIN));
    }

    pub(super) fn outcome(&mut self, data: PartitionResponse, info: ResponseInfo) -> Outcome {
        let code = Code(data.error_code.into());
        if code != Code::NONE {
            self.has_wrong_topic_id |= data.error_code == ResponseError::InconsistentTopicId.code();
            let error = partition_error(code, &self.partition);
            return match error.kind {
                ErrorKind::OffsetOutOfRange => Outcome::OffsetOutOfRange,
                _ if is_retriable(data.error_code) => Outcome::Retriable(error),
                _ => Outcome::Done(Err(error)),
            };
        }
        if data.is_truncated {
            return Outcome::Done(Err(self.truncation_error()));
        }
        if let Some(replica) =
            data.preferred_read_replica.filter(|_| data.batches.is_empty() && !self.position.returns_at_end)
        {
            return Outcome::PreferredReplica(replica);
        }
        // A broker without transactions may name no last stable offset.
        let is_committed = info.side == Side::Source && data.last_stable_offset >= 0;
        let end = if is_committed { data.last_stable_offset } else { data.high_watermark };
        self.partition_state.end_offset = Some(end);
        self.partition_state.updated_at = Some(info.now);
        self.partition_state.broker_time = info.broker_time;
        self.partition_state.note_activity(self.lag() != 0, info.now);
        let (batch_bytes, PartitionResponse { log_start_offset, aborted, batches, .. }) =
            (first_batch_bytes(&data.batches), data);
        if batches.len() >= batch_bytes {
            return Outcome::Done(Ok(Fetched { batches, aborted, log_start_offset, last_stable_offset: end }));
        }
        if self.lag() > 0 || end < 0 {
            self.batch_bytes = self.batch_bytes.max(batch_bytes);
            self.on_empty_response(info);
        } else if info.side == Side::Target && self.lag() < 0 {
            // The leader has the offset, or it would have refused the read.
            let reason = format!("{}: not all in-sync replicas have the records from offset {end} on", self.partition);
            self.note_delay(reason.into(), info.now);
            self.pause(Duration::ZERO, info.now);
        } else if self.position.returns_at_end {
            return Outcome::Done(Ok(Fetched { log_start_offset, last_stable_offset: end, ..Fetched::default() }));
        } else {
            (self.delay, self.skipped_since, self.empty_responses) = (None, None, 0);
        }
        Outcome::Pending
    }

    /// Notes an answer without a whole batch, although there are more.
    fn on_empty_response(&mut self, ResponseInfo { fetch_index, broker_time, has_records, now, .. }: ResponseInfo) {
        self.skipped_since.get_or_insert(fetch_index);
        if !has_records {
            self.empty_responses = self.empty_responses.saturating_add(1);
            // All partitions of a request wait for the slowest. The others get half of the time.
            self.pause(if self.empty_responses > EMPTY_RESPONSES_REPORTED { broker_time } else { Duration::ZERO }, now);
        }
        match self.empty_responses >= EMPTY_RESPONSES_REPORTED {
            true => self.note_delay(only_empty_responses(&self.partition, self.position.offset).into(), now),
            false => self.delay = None,
        }
    }

    pub(super) fn truncation_error(&self) -> Error {
        let text = format_args!("{}: the log was truncated before offset {}", self.partition, self.position.offset);
        Error::new(ErrorKind::Truncated, text)
    }
}

/// The whole batches in these bytes.
pub(super) fn batches(mut bytes: &[u8]) -> impl Iterator<Item = &[u8]> {
    std::iter::from_fn(move || bytes.split_off(..first_batch_bytes(bytes)))
}

/// The size of the first batch, as far as these bytes show it.
fn first_batch_bytes(batches: &[u8]) -> usize {
    match batches.get(LENGTH_START..).and_then(<[u8]>::first_chunk).map(|length| i32::from_be_bytes(*length)) {
        // The reader of the batch reports a length that cannot be.
        Some(length) => (LENGTH_END + usize::try_from(length).unwrap_or(0)).max(MAGIC_END),
        None => HEADER_BYTES,
    }
}

/// Whether an error passes by itself, or with another leader.
pub(super) fn is_retriable(error_code: i16) -> bool {
    let is_retriable_in_kafka = ResponseError::try_from_code(error_code).is_some_and(|error| error.is_retriable());
    let kind = Code(error_code.into()).kind();
    kind == ErrorKind::Unreachable || kind != ErrorKind::Corrupt && is_retriable_in_kafka
}

pub(super) fn partition_error(code: Code, partition: &TopicPartition) -> Error {
    Error::new(code.kind(), format_args!("{partition}: {code}"))
}

#[cfg(test)]
#[path = "reads_test.rs"]
mod tests;
