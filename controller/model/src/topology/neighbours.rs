//! Finds the routes that share topics with a route.
//!
//! ```text
//!   ── writes-source ──> source ════ the route ════> target ── reads-target ──>
//!   <── reads-source ──────┘                           └<───── writes-target ──
//! ```

use std::collections::BTreeMap;
use std::ops::Bound;
use std::sync::Arc;

use common::config::ClusterConfig;
use common::ids::{RouteName, TopicName};

use super::{ClusterTopic, Flow, Topology, index};
use crate::table::{Phase, Route};

common::named_enums! {
    /// What another route does with a topic of a route.
    Relation {
        WritesSource = "writes-source",
        ReadsSource = "reads-source",
        WritesTarget = "writes-target",
        ReadsTarget = "reads-target",
    }
}

/// Two flows of different routes that share a topic.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Link {
    pub own: Flow,
    pub other: Flow,
}

/// By target topic. A topic without another writer has no entry.
pub type OtherWriters = BTreeMap<TopicName, Vec<Writer>>;

/// A flow into a shared topic, with what is needed to read its source.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Writer {
    pub flow: Flow,
    pub source: Arc<ClusterConfig>,
}

#[derive(Clone, Copy)]
enum Side {
    Source,
    Target,
}

/// An entry of `State::routes`. A large route is compared with all others, so a lookup by name would dominate the cost.
type NamedRoute<'a> = (&'a RouteName, &'a Route);

/// A topic of a route in the table.
#[derive(Clone, Copy)]
struct Entry<'a> {
    /// On the side that is compared.
    name: &'a TopicName,
    source_topic: &'a TopicName,
}

impl<'a> Topology<'a> {
    /// The flows of the table that have this relation to a flow of a route, in any state. Ordered by their routes.
    pub fn links(&self, route: &RouteName, relation: Relation) -> Vec<Link> {
        let Some(own) = self.state.routes().get_key_value(route) else { return Vec::new() };
        let others = self.rows(index::routes_near(self.state, route)).filter(|(other, _)| *other != route);
        others.flat_map(|other| self.links_between(own, other, relation)).collect()
    }

    /// The other routes that have copied records into a route's target topics, with one link for each topic. Omits those
    /// whose records the route's own source has, too, because a group's offsets at that source cover them.
    pub fn other_copies(&self, route: &RouteName) -> Vec<Link> {
        let was_added_by_switch = self.state.routes().get(route).is_some_and(|row| row.settings.reverse_of.is_some());
        let mut links = self.links(route, Relation::WritesTarget);
        links.retain(|Link { own, other }| {
            let has_copies = other.has_started && !own.target.id.contradicts(other.target.id);
            // The source of a reverse route was the target before the switch, so it already has the records that were
            // written to the present target until then.
            let is_covered = other.phase == Phase::Switched
                && (was_added_by_switch || self.is_reverse(own) || other.is_parallel_to(own));
            has_copies && !is_covered && other.phase != Phase::Leaving && !own.is_recovery && !other.is_recovery
        });
        links
    }

    /// The other flows into the target topics of a route, in any state.
    pub fn other_writers(&self, route: &RouteName) -> OtherWriters {
        let mut writers = OtherWriters::new();
        let mut clusters = BTreeMap::new();
        for Link { own, other } in self.links(route, Relation::WritesTarget) {
            let Some(config) = self.state.clusters().get(&other.source.cluster) else { continue };
            let source = clusters.entry(&config.name).or_insert_with(|| Arc::new(config.clone())).clone();
            writers.entry(own.target.topic).or_default().push(Writer { flow: other, source });
        }
        writers
    }

    /// Each route skips to the next name of the other. So routes with different prefixes take a few steps, however
    /// many topics they have.
    fn links_between(&self, route: NamedRoute<'a>, other_route: NamedRoute<'a>, relation: Relation) -> Vec<Link> {
        let (own_name, _) = route;
        let (other_name, _) = other_route;
        let (own_side, other_side) = relation.sides();
        let mut links = Vec::new();
        let mut from = Bound::Unbounded;
        while let Some(ours) = self.first_entry(route, own_side, from) {
            let Some(theirs) = self.first_entry(other_route, other_side, Bound::Included(ours.name)) else { break };
            if theirs.name != ours.name {
                from = Bound::Included(theirs.name);
                continue;
            }
            from = Bound::Excluded(ours.name);
            let Some(own) = self.flow(own_name, ours.source_topic) else { continue };
            let Some(other) = self.flow(other_name, theirs.source_topic) else { continue };
            if own_side.of(&own).is(other_side.of(&other)) {
                links.push(Link { own, other });
            } else if own.phase == Phase::Copying && other.phase == Phase::Copying {
                // Two current topics have the same name, so these are two clusters.
                break;
            }
        }
        links
    }

    fn first_entry(&self, (route, row): NamedRoute<'a>, side: Side, from: Bound<&TopicName>) -> Option<Entry<'a>> {
        match (side, from) {
            (Side::Target, _) => {
                let (name, source_topic) = row.sources.range::<TopicName, _>((from, Bound::Unbounded)).next()?;
                Some(Entry { name, source_topic })
            }
            (Side::Source, Bound::Unbounded) => {
                let (name, _) = self.state.topics_of(route).next()?;
                Some(Entry { name, source_topic: name })
            }
            (Side::Source, _) => {
                let from = from.map(|name| (route.clone(), name.clone()));
                let ((owner, name), _) = self.state.topics().range((from, Bound::Unbounded)).next()?;
                (owner == route).then_some(Entry { name, source_topic: name })
            }
        }
    }
}

impl Relation {
    /// Where the shared topic is for the route, and for the other route.
    fn sides(self) -> (Side, Side) {
        match self {
            Self::WritesSource => (Side::Source, Side::Target),
            Self::ReadsSource => (Side::Source, Side::Source),
            Self::WritesTarget => (Side::Target, Side::Target),
            Self::ReadsTarget => (Side::Target, Side::Source),
        }
    }
}

impl Side {
    fn of(self, flow: &Flow) -> &ClusterTopic {
        match self {
            Self::Source => &flow.source,
            Self::Target => &flow.target,
        }
    }
}
