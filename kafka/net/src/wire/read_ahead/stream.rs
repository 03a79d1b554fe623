//! One partition that is read in ranges, and the reads that wait for them. It does no I/O.

use std::collections::{BTreeMap, VecDeque};
use std::time::{Duration, Instant};

use kafka_core::client::batches::{Event, FetchLimits, RequestId};

use super::RANGE_BYTES_MIN;
use super::ranges::{Limits, RangeRequest, Ranges};
use crate::wire::reads::Read;

/// A stream ends if its caller does not read for this long.
const UNUSED_MAX: Duration = Duration::from_secs(10);
/// It ends sooner without ranges, because its caller is then the limit, and if the caller reads elsewhere.
const SURPLUS_UNUSED_MAX: Duration = Duration::from_secs(1);

#[derive(Debug)]
pub(super) struct Stream {
    pub broker: i32,
    /// The ordinary read after which it began, with the offset after its result.
    pub origin: Read,
    pub ranges: Ranges,
    /// Several routes can wait for the same batches.
    pub waiting: BTreeMap<RequestId, Read>,
    /// Set once a read has passed it by, because no connection was open.
    pub needs_connections: bool,
    /// Set when one connection is enough again. The stream ends once its ranges are taken.
    pub is_ending: bool,
    /// Those of the latest read.
    limits: FetchLimits,
    used_at: Instant,
}

/// The order in which requests get a connection.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(super) enum Priority {
    /// A read waits for this range. The oldest read comes first, so that no partition starves.
    Awaited(RequestId),
    /// The stream that has the fewest bytes comes first.
    Ahead(usize),
}

impl Stream {
    pub(super) fn new(broker: i32, read: &Read, ranges: Ranges, now: Instant) -> Self {
        let mut origin = read.clone();
        origin.position.offset = ranges.next_offset();
        let waiting = BTreeMap::new();
        Self {
            broker,
            origin,
            ranges,
            waiting,
            needs_connections: false,
            is_ending: false,
            limits: read.limits,
            used_at: now,
        }
    }

    pub(super) fn add_read(&mut self, request_id: RequestId, read: Read) {
        self.limits = read.limits;
        self.needs_connections = false;
        self.waiting.insert(request_id, read);
    }

    /// The next range within the limits of the client and of the caller. The first ones need a read that waits.
    pub(super) fn next_request(&self, of_client: Limits) -> Option<(Priority, RangeRequest)> {
        if self.waiting.is_empty() && self.ranges.is_empty() {
            return None;
        }
        let FetchLimits { response_bytes, ahead_bytes, ahead_until } = self.limits;
        let request = self.ranges.next_request(Limits {
            range_bytes: of_client.range_bytes.min(response_bytes).min(ahead_bytes / 4).max(RANGE_BYTES_MIN),
            bytes_max: of_client.bytes_max.min(ahead_bytes),
            until: if self.is_ending { self.ranges.next_offset() } else { ahead_until },
            ..of_client
        })?;
        let priority = match self.waiting.first_key_value() {
            Some((oldest, _)) if request.offset == self.ranges.next_offset() => Priority::Awaited(*oldest),
            _ => Priority::Ahead(self.ranges.bytes()),
        };
        Some((priority, request))
    }

    /// Completes the waiting reads, if their batches have arrived.
    pub(super) fn deliver(&mut self, now: Instant, events: &mut VecDeque<Event>) {
        if self.waiting.is_empty() {
            return;
        }
        self.used_at = now;
        let offset = self.ranges.next_offset();
        if let Some(fetched) = self.ranges.take() {
            if offset == self.origin.position.offset {
                tracing::debug!(partition = %self.origin.partition, offset, "reading over several connections");
            }
            let request_ids = std::mem::take(&mut self.waiting).into_keys();
            events.extend(request_ids.map(|request_id| Event::Fetched { request_id, outcome: Ok(fetched.clone()) }));
        }
    }

    /// Whether the stream should end. `streams` are all streams of its client.
    pub(super) fn is_over<'a>(&self, mut streams: impl Iterator<Item = &'a Self>, now: Instant) -> bool {
        if self.ranges.is_empty() && (self.is_ending || self.ranges.next_offset() >= self.limits.ahead_until) {
            return true;
        }
        let unused_for = now.saturating_duration_since(self.used_at);
        let is_successor =
            |other: &Self| other.origin.partition == self.origin.partition && other.used_at > self.used_at;
        unused_for >= UNUSED_MAX
            || unused_for >= SURPLUS_UNUSED_MAX && (self.ranges.is_empty() || streams.any(is_successor))
    }
}

#[cfg(test)]
mod tests {
    use common::ids::{Partition, TopicName, TopicPartition};
    use kafka_core::batch::{Builder, Codec, RawRecord};
    use kafka_core::client::batches::{FetchPosition, Fetched};

    use super::*;

    const LIMITS: Limits =
        Limits { range_bytes: RANGE_BYTES_MIN, bytes_max: usize::MAX, used_bytes: 0, until: i64::MAX };

    /// A batch with one large record, of a long log.
    fn fetched(offset: i64) -> Fetched {
        let mut builder = Builder::new(Codec::None);
        builder.push(&RawRecord { offset, timestamp_ms: 0, body: &vec![0; RANGE_BYTES_MIN] });
        let batches = builder.finish(offset, 0).unwrap().bytes().clone();
        Fetched { batches, last_stable_offset: 1_000, ..Fetched::default() }
    }

    fn waiting_stream(partition: u32, now: Instant) -> Stream {
        let position = FetchPosition { offset: 0, leader_epoch: None, returns_at_end: false };
        let mut read = Read::new(TopicPartition::new(TopicName::new("t").unwrap(), Partition(partition)), position);
        read.limits = FetchLimits::NONE;
        let mut stream = Stream::new(1, &read, Ranges::after(&fetched(0)).unwrap(), now);
        stream.add_read(RequestId(partition.into()), read);
        stream
    }

    #[test]
    fn streams_take_turns_on_a_single_connection() {
        let now = Instant::now();
        let mut streams = [0, 1, 2].map(|partition| waiting_stream(partition, now));
        for request_id in 3..33 {
            let requests = streams.iter_mut().filter_map(|stream| Some((stream.next_request(LIMITS)?, stream)));
            let ((_, request), stream) = requests.min_by_key(|((priority, _), _)| *priority).unwrap();
            stream.ranges.on_sent(request);
            assert!(stream.ranges.on_received(request, fetched(request.offset)));
            stream.deliver(now, &mut VecDeque::new());
            stream.add_read(RequestId(request_id), stream.origin.clone());
        }
        assert_eq!(streams.map(|stream| stream.ranges.next_offset()), [11; 3]);
    }

    #[test]
    fn a_stream_frees_its_memory_soon_if_its_partition_is_read_elsewhere() {
        let start = Instant::now();
        let mut abandoned = waiting_stream(0, start);
        abandoned.ranges.on_sent(abandoned.next_request(LIMITS).unwrap().1);
        let now = start + SURPLUS_UNUSED_MAX;
        let is_over = |partition| abandoned.is_over([&abandoned, &waiting_stream(partition, now)].into_iter(), now);
        assert_eq!([0, 1].map(is_over), [true, false]);
    }
}
