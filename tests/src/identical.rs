//! Checks identical offsets with the consumers of librdkafka and Java.

use rdkafka::consumer::{BaseConsumer, Consumer};
use rdkafka::error::KafkaError;
use rdkafka::{Message, Offset, TopicPartitionList};
use serde_json::Value;

use crate::admin::{self, Admin, CALL_DEADLINE};
use crate::fleet::{Fleet, PATIENCE};
use crate::{contents, kafka_tools, wait};

const LEVELS: [&str; 2] = ["read_committed", "read_uncommitted"];

/// Waits until the fleet reports this state of the offsets for all partitions of a topic, and returns the first one.
#[track_caller]
pub fn wait_for_offsets(fleet: &Fleet, route: &str, topic: &str, state: &str) -> Value {
    let mut last = Value::Null;
    let found = wait::until_or_none(PATIENCE, || {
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
    let read = |bootstrap: &str, level: &str| {
        let shown =
            ["print.partition=true", "print.offset=true", "print.key=true"].map(|it| ["--formatter-property", it]);
        let flags =
            ["--bootstrap-server", bootstrap, "--include", pattern, "--from-beginning", "--isolation-level", level];
        let flags = [&flags[..], shown.as_flattened(), &["--timeout-ms", "15000"]].concat();
        let output = kafka_tools::run("org.apache.kafka.tools.consumer.ConsoleConsumer", &flags);
        let mut lines: Vec<String> =
            output.lines().filter(|line| line.starts_with("Partition:")).map(str::to_owned).collect();
        lines.sort();
        lines
    };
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
