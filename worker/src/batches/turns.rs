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
const ASK_EVERY: Duration = Duration::from_millis(10);
/// What is expected of the first answer: the usual limit for a partition.
const FIRST_BYTES: usize = 1 << 20;

/// Whether a partition may request batches of the source.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Gate {
    /// Its route has no limit.
    Open,
    Turn {
        bytes_per_second: u64,
    },
    Closed,
}

#[derive(Debug)]
pub(super) struct Turns {
    rates: Arc<Rates>,
    /// The live partitions of a route come first, by the key `false`.
    queues: BTreeMap<(bool, RouteName), VecDeque<PartitionIndex>>,
    readers: BTreeMap<PartitionIndex, Reader>,
    /// The partitions whose open read has no reservation.
    unreserved: BTreeMap<RouteName, BTreeSet<PartitionIndex>>,
}

#[derive(Debug, Default)]
struct Reader {
    is_waiting: bool,
    has_lag: bool,
    live_until: Option<Instant>,
    /// The size of its last answer, and what is reserved for the next one.
    last_bytes: Option<usize>,
    reserved: usize,
}

impl Reader {
    fn is_live(&self, now: Instant) -> bool {
        !self.has_lag || self.live_until.is_some_and(|until| now < until)
    }
}

impl Turns {
    pub(super) fn new(rates: Arc<Rates>) -> Self {
        Self { rates, queues: BTreeMap::new(), readers: BTreeMap::new(), unreserved: BTreeMap::new() }
    }

    /// The gate of a partition that does not have its turn.
    pub(super) fn gate(&self, route: &RouteName) -> Gate {
        self.rates.with(route, |_| Gate::Closed).unwrap_or(Gate::Open)
    }

    /// Forgets the previous partition of a slot.
    pub(super) fn forget(&mut self, slot: PartitionIndex) {
        self.unreserved.values_mut().for_each(|slots| _ = slots.remove(&slot));
        if self.readers.remove(&slot).is_some_and(|reader| reader.is_waiting) {
            self.queues.values_mut().for_each(|queue| queue.retain(|other| *other != slot));
        }
    }

    /// Lets a partition wait for its turn, unless it does already.
    pub(super) fn enqueue(&mut self, route: &RouteName, slot: PartitionIndex, has_lag: bool, now: Instant) {
        let reader = self.readers.entry(slot).or_default();
        if !std::mem::replace(&mut reader.is_waiting, true) {
            // Answers from before the end of the source say nothing about the next backlog.
            (reader.has_lag, reader.last_bytes) = (has_lag, reader.last_bytes.filter(|_| has_lag));
            self.queues.entry((!reader.is_live(now), route.clone())).or_default().push_back(slot);
        }
    }

    /// The next partition that may read.
    pub(super) fn next(&mut self, now: Instant) -> Option<(PartitionIndex, Gate)> {
        self.queues.retain(|_, queue| !queue.is_empty());
        self.queues.iter_mut().find_map(|((has_backlog, route), queue)| {
            let reader = self.readers.get_mut(queue.front()?)?;
            let admitted = self.rates.with(route, |bucket| {
                let bytes_per_second = bucket.admit(!has_backlog, now)?;
                let bytes = fetch_bytes_at_rate(bytes_per_second);
                // At the end of the source, the answer may never come.
                reader.reserved = if reader.has_lag { reader.last_bytes.unwrap_or(FIRST_BYTES).min(bytes) } else { 0 };
                bucket.reserve(reader.reserved);
                Some(Gate::Turn { bytes_per_second })
            });
            let gate = admitted.unwrap_or(Some(Gate::Open))?;
            let slot = queue.pop_front()?;
            reader.is_waiting = false;
            if reader.reserved == 0 && gate != Gate::Open {
                self.unreserved.entry(route.clone()).or_default().insert(slot);
            }
            Some((slot, gate))
        })
    }

    /// The partitions that must cancel their read, because their route has used up its share. A delayed read stays open, so that an
    /// outage of the source is reported.
    pub(super) fn take_recalled(&mut self, is_delayed: impl Fn(PartitionIndex) -> bool) -> Vec<PartitionIndex> {
        let mut recalled = Vec::new();
        self.unreserved.retain(|route, slots| {
            if self.rates.with(route, |bucket| bucket.is_used_up()) != Some(false) {
                recalled.extend(slots.extract_if(.., |slot| !is_delayed(*slot)));
            }
            !slots.is_empty()
        });
        recalled
    }

    /// Counts an answer of the source.
    pub(super) fn read(&mut self, route: &RouteName, slot: PartitionIndex, bytes: usize, now: Instant) {
        self.unreserved.get_mut(route).map(|slots| slots.remove(&slot));
        let reader = self.readers.entry(slot).or_default();
        if !reader.has_lag {
            reader.live_until = Some(now + LIVE_FOR);
        }
        let (reserved, is_live) = (std::mem::take(&mut reader.reserved), reader.is_live(now));
        self.rates.with(route, |bucket| bucket.charge(bytes, reserved, is_live));
        reader.last_bytes = reader.has_lag.then_some(bytes);
    }

    /// How long the lane may wait before it calls `next` again.
    pub(super) fn wait_max(&self) -> Duration {
        if self.queues.is_empty() { Duration::MAX } else { ASK_EVERY }
    }
}
