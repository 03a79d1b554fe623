use std::sync::Arc;
use std::time::Duration;

use common::blocking::{Blocking, Call, Made};
use common::config::{ClientProperties, ClusterConfig};
use common::ids::TopicName;
use futures_util::future::join_all;
use kafka_core::client::admin::ClusterAdmin;
use kafka_core::client::batches::BatchClient;
use kafka_core::client::offsets::OffsetStore;
use kafka_core::client::reader::ReadClusters;
use kafka_core::error::Error;
use kafka_core::fake::{FakeClients, FakeCluster};
use parking_lot::Mutex;
use tokio::time::{Instant, sleep};

use super::pool::{POOL_THREADS_MAX, REUSE_MAX};
use super::{ClusterAccess, KafkaThreads, Pools};
use crate::fixtures::topic;

/// One cluster under any name. Each call takes `latency`.
struct Slow {
    clients: FakeClients,
    latency: Duration,
    /// The names for which a client was created.
    created: Mutex<Vec<String>>,
}

impl Blocking for Slow {
    fn run(&self, call: Call) -> Made {
        let latency = self.latency;
        Box::pin(async move {
            sleep(latency).await;
            call();
        })
    }
}

impl ClusterAccess for Slow {
    fn admin(&self, cluster: &ClusterConfig) -> Result<Arc<dyn ClusterAdmin>, Error> {
        self.created.lock().push(cluster.name.to_string());
        self.clients.admin(&config("a"))
    }

    fn offset_store(&self, _: &ClusterConfig) -> Result<Box<dyn OffsetStore>, Error> {
        unreachable!("the tests read no offsets")
    }

    fn fetch_client(&self, _: ReadClusters<'_>) -> Result<Box<dyn BatchClient>, Error> {
        unreachable!("the tests read no batches")
    }

    fn batch_client(&self, _: &ClusterConfig, _: &ClusterConfig) -> Result<Box<dyn BatchClient>, Error> {
        unreachable!("the tests read no batches")
    }
}

fn config(name: &str) -> ClusterConfig {
    ClusterConfig { name: name.parse().unwrap(), properties: ClientProperties::default() }
}

fn pools(latency: Duration) -> (Pools<1>, FakeCluster, Arc<Slow>) {
    let cluster = FakeCluster::new("a");
    let clients = FakeClients::new([(config("a").name, cluster.clone())]);
    let access = Arc::new(Slow { clients, latency, created: Mutex::default() });
    (KafkaThreads::new(access.clone()).pools(), cluster, access)
}

/// A route describes its own topic, and then creates all topics. Returns whether its topic was in the response.
async fn describe(mut pools: Pools<1>, cluster: &FakeCluster, own: &TopicName, all: &[TopicName]) -> bool {
    let (cluster, expected, own, all) = (cluster.clone(), own.clone(), own.clone(), all.to_vec());
    let config = config("a");
    let exists = pools.run(
        [&config],
        |[of_cluster]| of_cluster.descriptions.extend([expected]),
        move |[shared]| {
            let exists = shared.describe_topics(&[own])?[0].is_ok();
            for name in all.iter().filter(|name| cluster.topic_id(name.as_str()).is_none()) {
                cluster.create_topic(name.as_str(), 1);
            }
            Ok(exists)
        },
    );
    exists.await.unwrap()
}

fn topics(count: usize) -> Vec<TopicName> {
    (0..count).map(|number| topic(&format!("t{number}"))).collect()
}

#[tokio::test(start_paused = true)]
async fn one_client_and_one_request_serve_a_round_and_the_next_round_asks_again() {
    let ((pools, cluster, access), all) = (pools(Duration::from_millis(1)), topics(200));
    let round = || join_all(all.iter().map(|own| describe(pools.clone(), &cluster, own, &all)));
    assert_eq!(round().await, [false; 200], "the request of the first route was for all topics");
    assert_eq!(*access.created.lock(), ["a"]);
    assert_eq!(round().await, [true; 200]);
}

#[tokio::test(start_paused = true)]
async fn a_route_gets_no_response_from_before_its_call() {
    let ((pools, cluster, _), all) = (pools(Duration::from_millis(100)), topics(3 * POOL_THREADS_MAX));
    let round = join_all(all.iter().map(|own| describe(pools.clone(), &cluster, own, &all)));
    let late = async {
        sleep(Duration::from_millis(150)).await;
        describe(pools.clone(), &cluster, &all[0], &all).await
    };
    let (round, late) = tokio::join!(round, late);
    assert!(!round.contains(&true) && late, "{round:?} {late}");
}

#[tokio::test(start_paused = true)]
async fn a_route_that_waits_long_for_a_thread_gets_new_responses() {
    let ((pools, cluster, _), all) = (pools(2 * REUSE_MAX), topics(POOL_THREADS_MAX + 1));
    let exist = join_all(all.iter().map(|own| describe(pools.clone(), &cluster, own, &all))).await;
    assert_eq!(exist.iter().filter(|exists| **exists).count(), 1, "{exist:?}");
}

#[tokio::test(start_paused = true)]
async fn a_busy_pool_delays_no_other_cluster() {
    let ((pools, ..), begun) = (pools(Duration::from_secs(10)), Instant::now());
    let finish = async |name| {
        pools.clone().run([&config(name)], |_| (), |_| Ok(())).await.unwrap();
        begun.elapsed().as_secs()
    };
    let (busy, other) = tokio::join!(join_all((0..5 * POOL_THREADS_MAX).map(|_| finish("a"))), finish("b"));
    assert_eq!((busy.into_iter().max(), other), (Some(50), 10));
}

#[tokio::test(start_paused = true)]
async fn routes_that_were_slow_leave_threads_for_the_others() {
    let (pools, ..) = pools(Duration::from_secs(10));
    let run = async |mut pools: Pools<1>| {
        let begun = Instant::now();
        pools.run([&config("a")], |_| (), |_| Ok(())).await.unwrap();
        (pools, begun.elapsed().as_secs())
    };
    let slow = join_all((0..2 * POOL_THREADS_MAX).map(|_| run(pools.clone()))).await;
    let (_, (_, other)) = tokio::join!(join_all(slow.into_iter().map(|(pools, _)| run(pools))), run(pools.clone()));
    assert_eq!(other, 10);
}

#[tokio::test(start_paused = true)]
async fn routes_that_finish_at_different_times_wake_together() {
    let ((pools, ..), begun, second) = (pools(Duration::ZERO), Instant::now(), Duration::from_secs(1));
    for (rest, tick) in [(0, 3), (0, 3), (1, 6), (0, 6)] {
        assert_eq!(pools.next_tick(3 * second, rest * second), begun + tick * second);
        sleep(second).await;
    }
}
