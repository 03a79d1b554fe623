//! What a cluster says about itself, and the few changes we make to it. Calls wait for the answer, up to the client's
//! request timeout, and can be made from any thread.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use common::ids::{TopicId, TopicName, TopicPartition};
use common::offsets::NextOffset;
use common::reason::Side;

use crate::client::acl::{Acl, ScramUser};
use crate::client::offsets::GroupOffset;
use crate::error::{Error, ErrorKind};

/// The offsets of a consumer group.
pub type GroupOffsets = Vec<(TopicPartition, GroupOffset)>;

/// The start offsets of a share group.
pub type StartOffsets = Vec<(TopicPartition, StartOffset)>;

/// The administration of one cluster.
pub trait ClusterAdmin: Send + Sync {
    /// The cluster's id: two clients with the same answer speak to the same cluster. `None` where there is none.
    fn cluster_id(&self) -> Result<Option<String>, Error>;

    /// Connects to each broker at the address that it advertises, since requests for a partition go to its leader there.
    /// `Ok` with an error if only some brokers can be reached.
    fn check_brokers(&self) -> Result<Option<Error>, Error> {
        self.cluster_id().map(|_| None)
    }

    /// Checks that the brokers have the requests that copy whole batches on this side of a route.
    ///
    /// # Errors
    /// `Unsupported` if they lack one.
    fn check_batches(&self, _side: Side) -> Result<(), Error> {
        Ok(())
    }

    /// Checks that a broker accepts markers from this client, and writes none.
    ///
    /// # Errors
    /// `Unsupported` if it lacks or refuses the request, and `ClusterDenied` without the permission.
    fn check_markers(&self) -> Result<(), Error> {
        Ok(())
    }

    /// Every topic we may see, with its partition count.
    fn topics(&self) -> Result<BTreeMap<TopicName, u32>, Error>;

    /// Describes topics, in the order asked. A topic that is missing or denied fails alone.
    fn describe_topics(&self, topics: &[TopicName]) -> Result<Vec<Result<TopicDescription, Error>>, Error>;

    /// The settings of topics, in the order asked. A topic that is missing or denied fails alone.
    fn topic_configs(&self, topics: &[TopicName]) -> Result<Vec<Result<TopicConfigs, Error>>, Error>;

    /// The settings that a new topic has unless they are set, by the names of topic settings, as far as they are known.
    fn topic_defaults(&self) -> Result<BTreeMap<String, String>, Error>;

    /// How long after the timestamp of its last record the first broker forgets a producer. `None` if one does not say.
    fn producer_expiry(&self) -> Result<Option<Duration>, Error> {
        Ok(None)
    }

    /// Creates a topic with the cluster's own replication factor.
    fn create_topic(&self, topic: &NewTopic) -> Result<(), Error>;

    /// Creates topics with different names in one request. The outcomes are in the order asked.
    fn create_topics(&self, topics: &[NewTopic]) -> Result<Vec<Result<(), Error>>, Error> {
        Ok(topics.iter().map(|topic| self.create_topic(topic)).collect())
    }

    /// Checks whether the cluster would create the topic, and creates nothing.
    fn check_new_topic(&self, topic: &NewTopic) -> Result<(), Error>;

    /// Grows a topic to `partitions` in all.
    fn grow_topic(&self, topic: &TopicName, partitions: u32) -> Result<(), Error>;

    /// Deletes a topic with its records.
    fn delete_topic(&self, topic: &TopicName) -> Result<(), Error>;

    /// The ACLs of all topics, groups and transactional ids. `None` if the cluster has no authorizer, and allows everything.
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

    /// The users that can log in with SCRAM (KIP-554).
    fn scram_users(&self) -> Result<BTreeSet<ScramUser>, Error> {
        Ok(BTreeSet::new())
    }

    /// Sets single settings of a topic and leaves all others (KIP-339).
    fn set_topic_configs(&self, topic: &TopicName, configs: &BTreeMap<String, String>) -> Result<(), Error>;

    /// Looks offsets up, in the order asked, within about five seconds in all. A partition that is missing or denied, or
    /// whose leader does not answer (`Unreachable`), fails alone: what is returned as an offset was told by the leader.
    fn offsets(&self, queries: &[(TopicPartition, OffsetQuery)]) -> Result<Vec<Result<NextOffset, Error>>, Error>;

    /// The live members of a consumer group; empty when there are none or the group is unknown.
    fn group_members(&self, group: &str) -> Result<Vec<GroupMember>, Error>;

    /// The groups of all types that we may see.
    fn list_groups(&self) -> Result<Vec<ListedGroup>, Error>;

    /// Their names.
    fn groups(&self) -> Result<Vec<String>, Error> {
        Ok(self.list_groups()?.into_iter().map(|group| group.name).collect())
    }

    /// The start offsets of different share groups, in the order asked. A group that does not exist has none.
    fn start_offsets(&self, groups: &[String]) -> Result<Vec<Result<StartOffsets, Error>>, Error> {
        Ok(groups.iter().map(|_| Err(no_share_groups())).collect())
    }

    /// Like `set_offsets_of_groups`, for share groups. A group fails with `Unsupported` if the cluster cannot have it.
    fn set_start_offsets(&self, groups: &[(String, GroupOffsets)]) -> Result<Vec<Result<(), Error>>, Error> {
        Ok(groups.iter().map(|_| Err(no_share_groups())).collect())
    }

    /// Every offset that a consumer group holds.
    fn group_offsets(&self, group: &str) -> Result<GroupOffsets, Error>;

    /// The same for many different groups, in the order asked. A group that is denied, or whose coordinator does not answer, fails
    /// alone.
    fn offsets_of_groups(&self, groups: &[String]) -> Result<Vec<Result<GroupOffsets, Error>>, Error> {
        Ok(groups.iter().map(|group| self.group_offsets(group)).collect())
    }

    /// Sets offsets of consumer groups with their metadata. A group is created if it does not exist. One with members fails with
    /// `GroupHasMembers`. Some offsets of a group may be set if a partition is missing or denied.
    fn set_offsets_of_groups(&self, commits: &[(String, GroupOffsets)]) -> Result<Vec<Result<(), Error>>, Error>;

    /// The same for one group, without metadata.
    fn set_group_offsets(&self, group: &str, offsets: &[(TopicPartition, NextOffset)]) -> Result<(), Error> {
        let offset = |(place, next): &(TopicPartition, NextOffset)| {
            (place.clone(), GroupOffset { next_offset: *next, leader_epoch: None, metadata: String::new() })
        };
        self.set_offsets_of_groups(&[(group.to_owned(), offsets.iter().map(offset).collect())])?.remove(0)
    }

    /// Deletes a consumer group with its offsets (KIP-229). One that does not exist is deleted already; one with members
    /// is refused (`GroupHasMembers`).
    fn delete_group(&self, group: &str) -> Result<(), Error>;
}

fn no_share_groups() -> Error {
    Error::new(ErrorKind::Unsupported, "the cluster has no share groups")
}

fn no_acls() -> Error {
    Error::new(ErrorKind::Unsupported, "the cluster has no ACLs")
}

/// A topic as its cluster describes it.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct TopicDescription {
    /// Its id; nil where the cluster has none.
    pub id: TopicId,
    /// How many partitions it has.
    pub partitions: u32,
    /// Whether we may read it; true where the cluster does not tell.
    pub may_read: bool,
    /// Whether we may write it; true where the cluster does not tell.
    pub may_write: bool,
    /// Whether the cluster tells these rights.
    pub tells_rights: bool,
}

/// A topic's settings.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct TopicConfigs(pub BTreeMap<String, TopicConfig>);

/// One setting of a topic.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct TopicConfig {
    /// The value in force; `None` where it is hidden.
    pub value: Option<String>,
    /// Whether it was set on this very topic, not inherited from the cluster or a default.
    pub is_override: bool,
}

impl TopicConfigs {
    /// The value in force.
    pub fn value(&self, key: &str) -> Option<&str> {
        self.0.get(key)?.value.as_deref()
    }

    /// Whether retention and DeleteRecords apply to the topic.
    pub fn deletes(&self) -> bool {
        self.value("cleanup.policy").is_none_or(|policy| policy.contains("delete"))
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

/// A topic to create.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct NewTopic {
    /// Its name.
    pub name: TopicName,
    /// How many partitions.
    pub partitions: u32,
    /// Settings of its own.
    pub configs: BTreeMap<String, String>,
}

/// Which offset of a partition is asked for.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum OffsetQuery {
    /// The first one the cluster still has.
    Earliest,
    /// One past the last record that a reader of committed records can see.
    LastStable,
    /// One past the last record, open transactions included.
    HighWatermark,
    /// The first record with this timestamp (milliseconds since the Unix epoch) or a later one; the last stable offset
    /// if there is none.
    Time(i64),
}

#[derive(Clone, PartialEq, Eq, Debug)]
pub struct ListedGroup {
    pub name: String,
    pub group_type: GroupType,
    /// False if the broker does not tell, as before Kafka 2.6.
    pub has_members: bool,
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
    /// It has processed all records before this one. `None` until its first acknowledgement.
    pub offset: Option<NextOffset>,
    /// Whether it has certainly processed no later record.
    pub is_exact: bool,
}

/// A live member of a consumer group.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct GroupMember {
    /// The id the broker gave it.
    pub member_id: String,
    /// Its own name.
    pub client_id: String,
    /// Where it connects from.
    pub host: String,
}
