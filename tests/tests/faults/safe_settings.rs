//! Settings of target topics that would lose records, and what the plan and the switch say about target topics.

use replisome_tests::admin::Admin;
use replisome_tests::fleet::{Fleet, TIMEOUT};
use replisome_tests::groups::{FROZEN, records};
use replisome_tests::identical::assert_identical;
use replisome_tests::kafka_cluster::{shared, shared_with_users};
use replisome_tests::mirror::Mirror;
use replisome_tests::produce::{NewRecord, Producer, compacted_topic};
use replisome_tests::proxy::{ApiKey, Proxy};
use replisome_tests::{contents, wait};
use scenario::scenario;
use serde_json::Value;

/// More than the source needs for `write_gap`, and less than its markers.
const LIMIT: (&str, &str) = ("retention.bytes", "100000");

fn fleet(clusters: &[(&str, &str)], workers: usize) -> Fleet {
    let fleet = Fleet::start(1, workers);
    for (name, bootstrap) in clusters {
        fleet.ok(&["cluster", "add", name, "--bootstrap", bootstrap]);
    }
    fleet
}

fn words(line: &str) -> Vec<&str> {
    line.split(' ').collect()
}

/// Aborts 3,000 small records, and writes one behind them.
fn write_gap(bootstrap: &str, topic: &str) {
    let aborted = Vec::from_iter((0..3_000).map(|_| NewRecord::new(0, "k", "")));
    Producer::transactional(bootstrap, topic).try_transaction(topic, &aborted, false).expect("abort");
    Producer::new(bootstrap).send_all(topic, &records("last", 1));
}

/// A broker that has just started can be too slow for the time limit of a plan, which then says so.
fn complete_plan(fleet: &Fleet, route: &str) -> Value {
    wait::until("the plan has no unknown row", TIMEOUT, || {
        let plan = fleet.json_or_none(&words(&format!("route plan {route}")))?;
        let unknown = rows(&plan, "action", "unknown");
        println!("{unknown}");
        unknown.is_empty().then_some(plan)
    })
}

/// The rows of a list that have this value, as text.
fn rows(list: &Value, key: &str, value: &str) -> String {
    list.as_array().expect("a list").iter().filter(|row| row[key] == value).map(Value::to_string).collect()
}

#[track_caller]
fn assert_names(text: &str, named: &[&str], unnamed: &[&str]) {
    println!("{text}");
    assert!(named.iter().all(|part| text.contains(part)), "not all of {named:?} in {text}");
    assert!(!unnamed.iter().any(|part| text.contains(part)), "one of {unnamed:?} in {text}");
}

#[track_caller]
fn wait_for_output(fleet: &Fleet, command: &str, text: &str) {
    let mut last = String::new();
    let _ = wait::until_or_none(TIMEOUT, || {
        last = fleet.cli(&words(command)).stdout;
        last.contains(text).then_some(())
    });
    assert_names(&last, &[text], &[]);
}

#[test]
fn markers_push_no_records_out_of_the_target() {
    let west = shared().0.bootstrap();
    let east = shared().1.bootstrap();
    let source = Admin::new(west);
    let target = Admin::new(east);
    let [old, live, later, plain] = ["room-old", "room-live", "room-later", "room-plain"];
    for topic in [old, live, later, plain] {
        source.create_topic(topic, 1, if topic == later { &[] } else { &[LIMIT] });
        Producer::new(west).send_all(topic, &records("first", 10));
    }
    write_gap(west, old);
    write_gap(west, later);
    let fleet = fleet(&[("west", west), ("east", east)], 1);
    let route = "room --source west --target east --include room-.* --offsets identical";
    let plan = complete_plan(&fleet, route);
    assert_names(&rows(&plan, "action", "markers"), &[old, later, "3000 markers (234000 bytes)"], &[live, plain]);
    assert_names(&rows(&plan, "action", "wait"), &[old, "retention.bytes is 100000"], &[live, later, plain]);
    fleet.ok(&words(&format!("route add {route}")));
    fleet.wait_for_topic("room", old, "waiting", None);
    fleet.wait_until_caught_up(west, &[live, later, plain]);

    write_gap(west, live);
    source.replace_topic_configs(later, &[LIMIT]);
    wait_for_output(&fleet, "topic describe --route room room-live -o json", "retention.bytes is 100000");
    wait_for_output(&fleet, "status -o json", "room-later does not follow retention.bytes=100000");
    assert_eq!(target.topic_configs(later).get(LIMIT.0), None);
    let (_, end) = target.offsets(live, 0, true);
    assert!(end * 78 < 100_000, "the target ends at {end}");

    source.replace_topic_configs(old, &[]);
    target.replace_topic_configs(live, &[]);
    target.replace_topic_configs(later, &[LIMIT]);
    fleet.wait_for_topic("room", later, "waiting", None);
    fleet.wait_until_caught_up(west, &[old, live]);
    for topic in [old, live] {
        assert_eq!(assert_identical(west, east, topic), 11);
    }
}

#[test]
fn a_mirror_warns_of_markers_and_waits_for_room() {
    let west = shared().0.bootstrap();
    let east = shared().1.bootstrap();
    let topic = "mirrored-room";
    Admin::new(west).create_topic(topic, 1, &[LIMIT]);
    Producer::new(west).send_all(topic, &records("first", 10));
    write_gap(west, topic);
    let mut mirror = Mirror::new(west, east, topic, topic).flags(["--offsets", "identical"]).start();
    for text in ["kafka-go", "search by time", "retention.bytes is 100000"] {
        mirror.wait_for_output(text, TIMEOUT);
    }
    assert_eq!(Admin::new(east).offsets(topic, 0, true), (0, 0));
}

#[scenario]
fn a_shared_target_takes_only_settings_that_are_safe_for_both_sources() {
    let west = shared().0.bootstrap();
    let east = shared().1.bootstrap();
    let north = shared_with_users().bootstrap();
    let topic = "safe-for-both";
    let month = ("retention.ms", "2592000000");
    Admin::new(west).create_topic(topic, 1, &[("retention.ms", "3600000"), LIMIT]);
    Admin::new(north).create_topic(topic, 1, &[month, ("max.message.bytes", "2000000")]);
    let fleet = fleet(&[("west", west), ("east", east), ("north", north)], 1);
    for (name, bootstrap, count) in [("west", west, 10), ("north", north, 20)] {
        Producer::new(bootstrap).send_all(topic, &records(name, 10));
        fleet.ok(&words(&format!("route add {name} --source {name} --target east --include {topic}")));
        wait::until_true("the records arrive", TIMEOUT, || {
            Admin::new(east).topics().contains_key(topic) && contents::read(east, topic).len() == count
        });
    }
    let widened = Admin::new(east).topic_configs(topic);
    for (key, value) in [month, ("retention.bytes", "-1"), ("max.message.bytes", "2000000")] {
        assert_eq!(widened[key], value, "{widened:?}");
    }
    fleet.ok(&words("route pause west"));
    Admin::new(north).replace_topic_configs(topic, &[("retention.ms", "1000"), ("cleanup.policy", "compact,delete")]);
    wait_for_output(&fleet, "event list --kind topic -o json", "keeps retention.ms=2592000000");
    assert_eq!(Admin::new(east).topic_configs(topic), widened);
    assert_eq!(contents::read(east, topic).len(), 20);
}

#[test]
fn the_plan_and_the_switch_name_what_applications_find_different() {
    let west = shared().0.bootstrap();
    let east = shared().1.bootstrap();
    let source = Admin::new(west);
    let [wider, stamped, compacted, plain] = ["finds-wider", "finds-stamped", "finds-compacted", "finds-plain"];
    source.create_topic(wider, 3, &[]);
    Admin::new(east).create_topic(wider, 5, &[]);
    source.create_topic(stamped, 1, &[("message.timestamp.type", "LogAppendTime")]);
    source.create_topic(plain, 1, &FROZEN);
    Producer::transactional(west, plain).try_transaction(plain, &records("plain", 3), true).expect("commit");
    compacted_topic(west, compacted, 1, 5, 2);
    source.replace_topic_configs(compacted, &FROZEN);
    let proxy = Proxy::to(west);
    let fleet = fleet(&[("west", proxy.bootstrap()), ("east", east)], 1);
    let route = "finds --source west --target east --include finds-.* --offsets identical";
    let of_markers = [compacted, "kafka-go", "kafka-python", "search by time"];
    let of_partitions = [wider, "3 partitions at the source and 5 at the target"];

    let plan = complete_plan(&fleet, route);
    assert_names(&rows(&plan, "action", "markers"), &of_markers, &[plain, wider]);
    assert_names(&rows(&plan, "action", "wait"), &of_partitions, &[plain]);
    let added = fleet.ok(&words(&format!("route add {route}"))).stderr;
    let (on_partitions, others): (Vec<_>, Vec<_>) = added.lines().partition(|note| note.contains(wider));
    assert_names(&others.concat(), &of_markers, &[plain]);
    assert_names(&on_partitions.concat(), &of_partitions, &[plain, compacted]);
    fleet.wait_for_topic("finds", wider, "waiting", Some("not-admitted"));
    fleet.ok(&["topic", "resume", "--route", "finds", wider, "--continue"]);
    fleet.wait_until_caught_up(west, &[wider, stamped, compacted, plain]);

    let planned = fleet.cli(&words("route switch finds --dry-run -o json")).json();
    assert_names(&rows(&planned["checks"], "check", "markers"), &of_markers, &[plain, wider]);
    proxy.set_down(true);
    for switch in [planned, fleet.json(&words("route switch finds --now"))] {
        assert_names(&rows(&switch["checks"], "check", "partitions"), &of_partitions, &[plain]);
        let settings = rows(&switch["checks"], "check", "settings");
        assert_names(&settings, &[stamped, "sets message.timestamp.type=LogAppendTime"], &[plain, "unknown"]);
    }
}

#[test]
fn the_plan_says_first_that_a_target_takes_no_markers() {
    let west = shared().0.bootstrap();
    let east = shared().1.bootstrap();
    Admin::new(west).create_topic("takes-no-markers", 1, &[]);
    let lacking = Proxy::to(east);
    lacking.limit_versions(&[(ApiKey::WriteTxnMarkers, -1)]);
    let refusing = Proxy::to(east);
    refusing.refuse_markers(|_| Some(17));
    let fleet = fleet(
        &[("west", west), ("east", east), ("lacking", lacking.bootstrap()), ("refusing", refusing.bootstrap())],
        0,
    );
    let plan = |target: &str| {
        let flags = "--source west --include takes-no-markers --offsets identical";
        complete_plan(&fleet, &format!("r --target {target} {flags}"))
    };
    assert_names(&plan("east").to_string(), &["Alter on the cluster"], &["WriteTxnMarkers", "unknown"]);
    for target in ["lacking", "refusing"] {
        let plan = plan(target);
        assert_names(&plan[0].to_string(), &["lacks", "WriteTxnMarkers"], &[]);
        assert_names(&plan.to_string(), &[], &["Alter"]);
    }
}
