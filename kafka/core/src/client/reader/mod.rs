//! Reads batches for everything outside the copy path, from many partitions at once.
//!
//! A *search* is a future without I/O of its own: it awaits only reads and lookups. `Reader::run` polls all searches
//! that can continue, and only then the client. So their reads share the Fetch requests to each broker.
//!
//! - `limits.rs` has the budget of a run, and its cancellation.
//! - `scheduler.rs` decides when a read is sent, retried or failed.
//! - `sizes.rs` decides how many bytes a read requests.
//! - `memory.rs` counts the bytes that searches hold, and divides memory among readers.
//! - `stalls.rs` waits for stalled partitions in the background.
//! - `lookup.rs` combines the admin requests of searches.

mod clusters;
mod limits;
mod lookup;
mod memory;
#[cfg(test)]
mod reader_test;
mod scheduler;
mod sizes;
mod stalls;

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::future::poll_fn;
use std::ops::Range;
use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::task::{Context, Poll, Wake, Waker};
use std::time::Duration;

use common::ids::TopicPartition;
use common::reason::Side;
use futures_util::stream::{FuturesUnordered, StreamExt};

pub use self::clusters::ReadClusters;
pub use self::limits::{Budget, CancelOnDrop, Cancellation};
pub use self::lookup::Lookup;
pub use self::memory::{MemoryGuard, SharedMemory};
use self::scheduler::{ReadId, ReadRequest, Scheduler};
use crate::client::Clients;
pub use crate::client::batches::IsolationLevel;
use crate::client::batches::{BatchClient, Fetched};
use crate::error::{Error, ErrorKind};

/// Runs searches on the calling thread. It keeps its connections between runs.
pub struct Reader {
    scheduler: RefCell<Scheduler>,
    source_name: Option<String>,
    target_name: Option<String>,
    /// The index of the search that is being polled.
    current_search: Cell<Option<usize>>,
}

impl Reader {
    /// Connects with the first read.
    pub fn open(clients: &impl Clients, clusters: ReadClusters<'_>) -> Result<Self, Error> {
        Ok(Self::new(Box::new(clients.fetch_client(clusters)?), clusters))
    }

    pub fn new(client: Box<dyn BatchClient>, clusters: ReadClusters<'_>) -> Self {
        Self {
            scheduler: RefCell::new(Scheduler::new(client)),
            source_name: clusters.name(Side::Source),
            target_name: clusters.name(Side::Target),
            current_search: Cell::new(None),
        }
    }

    /// Calls `count` with the size of the batches of each response.
    #[must_use]
    pub fn with_counter(mut self, count: impl Fn(u64) + Send + 'static) -> Self {
        self.scheduler.get_mut().count = Box::new(count);
        self
    }

    /// Limits each run to its part of this memory, if that is less than its budget.
    #[must_use]
    pub fn with_shared_memory(mut self, memory: &'static SharedMemory) -> Self {
        self.scheduler.get_mut().shared_memory = Some(memory);
        self
    }

    /// How much the current run may hold. It changes as the runs of other readers start and end.
    pub fn memory_limit(&self) -> usize {
        self.scheduler.borrow().memory_limit()
    }

    /// The total size of the batches that all runs have fetched.
    pub fn fetched_bytes(&self) -> u64 {
        self.scheduler.borrow().fetched_bytes
    }

    /// Counts a search's own tables against the memory of the budget, until the guard is dropped.
    pub fn hold(&self, bytes: usize) -> MemoryGuard {
        self.scheduler.borrow().memory.hold(bytes)
    }

    /// Blocks until all searches have ended, and returns their results in order. Once the budget is exhausted or the
    /// run is cancelled, each read fails at once.
    ///
    /// # Panics
    /// If a search of this reader calls it.
    pub fn run<F: Future>(&self, budget: &Budget, searches: impl IntoIterator<Item = F>) -> Vec<F::Output> {
        assert!(self.current_search.get().is_none(), "a search cannot start a run of its own reader");
        self.scheduler.borrow_mut().start_run(budget.clone());
        let _run_guard = self.scheduler.borrow().shared_memory.map(SharedMemory::start_run);
        let woken = Arc::new(Woken::default());
        let waker = Waker::from(woken.clone());
        let mut context = Context::from_waker(&waker);
        let mut waiting = searches.into_iter().enumerate().fuse();
        let mut active = FuturesUnordered::new();
        let mut results = BTreeMap::new();
        loop {
            while let Poll::Ready(Some((index, result))) = active.poll_next_unpin(&mut context) {
                results.insert(index, result);
            }
            if woken.0.swap(false, Ordering::Relaxed) {
                continue;
            }
            let has_room = self.scheduler.borrow().has_room_for_search();
            if has_room && let Some((index, search)) = waiting.next() {
                active.push(self.track(index, search));
            } else if active.is_empty() {
                self.scheduler.borrow_mut().end_run();
                return results.into_values().collect();
            } else {
                self.scheduler.borrow_mut().advance();
            }
        }
    }

    pub fn run_one<F: Future>(&self, budget: &Budget, search: F) -> F::Output {
        self.run(budget, [search]).pop().expect("each search has a result")
    }

    /// Repeats deferred reads with a new reader in the background, and takes the results so far. Never waits. Call it
    /// between runs with `Budget::defer_after`. Until such a partition responds, its reads fail at once.
    pub fn probe_stalls(&self, connect: &dyn Fn() -> Result<Self, Error>, read_timeout: Duration) -> Result<(), Error> {
        self.scheduler.borrow_mut().stalls.probe(connect, read_timeout)
    }

    /// The batches from `offsets.start` on, which the caller knows to be before the end of the log. The response has a
    /// batch that ends after that offset, unless the partition now starts after it. So each call makes progress.
    ///
    /// `offsets.end` only sizes the request: the response can end before or after it.
    ///
    /// # Errors
    /// `Unreachable` after the read timeout, `OffsetOutOfRange` if the partition has become shorter, `BudgetExhausted`,
    /// `Cancelled`, or the broker's error.
    pub async fn read(&self, side: Side, partition: &TopicPartition, offsets: Range<i64>) -> Result<Fetched, Error> {
        self.request(ReadRequest { side, partition: partition.clone(), offsets, returns_at_end: false }).await
    }

    /// Like `read`, but returns no batches if the log ends at or before `offsets.start`.
    pub async fn read_or_end(
        &self,
        side: Side,
        partition: &TopicPartition,
        offsets: Range<i64>,
    ) -> Result<Fetched, Error> {
        self.request(ReadRequest { side, partition: partition.clone(), offsets, returns_at_end: true }).await
    }

    async fn request(&self, request: ReadRequest) -> Result<Fetched, Error> {
        let name = match request.side {
            Side::Source => &self.source_name,
            Side::Target => &self.target_name,
        };
        let Some(name) = name else {
            return Err(Error::new(ErrorKind::Config, format!("the reader is not open for the {}", request.side)));
        };
        if let Some(error) = self.scheduler.borrow().stalls.error(request.side, &request.partition) {
            return Err(error);
        }
        let search = self.current_search.get().expect("only the searches of a reader await its reads");
        let id = self.scheduler.borrow_mut().add_read(search, request.clone());
        let _guard = ReadGuard { reader: self, id };
        let result = poll_fn(|context| self.scheduler.borrow_mut().poll_read(id, context.waker())).await;
        let result = result.map_err(|error| error.context(format_args!("cluster {name}")));
        self.scheduler.borrow_mut().stalls.on_result(request, result.as_ref().err());
        result
    }

    /// Runs a search so that its reads are attributed to it.
    async fn track<F: Future>(&self, index: usize, search: F) -> (usize, F::Output) {
        self.scheduler.borrow_mut().start_search(index);
        let mut search = pin!(search);
        let result = poll_fn(|context| {
            self.current_search.set(Some(index));
            let poll = search.as_mut().poll(context);
            self.current_search.set(None);
            poll
        })
        .await;
        self.scheduler.borrow_mut().end_search(index);
        (index, result)
    }
}

/// Cancels a read when its future is dropped.
struct ReadGuard<'a> {
    reader: &'a Reader,
    id: ReadId,
}

impl Drop for ReadGuard<'_> {
    fn drop(&mut self) {
        self.reader.scheduler.borrow_mut().remove_read(self.id);
    }
}

/// Whether a search may be ready to continue.
#[derive(Default)]
struct Woken(AtomicBool);

impl Wake for Woken {
    fn wake(self: Arc<Self>) {
        self.0.store(true, Ordering::Relaxed);
    }
}
