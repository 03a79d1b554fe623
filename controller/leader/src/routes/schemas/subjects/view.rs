//! What the table says about the schemas of a route.

use std::collections::BTreeSet;
use std::time::Duration;

use common::config::ClusterConfig;
use common::ids::{Revision, RouteName, TopicName};
use common::route_options::{RouteOptions, Schemas};
use kafka_core::client::schemas::TopicPair;
use kafka_core::error::Error;
use kafka_core::schema_names::Contexts;
use kafka_registry::{Registries, Role, Scope};
use model::table::{Route, State};

use crate::clusters::ClusterAccess;
use crate::clusters::probes::Probes;

#[derive(Clone, PartialEq, Eq)]
pub struct View {
    pub setup: Setup,
    /// The topics that are not switched. Nothing is written for paused ones. `None` if the whole route is switched or
    /// is being removed.
    pub scope: Option<Scope>,
    /// Whether the table has all topics that the source had at its first inspection.
    pub is_surveyed: bool,
    /// The id of the newest running switch that is no failover.
    pub switch: Option<Revision>,
    /// The target topics whose subjects may stay in IMPORT mode.
    pub importing: BTreeSet<TopicName>,
    /// Those whose subjects may have been in that mode, and now belong to applications.
    pub handed_over: BTreeSet<TopicName>,
    /// Whether a route in the opposite direction exists, and has `copy`.
    pub opposite_copies: bool,
}

/// What the clients of a route's registries are made from.
#[derive(Clone, PartialEq, Eq)]
pub struct Setup {
    pub source: ClusterConfig,
    pub target: ClusterConfig,
    pub options: RouteOptions,
}

/// A recovery needs only the schemas of its records, which its workers replicate.
pub fn has_schemas(route: &Route) -> bool {
    route.settings.options.schemas != Schemas::None && route.recovers.is_none()
}

/// With their incarnations.
pub fn routes_with_schemas(state: &State) -> impl Iterator<Item = (RouteName, Revision)> {
    let routes = state.routes().iter().filter(|(_, route)| has_schemas(route));
    routes.map(|(name, route)| (name.clone(), route.incarnation))
}

impl View {
    pub fn of(state: &State, name: &RouteName) -> Option<Self> {
        let route = state.routes().get(name).filter(|route| has_schemas(route))?;
        let setup = Setup {
            source: state.clusters().get(&route.settings.source)?.clone(),
            target: state.clusters().get(&route.settings.target)?.clone(),
            options: route.settings.options.clone(),
        };
        let has_ended = route.switched || route.leaving;
        let mut scope = Scope { writes_selected: !route.paused, role: role_of(state, name, route), ..Scope::default() };
        let switches = || route.switches.iter().filter(|switch| !switch.plan.now);
        let mut importing = BTreeSet::new();
        let mut handed_over = BTreeSet::new();
        for (source, topic) in state.topics_of(name) {
            if has_ended || topic.switched || topic.leaving {
                handed_over.insert(topic.target.clone());
                continue;
            }
            importing.insert(topic.target.clone());
            let pair = TopicPair { source: source.clone(), target: topic.target.clone() };
            // A topic without facts may wait because it must not be copied at all.
            if !route.paused && !topic.paused && topic.facts.is_some() {
                scope.writable.insert(pair.clone());
            }
            if switches().any(|switch| switch.plan.covers(source)) {
                scope.switching.insert(pair.clone());
            }
            scope.topics.insert(pair);
        }
        if setup.options.schemas != Schemas::Copy {
            importing.clear();
            handed_over.clear();
        }
        let opposite_copies = state
            .routes()
            .values()
            .any(|other| other.settings.options.schemas == Schemas::Copy && is_opposite(route, other));
        Some(Self {
            setup,
            scope: (!has_ended).then_some(scope),
            is_surveyed: route.surveyed,
            switch: switches().map(|switch| switch.id).max(),
            importing,
            handed_over,
            opposite_copies,
        })
    }
}

/// Of two routes in opposite directions, the later one is the reverse route.
fn role_of(state: &State, name: &RouteName, route: &Route) -> Role {
    if route.has_outlived_original {
        return Role::Reverse;
    }
    let mut role = Role::Only;
    for (_, other) in state.routes().iter().filter(|(other_name, other)| *other_name != name && has_schemas(other)) {
        let is_written = |topic: &TopicName| other.sources.contains_key(topic);
        let is_opposite = is_opposite(route, other);
        if is_opposite && other.offsets_since < route.offsets_since {
            return Role::Reverse;
        }
        if is_opposite || (other.settings.target == route.settings.target && route.sources.keys().any(is_written)) {
            role = Role::OneOfSeveral;
        }
    }
    role
}

fn is_opposite(route: &Route, other: &Route) -> bool {
    other.settings.source == route.settings.target
        && other.settings.target == route.settings.source
        && route.sources.values().any(|topic| other.sources.contains_key(topic))
}

impl Setup {
    /// Sends requests to both registries while an operator waits.
    pub async fn probe<T: Send + 'static>(
        &self,
        probes: &Probes,
        max_wait: Duration,
        request: impl FnOnce(&Registries) -> Result<T, Error> + Send + 'static,
    ) -> Result<T, Error> {
        let registries = self.registries(&*probes.access())?;
        probes.send_to_registries(registries, &self.target.name, max_wait, request).await
    }

    /// The target topics whose subjects any route keeps in IMPORT mode, in this context of the target.
    pub fn importing(&self, state: &State) -> BTreeSet<TopicName> {
        let context = |options: &RouteOptions| Contexts::parse(&options.schema_context).map(|contexts| contexts.target);
        let routes = state.routes().iter().filter(|(_, route)| {
            route.settings.target == self.target.name && context(&route.settings.options) == context(&self.options)
        });
        routes.filter_map(|(name, _)| View::of(state, name)).flat_map(|view| view.importing).collect()
    }

    /// Another route between the same clusters that translates the ids of this context of the source.
    pub fn translating_neighbour(&self, state: &State, route: &RouteName) -> Option<RouteName> {
        let context = |options: &RouteOptions| Contexts::parse(&options.schema_context).map(|contexts| contexts.source);
        let translates = |other: &Route| {
            has_schemas(other)
                && !other.leaving
                && other.settings.options.schemas == Schemas::Translate
                && other.settings.source == self.source.name
                && other.settings.target == self.target.name
                && context(&other.settings.options) == context(&self.options)
        };
        state.routes().iter().find(|(name, other)| *name != route && translates(other)).map(|(name, _)| name.clone())
    }

    /// Sends no request.
    pub fn registries(&self, access: &dyn ClusterAccess) -> Result<Registries, Error> {
        Registries::new(access.registry(&self.source)?, access.registry(&self.target)?, &self.options)
    }
}
