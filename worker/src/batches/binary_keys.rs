//! Lets the keys of a partition pass whose ids the source's registry lacks, and notices if it gets one of them. Pure.

use std::collections::BTreeSet;

use kafka::client::schemas::KeyIds;

/// About 10 kB.
const PASSED_MAX: usize = 1_024;

#[derive(Debug, Default)]
pub(super) struct BinaryKeys {
    index: KeyIds,
    /// The lowest ids that have passed, because registries count upwards.
    passed: BTreeSet<i32>,
    /// The lowest and the highest of the others.
    further: Option<(i32, i32)>,
}

impl BinaryKeys {
    /// Returns false if the id needs a lookup.
    pub(super) fn pass(&mut self, id: i32) -> bool {
        if self.index.contains(&id) {
            return false;
        }
        if !self.may_have_passed(id) {
            self.passed.insert(id);
        }
        if self.passed.len() > PASSED_MAX
            && let Some(last) = self.passed.pop_last()
        {
            let (lowest, highest) = self.further.unwrap_or((last, last));
            self.further = Some((lowest.min(last), highest.max(last)));
        }
        true
    }

    /// Returns the new ids that copies may already have.
    pub(super) fn update(&mut self, index: KeyIds) -> Vec<i32> {
        let late = index.difference(&self.index).copied().filter(|id| self.may_have_passed(*id)).collect();
        self.index = index;
        late
    }

    fn may_have_passed(&self, id: i32) -> bool {
        self.further.is_some_and(|(lowest, highest)| (lowest..=highest).contains(&id)) || self.passed.contains(&id)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_id_is_forgotten_beyond_the_bound() {
        let mut keys = BinaryKeys::default();
        assert!((1..=5_000).all(|number| keys.pass(2 * number)));
        assert_eq!(keys.passed.len(), PASSED_MAX);
        assert_eq!(keys.update(KeyIds::new([3, 4, 9_000, 20_000].into())), [4, 9_000]);
        assert!(!keys.pass(4));
    }
}
