//! Waits for a new result of one of the leader's tasks: longer if both clusters respond, as a large route needs.

use std::time::Duration;

use common::config::ClusterConfig;
use common::ids::RouteName;
use tokio::time::{Instant, sleep, sleep_until};

use crate::api::base::errors::ApiError;
use crate::api::base::probes::{BRIEFLY, TIMEOUT};
use crate::api::base::{Api, lookup};

/// Earlier CLIs wait ten seconds for a response.
const RESPONDING_TIMEOUT: Duration = Duration::from_secs(8);

/// `None` after the timeout, or if the task has no result.
pub async fn wait<T>(api: &Api, route: &RouteName, result: impl Future<Output = Option<T>>) -> Option<T> {
    tokio::select! {
        biased;
        result = result => result,
        () = expired(api, route) => None,
    }
}

async fn expired(api: &Api, route: &RouteName) {
    let started_at = Instant::now();
    sleep(BRIEFLY).await;
    if api.probes.has_lost_cluster() {
        return;
    }
    let Ok((source, target)) = clusters(api, route).await else { return };
    let (has_source, has_target) = tokio::join!(responds(api, source), responds(api, target));
    let timeout = if has_source && has_target { RESPONDING_TIMEOUT } else { TIMEOUT };
    sleep_until(started_at + timeout).await;
}

async fn clusters(api: &Api, route: &RouteName) -> Result<(ClusterConfig, ClusterConfig), ApiError> {
    let leading = api.leading().await?;
    let state = leading.handle.state();
    let settings = &lookup::route(&state, route)?.settings;
    Ok((lookup::cluster(&state, &settings.source)?, lookup::cluster(&state, &settings.target)?))
}

async fn responds(api: &Api, cluster: ClusterConfig) -> bool {
    api.probes.send(cluster, TIMEOUT - BRIEFLY, |admin| admin.cluster_id()).await.is_ok()
}
