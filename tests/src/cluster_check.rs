//! Runs `cluster check`, and compares the guarantee that it prints with what a copy does.

use serde_json::Value;

use crate::admin::Admin;
use crate::compare::{assert_equal_hashes, assert_nothing_lost};
use crate::fleet::{TIMEOUT, run_cli};
use crate::kafka_cluster::shared;
use crate::mirror::Mirror;
use crate::produce::{NewRecord, Producer};
use crate::{contents, wait};

/// The records of each run of the mirror.
const RECORDS: i64 = 100;

/// The report of a check that must succeed and remove its topic.
#[track_caller]
pub fn check(bootstrap: &str) -> Value {
    let output = run_cli(&["cluster", "check", "--bootstrap", bootstrap, "-o", "json"], &[]);
    output.expect(0, &[]);
    let report = output.json();
    wait_until_removed(bootstrap, &report);
    report
}

#[track_caller]
pub fn wait_until_removed(bootstrap: &str, report: &Value) {
    let topic = report["scratch_topic"].as_str().expect("a name");
    let admin = Admin::new(bootstrap);
    wait::until_true("the scratch topic is gone", TIMEOUT, || !admin.topics().contains_key(topic));
}

/// Asserts that these features do not hold, and that all others do.
#[track_caller]
pub fn assert_lacks(report: &Value, features: &[&str]) {
    let rows = report["features"].as_array().expect("a list");
    let lacking =
        Vec::from_iter(rows.iter().filter(|row| row["result"] != "yes").filter_map(|row| row["name"].as_str()));
    assert_eq!(lacking, features, "{report:#}");
}

/// Copies a new topic with planned restarts and a `kill -9`, and asserts the delivery of the report.
#[track_caller]
pub fn assert_delivery_holds(report: &Value, target: &str, topic: &str) {
    let source = shared().0.bootstrap();
    Admin::new(source).create_topic(topic, 1, &[]);
    let producer = Producer::with(source, &[("compression.codec", "lz4"), ("batch.num.messages", "25")]);
    let append = |run: i64| {
        let record = |number| NewRecord::new(0, format!("{run}-{number}"), "v".repeat(200));
        producer.send_all(topic, &Vec::from_iter((0..RECORDS).map(record)));
    };
    let is_exact = report["delivery"] == "exactly-once";
    let mirror = Mirror::new(source, target, topic, topic);
    for run in 1..=2 {
        append(run);
        let (ended, _) = mirror.run_until_end(TIMEOUT);
        assert_eq!(ended.stderr().contains("delivery is at-least-once"), !is_exact, "{}", ended.tail());
    }
    assert_equal_hashes(&contents::hashes(source, topic), &contents::hashes(target, topic));

    let mut running = mirror.clone().flags(["--offset.commit.interval.ms", "600000"]).start();
    let admin = Admin::new(target);
    for run in 3..=4 {
        append(run);
        wait::until_true("the records arrive", TIMEOUT, || admin.offsets(topic, 0, true).1 >= run * RECORDS);
    }
    running.kill();
    assert!(Admin::new(source).committed(topic, topic)[&0].offset < 4 * RECORDS, "all records are committed");
    append(5);
    mirror.run_until_end(TIMEOUT);
    let repeated = assert_nothing_lost(&contents::hashes(source, topic), &contents::hashes(target, topic));
    assert!(!is_exact || repeated.values().all(|records| *records == 0), "repeated records: {repeated:?}");
}
