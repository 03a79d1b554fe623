//! A snapshot of the settings and topics that a route's group offset sync needs from the controllers' `State`. Pure.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use common::by_side::BySide;
use common::config::{ClusterConfig, Engine, NameFilter};
use common::ids::{ClusterName, Partition, Revision, RouteName, TopicId, TopicName, TopicPartition};
use common::reason::Side;
use common::route_options::Purpose;
use logs::translation::flows::Flows;
use model::table::{HomeCause, Phase, RollingRole, Route, State, Synced, Topic};
use model::topology::{ClusterTopic, Flow, Link, OppositeRoute, Topology};

use crate::driver::{Incarnation, current_route};
use crate::routes::readers::ReplicatorGroups;

pub(crate) struct GroupsView {
    pub route: RouteName,
    /// The revision of the `State` that this is a snapshot of.
    pub revision: Revision,
    pub source: ClusterConfig,
    pub target: ClusterConfig,
    /// The consumer group in which the route commits its own progress.
    pub route_group: String,
    /// They are never synced.
    pub replicators: ReplicatorGroups,
    /// Selects the groups whose offsets the route commits at the target (`--groups`).
    pub filter: Option<NameFilter>,
    /// What the table has of its groups.
    pub synced: Arc<Synced>,
    /// Whether applications may have left their commits at the target when they moved away from it.
    pub was_target_active: bool,
    /// Set if the route has chosen that filter itself.
    pub unnamed: Option<Unnamed>,
    /// Also with `--rewind-groups`, for which `unnamed` is absent.
    pub has_unnamed_groups: bool,
    /// The group filters of other routes into the same target topics. This route commits nothing for those groups, but
    /// computes how far they can advance without skipping its records. That limits the other routes' commits.
    pub other_filters: Vec<NameFilter>,
    pub groups_at_target: BTreeMap<String, HomeCause>,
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
    pub has_rolling_partner: bool,
    pub flows: Flows,
}

/// Which groups that nobody has named have got their offsets at the target from a route.
pub(crate) struct Unnamed {
    /// The records of the route, and of those that a switch connects with it, each with its incarnation.
    pub records: BTreeMap<RouteName, (Revision, Arc<Synced>)>,
    /// The other routes into its target topics.
    writers: Vec<Route>,
    pub is_reverse: bool,
}

pub(crate) struct SyncedTopic {
    target: TopicName,
    /// Indexed by `Side`.
    ids: BySide<TopicId>,
    partitions: u32,
    /// False if it waits, or its target has copies of a deleted topic.
    is_intact: bool,
    is_rolling: bool,
}

#[derive(PartialEq, Eq)]
pub(crate) struct SharedTarget {
    pub target: ClusterTopic,
    source_topic: TopicName,
    /// See `needs_names`.
    needs_names: bool,
    /// The other routes that write each partition.
    writers: BTreeMap<Partition, Vec<OtherWriter>>,
}

/// Another route that has copies in a target partition.
#[derive(PartialEq, Eq)]
pub(crate) struct OtherWriter {
    pub route: RouteName,
    pub is_switched: bool,
    /// The target offset after that route's last copy. It is known only for a switched route with a checkpoint.
    pub copies_end: Option<i64>,
}

impl GroupsView {
    /// `None` if the route is gone or switched, or if no route syncs group offsets for its target topics.
    pub fn of(state: &State, incarnation: &Incarnation) -> Option<Self> {
        let name = &incarnation.0;
        let route = current_route(state, incarnation).filter(|route| !route.fails_over_consistently())?;
        let settings = &route.settings;
        let mut links = Topology::of(state).other_copies(name);
        links.retain(|link| link.own.has_started && link.own.phase.is_active());
        let mut other_filters = Vec::new();
        for link in links.iter().filter(|link| link.other.phase.is_active()) {
            if let Some(filter) = &state.routes().get(&link.other.route)?.settings.groups
                && !needs_names(state, &link.other, &link.own)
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
        let synced = state.topics_of(name).filter(|(topic, row)| state.syncs_groups_in(name, topic, row));
        let (copied, others): (Vec<_>, Vec<_>) = synced.partition(|(_, topic)| topic.facts.is_some());
        let has_new_topics = !route.has_discovered_topics
            || others.iter().any(|(_, topic)| topic.waiting.is_none() && topic.is_running());
        links.retain(|link| state.rolling_role(name, &link.own.source.topic) != Some(RollingRole::Reverse));
        let recreated = copied.iter().copied().filter(|(_, topic)| topic.follows_deleted_topic && route.is_running());
        let may_consume_at_target = !route.is_running() || links.iter().any(|link| link.other.phase == Phase::Switched);
        let switching = copied.iter().map(|&(topic, _)| topic).filter(|topic| route.is_switching(topic));
        let reverse = route.rolling.as_ref().and_then(|rolling| state.routes().get(&rolling.reverse_route));
        let targets = copied.iter().map(|(_, topic)| &topic.target);
        let cancelling = targets.filter(|topic| reverse.is_some_and(|reverse| reverse.is_switching(topic)));
        Some(Self {
            route: name.clone(),
            revision: state.revision(),
            source: cluster(&settings.source)?,
            target: cluster(&settings.target)?,
            route_group: settings.group.clone(),
            replicators: ReplicatorGroups::around(state, settings),
            filter: settings.groups.clone(),
            has_unnamed_groups: route.settings.has_unnamed_groups(),
            synced: route.synced.clone(),
            was_target_active: route.is_reverse() || settings.tags_copies,
            unnamed: Unnamed::of(state, name, route, &links),
            other_filters,
            groups_at_target: route.groups_at_target.clone(),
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
            opposite_routes: state.opposite_routes(route),
            switching: BySide { source: switching.cloned().collect(), target: cancelling.cloned().collect() },
            is_rolling: route.rolling.is_some(),
            has_rolling_partner: state.rolling_partner(name).is_some(),
        })
    }

    /// Whether offsets still go in the directions that this view has.
    pub fn is_current(&self, state: &State, incarnation: &Incarnation) -> bool {
        let is_outdated = |(topic, row): (&TopicName, &Topic)| {
            let is_given_up = self.topics.contains_key(topic) && !state.syncs_groups_in(&self.route, topic, row);
            let copy_epoch = row.facts.and_then(|facts| state.copy_epoch(&self.route, topic, facts));
            is_given_up || self.flows.topics.get(topic).is_some_and(|known| known.own.copy_epoch != copy_epoch)
        };
        current_route(state, incarnation)
            .is_some_and(|route| route.groups_at_target == self.groups_at_target && !route.fails_over_consistently())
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

    /// Whether the route keeps only named groups in this target topic.
    pub fn needs_names(&self, target: &TopicName) -> bool {
        self.shared.get(target).is_some_and(|shared| shared.needs_names)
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

impl Unnamed {
    /// `None` if an operator has named the groups, or wants all offsets at the target replaced.
    fn of(state: &State, name: &RouteName, route: &Route, links: &[Link]) -> Option<Self> {
        let settings = &route.settings;
        if !settings.has_unnamed_groups() || settings.options.rewind_groups {
            return None;
        }
        let names = state.reversing_routes(name).into_iter().chain([name.clone()]).chain(settings.reverse_of.clone());
        let connected = names.filter_map(|name| state.routes().get_key_value(&name));
        let writers = BTreeSet::from_iter(links.iter().map(|link| &link.other.route));
        Some(Self {
            records: connected.map(|(name, row)| (name.clone(), (row.incarnation, row.synced.clone()))).collect(),
            writers: writers.into_iter().filter_map(|other| state.routes().get(other).cloned()).collect(),
            is_reverse: settings.reverse_of.is_some(),
        })
    }

    /// Whether a route may have committed for this group, in a partition that is shared or not.
    pub fn is_known(&self, group: &str, is_shared: bool) -> bool {
        let keeps = |other: &Route| {
            other.synced.groups.contains(group) || other.settings.names_groups() && other.selects_group(group)
        };
        self.records.values().any(|(_, synced)| synced.groups.contains(group))
            || is_shared && self.writers.iter().any(keeps)
    }
}

/// Whether a flow keeps only named groups, because another one brings other records into its target. A group there with
/// the name of one at a source is then rarely the same application. Only a route from before 0.7.0 keeps the others too.
fn needs_names(state: &State, flow: &Flow, other: &Flow) -> bool {
    let settings = &state.routes()[&flow.route].settings;
    let is_unnamed_standby = settings.has_unnamed_groups() && settings.options.purpose == Purpose::Standby;
    is_unnamed_standby && other.phase.is_active() && !other.is_parallel_to(flow)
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
        })
    }
}

fn shared_targets(state: &State, links: Vec<Link>) -> BTreeMap<TopicName, SharedTarget> {
    let partitions_of = |flow: &Flow| {
        let topic = state.topics().get(&(flow.route.clone(), flow.source.topic.clone()));
        topic.and_then(|topic| topic.facts).map_or(0, |facts| facts.partitions)
    };
    let mut all = BTreeMap::new();
    for Link { own, other } in links {
        let partitions = partitions_of(&own).min(partitions_of(&other));
        let needs_names = needs_names(state, &own, &other);
        let new =
            SharedTarget { target: own.target, source_topic: own.source.topic, needs_names, writers: BTreeMap::new() };
        let shared = all.entry(new.target.topic.clone()).or_insert(new);
        shared.needs_names |= needs_names;
        let is_switched = other.phase == Phase::Switched;
        for partition in (0..partitions).map(Partition) {
            let copies_end = if is_switched { state.copies_end(&other, partition) } else { None };
            let writer = OtherWriter { route: other.route.clone(), is_switched, copies_end };
            shared.writers.entry(partition).or_default().push(writer);
        }
    }
    all
}
