//! Routes and mirrors with a record filter copy exactly the selected records, through crashes and changes.

mod features;

use replisome_tests::admin::Admin;
use replisome_tests::filters::{DROPPED_METRIC, FilteredTopic, KEEP_EU, KEEP_US, east, is_of, orders, west};
use replisome_tests::fleet::{Fleet, TIMEOUT};
use replisome_tests::kafka_cluster::shared;
use replisome_tests::mirror::Mirror;
use replisome_tests::probe::Probe;
use replisome_tests::process::Replisome;
use replisome_tests::produce::{NewRecord, Producer};
use replisome_tests::proxy::{ApiKey, Proxy};
use replisome_tests::schema_registry::{FakeRegistry, avro};
use replisome_tests::scratch::Scratch;
use replisome_tests::{contents, wait};
use scenario::scenario;
use serde_json::{Value, json};

const DROPS_ALL: &str = "filter-drops-all";
const BOTH: &[&str] = &["us", "eu"];

#[track_caller]
fn wait_for_dropped(probe: &Probe, topic: &FilteredTopic, count: u32) {
    wait::until_true(&format!("the metric counts {count} dropped records"), TIMEOUT, || {
        probe.metric(DROPPED_METRIC, topic.name, 0, "") == Some(count.into())
    });
}

#[track_caller]
fn wait_for_counts(fleet: &Fleet, route: &str, kept: i64, dropped: i64) {
    wait::until_true(&format!("the route has kept {kept} records and dropped {dropped}"), TIMEOUT, || {
        let route = fleet.json_or_none(&["route", "describe", route]);
        route.is_some_and(|route| route["kept_records"] == kept && route["dropped_records"] == dropped)
    });
}

/// A field of the rows with this code.
fn fields_of(rows: &Value, code: &str, field: &str) -> Vec<Value> {
    let rows = rows.as_array().expect("a list").iter();
    rows.filter(|row| row["code"] == code).map(|row| row[field].clone()).collect()
}

/// Leaves the worker dead after it has copied all records, but before it has committed their offset.
fn kill_before_commit(fleet: &mut Fleet, topic: &FilteredTopic) {
    let route = fleet.json(&["route", "describe", topic.name]);
    let producer = Producer::new(west());
    wait::until_true("the kill comes before the commit", TIMEOUT, || {
        if !fleet.workers[0].is_running() {
            fleet.workers[0].start();
        }
        let copied = topic.target_end();
        for record in orders(BOTH, 200) {
            producer.send(topic.name, &record);
        }
        topic.wait_for_target_end(copied + 100);
        fleet.workers[0].kill();
        producer.flush();
        topic.committed(route["group"].as_str().expect("a group")) < topic.source_end()
    });
}

#[scenario(in_ci)]
fn half_of_the_records_arrive_once_through_kills_and_a_change() {
    let mut topic = FilteredTopic::create("filter-half", &[]);
    topic.write(BOTH, 4_000);
    let mut fleet = topic.start_fleet(&KEEP_EU);
    topic.wait_for_target_end(2_000);
    wait_for_dropped(fleet.workers[0].probe(), &topic, 2_000);
    kill_before_commit(&mut fleet, &topic);
    kill_before_commit(&mut fleet, &topic);
    topic.expect(is_of("eu"));

    // The next owner must find the uncommitted copies with the old filter, and continue with the new one.
    let change = topic.source_end();
    fleet.ok(&["route", "update", topic.name, "--no-keep-header", "--drop-header", "region=e."]);
    topic.write(BOTH, 1_000);
    fleet.workers[0].start();
    topic.expect(is_of("us"));
    topic.assert_copied(&fleet);
    topic.assert_groups(&fleet, &[0, 1_001, change - 51, change, change + 1, change + 1_000]);

    fleet.kill_controllers();
    fleet.start_controllers();
    topic.assert_groups(&fleet, &[2_002, change - 1, change + 501]);
    let dropped = topic.source_end() - topic.target_end();
    wait_for_counts(&fleet, topic.name, topic.target_end(), dropped);
    assert_eq!(fleet.json(&["verify", "--route", topic.name])["dropped"], dropped);
}

#[scenario]
fn only_a_filter_that_drops_all_records_of_a_topic_is_a_finding() {
    let route = "filter-all";
    let quoted = FilteredTopic::create("filter-all-quoted", &[]);
    quoted.write(&["\"eu\"", "confidential"], 200);
    let rare = FilteredTopic::create("filter-all-rare", &[]);
    rare.write(&["eu"], 1);
    rare.write(&["us"], 2_000);
    let few = FilteredTopic::create("filter-all-few", &[("cleanup.policy", "compact")]);
    few.write(&["us"], 5);
    FilteredTopic::create("filter-all-idle", &[]);
    let registry = FakeRegistry::start();
    registry.register("filter-all-rare-key", &avro("Key"));
    let mut fleet = Fleet::start(1, 1);
    fleet.add_cluster_with_registry("west", shared().0, &registry);
    fleet.ok(&["cluster", "add", "east", "--bootstrap", east()]);
    let flags = [&[route, "--source", "west", "--target", "east", "--include", "filter-all-.*"][..], &KEEP_EU].concat();

    let traps = ["--keep-header", "consent=yes", "--drop-key", "test-.*"];
    let plan = fleet.json(&[&["route", "plan"][..], &flags, &traps].concat());
    assert_eq!(fields_of(&plan, DROPS_ALL, "topic"), [quoted.name], "{plan:#}");
    assert_eq!(fields_of(&plan, "filter-encoded-keys", "topic"), [rare.name], "{plan:#}");
    assert_eq!(fields_of(&plan, "filter-alternatives", "action"), ["filter"], "{plan:#}");
    let text = plan.to_string();
    assert!(text.contains("keeps 1 and drops 2,205") && !text.contains("confidential"), "{plan:#}");

    let added = fleet.ok(&[&["route", "add"][..], &flags].concat());
    added.expect(0, &["drops all 200 records of topic filter-all-quoted"]);
    wait_for_counts(&fleet, route, 1, 2_205);
    fleet.kill_controllers();
    fleet.start_controllers();
    // Until the controllers have stored the one copy, the filter seems to keep nothing, and then a small topic counts too.
    wait::until_true("only the topic with quoted values is a finding", TIMEOUT, || {
        fleet.wait_for_codes(&[DROPS_ALL])[0]["topics"] == json!([quoted.name])
    });
    wait_for_counts(&fleet, route, 1, 2_205);
    let described = wait::until("the number is exact", TIMEOUT, || {
        Some(fleet.ok(&["route", "describe", route]).stdout).filter(|text| !text.contains("up to 2,205"))
    });
    assert!(described.contains("2,205 records") && described.contains(DROPS_ALL), "{described}");

    fleet.ok(&["route", "wait", route]);
    assert_eq!(fleet.json(&["verify", "--route", route])["dropped"], 2_205);
    fleet.cli(&["verify", "--route", route, "--topic", quoted.name]).expect(0, &["has dropped all 200"]);
    let verified = fleet.ok(&["verify", "--route", route, "--topic", few.name]).stdout;
    assert!(verified.contains("because the filter has dropped all 5"), "{verified}");

    // This mends one topic, and breaks one that has a copy.
    let updated = fleet.ok(&["route", "update", route, "--keep-header", "region=\"eu\""]);
    updated.expect(0, &["drops all 2,001 records of topic filter-all-rare"]);
    rare.write(&["eu"], 100);
    wait_for_counts(&fleet, route, 1, 2_305);
    let switched = fleet.json(&["route", "switch", route, "--accept", DROPS_ALL]);
    let checks = switched["checks"].as_array().expect("a list");
    let check = checks.iter().find(|check| check["code"] == DROPS_ALL).map(Value::to_string);
    assert!(check.is_some_and(|check| check.contains(rare.name) && !check.contains(quoted.name)), "{switched:#}");

    let small = FilteredTopic::create("filter-small", &[]);
    small.write(&["us"], 10);
    let add = ["route", "add", small.name, "--source", "west", "--target", "east", "--include", small.name];
    fleet.ok(&[&add[..], &KEEP_EU].concat()).expect(0, &["drops all 10 records"]);
    wait::until_true("a small route has the finding", TIMEOUT, || {
        fleet.ok(&["route", "describe", small.name]).stdout.contains(DROPS_ALL)
    });
}

#[test]
fn a_killed_mirror_continues_with_another_filter() {
    let mut topic = FilteredTopic::create("filter-mirror", &[]);
    let mirror = Mirror::new(west(), east(), topic.name, topic.name);
    let probe = Probe::default();
    let rare_commits = ["--offset.commit.interval.ms", "3600000", "--http-listen", probe.address()];
    topic.write(BOTH, 1_000);
    let mut running = mirror.clone().flags(KEEP_EU).flags(rare_commits).start();
    topic.wait_for_target_end(500);
    wait_for_dropped(&probe, &topic, 500);
    running.kill();
    assert!(topic.committed(topic.name) < 1_000);
    topic.expect(is_of("eu"));

    topic.write(BOTH, 100);
    mirror.clone().flags(KEEP_US).run_until_end(TIMEOUT);
    topic.expect(is_of("us"));

    topic.write(&["eu", "us", "asia"], 90);
    let summary = mirror.clone().flags(KEEP_EU).flags(KEEP_US).run_until_end(TIMEOUT).0.stdout();
    let cells = Vec::from_iter(summary.split_whitespace());
    assert_eq!([cells[2], cells[9], cells[6], cells[13]], ["RECORDS", "60", "DROPPED", "30"], "{summary}");
    topic.expect(|record| !is_of("asia")(record));

    topic.write(BOTH, 100);
    assert!(!mirror.run_until_end(TIMEOUT).0.stdout().contains("DROPPED"));
    topic.expect(|_| true);
    topic.assert_target();
}

#[test]
fn a_mirror_with_a_filter_never_falls_back_to_the_engine_records() {
    let topic = FilteredTopic::create("filter-old-target", &[]);
    topic.write(BOTH, 10);
    let old_target = Proxy::to(east());
    old_target.limit_versions(&[(ApiKey::Produce, 6)]);
    let mut mirror = Mirror::new(west(), old_target.bootstrap(), topic.name, topic.name).flags(KEEP_EU).start();
    mirror.wait_for_code(1, TIMEOUT);
    assert!(mirror.stderr().contains("--keep-header needs"), "{}", mirror.tail());
    assert_eq!(topic.target_end(), 0);
}

#[scenario]
fn a_switch_names_the_filter_and_the_reverse_route_has_none() {
    let mut topic = FilteredTopic::create("filter-switch", &[]);
    let back = "filter-switch-back";
    let group = "filter-switch-reader-moving";
    topic.write(&["eu", "us"], 100);
    topic.expect(is_of("eu"));
    topic.source.commit(group, topic.name, 0, 41, "");
    let fleet = topic.start_fleet(&KEEP_EU);
    topic.assert_copied(&fleet);
    let switched = fleet.json(&["route", "switch", topic.name]);
    let check = switched["checks"].as_array().expect("a list").iter().find(|check| check["check"] == "filter");
    assert!(check.is_some_and(|check| check.to_string().contains("--keep-header region=eu")), "{switched:#}");
    assert_eq!(topic.target.committed(group, topic.name)[&0].offset, 21);

    Producer::new(east()).send_all(topic.name, &orders(BOTH, 40));
    topic.target.commit(group, topic.name, 0, 61, "");
    fleet.ok(&["route", "wait", back]);
    assert_eq!(contents::read(west(), topic.name).len(), 140);
    topic.expect(|_| true);
    fleet.ok(&["verify", "--route", back]);
    fleet.ok(&["verify", "--route", topic.name]);

    fleet.ok(&["route", "switch", back]);
    assert_eq!(topic.source.committed(group, topic.name)[&0].offset, 111);
    topic.write(BOTH, 60);
    topic.expect(is_of("eu"));
    fleet.ok(&["route", "wait", topic.name]);
    topic.assert_target();
    fleet.ok(&["verify", "--route", topic.name]);
    topic.assert_groups(&fleet, &[41, 111, 171]);
}

#[scenario]
fn filters_are_validated_and_survive_export_and_apply() {
    let topic = FilteredTopic::create("filter-options", &[]);
    let keys = ["--keep-key", r"\d{1,3}", "--keep-key", "it's \"x\"", "--drop-key", r"\xFF.*"];
    let fleet = topic.start_fleet(&[&keys[..], &KEEP_EU, &["--drop-header", "test", "--drop-tombstones"]].concat());
    let exported = fleet.ok(&["route", "export"]).stdout;
    let add = ["route", "add", "other", "--source", "west", "--target", "east", "--drop-tombstones"];
    for (flags, code, text) in [
        (["--keep-key", "a("], 2, "--keep-key \"a(\": unclosed group"),
        (["--drop-key", "(?!a).*"], 2, "look-around"),
        (["--drop-header", "=a"], 2, "NAME=REGEX"),
        (["--keep-header", "a=*"], 2, "--keep-header \"a=*\""),
        (["--drop-key", "(a{999}){999}"], 2, "limit"),
        (["--offsets", "identical"], 2, "identical"),
        (["--engine", "records"], 4, "whole batches"),
    ] {
        fleet.cli(&[&add[..], &flags].concat()).expect(code, &[text]);
        fleet.cli(&[&["route", "update", topic.name][..], &flags].concat()).expect(code, &[text]);
    }

    let files = Scratch::new("filters");
    let file = files.write("fleet.toml", &exported).display().to_string();
    assert_eq!(fleet.json(&["apply", "-f", &file, "--prune"])["changes"], json!([]));
    let removals = ["--no-keep-header", "--no-drop-header", "--no-keep-key", "--no-drop-key", "--no-drop-tombstones"];
    fleet.ok(&[&["route", "update", topic.name][..], &removals].concat());
    let without = fleet.ok(&["route", "export"]).stdout;
    assert!(!without.contains("keep-") && !without.contains("drop-"), "{without}");
    fleet.ok(&["apply", "-f", &file]);
    assert_eq!(fleet.ok(&["route", "export"]).stdout, exported);
    assert_eq!(fleet.json(&["route", "describe", topic.name])["keep_key"], json!([keys[1], keys[3]]));
    let broken = files.write("broken.toml", &exported.replace("region=eu", "region=(")).display().to_string();
    fleet.cli(&["apply", "-f", &broken, "--dry-run"]).expect(2, &["keep-header", "unclosed group"]);
}

#[test]
fn verify_reads_a_huge_batch_in_bounded_memory_or_names_its_limit() {
    let (source, target) = shared();
    let topic = "filter-huge";
    Admin::new(source.bootstrap()).create_topic(topic, 1, &[]);
    let unlimited = "1000000000";
    let sizes = [("message.max.bytes", unlimited), ("batch.size", unlimited), ("linger.ms", "60000")];
    let producer = Producer::with(source.bootstrap(), &[&sizes[..], &[("compression.codec", "zstd")]].concat());
    for number in 0..600 {
        producer.send(topic, &NewRecord::new(0, format!("key {number}"), vec![0; 500_000]));
    }
    producer.flush();

    let fleet = Fleet::start(1, 1);
    fleet.add_route("few", source, target, &["--include", topic, "--keep-key", "key 1."]);
    let all = ["--include", topic, "--keep-key", "key .*", "--rename", "all.{topic}"];
    fleet.ok(&[&["route", "add", "all", "--source", "west", "--target", "east"], &all[..]].concat());
    let too_large = "is too large: its decompressed records exceed the limit of 256 MiB";
    for (route, code, text) in [("few", 0, "equal"), ("all", 1, too_large)] {
        fleet.ok(&["route", "wait", route]);
        let mut verify = Replisome::start(["verify", route, "--controllers", &fleet.addresses()[0]]);
        let peak_mib = verify.wait_for_code(code, TIMEOUT).rss_peak_bytes >> 20;
        assert!((verify.stdout() + &verify.stderr()).contains(text), "{}", verify.tail());
        assert!(peak_mib < 192, "verify {route} has used {peak_mib} MiB");
        eprintln!("verify {route}: {peak_mib} MiB");
    }
}
