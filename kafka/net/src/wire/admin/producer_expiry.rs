//! Reads after what time brokers expire a producer id. Each broker has its own value, and only the broker itself can
//! report it.

use std::time::Duration;

use kafka_core::error::Error;
use kafka_protocol::messages::describe_configs_request::DescribeConfigsResource;
use kafka_protocol::messages::{DescribeConfigsRequest, DescribeConfigsResponse};

use super::pool::Pool;
use super::responses::{check_code_and_message, deadline_after, omitted_error, str_bytes};
use super::topics::{self, BROKER};

/// Before Kafka 3.4 (KIP-854), the second setting applied to all producers.
const CONFIG_KEYS: [&str; 2] = ["producer.id.expiration.ms", "transactional.id.expiration.ms"];
/// The timeout is short because offset commits wait for these requests, which also go to brokers that the commits do
/// not need.
const TIMEOUT: Duration = Duration::from_secs(2);

/// The shortest expiry of all brokers. `None` if a broker does not report its value.
pub(super) fn shortest(pool: &Pool) -> Result<Option<Duration>, Error> {
    topics::cluster(pool)?;
    let brokers = pool.brokers();
    let calls = brokers.values().map(|broker| (Some(broker), move |_version| vec![request(broker.id)]));
    let mut values = Vec::new();
    for reply in pool.request_each(calls, deadline_after(TIMEOUT)) {
        values.push(expiry(&reply?.responses[0])?);
    }
    Ok(values.into_iter().min().flatten())
}

fn request(broker: i32) -> DescribeConfigsRequest {
    let resource = DescribeConfigsResource::default()
        .with_resource_type(BROKER)
        .with_resource_name(str_bytes(&broker.to_string()))
        .with_configuration_keys(Some(CONFIG_KEYS.map(str_bytes).into()));
    DescribeConfigsRequest::default().with_resources(vec![resource])
}

fn expiry(response: &DescribeConfigsResponse) -> Result<Option<Duration>, Error> {
    let result = response.results.first().ok_or_else(omitted_error)?;
    check_code_and_message(result.error_code, &result.error_message)
        .map_err(|error| error.context("describing the settings of a broker").with_acl_hint("DescribeConfigs"))?;
    let value = |key| result.configs.iter().find(|config| config.name.as_str() == key)?.value.as_deref();
    Ok(CONFIG_KEYS.into_iter().find_map(value).and_then(|value| value.parse().ok()).map(Duration::from_millis))
}
