//! Consumer groups move to the target and continue with exactly the next record.

use std::time::Duration;

use rdkafka::consumer::{BaseConsumer, Consumer};
use replisome_tests::admin::{Admin, client_config};
use replisome_tests::fleet::{Fleet, TIMEOUT};
use replisome_tests::groups::{FROZEN, advance, records, wait_for_offsets, wait_for_state, write_ledger};
use replisome_tests::kafka_cluster::shared;
use replisome_tests::produce::{Producer, compacted_topic};
use replisome_tests::random::Random;
use replisome_tests::{contents, wait};

const GROUPS: usize = 10;

#[test]
fn groups_continue_at_the_target_with_exactly_the_next_record() {
    let mut random = Random::for_test();
    let (source, target) = shared();
    let admin = Admin::new(source.bootstrap());
    let topics = ["moves-plain", "moves-ledger", "moves-compacted"];
    admin.create_topic(topics[0], 1, &[]);
    admin.create_topic(topics[1], 1, &[]);
    let producer = Producer::new(source.bootstrap());
    producer.send_all(topics[0], &records("first", 500));
    admin.delete_records(topics[0], 0, 100);
    write_ledger(source.bootstrap(), topics[1], 20);
    compacted_topic(source.bootstrap(), topics[2], 1, 50, 3);
    let eager = admin.topic_configs(topics[2]);
    admin.replace_topic_configs(topics[2], &FROZEN);

    let groups: Vec<String> = (0..GROUPS).map(|number| format!("moves-{number}")).collect();
    advance(&mut random, source.bootstrap(), &topics, &groups);
    let mut fleet = Fleet::start(1, 2);
    fleet.add_route("moves", source, target, &["--include", "moves-.*", "--groups", "moves-.*"]);
    wait_for_state(&fleet, &groups, "synced");
    wait_for_offsets(&fleet, [source.bootstrap(), target.bootstrap()], &topics, &groups);

    // The source removes records that were copied, and there are new ones.
    let lively = ["cleanup.policy", "segment.ms", "max.compaction.lag.ms", "min.cleanable.dirty.ratio"];
    let lively: Vec<(&str, &str)> = lively.iter().map(|key| (*key, eager[*key].as_str())).collect();
    admin.replace_topic_configs(topics[2], &lively);
    let before = contents::read(source.bootstrap(), topics[2]).len();
    let mut round = 0;
    wait::until_true("the source is compacted again", TIMEOUT, || {
        round += 1;
        producer.send_all(topics[2], &records(&format!("later {round}"), 50));
        contents::read(source.bootstrap(), topics[2]).len() < before + 50
    });
    admin.replace_topic_configs(topics[2], &FROZEN);
    producer.send_all(topics[0], &records("second", 500));
    write_ledger(source.bootstrap(), topics[1], 10);
    fleet.worker("w1").kill();
    advance(&mut random, source.bootstrap(), &topics, &groups);
    fleet.wait_until_caught_up(source.bootstrap(), &topics);
    wait_for_state(&fleet, &groups, "synced");
    wait_for_offsets(&fleet, [source.bootstrap(), target.bootstrap()], &topics, &groups);
}

#[test]
fn groups_that_are_used_at_the_target_are_left_alone() {
    let (source, target) = shared();
    let topic = "used-orders";
    Admin::new(source.bootstrap()).create_topic(topic, 1, &[]);
    Producer::new(source.bootstrap()).send_all(topic, &records("order", 100));
    let groups = ["used-live".to_owned(), "used-ahead".to_owned()];
    let fleet = Fleet::start(1, 1);
    fleet.add_route("moves", source, target, &["--include", topic]);
    fleet.wait_until_caught_up(source.bootstrap(), &[topic]);
    let live: BaseConsumer =
        client_config(target.bootstrap()).set("group.id", &groups[0]).create().expect("create a consumer");
    live.subscribe(&[topic]).expect("subscribe");
    wait::until_true("it has joined its group", TIMEOUT, || {
        drop(live.poll(Duration::from_millis(100)));
        live.assignment().expect("an assignment").count() == 1
    });
    let at_target = Admin::new(target.bootstrap());
    at_target.commit(&groups[1], topic, 0, 90, "");
    groups.iter().for_each(|group| Admin::new(source.bootstrap()).commit(group, topic, 0, 50, ""));
    fleet.ok(&["route", "update", "moves", "--groups", "used-.*"]);
    wait_for_state(&fleet, &groups[..1], "in-use");
    wait_for_state(&fleet, &groups[1..], "ahead");
    assert_eq!(at_target.committed(&groups[0], topic).get(&0), None);
    assert_eq!(at_target.committed(&groups[1], topic)[&0].offset, 90);
    fleet.ok(&["route", "update", "moves", "--rewind-groups", "on"]);
    wait_for_state(&fleet, &groups[1..], "synced");
    assert_eq!(at_target.committed(&groups[1], topic)[&0].offset, 50, "it goes back on request");
    assert_eq!(at_target.committed(&groups[0], topic).get(&0), None);
    fleet.ok(&["route", "update", "moves", "--no-groups"]);
    wait::until_true("no groups are kept", TIMEOUT, || fleet.json(&["group", "list"]) == serde_json::json!([]));
    let refused = fleet.cli(&["route", "update", "moves", "--groups", "x", "--engine", "records"]);
    refused.expect(4, &["--groups needs whole batches"]);
}

#[test]
fn the_offsets_of_a_group_follow_its_home() {
    let (source, target) = shared();
    let [west, east] = [source, target].map(|cluster| Admin::new(cluster.bootstrap()));
    let topic = "homes-orders";
    west.create_topic(topic, 1, &[]);
    Producer::new(source.bootstrap()).send_all(topic, &records("order", 110));
    west.delete_records(topic, 0, 10);
    let groups = ["homes-moved", "homes-reset", "homes-deleted", "homes-drill"].map(str::to_owned);
    let [moved, reset, deleted, drill] = &groups;
    groups.iter().for_each(|group| west.commit(group, topic, 0, 50, ""));
    let fleet = Fleet::start(1, 1);
    fleet.add_route("homes", source, target, &["--include", topic, "--groups", "homes-.*"]);
    wait_for_state(&fleet, &groups, "synced");
    let offset = |admin: &Admin, group: &str| admin.committed(group, topic).get(&0).map(|committed| committed.offset);
    let move_to = |group: &str, to: &str| fleet.cli(&["group", "move", group, "--route", "homes", "--to", to]);

    west.commit(reset, topic, 0, 30, "");
    west.delete_group(deleted);
    east.commit(drill, topic, 0, 90, "");
    west.commit(drill, topic, 0, 60, "");
    move_to(moved, "north").expect(2, &["--to north", "west or east"]);
    move_to("homes-unknown", "east").expect(3, &["no committed offset"]);
    move_to(drill, "east").expect(4, &["60 at west", "90 at east", "--offsets-from"]);
    fleet.follow_remedy("group move homes-drill --route homes --to west --offsets-from west");
    assert_eq!(offset(&east, drill), Some(50));
    assert_eq!(offset(&east, reset), Some(20));

    for expected in ["its offsets are exact", "already"] {
        let output = move_to(moved, "east");
        assert!(output.stdout.contains(expected), "{output}");
    }
    east.commit(moved, topic, 0, 70, "");
    wait::until_true("its offset goes back", TIMEOUT, || offset(&west, moved) == Some(80));
    fleet.wait_for_codes(&[]);
    move_to(moved, "west").expect(0, &[]);
    assert_eq!(fleet.json(&["group", "describe", "--route", "homes", moved])["home"], "west");
    wait::until_true("the deletion follows", TIMEOUT, || offset(&east, deleted).is_none());
}

#[test]
fn renamed_topics_do_not_come_back() {
    let (source, target) = shared();
    let admins = [source, target].map(|cluster| Admin::new(cluster.bootstrap()));
    admins[0].create_topic("names-a", 1, &[]);
    admins[1].create_topic("names-b", 1, &[]);
    let fleet = Fleet::start(1, 1);
    let include = ["--include", "(.*\\.)?names-.*"];
    fleet.add_route("there", source, target, &[&include[..], &["--rename", "west.{topic}"]].concat());
    let back = ["route", "add", "back", "--source", "east", "--target", "west", "--rename", "east.{topic}"];
    fleet.ok(&[&back[..], &include].concat());
    fleet.wait_until_copying(2);
    admins[0].create_topic("names-c", 1, &[]);
    let table = fleet.wait_until_copying(3);
    assert_eq!(table.rows.len(), 3, "{table:?}");
    let names = |admin: &Admin| admin.topics().into_keys().filter(|topic| topic.contains("names-")).collect::<Vec<_>>();
    assert_eq!(names(&admins[0]), ["east.names-b", "names-a", "names-c"]);
    assert_eq!(names(&admins[1]), ["names-b", "west.names-a", "west.names-c"]);
}
