//! Checks identical offsets with the consumers of librdkafka and Java.

use std::fs;
use std::time::Duration;

use bytes::Buf;
use rdkafka::consumer::{BaseConsumer, Consumer};
use rdkafka::error::KafkaError;
use rdkafka::{Message, Offset, TopicPartitionList};
use serde_json::Value;

use crate::admin::{self, Admin, CALL_DEADLINE};
use crate::fleet::{Fleet, TIMEOUT};
use crate::kafka_cluster::KafkaCluster;
use crate::produce::{NewRecord, Producer};
use crate::scratch::Scratch;
use crate::{child, contents, kafka_tools, wait};

const LEVELS: [&str; 2] = ["read_committed", "read_uncommitted"];
/// Settings with which the log cleaner removes markers within seconds.
pub const EAGER: [(&str, &str); 4] = [
    ("cleanup.policy", "compact"),
    ("segment.ms", "500"),
    ("min.cleanable.dirty.ratio", "0.0001"),
    ("delete.retention.ms", "1000"),
];

/// Writes single records to partition 0 of an [`EAGER`] topic, so that its segments roll, until the target has no
/// control batch. The source, which is the first cluster, keeps the last marker of up to two active producers.
#[track_caller]
pub fn clean_markers(fleet: &Fleet, clusters: [&KafkaCluster; 2], topic: &str) {
    let source = clusters[0].bootstrap();
    let producer = Producer::new(source);
    let mut counts = [None; 2];
    let cleaned = wait::until_or_none(TIMEOUT, || {
        let key = format!("tick-{}", Admin::new(source).offsets(topic, 0, true).1);
        producer.send_all(topic, &[NewRecord::new(0, key, "")]);
        fleet.wait_until_caught_up(source, &[topic]);
        // The next record must be later than `segment.ms`.
        wait::pass(Duration::from_millis(500));
        counts = clusters.map(|cluster| control_batches(cluster, topic));
        matches!(counts, [Some(0..=2), Some(0)]).then_some(())
    });
    assert!(cleaned.is_some(), "control batches at the source and the target: {counts:?}\n{}", fleet.tail());
}

/// Counts them in the files of partition 0. `None` if the broker changes a file meanwhile.
fn control_batches(cluster: &KafkaCluster, topic: &str) -> Option<usize> {
    // The layout of `DefaultRecordBatch`.
    const LENGTH: std::ops::Range<usize> = 8..12;
    const ATTRIBUTES: std::ops::Range<usize> = 21..23;
    const CONTROL: u16 = 1 << 5;
    let mut count = 0;
    for path in cluster.segments(topic, 0) {
        let segment = fs::read(path).ok()?;
        let mut rest = &segment[..];
        while !rest.is_empty() {
            count += usize::from(rest.get(ATTRIBUTES)?.get_u16() & CONTROL != 0);
            rest = rest.get(LENGTH.end + rest.get(LENGTH)?.get_u32() as usize..)?;
        }
    }
    Some(count)
}

/// Waits until the fleet reports this state of the offsets for all partitions of a topic, and returns the first one.
#[track_caller]
pub fn wait_for_offsets(fleet: &Fleet, route: &str, topic: &str, state: &str) -> Value {
    let mut last = Value::Null;
    let found = wait::until_or_none(TIMEOUT, || {
        last = fleet.json_or_none(&["topic", "describe", "--route", route, topic])?;
        let rows = last["assignments"].as_array()?;
        rows.first().filter(|_| rows.iter().all(|row| row["offsets"] == state)).cloned()
    });
    found.unwrap_or_else(|| panic!("the offsets are not {state}: {last:#}\n{}", fleet.tail()))
}

/// Asserts that the target has the committed records of the source at the same offsets, and nothing else at either isolation level.
/// Also seeks to some offsets, with and without a record. Returns the number of records.
#[track_caller]
pub fn assert_identical(source: &str, target: &str, topic: &str) -> usize {
    let (expected, found) = (contents::read(source, topic), contents::read(target, topic));
    let differs = expected.iter().zip(&found).find(|(here, there)| here != there);
    assert!(
        differs.is_none() && expected.len() == found.len(),
        "{topic}: {} and {} records; {differs:?}",
        expected.len(),
        found.len()
    );
    let admin = Admin::new(source);
    for (partition, level) in (0..admin.partitions(topic)).flat_map(|partition| LEVELS.map(|level| (partition, level)))
    {
        let (start, end) = admin.offsets(topic, partition, false);
        for offset in [
            Offset::Beginning,
            Offset::Offset(start),
            Offset::Offset(start.midpoint(end)),
            Offset::Offset(start.max(end - 1)),
        ] {
            let from = if let Offset::Offset(offset) = offset { offset } else { 0 };
            let wanted = expected.iter().filter(|record| record.partition == partition && record.offset >= from);
            let wanted: Vec<_> = wanted.map(|record| (record.offset, record.value.clone())).collect();
            assert!(
                read_from(target, (topic, partition, offset), level) == wanted,
                "{topic}-{partition} from {offset:?}, {level}"
            );
        }
    }
    expected.len()
}

fn read_from(
    bootstrap: &str,
    (topic, partition, offset): (&str, i32, Offset),
    level: &str,
) -> Vec<(i64, Option<Vec<u8>>)> {
    let mut config = admin::client_config(bootstrap);
    config.set("group.id", "unused").set("enable.auto.commit", "false").set("auto.offset.reset", "error");
    config.set("isolation.level", level).set("enable.partition.eof", "true").set("fetch.wait.max.ms", "10");
    let (consumer, mut assignment): (BaseConsumer, _) =
        (config.create().expect("create a consumer"), TopicPartitionList::new());
    assignment
        .add_partition_offset(topic, partition, offset)
        .and_then(|()| consumer.assign(&assignment))
        .expect("assign");
    let next = || match consumer.poll(CALL_DEADLINE).expect("the partition ends") {
        Ok(message) => Some((message.offset(), message.payload().map(<[u8]>::to_vec))),
        Err(KafkaError::PartitionEOF(_)) => None,
        Err(error) => panic!("{topic}-{partition} from {offset:?}: {error}"),
    };
    std::iter::from_fn(next).collect()
}

/// Asserts the same with Java's consumer, for the topics that match a pattern and have so many records.
#[track_caller]
pub fn assert_identical_for_java(source: &str, target: &str, pattern: &str, records: usize) {
    let read = |bootstrap: &str, level: &str| read_with_java(bootstrap, pattern, level, records);
    let expected = read(source, LEVELS[0]);
    assert_eq!(expected.len(), records);
    for level in LEVELS {
        let found = read(target, level);
        assert!(
            found == expected,
            "{level}: {} lines; {:?}",
            found.len(),
            expected.iter().zip(&found).find(|(a, b)| a != b)
        );
    }
}

/// Returns one line for each record, sorted. Waits for `records_min` of them, and then until no further one arrives.
/// The consumer's own timeout cannot mark the end, because it includes the time to join the group.
#[track_caller]
fn read_with_java(bootstrap: &str, pattern: &str, level: &str, records_min: usize) -> Vec<String> {
    const QUIET_PERIOD: Duration = Duration::from_secs(3);
    let scratch = Scratch::new("console-consumer");
    let mut command = kafka_tools::command("org.apache.kafka.tools.consumer.ConsoleConsumer");
    command.args(["--bootstrap-server", bootstrap, "--include", pattern, "--from-beginning"]);
    command.args(["--isolation-level", level]);
    for property in ["print.partition=true", "print.offset=true", "print.key=true"] {
        command.args(["--formatter-property", property]);
    }
    command.stdout(scratch.log("stdout.log")).stderr(scratch.log("stderr.log"));
    let mut consumer = child::spawn(command).expect("start java");
    let printed = || {
        let output = fs::read(scratch.path().join("stdout.log")).expect("read the consumer's output");
        let output = String::from_utf8_lossy(&output);
        Vec::from_iter(output.lines().filter(|line| line.starts_with("Partition:")).map(str::to_owned))
    };
    let mut lines = wait::until(&format!("Java's consumer reads {records_min} records, {level}"), 2 * TIMEOUT, || {
        assert!(consumer.try_wait().is_none(), "Java's consumer has failed");
        let count = printed().len();
        if count < records_min {
            return None;
        }
        wait::pass(QUIET_PERIOD);
        Some(printed()).filter(|lines| lines.len() == count)
    });
    assert!(consumer.try_wait().is_none(), "Java's consumer has failed during the quiet period");
    consumer.kill();
    lines.sort();
    lines
}
