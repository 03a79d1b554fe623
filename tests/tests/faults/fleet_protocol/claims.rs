//! A worker that is cut off from the controllers, but not from Kafka. It continues to copy until the leader claims its
//! partitions, here after a pause of the topic.

use std::collections::BTreeMap;
use std::time::Duration;

use replisome_tests::admin::Admin;
use replisome_tests::engine::Engine;
use replisome_tests::fleet::{Fleet, TIMEOUT};
use replisome_tests::kafka_cluster::shared;
use replisome_tests::load::fill;
use replisome_tests::with_both_engines;
use replisome_tests::{contents, wait};

const ROUTE: &str = "cut-off";
const PARTITIONS: i32 = 2;
const RECORDS: usize = 100;
/// How long to watch a stopped worker; long enough for many polls and commits.
const STANDSTILL: Duration = Duration::from_secs(5);

/// Number of records in each target partition.
fn arrived(topic: &str) -> BTreeMap<i32, usize> {
    contents::counts(&contents::hashes(shared().1.bootstrap(), topic))
}

with_both_engines!(a_cut_off_worker_copies_until_the_leader_claims_its_paused_partitions);
fn a_cut_off_worker_copies_until_the_leader_claims_its_paused_partitions(engine: Engine) {
    let (source, target) = shared();
    let topic = engine.prefixed("cut-off");
    let admin = Admin::new(source.bootstrap());
    admin.create_topic(topic, PARTITIONS, &[]);
    fill(source.bootstrap(), topic, PARTITIONS, RECORDS, 0);
    let mut fleet = Fleet::prepare(1, 1).behind_relays();
    fleet.start_all();
    fleet.add_route(ROUTE, source, target, &["--include", topic, "--engine", engine.name()]);
    fleet.wait_until_copying(PARTITIONS as usize);
    fleet.wait_until_caught_up(source.bootstrap(), &[topic]);

    let worker = fleet.worker("w1").process().pid();
    fleet.cut_off(worker);
    fleet.wait_for_worker("w1", "lost");
    fill(source.bootstrap(), topic, PARTITIONS, RECORDS, 0);
    let twice = |counts: &BTreeMap<i32, usize>| counts.values().all(|count| *count == 2 * RECORDS);
    wait::until_true("the cut-off worker continues to copy", TIMEOUT, || twice(&arrived(topic)));

    fleet.ok(&["topic", "pause", "-r", ROUTE, topic, "--reason", "maintenance"]);
    wait::until_true("both partitions are claimed", TIMEOUT, || {
        let events = fleet.json_or_none(&["event", "list"]).unwrap_or_default();
        let is_claim = |event: &&serde_json::Value| {
            event["kind"] == "fence"
                && event["text"].as_str().is_some_and(|text| text.contains("claimed under epoch 2"))
        };
        events.as_array().is_some_and(|events| events.iter().filter(is_claim).count() == PARTITIONS as usize)
    });
    let group = fleet.json(&["route", "describe", ROUTE])["group"].as_str().expect("a group").to_owned();
    let stored = admin.committed(&group, topic);
    let held = |metrics: &str| {
        let held = metrics.lines().filter(|line| line.starts_with("replisome_partition_state") && line.ends_with(" 1"));
        held.filter(|line| line.contains("state=\"held\"")).count() == PARTITIONS as usize
    };
    wait::until_true("the worker holds both partitions", TIMEOUT, || {
        let (_, metrics) = fleet.worker("w1").probe().get("/metrics").unwrap_or_default();
        held(&metrics)
    });
    fill(source.bootstrap(), topic, PARTITIONS, RECORDS, 0);
    wait::pass(STANDSTILL);
    let counts = arrived(topic);
    assert!(twice(&counts), "the worker copied a paused topic: {counts:?}");
    for (partition, found) in admin.committed(&group, topic) {
        assert!(found.metadata.contains(" e=2 "), "{partition}: {found:?}");
        assert_eq!(found.offset, stored[&partition].offset, "{partition}: {found:?}");
    }

    fleet.mend();
    fleet.wait_for_worker("w1", "live");
    fleet.ok(&["topic", "resume", "-r", ROUTE, topic]);
    fleet.wait_for_table("the partitions continue under the epoch after the leader's", TIMEOUT, |table| {
        table.is_copying(PARTITIONS as usize) && table.rows.values().all(|row| row.owner.epoch == 3)
    });
    fleet.wait_until_caught_up(source.bootstrap(), &[topic]);
    let counts = arrived(topic);
    assert!(counts.values().all(|count| *count == 3 * RECORDS), "records are lost or duplicated: {counts:?}");
}
