//! Describes, creates, configures and deletes topics, and adds partitions.

use std::collections::BTreeSet;
use std::ops::RangeInclusive;
use std::sync::Arc;
use std::time::Duration;

use common::ids::{TopicId, TopicName};
use kafka_core::client::acl::OPERATIONS;
use kafka_core::client::admin::{
    AuthorizedOperations, ConfigChange, NewTopic, ReplicaCounts, ReplicaDefaults, TopicConfig, TopicConfigs,
    TopicDescription, TopicList, ValidatedTopic,
};
use kafka_core::error::{Error, ErrorKind};
use kafka_protocol::ResponseError::{
    InvalidPartitions, InvalidReplicationFactor, InvalidRequest, PolicyViolation, TopicAuthorizationFailed,
};
use kafka_protocol::messages::create_partitions_request::CreatePartitionsTopic;
use kafka_protocol::messages::create_topics_request::{CreatableTopic, CreatableTopicConfig};
use kafka_protocol::messages::create_topics_response::CreatableTopicResult;
use kafka_protocol::messages::describe_configs_request::DescribeConfigsResource;
use kafka_protocol::messages::incremental_alter_configs_request::{AlterConfigsResource, AlterableConfig};
use kafka_protocol::messages::metadata_response::MetadataResponseTopic;
use kafka_protocol::messages::{
    CreatePartitionsRequest, CreateTopicsRequest, DeleteTopicsRequest, DescribeConfigsRequest, DescribeConfigsResponse,
    IncrementalAlterConfigsRequest, MetadataRequest, MetadataResponse,
};
use kafka_protocol::protocol::StrBytes;
use tokio::time::Instant;

use super::pool::{Broker, Pool};
use super::racks::BrokerRacks;
use super::responses::{
    CHANGE_TIMEOUT, READ_TIMEOUT, check_code, check_code_and_message, deadline_after, in_order, omitted_error,
    str_bytes,
};
use crate::wire::messages::{self, Versioned, wire_name};

/// The maximum number of topics that are described in one round trip.
pub(super) const TOPICS_MAX: usize = 4_000;
/// The maximum number of resources in one DescribeConfigs request. A busy broker needs milliseconds for each. The
/// responses to small requests arrive steadily, so a call is neither hedged nor timed out while the broker works on it.
const CONFIG_RESOURCES_MAX: usize = 50;
/// The `timeout_ms` of requests to Kafka's controller. It expires before the client's own timeout.
const CONTROLLER_TIMEOUT_MS: i32 = CHANGE_TIMEOUT.as_millis() as i32 - 1_000;
/// The first version of Metadata that returns the authorized operations (KIP-430).
const METADATA_WITH_AUTHORIZED_OPERATIONS: i16 = 8;

// Kafka's codes in `AclOperation`, `ConfigResource.Type`, `ConfigSource` and `AlterConfigOp.OpType`.
const ACL_READ: i32 = 3;
const ACL_WRITE: i32 = 4;
const TOPIC: i8 = 2;
pub(super) const BROKER: i8 = 4;
const DYNAMIC_TOPIC_CONFIG: i8 = 1;
const OPERATION_SET: i8 = 0;

impl Versioned for CreateTopicsRequest {
    /// Earlier versions lack the default replication factor (KIP-464). Version 5 returns the settings (KIP-525).
    const SUPPORTED_VERSIONS: RangeInclusive<i16> = 4..=5;
}
impl Versioned for CreatePartitionsRequest {
    const SUPPORTED_VERSIONS: RangeInclusive<i16> = 0..=2;
}
impl Versioned for DeleteTopicsRequest {
    const SUPPORTED_VERSIONS: RangeInclusive<i16> = 1..=4;
}
impl Versioned for DescribeConfigsRequest {
    const SUPPORTED_VERSIONS: RangeInclusive<i16> = 1..=2;
}
impl Versioned for IncrementalAlterConfigsRequest {
    const SUPPORTED_VERSIONS: RangeInclusive<i16> = 0..=1;
}

#[derive(Clone)]
pub(super) struct Topic {
    pub description: TopicDescription,
    /// The id of each partition's leader; −1 for none.
    pub leaders: Arc<[i32]>,
    pub replicas: Vec<ReplicaCounts>,
}

/// Requests metadata without topics, which also refreshes the pool's list of brokers.
pub(super) fn cluster(pool: &Pool) -> Result<MetadataResponse, Error> {
    pool.metadata(|_| messages::metadata([]), deadline_after(READ_TIMEOUT))
}

/// All visible topics. Also refreshes the leaders that are cached.
pub(super) fn list(pool: &Pool) -> Result<TopicList, Error> {
    let metadata = pool.metadata(|_| messages::metadata([]).with_topics(None), deadline_after(READ_TIMEOUT))?;
    let racks = BrokerRacks::of(&metadata);
    let mut list = TopicList::default();
    for found in metadata.topics.iter().filter(|topic| !topic.partitions.is_empty()) {
        let Some(name) = found.name.as_ref().and_then(|name| TopicName::new(name.as_str()).ok()) else { continue };
        list.partition_counts.insert(name.clone(), found.partitions.len() as u32);
        let Ok(topic) = parse_topic(found, &racks, AuthorizedOperations::Omit) else { continue };
        if let Some(cached) = pool.leaders.lock().get_mut(name.as_str()) {
            *cached = topic.leaders;
        }
        list.descriptions.insert(name, topic.description);
    }
    Ok(list)
}

/// Describes up to `TOPICS_MAX` topics, and caches their leaders.
pub(super) fn describe(
    pool: &Pool,
    topics: &[&TopicName],
    operations: AuthorizedOperations,
    deadline: Instant,
) -> Result<Vec<Result<Topic, Error>>, Error> {
    let metadata = pool.metadata(metadata_request(topics, operations), deadline)?;
    let mut found = topics_in(topics, &metadata, operations);
    // A broker that is cut off from its cluster does not know new topics. So the controller must confirm that one is
    // missing.
    let is_missing =
        |topic: &Result<Topic, Error>| topic.as_ref().is_err_and(|error| error.kind == ErrorKind::UnknownTopic);
    let (missing, names): (Vec<_>, Vec<_>) =
        found.iter_mut().zip(topics.iter().copied()).filter(|(topic, _)| is_missing(topic)).unzip();
    let brokers = pool.brokers();
    if let Some(controller) = brokers.get(&metadata.controller_id.0).filter(|_| !names.is_empty() && brokers.len() > 1)
    {
        let confirmed = match pool.request(Some(controller), metadata_request(&names, operations), deadline) {
            Ok(metadata) => topics_in(&names, &metadata, operations),
            Err(error) => vec![Err(error); names.len()],
        };
        for (topic, confirmed) in missing.into_iter().zip(confirmed) {
            *topic = confirmed;
        }
    }
    let mut leaders = pool.leaders.lock();
    for (name, topic) in topics.iter().zip(&found) {
        match topic {
            Ok(topic) => leaders.insert(name.to_string(), topic.leaders.clone()),
            Err(_) => leaders.remove(name.as_str()),
        };
    }
    Ok(found)
}

pub(super) fn operations(pool: &Pool, topic: &TopicName) -> Result<Option<Vec<&'static str>>, Error> {
    let request = metadata_request(&[topic], AuthorizedOperations::Include);
    let metadata = pool.metadata(request, deadline_after(READ_TIMEOUT))?;
    let Some(found) = metadata.topics.first() else { return Ok(None) };
    if found.error_code == TopicAuthorizationFailed.code() {
        return Ok(Some(Vec::new()));
    }
    // Each operation has the bit of its code. A client that gets a response may at least describe the topic.
    let bits = found.topic_authorized_operations;
    let allowed = OPERATIONS.into_iter().enumerate().filter(|(code, _)| bits & (1 << code) != 0);
    Ok((bits > 0).then(|| allowed.map(|(_, name)| name).collect()))
}

fn metadata_request(
    topics: &[&TopicName],
    operations: AuthorizedOperations,
) -> impl Fn(i16) -> MetadataRequest + use<> {
    let request = messages::metadata(BTreeSet::from_iter(topics.iter().copied()));
    move |version| {
        let includes = operations == AuthorizedOperations::Include && version >= METADATA_WITH_AUTHORIZED_OPERATIONS;
        request.clone().with_include_topic_authorized_operations(includes)
    }
}

fn topics_in(
    topics: &[&TopicName],
    metadata: &MetadataResponse,
    operations: AuthorizedOperations,
) -> Vec<Result<Topic, Error>> {
    let racks = BrokerRacks::of(metadata);
    let found = metadata
        .topics
        .iter()
        .filter_map(|found| Some((found.name.as_ref()?.as_str(), parse_topic(found, &racks, operations))));
    in_order(topics.iter().map(|topic| topic.as_str()), found)
}

fn parse_topic(
    found: &MetadataResponseTopic,
    racks: &BrokerRacks,
    requested: AuthorizedOperations,
) -> Result<Topic, Error> {
    check_code(found.error_code)?;
    let mut leaders = vec![-1; found.partitions.len()];
    let mut counts = vec![ReplicaCounts::default(); leaders.len()];
    for partition in &found.partitions {
        if let Some(index) = usize::try_from(partition.partition_index).ok().filter(|index| *index < counts.len()) {
            leaders[index] = partition.leader_id.0;
            counts[index] =
                ReplicaCounts { assigned: partition.replica_nodes.len(), in_sync: partition.isr_nodes.len() };
        }
    }
    // Other implementations may leave the field at 0 unless it is requested, which would deny everything.
    let has_operations = requested == AuthorizedOperations::Include && found.topic_authorized_operations != i32::MIN;
    let operations = has_operations.then_some(found.topic_authorized_operations);
    let is_authorized = |operation: i32| operations.is_none_or(|operations| operations & (1 << operation) != 0);
    let replicas = found.partitions.iter().map(|partition| partition.replica_nodes.len() as u16);
    let description = TopicDescription {
        id: TopicId(found.topic_id),
        partitions: leaders.len() as u32,
        replication_factor: replicas.filter(|count| *count > 0).min(),
        may_read: is_authorized(ACL_READ),
        may_write: is_authorized(ACL_WRITE),
        reports_authorized_operations: operations.is_some(),
        leader_racks: racks.of_preferred_leaders(found),
    };
    Ok(Topic { description, leaders: leaders.into(), replicas: counts })
}

/// The settings of up to `TOPICS_MAX` topics.
pub(super) fn configs(pool: &Pool, topics: &[TopicName]) -> Result<Vec<Result<TopicConfigs, Error>>, Error> {
    describe_configs(pool, None, TOPIC, &Vec::from_iter(topics.iter().map(TopicName::as_str)), READ_TIMEOUT)
}

/// Returns the settings of one arbitrary broker. DescribeConfigs must be sent to the broker that it describes.
pub(super) fn broker_configs(pool: &Pool, timeout: Duration) -> Result<TopicConfigs, Error> {
    let broker = controller(pool)?;
    let configs = describe_configs(pool, Some(&broker), BROKER, &[&broker.id.to_string()], timeout)?.remove(0);
    configs.map_err(|error| error.context("describing the settings of a broker").with_acl_hint("DescribeConfigs"))
}

/// `None` if the cluster hides them. Hosted services do that with various errors, such as an invalid request.
pub(super) fn shown_broker_configs(pool: &Pool) -> Result<Option<TopicConfigs>, Error> {
    match broker_configs(pool, READ_TIMEOUT) {
        Err(error) if error.kind == ErrorKind::Unreachable => Err(error),
        configs => Ok(configs.ok()),
    }
}

pub(super) fn replica_defaults(pool: &Pool) -> Result<ReplicaDefaults, Error> {
    let configs = shown_broker_configs(pool)?.unwrap_or_default();
    let number = |key| configs.value(key)?.parse().ok();
    Ok(ReplicaDefaults {
        brokers: cluster(pool)?.brokers.len().try_into().unwrap_or(u16::MAX),
        replication_factor: number("default.replication.factor"),
        min_in_sync: number("min.insync.replicas"),
    })
}

fn describe_configs(
    pool: &Pool,
    broker: Option<&Broker>,
    resource_type: i8,
    names: &[&str],
    timeout: Duration,
) -> Result<Vec<Result<TopicConfigs, Error>>, Error> {
    let resources = BTreeSet::from_iter(names).into_iter().map(|name| {
        let resource = DescribeConfigsResource::default().with_resource_type(resource_type);
        resource.with_resource_name(str_bytes(name)).with_configuration_keys(None)
    });
    let resources = Vec::from_iter(resources);
    let request = |chunk: &[DescribeConfigsResource]| DescribeConfigsRequest::default().with_resources(chunk.to_vec());
    // A broker handles the requests of one connection in sequence, so they occupy only one of its threads.
    let requests = |_version: i16| Vec::from_iter(resources.chunks(CONFIG_RESOURCES_MAX).map(request));
    let reply = pool.request_each([(broker, requests)], deadline_after(timeout)).remove(0)?;
    let responses: Vec<DescribeConfigsResponse> = reply.responses;
    let found = responses.iter().flat_map(|response| &response.results).map(|result| {
        let configs = result.configs.iter().map(|config| {
            let value = config.value.as_deref().map(str::to_owned);
            (config.name.to_string(), TopicConfig { value, is_override: config.config_source == DYNAMIC_TOPIC_CONFIG })
        });
        let checked = check_code_and_message(result.error_code, &result.error_message);
        (result.resource_name.as_str(), checked.map(|()| TopicConfigs(configs.collect())))
    });
    Ok(in_order(names.iter().copied(), found))
}

/// Creates topics. With `validate_only`, the cluster only checks whether it would create them.
pub(super) fn create(
    pool: &Pool,
    topics: &[NewTopic],
    validate_only: bool,
) -> Result<Vec<Result<ValidatedTopic, Error>>, Error> {
    if topics.is_empty() {
        return Ok(Vec::new());
    }
    let creatable = topics.iter().map(|topic| {
        let config = |(key, value): (&String, &String)| {
            CreatableTopicConfig::default().with_name(str_bytes(key)).with_value(Some(str_bytes(value)))
        };
        CreatableTopic::default()
            .with_name(wire_name(&topic.name))
            .with_num_partitions(topic.partitions.try_into().unwrap_or(i32::MAX))
            .with_replication_factor(
                topic.replication_factor.map_or(-1, |factor| factor.try_into().unwrap_or(i16::MAX)),
            )
            .with_configs(topic.configs.iter().map(config).collect())
    });
    let request = CreateTopicsRequest::default().with_topics(creatable.collect()).with_validate_only(validate_only);
    let response = send_to_controller(pool, request.with_timeout_ms(CONTROLLER_TIMEOUT_MS))?;
    let found = response.topics.iter().map(|topic| {
        let result = check_controller_result(topic.error_code, &topic.error_message).map(|()| parse_validated(topic));
        let action = format_args!("creating topic {}", topic.name.0);
        (topic.name.as_str(), result.map_err(|error| error.context(action).with_acl_hint("Create")))
    });
    Ok(in_order(topics.iter().map(|topic| topic.name.as_str()), found))
}

fn parse_validated(topic: &CreatableTopicResult) -> ValidatedTopic {
    let configs = topic.configs.iter().flatten().map(|config| {
        let value = config.value.as_deref().map(str::to_owned);
        (config.name.to_string(), TopicConfig { value, is_override: config.config_source == DYNAMIC_TOPIC_CONFIG })
    });
    let replication_factor = u16::try_from(topic.replication_factor).ok().filter(|factor| *factor > 0);
    ValidatedTopic { replication_factor, configs: TopicConfigs(configs.collect()) }
}

pub(super) fn grow(pool: &Pool, counts: &[(TopicName, u32)]) -> Result<Vec<Result<(), Error>>, Error> {
    let topics = counts.iter().map(|(topic, partitions)| {
        let growth = CreatePartitionsTopic::default().with_name(wire_name(topic)).with_assignments(None);
        growth.with_count(i32::try_from(*partitions).unwrap_or(i32::MAX))
    });
    let request = CreatePartitionsRequest::default().with_topics(topics.collect());
    let response = send_to_controller(pool, request.with_timeout_ms(CONTROLLER_TIMEOUT_MS))?;
    let found = response
        .results
        .iter()
        .map(|topic| (topic.name.as_str(), check_controller_result(topic.error_code, &topic.error_message)));
    let results = in_order(counts.iter().map(|(topic, _)| topic.as_str()), found);
    let explained = results.into_iter().zip(counts).map(|(result, (topic, partitions))| {
        result.map_err(|error| {
            error.context(format_args!("growing topic {topic} to {partitions} partitions")).with_acl_hint("Alter")
        })
    });
    Ok(explained.collect())
}

pub(super) fn configure(
    pool: &Pool,
    changes: &[ConfigChange],
    validate_only: bool,
) -> Result<Vec<Result<(), Error>>, Error> {
    let resources = changes.iter().map(|(topic, configs)| {
        let configs = configs.iter().map(|(key, value)| {
            AlterableConfig::default()
                .with_name(str_bytes(key))
                .with_config_operation(OPERATION_SET)
                .with_value(Some(str_bytes(value)))
        });
        AlterConfigsResource::default()
            .with_resource_type(TOPIC)
            .with_resource_name(str_bytes(topic.as_str()))
            .with_configs(configs.collect())
    });
    let request =
        IncrementalAlterConfigsRequest::default().with_validate_only(validate_only).with_resources(resources.collect());
    let response = send_to_controller(pool, request)?;
    let found = response.responses.iter().map(|topic| {
        let name = topic.resource_name.as_str();
        let result = check_controller_result(topic.error_code, &topic.error_message);
        let action = format_args!("setting up topic {name}");
        (name, result.map_err(|error| error.context(action).with_acl_hint("AlterConfigs")))
    });
    Ok(in_order(changes.iter().map(|(topic, _)| topic.as_str()), found))
}

pub(super) fn delete(pool: &Pool, topics: &[TopicName]) -> Result<Vec<Result<(), Error>>, Error> {
    let request = DeleteTopicsRequest::default().with_topic_names(topics.iter().map(wire_name).collect());
    let response = send_to_controller(pool, request.with_timeout_ms(CONTROLLER_TIMEOUT_MS))?;
    let found = response.responses.iter().filter_map(|topic| {
        let name = topic.name.as_ref()?.as_str();
        let explain = |error: Error| error.context(format_args!("deleting topic {name}")).with_acl_hint("Delete");
        Some((name, check_code(topic.error_code).map_err(explain)))
    });
    Ok(in_order(topics.iter().map(TopicName::as_str), found))
}

/// Sends a request to the controller.
pub(super) fn send_to_controller<R: Versioned + Clone>(pool: &Pool, request: R) -> Result<R::Response, Error> {
    pool.request(Some(&controller(pool)?), |_| request.clone(), deadline_after(CHANGE_TIMEOUT))
}

/// Returns the broker that the metadata reports as the controller. With KRaft, that is an arbitrary broker, which
/// forwards changes. librdkafka's mock cluster names none of its brokers, so the first one is used.
fn controller(pool: &Pool) -> Result<Broker, Error> {
    let id = cluster(pool)?.controller_id;
    let brokers = pool.brokers();
    brokers.get(&id.0).or(brokers.values().next()).cloned().ok_or_else(omitted_error)
}

fn check_controller_result(code: i16, message: &Option<StrBytes>) -> Result<(), Error> {
    // MSK Express refuses settings with INVALID_REQUEST.
    let refusals = [PolicyViolation, InvalidPartitions, InvalidReplicationFactor, InvalidRequest];
    let is_invalid = refusals.iter().any(|refusal| refusal.code() == code);
    check_code_and_message(code, message)
        .map_err(|error| if is_invalid { Error { kind: ErrorKind::InvalidConfig, ..error } } else { error })
}
