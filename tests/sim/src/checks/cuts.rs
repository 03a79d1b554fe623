//! Judges each cut in the journal, and the target after a failover, by what the applications have done (X1, X2).

use std::collections::{BTreeMap, BTreeSet};

use common::ids::{Partition, TopicName, TopicPartition};
use consistent::journal::{Batches, Cut, Kind};
use prost::Message;

use crate::ledger::{Batch, Ledger, group_of};
use crate::site::Site;

/// Source offsets, by group and partition.
type Offsets = BTreeMap<(String, TopicPartition), i64>;

/// A record of the journal, as `docs/design/consistent.md` describes it.
#[derive(Message)]
struct Part {
    #[prost(int64, tag = "1")]
    offset: i64,
    #[prost(enumeration = "Kind", tag = "2")]
    kind: i32,
    #[prost(uint32, tag = "3")]
    index: u32,
    #[prost(uint32, tag = "4")]
    count: u32,
    #[prost(bytes = "vec", tag = "5")]
    bytes: Vec<u8>,
}

#[derive(Default)]
pub struct Cuts {
    next_offset: i64,
    /// The parts of a message whose end has not arrived.
    parts: Vec<Part>,
    /// The log and the base offset of each batch, by the offset of its message.
    batches: BTreeMap<i64, Vec<(u32, i64)>>,
    /// The last cut, unless the journal has withdrawn it.
    pub last: Option<Cut>,
}

impl Cuts {
    /// Reads the new records of the journal.
    pub fn look(&mut self, site: &Site, journal: &TopicName, ledger: &Ledger) {
        let target = &site.brokers.target;
        if target.topic_id(journal.as_str()).is_none() {
            return;
        }
        for record in target.records_from(journal.as_str(), 0, self.next_offset) {
            self.next_offset = record.offset + 1;
            let part = Part::decode(record.value.as_deref().unwrap_or_default()).expect("each record is a part");
            if part.offset != record.offset || part.index as usize != self.parts.len() {
                self.parts.clear();
            }
            if part.offset != record.offset || part.index as usize != self.parts.len() {
                site.world.bit("journal/misplaced-part");
                continue;
            }
            let (kind, count) = (part.kind(), part.count as usize);
            self.parts.push(part);
            if self.parts.len() == count {
                let offset = self.parts[0].offset;
                let message = Vec::from_iter(self.parts.drain(..).flat_map(|part| part.bytes));
                self.take(site, ledger, (offset, kind), &message);
            }
        }
    }

    fn take(&mut self, site: &Site, ledger: &Ledger, (offset, kind): (i64, Kind), message: &[u8]) {
        site.world.bit(&format!("journal/{kind:?}"));
        match kind {
            Kind::Batches => {
                let base_offset = |batch: &[u8]| i64::from_be_bytes(*batch.first_chunk().expect("it has a header"));
                let logs = Batches::decode(message).expect("it is whole").logs;
                let batches = logs.iter().flat_map(|log| log.batches.iter().map(|batch| (log.log, base_offset(batch))));
                self.batches.insert(offset, batches.collect());
            }
            Kind::Cut => {
                let cut = Cut::decode(message).expect("it is whole");
                site.world.note("journal", format_args!("a cut at {offset} {:?}", cut.flaws));
                if let Err(found) = self.judge_cut(ledger, &cut) {
                    let rule = "each cut is whole, is closed under reads, and has the offsets of its point";
                    site.world.violated("X1", rule, format!("the cut at {offset}: {found}"));
                }
                self.last = Some(cut);
            }
            Kind::NoPromise => {
                site.world.note("journal", String::from_utf8_lossy(message));
                self.last = None;
            }
            Kind::Note | Kind::Closed | Kind::Reopened | Kind::Unknown => {}
        }
    }

    fn judge_cut(&self, ledger: &Ledger, cut: &Cut) -> Result<(), String> {
        let logs = Vec::from_iter(cut.partitions().map(|(topic, number, partition)| {
            (TopicPartition::new(topic.source.parse().expect("a legal name"), Partition(number)), partition.frontier)
        }));
        let frontiers = BTreeMap::from_iter(logs.iter().map(|(partition, frontier)| (partition, *frontier)));
        let journaled = self.batches.range(cut.batches_from..).flat_map(|(_, batches)| batches);
        let journaled = BTreeSet::from_iter(journaled.map(|(log, offset)| (&logs[*log as usize].0, *offset)));
        let has = |Batch { partition, offset, .. }: &Batch| {
            frontiers.get(partition).is_some_and(|frontier| offset < frontier)
                || journaled.contains(&(partition, *offset))
        };
        let offsets = cut.groups.iter().flat_map(|group| {
            let key = |log: u32| (group.name.clone(), logs[log as usize].0.clone());
            group.offsets.iter().map(move |offset| (key(offset.log), offset.source_offset))
        });
        let (offsets, expected) = (Offsets::from_iter(offsets), judge(ledger, has)?);
        if offsets == expected { Ok(()) } else { Err(format!("it has the offsets {offsets:?}, and not {expected:?}")) }
    }
}

/// Judges the target after a failover that has promised consistency. Returns how many committed records it lacks.
pub fn judge_target(site: &Site, ledger: &Ledger) -> Result<usize, String> {
    let target = &site.brokers.target;
    let mut copies = BTreeMap::new();
    for TopicPartition { topic, partition } in &ledger.partitions {
        for record in target.records(topic.as_str(), partition.0) {
            let value = String::from_utf8(record.value.unwrap_or_default()).expect("values are text");
            if value == "aborted" || copies.insert(value.clone(), record.offset).is_some() {
                return Err(format!("{topic}/{partition} has a surplus record: {value}"));
            }
        }
    }
    let batches = || ledger.committing().flat_map(|transaction| &transaction.batches);
    let count = |batch: &Batch| batch.values.iter().filter(|value| copies.contains_key(*value)).count();
    if let Some(batch) = batches().find(|batch| (1..batch.values.len()).contains(&count(batch))) {
        return Err(format!("{batch:?} is torn"));
    }
    let offsets = judge(ledger, |batch| count(batch) > 0)?;
    for group in BTreeSet::from_iter(offsets.keys().map(|(group, _)| group)) {
        for partition in &ledger.partitions {
            let found = target.group_offset(group, partition.topic.as_str(), partition.partition.0);
            let found = found.map(|offset| offset.next_offset.0);
            let expected = offsets.get(&(group.clone(), partition.clone())).map(|offset| {
                let read = batches().filter(|batch| batch.partition == *partition && batch.offset < *offset);
                read.flat_map(|batch| &batch.values).map(|value| copies[value] + 1).max().unwrap_or(0)
            });
            if found != expected {
                return Err(format!("{group} has the offset {found:?} in {partition}, and not {expected:?}"));
            }
        }
    }
    Ok(batches().map(|batch| batch.values.len() - count(batch)).sum())
}

/// Returns the offsets that belong to a set of batches, if applications can restart from it.
fn judge(ledger: &Ledger, has: impl Fn(&Batch) -> bool) -> Result<Offsets, String> {
    let mut offsets = Offsets::new();
    let mut producers_behind = BTreeSet::new();
    let mut first_missing = BTreeMap::new();
    for transaction in ledger.committing() {
        let producer = transaction.id.map(|(producer, _)| producer);
        let count = transaction.batches.iter().filter(|batch| has(batch)).count();
        if count == 0 {
            producers_behind.extend(producer);
            for Batch { partition, offset, .. } in &transaction.batches {
                let first = first_missing.entry(partition).or_insert(*offset);
                *first = *offset.min(first);
            }
        } else if count < transaction.batches.len() || !transaction.is_decided {
            return Err(format!("a transaction is torn: {transaction:?}"));
        } else if producer.is_some_and(|producer| producers_behind.contains(&producer)) {
            return Err(format!("an earlier transaction of the producer is missing: {transaction:?}"));
        } else if let (Some(producer), Some((partition, offset))) = (producer, &transaction.commit) {
            offsets.insert((group_of(producer), partition.clone()), *offset);
        }
    }
    match offsets.iter().find(|((_, partition), offset)| first_missing.get(partition).is_some_and(|it| it < offset)) {
        Some(((group, partition), offset)) => {
            Err(format!("{group} has read missing records of {partition} before {offset}"))
        }
        None => Ok(offsets),
    }
}
