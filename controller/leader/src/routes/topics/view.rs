//! The part of the table that an inspection of the topics of a route needs, as a value for a blocking thread.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use common::by_side::BySide;
use common::config::{ClusterConfig, NameFilter, RouteSettings};
use common::ids::{FleetId, Revision, RouteName, SessionId, TopicId, TopicName, TopicPartition};
use common::offsets::StartPosition;
use common::route_options::RouteOptions;
use model::name_matcher::{BadPattern, NameMatcher};
use model::switch::OwnTopics;
use model::table::{Direction, RollingRole, Route, State, Synced, Topic, TopicFacts};
use model::topology::origins::Origins;
use model::topology::{Flow, OtherWriters, Topology};

use super::config_keys::inheriting;
use super::streams::{self, Rival};
use super::surroundings::Surroundings;

/// Topics that wait for an inspection.
pub(crate) type PendingTopics = BTreeSet<(TopicName, Option<Revision>)>;

/// One route of the table.
#[derive(Clone, Debug)]
pub struct RouteView {
    pub route: RouteName,
    pub incarnation: Revision,
    /// The revision of the table this is a part of.
    pub revision: Revision,
    pub settings: RouteSettings,
    /// The compiled filter.
    pub matcher: Result<NameMatcher, BadPattern>,
    pub pending: PendingTopics,
    pub has_discovered_topics: bool,
    pub has_newest_format: bool,
    pub paused: bool,
    /// Whether it copies stranded records. Its target topics keep all records, whatever their source topics do.
    pub is_recovery: bool,
    /// Whether a switch of the route is running.
    pub is_switching: bool,
    /// Whether it has copied its topics before a switch.
    pub was_switched: bool,
    /// Including the switched ones, and the one-way copies of its partner.
    pub removed_topics: BTreeSet<TopicName>,
    /// See `Topology::partner`.
    pub has_partner: bool,
    /// The source topics that are copied in both directions.
    pub rolling: BTreeMap<TopicName, RollingRole>,
    /// Which source topic writes each target topic.
    pub sources: BTreeMap<TopicName, TopicName>,
    /// The settings and ACLs that the route has given its target.
    pub synced: Arc<Synced>,
    pub source: ClusterConfig,
    pub target: ClusterConfig,
    pub topics: BTreeMap<TopicName, Topic>,
    /// A session that copies each topic, for those that are copied.
    pub sessions: BTreeMap<TopicName, SessionId>,
    /// The consumer groups of the fleet's own routes on the target cluster.
    pub groups_at_target: Arc<BTreeSet<String>>,
    /// The groups of applications whose home is the target cluster, by any route into it.
    pub moved_groups: Arc<BTreeSet<String>>,
    /// Whether a route in the opposite direction copies what applications write at the target.
    pub is_active_active: bool,
    /// The other routes that write the target topics of the table.
    pub other_writers: OtherWriters,
    /// Whether another route can bring other records to a target topic of this one.
    pub may_share_targets: bool,
    /// Whether a route into its target cluster keeps offsets identical. Two such routes can find topics with the same
    /// target at the same moment, and only one may start.
    pub competes_for_targets: bool,
    /// `None` unless the route adds the internal topics of Kafka Streams applications.
    pub(super) streams_rivals: Option<Arc<[Rival]>>,
    /// Where topics come from, if a route renames topics.
    pub origins: Arc<Origins>,
    /// For the reverse route of a switch: by source topic, the id of the topic from which the switched route has copied it.
    pub originals: BTreeMap<TopicName, TopicId>,
    /// For the later of two routes that a switch connects: what the earlier one knew of the originals.
    pub synced_before_switch: Option<Arc<Synced>>,
    /// Whether that earlier route is removed, so that any of its present target topics may be an original.
    pub has_outlived_original: bool,
    /// The partitions that were not copied from their first record.
    pub late_starts: BTreeMap<TopicPartition, StartPosition>,
    /// The source topics that other routes fill from a compacted topic. Empty unless a topic can have a late start.
    pub copies_of_compacted: BTreeSet<TopicName>,
    shorter_retention: Result<NameMatcher, BadPattern>,
    /// Those of its source topics that begin with the copies of a deleted topic.
    pub with_deleted_topic: BTreeSet<TopicName>,
    /// Whether another route copies ACLs in the opposite direction.
    pub gets_acls_back: bool,
    /// For a reverse route: a source topic of somebody else that its inherited patterns match.
    pub foreign_match: Option<TopicName>,
    pub fleet: FleetId,
    pub needs_racks: bool,
}

impl RouteView {
    /// The route, if it is still there, still the same incarnation, and not switched.
    pub fn of(state: &State, name: &RouteName, incarnation: Revision) -> Option<Self> {
        let route = state.routes().get(name).filter(|route| route.incarnation == incarnation && route.is_active())?;
        let cluster = |name| state.clusters().get(name).cloned();
        let (switched, topics): (Vec<_>, Vec<_>) = state.topics_of(name).partition(|(_, topic)| topic.is_switched());
        let topology = Topology::of(state);
        let around = Surroundings::of(state, &route.settings);
        let has_other_names = route.sources.iter().any(|(target, source)| target != source);
        let switched_route = route.settings.reverse_of.as_ref().and_then(|other| state.routes().get(other));
        let late_starts: BTreeMap<_, _> = state
            .partitions_of_route(name)
            .filter(|(_, row)| row.start != StartPosition::Earliest)
            .map(|(id, row)| (TopicPartition::new(id.topic.clone(), id.partition), row.start))
            .collect();
        let mut chosen_starts =
            state.topics_of(name).filter_map(|(_, topic)| topic.start).chain([route.settings.start]);
        let may_start_late = !late_starts.is_empty() || chosen_starts.any(|start| start != StartPosition::Earliest);
        Some(Self {
            route: name.clone(),
            incarnation,
            revision: state.revision(),
            matcher: NameMatcher::new(&route.settings.filter),
            pending: Self::pending_topics(state, name),
            has_discovered_topics: route.has_discovered_topics,
            has_newest_format: state.has_newest_format(),
            paused: !route.is_running(),
            is_recovery: route.is_recovery(),
            is_switching: !route.switches.is_empty(),
            was_switched: !route.handovers.is_empty(),
            removed_topics: route
                .removed_topics
                .iter()
                .chain(switched.iter().map(|(name, _)| *name))
                .cloned()
                .chain(topology.one_way_copies(name))
                .collect(),
            has_partner: topology.partner(name).is_some(),
            rolling: state
                .topics_of(name)
                .filter_map(|(topic, _)| Some((topic.clone(), state.rolling_role(name, topic)?)))
                .collect(),
            sources: route.sources.clone(),
            synced: route.synced.clone(),
            source: cluster(&route.settings.source)?,
            target: cluster(&route.settings.target)?,
            topics: topics.into_iter().map(|(name, topic)| (name.clone(), topic.clone())).collect(),
            sessions: state
                .partitions_of_route(name)
                .filter_map(|(id, partition_row)| Some((id.topic.clone(), partition_row.assignment.owner()?.0)))
                .collect(),
            groups_at_target: around.groups_at_target.clone(),
            moved_groups: around.moved_groups.clone(),
            is_active_active: route.settings.has_provenance() && around.has_opposite_provenance,
            other_writers: topology.other_writers(name),
            may_share_targets: around.writers > 1 && (has_other_names || around.has_mixed_writers),
            competes_for_targets: around.competes_for_targets,
            streams_rivals: (streams::carries_topics(&route.settings) && !route.is_recovery())
                .then(|| around.rivals.clone()),
            origins: Origins::of(state),
            originals: originals(state, &route.settings),
            synced_before_switch: match state.direction(route) {
                Direction::Reverse => switched_route.map(|other| other.synced.clone()),
                Direction::Forward | Direction::Unknown => None,
            },
            has_outlived_original: route.has_outlived_original,
            late_starts,
            copies_of_compacted: if may_start_late {
                copies_of_compacted(state, &route.settings)
            } else {
                BTreeSet::new()
            },
            shorter_retention: shorter_retention(&route.settings.options),
            with_deleted_topic: route
                .settings
                .reverse_of
                .iter()
                .flat_map(|switched| state.topics_of(switched))
                .filter(|(_, topic)| topic.follows_deleted_topic)
                .map(|(_, topic)| topic.target.clone())
                .collect(),
            gets_acls_back: around.gets_acls_back,
            foreign_match: OwnTopics::example_of(state, name).cloned(),
            fleet: state.fleet().clone(),
            needs_racks: super::racks::are_needed(state, &route.settings.pool),
            settings: route.settings.clone(),
        })
    }

    /// Whether the route, its topics and the other writers of its targets are as in another view of this incarnation.
    pub fn has_same_rows(&self, other: &Self) -> bool {
        (self.paused, self.is_switching, self.has_partner) == (other.paused, other.is_switching, other.has_partner)
            && self.has_discovered_topics == other.has_discovered_topics
            && self.settings == other.settings
            && self.removed_topics == other.removed_topics
            && self.rolling == other.rolling
            && self.synced == other.synced
            && self.sessions == other.sessions
            && self.moved_groups == other.moved_groups
            && self.topics == other.topics
            && self.other_writers == other.other_writers
            && self.originals == other.originals
            && self.synced_before_switch == other.synced_before_switch
            && self.gets_acls_back == other.gets_acls_back
    }

    pub fn clusters(&self) -> BySide<ClusterConfig> {
        BySide { source: self.source.clone(), target: self.target.clone() }
    }

    /// The facts about a topic, if it was ever ready to be copied.
    pub fn facts(&self, topic: &TopicName) -> Option<TopicFacts> {
        self.topics.get(topic)?.facts
    }

    /// Whether the route copies only the records of a topic. Its settings, partitions and ACLs go the other way.
    pub fn rolls_back(&self, topic: &TopicName) -> bool {
        self.rolling.get(topic) == Some(&RollingRole::Reverse)
    }

    /// Whether only the whole table can tell that target topic `name` has no records of other routes.
    pub fn may_be_shared(&self, topic: &TopicName, name: &TopicName) -> bool {
        let was_shared = self.topics.get(topic).is_some_and(|known| !known.former_writers.is_empty());
        self.facts(topic).is_none() || self.other_writers.contains_key(name) || was_shared
    }

    /// Whether `--shorter-retention` names the topic.
    pub fn may_keep_less(&self, topic: &TopicName) -> bool {
        self.shorter_retention.as_ref().is_ok_and(|topics| topics.selects(topic.as_str()) == Ok(true))
    }

    pub fn is_paused(&self, topic: &TopicName) -> bool {
        self.paused || self.topics.get(topic).is_some_and(|known| !known.is_running())
    }

    /// Whether an operator accepts a new topic with this name.
    pub fn is_accepting(&self, topic: &TopicName) -> bool {
        self.topics.get(topic).is_some_and(|known| known.accepting.is_some())
    }

    /// The topics that wait for an inspection: new topics, and topics that an operator has resumed with `--continue`, with the revision of
    /// that command.
    pub fn pending_topics(state: &State, route: &RouteName) -> PendingTopics {
        let pending = |(name, topic): (&TopicName, &Topic)| {
            let is_unseen = topic.facts.is_none() && topic.waiting.is_none();
            let accepting = topic.accepting.as_ref().map(|accepting| accepting.requested);
            (topic.is_active() && (is_unseen || accepting.is_some())).then(|| (name.clone(), accepting))
        };
        state.topics_of(route).filter_map(pending).collect()
    }
}

/// By source topic of a reverse route: the id of the topic from which the switched or rolling route has copied it. Empty if
/// that route is gone.
pub fn originals(state: &State, settings: &RouteSettings) -> BTreeMap<TopicName, TopicId> {
    let opposite = settings.reverse_of.iter().filter_map(|name| state.routes().get_key_value(name));
    let topics = opposite.filter(|(_, other)| other.settings.target == settings.source).flat_map(|(name, other)| {
        state
            .topics_of(name)
            .filter(move |(topic, row)| other.has_switched(row) || state.rolling_role(name, topic).is_some())
    });
    topics
        .map(|(_, topic)| (topic.target.clone(), topic.facts.map_or(TopicId::NONE, |facts| facts.source_topic_id)))
        .collect()
}

/// The topics of `--shorter-retention`.
pub fn shorter_retention(options: &RouteOptions) -> Result<NameMatcher, BadPattern> {
    NameMatcher::new(&NameFilter { include: options.shorter_retention.clone(), exclude: Vec::new() })
}

/// The topics at the source of a route that have the copies of a compacted topic, through any number of routes. Copies
/// from the route's target do not count, because their keys are there already.
pub(crate) fn copies_of_compacted(state: &State, settings: &RouteSettings) -> BTreeSet<TopicName> {
    let topology = Topology::of(state);
    let routes = upstream_routes(state, settings);
    let mut flows = Vec::new();
    for (name, route) in &routes {
        for (baseline, topics) in &route.synced.configs {
            if inheriting(&baseline.at_source()).is_compacted() {
                flows.extend(topics.iter().filter_map(|topic| topology.flow(name, topic)));
            }
        }
    }
    let mut copies = BTreeSet::new();
    while let Some(Flow { target, has_started, .. }) = flows.pop() {
        if !has_started {
            continue;
        }
        if copies.insert(target.clone()) {
            let onward = routes.iter().filter(|(_, route)| route.settings.source == target.cluster);
            flows.extend(onward.filter_map(|(name, _)| topology.flow(name, &target.topic)));
        }
    }
    copies.into_iter().filter(|copy| copy.cluster == settings.source).map(|copy| copy.topic).collect()
}

/// The routes through which records can reach the source of a route, except from its own target.
fn upstream_routes<'a>(state: &'a State, settings: &RouteSettings) -> Vec<(&'a RouteName, &'a Route)> {
    let mut others = Vec::from_iter(state.routes());
    others.retain(|(_, route)| !route.is_recovery() && route.settings.source != settings.target);
    let mut upstream = Vec::new();
    let mut clusters = vec![settings.source.clone()];
    while let Some(cluster) = clusters.pop() {
        for (name, route) in others.extract_if(.., |(_, route)| route.settings.target == cluster) {
            clusters.push(route.settings.source.clone());
            upstream.push((name, route));
        }
    }
    upstream
}
