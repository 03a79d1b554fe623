//! A member of a consumer group. It commits only on request, because a consumer that closes can store the offsets of records that
//! it has not returned.

use std::collections::BTreeMap;
use std::time::Duration;

use rdkafka::consumer::{BaseConsumer, CommitMode, Consumer as _};
use rdkafka::{Offset, TopicPartitionList};

use crate::contents::Record;
use crate::{admin, simulated};

/// A member that reads committed records. It leaves its group when dropped.
pub trait Consume: Send {
    /// The next record, if one arrives within the timeout.
    fn poll(&mut self, timeout: Duration) -> Option<Record>;

    /// Commits these offsets, by partition.
    fn commit(&self, offsets: &BTreeMap<i32, i64>);

    fn has_partitions(&self) -> bool;
}

/// Subscribes to a topic, with the client id `GROUP-client`. Without a committed offset, it starts at the first record.
pub fn subscribe(bootstrap: &str, group: &str, topic: &str) -> Box<dyn Consume> {
    if let Some(simulation) = simulated::current() {
        return simulation.consumer(bootstrap, group, topic);
    }
    let mut config = admin::client_config(bootstrap);
    config.set("group.id", group).set("client.id", format!("{group}-client"));
    config.set("enable.auto.commit", "false").set("auto.offset.reset", "earliest");
    config.set("isolation.level", "read_committed");
    let inner: BaseConsumer = config.create().expect("create a consumer");
    inner.subscribe(&[topic]).expect("subscribe");
    Box::new(RealConsumer { inner, topic: topic.to_owned() })
}

struct RealConsumer {
    inner: BaseConsumer,
    topic: String,
}

impl Consume for RealConsumer {
    fn poll(&mut self, timeout: Duration) -> Option<Record> {
        self.inner.poll(timeout)?.ok().map(|message| Record::of(&message))
    }

    fn commit(&self, offsets: &BTreeMap<i32, i64>) {
        let mut list = TopicPartitionList::new();
        for (partition, offset) in offsets {
            list.add_partition_offset(&self.topic, *partition, Offset::Offset(*offset)).expect("a valid offset");
        }
        self.inner.commit(&list, CommitMode::Sync).expect("commit offsets");
    }

    fn has_partitions(&self) -> bool {
        self.inner.assignment().is_ok_and(|assigned| assigned.count() > 0)
    }
}
