//! The applications of `Scenario::Consistent`: transactions that overlap, abort and write their markers late, some of
//! which process the output of others.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use common::ids::{Partition, TopicPartition};
use common::offsets::{LeaderEpoch, NextOffset};
use kafka_core::client::offsets::GroupOffset;
use kafka_core::fake::StoredRecord;

use crate::brokers::{Brokers, SOURCE};
use crate::dice::Dice;
use crate::workload::SWITCH_TOPICS;
use crate::world::lock;

const OFFSETS_TOPIC: &str = "__consumer_offsets";
const OFFSETS_PARTITIONS: u32 = 2;
const PRODUCERS: i64 = 4;
/// The producers from this id on also consume, each with its own group.
const FIRST_PROCESSOR: i64 = 2;
const STEP: Duration = Duration::from_millis(20);
/// With such keys, a worker's outage leaves a backlog beyond its memory.
const LARGE_KEY_BYTES: usize = 20_000;

pub struct Ledger {
    brokers: Arc<Brokers>,
    dice: Dice,
    key: Vec<u8>,
    due: Duration,
    pub partitions: Vec<TopicPartition>,
    /// A batch outside of transactions counts as one of its own.
    pub transactions: Vec<Transaction>,
    /// The latest transaction of each producer.
    latest: BTreeMap<i64, usize>,
    /// Whether new transactions begin.
    pub is_running: bool,
}

#[derive(Debug, Default)]
pub struct Transaction {
    /// The producer id and the epoch.
    pub id: Option<(i64, i16)>,
    /// It is known from the start, so that the checks of copies can number the committed records.
    pub aborts: bool,
    pub is_decided: bool,
    pub batches: Vec<Batch>,
    /// The offset that its producer's group commits.
    pub commit: Option<(TopicPartition, i64)>,
    /// The first offset in each partition whose marker is still to come.
    open: BTreeMap<TopicPartition, i64>,
}

#[derive(Debug)]
pub struct Batch {
    pub partition: TopicPartition,
    pub offset: i64,
    pub values: Vec<String>,
}

pub fn group_of(producer: i64) -> String {
    format!("processor-{producer}")
}

impl Ledger {
    /// The source must have the topics already.
    pub fn new(brokers: &Arc<Brokers>, topics: &[(String, u32)]) -> Self {
        brokers.source.create_topic(OFFSETS_TOPIC, OFFSETS_PARTITIONS);
        brokers.target.create_topic(OFFSETS_TOPIC, OFFSETS_PARTITIONS);
        let mut dice = brokers.world.dice("ledger");
        Self {
            brokers: brokers.clone(),
            key: vec![b'k'; if dice.hits(200) { LARGE_KEY_BYTES } else { 1 }],
            dice,
            due: Duration::ZERO,
            partitions: topics.iter().flat_map(|(topic, count)| (0..*count).map(|it| partition(topic, it))).collect(),
            transactions: Vec::new(),
            latest: BTreeMap::new(),
            is_running: true,
        }
    }

    pub fn advance(&mut self) {
        if self.brokers.world.now() < self.due {
            return;
        }
        self.due = self.brokers.world.now() + STEP;
        for producer in 0..PRODUCERS {
            if self.dice.hits(400) {
                self.step(producer);
            }
        }
        if self.is_running && self.dice.hits(40) {
            self.transactions.push(Transaction { is_decided: true, ..Transaction::default() });
            self.write(self.transactions.len() - 1);
        }
        if self.is_running && self.dice.hits(10) {
            let partition = if self.dice.hits(300) { partition(OFFSETS_TOPIC, 0) } else { self.any_partition() };
            self.brokers.change_source_leader(&partition, self.dice.millis(0, 500));
        }
    }

    pub fn add_partition(&mut self) {
        let topic = SWITCH_TOPICS[0];
        let count = self.partitions.iter().filter(|partition| partition.topic.as_str() == topic).count() as u32;
        self.brokers.source.grow_topic(topic, count + 1);
        self.partitions.push(partition(topic, count));
        self.brokers.world.note("workload", format_args!("{topic} grows"));
    }

    /// Whether all transactions have their markers.
    pub fn is_idle(&self) -> bool {
        self.transactions.iter().all(|transaction| transaction.open.is_empty())
    }

    /// The transactions that do not abort.
    pub fn committing(&self) -> impl Iterator<Item = &Transaction> {
        self.transactions.iter().filter(|transaction| !transaction.aborts)
    }

    fn step(&mut self, producer: i64) {
        let latest = self.latest.get(&producer).copied();
        match latest.filter(|index| !self.transactions[*index].open.is_empty()) {
            Some(index) if self.transactions[index].is_decided => self.write_marker(index),
            Some(index) if self.dice.hits(600) => self.write(index),
            Some(index) => self.transactions[index].is_decided = true,
            None if self.is_running => {
                let epoch = latest.and_then(|index| self.transactions[index].id).map_or(0, |(_, epoch)| epoch + 1);
                self.begin(producer, epoch);
            }
            None => {}
        }
    }

    fn begin(&mut self, producer: i64, epoch: i16) {
        let index = self.transactions.len();
        let aborts = self.dice.hits(120);
        self.transactions.push(Transaction { id: Some((producer, epoch)), aborts, ..Transaction::default() });
        self.latest.insert(producer, index);
        if producer >= FIRST_PROCESSOR {
            self.consume(index, producer);
        }
        self.write(index);
    }

    /// Reads a partition up to its last stable offset, and adds that offset to the transaction.
    fn consume(&mut self, index: usize, producer: i64) {
        let input = self.any_partition();
        let end = self.brokers.source.end(input.topic.as_str(), input.partition.0).0;
        let open = self.latest.values().filter_map(|latest| self.transactions[*latest].open.get(&input));
        let offset = open.copied().min().unwrap_or(end);
        // Kafka's `OffsetCommitKey` version 1, and `OffsetCommitValue` version 3.
        let text = |text: &str| [&(text.len() as u16).to_be_bytes(), text.as_bytes()].concat();
        let (group, topic) = (text(&group_of(producer)), text(input.topic.as_str()));
        let key = [&[0, 1], &group[..], &topic, &input.partition.0.to_be_bytes()].concat();
        let value = [&[0, 3], &offset.to_be_bytes()[..], &[0xff; 4], &text(""), &[0; 8]].concat();
        self.append(index, &partition(OFFSETS_TOPIC, producer as u32 % OFFSETS_PARTITIONS), &[(&key, &value)]);
        self.transactions[index].commit = Some((input, offset));
    }

    fn write(&mut self, index: usize) {
        let partition = self.any_partition();
        let (brokers, key, aborts) = (self.brokers.clone(), self.key.clone(), self.transactions[index].aborts);
        let mut copies = lock(&brokers.copies);
        let numbers = (copies.written(&partition)..).take(self.dice.between(1, 3) as usize);
        let value = |number| match aborts {
            true => "aborted".to_owned(),
            false => format!("{SOURCE} {} {} {number}", partition.topic, partition.partition),
        };
        let values = Vec::from_iter(numbers.map(value));
        let offset = self.append(index, &partition, &Vec::from_iter(values.iter().map(|it| (&key[..], it.as_bytes()))));
        for (offset, value) in (offset..).zip(&values).filter(|_| !aborts) {
            let record = StoredRecord {
                offset,
                leader_epoch: LeaderEpoch(0),
                timestamp_ms: Some(1),
                key: Some(key.clone()),
                value: Some(value.clone().into()),
                headers: &[],
                number: None,
            };
            copies.appended(&partition, record);
        }
        copies.skipped(&partition, offset + values.len() as i64);
        self.transactions[index].batches.push(Batch { partition, offset, values });
    }

    fn append(&mut self, index: usize, partition: &TopicPartition, records: &[(&[u8], &[u8])]) -> i64 {
        let Transaction { id, open, .. } = &mut self.transactions[index];
        let offset = self.brokers.source.append_batch(partition.topic.as_str(), partition.partition.0, *id, records);
        if id.is_some() {
            open.entry(partition.clone()).or_insert(offset);
        }
        offset
    }

    fn write_marker(&mut self, index: usize) {
        let Transaction { id: Some((producer, epoch)), aborts, commit, open, .. } = &mut self.transactions[index]
        else {
            return;
        };
        let Some(partition) = self.dice.pick(&Vec::from_iter(open.keys().cloned())) else { return };
        open.remove(&partition);
        let (source, topic, number) = (&self.brokers.source, partition.topic.as_str(), partition.partition.0);
        source.append_marker(topic, number, (*producer, *epoch + 1), !*aborts);
        if topic != OFFSETS_TOPIC {
            lock(&self.brokers.copies).skipped(&partition, source.end(topic, number).0);
        } else if let Some((input, offset)) = commit.as_ref().filter(|_| !*aborts) {
            let offset = GroupOffset { next_offset: NextOffset(*offset), leader_epoch: None, metadata: String::new() };
            source.set_group_offset(&group_of(*producer), input.topic.as_str(), input.partition.0, offset);
        }
    }

    fn any_partition(&mut self) -> TopicPartition {
        self.dice.pick(&self.partitions).expect("there are partitions")
    }
}

fn partition(topic: &str, number: u32) -> TopicPartition {
    TopicPartition::new(topic.parse().expect("a legal name"), Partition(number))
}
