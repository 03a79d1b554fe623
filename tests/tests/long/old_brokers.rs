//! Copies topics between old releases of Kafka.

use std::time::Duration;

use replisome_tests::admin::Admin;
use replisome_tests::compare::assert_equal;
use replisome_tests::contents;
use replisome_tests::engine::Engine;
use replisome_tests::fleet::{Fleet, TIMEOUT};
use replisome_tests::kafka_cluster::{KafkaCluster, Options, Release, shared};
use replisome_tests::mirror::Mirror;
use replisome_tests::produce::{NewRecord, Producer};
use replisome_tests::proxy::{ApiKey, Proxy};
use replisome_tests::random::Random;
use replisome_tests::wait;

const PARTITIONS: i32 = 2;
const CODECS: [&str; 4] = ["none", "gzip", "snappy", "lz4"];

/// Copies all topics, and checks that they are equal and that the mirror has this engine. It must choose `batches` by itself.
fn copy(source: &KafkaCluster, target: &KafkaCluster, topics: &[String], engine: Engine) {
    let mirror = Mirror::new(source.bootstrap(), target.bootstrap(), "releases", &topics.join("|"));
    let mirror = if engine == Engine::Records { mirror.flags(engine.flag()) } else { mirror };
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
fn whole_batches_are_copied_from_and_to_kafka_2_4_by_a_mirror_and_by_a_fleet() {
    let mut random = Random::for_test();
    let old = KafkaCluster::start("releases", Options { release: Release::V2_4, ..Options::default() });
    for (name, source, target) in [("from", &old, shared().0), ("to", shared().0, &old)] {
        copy(source, target, &fill(source, &format!("mirror-{name}-2.4"), true, &[], &mut random), Engine::Batches);
        copy(source, target, &fill(source, &format!("records-{name}-2.4"), true, &[], &mut random), Engine::Records);

        let topics = fill(source, &format!("fleet-{name}-2.4"), true, &[], &mut random);
        let fleet = Fleet::start(1, 1);
        let group = format!("group-{name}-2.4");
        Admin::new(source.bootstrap()).commit(&group, &topics[0], 0, 100, "");
        fleet.add_route(name, source, target, &["--include", &topics.join("|"), "--groups", &group]);
        assert_eq!(fleet.json(&["route", "describe", name])["engine"], "batches");
        for topic in &topics {
            fleet.wait_until_caught_up(source.bootstrap(), &[topic]);
            assert_equal(&contents::read(source.bootstrap(), topic), &contents::read(target.bootstrap(), topic));
        }
        let moved = || Admin::new(target.bootstrap()).committed(&group, &topics[0]).get(&0).map(|found| found.offset);
        wait::until_true("the group is at the target", TIMEOUT, || moved() == Some(100));
        fleet.ok(&["verify", "--route", name]);
    }
}

/// Kafka 2.4 keeps the epoch when its only broker restarts, so a current broker is used.
#[test]
fn lost_and_replaced_records_are_noticed_with_a_fetch_request_that_checks_no_epochs() {
    let old = KafkaCluster::start("truncated", Options::default());
    let (proxy, topic) = (Proxy::to(old.bootstrap()), "truncated-without-epochs");
    proxy.limit_versions(&[(ApiKey::Fetch, 11)]);
    let append = |count| {
        let producer = Producer::with(old.bootstrap(), &[("batch.num.messages", "1")]);
        producer.send_all(topic, &vec![NewRecord::new(0, "k", "v"); count]);
    };
    Admin::new(old.bootstrap()).create_topic(topic, 1, &[]);
    append(10);
    let mirror = Mirror::new(proxy.bootstrap(), shared().1.bootstrap(), topic, topic).flags(Engine::Batches.flag());
    mirror.run_until_end(TIMEOUT);
    old.stop();
    old.lose_latest(topic, 0, old.stored_bytes(topic, 0) / 2);
    old.start_again();
    append(20);
    mirror.start().wait_for_output("the source lost records that were copied", TIMEOUT);
}
