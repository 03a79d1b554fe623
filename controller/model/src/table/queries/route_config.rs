//! What workers need to know about a route.

use std::collections::BTreeMap;

use common::config::{Consistency, RouteConfig};
use common::ids::{RouteName, TopicName};

use super::phase::Phase;
use crate::table::rows::{State, Topic};

impl State {
    /// The configuration of a route that workers receive.
    pub fn route_config(&self, name: &RouteName) -> Option<RouteConfig> {
        let route = self.routes.get(name)?;
        let settings = &route.settings;
        Some(RouteConfig {
            name: name.clone(),
            fleet: self.fleet.clone(),
            incarnation: route.incarnation,
            offsets_since: route.offsets_since,
            source: self.clusters.get(&settings.source)?.clone(),
            target: self.clusters.get(&settings.target)?.clone(),
            group: settings.group.clone(),
            engine: settings.engine,
            accept_foreign_offsets: settings.accept_foreign_offsets,
            commit_interval: settings.commit_interval,
            options: settings.options.clone(),
            left_out: self.left_out(name),
            tags_copies: settings.tags_copies,
            recovers: route.recovers.as_ref().map(|recovers| recovers.route.clone()),
            last_switch: Some(route.knows_marks_until()),
            consistency: settings.options.consistent.then(|| Consistency {
                topics: self.topics_of_cut(name),
                groups: settings.groups.clone().unwrap_or_default(),
                last_switch: route.knows_marks_until(),
            }),
        })
    }

    /// The topics whose partitions all get a worker while the route runs. Any other one would stop the whole route.
    fn topics_of_cut(&self, route: &RouteName) -> BTreeMap<TopicName, u32> {
        let partition_count = |name: &TopicName, topic: &Topic| {
            let mut ids = self.partitions_of(route, name).map(|(id, _)| id);
            let is_held =
                !topic.paused_partitions.is_empty() || ids.any(|id| self.wait_for_stranded(id, topic).is_some());
            topic.facts.filter(|_| topic.phase() == Phase::Copying && !is_held).map(|facts| facts.partitions)
        };
        self.topics_of(route).filter_map(|(name, topic)| Some((name.clone(), partition_count(name, topic)?))).collect()
    }
}
