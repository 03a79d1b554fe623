//! Record filters beside the other features of a route.

use replisome_tests::compare::assert_equal;
use replisome_tests::contents;
use replisome_tests::filters::{FilteredTopic, KEEP_EU, east, is_of, orders, west};
use replisome_tests::fleet::{Fleet, TIMEOUT};
use replisome_tests::groups::{FROZEN, write_ledger};
use replisome_tests::kafka_cluster::shared;
use replisome_tests::produce::{NewRecord, Producer};
use replisome_tests::wait;
use scenario::scenario;

use super::BOTH;

#[scenario]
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

    topic.update(&fleet, &["--drop-tombstones"]);
    let empty = NewRecord { value: Some(Vec::new()), ..values[19].clone() };
    producer.send_all(topic.name, tombstones[8..12].iter().chain(&bare[12..16]).chain([&empty]));
    topic.expect(|record| record.value.is_some());
    assert_copied(&topic);
    topic.assert_groups(&fleet, &[7, 22, 26, 31, 37]);
    let checks = fleet.ok(&["route", "switch", topic.name]);
    assert!(checks.to_string().contains("--drop-tombstones"), "{checks}");
}

#[scenario]
fn a_filter_selects_among_the_committed_records_of_transactions() {
    let mut topic = FilteredTopic::create("filter-ledger", &[]);
    let mut fleet = topic.start_fleet(&["--drop-key", "key [014]"]);
    for round in 1..=3 {
        write_ledger(west(), topic.name, 2);
        topic.wait_for_target_end(4 * round);
        fleet.workers[0].kill();
        fleet.workers[0].start();
    }
    topic.expect(|record| matches!(record.key.as_deref(), Some(b"key 2" | b"key 3")));
    topic.assert_copied(&fleet);
    topic.assert_groups(&fleet, &Vec::from_iter((0..topic.source_end()).step_by(5)));
}

#[scenario]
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
        fleet.workers[0].kill();
        fleet.workers[0].start();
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

#[scenario]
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
