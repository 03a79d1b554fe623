//! What the table says about the consumer groups of a route.

use std::collections::{BTreeMap, BTreeSet};

use common::ids::{ClusterName, RouteName, TopicName};

use crate::name_matcher::NameMatcher;
use crate::table::{Command, RollingRole, Route, State, Topic};

impl Route {
    pub fn selects_group(&self, group: &str) -> bool {
        let matcher = self.settings.groups.as_ref().and_then(|filter| NameMatcher::new(filter).ok());
        matcher.is_some_and(|matcher| matcher.selects(group) != Ok(false))
    }

    pub fn home_of(&self, group: &str) -> &ClusterName {
        if self.groups_at_target.contains_key(group) { &self.settings.target } else { &self.settings.source }
    }

    /// Whether a switch has added it.
    pub fn is_reverse(&self) -> bool {
        self.settings.reverse_of.is_some() || self.has_outlived_original
    }

    /// Whether a planned switch of this topic is in progress.
    pub fn is_switching(&self, topic: &TopicName) -> bool {
        let mut plans = self.switches.iter().map(|switch| &switch.plan);
        plans.any(|plan| plan.is_planned() && (plan.is_whole() || plan.topics.contains(topic)))
    }

    /// Such a failover sets the offsets of its cut, which a sync would move ahead again.
    pub fn fails_over_consistently(&self) -> bool {
        self.settings.options.consistent && self.fails_over(&BTreeSet::new())
    }
}

impl State {
    /// Whether a route syncs the groups of one of its topics. In a rolling switch, the forward route does that alone.
    pub fn syncs_groups_in(&self, route: &RouteName, name: &TopicName, topic: &Topic) -> bool {
        topic.is_active() && self.rolling_role(route, name) != Some(RollingRole::Reverse)
    }
}

impl Command {
    /// Changes the home of each group in its routes, with one log entry for the groups that have the same routes.
    pub fn move_groups<'g>(
        moves: impl IntoIterator<Item = (&'g String, BTreeSet<RouteName>)>,
        to: &ClusterName,
    ) -> Vec<Self> {
        let mut by_routes = BTreeMap::<BTreeSet<RouteName>, BTreeSet<String>>::new();
        for (group, routes) in moves.into_iter().filter(|(_, routes)| !routes.is_empty()) {
            by_routes.entry(routes).or_default().insert(group.clone());
        }
        by_routes.into_iter().map(|(routes, groups)| Self::MoveGroups { routes, groups, to: to.clone() }).collect()
    }
}
