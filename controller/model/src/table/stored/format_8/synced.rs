//! The topic settings and ACLs that the fleet has given its clusters.

use std::sync::Arc;

use kafka_core::client::acl::{Acl, Resource};
use prost::Message;
use proto::store as m;

use super::message::{Stored, choices, damaged, enumerations, messages, required};
use crate::table::stored::Item;
use crate::table::types::fence::{Fence, FencedTopic};
use crate::table::types::format::Unreadable;
use crate::table::types::synced::{AddedAcl, ConfigBaseline, SyncChange, Synced, Translations};

messages! {
    Synced as Synced { configs, acls, groups, translations };
    Translations as Translations { offsets, is_in_use, at_target };
    ConfigBaseline as ConfigBaseline { copied, pending, expired_before_ms };
    AddedAcl as AddedAcl { acl, source_name, source_is_prefix };
    Acl as Acl { resource, name, is_prefix, principal, host, operation, allows };
    FencedTopic as FencedTopic { topic, principals, is_confirmed };
}

enumerations! {
    Resource { Topic, Group, TransactionalId }
}

choices! {
    SyncChange as SyncChange { change: sync_change::Change }
    flags {}
    values { AddAcl, ForgetAcl, FollowGroup, ForgetGroup, ForgetTranslations }
    fields { SetBaseline as ConfigGroup { baseline, topics }, SetTranslations as GroupTranslations { group, translations } }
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

impl Stored<Vec<m::FencedTopic>> for Arc<Fence> {
    fn store(&self) -> Vec<m::FencedTopic> {
        self.topics().values().map(Stored::store).collect()
    }

    fn load(topics: Vec<m::FencedTopic>) -> Result<Self, Unreadable> {
        let mut fence = Fence::default();
        for topic in topics {
            fence.set(Stored::load(topic)?);
        }
        Ok(Self::new(fence))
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

impl Item for FencedTopic {
    fn stored_len(&self) -> usize {
        let message: m::FencedTopic = self.store();
        message.encoded_len()
    }
}
