//! Selects and orders the reads for the next Fetch request, and interprets each partition of the response. It does no
//! I/O.
//!
//! A *read* is a pending fetch of one partition. A *route* is a replication flow, and several routes can read the same
//! partition. A *channel* is one connection to a broker, with its queues. *Quiet* partitions rarely get records, and
//! are fetched in a fetch session on a channel of their own.
//!
//! **An empty response below the end offset means "fetch again".** A broker returns no records for a partition if the
//! response was already full, or if tiered storage was too slow, over its quota, or busy with another partition of the
//! request. It also returns none if compaction has removed the last batches. The client cannot distinguish these cases,
//! so the read stays pending and reports the reason for its delay.
//!
//! A broker fills its response in the order of the request, and only the first partition with records is guaranteed a
//! batch. So partitions with little lag come first. To prevent starvation, every second request starts with the read
//! that has been skipped for the longest time.

use std::cmp::Ordering;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use common::ids::{TopicId, TopicPartition};
use kafka_core::batch::HEADER_BYTES;
use kafka_core::client::batches::{FetchLimits, FetchPosition, Fetched, RequestId, empty_responses_message};
use kafka_core::error::{Error, ErrorKind};
use kafka_protocol::ResponseError;

use super::fetch_response::PartitionResponse;
use super::messages::IsolationLevel;
use crate::code::Code;

/// The minimum pause of a read after a response without a result. Under a quota, such responses arrive at once.
const PAUSE_MIN: Duration = Duration::from_millis(100);
/// The pause after a repeated UNKNOWN_SERVER_ERROR. The broker logs each one.
const SERVER_ERROR_PAUSE: Duration = Duration::from_millis(500);
/// After this many empty responses, a read reports the reason for its delay.
const REPORT_AFTER_EMPTY_RESPONSES: u32 = 2;
/// With a lag of this many offsets, a partition has a backlog.
const BACKLOG_LAG_MIN: i64 = 100;
/// A partition is quiet after this time without records, or after this many consecutive responses without records for
/// it.
const QUIET_AFTER: Duration = Duration::from_secs(1);
const QUIET_AFTER_RESPONSES: u32 = 50;
/// A quiet partition is busy again if it gets records twice within this time.
const BUSY_WITHIN: Duration = Duration::from_millis(250);
/// How long the end offset in a response for a busy partition counts as current.
const CONFIRMATION_AGE_MAX: Duration = Duration::from_secs(1);
/// By this factor, the limit of a read grows if its next batch does not fit.
const LIMIT_GROWTH: usize = 8;
/// Byte positions in a record batch: its base offset is followed by the length field, which counts the bytes after it.
/// The magic byte is the fifth of those.
const LENGTH_START: usize = 8;
const LENGTH_END: usize = 12;
const MAGIC_END: usize = 17;

/// The caller's demand for the next batches of a partition. It can span many Fetch requests.
#[derive(Clone, Debug)]
pub(super) struct Read {
    pub partition: TopicPartition,
    pub position: FetchPosition,
    /// The leader epoch from the metadata. A broker with another epoch rejects the request. Without this check, a
    /// former leader would respond as a follower, and might lack records.
    pub current_leader_epoch: i32,
    /// The topic id from the same metadata.
    pub topic_id: TopicId,
    /// Whether the broker's log has another topic id than the metadata, as can happen with ZooKeeper. The partition can
    /// then be fetched only by its topic name.
    has_wrong_topic_id: bool,
    /// Whether the read is routed to a preferred read replica instead of the leader.
    pub is_at_follower: bool,
    /// When the metadata first reported that the topic does not exist.
    pub topic_missing_since: Option<Instant>,
    pub partition_state: PartitionState,
    /// The size of the next batch, if a response contained only a part of it.
    pub batch_bytes: usize,
    pub limits: FetchLimits,
    /// Set while something other than a lack of new records keeps the read from completing.
    pub delay: Option<ReadDelay>,
    /// The index of the Fetch request since which this read waits to be listed first.
    skipped_since: Option<u64>,
    /// How many responses had no batch for this read although no earlier partition had filled them.
    empty_responses: u32,
    /// Whether the last response had UNKNOWN_SERVER_ERROR for it.
    has_failed: bool,
    paused_until: Option<Instant>,
}

/// What the last response has shown about a partition.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub(super) struct PartitionState {
    /// The last stable offset with `read_committed`, and otherwise the high watermark.
    pub end_offset: Option<i64>,
    pub high_watermark: Option<i64>,
    /// When the response arrived.
    pub updated_at: Option<Instant>,
    /// When the request was sent, if the partition's leader has shown that `end_offset` is also the high watermark.
    confirmed_at: Option<Instant>,
    /// How long the broker has worked on the response.
    pub broker_time: Duration,
    /// Since when the partition has had no new records, and in how many responses.
    idle_since: Option<Instant>,
    idle_responses: u32,
    is_quiet: bool,
}

/// A read that was removed from its channel, because it has a result or must be routed again.
#[derive(Debug)]
pub(super) struct FinishedRead {
    pub request_id: RequestId,
    pub read: Read,
    pub outcome: Outcome,
}

/// Since when a read makes no progress, and why.
#[derive(Clone, Debug)]
pub(super) struct ReadDelay {
    pub since: Instant,
    pub reason: Arc<str>,
}

/// What a read needs to know about a Fetch response besides the data of its own partition.
#[derive(Clone, Copy, Debug)]
pub(super) struct ResponseInfo {
    pub isolation_level: IsolationLevel,
    /// The index of the request among the Fetch requests of its channel.
    pub fetch_index: u64,
    pub requested_at: Instant,
    pub broker_time: Duration,
    /// Whether the response has records of partitions before this one.
    pub has_earlier_records: bool,
    pub now: Instant,
}

/// What a response means for a read.
#[derive(Debug)]
pub(super) enum Outcome {
    /// The response has no result, so the read must be fetched again.
    Pending,
    /// The broker does not lead the partition, or cannot serve it now.
    Retriable(Error),
    /// The leader redirects the client to this broker (KIP-392).
    PreferredReplica(i32),
    /// The partition does not contain the offset.
    OffsetOutOfRange,
    /// The read has a result for the caller.
    Done(Result<Fetched, Error>),
}

/// Returns the reads for a Fetch request in order, and when the first of the paused reads resumes. Reads with a backlog
/// are left out until `backlog_resumes_at`.
pub(super) fn select_for_fetch(
    reads: &mut BTreeMap<RequestId, Read>,
    fetch_index: u64,
    backlog_resumes_at: Option<Instant>,
    now: Instant,
) -> (Vec<(RequestId, &mut Read)>, Option<Instant>) {
    let mut selected = Vec::with_capacity(reads.len());
    let mut resume_at: Option<Instant> = None;
    for (request_id, read) in reads {
        let paused_until = read.paused_until.max(backlog_resumes_at.filter(|_| read.has_backlog()));
        match paused_until.filter(|until| *until > now) {
            Some(until) => resume_at = Some(resume_at.map_or(until, |earliest| earliest.min(until))),
            None => selected.push((*request_id, read)),
        }
    }
    // A request names a partition once, although several routes can read it.
    selected.sort_by(|(_, a), (_, b)| a.partition.cmp(&b.partition));
    for same_partition in selected.chunk_by_mut(|(_, a), (_, b)| a.partition == b.partition) {
        if same_partition.len() > 1 {
            sort_lagging_first(same_partition);
        }
    }
    selected.dedup_by(|(_, a), (_, b)| a.partition == b.partition);
    // Among lags of the same order of magnitude, the oldest read comes first. Partitions without lag stay next to the
    // others of their topic, which keeps the request short.
    selected.sort_by_key(|(request_id, read)| read.lag().checked_ilog10().map(|digits| (digits, *request_id)));
    let longest_skipped =
        selected.iter().enumerate().filter_map(|(index, (_, read))| Some((read.skipped_since?, index))).min();
    if fetch_index % 2 == 1
        && let Some((_, index)) = longest_skipped
    {
        selected[index].1.skipped_since = Some(fetch_index);
        selected[..=index].rotate_right(1);
    }
    (selected, resume_at)
}

/// Keeps only the first `count` of the selected reads that may need tiered storage, and all others.
pub(super) fn limit_remote(selected: &mut Vec<(RequestId, &mut Read)>, count: usize, fetch_index: u64) {
    let mut remote = 0;
    selected.retain_mut(|(_, read)| {
        if !read.may_be_remote() {
            return true;
        }
        remote += 1;
        if remote > count {
            read.skipped_since.get_or_insert(fetch_index);
        }
        remote <= count
    });
}

/// Sorts the reads of one partition: those below the end offset come first, and those that wait at the end offset come
/// last. Ties keep the oldest read first. If a read at the end came first, it would block the others until a record is
/// produced.
fn sort_lagging_first(reads: &mut [(RequestId, &mut Read)]) {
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

/// Gives the batches of each finished read to the pending reads at the same position. Routes that replicate the same
/// partition then need only one request.
pub(super) fn finish_reads_at_same_position(waiting: &mut BTreeMap<RequestId, Read>, finished: &mut Vec<FinishedRead>) {
    let results = finished.iter().filter_map(|FinishedRead { read, outcome, .. }| match outcome {
        Outcome::Done(Ok(fetched)) if !read.position.returns_at_end => Some((&read.partition, (read, fetched))),
        _ => None,
    });
    let results: BTreeMap<_, _> = results.collect();
    let matching_reads = waiting.extract_if(.., |_, read| {
        results.get(&read.partition).is_some_and(|(other, _)| other.position == read.position)
    });
    let copies = matching_reads.map(|(request_id, read)| {
        let (other, fetched) = results[&read.partition];
        FinishedRead { request_id, read: other.clone(), outcome: Outcome::Done(Ok(fetched.clone())) }
    });
    finished.extend(Vec::from_iter(copies));
}

impl PartitionState {
    /// Updates whether the partition is quiet, that is, rarely gets records. `quiet.rs` has the states.
    fn update_quiet_state(&mut self, has_records: bool, now: Instant) {
        let idle_since = *self.idle_since.get_or_insert(now);
        let idle_for = now.saturating_duration_since(idle_since);
        if has_records {
            self.is_quiet &= idle_for >= BUSY_WITHIN;
            self.idle_since = Some(now);
            self.idle_responses = 0;
        } else {
            self.idle_responses = self.idle_responses.saturating_add(1);
            let is_polled_too_often = idle_for >= BUSY_WITHIN && self.idle_responses >= QUIET_AFTER_RESPONSES;
            self.is_quiet |= idle_for >= QUIET_AFTER || is_polled_too_often;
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
            is_at_follower: false,
            topic_missing_since: None,
            partition_state: PartitionState::default(),
            batch_bytes: 0,
            limits: FetchLimits::NONE.without_reading_ahead(),
            delay: None,
            skipped_since: None,
            empty_responses: 0,
            has_failed: false,
            paused_until: None,
        }
    }

    /// Whether the read only waits for new records, and has done so for a while.
    pub(super) fn is_quiet(&self) -> bool {
        self.partition_state.is_quiet && self.waits_at_end() && !self.has_wrong_topic_id
    }

    /// Whether the read only waits for new records.
    pub(super) fn waits_at_end(&self) -> bool {
        self.partition_state.end_offset == Some(self.position.offset)
            && !self.position.returns_at_end
            && self.delay.is_none()
            && !self.has_failed
    }

    /// A recent time at which the read of a busy partition was at the high watermark. One without recent records has
    /// none, because a leader that is cut off from its cluster returns no records either.
    pub(super) fn confirmed_at(&self, now: Instant) -> Option<Instant> {
        let PartitionState { confirmed_at, updated_at, is_quiet, .. } = self.partition_state;
        if is_quiet || !self.waits_at_end() || now >= updated_at? + CONFIRMATION_AGE_MAX {
            return None;
        }
        confirmed_at
    }

    /// Handles a response of a fetch session that omits the partition, because its offsets have not changed.
    pub(super) fn on_unchanged(&mut self, info: ResponseInfo) {
        let state = &mut self.partition_state;
        state.confirmed_at = state.confirmed_at.map(|_| info.requested_at);
        state.updated_at = Some(info.now);
        state.broker_time = info.broker_time;
        state.update_quiet_state(false, info.now);
    }

    /// The distance from the fetch offset to the last known end offset.
    pub(super) fn lag(&self) -> i64 {
        self.partition_state.end_offset.map_or(0, |end| end.saturating_sub(self.position.offset))
    }

    pub(super) fn may_have_lag(&self) -> bool {
        self.partition_state.end_offset.is_none_or(|end| end > self.position.offset)
    }

    /// False for a read that follows the end of its partition.
    fn may_be_remote(&self) -> bool {
        let is_new = self.partition_state.end_offset.is_none();
        is_new || self.has_backlog() || self.lag() > 0 && (self.position.returns_at_end || self.has_failed)
    }

    /// Whether the read is so far behind that other reads may take priority. That never applies to a read that returns
    /// at the end offset, because its caller is blocked.
    pub(super) fn has_backlog(&self) -> bool {
        self.lag() >= BACKLOG_LAG_MIN && !self.position.returns_at_end
    }

    /// Whether the read replicates under a rate limit. The limit of a read that returns at the end is only an estimate.
    pub(super) fn is_rate_limited(&self) -> bool {
        self.limits.response_bytes < usize::MAX && !self.position.returns_at_end
    }

    /// Whether its batches may be fetched in advance.
    pub(super) fn may_read_ahead(&self) -> bool {
        self.limits.ahead_bytes > 0 && self.position.offset < self.limits.ahead_until
    }

    /// Raises an estimated limit after a response that had room for it, but no records of this partition. Kafka omits a
    /// first batch above the limit without stating its size, except for one partition of each response.
    pub(super) fn raise_limit(&mut self, unused_bytes: usize) {
        if self.position.returns_at_end && self.limits.response_bytes <= unused_bytes {
            self.limits.response_bytes = self.limits.response_bytes.saturating_mul(LIMIT_GROWTH);
        }
    }

    /// Records why the read is delayed. An existing delay keeps its start time.
    pub(super) fn record_delay(&mut self, reason: Arc<str>, now: Instant) {
        let since = self.delay.as_ref().map_or(now, |delay| delay.since);
        self.delay = Some(ReadDelay { since, reason });
    }

    /// Leaves the read out of Fetch requests for this time, but at least for `PAUSE_MIN`.
    pub(super) fn pause(&mut self, time: Duration, now: Instant) {
        self.paused_until = Some(now + time.max(PAUSE_MIN));
    }

    /// Updates the read with its partition's data from a Fetch response, and returns what must happen next.
    pub(super) fn outcome(&mut self, data: PartitionResponse, info: ResponseInfo) -> Outcome {
        let code = Code(data.error_code.into());
        if code != Code::NONE {
            self.has_wrong_topic_id |= data.error_code == ResponseError::InconsistentTopicId.code();
            let error = partition_error(code, &self.partition);
            return match error.kind {
                ErrorKind::OffsetOutOfRange => Outcome::OffsetOutOfRange,
                _ if is_retriable(data.error_code) => Outcome::Retriable(error),
                _ if is_server_error(data.error_code) && !self.is_at_follower => {
                    self.on_server_error(&error, info);
                    Outcome::Pending
                }
                _ => Outcome::Done(Err(error)),
            };
        }
        self.has_failed = false;
        if data.has_diverging_epoch {
            return Outcome::Done(Err(self.truncation_error()));
        }
        if let Some(replica) = data.preferred_read_replica
            && data.batches.is_empty()
            && !self.position.returns_at_end
        {
            return Outcome::PreferredReplica(replica);
        }
        let end = data.end_offset(info.isolation_level);
        self.partition_state.end_offset = Some(end);
        self.partition_state.high_watermark = Some(data.high_watermark);
        self.partition_state.updated_at = Some(info.now);
        // A follower's high watermark can be behind the leader's.
        let is_confirmed = end == data.high_watermark && !self.is_at_follower;
        self.partition_state.confirmed_at = is_confirmed.then_some(info.requested_at);
        self.partition_state.broker_time = info.broker_time;
        self.partition_state.update_quiet_state(self.lag() != 0, info.now);
        let batch_bytes = first_batch_bytes(&data.batches);
        let log_start_offset = data.log_start_offset;
        if data.batches.len() >= batch_bytes {
            return Outcome::Done(Ok(data.into_fetched(info.isolation_level)));
        }
        if self.lag() > 0 || end < 0 {
            self.batch_bytes = self.batch_bytes.max(batch_bytes);
            self.on_empty_response(info);
        } else if info.isolation_level == IsolationLevel::ReadUncommitted && self.lag() < 0 {
            // The offset is above the high watermark. The leader has it, or it would have returned OFFSET_OUT_OF_RANGE.
            let reason = format!("{}: not all in-sync replicas have the records from offset {end} on", self.partition);
            self.record_delay(reason.into(), info.now);
            self.pause(Duration::ZERO, info.now);
        } else if self.position.returns_at_end {
            return Outcome::Done(Ok(Fetched { log_start_offset, last_stable_offset: end, ..Fetched::default() }));
        } else {
            self.delay = None;
            self.skipped_since = None;
            self.empty_responses = 0;
        }
        Outcome::Pending
    }

    /// The first error is no delay yet, because the read may then wait long for its turn in smaller requests.
    fn on_server_error(&mut self, error: &Error, info: ResponseInfo) {
        if self.has_failed {
            let reason = format!(
                "{error}; see the broker's log; with tiered storage, the store has failed or \
                 remote.log.reader.max.pending.tasks is exceeded"
            );
            self.record_delay(reason.into(), info.now);
        }
        self.pause(if self.has_failed { SERVER_ERROR_PAUSE } else { Duration::ZERO }, info.now);
        self.has_failed = true;
    }

    /// Handles a response that has no complete batch although the fetch offset is below the end offset.
    fn on_empty_response(
        &mut self,
        ResponseInfo { fetch_index, broker_time, has_earlier_records, now, .. }: ResponseInfo,
    ) {
        self.skipped_since.get_or_insert(fetch_index);
        if !has_earlier_records {
            self.empty_responses = self.empty_responses.saturating_add(1);
            // All partitions of a request wait for the slowest one. Pausing this read for as long as the broker took
            // leaves half of the time to the others.
            self.pause(
                if self.empty_responses > REPORT_AFTER_EMPTY_RESPONSES { broker_time } else { Duration::ZERO },
                now,
            );
        }
        if self.empty_responses >= REPORT_AFTER_EMPTY_RESPONSES {
            self.record_delay(empty_responses_message(&self.partition, self.position.offset).into(), now);
        } else {
            self.delay = None;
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

/// The size of the first batch according to its length field, or the size of a header if that field is cut off.
fn first_batch_bytes(batches: &[u8]) -> usize {
    match batches.get(LENGTH_START..).and_then(<[u8]>::first_chunk).map(|length| i32::from_be_bytes(*length)) {
        // An invalid length is reported later, when the batch is parsed.
        Some(length) => (LENGTH_END + usize::try_from(length).unwrap_or(0)).max(MAGIC_END),
        None => HEADER_BYTES,
    }
}

/// Whether a retry can succeed after this error, at the same broker or at a new leader.
pub(super) fn is_retriable(error_code: i16) -> bool {
    let is_retriable_in_kafka = ResponseError::try_from_code(error_code).is_some_and(|error| error.is_retriable());
    let kind = Code(error_code.into()).kind();
    kind == ErrorKind::Unreachable || kind != ErrorKind::Corrupt && is_retriable_in_kafka
}

/// Whether this is the error of a failed or refused read from tiered storage. Java's consumer also fetches again.
pub(super) fn is_server_error(error_code: i16) -> bool {
    error_code == ResponseError::UnknownServerError.code()
}

pub(super) fn partition_error(code: Code, partition: &TopicPartition) -> Error {
    Error::new(code.kind(), format_args!("{partition}: {code}"))
}

#[cfg(test)]
#[path = "reads_test.rs"]
mod tests;
