//! Lets all threads of this process wait for their turn at a registry. `rate` decides when that is.

use std::sync::Arc;
use std::thread;
use std::time::{Duration, Instant};

use kafka_core::properties::registry::RequestRate;
use parking_lot::{FairMutex, Mutex};

use super::rate::{Demand, Schedule};

/// Limiters outlive their clients, many of which send only a few requests. At this number, the unused ones are dropped.
const LIMITERS_MAX: usize = 100;

#[derive(Default)]
pub struct Limiter {
    /// Without contexts.
    urls: Vec<String>,
    schedule: Mutex<Schedule>,
    /// The first thread of each queue holds its lock.
    foreground_queue: FairMutex<()>,
    background_queue: FairMutex<()>,
}

impl Limiter {
    /// The limiter of the registry that has one of these addresses.
    pub fn of(urls: &[String]) -> Arc<Self> {
        static LIMITERS: Mutex<Vec<Arc<Limiter>>> = Mutex::new(Vec::new());
        let urls = Vec::from_iter(urls.iter().filter_map(|url| url.split("/contexts/").next()).map(str::to_owned));
        let mut limiters = LIMITERS.lock();
        if let Some(limiter) = limiters.iter().find(|limiter| limiter.urls.iter().any(|url| urls.contains(url))) {
            return limiter.clone();
        }
        if limiters.len() >= LIMITERS_MAX {
            limiters.retain(|limiter| Arc::strong_count(limiter) > 1);
        }
        let limiter = Arc::new(Self { urls, ..Self::default() });
        limiters.push(limiter.clone());
        limiter
    }

    /// A request can leave the background while it waits.
    pub fn wait_for_turn(&self, current_demand: impl Fn() -> Demand) {
        loop {
            let queue = if current_demand().is_background { &self.background_queue } else { &self.foreground_queue };
            let _first = queue.lock();
            let started = self.schedule.lock().try_start(current_demand(), Instant::now());
            let Err(retry_at) = started else { return };
            thread::sleep(retry_at.saturating_duration_since(Instant::now()));
            // If the turn was lost, it must not block the queue.
            if self.schedule.lock().try_start(current_demand(), Instant::now()).is_ok() {
                return;
            }
        }
    }

    pub fn on_throttled(&self, rate: RequestRate, pause: Duration) {
        self.schedule.lock().on_throttled(rate, pause, Instant::now());
    }

    pub fn pause(&self, pause: Duration) {
        self.schedule.lock().pause(pause, Instant::now());
    }

    pub fn pause_left(&self) -> Duration {
        self.schedule.lock().pause_left(Instant::now())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn all_nodes_and_contexts_of_a_registry_have_one_limiter() {
        let limiter = Limiter::of(&["http://a".to_owned(), "http://b".to_owned()]);
        assert!(Arc::ptr_eq(&limiter, &Limiter::of(&["http://b/contexts/.west".to_owned()])));
        assert!(!Arc::ptr_eq(&limiter, &Limiter::of(&["http://b/other".to_owned()])));
    }
}
