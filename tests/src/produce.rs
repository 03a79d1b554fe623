//! Fills topics. Owns a producer that sends every field of a record unchanged, and transactions that commit, abort or
//! stay open; never retries a refused record.

mod librdkafka;

use std::time::Duration;

use rdkafka::error::KafkaResult;

use crate::admin::Admin;
use crate::random::Random;
use crate::{contents, simulated, wait};

/// A header's key, and its value, which may be null.
pub type HeaderField = (String, Option<Vec<u8>>);

/// The contents of a record, and its partition. `Default` is partition 0, the current time, and null for all other
/// fields.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct NewRecord {
    /// The partition it goes to.
    pub partition: i32,
    /// Milliseconds since 1970. `None` means now. For a [`Producer`], so does 0, which librdkafka cannot write.
    pub timestamp: Option<i64>,
    /// Null or bytes.
    pub key: Option<Vec<u8>>,
    /// Null (a tombstone) or bytes.
    pub value: Option<Vec<u8>>,
    /// In this order; keys may repeat.
    pub headers: Vec<HeaderField>,
}

impl NewRecord {
    /// A record with a key and a value, without headers, with the current time.
    pub fn new(partition: i32, key: impl Into<Vec<u8>>, value: impl Into<Vec<u8>>) -> Self {
        Self { partition, key: Some(key.into()), value: Some(value.into()), ..Self::default() }
    }

    /// A random record: nulls, empty fields, repeated header keys, values of up to `value_len_max` bytes.
    pub fn random(random: &mut Random, partition: i32, value_len_max: u64) -> Self {
        let field = |random: &mut Random, len_max: u64| match random.below(8) {
            0 => None,
            1 => Some(Vec::new()),
            _ => Some({
                let len = random.below(len_max) + 1;
                random.bytes(len as usize)
            }),
        };
        let headers = (0..random.below(4)).map(|_| (format!("h{}", random.below(3)), field(random, 20))).collect();
        let timestamp = Some(1_500_000_000_000 + random.below(250_000_000_000) as i64);
        Self { partition, timestamp, key: field(random, 40), value: field(random, value_len_max), headers }
    }
}

/// A test producer: idempotent, with acks=all.
pub struct Producer(Box<dyn Produce>);

/// The calls of a real or a simulated producer.
pub trait Produce: Send + Sync {
    /// Queues one record; waits while the queue is full.
    fn send(&self, topic: &str, record: &NewRecord) -> KafkaResult<()>;

    /// Waits for the responses to all sent records. Fails if the broker has refused one.
    fn flush(&self) -> KafkaResult<()>;

    /// Like `flush`, without its pause, and without a look at the responses.
    fn await_responses(&self);

    fn init_transactions(&self) -> KafkaResult<()>;

    fn begin_transaction(&self) -> KafkaResult<()>;

    /// Adds the offset of a group without members to the open transaction.
    fn send_offset(&self, group: &str, topic: &str, partition: i32, offset: i64) -> KafkaResult<()>;

    fn end_transaction(&self, commits: bool) -> KafkaResult<()>;
}

impl Producer {
    /// A producer with librdkafka's defaults.
    pub fn new(bootstrap: &str) -> Self {
        Self::with(bootstrap, &[])
    }

    /// A producer with additional properties, such as `("compression.codec", "zstd")` or `("linger.ms", "0")`.
    pub fn with(bootstrap: &str, properties: &[(&str, &str)]) -> Self {
        let properties = [&[("enable.idempotence", "true"), ("message.max.bytes", "20000000")], properties].concat();
        Self(match simulated::current() {
            Some(simulation) => simulation.producer(bootstrap, &properties),
            None => Box::new(librdkafka::RealProducer::new(bootstrap, &properties)),
        })
    }

    /// A transactional producer after its initialisation, which fences earlier producers with this id.
    pub fn transactional(bootstrap: &str, transactional_id: &str) -> Self {
        let timeout = ("transaction.timeout.ms", "600000");
        let producer = Self::with(bootstrap, &[("transactional.id", transactional_id), timeout]);
        producer.0.init_transactions().expect("initialise transactions");
        producer
    }

    /// Queues one record; waits while the queue is full.
    pub fn send(&self, topic: &str, record: &NewRecord) {
        self.0.send(topic, record).unwrap_or_else(|error| panic!("produce to {topic}: {error}"));
    }

    /// Sends all records, and waits until the broker has stored them.
    pub fn send_all<'a>(&self, topic: &str, records: impl IntoIterator<Item = &'a NewRecord>) {
        records.into_iter().for_each(|record| self.send(topic, record));
        self.flush();
    }

    /// Waits until the broker has stored all sent records.
    ///
    /// # Panics
    /// If the broker refused a record.
    pub fn flush(&self) {
        self.0.flush().expect("the broker stores all records");
    }

    /// Like [`Self::send_all`], for a cluster that can fail. After an error, it is unknown which records it has stored.
    pub fn try_send_all(&self, topic: &str, records: &[NewRecord]) -> KafkaResult<()> {
        records.iter().try_for_each(|record| self.0.send(topic, record))?;
        self.0.flush()
    }

    /// Like [`Self::transactional`], for a cluster that can fail.
    pub fn try_transactional(bootstrap: &str, transactional_id: &str, codec: &str) -> KafkaResult<Self> {
        let producer = Self::with(bootstrap, &[("transactional.id", transactional_id), ("compression.codec", codec)]);
        producer.0.init_transactions().map(|()| producer)
    }

    /// Writes one transaction, and commits or aborts it. After an error, its outcome is unknown and this producer is useless.
    pub fn try_transaction(&self, topic: &str, records: &[NewRecord], commits: bool) -> KafkaResult<()> {
        self.0.begin_transaction()?;
        self.try_send_all(topic, records)?;
        self.0.end_transaction(commits)
    }

    /// Begins a transaction. To leave it open, flush and keep this producer, or drop it: a drop does not abort.
    pub fn begin(&self) {
        self.0.begin_transaction().expect("begin a transaction");
    }

    /// Adds the offset of a group without members to the open transaction.
    pub fn send_offset(&self, group: &str, topic: &str, partition: i32, offset: i64) {
        self.0.send_offset(group, topic, partition, offset).expect("add the offset to the transaction");
    }

    /// Commits the transaction.
    pub fn commit(&self) {
        self.flush();
        self.0.end_transaction(true).expect("commit the transaction");
    }

    /// Like [`Self::commit`], for a long series of transactions. The other methods flush, and the crate rdkafka then
    /// waits 100 ms if a record is in flight. That wait paces the loads of the tests, and lets faults hit open
    /// transactions.
    pub fn commit_promptly(&self) {
        self.0.await_responses();
        self.commit();
    }

    /// Aborts the transaction after the broker has stored its records.
    pub fn abort(&self) {
        self.flush();
        self.0.end_transaction(false).expect("abort the transaction");
    }
}

/// Creates a compacted topic with offset gaps. It writes each of `keys` keys `rounds` times; compaction removes the
/// earlier values from all segments but the newest.
pub fn compacted_topic(bootstrap: &str, topic: &str, partitions: i32, keys: usize, rounds: usize) {
    simulated::refuse("compaction");
    let eager = [("min.cleanable.dirty.ratio", "0.001"), ("segment.ms", "100"), ("max.compaction.lag.ms", "100")];
    let configs = [&[("cleanup.policy", "compact"), ("min.compaction.lag.ms", "0")], &eager[..]].concat();
    Admin::new(bootstrap).create_topic(topic, partitions, &configs);
    let producer = Producer::with(bootstrap, &[("linger.ms", "0")]);
    let mut written = 0_usize;
    let mut round = |round: usize| {
        for key in 0..keys {
            for partition in 0..partitions {
                let value = format!("value {round} of key {key}");
                producer.send(topic, &NewRecord::new(partition, format!("key {key}"), value));
                written += 1;
            }
        }
        producer.flush();
        written
    };
    (0..rounds).for_each(|number| {
        round(number);
    });
    // Kafka compacts only closed segments, and closes a segment only when a record is appended. So write until gaps
    // appear.
    let mut number = rounds;
    wait::until_true(&format!("topic {topic} is compacted"), Duration::from_secs(60), || {
        number += 1;
        let written = round(number);
        let left = contents::read(bootstrap, topic);
        left.len() < written && (0..partitions).all(|partition| has_hole(&left, partition))
    });
}

fn has_hole(records: &[contents::Record], partition: i32) -> bool {
    let mut expected = 0;
    let of_partition = records.iter().filter(|record| record.partition == partition);
    of_partition.into_iter().any(|record| {
        let hole = record.offset != expected;
        expected = record.offset + 1;
        hole
    })
}
