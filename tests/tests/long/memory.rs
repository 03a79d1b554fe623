//! The memory limit holds for any number of partitions, with a backlog and a slow target.

use std::time::Duration;

use replisome_tests::admin::Admin;
use replisome_tests::engine::Engine;
use replisome_tests::kafka_cluster::{KafkaCluster, Options};
use replisome_tests::load::numbered;
use replisome_tests::mirror::Mirror;
use replisome_tests::process::is_full;
use replisome_tests::produce::Producer;
use replisome_tests::{kafka_tools, wait};

const MIB: u64 = 1 << 20;
/// The default of `--memory`.
const LIMIT: u64 = 96 * MIB;
/// Half of what the manual plans for the process. The other half is for the pages of the program that are in use.
const PROCESS_BYTES: u64 = 30 * MIB;
const TOPIC_PARTITIONS: i32 = 500;
/// The backlog of all partitions together, in records of 1,000 bytes.
const RECORDS: i32 = 1_000_000;
/// The quota lets about 11 MB through at once. The rest takes half a minute, and all queues are full by then.
const COPIED_BYTES: u64 = 40_000_000;
const DEADLINE: Duration = Duration::from_secs(300);

#[test]
fn a_backlog_in_many_partitions_stays_within_the_memory_limit() {
    let partitions = if is_full() { 10_000 } else { 1_000 };
    let (source, target) = KafkaCluster::start_pair("memory", Options::default());
    let topics: Vec<String> = (0..partitions / TOPIC_PARTITIONS).map(|number| format!("backlog-{number}")).collect();
    let producer = Producer::with(source.bootstrap(), &[("batch.size", "100000")]);
    for topic in &topics {
        for cluster in [&source, &target] {
            Admin::new(cluster.bootstrap()).create_topic(topic, TOPIC_PARTITIONS, &[]);
        }
        for partition in 0..TOPIC_PARTITIONS {
            (0..RECORDS / partitions).for_each(|_| producer.send(topic, &numbered(partition, 1_000)));
        }
    }
    producer.flush();
    let quota =
        ["--alter", "--add-config", "producer_byte_rate=1000000", "--entity-type", "clients", "--entity-default"];
    kafka_tools::configs(target.bootstrap(), &quota);
    let stored_bytes = || -> u64 {
        let places = topics.iter().flat_map(|topic| (0..TOPIC_PARTITIONS).map(move |partition| (topic, partition)));
        places.map(|(topic, partition)| target.stored_bytes(topic, partition)).sum()
    };

    let peaks = Engine::BOTH.map(|engine| {
        let before = stored_bytes();
        let mirror = Mirror::new(source.bootstrap(), target.bootstrap(), engine.name(), "backlog-.*");
        let mut running = mirror.producer("client.id", engine.name()).flags(engine.flag()).start();
        wait::until_true("a part of the backlog is copied", DEADLINE, || {
            wait::pass(Duration::from_secs(1));
            stored_bytes() > before + COPIED_BYTES
        });
        // The pages of the program depend on its build and on the kernel, which can reclaim them.
        let peak = running.rss_peak_bytes() - running.rss_file_bytes();
        running.kill();
        println!("{engine}, {partitions} partitions: {} MiB", peak / MIB);
        peak
    });
    let allowed = LIMIT + PROCESS_BYTES + u64::from(partitions.unsigned_abs()) * (10 << 10);
    assert!(
        peaks.iter().all(|peak| *peak <= allowed),
        "{peaks:?} bytes with {:?}, and {allowed} are allowed",
        Engine::BOTH
    );
}
