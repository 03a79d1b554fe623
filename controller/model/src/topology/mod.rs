//! Which routes read and write each topic of each cluster. Pure.
//!
//! ```text
//!   the table ──> Topology ──> flows ──┬─> neighbours  which routes share a topic with this one?
//!                                      ├─> conflicts   may this topic be copied?
//!                                      ├─> partners    which route of a rolling switch copies it?
//!                                      └─> origins     where does a renamed topic come from?
//! ```
//!
//! A flow is one topic of one route. Topics are compared by cluster and name, and by topic id, because two cluster
//! names can mean one Kafka cluster.
//!
//! The model borrows the table, so it is always current. No query reads a partition, and `index` saves a query from
//! reading all routes. The paths of records with a provenance header are in `table/queries/provenance_paths.rs`, because the
//! table needs them to apply commands.

mod conflicts;
#[cfg(any(test, feature = "fixtures"))]
pub mod fixtures;
mod flow;
mod groups;
mod index;
mod neighbours;
pub mod origins;
mod partners;
#[cfg(test)]
mod topology_test;

use std::cell::{OnceCell, RefCell};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use common::config::RouteSettings;
use common::ids::{ClusterName, RouteName, TopicId, TopicName};

use crate::name_matcher::NameMatcher;
use crate::table::{Phase, Route, State};
use origins::Origins;

pub use flow::{ClusterTopic, Flow};
pub use groups::OppositeRoute;
pub use neighbours::{Link, OtherWriters, Relation, Writer};

/// The flows of a table.
pub struct Topology<'a> {
    state: &'a State,
    origins: OnceCell<Arc<Origins>>,
    matchers: RefCell<BTreeMap<RouteName, Option<NameMatcher>>>,
    /// Flows that the table does not have yet, by target topic.
    uninspected: BTreeMap<TopicName, Vec<Flow>>,
}

impl<'a> Topology<'a> {
    pub fn of(state: &'a State) -> Self {
        Self { state, origins: OnceCell::new(), matchers: RefCell::default(), uninspected: BTreeMap::new() }
    }

    /// Lets `writers` know the topics that the first inspection of a route will find at its source.
    pub fn add_source_topics(&mut self, route: &RouteName, topics: &[TopicName]) {
        for topic in topics {
            if self.flow(route, topic).is_none()
                && let Some(flow) = self.expected_flow(route, topic)
            {
                self.uninspected.entry(flow.target.topic.clone()).or_default().push(flow);
            }
        }
    }

    /// The routes whose source has this name, in any state.
    pub fn routes_from(&self, cluster: &ClusterName) -> impl Iterator<Item = (&'a RouteName, &'a Route)> {
        self.state.routes().iter().filter(move |(_, route)| route.settings.source == *cluster)
    }

    /// The routes whose target has this name, in any state.
    pub fn routes_into(&self, cluster: &ClusterName) -> impl Iterator<Item = (&'a RouteName, &'a Route)> {
        self.state.routes().iter().filter(move |(_, route)| route.settings.target == *cluster)
    }

    /// The routes from the target of a route to its source, in any state.
    pub fn opposite_routes(&self, settings: &RouteSettings) -> impl Iterator<Item = (&'a RouteName, &'a Route)> {
        self.routes_from(&settings.target).filter(move |(_, other)| other.settings.target == settings.source)
    }

    /// The route that has taken over from a switched route. Of several, the one that reads this target topic.
    pub fn reverse_route(&self, name: &RouteName, target_topic: Option<&TopicName>) -> Option<&'a RouteName> {
        let settings = &self.state.routes().get(name)?.settings;
        let mut candidates = self.opposite_routes(settings).filter(|(_, other)| other.is_active());
        let found = candidates.find(|(other_name, other)| match target_topic {
            Some(topic) => self.expected_flow(other_name, topic).is_some_and(|flow| flow.phase.is_active()),
            None => other.settings.reverse_of.as_ref() == Some(name),
        });
        found.map(|(reverse, _)| reverse)
    }

    /// Whether a flow has taken over from one in the opposite direction by a switch.
    pub fn is_reverse(&self, flow: &Flow) -> bool {
        self.writers(&flow.source).iter().any(|other| other.phase == Phase::Switched && other.is_opposite_of(flow))
    }

    /// Whether a flow leads to where its topic was first: an older route has the opposite direction. Unlike
    /// `is_reverse`, this does not change with further switches.
    pub fn leads_back(&self, flow: &Flow) -> bool {
        let is_older = |other: &Flow| other.rank.route_added < flow.rank.route_added;
        self.writers(&flow.source).iter().any(|other| is_older(other) && other.is_opposite_of(flow))
    }

    /// Whether the patterns of a route must leave a source topic out, because it is a copy that does not belong at
    /// its target.
    pub fn excludes(&self, settings: &RouteSettings, topic: &TopicName) -> bool {
        self.origins.get_or_init(|| Origins::of(self.state)).excludes(settings, topic)
    }

    /// The flow of a source topic that a route has in the table.
    pub fn flow(&self, route: &RouteName, topic: &TopicName) -> Option<Flow> {
        let row = self.state.topics().get(&(route.clone(), topic.clone()))?;
        Some(Flow::new(route, self.state.routes().get(route)?, topic, &row.target, Some(row)))
    }

    /// The flows that write a topic, in any state.
    pub fn writers(&self, topic: &ClusterTopic) -> Vec<Flow> {
        let routes = self.rows(index::routes_with(self.state, [&topic.topic]));
        let flows = routes.filter_map(|(name, route)| self.flow(name, route.sources.get(&topic.topic)?));
        let uninspected = self.uninspected.get(&topic.topic).into_iter().flatten().cloned();
        flows.chain(uninspected).filter(|flow| flow.target.is(topic)).collect()
    }

    /// The flows that read a topic, in any state. Includes those of routes that have not found the topic yet.
    pub fn readers(&self, topic: &ClusterTopic) -> Vec<Flow> {
        let mut routes = index::routes_with(self.state, [&topic.topic]);
        routes.extend(index::routes_matching(self.state, &topic.topic));
        let flows = self.rows(routes).filter_map(|(name, route)| {
            if route.settings.source == topic.cluster {
                self.expected_flow(name, &topic.topic)
            } else {
                self.flow(name, &topic.topic)
            }
        });
        flows.filter(|flow| flow.source.is(topic)).collect()
    }

    /// For each cluster name, the other names under which routes have found one of its topics.
    pub fn aliases(&self) -> BTreeMap<&'a ClusterName, BTreeSet<&'a ClusterName>> {
        let mut found: Vec<(TopicId, &ClusterName)> = Vec::new();
        for (name, route) in self.state.routes() {
            for facts in self.state.topics_of(name).filter_map(|(_, topic)| topic.facts) {
                found.push((facts.source_topic_id, &route.settings.source));
                found.push((facts.target_topic_id, &route.settings.target));
            }
        }
        found.retain(|(id, _)| *id != TopicId::NONE);
        found.sort_unstable();
        found.dedup();
        let mut aliases: BTreeMap<_, BTreeSet<_>> = BTreeMap::new();
        for names in found.chunk_by(|one, other| one.0 == other.0).filter(|names| names.len() > 1) {
            for (_, name) in names {
                let others = names.iter().map(|(_, other)| *other).filter(|other| other != name);
                aliases.entry(*name).or_default().extend(others);
            }
        }
        aliases
    }

    fn rows(&self, names: BTreeSet<RouteName>) -> impl Iterator<Item = (&'a RouteName, &'a Route)> {
        names.into_iter().filter_map(|name| self.state.routes().get_key_value(&name))
    }

    /// The flow of a source topic that a route has in the table, or would add because of its patterns.
    fn expected_flow(&self, name: &RouteName, topic: &TopicName) -> Option<Flow> {
        if let Some(flow) = self.flow(name, topic) {
            return Some(flow);
        }
        let is_removed = self.state.routes().get(name)?.removed_topics.contains(topic);
        if is_removed || self.one_way_writer(name, topic).is_some() { None } else { self.matched_flow(name, topic) }
    }

    /// The flow that the patterns of a route give a source topic.
    fn matched_flow(&self, name: &RouteName, topic: &TopicName) -> Option<Flow> {
        let route = self.state.routes().get(name)?;
        let settings = &route.settings;
        let mut matchers = self.matchers.borrow_mut();
        let matcher =
            matchers.entry(name.clone()).or_insert_with(|| NameMatcher::new(&settings.filter).ok()).as_ref()?;
        if !matcher.matches(topic) || self.excludes(settings, topic) {
            return None;
        }
        Some(Flow::new(name, route, topic, &matcher.renamed(settings.rename.as_deref(), topic)?, None))
    }
}
