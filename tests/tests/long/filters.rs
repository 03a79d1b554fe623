//! Record filters at scale and under load.

use replisome_tests::contents::{self, Record};
use replisome_tests::filters::{DROPPED_METRIC, FilteredTopic, KEEP_EU, KEEP_US, east, is_of, orders, west};
use replisome_tests::fleet::{Fleet, TIMEOUT};
use replisome_tests::load::{Load, Pace, STEADY, millis_ago};
use replisome_tests::produce::{NewRecord, Producer};
use replisome_tests::wait;

const BOTH: &[&str] = &["us", "eu"];

fn restart_worker(fleet: &mut Fleet) {
    fleet.workers[0].kill();
    fleet.workers[0].start();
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

    topic.update(&fleet, &KEEP_US);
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
            topic.update(&fleet, &["--no-keep-key", "--drop-key", EVEN]);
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
