//! Stores the first offsets of a new route, if it continues the work of another tool or another route.

use std::collections::BTreeSet;
use std::time::Duration;

use common::config::{ClusterConfig, RouteSettings};
use common::ids::{Partition, RouteName, TopicName, TopicPartition};
use kafka::admin::{ClusterAdmin, OffsetQuery};
use tokio::time::{Instant, sleep};

use super::super::Api;
use super::super::errors::ApiError;
use super::super::probes::PATIENCE;
use super::routes;

const LOOK_EVERY: Duration = Duration::from_millis(50);

/// Waits until the offsets of an earlier route with this name are deleted. New ones would be deleted with them.
pub async fn wait_for_deletion(api: &Api, route: &RouteName) -> Result<(), ApiError> {
    let (leading, deadline) = (api.leading().await?, Instant::now() + PATIENCE);
    while leading.handle.state().retired().contains_key(route) {
        if Instant::now() > deadline {
            let text = format!("the offsets of an earlier route {route} are not deleted yet: see replisome status");
            return Err(ApiError::Conflict(text));
        }
        sleep(LOOK_EVERY).await;
    }
    Ok(())
}

/// Lets a new route continue at the offsets of a consumer group.
pub async fn take_over(api: &Api, group: String, own: String, source: ClusterConfig) -> Result<String, ApiError> {
    let failed = |text: String| ApiError::Conflict(format!("--take-over-group {group}: {text}"));
    let (from, cluster) = (group.clone(), source.name.clone());
    let question = move |admin: &dyn ClusterAdmin| {
        if !admin.group_members(&from)?.is_empty() {
            return Ok(None);
        }
        let offsets = admin.group_offsets(&from)?;
        let offsets: Vec<_> = offsets.into_iter().map(|(place, offset)| (place, offset.next_offset)).collect();
        if !offsets.is_empty() {
            admin.set_group_offsets(&own, &offsets)?;
        }
        Ok(Some(offsets.len()))
    };
    match api.probes.ask(source, PATIENCE, question).await {
        Ok(Some(0)) => Err(failed(format!("it has no offsets on cluster {cluster}"))),
        Ok(Some(count)) => Ok(format!("{count} partitions continue at the offsets of group {group}")),
        Ok(None) => Err(failed("it has members: stop the other tool first, so that it stores its last offsets".into())),
        Err(error) => Err(failed(error.to_string())),
    }
}

/// Lets a new route start after the records that a paused route has brought to its source. Needs no answer of the new route's target,
/// which may be lost.
pub async fn after_copies(
    api: &Api,
    paused: &RouteName,
    settings: &RouteSettings,
    source: ClusterConfig,
) -> Result<(), ApiError> {
    let written: BTreeSet<TopicName> = {
        let leading = api.leading().await?;
        let state = leading.handle.state();
        let other = routes::find(&state, paused)?;
        if !other.paused || other.settings.target != settings.source {
            return Err(ApiError::Conflict(format!("route {paused} is not a paused route to cluster {}", source.name)));
        }
        other.sources.keys().cloned().collect()
    };
    let own = settings.group.clone();
    let question = move |admin: &dyn ClusterAdmin| {
        let topics = admin.topics()?.into_iter().filter(|(topic, _)| written.contains(topic));
        let places = topics
            .flat_map(|(topic, count)| (0..count).map(move |at| TopicPartition::new(topic.clone(), Partition(at))));
        let queries: Vec<_> = places.map(|place| (place, OffsetQuery::HighWatermark)).collect();
        if queries.is_empty() {
            return Ok(());
        }
        let ends = admin.offsets(&queries)?.into_iter().collect::<Result<Vec<_>, _>>()?;
        admin.set_group_offsets(&own, &queries.into_iter().map(|(place, _)| place).zip(ends).collect::<Vec<_>>())
    };
    let failed =
        |error| ApiError::Conflict(format!("storing its first offsets on cluster {}: {error}", settings.source));
    api.probes.ask(source, PATIENCE, question).await.map_err(failed)
}
