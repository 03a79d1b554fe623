//! Runs Kafka's own command-line tools, as users do. Each run starts a JVM and takes about a second; use
//! [`crate::admin`] for frequent calls.

use std::fs;
use std::process::Command;

use crate::jars::Jars;
use crate::kafka_cluster::quick_start_flags;
use crate::scratch::Scratch;
use crate::simulated;

/// Runs the tool with this class name, and returns its stdout.
///
/// # Panics
/// If the tool fails; the message contains all its output.
#[track_caller]
pub fn run(class: &str, args: &[&str]) -> String {
    let output = command(class).args(args).output().expect("start java (is Java 25 installed?)");
    let stdout = String::from_utf8_lossy(&output.stdout).into_owned();
    let stderr = String::from_utf8_lossy(&output.stderr);
    assert!(output.status.success(), "{class} {args:?}: {}\n{stdout}\n{stderr}", output.status);
    stdout
}

/// The command that runs the tool with this class name.
pub fn command(class: &str) -> Command {
    simulated::refuse("a tool of Kafka");
    let mut java = Jars::Kafka.java_without_logging(256);
    java.args(quick_start_flags());
    // The tools print their results to stdout, so their log must not go there.
    java.arg("-Dlog4j2.level=OFF").arg(class);
    java
}

/// kafka-topics, as `topics(b, &["--describe", "--topic", "test"])`.
#[track_caller]
pub fn topics(bootstrap: &str, args: &[&str]) -> String {
    run("org.apache.kafka.tools.TopicCommand", &[&["--bootstrap-server", bootstrap], args].concat())
}

/// kafka-consumer-groups, as `consumer_groups(b, &["--describe", "--group", "g"])`.
#[track_caller]
pub fn consumer_groups(bootstrap: &str, args: &[&str]) -> String {
    let class = "org.apache.kafka.tools.consumer.group.ConsumerGroupCommand";
    run(class, &[&["--bootstrap-server", bootstrap], args].concat())
}

/// kafka-configs.
#[track_caller]
pub fn configs(bootstrap: &str, args: &[&str]) -> String {
    run("org.apache.kafka.tools.ConfigCommand", &[&["--bootstrap-server", bootstrap], args].concat())
}

/// kafka-acls, as `acls(b, &["--add", "--allow-principal", "User:alice", "--operation", "Read", "--topic", "t"])`.
#[track_caller]
pub fn acls(bootstrap: &str, args: &[&str]) -> String {
    run("org.apache.kafka.tools.AclCommand", &[&["--bootstrap-server", bootstrap], args].concat())
}

/// kafka-producer-perf-test: sends `records` records of `len` bytes at full speed.
#[track_caller]
pub fn producer_performance(bootstrap: &str, topic: &str, records: u64, len: usize) -> String {
    let (records, len, servers) = (records.to_string(), len.to_string(), format!("bootstrap.servers={bootstrap}"));
    let size = ["--topic", topic, "--num-records", &records, "--record-size", &len, "--throughput", "-1"];
    let class = "org.apache.kafka.tools.ProducerPerformance";
    run(class, &[&size[..], &["--producer-props", &servers, "acks=1"]].concat())
}

/// kafka-delete-records: deletes the records of a partition before offset `before`.
#[track_caller]
pub fn delete_records(bootstrap: &str, topic: &str, partition: i32, before: i64) -> String {
    let one = serde_json::json!({"topic": topic, "partition": partition, "offset": before});
    let scratch = Scratch::new("delete-records");
    let file = scratch.path().join("offsets.json");
    fs::write(&file, serde_json::json!({"version": 1, "partitions": [one]}).to_string()).expect("write the offsets");
    let file = file.display().to_string();
    let class = "org.apache.kafka.tools.DeleteRecordsCommand";
    run(class, &["--bootstrap-server", bootstrap, "--offset-json-file", &file])
}
