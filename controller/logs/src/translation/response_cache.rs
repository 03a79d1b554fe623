//! The latest Fetch responses of one partition, so that offsets close to each other need no further request. Pure.

use std::collections::VecDeque;
use std::ops::Range;

use kafka_core::batch::Batch;
use kafka_core::client::batches::Fetched;

/// Bounds the linear search of `get`.
const RESPONSES_MAX: usize = 64;

/// Each response with the fetch offsets that it can serve, the oldest one first.
#[derive(Default)]
pub(crate) struct ResponseCache(VecDeque<(Range<i64>, Fetched)>);

impl ResponseCache {
    /// The response can begin with batches before `offset`.
    pub fn get(&self, offset: i64) -> Option<Fetched> {
        self.0.iter().rfind(|(offsets, _)| offsets.contains(&offset)).map(|(_, fetched)| fetched.clone())
    }

    /// Adds the response to a fetch at `offset`. It stays even if it is larger than `bytes_max`.
    pub fn insert(&mut self, offset: i64, fetched: &Fetched, bytes_max: usize) {
        let mut batches = fetched.batches.clone();
        let Some(last) = std::iter::from_fn(|| Batch::take(&mut batches)?.ok()).last() else { return };
        self.0.push_back((offset..last.header.next_offset(), fetched.clone()));
        while self.0.len() > RESPONSES_MAX || self.0.len() > 1 && self.bytes() > bytes_max {
            self.0.pop_front();
        }
    }

    fn bytes(&self) -> usize {
        self.0.iter().map(|(_, fetched)| fetched.batches.len()).sum()
    }
}
