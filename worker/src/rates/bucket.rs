//! A token bucket for one route (replication flow). The module does no I/O.
//!
//! The bucket fills at this worker's *share* of the route's rate limit. The size of a Fetch response is known only
//! afterwards, so the balance can be negative. A partition with a backlog is fetched only while the balance is
//! positive. A *live* partition, which has no backlog, may overdraw the bucket, and therefore has priority.

use std::time::Duration;

use common::assignment::Demand;
use tokio::time::Instant;

/// The bucket fills up to the bytes that the share allows in this time.
const BURST_MAX: Duration = Duration::from_millis(100);
/// Live partitions may overdraw the bucket by the bytes that the share allows in this time.
const DEBT_MAX: Duration = Duration::from_millis(500);

#[derive(Debug)]
pub struct Bucket {
    /// In bytes per second.
    share: u64,
    /// The available bytes at `refilled_at`.
    balance: f64,
    refilled_at: Instant,
    /// What was fetched since `demand_since`, in bytes. `take_demand` converts it to bytes per second.
    demand: Demand,
    demand_since: Instant,
}

impl Bucket {
    pub(super) fn new(now: Instant) -> Self {
        Self { share: 0, balance: 0.0, refilled_at: now, demand: Demand::default(), demand_since: now }
    }

    /// The share in bytes per second, if a partition may read now. `None` if it must wait.
    pub fn admit(&mut self, is_live: bool, now: Instant) -> Option<u64> {
        self.refill(now);
        if !self.is_used_up() && (is_live || self.balance > 0.0) {
            return Some(self.share);
        }
        self.demand.has_waited = true;
        self.demand.has_live_waited |= is_live;
        None
    }

    /// Whether even live partitions must wait.
    pub fn is_used_up(&self) -> bool {
        self.share == 0 || self.balance <= -self.bytes_in(DEBT_MAX)
    }

    /// Deducts the expected size of a Fetch response.
    pub fn reserve(&mut self, bytes: usize) {
        self.balance -= bytes as f64;
    }

    /// Deducts the actual size of a Fetch response, and refunds what was reserved for it.
    pub fn charge(&mut self, bytes: usize, reserved: usize, is_live: bool) {
        self.balance += reserved as f64 - bytes as f64;
        self.demand.used += bytes as u64;
        if is_live {
            self.demand.live += bytes as u64;
        }
    }

    pub(super) fn set_share(&mut self, share: u64, now: Instant) {
        self.refill(now);
        self.share = share;
    }

    pub(super) fn take_demand(&mut self, now: Instant) -> Demand {
        let seconds = now.saturating_duration_since(self.demand_since).max(BURST_MAX).as_secs_f64();
        self.demand_since = now;
        let demand = std::mem::take(&mut self.demand);
        Demand { used: (demand.used as f64 / seconds) as u64, live: (demand.live as f64 / seconds) as u64, ..demand }
    }

    fn refill(&mut self, now: Instant) {
        // Each thread reads the clock by itself, so `now` can be earlier than the last refill.
        let elapsed = now.saturating_duration_since(self.refilled_at);
        self.refilled_at += elapsed;
        let capacity = self.bytes_in(BURST_MAX).max(self.balance.min(self.bytes_in(DEBT_MAX)));
        self.balance = (self.balance + self.bytes_in(elapsed)).min(capacity);
    }

    fn bytes_in(&self, time: Duration) -> f64 {
        self.share as f64 * time.as_secs_f64()
    }
}
