//! A snapshot of the settings and topics that a route's group offset sync needs from the controllers' `State`.
//!
//! A route or topic is *switched* after a failover to its target. A *reverse route* then copies in the opposite
//! direction, and its `way_back_of` names the switched route. A *recovery* route copies the records that the switch
//! left uncopied at the old source. A *leaving* route or topic is being removed.
//!
//! An `Incarnation` is a route's name with the revision that added, updated or restored it. A `Flow` is one topic of
//! one route. It *can continue* if it is active or paused, and is *parallel* to a flow with the same source and target
//! topics. A `Link` pairs this route's flow (`own`) with another route's flow (`other`) that shares a topic.

use std::collections::{BTreeMap, BTreeSet};

use common::config::{ClusterConfig, Engine, NameFilter};
use common::ids::{Partition, Revision, RouteName, RoutePartition, TopicName, TopicPartition};

use super::scan::Filters;
use crate::leader::base::each_route::Incarnation;
use crate::state::{Route, State, Topic};
use crate::topology::{ClusterTopic, Flow, FlowState, Link, Relation, Topology};

pub(super) struct View {
    pub route: RouteName,
    /// The revision of the `State` that this is a snapshot of.
    pub revision: Revision,
    pub source: ClusterConfig,
    pub target: ClusterConfig,
    /// The consumer group in which the route commits its own progress.
    pub route_group: String,
    /// Selects the groups whose offsets the route commits at the target (`--groups`).
    pub filter: Option<NameFilter>,
    /// The group filters of other routes into the same target topics. This route commits nothing for those groups, but
    /// computes how far they can advance without skipping its records. That limits the other routes' commits.
    pub other_filters: Vec<NameFilter>,
    /// Whether offsets at the target may go back. This is false while the route is paused, or another route into its
    /// topics is switched, because the groups may be consuming at the target then.
    pub rewinds: bool,
    /// Whether the sync also writes MirrorMaker 2 checkpoints at the target.
    pub mm2_checkpoints: bool,
    /// Whether the route's engine commits offset syncs: pairs of a source offset and its target offset.
    pub has_offset_syncs: bool,
    /// The copied topics, and their names at the target.
    pub topics: BTreeMap<TopicName, TopicName>,
    /// Those of them whose target topics begin with the records of a deleted topic. Empty while the route is paused.
    pub recreated: BTreeMap<TopicName, Topic>,
    /// The target topics that other routes write, too.
    pub shared: BTreeMap<TopicName, SharedTarget>,
    /// The source topics that a route in the opposite direction writes.
    pub copies_of_target: BTreeSet<TopicName>,
    /// The batches that a reverse route must not copy back, because the switched route wrote them after the switch.
    pub batch_filters: Filters,
}

#[derive(PartialEq, Eq)]
pub(super) struct SharedTarget {
    pub target: ClusterTopic,
    source_topic: TopicName,
    /// The other routes that write each partition.
    writers: BTreeMap<Partition, Vec<OtherWriter>>,
}

/// Another route that has copies in a target partition.
#[derive(PartialEq, Eq)]
pub(super) struct OtherWriter {
    pub route: RouteName,
    pub is_switched: bool,
    /// The target offset after that route's last copy. It is known only for a switched route with a checkpoint.
    pub copies_end: Option<i64>,
}

impl View {
    /// `None` if the route is gone or switched, or if no route syncs group offsets for its target topics.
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
            // With `--provenance header` (a record header that lists the clusters of origin), offsets cannot be
            // translated. The groups of other routes therefore stay before this route's first record at the target.
            other_filters.clear();
        }
        let cluster = |name| state.clusters().get(name).cloned();
        // A topic has `facts` (topic ids and partition count) once it exists in both clusters.
        let copied =
            state.topics_of(name).filter(|(_, topic)| topic.facts.is_some() && !topic.leaving && !topic.switched);
        let copied = Vec::from_iter(copied);
        let recreated = copied.iter().copied().filter(|(_, topic)| topic.follows_deleted_topic && !route.paused);
        // A group that reads `copies_of_target` is reported as `Incomplete`. That does not apply while topics are
        // switched one at a time, because each of the two routes then syncs the offsets of the topics that it copies.
        let has_switched = |route| state.topics_of(route).any(|(_, topic)| topic.switched);
        let opposite =
            topology.opposite_routes(settings).filter(|&(other, _)| !has_switched(name) && !has_switched(other));
        let copies_of_target = opposite.flat_map(|(_, other)| other.sources.keys().cloned()).collect();
        let may_consume_at_target = route.paused || links.iter().any(|link| link.other.state == FlowState::Switched);
        Some(Self {
            route: name.clone(),
            revision: state.revision(),
            source: cluster(&settings.source)?,
            target: cluster(&settings.target)?,
            route_group: settings.group.clone(),
            filter: settings.groups.clone(),
            other_filters,
            rewinds: settings.options.rewind_groups && !may_consume_at_target,
            mm2_checkpoints: settings.options.mm2_checkpoints,
            has_offset_syncs: settings.engine == Engine::Batches,
            recreated: recreated.map(|(name, topic)| (name.clone(), topic.clone())).collect(),
            topics: copied.into_iter().map(|(name, topic)| (name.clone(), topic.target.clone())).collect(),
            shared: shared_targets(state, links),
            batch_filters: state.late_copies_of(name),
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

/// Returns the route, or `None` if it is being removed, was switched, or was replaced by a route with the same name.
pub(crate) fn current_route<'a>(state: &'a State, (name, incarnation): &Incarnation) -> Option<&'a Route> {
    state.routes().get(name).filter(|route| route.incarnation == *incarnation && !route.leaving && !route.switched)
}

/// Finds the other routes that have copied records into a route's target topics, with one link for each topic. Omits
/// those whose records the route's own source has, too, because a group's offsets at that source cover them.
pub(crate) fn other_copies(state: &State, route: &RouteName) -> Vec<Link> {
    let was_added_by_switch = state.routes().get(route).is_some_and(|route| route.settings.way_back_of.is_some());
    let topology = Topology::of(state);
    let mut links = topology.links(route, Relation::WritesTarget);
    links.retain(|Link { own, other }| {
        let has_copies = other.has_started && !own.target.id.contradicts(other.target.id);
        // The source of a reverse route was the target before the switch, so it already has the records that were
        // written to the present target until then.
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

/// Returns the target offset of the newest offset sync in the partition's slot (its entry in `State`). Returns `None`
/// if the target has copies after that offset sync (`records_beyond`).
fn copies_end(state: &State, flow: &Flow, partition: Partition) -> Option<i64> {
    let id = RoutePartition { route: flow.route.clone(), topic: flow.source.topic.clone(), partition };
    let checkpoint = state.slots().get(&id)?.checkpoint.as_deref()?;
    checkpoint.offset_syncs.filter(|_| checkpoint.records_beyond == 0).map(|offset_syncs| offset_syncs.newest.target)
}
