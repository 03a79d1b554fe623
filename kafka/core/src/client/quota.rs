//! The quotas of a cluster (KIP-546).

use std::collections::BTreeMap;
use std::fmt;

/// The value of each quota.
pub type Quotas = BTreeMap<Quota, f64>;

#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub struct Quota {
    /// Whom it limits: a name for `user`, `client-id` or `ip`. `None` stands for the default of that type.
    pub entity: BTreeMap<String, Option<String>>,
    /// What it limits, such as `producer_byte_rate`.
    pub key: String,
}

impl Quota {
    pub fn user(&self) -> Option<&str> {
        self.entity.get("user")?.as_deref()
    }

    pub fn client_id(&self) -> Option<&str> {
        self.entity.get("client-id")?.as_deref()
    }
}

impl fmt::Display for Quota {
    /// `user alice, default client-id: producer_byte_rate`
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let parts = self.entity.iter().rev().map(|(entity_type, name)| match name {
            Some(name) => format!("{entity_type} {name}"),
            None => format!("default {entity_type}"),
        });
        write!(f, "{}: {}", Vec::from_iter(parts).join(", "), self.key)
    }
}
