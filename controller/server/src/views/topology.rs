//! Lists the clusters, the routes between them, and the routes that share topics with one route.

use common::ids::RouteName;
use leader::base::errors::RequestError;
use leader::base::lookup;
use model::table::{Route, SettledRecords, State, TwoWay, TwoWayLog};
use model::topology::{Link, Relation, Topology};
use proto::v1;

use crate::base::{Server, parse};

pub async fn get(server: &Server, request: v1::GetTopologyRequest) -> Result<v1::GetTopologyReply, RequestError> {
    let route: Option<RouteName> = parse::filter(&request.route)?;
    server
        .read_table(move |leading| {
            let state = leading.handle.state();
            let mut reply = graph(&state);
            if let Some(route) = &route {
                let row = lookup::route(&state, route)?;
                reply.settled_ranges = stranded_ranges(&state, route, row, |switched| switched.settled.clone());
                reply.unsettled_ranges = stranded_ranges(&state, route, row, Route::unsettled);
                reply.two_way_topics = two_way_topics(&state, route);
                reply.neighbours = neighbours(&state, route);
                let shared = state.topics_of(route).filter(|(_, row)| !row.former_writers.is_empty());
                reply.formerly_shared_topics = shared.map(|(topic, _)| topic.to_string()).collect();
            }
            Ok(reply)
        })
        .await?
}

fn graph(state: &State) -> v1::GetTopologyReply {
    let aliases = Topology::of(state).aliases();
    let clusters = state.clusters().keys().map(|name| v1::TopologyCluster {
        name: name.to_string(),
        aliases: aliases.get(name).into_iter().flatten().map(ToString::to_string).collect(),
    });
    let routes = state.routes().iter().map(|(name, route)| v1::TopologyRoute {
        name: name.to_string(),
        source: route.settings.source.to_string(),
        target: route.settings.target.to_string(),
    });
    v1::GetTopologyReply { clusters: clusters.collect(), routes: routes.collect(), ..Default::default() }
}

fn neighbours(state: &State, route: &RouteName) -> Vec<v1::Neighbour> {
    let topology = Topology::of(state);
    let mut neighbours = Vec::new();
    for relation in Relation::ALL.iter().copied() {
        let links = topology.links(route, relation);
        for of_route in links.chunk_by(|one, next| one.other.route == next.other.route) {
            let other = &of_route[0].other;
            neighbours.push(v1::Neighbour {
                route: other.route.to_string(),
                source: other.source.cluster.to_string(),
                target: other.target.cluster.to_string(),
                relation: relation.to_string(),
                topics: of_route.iter().map(shared_topic).collect(),
            });
        }
    }
    neighbours
}

/// Those of the route are at its source, and those of opposite routes at its target.
fn stranded_ranges(
    state: &State,
    name: &RouteName,
    route: &Route,
    of: impl Fn(&Route) -> Vec<SettledRecords>,
) -> Vec<v1::SettledRange> {
    let topology = Topology::of(state);
    let opposite = topology.opposite_routes(&route.settings).map(|(_, other)| other);
    let mut ranges = Vec::new();
    for switched in opposite.chain([route]) {
        let at_target = switched.settings.source == route.settings.target;
        for settled in &of(switched) {
            let topic = if at_target { route.sources.get(&settled.topic) } else { Some(&settled.topic) };
            let Some(flow) = topic.and_then(|topic| topology.flow(name, topic)) else { continue };
            let topic_id = if at_target { flow.target.id } else { flow.source.id };
            if topic_id.contradicts(settled.topic_id) {
                continue;
            }
            ranges.extend(settled.ranges.iter().map(|range| v1::SettledRange {
                topic: flow.source.topic.to_string(),
                partition: range.partition.0,
                at_target,
                start_offset: range.from,
                end_offset: range.until,
                copy_producers: range.reverse_producers.clone(),
                copy_tag: range.reverse_tag.map(u32::from),
                copied_ahead: range.copied_ahead.iter().map(|copied| (copied.producer, copied.until)).collect(),
                recovered_topic: settled.recovered_into.as_ref().map(ToString::to_string).unwrap_or_default(),
            }));
        }
    }
    ranges
}

fn two_way_topics(state: &State, route: &RouteName) -> Vec<v1::TwoWayTopic> {
    let mut topics = Vec::new();
    for (name, topic) in state.topics_of(route).filter(|(_, topic)| state.first_rolling(route, topic).is_some()) {
        let partitions = state.partitions_of(route, name).filter_map(|(id, _)| {
            let TwoWay { source, target } = state.two_way(id, topic)?;
            Some(v1::TwoWayPartition {
                partition: id.partition.0,
                source: Some(two_way_log(source)),
                target: Some(two_way_log(target)),
            })
        });
        topics.push(v1::TwoWayTopic {
            topic: name.to_string(),
            opposite_route: state.opposite_route(route, name, topic).map(ToString::to_string).unwrap_or_default(),
            partitions: partitions.collect(),
        });
    }
    topics
}

fn two_way_log(TwoWayLog { start_offset, begins_with_copies, copy_tag, copy_producers }: TwoWayLog) -> v1::TwoWayLog {
    v1::TwoWayLog { start_offset, begins_with_copies, copy_tag: copy_tag.into(), copy_producers }
}

fn shared_topic(Link { own, other }: &Link) -> v1::SharedTopic {
    v1::SharedTopic {
        topic: own.source.topic.to_string(),
        source_topic: other.source.topic.to_string(),
        target_topic: other.target.topic.to_string(),
        state: other.phase.to_string(),
        started: other.has_started,
    }
}
