//! Measures the latency of a steady stream, and what a copier costs while little or nothing is written.
//!
//! A JVM needs long to reach its speed. So each copier is started once, and its runs are consecutive periods after a warm-up.

use std::thread;
use std::time::{Duration, Instant};

use rdkafka::consumer::{BaseConsumer, Consumer};
use rdkafka::message::Message;
use rdkafka::{Offset, TopicPartitionList};
use replisome_tests::admin::{self, Admin};
use replisome_tests::produce::{NewRecord, Producer};
use replisome_tests::{contents, load, wait};

use crate::brokers::Brokers;
use crate::cases::Link;
use crate::copiers::{Copier, Job, Running, Tuning};
use crate::report::{Idle, Range, Steady};

pub const COPIERS: &[Copier] = &[Copier::Batches, Copier::Records, Copier::MirrorMaker2];

const DEADLINE: Duration = Duration::from_secs(120);
/// The time between two records.
const INTERVAL: Duration = Duration::from_millis(1);
const PARTITIONS: i32 = 8;
const IDLE_PARTITIONS: i32 = 1_000;
/// The length of a run, and the number of its records.
const PERIOD: Duration = Duration::from_secs(10);
const RECORDS: usize = 10_000;

/// The first result has no copier: its consumer reads the source.
pub fn under_load(copiers: &[Copier], brokers: &Brokers, runs: usize, overrides: &[(String, String)]) -> Vec<Steady> {
    let measure = |(number, copier): (usize, Option<Copier>)| {
        let topic = &format!("steady-{number}");
        let running = start(copier, topic, PARTITIONS, brokers, overrides);
        // The first copier warms up the target's broker.
        let warm_up = if number <= 1 || matches!(running, Some(Running::MirrorMaker(_))) { 4 } else { 1 };
        let (source, target) = (brokers.source.bootstrap(), brokers.target.bootstrap());
        let (begin, records) = (Instant::now() + PERIOD / 10, (warm_up + runs) * RECORDS);
        let (cpu, mut delays) = thread::scope(|scope| {
            let delays = scope.spawn(|| read(if copier.is_some() { target } else { source }, topic, begin, records));
            let cpu = write(source, topic, begin, records, || running.as_ref().map_or(Duration::ZERO, Running::cpu));
            (cpu, delays.join().expect("all records arrive"))
        });
        copier.iter().for_each(|copier| copier.assert_copied(&contents::hashes(source, topic), target, topic));
        delays.chunks_mut(RECORDS).for_each(<[Duration]>::sort_unstable);
        let percentile = |percent: usize| {
            Range::of(delays.chunks(RECORDS).skip(warm_up).map(|run| run[RECORDS * percent / 100].as_secs_f64() * 1e3))
        };
        let steady =
            Steady { copier, median_ms: percentile(50), p99_ms: percentile(99), cores: cores(&cpu[warm_up..]) };
        eprintln!("{steady:.3?}");
        steady
    };
    [None].into_iter().chain(copiers.iter().copied().map(Some)).enumerate().map(measure).collect()
}

pub fn idle(copiers: &[Copier], brokers: &Brokers, runs: usize, overrides: &[(String, String)]) -> Vec<Idle> {
    // The defaults of MirrorMaker 2, which make it ask less often.
    let patient = [("src.consumer.fetch.max.wait.ms", "500"), ("refresh.topics.interval.seconds", "600")];
    let overrides = &[&patient.map(|(key, value)| (key.to_owned(), value.to_owned())), overrides].concat();
    let measure = |&copier: &Copier| {
        let running = start(Some(copier), "idle", IDLE_PARTITIONS, brokers, overrides).expect("it has a copier");
        let after_period = |_| {
            wait::pass(PERIOD);
            running.cpu()
        };
        let cores = cores(&Vec::from_iter((0..=runs).map(after_period)));
        let clusters = [brokers.source.bootstrap(), brokers.target.bootstrap()];
        copier.assert_copied(&contents::hashes(clusters[0], "idle"), clusters[1], "idle");
        drop(running);
        clusters.iter().for_each(|cluster| Admin::new(cluster).delete_topic("idle"));
        Idle { copier, cores }
    };
    copiers.iter().map(measure).collect()
}

/// Creates a topic on both sides, and returns when the copier has copied one record of each partition.
fn start(
    copier: Option<Copier>,
    topic: &str,
    partitions: i32,
    brokers: &Brokers,
    overrides: &[(String, String)],
) -> Option<Running> {
    let (source, target) = (brokers.source.bootstrap(), brokers.target.bootstrap());
    [source, target].iter().for_each(|cluster| Admin::new(cluster).create_topic(topic, partitions, &[]));
    load::fill(source, topic, partitions, 1, 0);
    let tuning = Tuning { tasks: 1, batch_bytes: 16 << 10, linger_ms: 0, codec: "none" };
    let mut running = copier?.start(&Job { topic, clients: brokers.clients(Link::Plain), tuning, overrides });
    wait::until_true("the first records are copied", DEADLINE, || {
        running.assert_runs();
        contents::read(target, topic).len() == partitions as usize
    });
    Some(running)
}

/// The cores in the periods between these readings of the CPU time.
fn cores(cpu: &[Duration]) -> Range {
    Range::of(cpu.windows(2).map(|pair| (pair[1] - pair[0]).div_duration_f64(PERIOD)))
}

/// Sends each record at its time, or as soon as possible after it. Returns the CPU time before and after each period.
fn write(bootstrap: &str, topic: &str, begin: Instant, records: usize, cpu: impl Fn() -> Duration) -> Vec<Duration> {
    let (producer, mut readings) = (Producer::with(bootstrap, &[("linger.ms", "0")]), Vec::new());
    for number in 0..records {
        wait::pass((begin + INTERVAL * number as u32).saturating_duration_since(Instant::now()));
        readings.extend((number % RECORDS == 0).then(&cpu));
        producer.send(topic, &NewRecord::new(number as i32 % PARTITIONS, number.to_be_bytes(), [b'x'; 100]));
    }
    readings.push(cpu());
    producer.flush();
    readings
}

/// For each record, the time from when it should have been sent to its arrival.
fn read(bootstrap: &str, topic: &str, begin: Instant, records: usize) -> Vec<Duration> {
    let mut config = admin::client_config(bootstrap);
    let consumer: BaseConsumer = config.set("group.id", "never-joined").create().expect("create a consumer");
    let mut partitions = TopicPartitionList::new();
    partitions.add_partition_range(topic, 0, PARTITIONS - 1);
    partitions.set_all_offsets(Offset::Beginning).expect("a valid offset");
    consumer.assign(&partitions).expect("assign");
    let (mut delays, mut arrived) = (vec![Duration::ZERO; records], 0);
    while arrived < records {
        assert!(begin.elapsed() < INTERVAL * records as u32 + DEADLINE, "{arrived} of {records} records arrived");
        let Some(Ok(message)) = consumer.poll(Duration::from_millis(100)) else { continue };
        // The records of `start` have other keys.
        let key = message.key().filter(|key| !key.starts_with(b"key")).and_then(|key| key.try_into().ok());
        let Some(number) = key.map(usize::from_be_bytes) else { continue };
        delays[number] = (begin + INTERVAL * number as u32).elapsed();
        arrived += 1;
    }
    delays
}
