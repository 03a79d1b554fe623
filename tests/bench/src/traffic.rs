//! Writes numbered records on a schedule, and measures when they arrive.

use std::time::{Duration, Instant};

use rdkafka::consumer::{BaseConsumer, Consumer};
use rdkafka::message::Message;
use rdkafka::{Offset, TopicPartitionList};
use replisome_tests::produce::{NewRecord, Producer};
use replisome_tests::{admin, wait};

const DEADLINE: Duration = Duration::from_secs(120);

/// Records for the partitions of some topics, in turns.
#[derive(Clone, Copy)]
pub struct Traffic<'a> {
    pub topics: &'a [String],
    /// Of each topic.
    pub partitions: i32,
    pub value_bytes: usize,
    pub begin: Instant,
    /// The time between two records.
    pub interval: Duration,
    pub duration: Duration,
}

/// When a record should have been sent, and how much later it has arrived.
pub struct Arrival {
    pub due: Instant,
    pub latency: Duration,
}

impl Traffic<'_> {
    /// Sends each record at its time, or as soon as possible after it.
    pub fn write(self, bootstrap: &str) {
        let producer = Producer::with(bootstrap, &[("linger.ms", "0")]);
        for number in 0..self.records() {
            wait::pass(self.due(number).saturating_duration_since(Instant::now()));
            let partition = (number / self.topics.len()) as i32 % self.partitions;
            let record = NewRecord::new(partition, number.to_be_bytes(), vec![b'x'; self.value_bytes]);
            producer.send(&self.topics[number % self.topics.len()], &record);
        }
        producer.flush();
    }

    /// Waits for the records of the first topic. A consumer of all topics would keep the broker busy.
    pub fn read(self, bootstrap: &str) -> Vec<Arrival> {
        let mut config = admin::client_config(bootstrap);
        let consumer: BaseConsumer = config.set("group.id", "never-joined").create().expect("create a consumer");
        let mut partitions = TopicPartitionList::new();
        partitions.add_partition_range(&self.topics[0], 0, self.partitions - 1);
        // Each partition has one record from the start.
        partitions.set_all_offsets(Offset::Offset(1)).expect("a valid offset");
        consumer.assign(&partitions).expect("assign");
        let expected = self.records().div_ceil(self.topics.len());
        let mut arrivals = Vec::with_capacity(expected);
        while arrivals.len() < expected {
            assert!(
                self.begin.elapsed() < self.duration + DEADLINE,
                "{} of {expected} records arrived",
                arrivals.len()
            );
            let Some(Ok(message)) = consumer.poll(Duration::from_millis(100)) else { continue };
            let key = message.key().and_then(|key| key.try_into().ok()).expect("a numbered record");
            let due = self.due(usize::from_be_bytes(key));
            arrivals.push(Arrival { due, latency: due.elapsed() });
        }
        arrivals
    }

    fn records(self) -> usize {
        self.duration.div_duration_f64(self.interval) as usize
    }

    fn due(self, number: usize) -> Instant {
        self.begin + self.interval * number as u32
    }
}
