//! Finds the two clusters of a move that names only its destination. Pure.

use std::collections::{BTreeMap, BTreeSet};

use common::ids::{ClusterName, RouteName, drill_in};
use common::plural::listed;
use leader::base::errors::RequestError;
use leader::routes::groups::homes::Syncs;
use model::table::{Route, State};

/// Returns a route between them.
pub(super) fn find_route(
    state: &State,
    syncs: &Syncs,
    groups: &BTreeSet<String>,
    to: &ClusterName,
) -> Result<RouteName, RequestError> {
    let active =
        state.routes().iter().filter(|(name, route)| route.is_in_service() && drill_in(name.as_str()).is_none());
    let mut routes = Vec::from_iter(active.filter(|(_, route)| route.uses(to)));
    narrow(&mut routes, |_, route| groups.iter().any(|group| route.selects_group(group)));
    narrow(&mut routes, |name, _| {
        let known = syncs.get(name).filter(|sync| sync.is_complete());
        known.is_none_or(|sync| groups.iter().any(|group| sync.group(group).is_some()))
    });
    narrow(&mut routes, |_, route| groups.iter().any(|group| route.home_of(group) != to));
    let mut by_other_cluster = BTreeMap::new();
    for (name, Route { settings, .. }) in routes {
        by_other_cluster
            .entry(if settings.source == *to { &settings.target } else { &settings.source })
            .or_insert(name);
    }
    match Vec::from_iter(by_other_cluster.values())[..] {
        [only] => Ok((*only).clone()),
        [] => Err(RequestError::Invalid(format!(
            "--to {to}: no route copies from or to such a cluster; see `replisome route list`"
        ))),
        _ => Err(RequestError::Invalid(format!(
            "--to {to}: routes connect it with several clusters; choose one: {}",
            listed(by_other_cluster.iter().map(|(cluster, route)| format!("--route {route} for {cluster}")))
        ))),
    }
}

/// Keeps all routes if none fits.
fn narrow(routes: &mut Vec<(&RouteName, &Route)>, fits: impl Fn(&RouteName, &Route) -> bool) {
    if routes.iter().any(|(name, route)| fits(name, route)) {
        routes.retain(|(name, route)| fits(name, route));
    }
}
