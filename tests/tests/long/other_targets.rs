//! The guarantee that `cluster check` prints for other releases and implementations is the one that a copy has.

use std::net::TcpStream;
use std::process::Command;

use replisome_tests::cluster_check::{assert_delivery_holds, assert_lacks, check};
use replisome_tests::fleet::TIMEOUT;
use replisome_tests::kafka_cluster::{KafkaCluster, Options, Release};
use replisome_tests::{child, go, ports, wait};

const DAY_MS: u64 = 86_400_000;

fn everything_holds(release: Release, name: &str, producer_expiry_ms: u64) {
    let target = KafkaCluster::start(name, Options { release, ..Options::default() });
    let report = check(target.bootstrap());
    assert_lacks(&report, &[]);
    assert_eq!(report["producer_expiry_ms"], producer_expiry_ms);
    assert_delivery_holds(&report, target.bootstrap(), name);
}

#[test]
fn kafka_2_8_gets_each_record_once() {
    everything_holds(Release::V2_8, "checked-2-8", 7 * DAY_MS);
}

#[test]
fn kafka_4_3_gets_each_record_once() {
    everything_holds(Release::V4_3, "checked-4-3", DAY_MS);
}

#[test]
fn kfake_gets_each_record_once_and_does_not_mark_a_repeated_batch() {
    let mut kfake = Command::new(go::program("kfake"));
    let port = ports::free();
    kfake.args(["-port", &port.to_string()]);
    let _broker = child::spawn(kfake).expect("start kfake");
    let target = format!("127.0.0.1:{port}");
    wait::until_true("kfake listens", TIMEOUT, || TcpStream::connect(&target).is_ok());
    let report = check(&target);
    assert_lacks(&report, &["overlapping-workers"]);
    assert_delivery_holds(&report, &target, "checked-kfake");
}
