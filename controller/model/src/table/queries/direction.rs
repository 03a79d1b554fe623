//! Tells the two routes of a switch apart. After a switch back, each names the other as its `reverse_of`.

use std::collections::{BTreeMap, BTreeSet};

use common::ids::RouteName;

use crate::table::rows::{Route, State};

/// Further switches do not change it.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Direction {
    /// An operator has chosen its patterns for its source.
    Forward,
    /// It was added for an older route, so its patterns were meant for the topics of the other cluster.
    Reverse,
    /// The other route is removed. It was the newer one, or the fleet lacked format 15.
    Unknown,
}

/// By the value of `reverse_of`: the routes that have it, in order.
struct Reversing(BTreeMap<RouteName, Vec<RouteName>>);

impl State {
    /// The routes whose `reverse_of` names this one.
    pub fn reversing_routes(&self, name: &RouteName) -> Vec<RouteName> {
        let all = self.derived((), || {
            let mut all = BTreeMap::<_, Vec<_>>::new();
            for (name, route) in &self.routes {
                if let Some(original) = &route.settings.reverse_of {
                    all.entry(original.clone()).or_default().push(name.clone());
                }
            }
            Reversing(all)
        });
        all.0.get(name).cloned().unwrap_or_default()
    }

    /// The routes in the opposite direction that a switch has paired with this one.
    pub fn paired_routes(&self, name: &RouteName) -> Vec<RouteName> {
        let ours = &self.routes[name].settings;
        let is_opposite =
            |Route { settings, .. }: &Route| settings.source == ours.target && settings.target == ours.source;
        let mut named = BTreeSet::from_iter(self.reversing_routes(name));
        named.extend(ours.reverse_of.clone());
        named.into_iter().filter(|other| self.routes.get(other).is_some_and(is_opposite)).collect()
    }

    pub fn direction(&self, route: &Route) -> Direction {
        if route.has_outlived_original {
            return Direction::Reverse;
        }
        let Some(other) = &route.settings.reverse_of else { return Direction::Forward };
        match self.routes.get(other) {
            Some(other) if other.offsets_since < route.offsets_since => Direction::Reverse,
            Some(_) => Direction::Forward,
            None => Direction::Unknown,
        }
    }
}
