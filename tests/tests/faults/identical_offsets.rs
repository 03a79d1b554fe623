//! Identical offsets with a foreign producer, a worker that wakes up, missing permissions, and compaction.

use std::time::Duration;

use rdkafka::consumer::{BaseConsumer, Consumer};
use rdkafka::{Offset, TopicPartitionList};
use replisome_tests::admin::{Admin, CALL_DEADLINE, client_config};
use replisome_tests::child::Signal;
use replisome_tests::compare::assert_equal;
use replisome_tests::fleet::{Fleet, TIMEOUT};
use replisome_tests::groups::{FROZEN, records, write_ledger};
use replisome_tests::identical::{assert_identical, wait_for_offsets};
use replisome_tests::kafka_cluster::{shared, shared_with_users};
use replisome_tests::kafka_tools::acls;
use replisome_tests::load::{millis_ago, numbered};
use replisome_tests::mirror::Mirror;
use replisome_tests::produce::{NewRecord, Producer, compacted_topic};
use replisome_tests::{contents, wait};
use scenario::scenario;

fn start(topic: &str, workers: usize, flags: &[&str]) -> Fleet {
    let ((west, east), fleet) = (shared(), Fleet::start(1, workers));
    fleet.add_route("r", west, east, &[&["--include", topic, "--offsets", "identical"], flags].concat());
    fleet.wait_until_caught_up(west.bootstrap(), &[topic]);
    fleet
}

#[scenario]
fn a_foreign_record_is_reported_with_its_offset_and_groups_do_not_skip_it() {
    let ((west, east), topic) = (shared(), "identical-foreign");
    let (here, producer) = (Admin::new(west.bootstrap()), Producer::new(west.bootstrap()));
    here.create_topic(topic, 1, &[]);
    producer.send_all(topic, &records("first", 100));
    let fleet = start(topic, 1, &["--groups", topic]);
    Producer::new(east.bootstrap()).send_all(topic, &records("foreign", 3));
    producer.send_all(topic, &records("second", 100));
    fleet.wait_until_caught_up(west.bootstrap(), &[topic]);

    assert_eq!(wait_for_offsets(&fleet, "r", topic, "differ")["offsets_differ_from"], 100);
    assert!(fleet.cli(&["status"]).stdout.contains("from offset 100 on"));
    wait::until_true("an event has the offset", TIMEOUT, || {
        fleet.ok(&["event", "list"]).stdout.contains("from offset 100 on")
    });
    wait::until_true("the metric has the offset", TIMEOUT, || {
        fleet.workers[0].probe().metric("replisome_partition_offsets_differ_from", topic, 0, "") == Some(100.0)
    });
    let found = fleet.cli(&["verify", "--route", "r", "-o", "json"]).json();
    let kinds = Vec::from_iter(
        found["differences"]
            .as_array()
            .expect("a list")
            .iter()
            .map(|row| (row["kind"].as_str(), row["records"].as_u64())),
    );
    assert_eq!(kinds, [(Some("extra"), Some(3)), (Some("other-offset"), Some(100))]);
    here.commit(topic, topic, 0, 150, "");
    let there = Admin::new(east.bootstrap());
    let moved =
        wait::until("the group is at the target", TIMEOUT, || Some(there.committed(topic, topic).get(&0)?.offset));
    assert_eq!(moved, 100);
    let translated = fleet.translate(&["--route", "r", &format!("{topic}:0:150")]);
    assert!(translated[0]["target_offset"] == 100 && translated[0]["exact"] == false, "{translated:#}");
    fleet.cli(&["route", "switch", "r"]).expect(4, &["--accept groups-held,offsets-differ"]);
}

#[test]
fn a_mirror_that_ends_with_other_offsets_fails_and_names_the_first_one() {
    let ((west, east), topic) = (shared(), "identical-mirror-foreign");
    Admin::new(west.bootstrap()).create_topic(topic, 1, &[]);
    let producer = Producer::new(west.bootstrap());
    producer.send_all(topic, &records("first", 10));
    let mirror = Mirror::new(west.bootstrap(), east.bootstrap(), topic, topic).flags(["--offsets", "identical"]);
    mirror.run_until_end(TIMEOUT);
    Producer::new(east.bootstrap()).send_all(topic, &records("foreign", 1));
    producer.send_all(topic, &records("second", 3));
    // The second run has nothing to copy.
    for _ in 0..2 {
        let mut running = mirror.clone().flags(["--until-end"]).start();
        running.wait_for_code(1, TIMEOUT);
        assert!(running.stderr().contains(&format!("{topic}/0: from offset 10 on")), "{}", running.tail());
        assert_eq!(contents::read(east.bootstrap(), topic).len(), 14);
    }
}

#[test]
fn a_worker_that_wakes_up_writes_no_marker_twice() {
    let ((west, east), topic) = (shared(), "identical-paused");
    Admin::new(west.bootstrap()).create_topic(topic, 1, &[]);
    write_ledger(west.bootstrap(), topic, 2);
    let mut fleet = start(topic, 2, &[]);
    for _ in 0..2 {
        let owner = fleet.wait_until_copying(1).rows.into_values().next().expect("a row").owner.worker;
        fleet.worker(&owner).signal(Signal::Stop);
        // Its open request gets these records.
        write_ledger(west.bootstrap(), topic, 3);
        fleet.wait_until_caught_up(west.bootstrap(), &[topic]);
        fleet.worker(&owner).signal(Signal::Continue);
        fleet.wait_for_worker(&owner, "live");
        write_ledger(west.bootstrap(), topic, 1);
        fleet.wait_until_caught_up(west.bootstrap(), &[topic]);
    }
    wait_for_offsets(&fleet, "r", topic, "identical");
    assert_eq!(assert_identical(west.bootstrap(), east.bootstrap(), topic), 70);
}

#[test]
fn a_compacted_topic_keeps_its_offsets_and_can_be_verified() {
    let ((west, east), topic) = (shared(), "identical-compacted");
    west.start_log_at(topic, 0, 20_000);
    compacted_topic(west.bootstrap(), topic, 2, 50, 3);
    Admin::new(west.bootstrap()).replace_topic_configs(topic, &FROZEN);
    let mut seen = Vec::new();
    wait::until_true("compaction has ended", TIMEOUT, || {
        std::mem::replace(&mut seen, contents::read(west.bootstrap(), topic)) == seen
    });
    let fleet = start(topic, 1, &[]);
    assert_eq!(
        fleet.json(&["verify", "--route", "r"])["equal"],
        assert_identical(west.bootstrap(), east.bootstrap(), topic)
    );
}

#[test]
fn a_search_by_time_finds_the_same_offset_behind_deleted_fillers() {
    let ((west, east), topic) = (shared(), "identical-times");
    west.start_log_at(topic, 0, 1_000);
    Admin::new(west.bootstrap()).create_topic(topic, 1, &[]);
    Admin::new(east.bootstrap()).create_topic(topic, 1, &[("segment.bytes", "1048576")]);
    let first = millis_ago(Duration::from_hours(2));
    let record = |number| NewRecord { timestamp: Some(first + number), ..numbered(0, 100_000) };
    Producer::new(west.bootstrap()).send_all(topic, &Vec::from_iter((0..40).map(record)));
    let _fleet = start(topic, 1, &["--manage-topics", "off"]);

    assert!(east.segments(topic, 0).len() > 1);
    let consumer: BaseConsumer = client_config(east.bootstrap()).create().expect("create a consumer");
    for number in [0, 20, 39] {
        let mut asked = TopicPartitionList::new();
        asked.add_partition_offset(topic, 0, Offset::Offset(first + number)).expect("a valid time");
        let found = consumer.offsets_for_times(asked, CALL_DEADLINE).expect("search");
        assert_eq!(found.elements()[0].offset(), Offset::Offset(1_000 + number));
    }
}

#[test]
fn the_plan_says_that_copies_without_the_option_have_other_offsets() {
    let ((west, east), topic) = (shared(), "identical-too-late");
    west.start_log_at(topic, 0, 1_000);
    Admin::new(west.bootstrap()).create_topic(topic, 1, &[]);
    write_ledger(west.bootstrap(), topic, 1);
    let fleet = Fleet::start(1, 1);
    fleet.add_route("r", west, east, &["--include", topic]);
    fleet.wait_until_caught_up(west.bootstrap(), &[topic]);
    // The plan reads the stored offset, which follows the copies.
    wait::until_true("the plan names the copies", TIMEOUT, || {
        fleet.json(&["route", "plan", "r", "--offsets", "identical"]).to_string().contains("with other offsets")
    });
}

#[test]
fn a_missing_permission_is_named_and_loses_no_record() {
    let west = shared().0;
    let east = shared_with_users();
    let grant = |flags: &str| {
        acls(
            east.bootstrap(),
            &Vec::from_iter(["--add", "--allow-principal", "User:identical"].into_iter().chain(flags.split(' '))),
        )
    };
    grant(
        "--topic * --operation Read --operation Write --operation Create --operation DescribeConfigs --operation AlterConfigs",
    );
    let [cut, ledger] = ["identical-denied-cut", "identical-denied-ledger"];
    west.start_log_at(cut, 0, 1_000);
    for topic in [cut, ledger] {
        Admin::new(west.bootstrap()).create_topic(topic, 1, &[]);
        write_ledger(west.bootstrap(), topic, 2);
    }
    let mut fleet = Fleet::prepare(1, 1);
    fleet.controllers.iter_mut().chain(&mut fleet.workers).for_each(|node| node.set_environment("PASSWORD", "secret"));
    fleet.start_all();
    fleet.ok(&["cluster", "add", "west", "--bootstrap", west.bootstrap()]);
    let login = [
        "security.protocol=SASL_PLAINTEXT",
        "sasl.mechanism=PLAIN",
        "sasl.username=identical",
        "sasl.password=${env:PASSWORD}",
    ];
    fleet.ok(&[
        &["cluster", "add", "east", "--bootstrap", east.sasl_bootstrap()],
        login.map(|it| ["--property", it]).as_flattened(),
    ]
    .concat());
    fleet.ok(&[
        "route",
        "add",
        "r",
        "--source",
        "west",
        "--target",
        "east",
        "--include",
        "identical-denied-.*",
        "--offsets",
        "identical",
    ]);
    for (topic, remedy) in [(cut, "grant Delete"), (ledger, "grant Alter")] {
        fleet.wait_for_table(remedy, TIMEOUT, |table| {
            table.rows.get(&(topic.to_owned(), 0)).is_some_and(|row| row.reason.to_string().contains(remedy))
        });
    }
    // The records of the ledger matter more than their offsets. The other topic has none at the target yet.
    fleet.wait_until_caught_up(west.bootstrap(), &[ledger]);
    assert_eq!(wait_for_offsets(&fleet, "r", ledger, "differ")["offsets_differ_from"], 5);
    assert_equal(&contents::read(west.bootstrap(), ledger), &contents::read(east.bootstrap(), ledger));
    assert_eq!(Admin::new(east.bootstrap()).offsets(cut, 0, true), (0, 0));

    grant("--cluster --operation Alter");
    grant("--topic * --operation Delete");
    fleet.wait_until_caught_up(west.bootstrap(), &[cut]);
    assert_identical(west.bootstrap(), east.bootstrap(), cut);
}
