//! Runs blocking calls in the order of their arrival, on a limited number of threads.
//!
//! Hundreds of routes wake at the same tick, and most of their calls take microseconds. A semaphore around
//! `spawn_blocking` would not limit their threads: a thread releases its permit before Tokio counts it as idle, so the
//! next call often starts a new one. Here, a thread takes the next call from the queue itself.
//!
//! Each caller waits for its call, so the number of tasks bounds the queue.

use std::collections::VecDeque;
use std::sync::{Arc, Weak};
use std::time::Duration;

use common::blocking::{Blocking, Panicked};
use parking_lot::Mutex;
use tokio::sync::{Semaphore, oneshot};
use tokio::time::Instant;

/// After this time, a thread takes no further call and releases its permit, for which other queues may be waiting.
const TIME_SLICE: Duration = Duration::from_millis(10);

pub(crate) struct CallQueue {
    blocking: Arc<dyn Blocking>,
    threads_max: usize,
    /// Each thread holds one permit. Several queues can share them.
    permits: Arc<Semaphore>,
    state: Mutex<State>,
}

/// The result of a call.
pub(crate) struct Completed<T> {
    pub value: T,
    /// The duration of the call, without its time in the queue.
    pub took: Duration,
}

#[derive(Default)]
struct State {
    calls: VecDeque<QueuedCall>,
    /// The number of `dispatch` tasks. It is at least one while `calls` is not empty.
    dispatchers: usize,
}

struct QueuedCall {
    /// Has no strong reference once the caller is cancelled.
    caller: Weak<()>,
    /// Takes the time at which the call has left the queue.
    run: Box<dyn FnOnce(Instant) + Send>,
}

impl CallQueue {
    pub fn new(blocking: Arc<dyn Blocking>, threads_max: usize, permits: Arc<Semaphore>) -> Arc<Self> {
        Arc::new(Self { blocking, threads_max, permits, state: Mutex::default() })
    }

    /// Runs a blocking call. If the future is dropped while the call is queued, the call never runs.
    pub async fn call<T: Send + 'static>(
        self: &Arc<Self>,
        work: impl FnOnce() -> T + Send + 'static,
    ) -> Result<Completed<T>, Panicked> {
        let (sender, receiver) = oneshot::channel();
        let run = move |started_at: Instant| {
            let value = work();
            // The caller may have stopped waiting.
            let _ = sender.send(Completed { value, took: started_at.elapsed() });
        };
        let caller = Arc::new(());
        self.push(QueuedCall { caller: Arc::downgrade(&caller), run: Box::new(run) });
        receiver.await.map_err(|_| Panicked)
    }

    fn push(self: &Arc<Self>, call: QueuedCall) {
        let mut state = self.state.lock();
        state.calls.push_back(call);
        if state.dispatchers < self.threads_max {
            state.dispatchers += 1;
            tokio::spawn(self.clone().dispatch());
        }
    }

    /// Keeps one thread busy until the queue is empty.
    async fn dispatch(self: Arc<Self>) {
        loop {
            self.run_time_slice().await;
            let mut state = self.state.lock();
            if state.calls.is_empty() {
                state.dispatchers -= 1;
                return;
            }
        }
    }

    async fn run_time_slice(self: &Arc<Self>) {
        let _permit = self.permits.acquire().await;
        let Some(first) = self.pop() else { return };
        let queue = self.clone();
        let started_at = Instant::now();
        let run_calls = move || {
            (first.run)(started_at);
            while started_at.elapsed() < TIME_SLICE {
                let Some(next) = queue.pop() else { break };
                (next.run)(Instant::now());
            }
        };
        self.blocking.run(Box::new(run_calls)).await;
    }

    /// Removes the next call whose caller still waits.
    fn pop(&self) -> Option<QueuedCall> {
        std::iter::from_fn(|| self.state.lock().calls.pop_front()).find(|call| call.caller.strong_count() > 0)
    }
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicUsize, Ordering};

    use common::blocking::{Call, Made};
    use futures_util::future::join_all;
    use tokio::time::timeout;

    use super::*;

    /// Counts how often a thread is requested.
    #[derive(Default)]
    struct Counting(AtomicUsize);

    struct Threads;

    impl Blocking for Threads {}

    impl Blocking for Counting {
        fn run(&self, call: Call) -> Made {
            self.0.fetch_add(1, Ordering::Relaxed);
            Threads.run(call)
        }
    }

    #[tokio::test(start_paused = true)]
    async fn short_calls_share_their_threads() {
        let threads = Arc::new(Counting::default());
        let queue = CallQueue::new(threads.clone(), 4, Arc::new(Semaphore::new(100)));
        let results = join_all((0..25).map(|number| queue.call(move || number))).await;
        assert!(results.into_iter().map(|result| result.unwrap().value).eq(0..25));
        assert!(threads.0.load(Ordering::Relaxed) <= 4, "{:?}", threads.0);
    }

    #[tokio::test(start_paused = true)]
    async fn a_call_that_is_cancelled_in_the_queue_never_runs() {
        let permits = Arc::new(Semaphore::new(0));
        let queue = CallQueue::new(Arc::new(Threads), 1, permits.clone());
        let (has_run, mut receiver) = oneshot::channel();
        assert!(timeout(Duration::from_secs(1), queue.call(move || has_run.send(()))).await.is_err());
        permits.add_permits(1);
        queue.call(|| ()).await.unwrap();
        assert_eq!(receiver.try_recv(), Err(oneshot::error::TryRecvError::Closed));
    }

    #[tokio::test]
    async fn a_panic_fails_only_its_own_call() {
        let queue = CallQueue::new(Arc::new(Threads), 1, Arc::new(Semaphore::new(1)));
        let (first, second) = tokio::join!(queue.call::<()>(|| panic!("as the test wants")), queue.call(|| 7));
        assert_eq!(first.err(), Some(Panicked));
        assert_eq!(second.unwrap().value, 7);
    }
}
