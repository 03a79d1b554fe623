//! Transactions of Java's producers, which use transactions version 2. Those of librdkafka would get no consistent point.

use std::time::{Duration, Instant};

use rdkafka::consumer::{BaseConsumer, Consumer};
use rdkafka::message::Message;
use rdkafka::{Offset, TopicPartitionList};
use replisome_tests::admin::{self, Admin};
use replisome_tests::jars::Jars;
use replisome_tests::java::{Program, Running};
use replisome_tests::load::{fill, millis_ago};

use super::{DEADLINE, PARTITIONS};

/// Each transaction commits an offset of this group in this topic.
pub const GROUP: &str = "application";
pub const INPUT: &str = "input";

pub struct Producers {
    java: Running,
    _program: Program,
}

#[derive(Clone, Copy)]
pub struct Load {
    transactions: u64,
    records_each: u64,
    value_bytes: u64,
    /// Between the starts of two transactions.
    interval: Duration,
}

impl Producers {
    pub fn start(bootstrap: &str) -> Self {
        Admin::new(bootstrap).create_topic(INPUT, 1, &[]);
        fill(bootstrap, INPUT, 1, 1, 0);
        let program =
            Program::compile(Jars::Kafka, "TransactionLoad", include_str!("../../../java/TransactionLoad.java"));
        Self { java: program.start(&[bootstrap, GROUP, INPUT]), _program: program }
    }

    /// Returns when all transactions are committed.
    pub fn write(&mut self, topic: &str, load: Load) {
        let Load { transactions, records_each, value_bytes, interval } = load;
        let line = format!("{topic} {transactions} {records_each} {value_bytes} {}", interval.as_nanos());
        self.java.request(&line, "done");
    }
}

impl Load {
    /// 1,000 records of 100 bytes per second, in 50 transactions.
    pub fn light(duration: Duration) -> Self {
        let interval = Duration::from_millis(20);
        Self { transactions: duration.div_duration_f64(interval) as u64, records_each: 20, value_bytes: 100, interval }
    }

    /// Transactions of 3 MB.
    pub fn heavy(bytes: f64, duration: Duration) -> Self {
        let [records_each, value_bytes] = [300, 10_000];
        let transactions = (bytes as u64).div_ceil(records_each * value_bytes);
        Self { transactions, records_each, value_bytes, interval: duration.div_f64(transactions as f64) }
    }

    pub fn records(self) -> u64 {
        self.transactions * self.records_each
    }
}

/// Reads the first records of a topic. Returns for each the milliseconds from the start of its transaction until it was readable.
pub fn latencies(bootstrap: &str, topic: &str, records: u64) -> Vec<f64> {
    let mut config = admin::client_config(bootstrap);
    config.set("group.id", "never-joined").set("isolation.level", "read_committed");
    let consumer: BaseConsumer = config.create().expect("create a consumer");
    let mut partitions = TopicPartitionList::new();
    partitions.add_partition_range(topic, 0, PARTITIONS - 1);
    partitions.set_all_offsets(Offset::Beginning).expect("a valid offset");
    consumer.assign(&partitions).expect("assign");
    let started = Instant::now();
    let mut latencies = Vec::new();
    while (latencies.len() as u64) < records {
        assert!(started.elapsed() < DEADLINE, "{} of {records} records arrived", latencies.len());
        let Some(Ok(message)) = consumer.poll(Duration::from_millis(100)) else { continue };
        latencies.push((millis_ago(Duration::ZERO) - message.timestamp().to_millis().expect("a timestamp")) as f64);
    }
    latencies
}
