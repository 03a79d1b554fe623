//! Applies the limits of a profile to requests and responses.

use kafka_protocol::ResponseError::UnsupportedForMessageFormat;
use kafka_protocol::messages::create_topics_response::CreatableTopicResult;
use kafka_protocol::messages::incremental_alter_configs_response::AlterConfigsResourceResponse;
use kafka_protocol::messages::{
    CreateTopicsRequest, DescribeConfigsRequest, DescribeConfigsResponse, IncrementalAlterConfigsRequest,
    OffsetCommitRequest, ProduceRequest,
};
use kafka_protocol::protocol::StrBytes;

use super::{BrokerConfigs, Numbers, Operation, Profile, Proxy, messages};

// Kafka's codes in `ConfigResource.Type`.
const TOPIC: i8 = 2;
const BROKER: i8 = 4;

impl Proxy {
    /// A proxy that makes the broker look like a service.
    pub fn with_profile(broker: &str, profile: Profile) -> Self {
        let proxy = Self::to(broker);
        proxy.limit_versions(profile.versions);
        proxy.on_response::<DescribeConfigsRequest>(move |response, _| profile.hide_broker_configs(response));
        proxy.on_request(move |request: &mut OffsetCommitRequest| profile.limit_metadata(request));
        proxy.intercept(
            move |request: &mut CreateTopicsRequest, _| profile.take_refused_topics(request),
            |response, refused| response.topics.extend(refused),
        );
        proxy.intercept(
            move |request: &mut IncrementalAlterConfigsRequest, _| profile.take_refused_changes(request),
            |response, refused| response.responses.extend(refused),
        );
        if !profile.refused_codecs.is_empty() {
            let code = UnsupportedForMessageFormat.code();
            let mut refuse = move |batch: Numbers| profile.refused_codecs.contains(&batch.codec).then_some(code);
            proxy.intercept(
                move |request: &mut ProduceRequest, _| messages::take_refused(request, &mut refuse),
                |response, refused| response.responses.extend(refused),
            );
        }
        proxy
    }
}

impl Profile {
    fn hide_broker_configs(&self, response: &mut DescribeConfigsResponse) {
        for result in response.results.iter_mut().filter(|result| result.resource_type == BROKER) {
            match self.broker_configs {
                BrokerConfigs::All => {}
                BrokerConfigs::Only(shown) => result.configs.retain(|config| shown.contains(&config.name.as_str())),
                BrokerConfigs::Refused(error) => {
                    result.error_code = error.code();
                    result.configs.clear();
                }
            }
        }
    }

    /// Makes metadata above the limit so long that the broker itself refuses it.
    fn limit_metadata(&self, request: &mut OffsetCommitRequest) {
        let partitions = request.topics.iter_mut().flat_map(|topic| &mut topic.partitions);
        for metadata in partitions.filter_map(|partition| partition.committed_metadata.as_mut()) {
            if metadata.len() > self.offset_metadata_bytes_max {
                *metadata = StrBytes::from_string("x".repeat(Self::KAFKA.offset_metadata_bytes_max + 1));
            }
        }
    }

    /// Takes the refused topics out of a request, and returns the responses to them.
    fn take_refused_topics(&self, request: &mut CreateTopicsRequest) -> Vec<CreatableTopicResult> {
        let mut refused = Vec::new();
        request.topics.retain(|topic| {
            let message = match self.replication_factor {
                Some(only) if ![-1, only].contains(&topic.replication_factor) => {
                    Some(StrBytes::from_string(format!("the replication factor must be {only}")))
                }
                _ => {
                    topic.configs.iter().find_map(|set| self.refusal(Operation::Create, &set.name, set.value.as_ref()?))
                }
            };
            let Some(message) = message else { return true };
            let result = CreatableTopicResult::default().with_name(topic.name.clone());
            refused.push(result.with_error_code(self.config_error.code()).with_error_message(Some(message)));
            false
        });
        refused
    }

    /// The same for changes of settings.
    fn take_refused_changes(&self, request: &mut IncrementalAlterConfigsRequest) -> Vec<AlterConfigsResourceResponse> {
        let mut refused = Vec::new();
        request.resources.retain(|resource| {
            if resource.resource_type != TOPIC {
                return true;
            }
            let message =
                resource.configs.iter().find_map(|set| self.refusal(Operation::Alter, &set.name, set.value.as_ref()?));
            let Some(message) = message else { return true };
            let result = AlterConfigsResourceResponse::default()
                .with_resource_type(TOPIC)
                .with_resource_name(resource.resource_name.clone());
            refused.push(result.with_error_code(self.config_error.code()).with_error_message(Some(message)));
            false
        });
        refused
    }

    /// The message does not name the limit, because clients cannot rely on a service's words.
    fn refusal(&self, operation: Operation, key: &str, value: &str) -> Option<StrBytes> {
        if self.allows(operation, key, value) {
            return None;
        }
        Some(StrBytes::from_string(format!("the service does not allow {key}={value}")))
    }
}
