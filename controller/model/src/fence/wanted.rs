//! Which topics of a cluster must be closed to applications.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use common::config::RouteSettings;
use common::ids::{ClusterName, Revision, RouteName, TopicName};
use common::route_options::RouteOptions;
use kafka_core::properties;

use super::own_acls::{OwnAcls, names_of};
use crate::table::{Fence, Route, State, Topic};

/// What the table says about the fence of one cluster.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Wanted {
    /// The topics to close, each with a route that needs that.
    pub closed: BTreeMap<TopicName, RouteName>,
    /// Those of `closed` that are the target of a route. The others are the source of a switch.
    pub standbys: BTreeMap<TopicName, Standby>,
    /// The targets of fenced routes that stay open for the applications of another route.
    pub in_use: BTreeMap<TopicName, RouteName>,
    /// The principals of the fleet. Empty if they are not known.
    pub exempt: BTreeSet<String>,
    pub recorded: Arc<Fence>,
    pub own_acls: OwnAcls,
}

#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Standby {
    pub route: RouteName,
    pub source: TopicName,
    /// Whether a switch has moved its applications away. Only then may the fence shut producers out.
    pub is_handed_over: bool,
}

impl Wanted {
    /// `closing` has the ids of the switches that close their source now.
    pub fn of(state: &State, cluster: &ClusterName, closing: &BTreeSet<Revision>) -> Self {
        let recorded = state.fences().get(cluster).cloned().unwrap_or_default();
        let is_fenced = |route: &Route| route.settings.options.fence && route.is_in_service();
        let fenced = Vec::from_iter(state.routes().iter().filter(|(_, route)| is_fenced(route) && route.uses(cluster)));
        if fenced.is_empty() && recorded.topics().is_empty() {
            return Self::default();
        }
        let mut wanted = Self {
            exempt: fleet_principals(state, cluster),
            recorded,
            own_acls: OwnAcls::of(state, cluster),
            ..Self::default()
        };
        let active = active_topics(state, cluster);
        for (name, route) in fenced {
            if route.settings.target == *cluster {
                wanted.add_standby(state, name, &active);
            } else {
                wanted.add_switching(state, name, closing);
            }
        }
        wanted
    }

    /// Whether the cluster needs no request.
    pub fn is_empty(&self) -> bool {
        self.closed.is_empty() && self.recorded.topics().is_empty()
    }

    fn add_standby(&mut self, state: &State, route: &RouteName, active: &BTreeSet<&TopicName>) {
        let row = &state.routes()[route];
        let was_active = handed_over(state, &row.settings);
        let follows_switch = Opposite::of(state, &row.settings).has_switched_route;
        for (name, topic) in state.switchable_topics(route) {
            if topic.may_join_rolling || state.rolling_role(route, name).is_some() {
                continue;
            }
            let is_handed_over = was_active(name, &topic.target);
            // A switch pauses the topics that only the reverse route still had. Their applications have not moved.
            let is_left_over =
                !topic.is_running() && follows_switch && !self.recorded.topics().contains_key(&topic.target);
            // Without facts, a topic may wait because it would be copied in a loop. Its target is then the original.
            if !is_handed_over && (topic.facts.is_none() || is_left_over) {
                continue;
            }
            if active.contains(&topic.target) {
                self.in_use.entry(topic.target.clone()).or_insert_with(|| route.clone());
                continue;
            }
            self.closed.entry(topic.target.clone()).or_insert_with(|| route.clone());
            let new = || Standby { route: route.clone(), source: name.clone(), is_handed_over };
            self.standbys.entry(topic.target.clone()).or_insert_with(new).is_handed_over |=
                is_handed_over || row.has_outlived_original;
        }
    }

    fn add_switching(&mut self, state: &State, route: &RouteName, closing: &BTreeSet<Revision>) {
        for switch in state.routes()[route].switches.iter().filter(|switch| closing.contains(&switch.id)) {
            let moving = state.switchable_topics(route).filter(|(name, _)| switch.plan.covers(name));
            for (name, _) in moving.filter(|(_, topic)| topic.facts.is_some()) {
                self.closed.entry(name.clone()).or_insert_with(|| route.clone());
            }
        }
    }
}

/// Tells for a source topic and its target, in a route with these settings, whether a switch has moved the applications
/// from the target to the source.
pub fn handed_over(state: &State, settings: &RouteSettings) -> impl Fn(&TopicName, &TopicName) -> bool {
    let opposite = Opposite::of(state, settings);
    move |source, target| opposite.moved.contains(&(target.clone(), source.clone()))
}

/// What switches have done to the routes in the opposite direction. All routes with the same two clusters share it.
#[derive(Default)]
struct Opposite {
    has_switched_route: bool,
    /// Their source and target topics whose applications have moved.
    moved: BTreeSet<(TopicName, TopicName)>,
}

impl Opposite {
    fn of(state: &State, ours: &RouteSettings) -> Arc<Self> {
        state.derived((ours.source.clone(), ours.target.clone()), || {
            let mut opposite = Self::default();
            for (name, route) in
                state.routes().iter().filter(|(name, _)| common::ids::drill_in(name.as_str()).is_none())
            {
                if route.settings.source == ours.target && route.settings.target == ours.source {
                    opposite.has_switched_route |= route.is_switched();
                    let moved = state.topics_of(name).filter(|(_, topic)| has_moved(route, topic));
                    opposite.moved.extend(moved.map(|(source, topic)| (source.clone(), topic.target.clone())));
                }
            }
            opposite
        })
    }
}

/// The principals with which the fleet authenticates at a cluster, as far as its properties and its routes show them.
pub fn fleet_principals(state: &State, cluster: &ClusterName) -> BTreeSet<String> {
    let of_properties = |name: &ClusterName| properties::principal(&state.clusters().get(name)?.properties);
    let routes = state.routes().values().filter(|route| route.uses(cluster));
    let mut principals = BTreeSet::from_iter(routes.flat_map(|route| route.settings.options.fleet_principal.clone()));
    if !principals.is_empty() || of_properties(cluster).is_some() {
        principals.extend(names_of(state, cluster).iter().filter_map(of_properties));
    }
    principals
}

/// Like `fleet_principals`, with those of a route that the table need not have.
pub fn fleet_principals_with(state: &State, cluster: &ClusterName, options: &RouteOptions) -> BTreeSet<String> {
    fleet_principals(state, cluster).into_iter().chain(options.fleet_principal.clone()).collect()
}

/// A target topic that the fence of another route would close if `route` lost these topics, with that other route.
pub fn closed_by_removal(
    state: &State,
    route: &RouteName,
    is_removed: impl Fn(&TopicName) -> bool,
) -> Option<(TopicName, RouteName)> {
    let row = state.routes().get(route)?;
    let mut in_use = Wanted::of(state, &row.settings.target, &BTreeSet::new()).in_use;
    let mut moved = state.topics_of(route).filter(|(name, topic)| is_removed(name) && has_moved(row, topic));
    moved.find_map(|(_, topic)| in_use.remove_entry(&topic.target))
}

/// The topics that applications have moved to and have not left since, and those of a rolling switch.
fn active_topics<'a>(state: &'a State, cluster: &ClusterName) -> BTreeSet<&'a TopicName> {
    let mut arrived = BTreeSet::new();
    let mut left = BTreeSet::new();
    let mut rolling = BTreeSet::new();
    for (name, route) in state.routes().iter().filter(|(_, route)| route.uses(cluster)) {
        let is_target = route.settings.target == *cluster;
        for (source, topic) in state.topics_of(name) {
            if is_target && state.rolling_role(name, source).is_some() {
                rolling.insert(&topic.target);
            } else if is_target && has_moved(route, topic) {
                arrived.insert(&topic.target);
            } else if has_moved(route, topic) {
                left.insert(source);
            }
        }
    }
    &(&arrived - &left) | &rolling
}

/// Whether a switch has moved the applications of a topic to the route's target.
fn has_moved(route: &Route, topic: &Topic) -> bool {
    route.has_switched(topic) && topic.facts.is_some() && !topic.is_leaving()
}
