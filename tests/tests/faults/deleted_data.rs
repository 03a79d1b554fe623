//! What only one side has deleted: records at the target, and keys whose tombstones were never copied. Also `verify` of
//! a target that several routes write.

use std::collections::BTreeSet;
use std::ops::Range;
use std::time::Duration;

use replisome_tests::admin::Admin;
use replisome_tests::fleet::{Fleet, TIMEOUT};
use replisome_tests::kafka_cluster::shared;
use replisome_tests::load::millis_ago;
use replisome_tests::mirror::Mirror;
use replisome_tests::produce::{NewRecord, Producer};
use replisome_tests::{contents, wait};
use scenario::scenario;
use serde_json::json;

const EAGER: [(&str, &str); 4] = [
    ("cleanup.policy", "compact"),
    ("segment.ms", "100"),
    ("min.cleanable.dirty.ratio", "0"),
    ("delete.retention.ms", "1000"),
];
const STALE: &str = "the target still has 30 keys with values that the source has deleted";
const REPAIRED: &str = "30 stale keys of the target repaired";

fn values(keys: Range<u32>, value: &str) -> Vec<NewRecord> {
    keys.map(|key| NewRecord::new(0, format!("key {key}"), value)).collect()
}

fn tombstones(keys: Range<u32>) -> Vec<NewRecord> {
    values(keys, "").into_iter().map(|record| NewRecord { value: None, ..record }).collect()
}

/// A route with the name of its topic.
fn add_route(fleet: &Fleet, topic: &str, flags: &[&str]) {
    let (west, east) = shared();
    fleet.add_route(topic, west, east, &[&["--include", topic], flags].concat());
}

/// Closes segments until each topic has one record for each key, and no tombstone.
fn clean(bootstrap: &str, topics: &[&str]) {
    let producer = Producer::new(bootstrap);
    wait::until_true("the cleaner has removed the tombstones", TIMEOUT, || {
        for topic in topics {
            producer.send_all(topic, &[NewRecord::new(0, "roll", "")]);
        }
        topics.iter().all(|topic| {
            let mut keys = BTreeSet::new();
            let mut records = contents::read(bootstrap, topic);
            records.retain(|record| record.key.as_deref() != Some(b"roll".as_slice()));
            records.into_iter().all(|record| record.value.is_some() && keys.insert(record.key))
        })
    });
}

/// Waits until exactly these routes have a problem with this text.
#[track_caller]
fn wait_for_problems(fleet: &Fleet, text: &str, routes: &[&str]) {
    let found = wait::until_or_none(TIMEOUT, || {
        let status: serde_json::Value = serde_json::from_str(&fleet.cli(&["status", "-o", "json"]).stdout).ok()?;
        let problems = status["problems"].as_array()?.iter().filter_map(|problem| problem["what"].as_str());
        let subjects = problems.filter(|what| what.contains(text)).filter_map(|what| what.split([' ', ':']).nth(1));
        subjects.eq(routes.iter().copied()).then_some(())
    });
    assert!(found.is_some(), "{text:?} for {routes:?}: {}\n{}", fleet.cli(&["status"]), fleet.tail());
}

#[track_caller]
fn wait_for_repair(fleet: &Fleet, route: &str) {
    let found = wait::until_or_none(TIMEOUT, || {
        fleet.cli(&["event", "list", "--route", route, "-o", "json"]).contains(REPAIRED).then_some(())
    });
    assert!(found.is_some(), "{}\n{}", fleet.cli(&["status"]), fleet.tail());
}

#[scenario(in_ci)]
fn records_that_only_the_target_has_deleted_are_counted_and_stop_a_switch() {
    let (west, east) = shared();
    let source = Admin::new(west.bootstrap());
    let target = Admin::new(east.bootstrap());
    let producer = Producer::new(west.bootstrap());
    let fleet = Fleet::start(1, 1);
    let cut: [(&str, &str, &[&str]); 4] = [
        ("trimmed-plain", "delete", &[]),
        ("trimmed-records", "delete", &["--engine", "records"]),
        ("trimmed-table", "compact,delete", &["--engine", "records"]),
        ("trimmed-same", "compact,delete", &["--offsets", "identical"]),
    ];
    for (topic, policy, flags) in cut {
        source.create_topic(topic, 1, &[("cleanup.policy", policy), ("retention.bytes", "1000000000")]);
        producer.send_all(topic, &values(0..1_000, "value"));
        add_route(&fleet, topic, flags);
    }
    let others @ [fillers, earlier, expired] = ["trimmed-fillers", "trimmed-earlier", "trimmed-expired"];
    for topic in others {
        source.create_topic(topic, 1, &[]);
        producer.send_all(topic, &values(0..100, "value"));
    }
    source.delete_records(fillers, 0, 50);
    add_route(&fleet, fillers, &["--offsets", "identical"]);
    target.create_topic(earlier, 1, &[]);
    Producer::new(east.bootstrap()).send_all(earlier, &values(0..10, "earlier"));
    target.delete_records(earlier, 0, 10);
    add_route(&fleet, earlier, &["--engine", "records"]);
    add_route(&fleet, expired, &[]);
    fleet.wait_until_caught_up(west.bootstrap(), &[&cut.map(|(topic, ..)| topic)[..], &others].concat());
    target.replace_topic_configs(expired, &[("retention.ms", "1000")]);

    let deleted = "cluster east has deleted 900 records that cluster west still has";
    for (topic, ..) in cut {
        target.delete_records(topic, 0, 900);
        let tried = fleet.cli(&["route", "switch", topic, "--dry-run", "--all"]);
        tried.expect_anywhere(4, &[deleted, "--accept copies-deleted"]);
        assert!(!tried.stdout.contains("all records are at cluster east"), "{tried}");
        fleet
            .cli(&["verify", "--route", topic])
            .expect(0, &["the target has deleted 900 records that the source still has"]);
    }
    for topic in [fillers, earlier] {
        let tried = fleet.ok(&["route", "switch", topic, "--dry-run", "--all"]);
        assert!(tried.stdout.contains("all records are at cluster east"), "{tried}");
        assert_eq!(fleet.json(&["verify", "--route", topic])["deleted"], 0);
    }
    let refused = fleet.cli(&["route", "switch", "trimmed-plain"]);
    refused.expect(4, &[deleted]);
    wait::until_true("retention has deleted the copies", TIMEOUT, || target.offsets(expired, 0, false).0 == 100);
    fleet.cli(&["route", "switch", expired, "--dry-run"]).expect(4, &["target-keeps-less"]);
    let tried = fleet.ok(&["route", "switch", expired, "--accept", "lost-records", "--dry-run"]);
    assert!(tried.stdout.contains("100 records that cluster west still has, because its retention"), "{tried}");
    eprintln!("{refused}\n{tried}");
}

#[scenario]
fn retention_explains_deleted_copies_although_a_younger_record_precedes_the_start_of_the_route() {
    let (west, east) = shared();
    let topic = "trimmed-unordered";
    let producer = Producer::new(west.bootstrap());
    // The young record keeps the only segment of the source from expiring.
    Admin::new(west.bootstrap()).create_topic(topic, 1, &[("retention.ms", "3600000")]);
    producer.send_all(topic, &values(0..1, "young"));
    let fleet = Fleet::start(1, 1);
    add_route(&fleet, topic, &["--start", "latest"]);
    fleet.ok(&["route", "wait", topic]);
    let timestamp = Some(millis_ago(Duration::from_secs(7_200)));
    let old = Vec::from_iter(values(1..5, "old").into_iter().map(|record| NewRecord { timestamp, ..record }));
    producer.send_all(topic, &old);
    // The dry run counts up to the reported offset. `route wait` ends at the commit, which can precede the report.
    fleet.wait_until_caught_up(west.bootstrap(), &[topic]);
    let target = Admin::new(east.bootstrap());
    wait::until_true("retention has deleted the copies", TIMEOUT, || target.offsets(topic, 0, false).0 == 4);
    let tried = fleet.ok(&["route", "switch", topic, "--dry-run"]);
    assert!(tried.stdout.contains("4 records that cluster west still has, beyond the retention of both"), "{tried}");
}

#[test]
fn missed_tombstones_are_written_or_remain_a_problem() {
    let (west, east) = shared();
    let source = Admin::new(west.bootstrap());
    let producer = Producer::new(west.bootstrap());
    let mut fleet = Fleet::start(1, 1);
    let topics @ [rewritten, recopied, updated, mended] = ["buried-a", "buried-b", "buried-updated", "buried-mended"];
    let flags: [&[&str]; 4] = [&["--offsets", "identical"], &["--engine", "records"], &[], &[]];
    for (topic, flags) in topics.into_iter().zip(flags) {
        // Its segment stays open, so nothing is cleaned yet.
        source.create_topic(topic, 1, &[EAGER[0], EAGER[3]]);
        producer.send_all(topic, &values(0..100, "first"));
        add_route(&fleet, topic, flags);
    }
    fleet.wait_until_caught_up(west.bootstrap(), &topics);
    fleet.workers[0].stop(TIMEOUT);
    producer.send_all(updated, &[values(0..30, "second"), values(0..30, "third")].concat());
    producer.send_all(rewritten, &tombstones(0..30));
    producer.send_all(recopied, &tombstones(0..30));
    producer.send_all(mended, &tombstones(0..30));
    wait_for_problems(&fleet, "tombstones are not copied yet", &[rewritten, recopied, mended]);
    let checks = fleet.cli(&["route", "switch", rewritten, "--now", "--dry-run"]).to_string();
    assert!(checks.contains("tombstones are not copied yet"), "{checks}");
    eprintln!("{}", fleet.cli(&["status"]));

    // No leader sees it happen.
    fleet.kill_controllers();
    for topic in topics {
        source.replace_topic_configs(topic, &EAGER);
    }
    clean(west.bootstrap(), &topics);
    fleet.start_controllers();
    fleet.workers[0].start();
    fleet.wait_until_caught_up(west.bootstrap(), &topics);
    fleet.ok(&["route", "switch", updated, "--dry-run"]);
    replisome_tests::threads::scope(|scope| {
        // Producers write and the cleaner runs meanwhile.
        let writer = scope.spawn(|| {
            let producer = Producer::new(west.bootstrap());
            for round in 0..50 {
                producer.send_all(updated, &values(0..30, &format!("round {round}")));
            }
        });
        while !writer.is_finished() {
            fleet.ok(&["verify", "--route", updated]);
        }
    });
    wait_for_repair(&fleet, mended);
    assert_eq!(fleet.json(&["verify", "--route", mended])["equal_keys"], 71);
    // The repairs are nobody's foreign records, and a group passes them.
    producer.send_all(mended, &values(0..2, "again"));
    let end = |admin: &Admin| admin.offsets(mended, 0, false).1;
    source.commit("buried-reader", mended, 0, end(&source) - 1, "");
    fleet.settle(mended);
    let target = Admin::new(east.bootstrap());
    wait::until_true("the group is before the last record", TIMEOUT, || {
        target.committed("buried-reader", mended).get(&0).is_some_and(|it| it.offset == end(&target) - 1)
    });
    wait_for_problems(&fleet, STALE, &[rewritten, recopied]);
    for topic in [rewritten, recopied] {
        let stale = "cluster east still has 30 keys with values that cluster west has deleted";
        fleet.cli(&["route", "switch", topic, "--dry-run"]).expect_anywhere(4, &[stale, "--accept stale-keys"]);
        let report = fleet.cli(&["verify", "--route", topic, "-o", "json"]).json();
        let rows = report["differences"].as_array().expect("a list");
        let found: Vec<_> = rows.iter().map(|row| json!([row["kind"], row["key"]])).collect();
        assert_eq!(found, Vec::from_iter((0..30).map(|key| json!(["extra", format!("key {key}")]))), "{report:#}");
    }
    fleet.kill_controllers();
    fleet.start_controllers();
    wait_for_problems(&fleet, STALE, &[rewritten, recopied]);
    let events = fleet.ok(&["event", "list", "-o", "json"]);
    assert_eq!(events.stdout.matches(STALE).count(), 2, "{events}");
    eprintln!("{}\n{}", fleet.cli(&["status"]), fleet.cli(&["verify", "--route", rewritten]));

    producer.send_all(rewritten, &tombstones(0..30));
    Admin::new(east.bootstrap()).delete_topic(recopied);
    fleet.wait_for_topic(recopied, recopied, "waiting", None);
    fleet.ok(&["topic", "resume", "--route", recopied, recopied, "--from-start"]);
    wait_for_problems(&fleet, STALE, &[]);
    let events = fleet.ok(&["event", "list", "--route", mended]);
    assert!(!events.contains("another producer"), "{events}");
    for topic in [rewritten, recopied] {
        wait::until_true("both tables are equal", TIMEOUT, || {
            fleet.json_or_none(&["verify", "--route", topic]).is_some_and(|report| report["equal_keys"] == 71)
        });
    }
}

#[test]
fn a_mirror_reports_missed_tombstones_and_a_reverse_route_writes_them() {
    let (west, east) = shared();
    let topics @ [mirrored, returned] = ["buried-mirrored", "buried-returned"];
    let producer = Producer::new(west.bootstrap());
    for topic in topics {
        Admin::new(west.bootstrap()).create_topic(topic, 1, &EAGER);
        producer.send_all(topic, &values(0..100, "first"));
    }
    let mirror = Mirror::new(west.bootstrap(), east.bootstrap(), mirrored, mirrored);
    mirror.run_until_end(TIMEOUT);
    producer.send_all(mirrored, &tombstones(0..30));
    clean(west.bootstrap(), &[mirrored]);
    let mut second = mirror.flags(["--until-end"]).start();
    second.wait_for_code(1, TIMEOUT);
    assert!(second.stderr().contains(STALE), "{}", second.tail());
    eprintln!("{}", second.tail());

    let mut fleet = Fleet::start(1, 1);
    add_route(&fleet, returned, &[]);
    fleet.wait_until_caught_up(west.bootstrap(), &[returned]);
    fleet.workers[0].stop(TIMEOUT);
    // The new source never has these keys, and has not deleted them.
    producer.send_all(returned, &values(100..105, "stranded"));
    fleet.ok(&["route", "switch", returned, "--now"]);
    Producer::new(east.bootstrap()).send_all(returned, &tombstones(0..30));
    clean(east.bootstrap(), &[returned]);
    fleet.workers[0].start();
    assert_eq!(fleet.json(&["route", "recover", returned, "--to", "{topic}.recovered"])["recovered_records"], 5);
    wait::until_true("both tables are equal", TIMEOUT, || {
        let report = fleet.json_or_none(&["verify", "--route", "buried-returned-back"]);
        report.is_some_and(|report| report["equal_keys"] == 71 && report["stranded"] == 0)
    });
}

#[scenario]
fn verify_of_one_route_into_a_shared_topic_finds_only_its_own_differences() {
    let (west, east) = shared();
    let source = Admin::new(west.bootstrap());
    let producer = Producer::new(west.bootstrap());
    let fleet = Fleet::start(1, 1);
    let routes = [
        ("pooled-log-a", "delete", "batches", 0..100),
        ("pooled-log-b", "delete", "records", 100..200),
        ("pooled-table-a", "compact", "batches", 0..100),
        ("pooled-table-b", "compact", "records", 100..200),
    ];
    let topics = routes.clone().map(|(topic, ..)| topic);
    for (topic, policy, engine, keys) in routes {
        source.create_topic(topic, 1, &[("cleanup.policy", policy)]);
        producer.send_all(topic, &values(keys, "value"));
        fleet.add_route(topic, west, east, &["--engine", engine]);
        fleet.ok(&["topic", "add", "--route", topic, topic, "--target", &format!("pooled-{policy}")]);
    }
    fleet.wait_until_caught_up(west.bootstrap(), &topics);
    for topic in topics {
        let report = fleet.json(&["verify", "--route", topic]);
        assert_eq!((&report["equal"], &report["of_other_routes"]), (&json!(100), &json!(100)), "{report:#}");
    }
    eprintln!("{}", fleet.ok(&["verify", "--route", topics[0]]));

    for (topic, kind) in [("pooled-log-b", "missing"), ("pooled-table-b", "changed")] {
        fleet.ok(&["route", "pause", topic]);
        wait::until_true("no worker has the partition", TIMEOUT, || {
            fleet.json(&["assignment", "list", "--route", topic])[0]["state"] == "paused"
        });
        // An operator lets the route skip a record.
        producer.send_all(topic, &values(150..151, "never copied"));
        let route = fleet.json(&["route", "describe", topic]);
        source.commit(route["group"].as_str().expect("a name"), topic, 0, 101, "");
        let output = wait::until("the skipped record counts as copied", TIMEOUT, || {
            Some(fleet.cli(&["verify", "--route", topic, "-o", "json"])).filter(|output| output.json()["lag"] == 0)
        });
        output.expect(1, &["differ in 1 place"]);
        let found = &output.json()["differences"][0];
        assert_eq!((&found["kind"], &found["source_offset"]), (&json!(kind), &json!(100)), "{output}");
    }
}
