//! Copies with wrong schema ids: the problem, and the check of a switch.

use std::collections::BTreeSet;

use common::command;
use common::ids::{RouteName, TopicName};
use tokio::time::timeout;

use crate::api::base::Api;
use crate::api::base::errors::ApiError;
use crate::api::base::probes::TIMEOUT;
use crate::condition::{Code, Condition};
use crate::leader::schema_ids::{Results, RouteResult};
use crate::leader::schemas::has_schemas;
use crate::state::State;

pub fn standing(state: &State, results: &Results) -> Vec<Condition> {
    let routes = state.routes().iter().filter(|(_, route)| has_schemas(route) && !route.leaving);
    routes.filter_map(|(name, _)| wrong(state, name, &results.of(name), &BTreeSet::new())).collect()
}

/// `None` if there is nothing to say. `moving` is empty for the whole route.
pub async fn check(api: &Api, route: &RouteName, moving: &BTreeSet<TopicName>) -> Result<Option<Condition>, ApiError> {
    let handle = api.leading().await?.handle;
    if !api.probes.has_lost_cluster() {
        // If the round takes longer, the previous one will do.
        let _ = timeout(TIMEOUT, handle.schema_ids().refresh(route)).await;
    }
    let result = handle.schema_ids().last(route);
    Ok(at_switch(&handle.state(), route, result, moving))
}

fn at_switch(
    state: &State,
    name: &RouteName,
    result: Option<RouteResult>,
    moving: &BTreeSet<TopicName>,
) -> Option<Condition> {
    let route = state.routes().get(name).filter(|route| has_schemas(route))?;
    let has_result = result.is_some();
    let result = result.unwrap_or_default();
    if let Some(condition) = wrong(state, name, &result, moving) {
        return Some(condition);
    }
    let is_moving = |topic: &TopicName| moving.is_empty() || moving.contains(topic);
    if let Some((topic, error)) = result.errors.iter().find(|(topic, _)| is_moving(topic)) {
        let detail = format!("the schema ids in the copies of topic {topic} cannot be checked: {error}");
        return Some(Condition::unknown(Code::WrongSchemaIds, detail));
    }
    if !has_result {
        return Some(Condition::unknown(Code::WrongSchemaIds, "the schema ids in the copies are not checked yet"));
    }
    // This replaces the general warning of the switch.
    let is_cleared = route.settings.translates_since_update && !result.unchecked.iter().any(is_moving);
    is_cleared.then(|| Condition::ok(Code::WrongSchemaIds, "the ids in samples of the copies are valid or dismissed"))
}

fn wrong(state: &State, route: &RouteName, result: &RouteResult, moving: &BTreeSet<TopicName>) -> Option<Condition> {
    let mut found = Vec::new();
    for (name, topic) in state.topics_of(route).filter(|(name, _)| moving.is_empty() || moving.contains(*name)) {
        let ids = if state.keeps_target_state() { Some(&topic.schema_ids) } else { result.wrong.get(name) };
        found.extend(ids.into_iter().flatten().find(|ids| ids.is_wrong()).map(|ids| (name, ids.pair)));
    }
    let (topic, pair) = *found.first()?;
    let detail = format!(
        "copies have wrong schema ids, so consumers at the target misread them or cannot decode them, such as {pair}"
    );
    let remedy = format!(
        "restore a registry that has lost its data; or, before a switch, delete a target topic that has only this \
         route's copies, and when the topic waits: {}; to list the copies: {}; to keep them: {}",
        command!("replisome topic resume --route {} {} --from-start", route, topic),
        command!("replisome verify --route {} --topic {}", route, topic),
        command!("replisome route recover {} --dismiss-schema-ids", route)
    );
    let topics = found.iter().map(|(topic, _)| *topic);
    Some(Condition::failed(Code::WrongSchemaIds, detail, remedy).on_route(route).about_topics(topics))
}
