//! Reads, adds and removes ACLs, and lists SCRAM users.

use std::collections::BTreeSet;
use std::ops::RangeInclusive;

use kafka_protocol::messages::create_acls_request::AclCreation;
use kafka_protocol::messages::delete_acls_request::DeleteAclsFilter;
use kafka_protocol::messages::{
    CreateAclsRequest, DeleteAclsRequest, DescribeAclsRequest, DescribeUserScramCredentialsRequest,
};

use super::answers::{READ_TIMEOUT, after, check, left_out};
use super::pool::Pool;
use super::topics::change;
use crate::client::acl::{Acl, Resource, ScramUser};
use crate::error::Error;
use crate::wire::messages::Versioned;

// Kafka's numbers in `ResourceType`, `PatternType`, `AclOperation` and `AclPermissionType`.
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
    const USED: RangeInclusive<i16> = 1..=2;
}
impl Versioned for CreateAclsRequest {
    const USED: RangeInclusive<i16> = 1..=2;
}
impl Versioned for DeleteAclsRequest {
    const USED: RangeInclusive<i16> = 1..=2;
}
impl Versioned for DescribeUserScramCredentialsRequest {
    const USED: RangeInclusive<i16> = 0..=0;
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
    let answer = pool.ask(None, |_| request.clone(), after(READ_TIMEOUT))?;
    if answer.error_code == SECURITY_DISABLED {
        return Ok(None);
    }
    check(answer.error_code)?;
    let mut acls = BTreeSet::new();
    for found in &answer.resources {
        let kinds = [Resource::Topic, Resource::Group, Resource::TransactionalId];
        let Some(resource) = kinds.into_iter().find(|kind| *kind as i8 == found.resource_type) else { continue };
        acls.extend(found.acls.iter().map(|acl| Acl {
            resource,
            name: found.resource_name.to_string(),
            is_prefix: found.pattern_type == PREFIXED,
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
    complete(change(pool, request)?.results, acls)?.iter().try_for_each(|result| check(result.error_code))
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
    complete(change(pool, request)?.filter_results, acls)?.iter().try_for_each(|result| {
        check(result.error_code)?;
        result.matching_acls.iter().try_for_each(|acl| check(acl.error_code))
    })
}

/// The results, if there is one for each ACL.
fn complete<T>(results: Vec<T>, acls: &[Acl]) -> Result<Vec<T>, Error> {
    if results.len() == acls.len() { Ok(results) } else { Err(left_out()) }
}

/// The users with SCRAM credentials.
pub(super) fn users(pool: &Pool) -> Result<BTreeSet<ScramUser>, Error> {
    let request = |_| DescribeUserScramCredentialsRequest::default().with_users(None);
    let answer = pool.ask(None, request, after(READ_TIMEOUT))?;
    check(answer.error_code)?;
    let mut users = BTreeSet::new();
    for found in answer.results.iter().filter(|found| found.error_code != RESOURCE_NOT_FOUND) {
        check(found.error_code)?;
        let mechanisms = found.credential_infos.iter().map(|credential| credential.mechanism);
        users.extend(mechanisms.map(|mechanism| ScramUser { name: found.user.to_string(), mechanism }));
    }
    Ok(users)
}
