//! Which routes and topics are in a rolling switch.

use common::ids::{Revision, RouteName, TopicName};

use super::direction::Direction;
use crate::table::rows::{Rolling, State, Topic};

/// What a route is for a topic that is copied in both directions.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum RollingRole {
    /// It syncs the groups, settings, partitions and ACLs.
    Forward,
    /// It only copies records.
    Reverse,
}

impl State {
    /// The rolling switch of which this is either route, with the name of its forward route.
    pub fn rolling_of(&self, route: &RouteName) -> Option<(&RouteName, &Rolling)> {
        let (name, row) = self.routes.get_key_value(route)?;
        if let Some(rolling) = &row.rolling {
            return Some((name, rolling));
        }
        let (forward, row) = self.routes.get_key_value(row.settings.reverse_of.as_ref()?)?;
        let rolling = row.rolling.as_ref()?;
        (rolling.reverse_route == *route).then_some((forward, rolling))
    }

    /// The other route of a rolling switch.
    pub fn rolling_partner(&self, route: &RouteName) -> Option<&RouteName> {
        let (forward, rolling) = self.rolling_of(route)?;
        Some(if forward == route { &rolling.reverse_route } else { forward })
    }

    /// `None` for a topic that is copied in one direction.
    pub fn rolling_role(&self, route: &RouteName, source_topic: &TopicName) -> Option<RollingRole> {
        let (forward, rolling) = self.rolling_of(route)?;
        if forward == route {
            return rolling.topics.contains(source_topic).then_some(RollingRole::Forward);
        }
        let original = self.routes[forward].sources.get(source_topic)?;
        rolling.topics.contains(original).then_some(RollingRole::Reverse)
    }

    /// The row of a rolling topic in the other route.
    pub fn rolling_counterpart(&self, route: &RouteName, source_topic: &TopicName) -> Option<&Topic> {
        self.rolling_role(route, source_topic)?;
        let topic = self.topics.get(&(route.clone(), source_topic.clone()))?;
        self.topics.get(&(self.rolling_partner(route)?.clone(), topic.target.clone()))
    }

    /// Whether the start of this route's rolling switch has left out a topic of the target.
    pub fn is_own_topic(&self, forward: &RouteName, target_topic: &TopicName) -> bool {
        let rolling = self.routes.get(forward).and_then(|route| route.rolling.as_ref());
        rolling.is_some_and(|rolling| rolling.own_topics.contains_key(target_topic))
    }

    /// Whether the reverse route of a rolling switch has got a one-way topic since the start, by a switch or as a new one.
    pub fn returns_at_cancel(&self, reverse: &RouteName, name: &TopicName, topic: &Topic) -> bool {
        let Some((forward, rolling)) = self.rolling_of(reverse) else { return false };
        if forward == reverse || topic.switched || topic.leaving || self.rolling_role(reverse, name).is_some() {
            return false;
        }
        let forward = &self.routes[forward];
        let mut handovers = forward.handovers.iter().rev();
        match handovers.find(|handover| handover.topics.get(&topic.target).is_some_and(|handed| !handed.is_returned)) {
            Some(handover) => rolling.started != Revision(0) && handover.id > rolling.started,
            // If only some topics were switched and now roll back, the others have never left their first cluster.
            None => {
                self.direction(&self.routes[reverse]) == Direction::Reverse
                    || rolling.is_whole && !forward.settings.filter.include.is_empty()
            }
        }
    }

    /// Whether the table accepts `JoinRolling` now. It does not know whether the topic is compacted.
    pub fn can_join_rolling(&self, route: &RouteName, name: &TopicName) -> bool {
        let Some(partner) = self.rolling_partner(route) else { return false };
        let Some(topic) = self.topics.get(&(route.clone(), name.clone())) else { return false };
        let is_switching = |route: &RouteName, name: &TopicName| {
            self.routes[route].switches.iter().any(|switch| switch.plan.covers(name))
        };
        let theirs = self.topics.get(&(partner.clone(), topic.target.clone()));
        let is_free = theirs.is_none_or(|theirs| {
            let has_no_untagged_copies = theirs.facts.is_none() || theirs.may_join_rolling;
            theirs.target == *name && !theirs.switched && !theirs.leaving && has_no_untagged_copies
        });
        topic.may_join_rolling
            && !topic.leaving
            && !topic.switched
            && is_free
            && self.routes[partner].sources.get(name).is_none_or(|writer| *writer == topic.target)
            && !is_switching(route, name)
            && !is_switching(partner, &topic.target)
    }
}
