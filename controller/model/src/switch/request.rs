//! Checks that a route and its reverse route fit the plan of a switch.

use common::command;
use common::ids::{RouteName, TopicName};

use super::reverse;
use crate::table::{Phase, Route, State, SwitchPlan, Topic};

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Validity {
    Open,
    /// An earlier switch has done it all.
    Done,
}

#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Mismatch {
    NotFound(String),
    Conflict(String),
}

/// `route` is the row of the route `name`.
pub fn check(state: &State, name: &RouteName, route: &Route, plan: &SwitchPlan) -> Result<Validity, Mismatch> {
    let reverse_route = &plan.reverse_route;
    let conflict = |text: String| Err(Mismatch::Conflict(text));
    if route.settings.has_provenance() {
        return conflict(format!(
            "route {name} has --provenance header and needs no switch: with a route in the opposite direction, applications can \
             use both clusters"
        ));
    }
    let is_copied = |named: &TopicName| topic_of(state, name, named).is_some_and(|topic| !topic.is_leaving());
    if let Some(unknown) = plan.topics.iter().find(|named| !is_copied(named)) {
        let list = command!("replisome topic list --route {}", name);
        return Err(Mismatch::NotFound(format!("route {name} does not copy topic {unknown}: see {list}")));
    }
    if !plan.is_failover() {
        check_resumable(name, route).map_err(Mismatch::Conflict)?;
    } else if route.settings.options.consistent && !plan.is_whole() {
        return conflict(format!(
            "route {name} has --consistent on, so its topics fail over together: leave out --topic; or give up the promise: {}",
            command!("replisome route update {} --consistent off", name)
        ));
    }
    let partner = state.rolling_partner(name);
    if let Some(partner) = partner.filter(|partner| *partner != reverse_route) {
        return conflict(format!("route {name} is in a rolling switch with route {partner}: leave out --back"));
    }
    if plan.starts_rolling() && check_rolling(state, name, route, plan)? == Validity::Done {
        return Ok(Validity::Done);
    }
    let is_done = route.is_switched() || !plan.is_whole() && !moves_topics(state, name, plan);
    let Some(reverse) = state.routes().get(reverse_route).filter(|reverse| !reverse.is_leaving()) else {
        if is_done {
            return conflict(format!(
                "route {name} was switched before, and its reverse route is not route {reverse_route}"
            ));
        }
        return Ok(Validity::Open);
    };
    if reverse.settings.source != route.settings.target || reverse.settings.target != route.settings.source {
        return conflict(format!("route {reverse_route} has other clusters: choose another name with --back"));
    }
    if is_done {
        return Ok(Validity::Done);
    }
    let has_switched_topics =
        state.topics_of(name).chain(state.topics_of(reverse_route)).any(|(_, topic)| topic.is_switched());
    if reverse.is_running() && !has_switched_topics && partner.is_none() && !is_prepared(state, reverse_route, reverse)
    {
        return conflict(format!("route {reverse_route} copies in the opposite direction already"));
    }
    if reverse.phase() == Phase::Paused && (!plan.is_whole() || plan.starts_rolling()) {
        let alternative = if partner.is_none() { ", or choose another reverse route with --back" } else { " first" };
        return conflict(format!("route {reverse_route} is paused: resume it{alternative}"));
    }
    Ok(Validity::Open)
}

/// Refuses to let a route copy again once its failover has appended records out of order. It would repeat them.
pub fn check_resumable(name: &RouteName, route: &Route) -> Result<(), String> {
    let Some(switch) = route.switches.iter().find(|switch| switch.copies_ahead()) else { return Ok(()) };
    Err(format!(
        "the failover of route {name} has already completed transactions at the target; finish it: {}",
        super::failover(name.as_str(), &switch.plan)
    ))
}

fn check_rolling(state: &State, name: &RouteName, route: &Route, plan: &SwitchPlan) -> Result<Validity, Mismatch> {
    let named = plan.topics.iter().filter_map(|named| Some((named, topic_of(state, name, named)?)));
    let switched = Vec::from_iter(named.filter(|(_, topic)| topic.is_switched()));
    if route.is_switched() || !switched.is_empty() {
        let what = switched.first().map_or_else(|| format!("route {name}"), |(topic, _)| format!("topic {topic}"));
        let start = command!("replisome route switch {} --rolling", plan.reverse_route)
            .with("--topic", switched.iter().map(|(_, topic)| &topic.target))
            .with("--back", (reverse::default_name(plan.reverse_route.as_str()) != name.as_str()).then_some(name));
        return Err(Mismatch::Conflict(format!(
            "{what} is switched; to move the applications back one by one: {start}"
        )));
    }
    let is_done = match (&route.rolling, state.rolling_partner(name)) {
        (Some(rolling), _) if plan.is_whole() => rolling.is_whole,
        (Some(_), _) => !moves_topics(state, name, plan),
        (None, None) => false,
        (None, Some(forward)) => {
            return Err(Mismatch::Conflict(format!(
                "route {name} is the reverse route of a rolling switch, so applications can return at any time; when \
                 all have: {}",
                command!("replisome route switch {} --cancel", forward)
            )));
        }
    };
    Ok(if is_done { Validity::Done } else { Validity::Open })
}

fn topic_of<'a>(state: &'a State, route: &RouteName, topic: &TopicName) -> Option<&'a Topic> {
    state.topics().get(&(route.clone(), topic.clone()))
}

fn moves_topics(state: &State, route: &RouteName, plan: &SwitchPlan) -> bool {
    state
        .topics_of(route)
        .any(|(name, topic)| plan.moves(name, topic.phase(), state.rolling_role(route, name).is_some()))
}

/// Whether a reverse route was added beforehand, only to give it a `--group-id`.
fn is_prepared(state: &State, name: &RouteName, route: &Route) -> bool {
    let settings = &route.settings;
    !settings.options.group_id.is_empty()
        && settings.filter.include.is_empty()
        && state.topics_of(name).next().is_none()
}
