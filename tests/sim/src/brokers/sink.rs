//! One process's producer. Reports the records that it writes to the target to the checks.

use std::collections::BTreeMap;

use common::ids::TopicPartition;
use kafka_core::client::record::{PartitionIndex, Record};
use kafka_core::client::sink::{Delivery, Sink};
use kafka_core::error::{Error, ErrorKind};
use kafka_core::fake::{FakeCluster, FakeSink};

use super::{Direction, View};

/// A producer that may be disconnected. Then nothing is written or acknowledged.
pub struct ViewedSink {
    view: View,
    direction: Direction,
    /// Taken on drop.
    inner: Option<FakeSink>,
    open: BTreeMap<PartitionIndex, TopicPartition>,
    /// All partitions for which it was opened.
    written: Vec<TopicPartition>,
}

impl ViewedSink {
    pub(super) fn new(view: View, cluster: &str, inner: FakeSink) -> Self {
        Self {
            view,
            direction: Direction::with_target(cluster),
            inner: Some(inner),
            open: BTreeMap::new(),
            written: Vec::new(),
        }
    }

    fn inner(&mut self) -> &mut FakeSink {
        self.inner.as_mut().expect("it is there until it is dropped")
    }

    fn target(&self) -> &FakeCluster {
        self.view.brokers.cluster(self.direction.target())
    }

    fn ends(&self) -> Vec<i64> {
        let end = |place: &TopicPartition| self.target().end(place.topic.as_str(), place.partition.0).0;
        self.written.iter().map(end).collect()
    }

    /// Reports records that were written since `before` to the checks.
    fn tell(&self, before: &[i64]) {
        let process = &self.view.process;
        for (place, before) in self.written.iter().zip(before) {
            for record in self.target().records_from(place.topic.as_str(), place.partition.0, *before) {
                self.view.brokers.copies_of(self.direction).arrived(process, place, &record);
            }
        }
    }
}

impl Sink for ViewedSink {
    fn open(&mut self, slot: PartitionIndex, target: &TopicPartition) -> Result<(), Error> {
        self.open.insert(slot, target.clone());
        if !self.written.contains(target) {
            self.written.push(target.clone());
        }
        self.inner().open(slot, target)
    }

    fn close(&mut self, slot: PartitionIndex) {
        self.inner().close(slot);
    }

    fn produce(&mut self, slot: PartitionIndex, record: &Record<'_>) -> Result<(), Error> {
        let place = &self.open[&slot];
        self.view.brokers.copies_of(self.direction).produced(&self.view.process, place);
        if self.view.brokers.is_stalled(place) {
            self.view.brokers.world.bit("target-stall");
        }
        self.inner().produce(slot, record)
    }

    fn serve(&mut self, deliveries: &mut Vec<Delivery>) {
        if self.inner().outstanding() > 0 && self.view.reach(self.direction.target()).is_err() {
            return;
        }
        let (before, told) = (self.ends(), deliveries.len());
        self.inner().serve(deliveries);
        self.tell(&before);
        let refused = |delivery: &&Delivery| {
            delivery.outcome.is_err_and(|kind| !matches!(kind, ErrorKind::Purged | ErrorKind::ProducerFatal))
        };
        for delivery in deliveries[told..].iter().filter(refused) {
            self.view.brokers.world.bit("refused-record");
            if let Some(place) = self.open.get(&delivery.slot) {
                self.view.brokers.copies_of(self.direction).refused(&self.view.process, place);
            }
        }
    }

    fn outstanding(&self) -> usize {
        self.inner.as_ref().map_or(0, Sink::outstanding)
    }

    fn purge(&mut self) {
        let before = self.ends();
        self.inner().purge();
        self.tell(&before);
    }
}

impl Drop for ViewedSink {
    /// Records that a dying process has sent may still arrive.
    fn drop(&mut self) {
        let before = self.ends();
        drop(self.inner.take());
        self.tell(&before);
    }
}
