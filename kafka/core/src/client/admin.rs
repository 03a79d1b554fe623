//! The admin client: topics, offsets, groups and ACLs. Calls block for up to the client's request timeout, and can be
//! made from any thread.
//!
//! A call for several topics, partitions or groups returns one result for each, in the order of its argument. The outer
//! error means that the whole request has failed.
//!
//! A *route* replicates topics from a source cluster to a target cluster, which are its two *sides*. Its engine
//! `batches` copies record batches whole. A `NextOffset` is the offset of the next record to read.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use common::ids::{TopicId, TopicName, TopicPartition};
use common::known_clusters::ClusterIdentity;
use common::offsets::NextOffset;
use common::rack::Rack;
use common::reason::Side;

use crate::client::acl::{Acl, ScramUser};
use crate::client::offsets::GroupOffset;
use crate::client::quota::Quotas;
use crate::error::{Error, ErrorKind};

/// How many partitions, topics or groups a caller should put into one call. The client spreads them over brokers and
/// requests, which it sends without waiting for each other. Smaller calls only add round trips.
pub const KEYS_MAX: usize = 10_000;

/// The offsets of a consumer group.
pub type GroupOffsets = Vec<(TopicPartition, GroupOffset)>;

/// The start offsets of a share group.
pub type StartOffsets = Vec<(TopicPartition, StartOffset)>;

/// A topic, and values to set on it.
pub type ConfigChange = (TopicName, BTreeMap<String, String>);

/// The admin client of one cluster.
pub trait ClusterAdmin: Send + Sync {
    /// Returns the cluster id, or `None` if the cluster has none.
    fn cluster_id(&self) -> Result<Option<String>, Error>;

    /// Who has sent the last metadata. `None` before the first, or if the cluster has no id. Does not block.
    fn last_identity(&self) -> Option<ClusterIdentity> {
        None
    }

    /// How long ago this client has last received a part of a response. `None` before the first one, and once a broker
    /// has failed to respond. Does not block.
    fn time_since_response(&self) -> Option<Duration> {
        None
    }

    /// Connects to each broker at its advertised address. Returns `Ok(Some(error))` if only some brokers can be
    /// reached.
    fn check_brokers(&self) -> Result<Option<Error>, Error> {
        self.cluster_id().map(|_| None)
    }

    /// Checks that the brokers support the API versions that the engine `batches` needs on this side of a route.
    ///
    /// # Errors
    /// `Unsupported` if they lack one.
    fn check_batches(&self, _side: Side) -> Result<(), Error> {
        Ok(())
    }

    /// Checks that a broker accepts WriteTxnMarkers requests from this client, without writing a marker.
    ///
    /// # Errors
    /// `Unsupported` if it lacks or refuses the request, and `ClusterDenied` without the permission.
    fn check_markers(&self) -> Result<(), Error> {
        Ok(())
    }

    /// Returns each topic that the client may describe, with its partition count.
    fn topics(&self) -> Result<BTreeMap<TopicName, u32>, Error>;

    /// Like `topics`, with the descriptions that the same response contains.
    fn topic_list(&self) -> Result<TopicList, Error> {
        Ok(TopicList { partition_counts: self.topics()?, descriptions: BTreeMap::new() })
    }

    /// Describes topics without their authorized operations. A missing or unauthorized topic fails only its own entry.
    fn describe_topics(&self, topics: &[TopicName]) -> Result<Vec<Result<TopicDescription, Error>>, Error> {
        self.describe_topics_with(topics, AuthorizedOperations::Omit)
    }

    /// Like `describe_topics`, and can also request what the client may do with each topic.
    fn describe_topics_with(
        &self,
        topics: &[TopicName],
        operations: AuthorizedOperations,
    ) -> Result<Vec<Result<TopicDescription, Error>>, Error>;

    /// Returns what the client may do with a topic, which need not exist, in the words of `kafka-acls` (KIP-430). `None`
    /// if the cluster does not tell.
    fn topic_operations(&self, _topic: &TopicName) -> Result<Option<Vec<&'static str>>, Error> {
        Ok(None)
    }

    /// Returns the replicas of each partition of these topics, in the order of the partitions. Empty if they are unknown.
    fn replicas(&self, topics: &[TopicName]) -> Result<Vec<Result<Vec<ReplicaCounts>, Error>>, Error> {
        Ok(vec![Ok(Vec::new()); topics.len()])
    }

    /// Returns the configs of topics. A missing or unauthorized topic fails only its own entry.
    fn topic_configs(&self, topics: &[TopicName]) -> Result<Vec<Result<TopicConfigs, Error>>, Error>;

    /// Returns a broker's defaults for new topics, under the names of the topic configs. The result has only the
    /// configs whose broker synonyms this client knows.
    fn topic_defaults(&self) -> Result<BTreeMap<String, String>, Error>;

    /// Returns the smallest `producer.id.expiration.ms` of the brokers, or `None` if a broker does not report it.
    fn producer_expiry(&self) -> Result<Option<Duration>, Error> {
        Ok(None)
    }

    /// Returns what decides about the replicas of a new topic.
    fn replica_defaults(&self) -> Result<ReplicaDefaults, Error> {
        Ok(ReplicaDefaults::default())
    }

    /// Creates a topic.
    fn create_topic(&self, topic: &NewTopic) -> Result<(), Error>;

    /// Creates topics with distinct names in one request.
    fn create_topics(&self, topics: &[NewTopic]) -> Result<Vec<Result<(), Error>>, Error> {
        Ok(topics.iter().map(|topic| self.create_topic(topic)).collect())
    }

    /// Checks whether the cluster would create the topic, and creates nothing.
    fn check_new_topic(&self, topic: &NewTopic) -> Result<(), Error>;

    /// Like `check_new_topic`, for distinct topics in one request. Returns what each one would get.
    fn validate_topics(&self, _topics: &[NewTopic]) -> Result<Vec<Result<ValidatedTopic, Error>>, Error> {
        Err(Error::new(ErrorKind::Unsupported, "the cluster does not validate topics"))
    }

    /// Raises the partition count of a topic to `partitions`.
    fn grow_topic(&self, topic: &TopicName, partitions: u32) -> Result<(), Error>;

    /// Like `grow_topic`, for distinct topics in one request.
    fn grow_topics(&self, topics: &[(TopicName, u32)]) -> Result<Vec<Result<(), Error>>, Error> {
        Ok(topics.iter().map(|(topic, partitions)| self.grow_topic(topic, *partitions)).collect())
    }

    /// Deletes a topic with its records.
    fn delete_topic(&self, topic: &TopicName) -> Result<(), Error>;

    /// Like `delete_topic`, for distinct topics in one request.
    fn delete_topics(&self, topics: &[TopicName]) -> Result<Vec<Result<(), Error>>, Error> {
        Ok(topics.iter().map(|topic| self.delete_topic(topic)).collect())
    }

    /// The ACLs of all topics, groups and transactional ids. `None` if the cluster has no authorizer, and allows
    /// everything.
    fn acls(&self) -> Result<Option<BTreeSet<Acl>>, Error> {
        Ok(None)
    }

    /// Adds ACLs. Those that exist stay as they are.
    fn add_acls(&self, _acls: &[Acl]) -> Result<(), Error> {
        Err(no_acls())
    }

    /// Removes exactly these ACLs, as far as they exist.
    fn remove_acls(&self, _acls: &[Acl]) -> Result<(), Error> {
        Err(no_acls())
    }

    /// Returns the ACLs of the form `Acl::write_denial` by broker id, from each broker that responds. A broker enforces
    /// an ACL a moment after the request that has changed it. The result has at least one broker.
    fn write_denials(&self) -> Result<BTreeMap<i32, BTreeSet<Acl>>, Error> {
        let acls = self.acls()?.ok_or_else(no_acls)?;
        Ok([(0, acls.into_iter().filter(Acl::is_write_denial).collect())].into())
    }

    /// Returns a broker's `authorizer.class.name`, or `None` if the cluster hides it.
    fn authorizer_class(&self) -> Result<Option<String>, Error> {
        Ok(None)
    }

    /// Returns what a broker shows of `allow.everyone.if.no.acl.found`.
    fn access_without_acls(&self) -> Result<AccessWithoutAcls, Error> {
        Ok(AccessWithoutAcls::Closed)
    }

    /// Returns the quotas of all users, client ids and addresses.
    fn quotas(&self) -> Result<Quotas, Error> {
        Ok(Quotas::new())
    }

    /// Returns the users that have SCRAM credentials (KIP-554).
    fn scram_users(&self) -> Result<BTreeSet<ScramUser>, Error> {
        Ok(BTreeSet::new())
    }

    /// Sets single settings of a topic and leaves all others (KIP-339).
    fn set_topic_configs(&self, topic: &TopicName, configs: &BTreeMap<String, String>) -> Result<(), Error>;

    /// Like `set_topic_configs`, for distinct topics in one request. Each topic gets all of its values or none.
    fn set_configs_of_topics(&self, changes: &[ConfigChange]) -> Result<Vec<Result<(), Error>>, Error> {
        Ok(changes.iter().map(|(topic, configs)| self.set_topic_configs(topic, configs)).collect())
    }

    /// Checks whether the cluster would accept these configs, and changes nothing.
    fn check_configs_of_topics(&self, _changes: &[ConfigChange]) -> Result<Vec<Result<(), Error>>, Error> {
        Err(Error::new(ErrorKind::Unsupported, "the cluster does not validate settings"))
    }

    /// Lists offsets, and waits about five seconds in total for silent brokers. Each returned offset comes from the
    /// partition's leader. A partition that is missing or unauthorized, or whose leader does not respond
    /// (`Unreachable`), fails only its own entry. Lookups by time in tiered storage continue for about a minute while
    /// the brokers respond.
    fn offsets(&self, queries: &[(TopicPartition, OffsetQuery)]) -> Result<Vec<Result<NextOffset, Error>>, Error>;

    /// Like `offsets`, with the same query for any number of partitions. Sends no request if there are none.
    fn partition_offsets(
        &self,
        partitions: &[TopicPartition],
        query: OffsetQuery,
    ) -> Result<Vec<Result<NextOffset, Error>>, Error> {
        self.chunked_offsets(&Vec::from_iter(partitions.iter().map(|partition| (partition.clone(), query))))
    }

    /// Like `partition_offsets`, with a query for each partition.
    fn chunked_offsets(
        &self,
        queries: &[(TopicPartition, OffsetQuery)],
    ) -> Result<Vec<Result<NextOffset, Error>>, Error> {
        let mut offsets = Vec::with_capacity(queries.len());
        for chunk in queries.chunks(KEYS_MAX) {
            offsets.extend(self.offsets(chunk)?);
        }
        Ok(offsets)
    }

    /// Returns the producer of the oldest open transaction of distinct partitions, or `None` if there is none (KIP-664).
    /// Needs Kafka 3.0.
    fn oldest_transactions(
        &self,
        _partitions: &[TopicPartition],
    ) -> Result<Vec<Result<Option<ActiveProducer>, Error>>, Error> {
        Err(Error::new(ErrorKind::Unsupported, "the cluster does not describe producers"))
    }

    /// The live members of a consumer group; empty when there are none or the group is unknown.
    fn group_members(&self, group: &str) -> Result<Vec<GroupMember>, Error>;

    /// Like `group_members`, for distinct groups. A group that is unauthorized, or whose coordinator does not respond,
    /// fails only its own entry.
    fn members_of_groups(&self, groups: &[String]) -> Result<Vec<Result<Vec<GroupMember>, Error>>, Error> {
        Ok(groups.iter().map(|group| self.group_members(group)).collect())
    }

    /// Like `group_members`, but also notices the members of a streams group (KIP-1071), which only its state shows.
    fn has_members(&self, group: &str) -> Result<bool, Error> {
        if !self.group_members(group)?.is_empty() {
            return Ok(true);
        }
        Ok(self.list_groups()?.iter().any(|listed| listed.name == group && listed.has_members))
    }

    /// Removes members from distinct groups (KIP-345). Succeeds for a member that has left. One that still runs joins
    /// again after its next heartbeat. Needs Kafka 2.4.
    fn remove_members(&self, _members: &[(String, Vec<GroupMember>)]) -> Result<Vec<Result<(), Error>>, Error> {
        Err(Error::new(ErrorKind::Unsupported, "the cluster does not remove members from groups"))
    }

    /// For distinct groups: whether an unfinished transaction has sent an offset for one of these partitions (KIP-447).
    /// Brokers before Kafka 2.5 do not show such offsets.
    fn has_pending_offsets(&self, groups: &[(String, Vec<TopicPartition>)]) -> Result<Vec<Result<bool, Error>>, Error> {
        Ok(vec![Ok(false); groups.len()])
    }

    /// Returns the groups of all types that the client may describe.
    fn list_groups(&self) -> Result<Vec<ListedGroup>, Error>;

    /// Returns the names of the groups of `list_groups`.
    fn groups(&self) -> Result<Vec<String>, Error> {
        Ok(self.list_groups()?.into_iter().map(|group| group.name).collect())
    }

    /// Returns the start offsets of distinct share groups. A group that does not exist has none.
    fn start_offsets(&self, groups: &[String]) -> Result<Vec<Result<StartOffsets, Error>>, Error> {
        Ok(groups.iter().map(|_| Err(no_share_groups())).collect())
    }

    /// Like `set_offsets_of_groups`, for share groups. A group fails with `Unsupported` if the cluster does not support
    /// share groups, or if a group of another type has its name.
    fn set_start_offsets(&self, groups: &[(String, GroupOffsets)]) -> Result<Vec<Result<(), Error>>, Error> {
        Ok(groups.iter().map(|_| Err(no_share_groups())).collect())
    }

    /// Returns all committed offsets of a consumer group.
    fn group_offsets(&self, group: &str) -> Result<GroupOffsets, Error>;

    /// Returns the committed offsets of distinct groups. A group that is unauthorized, or whose coordinator does not
    /// respond, fails only its own entry.
    fn offsets_of_groups(&self, groups: &[String]) -> Result<Vec<Result<GroupOffsets, Error>>, Error> {
        Ok(groups.iter().map(|group| self.group_offsets(group)).collect())
    }

    /// Sets offsets of consumer groups with their metadata. A group is created if it does not exist. One with members
    /// fails with `GroupHasMembers`. Some offsets of a group may be set if a partition is missing or denied.
    fn set_offsets_of_groups(&self, commits: &[(String, GroupOffsets)]) -> Result<Vec<Result<(), Error>>, Error>;

    /// Commits offsets of one group, without metadata.
    fn set_group_offsets(&self, group: &str, offsets: &[(TopicPartition, NextOffset)]) -> Result<(), Error> {
        let offset = |(partition, next): &(TopicPartition, NextOffset)| {
            (partition.clone(), GroupOffset { next_offset: *next, leader_epoch: None, metadata: String::new() })
        };
        self.set_offsets_of_groups(&[(group.to_owned(), offsets.iter().map(offset).collect())])?.remove(0)
    }

    /// Deletes the offsets of distinct consumer groups in these partitions (KIP-496). Succeeds for offsets that do not
    /// exist. A group fails with `GroupHasMembers` if a member subscribes to one of the topics. Needs Kafka 2.4.
    fn delete_offsets_of_groups(
        &self,
        _deletions: &[(String, Vec<TopicPartition>)],
    ) -> Result<Vec<Result<(), Error>>, Error> {
        Err(Error::new(ErrorKind::Unsupported, "the cluster does not delete single offsets"))
    }

    /// Deletes a consumer group with its offsets (KIP-229). Succeeds if the group does not exist, and fails with
    /// `GroupHasMembers` if it has members.
    fn delete_group(&self, group: &str) -> Result<(), Error>;
}

fn no_share_groups() -> Error {
    Error::new(ErrorKind::Unsupported, "the cluster has no share groups")
}

fn no_acls() -> Error {
    Error::new(ErrorKind::Unsupported, "the cluster has no ACLs")
}

/// Whether a description includes the permissions of the client (KIP-430).
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum AuthorizedOperations {
    Omit,
    /// Not for periodic requests: with IAM, Amazon MSK writes an audit event for each operation that the user lacks.
    Include,
}

/// Who may use a resource that has no ACL.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum AccessWithoutAcls {
    /// Only super users.
    Closed,
    /// Perhaps everyone: Kafka shows that `allow.everyone.if.no.acl.found` is set, but not its value.
    Open,
    /// The cluster does not show the settings of its brokers.
    Hidden,
}

impl AccessWithoutAcls {
    pub fn may_allow_everyone(self) -> bool {
        self != Self::Closed
    }
}

/// The topics that a client may describe.
#[derive(Clone, Debug, Default)]
pub struct TopicList {
    pub partition_counts: BTreeMap<TopicName, u32>,
    /// What `describe_topics` would return. Any topic can be missing.
    pub descriptions: BTreeMap<TopicName, TopicDescription>,
}

/// A topic as its cluster describes it.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct TopicDescription {
    /// The topic id; nil if the cluster has no topic ids.
    pub id: TopicId,
    pub partitions: u32,
    /// The fewest replicas of any partition; `None` if the cluster lists none.
    pub replication_factor: Option<u16>,
    /// Whether the client may read the topic; true if that is unknown.
    pub may_read: bool,
    /// Whether the client may write to the topic; true if that is unknown.
    pub may_write: bool,
    /// Whether the cluster has reported the authorized operations.
    pub reports_authorized_operations: bool,
    /// The rack of each partition's preferred leader, which is its first replica. Empty if no running broker has a rack.
    pub leader_racks: Arc<[BrokerRack]>,
}

/// What a Metadata response says about the rack of a broker.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum BrokerRack {
    /// The response does not list the broker, because it is stopped or fenced.
    Unknown,
    Unset,
    In(Rack),
}

/// How many replicas a partition has.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct ReplicaCounts {
    pub assigned: usize,
    pub in_sync: usize,
}

/// A topic's settings.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct TopicConfigs(pub BTreeMap<String, TopicConfig>);

/// One setting of a topic.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct TopicConfig {
    /// The effective value; `None` if the broker hides it.
    pub value: Option<String>,
    /// Whether it was set on this very topic, not inherited from the cluster or a default.
    pub is_override: bool,
}

impl TopicConfigs {
    /// Returns the effective value of a config.
    pub fn value(&self, key: &str) -> Option<&str> {
        self.0.get(key)?.value.as_deref()
    }

    /// Whether the log cleaner removes older records of a key.
    pub fn is_compacted(&self) -> bool {
        self.value("cleanup.policy").is_some_and(|policy| policy.contains("compact"))
    }

    /// Whether retention and DeleteRecords apply to the topic.
    pub fn deletes(&self) -> bool {
        self.value("cleanup.policy").is_none_or(|policy| policy.contains("delete"))
    }

    /// The age beyond which records are deleted, if there is one.
    pub fn retention_ms(&self) -> Option<i64> {
        let limit = self.value("retention.ms")?.parse().ok()?;
        (self.deletes() && (0..i64::MAX).contains(&limit)).then_some(limit)
    }

    /// The size beyond which a partition loses its oldest records, if there is one.
    pub fn retention_bytes(&self) -> Option<u64> {
        self.value("retention.bytes").filter(|_| self.deletes())?.parse().ok()
    }

    /// The settings after these values are set on the topic.
    #[must_use]
    pub fn with(&self, values: &BTreeMap<String, String>) -> Self {
        let mut configs = self.clone();
        for (key, value) in values {
            configs.0.insert(key.clone(), TopicConfig { value: Some(value.clone()), is_override: true });
        }
        configs
    }
}

/// What decides about the replicas of a new topic. A setting is `None` if the cluster does not show it.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct ReplicaDefaults {
    /// How many are known to take replicas. Metadata lists only those that run.
    pub brokers: u16,
    pub replication_factor: Option<u16>,
    pub min_in_sync: Option<u16>,
}

/// A topic to create.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct NewTopic {
    pub name: TopicName,
    pub partitions: u32,
    /// `None` for the cluster's default.
    pub replication_factor: Option<u16>,
    /// The configs that override the broker defaults.
    pub configs: BTreeMap<String, String>,
}

/// What Kafka's controller gives a new topic. It shows nothing without `DescribeConfigs` on the topic.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct ValidatedTopic {
    pub replication_factor: Option<u16>,
    pub configs: TopicConfigs,
}

/// The offset that a ListOffsets request looks up.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum OffsetQuery {
    /// The log start offset.
    Earliest,
    /// One past the last record that a reader of committed records can see.
    LastStable,
    /// One past the last record, open transactions included.
    HighWatermark,
    /// One past the last record of the leader, also if its followers lack it. Other brokers than Kafka's may return the
    /// high watermark.
    LogEnd,
    /// The first record with this timestamp (milliseconds since the Unix epoch) or a later one; the last stable offset
    /// if there is none.
    Time(i64),
}

#[derive(Clone, PartialEq, Eq, Debug)]
pub struct ListedGroup {
    pub name: String,
    pub group_type: GroupType,
    /// Whether the group's state is neither `Empty` nor `Dead`. It is false if the broker reports no group states, as
    /// before Kafka 2.6.
    pub has_members: bool,
    /// Whether it has never had a member, as when its consumers use `assign()`.
    pub is_simple: bool,
}

/// How a group keeps its progress.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub enum GroupType {
    /// In committed offsets: Kafka's types `classic`, `consumer` (KIP-848) and `streams` (KIP-1071).
    #[default]
    Consumer,
    /// In start offsets (KIP-932).
    Share,
    Unknown(String),
}

impl GroupType {
    pub fn name(&self) -> &str {
        match self {
            Self::Consumer => "consumer",
            Self::Share => "share",
            Self::Unknown(name) => name,
        }
    }
}

/// Where a share group continues in a partition.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct StartOffset {
    /// The group has processed all records before this offset. `None` until its first acknowledgement.
    pub offset: Option<NextOffset>,
    /// False if the group has finished records after `offset` out of order, or if that is unknown.
    pub is_exact: bool,
    /// Whether `offset` may be `None` only because the share coordinator has failed.
    pub is_unknown: bool,
}

/// A producer with an open transaction in a partition.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct ActiveProducer {
    pub id: i64,
    pub transaction_start_offset: i64,
    pub last_sequence: i32,
    /// Of its last batch in the partition, as the producer has set it. Negative if there is none.
    pub last_timestamp_ms: i64,
}

/// A live member of a consumer group.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct GroupMember {
    pub member_id: String,
    /// The `group.instance.id` of a static member.
    pub instance_id: Option<String>,
    pub client_id: String,
    /// The host from which the member connects.
    pub host: String,
}

impl GroupMember {
    /// Whether it stays in its group after a clean stop: a static member, or a thread of Kafka Streams.
    pub fn lingers(&self) -> bool {
        self.instance_id.is_some() || self.client_id.contains("-StreamThread-")
    }
}
