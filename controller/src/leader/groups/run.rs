//! What the searches of all partitions share while they run at once: the reader, admin requests and limits.
//!
//! A comparison cannot continue in a later run. So when the time or the bytes are used up, the oldest searches may
//! still finish their current offsets. The others stop at their next fetch.

use std::cell::RefCell;
use std::collections::BTreeSet;
use std::time::Instant;

use common::ids::{TopicName, TopicPartition};
use common::offsets::NextOffset;
use kafka::client::admin::{ClusterAdmin, OffsetQuery};
use kafka::client::reader::{Lookup, Reader};
use kafka::error::{Error, ErrorKind};

use crate::leader::topics::configs::is_compacted;

/// Half of it is for cached responses. The eight threads of a pool then use half of the chart's 512 MiB at most.
pub(super) const MEMORY_MAX: usize = 32 << 20;
/// After this many bytes, a run is overdue.
const DUE_BYTES: u64 = 256 << 20;
/// How many searches continue in an overdue run.
const OVERDUE_SEARCHES_MAX: usize = 4;
/// Leaves each of those searches enough for the counts and comparisons of one offset.
pub(super) const RUN_BYTES_MAX: u64 = 2 << 30;

/// The lookups are those of the target.
pub(super) struct Run<'a> {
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
                target.offsets(&Vec::from_iter(queries))
            }),
            last_stable_offsets: Lookup::new(reader, move |partitions: &[TopicPartition]| {
                target.partition_offsets(partitions, OffsetQuery::LastStable)
            }),
            is_compacted: Lookup::new(reader, move |topics: &[TopicName]| {
                let results = target.topic_configs(topics)?.into_iter();
                Ok(results.map(|result| result.map(|configs| is_compacted(&configs))).collect())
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
        Instant::now() >= self.deadline || self.reader.fetched_bytes() - self.fetched_bytes_before >= DUE_BYTES
    }

    /// Fails if this search must not fetch any more.
    pub fn check_turn(&self, index: usize) -> Result<(), Error> {
        if self.is_overdue() && self.active.borrow().range(..index).nth(OVERDUE_SEARCHES_MAX - 1).is_some() {
            return Err(Error::new(ErrorKind::BudgetExhausted, "the search continues in the next round"));
        }
        Ok(())
    }

    /// How much a search may cache of each side.
    pub fn cache_bytes(&self) -> usize {
        MEMORY_MAX / 4 / self.active.borrow().len().max(1)
    }
}
