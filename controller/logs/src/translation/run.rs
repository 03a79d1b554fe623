//! What the searches of all partitions share while they run at once: the reader, admin requests and limits.
//!
//! A comparison cannot continue in a later run. So when the time or the bytes are used up, the oldest searches may
//! still finish their current offsets. The others stop at their next fetch. The number that continues is halved step by
//! step, so that many short comparisons finish, or a few long ones.

use std::cell::RefCell;
use std::collections::BTreeSet;
use std::time::{Duration, Instant};

use common::ids::{TopicName, TopicPartition};
use common::offsets::NextOffset;
use kafka_core::client::admin::{ClusterAdmin, OffsetQuery};
use kafka_core::client::reader::{Lookup, Reader};
use kafka_core::error::{Error, ErrorKind};

/// Half of it is for cached responses.
pub const MEMORY_MAX: usize = 32 << 20;
/// After this many bytes, a run is overdue.
const DUE_BYTES: u64 = 256 << 20;
/// How many searches continue in an overdue run, at first and in the end.
const OVERDUE_SEARCHES_MAX: usize = 1_024;
const OVERDUE_SEARCHES_MIN: usize = 4;
/// That number is halved after each such time or size: a round trip at a distance, or one filling of the memory.
const HALVING_TIME: Duration = Duration::from_millis(250);
const HALVING_BYTES: u64 = MEMORY_MAX as u64;
/// Leaves each of the last searches enough for the counts and comparisons of one offset.
pub(crate) const RUN_BYTES_MAX: u64 = 2 << 30;

/// The lookups are those of the target.
pub struct Run<'a> {
    pub reader: &'a Reader,
    pub offsets_for_times: Lookup<'a, (TopicPartition, i64), NextOffset>,
    pub last_stable_offsets: Lookup<'a, TopicPartition, NextOffset>,
    pub is_compacted: Lookup<'a, TopicName, bool>,
    deadline: Instant,
    fetched_bytes_before: u64,
    /// The indexes of the searches that have started and not ended.
    active: RefCell<BTreeSet<usize>>,
}

impl<'a> Run<'a> {
    pub fn new(reader: &'a Reader, target: &'a dyn ClusterAdmin, deadline: Instant) -> Self {
        Self {
            reader,
            offsets_for_times: Lookup::new(reader, move |keys: &[(TopicPartition, i64)]| {
                let queries = keys.iter().map(|(partition, time)| (partition.clone(), OffsetQuery::Time(*time)));
                target.chunked_offsets(&Vec::from_iter(queries))
            }),
            last_stable_offsets: Lookup::new(reader, move |partitions: &[TopicPartition]| {
                target.partition_offsets(partitions, OffsetQuery::LastStable)
            }),
            is_compacted: Lookup::new(reader, move |topics: &[TopicName]| {
                let results = target.topic_configs(topics)?.into_iter();
                Ok(results.map(|result| result.map(|configs| configs.is_compacted())).collect())
            }),
            deadline,
            fetched_bytes_before: reader.fetched_bytes(),
            active: RefCell::default(),
        }
    }

    pub fn start_search(&self, index: usize) {
        self.active.borrow_mut().insert(index);
    }

    pub fn end_search(&self, index: usize) {
        self.active.borrow_mut().remove(&index);
    }

    /// No search for a further offset starts in an overdue run.
    pub fn is_overdue(&self) -> bool {
        Instant::now() >= self.deadline || self.fetched_bytes() >= DUE_BYTES
    }

    /// Fails if this search must not fetch any more.
    pub fn check_turn(&self, index: usize) -> Result<(), Error> {
        let searches = overdue_searches(self.deadline.elapsed(), self.fetched_bytes().saturating_sub(DUE_BYTES));
        if self.is_overdue() && self.active.borrow().range(..index).nth(searches - 1).is_some() {
            return Err(Error::new(ErrorKind::BudgetExhausted, "the search continues in the next round"));
        }
        Ok(())
    }

    /// How much a search may cache of each side.
    pub fn cache_bytes(&self) -> usize {
        self.reader.memory_limit() / 4 / self.active.borrow().len().max(1)
    }

    fn fetched_bytes(&self) -> u64 {
        self.reader.fetched_bytes() - self.fetched_bytes_before
    }
}

/// How many searches continue in a run that has exceeded its limits by this much.
fn overdue_searches(time: Duration, bytes: u64) -> usize {
    let halvings = (time.as_millis() / HALVING_TIME.as_millis()).max(u128::from(bytes / HALVING_BYTES));
    (OVERDUE_SEARCHES_MAX >> halvings.min(u128::from(OVERDUE_SEARCHES_MAX.ilog2()))).max(OVERDUE_SEARCHES_MIN)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_overdue_run_stops_its_searches_step_by_step() {
        let searches = [0, 1, 2, 3_600].map(|seconds| overdue_searches(Duration::from_secs(seconds), 0));
        assert_eq!(searches, [1_024, 64, 4, 4]);
        assert_eq!(overdue_searches(Duration::ZERO, 64 << 20), 256);
    }
}
