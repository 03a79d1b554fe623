//! A cluster's administration, as one process sees it.

use std::collections::BTreeMap;
use std::sync::Arc;

use common::ids::{TopicName, TopicPartition};
use common::offsets::NextOffset;
use kafka_core::client::admin::{
    AuthorizedOperations, ClusterAdmin, GroupMember, GroupOffsets, ListedGroup, NewTopic, OffsetQuery, TopicConfigs,
    TopicDescription,
};
use kafka_core::client::offsets::GroupOffset;
use kafka_core::error::{Error, ErrorKind};

use super::View;

/// An administrator that may be cut off.
pub struct ViewedAdmin {
    pub(super) view: View,
    pub(super) cluster: String,
    pub(super) inner: Arc<dyn ClusterAdmin>,
}

impl ViewedAdmin {
    fn reached(&self) -> Result<&dyn ClusterAdmin, Error> {
        self.view.reach(&self.cluster)?;
        Ok(&*self.inner)
    }
}

impl ClusterAdmin for ViewedAdmin {
    fn cluster_id(&self) -> Result<Option<String>, Error> {
        self.reached()?.cluster_id()
    }

    fn topics(&self) -> Result<BTreeMap<TopicName, u32>, Error> {
        self.reached()?.topics()
    }

    fn describe_topics_with(
        &self,
        topics: &[TopicName],
        operations: AuthorizedOperations,
    ) -> Result<Vec<Result<TopicDescription, Error>>, Error> {
        self.reached()?.describe_topics_with(topics, operations)
    }

    fn topic_configs(&self, topics: &[TopicName]) -> Result<Vec<Result<TopicConfigs, Error>>, Error> {
        self.reached()?.topic_configs(topics)
    }

    fn topic_defaults(&self) -> Result<BTreeMap<String, String>, Error> {
        self.reached()?.topic_defaults()
    }

    fn create_topic(&self, topic: &NewTopic) -> Result<(), Error> {
        self.reached()?.create_topic(topic)
    }

    fn check_new_topic(&self, topic: &NewTopic) -> Result<(), Error> {
        self.reached()?.check_new_topic(topic)
    }

    fn delete_topic(&self, topic: &TopicName) -> Result<(), Error> {
        self.reached()?.delete_topic(topic)
    }

    fn grow_topic(&self, topic: &TopicName, partitions: u32) -> Result<(), Error> {
        self.reached()?.grow_topic(topic, partitions)
    }

    fn set_topic_configs(&self, topic: &TopicName, configs: &BTreeMap<String, String>) -> Result<(), Error> {
        self.reached()?.set_topic_configs(topic, configs)
    }

    fn offsets(&self, queries: &[(TopicPartition, OffsetQuery)]) -> Result<Vec<Result<NextOffset, Error>>, Error> {
        let mut offsets = self.reached()?.offsets(queries)?;
        for ((partition, _), offset) in queries.iter().zip(&mut offsets) {
            if self.view.brokers.has_new_leader(&self.cluster, partition) {
                self.view.brokers.world.bit("new-leader");
                *offset = Err(Error::new(ErrorKind::Unreachable, "the offset is not available yet"));
            }
        }
        Ok(offsets)
    }

    fn group_members(&self, group: &str) -> Result<Vec<GroupMember>, Error> {
        self.reached()?.group_members(group)
    }

    fn members_of_groups(&self, groups: &[String]) -> Result<Vec<Result<Vec<GroupMember>, Error>>, Error> {
        self.reached()?.members_of_groups(groups)
    }

    fn list_groups(&self) -> Result<Vec<ListedGroup>, Error> {
        self.reached()?.list_groups()
    }

    fn group_offsets(&self, group: &str) -> Result<Vec<(TopicPartition, GroupOffset)>, Error> {
        self.reached()?.group_offsets(group)
    }

    fn set_offsets_of_groups(&self, commits: &[(String, GroupOffsets)]) -> Result<Vec<Result<(), Error>>, Error> {
        self.reached()?.set_offsets_of_groups(commits)
    }

    fn delete_offsets_of_groups(
        &self,
        deletions: &[(String, Vec<TopicPartition>)],
    ) -> Result<Vec<Result<(), Error>>, Error> {
        self.reached()?.delete_offsets_of_groups(deletions)
    }

    fn delete_group(&self, group: &str) -> Result<(), Error> {
        self.reached()?.delete_group(group)
    }
}
