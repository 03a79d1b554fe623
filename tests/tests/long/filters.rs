//! Record filters at scale, under load, and beside the other features of a route.

use replisome_tests::compare::assert_equal;
use replisome_tests::contents::{self, Record};
use replisome_tests::filters::{DROPPED_METRIC, FilteredTopic, KEEP_EU, KEEP_US, east, is_of, orders, west};
use replisome_tests::fleet::{Fleet, TIMEOUT};
use replisome_tests::groups::{FROZEN, write_ledger};
use replisome_tests::kafka_cluster::shared;
use replisome_tests::load::{Load, Pace, STEADY, millis_ago};
use replisome_tests::produce::{NewRecord, Producer};
use replisome_tests::wait;

const BOTH: &[&str] = &["us", "eu"];

fn restart_worker(fleet: &mut Fleet) {
    fleet.workers[0].kill();
    fleet.workers[0].start();
}

fn update(fleet: &Fleet, topic: &FilteredTopic, flags: &[&str]) {
    fleet.ok(&[&["route", "update", topic.name], flags].concat());
}

#[test]
fn a_million_records_in_a_row_are_dropped_through_kills_and_a_change() {
    let mut topic = FilteredTopic::create("filter-million", &[]);
    topic.write(&["eu"], 100);
    topic.write(&["us"], 500_000);
    let mut fleet = topic.start_fleet(&KEEP_EU);
    let kill_while_dropping = |fleet: &mut Fleet| {
        wait::until_true("the worker drops records", TIMEOUT, || {
            fleet.workers[0].probe().metric(DROPPED_METRIC, "filter-million", 0, "") > Some(0.0)
        });
        restart_worker(fleet);
    };
    kill_while_dropping(&mut fleet);
    topic.write(&["us"], 500_000);
    kill_while_dropping(&mut fleet);
    fleet.wait_for_table("the offset is committed without a copy", TIMEOUT, |table| {
        table.rows.values().any(|row| row.stored_offset == Some(1_000_100))
    });
    wait::until_true("the new owner reports lag 0", TIMEOUT, || {
        fleet.json(&["route", "describe", topic.name])["lag"] == 0
    });
    assert!(fleet.workers[0].output().lines().count() < 100, "dropped records are logged: {}", fleet.tail());
    topic.write(&["eu"], 100);
    topic.expect(is_of("eu"));
    topic.assert_copied(&fleet);
    topic.assert_groups(&fleet, &[99, 100, 400_000, 1_000_100, 1_000_101]);

    update(&fleet, &topic, &KEEP_US);
    topic.write(BOTH, 1_000);
    restart_worker(&mut fleet);
    topic.expect(is_of("us"));
    topic.assert_copied(&fleet);
    fleet.kill_controllers();
    fleet.start_controllers();
    topic.assert_groups(&fleet, &[50, 101, 777_777, 1_000_150, 1_000_200, 1_000_703, 1_001_200]);
}

#[test]
fn under_load_a_filter_changes_at_one_offset() {
    const EVEN: &str = r"key \d*[02468]";
    let is_even = |record: &Record| record.key.as_ref().and_then(|key| key.last()).is_some_and(|digit| digit % 2 == 0);
    let mut topic = FilteredTopic::create("filter-load", &[]);
    let mut fleet = topic.start_fleet(&["--keep-key", EVEN, "--rate-limit", "1MiB"]);
    let load = Load::start(west(), &[(topic.name, 0)], Pace { batch: 21, ..STEADY });
    for round in 0..5 {
        topic.wait_for_target_end(topic.target_end() + 700);
        if round == 2 {
            update(&fleet, &topic, &["--no-keep-key", "--drop-key", EVEN]);
        }
        restart_worker(&mut fleet);
    }
    load.stop();
    fleet.ok(&["route", "wait", topic.name]);

    // The change is after the last even copy, and after each odd record that was dropped.
    let (even, odd): (Vec<_>, Vec<_>) = contents::read(west(), topic.name).into_iter().partition(is_even);
    let (even_copies, odd_copies): (Vec<_>, Vec<_>) = contents::read(east(), topic.name).into_iter().partition(is_even);
    assert!(odd_copies.len() >= 700, "the new filter has copied {} records", odd_copies.len());
    let change = 1 + even[even_copies.len() - 1].offset.max(odd[odd.len() - odd_copies.len() - 1].offset);
    topic.expect(|record| is_even(record) == (record.offset < change));
    topic.assert_copied(&fleet);
    topic.assert_groups(&fleet, &[333, change - 3, change, change + 3, topic.source_end()]);
}

#[test]
fn lists_of_header_values_select_records_from_batches_of_each_codec() {
    let mut topic = FilteredTopic::create("filter-codecs", &[]);
    let mut records = orders(&["eu-west", "eu-test", "us", "US", "asia", ""], 60);
    records.push(NewRecord::new(0, "no header", "value"));
    records.push(NewRecord { headers: vec![("region".to_owned(), None)], ..NewRecord::new(0, "null header", "value") });
    for codec in ["none", "gzip", "snappy", "lz4", "zstd"] {
        Producer::with(west(), &[("compression.codec", codec)]).send_all(topic.name, &records);
    }
    let fleet =
        topic.start_fleet(&[KEEP_US, ["--keep-header", "region=eu-.*"], ["--drop-header", "region=eu-test"]].concat());
    topic.expect(|record| is_of("eu-west")(record) || is_of("us")(record));
    topic.assert_copied(&fleet);
}

#[test]
fn verify_finds_a_missing_record_and_one_that_the_filter_drops() {
    let topic = FilteredTopic::create("filter-verify", &[]);
    let mut records = orders(BOTH, 100);
    for record in &mut records {
        record.timestamp = Some(millis_ago(TIMEOUT));
    }
    Producer::new(west()).send_all(topic.name, &records);
    let copied = (0..100).filter(|offset| (offset % 2 == 1 && *offset != 21) || *offset == 60);
    Producer::new(east()).send_all(topic.name, copied.map(|offset| &records[offset]));
    let fleet = topic.start_fleet(&[KEEP_EU, ["--start", "latest"]].concat());
    fleet.wait_until_copying(1);

    let output = fleet.cli(&["verify", "--route", topic.name, "-o", "json"]);
    output.expect(1, &["differ in 2 places"]);
    let differences = &output.json()["differences"];
    assert!(differences[0]["kind"] == "missing" && differences[0]["source_offset"] == 21, "{output}");
    assert!(differences[1]["kind"] == "extra" && differences[1]["target_offset"] == 29, "{output}");
}

#[test]
fn tombstones_without_headers_are_copied_unless_all_tombstones_are_dropped() {
    let mut topic = FilteredTopic::create("filter-tombstones", &FROZEN);
    let producer = Producer::new(west());
    let values = orders(BOTH, 20);
    let tombstones = Vec::from_iter(values.iter().map(|record| NewRecord { value: None, ..record.clone() }));
    let bare = Vec::from_iter(tombstones.iter().map(|record| NewRecord { headers: Vec::new(), ..record.clone() }));
    producer.send_all(topic.name, values.iter().chain(&tombstones[..4]).chain(&bare[4..8]));
    let fleet = topic.start_fleet(&KEEP_EU);
    let assert_copied = |topic: &FilteredTopic| {
        fleet.ok(&["route", "wait", topic.name]);
        topic.assert_target();
        fleet.ok(&["verify", "--route", topic.name]);
    };
    topic.expect(|record| !is_of("us")(record));
    assert_copied(&topic);

    update(&fleet, &topic, &["--drop-tombstones"]);
    let empty = NewRecord { value: Some(Vec::new()), ..values[19].clone() };
    producer.send_all(topic.name, tombstones[8..12].iter().chain(&bare[12..16]).chain([&empty]));
    topic.expect(|record| record.value.is_some());
    assert_copied(&topic);
    topic.assert_groups(&fleet, &[7, 22, 26, 31, 37]);
    let checks = fleet.ok(&["route", "switch", topic.name]);
    assert!(checks.to_string().contains("--drop-tombstones"), "{checks}");
}

#[test]
fn a_filter_selects_among_the_committed_records_of_transactions() {
    let mut topic = FilteredTopic::create("filter-ledger", &[]);
    let mut fleet = topic.start_fleet(&["--drop-key", "key [014]"]);
    for round in 1..=3 {
        write_ledger(west(), topic.name, 2);
        topic.wait_for_target_end(4 * round);
        restart_worker(&mut fleet);
    }
    topic.expect(|record| matches!(record.key.as_deref(), Some(b"key 2" | b"key 3")));
    topic.assert_copied(&fleet);
    topic.assert_groups(&fleet, &Vec::from_iter((0..topic.source_end()).step_by(5)));
}

#[test]
fn with_provenance_each_direction_has_its_own_filter() {
    let topic = FilteredTopic::create("filter-provenance", &[]);
    let mut fleet = Fleet::start(1, 1);
    let flags = ["--include", topic.name, "--provenance", "header"];
    fleet.add_route("there", shared().0, shared().1, &[&flags[..], &KEEP_EU].concat());
    let back = ["route", "add", "back", "--source", "east", "--target", "west", "--drop-header", "region=asia"];
    fleet.ok(&[&back[..], &flags].concat());
    for round in 1..=2 {
        Producer::new(east()).send_all(topic.name, &orders(&["eu", "us", "asia"], 300));
        topic.write(BOTH, 1_000);
        topic.wait_for_target_end(800 * round);
        restart_worker(&mut fleet);
    }
    for (route, copies) in [("back", 400), ("there", 1_000)] {
        fleet.ok(&["route", "wait", route]);
        assert_eq!(fleet.json(&["verify", "--route", route])["equal"], copies);
    }
    for (cluster, expected) in [(west(), [1_200, 1_200, 0]), (east(), [1_200, 200, 200])] {
        let records = contents::read(cluster, topic.name);
        let count = |region| records.iter().filter(|record| is_of(region)(record)).count();
        assert_eq!(["eu", "us", "asia"].map(count), expected);
    }
}

#[test]
fn stranded_records_are_counted_and_recovered_through_the_filter() {
    let topic = FilteredTopic::create("filter-stranded", &[]);
    let mut fleet = topic.start_fleet(&KEEP_EU);
    topic.write(BOTH, 100);
    topic.wait_for_target_end(50);
    fleet.workers[0].kill();
    topic.write(&["us", "eu", "us"], 60);
    fleet.ok(&["route", "switch", topic.name, "--now"]);
    fleet.workers[0].start();

    let list = ["route", "recover", topic.name];
    let count = wait::until("the records are counted", TIMEOUT, || fleet.json(&list)["stranded_records"].as_u64());
    assert_eq!(count, 20);
    assert_eq!(fleet.json(&[&list[..], &["--to", "{topic}.recovered"]].concat())["recovered_records"], 20);
    let mut expected = contents::read(west(), topic.name);
    expected.retain(is_of("eu"));
    let found = [topic.name, "filter-stranded.recovered"].map(|name| contents::read(east(), name));
    assert_equal(&expected, &found.concat());
}
