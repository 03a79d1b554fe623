//! Consumer groups of applications: writes their records, moves their offsets, and checks where they continue at the target.

use std::collections::BTreeMap;
use std::panic::resume_unwind;

use crate::admin::Admin;
use crate::contents::{self, Record};
use crate::fleet::{Fleet, TIMEOUT};
use crate::produce::{NewRecord, Producer};
use crate::random::Random;
use crate::{threads, wait};

/// Settings of a compacted topic that stop further compaction.
pub const FROZEN: [(&str, &str); 2] = [("cleanup.policy", "compact"), ("min.compaction.lag.ms", "86400000")];

/// Records for partition 0 with numbered keys and values.
pub fn records(what: &str, count: usize) -> Vec<NewRecord> {
    (0..count).map(|number| NewRecord::new(0, format!("key {number}"), format!("{what} {number}"))).collect()
}

/// Records of committed and aborted transactions, and plain ones between them.
pub fn write_ledger(bootstrap: &str, topic: &str, rounds: usize) {
    let [good, bad] = ["good", "bad"].map(|name| Producer::transactional(bootstrap, &format!("{topic}-{name}")));
    let plain = Producer::new(bootstrap);
    for round in 0..rounds {
        good.begin();
        bad.begin();
        good.send_all(topic, &records(&format!("committed {round}"), 5));
        bad.send_all(topic, &records(&format!("aborted {round}"), 3));
        plain.send_all(topic, &records(&format!("plain {round}"), 2));
        good.commit();
        bad.abort();
    }
}

/// The first record from an offset on, without its offset.
pub fn next_record(records: &[Record], offset: i64) -> Option<Record> {
    records.iter().find(|record| record.offset >= offset).map(|record| Record { offset: 0, ..record.clone() })
}

/// Waits until the route reports that all groups are in this state.
pub fn wait_for_state(fleet: &Fleet, groups: &[String], state: &str) {
    let mut last = serde_json::Value::Null;
    let found = wait::until_or_none(TIMEOUT, || {
        last = serde_json::from_str(&fleet.cli(&["group", "list", "-o", "json"]).stdout).ok()?;
        let states: BTreeMap<&str, &str> =
            last.as_array()?.iter().filter_map(|row| Some((row["group"].as_str()?, row["state"].as_str()?))).collect();
        groups.iter().all(|group| states.get(group.as_str()) == Some(&state)).then_some(())
    });
    assert!(found.is_some(), "not all groups are {state}: {last:#}\n{}", fleet.tail());
}

/// Stores a random offset for each group in each partition, not before the last one.
pub fn advance(random: &mut Random, bootstrap: &str, topics: &[&str], groups: &[String]) {
    let admin = Admin::new(bootstrap);
    let draws: Vec<_> = places(&admin, topics, groups).into_iter().map(|place| (place, random.next_u64())).collect();
    each(&draws, |&((topic, partition, group), draw)| {
        let (start, end) = admin.offsets(topic, partition, false);
        let stored = admin.committed(group, topic).remove(&partition);
        let before = stored.map_or(start, |stored| stored.offset.max(start));
        let next = before + (draw % (end - before + 1).cast_unsigned()).cast_signed();
        admin.commit(group, topic, partition, next, "");
    });
}

/// Waits until each group would read the same next record in both clusters, the source and the target.
pub fn wait_for_offsets(fleet: &Fleet, clusters: [&str; 2], topics: &[&str], groups: &[String]) {
    let [at_source, at_target] = clusters.map(Admin::new);
    each(&places(&at_source, topics, groups), |&(topic, partition, group)| {
        let next = |cluster: &str, offset: i64| {
            let mut records = contents::read(cluster, topic);
            records.retain(|record| record.partition == partition);
            next_record(&records, offset)
        };
        let from = at_source.committed(group, topic)[&partition].offset;
        let mut found = None;
        let is_there = wait::until_or_none(TIMEOUT, || {
            found = at_target.committed(group, topic).get(&partition).map(|stored| stored.offset);
            (next(clusters[1], found?) == next(clusters[0], from)).then_some(())
        });
        let details = || fleet.cli(&["group", "list", "-o", "json"]);
        assert!(is_there.is_some(), "{topic}-{partition} {group}: {from} became {found:?}: {}", details());
    });
}

/// Each partition of these topics with each group.
fn places<'a>(admin: &Admin, topics: &[&'a str], groups: &'a [String]) -> Vec<(&'a str, i32, &'a str)> {
    let partitions = topics.iter().flat_map(|topic| (0..admin.partitions(topic)).map(|partition| (*topic, partition)));
    partitions.flat_map(|(topic, partition)| groups.iter().map(move |group| (topic, partition, &**group))).collect()
}

/// Calls `work` for each item, for several at a time: most of it is waiting.
pub fn each<I: Sync, T: Send>(items: &[I], work: impl Fn(&I) -> T + Sync) -> Vec<T> {
    threads::scope(|scope| {
        let parts = items.chunks(items.len().div_ceil(8));
        let threads: Vec<_> = parts.map(|part| scope.spawn(|| part.iter().map(&work).collect::<Vec<T>>())).collect();
        threads.into_iter().flat_map(|thread| thread.join().unwrap_or_else(|panic| resume_unwind(panic))).collect()
    })
}
