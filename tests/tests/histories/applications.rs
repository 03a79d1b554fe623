//! Producers and consumers, as plain Kafka clients of one cluster. They never pass the proxies, so they also reach a site that the
//! fleet has lost. The key and the value of a record are its id.

use std::collections::BTreeMap;
use std::time::Duration;

use replisome_tests::admin::Admin;
use replisome_tests::consumer::{self, Consume};
use replisome_tests::contents::{self, Record};
use replisome_tests::fleet::TIMEOUT;
use replisome_tests::produce::{NewRecord, Producer};
use replisome_tests::wait;

use crate::oracle::RecordId;
use crate::plan::Style;

const POLL_TIMEOUT: Duration = Duration::from_millis(10);

pub struct Cluster {
    pub admin: Admin,
    bootstrap: String,
    producer: Producer,
}

/// The consumers of one group, in one cluster at a time.
pub struct Group {
    pub name: &'static str,
    pub topic: &'static str,
    style: Style,
    member: Option<Box<dyn Consume>>,
}

impl Cluster {
    pub fn new(bootstrap: &str) -> Self {
        Self { admin: Admin::new(bootstrap), bootstrap: bootstrap.to_owned(), producer: Producer::new(bootstrap) }
    }

    pub fn create_unless_present(&self, topic: &str, partitions: i32) {
        if self.admin.partitions(topic) == 0 {
            self.admin.create_topic(topic, partitions, &[]);
        }
    }

    pub fn write(&self, topic: &str, ids: &[RecordId]) {
        self.write_dated(topic, ids, None);
    }

    /// Without a timestamp, the records get the current time.
    pub fn write_dated(&self, topic: &str, ids: &[RecordId], timestamp: Option<i64>) {
        let partitions = self.admin.partitions(topic);
        let record = |id: &RecordId| NewRecord {
            timestamp,
            ..NewRecord::new(*id as i32 % partitions, id.to_string(), id.to_string())
        };
        self.producer.send_all(topic, &Vec::from_iter(ids.iter().map(record)));
    }

    /// Does the work of another replicator.
    pub fn copy_from(&self, source: &Self, topic: &str, ids: &[RecordId]) {
        let originals = source.records(topic).into_iter().filter(|record| ids.contains(&id_of(record)));
        let copy = |Record { partition, timestamp, key, value, headers, .. }| NewRecord {
            partition,
            timestamp,
            key,
            value,
            headers,
        };
        self.producer.send_all(topic, &Vec::from_iter(originals.map(copy)));
    }

    pub fn delete_all_records(&self, topic: &str) {
        for partition in 0..self.admin.partitions(topic) {
            self.admin.delete_records(topic, partition, self.admin.offsets(topic, partition, false).1);
        }
    }

    /// Empty if the topic does not exist.
    pub fn log(&self, topic: &str) -> Vec<RecordId> {
        self.records(topic).iter().map(id_of).collect()
    }

    /// What a group would read if it started here.
    pub fn ahead(&self, group: &str, topic: &str) -> Vec<RecordId> {
        self.unread(topic, &self.positions(group, topic)).iter().map(id_of).collect()
    }

    fn records(&self, topic: &str) -> Vec<Record> {
        if self.admin.partitions(topic) == 0 { Vec::new() } else { contents::read(&self.bootstrap, topic) }
    }

    /// With `auto.offset.reset=earliest`, which also applies to an offset beyond the end.
    fn positions(&self, group: &str, topic: &str) -> BTreeMap<i32, i64> {
        let position = |partition| {
            let (start, end) = self.admin.offsets(topic, partition, false);
            let offset = self.admin.committed(group, topic).get(&partition).map(|committed| committed.offset);
            (partition, offset.filter(|offset| (start..=end).contains(offset)).unwrap_or(start))
        };
        (0..self.admin.partitions(topic)).map(position).collect()
    }

    fn unread(&self, topic: &str, positions: &BTreeMap<i32, i64>) -> Vec<Record> {
        let mut records = self.records(topic);
        records.retain(|record| positions.get(&record.partition).is_none_or(|next| record.offset >= *next));
        records
    }
}

impl Group {
    pub fn new(name: &'static str, topic: &'static str, style: Style) -> Self {
        Self { name, topic, style, member: None }
    }

    /// Reads at most so many records, and commits in each partition, as Java's consumer does. A member stays in its group.
    pub fn read(&mut self, cluster: &Cluster, count_max: usize) -> Vec<RecordId> {
        let mut positions = cluster.positions(self.name, self.topic);
        let mut records = cluster.unread(self.topic, &positions);
        records.sort_by_key(|record| record.offset);
        records.truncate(count_max);
        if self.style == Style::Member && !records.is_empty() {
            let subscribe = || consumer::subscribe(&cluster.bootstrap, self.name, self.topic);
            let member = self.member.get_or_insert_with(subscribe);
            records.fill_with(|| wait::until("a member gets a record", TIMEOUT, || member.poll(POLL_TIMEOUT)));
        }
        positions.extend(records.iter().map(|record| (record.partition, record.offset + 1)));
        if let Some(member) = &self.member {
            member.commit(&positions);
        } else {
            for (partition, offset) in positions {
                let metadata =
                    if self.style == Style::WithMetadata { format!("state {offset}") } else { String::new() };
                cluster.admin.commit(self.name, self.topic, partition, offset, &metadata);
            }
        }
        records.iter().map(id_of).collect()
    }

    pub fn stop(&mut self) {
        self.member = None;
    }
}

fn id_of(record: &Record) -> RecordId {
    let id = record.value.as_deref().and_then(|value| str::from_utf8(value).ok()?.parse().ok());
    id.filter(|_| record.key == record.value).unwrap_or_else(|| panic!("a record has changed: {record:?}"))
}
