//! Lets concurrent callers share one run of the same work, such as a request that each of 1,000 switches needs.
//!
//! A caller gets only the result of a run that has begun after its call, so it misses no earlier change. Those that call
//! during a run share the next one.

use std::collections::HashMap;
use std::hash::Hash;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Weak};

use parking_lot::Mutex;
use tokio::task::yield_now;

/// Keeps no result after its last caller has returned.
pub(crate) struct Coalesced<K, T>(Mutex<HashMap<K, Weak<Runs<T>>>>);

struct Runs<T> {
    begun: AtomicU64,
    /// The last result, with the number of its run. It is locked during a run.
    last: tokio::sync::Mutex<Option<(u64, T)>>,
}

impl<K, T> Default for Coalesced<K, T> {
    fn default() -> Self {
        Self(Mutex::default())
    }
}

impl<K: Eq + Hash, T: Clone> Coalesced<K, T> {
    /// If the caller whose work runs is cancelled, the next one runs its own.
    pub async fn run(&self, key: K, work: impl Future<Output = T>) -> T {
        let runs = self.runs_of(key);
        let earlier = runs.begun.load(Ordering::SeqCst);
        let mut last = runs.last.lock().await;
        if let Some((_, result)) = last.as_ref().filter(|(number, _)| *number > earlier) {
            return result.clone();
        }
        // The other checks of the same request can still join.
        yield_now().await;
        let number = runs.begun.fetch_add(1, Ordering::SeqCst) + 1;
        let result = work.await;
        *last = Some((number, result.clone()));
        result
    }

    fn runs_of(&self, key: K) -> Arc<Runs<T>> {
        let mut all = self.0.lock();
        all.retain(|_, runs| runs.strong_count() > 0);
        let entry = all.entry(key).or_default();
        let runs = entry.upgrade().unwrap_or_else(|| Arc::new(Runs { begun: AtomicU64::new(0), last: None.into() }));
        *entry = Arc::downgrade(&runs);
        runs
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use futures_util::future::join_all;
    use tokio::time::{sleep, timeout};

    use super::*;

    const RUN: Duration = Duration::from_secs(10);

    #[tokio::test(start_paused = true)]
    async fn callers_during_a_run_share_the_next_one() {
        let (coalesced, runs) = (Coalesced::default(), AtomicU64::new(0));
        let call_after = async |seconds: u64| {
            sleep(Duration::from_secs(seconds)).await;
            let work = async {
                let number = runs.fetch_add(1, Ordering::SeqCst) + 1;
                sleep(RUN).await;
                number
            };
            coalesced.run((), work).await
        };
        assert_eq!(join_all([0, 1, 2, 9, 11, 60].map(call_after)).await, [1, 2, 2, 2, 3, 4]);
    }

    #[tokio::test(start_paused = true)]
    async fn a_cancelled_caller_leaves_the_run_to_the_next_one() {
        let coalesced = Coalesced::default();
        let cancelled = timeout(RUN, coalesced.run((), std::future::pending()));
        let (first, second) = tokio::join!(biased; cancelled, coalesced.run((), async { 7 }));
        assert_eq!((first.ok(), second), (None, 7));
    }
}
