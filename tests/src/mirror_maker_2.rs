//! The real MirrorMaker 2 in its dedicated mode, with the best settings that were found for copying one topic fast.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU32, Ordering};

use crate::jars::Jars;
use crate::mirror_maker::MirrorMaker;
use crate::scratch::Scratch;

/// Only records are copied: no heartbeats, checkpoints, offsets or settings of topics.
const SETTINGS: &[(&str, &str)] = &[
    ("clusters", "src, dst"),
    ("src->dst.enabled", "true"),
    ("dst->src.enabled", "false"),
    ("emit.heartbeats.enabled", "false"),
    ("heartbeats.replication.enabled", "false"),
    ("emit.checkpoints.enabled", "false"),
    ("refresh.groups.enabled", "false"),
    ("sync.group.offsets.enabled", "false"),
    ("emit.offset-syncs.enabled", "false"),
    ("sync.topic.configs.enabled", "false"),
    ("sync.topic.acls.enabled", "false"),
    ("refresh.topics.interval.seconds", "5"),
    ("replication.policy.class", "org.apache.kafka.connect.mirror.IdentityReplicationPolicy"),
    ("replication.factor", "1"),
    ("checkpoints.topic.replication.factor", "1"),
    ("heartbeats.topic.replication.factor", "1"),
    ("offset.storage.replication.factor", "1"),
    ("config.storage.replication.factor", "1"),
    ("status.storage.replication.factor", "1"),
    ("tasks.max", "4"),
    ("src.consumer.isolation.level", "read_committed"),
    ("src.consumer.auto.offset.reset", "earliest"),
    ("src.consumer.max.poll.records", "5000"),
    ("src.consumer.fetch.max.wait.ms", "100"),
    ("src.consumer.fetch.max.bytes", "52428800"),
    ("src.consumer.max.partition.fetch.bytes", "10485760"),
    ("src.consumer.receive.buffer.bytes", "1048576"),
    ("dst.producer.acks", "all"),
    ("dst.producer.enable.idempotence", "true"),
    ("dst.producer.max.in.flight.requests.per.connection", "5"),
    ("dst.producer.batch.size", "327680"),
    ("dst.producer.linger.ms", "5"),
    ("dst.producer.buffer.memory", "134217728"),
    ("dst.producer.max.request.size", "10485760"),
    ("dst.offset.flush.interval.ms", "5000"),
    ("dst.scheduled.rebalance.max.delay.ms", "0"),
    ("dedicated.mode.enable.internal.rest", "true"),
    ("listeners", "http://127.0.0.1:0"),
];

/// Starts to copy a topic from the first cluster to the second. `settings` replace the usual ones. It does not know the offsets of
/// earlier instances.
pub fn start(source: &str, target: &str, topic: &str, settings: &[(&str, &str)]) -> MirrorMaker {
    static STARTED: AtomicU32 = AtomicU32::new(0);
    let offsets = format!("mm2-offsets-{}", STARTED.fetch_add(1, Ordering::Relaxed));
    let scratch = Scratch::new("mirror-maker-2");
    let own = [
        ("src.bootstrap.servers", source),
        ("dst.bootstrap.servers", target),
        ("src->dst.topics", topic),
        ("dst.offset.storage.topic", &offsets),
    ];
    let all: BTreeMap<&str, &str> = [SETTINGS, &own, settings].concat().into_iter().collect();
    let mut java = Jars::Connect.java(1_024);
    java.arg("org.apache.kafka.connect.mirror.MirrorMaker");
    java.arg(scratch.write_properties("mm2.properties", &all.into_iter().collect::<Vec<_>>()));
    MirrorMaker::spawn(java, scratch)
}
