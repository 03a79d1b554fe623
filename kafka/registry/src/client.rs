//! The calls of Confluent's API for one context of one registry. Callers name subjects without the context.
//!
//! This file sends requests and qualifies names. Each `client_*` module has the calls for one part of the API.

use std::collections::BTreeSet;
use std::fmt;

use common::ids::ClusterName;
use kafka_core::client::schemas::{RegistryTransport, Response};
use kafka_core::error::{Error, ErrorKind};
use kafka_core::percent::percent_encode;
use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::Value;

use crate::contexts::ForeignSubject;
use crate::modes::ImportSupport;
use crate::schema::{Schema, Version};

/// For one subject, together with those that it references.
pub const VERSIONS_MAX: usize = 20_000;
/// Five times the limit of Confluent Cloud.
pub const SUBJECTS_MAX: usize = 100_000;

/// Whether an error concerns the whole registry, and not only one request.
pub fn is_outage(error: &Error) -> bool {
    matches!(error.kind, ErrorKind::Unreachable | ErrorKind::Authentication | ErrorKind::Protocol | ErrorKind::Config)
}

/// The schema registry of a cluster.
pub struct Registry {
    pub(super) cluster: ClusterName,
    transport: Box<dyn RegistryTransport>,
    /// The start of each subject's name, such as `:.west:`. Empty for the default context.
    pub(super) context_prefix: String,
    /// Whether messages name the cluster.
    is_named: bool,
}

pub(super) struct SubjectList {
    pub names: BTreeSet<String>,
    /// Those of the other contexts.
    pub foreign: BTreeSet<ForeignSubject>,
    /// Apicurio lists only its first 1,000 subjects.
    pub is_complete: bool,
}

/// Ties the keys or the values of a topic to a subject of any name.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug, Deserialize)]
pub(super) struct Association {
    /// `key` or `value`.
    #[serde(rename = "associationType")]
    pub field: String,
    /// It begins with `:.` if it is in another context.
    pub subject: String,
}

#[derive(PartialEq, Eq, PartialOrd, Ord, Deserialize)]
pub(super) struct ListedVersion {
    /// Empty if it is in another context.
    pub subject: String,
    pub version: i32,
    pub id: i32,
    #[serde(default)]
    pub aliases: Vec<String>,
}

/// Which version a registration requests.
#[derive(Clone, Copy)]
pub(super) enum Placement<'a> {
    /// A new one, unless the subject has the schema.
    Any,
    /// A new one, unless the latest version has the schema.
    Latest,
    /// The id and the number of this one.
    Like(&'a Version),
}

/// The response to a new version.
pub(super) enum Registration {
    Id(i32),
    /// With the registry's message.
    Incompatible(String),
    Refused(String),
}

impl Registry {
    pub fn new(cluster: ClusterName, transport: Box<dyn RegistryTransport>) -> Self {
        Self { cluster, transport, context_prefix: String::new(), is_named: true }
    }

    /// # Errors
    /// If it does not list its subjects.
    pub fn check_access(&self) -> Result<(), Error> {
        self.subjects().map(drop)
    }

    /// Describes the registry without a change.
    ///
    /// # Errors
    /// If it does not list its subjects.
    pub fn describe(&self) -> Result<String, Error> {
        let list = self.subjects()?;
        let bound = if list.is_complete { "" } else { "at least " };
        let mode = match self.default_mode() {
            Ok(Some(mode)) if self.import_support() != Ok(ImportSupport::Absent) => format!("mode {mode}"),
            Ok(_) => "no IMPORT mode, so routes to it need --schemas translate".to_owned(),
            Err(error) => format!("the mode is unknown: {error}"),
        };
        Ok(format!("{bound}{}; {mode}", common::plural::counted(list.names.len(), "subject")))
    }

    /// For messages about a single cluster, which the user may not have named.
    #[must_use]
    pub fn unnamed(self) -> Self {
        Self { is_named: false, ..self }
    }

    pub(super) fn in_context(self, context: Option<String>) -> Self {
        Self { context_prefix: context.map(|name| format!(":{name}:")).unwrap_or_default(), ..self }
    }

    pub(super) fn set_background(&self, is_background: bool) {
        self.transport.set_background(is_background);
    }

    pub(super) fn detect_contexts(&self) -> Result<bool, Error> {
        Ok(self.get_if_supported::<Vec<String>>("/contexts")?.is_some())
    }

    /// A registry without contexts takes their names for parts of subjects, and mixes the ids.
    pub(super) fn check_context(&self) -> Result<(), Error> {
        if self.context_prefix.is_empty() || self.detect_contexts()? {
            return Ok(());
        }
        let text =
            format!("{self} has no contexts; use --schemas translate, and a single dot for it in --schema-context");
        Err(Error::new(ErrorKind::Unsupported, text))
    }

    /// Puts a value, or deletes it.
    pub(super) fn change(&self, path: &str, value: Option<Value>) -> Result<(), Error> {
        let deletes = value.is_none();
        let response = self.send(if deletes { "DELETE" } else { "PUT" }, path, value)?;
        if response.is_success() || (deletes && response.is_absence()) {
            return Ok(());
        }
        Err(response.error().context(self))
    }

    pub(super) fn get<T: DeserializeOwned>(&self, path: &str) -> Result<Option<T>, Error> {
        let response = self.send("GET", path, None)?;
        if response.is_absence() { Ok(None) } else { self.decode(&response).map(Some) }
    }

    pub(super) fn get_if_supported<T: DeserializeOwned>(&self, path: &str) -> Result<Option<T>, Error> {
        match self.get(path) {
            Err(error) if matches!(error.kind, ErrorKind::Unsupported | ErrorKind::InvalidConfig) => Ok(None),
            result => result,
        }
    }

    pub(super) fn send(&self, method: &str, path: &str, body: Option<Value>) -> Result<Response, Error> {
        let body = body.map(|json| json.to_string().into()).unwrap_or_default();
        self.transport.send(method, path, body).map_err(|error| error.context(self))
    }

    pub(super) fn decode<T: DeserializeOwned>(&self, response: &Response) -> Result<T, Error> {
        response.decode().map_err(|error| error.context(self))
    }

    pub(super) fn encoded(&self, subject: &str) -> String {
        format!("{}{}", self.context_prefix, percent_encode(subject))
    }

    /// `None` for a subject of another context.
    pub(super) fn unqualified(&self, subject: &str) -> Option<String> {
        subject.strip_prefix(&self.context_prefix).filter(|name| !name.starts_with(":.")).map(str::to_owned)
    }

    /// A reference without a context is in that of its schema.
    pub(super) fn with_local_references(&self, mut schema: Schema) -> Schema {
        for reference in &mut schema.references {
            if let Some(name) = self.unqualified(&reference.subject) {
                reference.subject = name;
            }
        }
        schema
    }
}

impl fmt::Display for Registry {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("the schema registry")?;
        if self.is_named { write!(f, " of cluster {}", self.cluster) } else { Ok(()) }
    }
}
