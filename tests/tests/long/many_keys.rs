//! A compacted partition with more keys than the leader compares, or than fit into the memory of `verify`.

use std::time::Duration;

use replisome_tests::admin::Admin;
use replisome_tests::fleet::{Fleet, TIMEOUT};
use replisome_tests::groups::FROZEN;
use replisome_tests::kafka_cluster::shared;
use replisome_tests::process::Replisome;
use replisome_tests::produce::{NewRecord, Producer};
use replisome_tests::proxy::Proxy;
use replisome_tests::socket_client::{Batch, PerPartition, SocketClient};
use replisome_tests::{contents, wait};
use serde_json::Value;

const NAME: &str = "many-keys";
const KEYS: u64 = 10_000_000;
const KEYS_PER_BATCH: u64 = 10_000;
const COMPACTED: [(&str, &str); 2] = [("cleanup.policy", "compact"), ("delete.retention.ms", "1000")];
const VERIFY_TIMEOUT: Duration = Duration::from_secs(600);
const VERIFY_MEMORY_BYTES_MAX: u64 = 512 << 20;
const COMPARISON_BYTES_MAX: u64 = 128 << 20;

#[test]
fn verify_finds_one_stale_key_among_ten_million_and_the_leader_keeps_its_budget() {
    let (west, east) = shared();
    Admin::new(west.bootstrap()).create_topic(NAME, 1, &COMPACTED);
    Producer::new(west.bootstrap()).send_all(NAME, &[NewRecord::new(0, "stale", "value")]);
    let mut fleet = Fleet::start(1, 1);
    let proxies = [west.bootstrap(), east.bootstrap()].map(Proxy::to);
    for (cluster, proxy) in ["west", "east"].into_iter().zip(&proxies) {
        fleet.ok(&["cluster", "add", cluster, "--bootstrap", proxy.bootstrap()]);
    }
    fleet.ok(&["route", "add", NAME, "--source", "west", "--target", "east", "--include", NAME]);
    fleet.ok(&["route", "wait", NAME]);

    // The fleet misses the tombstone, and does not see the gap while the partition is small.
    fleet.worker("w1").stop(TIMEOUT);
    fleet.kill_controllers();
    delete_stale_key(west.bootstrap());
    let client = SocketClient::connect(west.bootstrap());
    for first in (0..KEYS).step_by(KEYS_PER_BATCH as usize) {
        let batch: Batch = (first..first + KEYS_PER_BATCH).map(|key| (key.to_be_bytes().to_vec(), vec![1])).collect();
        client.produce(PerPartition::from([((NAME.to_owned(), 0), batch)]));
    }
    fleet.start_all();
    fleet.ok(&["route", "wait", NAME]);
    let log_bytes = [west, east].map(|cluster| cluster.stored_bytes(NAME, 0));

    let named = wait::until_or_none(TIMEOUT, || fleet.cli(&["status", "-o", "json"]).stdout.find("replisome verify"));
    assert!(named.is_some(), "the leader does not name `verify`: {}", fleet.cli(&["status"]));
    // The checks of a switch wait for a current comparison.
    let fetched_after_comparison = || {
        let checks = fleet.ok(&["route", "switch", NAME, "--dry-run", "--accept", "stale-keys"]).to_string();
        assert!(checks.contains("too large"), "{checks}");
        let probe = fleet.controllers[0].probe();
        probe.sum("replisome_controller_fetched_bytes_total", r#"task="tombstones""#).expect("the metric") as u64
    };
    let during_copy = fetched_after_comparison();
    let for_one_more = fetched_after_comparison() - during_copy;
    eprintln!(
        "the leader fetched {during_copy} bytes, and {for_one_more} for one more check; the logs have {log_bytes:?}"
    );
    // It searches the backlog for tombstones, and gives up one comparison.
    assert!(during_copy <= 2 * COMPARISON_BYTES_MAX);
    assert_eq!(for_one_more, 0);

    for proxy in &proxies {
        proxy.take_traffic();
    }
    let mut verify =
        Replisome::start(["verify", "--route", NAME, "-o", "json", "--controllers", &fleet.addresses()[0]]);
    let exit = verify.wait_for_code(1, VERIFY_TIMEOUT);
    let fetched = proxies.each_ref().map(|proxy| proxy.take_traffic().bytes);
    eprintln!("verify fetched {fetched:?} bytes, with {} MiB and {:.1?} of CPU", exit.rss_peak_bytes >> 20, exit.cpu);
    let report: Value = serde_json::from_str(&verify.stdout()).expect("JSON");
    let differences = report["differences"].as_array().expect("a list");
    assert_eq!(differences.len(), 1, "{report:#}");
    assert_eq!(differences[0]["target_offset"], 0, "{report:#}");
    assert_eq!(differences[0]["records"], 1, "{report:#}");
    assert!(report["equal"].as_u64().expect("a number") >= KEYS, "{report:#}");
    assert!(exit.rss_peak_bytes < VERIFY_MEMORY_BYTES_MAX);
    for (fetched, stored) in fetched.into_iter().zip(log_bytes) {
        assert!((stored..=2 * stored).contains(&fetched), "{fetched} bytes for a log of {stored}");
    }
}

/// Lets the cleaner remove the key and its tombstone, and then stops it.
fn delete_stale_key(bootstrap: &str) {
    let admin = Admin::new(bootstrap);
    let eager = [("segment.ms", "100"), ("min.cleanable.dirty.ratio", "0")];
    admin.replace_topic_configs(NAME, &[COMPACTED, eager].concat());
    let producer = Producer::new(bootstrap);
    let tombstone = NewRecord { value: None, ..NewRecord::new(0, "stale", "") };
    producer.send_all(NAME, [&tombstone]);
    wait::until_true("the cleaner has removed the tombstone", TIMEOUT, || {
        producer.send_all(NAME, &[NewRecord::new(0, "roll", "")]);
        contents::read(bootstrap, NAME).iter().all(|record| record.key != tombstone.key)
    });
    admin.replace_topic_configs(NAME, &[FROZEN[0], FROZEN[1], COMPACTED[1]]);
}
