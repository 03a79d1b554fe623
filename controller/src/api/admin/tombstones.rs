//! Tombstones that were not copied in time: the problems, and the check of a switch.

use std::collections::BTreeSet;

use common::command;
use common::ids::{RouteName, TopicName};
use common::plural::{counted, listed};
use proto::v1::{Problem, RouteCheck};
use tokio::time::timeout;

use super::check_result::{failed, unknown};
use crate::api::base::Api;
use crate::api::base::errors::ApiError;
use crate::api::base::probes::{BRIEFLY, TIMEOUT};
use crate::leader::LeaderHandle;
use crate::leader::tombstones::{RouteFindings, describe_stale_keys, describe_waiting};
use crate::state::{Risk, State};

const SUBJECT: &str = "tombstones";
const CATCH_UP: &str =
    "let the route catch up; to gain time, raise min.compaction.lag.ms and delete.retention.ms of the source topic";

pub fn problems(state: &State, leader: &LeaderHandle) -> Vec<Problem> {
    let mut problems = Vec::new();
    for route in state.routes().keys() {
        problems.extend(of_unstarted_reverse_route(state, leader, route));
        let findings = leader.tombstones().of(route);
        if let Some((topics, keys)) = stale(&findings) {
            let what = format!("route {route}: {}: {}", named(&topics), describe_stale_keys(keys));
            problems.push(Problem::critical(what, repair(route, topics[0])).on_route(route));
        }
        let waiting: Vec<_> = findings.iter().filter(|(_, it)| it.waiting.is_some()).map(|(topic, _)| topic).collect();
        if let Some(retention) = findings.values().filter_map(|finding| finding.waiting).min() {
            let what = format!("route {route}: {}: {}", named(&waiting), describe_waiting(retention));
            problems.push(Problem::warning(what, CATCH_UP).on_route(route));
        }
        let mut unchecked = findings.iter().filter(|(_, finding)| finding.is_unchecked);
        if let Some((topic, error)) = unchecked.find_map(|(topic, finding)| Some((topic, finding.error.as_ref()?))) {
            let what =
                format!("route {route}: topic {topic} may have missed tombstones, and cannot be checked: {error}");
            let remedy = "let the controllers read the topic on both clusters";
            problems.push(Problem::warning(what, remedy).on_route(route));
        }
    }
    problems
}

/// A reverse route has no partitions to watch until its target is back. The switched route knows the settings.
fn of_unstarted_reverse_route(state: &State, leader: &LeaderHandle, name: &RouteName) -> Option<Problem> {
    let switched = state.routes().get(state.routes().get(name)?.settings.way_back_of.as_ref()?)?;
    let behind_ms = leader.unreported_lag_time(name).as_millis();
    let is_late = |topic: &TopicName| {
        let settings = &switched.synced.baseline(switched.sources.get(topic)?)?.copied;
        let retention_ms: u128 = settings.get("delete.retention.ms")?.parse().ok()?;
        Some(settings.get("cleanup.policy")?.contains("compact") && behind_ms > retention_ms / 2)
    };
    let (mut lags, _) = leader.new_topics(state, name);
    let unstarted = state.topics_of(name).filter(|(_, row)| row.facts.is_none());
    lags.extend(unstarted.map(|(topic, row)| (topic.clone(), leader.lag_beyond(name, topic, row))));
    lags.retain(|topic, lag| lag.records() > 0 && is_late(topic) == Some(true));
    let what = format!(
        "route {name}: {}: the copy has been behind for more than half of delete.retention.ms; if the source removes \
         tombstones before they are copied, their keys stay at the target",
        named(&Vec::from_iter(lags.keys()))
    );
    (!lags.is_empty()).then(|| Problem::warning(what, CATCH_UP).on_route(name))
}

/// `None` if there is nothing to say. `moving` is empty for the whole route.
pub async fn check(api: &Api, route: &RouteName, moving: &BTreeSet<TopicName>) -> Result<Option<RouteCheck>, ApiError> {
    let leading = api.leading().await?;
    let limit = if api.probes.has_lost_cluster() { BRIEFLY } else { TIMEOUT };
    let is_current = timeout(limit, leading.handle.tombstones().refresh(route)).await.is_ok();
    let mut findings = leading.handle.tombstones().of(route);
    findings.retain(|topic, _| moving.is_empty() || moving.contains(topic));
    let risk = Risk::StaleKeys.to_string();
    if let Some((topics, keys)) = stale(&findings) {
        let check = failed(SUBJECT, describe_stale_keys(keys), &topics, repair(route, topics[0]));
        return Ok(Some(RouteCheck { risk, ..check }));
    }
    let error = findings.values().find_map(|finding| finding.error.as_ref());
    let why = error.map_or_else(|| "the check is still running".to_owned(), ToString::to_string);
    let check = unknown(SUBJECT, format_args!("compacted topics may have missed tombstones: {why}"));
    if !is_current || findings.values().any(|finding| finding.is_unchecked) {
        return Ok(Some(RouteCheck { risk, ..check }));
    }
    Ok(error.map(|_| check))
}

/// The topics with stale keys and the number of these, if there are any.
fn stale(findings: &RouteFindings) -> Option<(Vec<&TopicName>, u64)> {
    let topics = findings.iter().filter(|(_, finding)| finding.stale_keys > 0).map(|(topic, _)| topic);
    let keys: u64 = findings.values().map(|finding| finding.stale_keys).sum();
    (keys > 0).then(|| (topics.collect(), keys))
}

fn named(topics: &[&TopicName]) -> String {
    match topics {
        [topic] => format!("topic {topic}"),
        _ => format!("{} ({})", counted(topics.len(), "topic"), listed(topics)),
    }
}

fn repair(route: &RouteName, topic: &TopicName) -> String {
    format!(
        "write their tombstones to the source again; to list the keys: {}; or, if the target topic has only this \
         route's copies, delete it, and when the topic waits: {}",
        command!("replisome verify --route {} --topic {}", route, topic),
        command!("replisome topic resume --route {} {} --from-start", route, topic)
    )
}
