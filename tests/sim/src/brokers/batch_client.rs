//! One process's connections for whole batches. Reports the records that it writes to the target to the checks.

use std::collections::BTreeMap;
use std::time::Duration;

use common::ids::TopicPartition;
use common::reason::Side;
use kafka_core::batch::SequencedBatch;
use kafka_core::client::batches::{BatchClient, Event, FetchPosition, LogOperation, RequestId};
use kafka_core::error::{Error, ErrorKind};
use kafka_core::fake::FakeBatchClient;
use tokio::time::Instant;

use super::{Direction, Process, View};

/// The simulated clock stands still during a blocking call, so the deadline of such a read never passes. The read fails
/// instead once the timeouts of its polls add up to this.
const BLOCKED_MAX: Duration = Duration::from_secs(60);

/// Connections that may be cut.
pub struct ViewedBatchClient {
    view: View,
    /// The cluster of `Side::Source`. A client that only reads has the same one on both sides.
    source: String,
    direction: Direction,
    inner: FakeBatchClient,
    /// All partitions that it has written.
    written: Vec<TopicPartition>,
    /// The partitions of the batches without an answer.
    in_flight: BTreeMap<RequestId, TopicPartition>,
    last_fetch: Option<RequestId>,
    /// The simulated time of the last poll.
    polled_at: Instant,
    /// The sum of the timeouts of the polls that have returned nothing at that time.
    blocked: Duration,
}

impl ViewedBatchClient {
    pub(super) fn new(view: View, source: &str, target: &str, inner: FakeBatchClient) -> Self {
        Self {
            view,
            source: source.to_owned(),
            direction: Direction::with_target(target),
            inner,
            written: Vec::new(),
            in_flight: BTreeMap::new(),
            last_fetch: None,
            polled_at: Instant::now(),
            blocked: Duration::ZERO,
        }
    }

    /// Fails the last fetch if its caller has been blocked for `BLOCKED_MAX`.
    fn time_out_blocked_fetch(&mut self) -> Option<Event> {
        if self.polled_at != Instant::now() {
            self.polled_at = Instant::now();
            self.blocked = Duration::ZERO;
        }
        if self.blocked < BLOCKED_MAX {
            return None;
        }
        let request_id = self.last_fetch.take()?;
        self.inner.cancel(request_id);
        Some(Event::Fetched { request_id, outcome: Err(Error::new(ErrorKind::Unreachable, "no response")) })
    }

    /// Reports a batch that the target has not stored.
    fn report_failure(&mut self, event: &Event) {
        if let Event::Written { request_id, outcome } = event
            && let Some(place) = self.in_flight.remove(request_id)
            && let Err(error) = outcome
        {
            let mut copies = self.view.brokers.copies_of(self.direction);
            if matches!(error.kind, ErrorKind::InvalidRecord | ErrorKind::RecordTooLarge) {
                self.view.brokers.world.bit("refused-record");
                copies.refused(&self.view.process, &place);
            } else {
                copies.failed(&self.view.process, &place, error);
            }
        }
    }

    /// Lets the connections work, and reports the records that arrive meanwhile as those of `process`.
    fn watch<T>(
        &mut self,
        process: &Process,
        places: &[TopicPartition],
        work: impl FnOnce(&mut FakeBatchClient) -> T,
    ) -> T {
        let target = self.view.brokers.cluster(self.direction.target()).clone();
        let end = |place: &TopicPartition| target.end(place.topic.as_str(), place.partition.0).0;
        let before: Vec<i64> = places.iter().map(end).collect();
        let result = work(&mut self.inner);
        for (place, before) in places.iter().zip(before) {
            let records = target.records_from(place.topic.as_str(), place.partition.0, before);
            // Only fillers have no value.
            for record in records.into_iter().filter(|record| record.value.is_some()) {
                self.view.brokers.copies_of(self.direction).arrived(process, place, &record);
            }
        }
        result
    }
}

impl BatchClient for ViewedBatchClient {
    fn fetch(&mut self, request_id: RequestId, side: Side, partition: &TopicPartition, from: FetchPosition) {
        self.last_fetch = Some(request_id);
        self.inner.fetch(request_id, side, partition, from);
    }

    fn cancel(&mut self, request_id: RequestId) {
        self.inner.cancel(request_id);
    }

    fn write(&mut self, request_id: RequestId, target: &TopicPartition, batch: SequencedBatch) {
        // The leader's check of a cluster and a journal have no copies.
        if target.topic.is_internal() {
            return self.inner.write(request_id, target, batch);
        }
        self.view.brokers.copies_of(self.direction).produced(&self.view.process, target);
        if self.view.brokers.is_stalled(target) {
            self.view.brokers.world.bit("target-stall");
        }
        if !self.written.contains(target) {
            self.written.push(target.clone());
            self.view.brokers.writes_in_batches(self.direction, target);
        }
        self.in_flight.insert(request_id, target.clone());
        self.inner.write(request_id, target, batch);
    }

    fn send_log_operation(&mut self, request_id: RequestId, target: &TopicPartition, operation: LogOperation) {
        if !target.topic.is_internal() {
            self.view.brokers.copies_of(self.direction).produced(&self.view.process, target);
        }
        self.inner.send_log_operation(request_id, target, operation);
    }

    fn poll(&mut self, wait: Duration) -> Option<Event> {
        if let Some(timed_out) = self.time_out_blocked_fetch() {
            return Some(timed_out);
        }
        let mut cut = Vec::new();
        for (side, cluster) in [(Side::Source, self.source.as_str()), (Side::Target, self.direction.target())] {
            if self.inner.waits_for(side) && self.view.reach(cluster).is_err() {
                cut.push(side);
            }
        }
        self.inner.set_cut(cut);
        if self.inner.has_late() {
            // Batches of earlier connections belong to nobody any more.
            let network = Process { host: "network".to_owned(), number: 0 };
            let all = self.view.brokers.written_in_batches(self.direction);
            self.watch(&network, &all, FakeBatchClient::serve_late);
        }
        let event = if self.inner.has_writes() {
            let (process, written) = (self.view.process.clone(), self.written.clone());
            self.watch(&process, &written, FakeBatchClient::poll_own)
        } else {
            self.inner.poll_own()
        };
        if event.is_none() {
            self.blocked += wait;
        }
        event.inspect(|event| self.report_failure(event))
    }

    fn limit_source_fetch_bytes(&mut self, bytes: Option<usize>) {
        self.inner.limit_source_fetch_bytes(bytes);
    }

    fn last_error(&self, side: Side) -> Option<&str> {
        self.inner.last_error(side)
    }

    /// For some of the workers, so that both ways of writing meet all faults.
    fn has_high_target_latency(&self) -> bool {
        self.view.process.host.as_str().ends_with(['1', '3'])
    }
}

impl Drop for ViewedBatchClient {
    /// Batches that a dying process has sent may still arrive.
    fn drop(&mut self) {
        let (process, written) = (self.view.process.clone(), self.written.clone());
        self.watch(&process, &written, FakeBatchClient::disconnect);
    }
}
