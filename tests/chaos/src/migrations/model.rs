//! The oracle: what applications would have got without a move. Pure.
//!
//! It has the journal of the producers, and knows what their own topics may delete. It compares that with what readers
//! find at a site, and each difference is a harm. It knows neither the product nor the choices of a migration.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::RangeInclusive;

use replisome_tests::difference::Difference;

use super::site::{Route, Site};

/// Grows with each record of a migration.
pub type RecordId = u32;
/// The next offset to read in each partition. A consumer starts any other partition at its first record.
pub type Offsets = BTreeMap<i32, i64>;

pub type Harms = BTreeMap<(Site, Harm), BTreeSet<RecordId>>;

/// A committed record.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Record {
    pub id: RecordId,
    pub key: String,
    /// `None` for a tombstone.
    pub value: Option<String>,
    pub timestamp: i64,
    pub partition: i32,
    pub offset: i64,
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum Harm {
    /// The site lacks a record, and no command has said that it has arrived.
    Uncopied,
    /// The site lacks a record that it should have by now.
    Lost,
    /// An uncopied record is not among the recovered ones.
    Unrecovered,
    /// The record was never committed, or is not meant for this site.
    Foreign,
    Duplicated,
    Reordered,
    /// It has another key, value or partition.
    Changed,
    /// The copy has another timestamp than the original.
    Restamped,
    /// A table has an outdated value for the key of this record.
    StaleKey,
    /// A table lacks a key, because the copy has left out its last record.
    MissingKey,
    /// The site keeps a purged record for ever.
    Unpurged,
    /// The site has a topic that belongs to another one, or that it has deleted.
    ForeignTopic,
    /// A topic of the site has got records from another team's topic with the same name.
    Overwritten,
    /// The producer has put the key into another partition than it would have.
    KeyMoved,
    /// The record has the producer's time in place of the broker's, or the reverse.
    OtherClock,
    Skipped(Consumer),
    Repeated(Consumer),
    /// It gets a record again which has crossed one of a producer at another site, so that the two sites have them in
    /// different orders.
    Interleaved(Consumer),
    /// A group gets a stranded record that the owners have processed from the recovered topic.
    GotRecovered(Consumer),
    /// It gets a record that was purged before it had read it.
    GotPurged(Consumer),
}

impl Harm {
    /// Whether a standby merely differs from its source. That hurts nobody until applications move there.
    pub fn is_latent(self) -> bool {
        matches!(self, Self::Uncopied | Self::Lost | Self::StaleKey | Self::MissingKey | Self::Unpurged)
    }
}

/// What a report can count at the target of a route.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Quantity {
    /// Records of the source that the route has not passed.
    Uncopied,
    /// Copies that are gone.
    Deleted,
    /// Absent records that the group has not read.
    Unread,
    StaleKeys,
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum Consumer {
    /// It moves with the switch.
    Group,
    /// A group that also moves by itself.
    Mover,
    /// A group that begins at east, and moves with the switches.
    Newcomer,
    /// It keeps its offsets outside Kafka.
    External,
}

/// The topic of a producer, as it would be without a move.
#[derive(Clone, Debug, Default)]
pub struct Topic {
    pub partitions: i32,
    pub is_compacted: bool,
    pub drops_tombstones: bool,
    pub has_broker_time: bool,
    /// The sites whose readers expect its records.
    pub readers: BTreeSet<Site>,
}

/// A record that a broker has acknowledged.
pub struct Write {
    /// Where its producer has started.
    pub origin: Site,
    pub site: Site,
    /// The records of one origin and one run have an order. A producer that moves without a pause begins a new run.
    pub run: u32,
    pub key_hash: i32,
    pub has_broker_time: bool,
    /// The sites behind a filter that drops it.
    pub dropped_for: Vec<Site>,
    pub record: Record,
}

#[derive(Default)]
pub struct Model {
    /// By the origin of the producer.
    pub topics: BTreeMap<Site, Topic>,
    journal: BTreeMap<RecordId, Write>,
    /// The last record of each key in each partition.
    latest: BTreeMap<(i32, String), RecordId>,
    expired: BTreeSet<RecordId>,
    /// The expired records that their owner has deleted by hand.
    purged: BTreeSet<RecordId>,
    arrived: BTreeSet<(Site, RecordId)>,
    /// What a filter has dropped on the way to a site.
    dropped: BTreeSet<(Site, RecordId)>,
    /// What the operator has chosen not to copy.
    left_out: BTreeSet<(Site, RecordId)>,
    consumed: BTreeSet<(Consumer, RecordId)>,
    /// They no longer count as stranded.
    recovered: BTreeSet<RecordId>,
    /// The records with which the fleet has given keys of a site another state.
    repairs: BTreeMap<Site, Vec<Record>>,
    /// What a consumer has missed or repeated at an earlier move. A later one may pass it.
    passable: BTreeSet<(Consumer, RecordId)>,
    /// A record that a move has made a consumer repeat, and an unread one that preceded it there.
    crossed: BTreeSet<(Consumer, RecordId, RecordId)>,
    harms: Harms,
}

impl Model {
    pub fn harms(&self) -> &Harms {
        &self.harms
    }

    /// How many the producers have committed.
    pub fn records(&self) -> usize {
        self.journal.len()
    }

    pub fn on_write(&mut self, write: Write) {
        let Record { id, partition, .. } = write.record;
        if partition != write.key_hash % self.topics[&write.origin].partitions {
            self.add(write.site, Harm::KeyMoved, id);
        }
        if write.has_broker_time != self.topics[&write.origin].has_broker_time {
            self.add(write.site, Harm::OtherClock, id);
        }
        self.arrived.insert((write.site, id));
        self.latest.insert((partition, write.record.key.clone()), id);
        self.journal.insert(id, write);
    }

    /// A producer gives up its records from before this time.
    pub fn on_expiry(&mut self, origin: Site, timestamp: i64) {
        let expired =
            self.journal.values().filter(|write| write.origin == origin && write.record.timestamp < timestamp);
        self.expired.extend(expired.map(|write| write.record.id));
    }

    /// The owner of a topic deletes all its records, so that no consumer gets them.
    pub fn on_purge(&mut self, origin: Site) {
        self.on_expiry(origin, i64::MAX);
        self.purged.extend(self.journal.values().filter(|write| write.origin == origin).map(|write| write.record.id));
    }

    pub fn is_purged(&self, id: RecordId) -> bool {
        self.purged.contains(&id)
    }

    /// A command has said that the target has all records of the source.
    pub fn on_copied(&mut self, route: Route) {
        for id in self.arrived_at(route.source) {
            if self.journal[&id].dropped_for.contains(&route.target) {
                self.dropped.insert((route.target, id));
            } else {
                self.arrived.insert((route.target, id));
            }
        }
    }

    /// The operator does not want the present records of `source` at `site`.
    pub fn on_left_out(&mut self, source: Site, site: Site) {
        for id in self.arrived_at(source) {
            self.left_out.insert((site, id));
        }
    }

    /// Whether the operator has chosen not to copy the record at this offset of the route's source.
    pub fn is_left_out(&self, route: Route, source_log: &[Record], partition: i32, offset: i64) -> bool {
        let record = source_log.iter().find(|record| record.partition == partition && record.offset == offset);
        record.is_some_and(|record| self.left_out.contains(&(route.target, record.id)))
    }

    /// The operator has the topic of this site filled anew, with all records.
    pub fn on_copy_from_start(&mut self, site: Site) {
        self.left_out.retain(|(other, _)| *other != site);
        self.arrived.retain(|(other, _)| *other != site);
    }

    /// A repair is a tombstone, or repeats a record that was not stranded.
    pub fn on_repairs(&mut self, site: Site, repairs: Vec<Record>) {
        for repair in repairs.iter().filter(|repair| repair.value.is_some()) {
            let original = self.journal.get(&repair.id).map(|write| (&write.record.key, &write.record.value));
            if original != Some((&repair.key, &repair.value)) || self.recovered.contains(&repair.id) {
                self.add(site, Harm::Changed, repair.id);
            }
        }
        self.repairs.insert(site, repairs);
    }

    /// Takes the copies of west's repairs out of a log that a route has fed from there.
    pub fn take_copied_repairs(&self, log: &mut Vec<Record>) -> Vec<Record> {
        let mut copies = Vec::new();
        for repair in self.repairs.get(&Site::West).into_iter().flatten().rev() {
            let is_equal = |record: &Record| (record.id, &record.key) == (repair.id, &repair.key);
            let Some(index) = log.iter().rposition(is_equal) else { continue };
            // It follows the copy of its original, or if compaction has removed that, the later records.
            let is_later = |record: &Record| record.partition == repair.partition && record.id >= repair.id;
            if repair.value.is_none() || log[..index].iter().any(is_later) {
                copies.push(log.remove(index));
            }
        }
        copies
    }

    pub fn on_consumed(&mut self, consumer: Consumer, id: RecordId) {
        self.consumed.insert((consumer, id));
    }

    /// The owner of a consumer wants it to get this record again.
    pub fn on_reset(&mut self, consumer: Consumer, id: RecordId) {
        self.consumed.remove(&(consumer, id));
    }

    /// Whether the topic of its producer must still have this record.
    pub fn is_retained(&self, id: RecordId) -> bool {
        let Some(Write { origin, record, .. }) = self.journal.get(&id) else { return false };
        let topic = &self.topics[origin];
        let is_replaced = self.latest[&(record.partition, record.key.clone())] != id || self.recovered.contains(&id);
        let is_cleanable = is_replaced || record.value.is_none() && topic.drops_tombstones;
        !(self.expired.contains(&id) || topic.is_compacted && is_cleanable)
    }

    /// A new consumer reads all records of a site, and builds a table from them.
    pub fn check_log(&mut self, site: Site, log: &[Record]) {
        let expected = Vec::from_iter(self.journal.keys().copied().filter(|id| self.is_for(&self.journal[id], site)));
        let Difference { missing, repeated, unexpected } =
            Difference::between(&expected, &Vec::from_iter(log.iter().map(|record| record.id)));
        let [missing, unexpected] = [missing, unexpected].map(BTreeSet::from_iter);
        let mut found = Vec::from_iter(unexpected.iter().map(|id| (Harm::Foreign, *id)));
        found.extend(repeated.into_iter().filter(|id| !unexpected.contains(id)).map(|id| (Harm::Duplicated, id)));
        let mut ordered = BTreeSet::new();
        let mut previous = BTreeMap::new();
        let mut table = BTreeMap::new();
        for (index, record) in log.iter().enumerate().filter(|(_, record)| !unexpected.contains(&record.id)) {
            let Write { origin, run, record: original, .. } = &self.journal[&record.id];
            if ordered.insert(record.id)
                && let Some(before) = previous.insert((origin, run, record.partition), record.id)
                && before > record.id
            {
                // Compaction can remove the first copies of only some repeated records. The others then follow again.
                let is_repeated =
                    self.topics[origin].is_compacted && log[index..].iter().any(|later| later.id == before);
                found.push((if is_repeated { Harm::Duplicated } else { Harm::Reordered }, record.id));
            }
            if record.key != original.key || record.value != original.value || record.partition != original.partition {
                found.push((Harm::Changed, record.id));
            }
            if record.timestamp != original.timestamp {
                found.push((Harm::Restamped, record.id));
            }
            table.insert((record.partition, record.key.clone()), record);
        }
        for repair in self.repairs.get(&site).into_iter().flatten() {
            let last = table.entry((repair.partition, repair.key.clone())).or_insert(repair);
            if last.offset < repair.offset {
                *last = repair;
            }
        }
        for (&id, write) in &self.journal {
            if !self.is_for(write, site) {
                continue;
            }
            let key = (write.record.partition, write.record.key.clone());
            let is_in_table = self.topics[&write.origin].is_compacted && self.latest[&key] == id;
            // The owners have got it from the recovered topic, and the key keeps the state of the surviving site.
            let is_in_table = is_in_table && !self.recovered.contains(&id);
            if self.left_out.contains(&(site, id)) {
                if is_in_table && self.is_retained(id) && write.record.value.is_some() && missing.contains(&id) {
                    found.push((Harm::MissingKey, id));
                }
                continue;
            }
            let harm = if self.is_retained(id) && missing.contains(&id) {
                Harm::Lost
            } else if is_in_table && table.get(&key).is_some_and(|last| last.value != write.record.value) {
                Harm::StaleKey
            } else {
                continue;
            };
            found.push((if self.has_arrived(site, id) { harm } else { Harm::Uncopied }, id));
        }
        for (harm, id) in found {
            self.add(site, harm, id);
        }
    }

    /// A consumer of the producers from `origins` continues at these offsets of another site. Returns the new harms.
    pub fn check_consumer(
        &mut self,
        consumer: Consumer,
        origins: &[Site],
        site: Site,
        offsets: &Offsets,
        log: &[Record],
    ) -> Vec<(Harm, RecordId)> {
        let is_ahead = |record: &&Record| offsets.get(&record.partition).is_none_or(|next| record.offset >= *next);
        let ahead = Vec::from_iter(log.iter().filter(is_ahead).filter_map(|record| self.journal.get(&record.id)));
        let expected =
            Vec::from_iter(self.journal.keys().copied().filter(|id| origins.contains(&self.journal[id].origin)));
        let read = self.consumed.iter().filter(|(reader, _)| *reader == consumer).map(|(_, id)| *id);
        let Difference { missing, repeated, .. } =
            Difference::after_move(&expected, read, ahead.iter().map(|write| write.record.id));
        let mut found = Vec::new();
        for id in expected {
            let write = &self.journal[&id];
            if let Some(index) = ahead.iter().position(|other| other.record.id == id) {
                let unread = self.concurrent_unread(consumer, write, &ahead[..index]);
                let harm = self.harm_of_reading(consumer, id, repeated.contains(&id), !unread.is_empty());
                if harm == Some(Harm::Interleaved(consumer)) {
                    self.crossed.extend(unread.into_iter().map(|unread| (consumer, id, unread)));
                }
                found.extend(harm.map(|harm| (harm, id)));
                continue;
            }
            let is_present = log.iter().any(|record| record.id == id);
            let is_on_its_way = !is_present && self.is_on_its_way(write, site);
            // It can have been behind the filter when the record was written.
            let is_filtered = consumer == Consumer::Mover && !write.dropped_for.is_empty();
            if !missing.contains(&id) || !self.is_retained(id) || is_on_its_way || is_filtered {
                continue;
            }
            let is_new = self.passable.insert((consumer, id));
            // `check_log` finds absent records. Only for a group can others know that they were unread.
            if is_new && (is_present || consumer != Consumer::External && self.has_arrived(site, id)) {
                found.push((Harm::Skipped(consumer), id));
            }
        }
        for &(harm, id) in &found {
            if self.consumed.remove(&(consumer, id)) {
                self.passable.insert((consumer, id));
            }
            self.add(site, harm, id);
        }
        found
    }

    /// Those of the `earlier` records in this one's partition that are unread, and from a producer at another site.
    fn concurrent_unread(&self, consumer: Consumer, write: &Write, earlier: &[&Write]) -> Vec<RecordId> {
        let concurrent = earlier.iter().filter(|other| {
            other.site != write.site && other.run != write.run && other.record.partition == write.record.partition
        });
        concurrent.map(|other| other.record.id).filter(|id| !self.consumed.contains(&(consumer, *id))).collect()
    }

    fn harm_of_reading(
        &self,
        consumer: Consumer,
        id: RecordId,
        is_repeated: bool,
        follows_unread: bool,
    ) -> Option<Harm> {
        if consumer != Consumer::External && self.recovered.contains(&id) {
            return Some(Harm::GotRecovered(consumer));
        }
        if !is_repeated {
            return self.is_purged(id).then_some(Harm::GotPurged(consumer));
        }
        // The translation back would start with the other record. A group that returns keeps a greater offset instead.
        let has_crossed_unread = self.crossed.iter().any(|&(of, repeated, unread)| {
            of == consumer && unread == id && !self.consumed.contains(&(consumer, repeated))
        });
        Some(if follows_unread || has_crossed_unread { Harm::Interleaved(consumer) } else { Harm::Repeated(consumer) })
    }

    /// Whether a consumer would neither skip nor repeat a record of this log, in the partitions with an offset.
    pub fn are_exact(&self, consumer: Consumer, offsets: &Offsets, log: &[Record]) -> bool {
        log.iter().filter(|record| self.is_retained(record.id)).all(|record| {
            let is_read = self.consumed.contains(&(consumer, record.id));
            offsets.get(&record.partition).is_none_or(|next| is_read == (record.offset < *next))
        })
    }

    /// The owners of the applications look for the uncopied records of a site in this log.
    pub fn check_recovered(&mut self, site: Site, log: &[Record]) {
        self.recovered.extend(log.iter().map(|record| record.id));
        for id in self.harms.get(&(site, Harm::Uncopied)).cloned().unwrap_or_default() {
            let value = &self.journal[&id].record.value;
            if self.is_retained(id) && !log.iter().any(|record| record.id == id && record.value == *value) {
                self.add(site, Harm::Unrecovered, id);
            }
        }
        for record in log {
            if self.journal.get(&record.id).is_some_and(|write| write.dropped_for.contains(&site)) {
                self.add(site, Harm::Foreign, record.id);
            }
        }
    }

    /// The numbers that a report may give, if the target has this log. Brokers may or may not have removed what is not
    /// retained, and nobody has filtered a record that was never read.
    pub fn count(&self, quantity: Quantity, route: Route, log: &[Record]) -> RangeInclusive<usize> {
        let site = route.target;
        let present = BTreeSet::from_iter(log.iter().map(|record| record.id));
        let mut absent = Vec::from_iter(self.journal.keys().copied().filter(|id| !present.contains(id)));
        absent.retain(|id| self.is_for(&self.journal[id], route.source));
        absent.retain(|&id| match quantity {
            Quantity::Uncopied => !self.has_arrived(site, id) && !self.dropped.contains(&(site, id)),
            Quantity::Deleted => self.has_arrived(site, id),
            Quantity::Unread => !self.consumed.contains(&(Consumer::Group, id)),
            Quantity::StaleKeys => {
                let Record { key, value, .. } = &self.journal[&id].record;
                value.is_none()
                    && log.iter().rfind(|record| record.key == *key).is_some_and(|last| last.value.is_some())
            }
        });
        let is_certain = |id: RecordId| {
            let write = &self.journal[&id];
            let is_counted = match quantity {
                Quantity::Uncopied => self.has_arrived(route.source, id) && !self.recovered.contains(&id),
                // Nothing shows whether the cleaner has removed a tombstone.
                Quantity::Deleted => {
                    write.site != site && write.record.value.is_some() && !self.left_out.contains(&(site, id))
                }
                Quantity::Unread | Quantity::StaleKeys => self.has_arrived(site, id),
            };
            is_counted && self.is_retained(id) && self.is_for(write, site)
        };
        absent.iter().filter(|id| is_certain(**id)).count()..=absent.len()
    }

    pub fn add(&mut self, site: Site, harm: Harm, id: RecordId) {
        self.harms.entry((site, harm)).or_default().insert(id);
    }

    fn is_for(&self, write: &Write, site: Site) -> bool {
        self.topics[&write.origin].readers.contains(&site) && !write.dropped_for.contains(&site)
    }

    /// A record that a move has left behind stays there, whatever is copied later.
    fn has_arrived(&self, site: Site, id: RecordId) -> bool {
        self.arrived.contains(&(site, id)) && !self.was_uncopied(site, id)
    }

    fn is_on_its_way(&self, write: &Write, site: Site) -> bool {
        let id = write.record.id;
        self.is_for(write, site) && !self.arrived.contains(&(site, id)) && !self.was_uncopied(site, id)
    }

    fn was_uncopied(&self, site: Site, id: RecordId) -> bool {
        self.harms.get(&(site, Harm::Uncopied)).is_some_and(|ids| ids.contains(&id))
    }

    fn arrived_at(&self, site: Site) -> Vec<RecordId> {
        self.journal.keys().copied().filter(|id| self.has_arrived(site, *id)).collect()
    }
}

#[cfg(test)]
#[path = "model_test.rs"]
mod tests;
