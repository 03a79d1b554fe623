//! Keeps the patterns of a route from selecting topics that do not belong at its target.
//!
//! `topology::origins` recognises such topics by the routes that write them. So before the table forgets a route or a
//! topic, what it has shown is recorded here.

use common::ids::{RouteName, TopicName};

use crate::table::queries::direction::Direction;
use crate::table::rows::{Route, State};
use crate::table::types::feature::Feature;

impl State {
    /// Excludes a source topic, unless the route copies it already, or no pattern would select it.
    pub(super) fn leave_out(&mut self, route: &RouteName, topic: &TopicName) {
        if !self.topics.contains_key(&(route.clone(), topic.clone())) && common::ids::drill_in(topic.as_str()).is_none()
        {
            self.routes.exclude(route, topic);
        }
    }

    /// Makes routes in the opposite direction leave out the topics that a removed route has renamed.
    pub(super) fn leave_out_renamed_copies(&mut self, name: &RouteName) {
        let removed = &self.routes[name];
        let copies = Vec::from_iter(removed.sources.keys().cloned());
        let opposite = self.routes_where(|other| {
            other.settings.source == removed.settings.target && other.settings.target == removed.settings.source
        });
        for route in opposite {
            for copy in &copies {
                self.leave_out(&route, copy);
            }
        }
    }

    /// Makes reverse routes to third clusters leave out the copy of a removed topic.
    pub(super) fn leave_out_foreign_copy(&mut self, route: &RouteName, topic: &TopicName) {
        let writer = &self.routes[route];
        if !self.supports(Feature::LeftOutTopics) || self.direction(writer) != Direction::Forward {
            return;
        }
        let copy = self.topics[&(route.clone(), topic.clone())].target.clone();
        let reverses = self.routes_where(|other| {
            let original = other.settings.reverse_of.as_ref().and_then(|name| self.routes.get(name));
            other.settings.source == writer.settings.target
                && other.settings.target != writer.settings.source
                && self.direction(other) == Direction::Reverse
                && original.is_none_or(|original| !original.sources.contains_key(&copy))
        });
        for reverse in reverses {
            self.leave_out(&reverse, &copy);
        }
    }

    /// Lets the reverse routes of a removed route stay reverse routes.
    pub(super) fn keep_directions(&mut self, removed: &RouteName) {
        if !self.supports(Feature::OutlivedOriginals) {
            return;
        }
        let reverses = self.routes_where(|other| {
            other.settings.reverse_of.as_ref() == Some(removed) && self.direction(other) == Direction::Reverse
        });
        for reverse in reverses {
            self.routes.set_outlived_original(&reverse);
        }
    }

    fn routes_where(&self, is_wanted: impl Fn(&Route) -> bool) -> Vec<RouteName> {
        self.routes.iter().filter(|(_, route)| is_wanted(route)).map(|(name, _)| name.clone()).collect()
    }
}
