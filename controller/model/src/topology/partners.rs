//! Divides the topics between two *partners*: opposite routes that a rolling switch has left running together.
//!
//! | topic | copied by |
//! | --- | --- |
//! | rolling | both, and no third route may write it |
//! | one-way | the one that has it in the table; the patterns of the other leave its copy out |
//! | new in one cluster | the one that reads this cluster |
//! | new in both clusters | the forward route |

use std::collections::BTreeSet;

use common::ids::{RouteName, TopicName};

use super::{Flow, Topology};
use crate::table::{Direction, Phase};

impl<'a> Topology<'a> {
    /// Two routes stay partners after their rolling switch, until one of them is switched as a whole.
    pub fn partner(&self, name: &RouteName) -> Option<&'a RouteName> {
        self.state.routes().get(name).filter(|route| route.settings.tags_copies && !route.is_switched())?;
        if let Some(partner) = self.state.rolling_partner(name) {
            return Some(partner);
        }
        let mut paired = self.rows(self.state.paired_routes(name).into_iter().collect());
        let (partner, _) = paired.find(|(_, other)| other.settings.tags_copies && other.is_active())?;
        Some(partner)
    }

    pub fn is_rolling(&self, flow: &Flow) -> bool {
        self.state.rolling_role(&flow.route, &flow.source.topic).is_some()
    }

    /// Whether all that a route does is to copy the records of rolling topics back.
    pub fn only_rolls_back(&self, route: &RouteName) -> bool {
        let is_reverse = self.state.rolling_of(route).is_some_and(|(forward, _)| forward != route);
        is_reverse
            && self.state.switchable_topics(route).all(|(name, _)| self.state.rolling_role(route, name).is_some())
    }

    /// The topics at a route's source that it must not add, because its partner writes them.
    pub fn one_way_copies(&self, route: &RouteName) -> BTreeSet<TopicName> {
        let Some(partner) = self.partner(route) else { return BTreeSet::new() };
        self.state.routes()[partner]
            .sources
            .keys()
            .filter(|topic| self.one_way_writer(route, topic).is_some())
            .cloned()
            .collect()
    }

    /// The partner's flow into one of those.
    pub fn one_way_writer(&self, route: &RouteName, topic: &TopicName) -> Option<Flow> {
        let partner = self.partner(route)?;
        let writer = self.flow(partner, self.state.routes()[partner].sources.get(topic)?)?;
        let is_one_way = writer.phase != Phase::Switched && !self.is_rolling(&writer);
        (is_one_way && self.flow(route, topic).is_none()).then_some(writer)
    }

    /// Whether a topic that an inspection has found in both clusters is not for its route.
    pub fn is_left_to_partner(&self, flow: &Flow) -> bool {
        let Some(partner) = self.partner(&flow.route) else { return false };
        if self.is_rolling(flow) || self.flow(&flow.route, &flow.source.topic).is_some() {
            return false;
        }
        let other = &self.state.routes()[partner];
        let is_partner_forward = match self.state.rolling_partner(partner) {
            Some(_) => other.rolling.is_some(),
            None => self.state.direction(other) == Direction::Forward,
        };
        let opposite = self.expected_flow(partner, &flow.target.topic);
        let would_copy = opposite.is_some_and(|opposite| opposite.phase.is_active() && opposite.is_opposite_of(flow));
        self.one_way_writer(&flow.route, &flow.source.topic).is_some() || is_partner_forward && would_copy
    }

    /// Whether the patterns of the partner pair the same two topics.
    pub fn is_matched_by_partner(&self, flow: &Flow) -> bool {
        let opposite = self.partner(&flow.route).and_then(|partner| self.matched_flow(partner, &flow.target.topic));
        opposite.is_some_and(|opposite| opposite.is_opposite_of(flow))
    }

    /// Describes the conflict of a new flow into a rolling topic. A switch has checked its reverse route already.
    pub fn rolling_conflict(&self, flow: &Flow) -> Option<String> {
        if flow.has_started || flow.is_recovery || self.is_rolling(flow) {
            return None;
        }
        let rolling = self.readers(&flow.target).into_iter().find(|reader| self.is_rolling(reader))?;
        (!self.is_reverse(flow)).then(|| {
            format!(
                "route {} would write topic {} of cluster {}, which route {} copies in a rolling switch",
                flow.route, flow.target.topic, flow.target.cluster, rolling.route
            )
        })
    }

    /// Whether `reader` is the partner's, and no copy goes in a circle between it and `flow`.
    pub(super) fn leaves_out_copies(&self, reader: &Flow, flow: &Flow) -> bool {
        if !self.state.routes().contains_key(&flow.route) {
            // The start of a rolling switch adds the route, and makes it leave out the topics that keep running.
            let mut switches = self.state.routes().get(&reader.route).into_iter().flat_map(|route| &route.switches);
            return switches.any(|switch| switch.partial_pause().is_some() && switch.plan.reverse_route == flow.route);
        }
        self.partner(&flow.route) == Some(&reader.route)
            && reader.is_opposite_of(flow)
            && (self.is_rolling(reader) || self.flow(&reader.route, &reader.source.topic).is_none())
    }
}
