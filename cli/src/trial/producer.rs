//! Writes the same numbered records to each partition, at a constant rate.

use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::thread;
use std::time::{Duration, Instant};

use common::clock::now_ms;
use common::ids::TopicPartition;
use kafka_core::client::record::Record;
use kafka_core::error::Error;
use kafka_net::librdkafka::ApplicationProducer;

use super::background::Background;

/// The size of each value in bytes.
const RECORD_BYTES: usize = 100;
/// A transactional producer aborts one transaction before so many committed ones.
const COMMITS_PER_ABORT: u32 = 5;
/// The key of each record in such a transaction.
const ABORTED_KEY: &str = "aborted";

/// How fast each partition is written.
#[derive(Clone, Copy)]
pub struct Pace {
    pub records_per_second: u32,
    /// The pause between two batches, or two transactions.
    pub interval: Duration,
}

/// A running producer. When it has stopped, all its records are acknowledged.
pub struct Producer {
    pub thread: Background,
    next_number: Arc<AtomicU64>,
}

impl Producer {
    pub fn start(client: ApplicationProducer, partitions: Vec<TopicPartition>, pace: Pace, first_number: u64) -> Self {
        let next_number = Arc::new(AtomicU64::new(first_number));
        let next = Arc::clone(&next_number);
        let thread = Background::start(move |may_go_on| {
            let mut writer = Writer { client, partitions, random: 0x9E37_79B9_7F4A_7C15, rounds: 0 };
            let started = Instant::now();
            while may_go_on() {
                let due =
                    first_number + started.elapsed().as_millis() as u64 * u64::from(pace.records_per_second) / 1_000;
                let numbers = next.load(Ordering::Relaxed)..due;
                if !numbers.is_empty() && writer.write(numbers)? {
                    next.store(due, Ordering::Relaxed);
                }
                thread::sleep(pace.interval);
            }
            writer.client.flush()
        });
        Self { thread, next_number }
    }

    /// The number of the next record of each partition.
    pub fn records(&self) -> u64 {
        self.next_number.load(Ordering::Relaxed)
    }
}

struct Writer {
    client: ApplicationProducer,
    partitions: Vec<TopicPartition>,
    random: u64,
    rounds: u32,
}

impl Writer {
    /// Returns false if an outage has aborted their transaction.
    fn write(&mut self, numbers: Range<u64>) -> Result<bool, Error> {
        if self.client.is_transactional() && self.rounds.is_multiple_of(COMMITS_PER_ABORT) {
            self.send(&[ABORTED_KEY.to_owned()], false)?;
        }
        self.rounds += 1;
        self.send(&Vec::from_iter(numbers.map(|number| number.to_string())), true)
    }

    fn send(&mut self, keys: &[String], commits: bool) -> Result<bool, Error> {
        let places = self.partitions.iter().flat_map(|partition| keys.iter().map(move |key| (partition, key)));
        let contents = Vec::from_iter(places.map(|(partition, key)| (partition, key, value(&mut self.random))));
        let timestamp_ms = Some(now_ms());
        let records = Vec::from_iter(contents.iter().map(|(partition, key, value)| {
            let key = Some(key.as_bytes());
            (*partition, Record { offset: 0, leader_epoch: None, timestamp_ms, key, value: Some(value), headers: &[] })
        }));
        if self.client.is_transactional() {
            self.client.send_transaction(&records, commits)
        } else {
            self.client.send(&records).map(|()| true)
        }
    }
}

/// The number of a record within its partition.
pub fn number(record: &Record<'_>) -> Option<u64> {
    std::str::from_utf8(record.key?).ok()?.parse().ok()
}

pub fn is_aborted(record: &Record<'_>) -> bool {
    record.key == Some(ABORTED_KEY.as_bytes())
}

/// A unique value.
fn value(random: &mut u64) -> Vec<u8> {
    let mut value = Vec::with_capacity(RECORD_BYTES);
    while value.len() < RECORD_BYTES {
        // xorshift: random enough that compression does not shrink the records.
        *random ^= *random << 13;
        *random ^= *random >> 7;
        *random ^= *random << 17;
        value.push(b' ' + u8::try_from(*random % 95).unwrap_or(0));
    }
    value
}
