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
//! - Nothing is deleted for a topic that is paused, waits, is rolling, or has another id than the one that was copied.

mod conditions;
mod follower;
mod ownership;
mod prefix;
mod recurrence;
mod stalls;
pub(crate) mod strays;
mod view;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use common::ids::{RouteName, TopicId, TopicPartition};
use kafka_core::client::reader::Cancellation;
use kafka_core::error::Error;
use parking_lot::Mutex;
use tokio::time::Instant;

use crate::condition::Condition;
use crate::leader::base::context::Context;
use crate::leader::base::each_route::{
    self, Incarnation, Next, RoundOutcome, RoundResult, RouteTask, Stop, each_route,
};
use crate::leader::base::latest::{Latest, Round};
use crate::leader::base::route_errors::RouteErrors;
use crate::leader::base::task_health::TaskName;
use crate::leader::base::tasks::End;
use crate::leader::clusters::{OffRuntime, Pools};
use follower::Follower;
use view::View;

/// Kafka Streams purges every 30 s.
const INTERVAL: Duration = Duration::from_secs(5);
/// So many rounds in a row may fail without a report, as they do while a broker restarts.
const TOLERATED_FAILURES: u64 = 2;

/// By source partition: the ids of both topics, and the target offset before which the source has purged the originals.
pub(crate) type Purged = BTreeMap<TopicPartition, ((TopicId, TopicId), i64)>;

#[derive(Default)]
pub(crate) struct Results {
    /// What this leader has set out to delete.
    pub purged: Mutex<BTreeMap<Incarnation, Purged>>,
    /// Those of the last successful round of each route.
    pub conditions: Mutex<BTreeMap<Incarnation, Vec<Condition>>>,
    /// Why the rounds since then have failed.
    pub errors: RouteErrors,
}

impl Results {
    /// `failures` counts the failed rounds in a row.
    fn note_round(&self, route: &RouteName, error: Option<Error>, failures: &mut u64) {
        *failures = if error.is_some() { *failures + 1 } else { 0 };
        match error {
            Some(error) if *failures > TOLERATED_FAILURES => self.errors.note(route, "looking for purges", error),
            _ => self.errors.clear(route),
        }
    }

    fn clear(&self, route: &Incarnation) {
        self.conditions.lock().remove(route);
        self.errors.forget(&route.0);
    }
}

pub(crate) async fn run(
    context: Context,
    pools: Pools<2>,
    topic_errors: Arc<RouteErrors>,
    results: Arc<Results>,
) -> Option<End> {
    each_route(context.clone(), each_route::all, Latest::default(), move |route| PurgesTask {
        context: context.clone(),
        pools: pools.clone(),
        topic_errors: topic_errors.clone(),
        results: results.clone(),
        route,
        follower: Arc::new(OffRuntime::new(pools.access(), Mutex::new(Follower::default()))),
        first_tick: Some(pools.next_tick(INTERVAL, Duration::ZERO)),
        failures: 0,
    })
    .await
}

struct PurgesTask {
    context: Context,
    pools: Pools<2>,
    topic_errors: Arc<RouteErrors>,
    results: Arc<Results>,
    route: Incarnation,
    follower: Arc<OffRuntime<Mutex<Follower>>>,
    /// A new leader has more urgent requests until then.
    first_tick: Option<Instant>,
    failures: u64,
}

impl RouteTask for PurgesTask {
    const NAME: TaskName = TaskName::Purges;
    type Output = ();

    async fn round(&mut self, _: &Round<()>) -> RoundResult<()> {
        let Self { context, pools, topic_errors, results, route, follower, first_tick, failures } = self;
        if let Some(tick) = first_tick.take() {
            return Ok((RoundOutcome::Incomplete, Next::At(tick)));
        }
        let route = &*route;
        let name = &route.0;
        let Some(configs) = view::clusters(&context.log.read(), route) else {
            results.clear(route);
            results.purged.lock().remove(route);
            return Err(Stop::Done);
        };
        if !follower.lock().has_work(&context.log.read(), name) {
            results.clear(route);
            pools.release();
            return Ok((RoundOutcome::Idle, Next::At(pools.next_tick(INTERVAL, Duration::ZERO))));
        }
        let started_at = Instant::now();
        let shared = follower.clone();
        let log = context.log.clone();
        let incarnation = route.clone();
        let cancellation = Cancellation::default();
        let _cancel_on_drop = cancellation.on_drop();
        // The table is read after the wait for a thread, during which an operator may have paused the route.
        let round = pools.run(
            configs.each_ref(),
            |_| (),
            move |clusters| {
                let view = View::of(&log.read(), &incarnation);
                view.map_or(Ok(Vec::new()), |view| shared.lock().round(&view, clusters, &cancellation))
            },
        );
        let outcome = round.await;
        let purged = follower.lock().current_purges(&context.log.read(), name);
        results.purged.lock().insert(route.clone(), purged);
        // The inspection of the topics reports a cluster that fails as a whole.
        let error = if topic_errors.has(name) { None } else { outcome.as_ref().err().cloned() };
        results.note_round(name, error, failures);
        let next = Next::At(pools.next_tick(INTERVAL, started_at.elapsed()));
        let Ok(conditions) = outcome else { return Ok((RoundOutcome::Incomplete, next)) };
        results.conditions.lock().insert(route.clone(), conditions);
        Ok((RoundOutcome::Complete(()), next))
    }
}

#[cfg(test)]
mod tests {
    use kafka_core::error::ErrorKind;

    use super::*;
    use crate::api::checks::task_errors::of_purges;
    use crate::state::fixtures::{fleet, route};

    #[test]
    fn the_third_failed_round_in_a_row_is_a_problem_until_one_succeeds() {
        let results = Results::default();
        let mut failures = 0;
        for (has_failed, problems) in [(true, 0), (true, 0), (true, 1), (false, 0), (true, 0)] {
            let error = has_failed.then(|| Error::new(ErrorKind::Unreachable, "timed out"));
            results.note_round(&route(0), error, &mut failures);
            let conditions = of_purges(&fleet(), &results.errors.all());
            assert_eq!(conditions.iter().filter_map(Condition::problem).count(), problems);
        }
    }
}
