//! Keeps the clients of this controller and the table in agreement about who the clusters are.

use std::sync::Arc;

use common::config::ClusterConfig;
use common::known_clusters::ClusterIdentity;
use model::table::Command;
use tracing::debug;

use super::ClusterAccess;
use crate::LeaderHandle;
use crate::base::tasks::End;

impl LeaderHandle {
    /// Stores who has responded at the address of a cluster, if that is news. A failure costs only time, because the
    /// leader probes each cluster at intervals.
    pub async fn identify_cluster(&self, config: &ClusterConfig, found: ClusterIdentity) {
        let cluster = &config.name;
        let identity = found.bounded();
        let is_news = {
            let state = self.state();
            let is_current = state.clusters().get(cluster) == Some(config);
            is_current && !state.identities().get(cluster).is_some_and(|known| known.covers(&identity))
        };
        if is_news
            && let Err(error) =
                self.context.propose(Command::IdentifyCluster { cluster: cluster.clone(), identity }).await
        {
            debug!(%cluster, %error, "the identity of the cluster is not stored");
        }
    }
}

/// Gives the clients the identities of the table at once, and again after each change.
pub(crate) fn follow(
    handle: &LeaderHandle,
    access: Arc<dyn ClusterAccess>,
) -> impl Future<Output = Option<End>> + use<> {
    let log = handle.context.log.clone();
    let mut revisions = log.revisions();
    let update = move || access.set_known_clusters(&log.read().known_clusters());
    update();
    async move {
        while revisions.changed().await.is_ok() {
            update();
        }
        Some(End::NotLeader)
    }
}
