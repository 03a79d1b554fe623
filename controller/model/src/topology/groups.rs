//! What the sync of a route's consumer groups must know about the other routes.

use std::collections::BTreeSet;
use std::sync::Arc;

use common::ids::{Partition, RoutePartition, TopicName};

use super::{Flow, Topology};
use crate::table::{Route, State};

/// A route from the target of another one to its source, where no switch has reversed either.
pub struct OppositeRoute {
    /// The topics that it writes.
    pub copies: BTreeSet<TopicName>,
    /// The groups whose offsets in those topics it syncs back.
    pub groups: BTreeSet<String>,
}

impl State {
    pub fn opposite_routes(&self, route: &Route) -> Arc<Vec<OppositeRoute>> {
        if route.is_reverse() {
            return Arc::default();
        }
        self.derived((route.settings.source.clone(), route.settings.target.clone()), || {
            let mut routes = Vec::new();
            for (name, other) in Topology::of(self).opposite_routes(&route.settings) {
                if other.is_in_service() && !other.is_reverse() && self.reversing_routes(name).is_empty() {
                    let copies = other.sources.keys().cloned().collect();
                    routes.push(OppositeRoute { copies, groups: other.groups_at_target.keys().cloned().collect() });
                }
            }
            routes
        })
    }

    /// The target offset after the last copy of a switched flow. `None` if copies can follow its last checkpoint.
    pub fn copies_end(&self, flow: &Flow, partition: Partition) -> Option<i64> {
        let id = RoutePartition { route: flow.route.clone(), topic: flow.source.topic.clone(), partition };
        let checkpoint = self.partitions().get(&id)?.checkpoint.as_deref()?;
        let route = self.routes().get(&flow.route)?;
        let cursor = route.handed_over(&id.topic).and_then(|topic| topic.cursors.get(partition.0 as usize));
        // In a two-way log, the search of a failover can end before the last copy.
        let is_end_unknown = route.settings.tags_copies && cursor.is_some_and(|cursor| cursor.late_copies.is_some());
        if is_end_unknown || checkpoint.records_beyond > 0 {
            return None;
        }
        Some(checkpoint.offset_syncs?.newest.target)
    }
}
