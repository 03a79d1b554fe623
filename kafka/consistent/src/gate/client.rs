//! The gate as the client of its lane.

use std::time::{Duration, Instant};

use common::ids::TopicPartition;
use common::reason::Side;
use kafka_core::batch::{Codec, SequencedBatch};
use kafka_core::client::batches::{BatchClient, Event, FetchLimits, FetchPosition, LogOperation, RequestId};

use super::{Gate, LaneFetch, OWN_REQUEST, Phase, Purpose};

impl<C: BatchClient> BatchClient for Gate<C> {
    fn fetch(&mut self, request_id: RequestId, side: Side, partition: &TopicPartition, from: FetchPosition) {
        self.client.fetch(request_id, side, partition, from);
    }

    /// A lane lets only the fetches for new records read ahead.
    fn fetch_up_to(
        &mut self,
        id: RequestId,
        side: Side,
        partition: &TopicPartition,
        position: FetchPosition,
        limits: FetchLimits,
    ) {
        let index = match self.partitions.binary_search(partition) {
            Ok(index) if side == Side::Source && limits.ahead_bytes > 0 => index,
            _ => return self.client.fetch_up_to(id, side, partition, position, limits),
        };
        let member = &mut self.members[index];
        member.fetch = Some(LaneFetch { id, position, limits, passed_as: None });
        member.offset = position.offset;
        self.waiting.insert(id, index);
        if let Phase::Holding(holding) = &mut self.phase
            && !holding.hold.on_partition_fetch(index, position)
        {
            self.restart("a partition continues at another offset");
        }
        self.serve(index);
    }

    fn connect(&mut self, side: Side, partition: &TopicPartition) {
        self.client.connect(side, partition);
    }

    fn cancel(&mut self, request_id: RequestId) {
        let Some(index) = self.waiting.remove(&request_id) else { return self.client.cancel(request_id) };
        if let Some(id) = self.members[index].fetch.take().and_then(|fetch| fetch.passed_as) {
            self.requests.remove(&id);
            self.client.cancel(id);
        }
    }

    fn write(&mut self, request_id: RequestId, target: &TopicPartition, batch: SequencedBatch) {
        self.client.write(request_id, target, batch);
    }

    fn send_log_operation(&mut self, request_id: RequestId, target: &TopicPartition, operation: LogOperation) {
        self.client.send_log_operation(request_id, target, operation);
    }

    fn poll(&mut self, mut wait: Duration) -> Option<Event> {
        while self.events.is_empty() {
            let event = self.client.poll(std::mem::take(&mut wait))?;
            if event.request_id().0 & OWN_REQUEST == 0 {
                return Some(event);
            }
            match (self.requests.remove(&event.request_id()), event) {
                (Some(Purpose::Pass(index)), Event::Fetched { outcome, .. }) => {
                    let member = &mut self.members[index];
                    member.end = outcome.as_ref().map_or(member.end, |fetched| fetched.last_stable_offset);
                    self.complete(index, outcome);
                }
                (Some(Purpose::Read(index)), Event::Fetched { outcome, .. }) => self.on_read(index, outcome),
                (Some(Purpose::Append), Event::Written { outcome, .. }) => self.on_appended(outcome),
                _ => {}
            }
        }
        self.events.pop_front()
    }

    fn limit_source_fetch_bytes(&mut self, bytes: Option<usize>) {
        self.client.limit_source_fetch_bytes(bytes);
    }

    fn last_error(&self, side: Side) -> Option<&str> {
        self.client.last_error(side)
    }

    fn delay(&self, request_id: RequestId) -> Option<(Instant, &str)> {
        match self.sent_as(request_id) {
            Some((id, _)) => self.client.delay(id),
            None => self.stall.as_ref().map(|(since, why)| (*since, &**why)),
        }
    }

    fn at_end_as_of(&self, request_id: RequestId, now: Instant) -> Option<Instant> {
        let (id, has_same_offset) = self.sent_as(request_id)?;
        self.client.at_end_as_of(id, now).filter(|_| has_same_offset)
    }

    fn target_codec(&self) -> Option<Codec> {
        self.client.target_codec()
    }

    fn has_high_target_latency(&self) -> bool {
        self.client.has_high_target_latency()
    }

    fn throttled_until(&self, side: Side) -> Option<Instant> {
        self.client.throttled_until(side)
    }
}

impl<C> Gate<C> {
    /// The request at the source on which a fetch of the lane depends, and whether it is for the same offset.
    fn sent_as(&self, request_id: RequestId) -> Option<(RequestId, bool)> {
        let Some(&index) = self.waiting.get(&request_id) else { return Some((request_id, true)) };
        let fetch = self.members[index].fetch?;
        match &self.phase {
            Phase::Holding(holding) => {
                Some((holding.fetches[index]?, holding.hold.cut.position(index) == fetch.position.offset))
            }
            _ => Some((fetch.passed_as?, true)),
        }
    }
}
