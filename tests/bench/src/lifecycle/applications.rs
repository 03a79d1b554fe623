//! The producers and the consumer groups. They reach a broker directly, and keep a journal of what they have written.

use std::mem;
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use replisome_tests::fleet::Place;
use replisome_tests::journal::Journal;
use replisome_tests::socket_client::{Batch, PerPartition, SocketClient, TransactionalProducer};
use replisome_tests::threads::Threads;
use replisome_tests::wait;

use super::options::{Kind, Options, group_name, topic_name};

/// Five transactions and 600 records per second.
const TICK: Duration = Duration::from_millis(200);
const RECORDS_PER_TICK: u32 = 120;
const COMMIT_INTERVAL: Duration = Duration::from_secs(5);
/// The backlog of the first copy has up to 200,000 records.
const BACKLOG_ROUNDS: u32 = 40;
const BACKLOG_RECORDS_PER_ROUND_MAX: u32 = 5_000;
const KEYS: u64 = 101;
/// A value is the id of its record, and this.
const PADDING: [u8; 192] = [b'x'; 192];

pub struct Applications {
    shared: Arc<Shared>,
    threads: Threads<()>,
}

struct Shared {
    options: Options,
    /// The ids of the records.
    journal: Journal<Place, u64>,
    /// The offset after the last record, on the active cluster.
    ends: Mutex<PerPartition<i64>>,
}

struct Writer {
    shared: Arc<Shared>,
    client: SocketClient,
    producer: TransactionalProducer,
    draws: u64,
}

impl Applications {
    /// Creates the topics with their backlog, and the groups.
    pub fn create(options: Options, bootstrap: &str) -> Self {
        let shared = Arc::new(Shared { options, journal: Journal::default(), ends: Mutex::default() });
        let client = SocketClient::connect(bootstrap);
        for (kind, policy) in [(Kind::Plain, "delete"), (Kind::Transactional, "delete"), (Kind::Compacted, "compact")] {
            let topics = (0..options.topics).filter(|topic| Kind::of(*topic) == kind).map(topic_name);
            client.create_topics(&Vec::from_iter(topics), options.partitions, policy);
        }
        let mut writer = Writer::start(&shared, bootstrap);
        for _ in 0..BACKLOG_ROUNDS {
            writer.write_skewed(BACKLOG_RECORDS_PER_ROUND_MAX.min(5 * options.partition_count()));
        }
        for group in 0..options.groups {
            shared.advance(&client, group);
        }
        Self { shared, threads: Threads::default() }
    }

    pub fn start(&mut self, bootstrap: &str) {
        self.spawn(bootstrap, Duration::MAX);
    }

    /// Each run of this length writes equally many records to the same partitions.
    pub fn run_for(&mut self, bootstrap: &str, length: Duration) {
        self.spawn(bootstrap, length);
        mem::take(&mut self.threads).join();
    }

    fn spawn(&mut self, bootstrap: &str, length: Duration) {
        let mut writer = Writer::start(&self.shared, bootstrap);
        self.repeat(TICK, length, move |_| writer.write_skewed(RECORDS_PER_TICK));
        let client = SocketClient::connect(bootstrap);
        let shared = self.shared.clone();
        let groups = shared.options.groups;
        self.repeat(COMMIT_INTERVAL / groups, length, move |turn| shared.advance(&client, turn % groups));
    }

    pub fn stop(&mut self) {
        mem::take(&mut self.threads).stop();
    }

    /// Lets all groups read to the end.
    pub fn catch_up(&self, bootstrap: &str) {
        let client = SocketClient::connect(bootstrap);
        for group in 0..self.shared.options.groups {
            client.commit(&group_name(group), &self.shared.ends_of(group));
        }
    }

    /// The offsets of a group that has read everything at the active cluster.
    pub fn ends_of(&self, group: u32) -> PerPartition<i64> {
        self.shared.ends_of(group)
    }

    /// The ids of all written records, in ascending order.
    pub fn journal(&self) -> PerPartition<Vec<u64>> {
        self.shared.journal.entries()
    }

    pub fn written(&self) -> u64 {
        self.shared.journal.next_number()
    }

    fn repeat(&mut self, interval: Duration, length: Duration, mut work: impl FnMut(u32) + Send + 'static) {
        self.threads.spawn(move |goes_on| {
            let started = Instant::now();
            let mut turn = 0_u32;
            while goes_on() && interval * turn < length {
                let until_due = (interval * turn).saturating_sub(started.elapsed());
                wait::pass(until_due.min(TICK));
                if until_due <= TICK {
                    work(turn);
                    turn += 1;
                }
            }
        });
    }
}

impl Shared {
    /// Each seventh group has read only a quarter of its partitions' offsets.
    fn advance(&self, client: &SocketClient, group: u32) {
        let name = group_name(group);
        let mut offsets = self.ends_of(group);
        if group.is_multiple_of(7) {
            let committed = client.committed(&name);
            for (partition, offset) in &mut offsets {
                *offset = committed.get(partition).copied().unwrap_or(0).max(*offset / 4);
            }
        }
        client.commit(&name, &offsets);
    }

    fn ends_of(&self, group: u32) -> PerPartition<i64> {
        let ends = self.ends.lock().expect("no writer has failed");
        self.options.partitions_of(group).iter().map(|partition| (partition.clone(), ends[partition])).collect()
    }
}

impl Writer {
    /// Writes one record to each partition, so all ends are those of this cluster.
    fn start(shared: &Arc<Shared>, bootstrap: &str) -> Self {
        let client = SocketClient::connect(bootstrap);
        let producer = client.init_transactions("lifecycle");
        let mut writer = Self { shared: shared.clone(), client, producer, draws: 0 };
        writer.write(0..shared.options.partition_count());
        writer
    }

    /// Nine of ten records go to each eighth partition.
    fn write_skewed(&mut self, records: u32) {
        let count = self.shared.options.partition_count();
        let first = self.draws;
        self.draws += u64::from(records);
        let draws = first..self.draws;
        self.write(draws.map(|draw| {
            // Fibonacci hashing spreads the draws, and in the same way in each run.
            let number = (draw.wrapping_mul(0x9E37_79B9_7F4A_7C15) >> 32) as u32 % count;
            if draw.is_multiple_of(10) { number } else { number - number % 8 }
        }));
    }

    /// Writes a record to each of these partitions, which are numbered across all topics.
    fn write(&mut self, numbers: impl Iterator<Item = u32>) {
        let per_topic = self.shared.options.partitions as u32;
        let mut plain = PerPartition::<Batch>::new();
        let mut transactional = PerPartition::<Batch>::new();
        let journal = &self.shared.journal;
        for number in numbers {
            let topic = number / per_topic;
            let partition = (topic_name(topic), (number % per_topic) as i32);
            let id = journal.new_numbers(1).start;
            journal.append(partition.clone(), [id]);
            let batches = if Kind::of(topic) == Kind::Transactional { &mut transactional } else { &mut plain };
            let value = [&id.to_be_bytes()[..], &PADDING[..]].concat();
            batches.entry(partition).or_default().push(((id % KEYS).to_be_bytes().to_vec(), value));
        }
        let mut ends = self.client.produce(plain);
        ends.extend(self.client.produce_transaction(&mut self.producer, transactional));
        self.shared.ends.lock().expect("no group has failed").extend(ends);
    }
}

/// `None` unless the applications have written this key with this value.
pub fn record_id(key: Option<&[u8]>, value: Option<&[u8]>) -> Option<u64> {
    let (id, padding) = value?.split_first_chunk::<8>()?;
    let id = u64::from_be_bytes(*id);
    (padding == PADDING && key? == (id % KEYS).to_be_bytes()).then_some(id)
}
