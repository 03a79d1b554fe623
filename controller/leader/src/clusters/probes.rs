//! Sends requests to Kafka clusters while an operator waits, with short timeouts.
//!
//! A timeout counts from the last response, so a large route far away gets the time that it needs. It counts from the
//! start for optional information, for a lost cluster, and once a broker has failed to respond.

use std::collections::BTreeMap;
use std::sync::{Arc, Weak};
use std::time::Duration;

use common::blocking::call;
use common::by_side::BySide;
use common::config::ClusterConfig;
use common::ids::ClusterName;
use kafka_core::client::admin::ClusterAdmin;
use kafka_core::error::{Error, ErrorKind};
use kafka_registry::Registries;
use parking_lot::Mutex;
use tokio::sync::Semaphore;
use tokio::time::{Instant, sleep, timeout};

use super::shared_admins::SharedAdmins;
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

type Threads = Arc<Mutex<BTreeMap<ClusterName, Arc<Semaphore>>>>;

#[derive(Clone)]
pub struct Probes {
    clusters: Arc<dyn ClusterAccess>,
    threads: Threads,
    /// For `send_to_both`, whose requests can read records for seconds. They must not delay the short ones.
    reading_threads: Threads,
    /// For `send_to_registry`. A registry that hangs must not delay requests to brokers.
    registry_threads: Threads,
    /// A cluster that is waited for only briefly.
    lost: Option<ClusterName>,
}

impl Probes {
    pub fn new(clusters: Arc<dyn ClusterAccess>) -> Self {
        Self {
            clusters,
            threads: Arc::default(),
            reading_threads: Arc::default(),
            registry_threads: Arc::default(),
            lost: None,
        }
    }

    /// The same probes for an operator who has declared a cluster lost.
    pub fn without_waiting_for(&self, cluster: ClusterName) -> Self {
        Self { lost: Some(cluster), ..self.clone() }
    }

    /// The same probes with one client for each cluster. A new client needs several round trips to connect and to
    /// find leaders.
    pub fn with_shared_admins(&self) -> Self {
        Self { clusters: Arc::new(SharedAdmins::new(self.access())), ..self.clone() }
    }

    pub fn has_lost_cluster(&self) -> bool {
        self.lost.is_some()
    }

    fn threads_of(&self, cluster: &ClusterName) -> Arc<Semaphore> {
        let mut threads = self.threads.lock();
        threads.retain(|_, semaphore| Arc::strong_count(semaphore) > 1);
        threads.entry(cluster.clone()).or_insert_with(|| Arc::new(Semaphore::new(REQUESTS_MAX))).clone()
    }

    /// For probes that need further clients.
    pub fn access(&self) -> Arc<dyn ClusterAccess> {
        self.clusters.clone()
    }

    /// Sends requests to both clusters of a route.
    pub async fn send_to_both<T: Send + 'static>(
        &self,
        BySide { source, target }: BySide<ClusterConfig>,
        max_wait: Duration,
        request: impl FnOnce(&dyn ClusterAdmin, &dyn ClusterAdmin) -> Result<T, Error> + Send + 'static,
    ) -> Result<T, Error> {
        let clusters = self.clusters.clone();
        let probes = Self { threads: self.reading_threads.clone(), ..self.clone() };
        let admins = UsedAdmins::default();
        let used = admins.clone();
        let with_target = move |source: &dyn ClusterAdmin| {
            let target = clusters.admin(&target)?;
            used.add(&target);
            request(source, &*target)
        };
        probes.send_with(source, max_wait, admins, with_target).await
    }

    /// Sends requests to the schema registry of a cluster.
    pub async fn send_to_registry<T: Send + 'static>(
        &self,
        cluster: &ClusterName,
        request: impl FnOnce(&dyn ClusterAccess) -> Result<T, Error> + Send + 'static,
    ) -> Result<T, Error> {
        self.run_on_registry_thread(cluster, TIMEOUT, request).await
    }

    /// Sends requests to both schema registries of a route with this target.
    pub async fn send_to_registries<T: Send + 'static>(
        &self,
        registries: Registries,
        target: &ClusterName,
        max_wait: Duration,
        request: impl FnOnce(&Registries) -> Result<T, Error> + Send + 'static,
    ) -> Result<T, Error> {
        self.run_on_registry_thread(target, max_wait, move |_| request(&registries)).await
    }

    async fn run_on_registry_thread<T: Send + 'static>(
        &self,
        cluster: &ClusterName,
        max_wait: Duration,
        request: impl FnOnce(&dyn ClusterAccess) -> Result<T, Error> + Send + 'static,
    ) -> Result<T, Error> {
        let threads = Self { threads: self.registry_threads.clone(), ..self.clone() }.threads_of(cluster);
        let access = self.access();
        let response = async {
            let permit = threads.acquire_owned().await.expect("it is never closed");
            call(&*self.clusters, move || (request(&*access), permit)).await
        };
        match timeout(max_wait, response).await {
            Ok(Ok((result, _permit))) => result,
            Ok(Err(panicked)) => Err(Error::new(ErrorKind::Other, panicked)),
            Err(_) => Err(Error::new(
                ErrorKind::Unreachable,
                format_args!("a schema registry has not responded within {max_wait:.0?}"),
            )),
        }
    }

    /// Sends a request to one cluster.
    pub async fn send<T: Send + 'static>(
        &self,
        cluster: ClusterConfig,
        max_wait: Duration,
        request: impl FnOnce(&dyn ClusterAdmin) -> Result<T, Error> + Send + 'static,
    ) -> Result<T, Error> {
        self.send_with(cluster, max_wait, UsedAdmins::default(), request).await
    }

    async fn send_with<T: Send + 'static>(
        &self,
        cluster: ClusterConfig,
        max_wait: Duration,
        admins: UsedAdmins,
        request: impl FnOnce(&dyn ClusterAdmin) -> Result<T, Error> + Send + 'static,
    ) -> Result<T, Error> {
        let used = admins.clone();
        let clusters = self.clusters.clone();
        let threads = self.threads_of(&cluster.name);
        let max_wait = if self.lost.as_ref() == Some(&cluster.name) { max_wait.min(BRIEFLY) } else { max_wait };
        let response = async move {
            let permit = threads.acquire_owned().await.expect("it is never closed");
            let access = clusters.clone();
            let sending = call(&*clusters, move || {
                let admin = access.admin(&cluster)?;
                used.add(&admin);
                Ok((request(admin.as_ref()), admin, permit))
            });
            let failed = |error| Err(Error::new(ErrorKind::Other, format_args!("asking: {error}")));
            let (response, admin, permit) = sending.await.unwrap_or_else(failed)?;
            // The end of a client can take seconds, for example while a name server does not respond.
            drop(clusters.run(Box::new(move || drop((admin, permit)))));
            response
        };
        tokio::select! {
            biased;
            result = response => result,
            limit = expired(max_wait, move || admins.time_since_response()) => {
                Err(Error::new(ErrorKind::Unreachable, format_args!("no response within {limit:?}")))
            }
        }
    }
}

/// The clients of one probe. Clones share the list.
#[derive(Clone, Default)]
struct UsedAdmins(Arc<Mutex<Vec<Weak<dyn ClusterAdmin>>>>);

impl UsedAdmins {
    fn add(&self, admin: &Arc<dyn ClusterAdmin>) {
        self.0.lock().push(Arc::downgrade(admin));
    }

    fn time_since_response(&self) -> Option<Duration> {
        self.0.lock().iter().filter_map(|admin| admin.upgrade()?.time_since_response()).min()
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
    use std::future;

    use common::blocking::{Blocking, Call, Made};
    use common::config::ClientProperties;
    use common::ids::ClusterName;
    use kafka_core::client::Clients;
    use kafka_core::client::offsets::OffsetStore;
    use kafka_core::fake::{FakeClients, FakeCluster};
    use parking_lot::Mutex;

    use super::*;

    /// Runs the first call, and keeps the others.
    struct Clusters {
        admin: Arc<dyn ClusterAdmin>,
        calls: Mutex<(bool, Vec<Call>)>,
    }

    impl Blocking for Clusters {
        fn run(&self, call: Call) -> Made {
            let mut calls = self.calls.lock();
            if std::mem::replace(&mut calls.0, true) {
                calls.1.push(call);
                return Box::pin(future::pending());
            }
            call();
            Box::pin(future::ready(()))
        }
    }

    impl ClusterAccess for Clusters {
        fn admin(&self, _: &ClusterConfig) -> Result<Arc<dyn ClusterAdmin>, Error> {
            Ok(self.admin.clone())
        }

        fn offset_store(&self, _: &ClusterConfig) -> Result<Box<dyn OffsetStore>, Error> {
            unreachable!("a probe reads no offsets")
        }

        fn fetch_client(
            &self,
            _: kafka_core::client::reader::ReadClusters<'_>,
        ) -> Result<Box<dyn kafka_core::client::batches::BatchClient>, Error> {
            unreachable!("a probe reads no batches")
        }

        fn batch_client(
            &self,
            _: &ClusterConfig,
            _: &ClusterConfig,
        ) -> Result<Box<dyn kafka_core::client::batches::BatchClient>, Error> {
            unreachable!("a probe reads no batches")
        }
    }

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
    async fn a_response_does_not_wait_for_the_end_of_the_client() {
        let cluster = ClusterConfig { name: ClusterName::new("c").unwrap(), properties: ClientProperties::default() };
        let clients = FakeClients::new([(cluster.name.clone(), FakeCluster::new("c"))]);
        let admin = Clients::admin(&clients, &cluster).unwrap();
        let probes = Probes::new(Arc::new(Clusters { admin: admin.clone(), calls: Mutex::default() }));
        let response = probes.send(cluster, TIMEOUT, |admin| admin.cluster_id()).await;
        assert_eq!(response, Ok(Some("c".to_owned())));
        assert_eq!(Arc::strong_count(&admin), 3, "the test, the clusters and a client that has not ended");
    }
}
