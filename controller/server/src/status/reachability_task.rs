//! Checks at intervals whether the clusters and the other controllers respond, so that neither a scrape nor `status`
//! waits for a lost cluster. Only metrics need the result for controllers.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use common::config::ClusterConfig;
use common::scrape;
use futures_util::future::join_all;
use leader::clusters::{ClusterAccess, KafkaThreads, Pools};
use leader::{LeaderHandle, catch_panic};
use tokio::sync::watch;
use tokio::time::sleep;

use crate::base::reachability::{Reachability, Responses};
use crate::base::{Leadership, Server};
use crate::views;

/// The pause between two rounds of requests.
const INTERVAL: Duration = Duration::from_secs(5);

/// Keeps the responses current. A cluster that does not respond does not delay the news about controllers.
pub async fn run(server: &Server, Leadership { handle, responses, .. }: &Leadership) -> ! {
    tokio::select! {
        never = poll_controllers(server, responses), if scrape::is_served() => never,
        never = poll_clusters(server.probes.access(), handle, responses) => never,
    }
}

async fn poll_controllers(server: &Server, responses: &watch::Sender<Responses>) -> ! {
    loop {
        let controllers = views::controllers::all(server).await;
        responses.send_modify(|responses| responses.controllers = Some(controllers));
        sleep(INTERVAL).await;
    }
}

async fn poll_clusters(
    access: Arc<dyn ClusterAccess>,
    handle: &LeaderHandle,
    responses: &watch::Sender<Responses>,
) -> ! {
    let threads = KafkaThreads::new(access);
    let mut clients = BTreeMap::new();
    loop {
        let clusters = handle.state().clusters().clone();
        responses.send_modify(|responses| responses.clusters.retain(|name, _| clusters.contains_key(name)));
        let round = clusters.into_iter().map(|(name, cluster)| {
            let mut client = clients.remove(&name).unwrap_or_else(|| threads.pools());
            async move {
                let response = catch_panic(reach(handle, &mut client, &cluster)).await;
                responses.send_modify(|responses| match response {
                    Ok(reachability) => responses.note(name.clone(), reachability),
                    // A panic says nothing about the cluster.
                    Err(_) => _ = responses.clusters.remove(&name),
                });
                (name, client)
            }
        });
        let polled = join_all(round).await;
        clients = polled.into_iter().collect();
        sleep(INTERVAL).await;
    }
}

/// The client is kept while it works, so that a round needs no new login.
async fn reach(handle: &LeaderHandle, client: &mut Pools<1>, config: &ClusterConfig) -> Reachability {
    let response = client.run(
        [config],
        |_| (),
        |[cluster]| Ok((cluster.admin().check_brokers()?, cluster.admin().last_identity())),
    );
    match response.await {
        Ok((problem, identity)) => {
            if let Some(identity) = identity {
                handle.identify_cluster(config, identity).await;
            }
            if problem.is_some() { Reachability::SomeBrokers } else { Reachability::AllBrokers }
        }
        Err(error) => {
            client.release();
            Reachability::NoBroker(error)
        }
    }
}
