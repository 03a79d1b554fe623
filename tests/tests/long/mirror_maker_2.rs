//! Replisome with the real MirrorMaker 2: its client reads our checkpoints, and a fleet continues its work.

use replisome_tests::admin::Admin;
use replisome_tests::compare::assert_equal;
use replisome_tests::fleet::{Fleet, TIMEOUT, run_cli};
use replisome_tests::groups::wait_for_state;
use replisome_tests::jars::Jars;
use replisome_tests::kafka_cluster::{KafkaCluster, Options, shared};
use replisome_tests::load::{fill, millis_ago};
use replisome_tests::produce::{NewRecord, Producer};
use replisome_tests::random::Random;
use replisome_tests::scratch::Scratch;
use replisome_tests::{contents, mirror_maker_2, wait};

const CONFLICT: i32 = 4;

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
fn a_fleet_continues_what_mirror_maker_2_began() {
    let (source, target) = shared();
    let (admin, at_target) = (Admin::new(source.bootstrap()), Admin::new(target.bootstrap()));
    let topic = "imported";
    admin.create_topic(topic, 2, &[]);
    at_target.create_topic(topic, 2, &[]);
    fill(source.bootstrap(), topic, 2, 1_000, 100);
    let copied = || (0..2).map(|partition| at_target.offsets(topic, partition, true).1).sum::<i64>();
    let mut mirror_maker = mirror_maker_2::start(source.bootstrap(), target.bootstrap(), topic, &[]);
    wait::until_true("MirrorMaker 2 has copied all records", TIMEOUT, || {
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

/// `PACKAGE` stands for that of Kafka's transforms.
const FILTERS: &str = r"
    replication.policy.class = org.apache.kafka.connect.mirror.DefaultReplicationPolicy
    transforms = before, router, after, regional, test, deleted
    predicates = before, after, regional, test, deleted
    transforms.router.type = PACKAGE.RegexRouter
    transforms.router.regex = src.(.*)
    transforms.router.replacement = dr-$1
    predicates.before.type = PACKAGE.predicates.TopicNameMatches
    predicates.before.pattern = src.sieved-a|sieved-c|dr-sieved-c
    predicates.after.type = PACKAGE.predicates.TopicNameMatches
    predicates.after.pattern = dr-.*[ac]|sieved-b|src.sieved-b
    transforms.after.negate = true
    predicates.regional.type = PACKAGE.predicates.HasHeaderKey
    predicates.regional.name = h0
    transforms.regional.negate = true
    predicates.test.type = PACKAGE.predicates.HasHeaderKey
    predicates.test.name = h1
    predicates.deleted.type = PACKAGE.predicates.RecordIsTombstone";

#[test]
fn an_imported_chain_of_filters_copies_the_same_records_as_mirror_maker_2() {
    // Two flows with the same aliases would share their groups and topics.
    let clusters = KafkaCluster::start_pair("sieved", Options::default());
    let [source, target] = [&clusters.0, &clusters.1].map(KafkaCluster::bootstrap);
    let topics = ["sieved-a", "sieved-b", "sieved-c"];
    let mut random = Random::for_test();
    let mut records = Vec::from_iter((0..300).map(|_| NewRecord::random(&mut random, 0, 20)));
    records.push(NewRecord { headers: vec![("h0".to_owned(), None)], ..NewRecord::new(0, "last", "kept") });
    for record in &mut records {
        record.timestamp = Some(millis_ago(TIMEOUT));
    }
    for topic in topics {
        Admin::new(source).create_topic(topic, 1, &[]);
        Admin::new(target).create_topic(&format!("dr-{topic}"), 1, &[]);
    }
    let write = || {
        for topic in topics {
            Producer::new(source).send_all(topic, &records);
        }
    };
    let copies = || topics.map(|topic| contents::read(target, &format!("dr-{topic}")));

    let mut text = FILTERS.to_owned();
    for name in ["before", "after", "regional", "test", "deleted"] {
        text += &format!("\n    transforms.{name}.type = PACKAGE.Filter\n    transforms.{name}.predicate = {name}");
    }
    let text = text.replace("PACKAGE", "org.apache.kafka.connect.transforms").replace("    ", "src->dst.");
    let settings = Vec::from_iter(text.lines().filter_map(|line| line.split_once(" = ")));
    write();
    let mut mirror_maker = mirror_maker_2::start(source, target, "sieved-.*", &settings);
    wait::until_true("MirrorMaker 2 has copied the last record", 3 * TIMEOUT, || {
        mirror_maker.assert_runs();
        contents::read(target, "dr-sieved-c").last().is_some_and(|record| record.key == records[300].key)
    });
    mirror_maker.stop();
    let theirs = copies();
    assert!(theirs[0].is_empty() && theirs[1].is_empty() && theirs[2].len() < 150, "{theirs:?}");

    let imported = run_cli(&["import", "mm2", mirror_maker.file("mm2.properties").to_str().expect("a path")], &[]);
    imported.expect(0, &[]);
    let files = Scratch::new("imported-filters");
    let fleet = Fleet::start(1, 1);
    fleet.ok(&["apply", "-f", files.write("fleet.toml", &imported.stdout).to_str().expect("a path")]);
    write();
    fleet.ok(&["route", "wait", "src-dst"]);
    for (theirs, all) in theirs.iter().zip(copies()) {
        assert_equal(theirs, &all[theirs.len()..]);
    }
    fleet.ok(&["verify", "--route", "src-dst"]);
}
