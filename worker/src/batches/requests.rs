//! The open requests of a relay, and the partitions that they belong to.

use std::collections::BTreeMap;
use std::time::Duration;

use common::ids::TopicPartition;
use common::reason::Side;
use kafka::batch::Stamped;
use kafka::client::batches::{BatchClient, Event, FetchPosition, RequestId};
use kafka::client::record::Slot;

pub(super) struct Requests<R> {
    relay: R,
    open: BTreeMap<RequestId, Slot>,
    /// How many request_ids were used.
    request_ids: u64,
}

impl<R: BatchClient> Requests<R> {
    pub(super) fn new(relay: R) -> Self {
        Self { relay, open: BTreeMap::new(), request_ids: 0 }
    }

    pub(super) fn batch_client(&self) -> &R {
        &self.relay
    }

    /// The id that the next request gets.
    pub(super) fn next_ticket(&self) -> RequestId {
        RequestId(self.request_ids + 1)
    }

    fn begin(&mut self, slot: Slot) -> RequestId {
        let id = self.next_ticket();
        self.request_ids += 1;
        self.open.insert(id, slot);
        id
    }

    pub(super) fn fetch(
        &mut self,
        slot: Slot,
        side: Side,
        partition: &TopicPartition,
        from: FetchPosition,
    ) -> RequestId {
        let id = self.begin(slot);
        self.relay.fetch(id, side, partition, from);
        id
    }

    pub(super) fn write(&mut self, slot: Slot, target: &TopicPartition, batch: Stamped) {
        let id = self.begin(slot);
        self.relay.write(id, target, batch);
    }

    /// Gives up a fetch, if there is one.
    pub(super) fn cancel(&mut self, id: Option<RequestId>) {
        if let Some(id) = id {
            self.relay.cancel(id);
            self.open.remove(&id);
        }
    }

    /// The next answer to an open request. Waits for up to `wait`. `room` is the size in bytes that further answers of the source may have,
    /// if it is limited.
    pub(super) fn poll(&mut self, mut wait: Duration, room: Option<usize>) -> Option<(Slot, Event)> {
        self.relay.pause_source(room == Some(0));
        self.relay.limit_source(room);
        loop {
            let event = self.relay.poll(std::mem::take(&mut wait))?;
            let (Event::Fetched { request_id: id, .. } | Event::Written { request_id: id, .. }) = &event;
            if let Some(slot) = self.open.remove(id) {
                return Some((slot, event));
            }
        }
    }
}
