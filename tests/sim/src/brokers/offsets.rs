//! One process's access to the offsets of groups. Reports each read and commit to the checks.

use common::ids::{TopicName, TopicPartition};
use kafka_core::client::offsets::{GroupOffset, OffsetStore};
use kafka_core::error::{Error, ErrorKind};
use kafka_core::fake::CommitFault;

use super::{Direction, View};
use crate::checks::copies::rank;
use crate::scenario::Scenario;
use crate::world::lock;

/// An offset store that may be unreachable, and whose commits may fail.
pub struct ViewedOffsets {
    pub(super) view: View,
    pub(super) cluster: String,
    pub(super) inner: Box<dyn OffsetStore>,
}

impl ViewedOffsets {
    fn direction(&self) -> Direction {
        Direction::with_source(&self.cluster)
    }

    /// How the next commit fails, if it does.
    fn fault(&self) -> Option<CommitFault> {
        let brokers = &self.view.brokers;
        let mut trouble = lock(&brokers.trouble);
        let rate = trouble.commits;
        if !trouble.dice.hits(rate) {
            return None;
        }
        let fault = trouble.dice.pick(&[CommitFault::Lost, CommitFault::Unknown, CommitFault::Late])?;
        brokers.world.bit("commit-fault");
        brokers.set_unwell(&self.view.process.host);
        if fault == CommitFault::Late {
            let due = brokers.world.now() + trouble.dice.millis(50, 4_000);
            trouble.late_at.get_or_insert(due);
        }
        Some(fault)
    }
}

impl OffsetStore for ViewedOffsets {
    fn read(&mut self, places: &[(&str, &TopicPartition)]) -> Vec<Result<Option<GroupOffset>, Error>> {
        if let Err(error) = self.view.reach(&self.cluster) {
            return vec![Err(error); places.len()];
        }
        let offsets = self.inner.read(places);
        let mut copies = self.view.brokers.copies_of(self.direction());
        for ((_, partition), offset) in places.iter().zip(&offsets) {
            if let Ok(offset) = offset {
                copies.read(&self.view.process, partition, offset.as_ref());
            }
        }
        offsets
    }

    fn commit(&mut self, offsets: &[(&str, &TopicPartition, GroupOffset)]) -> Vec<Result<(), Error>> {
        if offsets.is_empty() {
            return Vec::new();
        }
        if let Err(error) = self.view.reach(&self.cluster) {
            return vec![Err(error); offsets.len()];
        }
        let fault = self.fault();
        let source = self.view.brokers.cluster(&self.cluster);
        fault.into_iter().for_each(|fault| source.fail_commit(fault));
        let stored = |(group, place, _): &(&str, &TopicPartition, GroupOffset)| {
            source.group_offset(group, place.topic.as_str(), place.partition.0)
        };
        let before: Vec<Option<GroupOffset>> = offsets.iter().map(stored).collect();
        let outcomes = self.inner.commit(offsets);
        let mut copies = self.view.brokers.copies_of(self.direction());
        for (((group, partition, offset), before), outcome) in offsets.iter().zip(&before).zip(&outcomes) {
            let is_stored = match outcome {
                Ok(()) => true,
                Err(error) => error.kind == ErrorKind::Unreachable && fault == Some(CommitFault::Unknown),
            };
            if let Some(earlier) =
                before.as_ref().filter(|before| is_stored && rank(before).is_some() && rank(before) < rank(offset))
            {
                self.view.brokers.stored_over(group, partition, earlier);
            }
            if fault == Some(CommitFault::Late) && before.is_none() {
                copies.claims_late(partition);
            }
            if self.direction() == Direction::Reverse || self.view.brokers.world.scenario() == Scenario::Rolling {
                // The log also has the copies of the opposite route, which the workload has not reported.
                copies.skipped(partition, source.end(partition.topic.as_str(), partition.partition.0).0);
            }
            if is_stored {
                copies.stored(&self.view.process, partition, offset, before.as_ref(), outcome.is_ok());
            }
        }
        outcomes
    }

    fn read_all(&mut self, group: &str) -> Result<Vec<(TopicPartition, GroupOffset)>, Error> {
        self.view.reach(&self.cluster)?;
        self.inner.read_all(group)
    }

    fn renew(&mut self, group: &str, topic: &TopicName) -> Result<(), Error> {
        self.inner.renew(group, topic)
    }
}
