//! The admin client and the offset store that use the Kafka protocol directly. Each call blocks
//! and runs its own I/O.
//!
//! ```text
//!   WireAdmin ───┬─ topics, acls ─────────────────── any broker, or the controller ─┐
//!                ├─ list_offsets, producers ──────── the leaders of partitions ─────┼─ pool ── Link (a connection)
//!   WireOffsets ─┴─ offsets, groups ─ coordinators ─ the coordinators of groups ────┘
//! ```
//!
//! This module owns the timeouts, the choice of the broker for each request, and the retries. A broker that fails
//! affects only its own partitions and groups. A resource that a response omits gets an error, and is never reported as
//! absent.

mod acl_filters;
mod acls;
mod coordinators;
mod groups;
mod leaders;
mod list_offsets;
mod markers;
mod offset_delete;
mod offsets;
mod pool;
mod producer_expiry;
mod producers;
mod progress;
mod quotas;
mod racks;
mod responses;
mod share_groups;
mod silent_brokers;
mod started_partitions;
mod topic_defaults;
mod topics;

use std::collections::{BTreeMap, BTreeSet};
use std::slice;
use std::time::Duration;

use common::ids::{TopicName, TopicPartition};
use common::known_clusters::ClusterIdentity;
use common::offsets::NextOffset;
use common::reason::Side;
use kafka_core::client::acl::{Acl, ScramUser};
use kafka_core::client::admin::{
    AccessWithoutAcls, ActiveProducer, AuthorizedOperations, ClusterAdmin, ConfigChange, GroupMember, GroupOffsets,
    ListedGroup, NewTopic, OffsetQuery, ReplicaCounts, ReplicaDefaults, StartOffsets, TopicConfigs, TopicDescription,
    TopicList, ValidatedTopic,
};
use kafka_core::client::quota::Quotas;
use kafka_core::error::Error;
use kafka_protocol::messages::{FetchRequest, ListOffsetsRequest, MetadataRequest, ProduceRequest};

use crate::settings::Settings;
use offsets::WireOffsets;
use pool::Pool;
use responses::{READ_TIMEOUT, deadline_after};
use topics::TOPICS_MAX;

/// The admin client of a real cluster.
pub struct WireAdmin(Pool);

impl WireAdmin {
    /// Creates a client. Connections are opened on first use.
    ///
    /// # Errors
    /// A TLS setting that cannot be used.
    pub fn new(settings: Settings) -> Result<Self, Error> {
        Pool::new(super::settings::Settings::of(settings)?).map(Self)
    }

    pub fn into_offset_store(self) -> WireOffsets {
        WireOffsets(self.0)
    }
}

impl ClusterAdmin for WireAdmin {
    fn cluster_id(&self) -> Result<Option<String>, Error> {
        Ok(topics::cluster(&self.0)?.cluster_id.as_deref().filter(|id| !id.is_empty()).map(str::to_owned))
    }

    fn last_identity(&self) -> Option<ClusterIdentity> {
        self.0.identity.lock().clone()
    }

    fn time_since_response(&self) -> Option<Duration> {
        self.0.time_since_response()
    }

    fn check_brokers(&self) -> Result<Option<Error>, Error> {
        topics::cluster(&self.0)?;
        self.0.check_brokers()
    }

    fn check_batches(&self, side: Side) -> Result<(), Error> {
        let versions = self.0.versions(deadline_after(READ_TIMEOUT))?;
        versions.of::<MetadataRequest>().and(versions.of::<ListOffsetsRequest>()).and(versions.of::<FetchRequest>())?;
        if side == Side::Target { versions.of::<ProduceRequest>().map(drop) } else { Ok(()) }
    }

    fn check_markers(&self) -> Result<(), Error> {
        markers::probe(&self.0)
    }

    fn topics(&self) -> Result<BTreeMap<TopicName, u32>, Error> {
        Ok(topics::list(&self.0)?.partition_counts)
    }

    fn topic_list(&self) -> Result<TopicList, Error> {
        topics::list(&self.0)
    }

    fn describe_topics_with(
        &self,
        names: &[TopicName],
        operations: AuthorizedOperations,
    ) -> Result<Vec<Result<TopicDescription, Error>>, Error> {
        query_topics_in_chunks(names, "describing", "Describe", |chunk| {
            let descriptions =
                topics::describe(&self.0, &Vec::from_iter(chunk), operations, deadline_after(READ_TIMEOUT))?;
            Ok(descriptions.into_iter().map(|topic| Ok(topic?.description)).collect())
        })
    }

    fn topic_operations(&self, topic: &TopicName) -> Result<Option<Vec<&'static str>>, Error> {
        topics::operations(&self.0, topic)
    }

    fn replicas(&self, names: &[TopicName]) -> Result<Vec<Result<Vec<ReplicaCounts>, Error>>, Error> {
        query_topics_in_chunks(names, "describing", "Describe", |chunk| {
            let deadline = deadline_after(READ_TIMEOUT);
            let found = topics::describe(&self.0, &Vec::from_iter(chunk), AuthorizedOperations::Omit, deadline)?;
            Ok(found.into_iter().map(|topic| Ok(topic?.replicas)).collect())
        })
    }

    fn topic_configs(&self, names: &[TopicName]) -> Result<Vec<Result<TopicConfigs, Error>>, Error> {
        query_topics_in_chunks(names, "describing the settings of", "DescribeConfigs", |chunk| {
            topics::configs(&self.0, chunk)
        })
    }

    fn topic_defaults(&self) -> Result<BTreeMap<String, String>, Error> {
        Ok(topic_defaults::from_broker_configs(&topics::broker_configs(&self.0, READ_TIMEOUT)?))
    }

    fn producer_expiry(&self) -> Result<Option<Duration>, Error> {
        producer_expiry::shortest(&self.0)
    }

    fn replica_defaults(&self) -> Result<ReplicaDefaults, Error> {
        topics::replica_defaults(&self.0)
    }

    fn create_topic(&self, topic: &NewTopic) -> Result<(), Error> {
        topics::create(&self.0, slice::from_ref(topic), false)?.remove(0).map(drop)
    }

    fn create_topics(&self, new: &[NewTopic]) -> Result<Vec<Result<(), Error>>, Error> {
        Ok(topics::create(&self.0, new, false)?.into_iter().map(|created| created.map(drop)).collect())
    }

    fn check_new_topic(&self, topic: &NewTopic) -> Result<(), Error> {
        topics::create(&self.0, slice::from_ref(topic), true)?.remove(0).map(drop)
    }

    fn validate_topics(&self, new: &[NewTopic]) -> Result<Vec<Result<ValidatedTopic, Error>>, Error> {
        topics::create(&self.0, new, true)
    }

    fn grow_topic(&self, topic: &TopicName, partitions: u32) -> Result<(), Error> {
        topics::grow(&self.0, &[(topic.clone(), partitions)])?.remove(0)
    }

    fn grow_topics(&self, counts: &[(TopicName, u32)]) -> Result<Vec<Result<(), Error>>, Error> {
        topics::grow(&self.0, counts)
    }

    fn delete_topic(&self, topic: &TopicName) -> Result<(), Error> {
        topics::delete(&self.0, slice::from_ref(topic))?.remove(0)
    }

    fn delete_topics(&self, names: &[TopicName]) -> Result<Vec<Result<(), Error>>, Error> {
        topics::delete(&self.0, names)
    }

    fn set_topic_configs(&self, topic: &TopicName, configs: &BTreeMap<String, String>) -> Result<(), Error> {
        topics::configure(&self.0, &[(topic.clone(), configs.clone())], false)?.remove(0)
    }

    fn set_configs_of_topics(&self, changes: &[ConfigChange]) -> Result<Vec<Result<(), Error>>, Error> {
        topics::configure(&self.0, changes, false)
    }

    fn check_configs_of_topics(&self, changes: &[ConfigChange]) -> Result<Vec<Result<(), Error>>, Error> {
        topics::configure(&self.0, changes, true)
    }

    fn acls(&self) -> Result<Option<BTreeSet<Acl>>, Error> {
        acls::read(&self.0).map_err(|error| error.context("listing ACLs").with_acl_hint("Describe"))
    }

    fn add_acls(&self, acls: &[Acl]) -> Result<(), Error> {
        acls::add(&self.0, acls).map_err(|error| error.context("adding ACLs").with_acl_hint("Alter"))
    }

    fn remove_acls(&self, acls: &[Acl]) -> Result<(), Error> {
        acls::remove(&self.0, acls).map_err(|error| error.context("removing ACLs").with_acl_hint("Alter"))
    }

    fn write_denials(&self) -> Result<BTreeMap<i32, BTreeSet<Acl>>, Error> {
        acls::write_denials(&self.0).map_err(|error| error.context("listing ACLs").with_acl_hint("Describe"))
    }

    fn authorizer_class(&self) -> Result<Option<String>, Error> {
        acls::authorizer_class(&self.0)
    }

    fn access_without_acls(&self) -> Result<AccessWithoutAcls, Error> {
        acls::access_without_acls(&self.0)
    }

    fn quotas(&self) -> Result<Quotas, Error> {
        quotas::read(&self.0).map_err(|error| error.context("listing quotas").with_acl_hint("DescribeConfigs"))
    }

    fn scram_users(&self) -> Result<BTreeSet<ScramUser>, Error> {
        acls::users(&self.0).map_err(|error| error.context("listing SCRAM users").with_acl_hint("Describe"))
    }

    fn offsets(&self, queries: &[(TopicPartition, OffsetQuery)]) -> Result<Vec<Result<NextOffset, Error>>, Error> {
        list_offsets::look_up(&self.0, queries)
    }

    fn oldest_transactions(
        &self,
        partitions: &[TopicPartition],
    ) -> Result<Vec<Result<Option<ActiveProducer>, Error>>, Error> {
        producers::oldest_transactions(&self.0, partitions)
    }

    fn group_members(&self, group: &str) -> Result<Vec<GroupMember>, Error> {
        groups::members(&self.0, &[group]).remove(0)
    }

    fn members_of_groups(&self, groups: &[String]) -> Result<Vec<Result<Vec<GroupMember>, Error>>, Error> {
        let groups: Vec<_> = groups.iter().map(String::as_str).collect();
        unless_cluster_failed(&self.0, groups::members(&self.0, &groups))
    }

    fn remove_members(&self, members: &[(String, Vec<GroupMember>)]) -> Result<Vec<Result<(), Error>>, Error> {
        unless_cluster_failed(&self.0, groups::remove_members(&self.0, members))
    }

    fn has_pending_offsets(&self, groups: &[(String, Vec<TopicPartition>)]) -> Result<Vec<Result<bool, Error>>, Error> {
        unless_cluster_failed(&self.0, offsets::find_pending(&self.0, groups))
    }

    fn list_groups(&self) -> Result<Vec<ListedGroup>, Error> {
        groups::list(&self.0)
    }

    fn start_offsets(&self, groups: &[String]) -> Result<Vec<Result<StartOffsets, Error>>, Error> {
        unless_cluster_failed(&self.0, share_groups::read(&self.0, groups))
    }

    fn set_start_offsets(&self, groups: &[(String, GroupOffsets)]) -> Result<Vec<Result<(), Error>>, Error> {
        unless_cluster_failed(&self.0, share_groups::set(&self.0, groups))
    }

    fn group_offsets(&self, group: &str) -> Result<GroupOffsets, Error> {
        offsets::read_groups(&self.0, &[group], READ_TIMEOUT).remove(0)
    }

    fn offsets_of_groups(&self, groups: &[String]) -> Result<Vec<Result<GroupOffsets, Error>>, Error> {
        let groups: Vec<_> = groups.iter().map(String::as_str).collect();
        unless_cluster_failed(&self.0, offsets::read_groups(&self.0, &groups, READ_TIMEOUT))
    }

    fn set_offsets_of_groups(&self, commits: &[(String, GroupOffsets)]) -> Result<Vec<Result<(), Error>>, Error> {
        unless_cluster_failed(&self.0, offsets::commit_groups(&self.0, commits))
    }

    fn delete_offsets_of_groups(
        &self,
        deletions: &[(String, Vec<TopicPartition>)],
    ) -> Result<Vec<Result<(), Error>>, Error> {
        unless_cluster_failed(&self.0, offset_delete::delete(&self.0, deletions))
    }

    fn delete_group(&self, group: &str) -> Result<(), Error> {
        groups::delete(&self.0, group)
    }
}

/// Queries topics in requests of limited size. Errors name the topic and the required ACL operation.
fn query_topics_in_chunks<T>(
    topics: &[TopicName],
    action: &str,
    operation: &str,
    query: impl Fn(&[TopicName]) -> Result<Vec<Result<T, Error>>, Error>,
) -> Result<Vec<Result<T, Error>>, Error> {
    let mut results = Vec::with_capacity(topics.len());
    for chunk in topics.chunks(TOPICS_MAX) {
        results.extend(query(chunk)?.into_iter().zip(chunk).map(|(result, topic)| {
            result.map_err(|error| error.context(format_args!("{action} topic {topic}")).with_acl_hint(operation))
        }));
    }
    Ok(results)
}

/// Returns a single error if all groups have failed and no broker accepts a connection.
fn unless_cluster_failed<T>(pool: &Pool, results: Vec<Result<T, Error>>) -> Result<Vec<Result<T, Error>>, Error> {
    match results.first() {
        Some(Err(first)) if results.iter().all(Result::is_err) && pool.is_cluster_unreachable() => Err(first.clone()),
        _ => Ok(results),
    }
}

#[cfg(test)]
#[path = "admin_test.rs"]
mod tests;
