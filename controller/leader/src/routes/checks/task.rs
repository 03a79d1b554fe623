//! Runs the checks at intervals, so that a standby shows a loss before a failover does.

use std::sync::Arc;

use common::ids::RouteName;
use model::condition::{Code, Condition, ConditionState};
use model::table::{Route, State, SwitchPlan};
use model::topology::Topology;
use tokio::time::Instant;

use super::results::Results;
use super::ticks::{Ticks, Turn};
use super::{list, stored_scope};
use crate::base::errors::RequestError;
use crate::clusters::ClusterAccess;
use crate::driver::latest::{Latest, Round};
use crate::driver::scope::{CheckScope, Purpose};
use crate::driver::{
    Driving, Incarnation, Next, RoundOutcome, RoundResult, RouteTask, all_as_added, as_added, each_route,
};
use crate::routes::topics::copied::{is_comparable, is_shown};
use crate::routes::topics::settings;
use crate::routes::topics::settings::gap_check::DECIDED_WITHOUT_SOURCE;
use crate::{Checker, LeaderHandle};

pub(crate) fn start(handle: &LeaderHandle, access: Arc<dyn ClusterAccess>) -> Driving {
    let ticks = Arc::new(Ticks::new(access));
    let leader = handle.clone();
    each_route(handle, all_as_added, move |route| ChecksTask {
        handle: leader.clone(),
        ticks: ticks.clone(),
        route,
        tick: ticks.next(),
        has_been_thorough: false,
    })
}

pub(super) struct ChecksTask {
    handle: LeaderHandle,
    ticks: Arc<Ticks>,
    route: Incarnation,
    /// That of the next round.
    tick: Instant,
    /// Whether a round was thorough while the clusters could be compared. A new route does not wait minutes for that,
    /// and neither does one that a switch back has restarted.
    has_been_thorough: bool,
}

impl RouteTask for ChecksTask {
    const NAME: &'static str = "checks";
    const CODE_IF_FAILED: Option<Code> = None;
    const RUNS_IN_MIRROR: bool = false;
    type Output = Results;

    async fn round(&mut self, round: &Round<Results>) -> RoundResult<Results> {
        let is_active = as_added(&self.handle.state(), &self.route)?.is_active();
        let results = round.last();
        // A switch can record its results before the first tick.
        round.publish(results.clone());
        if Instant::now() < self.tick {
            return Ok((RoundOutcome::Incomplete, Next::At(self.tick)));
        }
        let outcome = if !is_active {
            round.publish(Results::default());
            self.has_been_thorough = false;
            RoundOutcome::Idle
        } else if let Some(turns) = self.ticks.begin_round(self.tick) {
            let turn = turns.lock().await;
            // It fails only if the route has ended, which the next round notices.
            let _ = self.check(&turn, &results).await;
            let has_problem = results.failed_codes().iter().any(|code| code.rule().severity.is_some());
            self.ticks.end_round(self.tick, has_problem);
            RoundOutcome::Complete(results)
        } else {
            RoundOutcome::Incomplete
        };
        self.tick = self.ticks.next();
        Ok((outcome, Next::At(self.tick)))
    }

    fn conditions(results: &Latest<Results>, _: &LeaderHandle, state: &State) -> Vec<Condition> {
        let mut conditions = Vec::new();
        for (route, results) in results.all() {
            let shown = results.listed().into_iter().filter(|condition| is_shown(state, &route, condition));
            conditions.extend(shown.map(|condition| condition.on_route(&route)));
        }
        conditions
    }
}

impl ChecksTask {
    async fn check(&mut self, turn: &Turn, results: &Results) -> Result<(), RequestError> {
        let checker = &Checker { handle: self.handle.clone(), probes: turn.probes.clone() };
        let route = &self.route.0;
        if self.handle.has_topic_error(route) {
            compare_without_source(checker, route).await?;
        }
        let scope = stored_scope(checker, route, Purpose::Status { is_thorough: false }, results).await?;
        let is_first = !self.has_been_thorough && is_comparable(&scope);
        let is_thorough = (turn.is_thorough || is_first) && moves_applications(&self.handle.state(), route);
        self.has_been_thorough |= is_thorough && is_first;
        let scope = CheckScope { purpose: Purpose::Status { is_thorough }, responses: turn.responses.clone(), ..scope };
        list::run(&scope, Some(results)).await.map(drop)
    }
}

/// No application moves with a recovery. The reverse route of a rolling switch would repeat the results of its partner.
fn moves_applications(state: &State, route: &RouteName) -> bool {
    state.routes().get(route).is_some_and(Route::is_in_service) && !Topology::of(state).only_rolls_back(route)
}

/// Inspections need the source, but a target also changes during an outage, and a new leader knows nothing of it.
async fn compare_without_source(checker: &Checker, route: &RouteName) -> Result<(), RequestError> {
    let mut conditions = settings::check(checker, route, &SwitchPlan::whole(route.clone())).await?;
    conditions.retain(|one| one.state != ConditionState::Unknown && DECIDED_WITHOUT_SOURCE.contains(&one.code));
    if !conditions.is_empty() {
        checker.handle.record_uninspected(route, conditions);
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use tokio::time::sleep;

    use super::super::ticks::{FIRST_DELAY, INTERVAL};
    use super::*;
    use crate::fixtures::{clusters, lead, route, settings};

    #[tokio::test(start_paused = true)]
    async fn a_wider_target_is_a_condition_of_status_and_of_a_switch() {
        let (source, target) = clusters(&[("a", 1)]);
        let fleet = lead((source, target), settings()).await;
        sleep(FIRST_DELAY / 2).await;
        fleet.target.grow_topic("a", 2);
        let is_wider = |condition: &Condition| condition.code == Code::TargetWider && condition.is_on_route(&route());
        sleep(FIRST_DELAY + INTERVAL).await;
        assert!(fleet.handle.conditions(&fleet.handle.state()).iter().any(is_wider));
        assert!(fleet.handle.conditions_for_switch(&fleet.handle.state(), &route()).iter().any(is_wider));
    }
}
