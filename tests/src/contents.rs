//! The independent checker: reads a topic as a read_committed consumer, for comparison with another topic. Reads each
//! partition to its last stable offset; never commits offsets, never joins a group.

use std::collections::{BTreeMap, HashSet};
use std::time::{Duration, Instant};

use rdkafka::consumer::{BaseConsumer, Consumer};
use rdkafka::error::KafkaError;
use rdkafka::message::{BorrowedMessage, Headers, Message};
use rdkafka::{Offset, TopicPartitionList};

use crate::admin::{self, CALL_DEADLINE};
use crate::produce::{HeaderField, NewRecord};
use crate::simulated;

/// Longest time for a reader to wait for a record or the end of a partition.
const STALL_DEADLINE: Duration = Duration::from_secs(30);

/// One record as stored in the topic.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Record {
    /// Its partition.
    pub partition: i32,
    /// Its offset.
    pub offset: i64,
    /// Milliseconds since 1970.
    pub timestamp: Option<i64>,
    /// Null or bytes.
    pub key: Option<Vec<u8>>,
    /// Null or bytes.
    pub value: Option<Vec<u8>>,
    /// In their original order; keys may repeat, values may be null.
    pub headers: Vec<HeaderField>,
}

impl Record {
    pub(crate) fn of(message: &BorrowedMessage<'_>) -> Self {
        let headers = message.headers().into_iter().flat_map(Headers::iter);
        Self {
            partition: message.partition(),
            offset: message.offset(),
            timestamp: message.timestamp().to_millis(),
            key: message.key().map(<[u8]>::to_vec),
            value: message.payload().map(<[u8]>::to_vec),
            headers: headers.map(|header| (header.key.to_owned(), header.value.map(<[u8]>::to_vec))).collect(),
        }
    }

    fn hash(&self) -> u64 {
        let headers = self.headers.iter().map(|(key, value)| (key.as_str(), value.as_deref()));
        hash_fields(self.timestamp, self.key.as_deref(), self.value.as_deref(), headers)
    }
}

/// One hash per record, in order, by partition. It covers timestamp, key, value and headers, but not the offset. Small
/// enough for millions of records.
pub type Hashes = BTreeMap<i32, Vec<u64>>;

/// The topic's records, ordered by partition and offset.
pub fn read(bootstrap: &str, topic: &str) -> Vec<Record> {
    if let Some(simulation) = simulated::current() {
        return simulation.read(bootstrap, topic, |_| true);
    }
    let parts =
        each_partition(bootstrap, topic, |records: &mut Vec<Record>, message| records.push(Record::of(message)));
    parts.into_values().flatten().collect()
}

/// The hashes of the topic's records.
pub fn hashes(bootstrap: &str, topic: &str) -> Hashes {
    if let Some(simulation) = simulated::current() {
        let mut hashes =
            Hashes::from_iter((0..simulation.admin(bootstrap).partitions(topic)).map(|it| (it, Vec::new())));
        for record in simulation.read(bootstrap, topic, |_| true) {
            hashes.entry(record.partition).or_default().push(record.hash());
        }
        return hashes;
    }
    each_partition(bootstrap, topic, |hashes: &mut Vec<u64>, message| hashes.push(hash(message)))
}

/// The offset of a record, its hash as in [`Hashes`], and the hash of its key.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Entry {
    pub offset: i64,
    pub hash: u64,
    pub key: u64,
}

/// The entries of the topic's records, by partition.
pub fn entries(bootstrap: &str, topic: &str) -> BTreeMap<i32, Vec<Entry>> {
    each_partition(bootstrap, topic, |entries: &mut Vec<Entry>, message| {
        entries.push(Entry { offset: message.offset(), hash: hash(message), key: key_hash(message.key()) });
    })
}

/// Number of records by partition.
pub fn counts(hashes: &Hashes) -> BTreeMap<i32, usize> {
    hashes.iter().map(|(partition, hashes)| (*partition, hashes.len())).collect()
}

/// Reads every partition to its last stable offset, with two threads.
fn each_partition<T: Default + Send>(
    bootstrap: &str,
    topic: &str,
    take: impl Fn(&mut T, &BorrowedMessage<'_>) + Sync,
) -> BTreeMap<i32, T> {
    let metadata = reader(bootstrap).fetch_metadata(Some(topic), CALL_DEADLINE).expect("fetch metadata");
    let found = metadata.topics().first().filter(|found| found.error().is_none());
    let count = found.unwrap_or_else(|| panic!("no topic {topic} at {bootstrap}")).partitions().len() as i32;
    let (even, odd): (Vec<i32>, Vec<i32>) = (0..count).partition(|partition| partition % 2 == 0);
    let read = |partitions: Vec<i32>| read_partitions(bootstrap, topic, &partitions, &take);
    std::thread::scope(|scope| {
        let other_half = scope.spawn(|| read(odd));
        let mut parts = read(even);
        parts.extend(other_half.join().expect("read the odd partitions"));
        parts
    })
}

fn read_partitions<T: Default>(
    bootstrap: &str,
    topic: &str,
    partitions: &[i32],
    take: &impl Fn(&mut T, &BorrowedMessage<'_>),
) -> BTreeMap<i32, T> {
    let mut parts: BTreeMap<i32, T> = partitions.iter().map(|partition| (*partition, T::default())).collect();
    if partitions.is_empty() {
        return parts;
    }
    let mut assignment = TopicPartitionList::new();
    for partition in partitions {
        assignment.add_partition_offset(topic, *partition, Offset::Beginning).expect("a valid offset");
    }
    let reader = reader(bootstrap);
    reader.assign(&assignment).expect("assign");
    let mut unfinished: HashSet<i32> = partitions.iter().copied().collect();
    let mut heard = Instant::now();
    while !unfinished.is_empty() {
        match reader.poll(Duration::from_millis(100)) {
            Some(Ok(message)) => {
                if unfinished.contains(&message.partition()) {
                    take(parts.entry(message.partition()).or_default(), &message);
                }
                heard = Instant::now();
            }
            Some(Err(KafkaError::PartitionEOF(partition))) => {
                unfinished.remove(&partition);
                heard = Instant::now();
            }
            Some(Err(_)) | None => {
                assert!(heard.elapsed() < STALL_DEADLINE, "reading {topic} at {bootstrap}: no end of {unfinished:?}");
            }
        }
    }
    parts
}

fn reader(bootstrap: &str) -> BaseConsumer {
    let mut config = admin::client_config(bootstrap);
    config.set("group.id", "never-joined").set("enable.auto.commit", "false").set("enable.partition.eof", "true");
    config.set("isolation.level", "read_committed").set("auto.offset.reset", "earliest").set("check.crcs", "true");
    config.set("fetch.queue.backoff.ms", "10").set("fetch.wait.max.ms", "50");
    config.set("queued.max.messages.kbytes", "65536").set("queued.min.messages", "200000");
    config.create().expect("create a consumer")
}

/// The hash that a record with a timestamp has in [`Hashes`] once it is written.
pub fn hash_of(record: &NewRecord) -> u64 {
    let headers = record.headers.iter().map(|(key, value)| (key.as_str(), value.as_deref()));
    hash_fields(record.timestamp, record.key.as_deref(), record.value.as_deref(), headers)
}

/// The hash of a key, as in [`Entry`].
pub fn key_hash(key: Option<&[u8]>) -> u64 {
    let mut hasher = FieldHasher(0);
    hasher.field(key);
    hasher.0
}

fn hash(message: &BorrowedMessage<'_>) -> u64 {
    let headers = message.headers().into_iter().flat_map(Headers::iter).map(|header| (header.key, header.value));
    hash_fields(message.timestamp().to_millis(), message.key(), message.payload(), headers)
}

fn hash_fields<'a>(
    timestamp: Option<i64>,
    key: Option<&[u8]>,
    value: Option<&[u8]>,
    headers: impl Iterator<Item = (&'a str, Option<&'a [u8]>)>,
) -> u64 {
    let mut hasher = FieldHasher(0x9E37_79B9_7F4A_7C15);
    hasher.word(timestamp.unwrap_or(i64::MIN) as u64);
    hasher.field(key);
    hasher.field(value);
    for (key, value) in headers {
        hasher.field(Some(key.as_bytes()));
        hasher.field(value);
    }
    hasher.0
}

/// A 64-bit hash that includes the length of each field, so that bytes cannot move between adjacent fields unnoticed.
struct FieldHasher(u64);

impl FieldHasher {
    fn word(&mut self, word: u64) {
        let product = u128::from(self.0 ^ word ^ 0xD6E8_FEB8_6659_FD93) * 0xA076_1D64_78BD_642F;
        self.0 = (product as u64) ^ ((product >> 64) as u64).rotate_left(29);
    }

    fn field(&mut self, field: Option<&[u8]>) {
        let Some(bytes) = field else { return self.word(u64::MAX) };
        self.word(bytes.len() as u64);
        let (words, rest) = bytes.as_chunks();
        words.iter().for_each(|word| self.word(u64::from_le_bytes(*word)));
        rest.iter().for_each(|byte| self.word((*byte).into()));
    }
}
