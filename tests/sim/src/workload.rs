//! Writes records to the source while the fleet copies, and to the target after a switch.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use common::ids::{Partition, TopicPartition};
use kafka_core::client::record::{Header, Record};

use crate::brokers::{Brokers, Direction};
use crate::dice::Dice;
use crate::scenario::Scenario;
use crate::world::lock;

/// The routes, with the patterns of their topics.
pub const ROUTES: [(&str, &str); 2] = [("east", "t.*"), ("west", "u.*")];
/// Routes without topics, which callers pause and resume concurrently.
pub const FLAGS: [&str; 3] = ["flag0", "flag1", "flag2"];
/// The topics of the scenarios with a switch, which have only the first route.
pub const SWITCH_TOPICS: [&str; 2] = ["t0", "t1"];
/// The normal value of `Workload::rate`.
pub const RATE: u64 = 80;
/// How often records may be written.
const WRITES_EVERY: Duration = Duration::from_millis(50);
/// When the source's topics change.
const GROWS_AT: Duration = Duration::from_secs(14);

pub struct Workload {
    brokers: Arc<Brokers>,
    dice: Dice,
    pub topics: Vec<(String, u32)>,
    due: Duration,
    will_grow: bool,
    has_foreign_producer: bool,
    /// A partition that gets its first records after a switch.
    unused: Option<TopicPartition>,
    /// The topics whose producers have moved. See `move_producers`.
    moved: BTreeMap<String, Vec<Direction>>,
    /// How many of a thousand partitions get records at a time.
    pub rate: u64,
}

impl Workload {
    /// Creates empty topics. For identical offsets, the second partition of each starts later.
    pub fn new(brokers: &Arc<Brokers>, keeps_offsets: bool) -> Self {
        let mut dice = brokers.world.dice("workload");
        let switches = brokers.world.scenario() != Scenario::Faults;
        let names: &[&str] = if switches { &SWITCH_TOPICS } else { &["t0", "t1", "u0"] };
        let topics: Vec<(String, u32)> =
            names.iter().map(|&name| (name.to_owned(), u32::try_from(dice.between(2, 4)).expect("small"))).collect();
        let unused = (switches && dice.hits(250)).then(|| place(names[0], 1));
        for (name, partitions) in &topics {
            brokers.source.create_topic(name, *partitions);
            if keeps_offsets {
                let start = dice.between(1, 200).cast_signed();
                brokers.source.skip_to(name, 1, start);
                brokers.source.delete_records(name, 1, start);
                lock(&brokers.copies).skipped(&place(name, 1), start);
            }
        }
        // There, the ledger writes to the source.
        let is_ledger = brokers.world.scenario() == Scenario::Consistent;
        let moved = topics.iter().filter(|_| is_ledger).map(|(name, _)| (name.clone(), Vec::new())).collect();
        Self {
            brokers: brokers.clone(),
            dice,
            topics,
            due: Duration::ZERO,
            will_grow: !switches,
            has_foreign_producer: keeps_offsets && !switches,
            unused,
            moved,
            rate: RATE,
        }
    }

    /// Lets the producers of a topic write to the sources of these directions. Without any, they stop.
    pub fn move_producers(&mut self, topic: &str, directions: &[Direction]) {
        self.brokers.world.note("workload", format_args!("producers of {topic}: {directions:?}"));
        self.moved.insert(topic.to_owned(), directions.to_vec());
    }

    /// Writes records that are due.
    pub fn advance(&mut self) {
        let now = self.brokers.world.now();
        if now < self.due {
            return;
        }
        self.due = now + WRITES_EVERY;
        if now >= GROWS_AT && self.will_grow {
            self.grow();
        }
        for (topic, partitions) in self.topics.clone() {
            for direction in self.moved.get(&topic).cloned().unwrap_or_else(|| vec![Direction::Forward]) {
                for partition in 0..partitions {
                    self.write(direction, &topic, partition);
                }
            }
        }
    }

    fn write(&mut self, direction: Direction, topic: &str, partition: u32) {
        if direction == Direction::Forward && self.unused == Some(place(topic, partition)) {
            return;
        }
        if self.dice.hits(self.rate) {
            let records = self.dice.between(1, 6);
            (0..records).for_each(|_| self.append(direction, topic, partition));
        }
        if self.rate > 0 {
            self.disturb(direction, topic, partition);
        }
    }

    /// Forces a new producer id in each partition of both clusters that has copies.
    pub fn refuse_known_producers(&self) {
        self.brokers.world.note("workload", "both clusters refuse the known producer ids");
        for (topic, partitions) in &self.topics {
            for partition in 0..*partitions {
                self.brokers.source.refuse_known_producers(topic, partition);
                self.brokers.target.refuse_known_producers(topic, partition);
            }
        }
    }

    /// Adds partitions to a topic, and creates another topic.
    fn grow(&mut self) {
        self.will_grow = false;
        let (name, partitions) = &mut self.topics[0];
        *partitions += 1;
        self.brokers.source.grow_topic(name, *partitions);
        self.brokers.source.create_topic("t2", 2);
        self.topics.push(("t2".to_owned(), 2));
        self.brokers.world.note("workload", "t0 grows, t2 is created");
    }

    /// Aborts transactions and elects leaders. In the first partition of each topic, the source also compacts records, and the
    /// target refuses producer ids, or forgets them and then refuses a batch: there, records may be repeated.
    fn disturb(&mut self, direction: Direction, topic: &str, partition: u32) {
        let source = self.brokers.cluster(direction.source());
        let target = self.brokers.cluster(direction.target());
        let dice = &mut self.dice;
        let place = place(topic, partition);
        let mut copies = self.brokers.copies_of(direction);
        if dice.hits(5) {
            source.open_transaction(topic, partition);
            source.append_text(topic, partition, "aborted", "never seen", 0);
            source.end_transaction(topic, partition, false);
            copies.skipped(&place, source.end(topic, partition).0);
        }
        if dice.hits(10) {
            source.elect_leader(topic, partition);
        }
        if self.has_foreign_producer && (topic, partition) == ("t1", 1) && copies.arrived_of(&place) > 0 && dice.hits(2)
        {
            target.append_text(topic, partition, "foreign", "of another producer", 0);
            copies.set_shared(&place);
        }
        if partition != 0 {
            return;
        }
        copies.may_repeat(&place);
        // A rolling switch leaves out compacted topics.
        if dice.hits(10)
            && self.brokers.world.scenario() != Scenario::Rolling
            && let Some(offset) = copies.latest(&place)
        {
            source.compact_away(topic, partition, offset);
        }
        if dice.hits(20) && target.topic_id(topic).is_some() {
            target.forget_producers(topic, partition);
            target.fail_next_batch(topic, partition, !copies.is_quiet());
        }
        if dice.hits(5) && target.topic_id(topic).is_some() {
            target.refuse_known_producers(topic, partition);
        }
    }

    pub fn append(&mut self, direction: Direction, topic: &str, partition: u32) {
        let source = self.brokers.cluster(direction.source());
        let dice = &mut self.dice;
        let place = place(topic, partition);
        let mut copies = self.brokers.copies_of(direction);
        if dice.hits(20) {
            source.append_control(topic, partition);
            copies.skipped(&place, source.end(topic, partition).0);
        }
        let value = format!("{} {topic} {partition} {}", direction.source(), copies.written(&place));
        let key = dice.hits(700).then(|| value.as_bytes().to_vec());
        let headers = [Header { name: b"of", value: Some(b"the simulation") }, Header { name: b"null", value: None }];
        let headers = if dice.hits(300) { &headers[..] } else { &[] };
        // Records without a timestamp are old: their target forgets producers.
        let timestamp_ms = i64::try_from(self.brokers.world.now().as_millis()).ok().filter(|_| partition != 0);
        let (key, value) = (key.as_deref(), Some(value.as_bytes()));
        let record = Record { offset: 0, leader_epoch: None, timestamp_ms, key, value, headers };
        let offset = source.append(topic, partition, &record);
        let stored = source.records_from(topic, partition, offset).pop().expect("it was just appended");
        copies.appended(&place, stored);
    }
}

fn place(topic: &str, partition: u32) -> TopicPartition {
    TopicPartition::new(topic.parse().expect("a legal name"), Partition(partition))
}
