//! A changelog with identical offsets: four clients read its copy after the log cleaner has removed the markers.

use std::process::Command;

use replisome_tests::admin::Admin;
use replisome_tests::fleet::Fleet;
use replisome_tests::groups::FROZEN;
use replisome_tests::identical::{EAGER, assert_identical_for_java, clean_markers, wait_for_offsets};
use replisome_tests::kafka_cluster::shared;
use replisome_tests::produce::{NewRecord, Producer};
use replisome_tests::{child, contents, go, identical, python};

const TOPIC: &str = "cleaned-changelog";
const AIOKAFKA: &str = "aiokafka==0.15.0";

#[test]
fn four_clients_read_a_changelog_after_cleanings_and_killed_workers() {
    let (west, east) = shared();
    Admin::new(west.bootstrap()).create_topic(TOPIC, 1, &EAGER);
    let mut fleet = Fleet::start(1, 1);
    fleet.add_route("r", west, east, &["--include", TOPIC, "--offsets", "identical"]);
    let producer = Producer::transactional(west.bootstrap(), TOPIC);
    let records = Vec::from_iter((0..100).map(|number| NewRecord::new(0, format!("key-{}", number % 20), [b'v'; 100])));
    let write = || {
        for commits in [false, true].repeat(5) {
            producer.try_transaction(TOPIC, &records, commits).expect("end the transaction");
        }
    };
    for _ in 0..3 {
        write();
        fleet.wait_until_caught_up(west.bootstrap(), &[TOPIC]);
        // The worker dies with copies and markers behind its committed offset.
        write();
        fleet.workers[0].kill();
        write();
        fleet.workers[0].start();
        clean_markers(&fleet, [west, east], TOPIC);
    }
    for cluster in [west, east] {
        Admin::new(cluster.bootstrap()).replace_topic_configs(TOPIC, &FROZEN);
    }
    wait_for_offsets(&fleet, "r", TOPIC, "identical");
    let [source_bytes, target_bytes] = [west, east].map(|cluster| cluster.stored_bytes(TOPIC, 0));
    eprintln!("{source_bytes} bytes at the source, {target_bytes} at the target");
    assert!(target_bytes <= 2 * source_bytes);

    let count = identical::assert_identical(west.bootstrap(), east.bootstrap(), TOPIC);
    assert_identical_for_java(west.bootstrap(), east.bootstrap(), TOPIC, count);
    let originals = contents::read(west.bootstrap(), TOPIC);
    let last_offset = originals.last().expect("a record").offset.to_string();
    let expected =
        Vec::from_iter(originals.iter().map(|record| {
            format!("{} {}", record.offset, String::from_utf8_lossy(record.key.as_deref().expect("a key")))
        }));
    for level in ["read_committed", "read_uncommitted"] {
        for mut client in [Command::new(go::program("read-kafka-go")), python::script("read_aiokafka.py", &[AIOKAFKA])]
        {
            let output = child::run(client.args([east.bootstrap(), TOPIC, level, &last_offset]));
            assert_eq!(Vec::from_iter(output.lines()), expected, "{client:?}");
        }
    }
}
