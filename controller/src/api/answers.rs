//! What only a request can tell: whether the clusters and the other controllers answer. `status` and `cluster list` ask when
//! they are called. A scrape must not wait, so for metrics the leader asks at intervals.

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

use common::config::ClusterConfig;
use common::ids::ClusterName;
use futures_util::future::join_all;
use kafka::error::Error;
use proto::v1;
use tokio::sync::watch;
use tokio::time::sleep;

use super::admin;
use super::base::Api;
use crate::leader::LeaderHandle;
use crate::leader::clusters::{ClusterAccess, KafkaThreads, Pools};

/// The pause between two rounds of requests.
const INTERVAL: Duration = Duration::from_secs(5);

/// The latest answers of one leadership. What was not asked yet is missing.
#[derive(Clone, Default)]
pub struct Answers {
    pub controllers: Option<Vec<v1::Controller>>,
    /// Whether all brokers of each cluster can be reached.
    pub clusters: BTreeMap<ClusterName, Result<(), Error>>,
}

/// Keeps the answers current. A cluster that does not answer does not delay the news about controllers.
pub async fn ask(api: &Api, handle: &LeaderHandle, answers: &watch::Sender<Answers>) -> Infallible {
    tokio::select! {
        never = ask_controllers(api, answers) => never,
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
                let answer = reach(&mut client, &cluster).await;
                answers.send_modify(|answers| _ = answers.clusters.insert(name.clone(), answer));
                (name, client)
            }
        });
        let asked = join_all(round).await;
        clients = asked.into_iter().collect();
        sleep(INTERVAL).await;
    }
}

/// The client is kept while it works, so that a round needs no new login.
async fn reach(client: &mut Pools<1>, config: &ClusterConfig) -> Result<(), Error> {
    let answer = client.run([config], |_| (), |[cluster]| cluster.admin().check_brokers()?.map_or(Ok(()), Err)).await;
    answer.inspect_err(|_| client.release())
}
