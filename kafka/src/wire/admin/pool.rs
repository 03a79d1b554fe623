//! The connections of one client to the brokers of a cluster.
//!
//! A call takes idle connections or opens new ones, and returns them after the last answer. It runs its own I/O, so the pool has no
//! thread, and calls from several threads do not wait for each other. Locks are never held during I/O.
//!
//! After a failed connection attempt, calls to that broker fail at once with the same error until a backoff has passed. Then one
//! call tries again.
//!
//! A connection must be set up within the call's time. If that was too short, as with a slow name server, the next ones get the time
//! of `socket.connection.setup.timeout.ms`.

use std::collections::{BTreeMap, HashMap};
use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use futures_util::FutureExt;
use futures_util::future::{FusedFuture, join_all};
use kafka_protocol::messages::{BrokerId, MetadataRequest, MetadataResponse};
use kafka_protocol::protocol::{Request, StrBytes};
use parking_lot::{Mutex, MutexGuard};
use tokio::runtime::Runtime;
use tokio::time::{Instant, timeout, timeout_at};

use crate::error::{ADVERTISED_REMEDY, BOOTSTRAP_REMEDY, Error, ErrorKind};
use crate::wire::link::{self, Link, unreachable};
use crate::wire::listener_errors;
use crate::wire::messages::{Versioned, Versions};
use crate::wire::settings::{Address, Settings};

/// The idle connections to one broker.
const IDLE_MAX: usize = 16;
/// If any broker can answer, another one is asked too after this time.
const HEDGE_AFTER: Duration = Duration::from_secs(1);
/// How long a leader, a coordinator or a failed address is remembered.
const CACHED_FOR: Duration = Duration::from_secs(60);
/// The time limit when brokers are checked. TCP resends a lost packet after one second.
const CHECK_TIMEOUT: Duration = Duration::from_millis(1_500);
/// The number of brokers that are checked, all at the same time.
const CHECKED_MAX: usize = 200;

pub(super) struct Pool {
    settings: Settings,
    /// Connections without a request, and since when. The most recent one is last.
    idle: Mutex<Vec<(Instant, Link)>>,
    /// By address; `None` stands for the whole cluster.
    failures: Cache<Option<Address>, Failure>,
    /// Whether the last attempt to connect outlasted its call.
    connects_slowly: AtomicBool,
    /// The brokers in the last metadata, by id.
    brokers: Mutex<Arc<BTreeMap<i32, Broker>>>,
    /// By group.
    pub coordinators: Cache<String, Broker>,
    /// The share groups whose state may not be read. Brokers log each denied request.
    pub denied_share_states: Cache<String, ()>,
    /// By topic: the id of each partition's leader.
    pub leaders: Cache<String, Arc<[i32]>>,
    /// Only missing while this is dropped.
    runtime: Option<Runtime>,
}

/// A broker with the address that it advertises.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(super) struct Broker {
    pub id: i32,
    pub address: Address,
}

/// The last failed attempt to connect.
struct Failure {
    error: Error,
    retries: u32,
    retry_at: Instant,
}

/// The answers of one broker in the order of the requests, and their version.
type CallResult<R> = Result<(Vec<<R as Request>::Response>, i16), Error>;

impl Pool {
    pub fn new(settings: Settings) -> Result<Self, Error> {
        Ok(Self {
            settings,
            idle: Mutex::default(),
            failures: Cache::default(),
            connects_slowly: AtomicBool::new(false),
            brokers: Mutex::default(),
            coordinators: Cache::default(),
            denied_share_states: Cache::default(),
            leaders: Cache::default(),
            runtime: Some(link::runtime()?),
        })
    }

    /// Sends requests to several brokers at the same time. Each function writes those of one connection for a version. `None`
    /// stands for any broker; such requests may be sent twice.
    pub fn request_each<'a, R: Versioned>(
        &self,
        calls: impl IntoIterator<Item = (Option<&'a Broker>, impl Fn(i16) -> Vec<R>)>,
        deadline: Instant,
    ) -> Vec<CallResult<R>> {
        let call = |(broker, requests)| async move { self.call(broker, &requests, deadline).await };
        self.block_on(join_all(calls.into_iter().map(call)))
    }

    /// The same for one request.
    pub fn request<R: Versioned>(
        &self,
        broker: Option<&Broker>,
        request: impl Fn(i16) -> R,
        deadline: Instant,
    ) -> Result<R::Response, Error> {
        let (mut outcome, _) = self.block_on(self.call(broker, &|version| vec![request(version)], deadline))?;
        Ok(outcome.remove(0))
    }

    /// Asks any broker for metadata, and remembers the brokers in it.
    pub fn metadata(
        &self,
        request: impl Fn(i16) -> MetadataRequest,
        deadline: Instant,
    ) -> Result<MetadataResponse, Error> {
        let metadata = self.request(None, request, deadline)?;
        if metadata.brokers.is_empty() {
            return Err(unreachable("the cluster names no broker"));
        }
        let brokers = metadata.brokers.iter().map(|broker| Broker::new(broker.node_id, &broker.host, broker.port));
        *self.brokers.lock() = Arc::new(brokers.map(|broker| (broker.id, broker)).collect());
        Ok(metadata)
    }

    /// The brokers in the last metadata, by id. After any metadata there is at least one.
    pub fn brokers(&self) -> Arc<BTreeMap<i32, Broker>> {
        self.brokers.lock().clone()
    }

    /// Opens a TCP connection to each known broker. Returns the error of those that fail; as `Err` if all do.
    pub fn check_brokers(&self) -> Result<Option<Error>, Error> {
        let (brokers, deadline) = (self.brokers(), Instant::now() + 2 * CHECK_TIMEOUT);
        let check_broker = async |Broker { id, address }: &Broker| {
            let error = link::connect(address, CHECK_TIMEOUT, deadline, &self.settings).await.err()?;
            Some(error.context(format_args!("broker {id} advertises {address}")))
        };
        let errors = self.block_on(join_all(brokers.values().take(CHECKED_MAX).map(check_broker)));
        let have_all_failed = errors.iter().all(Option::is_some);
        let error = listener_errors::combine(errors.into_iter().flatten().collect());
        match error.map(|error| unreachable(error.text + ADVERTISED_REMEDY)) {
            Some(error) if have_all_failed => Err(error),
            error => Ok(error),
        }
    }

    /// Whether the last attempt to reach any broker has failed.
    pub fn is_cluster_unreachable(&self) -> bool {
        self.failures.lock().contains_key(&None)
    }

    /// The versions of requests that any broker has now.
    pub fn versions(&self, deadline: Instant) -> Result<Versions, Error> {
        Ok(self.block_on(self.connect(None, deadline))?.versions)
    }

    /// Sends the next request for any broker over another connection. A broker that is cut off from its cluster names old
    /// leaders and coordinators.
    pub fn prefer_another_broker(&self) {
        let mut idle = self.idle.lock();
        let steps = idle.len().min(1);
        idle.rotate_left(steps);
    }

    fn block_on<T>(&self, io: impl Future<Output = T>) -> T {
        self.runtime.as_ref().expect("it is not dropped").block_on(io)
    }

    async fn call<R: Versioned>(
        &self,
        broker: Option<&Broker>,
        requests: &impl Fn(i16) -> Vec<R>,
        deadline: Instant,
    ) -> CallResult<R> {
        if Instant::now() >= deadline {
            return Err(unreachable("no answer in time"));
        }
        let Some(link) = self.take(broker) else { return self.send_on_new(broker, requests, deadline).await };
        let mut on_idle = pin!(self.send(link, requests, deadline).fuse());
        let outcome = match broker {
            Some(_) => Some((&mut on_idle).await),
            None => timeout(HEDGE_AFTER, &mut on_idle).await.ok(),
        };
        // The broker may have closed the idle connection.
        if let Some(outcome) = outcome.filter(|outcome| !is_unreachable(outcome) || Instant::now() >= deadline) {
            return outcome;
        }
        let on_new = tokio::select! {
            Ok(outcome) = &mut on_idle => Ok(outcome),
            outcome = self.send_on_new(broker, requests, deadline) => outcome,
        };
        match on_new {
            Err(error) if !on_idle.is_terminated() => on_idle.await.map_err(|_| error),
            outcome => outcome,
        }
    }

    /// The most recent idle connection to a broker, or to any.
    fn take(&self, broker: Option<&Broker>) -> Option<Link> {
        let (mut idle, now) = (self.idle.lock(), Instant::now());
        idle.retain(|(since, _)| now.duration_since(*since) < self.settings.idle_max);
        let index = idle.iter().rposition(|(_, link)| broker.is_none_or(|broker| broker.address == link.address))?;
        Some(idle.remove(index).1)
    }

    /// Keeps the connection only after all answers: a late one would be taken for the answer to the next request.
    async fn send<R: Versioned>(
        &self,
        mut link: Link,
        requests: &impl Fn(i16) -> Vec<R>,
        deadline: Instant,
    ) -> CallResult<R> {
        let exchange = async {
            let version = link.versions.of::<R>()?;
            Ok((link.request_all(&requests(version), &self.settings).await?, version))
        };
        let outcome = timeout_at(deadline, exchange).await.unwrap_or_else(|_| Err(unreachable("no answer in time")));
        let mut idle = self.idle.lock();
        match outcome {
            Err(error) if error.kind != ErrorKind::Unsupported => {
                idle.retain(|(_, other)| other.address != link.address);
                return Err(error.context(link.address));
            }
            _ if idle.iter().filter(|(_, other)| other.address == link.address).count() >= IDLE_MAX => {}
            _ => idle.push((Instant::now(), link)),
        }
        outcome
    }

    async fn send_on_new<R: Versioned>(
        &self,
        broker: Option<&Broker>,
        requests: &impl Fn(i16) -> Vec<R>,
        deadline: Instant,
    ) -> CallResult<R> {
        let time = deadline.saturating_duration_since(Instant::now());
        let link = self.connect(broker, deadline).await?;
        let deadline = if self.connects_slowly.load(Ordering::Relaxed) { Instant::now() + time } else { deadline };
        let address = link.address.clone();
        let outcome = self.send(link, requests, deadline).await;
        if is_unreachable(&outcome) {
            Link::check_sasl_required(&address, deadline, &self.settings).await?;
        }
        outcome
    }

    async fn connect(&self, broker: Option<&Broker>, deadline: Instant) -> Result<Link, Error> {
        if let Some(sasl) = &self.settings.sasl {
            sasl.prefetch_token().await?;
        }
        let key = broker.map(|broker| broker.address.clone());
        let retries = match self.failures.lock().get_mut(&key) {
            Some(failure) if Instant::now() < failure.retry_at => return Err(failure.error.clone()),
            Some(failure) => {
                // This attempt can be cancelled.
                failure.retry_at = Instant::now() + HEDGE_AFTER;
                failure.retries.saturating_add(1)
            }
            None => 0,
        };
        let is_slow = self.connects_slowly.load(Ordering::Relaxed);
        let link =
            self.open(broker, if is_slow { Instant::now() + self.settings.connect_timeout } else { deadline }).await;
        // A quick failure at one broker says nothing about the others.
        if link.is_ok() || Instant::now() >= deadline {
            self.connects_slowly.store(Instant::now() >= deadline, Ordering::Relaxed);
        }
        let mut failures = self.failures.lock();
        match &link {
            Ok(_) => failures.remove(&key),
            Err(error) => {
                let retry_at =
                    Instant::now() + self.settings.reconnect_backoff.jittered(retries, std::ptr::from_ref(self));
                failures.insert(key, Failure { error: error.clone(), retries, retry_at })
            }
        };
        link
    }

    /// Connects to a broker, or else to the first that answers of `bootstrap.servers` and the known brokers.
    async fn open(&self, broker: Option<&Broker>, deadline: Instant) -> Result<Link, Error> {
        let link = match broker {
            Some(broker) => Link::open(&broker.address, deadline, &self.settings).await,
            None => {
                let (bootstrap, brokers) = (&self.settings.bootstrap, self.brokers());
                let address =
                    brokers.values().map(|broker| &broker.address).filter(|address| !bootstrap.contains(address));
                let addresses: Vec<_> = bootstrap.iter().chain(address).cloned().collect();
                Link::open_any(&addresses, deadline, &self.settings).await
            }
        };
        link.map_err(|error| match broker {
            _ if error.kind != ErrorKind::Unreachable => error,
            Some(Broker { id, .. }) => unreachable(format_args!("broker {id} advertises {error}{ADVERTISED_REMEDY}")),
            None => unreachable(format_args!("{error}{BOOTSTRAP_REMEDY}")),
        })
    }
}

impl Drop for Pool {
    fn drop(&mut self) {
        // Does not wait for a name server.
        if let Some(runtime) = self.runtime.take() {
            runtime.shutdown_background();
        }
    }
}

impl Broker {
    pub fn new(id: BrokerId, host: &StrBytes, port: i32) -> Self {
        Self { id: id.0, address: Address { host: host.to_string(), port: port.try_into().unwrap_or_default() } }
    }
}

/// A map that is emptied every `CACHED_FOR`, which also bounds its size.
pub(super) struct Cache<K, V> {
    emptied: Mutex<Instant>,
    entries: Mutex<HashMap<K, V>>,
}

impl<K, V> Default for Cache<K, V> {
    fn default() -> Self {
        Self { emptied: Mutex::new(Instant::now()), entries: Mutex::default() }
    }
}

impl<K, V> Cache<K, V> {
    pub fn lock(&self) -> MutexGuard<'_, HashMap<K, V>> {
        let (mut emptied, mut entries) = (self.emptied.lock(), self.entries.lock());
        if emptied.elapsed() >= CACHED_FOR {
            (*emptied, *entries) = (Instant::now(), HashMap::new());
        }
        entries
    }
}

pub(super) fn is_unreachable<T>(result: &Result<T, Error>) -> bool {
    result.as_ref().is_err_and(|error| error.kind == ErrorKind::Unreachable)
}
