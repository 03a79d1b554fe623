//! Decides which partition of a lane fetches from the source next, if its route has a rate limit.
//!
//! A *lane* is a thread that replicates a set of partitions. A *route* is a replication flow between two clusters.
//!
//! The limit applies before a fetch, so waiting partitions use no memory, and traffic from the source is limited too.
//! Each route has two queues: one for *live* partitions, which had no lag a moment ago, and one for those with a
//! backlog.
//!
//! A fetch reserves its expected size in the route's token bucket. A fetch at the end of the source reserves nothing,
//! because records may never come. If many such fetches return at once and empty the bucket, the others are cancelled
//! and queued again. Records that were already in transit are then fetched twice.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;
use std::time::Duration;

use common::ids::RouteName;
use kafka_core::budget::fetch_bytes_at_rate;
use kafka_core::client::record::PartitionIndex;
use tokio::time::Instant;

use crate::rates::Rates;

/// How long a partition stays live after it had no lag. Replisome's controller needs several heartbeats to raise this
/// worker's share of the rate limit.
const LIVE_DURATION: Duration = Duration::from_secs(5);
/// How often the token buckets are checked while partitions are waiting.
const POLL_INTERVAL: Duration = Duration::from_millis(10);
/// The expected size of a partition's first response: Kafka's default for `max.partition.fetch.bytes`.
const FIRST_RESPONSE_BYTES: usize = 1 << 20;

/// Whether a partition may fetch from the source.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Permit {
    /// The route has no rate limit.
    Unlimited,
    /// The partition may send one fetch, with a size that suits this rate.
    Limited { bytes_per_second: u64 },
    /// The partition must wait in the scheduler's queue.
    Wait,
}

/// What a partition expects of the fetch that it wants to send.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum FetchDemand {
    /// The source is known to have further records.
    Lagging,
    /// The fetch will wait for new records.
    CaughtUp,
}

/// A partition that may fetch now.
#[derive(Debug)]
pub(super) struct ScheduledFetch {
    pub index: PartitionIndex,
    pub permit: Permit,
}

#[derive(Debug)]
pub(super) struct FetchScheduler {
    rates: Arc<Rates>,
    queues: BTreeMap<QueueKey, VecDeque<PartitionIndex>>,
    states: BTreeMap<PartitionIndex, FetchState>,
    /// The partitions whose in-flight fetch has reserved no bytes.
    unreserved_fetches: BTreeMap<RouteName, BTreeSet<PartitionIndex>>,
}

/// Queues are served in the order of their keys, so all live partitions come first.
#[derive(PartialEq, Eq, PartialOrd, Ord, Debug)]
struct QueueKey {
    priority: Priority,
    route: RouteName,
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
enum Priority {
    Live,
    Backlog,
}

#[derive(Debug, Default)]
struct FetchState {
    is_waiting: bool,
    has_lag: bool,
    live_until: Option<Instant>,
    /// The size of the last response in the current backlog. The next fetch reserves as much.
    last_response_bytes: Option<usize>,
    reserved_bytes: usize,
}

impl FetchState {
    fn is_live(&self, now: Instant) -> bool {
        !self.has_lag || self.live_until.is_some_and(|until| now < until)
    }

    /// The bytes to reserve for the next fetch.
    fn expected_bytes(&self, bytes_per_second: u64) -> usize {
        if !self.has_lag {
            // At the end of the source, records may never come.
            return 0;
        }
        self.last_response_bytes.unwrap_or(FIRST_RESPONSE_BYTES).min(fetch_bytes_at_rate(bytes_per_second))
    }
}

impl FetchScheduler {
    pub(super) fn new(rates: Arc<Rates>) -> Self {
        Self { rates, queues: BTreeMap::new(), states: BTreeMap::new(), unreserved_fetches: BTreeMap::new() }
    }

    /// The permit of a partition that `next_permit` has not selected.
    pub(super) fn permit(&self, route: &RouteName) -> Permit {
        self.rates.with_bucket(route, |_| Permit::Wait).unwrap_or(Permit::Unlimited)
    }

    /// Removes the state of the partition with this index, so that the lane can reuse the index.
    pub(super) fn forget(&mut self, index: PartitionIndex) {
        for indexes in self.unreserved_fetches.values_mut() {
            indexes.remove(&index);
        }
        let Some(state) = self.states.remove(&index) else { return };
        if state.is_waiting {
            for queue in self.queues.values_mut() {
                queue.retain(|other| *other != index);
            }
        }
    }

    /// Queues a partition for a permit, unless it is queued already.
    pub(super) fn enqueue(&mut self, route: &RouteName, index: PartitionIndex, demand: FetchDemand, now: Instant) {
        let state = self.states.entry(index).or_default();
        if state.is_waiting {
            return;
        }
        state.is_waiting = true;
        state.has_lag = demand == FetchDemand::Lagging;
        if !state.has_lag {
            // The responses of a finished backlog do not predict those of the next one.
            state.last_response_bytes = None;
        }
        let priority = if state.is_live(now) { Priority::Live } else { Priority::Backlog };
        self.queues.entry(QueueKey { priority, route: route.clone() }).or_default().push_back(index);
    }

    /// Takes the next partition that may fetch from its queue.
    pub(super) fn next_permit(&mut self, now: Instant) -> Option<ScheduledFetch> {
        self.queues.retain(|_, queue| !queue.is_empty());
        for (QueueKey { priority, route }, queue) in &mut self.queues {
            let Some(&index) = queue.front() else { continue };
            let Some(state) = self.states.get_mut(&index) else { continue };
            let permit = self.rates.with_bucket(route, |bucket| {
                let Some(bytes_per_second) = bucket.admit(*priority == Priority::Live, now) else {
                    return Permit::Wait;
                };
                state.reserved_bytes = state.expected_bytes(bytes_per_second);
                bucket.reserve(state.reserved_bytes);
                Permit::Limited { bytes_per_second }
            });
            // The route has no bucket if its limit was removed while the partition waited.
            let permit = permit.unwrap_or(Permit::Unlimited);
            if permit == Permit::Wait {
                continue;
            }
            queue.pop_front();
            state.is_waiting = false;
            if state.reserved_bytes == 0 && permit != Permit::Unlimited {
                self.unreserved_fetches.entry(route.clone()).or_default().insert(index);
            }
            return Some(ScheduledFetch { index, permit });
        }
        None
    }

    /// Returns the partitions that must cancel their fetch, because their route has used up its share of the rate
    /// limit. A fetch that the source delays is kept, so that an outage of the source is still reported.
    pub(super) fn take_fetches_to_cancel(
        &mut self,
        is_delayed: impl Fn(PartitionIndex) -> bool,
    ) -> Vec<PartitionIndex> {
        let mut to_cancel = Vec::new();
        for (route, indexes) in &mut self.unreserved_fetches {
            // If the limit was removed, the fetches are cancelled too, and sent again without it.
            let must_cancel = self.rates.with_bucket(route, |bucket| bucket.is_used_up()).unwrap_or(true);
            if must_cancel {
                to_cancel.extend(indexes.extract_if(.., |index| !is_delayed(*index)));
            }
        }
        self.unreserved_fetches.retain(|_, indexes| !indexes.is_empty());
        to_cancel
    }

    /// Charges a Fetch response from the source to the route's token bucket.
    pub(super) fn on_fetched(&mut self, route: &RouteName, index: PartitionIndex, bytes: usize, now: Instant) {
        if let Some(indexes) = self.unreserved_fetches.get_mut(route) {
            indexes.remove(&index);
        }
        let state = self.states.entry(index).or_default();
        if !state.has_lag {
            state.live_until = Some(now + LIVE_DURATION);
        }
        let reserved_bytes = std::mem::take(&mut state.reserved_bytes);
        let is_live = state.is_live(now);
        self.rates.with_bucket(route, |bucket| bucket.charge(bytes, reserved_bytes, is_live));
        state.last_response_bytes = state.has_lag.then_some(bytes);
    }

    /// How long the lane may wait before it calls `next_permit` again.
    pub(super) fn wait_max(&self) -> Duration {
        if self.queues.is_empty() { Duration::MAX } else { POLL_INTERVAL }
    }
}
