//! Copies topics between old releases of Kafka.

use std::time::Duration;

use replisome_tests::admin::Admin;
use replisome_tests::compare::assert_equal;
use replisome_tests::contents;
use replisome_tests::engine::Engine;
use replisome_tests::fleet::Fleet;
use replisome_tests::kafka_cluster::{KafkaCluster, Options, Release, shared};
use replisome_tests::mirror::Mirror;
use replisome_tests::produce::{NewRecord, Producer};
use replisome_tests::random::Random;

const PARTITIONS: i32 = 2;
const CODECS: [&str; 4] = ["none", "gzip", "snappy", "lz4"];

/// Copies all topics, and checks that they are equal and that the mirror has chosen this engine.
fn copy(source: &KafkaCluster, target: &KafkaCluster, topics: &[String], engine: Engine) {
    let mirror = Mirror::new(source.bootstrap(), target.bootstrap(), "releases", &topics.join("|"));
    let (mirror, _) = mirror.run_until_end(Duration::from_secs(60));
    assert!(mirror.stderr().contains(&format!("engine=\"{engine}\"")), "{}", mirror.tail());
    for topic in topics {
        assert_equal(&contents::read(source.bootstrap(), topic), &contents::read(target.bootstrap(), topic));
    }
}

/// Creates topics with random records, one for each codec.
fn fill(
    cluster: &KafkaCluster,
    name: &str,
    has_headers: bool,
    configs: &[(&str, &str)],
    random: &mut Random,
) -> Vec<String> {
    let topics = CODECS.map(|codec| {
        let topic = format!("{name}-{codec}");
        Admin::new(cluster.bootstrap()).create_topic(&topic, PARTITIONS, configs);
        // Old message formats have no sequence numbers.
        let properties = [("enable.idempotence", "false"), ("compression.codec", codec), ("linger.ms", "50")];
        let producer = Producer::with(cluster.bootstrap(), &properties);
        let mut records: Vec<_> =
            (0..500).map(|number| NewRecord::random(random, number % PARTITIONS, 2_000)).collect();
        if !has_headers {
            records.iter_mut().for_each(|record| record.headers.clear());
        }
        producer.send_all(&topic, &records);
        topic
    });
    topics.to_vec()
}

#[test]
fn whole_batches_are_copied_between_kafka_2_8_and_3_9_also_from_old_message_formats() {
    let mut random = Random::for_test();
    let start = |release| move || KafkaCluster::start("releases", Options { release, ..Options::default() });
    let (older, newer) = std::thread::scope(|scope| {
        let older = scope.spawn(start(Release::V2_8));
        let newer = start(Release::V3_9)();
        (older.join().expect("start Kafka 2.8"), newer)
    });
    let mut topics = fill(&older, "current-format", true, &[], &mut random);
    for version in ["0.9.0", "0.10.2"] {
        let format = [("message.format.version", version)];
        topics.extend(fill(&older, &format!("format-of-{version}"), false, &format, &mut random));
    }
    copy(&older, &newer, &topics, Engine::Batches);
    copy(&newer, &older, &fill(&newer, "back", true, &[], &mut random), Engine::Batches);
}

#[test]
fn records_are_copied_from_and_to_kafka_2_4_by_a_mirror_and_by_a_fleet() {
    let mut random = Random::for_test();
    let old = KafkaCluster::start("releases", Options { release: Release::V2_4, ..Options::default() });
    for (name, source, target) in [("from", &old, shared().0), ("to", shared().0, &old)] {
        copy(source, target, &fill(source, &format!("mirror-{name}-2.4"), true, &[], &mut random), Engine::Records);

        let topics = fill(source, &format!("fleet-{name}-2.4"), true, &[], &mut random);
        let fleet = Fleet::start(1, 1);
        fleet.add_route(name, source, target, &["--include", &topics.join("|")]);
        assert_eq!(fleet.json(&["route", "describe", name])["engine"], "records");
        for topic in &topics {
            fleet.wait_until_caught_up(source.bootstrap(), &[topic]);
            assert_equal(&contents::read(source.bootstrap(), topic), &contents::read(target.bootstrap(), topic));
        }
    }
}
