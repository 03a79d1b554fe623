//! Finds the last record of a source excerpt that has a copy in the *tail*, the last records of the target. Pure.
//!
//! ```text
//!   source   a b c d d d e        equal letters: equal key, value and timestamp
//!   tail       b c ? d d ?        ?: a record of another producer
//! ```
//!
//! A copy of `d` proves only that the first `d` was copied. So the alignment takes the latest first occurrence that has
//! a copy, and then follows both excerpts while they agree. Here it ends with the second `d`.
//!
//! The order of the earlier copies does not matter. A replicator repeats records after a restart, and a rolling switch
//! leaves the records of its two directions in different orders.

use std::collections::{HashMap, HashSet};

use super::Ambiguity;
use super::excerpt::{Excerpt, HashedRecord};

/// An original and its copy.
#[derive(Clone, Copy, Debug)]
pub(super) struct Pair {
    pub original: HashedRecord,
    pub copy: HashedRecord,
}

#[derive(Clone, Copy, Debug)]
pub(super) struct Alignment {
    pub first: Pair,
    pub last: Pair,
    /// The source record after `last`.
    pub next: Option<HashedRecord>,
    /// The number of source records up to `last` that have a copy in the tail.
    pub copied_records: usize,
    /// The target offset after all copies.
    pub target_end: i64,
    /// Whether other records are between the copies or after them.
    pub has_other_records: bool,
    pub ends_with_copy: bool,
    /// Whether those other records can be copies of records that the source excerpt lacks.
    pub may_lack_originals: bool,
    pub is_source_dense: bool,
    pub ambiguity: Option<Ambiguity>,
}

/// The first source record that has a copy.
pub(super) fn first_pair(source: &Excerpt, target: &Excerpt) -> Option<Pair> {
    let copies = first_indexes(&target.records);
    let with_copy = |original: &HashedRecord| {
        let index = *copies.get(&original.identity)?;
        Some(Pair { original: *original, copy: target.records[index] })
    };
    source.records.iter().find_map(with_copy)
}

/// `None` if the tail has no copy of these records.
pub(super) fn align(source: &Excerpt, tail: &Excerpt) -> Option<Alignment> {
    let first = first_pair(source, tail)?;
    let originals = first_indexes(&source.records);
    let is_copy = |record: &HashedRecord| originals.contains_key(&record.identity);
    let copies = Vec::from_iter(tail.records.iter().copied().filter(is_copy));

    let anchor = copies.iter().map(|copy| originals[&copy.identity]).max()?;
    let anchor_copy = copies.iter().position(|copy| copy.identity == source.records[anchor].identity)?;
    let pairs = source.records[anchor..].iter().zip(&copies[anchor_copy..]);
    let agreeing = pairs.take_while(|(original, copy)| original.identity == copy.identity).count();
    let (passed, remaining) = source.records.split_at(anchor + agreeing);
    let passed = &passed[passed.partition_point(|original| original.offset < first.original.offset)..];
    let last = Pair { original: *passed.last()?, copy: copies[anchor_copy + agreeing - 1] };
    let target_end = copies.last()?.offset + 1;

    // A compacted target can have lost the copy of a later record at each of its remaining offsets.
    let hidden_copies_max = if tail.has_gaps { tail.offsets.end.abs_diff(target_end) } else { 0 };
    let ambiguity = if has_other_alignment(passed, remaining, &copies) {
        Some(Ambiguity::EqualRecords)
    } else if let Some(offset) = last_missing(passed, &copies, tail) {
        Some(Ambiguity::MissingCopy { offset })
    } else if !source.is_until_end && remaining.len() as u64 <= hidden_copies_max {
        Some(Ambiguity::EndNotFound)
    } else if last.original.fingerprint != last.copy.fingerprint {
        Some(Ambiguity::Altered)
    } else {
        None
    };
    let copied = first_indexes(&copies);
    Some(Alignment {
        first,
        last,
        next: remaining.first().copied(),
        copied_records: passed.iter().filter(|original| copied.contains_key(&original.identity)).count(),
        target_end,
        has_other_records: tail.records.iter().any(|record| record.offset > copies[0].offset && !is_copy(record)),
        ends_with_copy: tail.records.last().is_some_and(is_copy),
        may_lack_originals: source.has_gaps || source.has_omissions,
        is_source_dense: source.is_dense(),
        ambiguity,
    })
}

/// Whether the copies can also be those of later records.
fn has_other_alignment(passed: &[HashedRecord], remaining: &[HashedRecord], copies: &[HashedRecord]) -> bool {
    let Some(next) = remaining.first() else { return false };
    let count_next =
        |records: &[HashedRecord]| records.iter().filter(|record| record.identity == next.identity).count();
    let later = first_indexes(remaining);
    count_next(copies) > count_next(passed) || copies.iter().all(|copy| later.contains_key(&copy.identity))
}

/// The offset of the last passed record that has no copy, unless compaction explains that.
fn last_missing(passed: &[HashedRecord], copies: &[HashedRecord], tail: &Excerpt) -> Option<i64> {
    let mut unmatched = HashMap::<u64, usize>::new();
    for copy in copies {
        *unmatched.entry(copy.identity).or_default() += 1;
    }
    // If the orders differ, the copies of the first records can be just before the tail.
    let mut to_match = if tail.is_from_start { copies.len() } else { copies.len().div_ceil(2) };
    let mut later_keys = HashSet::new();
    for original in passed.iter().rev() {
        let is_removable = original.is_tombstone || later_keys.contains(&original.key);
        match unmatched.get_mut(&original.identity) {
            _ if to_match == 0 => break,
            Some(count) if *count > 0 => {
                *count -= 1;
                to_match -= 1;
            }
            _ if tail.has_gaps && is_removable => {}
            _ => return Some(original.offset),
        }
        later_keys.insert(original.key);
    }
    None
}

/// The index of the first record with each identity.
fn first_indexes(records: &[HashedRecord]) -> HashMap<u64, usize> {
    records.iter().enumerate().rev().map(|(index, record)| (record.identity, index)).collect()
}
