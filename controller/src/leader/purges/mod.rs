//! Follows the log start offsets of sources at their targets, or reports the targets that grow without that.
//!
//! ```text
//!   source   . . . . e f g        the log start offset is translated like the offset of a group
//!   target   a b ? c d e f g      ?: a record of another producer
//!            └─┘       ^ translated
//!            deleted
//! ```
//!
//! - A translation is exact or too early, so no record is deleted that the source still has.
//! - Kafka deletes only the beginning of a log. So a purge ends at the first record that is not the route's own.
//! - Nothing is deleted for a topic that is paused, waits, or has another id than the one that was copied.

mod conditions;
mod follower;
mod ownership;
mod prefix;
pub(crate) mod strays;
mod view;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::time::{Instant, sleep_until};
use tracing::debug;

use crate::condition::Condition;
use crate::leader::base::context::Context;
use crate::leader::base::each_route::{self, Incarnation, each_route};
use crate::leader::base::tasks::End;
use crate::leader::clusters::{OffRuntime, Pools};
use follower::Follower;
use view::View;

/// Kafka Streams purges every 30 s.
const INTERVAL: Duration = Duration::from_secs(5);

/// The conditions of the last round of each route.
pub(crate) type Results = Mutex<BTreeMap<Incarnation, Vec<Condition>>>;

pub(crate) async fn run(context: Context, pools: Pools<2>, results: Arc<Results>) -> Option<End> {
    each_route(&context, each_route::all, |route| run_route(context.clone(), pools.clone(), results.clone(), route))
        .await
}

async fn run_route(context: Context, mut pools: Pools<2>, results: Arc<Results>, route: Incarnation) -> Option<End> {
    let name = &route.0;
    let follower = Arc::new(OffRuntime::new(pools.access(), Mutex::new(Follower::default())));
    let mut rest = Duration::ZERO;
    loop {
        sleep_until(pools.next_tick(INTERVAL, rest)).await;
        let Some(configs) = view::clusters(&context.log.read(), &route) else {
            results.lock().remove(&route);
            return None;
        };
        if !follower.lock().has_work(&context.log.read(), name) {
            results.lock().remove(&route);
            pools.release();
            continue;
        }
        let started_at = Instant::now();
        let follower = follower.clone();
        let log = context.log.clone();
        let incarnation = route.clone();
        // The table is read after the wait for a thread, during which an operator may have paused the route.
        let round = pools.run(
            configs.each_ref(),
            |_| (),
            move |clusters| {
                let view = View::of(&log.read(), &incarnation);
                view.map_or(Ok(Vec::new()), |view| follower.lock().round(&view, clusters))
            },
        );
        match round.await {
            Ok(conditions) => drop(results.lock().insert(route.clone(), conditions)),
            // The inspection of the topics reports a cluster that fails.
            Err(error) => debug!(route = %name, %error, "could not compare the log start offsets"),
        }
        rest = started_at.elapsed();
    }
}
