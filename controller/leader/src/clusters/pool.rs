//! Runs the blocking Kafka calls of many routes on few threads.
//!
//! Each task of the leader has one pool for each combination of clusters. So a cluster that does not respond blocks only the threads of
//! its own routes.
//!
//! ```text
//! routes join the open round --> the first one gets a thread: the round closes --> requests --> all routes reuse the responses
//! ```
//!
//! - A round sends no request before it closes. So each response is newer than the call of `run`: it includes all earlier changes of the
//!   route, and is never older than the table that the route has read.
//! - A route that gets its thread late does not get old responses: they expire, and the requests are sent again.
//! - Idle routes wake at the same time (`next_tick`), so they meet in one round.

use std::collections::BTreeMap;
use std::sync::{Arc, OnceLock, Weak};
use std::time::Duration;

use common::config::ClusterConfig;
use kafka_core::error::{Error, ErrorKind};
use parking_lot::Mutex;
use tokio::sync::Semaphore;
use tokio::time::{Instant, sleep};

use super::access::ClusterAccess;
use super::cluster::{Client, Cluster, Expected};
use crate::base::call_queue::CallQueue;

/// The threads of one pool. A few routes with slow requests of their own do not stall the others.
pub(super) const POOL_THREADS_MAX: usize = 8;
/// How many of them may work for routes whose last call was slow, so that these never take all.
const SLOW_THREADS_MAX: usize = POOL_THREADS_MAX / 2;
const SLOW: Duration = Duration::from_secs(2);
/// The threads of all pools. Tokio has 512 threads for blocking calls, and the Raft log must always find a free one.
const THREADS_MAX: usize = 256;
/// How long a route waits for others to join its round.
const LINGER: Duration = Duration::from_millis(10);
/// How long responses are reused after the first route has finished with them.
pub(crate) const REUSE_MAX: Duration = Duration::from_secs(1);

/// The threads on which a leader may wait for Kafka.
#[derive(Clone)]
pub struct KafkaThreads {
    access: Arc<dyn ClusterAccess>,
    free: Arc<Semaphore>,
    started: Instant,
}

impl KafkaThreads {
    pub fn new(access: Arc<dyn ClusterAccess>) -> Self {
        Self { access, free: Arc::new(Semaphore::new(THREADS_MAX)), started: Instant::now() }
    }

    /// The pools for a task whose calls need `N` clusters.
    pub fn pools<const N: usize>(&self) -> Pools<N> {
        Pools { threads: self.clone(), all: Arc::default(), used: None, was_slow: false }
    }
}

/// The pools of one task. Each route has a clone, which keeps the pool of its clusters alive.
#[derive(Clone)]
pub struct Pools<const N: usize> {
    threads: KafkaThreads,
    all: Arc<Mutex<Vec<Weak<Pool<N>>>>>,
    used: Option<Arc<Pool<N>>>,
    was_slow: bool,
}

struct Pool<const N: usize> {
    configs: [ClusterConfig; N],
    queue: Arc<CallQueue>,
    free_for_slow: Arc<Semaphore>,
    clients: Mutex<Option<Vec<Client>>>,
    open: Mutex<Option<Arc<Mutex<Round<N>>>>>,
}

/// Adds what a route expects to request from each cluster.
type Expect<const N: usize> = Box<dyn FnOnce(&mut [Expected; N]) + Send>;

struct Round<const N: usize> {
    /// One for each route that has joined, until the first one gets a thread.
    joined: Vec<Expect<N>>,
    /// What the routes expect that have not started yet, by their positions in `joined`.
    expected: BTreeMap<usize, [Expected; N]>,
    responses: Option<Arc<Responses<N>>>,
}

struct Responses<const N: usize> {
    clusters: [Cluster; N],
    expires: OnceLock<Instant>,
}

impl<const N: usize> Pools<N> {
    /// Runs `work` on a thread of the pool for these clusters. `expect` runs on such a thread too, before any work of the round.
    ///
    /// # Panics
    /// If `work` does. `each_route` then restarts the task of the route.
    pub async fn run<T: Send + 'static>(
        &mut self,
        configs: [&ClusterConfig; N],
        expect: impl FnOnce(&mut [Expected; N]) + Send + 'static,
        work: impl FnOnce(&[Cluster; N]) -> Result<T, Error> + Send + 'static,
    ) -> Result<T, Error> {
        let pool = self.pool(configs);
        let (round, position) = pool.join(Box::new(expect));
        sleep(LINGER).await;
        let slow = if self.was_slow { Some(pool.free_for_slow.clone().acquire_owned().await) } else { None };
        let access = self.threads.access.clone();
        let queue = pool.queue.clone();
        let weak_pool = Arc::downgrade(&pool);
        let call = queue.call(move || {
            // The thread stays busy if the route's task is cancelled.
            let _permit = slow;
            pool.open.lock().take_if(|open| Arc::ptr_eq(open, &round));
            let result = pool.clients(&access).and_then(|clients| {
                let responses = round.lock().responses(position, &clients);
                let result = work(&responses.clusters);
                responses.expires.get_or_init(|| Instant::now() + REUSE_MAX);
                result
            });
            if result.as_ref().is_err_and(|error| matches!(error.kind, ErrorKind::Authentication | ErrorKind::Protocol))
            {
                // New clients read the secrets and certificates again.
                *pool.clients.lock() = None;
            }
            result
        });
        let Ok(completed) = call.await else {
            // The panic may have left the shared clients inconsistent, so later calls get a new pool.
            self.all.lock().retain(|other| !other.ptr_eq(&weak_pool));
            panic!("a call on a thread of the pool panicked");
        };
        self.was_slow = completed.took >= SLOW;
        completed.value
    }

    /// Leaves the pool. Its connections close when no route uses it.
    pub fn release(&mut self) {
        self.used = None;
    }

    /// The first multiple of `interval` that is more than `rest` away. It is the same for all routes.
    pub fn next_tick(&self, interval: Duration, rest: Duration) -> Instant {
        let earliest = Instant::now() + rest;
        let past_tick = (earliest - self.threads.started).as_nanos().checked_rem(interval.as_nanos());
        earliest + interval - Duration::from_nanos(past_tick.unwrap_or(0) as u64)
    }

    /// For clients that a route does not share.
    pub fn access(&self) -> Arc<dyn ClusterAccess> {
        self.threads.access.clone()
    }

    fn pool(&mut self, configs: [&ClusterConfig; N]) -> Arc<Pool<N>> {
        let mut all = self.all.lock();
        let found = all.iter().filter_map(Weak::upgrade).find(|pool| pool.configs.each_ref() == configs);
        let pool = found.unwrap_or_else(|| {
            let pool = Arc::new(Pool {
                configs: configs.map(Clone::clone),
                queue: CallQueue::new(self.threads.access.clone(), POOL_THREADS_MAX, self.threads.free.clone()),
                free_for_slow: Arc::new(Semaphore::new(SLOW_THREADS_MAX)),
                clients: Mutex::default(),
                open: Mutex::default(),
            });
            all.retain(|pool| pool.strong_count() > 0);
            all.push(Arc::downgrade(&pool));
            pool
        });
        self.used.insert(pool).clone()
    }
}

impl<const N: usize> Pool<N> {
    /// The open round, and the route's position in it.
    fn join(&self, expect: Expect<N>) -> (Arc<Mutex<Round<N>>>, usize) {
        let new = || Round { joined: Vec::new(), expected: BTreeMap::new(), responses: None };
        let mut open = self.open.lock();
        let round = open.get_or_insert_with(|| Arc::new(Mutex::new(new())));
        let joined = &mut round.lock().joined;
        joined.push(expect);
        (round.clone(), joined.len() - 1)
    }

    /// One client for each cluster. Blocks.
    fn clients(&self, access: &Arc<dyn ClusterAccess>) -> Result<Vec<Client>, Error> {
        let mut clients = self.clients.lock();
        let create = || self.configs.iter().map(|config| Client::new(access, config)).collect();
        let current = clients.take().map_or_else(create, Ok)?;
        Ok(clients.insert(current).clone())
    }
}

impl<const N: usize> Round<N> {
    /// The responses so far, or none if they have expired.
    fn responses(&mut self, position: usize, clients: &[Client]) -> Arc<Responses<N>> {
        for (position, expect) in self.joined.drain(..).enumerate() {
            expect(self.expected.entry(position).or_insert_with(|| std::array::from_fn(|_| Expected::default())));
        }
        self.responses.take_if(|responses| responses.expires.get().is_some_and(|expires| *expires < Instant::now()));
        let expected = |index: usize| Expected::of_all(self.expected.values().map(|of_route| &of_route[index]));
        let cluster = |index: usize| Cluster::new(clients[index].clone(), expected(index));
        let new = || Arc::new(Responses { clusters: std::array::from_fn(cluster), expires: OnceLock::new() });
        let responses = self.responses.get_or_insert_with(new).clone();
        self.expected.remove(&position);
        responses
    }
}
