//! The topic settings and ACLs that a route has given its target.

use std::sync::Arc;

use kafka_core::client::acl::{Acl, Resource};
use prost::Message;
use proto::store as m;

use super::message::{Stored, choices, damaged, enumerations, messages, required};
use crate::table::stored::frozen::Item;
use crate::table::types::format::Unreadable;
use crate::table::types::synced::{AddedAcl, ConfigBaseline, SyncChange, Synced};

messages! {
    Synced as Synced { configs, acls };
    ConfigBaseline as ConfigBaseline { copied, pending };
    AddedAcl as AddedAcl { acl, source_name, source_is_prefix };
    Acl as Acl { resource, name, is_prefix, principal, host, operation, allows };
}

enumerations! {
    Resource { Topic, Group, TransactionalId }
}

choices! {
    SyncChange as SyncChange { change: sync_change::Change }
    flags {}
    values { AddAcl, ForgetAcl }
    fields { SetBaseline as ConfigGroup { baseline, topics } }
}

/// An empty value takes no bytes, as in the formats that lack it.
impl Stored<Option<m::Synced>> for Arc<Synced> {
    fn store(&self) -> Option<m::Synced> {
        (**self != Synced::default()).then(|| Synced::store(self))
    }

    fn load(message: Option<m::Synced>) -> Result<Self, Unreadable> {
        Synced::load(message.unwrap_or_default()).map(Arc::new)
    }
}

impl Stored<i32> for i8 {
    fn store(&self) -> i32 {
        (*self).into()
    }

    fn load(number: i32) -> Result<Self, Unreadable> {
        Self::try_from(number).map_err(damaged)
    }
}

impl Item for SyncChange {
    fn stored_len(&self) -> usize {
        let message: m::SyncChange = self.store();
        message.encoded_len()
    }
}
