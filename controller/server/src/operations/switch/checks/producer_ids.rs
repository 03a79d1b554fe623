//! Checks that both clusters of a route return the producer ids of batches. Otherwise a rolling switch would copy each
//! record back and forth for ever.
//!
//! The newest batches of the route's topics usually show that. Only if none has an id, it takes a scratch topic.

use std::time::Duration;

use common::by_side::BySide;
use common::config::ClusterConfig;
use common::ids::{RouteName, SCRATCH_TOPIC, TopicName, TopicPartition};
use kafka_core::check::findings::{Findings, Outcome, Probe};
use kafka_core::client::admin::{ClusterAdmin, OffsetQuery};
use kafka_core::error::Error;
use leader::LeaderHandle;
use leader::base::errors::RequestError;
use leader::base::lookup;
use leader::clusters::ClusterAccess;
use model::condition::{Code, Condition};

use crate::base::Server;
use crate::operations::batch_headers::{self, READ_TIMEOUT};

/// How many partitions are read. Each can return a batch of a megabyte.
const SAMPLES_MAX: usize = 32;
/// Longer than the requests to a scratch topic with their timeouts.
const SCRATCH_TIMEOUT: Duration = Duration::from_secs(60);

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum ScratchTopic {
    Allowed,
    /// For a dry run.
    Forbidden,
}

pub async fn check(server: &Server, route: &RouteName, scratch: ScratchTopic) -> Result<Vec<Condition>, RequestError> {
    let route = route.clone();
    let BySide { source, target } = server.read_table(move |leading| Query::of_both(&leading.handle, &route)).await??;
    let (source, target) = tokio::join!(source.run(server, scratch), target.run(server, scratch));
    Ok([source, target].concat())
}

struct Query {
    cluster: ClusterConfig,
    partitions: Vec<TopicPartition>,
    /// Whether the workers of any route have found that.
    is_known_to_hide: bool,
}

impl Query {
    fn of_both(handle: &LeaderHandle, route: &RouteName) -> Result<BySide<Self>, RequestError> {
        let state = handle.state();
        let settings = &lookup::route(&state, route)?.settings;
        let limited = handle.routes_with_hidden_sequences(&state);
        let query = |cluster: ClusterConfig, partitions| {
            let mut routes = limited.iter().filter_map(|name| state.routes().get(name));
            Self { is_known_to_hide: routes.any(|route| route.settings.target == cluster.name), cluster, partitions }
        };
        let rows = state.partitions_with_topics_of(route);
        let (sources, targets): (Vec<_>, Vec<_>) =
            rows.map(|(id, _, topic)| (id.source(), TopicPartition::new(topic.target.clone(), id.partition))).unzip();
        let clusters = lookup::clusters(&state, settings)?;
        Ok(BySide { source: query(clusters.source, sources), target: query(clusters.target, targets) })
    }

    async fn run(self, server: &Server, scratch: ScratchTopic) -> Vec<Condition> {
        let cluster = self.cluster.clone();
        let name = &cluster.name;
        if self.is_known_to_hide {
            return vec![hidden(&cluster)];
        }
        let access = server.probes.access();
        let has_id =
            server.probes.send(cluster.clone(), READ_TIMEOUT, move |admin| self.finds_id(&*access, admin)).await;
        let result = match (has_id, scratch) {
            (Ok(true), _) => Ok(vec![returned(&cluster)]),
            (Ok(false), ScratchTopic::Allowed) => try_scratch_topic(server, cluster.clone()).await,
            (Ok(false), ScratchTopic::Forbidden) => {
                let detail = format!("the newest records of cluster {name} have no producer ids");
                Ok(vec![
                    Condition::unknown(Code::ProducerIdsHidden, detail)
                        .with_remedy("the switch will try one on a scratch topic"),
                ])
            }
            (Err(error), _) => Err(error),
        };
        result.unwrap_or_else(|error| vec![untested(&cluster, &error.to_string(), error.is_retryable())])
    }

    /// Blocks.
    fn finds_id(&self, access: &dyn ClusterAccess, admin: &dyn ClusterAdmin) -> Result<bool, Error> {
        let ends = self.partitions.iter().zip(admin.partition_offsets(&self.partitions, OffsetQuery::HighWatermark)?);
        let mut lasts = Vec::from_iter(ends.filter_map(|(partition, end)| Some((partition, end.ok()?.0 - 1))));
        lasts.retain(|(_, offset)| *offset >= 0);
        // Other topics have other producers.
        lasts.sort_by_key(|(partition, _)| partition.partition);
        lasts.truncate(SAMPLES_MAX);
        let headers = batch_headers::read_before_markers(access, &self.cluster, &lasts)?;
        // A cluster that builds its own batches may fill both fields with zeros.
        Ok(headers.iter().flatten().any(|header| header.producer > 0 && header.base_sequence >= 0))
    }
}

async fn try_scratch_topic(server: &Server, cluster: ClusterConfig) -> Result<Vec<Condition>, Error> {
    let topic = TopicName::new(format!("{SCRATCH_TOPIC}-{}", ulid::Ulid::generate())).expect("a short legal name");
    let access = server.probes.access();
    let response = server.probes.send(cluster.clone(), SCRATCH_TIMEOUT, move |admin| {
        let mut client = access.batch_client(&cluster, &cluster)?;
        let findings = kafka_core::check::run_for_producer_ids(admin, &mut *client, &topic)?;
        let mut conditions = vec![judge(&cluster, &findings)];
        if findings.is_topic_left {
            tracing::warn!(cluster = %cluster.name, %topic, "the scratch topic of a check was not deleted");
            let detail = format!("the scratch topic {topic} of a check is left on cluster {}", cluster.name);
            conditions.push(Condition::failed(Code::ScratchTopicLeft, detail, "delete it"));
        }
        Ok(conditions)
    });
    response.await
}

fn judge(cluster: &ClusterConfig, findings: &Findings) -> Condition {
    let probes = [Probe::CreateTopic, Probe::Write, Probe::IdsAccepted, Probe::IdsReturned];
    let Some(probe) = probes.into_iter().find(|probe| findings.get(*probe).outcome != Outcome::Yes) else {
        return returned(cluster);
    };
    let finding = findings.get(probe);
    if finding.outcome == Outcome::No && matches!(probe, Probe::IdsAccepted | Probe::IdsReturned) {
        return hidden(cluster);
    }
    untested(cluster, &finding.detail, finding.outcome == Outcome::Unknown).with_remedy(format!(
        "grant the fleet Create, Write, Read and Delete on topics that begin with {SCRATCH_TOPIC}, or set \
         enable.idempotence=true in a producer there"
    ))
}

fn returned(cluster: &ClusterConfig) -> Condition {
    Condition::ok(Code::ProducerIdsHidden, format!("cluster {} returns producer ids", cluster.name))
}

fn hidden(cluster: &ClusterConfig) -> Condition {
    let detail = format!("cluster {} does not keep the producer ids by which copies are recognised", cluster.name);
    Condition::failed(Code::ProducerIdsHidden, detail, "switch without --rolling")
}

fn untested(cluster: &ClusterConfig, cause: &str, is_retryable: bool) -> Condition {
    let detail = format!("it is not known whether cluster {} returns producer ids: {cause}", cluster.name);
    if is_retryable {
        // An unknown `ProducerIdsHidden` would only warn.
        return Condition::unknown(Code::RollingRefused, detail);
    }
    Condition::failed(Code::ProducerIdsHidden, detail, "")
}
