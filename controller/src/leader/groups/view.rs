//! The part of the table that the sync of a route's groups needs.

use std::collections::{BTreeMap, BTreeSet};

use common::config::{ClusterConfig, Engine, NameFilter};
use common::ids::{Partition, RouteName, RoutePartition, TopicName, TopicPartition};

use super::scan::Filters;
use crate::leader::base::each_route::Incarnation;
use crate::state::{Route, State};
use crate::topology::{ClusterTopic, Flow, FlowState, Link, Relation, Topology};

pub(super) struct View {
    pub route: RouteName,
    pub source: ClusterConfig,
    pub target: ClusterConfig,
    /// The group with the route's own offsets.
    pub route_group: String,
    /// The groups that the route keeps.
    pub filter: Option<NameFilter>,
    /// The groups that other routes keep in its target topics. It reads them only for their limits.
    pub other_filters: Vec<NameFilter>,
    /// Whether offsets at the target may go back. Not while the route is paused, or another route into its topics is
    /// switched: the groups may work there.
    pub rewinds: bool,
    pub mm2_checkpoints: bool,
    /// Whether its engine commits where the copies are.
    pub has_offset_syncs: bool,
    /// The copied topics, and their names at the target.
    pub topics: BTreeMap<TopicName, TopicName>,
    /// The target topics that other routes write, too.
    pub shared: BTreeMap<TopicName, SharedTarget>,
    /// The topics that a route in the opposite direction writes.
    pub copies_of_target: BTreeSet<TopicName>,
    pub filters: Filters,
}

#[derive(PartialEq, Eq)]
pub(super) struct SharedTarget {
    pub target: ClusterTopic,
    source_topic: TopicName,
    writers: BTreeMap<Partition, Vec<OtherWriter>>,
}

/// Another route that has copies in a target partition.
#[derive(PartialEq, Eq)]
pub(super) struct OtherWriter {
    pub route: RouteName,
    pub is_switched: bool,
    /// The target offset after its last copy, if it is switched and that is known.
    pub copies_end: Option<i64>,
}

impl View {
    /// `None` if the route is gone or switched, or if no route keeps groups in its target topics.
    pub fn of(state: &State, incarnation: &Incarnation) -> Option<Self> {
        let name = &incarnation.0;
        let route = current_route(state, incarnation)?;
        let settings = &route.settings;
        let topology = Topology::of(state);
        let mut links = other_copies(state, name);
        links.retain(|link| link.own.has_started && link.own.can_continue());
        let mut other_filters = Vec::new();
        for link in links.iter().filter(|link| link.other.can_continue()) {
            if let Some(filter) = &state.routes().get(&link.other.route)?.settings.groups
                && !other_filters.contains(filter)
            {
                other_filters.push(filter.clone());
            }
        }
        if settings.groups.is_none() && other_filters.is_empty() {
            return None;
        }
        if settings.has_provenance() {
            // Its offsets cannot be translated, so all its copies count as unread.
            other_filters.clear();
        }
        let cluster = |name| state.clusters().get(name).cloned();
        let copied =
            state.topics_of(name).filter(|(_, topic)| topic.facts.is_some() && !topic.leaving && !topic.switched);
        // While topics move one at a time, each of both routes has groups of its own.
        let has_switched = |route| state.topics_of(route).any(|(_, topic)| topic.switched);
        let opposite =
            topology.opposite_routes(settings).filter(|&(other, _)| !has_switched(name) && !has_switched(other));
        let copies_of_target = opposite.flat_map(|(_, other)| other.sources.keys().cloned()).collect();
        let may_have_moved = route.paused || links.iter().any(|link| link.other.state == FlowState::Switched);
        Some(Self {
            route: name.clone(),
            source: cluster(&settings.source)?,
            target: cluster(&settings.target)?,
            route_group: settings.group.clone(),
            filter: settings.groups.clone(),
            other_filters,
            rewinds: settings.options.rewind_groups && !may_have_moved,
            mm2_checkpoints: settings.options.mm2_checkpoints,
            has_offset_syncs: settings.engine == Engine::Batches,
            topics: copied.map(|(name, topic)| (name.clone(), topic.target.clone())).collect(),
            shared: shared_targets(state, links),
            filters: state.late_copies_of(name),
            copies_of_target,
        })
    }

    /// The target of a copied partition.
    pub fn at_target(&self, source: &TopicPartition) -> TopicPartition {
        TopicPartition::new(self.topics[&source.topic].clone(), source.partition)
    }

    pub fn other_writers(&self, target: &TopicPartition) -> &[OtherWriter] {
        let writers = self.shared.get(&target.topic).and_then(|shared| shared.writers.get(&target.partition));
        writers.map(Vec::as_slice).unwrap_or_default()
    }

    pub fn is_shared(&self, target: &TopicPartition) -> bool {
        !self.other_writers(target).is_empty()
    }

    /// The source partitions whose targets are shared.
    pub fn shared_sources(&self) -> Vec<TopicPartition> {
        let mut sources = Vec::new();
        for SharedTarget { source_topic, writers, .. } in self.shared.values() {
            sources.extend(writers.keys().map(|partition| TopicPartition::new(source_topic.clone(), *partition)));
        }
        sources
    }
}

/// `None` once this incarnation changes nothing at its target any more.
pub(super) fn current_route<'a>(state: &'a State, (name, incarnation): &Incarnation) -> Option<&'a Route> {
    state.routes().get(name).filter(|route| route.incarnation == *incarnation && !route.leaving && !route.switched)
}

/// The flows whose copies are in the target topics of a route, and which the offsets of its source do not cover.
pub(crate) fn other_copies(state: &State, route: &RouteName) -> Vec<Link> {
    let was_added_by_switch = state.routes().get(route).is_some_and(|route| route.settings.way_back_of.is_some());
    let topology = Topology::of(state);
    let mut links = topology.links(route, Relation::WritesTarget);
    links.retain(|Link { own, other }| {
        let has_copies = other.has_started && !own.target.id.contradicts(other.target.id);
        // The source of a reverse route has copies of the earlier records of its target.
        let is_covered = other.state == FlowState::Switched
            && (was_added_by_switch || topology.is_reverse(own) || other.is_parallel_to(own));
        has_copies && !is_covered && other.state != FlowState::Leaving && !own.is_recovery && !other.is_recovery
    });
    links
}

fn shared_targets(state: &State, links: Vec<Link>) -> BTreeMap<TopicName, SharedTarget> {
    let partitions_of = |flow: &Flow| {
        let topic = state.topics().get(&(flow.route.clone(), flow.source.topic.clone()));
        topic.and_then(|topic| topic.facts).map_or(0, |facts| facts.partitions)
    };
    let mut all = BTreeMap::new();
    for Link { own, other } in links {
        let partitions = partitions_of(&own).min(partitions_of(&other));
        let new = SharedTarget { target: own.target, source_topic: own.source.topic, writers: BTreeMap::new() };
        let shared = all.entry(new.target.topic.clone()).or_insert(new);
        let is_switched = other.state == FlowState::Switched;
        for partition in (0..partitions).map(Partition) {
            let copies_end = if is_switched { copies_end(state, &other, partition) } else { None };
            let writer = OtherWriter { route: other.route.clone(), is_switched, copies_end };
            shared.writers.entry(partition).or_default().push(writer);
        }
    }
    all
}

fn copies_end(state: &State, flow: &Flow, partition: Partition) -> Option<i64> {
    let id = RoutePartition { route: flow.route.clone(), topic: flow.source.topic.clone(), partition };
    let checkpoint = state.slots().get(&id)?.checkpoint.as_deref()?;
    checkpoint.offset_syncs.filter(|_| checkpoint.records_beyond == 0).map(|offset_syncs| offset_syncs.newest.target)
}
