//! What the leader knows about the targets of its routes without a request.

use std::collections::BTreeMap;

use common::command;
use common::ids::{RouteName, TopicName};
use common::plural::counted;

use super::{coverage, deleted_topics, groups, schema_ids, schemas, stranded, task_errors, tombstones};
use crate::api::base::Leadership;
use crate::api::base::group_homes::Homes;
use crate::condition::{self, Code, Condition, ConditionState};
use crate::leader::observed::incidents::{Kind, Subject};
use crate::state::{Route, State};
use crate::switch::rolling::unsupported;

/// The conditions of all routes. Those of single topics are not merged.
pub fn all(leading: &Leadership, state: &State) -> Vec<Condition> {
    let handle = &leading.handle;
    let mut conditions = of_incidents(state, &handle.incidents(state));
    conditions.extend(last_results(leading, state));
    conditions.extend(task_errors::of_tasks(&handle.tasks()));
    conditions.extend(of_ignored_codecs(state));
    conditions.extend(tombstones::standing(state, handle));
    conditions.extend(stranded::standing(state, handle.stranded()));
    conditions.extend(schemas::standing(state, handle.schemas()));
    conditions.extend(schemas::left_imports(state, handle.import_errors()));
    conditions.extend(schema_ids::standing(state, handle.schema_ids()));
    let syncs = handle.groups();
    conditions.extend(coverage::standing(state, &syncs));
    for (name, sync) in syncs.iter().filter(|(_, sync)| !sync.groups.is_empty() || !sync.unlisted.is_empty()) {
        let homes = Homes::of(state, &syncs, name);
        if let Some(homes) = homes.filter(|homes| homes.route.settings.groups.is_some() && is_active(homes.route)) {
            conditions.extend(groups::conditions(&homes, sync));
        }
    }
    conditions
}

/// The part of `all` that a switch starts from. It reads the rest itself, even in a failover.
pub fn for_switch(leading: &Leadership, state: &State, route: &RouteName) -> Vec<Condition> {
    let mut conditions = last_results(leading, state);
    // The switch has just repeated the requests behind these.
    conditions.retain(|one| !(one.is_note() && one.state == ConditionState::Unknown));
    conditions.extend(task_errors::of_purges(state, &leading.handle.purge_errors()));
    conditions.extend(task_errors::of_tasks_at_switch(&leading.handle.tasks()));
    let of_schemas = schemas::standing(state, leading.handle.schemas());
    conditions.extend(of_schemas.into_iter().filter(|one| matches!(one.code, Code::ImportMode | Code::SchemasAssumed)));
    let of_tombstones = tombstones::standing(state, &leading.handle);
    conditions.extend(of_tombstones.into_iter().filter(|one| one.code == Code::TombstonesAtRisk));
    conditions.extend(groups::for_switch(state, &leading.handle.groups(), route));
    conditions.retain(|one| one.is_on_route(route));
    conditions
}

/// Keeps the results of a check for the views that send no request.
pub fn remember(leading: &Leadership, route: &RouteName, fresh: Vec<Condition>) {
    let fresh = fresh.into_iter().map(|one| one.on_route(route)).collect();
    condition::remember(leading.checked.lock().entry(route.clone()).or_default(), fresh);
}

pub fn is_active(route: &Route) -> bool {
    !route.switched && !route.leaving
}

/// What inspections and checks have found.
fn last_results(leading: &Leadership, state: &State) -> Vec<Condition> {
    let handle = &leading.handle;
    let mut conditions = of_last_checks(leading, state);
    conditions.extend(handle.purge_conditions());
    conditions.extend(handle.groups().into_values().filter_map(|sync| sync.unmoved));
    conditions.extend(state.routes().keys().flat_map(|route| deleted_topics::of_route(state, handle, route)));
    conditions.extend(handle.topic_notes().into_values().flat_map(|notes| notes.conditions));
    conditions
}

/// What requests to the clusters have shown, while the route still copies one of its topics.
fn of_last_checks(leading: &Leadership, state: &State) -> Vec<Condition> {
    let mut conditions = Vec::new();
    for (name, checked) in leading.checked.lock().iter() {
        let is_copied = |topic: &TopicName| {
            state.topics().get(&(name.clone(), topic.clone())).is_some_and(|row| !row.switched && !row.leaving)
        };
        if state.routes().get(name).is_some_and(is_active) {
            // The table lacks the topics that the source hides.
            let applies = |one: &&Condition| {
                one.code == Code::TopicsDenied || one.scope.topics.is_empty() || one.scope.topics.iter().any(is_copied)
            };
            conditions.extend(checked.iter().filter(applies).cloned());
        }
    }
    conditions
}

/// Routes of 0.3.0 whose target has a codec configured.
fn of_ignored_codecs(state: &State) -> Vec<Condition> {
    let mut conditions = Vec::new();
    for (name, route) in state.routes() {
        if is_active(route)
            && route.recovers.is_none()
            && route.settings.ignores_target_codec()
            && let Some(target) = state.clusters().get(&route.settings.target)
            && let Some(codec) = kafka_core::properties::codec(&target.properties)
        {
            let detail = format!("it ignores compression.type={} of cluster {}", codec.name(), target.name);
            let adopt = command!("replisome route update {} --engine batches", name);
            let remedy = format!("remove the property, or apply it: {adopt}");
            conditions.push(Condition::failed(Code::CodecIgnored, detail, remedy).on_route(name));
        }
    }
    conditions
}

/// Target topics that have lost records, and those that other producers write to.
fn of_incidents(state: &State, incidents: &BTreeMap<Subject, u64>) -> Vec<Condition> {
    let describe = |((kind, route, topic), records): (&Subject, &u64)| {
        let target = &state.topics().get(&(route.clone(), topic.clone()))?.target;
        let records = counted(*records, "record");
        let verify = command!("replisome verify --route {}", route);
        let condition = match kind {
            Kind::Lost => Condition::failed(
                Code::CopiesLost,
                format!("target topic {target} has lost {records} that it had acknowledged"),
                format!(
                    "this is shown for a day; they are not copied again, so set the route's offset back to the first \
                     of them; to find it: {verify}"
                ),
            ),
            Kind::Foreign => Condition::failed(
                Code::OtherProducer,
                format!("another producer has written {records} to target topic {target}"),
                format!(
                    "stop that producer, or let it write to the source{}; this is shown for an hour after its last \
                     record; to find its records: {verify}",
                    advice_on_moves(state, route, topic)
                ),
            ),
        };
        Some(condition.on_route(route).on_topic(topic))
    };
    incidents.iter().filter_map(describe).collect()
}

/// What the records of another producer mean for a migration. Continues a remedy.
fn advice_on_moves(state: &State, name: &RouteName, topic: &TopicName) -> String {
    let settings = &state.routes()[name].settings;
    let mut advice = "; consumers at the source do not get its records".to_owned();
    if settings.groups.is_some() {
        advice += ", so their groups stay before them at the target, and repeat the later copies after a move";
    }
    let switch = command!("replisome route switch {} --rolling", name);
    match state.rolling_of(name) {
        None if unsupported(settings).is_none() => advice += &format!("; to let producers move one by one: {switch}"),
        Some((forward, rolling)) if forward == name && !rolling.is_whole => {
            advice += &format!("; to let its producers move one by one: {}", switch.with("--topic", [topic]));
        }
        Some(_) => advice += "; the rolling switch does not include this topic",
        None => {}
    }
    advice
}

#[cfg(test)]
mod tests {
    use common::config::{ClusterConfig, Engine, RouteSettings};

    use super::*;
    use crate::state::Command;
    use crate::state::fixtures::{done, fleet, route, settings};

    #[test]
    fn only_an_older_route_with_whole_batches_ignores_a_codec() {
        for (engine, recompresses, key, expected) in [
            (Engine::Batches, false, "compression.type", Some(Code::CodecIgnored)),
            (Engine::Batches, false, "client.id", None),
            (Engine::Batches, true, "compression.type", None),
            (Engine::Records, false, "compression.type", None),
        ] {
            let mut state = fleet();
            let properties = [("bootstrap.servers", "packed:9092"), (key, "zstd")].into_iter().collect();
            let cluster = ClusterConfig { name: "packed".parse().unwrap(), properties };
            let target = cluster.name.clone();
            done(&mut state, Command::AddCluster(cluster));
            let settings = RouteSettings { group: "other".into(), target, engine, recompresses, ..settings() };
            done(&mut state, Command::AddRoute { route: route(1), settings });
            assert_eq!(of_ignored_codecs(&state).pop().map(|one| one.code), expected, "{engine:?} with {key}");
        }
    }
}
