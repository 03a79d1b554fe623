//! What only a request can tell: whether the clusters and the other controllers answer. A scrape must not wait, and
//! neither must `status` for a lost cluster, so the leader asks at intervals. Only metrics need that for controllers.

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

use common::config::ClusterConfig;
use common::scrape;
use futures_util::future::join_all;
use tokio::sync::watch;
use tokio::time::sleep;

use super::admin;
use super::base::reachability::{Answers, Reachability};
use super::base::{Api, Leadership};
use crate::leader::clusters::{ClusterAccess, KafkaThreads, Pools};
use crate::leader::{LeaderHandle, catch_panic};

/// The pause between two rounds of requests.
const INTERVAL: Duration = Duration::from_secs(5);

/// Keeps the answers current. A cluster that does not respond does not delay the news about controllers.
pub async fn ask(api: &Api, Leadership { handle, answers, .. }: &Leadership) -> Infallible {
    tokio::select! {
        never = ask_controllers(api, answers), if scrape::is_served() => never,
        never = ask_clusters(api.probes.access(), handle, answers) => never,
    }
}

async fn ask_controllers(api: &Api, answers: &watch::Sender<Answers>) -> Infallible {
    loop {
        let controllers = admin::controllers::all(api).await;
        answers.send_modify(|answers| answers.controllers = Some(controllers));
        sleep(INTERVAL).await;
    }
}

async fn ask_clusters(
    access: Arc<dyn ClusterAccess>,
    handle: &LeaderHandle,
    answers: &watch::Sender<Answers>,
) -> Infallible {
    let threads = KafkaThreads::new(access);
    let mut clients = BTreeMap::new();
    loop {
        let clusters = handle.state().clusters().clone();
        answers.send_modify(|answers| answers.clusters.retain(|name, _| clusters.contains_key(name)));
        let round = clusters.into_iter().map(|(name, cluster)| {
            let mut client = clients.remove(&name).unwrap_or_else(|| threads.pools());
            async move {
                let response = catch_panic(reach(&mut client, &cluster)).await;
                answers.send_modify(|answers| match response {
                    Ok(reachability) => _ = answers.clusters.insert(name.clone(), reachability),
                    // A panic says nothing about the cluster.
                    Err(_) => _ = answers.clusters.remove(&name),
                });
                (name, client)
            }
        });
        let asked = join_all(round).await;
        clients = asked.into_iter().collect();
        sleep(INTERVAL).await;
    }
}

/// The client is kept while it works, so that a round needs no new login.
async fn reach(client: &mut Pools<1>, config: &ClusterConfig) -> Reachability {
    match client.run([config], |_| (), |[cluster]| cluster.admin().check_brokers()).await {
        Ok(None) => Reachability::AllBrokers,
        Ok(Some(_)) => Reachability::SomeBrokers,
        Err(error) => {
            client.release();
            Reachability::NoBroker(error)
        }
    }
}
