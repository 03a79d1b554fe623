//! One process's consumer.

use std::time::Duration;

use common::ids::TopicPartition;
use common::offsets::Position;
use kafka_core::client::record::PartitionIndex;
use kafka_core::client::source::{Polled, Source};
use kafka_core::error::{Error, ErrorKind};
use kafka_core::fake::FakeSource;

use super::View;

/// A consumer that may be disconnected. It reports this once and then returns nothing.
pub struct ViewedSource {
    view: View,
    cluster: String,
    inner: FakeSource,
    has_told: bool,
}

impl ViewedSource {
    pub(super) fn new(view: View, cluster: &str, inner: FakeSource) -> Self {
        Self { view, cluster: cluster.to_owned(), inner, has_told: false }
    }
}

impl Source for ViewedSource {
    fn assign(&mut self, assignments: &[(PartitionIndex, TopicPartition, Position)]) -> Result<(), Error> {
        self.inner.assign(assignments)
    }

    fn unassign(&mut self, slots: &[PartitionIndex]) -> Result<(), Error> {
        self.inner.unassign(slots)
    }

    fn pause(&mut self, slot: PartitionIndex) -> Result<(), Error> {
        self.inner.pause(slot)
    }

    fn resume(&mut self, slot: PartitionIndex) -> Result<(), Error> {
        self.inner.resume(slot)
    }

    fn poll(&mut self, wait: Duration) -> Option<Polled<'_>> {
        if let Err(error) = self.view.reach(&self.cluster) {
            let is_news = !std::mem::replace(&mut self.has_told, true);
            return is_news.then_some(Polled::Failed { slot: None, error });
        }
        self.has_told = false;
        let polled = self.inner.poll(wait);
        if let Some(Polled::Failed { error, .. }) = &polled
            && error.kind == ErrorKind::TopicDenied
        {
            self.view.brokers.world.bit("topic-denied");
        }
        polled
    }
}
