//! What each route is for. Since data format 18, its settings have that. Until a fleet enables the format, the purpose
//! follows from the other settings and from the routes with the same target topics.

use std::collections::{BTreeMap, BTreeSet};

use common::ids::RouteName;
use common::route_options::Purpose;

use crate::table::rows::{Route, State};

struct SharingRoutes(BTreeSet<RouteName>);

impl State {
    /// `Purpose::Auto` only for an unknown route.
    pub fn purpose(&self, name: &RouteName) -> Purpose {
        self.routes.get(name).map_or(Purpose::Auto, |route| match route.settings.options.purpose {
            Purpose::Auto => route.settings.implied_purpose(self.has_shared_target(name)),
            stored => stored,
        })
    }

    pub fn is_feed(&self, name: &RouteName) -> bool {
        self.purpose(name) == Purpose::Feed
    }

    /// Whether another route writes one of its target topics.
    pub fn has_shared_target(&self, name: &RouteName) -> bool {
        self.derived((), || self.sharing_routes()).0.contains(name)
    }

    /// Those of the routes that have not stored one, each with whether it shares a target topic.
    pub(in crate::table) fn purposes(&self) -> Vec<(RouteName, Purpose, bool)> {
        let SharingRoutes(sharing) = self.sharing_routes();
        let routes = self.routes.iter().filter(|(_, route)| route.settings.options.purpose == Purpose::Auto);
        let purpose = |(name, route): (&RouteName, &Route)| {
            let is_shared = sharing.contains(name);
            (name.clone(), route.settings.implied_purpose(is_shared), is_shared)
        };
        routes.map(purpose).collect()
    }

    /// In one pass over the topics, because a fleet can have hundreds of routes into one cluster.
    fn sharing_routes(&self) -> SharingRoutes {
        let mut writers = BTreeMap::new();
        let mut sharing = BTreeSet::new();
        for (name, route) in self.routes.iter().filter(|(_, route)| route.is_in_service()) {
            for (_, topic) in self.active_topics(name) {
                if let Some(other) = writers.insert((&route.settings.target, &topic.target), name) {
                    sharing.extend([name.clone(), other.clone()]);
                }
            }
        }
        SharingRoutes(sharing)
    }
}

#[cfg(test)]
mod tests {
    use common::config::{NameFilter, RouteSettings};
    use common::protection::{ALL_GROUPS, Protection};

    use super::*;
    use crate::table::Command;
    use crate::table::fixtures::{done, fleet, route};
    use crate::table::stored::NEWEST;

    #[test]
    fn an_old_route_keeps_its_purpose_and_its_groups_when_the_format_is_enabled() {
        let all = Some(NameFilter { include: vec![ALL_GROUPS.to_owned()], exclude: Vec::new() });
        let plain = fleet().routes()[&route(0)].settings.clone();
        let named = RouteSettings { groups: all, ..plain.clone() };
        let unnamed = RouteSettings { chosen: [Protection::Groups].into(), ..named.clone() };
        let rename = Some("a.{topic}".to_owned());
        for (to, purpose) in [
            (unnamed.clone(), Purpose::Standby),
            (RouteSettings { rename: rename.clone(), ..unnamed }, Purpose::Feed),
            (RouteSettings { rename, ..named }, Purpose::Standby),
            (RouteSettings { manage_topics: false, ..plain.clone() }, Purpose::Feed),
        ] {
            let mut state = fleet();
            let mut expected = to.clone();
            done(&mut state, Command::UpdateRoute { route: route(0), from: plain.clone(), to, unmatched: [].into() });
            assert_eq!(state.purpose(&route(0)), purpose);
            done(&mut state, Command::EnableFormat { format: NEWEST });
            expected.options.purpose = purpose;
            assert_eq!(state.routes()[&route(0)].settings, expected);
        }
    }
}
