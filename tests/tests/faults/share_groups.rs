//! A share group continues at the target, or the switch names it.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use kafka_protocol::messages::DescribeShareGroupOffsetsRequest;
use replisome_tests::admin::Admin;
use replisome_tests::fleet::{Fleet, TIMEOUT};
use replisome_tests::groups::{records, wait_for_state};
use replisome_tests::jars::Jars;
use replisome_tests::java::Program;
use replisome_tests::kafka_cluster::shared;
use replisome_tests::produce::{NewRecord, Producer};
use replisome_tests::proxy::{ApiKey, Proxy};
use replisome_tests::{kafka_tools, wait};

const TOPIC: &str = "queued-jobs";
const GROUP: &str = "queued-workers";

#[test]
fn a_share_group_gets_its_remaining_records_at_the_target_or_stops_the_switch() {
    let reader = Program::compile(Jars::Kafka, "ShareReader", include_str!("../../java/ShareReader.java"));
    let (west, east) = shared();
    let admin = Admin::new(west.bootstrap());
    admin.create_topic(TOPIC, 2, &[]);
    let producer = Producer::new(west.bootstrap());
    producer.send_all(TOPIC, &records("deleted", 30));
    admin.delete_records(TOPIC, 0, 30);
    producer.send_all(TOPIC, &records("done", 100));
    reader.run(&[west.bootstrap(), GROUP, TOPIC, "100", "earliest"]);
    producer.send_all(TOPIC, &records("left", 60));

    let older = Proxy::to(east.bootstrap());
    older.limit_versions(&[(ApiKey::DescribeShareGroupOffsets, -1), (ApiKey::AlterShareGroupOffsets, -1)]);
    let fleet = Fleet::start(1, 1);
    let flags = ["--include", TOPIC, "--groups", GROUP];
    fleet.add_route("jobs", west, east, &flags);
    wait_for_state(&fleet, &[GROUP.to_owned()], "synced");
    let group = fleet.json(&["group", "describe", "--route", "jobs", GROUP]);
    assert_eq!(group["type"], "share", "{group:#}");
    assert_eq!(group["offsets"][0]["source_offset"], 130, "{group:#}");
    assert_eq!(group["offsets"][0]["stored_offset"], 100, "{group:#}");
    assert!(group["trouble"].is_null(), "{group:#}");

    // The group has acknowledged nothing in this partition, so the source has no start offset for it.
    producer.send_all(TOPIC, &[NewRecord::new(1, "key", "left 60")]);
    fleet.ok(&["route", "wait", "jobs"]);
    fleet.ok(&["cluster", "add", "older", "--bootstrap", older.bootstrap()]);
    let add = ["route", "add", "old", "--source", "west", "--target", "older", "--rename", "older.{topic}"];
    fleet.ok(&[&add[..], &flags].concat());
    let printed = reader.run(&[east.bootstrap(), GROUP, TOPIC, "61", "latest"]);
    let mut values = printed.after("value: ");
    values.sort_by_key(|value| (value.len(), *value));
    assert_eq!(values, Vec::from_iter((0..=60).map(|number| format!("left {number}"))));

    wait::until_true("the group is failing at the older broker", TIMEOUT, || {
        fleet.cli(&["group", "list", "--route", "old"]).stdout.contains("failing")
    });
    let refused = fleet.cli(&["route", "switch", "old"]);
    println!("{refused}");
    refused.expect(4, &["unread-records"]);
    assert!(refused.to_string().contains(GROUP), "{refused}");
}

/// A proxy that describes all partitions without a start offset while the flag is set. It hides the state, as a
/// cluster does from a user without `ClusterAction`.
fn with_failing_coordinator(broker: &str) -> (Proxy, Arc<AtomicBool>) {
    let proxy = Proxy::to(broker);
    proxy.limit_versions(&[(ApiKey::ReadShareGroupState, -1)]);
    let has_failed = Arc::new(AtomicBool::new(false));
    let flag = has_failed.clone();
    proxy.on_response::<DescribeShareGroupOffsetsRequest>(move |response, _| {
        if has_failed.load(Ordering::SeqCst) {
            let topics = response.groups.iter_mut().flat_map(|group| &mut group.topics);
            topics.flat_map(|topic| &mut topic.partitions).for_each(|partition| partition.start_offset = -1);
        }
    });
    (proxy, flag)
}

#[test]
fn a_failed_share_coordinator_sets_no_group_back_even_for_a_new_leader() {
    let name = "coordinated-jobs";
    let (west, east) = shared();
    Admin::new(west.bootstrap()).create_topic(name, 1, &[]);
    Producer::new(west.bootstrap()).send_all(name, &records("done", 77));
    let reset = ["--reset-offsets", "--to-latest", "--execute", "--group", name, "--topic", name];
    kafka_tools::run(
        "org.apache.kafka.tools.consumer.group.ShareGroupCommand",
        &[&["--bootstrap-server", west.bootstrap()], &reset[..]].concat(),
    );
    let (source, source_fails) = with_failing_coordinator(west.bootstrap());
    let (target, target_fails) = with_failing_coordinator(east.bootstrap());
    let mut fleet = Fleet::start(1, 1);
    fleet.ok(&["cluster", "add", "west", "--bootstrap", source.bootstrap()]);
    fleet.ok(&["cluster", "add", "east", "--bootstrap", target.bootstrap()]);
    let add = ["route", "add", "r", "--source", "west", "--target", "east", "--rewind-groups", "on"];
    fleet.ok(&[&add[..], &["--include", name, "--groups", name]].concat());
    let group_when = |fleet: &Fleet, state| {
        wait_for_state(fleet, &[name.to_owned()], state);
        fleet.json(&["group", "describe", "--route", "r", name])
    };
    for fails in [&target_fails, &source_fails] {
        assert_eq!(group_when(&fleet, "synced")["offsets"][0]["stored_offset"], 77);
        fails.store(true, Ordering::SeqCst);
        let group = group_when(&fleet, "failing");
        assert!(group.to_string().contains("share coordinator is unavailable"), "{group:#}");
        target_fails.store(false, Ordering::SeqCst);
    }

    fleet.kill_controllers();
    target_fails.store(true, Ordering::SeqCst);
    fleet.start_controllers();
    wait::until_true("the new leader refuses to commit", TIMEOUT, || {
        group_when(&fleet, "failing").to_string().contains("could set the group back")
    });
    target_fails.store(false, Ordering::SeqCst);
    assert_eq!(group_when(&fleet, "ahead")["offsets"][0]["stored_offset"], 77);
    source_fails.store(false, Ordering::SeqCst);
    assert_eq!(group_when(&fleet, "synced")["offsets"][0]["stored_offset"], 77);
}
