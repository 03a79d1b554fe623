//! The clusters, routes and topics of a fleet: as a file, and with the state that no file has. Pure.

use std::collections::BTreeMap;

use common::protection::Protection;
use common::route_options::{Delivery, RouteOptions, Schemas};
use common::states::{RouteState, SwitchState, TopicState};
use proto::v1::{Cluster, Route, Topic};

use super::file::{FleetFile, Properties, RouteFile, TopicFile};
use super::selection::Selection;
use crate::input::start;

/// Both fields have the same routes. What is being removed is left out, and so are recoveries.
pub struct Current {
    pub file: FleetFile,
    pub routes: BTreeMap<String, ListedRoute>,
}

pub struct ListedRoute {
    pub route: Route,
    /// By their names at the source.
    pub topics: BTreeMap<String, Topic>,
}

impl Current {
    pub fn new(clusters: Vec<Cluster>, routes: Vec<Route>, topics: Vec<Topic>) -> Self {
        let mut listed = BTreeMap::new();
        for route in routes.into_iter().filter(|route| !route.is_temporary() && !route.is_leaving()) {
            listed.insert(route.name.clone(), ListedRoute { route, topics: BTreeMap::new() });
        }
        for topic in topics.into_iter().filter(|topic| topic.state != TopicState::Leaving.name()) {
            if let Some(route) = listed.get_mut(&topic.route) {
                route.topics.insert(topic.topic.clone(), topic);
            }
        }
        let entry = |Cluster { name, properties }| (name, Properties(properties.into_iter().collect()));
        let file = FleetFile {
            clusters: clusters.into_iter().map(entry).collect(),
            routes: listed.iter().map(|(name, route)| (name.clone(), route.to_file())).collect(),
        };
        Self { file, routes: listed }
    }

    /// The file with which another fleet copies the same topics in the same directions.
    pub fn exported(&self) -> FleetFile {
        let mut file = self.file.clone();
        for (name, route) in &mut file.routes {
            let listed = &self.routes[name];
            for Topic { topic, target_topic, .. } in listed.misnamed(route).into_iter().filter(|topic| !topic.by_name) {
                route.topics.entry(topic.clone()).or_default().target = Some(target_topic.clone());
                route.spec.exclude.push(regex::escape(topic));
            }
            route.spec.exclude.extend_from_slice(&route.removed);
            route.topics.retain(|topic, _| !listed.topics[topic].switched);
            route.paused &= !listed.is_paused_for_switch();
        }
        file
    }

    pub fn copies(&self, route: &str, topic: &str, target: &str) -> bool {
        self.routes.get(route).and_then(|route| route.topics.get(topic)).is_some_and(|row| row.target_topic == target)
    }

    /// The routes that a switch has connected with this one.
    pub fn partners<'a>(&'a self, route: &'a Route) -> impl Iterator<Item = &'a ListedRoute> {
        self.routes.values().filter(move |ListedRoute { route: other, .. }| {
            let is_linked = other.way_back_of == route.name || route.way_back_of == other.name;
            is_linked && other.source == route.target && other.target == route.source
        })
    }
}

impl ListedRoute {
    /// Whether a switch in progress has paused the whole route. A resume would cancel it.
    pub fn is_paused_for_switch(&self) -> bool {
        let mut whole = self.route.switches.iter().filter(|switch| switch.topics.is_empty());
        whole.any(|switch| SwitchState::parse(&switch.state) == Some(SwitchState::Paused))
    }

    pub fn has_switched(&self, topic: &Topic) -> bool {
        self.route.switched || topic.switched
    }

    pub fn has_chosen(&self, protection: Protection) -> bool {
        self.route.chosen.iter().any(|name| name == protection.name())
    }

    /// Whether a switch has given topics to this route.
    pub fn has_taken_over(&self) -> bool {
        !self.route.way_back_of.is_empty()
    }

    /// The topics that the patterns would copy to other target topics than they have. An export names them with their
    /// targets, and excludes them, because the patterns of a new route find a topic before it is added by name.
    fn misnamed(&self, file: &RouteFile) -> Vec<&Topic> {
        let selection = Selection::of(file);
        let has_target = |topic: &&Topic| !topic.switched && (topic.by_name || !topic.source_topic_id.is_empty());
        let topics = self.topics.values().filter(has_target);
        topics.filter(|topic| selection.misnames(&topic.topic, &topic.target_topic)).collect()
    }

    fn to_file(&self) -> RouteFile {
        let route = &self.route;
        let mut spec = route.spec();
        let is_exact = spec.delivery == Delivery::ExactlyOnce;
        // The fleet reports the guarantee that is in effect. In a file, it would be a requirement.
        spec.delivery = Delivery::AtLeastOnce;
        if self.has_chosen(Protection::Groups) {
            spec.groups.clear();
        }
        // Further options for schemas need the mode beside them.
        let only_mode = RouteOptions { schemas: spec.options.schemas, ..RouteOptions::default() };
        if self.has_chosen(Protection::Schemas) && RouteOptions::default().with_schemas_of(&spec.options) == only_mode {
            spec.options.schemas = Schemas::None;
        }
        let switched = self.topics.values().filter(|topic| topic.switched).map(|topic| &topic.topic);
        let removed = route.removed_topics.iter().chain(switched).map(|topic| regex::escape(topic));
        let entry = |Topic { topic, target_topic, start, .. }: &Topic| {
            let target = (target_topic != topic || !route.rename.is_empty()).then(|| target_topic.clone());
            let start = start.as_ref().map(|start| start::shown(Some(start)));
            (topic.clone(), TopicFile { target, start: start.filter(|text| start::parse(text).is_ok()) })
        };
        let mut file = RouteFile {
            spec,
            declined: route.declined.iter().filter_map(|name| Protection::parse(name)).collect(),
            is_exact,
            removed: removed.filter(|pattern| !route.exclude.contains(pattern)).collect(),
            paused: route.state == RouteState::Paused.name(),
            topics: self.topics.values().filter(|topic| topic.by_name).map(entry).collect(),
            ..RouteFile::between(route.source.clone(), route.target.clone())
        };
        let named = self.misnamed(&file).into_iter().filter(|topic| topic.by_name);
        file.removed.extend(named.map(|topic| regex::escape(&topic.topic)));
        file
    }
}
