//! Tombstones that were not copied in time: the problems, and the check of a switch.

use common::command;
use common::ids::{RouteName, TopicName};
use model::condition::{Code, Condition};
use model::table::{State, SwitchPlan};

use crate::driver::RouteTask;
use crate::routes::tombstones::task::TombstonesTask;
use crate::routes::tombstones::{RouteFindings, describe_stale_keys, describe_waiting};
use crate::{Checker, LeaderHandle};

/// All codes of this subject.
pub const CODES: [Code; 3] = [Code::StaleKeys, Code::KeysNotCompared, Code::TombstonesAtRisk];

const CATCH_UP: &str =
    "let the route catch up; to gain time, raise min.compaction.lag.ms and delete.retention.ms of the source topic";

pub fn current_conditions(state: &State, leader: &LeaderHandle) -> Vec<Condition> {
    let mut conditions = Vec::new();
    for route in state.routes().keys() {
        conditions.extend(unstarted_reverse_condition(state, leader, route));
        let findings = leader.tombstones().of(route);
        conditions.extend(stale(route, &findings));
        conditions.extend(too_large(route, &findings));
        if let Some(retention) = findings.values().filter_map(|finding| finding.waiting).min() {
            let waiting = findings.iter().filter(|(_, it)| it.waiting.is_some()).map(|(topic, _)| topic);
            let condition = Condition::failed(Code::TombstonesAtRisk, describe_waiting(retention), CATCH_UP);
            conditions.push(condition.on_route(route).about_topics(waiting));
        }
        let mut unchecked = findings.iter().filter(|(_, finding)| finding.is_unchecked);
        if let Some((topic, error)) = unchecked.find_map(|(topic, finding)| Some((topic, finding.error.as_ref()?))) {
            let detail = format!("topic {topic} may have stale keys, and cannot be checked: {error}");
            let condition = Condition::unknown(Code::StaleKeys, detail).on_route(route).on_topic(topic);
            conditions.push(condition.with_remedy("let the controllers read the topic on both clusters"));
        }
    }
    conditions
}

/// A reverse route has no partitions to watch until its target is back. The switched route knows the settings.
fn unstarted_reverse_condition(state: &State, leader: &LeaderHandle, name: &RouteName) -> Option<Condition> {
    let switched = state.routes().get(state.routes().get(name)?.settings.reverse_of.as_ref()?)?;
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
    let detail = "the copy has been behind for more than half of delete.retention.ms, so deleted keys may stay at the \
                  target";
    let condition = Condition::failed(Code::TombstonesAtRisk, detail, CATCH_UP).on_route(name);
    (!lags.is_empty()).then(|| condition.about_topics(lags.keys()))
}

/// `None` if there is nothing to say.
pub async fn check(checker: &Checker, route: &RouteName, plan: &SwitchPlan) -> Option<Condition> {
    let handle = &checker.handle;
    let is_current = checker.wait_for_task(route, handle.tombstones().refresh(route)).await.is_some();
    let mut findings = handle.tombstones().of(route);
    findings.retain(|topic, _| plan.covers(topic));
    if let Some(condition) = stale(route, &findings).or_else(|| too_large(route, &findings)) {
        return Some(condition);
    }
    let error = findings.values().find_map(|finding| finding.error.as_ref());
    let failure = handle.store.health.get(&(TombstonesTask::NAME, route.clone())).and_then(|task| task.failure);
    let delay = if findings.values().any(|finding| finding.waits_for_recovery) {
        "they are checked and repaired once their stranded records are recovered or dismissed"
    } else {
        "the check is still running"
    };
    let why = failure.as_ref().or(error).map_or_else(|| delay.to_owned(), ToString::to_string);
    let detail = format!("compacted topics may have stale keys: {why}");
    if !is_current || findings.values().any(|finding| finding.is_unchecked || finding.is_pending) {
        return Some(Condition::unknown(Code::StaleKeys, detail));
    }
    error.map(|_| Condition::unknown(Code::TombstonesAtRisk, detail))
}

fn stale(route: &RouteName, findings: &RouteFindings) -> Option<Condition> {
    let topics = findings.iter().filter(|(_, finding)| finding.stale_keys > 0).map(|(topic, _)| topic);
    let remedy = repair(route, topics.clone().next()?);
    let keys: u64 = findings.values().map(|finding| finding.stale_keys).sum();
    Some(Condition::failed(Code::StaleKeys, describe_stale_keys(keys), remedy).on_route(route).about_topics(topics))
}

fn too_large(route: &RouteName, findings: &RouteFindings) -> Option<Condition> {
    let topics = findings.iter().filter(|(_, finding)| finding.is_too_large).map(|(topic, _)| topic);
    let first = topics.clone().next()?;
    let verify = command!("replisome verify --route {} --topic {}", route, first);
    let remedy =
        format!("switch with --accept stale-keys if this finds no extra or stranded key in these topics: {verify}");
    let detail = "there may be stale keys in partitions that are too large for the leader to compare";
    Some(Condition::unknown(Code::KeysNotCompared, detail).with_remedy(remedy).on_route(route).about_topics(topics))
}

fn repair(route: &RouteName, topic: &TopicName) -> String {
    format!(
        "the leader cannot repair them here, so write each key or its tombstone to the source again; to list them: {}",
        command!("replisome verify --route {} --topic {}", route, topic)
    )
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::routes::tombstones::Finding;
    use model::condition::Effect;

    #[test]
    fn a_partition_that_is_too_large_is_a_note_and_stops_a_switch() {
        let finding = Finding { is_too_large: true, ..Finding::default() };
        let findings = RouteFindings::from([(TopicName::new("t").unwrap(), finding)]);
        let condition = too_large(&RouteName::new("r").unwrap(), &findings).unwrap();
        assert!(condition.is_note());
        assert_eq!(condition.code.rule().effect(condition.state), Effect::Stop);
    }
}
