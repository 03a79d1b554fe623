//! The ACLs and SCRAM users of a cluster.

use std::collections::BTreeMap;
use std::fmt;

/// The name for all resources, and the address of all hosts.
pub const WILDCARD: &str = "*";
/// The principal for all users.
pub const WILDCARD_PRINCIPAL: &str = "User:*";

/// The names of Kafka's `AclOperation`, indexed by their code.
pub const OPERATIONS: [&str; 16] = [
    "Unknown",
    "Any",
    "All",
    "Read",
    "Write",
    "Create",
    "Delete",
    "Alter",
    "Describe",
    "ClusterAction",
    "DescribeConfigs",
    "AlterConfigs",
    "IdempotentWrite",
    "CreateTokens",
    "DescribeTokens",
    "TwoPhaseCommit",
];

/// The code of the operation `Write`.
pub const WRITE: i8 = 4;

/// An entry of an access control list.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub struct Acl {
    pub resource: Resource,
    /// A name, `*` for all names, or a prefix.
    pub name: String,
    pub is_prefix: bool,
    pub principal: String,
    pub host: String,
    /// The code of the `AclOperation`.
    pub operation: i8,
    /// True for the permission type ALLOW, false for DENY.
    pub allows: bool,
}

/// The resource types that applications use, with the codes of Kafka's `ResourceType`.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum Resource {
    Topic = 2,
    Group = 3,
    TransactionalId = 5,
}

/// A user with credentials for one SCRAM mechanism.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub struct ScramUser {
    pub name: String,
    /// The code of Kafka's `ScramMechanism`.
    pub mechanism: i8,
}

/// ACLs by name.
pub struct AclIndex<'a>(BTreeMap<&'a str, Vec<&'a Acl>>);

impl<'a> AclIndex<'a> {
    pub fn of(acls: impl IntoIterator<Item = &'a Acl>) -> Self {
        let mut by_name = BTreeMap::<_, Vec<_>>::new();
        acls.into_iter().for_each(|acl| by_name.entry(acl.name.as_str()).or_default().push(acl));
        Self(by_name)
    }

    /// Whether one of the ACLs has the whole effect of this one.
    pub fn covers(&self, acl: &Acl) -> bool {
        self.applying_to(acl.resource, &acl.name).any(|other| other.covers(acl))
    }

    /// The ACLs that apply to one resource: by its name, by a prefix, or as a wildcard.
    pub fn applying_to(&self, resource: Resource, name: &str) -> impl Iterator<Item = &'a Acl> {
        let prefixes = (1..=name.len()).filter_map(|length| name.get(..length));
        let named = prefixes.chain([WILDCARD]).filter_map(|pattern| self.0.get(pattern)).flatten();
        named.copied().filter(move |acl| acl.resource == resource && acl.applies_to(name))
    }
}

impl Acl {
    /// Denies one principal `Write` on one topic, from all hosts.
    pub fn write_denial(topic: &str, principal: &str) -> Self {
        Self {
            resource: Resource::Topic,
            name: topic.to_owned(),
            is_prefix: false,
            principal: principal.to_owned(),
            host: WILDCARD.to_owned(),
            operation: WRITE,
            allows: false,
        }
    }

    /// Whether it has the form of `write_denial`.
    pub fn is_write_denial(&self) -> bool {
        let is_for_one_topic = self.resource == Resource::Topic && !self.is_prefix;
        is_for_one_topic && !self.allows && self.operation == WRITE && self.host == WILDCARD
    }

    pub fn allows_write(&self) -> bool {
        self.allows && matches!(self.operation_name(), "Write" | "All")
    }

    /// Whether it applies to the resource with this name.
    pub fn applies_to(&self, name: &str) -> bool {
        if self.is_prefix { name.starts_with(&self.name) } else { self.name == name || self.name == WILDCARD }
    }

    /// Whether this ACL allows or denies everything that `other` does.
    pub fn covers(&self, other: &Self) -> bool {
        let is_literal = |acl: &Self| !acl.is_prefix && acl.name != WILDCARD;
        let has_operation = match (self.operation_name(), other.operation_name()) {
            ("All", _) => true,
            ("Read" | "Write" | "Delete" | "Alter", "Describe") | ("AlterConfigs", "DescribeConfigs") => self.allows,
            _ => self.operation == other.operation,
        };
        (self.resource, self.allows) == (other.resource, other.allows)
            && self.applies_to(&other.name)
            && (is_literal(other) || !is_literal(self))
            && (self.principal == other.principal || self.principal == WILDCARD_PRINCIPAL)
            && (self.host == other.host || self.host == WILDCARD)
            && has_operation
    }

    pub fn operation_name(&self) -> &'static str {
        usize::try_from(self.operation).ok().and_then(|code| OPERATIONS.get(code)).unwrap_or(&OPERATIONS[0])
    }
}

impl fmt::Display for Acl {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { name, principal, host, .. } = self;
        let resource = match self.resource {
            Resource::Topic => "topic",
            Resource::Group => "group",
            Resource::TransactionalId => "transactional id",
        };
        let verb = if self.allows { "allow" } else { "deny" };
        let prefix = if self.is_prefix { " prefix" } else { "" };
        write!(f, "{verb} {principal} {} on {resource}{prefix} {name}", self.operation_name())?;
        if host == WILDCARD { Ok(()) } else { write!(f, " from host {host}") }
    }
}

impl fmt::Display for ScramUser {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.mechanism {
            1 => write!(f, "user {} with SCRAM-SHA-256", self.name),
            2 => write!(f, "user {} with SCRAM-SHA-512", self.name),
            other => write!(f, "user {} with SCRAM mechanism {other}", self.name),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_acl_covers_those_with_a_smaller_effect() {
        let name = "t".to_owned();
        let principal = "User:a".to_owned();
        let host = "h".to_owned();
        let read =
            Acl { resource: Resource::Topic, name, is_prefix: false, principal, host, operation: 3, allows: true };
        assert_eq!(read.to_string(), "allow User:a Read on topic t from host h");
        let describe = Acl { operation: 8, ..read.clone() };
        for wider in [
            read.clone(),
            Acl { operation: 2, ..describe.clone() },
            Acl { is_prefix: true, ..describe.clone() },
            Acl { name: WILDCARD.to_owned(), ..describe.clone() },
            Acl { host: WILDCARD.to_owned(), ..describe.clone() },
            Acl { principal: WILDCARD_PRINCIPAL.to_owned(), ..describe.clone() },
        ] {
            assert!(wider.covers(&describe) && !describe.covers(&wider), "{wider}");
        }
        let denied = |acl: &Acl| Acl { allows: false, ..acl.clone() };
        assert!(!denied(&read).covers(&denied(&describe)) && !denied(&read).covers(&read));
    }
}
