//! Asks the fleet what to compare.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use common::config::{ClientProperties, ClusterConfig};
use common::ids::{RouteName, TopicName, TopicPartition};
use common::route_options::RouteOptions;
use common::states::TopicState;
use common::streams::is_purged;
use kafka_core::client::reader::{ReadClusters, Reader};
use kafka_core::error::Error;
use kafka_core::transform::Provenance;
use leader::clusters::ClusterAccess;
use model::topology::Relation;
use proto::v1::start_position::At;
use proto::v1::{
    Assignment, GetTopologyReply, KnownCluster, ListClustersReply, Route, RoutePartition, SettledRange, Topic,
};

use super::failure::{Failure, FailureKind};
use super::fleet::Fleet;
use super::stranded::Stranded;
use super::two_way::TwoWayTopic;

pub struct Plan {
    pub kafka: Arc<dyn ClusterAccess>,
    pub source: ClusterConfig,
    pub target: ClusterConfig,
    /// The group with the route's committed offsets. `None` if the route was removed.
    pub group: Option<String>,
    /// For a switched route: the groups of the routes that copy its target back.
    pub reverse_groups: Vec<String>,
    pub partitions: Vec<Assignment>,
    /// All source topics of the route, also those that are not compared.
    pub topics: BTreeSet<String>,
    /// The switched topics that a reverse route compares instead, if it copies them.
    pub handed_over: BTreeSet<String>,
    /// Topics that are copied from their first record on.
    pub complete: BTreeSet<String>,
    /// Source topics that were created again, or are copies without the first records. The target can have earlier ones.
    pub partial_copies: BTreeSet<String>,
    /// Topics that were switched or have no partitions in the table, with the reason.
    pub left_out: BTreeMap<String, String>,
    /// By source topic: what other routes copy into its target topic.
    pub other_sources: BTreeMap<String, Vec<OtherSource>>,
    /// Source topics whose target topics also have the copies of a removed route, or whose two origins cannot be told
    /// apart.
    pub formerly_shared: BTreeSet<String>,
    pub provenance: Option<Provenance>,
    pub options: RouteOptions,
    /// For a reverse route: the schema ids that the switched route has copied unchanged.
    pub ids_ignored_before_switch: Vec<String>,
    /// Whether only the records since the last switch can be compared, because only one direction has a filter.
    pub starts_at_switch: bool,
    pub is_switched: bool,
    pub is_reverse: bool,
    /// Whether it has taken over in a switch, and no filter, recovery or dismissal has left records on one side only.
    pub follows_clean_switch: bool,
    /// By source topic.
    pub two_way: BTreeMap<String, TwoWayTopic>,
    /// Whether it only completes another plan, with the other direction of its two-way topics.
    pub is_opposite: bool,
    /// By source topic and partition.
    settled: BTreeMap<(String, u32), Vec<SettledRange>>,
    pub replies: Replies,
}

/// What the plan was made from.
#[derive(Default)]
pub struct Replies {
    pub route: Route,
    /// The route that a switch has paired with it.
    pub partner: Option<Route>,
    pub topics: Vec<Topic>,
    pub topology: GetTopologyReply,
}

pub struct OtherSource {
    pub cluster: ClusterConfig,
    pub topic: TopicName,
}

impl Plan {
    pub fn reader(&self, clusters: ReadClusters<'_>) -> Result<Reader, Error> {
        Ok(Reader::new(self.kafka.fetch_client(clusters)?, clusters))
    }

    pub async fn of(fleet: &impl Fleet, name: &RouteName, topic: Option<&TopicName>) -> Result<Self, Failure> {
        let name = name.as_str();
        let route = fleet.route(name).await?;
        let ListClustersReply { clusters, known_clusters } = fleet.clusters().await?;
        let kafka = fleet.kafka();
        kafka.set_known_clusters(&KnownCluster::parse_list(known_clusters).map_err(Failure::failed)?);
        let cluster = |name: &str| {
            let found = clusters.iter().filter_map(|status| status.cluster.as_ref()).find(|known| known.name == name);
            let found = found.ok_or_else(|| Failure::failed(format!("cluster {name} has been removed")))?;
            let name = found.name.parse().map_err(|error| Failure::failed(format!("cluster {name}: {error}")))?;
            Ok::<_, Failure>(ClusterConfig { name, properties: ClientProperties::from_iter(found.properties.clone()) })
        };
        let source = cluster(&route.source)?;
        let target = cluster(&route.target)?;
        let topic = topic.map(ToString::to_string).unwrap_or_default();
        let topics = fleet.topics(name).await?;
        let all_routes = fleet.routes().await?;
        let Copies { partial: mut partial_copies, of_recreated } = copies_in(fleet, &all_routes, &route.source).await?;
        partial_copies.extend(topics.iter().filter(|topic| topic.source_recreated).map(|topic| topic.topic.clone()));
        // A reverse route does not bring the records of a deleted topic back.
        let starts_later = |topic: &Topic| !route.way_back_of.is_empty() && of_recreated.contains(&topic.topic);
        let complete = topics.iter().filter(|topic| starts_first(&route, topic) && !starts_later(topic));
        let complete = complete.map(|topic| topic.topic.clone()).collect();
        let partitions = fleet.assignments(name, &topic).await?;
        let switched_topics = BTreeSet::from_iter(
            topics.iter().filter(|row| route.switched || row.switched).map(|row| row.topic.clone()),
        );
        let chosen = topics.iter().filter(|row| topic.is_empty() || row.topic == topic).cloned();
        let left_out = chosen.filter_map(|row| match row.switched {
            true => Some((row.topic, "it was switched, and no reverse route copies it".to_owned())),
            false => (row.partitions == 0 || row.source_recreated && row.state == TopicState::Waiting.name())
                .then(|| (row.topic, row.reason.unwrap_or_default().text)),
        });
        let left_out = left_out.collect();
        let provenance =
            route.options.as_ref().is_some_and(|options| options.provenance_header()).then(|| Provenance {
                source: source.name.clone(),
                target: target.name.clone(),
                left_out: route.left_out.iter().filter_map(|cluster| cluster.parse().ok()).collect(),
            });
        let switched = all_routes.iter().find(|other| other.name == route.way_back_of);
        let ids_ignored_before_switch = switched.map(|other| other.spec().options.ignore_schema_id).unwrap_or_default();
        let starts_at_switch = all_routes.iter().any(|other| is_filtered_pair(&route, other));
        let mut other_sources = BTreeMap::<String, Vec<OtherSource>>::new();
        let replies = Replies {
            route: route.clone(),
            partner: all_routes.iter().find(|other| is_pair(&route, other)).cloned(),
            topics: topics.clone(),
            topology: fleet.topology(name).await?,
        };
        let GetTopologyReply { mut neighbours, formerly_shared_topics, settled_ranges, two_way_topics, .. } =
            replies.topology.clone();
        neighbours.retain(|neighbour| Relation::parse(&neighbour.relation) == Some(Relation::WritesTarget));
        for writer in neighbours {
            // The header tells the records of other clusters apart.
            if provenance.is_some() && writer.source != route.source {
                continue;
            }
            for shared in writer.topics.into_iter().filter(|shared| shared.started) {
                let topic = TopicName::new(shared.source_topic).map_err(Failure::failed)?;
                let other = OtherSource { cluster: cluster(&writer.source)?, topic };
                other_sources.entry(shared.topic).or_default().push(other);
            }
        }
        let mut formerly_shared = BTreeSet::from_iter(formerly_shared_topics);
        let mut two_way = BTreeMap::new();
        for topic in two_way_topics {
            if topic.partitions.is_empty() {
                formerly_shared.insert(topic.topic);
            } else {
                let is_switched = switched_topics.contains(&topic.topic);
                two_way.insert(topic.topic.clone(), TwoWayTopic::new(topic, is_switched));
            }
        }
        // After a switch of the whole route, only this plan finds copies that the target has deleted. But applications
        // do not stop after a rolling switch, and Kafka Streams deletes those copies itself.
        let is_in_use = |topic: &str| is_purged(topic) || !two_way.is_empty() && !two_way.contains_key(topic);
        let handed_over = topics.iter().filter(|row| row.switched || route.switched && is_in_use(&row.topic));
        let handed_over = handed_over.map(|row| row.topic.clone()).collect();
        let has_opposite = !route.way_back_of.is_empty() || replies.partner.is_some();
        let mut plan = Self {
            kafka,
            source,
            target,
            group: Some(route.group),
            reverse_groups: Vec::new(),
            partitions,
            topics: topics.into_iter().map(|row| row.topic).collect(),
            handed_over,
            complete,
            partial_copies,
            left_out,
            other_sources,
            formerly_shared,
            provenance,
            options: route.options.unwrap_or_default().into(),
            starts_at_switch,
            is_switched: route.switched,
            ids_ignored_before_switch,
            is_reverse: !route.way_back_of.is_empty(),
            follows_clean_switch: has_opposite && !starts_at_switch && settled_ranges.is_empty(),
            two_way,
            is_opposite: false,
            settled: BTreeMap::new(),
            replies,
        };
        plan.add_stranded(settled_ranges);
        Ok(plan)
    }

    /// From now on, these records are no difference if only one side has them.
    pub fn add_stranded(&mut self, ranges: Vec<SettledRange>) {
        for range in ranges {
            self.settled.entry((range.topic.clone(), range.partition)).or_default().push(range);
        }
    }

    /// The plans for the records that were written to the targets of two-way topics: one for each opposite route.
    pub async fn opposites(&self, fleet: &impl Fleet) -> Result<Vec<Self>, Failure> {
        let mut by_route = BTreeMap::<Option<&RouteName>, Vec<&Assignment>>::new();
        for row in self.compared().filter(|row| !self.is_shared(source_topic(row))) {
            if let Some(topic) = self.two_way.get(source_topic(row)) {
                by_route.entry(topic.opposite_route.as_ref()).or_default().push(row);
            }
        }
        let mut plans = Vec::new();
        for (route, rows) in by_route {
            let Some(route) = route else {
                plans.push(self.reversed(&rows));
                continue;
            };
            match Self::of(fleet, route, None).await {
                // It was removed a moment ago.
                Err(failure) if failure.kind == FailureKind::NotFound => {}
                plan => plans.push(plan?.into_opposite(&rows)),
            }
        }
        Ok(plans)
    }

    /// Keeps the topics that these partitions of the other plan write to, also switched ones.
    fn into_opposite(mut self, rows: &[&Assignment]) -> Self {
        let topics = BTreeSet::from_iter(rows.iter().map(|row| row.target_topic.as_str()));
        self.partitions.retain(|row| topics.contains(source_topic(row)));
        self.left_out.clear();
        // The other plan compares what further routes write to its source.
        self.other_sources.clear();
        self.formerly_shared.clear();
        self.is_opposite = true;
        self
    }

    /// The plan of a removed opposite route for these partitions.
    fn reversed(&self, rows: &[&Assignment]) -> Self {
        let mut partitions = Vec::new();
        let mut complete = BTreeSet::new();
        let mut two_way = BTreeMap::new();
        let mut settled = BTreeMap::new();
        for row in rows {
            let id = row.partition.clone().unwrap_or_default();
            let topic = &row.target_topic;
            two_way.entry(topic.clone()).or_insert_with(|| self.two_way[&id.topic].reversed());
            if self.complete.contains(&id.topic) && !self.partial_copies.contains(&id.topic) {
                complete.insert(topic.clone());
            }
            let ranges = self.settled.get(&(id.topic.clone(), id.partition)).into_iter().flatten();
            let ranges = ranges.map(|range| SettledRange { at_target: !range.at_target, ..range.clone() });
            settled.insert((topic.clone(), id.partition), Vec::from_iter(ranges));
            partitions.push(Assignment {
                target_topic: id.topic.clone(),
                partition: Some(RoutePartition { topic: topic.clone(), ..id }),
                ..Assignment::default()
            });
        }
        Self {
            kafka: self.kafka.clone(),
            source: self.target.clone(),
            target: self.source.clone(),
            group: None,
            reverse_groups: Vec::new(),
            partitions,
            topics: two_way.keys().cloned().collect(),
            handed_over: BTreeSet::new(),
            complete,
            partial_copies: BTreeSet::new(),
            left_out: BTreeMap::new(),
            other_sources: BTreeMap::new(),
            formerly_shared: BTreeSet::new(),
            provenance: None,
            options: RouteOptions::default(),
            ids_ignored_before_switch: Vec::new(),
            starts_at_switch: false,
            is_switched: true,
            is_reverse: !self.is_reverse,
            follows_clean_switch: false,
            two_way,
            is_opposite: true,
            settled,
            replies: Replies::default(),
        }
    }

    pub fn retain_topics(&mut self, is_kept: impl Fn(&str) -> bool) {
        self.partitions.retain(|row| is_kept(source_topic(row)));
        self.left_out.retain(|topic, _| is_kept(topic));
    }

    /// Whether other routes write to the target of a source topic, or have done so.
    pub fn is_shared(&self, topic: &str) -> bool {
        self.other_sources.contains_key(topic) || self.formerly_shared.contains(topic)
    }

    /// The partitions of the topics that are not left out.
    pub fn compared(&self) -> impl Iterator<Item = &Assignment> {
        self.partitions
            .iter()
            .filter(|row| row.partition.as_ref().is_none_or(|id| !self.left_out.contains_key(&id.topic)))
    }

    pub fn stranded(&self, source: &TopicPartition) -> Stranded<'_> {
        Stranded(self.settled.get(&(source.topic.to_string(), source.partition.0)).map_or(&[], Vec::as_slice))
    }
}

fn source_topic(row: &Assignment) -> &str {
    row.partition.as_ref().map_or("", |id| id.topic.as_str())
}

/// Whether one route is the reverse of the other.
pub fn is_pair(one: &Route, other: &Route) -> bool {
    one.way_back_of == other.name || other.way_back_of == one.name
}

/// Whether one route is the reverse of the other, and at least one has or had a filter.
fn is_filtered_pair(one: &Route, other: &Route) -> bool {
    let has_filter = |route: &Route| route.had_record_filter || !route.spec().options.record_filter().is_empty();
    is_pair(one, other) && (has_filter(one) || has_filter(other))
}

fn starts_first(route: &Route, topic: &Topic) -> bool {
    let start = topic.start.as_ref().or(route.start.as_ref());
    matches!(start.and_then(|start| start.at.as_ref()), None | Some(At::Earliest(_)))
}

/// The topics of a cluster that begin with another record than their source topics.
#[derive(Default)]
struct Copies {
    /// They were not copied from their first record on.
    partial: BTreeSet<String>,
    /// They begin with the records of a deleted topic.
    of_recreated: BTreeSet<String>,
}

async fn copies_in(fleet: &impl Fleet, routes: &[Route], cluster: &str) -> Result<Copies, Failure> {
    let mut copies = Copies::default();
    for route in routes.iter().filter(|route| route.target == cluster) {
        let topics = match fleet.lasting_topics(&route.name).await {
            Err(failure) if failure.kind == FailureKind::NotFound => continue,
            topics => topics?,
        };
        let recreated = topics.iter().filter(|topic| topic.source_recreated);
        copies.of_recreated.extend(recreated.map(|topic| topic.target_topic.clone()));
        copies
            .partial
            .extend(topics.into_iter().filter(|topic| !starts_first(route, topic)).map(|topic| topic.target_topic));
    }
    Ok(copies)
}
