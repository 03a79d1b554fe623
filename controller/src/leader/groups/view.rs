//! The part of the table that the sync of a route's groups needs.

use std::collections::{BTreeMap, BTreeSet};

use common::config::{ClusterConfig, NameFilter};
use common::ids::{TopicName, TopicPartition};

use super::scan::Filters;
use crate::leader::base::each_route::Incarnation;
use crate::state::State;

pub(super) struct View {
    pub source: ClusterConfig,
    pub target: ClusterConfig,
    /// The group with the route's own offsets.
    pub own_group: String,
    pub filter: NameFilter,
    /// Whether offsets at the target may go back. Not while the route is paused: the groups may work there.
    pub rewinds: bool,
    pub mm2_checkpoints: bool,
    /// The copied topics, and their names at the target.
    pub topics: BTreeMap<TopicName, TopicName>,
    /// The topics that a route in the opposite direction writes.
    pub copies_of_target: BTreeSet<TopicName>,
    pub filters: Filters,
}

impl View {
    /// `None` if the route is gone or switched, or keeps no groups.
    pub fn of(state: &State, (name, incarnation): &Incarnation) -> Option<Self> {
        let route = state
            .routes()
            .get(name)
            .filter(|route| route.incarnation == *incarnation && !route.leaving && !route.switched)?;
        let cluster = |name| state.clusters().get(name).cloned();
        let copied =
            state.topics_of(name).filter(|(_, topic)| topic.facts.is_some() && !topic.leaving && !topic.switched);
        // While topics move one at a time, each of both routes has groups of its own.
        let has_switched = |route| state.topics_of(route).any(|(_, topic)| topic.switched);
        let opposite = state.routes().iter().filter(|(other_name, other)| {
            (&other.settings.source, &other.settings.target) == (&route.settings.target, &route.settings.source)
                && !has_switched(name)
                && !has_switched(other_name)
        });
        Some(Self {
            source: cluster(&route.settings.source)?,
            target: cluster(&route.settings.target)?,
            own_group: route.settings.group.clone(),
            filter: route.settings.groups.clone()?,
            rewinds: route.settings.options.rewind_groups && !route.paused,
            mm2_checkpoints: route.settings.options.mm2_checkpoints,
            topics: copied.map(|(name, topic)| (name.clone(), topic.target.clone())).collect(),
            filters: state.late_copies_of(name),
            copies_of_target: opposite.flat_map(|(_, other)| other.sources.keys().cloned()).collect(),
        })
    }

    /// The target of a copied partition.
    pub fn at_target(&self, source: &TopicPartition) -> TopicPartition {
        TopicPartition::new(self.topics[&source.topic].clone(), source.partition)
    }
}
