//! Reads from an in-memory cluster.

use std::collections::BTreeMap;
use std::ops::Bound;
use std::sync::Arc;
use std::time::Duration;

use common::ids::TopicPartition;
use common::offsets::{LeaderEpoch, NextOffset, Position};

use crate::client::record::PartitionIndex;
use crate::client::source::{Polled, Source};
use crate::error::{Error, ErrorKind};
use crate::fake::cluster::FakeCluster;
use crate::fake::log::{Found, StoredRecord};
use crate::fake::state::{State, error};

/// A consumer of an in-memory cluster. `poll` never waits.
#[derive(Debug)]
pub struct FakeSource {
    cluster: FakeCluster,
    readings: BTreeMap<PartitionIndex, Reading>,
    /// The last served slot. The next slot has the next turn.
    last: PartitionIndex,
    current: Option<Arc<StoredRecord>>,
    has_told_unreachable: bool,
}

#[derive(Debug)]
struct Reading {
    topic_partition: TopicPartition,
    position: i64,
    leader_epoch: Option<LeaderEpoch>,
    is_paused: bool,
    is_deaf: bool,
    has_failed: bool,
    /// The last reported end.
    end_told: Option<i64>,
}

/// The result of one partition's turn.
enum Turn {
    Record(Arc<StoredRecord>),
    End(NextOffset),
    Failed(Error),
}

impl FakeSource {
    pub(super) fn new(cluster: FakeCluster) -> Self {
        let readings = BTreeMap::new();
        let last = PartitionIndex(u16::MAX);
        Self { cluster, readings, last, current: None, has_told_unreachable: false }
    }

    /// Stops a slot silently until it is assigned again, like the real client when two of its barriers cross.
    pub fn lose_track(&mut self, slot: PartitionIndex) {
        if let Some(reading) = self.readings.get_mut(&slot) {
            reading.is_deaf = true;
        }
    }
}

impl Source for FakeSource {
    fn assign(&mut self, assignments: &[(PartitionIndex, TopicPartition, Position)]) -> Result<(), Error> {
        for (slot, topic_partition, position) in assignments {
            let reading = Reading {
                topic_partition: topic_partition.clone(),
                position: position.next_offset.0,
                leader_epoch: position.leader_epoch,
                is_paused: false,
                is_deaf: false,
                has_failed: false,
                end_told: None,
            };
            self.readings.insert(*slot, reading);
        }
        Ok(())
    }

    fn unassign(&mut self, slots: &[PartitionIndex]) -> Result<(), Error> {
        self.readings.retain(|slot, _| !slots.contains(slot));
        Ok(())
    }

    fn pause(&mut self, slot: PartitionIndex) -> Result<(), Error> {
        if let Some(reading) = self.readings.get_mut(&slot) {
            reading.is_paused = true;
        }
        Ok(())
    }

    fn resume(&mut self, slot: PartitionIndex) -> Result<(), Error> {
        if let Some(reading) = self.readings.get_mut(&slot) {
            reading.is_paused = false;
            // The real client restarts its fetcher and reports the end again (rd_kafka_toppar_fetch_decide).
            reading.end_told = None;
        }
        Ok(())
    }

    fn poll(&mut self, _wait: Duration) -> Option<Polled<'_>> {
        let state = self.cluster.state();
        if let Err(error) = state.reach() {
            let is_news = !std::mem::replace(&mut self.has_told_unreachable, true);
            return is_news.then_some(Polled::Failed { slot: None, error });
        }
        self.has_told_unreachable = false;
        let (slot, turn) = {
            let before = (Bound::Unbounded, Bound::Included(self.last));
            let mut turns: Vec<(PartitionIndex, &mut Reading)> =
                self.readings.iter_mut().map(|(&at, it)| (at, it)).collect();
            let split = turns.partition_point(|(slot, _)| std::ops::RangeBounds::contains(&before, slot));
            turns.rotate_left(split);
            turns.into_iter().find_map(|(slot, reading)| Some((slot, reading.advance(&state)?)))?
        };
        self.last = slot;
        Some(match turn {
            Turn::Record(record) => Polled::Record { slot, record: self.current.insert(record).as_record() },
            Turn::End(position) => Polled::End { slot, position },
            Turn::Failed(error) => Polled::Failed { slot: Some(slot), error },
        })
    }
}

impl Reading {
    /// Reads the next record or event. Ignores the topic id: like the real client, it continues to read a re-created
    /// topic with the same name.
    fn advance(&mut self, state: &State) -> Option<Turn> {
        if self.is_paused || self.is_deaf || self.has_failed || state.is_stalled(&self.topic_partition) {
            return None;
        }
        if state.read_denied.contains(&self.topic_partition.topic) {
            return Some(self.fail(ErrorKind::TopicDenied));
        }
        let Some(log) = state.log(&self.topic_partition) else {
            return Some(self.fail(ErrorKind::UnknownTopic));
        };
        match log.find(self.position, self.leader_epoch) {
            Found::Record(record) => {
                self.position = record.offset + 1;
                self.leader_epoch = Some(record.leader_epoch);
                Some(Turn::Record(record))
            }
            Found::End(end) => {
                self.position = end;
                let is_news = self.end_told.replace(end) != Some(end);
                is_news.then_some(Turn::End(NextOffset(end)))
            }
            Found::Nothing => None,
            Found::OutOfRange => Some(self.fail(ErrorKind::OffsetOutOfRange)),
            Found::Truncated => Some(self.fail(ErrorKind::Truncated)),
        }
    }

    fn fail(&mut self, kind: ErrorKind) -> Turn {
        self.has_failed = true;
        Turn::Failed(error(kind, "read", format_args!("{} at {}", self.topic_partition, self.position)))
    }
}
