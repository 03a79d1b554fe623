//! What the other routes at its clusters mean for an inspection. All routes with the same two clusters share it.

use std::collections::BTreeSet;
use std::sync::Arc;

use common::config::RouteSettings;
use model::table::State;
use model::topology::Topology;

use super::streams::Rival;

#[derive(Debug)]
pub(super) struct Surroundings {
    // `RouteView` explains these.
    pub groups_at_target: Arc<BTreeSet<String>>,
    pub moved_groups: Arc<BTreeSet<String>>,
    pub competes_for_targets: bool,
    pub gets_acls_back: bool,
    /// Whether a route in the opposite direction writes provenance headers.
    pub has_opposite_provenance: bool,
    /// How many routes into the target are not switched.
    pub writers: usize,
    /// Whether one of those renames topics, or has another source.
    pub has_mixed_writers: bool,
    /// Includes the route that reads it.
    pub rivals: Arc<[Rival]>,
}

impl Surroundings {
    pub fn of(state: &State, settings: &RouteSettings) -> Arc<Self> {
        state.derived((settings.source.clone(), settings.target.clone()), || Self::new(state, settings))
    }

    fn new(state: &State, settings: &RouteSettings) -> Self {
        let topology = Topology::of(state);
        let into_target = || topology.routes_into(&settings.target).map(|(_, route)| route);
        let writers = || into_target().filter(|route| !route.is_switched());
        let groups_at_target = topology.routes_from(&settings.target).map(|(_, route)| route.settings.group.clone());
        Self {
            groups_at_target: Arc::new(groups_at_target.collect()),
            moved_groups: Arc::new(into_target().flat_map(|route| route.groups_at_target.keys().cloned()).collect()),
            competes_for_targets: into_target().any(|route| route.settings.options.keeps_offsets()),
            gets_acls_back: topology.opposite_routes(settings).any(|(name, route)| {
                route.settings.options.acls && !route.is_switched() && !topology.only_rolls_back(name)
            }),
            has_opposite_provenance: topology
                .opposite_routes(settings)
                .any(|(_, route)| route.settings.has_provenance()),
            writers: writers().count(),
            has_mixed_writers: writers()
                .any(|route| route.settings.rename.is_some() || route.settings.source != settings.source),
            rivals: topology
                .routes_into(&settings.target)
                .filter_map(|(name, route)| Rival::of(name, route, &settings.source))
                .collect(),
        }
    }
}
