//! Finds the open transactions that hide records from consumers with `read_committed`. Calls block.
//!
//! Nothing here ends a transaction: a hanging one (KIP-664) may be committed in its other partitions.

use std::collections::BTreeMap;
use std::fmt::Display;
use std::time::Duration;

use common::command;
use common::ids::TopicPartition;
use common::plural::counted;
use kafka::client::admin::{ActiveProducer, ClusterAdmin, OffsetQuery};
use kafka::error::{Error, ErrorKind};

/// A transaction that ends or grows within this time is an ordinary one. Its age alone does not tell, because
/// producers choose their timestamps.
pub const WATCH_TIME: Duration = Duration::from_secs(2);
/// Half of the default `transaction.timeout.ms`, and of the time that a switch waits.
const IDLE_MAX: Duration = Duration::from_secs(30);
/// The number of partitions in one request.
const PARTITIONS_MAX: usize = 10_000;

/// The oldest open transaction of a partition.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct OpenTransaction {
    pub partition: TopicPartition,
    /// The last stable offset.
    pub offset: i64,
    /// `None` if the cluster does not tell.
    pub producer: Option<ActiveProducer>,
}

impl OpenTransaction {
    /// Whether its producer is known to have written nothing for long.
    pub fn is_abandoned(&self, now_ms: i64) -> bool {
        self.idle_time(now_ms).is_some_and(|idle| idle >= IDLE_MAX)
    }

    pub fn describe(&self, now_ms: i64) -> String {
        let mut text = format!("{} has an open transaction at offset {}", self.partition, self.offset);
        if let Some(producer) = self.producer {
            text += &format!(" of producer {}", producer.id);
        }
        if let Some(idle) = self.idle_time(now_ms) {
            text += &format!(", whose last record is {} old", age(idle));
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

    fn idle_time(&self, now_ms: i64) -> Option<Duration> {
        let last_ms = u64::try_from(self.producer?.last_timestamp_ms).ok()?;
        now_ms.unsigned_abs().checked_sub(last_ms).map(Duration::from_millis)
    }
}

/// The open transactions of those partitions that exist.
pub fn find(admin: &dyn ClusterAdmin, partitions: &[TopicPartition]) -> Result<Vec<OpenTransaction>, Error> {
    let mut open = Vec::new();
    for partitions in partitions.chunks(PARTITIONS_MAX) {
        let offsets =
            |query| admin.offsets(&Vec::from_iter(partitions.iter().map(|partition| (partition.clone(), query))));
        // In the other order, records that arrive in between would look like a transaction.
        let high_watermarks = offsets(OffsetQuery::HighWatermark)?;
        let last_stable = offsets(OffsetQuery::LastStable)?;
        for (partition, ends) in partitions.iter().zip(last_stable.into_iter().zip(high_watermarks)) {
            match ends {
                (Ok(stable), Ok(end)) if stable < end => {
                    open.push(OpenTransaction { partition: partition.clone(), offset: stable.0, producer: None });
                }
                (Err(error), _) | (_, Err(error)) if error.kind != ErrorKind::UnknownTopic => return Err(error),
                _ => {}
            }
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
    for open in open.chunks_mut(PARTITIONS_MAX) {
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
