//! Reads and deletes the first batches of many partitions at once. Blocks.

use std::collections::BTreeMap;
use std::ops::Range;
use std::time::{Duration, Instant};

use common::ids::TopicPartition;
use common::reason::Side;
use kafka::batch::Batch;
use kafka::client::batch_cursor::{BatchCursor, LogBatch};
use kafka::client::batches::{BatchClient, Event, FetchPosition, Fetched, LogOperation, RequestId};
use kafka::error::{Error, ErrorKind};

/// The time limit of one call.
pub(super) const TIMEOUT: Duration = Duration::from_secs(3);
/// How many partitions are read at a time.
const FETCHES_MAX: usize = 256;
const POLL: Duration = Duration::from_millis(50);

pub(super) struct PrefixClient {
    client: Box<dyn BatchClient>,
    requests: u64,
}

/// The accepted batches at the beginning of a range.
pub(super) struct Prefix {
    pub end: i64,
    /// Why it ends before the range does. `None` also if the time was up.
    pub obstacle: Option<Obstacle>,
}

#[derive(Clone)]
pub(super) enum Obstacle {
    OtherBatch,
    Failed(Error),
}

impl PrefixClient {
    pub fn new(client: Box<dyn BatchClient>) -> Self {
        Self { client, requests: 0 }
    }

    /// Reads each range up to the first batch of records that is not accepted.
    pub fn read(
        &mut self,
        side: Side,
        ranges: &BTreeMap<TopicPartition, Range<i64>>,
        mut accepts: impl FnMut(&TopicPartition, &Batch) -> bool,
    ) -> BTreeMap<TopicPartition, Prefix> {
        let empty = ranges.values().map(|range| Prefix { end: range.start.min(range.end), obstacle: None });
        let mut prefixes = BTreeMap::from_iter(ranges.keys().cloned().zip(empty));
        let mut to_read = Vec::from_iter(ranges.keys().filter(|partition| !ranges[partition].is_empty()));
        let mut in_flight = BTreeMap::new();
        let deadline = Instant::now() + TIMEOUT;
        while !(to_read.is_empty() && in_flight.is_empty()) {
            while in_flight.len() < FETCHES_MAX
                && let Some(partition) = to_read.pop()
            {
                let id = self.next_id();
                let position =
                    FetchPosition { offset: prefixes[partition].end, leader_epoch: None, returns_at_end: true };
                self.client.fetch(id, side, partition, position);
                in_flight.insert(id, partition);
            }
            let Some(event) = self.next_event(deadline) else { break };
            let Event::Fetched { request_id, outcome } = event else { continue };
            let Some(partition) = in_flight.remove(&request_id) else { continue };
            let remaining = prefixes[partition].end..ranges[partition].end;
            let prefix = outcome
                .and_then(|fetched| prefix_of(fetched, remaining.clone(), |batch| accepts(partition, batch)))
                .unwrap_or_else(|error| Prefix { end: remaining.start, obstacle: Some(Obstacle::Failed(error)) });
            if prefix.obstacle.is_none() && (remaining.start + 1..remaining.end).contains(&prefix.end) {
                to_read.push(partition);
            }
            prefixes.insert(partition.clone(), prefix);
        }
        for id in in_flight.into_keys() {
            self.client.cancel(id);
        }
        prefixes
    }

    /// Deletes the records before these offsets at the target. Returns the errors.
    pub fn delete<'a>(
        &mut self,
        ends: impl Iterator<Item = (&'a TopicPartition, i64)>,
    ) -> BTreeMap<TopicPartition, Error> {
        let mut in_flight = BTreeMap::new();
        for (partition, before) in ends {
            let id = self.next_id();
            self.client.send_log_operation(id, partition, LogOperation::Delete { before });
            in_flight.insert(id, partition.clone());
        }
        let mut errors = BTreeMap::new();
        let deadline = Instant::now() + TIMEOUT;
        while !in_flight.is_empty()
            && let Some(event) = self.next_event(deadline)
        {
            if let Event::Written { request_id, outcome } = event {
                errors.extend(in_flight.remove(&request_id).zip(outcome.err()));
            }
        }
        let timed_out = Error::new(ErrorKind::Unreachable, "no response to DeleteRecords");
        errors.extend(in_flight.into_values().map(|partition| (partition, timed_out.clone())));
        errors
    }

    fn next_id(&mut self) -> RequestId {
        self.requests += 1;
        RequestId(self.requests)
    }

    fn next_event(&mut self, deadline: Instant) -> Option<Event> {
        while Instant::now() < deadline {
            if let Some(event) = self.client.poll(POLL) {
                return Some(event);
            }
        }
        None
    }
}

fn prefix_of(fetched: Fetched, offsets: Range<i64>, mut accepts: impl FnMut(&Batch) -> bool) -> Result<Prefix, Error> {
    let mut cursor = BatchCursor::new(offsets.clone());
    cursor.load(fetched);
    while let Some(LogBatch { batch, is_visible }) = cursor.next_loaded()? {
        if is_visible && !accepts(&batch) {
            return Ok(Prefix {
                end: batch.header.base_offset.max(offsets.start),
                obstacle: Some(Obstacle::OtherBatch),
            });
        }
    }
    Ok(Prefix { end: cursor.position().min(offsets.end), obstacle: None })
}
