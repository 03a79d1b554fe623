//! Reads and adds the ACLs of topics. Any broker answers these requests. Calls block.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;
use std::time::Duration;

use kafka_protocol::messages::create_acls_request::AclCreation;
use kafka_protocol::messages::{CreateAclsRequest, DescribeAclsRequest};

use super::link::Link;
use super::messages::Versioned;
use super::settings::Settings;
use super::within;
use crate::admin::TopicAcl;
use crate::error::Error;
use crate::ffi::code::{Code, Failure};
use crate::librdkafka::error_kind;

// Kafka's numbers in `ResourceType`, `PatternType`, `AclOperation` and `AclPermissionType`.
const ANY: i8 = 1;
const TOPIC: i8 = 2;
const LITERAL: i8 = 3;
const PREFIXED: i8 = 4;
const DENY: i8 = 2;
const ALLOW: i8 = 3;

impl Versioned for DescribeAclsRequest {
    const USED: RangeInclusive<i16> = 1..=2;
}
impl Versioned for CreateAclsRequest {
    const USED: RangeInclusive<i16> = 1..=2;
}

/// The ACLs of all topics of a cluster with these properties.
pub fn read(values: &BTreeMap<String, String>, wait: Duration) -> Result<Vec<TopicAcl>, Error> {
    let request = DescribeAclsRequest::default()
        .with_resource_type_filter(TOPIC)
        .with_resource_name_filter(None)
        .with_pattern_type_filter(ANY)
        .with_principal_filter(None)
        .with_host_filter(None)
        .with_operation(ANY)
        .with_permission_type(ANY);
    let answer = ask(values, &request, wait)?;
    check(answer.error_code)?;
    let acls = answer.resources.iter().flat_map(|resource| {
        resource.acls.iter().map(|acl| TopicAcl {
            name: resource.resource_name.to_string(),
            is_prefix: resource.pattern_type == PREFIXED,
            principal: acl.principal.to_string(),
            host: acl.host.to_string(),
            operation: acl.operation,
            allows: acl.permission_type == ALLOW,
        })
    });
    Ok(acls.collect())
}

/// Adds ACLs. After an error, some of them may exist.
pub fn add(values: &BTreeMap<String, String>, acls: &[TopicAcl], wait: Duration) -> Result<(), Error> {
    let creation = |acl: &TopicAcl| {
        AclCreation::default()
            .with_resource_type(TOPIC)
            .with_resource_name(acl.name.clone().into())
            .with_resource_pattern_type(if acl.is_prefix { PREFIXED } else { LITERAL })
            .with_principal(acl.principal.clone().into())
            .with_host(acl.host.clone().into())
            .with_operation(acl.operation)
            .with_permission_type(if acl.allows { ALLOW } else { DENY })
    };
    let request = CreateAclsRequest::default().with_creations(acls.iter().map(creation).collect());
    ask(values, &request, wait)?.results.iter().try_for_each(|result| check(result.error_code))
}

fn ask<R: Versioned>(values: &BTreeMap<String, String>, request: &R, wait: Duration) -> Result<R::Response, Error> {
    let settings = Settings::read(values)?;
    within(wait, async { Link::to_any(&settings).await?.ask(request, &settings).await })
}

fn check(code: i16) -> Result<(), Error> {
    Failure::check(Code(code.into())).map_err(|failure| Error::new(error_kind(failure.code), failure.text))
}
