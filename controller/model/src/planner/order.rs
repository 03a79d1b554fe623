//! The sessions that accept partitions, ordered by a key: all of them, and those of each rack.

use std::collections::{BTreeMap, BTreeSet};

use super::input::RackNumber;

pub(super) struct Order<K> {
    all: BTreeSet<K>,
    by_rack: BTreeMap<RackNumber, BTreeSet<K>>,
}

impl<K: Ord + Copy> Order<K> {
    /// Takes the rack and the key of each session.
    pub(super) fn new(sessions: impl Iterator<Item = (Option<RackNumber>, K)>) -> Self {
        let mut order = Self { all: BTreeSet::new(), by_rack: BTreeMap::new() };
        sessions.for_each(|(rack, key)| order.insert(rack, key));
        order
    }

    pub(super) fn first(&self) -> Option<K> {
        self.all.first().copied()
    }

    pub(super) fn first_in(&self, rack: RackNumber) -> Option<K> {
        self.by_rack.get(&rack)?.first().copied()
    }

    /// Changes the key of a session in this rack.
    pub(super) fn replace(&mut self, rack: Option<RackNumber>, before: K, after: K) {
        self.all.remove(&before);
        if let Some(keys) = rack.and_then(|rack| self.by_rack.get_mut(&rack)) {
            keys.remove(&before);
        }
        self.insert(rack, after);
    }

    fn insert(&mut self, rack: Option<RackNumber>, key: K) {
        self.all.insert(key);
        if let Some(rack) = rack {
            self.by_rack.entry(rack).or_default().insert(key);
        }
    }
}
