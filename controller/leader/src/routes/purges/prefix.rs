//! Reads and deletes the first batches of many partitions at once. Blocks.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::ops::Range;
use std::time::{Duration, Instant};

use common::ids::TopicPartition;
use common::reason::Side;
use kafka_core::batch::Batch;
use kafka_core::client::batch_cursor::{BatchCursor, LogBatch};
use kafka_core::client::batches::{BatchClient, Event, Fetched, LogOperation, RequestId};
use kafka_core::client::reader::{Budget, Cancellation, Reader};
use kafka_core::error::{Error, ErrorKind};

/// The time limit of one call.
pub(super) const TIMEOUT: Duration = Duration::from_secs(3);
const POLL: Duration = Duration::from_millis(50);

/// The accepted batches at the beginning of a range.
pub(super) struct Prefix {
    pub end: i64,
    /// Why it ends before the range does. `None` also if the budget was exhausted.
    pub obstacle: Option<Obstacle>,
}

#[derive(Clone)]
pub(super) enum Obstacle {
    OtherBatch,
    Failed(Error),
}

/// Reads each range up to the first batch of records that is not accepted.
pub(super) fn read(
    reader: &Reader,
    cancellation: &Cancellation,
    side: Side,
    ranges: &BTreeMap<TopicPartition, Range<i64>>,
    accepts: impl FnMut(&TopicPartition, &Batch) -> bool,
) -> BTreeMap<TopicPartition, Prefix> {
    let budget = Budget { run_timeout: Some(TIMEOUT), cancellation: cancellation.clone(), ..Budget::default() };
    let accepts = &RefCell::new(accepts);
    let searches = ranges.iter().map(|(partition, offsets)| {
        read_partition(reader, side, partition, offsets.clone(), move |batch: &Batch| {
            (*accepts.borrow_mut())(partition, batch)
        })
    });
    let prefixes = reader.run(&budget, searches);
    ranges.keys().cloned().zip(prefixes).collect()
}

/// Deletes the records before these offsets at the target. Returns the errors.
pub(super) fn delete<'a>(
    mut client: Box<dyn BatchClient>,
    ends: impl Iterator<Item = (&'a TopicPartition, i64)>,
) -> BTreeMap<TopicPartition, Error> {
    let mut in_flight = BTreeMap::new();
    for (id, (partition, before)) in (1..).map(RequestId).zip(ends) {
        client.send_log_operation(id, partition, LogOperation::Delete { before });
        in_flight.insert(id, partition.clone());
    }
    let mut errors = BTreeMap::new();
    let deadline = Instant::now() + TIMEOUT;
    while !in_flight.is_empty() && Instant::now() < deadline {
        if let Some(Event::Written { request_id, outcome }) = client.poll(POLL) {
            errors.extend(in_flight.remove(&request_id).zip(outcome.err()));
        }
    }
    let timed_out = Error::new(ErrorKind::Unreachable, "no response to DeleteRecords");
    errors.extend(in_flight.into_values().map(|partition| (partition, timed_out.clone())));
    errors
}

async fn read_partition(
    reader: &Reader,
    side: Side,
    partition: &TopicPartition,
    mut remaining: Range<i64>,
    accepts: impl Fn(&Batch) -> bool,
) -> Prefix {
    while !remaining.is_empty() {
        let fetched = reader.read_or_end(side, partition, remaining.clone()).await;
        match fetched.and_then(|fetched| prefix_of(fetched, remaining.clone(), &accepts)) {
            Ok(Prefix { end, obstacle: None }) if end > remaining.start => remaining.start = end,
            Ok(prefix) => return prefix,
            Err(error) if error.kind == ErrorKind::BudgetExhausted => break,
            Err(error) => return Prefix { end: remaining.start, obstacle: Some(Obstacle::Failed(error)) },
        }
    }
    Prefix { end: remaining.start.min(remaining.end), obstacle: None }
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
