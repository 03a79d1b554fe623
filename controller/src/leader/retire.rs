//! Deletes the consumer groups of removed routes on their source clusters.
//!
//! Each group has its own task, so that a cluster that does not respond blocks no other. The deletion is repeated until
//! it succeeds or an operator decides to keep the offsets.
//!
//! A worker that has lost its leader may be between its check and its commit. Its commit would recreate the group, and
//! the worker would continue forever, because it finds its own offset. Therefore the group is checked again shortly
//! afterwards, unless a new route has the group. Even later commits contain the incarnation of the removed route, which
//! no other route accepts: see `docs/design/choices.md`.

use std::sync::Arc;
use std::time::Duration;

use common::config::ClusterConfig;
use common::ids::{Revision, RouteName};
use kafka_core::error::Error;
use tokio::time::{Instant, sleep};
use tracing::warn;

use super::base::context::Context;
use super::base::each_route::{Incarnation, Next, RoundOutcome, RoundResult, RouteTask, Stop, each_route};
use super::base::latest::{Latest, Round};
use super::base::route_errors::RouteErrors;
use super::base::task_health::TaskName;
use super::base::tasks::End;
use super::clusters::Pools;
use crate::state::{Command, State};

/// The pause after a failure. Only a new route with the same name waits for the deletion.
const AFTER_FAILURE: Duration = Duration::from_secs(10);
/// When a deleted group is checked again. A worker checks and stores offsets once a second.
const RECHECK_INTERVAL: Duration = Duration::from_secs(3);

/// Handles each removed route.
pub(crate) async fn run(context: Context, pools: Pools<1>, errors: Arc<RouteErrors>) -> Option<End> {
    let retired =
        |state: &State| state.retired().iter().map(|(route, retired)| (route.clone(), retired.incarnation)).collect();
    each_route(context.clone(), retired, Latest::default(), move |route| RetireTask {
        context: context.clone(),
        pools: pools.clone(),
        errors: errors.clone(),
        route,
    })
    .await
}

/// Deletes one group.
struct RetireTask {
    context: Context,
    pools: Pools<1>,
    errors: Arc<RouteErrors>,
    route: Incarnation,
}

impl RouteTask for RetireTask {
    const NAME: TaskName = TaskName::Retire;
    type Output = ();

    async fn round(&mut self, _: &Round<()>) -> RoundResult<()> {
        let (route, incarnation) = self.route.clone();
        let found = find(&self.context.log.read(), &route, incarnation);
        let Some((source, group)) = found else {
            self.errors.forget(&route);
            return Err(Stop::Done);
        };
        if let Err(error) = delete_group(&mut self.pools, &source, group.clone()).await {
            self.errors.note(&route, "deleting the offsets of a removed route", error);
            return Ok((RoundOutcome::Incomplete, Next::At(Instant::now() + AFTER_FAILURE)));
        }
        self.context.propose_or_log(Command::OffsetsDeleted { route: route.clone(), incarnation }).await?;
        self.errors.clear(&route);
        delete_late_offsets(&self.context, &mut self.pools, &route, (source, group)).await;
        Ok((RoundOutcome::Complete(()), Next::now()))
    }
}

/// Deletes a group again while a worker still stores offsets in it, and no route has the group.
async fn delete_late_offsets(
    context: &Context,
    pools: &mut Pools<1>,
    route: &RouteName,
    (source, group): (ClusterConfig, String),
) {
    loop {
        sleep(RECHECK_INTERVAL).await;
        let name = group.clone();
        let stored = pools.run([&source], |_| (), move |[source]| source.group(&name).read_all()).await;
        let is_reused = context.log.read().route_with_group(&source.name, &group).is_some();
        match stored {
            _ if is_reused => return,
            // Offsets without metadata are not a worker's: they are the start of a route that is being added.
            Ok(stored) if stored.iter().all(|(_, offset)| offset.metadata.is_empty()) => return,
            Ok(_) => {}
            Err(_) => continue,
        }
        if let Err(error) = delete_group(pools, &source, group.clone()).await {
            warn!(%route, group, %error, "could not delete late offsets of a removed route; they remain");
        }
    }
}

async fn delete_group(pools: &mut Pools<1>, source: &ClusterConfig, group: String) -> Result<(), Error> {
    pools.run([source], |_| (), move |[source]| source.admin().delete_group(&group)).await
}

/// The source cluster and the group, if the group must still be deleted.
fn find(state: &State, route: &RouteName, incarnation: Revision) -> Option<(ClusterConfig, String)> {
    let retired = state.retired().get(route).filter(|retired| retired.incarnation == incarnation)?;
    Some((state.clusters().get(&retired.source)?.clone(), retired.group.clone()))
}
