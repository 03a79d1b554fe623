//! The producers of an application: all codecs, values from nothing to almost a megabyte, nulls, headers, old timestamps, and
//! transactions that commit or abort. Each record is unique. The producers continue through all faults of the brokers.

use std::time::Duration;

use replisome_tests::admin::Admin;
use replisome_tests::load::millis_ago;
use replisome_tests::produce::{NewRecord, Producer};
use replisome_tests::random::Random;
use replisome_tests::threads::Threads;
use replisome_tests::wait;

pub const CODECS: [&str; 5] = ["none", "gzip", "snappy", "lz4", "zstd"];
/// The pause of a producer between two batches or transactions.
pub const PAUSE: Duration = Duration::from_millis(300);
const KEYS: u64 = 40;
pub const PARTITIONS: i32 = 3;
/// Five for each pair of a lane and a broker.
const QUIET_PARTITIONS: i32 = 90;
const WEEK: Duration = Duration::from_hours(7 * 24);
pub const COMPACTED: &[(&str, &str)] =
    &[("cleanup.policy", "compact"), ("segment.ms", "4000"), ("min.cleanable.dirty.ratio", "0.01")];

/// The names of the topics.
#[derive(Clone)]
pub struct Topics {
    pub plain: String,
    /// Has transactions between other records.
    pub ledger: String,
    /// Has timestamps that are a week old.
    pub old: String,
    pub compacted: String,
    /// Has enough partitions for fetch sessions, and few records.
    pub quiet: String,
    /// Gets the same records as `compacted`, and keeps all of them. The route does not copy it.
    pub history: String,
}

impl Topics {
    pub fn new(prefix: &str) -> Self {
        let [plain, ledger, old, compacted] =
            ["plain", "ledger", "old", "compacted"].map(|name| format!("{prefix}.{name}"));
        Self { plain, ledger, old, compacted, quiet: format!("{prefix}.quiet"), history: format!("{prefix}-history") }
    }

    /// The busy ones of those that the route copies.
    pub fn copied(&self) -> [&str; 4] {
        [&self.plain, &self.ledger, &self.old, &self.compacted]
    }

    pub fn create(&self, admin: &Admin) {
        admin.create_topic(&self.quiet, QUIET_PARTITIONS, &[]);
        for topic in self.copied() {
            admin.create_topic(topic, PARTITIONS, if topic == self.compacted { COMPACTED } else { &[] });
        }
    }
}

/// Starts nine producers, and a tenth for `has_bursts`.
pub fn start(bootstrap: &str, topics: &Topics, has_bursts: bool, random: &mut Random) -> Threads<()> {
    Admin::new(bootstrap).create_topic(&topics.history, PARTITIONS, &[]);
    let mut threads = Threads::default();
    let mut spawn = |produce: fn(&str, &Topics, &str, &mut Random, &dyn Fn() -> bool), codec: &'static str| {
        let (bootstrap, topics, mut random) = (bootstrap.to_owned(), topics.clone(), Random::new(random.next_u64()));
        threads.spawn(move |goes_on| {
            produce(&bootstrap, &topics, codec, &mut random, &|| {
                wait::pass(PAUSE);
                goes_on()
            });
        });
    };
    CODECS.into_iter().for_each(|codec| spawn(write_batches, codec));
    ["none", "zstd"].into_iter().for_each(|codec| spawn(write_transactions, codec));
    spawn(write_keys, "lz4");
    spawn(write_rarely, "none");
    if has_bursts {
        spawn(write_bursts, "none");
    }
    threads
}

fn write_rarely(bootstrap: &str, topics: &Topics, codec: &str, random: &mut Random, goes_on: &dyn Fn() -> bool) {
    let producer = Producer::with(bootstrap, &[("compression.codec", codec)]);
    while goes_on() {
        for _ in 0..3 {
            let partition = random.below(QUIET_PARTITIONS.unsigned_abs().into()) as i32;
            producer.send(&topics.quiet, &batch(random, partition, Duration::ZERO)[0]);
        }
    }
    producer.flush();
}

fn write_batches(bootstrap: &str, topics: &Topics, codec: &str, random: &mut Random, goes_on: &dyn Fn() -> bool) {
    let producer = Producer::with(bootstrap, &[("compression.codec", codec)]);
    let places = (0..PARTITIONS)
        .flat_map(|partition| [&topics.plain, &topics.ledger, &topics.old].map(|topic| (topic, partition)));
    for (topic, partition) in places.cycle().skip(random.below(9) as usize).take_while(|_| goes_on()) {
        let age = if *topic == topics.old { WEEK } else { Duration::ZERO };
        batch(random, partition, age).iter().for_each(|record| producer.send(topic, record));
    }
    producer.flush();
}

fn write_transactions(bootstrap: &str, topics: &Topics, codec: &str, random: &mut Random, goes_on: &dyn Fn() -> bool) {
    let id = format!("{}-{codec}", topics.ledger);
    let mut partition = PARTITIONS - 1;
    let records = |random: &mut Random| {
        partition = (partition + 1) % PARTITIONS;
        [partition, (partition + 1) % PARTITIONS].map(|partition| batch(random, partition, Duration::ZERO)).concat()
    };
    transact(bootstrap, &id, codec, &topics.ledger, random, &|| goes_on() && goes_on(), records);
}

/// Commits three of four transactions, and aborts the others.
fn transact(
    bootstrap: &str,
    id: &str,
    codec: &str,
    topic: &str,
    random: &mut Random,
    goes_on: &dyn Fn() -> bool,
    mut records: impl FnMut(&mut Random) -> Vec<NewRecord>,
) {
    // After an error, the next producer ends the open transaction. The checks take the source as it is.
    let mut producer = None;
    loop {
        let is_last = !goes_on();
        producer = producer.or_else(|| Producer::try_transactional(bootstrap, id, codec).ok());
        if is_last {
            return assert!(producer.is_some(), "the last transaction of {id} may still be open");
        }
        let records = records(random);
        producer.take_if(|producer| producer.try_transaction(topic, &records, !random.one_in(4)).is_err());
    }
}

/// Writes transactions of about a megabyte to one partition, between those of the other producers.
fn write_bursts(bootstrap: &str, topics: &Topics, codec: &str, random: &mut Random, goes_on: &dyn Fn() -> bool) {
    let id = format!("{}-bursts", topics.ledger);
    let records = |random: &mut Random| {
        Vec::from_iter((0..100).map(|_| NewRecord::new(0, random.bytes(12), random.bytes(10_000))))
    };
    transact(bootstrap, &id, codec, &topics.ledger, random, goes_on, records);
}

fn write_keys(bootstrap: &str, topics: &Topics, codec: &str, random: &mut Random, goes_on: &dyn Fn() -> bool) {
    let producer = Producer::with(bootstrap, &[("compression.codec", codec)]);
    for partition in (0..PARTITIONS).cycle().take_while(|_| goes_on()) {
        for record in batch(random, partition, Duration::ZERO) {
            let record = NewRecord { key: Some(key(random)), ..record };
            [&topics.compacted, &topics.history].into_iter().for_each(|topic| producer.send(topic, &record));
        }
    }
    producer.flush();
}

/// A key for a compacted topic. No later record replaces some of them, so the loss of a batch shows.
pub fn key(random: &mut Random) -> Vec<u8> {
    let key = if random.one_in(4) { random.next_u64() } else { random.below(KEYS) };
    key.to_string().into()
}

pub fn batch(random: &mut Random, partition: i32, age: Duration) -> Vec<NewRecord> {
    let timestamp = Some(millis_ago(age));
    let record = |random: &mut Random| {
        let value_bytes_max = match random.below(2_000) {
            0 => 900_000,
            1..100 => 10_000,
            _ => 200,
        };
        let mut record = NewRecord::random(random, partition, value_bytes_max);
        record.headers.push(("id".to_owned(), Some(random.bytes(12))));
        NewRecord { timestamp, ..record }
    };
    (0..=random.below(20)).map(|_| record(random)).collect()
}
