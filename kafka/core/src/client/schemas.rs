//! Finds out which id a schema has at the target, before a record with that schema is copied.

use std::collections::BTreeSet;
use std::sync::Arc;

use bytes::Bytes;
use common::command;
use common::ids::{ClusterName, TopicName};

use crate::error::{Error, ErrorKind};
use crate::transform::{SchemaId, SchemaUse};

/// A client of the schema registries of one route. Its calls block. Those for different topics may run at once.
pub trait SchemaResolver: Send + Sync {
    /// Returns the id that the copy of a record gets, after the target's registry has confirmed its schema. Registers
    /// the schema there if that is necessary. All callers get the same id.
    ///
    /// A known id is confirmed again from time to time, and stays valid while a registry is unreachable.
    ///
    /// # Errors
    /// Why the record cannot be copied now, with the remedy.
    fn resolve(&self, topics: &TopicPair, schema: SchemaUse) -> Result<Resolved, Error>;

    /// For a key that `translate` leaves unchanged. `None` if it has a schema whose id means something else at the
    /// target, or nothing. It writes nothing.
    ///
    /// # Errors
    /// If the result is unknown.
    fn check_key(&self, topics: &TopicPair, schema: SchemaUse) -> Result<Option<Resolved>, Error>;
}

/// The ids in kept keys that need a lookup.
pub type KeyIds = Arc<BTreeSet<i32>>;

#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Resolved {
    Id(SchemaId),
    /// This key is copied unchanged, and so is each other key of the topic whose id is not one of these.
    BinaryKeys(KeyIds),
}

/// The names of a topic in both clusters.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub struct TopicPair {
    pub source: TopicName,
    pub target: TopicName,
}

/// Sends HTTP requests to one schema registry. Its calls block.
pub trait RegistryTransport: Send + Sync {
    /// It may send the request more than once.
    ///
    /// # Errors
    /// If there is no response.
    fn send(&self, method: &str, path: &str, body: Bytes) -> Result<Response, Error>;

    /// Whether its requests give way to the others of this process, if they share a rate limit.
    fn set_background(&self, _is_background: bool) {}
}

pub struct Response {
    pub status: u16,
    pub body: Bytes,
}

/// The error for a cluster without a schema registry.
pub fn no_registry(cluster: &ClusterName) -> Error {
    let update = command!("replisome cluster update {} --schema-registry URL", cluster);
    Error::new(ErrorKind::Config, format_args!("cluster {cluster} has no schema registry; set one: {update}"))
}
