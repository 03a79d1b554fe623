//! Asks the fleet what to compare.

use std::collections::{BTreeMap, BTreeSet};

use common::config::{ClientProperties, ClusterConfig};
use common::ids::{RouteName, TopicName, TopicPartition};
use common::route_options::RouteOptions;
use common::states::TopicState;
use controller::topology::Relation;
use kafka::transform::Provenance;
use proto::v1::{
    Assignment, GetTopologyReply, GetTopologyRequest, ListAssignmentsRequest, ListClustersRequest, ListRoutesRequest,
    ListTopicsRequest, Route, SettledRange, Topic,
};
use tonic::{Code, Response};

use super::stranded::Stranded;
use crate::client::{self, Admin, Fleet};
use crate::input::start;
use crate::output::failure::{Exit, Failure};
use crate::output::print::{self, Format};

pub struct Plan {
    pub format: Format,
    pub source: ClusterConfig,
    pub target: ClusterConfig,
    /// The group with the route's committed offsets.
    pub group: String,
    pub partitions: Vec<Assignment>,
    /// Topics that are copied from their first record on.
    pub complete: BTreeSet<String>,
    /// Source topics that were created again, or are copies without the first records. The target can have earlier ones.
    pub partial_copies: BTreeSet<String>,
    /// Topics that were switched or have no partitions in the table, with the reason.
    pub left_out: BTreeMap<String, String>,
    /// By source topic: what other routes copy into its target topic.
    pub other_sources: BTreeMap<String, Vec<OtherSource>>,
    /// Source topics whose target topics also have the copies of a removed route.
    pub formerly_shared: BTreeSet<String>,
    pub provenance: Option<Provenance>,
    pub options: RouteOptions,
    /// For a reverse route: the schema ids that the switched route has copied unchanged.
    pub ids_ignored_before_switch: Vec<String>,
    /// Whether only the records since the last switch can be compared, because only one direction has a filter.
    pub starts_at_switch: bool,
    pub is_switched: bool,
    pub is_reverse: bool,
    /// By source topic and partition.
    settled: BTreeMap<(String, u32), Vec<SettledRange>>,
}

pub struct OtherSource {
    pub cluster: ClusterConfig,
    pub topic: TopicName,
}

impl Plan {
    pub async fn of(fleet: &Fleet, name: &RouteName, topic: Option<&TopicName>) -> Result<Self, Failure> {
        let name = name.to_string();
        let request = ListRoutesRequest { name: name.clone(), ..Default::default() };
        let routes = fleet.client.read(async |mut admin| admin.list_routes(request.clone()).await).await?.routes;
        let route = print::only(routes, &format!("route {name}"))?;
        let request = ListClustersRequest::default();
        let clusters = fleet.client.read(async |mut admin| admin.list_clusters(request.clone()).await).await?.clusters;
        let cluster = |name: &str| {
            let found = clusters.iter().filter_map(|status| status.cluster.as_ref()).find(|known| known.name == name);
            let found = found.ok_or_else(|| Failure::failed(format!("cluster {name} has been removed")))?;
            let name = found.name.parse().map_err(|error| Failure::failed(format!("cluster {name}: {error}")))?;
            Ok::<_, Failure>(ClusterConfig { name, properties: ClientProperties::from_iter(found.properties.clone()) })
        };
        let source = cluster(&route.source)?;
        let target = cluster(&route.target)?;
        let topic = topic.map(ToString::to_string).unwrap_or_default();
        let request = ListTopicsRequest { route: name.clone(), ..ListTopicsRequest::default() };
        let topics = fleet.client.read(async |mut admin| admin.list_topics(request.clone()).await).await?.topics;
        let all_routes = client::routes(fleet).await?;
        let Copies { partial: mut partial_copies, of_recreated } = copies_in(fleet, &all_routes, &route.source).await?;
        partial_copies.extend(topics.iter().filter(|topic| topic.source_recreated).map(|topic| topic.topic.clone()));
        // A reverse route does not bring the records of a deleted topic back.
        let starts_later = |topic: &Topic| !route.way_back_of.is_empty() && of_recreated.contains(&topic.topic);
        let complete = topics.iter().filter(|topic| starts_first(&route, topic) && !starts_later(topic));
        let complete = complete.map(|topic| topic.topic.clone()).collect();
        let request = ListAssignmentsRequest { route: name.clone(), topic: topic.clone(), ..Default::default() };
        let partitions =
            fleet.client.read(async |mut admin| admin.list_assignments(request.clone()).await).await?.assignments;
        let chosen = topics.into_iter().filter(|row| topic.is_empty() || row.topic == topic);
        let left_out = chosen.filter_map(|row| match row.switched {
            true => Some((row.topic, "it was switched; verify its reverse route".to_owned())),
            false => (row.partitions == 0 || row.source_recreated && row.state == TopicState::Waiting.name())
                .then(|| (row.topic, row.reason.unwrap_or_default().text)),
        });
        let left_out = left_out.collect();
        if partitions.is_empty() {
            let what = if topic.is_empty() { "no topic".to_owned() } else { format!("no topic {topic}") };
            return Err(Failure::new(
                Exit::NotFound,
                format!("route {name} copies {what}: see `replisome topic list`"),
            ));
        }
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
        let GetTopologyReply { mut neighbours, formerly_shared_topics, settled_ranges, .. } =
            topology(fleet, &name).await?;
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
        let mut settled = BTreeMap::<_, Vec<SettledRange>>::new();
        for range in settled_ranges {
            settled.entry((range.topic.clone(), range.partition)).or_default().push(range);
        }
        Ok(Self {
            format: fleet.format,
            source,
            target,
            group: route.group,
            partitions,
            complete,
            partial_copies,
            left_out,
            other_sources,
            formerly_shared: formerly_shared_topics.into_iter().collect(),
            provenance,
            options: route.options.unwrap_or_default().into(),
            starts_at_switch,
            is_switched: route.switched,
            ids_ignored_before_switch,
            is_reverse: !route.way_back_of.is_empty(),
            settled,
        })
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

/// Whether one route is the reverse of the other, and at least one has or had a filter.
fn is_filtered_pair(one: &Route, other: &Route) -> bool {
    let has_filter = |route: &Route| route.had_record_filter || !route.spec().options.record_filter().is_empty();
    (one.way_back_of == other.name || other.way_back_of == one.name) && (has_filter(one) || has_filter(other))
}

fn starts_first(route: &Route, topic: &Topic) -> bool {
    start::shown(topic.start.as_ref().or(route.start.as_ref())) == "earliest"
}

/// The topics of a cluster that begin with another record than their source topics.
#[derive(Default)]
struct Copies {
    /// They were not copied from their first record on.
    partial: BTreeSet<String>,
    /// They begin with the records of a deleted topic.
    of_recreated: BTreeSet<String>,
}

async fn copies_in(fleet: &Fleet, routes: &[Route], cluster: &str) -> Result<Copies, Failure> {
    let mut copies = Copies::default();
    for route in routes.iter().filter(|route| route.target == cluster) {
        let topics = match client::topics(fleet, &route.name).await {
            Err(failure) if failure.exit == Exit::NotFound => continue,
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

/// A leader of an earlier release names no neighbours.
async fn topology(fleet: &Fleet, route: &str) -> Result<GetTopologyReply, Failure> {
    let call = async |mut admin: Admin| match admin.get_topology(GetTopologyRequest { route: route.to_owned() }).await {
        Err(status) if status.code() == Code::Unimplemented => Ok(Response::new(GetTopologyReply::default())),
        response => response,
    };
    fleet.client.read(call).await
}
