//! The part of the table that a round needs, as a value for a blocking thread.

use std::collections::{BTreeMap, BTreeSet};

use common::by_side::BySide;
use common::config::{ClusterConfig, RouteSettings};
use common::ids::{RouteName, RoutePartition, TopicName, TopicPartition};
use logs::translation::scan::Filters;
use model::table::{Phase, State, Topic};
use model::topology::Topology;

use super::ownership::Originals;
use crate::driver::{Incarnation, current_route};

pub(super) struct PurgesView {
    pub route: RouteName,
    pub settings: RouteSettings,
    /// See `running_topics`.
    pub topics: BTreeMap<TopicName, Topic>,
    /// The source topics whose target topics also have records of other routes.
    pub shared: BTreeSet<TopicName>,
    /// For a reverse route: what the switched route has copied of each target partition.
    pub originals: BTreeMap<TopicPartition, Originals>,
    pub batch_filters: Filters,
}

impl PurgesView {
    /// `None` if the route is gone or switched.
    pub fn of(state: &State, incarnation: &Incarnation) -> Option<Self> {
        let name = &incarnation.0;
        let settings = current_route(state, incarnation)?.settings.clone();
        let mut topics = BTreeMap::new();
        let mut shared =
            BTreeSet::from_iter(Topology::of(state).other_copies(name).into_iter().map(|link| link.own.source.topic));
        let mut originals = BTreeMap::new();
        for (source, topic) in running_topics(state, name) {
            topics.insert(source.clone(), topic.clone());
            if !topic.former_writers.is_empty() {
                shared.insert(source.clone());
            }
            let switched = settings.reverse_of.iter().flat_map(|route| state.partitions_of(route, &topic.target));
            originals.extend(switched.filter_map(|(id, _)| Some((id.source(), copied_offsets(state, id, topic)?))));
        }
        Some(Self {
            route: name.clone(),
            settings,
            topics,
            shared,
            originals,
            batch_filters: state.batch_filters_of(name),
        })
    }
}

/// `None` if the route is gone or switched.
pub(super) fn clusters(state: &State, route: &Incarnation) -> Option<BySide<ClusterConfig>> {
    let settings = &current_route(state, route)?.settings;
    Some(BySide {
        source: state.clusters().get(&settings.source)?.clone(),
        target: state.clusters().get(&settings.target)?.clone(),
    })
}

/// The topics that are being copied one way. A recovery keeps all records.
pub(super) fn running_topics<'a>(
    state: &'a State,
    name: &'a RouteName,
) -> impl Iterator<Item = (&'a TopicName, &'a Topic)> {
    let route = state.routes().get(name).filter(|route| route.is_in_service());
    state.topics_of(name).filter(move |(source, topic)| {
        route.is_some_and(|route| route.phase_of(topic) == Phase::Copying) && state.rolling_role(name, source).is_none()
    })
}

/// The source offsets of a switched partition whose records were all copied to the source of the `reverse` topic.
fn copied_offsets(state: &State, id: &RoutePartition, reverse: &Topic) -> Option<Originals> {
    let settings = &state.routes().get(&id.route)?.settings;
    let facts = state.topics().get(&(id.route.clone(), id.topic.clone()))?.facts?;
    let is_same_pair = reverse.facts?.ids() == (facts.target_topic_id, facts.source_topic_id);
    if !is_same_pair || !state.is_cut_over(id) || settings.may_have_dropped_records() {
        return None;
    }
    let row = state.partitions().get(id)?;
    let checkpoint = row.checkpoint.as_deref()?;
    let offset_syncs = checkpoint.offset_syncs?;
    let end = checkpoint.copied_until().0;
    Some(if settings.tags_copies {
        // Where the copies after the newest offset sync are is unknown.
        let newest = offset_syncs.newest;
        Originals { offsets: offset_syncs.first.source..end.min(newest.source), reordered_until: newest.target }
    } else {
        Originals { offsets: offset_syncs.first.source..end, reordered_until: 0 }
    })
}
