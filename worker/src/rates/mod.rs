//! Enforces the rate limits of routes (replication flows). The controller leader gives each worker a *share* of a
//! limit, according to its *demand* (its recent throughput). All lanes (the threads that copy partitions) use the same
//! token bucket for a route.
//!
//! ```text
//!   snapshot ── which routes have a limit ──> Rates <── admit, charge ── lanes
//!   leader <── demands, with each heartbeat ──┘ ^
//!          └── shares, with each renewal ───────┘
//! ```
//!
//! A route has the share 0 until the leader has sent one, and keeps its last share without a leader.

mod bucket;

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, Ordering};

use common::assignment::Demand;
use common::config::RouteConfig;
use common::ids::RouteName;
use parking_lot::{Mutex, MutexGuard};
use tokio::time::Instant;

pub use bucket::Bucket;

#[derive(Debug, Default)]
pub struct Rates {
    /// Whether there are any buckets. Without them, lanes take no lock.
    has_limits: AtomicBool,
    buckets: Mutex<BTreeMap<RouteName, Bucket>>,
}

impl Rates {
    /// Keeps one bucket for each of these routes that has a rate limit, and drops all other buckets.
    pub fn set_routes<'a>(&self, routes: impl Iterator<Item = &'a RouteConfig>, now: Instant) {
        let mut buckets = self.buckets();
        let mut before = std::mem::take(&mut *buckets);
        for RouteConfig { name, .. } in routes.filter(|route| route.options.rate_limit.is_some()) {
            if !buckets.contains_key(name) {
                buckets.insert(name.clone(), before.remove(name).unwrap_or_else(|| Bucket::new(now)));
            }
        }
        self.has_limits.store(!buckets.is_empty(), Ordering::Relaxed);
    }

    /// Calls `action` with the route's bucket. Returns `None` if the route has no limit.
    pub fn with_bucket<T>(&self, route: &RouteName, action: impl FnOnce(&mut Bucket) -> T) -> Option<T> {
        if !self.has_limits.load(Ordering::Relaxed) {
            return None;
        }
        self.buckets().get_mut(route).map(action)
    }

    /// The demand of each route since the last call. The leader computes the shares from it.
    pub fn take_demands(&self, now: Instant) -> BTreeMap<RouteName, Demand> {
        self.buckets().iter_mut().map(|(route, bucket)| (route.clone(), bucket.take_demand(now))).collect()
    }

    pub fn set_shares(&self, shares: &BTreeMap<RouteName, u64>, now: Instant) {
        for (route, share) in shares {
            self.with_bucket(route, |bucket| bucket.set_share(*share, now));
        }
    }

    fn buckets(&self) -> MutexGuard<'_, BTreeMap<RouteName, Bucket>> {
        self.buckets.lock()
    }
}
