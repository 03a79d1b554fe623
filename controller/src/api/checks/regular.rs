//! Repeats checks of a switch, so that a standby shows a loss before a failover does.
//!
//! Routes share requests here, so one loop serves them all. A panic fails the task `checks` of the routes concerned.

use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, BTreeSet};
use std::convert::Infallible;
use std::slice;
use std::sync::Arc;
use std::time::Duration;

use common::ids::{RouteName, TopicName};
use kafka_core::error::Error;
use parking_lot::Mutex;
use tokio::time::{Instant, sleep};

use super::access::{Access, compare};
use super::deleted_records::{self, Depth};
use super::gap_check::DECIDED_WITHOUT_SOURCE;
use super::route_check::RouteView;
use super::{coverage, filters, settings_check, standing};
use crate::api::base::probes::{Probes, TIMEOUT};
use crate::api::base::{Api, Leadership};
use crate::condition::{Code, Condition, ConditionState};
use crate::leader::topics::preview::{WIDER_TARGET, partition_counts};
use crate::leader::{Health, TaskName, catch_panic};
use crate::state::State;
use crate::topology::Topology;

/// A new leader first needs the reports of its workers.
const FIRST_DELAY: Duration = Duration::from_secs(10);
/// The shortest pause between two rounds over all routes.
const INTERVAL: Duration = Duration::from_secs(30);
/// A round can read records. The pause after it is this many times as long, up to `INTERVAL_MAX`.
const PAUSE_PER_ROUND: u32 = 100;
const INTERVAL_MAX: Duration = Duration::from_secs(600);
/// Lists of ACLs are long, and a cluster that refuses them logs each request.
const ACCESS_INTERVAL: Duration = Duration::from_secs(300);

pub async fn run(api: &Api, leading: &Leadership) -> Infallible {
    tokio::select! {
        biased;
        never = run_rounds(api, leading) => never,
        never = coverage::running::run(api, leading) => never,
        never = filters::running::run(api, leading) => never,
    }
}

async fn run_rounds(api: &Api, leading: &Leadership) -> Infallible {
    let mut pause = FIRST_DELAY;
    let mut access_due_at = Instant::now();
    let mut tasks = BTreeMap::<RouteName, Arc<Mutex<Health>>>::new();
    loop {
        sleep(pause).await;
        let started_at = Instant::now();
        let api = &with_shared_admins(api);
        let routes = active_routes(&leading.handle.state());
        leading.checked.lock().retain(|route, _| routes.contains(route));
        tasks.retain(|route, _| routes.contains(route));
        for route in &routes {
            let health =
                tasks.entry(route.clone()).or_insert_with(|| leading.handle.register_task(TaskName::Checks, route));
            health.lock().current_at.get_or_insert(started_at);
        }
        let mut failures = Failures::default();
        for route in leading.handle.topic_errors().keys() {
            failures.catch(slice::from_ref(route), compare_without_source(api, leading, route)).await;
        }
        for route in &routes {
            // Only a count ends a known loss.
            let depth = if has_problem(leading, route) { Depth::Full } else { Depth::Suspicious };
            // It fails only if the route or the leadership has ended.
            failures.catch(slice::from_ref(route), deleted_records::check(api, route, &BTreeSet::new(), depth)).await;
        }
        failures.catch(&routes, compare_partitions(api, leading, &routes)).await;
        if started_at >= access_due_at && !routes.is_empty() {
            let has_returned = failures.catch(&routes, compare_access(api, leading, &routes)).await;
            if has_returned {
                access_due_at = started_at + ACCESS_INTERVAL;
            }
        }
        for (route, health) in &tasks {
            failures.update_health(route, &mut health.lock(), started_at);
        }
        // An operator waits for the end of a problem.
        let has_problems = !failures.0.is_empty() || routes.iter().any(|route| has_problem(leading, route));
        let pause_max = if has_problems { INTERVAL } else { INTERVAL_MAX };
        pause = (started_at.elapsed() * PAUSE_PER_ROUND).clamp(INTERVAL, pause_max);
    }
}

/// The panics of one round.
#[derive(Default)]
struct Failures(BTreeMap<RouteName, Error>);

impl Failures {
    /// Runs a check of these routes. False if it panics.
    async fn catch<T>(&mut self, routes: &[RouteName], check: impl Future<Output = T>) -> bool {
        let Err(error) = catch_panic(check).await else { return true };
        self.0.extend(routes.iter().map(|route| (route.clone(), error.clone())));
        false
    }

    fn update_health(&self, route: &RouteName, health: &mut Health, started_at: Instant) {
        health.duration = started_at.elapsed();
        health.failure = self.0.get(route).cloned();
        if health.failure.is_none() {
            health.current_at = Some(started_at);
        }
    }
}

fn with_shared_admins(api: &Api) -> Api {
    let mut api = api.clone();
    api.probes = Probes::new(api.probes.access()).with_shared_admins();
    api
}

fn active_routes(state: &State) -> Vec<RouteName> {
    state.routes().iter().filter(|(_, route)| standing::is_active(route)).map(|(name, _)| name.clone()).collect()
}

/// Filters and patterns are checked at their own pace.
fn has_problem(leading: &Leadership, route: &RouteName) -> bool {
    let is_problem = |one: &Condition| {
        one.severity().is_some() && !matches!(one.code, Code::FilterDropsAll | Code::TopicsDenied | Code::GroupsDenied)
    };
    leading.checked.lock().get(route).is_some_and(|known| known.iter().any(is_problem))
}

/// `None` if the route has ended, or recovers stranded records: no application moves with those. Also for the reverse
/// route of a rolling switch, which would repeat the results of its partner.
fn view_of(leading: &Leadership, route: &RouteName) -> Option<RouteView> {
    let state = leading.handle.state();
    if state.routes().get(route)?.recovers.is_some() || Topology::of(&state).only_rolls_back(route) {
        return None;
    }
    RouteView::of(&state, route).ok()
}

/// Sends one request to each target.
async fn compare_partitions(api: &Api, leading: &Leadership, routes: &[RouteName]) {
    let mut responses = BTreeMap::new();
    for route in routes {
        let Some(RouteView { clusters: (_, target), .. }) = view_of(leading, route) else { continue };
        let response = match responses.entry(target.name.clone()) {
            Entry::Occupied(entry) => entry.into_mut(),
            Entry::Vacant(entry) => entry.insert(api.probes.send(target, TIMEOUT, |admin| admin.topics()).await),
        };
        if let Ok(counts) = response {
            let fresh = wider_topics(&leading.handle.state(), route, counts);
            standing::remember(leading, route, fresh);
        }
    }
}

/// Omits rolling topics, whose reverse route reports the partitions that it cannot copy.
fn wider_topics(state: &State, route: &RouteName, target_counts: &BTreeMap<TopicName, u32>) -> Vec<Condition> {
    let mut conditions = vec![Condition::cleared(Code::TargetWider)];
    for (topic, row) in state.topics_of(route).filter(|(_, row)| !row.is_source_missing()) {
        if let Some(facts) = row.facts
            && let Some(&count) = target_counts.get(&row.target)
            && count > facts.partitions
            && state.rolling_role(route, topic).is_none()
        {
            let detail = format!("topic {topic} has {}: {WIDER_TARGET}", partition_counts(facts.partitions, count));
            conditions.push(Condition::failed(Code::TargetWider, detail, "").on_topic(topic));
        }
    }
    conditions
}

/// Routes between the same clusters share the responses.
async fn compare_access(api: &Api, leading: &Leadership, routes: &[RouteName]) {
    let mut responses = BTreeMap::<_, (Access, Access)>::new();
    for route in routes {
        let Some(RouteView { settings, clusters, topics, .. }) = view_of(leading, route) else { continue };
        let key = (settings.source.clone(), settings.target.clone(), settings.groups.is_some());
        let access = match responses.entry(key) {
            Entry::Occupied(entry) => entry.into_mut(),
            Entry::Vacant(entry) => entry.insert(Access::of_both(api, &settings, clusters).await),
        };
        standing::remember(leading, route, compare(&settings, &topics, access));
    }
}

/// Inspections need the source, but a target also changes during an outage, and a new leader knows nothing of it.
async fn compare_without_source(api: &Api, leading: &Leadership, route: &RouteName) {
    let Ok(mut conditions) = settings_check::check(api, route, &BTreeSet::new()).await else { return };
    conditions.retain(|one| one.state != ConditionState::Unknown && DECIDED_WITHOUT_SOURCE.contains(&one.code));
    if !conditions.is_empty() {
        leading.handle.note_uninspected(route, conditions);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::state::fixtures::route;

    #[tokio::test]
    async fn a_panic_fails_only_the_routes_of_its_check() {
        let started_at = Instant::now();
        let mut failures = Failures::default();
        for number in [0, 1] {
            let check = async move { assert_eq!(number, 1, "as the test wants") };
            assert_eq!(failures.catch(&[route(number)], check).await, number == 1);
        }
        let mut health = Health::default();
        failures.update_health(&route(0), &mut health, started_at);
        assert_eq!((health.failure.is_some(), health.current_at), (true, None));
        failures.update_health(&route(1), &mut health, started_at);
        assert_eq!((health.failure.is_some(), health.current_at), (false, Some(started_at)));
    }
}
