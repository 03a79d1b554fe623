//! Requests about topics and the whole cluster.

use std::collections::BTreeMap;

use kafka_protocol::ResponseError;
use kafka_protocol::messages::create_partitions_request::CreatePartitionsTopic;
use kafka_protocol::messages::create_topics_request::{CreatableTopic, CreatableTopicConfig};
use kafka_protocol::messages::delete_records_request::{DeleteRecordsPartition, DeleteRecordsTopic};
use kafka_protocol::messages::incremental_alter_configs_request::{AlterConfigsResource, AlterableConfig};
use kafka_protocol::messages::list_offsets_request::{ListOffsetsPartition, ListOffsetsTopic};
use kafka_protocol::messages::metadata_request::MetadataRequestTopic;
use kafka_protocol::messages::{
    CreatePartitionsRequest, CreateTopicsRequest, DeleteGroupsRequest, DeleteRecordsRequest, DeleteTopicsRequest,
    IncrementalAlterConfigsRequest, ListGroupsRequest, ListOffsetsRequest, MetadataRequest,
};

use super::{LATEST, Offsets, SocketClient, first_error, text};
use crate::wait;

/// Kafka's controller refuses a request that creates more than 10,000 metadata records.
const CREATED_PARTITIONS_MAX: usize = 2_000;
const TOPIC_RESOURCE: i8 = 2;

impl SocketClient {
    /// Returns when the broker's metadata shows the partitions. Of two values of a key, the later one counts.
    pub fn create_topic(&self, topic: &str, partitions: i32, settings: &[(&str, &str)]) {
        self.request_topics(&[topic.to_owned()], partitions, settings);
        self.await_partitions(topic, partitions);
    }

    /// Returns when the broker leads all partitions.
    pub fn create_topics(&self, topics: &[String], partitions: i32, cleanup_policy: &str) {
        let ends = (0..partitions)
            .map(|index| ListOffsetsPartition::default().with_partition_index(index).with_timestamp(LATEST));
        let ends = ListOffsetsTopic::default().with_partitions(ends.collect());
        for names in topics.chunks(CREATED_PARTITIONS_MAX.div_ceil(partitions as usize)) {
            self.request_topics(names, partitions, &[("cleanup.policy", cleanup_policy)]);
            let listed = names.iter().map(|name| ends.clone().with_name(text(name))).collect();
            let request = ListOffsetsRequest::default().with_replica_id((-1).into()).with_topics(listed);
            self.call(4, &request, |response| {
                let partitions = response.topics.iter().flat_map(|topic| &topic.partitions);
                first_error(partitions.map(|partition| partition.error_code))
            });
        }
    }

    fn request_topics(&self, names: &[String], partitions: i32, settings: &[(&str, &str)]) {
        let config = |(key, value)| CreatableTopicConfig::default().with_name(text(key)).with_value(Some(text(value)));
        let topic = CreatableTopic::default()
            .with_num_partitions(partitions)
            .with_replication_factor(1)
            .with_configs(BTreeMap::from_iter(settings.iter().copied()).into_iter().map(config).collect());
        let topics = names.iter().map(|name| topic.clone().with_name(text(name))).collect();
        let request = CreateTopicsRequest::default().with_topics(topics).with_timeout_ms(self.timeout_ms());
        self.call(4, &request, |response| first_error(response.topics.iter().map(|topic| topic.error_code)));
    }

    pub fn delete_topic(&self, topic: &str) {
        let request =
            DeleteTopicsRequest::default().with_topic_names(vec![text(topic)]).with_timeout_ms(self.timeout_ms());
        self.call(3, &request, |response| response.responses[0].error_code);
        wait::until_true("the broker no longer shows the topic", self.timeout, || self.partitions(topic) == 0);
    }

    /// Does nothing if the topic has that many partitions or more.
    pub fn grow(&self, topic: &str, partitions: i32) {
        let grown =
            CreatePartitionsTopic::default().with_name(text(topic)).with_count(partitions).with_assignments(None);
        let request = CreatePartitionsRequest::default().with_topics(vec![grown]).with_timeout_ms(self.timeout_ms());
        self.call(1, &request, |response| match response.results[0].error_code {
            code if code == ResponseError::InvalidPartitions.code() => 0,
            code => code,
        });
        self.await_partitions(topic, partitions);
    }

    fn await_partitions(&self, topic: &str, partitions: i32) {
        wait::until_true("the broker shows the partitions", self.timeout, || {
            wait::pass(self.retry_backoff);
            self.partitions(topic) >= partitions
        });
    }

    /// 0 if the topic does not exist.
    pub fn partitions(&self, topic: &str) -> i32 {
        let topics = vec![MetadataRequestTopic::default().with_name(Some(text(topic)))];
        let request = MetadataRequest::default().with_topics(Some(topics)).with_allow_auto_topic_creation(false);
        self.send(7, &request).topics[0].partitions.len() as i32
    }

    pub fn configure(&self, topic: &str, settings: &[(&str, &str)]) {
        let config = |&(key, value)| AlterableConfig::default().with_name(text(key)).with_value(Some(text(value)));
        let resource = AlterConfigsResource::default()
            .with_resource_type(TOPIC_RESOURCE)
            .with_resource_name(text(topic))
            .with_configs(settings.iter().map(config).collect());
        let request = IncrementalAlterConfigsRequest::default().with_resources(vec![resource]);
        self.call(1, &request, |response| response.responses[0].error_code);
    }

    pub fn delete_records(&self, topic: &str, before: &Offsets) {
        for (&partition, &offset) in before {
            let partitions =
                vec![DeleteRecordsPartition::default().with_partition_index(partition).with_offset(offset)];
            let topics = vec![DeleteRecordsTopic::default().with_name(text(topic)).with_partitions(partitions)];
            let request = DeleteRecordsRequest::default().with_topics(topics).with_timeout_ms(self.timeout_ms());
            self.call(1, &request, |response| response.topics[0].partitions[0].error_code);
        }
    }

    /// Deletes the topics and groups with the selected names. Ignores refusals, and does not wait.
    pub fn delete_all(&self, is_selected: impl Fn(&str) -> bool) {
        let groups = self.send(2, &ListGroupsRequest::default()).groups.into_iter().map(|group| group.group_id);
        let groups = groups.filter(|group| is_selected(group)).collect();
        self.send(1, &DeleteGroupsRequest::default().with_groups_names(groups));
        let topics = self.send(7, &MetadataRequest::default().with_topics(None)).topics;
        let topics = topics.into_iter().filter_map(|topic| topic.name).filter(|topic| is_selected(topic)).collect();
        self.send(3, &DeleteTopicsRequest::default().with_topic_names(topics).with_timeout_ms(self.timeout_ms()));
    }
}
