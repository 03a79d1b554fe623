//! Which partition of a lane reads the source next, if its route has a rate limit.
//!
//! The limit applies before a read. So waiting partitions hold no memory, and the link to the source is limited too. They wait in
//! two queues for each route: *live* partitions, which were at the end of the source a moment ago, and those with a backlog.
//!
//! Nothing is reserved for a read at the end of the source, because it may never be answered. If many such reads get records at once,
//! the rest is cancelled and waits again. An answer that was on its way then crosses the link to the source twice.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;
use std::time::Duration;

use common::ids::RouteName;
use kafka::budget::fetch_bytes_at_rate;
use kafka::client::record::PartitionIndex;
use tokio::time::Instant;

use crate::rates::Rates;

/// How long a partition stays live. The leader needs some heartbeats to raise the share of a worker.
const LIVE_FOR: Duration = Duration::from_secs(5);
/// How often waiting partitions ask again.
const POLL_INTERVAL: Duration = Duration::from_millis(10);
/// What is expected of the first answer: the usual limit for a partition.
const FIRST_RESPONSE_BYTES: usize = 1 << 20;

/// Whether a partition may request batches of the source.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Permit {
    /// Its route has no limit.
    Unlimited,
    Limited {
        bytes_per_second: u64,
    },
    Wait,
}

#[derive(Debug)]
pub(super) struct FetchScheduler {
    rates: Arc<Rates>,
    /// The live partitions of a route come first, by the key `false`.
    queues: BTreeMap<(bool, RouteName), VecDeque<PartitionIndex>>,
    states: BTreeMap<PartitionIndex, FetchState>,
    /// The partitions whose open read has no reservation.
    unreserved_fetches: BTreeMap<RouteName, BTreeSet<PartitionIndex>>,
}

#[derive(Debug, Default)]
struct FetchState {
    is_waiting: bool,
    has_lag: bool,
    live_until: Option<Instant>,
    /// The size of its last answer, and what is reserved for the next one.
    last_response_bytes: Option<usize>,
    reserved_bytes: usize,
}

impl FetchState {
    fn is_live(&self, now: Instant) -> bool {
        !self.has_lag || self.live_until.is_some_and(|until| now < until)
    }
}

impl FetchScheduler {
    pub(super) fn new(rates: Arc<Rates>) -> Self {
        Self { rates, queues: BTreeMap::new(), states: BTreeMap::new(), unreserved_fetches: BTreeMap::new() }
    }

    /// The gate of a partition that does not have its turn.
    pub(super) fn permit(&self, route: &RouteName) -> Permit {
        self.rates.with(route, |_| Permit::Wait).unwrap_or(Permit::Unlimited)
    }

    /// Forgets the previous partition of a slot.
    pub(super) fn forget(&mut self, index: PartitionIndex) {
        self.unreserved_fetches.values_mut().for_each(|indexes| _ = indexes.remove(&index));
        if self.states.remove(&index).is_some_and(|state| state.is_waiting) {
            self.queues.values_mut().for_each(|queue| queue.retain(|other| *other != index));
        }
    }

    /// Lets a partition wait for its turn, unless it does already.
    pub(super) fn enqueue(&mut self, route: &RouteName, index: PartitionIndex, has_lag: bool, now: Instant) {
        let state = self.states.entry(index).or_default();
        if !std::mem::replace(&mut state.is_waiting, true) {
            // Answers from before the end of the source say nothing about the next backlog.
            (state.has_lag, state.last_response_bytes) = (has_lag, state.last_response_bytes.filter(|_| has_lag));
            self.queues.entry((!state.is_live(now), route.clone())).or_default().push_back(index);
        }
    }

    /// The next partition that may read.
    pub(super) fn next_permit(&mut self, now: Instant) -> Option<(PartitionIndex, Permit)> {
        self.queues.retain(|_, queue| !queue.is_empty());
        self.queues.iter_mut().find_map(|((has_backlog, route), queue)| {
            let state = self.states.get_mut(queue.front()?)?;
            let admitted = self.rates.with(route, |bucket| {
                let bytes_per_second = bucket.admit(!has_backlog, now)?;
                let bytes = fetch_bytes_at_rate(bytes_per_second);
                // At the end of the source, the answer may never come.
                state.reserved_bytes = if state.has_lag {
                    state.last_response_bytes.unwrap_or(FIRST_RESPONSE_BYTES).min(bytes)
                } else {
                    0
                };
                bucket.reserve(state.reserved_bytes);
                Some(Permit::Limited { bytes_per_second })
            });
            let permit = admitted.unwrap_or(Some(Permit::Unlimited))?;
            let index = queue.pop_front()?;
            state.is_waiting = false;
            if state.reserved_bytes == 0 && permit != Permit::Unlimited {
                self.unreserved_fetches.entry(route.clone()).or_default().insert(index);
            }
            Some((index, permit))
        })
    }

    /// The partitions that must cancel their read, because their route has used up its share. A delayed read stays open, so that an
    /// outage of the source is reported.
    pub(super) fn take_fetches_to_cancel(
        &mut self,
        is_delayed: impl Fn(PartitionIndex) -> bool,
    ) -> Vec<PartitionIndex> {
        let mut to_cancel = Vec::new();
        self.unreserved_fetches.retain(|route, indexes| {
            if self.rates.with(route, |bucket| bucket.is_used_up()) != Some(false) {
                to_cancel.extend(indexes.extract_if(.., |index| !is_delayed(*index)));
            }
            !indexes.is_empty()
        });
        to_cancel
    }

    /// Counts an answer of the source.
    pub(super) fn on_fetched(&mut self, route: &RouteName, index: PartitionIndex, bytes: usize, now: Instant) {
        self.unreserved_fetches.get_mut(route).map(|indexes| indexes.remove(&index));
        let state = self.states.entry(index).or_default();
        if !state.has_lag {
            state.live_until = Some(now + LIVE_FOR);
        }
        let (reserved_bytes, is_live) = (std::mem::take(&mut state.reserved_bytes), state.is_live(now));
        self.rates.with(route, |bucket| bucket.charge(bytes, reserved_bytes, is_live));
        state.last_response_bytes = state.has_lag.then_some(bytes);
    }

    /// How long the lane may wait before it calls `next_permit` again.
    pub(super) fn wait_max(&self) -> Duration {
        if self.queues.is_empty() { Duration::MAX } else { POLL_INTERVAL }
    }
}
