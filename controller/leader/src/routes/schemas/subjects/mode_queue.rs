//! Which subjects of the target get their mode checked next: all new ones, and the others in turn. Pure.
//!
//! A mode can change at any time. A worker sets it for an import, and a registry forgets that of a deleted subject.

use std::collections::{BTreeMap, BTreeSet};

/// How many known subjects a round checks, at least.
const ROTATION_MIN: usize = 10;
/// Each subject is checked within this many rounds.
const ROTATION_ROUNDS_MAX: usize = 100;

#[derive(Default)]
pub struct ModeQueue {
    round: u64,
    checked_in_round: BTreeMap<String, u64>,
}

impl ModeQueue {
    /// Begins a round, and returns the subjects that are due.
    pub fn begin_round(&mut self, subjects: BTreeSet<String>) -> Vec<String> {
        self.round += 1;
        self.checked_in_round.retain(|subject, _| subjects.contains(subject));
        let known = self.checked_in_round.len();
        let mut due = Vec::from_iter(subjects);
        due.sort_by_key(|subject| self.checked_in_round.get(subject).copied());
        due.truncate(due.len() - known + known.div_ceil(ROTATION_ROUNDS_MAX).max(ROTATION_MIN));
        due
    }

    pub fn on_checked(&mut self, subjects: &[String]) {
        self.checked_in_round.extend(subjects.iter().map(|subject| (subject.clone(), self.round)));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn new_subjects_are_due_at_once_and_the_others_in_turn() {
        let mut queue = ModeQueue::default();
        let mut round = |end: usize| {
            let due = queue.begin_round((10..end).map(|number| number.to_string()).collect());
            queue.on_checked(&due);
            (due[0].parse::<usize>().unwrap(), due.len())
        };
        assert_eq!([round(40), round(40), round(42), round(42)], [(10, 30), (10, 10), (40, 12), (30, 10)]);
    }
}
