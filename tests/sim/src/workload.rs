//! Writes records to the source while the fleet copies.

use std::sync::Arc;
use std::time::Duration;

use common::ids::{Partition, TopicPartition};
use kafka::client::record::{Header, Record};

use crate::brokers::{Brokers, SOURCE};
use crate::dice::Dice;
use crate::world::lock;

/// The routes, with the patterns of their topics.
pub const ROUTES: [(&str, &str); 2] = [("east", "t.*"), ("west", "u.*")];
/// Routes without topics, which callers pause and resume concurrently.
pub const FLAGS: [&str; 3] = ["flag0", "flag1", "flag2"];
/// How often records may be written.
const WRITES_EVERY: Duration = Duration::from_millis(50);
/// When the source's topics change.
const GROWS_AT: Duration = Duration::from_secs(14);

pub struct Workload {
    brokers: Arc<Brokers>,
    dice: Dice,
    topics: Vec<(String, u32)>,
    due: Duration,
    has_grown: bool,
    keeps_offsets: bool,
    /// How many of a thousand partitions get records at a time.
    pub rate: u64,
}

impl Workload {
    /// Creates empty topics. For identical offsets, the second partition of each starts later.
    pub fn new(brokers: &Arc<Brokers>, keeps_offsets: bool) -> Self {
        let mut dice = brokers.world.dice("workload");
        let topics: Vec<(String, u32)> =
            ["t0", "t1", "u0"].map(|name| (name.to_owned(), u32::try_from(dice.between(2, 4)).expect("small"))).into();
        for (name, partitions) in &topics {
            brokers.source.create_topic(name, *partitions);
            if keeps_offsets {
                let start = dice.between(1, 200).cast_signed();
                brokers.source.skip_to(name, 1, start);
                brokers.source.delete_records(name, 1, start);
                lock(&brokers.copies).skipped(&place(name, 1), start);
            }
        }
        Self { brokers: brokers.clone(), dice, topics, due: Duration::ZERO, has_grown: false, keeps_offsets, rate: 80 }
    }

    /// Writes records that are due.
    pub fn advance(&mut self) {
        let now = self.brokers.world.now();
        if now < self.due {
            return;
        }
        self.due = now + WRITES_EVERY;
        if now >= GROWS_AT && !self.has_grown {
            self.grow();
        }
        for (topic, partitions) in self.topics.clone() {
            for partition in 0..partitions {
                if self.dice.hits(self.rate) {
                    let records = self.dice.between(1, 6);
                    (0..records).for_each(|_| self.append(&topic, partition));
                }
                if self.rate > 0 {
                    self.disturb(&topic, partition);
                }
            }
        }
    }

    /// Adds partitions to a topic, and creates another topic.
    fn grow(&mut self) {
        self.has_grown = true;
        let (name, partitions) = &mut self.topics[0];
        *partitions += 1;
        self.brokers.source.grow_topic(name, *partitions);
        self.brokers.source.create_topic("t2", 2);
        self.topics.push(("t2".to_owned(), 2));
        self.brokers.world.note("workload", "t0 grows, t2 is created");
    }

    /// Aborts transactions and elects leaders. In the first partition of each topic, the source also compacts records, and the
    /// target refuses producer ids, or forgets them and then refuses a batch: there, records may be repeated.
    fn disturb(&mut self, topic: &str, partition: u32) {
        let (source, target, dice) = (&self.brokers.source, &self.brokers.target, &mut self.dice);
        let place = place(topic, partition);
        let mut copies = lock(&self.brokers.copies);
        if dice.hits(5) {
            source.open_transaction(topic, partition);
            source.append_text(topic, partition, "aborted", "never seen", 0);
            source.end_transaction(topic, partition, false);
            copies.skipped(&place, source.end(topic, partition).0);
        }
        if dice.hits(10) {
            source.elect_leader(topic, partition);
        }
        if self.keeps_offsets && (topic, partition) == ("t1", 1) && copies.arrived_of(&place) > 0 && dice.hits(2) {
            target.append_text(topic, partition, "foreign", "of another producer", 0);
            copies.set_shared(&place);
        }
        if partition != 0 {
            return;
        }
        copies.may_repeat(&place);
        if dice.hits(10)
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

    fn append(&mut self, topic: &str, partition: u32) {
        let (source, dice) = (&self.brokers.source, &mut self.dice);
        let place = place(topic, partition);
        let mut copies = lock(&self.brokers.copies);
        if dice.hits(20) {
            source.append_control(topic, partition);
            copies.skipped(&place, source.end(topic, partition).0);
        }
        let value = format!("{SOURCE} {topic} {partition} {}", copies.written(&place));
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
