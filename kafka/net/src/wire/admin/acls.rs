//! Reads, adds and removes ACLs, and lists SCRAM users.

use std::collections::BTreeSet;
use std::ops::RangeInclusive;

use kafka_core::client::acl::{Acl, Resource, ScramUser};
use kafka_core::error::Error;
use kafka_protocol::messages::create_acls_request::AclCreation;
use kafka_protocol::messages::delete_acls_request::DeleteAclsFilter;
use kafka_protocol::messages::{
    CreateAclsRequest, DeleteAclsRequest, DescribeAclsRequest, DescribeUserScramCredentialsRequest,
};

use super::pool::Pool;
use super::responses::{READ_TIMEOUT, check_code, deadline_after, omitted_error};
use super::topics::send_to_controller;
use crate::wire::messages::Versioned;

// Kafka's codes in `ResourceType`, `PatternType`, `AclOperation` and `AclPermissionType`.
const ANY: i8 = 1;
const LITERAL: i8 = 3;
const PREFIXED: i8 = 4;
const DENY: i8 = 2;
const ALLOW: i8 = 3;

/// The error of a cluster without an authorizer.
const SECURITY_DISABLED: i16 = 54;
/// The error for a user that was removed meanwhile.
const RESOURCE_NOT_FOUND: i16 = 91;

impl Versioned for DescribeAclsRequest {
    const SUPPORTED_VERSIONS: RangeInclusive<i16> = 1..=2;
}
impl Versioned for CreateAclsRequest {
    const SUPPORTED_VERSIONS: RangeInclusive<i16> = 1..=2;
}
impl Versioned for DeleteAclsRequest {
    const SUPPORTED_VERSIONS: RangeInclusive<i16> = 1..=2;
}
impl Versioned for DescribeUserScramCredentialsRequest {
    const SUPPORTED_VERSIONS: RangeInclusive<i16> = 0..=0;
}

/// The ACLs of the cluster. `None` if it has no authorizer.
pub(super) fn read(pool: &Pool) -> Result<Option<BTreeSet<Acl>>, Error> {
    let request = DescribeAclsRequest::default()
        .with_resource_type_filter(ANY)
        .with_resource_name_filter(None)
        .with_pattern_type_filter(ANY)
        .with_principal_filter(None)
        .with_host_filter(None)
        .with_operation(ANY)
        .with_permission_type(ANY);
    let response = pool.request(None, |_| request.clone(), deadline_after(READ_TIMEOUT))?;
    if response.error_code == SECURITY_DISABLED {
        return Ok(None);
    }
    check_code(response.error_code)?;
    let mut acls = BTreeSet::new();
    for entry in &response.resources {
        let kinds = [Resource::Topic, Resource::Group, Resource::TransactionalId];
        let Some(resource) = kinds.into_iter().find(|kind| *kind as i8 == entry.resource_type) else { continue };
        acls.extend(entry.acls.iter().map(|acl| Acl {
            resource,
            name: entry.resource_name.to_string(),
            is_prefix: entry.pattern_type == PREFIXED,
            principal: acl.principal.to_string(),
            host: acl.host.to_string(),
            operation: acl.operation,
            allows: acl.permission_type == ALLOW,
        }));
    }
    Ok(Some(acls))
}

/// Adds ACLs. After an error, some of them may exist.
pub(super) fn add(pool: &Pool, acls: &[Acl]) -> Result<(), Error> {
    let creation = |acl: &Acl| {
        AclCreation::default()
            .with_resource_type(acl.resource as i8)
            .with_resource_name(acl.name.clone().into())
            .with_resource_pattern_type(if acl.is_prefix { PREFIXED } else { LITERAL })
            .with_principal(acl.principal.clone().into())
            .with_host(acl.host.clone().into())
            .with_operation(acl.operation)
            .with_permission_type(if acl.allows { ALLOW } else { DENY })
    };
    let request = CreateAclsRequest::default().with_creations(acls.iter().map(creation).collect());
    expect_one_per_acl(send_to_controller(pool, request)?.results, acls)?
        .iter()
        .try_for_each(|result| check_code(result.error_code))
}

/// Removes ACLs. Each filter names all fields, so it matches no other ACL. After an error, some of them may be gone.
pub(super) fn remove(pool: &Pool, acls: &[Acl]) -> Result<(), Error> {
    let filter = |acl: &Acl| {
        DeleteAclsFilter::default()
            .with_resource_type_filter(acl.resource as i8)
            .with_resource_name_filter(Some(acl.name.clone().into()))
            .with_pattern_type_filter(if acl.is_prefix { PREFIXED } else { LITERAL })
            .with_principal_filter(Some(acl.principal.clone().into()))
            .with_host_filter(Some(acl.host.clone().into()))
            .with_operation(acl.operation)
            .with_permission_type(if acl.allows { ALLOW } else { DENY })
    };
    let request = DeleteAclsRequest::default().with_filters(acls.iter().map(filter).collect());
    expect_one_per_acl(send_to_controller(pool, request)?.filter_results, acls)?.iter().try_for_each(|result| {
        check_code(result.error_code)?;
        result.matching_acls.iter().try_for_each(|acl| check_code(acl.error_code))
    })
}

/// The results, if there is one for each ACL.
fn expect_one_per_acl<T>(results: Vec<T>, acls: &[Acl]) -> Result<Vec<T>, Error> {
    if results.len() == acls.len() { Ok(results) } else { Err(omitted_error()) }
}

/// The users with SCRAM credentials.
pub(super) fn users(pool: &Pool) -> Result<BTreeSet<ScramUser>, Error> {
    // Null also means all users, but a broker then fails to build its denial, and never responds.
    let request = |_| DescribeUserScramCredentialsRequest::default().with_users(Some(Vec::new()));
    let response = pool.request(None, request, deadline_after(READ_TIMEOUT))?;
    check_code(response.error_code)?;
    let mut users = BTreeSet::new();
    for entry in response.results.iter().filter(|entry| entry.error_code != RESOURCE_NOT_FOUND) {
        check_code(entry.error_code)?;
        let mechanisms = entry.credential_infos.iter().map(|credential| credential.mechanism);
        users.extend(mechanisms.map(|mechanism| ScramUser { name: entry.user.to_string(), mechanism }));
    }
    Ok(users)
}
