//! Checks that a route and its reverse route fit the plan of a switch.

use common::command;
use common::route_options::Provenance;
use common::states::RouteState;
use proto::v1;

use super::observation::{is_leaving, moves};
use crate::state::SwitchPlan;

/// A route with its topics.
pub struct RouteRows {
    pub route: v1::Route,
    pub topics: Vec<v1::Topic>,
}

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

/// `reverse` is the route `plan.back`, if it exists.
pub fn check(plan: &SwitchPlan, forward: &RouteRows, reverse: Option<&RouteRows>) -> Result<Validity, Mismatch> {
    let route = &forward.route;
    let name = &route.name;
    let back = &plan.back;
    let conflict = |text: String| Err(Mismatch::Conflict(text));
    if needs_no_switch(route) {
        return conflict(format!(
            "route {name} has --provenance header and needs no switch: with a route in the opposite direction, applications can \
             use both clusters"
        ));
    }
    let is_copied = |named: &str| forward.topics.iter().any(|topic| topic.topic == named && !is_leaving(topic));
    if let Some(unknown) = plan.topics.iter().find(|named| !is_copied(named.as_str())) {
        let list = command!("replisome topic list --route {}", name);
        return Err(Mismatch::NotFound(format!("route {name} does not copy topic {unknown}: see {list}")));
    }
    let is_done = route.switched || !plan.is_whole() && !forward.topics.iter().any(|topic| moves(plan, topic));
    let Some(reverse) = reverse else {
        if is_done {
            return conflict(format!("route {name} was switched before, and its reverse route is not route {back}"));
        }
        return Ok(Validity::Open);
    };
    if reverse.route.source != route.target || reverse.route.target != route.source {
        return conflict(format!("route {back} has other clusters: choose another name with --back"));
    }
    if is_done {
        return Ok(Validity::Done);
    }
    let is_reverse_paused = RouteState::parse(&reverse.route.state) == Some(RouteState::Paused);
    let has_switched_topics = forward.topics.iter().chain(&reverse.topics).any(|topic| topic.switched);
    if !is_reverse_paused && !has_switched_topics {
        return conflict(format!("route {back} copies in the opposite direction already"));
    }
    if is_reverse_paused && !reverse.route.switched && !plan.is_whole() {
        return conflict(format!("route {back} is paused: resume it, or choose another reverse route with --back"));
    }
    Ok(Validity::Open)
}

/// Whether applications can use both clusters of a route at once.
pub fn needs_no_switch(route: &v1::Route) -> bool {
    route.spec().options.provenance == Provenance::Header
}
