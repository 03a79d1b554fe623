//! Creates users, and creates and lists ACLs. Kafka's tools would start a JVM for each.

use std::collections::BTreeSet;

use bytes::Bytes;
use kafka_protocol::messages::alter_user_scram_credentials_request::ScramCredentialUpsertion;
use kafka_protocol::messages::create_acls_request::AclCreation;
use kafka_protocol::messages::{AlterUserScramCredentialsRequest, CreateAclsRequest, DescribeAclsRequest};
use openssl::hash::MessageDigest;
use openssl::pkcs5::pbkdf2_hmac;

use super::{SocketClient, first_error, text};
use crate::simulated;

const SCRAM_SHA_256: i8 = 1;
/// The fewest that Kafka accepts.
const ITERATIONS: usize = 4096;
const LITERAL: i8 = 3;
const PREFIXED: i8 = 4;
const DENY: i8 = 2;
const ALLOW: i8 = 3;
const ANY: i8 = 1;

/// With the codes of Kafka's `ResourceType`.
#[derive(Clone, Copy, Debug)]
pub enum Resource {
    Topic = 2,
    Group = 3,
    Cluster = 4,
    TransactionalId = 5,
}

/// With the codes of Kafka's `AclOperation`.
#[derive(Clone, Copy, Debug)]
pub enum Operation {
    All = 2,
    Read = 3,
    Write = 4,
    Create = 5,
    Delete = 6,
    Alter = 7,
    Describe = 8,
    DescribeConfigs = 10,
    AlterConfigs = 11,
}

/// An ACL for all hosts, with the codes of Kafka's `ResourceType` and `AclOperation`.
#[derive(Clone, Debug)]
pub struct AclEntry {
    pub resource: i8,
    pub name: String,
    pub is_prefix: bool,
    pub principal: String,
    pub operation: i8,
    pub allows: bool,
}

impl SocketClient {
    /// For the mechanism SCRAM-SHA-256.
    pub fn create_user(&self, user: &str, password: &str) {
        let salt = Bytes::copy_from_slice(user.as_bytes());
        let mut salted = vec![0; MessageDigest::sha256().size()];
        pbkdf2_hmac(password.as_bytes(), &salt, ITERATIONS, MessageDigest::sha256(), &mut salted)
            .expect("derive a key");
        let credential = ScramCredentialUpsertion::default()
            .with_name(text(user))
            .with_mechanism(SCRAM_SHA_256)
            .with_iterations(ITERATIONS as i32)
            .with_salt(salt)
            .with_salted_password(salted.into());
        let request = AlterUserScramCredentialsRequest::default().with_upsertions(vec![credential]);
        self.call(0, &request, |response| response.results[0].error_code);
    }

    /// A name that ends with `*` is a prefix.
    pub fn allow(&self, user: &str, operations: &[Operation], resource: Resource, names: &[&str]) {
        self.add_acls(ALLOW, user, operations, resource, names);
    }

    pub fn deny_write(&self, user: &str, topic: &str) {
        self.add_acls(DENY, user, &[Operation::Write], Resource::Topic, &[topic]);
    }

    pub fn deny_read(&self, user: &str, topic: &str) {
        self.add_acls(DENY, user, &[Operation::Read], Resource::Topic, &[topic]);
    }

    pub fn topic_acls(&self, prefix: &str) -> BTreeSet<String> {
        self.acls(Resource::Topic, prefix)
    }

    /// The ACLs whose names begin with this prefix, such as `deny User:shop Write orders`, as this broker knows them.
    pub fn acls(&self, resource: Resource, prefix: &str) -> BTreeSet<String> {
        let acls =
            simulated::current().map_or_else(|| self.describe_acls(), |simulation| simulation.acls(&self.address));
        let line = |AclEntry { name, is_prefix, principal, operation, allows, .. }: AclEntry| {
            let verb = if allows { "allow" } else { "deny" };
            let named = [Operation::Read, Operation::Write].into_iter().find(|known| *known as i8 == operation);
            let operation = named.map_or_else(|| operation.to_string(), |known| format!("{known:?}"));
            format!("{verb} {principal} {operation} {name}{}", if is_prefix { "*" } else { "" })
        };
        acls.into_iter()
            .filter(|acl| acl.resource == resource as i8 && acl.name.starts_with(prefix))
            .map(line)
            .collect()
    }

    fn describe_acls(&self) -> Vec<AclEntry> {
        let request = DescribeAclsRequest::default()
            .with_resource_type_filter(ANY)
            .with_resource_name_filter(None)
            .with_pattern_type_filter(ANY)
            .with_principal_filter(None)
            .with_host_filter(None)
            .with_operation(ANY)
            .with_permission_type(ANY);
        let mut entries = Vec::new();
        for resource in self.call(2, &request, |response| response.error_code).resources {
            entries.extend(resource.acls.iter().map(|acl| AclEntry {
                resource: resource.resource_type,
                name: resource.resource_name.to_string(),
                is_prefix: resource.pattern_type == PREFIXED,
                principal: acl.principal.to_string(),
                operation: acl.operation,
                allows: acl.permission_type == ALLOW,
            }));
        }
        entries
    }

    fn add_acls(&self, permission: i8, user: &str, operations: &[Operation], resource: Resource, names: &[&str]) {
        let entry = |name: &str, operation: Operation| AclEntry {
            resource: resource as i8,
            name: name.trim_end_matches('*').to_owned(),
            is_prefix: name.ends_with('*'),
            principal: format!("User:{user}"),
            operation: operation as i8,
            allows: permission == ALLOW,
        };
        let entries =
            Vec::from_iter(names.iter().flat_map(|name| operations.iter().map(|operation| entry(name, *operation))));
        if let Some(simulation) = simulated::current() {
            return simulation.add_acls(&self.address, &entries);
        }
        let creation = |entry: &AclEntry| {
            AclCreation::default()
                .with_resource_type(entry.resource)
                .with_resource_name(text(&entry.name))
                .with_resource_pattern_type(if entry.is_prefix { PREFIXED } else { LITERAL })
                .with_principal(text(&entry.principal))
                .with_host(text("*"))
                .with_operation(entry.operation)
                .with_permission_type(permission)
        };
        let request = CreateAclsRequest::default().with_creations(entries.iter().map(creation).collect());
        self.call(2, &request, |response| first_error(response.results.iter().map(|result| result.error_code)));
    }
}
