//! The lag that no worker reports. The leader asks the source for it. This concerns partitions without a worker, or whose
//! worker is silent, cannot reach the source or has not claimed them yet;
//! topics that wait; and topics and partitions of the source that the table does not contain yet.
//!
//! ```text
//!   table, reports --scan--> LagQuery --read--> group's offsets, ends at the source --> Lags (memory) --> status, metrics
//! ```
//!
//! - If workers report all partitions, the leader sends no requests and has no connections for this.
//! - The offsets also become checkpoints. After each read the task rests several times as long as the read took.

mod read;
mod results;
mod unreported;

use std::sync::Arc;
use std::time::Duration;

use common::ids::{RoutePartition, TopicPartition};
use tokio::time::{Instant, sleep, sleep_until};
use tracing::debug;

use crate::leader::base::context::{Context, now_ms};
use crate::leader::base::each_route::{self, Incarnation, each_route};
use crate::leader::base::route_errors::RouteErrors;
use crate::leader::base::table_work::TableWork;
use crate::leader::base::tasks::End;
use crate::leader::clusters::Pools;
use crate::leader::observed::Observations;
use unreported::LagQuery;

pub(super) use results::Lags;
pub(super) use unreported::has_more;

/// The interval of scans.
const CHECK_INTERVAL: Duration = Duration::from_secs(2);
/// How long partitions must be unreported before the source is asked. A move takes less.
const ASK_AFTER: Duration = Duration::from_secs(1);
/// The rest after a read, as a multiple of its time.
const READ_REST: u32 = 4;
/// The rest after a scan of the table, as a multiple of its time: a tenth of a second for a hundred thousand partitions.
const SCAN_REST: u32 = 60;

/// Watches each route of the table.
pub(crate) async fn run(
    context: Context,
    pools: Pools<1>,
    topic_errors: Arc<RouteErrors>,
    lags: Arc<Lags>,
    observations: Arc<Observations>,
) -> Option<End> {
    let work = context.table_work();
    each_route(&context, each_route::all, |route| {
        watch(
            context.clone(),
            work.clone(),
            pools.clone(),
            topic_errors.clone(),
            lags.clone(),
            observations.clone(),
            route,
        )
    })
    .await
}

/// Watches one route until it is gone.
async fn watch(
    context: Context,
    mut work: TableWork,
    mut pools: Pools<1>,
    topic_errors: Arc<RouteErrors>,
    lags: Arc<Lags>,
    observations: Arc<Observations>,
    incarnation: Incarnation,
) -> Option<End> {
    let route = &incarnation.0;
    let mut unreported_since = None;
    loop {
        let (of, id, has_failed, begun) =
            (context.clone(), incarnation.clone(), topic_errors.has(route), Instant::now());
        let Some(query) = work.run(move || LagQuery::of(&of, &id, has_failed)).await.map(Arc::new) else {
            lags.clear(route);
            return None;
        };
        let mut rest = work.took * SCAN_REST;
        if query.is_empty() {
            lags.clear(route);
            pools.release();
            unreported_since = None;
        } else if unreported_since.get_or_insert(begun).elapsed() < ASK_AFTER {
            sleep(ASK_AFTER).await;
            continue;
        } else {
            let (to_expect, to_read, begun) = (query.clone(), query.clone(), Instant::now());
            let begun_ms = now_ms();
            let found = pools.run(
                [&query.source],
                move |[source]| read::expect(&to_expect, source),
                move |[source]| read::read(&to_read, source),
            );
            match found.await {
                Ok(found) => {
                    if !found.positions.is_empty() {
                        observations.positions.note_source_seen(route, begun_ms);
                    }
                    for (TopicPartition { topic, partition }, reached) in found.positions {
                        observations
                            .positions
                            .note_read(RoutePartition { route: route.clone(), topic, partition }, reached);
                    }
                    lags.set(route, found.lags);
                }
                Err(error) => {
                    debug!(%route, %error, "could not read the lag of partitions that no worker reports");
                    lags.set_silent(route);
                }
            }
            rest = rest.max(begun.elapsed() * READ_REST);
        }
        sleep_until(pools.next_tick(CHECK_INTERVAL, rest)).await;
    }
}
