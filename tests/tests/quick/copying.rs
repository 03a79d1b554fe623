//! Copies equal their source, for every kind of content on real Kafka: unusual records, codecs, offset gaps and
//! transactions. Other tests cover speed and faults.
//!
//! The test library's own reader compares the committed records of both clusters. The group's offset must be at the
//! last stable offset of each partition, so that no lag remains.

mod engines;
mod offset_gaps;
mod shapes;
mod sizes;
mod timestamps;
mod transactions;

use std::collections::BTreeMap;
use std::time::Duration;

use replisome_tests::admin::Admin;
use replisome_tests::compare::assert_equal;
use replisome_tests::contents;
use replisome_tests::kafka_cluster::shared;
use replisome_tests::mirror::Mirror;

const CODECS: [&str; 5] = ["none", "gzip", "snappy", "lz4", "zstd"];
const COPY_DEADLINE: Duration = Duration::from_secs(60);

/// A mirror between the shared clusters. Each test names the group like its topics.
fn mirror(group: &str, whitelist: &str) -> Mirror {
    let (source, target) = shared();
    Mirror::new(source.bootstrap(), target.bootstrap(), group, whitelist).flags(["--num.streams", "2"])
}

/// Asserts that both copies of the topic are equal, and that the group has stored the last stable offsets.
#[track_caller]
fn assert_copied(group: &str, topic: &str) {
    let (source, target) = shared();
    let expected = contents::read(source.bootstrap(), topic);
    assert_equal(&expected, &contents::read(target.bootstrap(), topic));
    let partitions = Admin::new(source.bootstrap()).partitions(topic);
    assert_eq!(Admin::new(target.bootstrap()).partitions(topic), partitions, "partitions of {topic}");
    assert_eq!(stored(group, topic), stable_ends(topic), "group {group} on {topic}: stored offsets, last stable ones");
}

/// The stored offsets of the group, by partition.
fn stored(group: &str, topic: &str) -> BTreeMap<i32, i64> {
    let committed = Admin::new(shared().0.bootstrap()).committed(group, topic);
    committed.into_iter().map(|(partition, committed)| (partition, committed.offset)).collect()
}

/// The last stable offsets of the source, by partition.
fn stable_ends(topic: &str) -> BTreeMap<i32, i64> {
    let admin = Admin::new(shared().0.bootstrap());
    (0..admin.partitions(topic)).map(|partition| (partition, admin.offsets(topic, partition, false).1)).collect()
}
