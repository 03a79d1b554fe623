//! Runs the usual introduction to MirrorMaker 1 with its own command line: two clusters, a topic `test` with four
//! partitions, and the whitelist `.*`. Copies one million records, or five million with `REPLISOME_FULL=1`.

use std::collections::BTreeMap;
use std::time::Duration;

use replisome_tests::admin::Admin;
use replisome_tests::compare::assert_equal_hashes;
use replisome_tests::kafka_cluster::{KafkaCluster, Options};
use replisome_tests::mirror::Mirror;
use replisome_tests::process::is_full;
use replisome_tests::produce::{NewRecord, Producer};
use replisome_tests::random::Random;
use replisome_tests::{contents, kafka_tools};

const COPY_DEADLINE: Duration = Duration::from_secs(300);
const STREAMS: u32 = 8;
const RECORD_LEN: usize = 100;
const GROUP: &str = "mirror_maker_consumer";
const CONSUMER: &[(&str, &str)] = &[
    ("exclude.internal.topics", "true"),
    ("client.id", "mirror_maker_consumer"),
    ("group.id", GROUP),
    ("auto.offset.reset", "earliest"),
];
const PRODUCER: &[(&str, &str)] = &[("acks", "-1"), ("client.id", "mirror_maker_producer")];

/// Settings of `test` that the target topic must have, too.
const OWN_CONFIGS: &[(&str, &str)] = &[
    ("cleanup.policy", "delete"),
    ("compression.type", "producer"),
    ("max.message.bytes", "2000000"),
    ("message.timestamp.type", "CreateTime"),
    ("retention.ms", "259200000"),
    ("segment.bytes", "134217728"),
];
/// Settings of `test` that are not copied, because they refer to the source's brokers.
const CONFIGS_OF_THE_SOURCE: &[(&str, &str)] =
    &[("follower.replication.throttled.replicas", "*"), ("min.insync.replicas", "1")];

fn records() -> u64 {
    if is_full() { 5_000_000 } else { 1_000_000 }
}

#[test]
fn the_usual_command_copies_four_partitions_as_they_are_in_little_memory() {
    let (source, target) = KafkaCluster::start_pair("walk-through", Options::default());
    fill(&source);
    let rss_peak_bytes = copy(&source, &target);
    // Check the topics first, because readers make the cluster create `__consumer_offsets`.
    check_topics(&source, &target);
    check_records(&source, &target);
    assert!(rss_peak_bytes <= 200 << 20, "peak RSS {rss_peak_bytes} bytes");
}

/// Creates `test`, a topic with timestamps by the broker, and internal topics that must not be copied.
fn fill(source: &KafkaCluster) {
    let admin = Admin::new(source.bootstrap());
    admin.create_topic("test", 4, &[OWN_CONFIGS, CONFIGS_OF_THE_SOURCE].concat());
    kafka_tools::producer_performance(source.bootstrap(), "test", records(), RECORD_LEN);
    admin.create_topic("stamped", 3, &[("message.timestamp.type", "LogAppendTime"), ("retention.bytes", "1000000000")]);
    let mut random = Random::for_test();
    let stamped: Vec<_> = (0..3_000).map(|number| NewRecord::random(&mut random, number % 3, 300)).collect();
    Producer::new(source.bootstrap()).send_all("stamped", &stamped);
    admin.commit("someone", "test", 0, 1, "");
    assert!(admin.partitions("__consumer_offsets") > 0, "the source has an internal topic");
}

/// Returns the peak memory of the mirror in bytes.
fn copy(source: &KafkaCluster, target: &KafkaCluster) -> u64 {
    let streams = STREAMS.to_string();
    let mirror = Mirror::new(source.bootstrap(), target.bootstrap(), GROUP, ".*").flags(["--num.streams", &streams]);
    let mirror = CONSUMER.iter().fold(mirror, |mirror, (key, value)| mirror.consumer(key, value));
    let mirror = PRODUCER.iter().fold(mirror, |mirror, (key, value)| mirror.producer(key, value));
    let (replisome, exit) = mirror.run_until_end(COPY_DEADLINE);
    let stdout = replisome.stdout();
    for text in ["test", "stamped", "RECORDS"] {
        assert!(stdout.contains(text), "the summary names {text}:\n{stdout}");
    }
    exit.rss_peak_bytes
}

fn check_records(source: &KafkaCluster, target: &KafkaCluster) {
    let admin = Admin::new(source.bootstrap());
    for (topic, expected) in [("test", records()), ("stamped", 3_000)] {
        let (at_source, at_target) =
            (contents::hashes(source.bootstrap(), topic), contents::hashes(target.bootstrap(), topic));
        assert_equal_hashes(&at_source, &at_target);
        let counts = contents::counts(&at_target);
        assert_eq!(counts.values().sum::<usize>() as u64, expected, "{counts:?}");
        assert!(counts.values().all(|count| *count > 0), "each partition of {topic} is filled: {counts:?}");
        for (partition, committed) in admin.committed(GROUP, topic) {
            assert_eq!(committed.offset, admin.offsets(topic, partition, false).1, "{topic}-{partition} has no lag");
        }
        assert_eq!(admin.committed(GROUP, topic).len(), at_source.len(), "each partition of {topic} has its offset");
    }
}

fn check_topics(source: &KafkaCluster, target: &KafkaCluster) {
    let admin = Admin::new(target.bootstrap());
    let expected = [("stamped", 3), ("test", 4)].map(|(topic, partitions)| (topic.to_owned(), partitions));
    assert_eq!(admin.topics(), BTreeMap::from(expected), "all topics of the target");
    let own = |topic: &str| admin.topic_configs(topic);
    let map = |configs: &[(&str, &str)]| -> BTreeMap<String, String> {
        configs.iter().map(|(key, value)| ((*key).to_owned(), (*value).to_owned())).collect()
    };
    let at_source = Admin::new(source.bootstrap()).topic_configs("test");
    assert_eq!(at_source, map(&[OWN_CONFIGS, CONFIGS_OF_THE_SOURCE].concat()), "as it was created");
    assert_eq!(own("test"), map(OWN_CONFIGS));
    // The target must keep the timestamps of the records.
    assert_eq!(own("stamped"), map(&[("message.timestamp.type", "CreateTime"), ("retention.bytes", "1000000000")]));
}
