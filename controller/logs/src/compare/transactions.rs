//! Finds the open transactions that hide records from consumers with `read_committed`. Calls block.
//!
//! Nothing here ends a transaction: a hanging one (KIP-664) may be committed in its other partitions.

use std::collections::BTreeMap;
use std::fmt::Display;
use std::time::Duration;

use common::command;
use common::ids::{ClusterName, TopicPartition};
use common::plural::counted;
use kafka_core::client::admin::{ActiveProducer, ClusterAdmin, KEYS_MAX, OffsetQuery};
use kafka_core::error::{Error, ErrorKind};
use tokio::time::Instant;

/// A transaction that ends or grows within this time is an ordinary one. Its age alone does not tell, because
/// producers choose their timestamps.
pub const WATCH_TIME: Duration = Duration::from_secs(2);
/// Half of the default `transaction.timeout.ms`, and of the time that a switch waits.
const IDLE_MAX: Duration = Duration::from_secs(30);
/// A transaction is forgotten if no check has seen it for this time.
const UNSEEN_MAX: Duration = Duration::from_secs(600);

/// The oldest open transaction of a partition.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct OpenTransaction {
    pub partition: TopicPartition,
    /// The last stable offset.
    pub offset: i64,
    /// `None` if the cluster does not tell.
    pub producer: Option<ActiveProducer>,
    /// For how long its producer is known to have written nothing. `TransactionWatch` sets it.
    pub idle_time: Duration,
}

/// Measures idle times with our own clock, because the timestamps of records can be event times.
#[derive(Default)]
pub struct TransactionWatch(BTreeMap<(ClusterName, TopicPartition), WatchedProducer>);

struct WatchedProducer {
    producer: ActiveProducer,
    unchanged_since: Instant,
    seen_at: Instant,
}

impl TransactionWatch {
    /// Sets the idle times of transactions that are open now.
    pub fn measure<'a>(
        &mut self,
        cluster: &ClusterName,
        open: impl Iterator<Item = &'a mut OpenTransaction>,
        now: Instant,
    ) {
        self.0.retain(|_, watched| now - watched.seen_at < UNSEEN_MAX);
        for open in open {
            let Some(producer) = open.producer else { continue };
            let key = (cluster.clone(), open.partition.clone());
            let unchanged = self.0.get(&key).filter(|watched| watched.producer == producer);
            let unchanged_since = unchanged.map_or(now, |watched| watched.unchanged_since);
            open.idle_time = now - unchanged_since;
            self.0.insert(key, WatchedProducer { producer, unchanged_since, seen_at: now });
        }
    }
}

impl OpenTransaction {
    pub fn new(partition: TopicPartition, offset: i64) -> Self {
        Self { partition, offset, producer: None, idle_time: Duration::ZERO }
    }

    /// Whether its producer is known to have written nothing for long.
    pub fn is_abandoned(&self) -> bool {
        self.idle_time >= IDLE_MAX
    }

    pub fn describe(&self, now_ms: i64) -> String {
        let mut text = format!("{} has an open transaction at offset {}", self.partition, self.offset);
        if let Some(producer) = self.producer {
            text += &format!(" of producer {}", producer.id);
        }
        if let Some(time) = self.timestamp_age(now_ms) {
            text += &format!(", whose last timestamp is {} old", age(time));
        }
        text
    }

    pub fn remedy(&self, cluster: impl Display) -> String {
        let find = command!(
            "kafka-transactions --bootstrap-server BROKER find-hanging --topic {} --partition {}",
            self.partition.topic,
            self.partition.partition
        );
        format!(
            "Kafka ends a transaction after its transaction.timeout.ms, or when its producer restarts; one that stays is \
             hanging, and aborting it can discard committed records; to find out, with a broker of cluster {cluster}: {find}"
        )
    }

    fn timestamp_age(&self, now_ms: i64) -> Option<Duration> {
        let last_ms = u64::try_from(self.producer?.last_timestamp_ms).ok()?;
        now_ms.unsigned_abs().checked_sub(last_ms).map(Duration::from_millis)
    }
}

/// The open transactions of those partitions that exist.
pub fn find(admin: &dyn ClusterAdmin, partitions: &[TopicPartition]) -> Result<Vec<OpenTransaction>, Error> {
    let mut open = Vec::new();
    // In the other order, records that arrive in between would look like a transaction.
    let high_watermarks = admin.partition_offsets(partitions, OffsetQuery::HighWatermark)?;
    let last_stable = admin.partition_offsets(partitions, OffsetQuery::LastStable)?;
    for (partition, ends) in partitions.iter().zip(last_stable.into_iter().zip(high_watermarks)) {
        match ends {
            (Ok(stable), Ok(end)) if stable < end => {
                open.push(OpenTransaction::new(partition.clone(), stable.0));
            }
            (Err(error), _) | (_, Err(error)) if error.kind != ErrorKind::UnknownTopic => return Err(error),
            _ => {}
        }
    }
    add_producers(admin, &mut open);
    Ok(open)
}

/// Those results of `find` that have neither ended nor grown since.
pub fn unchanged(admin: &dyn ClusterAdmin, earlier: &[OpenTransaction]) -> Result<Vec<OpenTransaction>, Error> {
    let earlier: BTreeMap<_, _> = earlier.iter().map(|open| (open.partition.clone(), open)).collect();
    let mut open = find(admin, &Vec::from_iter(earlier.keys().cloned()))?;
    open.retain(|now| {
        let before = earlier[&now.partition];
        now.offset == before.offset && now.producer.zip(before.producer).is_none_or(|(now, before)| now == before)
    });
    Ok(open)
}

/// A failed request leaves producers unknown: the offsets alone show that consumers are blocked.
pub fn add_producers(admin: &dyn ClusterAdmin, open: &mut [OpenTransaction]) {
    for open in open.chunks_mut(KEYS_MAX) {
        let partitions = Vec::from_iter(open.iter().map(|open| open.partition.clone()));
        for (open, producer) in open.iter_mut().zip(admin.oldest_transactions(&partitions).unwrap_or_default()) {
            // Retention can move the last stable offset into a transaction.
            open.producer = producer.ok().flatten().filter(|producer| producer.transaction_start_offset <= open.offset);
        }
    }
}

fn age(time: Duration) -> String {
    match time.as_secs() {
        seconds @ ..120 => counted(seconds, "second"),
        seconds @ 120..7_200 => counted(seconds / 60, "minute"),
        seconds => counted(seconds / 3_600, "hour"),
    }
}

#[cfg(test)]
mod tests {
    use common::ids::{Partition, TopicName};

    use super::*;

    #[test]
    fn a_transaction_is_abandoned_by_our_clock_and_not_by_its_timestamps() {
        let cluster: ClusterName = "east".parse().unwrap();
        let mut open = OpenTransaction::new(TopicPartition::new(TopicName::new("t").unwrap(), Partition(0)), 5);
        let mut watch = TransactionWatch::default();
        let started_at = Instant::now();
        for (second, last_sequence, is_abandoned) in
            [(0, 0, false), (20, 1, false), (49, 1, false), (50, 1, true), (51, 2, false)]
        {
            open.producer =
                Some(ActiveProducer { id: 7, transaction_start_offset: 5, last_sequence, last_timestamp_ms: 1 });
            watch.measure(&cluster, std::iter::once(&mut open), started_at + Duration::from_secs(second));
            assert_eq!(open.is_abandoned(), is_abandoned, "after {second} s");
        }
    }
}
