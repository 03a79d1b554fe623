//! Consumer groups move to the target and continue with exactly the next record.

use std::collections::BTreeMap;
use std::time::Duration;

use rdkafka::consumer::{BaseConsumer, Consumer};
use replisome_tests::admin::{Admin, client_config};
use replisome_tests::compare::assert_equal;
use replisome_tests::contents::{self, Record};
use replisome_tests::fleet::{Fleet, PATIENCE, run_cli};
use replisome_tests::jars::Jars;
use replisome_tests::kafka_cluster::{KafkaCluster, shared};
use replisome_tests::load::{Load, STEADY, fill};
use replisome_tests::mirror_maker::MirrorMaker;
use replisome_tests::mirror_maker_2;
use replisome_tests::produce::{NewRecord, Producer, compacted_topic};
use replisome_tests::random::Random;
use replisome_tests::scratch::Scratch;
use replisome_tests::wait;

const GROUPS: usize = 10;
const CONFLICT: i32 = 4;
pub const FROZEN: [(&str, &str); 2] = [("cleanup.policy", "compact"), ("min.compaction.lag.ms", "86400000")];

pub fn records(what: &str, count: usize) -> Vec<NewRecord> {
    (0..count).map(|number| NewRecord::new(0, format!("key {number}"), format!("{what} {number}"))).collect()
}

/// Records of committed and aborted transactions, and plain ones between them.
pub fn write_ledger(bootstrap: &str, topic: &str, rounds: usize) {
    let [good, bad] = ["good", "bad"].map(|name| Producer::transactional(bootstrap, &format!("{topic}-{name}")));
    let plain = Producer::new(bootstrap);
    for round in 0..rounds {
        good.begin();
        bad.begin();
        good.send_all(topic, &records(&format!("committed {round}"), 5));
        bad.send_all(topic, &records(&format!("aborted {round}"), 3));
        plain.send_all(topic, &records(&format!("plain {round}"), 2));
        good.commit();
        bad.abort();
    }
}

/// Stores a random offset for each group, not before the last one.
pub fn advance(random: &mut Random, cluster: &KafkaCluster, topics: &[&str], groups: &[String]) {
    let admin = Admin::new(cluster.bootstrap());
    for topic in topics {
        let (start, end) = admin.offsets(topic, 0, false);
        for group in groups {
            let before = admin.committed(group, topic).get(&0).map_or(start, |stored| stored.offset.max(start));
            let next = before + random.below((end - before + 1).cast_unsigned()).cast_signed();
            admin.commit(group, topic, 0, next, "");
        }
    }
}

/// The first record from an offset on, without its offset.
pub fn next_record(records: &[Record], offset: i64) -> Option<Record> {
    records.iter().find(|record| record.offset >= offset).map(|record| Record { offset: 0, ..record.clone() })
}

/// Waits until the route reports that all groups are in this state.
pub fn wait_for_state(fleet: &Fleet, groups: &[String], state: &str) {
    let mut last = serde_json::Value::Null;
    let found = wait::until_or_none(PATIENCE, || {
        last = fleet.json_or_none(&["group", "list"])?;
        let states: BTreeMap<&str, &str> =
            last.as_array()?.iter().filter_map(|row| Some((row["group"].as_str()?, row["state"].as_str()?))).collect();
        groups.iter().all(|group| states.get(group.as_str()) == Some(&state)).then_some(())
    });
    assert!(found.is_some(), "not all groups are {state}: {last:#}\n{}", fleet.tail());
}

/// Waits until each group would read the same next record on both sides.
fn wait_for_offsets(fleet: &Fleet, clusters: [&KafkaCluster; 2], topics: &[&str], groups: &[String]) {
    let [at_source, at_target] = clusters.map(|cluster| Admin::new(cluster.bootstrap()));
    for topic in topics {
        let [here, there] = clusters.map(|cluster| contents::read(cluster.bootstrap(), topic));
        for group in groups {
            let from = at_source.committed(group, topic)[&0].offset;
            let expected = next_record(&here, from);
            let mut found = None;
            let is_there = wait::until_or_none(PATIENCE, || {
                found = at_target.committed(group, topic).get(&0).map(|stored| stored.offset);
                (next_record(&there, found?) == expected).then_some(())
            });
            let next = found.map(|offset| next_record(&there, offset));
            let details = || fleet.json(&["group", "list"]);
            let what = format!("{topic} {group}: {from} became {found:?}, before {next:?} instead of {expected:?}");
            assert!(is_there.is_some(), "{what}: {:#}", details());
        }
    }
}

#[test]
fn groups_continue_at_the_target_with_exactly_the_next_record() {
    let mut random = Random::for_test("moves_of_groups");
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
    advance(&mut random, source, &topics, &groups);
    let mut fleet = Fleet::start(1, 2);
    fleet.add_route("moves", source, target, &["--include", "moves-.*", "--groups", "moves-.*"]);
    wait_for_state(&fleet, &groups, "synced");
    wait_for_offsets(&fleet, [source, target], &topics, &groups);

    // The source removes records that were copied, and there are new ones.
    let lively = ["cleanup.policy", "segment.ms", "max.compaction.lag.ms", "min.cleanable.dirty.ratio"];
    let lively: Vec<(&str, &str)> = lively.iter().map(|key| (*key, eager[*key].as_str())).collect();
    admin.replace_topic_configs(topics[2], &lively);
    let before = contents::read(source.bootstrap(), topics[2]).len();
    let mut round = 0;
    wait::until_true("the source is compacted again", PATIENCE, || {
        round += 1;
        producer.send_all(topics[2], &records(&format!("later {round}"), 50));
        contents::read(source.bootstrap(), topics[2]).len() < before + 50
    });
    admin.replace_topic_configs(topics[2], &FROZEN);
    producer.send_all(topics[0], &records("second", 500));
    write_ledger(source.bootstrap(), topics[1], 10);
    fleet.worker("w1").kill();
    advance(&mut random, source, &topics, &groups);
    fleet.wait_until_caught_up(source.bootstrap(), &topics);
    wait_for_state(&fleet, &groups, "synced");
    wait_for_offsets(&fleet, [source, target], &topics, &groups);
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
    wait::until_true("it has joined its group", PATIENCE, || {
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
    wait::until_true("no groups are kept", PATIENCE, || fleet.json(&["group", "list"]) == serde_json::json!([]));
    let refused = fleet.cli(&["route", "update", "moves", "--groups", "x", "--engine", "records"]);
    refused.expect(4, &["--groups needs whole batches"]);
}

/// Prints what MirrorMaker's own classes read from its topics.
const TRANSLATE: &str = r#"
    import java.time.Duration;
    import java.util.*;
    import org.apache.kafka.clients.consumer.KafkaConsumer;
    import org.apache.kafka.common.TopicPartition;
    import org.apache.kafka.common.serialization.ByteArrayDeserializer;
    import org.apache.kafka.connect.mirror.*;

    public class Translate {
        public static void main(String[] args) throws Exception {
            Map<String, Object> config = Map.of("bootstrap.servers", args[0], "auto.offset.reset", "earliest");
            RemoteClusterUtils.translateOffsets(config, "west", args[1], Duration.ofSeconds(30))
                .forEach((partition, next) -> System.out.println("checkpoint " + partition + " " + next.offset()));
            var consumer = new KafkaConsumer<>(config, new ByteArrayDeserializer(), new ByteArrayDeserializer());
            consumer.assign(List.of(new TopicPartition("mm2-offset-syncs.west.internal", 0)));
            for (var record : consumer.poll(Duration.ofSeconds(30))) {
                var sync = OffsetSync.deserializeRecord(record);
                System.out.println("sync " + sync.topicPartition() + " " + sync.upstreamOffset() + " " + sync.downstreamOffset());
            }
        }
    }
"#;

#[test]
fn the_client_of_mirror_maker_2_reads_exact_checkpoints() {
    let (source, target) = shared();
    let (admin, topic, group) = (Admin::new(source.bootstrap()), "checked", "checked-group");
    admin.create_topic(topic, 1, &[]);
    fill(source.bootstrap(), topic, 1, 1_000, 0);
    admin.delete_records(topic, 0, 300);
    let fleet = Fleet::start(1, 1);
    let flags = ["--include", topic, "--rename", "west.{topic}", "--groups", group, "--mm2-checkpoints", "on"];
    fleet.add_route("checked", source, target, &flags);
    admin.commit(group, topic, 0, 600, "");
    wait_for_state(&fleet, &[group.to_owned()], "synced");
    let files = Scratch::new("checkpoints");
    let mut java = Jars::Connect.java(256);
    let output = java
        .arg(files.write("Translate.java", TRANSLATE))
        .args([target.bootstrap(), group])
        .output()
        .expect("run java");
    let text = String::from_utf8_lossy(&output.stdout) + String::from_utf8_lossy(&output.stderr);
    assert!(text.contains("checkpoint west.checked-0 300\n") && text.contains("sync checked-0 599 299\n"), "{text}");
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

#[test]
fn applications_switch_to_the_other_cluster_and_back() {
    let mut random = Random::for_test("moves_of_groups");
    let (west, east) = shared();
    let topic = "switch-orders";
    Admin::new(west.bootstrap()).create_topic(topic, 1, &[]);
    Producer::new(west.bootstrap()).send_all(topic, &records("first", 300));
    let groups: Vec<String> = (0..3).map(|number| format!("switch-{number}")).collect();
    advance(&mut random, west, &[topic], &groups);
    let fleet = Fleet::start(1, 1);
    fleet.add_route("there", west, east, &["--include", topic, "--groups", "switch-.*"]);
    fleet.wait_until_copying(1);

    let load = Load::start(west.bootstrap(), &[(topic, 0)], STEADY);
    let refused = fleet.cli(&["route", "switch", "there", "--wait", "1s"]);
    refused.expect(4, &["these topics still receive records", topic, "nothing was changed"]);
    load.stop();

    for (name, [from, to]) in [("there", [west, east]), ("there-back", [east, west]), ("there", [west, east])] {
        let switched = fleet.ok(&["route", "switch", name]);
        eprintln!("{name} in {} ms: {}", switched.took.as_millis(), switched.stdout.trim());
        wait_for_offsets(&fleet, [from, to], &[topic], &groups);
        fleet.ok(&["route", "switch", name]).expect(0, &[]);
        Producer::new(to.bootstrap()).send_all(topic, &records(&format!("after {name}"), 100));
        advance(&mut random, to, &[topic], &groups);
    }
    fleet.wait_until_caught_up(east.bootstrap(), &[topic]);
    assert_equal(&contents::read(west.bootstrap(), topic), &contents::read(east.bootstrap(), topic));
}

#[test]
fn a_route_continues_what_mirror_maker_1_began() {
    let (source, target) = shared();
    let (admin, at_target) = (Admin::new(source.bootstrap()), Admin::new(target.bootstrap()));
    let (topic, group) = ("taken-over", "old-mirror");
    admin.create_topic(topic, 2, &[]);
    at_target.create_topic(topic, 2, &[]);
    fill(source.bootstrap(), topic, 2, 1_000, 100);
    let consumer = [("bootstrap.servers", source.bootstrap()), ("group.id", group), ("auto.offset.reset", "earliest")];
    let mut mirror_maker = MirrorMaker::start(&consumer, &[("bootstrap.servers", target.bootstrap())], 1, topic);
    let copied = || (0..2).map(|partition| at_target.offsets(topic, partition, true).1).sum::<i64>();
    wait::until_true("MirrorMaker has copied all records", PATIENCE, || {
        mirror_maker.assert_runs();
        copied() == 2_000
    });

    let fleet = Fleet::start(1, 1);
    fleet.ok(&["cluster", "add", "source", "--bootstrap", source.bootstrap()]);
    fleet.ok(&["cluster", "add", "target", "--bootstrap", target.bootstrap()]);
    let add = |group| {
        let route = ["route", "add", "next", "--source", "source", "--target", "target", "--include", topic];
        fleet.cli(&[&route[..], &["--take-over-group", group]].concat())
    };
    add(group).expect(CONFLICT, &["old-mirror", "it has members", "stop the other tool first"]);
    add("no-such-group").expect(CONFLICT, &["it has no offsets on cluster source"]);
    mirror_maker.stop();
    add(group).expect(0, &["2 partitions continue at the offsets of group old-mirror"]);
    fill(source.bootstrap(), topic, 2, 1_000, 100);
    fleet.wait_until_caught_up(source.bootstrap(), &[topic]);
    assert_eq!(copied(), 4_000, "no record is missing or copied twice");

    // A repeated command does not move the route back.
    add(group).expect(0, &["keeps its own offsets"]);
}

#[test]
fn a_fleet_continues_what_mirror_maker_2_began() {
    let (source, target) = shared();
    let (admin, at_target) = (Admin::new(source.bootstrap()), Admin::new(target.bootstrap()));
    let topic = "imported";
    admin.create_topic(topic, 2, &[]);
    at_target.create_topic(topic, 2, &[]);
    fill(source.bootstrap(), topic, 2, 1_000, 100);
    let copied = || (0..2).map(|partition| at_target.offsets(topic, partition, true).1).sum::<i64>();
    let mut mirror_maker = mirror_maker_2::start(source.bootstrap(), target.bootstrap(), topic, "none");
    wait::until_true("MirrorMaker 2 has copied all records", PATIENCE, || {
        mirror_maker.assert_runs();
        copied() == 2_000
    });

    let fleet = Fleet::start(1, 1);
    let file = mirror_maker.file("mm2.properties");
    let import = ["import", "mm2", file.to_str().expect("a path")];
    run_cli(&import, &[]).expect(CONFLICT, &["MirrorMaker 2 still runs", "--no-offsets"]);
    mirror_maker.stop();
    let imported = run_cli(&import, &[]);
    imported.expect(0, &["src to dst: 2 partitions continue where MirrorMaker 2 has stopped"]);
    let wanted = mirror_maker.file("fleet.toml");
    std::fs::write(&wanted, &imported.stdout).expect("write the file");
    let apply = ["apply", "-f", wanted.to_str().expect("a path")];
    fleet.ok(&apply);
    fill(source.bootstrap(), topic, 2, 1_000, 100);
    fleet.wait_until_caught_up(source.bootstrap(), &[topic]);
    assert_eq!(copied(), 4_000, "no record is missing or copied twice");
    fleet.ok(&apply).expect(0, &["nothing was changed"]);
}
