//! What a correct copy is, and where a consumer group may continue. Pure.

use std::collections::{HashMap, HashSet};

use replisome_tests::contents::Entry;

/// What the target must have of a topic.
pub enum Expected {
    Source,
    /// These hashes, because one cluster has lost records.
    Records(Vec<u64>),
    /// The records of the source. Some can be before them: a worker writes to a new target topic until it checks its id.
    FromStart,
}

/// The part of a copy from its last start on, if all records before it are from the original too.
pub fn last_pass<'a>(original: &[u64], copy: &'a [u64]) -> &'a [u64] {
    let (before, pass) = copy.split_at(copy.iter().rposition(|hash| Some(hash) == original.first()).unwrap_or(0));
    if before.iter().all(|hash| original.contains(hash)) { pass } else { copy }
}

/// Checks that the copy has each record unchanged, no others, and the first arrivals in order. Returns the number of duplicates.
pub fn copy(original: &[u64], copy: &[u64]) -> Result<usize, String> {
    if original == copy {
        return Ok(0);
    }
    let mut arrived = HashSet::new();
    let firsts: Vec<u64> = copy.iter().copied().filter(|hash| arrived.insert(*hash)).collect();
    let known: HashSet<u64> = original.iter().copied().collect();
    let first = original.iter().zip(&firsts).take_while(|(original, first)| original == first).count();
    match (known.difference(&arrived).count(), arrived.difference(&known).count()) {
        (0, 0) if firsts == original => Ok(copy.len() - firsts.len()),
        (0, 0) => Err(format!("records are out of order, from number {first} on")),
        (lost, foreign) => Err(format!(
            "{lost} records are lost, and {foreign} are changed or were never committed, from number {first} on"
        )),
    }
}

/// The same for a compacted partition, which may lack all but the last record of each key. `history` has all that were written.
/// Compaction can remove a first arrival and keep its duplicate, so the last arrivals must be in order.
pub fn compacted_copy(history: &[Entry], copy: &[Entry]) -> Result<usize, String> {
    let numbers: HashMap<u64, usize> = history.iter().enumerate().map(|(number, entry)| (entry.hash, number)).collect();
    let mut arrived = HashSet::new();
    let lasts = copy.iter().rev().filter(|entry| arrived.insert(entry.hash)).map(|entry| numbers.get(&entry.hash));
    let lasts: Vec<&usize> = lasts.collect::<Option<_>>().ok_or("a record is changed or was never written")?;
    if !lasts.iter().rev().is_sorted() {
        return Err("records are out of order".to_owned());
    }
    let latest: HashMap<u64, u64> = history.iter().map(|entry| (entry.key, entry.hash)).collect();
    match latest.values().filter(|hash| !arrived.contains(hash)).count() {
        0 => Ok(copy.len() - lasts.len()),
        lost => Err(format!("the latest records of {lost} keys are lost")),
    }
}

/// What happens to a group that continues at an offset of the copy.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Continues {
    Exactly,
    /// It reads records again.
    Earlier,
    /// It never reads some records.
    Later,
}

/// For each record that both partitions have: its original offset, and the least offset at which the copy has it or a later one for
/// the last time.
pub struct Offsets(Vec<(i64, i64)>);

impl Offsets {
    pub fn of(original: &[Entry], copy: &[Entry]) -> Self {
        let copied: HashMap<u64, i64> = copy.iter().map(|entry| (entry.hash, entry.offset)).collect();
        let mut pairs: Vec<_> =
            original.iter().filter_map(|entry| Some((entry.offset, *copied.get(&entry.hash)?))).collect();
        for index in (1..pairs.len()).rev() {
            pairs[index - 1].1 = pairs[index - 1].1.min(pairs[index].1);
        }
        Self(pairs)
    }

    /// Judges a group that has processed the original up to one offset, and continues in the copy at another.
    pub fn judge(&self, processed: i64, continues_at: i64) -> Continues {
        let (read, unread) = self.0.split_at(self.0.partition_point(|(offset, _)| *offset < processed));
        match (read.last(), unread.first()) {
            (_, Some((_, offset))) if *offset < continues_at => Continues::Later,
            (Some((_, offset)), _) if *offset >= continues_at => Continues::Earlier,
            _ => Continues::Exactly,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Records with these hashes from this offset on. The key is the last digit.
    fn entries(first: i64, hashes: &[u64]) -> Vec<Entry> {
        (first..).zip(hashes).map(|(offset, &hash)| Entry { offset, hash, key: hash % 10 }).collect()
    }

    #[test]
    fn duplicates_are_counted_and_each_other_difference_is_found() {
        let check = |found: &[u64]| copy(&[1, 2, 3], found);
        assert_eq!([check(&[1, 2, 3]), check(&[1, 2, 1, 2, 3])], [Ok(0), Ok(2)]);
        for (found, text) in [
            (&[1, 2][..], "1 records are lost"),
            (&[1, 9, 2, 3], "1 are changed"),
            (&[1, 3, 2], "out of order, from number 1"),
        ] {
            assert!(check(found).unwrap_err().contains(text), "{found:?}");
        }
    }

    #[test]
    fn a_copy_from_the_start_may_follow_only_records_of_the_source() {
        let check = |found: &[u64]| copy(&[1, 2, 3], last_pass(&[1, 2, 3], found)).is_ok();
        assert_eq!([check(&[1, 2, 3]), check(&[3, 1, 2, 1, 2, 3])], [true, true]);
        assert_eq!([check(&[9, 1, 2, 3]), check(&[1, 2, 3, 1, 2]), check(&[2, 3])], [false, false, false]);
    }

    #[test]
    fn a_compacted_copy_may_lack_only_replaced_records() {
        let check = |found: &[u64]| compacted_copy(&entries(0, &[1, 2, 11, 3]), &entries(0, found));
        assert_eq!([check(&[2, 11, 3]), check(&[1, 11, 2, 11, 3])], [Ok(0), Ok(1)]);
        for (found, text) in
            [(&[1, 2, 3][..], "1 keys are lost"), (&[2, 11, 1, 3], "out of order"), (&[2, 11, 3, 4], "never written")]
        {
            assert!(check(found).unwrap_err().contains(text), "{found:?}");
        }
    }

    #[test]
    fn a_group_continues_exactly_only_before_its_next_record() {
        let offsets = Offsets::of(&entries(100, &[1, 2, 3]), &entries(0, &[1, 2, 3]));
        let judged =
            [(101, 0), (101, 1), (101, 2), (103, 3), (103, 2)].map(|(processed, at)| offsets.judge(processed, at));
        use Continues::{Earlier, Exactly, Later};
        assert_eq!(judged, [Earlier, Exactly, Later, Exactly, Earlier]);
    }
}
