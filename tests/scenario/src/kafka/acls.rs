//! The ACLs of a cluster in memory. They decide only whether a producer of the test may write; the fleet may do everything.

use kafka_core::client::acl::{Acl, AclIndex, Resource, WILDCARD};
use kafka_core::client::admin::{AccessWithoutAcls, ClusterAdmin};
use kafka_core::fake::{FakeAdmin, FakeCluster};
use replisome_tests::socket_client::AclEntry;

use super::listener;

/// Leaves out those of the cluster itself, which the product never reads.
pub fn add_acls(bootstrap: &str, entries: &[AclEntry]) {
    let convert = |entry: &AclEntry| {
        let AclEntry { resource, name, is_prefix, principal, operation, allows } = entry.clone();
        let resource = [Resource::Topic, Resource::Group, Resource::TransactionalId]
            .into_iter()
            .find(|it| *it as i8 == resource)?;
        Some(Acl { resource, name, is_prefix, principal, host: WILDCARD.to_owned(), operation, allows })
    };
    let admin = FakeAdmin::new(listener(bootstrap).cluster.clone());
    admin.add_acls(&Vec::from_iter(entries.iter().filter_map(convert))).expect("the cluster has an authorizer");
}

pub fn acls(bootstrap: &str) -> Vec<AclEntry> {
    let convert = |Acl { resource, name, is_prefix, principal, operation, allows, .. }| AclEntry {
        resource: resource as i8,
        name,
        is_prefix,
        principal,
        operation,
        allows,
    };
    listener(bootstrap).cluster.acls().into_iter().map(convert).collect()
}

/// The decision of Kafka's `StandardAuthorizer`.
pub(super) fn may_write(cluster: &FakeCluster, user: &str, topic: &str) -> bool {
    let acls = cluster.acls();
    let index = AclIndex::of(&acls);
    if index.applying_to(Resource::Topic, topic).next().is_none() {
        return FakeAdmin::new(cluster.clone()).access_without_acls() == Ok(AccessWithoutAcls::Open);
    }
    let denial = Acl::write_denial(topic, &format!("User:{user}"));
    !index.covers(&denial) && index.covers(&Acl { allows: true, ..denial })
}
