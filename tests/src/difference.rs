//! Compares what a reader has got with what it should get. Pure.
//!
//! Scenarios, generated histories and generated migrations all count lost, skipped and repeated records here. What excuses a
//! difference is up to each of them.

use std::collections::BTreeSet;

/// How the ids that somebody has read differ from the expected ones.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct Difference<Id = String> {
    /// A log has lost these, or a group has skipped them.
    pub missing: Vec<Id>,
    /// Once for each repetition.
    pub repeated: Vec<Id>,
    pub unexpected: Vec<Id>,
}

impl<Id: Ord + Clone> Difference<Id> {
    pub fn between(expected: &[Id], found: &[Id]) -> Self {
        let known = BTreeSet::from_iter(expected);
        let mut seen = BTreeSet::new();
        let repeated = found.iter().filter(|id| !seen.insert(*id)).cloned().collect();
        Self {
            repeated,
            missing: expected.iter().filter(|id| !seen.contains(id)).cloned().collect(),
            unexpected: found.iter().filter(|id| !known.contains(id)).cloned().collect(),
        }
    }

    /// For a consumer that has moved: it has `read` some records, and the others lie `ahead` of its new offsets. An id counts once
    /// on each side, because a duplicate in a log is not the fault of the move.
    pub fn after_move(
        expected: &[Id],
        read: impl IntoIterator<Item = Id>,
        ahead: impl IntoIterator<Item = Id>,
    ) -> Self {
        let found = BTreeSet::from_iter(read).into_iter().chain(BTreeSet::from_iter(ahead));
        Self::between(expected, &Vec::from_iter(found))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_repeated_record_does_not_hide_a_missing_one() {
        let expected = Difference { missing: vec!['b'], repeated: vec!['a'], unexpected: vec!['x'] };
        assert_eq!(Difference::between(&['a', 'b', 'c'], &['c', 'a', 'a', 'x']), expected);
    }

    #[test]
    fn a_move_repeats_only_what_was_read_before_it() {
        let expected = Difference { missing: vec![3], repeated: vec![2], unexpected: vec![] };
        assert_eq!(Difference::after_move(&[1, 2, 3, 4], [1, 1, 2], [2, 4, 4]), expected);
    }
}
