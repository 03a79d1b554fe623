//! Which route commits its offsets in which consumer group. Two routes never share one: they would overwrite each other's
//! offsets, and the removal of one would delete those of both.

use std::collections::BTreeSet;

use common::config::RouteSettings;
use common::ids::{ClusterName, RouteName};

use crate::table::rows::State;
use crate::table::types::outcome::Rejection;

/// Each value of `--group-id`, with the source of its route.
struct GroupIds(Vec<(ClusterName, String)>);

impl State {
    /// The route that has this group, or a removed one whose offsets are not deleted yet.
    pub fn route_with_group(&self, cluster: &ClusterName, group: &str) -> Option<&RouteName> {
        let routes = self.routes.iter().map(|(name, route)| (name, &route.settings.source, &route.settings.group));
        let retired = self.retired.iter().map(|(name, retired)| (name, &retired.source, &retired.group));
        routes.chain(retired).find(|(_, source, own)| *source == cluster && *own == group).map(|(name, ..)| name)
    }

    /// Refuses the `--group-id` of a new route while another route has it.
    pub fn check_group_id(&self, settings: &RouteSettings) -> Result<(), Rejection> {
        let group = &settings.options.group_id;
        if group.is_empty() {
            return Ok(());
        }
        let Some(route) = self.route_with_group(&settings.source, group) else { return Ok(()) };
        Err(match self.retired.get(route) {
            Some(retired) => retired.pending(route),
            None if self.routes[route].leaving => Rejection::RouteLeaving(route.clone()),
            None => Rejection::GroupInUse { group: group.clone(), route: route.clone() },
        })
    }

    /// The values of `--group-id` on both clusters of a route.
    pub fn group_ids_around(&self, route: &RouteSettings) -> BTreeSet<String> {
        let all = self.derived((), || {
            let named =
                self.routes.values().map(|other| &other.settings).filter(|other| !other.options.group_id.is_empty());
            GroupIds(named.map(|other| (other.source.clone(), other.options.group_id.clone())).collect())
        });
        let near = all.0.iter().filter(|(cluster, _)| *cluster == route.source || *cluster == route.target);
        near.map(|(_, group)| group.clone()).collect()
    }
}
