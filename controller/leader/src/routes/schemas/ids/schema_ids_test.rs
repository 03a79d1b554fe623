//! Which copies count as wrong, and for how long.

use std::collections::BTreeMap;
use std::ops::Range;

use common::ids::Partition;
use kafka_core::transform::{Field, FoundId, RecordIds, SchemaId};
use kafka_registry::Verdict;
use model::table::{CopiedIds, IdPair};

use super::sample::{Sample, SampledRecord, Window};
use super::topic::SampledTopic;

const PARTITION: Partition = Partition(0);

fn pair(source: i32, target: i32) -> IdPair {
    IdPair { field: Field::Value, source: SchemaId::Number(source), target: SchemaId::Number(target) }
}

/// The offsets 0 to 9 with these contents and ids.
fn window(records: &[(u64, i32)]) -> Window {
    let record = |(offset, &(content, id)): (i64, &(u64, i32))| {
        let found = FoundId { field: Field::Value, id: SchemaId::Number(id), may_be_integer: false };
        SampledRecord { offset, timestamp_ms: 1, ids: RecordIds { ids: [None, Some(found)], content } }
    };
    Window { offsets: 0..10, records: (0_i64..).zip(records).map(record).collect(), is_at_end: true }
}

/// What a new leader has after its first read.
fn topic(stored: &[CopiedIds], offsets: Range<i64>, copies: &Window, originals: &Window) -> SampledTopic {
    let mut sample = Sample::new(offsets.clone());
    sample.add(copies, originals);
    let mut topic = SampledTopic::default();
    topic.offsets.insert(PARTITION, offsets);
    topic.on_sample(PARTITION, sample);
    topic.ids = stored.to_vec();
    topic
}

fn judge(topic: &SampledTopic, verdict: Verdict) -> Vec<CopiedIds> {
    topic.judged(&topic.pairs(true).into_keys().map(|pair| (pair, verdict)).collect())
}

#[test]
fn a_copy_is_paired_only_with_a_certain_original() {
    let pairs = |copies: &[(u64, i32)], originals: Window| {
        Vec::from_iter(topic(&[], 0..10, &window(copies), &originals).pairs(true).into_keys())
    };
    assert_eq!(pairs(&[(7, 11), (9, 13)], window(&[(6, 2), (7, 1)])), [pair(1, 11)]);
    assert_eq!(pairs(&[(7, 11), (7, 12)], window(&[(7, 1), (7, 2)])), [pair(1, 11), pair(2, 12)]);
    assert!(pairs(&[(7, 11), (7, 5)], window(&[(7, 1)])).is_empty(), "another producer");
    assert!(pairs(&[(7, 12)], window(&[(7, 1), (7, 2)])).is_empty());
    assert!(pairs(&[(7, 12)], Window { is_at_end: false, ..window(&[(7, 1)]) }).is_empty());
}

#[test]
fn a_stored_pair_turns_wrong_without_its_originals_and_lasts_until_all_copies_have_expired() {
    let copies = window(&[(7, 11)]);
    let valid = judge(&topic(&[], 0..10, &copies, &window(&[(7, 1)])), Verdict::Same);
    let mut later = topic(&valid, 0..5_000, &copies, &window(&[]));
    assert_eq!(judge(&later, Verdict::Same), valid);
    later.ids = judge(&later, Verdict::Wrong);
    assert!(later.ids[0].is_newly_wrong(&valid));

    later.offsets.insert(PARTITION, 4_999..9_000);
    assert_eq!(later.judged(&BTreeMap::new()), later.ids, "a registry is down");
    assert_eq!(judge(&later, Verdict::NoSchema), later.ids, "the source's registry is wiped too");
    assert!(!judge(&later, Verdict::Same)[0].is_wrong(), "the registry is restored");
    later.offsets.insert(PARTITION, 5_000..9_000);
    assert!(later.judged(&BTreeMap::new()).is_empty());
}

#[test]
fn compaction_ends_it_only_if_all_remaining_copies_were_read() {
    for (end, remains) in [(10, false), (5_000, true)] {
        let originals = window(&[(7, 1)]);
        let wrong = judge(&topic(&[], 0..end, &window(&[(7, 1)]), &originals), Verdict::Wrong);
        let compacted = topic(&wrong, 0..end, &window(&[(7, 11)]), &originals);
        assert_eq!(compacted.due_partitions(), [PARTITION]);
        assert_eq!(compacted.judged(&BTreeMap::new()) == wrong, remains);
    }
}

#[test]
fn binary_data_is_bounded_and_not_stored() {
    let numbers = window(&Vec::from_iter((1..1_000_u64).zip(1_i32..)));
    let sampled = topic(&[], 0..1_000, &numbers, &numbers);
    assert_eq!(sampled.pairs(true).len(), 32);
    assert!(judge(&sampled, Verdict::NoSchema).is_empty());
    assert!(sampled.due_partitions().is_empty());
}

#[test]
fn reported_pairs_need_no_sample_and_last_until_their_copies_have_expired_in_each_partition() {
    let mut topic = SampledTopic::default();
    topic.offsets.extend((0..100).map(|number| (Partition(number), 0..50)));
    let offsets = BTreeMap::from_iter(topic.offsets.keys().map(|partition| (*partition, 20)));
    topic.reported.extend((1..=300).map(|id| (pair(id, id + 1), offsets.clone())));
    let rows = |ids: &[CopiedIds]| ids.iter().map(|ids| ids.until.len()).sum::<usize>();
    topic.ids = judge(&topic, Verdict::Same);
    assert_eq!(rows(&topic.ids), 300);
    assert_eq!(rows(&judge(&topic, Verdict::Wrong)), 900);
    assert!(!topic.is_complete());

    topic.offsets.extend((0..99).map(|number| (Partition(number), 20..50)));
    assert_eq!(rows(&judge(&topic, Verdict::Wrong)), 300);
    topic.offsets.insert(Partition(99), 20..50);
    assert!(judge(&topic, Verdict::Wrong).is_empty());
}
