//! Evaluates a route for `status`, for a plan and for a switch. All three run the checks of one list.
//!
//! ```text
//!   task ─────────┐                          ┌─> results ──> status, the readiness for a failover
//!   for_switch ───┼── CheckScope ──> list ───┤
//!   for_plan ─────┘                          └─> the caller, who adds what the tasks have found
//! ```
//!
//! A check reads its facts and returns conditions. It changes nothing, and keeps no state. It is in the folder of its
//! subject if that has a task, and otherwise here.

mod deleted_records;
mod identity;
mod list;
pub mod own_topics;
mod purged_records;
mod results;
mod reverse_access;
pub mod rolling_start;
pub mod source_replicas;
pub mod switch_kind;
pub mod target_topics;
mod task;
mod ticks;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use common::ids::{RouteName, TopicName};
use model::condition::{Code, Condition, ConditionState, Needs, merge_topics, refresh};
use model::table::{State, SwitchPlan};

use super::tombstones;
use super::topics::copied::CopiedTopics;
use super::topics::view::RouteView;
use crate::base::coalesce::Coalesced;
use crate::base::errors::RequestError;
use crate::driver::scope::{CheckScope, Purpose, SharedResponses};
use crate::{Checker, LeaderHandle};
use results::{Results, failed_codes};
use task::ChecksTask;

pub(crate) use task::start;

/// Runs the checks for a route as it would be after a change. `earlier` has the conditions that outlast the change.
pub async fn for_plan(
    checker: &Checker,
    view: &RouteView,
    topics: &BTreeMap<TopicName, TopicName>,
    earlier: &[Condition],
) -> Result<Vec<Condition>, RequestError> {
    let scope = CheckScope {
        checker: checker.clone(),
        purpose: Purpose::Plan,
        route: view.route.clone(),
        settings: view.settings.clone(),
        clusters: view.clusters(),
        topics: topics.clone(),
        failed: failed_codes(earlier),
        responses: SharedResponses::default(),
    };
    list::run(&scope, None).await
}

/// Runs the checks for a switch. `with_earlier` completes their conditions.
pub async fn for_switch(
    checker: &Checker,
    route: &RouteName,
    plan: &SwitchPlan,
) -> Result<Vec<Condition>, RequestError> {
    let results = results_of(&checker.handle, route);
    let scope = stored_scope(checker, route, Purpose::Switch(plan.clone()), &results).await?;
    // A failover does not wait for the source, so what it finds is no result for `status`.
    let mut conditions = list::run(&scope, (!plan.is_failover()).then_some(&results)).await?;
    if plan.is_failover() {
        results.replace_unknown(&mut conditions);
    }
    Ok(conditions)
}

/// All conditions of a switch: the fresh ones, and those of the tasks about which these say nothing.
pub async fn with_earlier(
    checker: &Checker,
    route: &RouteName,
    plan: &SwitchPlan,
    mut fresh: Vec<Condition>,
) -> Vec<Condition> {
    explain_outage_once(&mut fresh);
    let of_all_routes = checker.read_table(|handle| Arc::new(Earlier::of(handle, &handle.state())));
    let of_all_routes = checker.handle.shared::<Coalesced<(), Arc<Earlier>>>().run((), of_all_routes).await;
    let mut earlier = of_all_routes.of_route(&checker.handle, route);
    // A failover is the remedy for an unknown switch.
    earlier.retain(|one| one.covers_any(&plan.topics) && !(plan.is_failover() && one.code == Code::UnknownSwitch));
    let mut conditions = refresh(earlier, fresh);
    if plan.starts_rolling() {
        // It leaves out compacted topics.
        conditions.retain(|condition| !tombstones::CODES.contains(&condition.code));
    }
    merge_topics(conditions)
}

/// What matters for a failover although `status` does not list it.
pub fn unlisted_findings(handle: &LeaderHandle, route: &RouteName) -> Vec<(Code, ConditionState)> {
    results_of(handle, route).unlisted()
}

/// Ends the report of deleted copies in topics that are copied again.
pub fn forget_deleted_records(handle: &LeaderHandle, route: &RouteName, topics: &BTreeSet<TopicName>) {
    results_of(handle, route).record(&[Condition::cleared(Code::CopiesDeleted).on_topics(topics)], topics);
}

impl LeaderHandle {
    /// What a switch takes from the last results of the tasks.
    pub fn conditions_for_switch(&self, state: &State, route: &RouteName) -> Vec<Condition> {
        Earlier::of(self, state).of_route(self, route)
    }
}

/// The conditions of all routes that a switch does not evaluate again. Concurrent switches share them.
struct Earlier(Vec<Condition>);

impl Earlier {
    fn of(handle: &LeaderHandle, state: &State) -> Self {
        let mut conditions = handle.conditions_of_results(state);
        conditions.extend(handle.audits().conditions(state));
        // The checks also repeat the requests behind a note that says that something is unknown.
        let is_repeated =
            |one: &Condition| list::replaces(one.code) || one.is_note() && one.state == ConditionState::Unknown;
        conditions.retain(|condition| !is_repeated(condition));
        Self(conditions)
    }

    fn of_route(&self, handle: &LeaderHandle, route: &RouteName) -> Vec<Condition> {
        let found = self.0.iter().filter(|condition| condition.is_on_route(route)).cloned();
        found.chain(handle.unknown_by_failed_tasks(route)).collect()
    }
}

fn results_of(handle: &LeaderHandle, route: &RouteName) -> Results {
    handle.results::<ChecksTask>().of(route)
}

/// The scope of a route as the table has it.
async fn stored_scope(
    checker: &Checker,
    route: &RouteName,
    purpose: Purpose,
    results: &Results,
) -> Result<CheckScope, RequestError> {
    let name = route.clone();
    let CopiedTopics { settings, clusters, topics, .. } =
        checker.read_table(move |handle| CopiedTopics::of(&handle.state(), &name)).await?;
    Ok(CheckScope {
        checker: checker.clone(),
        purpose,
        route: route.clone(),
        settings,
        clusters,
        topics,
        failed: results.failed_codes(),
        responses: SharedResponses::default(),
    })
}

/// The check of a cluster names the cause, and stops the switch. The target alone can show that it has deleted copies.
fn explain_outage_once(conditions: &mut Vec<Condition>) {
    let is_ok = |code: Code| conditions.iter().any(|one| one.code == code && one.state == ConditionState::Ok);
    let has_target = is_ok(Code::TargetReplaced);
    let has_both = has_target && is_ok(Code::SourceReplaced);
    conditions.retain(|condition| match condition.code.rule().needs {
        _ if condition.state != ConditionState::Unknown => true,
        Needs::Nothing => true,
        Needs::Target => has_target,
        Needs::BothClusters => has_both,
    });
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_lost_source_is_explained_once() {
        let unknown_codes = |source: Condition| {
            let mut conditions = vec![source, Condition::ok(Code::TargetReplaced, "the same")];
            conditions.extend([Code::TargetKeepsLess, Code::StaleKeys].map(|code| Condition::unknown(code, "timeout")));
            explain_outage_once(&mut conditions);
            conditions.retain(|one| one.state == ConditionState::Unknown);
            Vec::from_iter(conditions.into_iter().map(|one| one.code))
        };
        assert_eq!(unknown_codes(Condition::unknown(Code::SourceReplaced, "timeout")), [Code::SourceReplaced]);
        assert_eq!(
            unknown_codes(Condition::ok(Code::SourceReplaced, "the same")),
            [Code::TargetKeepsLess, Code::StaleKeys]
        );
    }
}
