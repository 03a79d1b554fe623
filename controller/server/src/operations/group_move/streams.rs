//! What is special about the group of a Kafka Streams application: its internal topics, and state that counts each record.

use std::collections::{BTreeMap, BTreeSet};

use common::config::ClusterConfig;
use common::ids::{ClusterName, RouteName, TopicName, TopicPartition};
use common::streams::is_internal_topic;
use kafka_core::client::admin::{ClusterAdmin, OffsetQuery};
use kafka_core::error::Error;
use leader::clusters::ClusterAccess;
use leader::routes::groups::homes::{Homes, Syncs};
use model::table::State;

use crate::base::Server;
use crate::operations::switch::checks::batch_headers::{self, READ_TIMEOUT};

/// How many partitions of one application are read. Each can return a batch of a megabyte.
const SAMPLES_MAX: usize = 4;

/// The internal topics of one application.
#[derive(Default)]
pub(super) struct InternalTopics {
    /// Those that are copied only towards the destination, so that they need a switch.
    pub unswitched: BTreeMap<RouteName, BTreeSet<TopicName>>,
    /// The partitions of all, at the cluster that the group leaves.
    pub partitions: BTreeSet<TopicPartition>,
}

impl InternalTopics {
    pub fn of(state: &State, syncs: &Syncs, homes: &Homes<'_>, group: &str, from: &ClusterName) -> Self {
        // `counts-v2-sum-changelog` does not belong to `counts` if there is a group `counts-v2`.
        let is_of_longer_id = |topic: &str| {
            let mut ids = topic.match_indices('-').map(|(end, _)| &topic[..end]).filter(|id| id.len() > group.len());
            ids.any(|id| is_internal_topic(id, topic) && syncs.values().any(|sync| sync.group(id).is_some()))
        };
        let mut found = Self::default();
        for (name, route) in homes.routes() {
            let is_outgoing = route.settings.source == *from;
            for (source, row) in state.switchable_topics(name) {
                let topic = if is_outgoing { source } else { &row.target };
                if !is_internal_topic(group, topic.as_str()) || is_of_longer_id(topic.as_str()) {
                    continue;
                }
                let partitions = state.partitions_of(name, source).map(|(id, _)| id.partition);
                found.partitions.extend(partitions.map(|partition| TopicPartition::new(topic.clone(), partition)));
                if is_outgoing && state.rolling_role(name, source).is_none() {
                    found.unswitched.entry(name.clone()).or_default().insert(source.clone());
                }
            }
        }
        found
    }
}

/// For the internal partitions of each application: whether their last batches belong to transactions.
pub(super) async fn are_exactly_once(
    server: &Server,
    cluster: ClusterConfig,
    applications: Vec<BTreeSet<TopicPartition>>,
) -> Result<Vec<bool>, Error> {
    let access = server.probes.access();
    server.probes.send(cluster.clone(), READ_TIMEOUT, move |admin| read(&*access, admin, &cluster, &applications)).await
}

/// Blocks.
fn read(
    access: &dyn ClusterAccess,
    admin: &dyn ClusterAdmin,
    cluster: &ClusterConfig,
    applications: &[BTreeSet<TopicPartition>],
) -> Result<Vec<bool>, Error> {
    let partitions = Vec::from_iter(applications.iter().flatten().cloned());
    let starts = admin.partition_offsets(&partitions, OffsetQuery::Earliest)?;
    let ends = admin.partition_offsets(&partitions, OffsetQuery::HighWatermark)?;
    let mut lasts = BTreeMap::new();
    for ((partition, start), end) in partitions.iter().zip(starts).zip(ends) {
        lasts.extend((start?.0..end?.0).next_back().map(|last| (partition, last)));
    }
    let mut samples = Vec::new();
    for application in applications {
        // After an earlier move, a quiet partition still ends with a copy.
        let mut filled = Vec::from_iter(application.iter().filter_map(|one| Some((one, *lasts.get(one)?))));
        filled.sort_by_key(|(_, last)| -last);
        samples.extend(filled.into_iter().take(SAMPLES_MAX));
    }
    let headers = batch_headers::read(access, cluster, &samples)?;
    let transactional = samples
        .iter()
        .zip(headers)
        .filter(|(_, header)| header.as_ref().is_some_and(|header| header.is_transactional()));
    let transactional = BTreeSet::from_iter(transactional.map(|((partition, _), _)| (*partition).clone()));
    Ok(applications.iter().map(|application| !application.is_disjoint(&transactional)).collect())
}
