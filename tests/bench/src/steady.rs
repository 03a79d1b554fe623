//! What a mirror adds to the latency of records, and what it costs while little or nothing is written.

use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use comfy_table::{Table, presets};
use rdkafka::consumer::{BaseConsumer, Consumer};
use rdkafka::message::Message;
use rdkafka::{Offset, TopicPartitionList};
use replisome_tests::admin::{self, Admin};
use replisome_tests::produce::{NewRecord, Producer};
use replisome_tests::wait;
use serde::Serialize;

use crate::copiers::Copier;

const DEADLINE: Duration = Duration::from_secs(120);
/// The time between two records.
const INTERVAL: Duration = Duration::from_millis(1);
const PARTITIONS: i32 = 8;
const RECORDS: usize = 30_000;
/// The first records do not count: connections are opened, and brokers warm up.
const WARM_UP: usize = 10_000;
const IDLE_PARTITIONS: i32 = 1_000;
const IDLE_TIME: Duration = Duration::from_secs(20);

/// The results of one engine.
#[derive(Debug, Serialize)]
pub struct Steady {
    engine: &'static str,
    /// From the producer to a consumer of the source, without a mirror.
    source_ms: Percentiles,
    /// From the same producer to a consumer of the target.
    target_ms: Percentiles,
    /// With this load.
    cores: f64,
    /// With a thousand partitions that get no records.
    idle_cores: f64,
}

#[derive(Debug, Serialize)]
struct Percentiles {
    median: f64,
    p99: f64,
}

impl Percentiles {
    fn of(mut delays: Vec<Duration>) -> Self {
        delays.drain(..WARM_UP);
        delays.sort_unstable();
        let at = |percent: usize| delays[delays.len() * percent / 100].as_secs_f64() * 1e3;
        Self { median: at(50), p99: at(99) }
    }
}

/// Measures the engines among the copiers.
pub fn measure(copiers: &[Copier], source: &str, target: &str) -> Vec<Steady> {
    // Brokers are slow until Java has compiled their code. So the first results do not count.
    under_load("warm-up", Copier::Batches, source, target);
    let measure = |engine: Copier| {
        let (source_ms, target_ms, cores) = under_load("steady", engine, source, target);
        Steady { engine: engine.name(), source_ms, target_ms, cores, idle_cores: idle(engine, source, target) }
    };
    copiers.iter().copied().filter(|copier| *copier != Copier::MirrorMaker2).map(measure).collect()
}

/// The table for people.
pub fn table(results: &[Steady]) -> Table {
    let mut table = Table::new();
    table.load_style(presets::ASCII_MARKDOWN);
    table.set_header([
        "engine",
        "ms to a consumer of the source: median, p99",
        "ms to a consumer of the target: median, p99",
        "cores at 1,000 records/s",
        "cores with 1,000 idle partitions",
    ]);
    let delays = |of: &Percentiles| format!("{:.2}, {:.2}", of.median, of.p99);
    for Steady { engine, source_ms, target_ms, cores, idle_cores } in results {
        let cores = [cores, idle_cores].map(|cores| format!("{cores:.4}"));
        table.add_row([&[(*engine).to_owned(), delays(source_ms), delays(target_ms)], &cores[..]].concat());
    }
    table
}

fn under_load(name: &str, engine: Copier, source: &str, target: &str) -> (Percentiles, Percentiles, f64) {
    let topic = format!("{name}-{}", engine.name());
    [source, target].iter().for_each(|cluster| Admin::new(cluster).create_topic(&topic, PARTITIONS, &[]));
    let mirror = engine.mirror(source, target, &topic, &topic).start();
    let begin = Instant::now();
    let [at_source, at_target] = [source, target].map(|cluster| read_delays(cluster, &topic, begin));
    let producer = Producer::with(source, &[("linger.ms", "0")]);
    let mut measured = None;
    for number in 0..RECORDS {
        if number == WARM_UP {
            measured = Some((Instant::now(), mirror.cpu()));
        }
        let due = INTERVAL * number as u32;
        wait::pass(due.saturating_sub(begin.elapsed()));
        let sent = begin.elapsed().as_nanos() as u64;
        producer.send(&topic, &NewRecord::new(number as i32 % PARTITIONS, "key", sent.to_be_bytes()));
    }
    let (since, cpu) = measured.expect("more records than for the warm-up");
    let cores = (mirror.cpu() - cpu).as_secs_f64() / since.elapsed().as_secs_f64();
    producer.flush();
    let delays = |reader: JoinHandle<Vec<Duration>>| Percentiles::of(reader.join().expect("all records arrive"));
    (delays(at_source), delays(at_target), cores)
}

/// Reads all records, and how long each one took.
fn read_delays(bootstrap: &str, topic: &str, begin: Instant) -> JoinHandle<Vec<Duration>> {
    let mut config = admin::client_config(bootstrap);
    config.set("group.id", "never-joined").set("enable.auto.commit", "false");
    let consumer: BaseConsumer = config.create().expect("create a consumer");
    let mut partitions = TopicPartitionList::new();
    for partition in 0..PARTITIONS {
        partitions.add_partition_offset(topic, partition, Offset::Beginning).expect("a valid offset");
    }
    consumer.assign(&partitions).expect("assign");
    std::thread::spawn(move || {
        let mut delays = Vec::with_capacity(RECORDS);
        while delays.len() < RECORDS {
            assert!(begin.elapsed() < DEADLINE, "{} of {RECORDS} records arrived", delays.len());
            let Some(Ok(message)) = consumer.poll(Duration::from_millis(100)) else { continue };
            let sent = message.payload().and_then(|value| value.try_into().ok()).expect("a time");
            delays.push(begin.elapsed().saturating_sub(Duration::from_nanos(u64::from_be_bytes(sent))));
        }
        delays
    })
}

fn idle(engine: Copier, source: &str, target: &str) -> f64 {
    let topic = format!("idle-{}", engine.name());
    [source, target].iter().for_each(|cluster| Admin::new(cluster).create_topic(&topic, IDLE_PARTITIONS, &[]));
    let mirror = engine.mirror(source, target, &topic, &topic).start();
    let admin = Admin::new(source);
    wait::until_true("all partitions are copied", DEADLINE, || {
        admin.committed(&topic, &topic).len() == IDLE_PARTITIONS as usize
    });
    // What follows the start is over by then.
    wait::pass(IDLE_TIME / 4);
    let (since, cpu) = (Instant::now(), mirror.cpu());
    wait::pass(IDLE_TIME);
    (mirror.cpu() - cpu).as_secs_f64() / since.elapsed().as_secs_f64()
}
