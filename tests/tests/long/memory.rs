//! The memory limit holds for any number of partitions, with a backlog and a slow target.
//!
//! The engine `records` leaves its buffers to librdkafka. With one source broker, its settings give these shares of the limit:
//!
//! | memory | at most | why |
//! | --- | --- | --- |
//! | Fetch responses | 5/12 | One has 1/6, and stays until its last record is polled. The next is requested while less than 1/12 is queued |
//! | the queue of their records | 1/12 | about 300 bytes for each record of 1,000 bytes |
//! | records in flight | 1/2 | They have 1/8, or up to 1/4 while partitions are paused. Produce requests hold a second copy |
//!
//! The allocator returns freed memory after 100 ms, or later on a busy machine. So for a moment, the process can also have
//! the response that it has just finished.

use std::fs;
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
/// The manual plans 60 MiB for the process, of which the pages of the program take about 50.
const PROCESS_BYTES: u64 = 10 * MIB;
/// One Fetch response of the engine `records`, with the queue of its records.
const RESPONSE_BYTES: u64 = LIMIT / 6 + LIMIT / 24;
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

    let allowed = LIMIT + PROCESS_BYTES + u64::from(partitions.unsigned_abs()) * (10 << 10);
    for engine in Engine::BOTH {
        let before = stored_bytes();
        let mirror = Mirror::new(source.bootstrap(), target.bootstrap(), engine.name(), "backlog-.*");
        let mut running = mirror.producer("client.id", engine.name()).flags(engine.flag()).start();
        let mut samples = Vec::new();
        wait::until_true("a part of the backlog is copied", DEADLINE, || {
            wait::pass(Duration::from_secs(1));
            samples.push(anonymous_bytes(running.pid()));
            stored_bytes() > before + COPIED_BYTES
        });
        // The pages of the program depend on its build and on the kernel, which can reclaim them.
        let peak = running.rss_peak_bytes() - running.rss_file_bytes();
        running.kill();
        let lasting = samples.array_windows().map(|[one, next]| *one.min(next)).max().expect("the quota takes seconds");
        println!(
            "{engine}, {partitions} partitions: {} MiB for a second, and a peak of {} MiB",
            lasting / MIB,
            peak / MIB
        );
        assert!(lasting <= allowed, "{engine} has kept {lasting} bytes, and {allowed} are allowed");
        let allowed = allowed + if engine == Engine::Records { RESPONSE_BYTES } else { 0 };
        assert!(peak <= allowed, "{engine} has had {peak} bytes, and {allowed} are allowed");
    }
}

/// The resident memory without the pages of the program.
fn anonymous_bytes(pid: u32) -> u64 {
    let status = fs::read_to_string(format!("/proc/{pid}/status")).expect("the process runs");
    let text = status.lines().find_map(|line| line.strip_prefix("RssAnon:")).expect("the process runs");
    text.trim().trim_end_matches(" kB").parse::<u64>().expect("a number") << 10
}
