//! What is special about the group of a Kafka Streams application: its internal topics, and state that counts each record.

use std::collections::{BTreeMap, BTreeSet};

use common::config::ClusterConfig;
use common::ids::{ClusterName, RouteName, TopicName, TopicPartition};
use common::plural::listed;
use common::states::MoveState;
use common::streams::{is_internal_topic, owner};
use kafka_core::client::admin::{ClusterAdmin, OffsetQuery};
use kafka_core::error::Error;
use leader::base::errors::RequestError;
use leader::base::lookup;
use leader::clusters::ClusterAccess;
use leader::clusters::probes::TIMEOUT;
use leader::routes::groups::homes::{Homes, Syncs};
use model::table::State;

use super::Mover;
use super::outcome::GroupOutcome;
use crate::base::Server;
use crate::operations::batch_headers::{self, READ_TIMEOUT};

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

/// All topics and groups of the cluster that a group leaves.
struct ClusterNames {
    topics: Vec<TopicName>,
    groups: BTreeSet<String>,
}

impl Mover<'_> {
    /// Without a copy of a changelog, the application would start with an empty store.
    pub(super) async fn confirm_internal_topics(&self, outcomes: &mut [GroupOutcome]) -> Result<(), RequestError> {
        let arriving = Vec::from_iter(outcomes.iter_mut().filter(|one| one.can_arrive()));
        if arriving.is_empty() {
            return Ok(());
        }
        let cluster = lookup::cluster(&self.leading.handle.state(), &self.other_cluster()?)?;
        let names = self.server.probes.send(cluster, TIMEOUT, ClusterNames::read).await;
        for outcome in arriving {
            match names.as_ref().map(|names| outcome.internal_topics.confirm(&outcome.row.group, names)) {
                Ok(uncopied) if uncopied.is_empty() => {}
                Ok(uncopied) => outcome.revoke(
                    MoveState::Refused,
                    format!("no route copies its internal topics {}; add them to a route first", listed(uncopied)),
                ),
                Err(error) => outcome.revoke(MoveState::Waiting, format!("its internal topics are not known: {error}")),
            }
        }
        Ok(())
    }

    /// An exactly-once application relies on never seeing a record twice.
    pub(super) async fn protect_streams_state(&self, outcomes: &mut [GroupOutcome]) -> Result<(), RequestError> {
        let is_at_risk = |one: &&mut GroupOutcome| one.repeated_max() > 0 && !one.internal_topics.partitions.is_empty();
        let at_risk = Vec::from_iter(outcomes.iter_mut().filter(is_at_risk));
        if at_risk.is_empty() {
            return Ok(());
        }
        let from = self.other_cluster()?;
        let cluster = lookup::cluster(&self.leading.handle.state(), &from)?;
        let partitions = at_risk.iter().map(|one| one.internal_topics.partitions.clone()).collect();
        let found = are_exactly_once(self.server, cluster, partitions).await;
        for (index, outcome) in at_risk.into_iter().enumerate() {
            match found.as_ref().map(|found| found[index]) {
                Ok(false) => {}
                Ok(true) => {
                    outcome.refuse_to_repeat("the state of this exactly-once Streams application would stay wrong")
                }
                Err(error) if error.is_retryable() => {
                    outcome.revoke(MoveState::Waiting, format!("its internal topics were not read: {error}"));
                }
                Err(error) => {
                    outcome.refuse_to_repeat(&format!("it may be an exactly-once Streams application ({error})"))
                }
            }
        }
        Ok(())
    }
}

impl InternalTopics {
    pub fn of(state: &State, syncs: &Syncs, homes: &Homes<'_>, group: &str, from: &ClusterName) -> Self {
        let is_group = |id: &str| id == group || syncs.values().any(|sync| sync.group(id).is_some());
        let mut found = Self::default();
        for (name, route) in homes.routes() {
            let is_outgoing = route.settings.source == *from;
            for (source, row) in state.switchable_topics(name) {
                let topic = if is_outgoing { source } else { &row.target };
                if !is_internal_topic(group, topic.as_str()) || owner(topic.as_str(), is_group) != Some(group) {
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

    /// The cluster also knows the groups and topics that no route selects. Returns the application's uncopied topics.
    fn confirm<'a>(&mut self, group: &str, names: &'a ClusterNames) -> Vec<&'a TopicName> {
        let is_own =
            |topic: &TopicName| owner(topic.as_str(), |id| id == group || names.groups.contains(id)) == Some(group);
        self.partitions.retain(|partition| is_own(&partition.topic));
        self.unswitched.values_mut().for_each(|topics| topics.retain(is_own));
        self.unswitched.retain(|_, topics| !topics.is_empty());
        let copied = BTreeSet::from_iter(self.partitions.iter().map(|partition| &partition.topic));
        names.topics.iter().filter(|topic| is_own(topic) && !copied.contains(topic)).collect()
    }
}

impl ClusterNames {
    /// Blocks.
    fn read(admin: &dyn ClusterAdmin) -> Result<Self, Error> {
        Ok(Self { topics: admin.topics()?.into_keys().collect(), groups: admin.groups()?.into_iter().collect() })
    }
}

/// For the internal partitions of each application: whether their last batches belong to transactions.
async fn are_exactly_once(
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
