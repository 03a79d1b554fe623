//! What the producers of an application have written. Each harness chooses what it notes about a record, and has its own checks.

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Mutex, MutexGuard, PoisonError};

/// A list of entries for each key, such as a topic or a partition. Several threads can use it at once.
pub struct Journal<K, E> {
    next_number: AtomicU64,
    entries: Mutex<BTreeMap<K, Vec<E>>>,
}

impl<K: Ord + Clone, E: Clone> Journal<K, E> {
    /// Numbers that no other record has, from 0 on.
    pub fn new_numbers(&self, count: usize) -> Range<u64> {
        let first = self.next_number.fetch_add(count as u64, Ordering::Relaxed);
        first..first + count as u64
    }

    /// All numbers so far are below it.
    pub fn next_number(&self) -> u64 {
        self.next_number.load(Ordering::Relaxed)
    }

    pub fn append(&self, key: K, entries: impl IntoIterator<Item = E>) {
        self.lock().entry(key).or_default().extend(entries);
    }

    pub fn entries_of(&self, key: &K) -> Vec<E> {
        self.lock().get(key).cloned().unwrap_or_default()
    }

    pub fn entries(&self) -> BTreeMap<K, Vec<E>> {
        self.lock().clone()
    }

    fn lock(&self) -> MutexGuard<'_, BTreeMap<K, Vec<E>>> {
        self.entries.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl<K, E> Default for Journal<K, E> {
    fn default() -> Self {
        Self { next_number: AtomicU64::new(0), entries: Mutex::default() }
    }
}
