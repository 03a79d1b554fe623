//! Sends requests to Kafka clusters and schema registries while somebody waits, with short timeouts.
//!
//! A timeout counts from the last response, so a large route far away gets the time that it needs. It counts from the
//! start for optional information, for a lost cluster, and once a broker has failed to respond.
//!
//! Clones of a `Probes` share one admin client for each cluster, because a new client needs several round trips to connect
//! and to find leaders. A `Probes` serves one request of an operator, or one round of a task. So the next one reads the
//! secrets and certificates again, and inherits no leaders, addresses or connection failures. Only the
//! requests that switch many routes at once share their clients.

use std::collections::{BTreeMap, HashMap};
use std::hash::Hash;
use std::sync::{Arc, Weak};
use std::time::Duration;

use common::blocking::{Panicked, call};
use common::by_side::BySide;
use common::config::ClusterConfig;
use common::ids::{ClusterName, TopicName};
use kafka_core::client::admin::ClusterAdmin;
use kafka_core::error::{Error, ErrorKind};
use model::command_log::BoxFuture;
use parking_lot::Mutex;
use tokio::sync::Semaphore;
use tokio::time::{Instant, sleep, timeout};

use crate::base::coalesce::Coalesced;
use crate::base::type_map::TypeMap;
use crate::clusters::ClusterAccess;

/// How long an operator waits for a cluster. If a cluster does not respond, the search for the cause ends after 3 s.
pub const TIMEOUT: Duration = Duration::from_secs(4);

/// The timeout for optional information.
pub const BRIEFLY: Duration = Duration::from_secs(1);

/// How long clusters that keep responding may exceed a timeout.
const EXTENSION_MAX: Duration = Duration::from_secs(30);

/// The maximum number of concurrent requests to one cluster. After a timeout, the thread continues until its client times
/// out, so a limit for all clusters would let a lost one block the others.
const REQUESTS_MAX: usize = 16;

/// How long after its creation a running request passes its clients on: see `with_recent_clients`.
const RECENT: Duration = Duration::from_secs(1);

type Admins = Mutex<HashMap<ClusterConfig, Arc<dyn ClusterAdmin>>>;
/// The last clients of `with_recent_clients`, and when they were new.
type RecentAdmins = (Instant, Weak<Admins>);

#[derive(Clone)]
pub struct Probes {
    access: Arc<dyn ClusterAccess>,
    admins: Arc<Admins>,
    recent: Arc<Mutex<Option<RecentAdmins>>>,
    /// A `Coalesced` for each kind of request.
    coalesced: Arc<TypeMap>,
    threads: Arc<Mutex<BTreeMap<Queue, Arc<Semaphore>>>>,
    /// A cluster that is waited for only briefly.
    lost: Option<ClusterName>,
}

/// Each has `REQUESTS_MAX` threads.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
enum Queue {
    Brokers(ClusterName),
    /// By the source. These requests can read records for seconds, and must not delay the short ones.
    BothClusters(ClusterName),
    /// A registry that hangs must not delay requests to brokers.
    Registry(ClusterName),
}

impl Probes {
    pub fn new(access: Arc<dyn ClusterAccess>) -> Self {
        Self {
            access,
            admins: Arc::default(),
            recent: Arc::default(),
            coalesced: Arc::default(),
            threads: Arc::default(),
            lost: None,
        }
    }

    /// The probes for another request. They share no client with these.
    pub fn with_new_clients(&self) -> Self {
        Self { admins: Arc::default(), ..self.clone() }
    }

    /// The probes for one of many concurrent requests. They share the clients of one that has just begun and still runs.
    pub fn with_recent_clients(&self) -> Self {
        let mut recent = self.recent.lock();
        let running =
            recent.as_ref().filter(|(since, _)| since.elapsed() < RECENT).and_then(|(_, admins)| admins.upgrade());
        let admins = running.unwrap_or_else(|| {
            let admins = Arc::default();
            *recent = Some((Instant::now(), Arc::downgrade(&admins)));
            admins
        });
        Self { admins, ..self.clone() }
    }

    /// The same probes for an operator who has declared a cluster lost.
    pub fn without_waiting_for(&self, cluster: ClusterName) -> Self {
        Self { lost: Some(cluster), ..self.clone() }
    }

    pub fn has_lost_cluster(&self) -> bool {
        self.lost.is_some()
    }

    /// For probes that need further clients.
    pub fn access(&self) -> Arc<dyn ClusterAccess> {
        self.access.clone()
    }

    /// Sends requests to one cluster.
    pub async fn send<T: Send + 'static>(
        &self,
        cluster: ClusterConfig,
        max_wait: Duration,
        request: impl FnOnce(&dyn ClusterAdmin) -> Result<T, Error> + Send + 'static,
    ) -> Result<T, Error> {
        let (probes, config) = (self.clone(), cluster.clone());
        let response = self.run(Queue::Brokers(cluster.name.clone()), move || request(&*probes.admin(&config)?));
        self.wait_for(response, &[cluster], max_wait).await
    }

    /// Like `send`, for requests about a whole cluster. Concurrent callers with the same key and type of result share them.
    /// The result is never older than the call.
    pub async fn send_coalesced<K: Eq + Hash + Send + 'static, T: Send + Sync + 'static>(
        &self,
        cluster: ClusterConfig,
        key: K,
        max_wait: Duration,
        request: impl FnOnce(&dyn ClusterAdmin) -> Result<T, Error> + Send + 'static,
    ) -> Result<Arc<T>, Error> {
        let (probes, config) = (self.clone(), cluster.clone());
        let own =
            self.run(Queue::Brokers(cluster.name.clone()), move || request(&*probes.admin(&config)?).map(Arc::new));
        let coalesced =
            self.coalesced.get_or_default::<Coalesced<(ClusterConfig, Duration, K), Result<Arc<T>, Error>>>();
        // Only the caller that sends the requests sees their responses, so its timeout decides for all.
        let key = (cluster.clone(), self.max_wait_for(&cluster, max_wait), key);
        coalesced.run(key, self.wait_for(own, &[cluster], max_wait)).await
    }

    /// The topics of a cluster, with their partition counts.
    pub async fn topics(
        &self,
        cluster: ClusterConfig,
        max_wait: Duration,
    ) -> Result<Arc<BTreeMap<TopicName, u32>>, Error> {
        self.send_coalesced(cluster, (), max_wait, |admin| admin.topics()).await
    }

    /// Sends requests to both clusters of a route.
    pub async fn send_to_both<T: Send + 'static>(
        &self,
        clusters: BySide<ClusterConfig>,
        max_wait: Duration,
        request: impl FnOnce(&dyn ClusterAdmin, &dyn ClusterAdmin) -> Result<T, Error> + Send + 'static,
    ) -> Result<T, Error> {
        let probes = self.clone();
        let BySide { source, target } = clusters.clone();
        let queue = Queue::BothClusters(source.name.clone());
        let response = self.run(queue, move || request(&*probes.admin(&source)?, &*probes.admin(&target)?));
        self.wait_for(response, &[clusters.source, clusters.target], max_wait).await
    }

    /// Sends requests to the schema registry of a cluster. For both registries of a route, `cluster` is the target.
    pub async fn send_to_registry<T: Send + 'static>(
        &self,
        cluster: &ClusterName,
        max_wait: Duration,
        request: impl FnOnce(&dyn ClusterAccess) -> Result<T, Error> + Send + 'static,
    ) -> Result<T, Error> {
        let access = self.access();
        let response = self.run(Queue::Registry(cluster.clone()), move || request(&*access));
        timeout(max_wait, response).await.unwrap_or_else(|_| {
            let silence = format!("a schema registry has not responded within {max_wait:.0?}");
            Err(Error::new(ErrorKind::Unreachable, silence))
        })
    }

    /// Blocks.
    fn admin(&self, cluster: &ClusterConfig) -> Result<Arc<dyn ClusterAdmin>, Error> {
        if let Some(admin) = self.admins.lock().get(cluster) {
            return Ok(admin.clone());
        }
        // Without the lock, because it reads files.
        let admin = self.access.admin(cluster)?;
        Ok(self.admins.lock().entry(cluster.clone()).or_insert(admin).clone())
    }

    /// The thread stays taken until `request` returns, also if the caller has stopped waiting.
    ///
    /// It is boxed, because a request can own a whole view of a route, and each enclosing future would hold it again.
    fn run<T: Send + 'static>(
        &self,
        queue: Queue,
        request: impl FnOnce() -> Result<T, Error> + Send + 'static,
    ) -> BoxFuture<'_, Result<T, Error>> {
        Box::pin(async move {
            let permit = self.threads_of(queue).acquire_owned().await.expect("it is never closed");
            let response = call(&*self.access, move || {
                let _permit = permit;
                request()
            });
            response.await.unwrap_or_else(|Panicked| Err(Error::new(ErrorKind::Other, Panicked)))
        })
    }

    fn threads_of(&self, queue: Queue) -> Arc<Semaphore> {
        let mut threads = self.threads.lock();
        threads.retain(|_, semaphore| Arc::strong_count(semaphore) > 1);
        threads.entry(queue).or_insert_with(|| Arc::new(Semaphore::new(REQUESTS_MAX))).clone()
    }

    fn max_wait_for(&self, cluster: &ClusterConfig, max_wait: Duration) -> Duration {
        if self.lost.as_ref() == Some(&cluster.name) { max_wait.min(BRIEFLY) } else { max_wait }
    }

    /// Waits as long as one of the clusters keeps responding, unless the first one is lost.
    async fn wait_for<T>(
        &self,
        response: impl Future<Output = Result<T, Error>>,
        clusters: &[ClusterConfig],
        max_wait: Duration,
    ) -> Result<T, Error> {
        let max_wait = self.max_wait_for(&clusters[0], max_wait);
        let time_since_response = || {
            let admins = self.admins.lock();
            clusters.iter().filter_map(|cluster| admins.get(cluster)?.time_since_response()).min()
        };
        tokio::select! {
            biased;
            result = response => result,
            limit = expired(max_wait, time_since_response) => {
                Err(Error::new(ErrorKind::Unreachable, format_args!("no response within {limit:?}")))
            }
        }
    }
}

/// Waits until a probe has timed out. Returns the limit that it has exceeded.
async fn expired(max_wait: Duration, time_since_response: impl Fn() -> Option<Duration>) -> Duration {
    sleep(max_wait).await;
    if max_wait <= BRIEFLY {
        return max_wait;
    }
    let deadline = Instant::now() + EXTENSION_MAX;
    while Instant::now() < deadline {
        let Some(silence) = time_since_response().filter(|silence| *silence < max_wait) else { return max_wait };
        sleep((max_wait - silence).min(deadline.saturating_duration_since(Instant::now()))).await;
    }
    max_wait + EXTENSION_MAX
}

#[cfg(test)]
mod tests {
    use common::config::ClientProperties;
    use kafka_core::fake::{FakeClients, FakeCluster};

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_timeout_counts_from_the_last_response_unless_it_is_brief() {
        for (max_wait, responding_seconds, expected_seconds) in
            [(TIMEOUT, None, 4), (TIMEOUT, Some(9), 13), (TIMEOUT, Some(100), 34), (BRIEFLY, Some(100), 1)]
        {
            let started_at = Instant::now();
            let silence = |seconds: u64| started_at.elapsed().saturating_sub(Duration::from_secs(seconds));
            expired(max_wait, || responding_seconds.map(silence)).await;
            assert_eq!(started_at.elapsed().as_secs(), expected_seconds);
        }
    }

    #[tokio::test]
    async fn concurrent_switches_share_a_client_and_their_requests_about_a_cluster() {
        let cluster = ClusterConfig { name: ClusterName::new("c").unwrap(), properties: ClientProperties::default() };
        let probes = Probes::new(Arc::new(FakeClients::new([(cluster.name.clone(), FakeCluster::new("c"))])));
        let switches = Vec::from_iter((0..1_000).map(|_| probes.with_recent_clients()));
        assert!(Arc::ptr_eq(&switches[0].admins, &switches[1].admins));

        let requests = Arc::new(Mutex::new(0));
        let send = async |probes: &Probes| {
            let requests = requests.clone();
            let request = move |admin: &dyn ClusterAdmin| {
                *requests.lock() += 1;
                admin.cluster_id()
            };
            assert_eq!(
                *probes.send_coalesced(cluster.clone(), (), TIMEOUT, request).await.unwrap(),
                Some("c".to_owned())
            );
        };
        futures_util::future::join_all(switches.iter().map(send)).await;
        let count = *requests.lock();
        assert!(count < 100, "{count} requests");
        send(&switches[0]).await;
        assert_eq!(*requests.lock(), count + 1, "a later call gets no earlier response");

        drop(switches);
        assert!(probes.with_recent_clients().admins.lock().is_empty(), "the clients end with their requests");
    }

    #[tokio::test]
    async fn a_client_serves_one_request_and_one_configuration() {
        let cluster = ClusterConfig { name: ClusterName::new("c").unwrap(), properties: ClientProperties::default() };
        let probes = Probes::new(Arc::new(FakeClients::new([(cluster.name.clone(), FakeCluster::new("c"))])));
        let response = probes.send(cluster.clone(), TIMEOUT, |admin| admin.cluster_id()).await;
        assert_eq!(response, Ok(Some("c".to_owned())));

        let first = probes.admin(&cluster).unwrap();
        let is_first = |probes: Probes, cluster| Arc::ptr_eq(&first, &probes.admin(cluster).unwrap());
        let mut moved = cluster.clone();
        moved.properties.0.insert("bootstrap.servers".to_owned(), "other:9092".to_owned());
        assert!(is_first(probes.clone(), &cluster));
        assert!(!is_first(probes.clone(), &moved));
        assert!(!is_first(probes.with_new_clients(), &cluster));
    }
}
