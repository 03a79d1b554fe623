//! Hands the topics of a route over to the route in the opposite direction. The caller has checked that everything is copied.

use std::collections::BTreeSet;

use common::config::RouteSettings;
use common::ids::{RouteName, TopicName};
use common::route_options::Offsets;
use proto::{Malformed, v1};

use super::{clusters, route_settings, route_start, routes};
use crate::api::base::errors::ApiError;
use crate::api::base::{Api, parse};
use crate::state::{Command, State};

pub async fn switch(api: &Api, asked: v1::SwitchRouteRequest) -> Result<v1::ChangeReply, ApiError> {
    let context = parse::asked(asked.context)?;
    // The first offsets must not be stored again when the way back runs.
    if let Some(reply) = api.repeated(&context).await? {
        return Ok(reply);
    }
    let proposed = asked.back.ok_or_else(|| Malformed::missing("back"))?;
    let (route, back): (RouteName, RouteName) = (parse::name(&asked.name)?, parse::name(&proposed.name)?);
    let named = asked.topics.iter().map(|topic| parse::name(topic)).collect::<Result<BTreeSet<TopicName>, _>>()?;
    let is_whole = named.is_empty();
    let leading = api.confirmed().await?;
    let known = leading.handle.state().routes().get(&back).map(|known| (known.settings.clone(), known.paused));
    let (settings, notes) = match known {
        Some((mut known, is_paused)) => {
            let notes = if is_paused { Vec::new() } else { add_needs(&back, &mut known, &proposed)? };
            (continued(&route, known, is_paused, proposed, is_whole), notes)
        }
        None => {
            route_start::wait_for_deletion(api, &back).await?;
            routes::check_new(api, &back, v1::AddRouteRequest { way_back_of: asked.name, ..proposed }).await?
        }
    };
    let matcher = route_settings::matcher(&settings.filter)?;
    let (topics, source, selected) = {
        let state = leading.handle.state();
        if routes::find(&state, &route)?.settings.target != settings.source {
            return Err(ApiError::Conflict(format!(
                "route {back} does not copy in the opposite direction of route {route}"
            )));
        }
        let selected = state.topics_of(&back).filter(|(_, topic)| !topic.by_name).map(|(name, _)| name.clone());
        let selected = BTreeSet::from_iter(selected);
        (stopped_topics(&state, &route, named)?, clusters::find(&state, &settings.source)?, selected)
    };
    route_start::at_ends(api, topics.iter().map(|(_, copy)| copy.clone()).collect(), &settings, source).await?;
    // Patterns leave renamed copies alone, unless they have selected them before.
    let is_found = |topic: &TopicName, copy: &TopicName| {
        (selected.contains(copy) || topic == copy && settings.rename.is_none()) && matcher.matches(copy)
    };
    let named = topics.iter().filter(|(topic, copy)| !is_found(topic, copy)).map(|(topic, _)| topic.clone()).collect();
    let topics = topics.into_iter().map(|(topic, _)| topic).collect();
    api.change(context, Command::Switch { route, back, settings, topics, named, is_whole }, notes).await
}

/// The settings of a way back that exists. It keeps them, except for what a whole switch needs.
fn continued(
    route: &RouteName,
    mut known: RouteSettings,
    is_paused: bool,
    proposed: v1::AddRouteRequest,
    is_whole: bool,
) -> RouteSettings {
    if is_whole && known.filter.include.is_empty() && known.way_back_of.is_some() {
        (known.filter.include, known.filter.exclude) = (proposed.include, proposed.exclude);
    }
    if is_whole || is_paused {
        known.way_back_of = Some(route.clone());
    }
    known
}

/// Gives a running way back the groups and the identical offsets that the route has got since the last switch. The applications of the
/// next topics need them to return. Returns notes about the changes.
fn add_needs(
    back: &RouteName,
    known: &mut RouteSettings,
    proposed: &v1::AddRouteRequest,
) -> Result<Vec<String>, ApiError> {
    let mut notes = Vec::new();
    let mut add = |flag: &str, patterns: &mut Vec<String>, needed: &[String]| {
        let before = patterns.len();
        for pattern in needed {
            if !patterns.contains(pattern) {
                patterns.push(pattern.clone());
                notes.push(format!("route {back} gets {flag} {pattern}"));
            }
        }
        patterns.len() > before
    };
    let mut groups = known.groups.clone().unwrap_or_default();
    if add("--groups", &mut groups.include, &proposed.groups) {
        add("--exclude-groups", &mut groups.exclude, &proposed.exclude_groups);
        route_settings::matcher(&groups)?;
        known.groups = Some(groups);
    }
    if proposed.options.is_some_and(|options| options.identical_offsets()) && !known.options.keeps_offsets() {
        known.options.offsets = Offsets::Identical;
        notes.push(format!("route {back} gets --offsets identical"));
    }
    route_settings::check_engine(back, known)?;
    Ok(notes)
}

/// The topics to switch with their target names: the named ones, or all. No worker may have them.
fn stopped_topics(
    state: &State,
    route: &RouteName,
    named: BTreeSet<TopicName>,
) -> Result<Vec<(TopicName, TopicName)>, ApiError> {
    let row = routes::find(state, route)?;
    if row.switched || named.is_empty() && !row.paused {
        return Err(ApiError::Conflict(format!("route {route} is not paused, or was switched before")));
    }
    let open = state.topics_of(route).filter(|(name, topic)| {
        !topic.leaving
            && !topic.switched
            && row.sources.get(&topic.target) == Some(name)
            && (named.is_empty() || named.contains(*name))
    });
    let mut topics = Vec::new();
    for (name, topic) in open {
        if !row.paused && !topic.paused || state.slots_of(route, name).any(|(_, slot)| slot.life.owner().is_some()) {
            return Err(ApiError::Conflict(format!("route {route} still copies topic {name}: pause it first")));
        }
        topics.push((name.clone(), topic.target.clone()));
    }
    match named.iter().find(|name| topics.iter().all(|(topic, _)| topic != *name)) {
        Some(name) => {
            Err(ApiError::Conflict(format!("route {route} does not copy topic {name}, or has switched it before")))
        }
        None => Ok(topics),
    }
}
