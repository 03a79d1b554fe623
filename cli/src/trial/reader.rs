//! A consumer of committed records that outlasts outages.

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

use common::config::ClusterConfig;
use common::ids::TopicPartition;
use common::offsets::{NextOffset, Position};
use kafka_core::client::Clients;
use kafka_core::client::record::{PartitionIndex, Record};
use kafka_core::client::source::{Polled, Source, SourceBounds};
use kafka_core::error::{Error, ErrorKind};
use kafka_net::clients::KafkaClients;
use kafka_net::librdkafka::LibrdkafkaSource;

/// How often a thread can check whether it must stop.
const POLL_TIMEOUT: Duration = Duration::from_millis(50);
/// How long reading to the end may make no progress.
const STALL_TIMEOUT: Duration = Duration::from_secs(30);
const BOUNDS: SourceBounds = SourceBounds { queued_bytes: 32 << 20 };

pub struct Reader {
    source: LibrdkafkaSource,
    /// By their indexes in the source.
    positions: Vec<(TopicPartition, NextOffset)>,
    /// The partitions that have reached their end once.
    ended: BTreeSet<PartitionIndex>,
}

impl Reader {
    pub fn from_start(cluster: &ClusterConfig, partitions: &[TopicPartition]) -> Result<Self, Error> {
        Self::at(cluster, partitions.iter().map(|partition| (partition.clone(), NextOffset::ZERO)).collect())
    }

    pub fn at(cluster: &ClusterConfig, positions: BTreeMap<TopicPartition, NextOffset>) -> Result<Self, Error> {
        let source = KafkaClients.source(cluster, BOUNDS)?;
        let mut reader = Self { source, positions: positions.into_iter().collect(), ended: BTreeSet::new() };
        reader.assign((0..).take(reader.positions.len()).map(PartitionIndex))?;
        Ok(reader)
    }

    /// Waits a moment for the next record, and passes it to `visit`. Returns false if there is none.
    pub fn next(&mut self, visit: impl FnOnce(&TopicPartition, &Record<'_>)) -> Result<bool, Error> {
        match self.source.poll(POLL_TIMEOUT) {
            Some(Polled::Record { slot, record }) => {
                let (partition, position) = &mut self.positions[usize::from(slot.0)];
                *position = NextOffset::after(record.offset);
                visit(partition, &record);
                return Ok(true);
            }
            Some(Polled::End { slot, .. }) => _ = self.ended.insert(slot),
            // Not every broker knows a new topic at once.
            Some(Polled::Failed { slot, error }) if error.is_retryable() || error.kind == ErrorKind::UnknownTopic => {
                self.assign(slot)?;
            }
            Some(Polled::Failed { error, .. }) => return Err(error.context("reading records")),
            None => {}
        }
        Ok(false)
    }

    pub fn read_to_end(mut self, mut visit: impl FnMut(&TopicPartition, &Record<'_>)) -> Result<(), Error> {
        let mut last_record_at = Instant::now();
        while self.ended.len() < self.positions.len() {
            if self.next(&mut visit)? {
                last_record_at = Instant::now();
            } else if last_record_at.elapsed() > STALL_TIMEOUT {
                return Err(Error::new(ErrorKind::Unreachable, format!("reading records: none for {STALL_TIMEOUT:?}")));
            }
        }
        Ok(())
    }

    fn assign(&mut self, indexes: impl IntoIterator<Item = PartitionIndex>) -> Result<(), Error> {
        let assignments = Vec::from_iter(indexes.into_iter().map(|index| {
            let (partition, position) = &self.positions[usize::from(index.0)];
            (index, partition.clone(), Position::at(*position))
        }));
        if assignments.is_empty() { Ok(()) } else { self.source.assign(&assignments) }
    }
}
