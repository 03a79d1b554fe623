//! The budget of a run, and its cancellation.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

/// What all searches of one run may use together. The responses in flight can exceed `bytes` and `memory`.
#[derive(Clone, Debug)]
pub struct Budget {
    /// The total size of the fetched batches.
    pub bytes: u64,
    /// The bytes that searches hold or have requested. Beyond it, only the oldest search reads.
    pub memory: usize,
    /// How long a read may stall. Waiting for its turn does not count.
    pub read_timeout: Duration,
    /// After waiting so long without any progress, the run leaves its stalled reads to `Reader::probe_stalls`. They fail
    /// with `BudgetExhausted`. This is real time, and has no effect unless it is shorter than `read_timeout`.
    pub defer_after: Duration,
    /// How long the run may take.
    pub run_timeout: Option<Duration>,
    /// In bytes per second.
    pub rate: Option<u64>,
    pub cancellation: Cancellation,
}

impl Default for Budget {
    /// Suits a task of the leader.
    fn default() -> Self {
        Self {
            bytes: 256 << 20,
            memory: 16 << 20,
            read_timeout: Duration::from_secs(5),
            defer_after: Duration::MAX,
            run_timeout: None,
            rate: None,
            cancellation: Cancellation::default(),
        }
    }
}

/// Cancels runs from any thread. Clones share their state.
#[derive(Clone, Debug, Default)]
pub struct Cancellation(Arc<AtomicBool>);

impl Cancellation {
    pub fn cancel(&self) {
        self.0.store(true, Ordering::Relaxed);
    }

    pub fn is_cancelled(&self) -> bool {
        self.0.load(Ordering::Relaxed)
    }

    /// A future keeps this guard while it awaits a blocking call, so that the call ends if the future is dropped.
    pub fn on_drop(&self) -> CancelOnDrop {
        CancelOnDrop(self.clone())
    }
}

#[derive(Debug)]
#[must_use = "dropping the guard cancels the run"]
pub struct CancelOnDrop(Cancellation);

impl Drop for CancelOnDrop {
    fn drop(&mut self) {
        self.0.cancel();
    }
}
