//! A snapshot of the settings and topics that a route's group offset sync needs from the controllers' `State`.
//!
//! A route or topic is *switched* after a failover to its target. A *reverse route* then copies in the opposite
//! direction, and its `reverse_of` names the switched route. A *recovery* route copies the records that the switch
//! left uncopied at the old source. A *leaving* route or topic is being removed.
//!
//! An `Incarnation` is a route's name with the revision that added, updated or restored it. A `Flow` is one topic of
//! one route. It *can continue* if it is active or paused, and is *parallel* to a flow with the same source and target
//! topics. A `Link` pairs this route's flow (`own`) with another route's flow (`other`) that shares a topic.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use common::by_side::BySide;
use common::config::{ClusterConfig, Engine, NameFilter};
use common::ids::{ClusterName, Partition, Revision, RouteName, RoutePartition, TopicId, TopicName, TopicPartition};
use common::reason::Side;
use logs::translation::flows::Flows;
use model::table::{HomeCause, Phase, RollingRole, Route, State, Topic};
use model::topology::{ClusterTopic, Flow, Link, Relation, Topology};

use super::unnamed::Unnamed;
use crate::driver::Incarnation;

pub(super) struct GroupsView {
    pub route: RouteName,
    /// The revision of the `State` that this is a snapshot of.
    pub revision: Revision,
    pub source: ClusterConfig,
    pub target: ClusterConfig,
    /// The consumer group in which the route commits its own progress.
    pub route_group: String,
    /// The groups that `--group-id` has given to routes. They are never synced.
    pub group_ids: BTreeSet<String>,
    /// Selects the groups whose offsets the route commits at the target (`--groups`).
    pub filter: Option<NameFilter>,
    /// Set if the route has chosen that filter itself.
    pub unnamed: Option<Unnamed>,
    /// Also with `--rewind-groups`, for which `unnamed` is absent.
    pub has_unnamed_groups: bool,
    /// The group filters of other routes into the same target topics. This route commits nothing for those groups, but
    /// computes how far they can advance without skipping its records. That limits the other routes' commits.
    pub other_filters: Vec<NameFilter>,
    pub groups_at_target: BTreeMap<String, HomeCause>,
    /// The groups that are at home at the source according to the reverse route of its rolling switch.
    pub moved_to_source: BTreeSet<String>,
    /// False while the route is paused, or another route into its topics is switched. The groups may be consuming at the
    /// target then.
    pub is_running: bool,
    /// Whether it has topics, or may have some, that it is about to copy.
    pub is_starting: bool,
    /// Whether deletions of offsets follow.
    pub deletes: bool,
    /// Whether `--rewind-groups` applies now.
    pub rewinds: bool,
    /// Whether the sync also writes MirrorMaker 2 checkpoints at the target.
    pub mm2_checkpoints: bool,
    /// Whether the route's engine commits offset syncs: pairs of a source offset and its target offset.
    pub has_offset_syncs: bool,
    /// The topics whose groups the route syncs, by their names at the source.
    pub topics: BTreeMap<TopicName, SyncedTopic>,
    /// Those names, by the names at the target.
    sources: BTreeMap<TopicName, TopicName>,
    /// The topics whose target topics begin with the records of a deleted topic. Empty while the route is paused.
    pub recreated: BTreeMap<TopicName, Topic>,
    /// The target topics that other routes write, too.
    pub shared: BTreeMap<TopicName, SharedTarget>,
    opposite_routes: Arc<Vec<OppositeRoute>>,
    /// The topics of each cluster whose groups a planned switch is about to move away from it.
    pub switching: BySide<BTreeSet<TopicName>>,
    /// Whether it is the forward route of a rolling switch.
    pub is_rolling: bool,
    pub flows: Flows,
}

pub(super) struct SyncedTopic {
    target: TopicName,
    /// Indexed by `Side`.
    ids: BySide<TopicId>,
    partitions: u32,
    /// False if it waits, or its target has copies of a deleted topic.
    is_intact: bool,
    is_rolling: bool,
    /// See `State::has_joined_from_target`.
    has_joined_from_target: bool,
}

/// A route from the target to the source where no switch has reversed either.
struct OppositeRoute {
    /// The topics of the source that it writes.
    copies: BTreeSet<TopicName>,
    /// The groups whose offsets in those topics it syncs back.
    groups: BTreeSet<String>,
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

impl GroupsView {
    /// `None` if the route is gone or switched, or if no route syncs group offsets for its target topics.
    pub fn of(state: &State, incarnation: &Incarnation) -> Option<Self> {
        let name = &incarnation.0;
        let route = current_route(state, incarnation).filter(|route| !is_rolling_forward(route))?;
        let settings = &route.settings;
        let mut links = other_copies(state, name);
        links.retain(|link| link.own.has_started && link.own.phase.is_active());
        let mut other_filters = Vec::new();
        for link in links.iter().filter(|link| link.other.phase.is_active()) {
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
        let synced = state.topics_of(name).filter(|(topic, row)| syncs_topic(state, name, topic, row));
        let (copied, others): (Vec<_>, Vec<_>) = synced.partition(|(_, topic)| topic.facts.is_some());
        let has_new_topics = !route.has_discovered_topics
            || others.iter().any(|(_, topic)| topic.waiting.is_none() && topic.is_running());
        links.retain(|link| state.rolling_role(name, &link.own.source.topic) != Some(RollingRole::Reverse));
        let recreated = copied.iter().copied().filter(|(_, topic)| topic.follows_deleted_topic && route.is_running());
        let may_consume_at_target = !route.is_running() || links.iter().any(|link| link.other.phase == Phase::Switched);
        let switching = copied.iter().map(|&(topic, _)| topic).filter(|topic| is_switching(route, topic));
        let reverse = route.rolling.as_ref().and_then(|rolling| state.routes().get(&rolling.reverse_route));
        let targets = copied.iter().map(|(_, topic)| &topic.target);
        let cancelling = targets.filter(|topic| reverse.is_some_and(|reverse| is_switching(reverse, topic)));
        Some(Self {
            route: name.clone(),
            revision: state.revision(),
            source: cluster(&settings.source)?,
            target: cluster(&settings.target)?,
            route_group: settings.group.clone(),
            group_ids: state.group_ids_around(settings),
            filter: settings.groups.clone(),
            has_unnamed_groups: route.settings.has_unnamed_groups(),
            unnamed: Unnamed::of(state, name, route, &links),
            other_filters,
            groups_at_target: route.groups_at_target.clone(),
            moved_to_source: reverse.iter().flat_map(|reverse| reverse.groups_at_target.keys().cloned()).collect(),
            is_running: !may_consume_at_target,
            is_starting: has_new_topics && route.is_running(),
            deletes: !may_consume_at_target && route.switches.is_empty(),
            rewinds: settings.options.rewind_groups && !may_consume_at_target,
            mm2_checkpoints: settings.options.mm2_checkpoints,
            has_offset_syncs: settings.engine == Engine::Batches,
            recreated: recreated.map(|(name, topic)| (name.clone(), topic.clone())).collect(),
            sources: copied.iter().map(|&(name, topic)| (topic.target.clone(), name.clone())).collect(),
            topics: copied
                .iter()
                .filter_map(|&(name, topic)| Some((name.clone(), SyncedTopic::of(state, &incarnation.0, name, topic)?)))
                .collect(),
            shared: shared_targets(state, links),
            flows: Flows::of(state, name),
            opposite_routes: opposite_routes(state, route),
            switching: BySide { source: switching.cloned().collect(), target: cancelling.cloned().collect() },
            is_rolling: route.rolling.is_some(),
        })
    }

    /// Whether offsets still go in the directions that this view has.
    pub fn is_current(&self, state: &State, incarnation: &Incarnation) -> bool {
        let is_outdated = |(topic, row): (&TopicName, &Topic)| {
            let is_given_up = self.topics.contains_key(topic) && !syncs_topic(state, &self.route, topic, row);
            let copy_epoch = row.facts.and_then(|facts| state.copy_epoch(&self.route, topic, facts));
            is_given_up || self.flows.topics.get(topic).is_some_and(|known| known.own.copy_epoch != copy_epoch)
        };
        current_route(state, incarnation)
            .is_some_and(|route| route.groups_at_target == self.groups_at_target && !is_rolling_forward(route))
            && (state.revision() == self.revision || !state.topics_of(&self.route).any(is_outdated))
    }

    pub fn cluster(&self, side: Side) -> &ClusterName {
        match side {
            Side::Source => &self.source.name,
            Side::Target => &self.target.name,
        }
    }

    pub fn partition_count(&self) -> u32 {
        self.topics.values().map(|topic| topic.partitions).sum()
    }

    pub fn home(&self, group: &str) -> Side {
        if self.groups_at_target.contains_key(group) { Side::Target } else { Side::Source }
    }

    fn topic(&self, side: Side, name: &TopicName) -> Option<&SyncedTopic> {
        self.topics.get(if side == Side::Source { name } else { self.sources.get(name)? })
    }

    pub fn has_topic(&self, side: Side, name: &TopicName) -> bool {
        self.topic(side, name).is_some()
    }

    pub fn topic_id(&self, side: Side, name: &TopicName) -> TopicId {
        self.topic(side, name).map_or(TopicId::NONE, |topic| topic.ids[side])
    }

    /// What a partition of this cluster is called at the other one.
    pub fn counterpart(&self, side: Side, partition: &TopicPartition) -> Option<TopicPartition> {
        let topic = match side {
            Side::Source => &self.topics.get(&partition.topic)?.target,
            Side::Target => self.sources.get(&partition.topic)?,
        };
        Some(TopicPartition::new(topic.clone(), partition.partition))
    }

    pub fn has_partition(&self, source: &TopicPartition) -> bool {
        self.topics.get(&source.topic).is_some_and(|topic| source.partition.0 < topic.partitions)
    }

    pub fn is_beyond_copy(&self, target: &TopicPartition) -> bool {
        self.topic(Side::Target, &target.topic).is_some_and(|topic| target.partition.0 >= topic.partitions)
    }

    /// Whether a group with an offset in this partition should have one at the other cluster, too.
    pub fn is_plain(&self, side: Side, partition: &TopicPartition) -> bool {
        self.topic(side, &partition.topic).is_some_and(|topic| {
            topic.is_intact && partition.partition.0 < topic.partitions && !self.shared.contains_key(&topic.target)
        })
    }

    pub fn is_rolling_topic(&self, side: Side, name: &TopicName) -> bool {
        self.topic(side, name).is_some_and(|topic| topic.is_rolling)
    }

    /// Whether the reverse route had this topic of the source first.
    pub fn has_joined_from_target(&self, name: &TopicName) -> bool {
        self.topics.get(name).is_some_and(|topic| topic.has_joined_from_target)
    }

    /// The copied partitions of a topic of this cluster.
    pub fn partitions(&self, side: Side, name: &TopicName) -> Vec<TopicPartition> {
        let count = self.topic(side, name).map_or(0, |topic| topic.partitions);
        (0..count).map(|index| TopicPartition::new(name.clone(), Partition(index))).collect()
    }

    /// See `GroupStatus::lacks_offsets`. The topics are those of the source.
    pub fn lacks_offsets(&self, group: &str, topics: &BTreeSet<TopicName>) -> bool {
        self.opposite_routes.iter().any(|route| !route.copies.is_disjoint(topics) && !route.groups.contains(group))
    }

    /// The target of a copied partition.
    pub fn at_target(&self, source: &TopicPartition) -> TopicPartition {
        TopicPartition::new(self.topics[&source.topic].target.clone(), source.partition)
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

pub(super) fn is_switching(route: &Route, topic: &TopicName) -> bool {
    let mut plans = route.switches.iter().map(|switch| &switch.plan);
    plans.any(|plan| plan.is_planned() && (plan.is_whole() || plan.topics.contains(topic)))
}

/// A consistent failover sets the offsets of its cut, which a sync would move ahead again.
fn is_rolling_forward(route: &Route) -> bool {
    route.settings.options.consistent && route.fails_over(&BTreeSet::new())
}

fn opposite_routes(state: &State, route: &Route) -> Arc<Vec<OppositeRoute>> {
    if is_reverse(route) {
        return Arc::default();
    }
    state.derived((route.settings.source.clone(), route.settings.target.clone()), || find_opposite_routes(state, route))
}

fn is_reverse(route: &Route) -> bool {
    route.settings.reverse_of.is_some() || route.has_outlived_original
}

fn find_opposite_routes(state: &State, route: &Route) -> Vec<OppositeRoute> {
    let topology = Topology::of(state);
    let mut routes = Vec::new();
    for (name, other) in topology.opposite_routes(&route.settings) {
        if other.is_in_service() && !is_reverse(other) && state.reversing_routes(name).is_empty() {
            let copies = other.sources.keys().cloned().collect();
            routes.push(OppositeRoute { copies, groups: other.groups_at_target.keys().cloned().collect() });
        }
    }
    routes
}

impl SyncedTopic {
    fn of(state: &State, route: &RouteName, name: &TopicName, topic: &Topic) -> Option<Self> {
        let facts = topic.facts?;
        Some(Self {
            target: topic.target.clone(),
            ids: BySide { source: facts.source_topic_id, target: facts.target_topic_id },
            partitions: facts.partitions,
            is_intact: topic.waiting.is_none() && !topic.follows_deleted_topic,
            is_rolling: state.rolling_role(route, name) == Some(RollingRole::Forward),
            has_joined_from_target: state.has_joined_from_target(route, name, topic),
        })
    }
}

/// Whether a route syncs the groups of one of its topics. In a rolling switch, the forward route does that alone.
pub(crate) fn syncs_topic(state: &State, route: &RouteName, name: &TopicName, topic: &Topic) -> bool {
    topic.is_active() && state.rolling_role(route, name) != Some(RollingRole::Reverse)
}

/// Returns the route, or `None` if it is being removed, was switched, or was replaced by a route with the same name.
pub(crate) fn current_route<'a>(state: &'a State, (name, incarnation): &Incarnation) -> Option<&'a Route> {
    state.routes().get(name).filter(|route| route.incarnation == *incarnation && route.is_active())
}

/// Finds the other routes that have copied records into a route's target topics, with one link for each topic. Omits
/// those whose records the route's own source has, too, because a group's offsets at that source cover them.
pub fn other_copies(state: &State, route: &RouteName) -> Vec<Link> {
    let was_added_by_switch = state.routes().get(route).is_some_and(|route| route.settings.reverse_of.is_some());
    let topology = Topology::of(state);
    let mut links = topology.links(route, Relation::WritesTarget);
    links.retain(|Link { own, other }| {
        let has_copies = other.has_started && !own.target.id.contradicts(other.target.id);
        // The source of a reverse route was the target before the switch, so it already has the records that were
        // written to the present target until then.
        let is_covered = other.phase == Phase::Switched
            && (was_added_by_switch || topology.is_reverse(own) || other.is_parallel_to(own));
        has_copies && !is_covered && other.phase != Phase::Leaving && !own.is_recovery && !other.is_recovery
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
        let is_switched = other.phase == Phase::Switched;
        for partition in (0..partitions).map(Partition) {
            let copies_end = if is_switched { copies_end(state, &other, partition) } else { None };
            let writer = OtherWriter { route: other.route.clone(), is_switched, copies_end };
            shared.writers.entry(partition).or_default().push(writer);
        }
    }
    all
}

/// Returns the target offset of the newest offset sync in the partition's row in `State`. Returns `None`
/// if the target can have copies after that offset sync.
fn copies_end(state: &State, flow: &Flow, partition: Partition) -> Option<i64> {
    let id = RoutePartition { route: flow.route.clone(), topic: flow.source.topic.clone(), partition };
    let checkpoint = state.partitions().get(&id)?.checkpoint.as_deref()?;
    let route = state.routes().get(&flow.route)?;
    let cursor = route.handed_over(&id.topic).and_then(|topic| topic.cursors.get(partition.0 as usize));
    // In a two-way log, the search of a failover can end before the last copy.
    let is_end_unknown = route.settings.tags_copies && cursor.is_some_and(|cursor| cursor.late_copies.is_some());
    if is_end_unknown || checkpoint.records_beyond > 0 {
        return None;
    }
    Some(checkpoint.offset_syncs?.newest.target)
}
