//! Reads the client properties of a cluster from flags and a file, and checks them before they are sent.

use std::collections::BTreeMap;
use std::path::PathBuf;

use common::config::ClientProperties;
use kafka_core::properties::{Role, check, check_for_table, is_needless_secret, registry};

use super::properties_file::PropertiesFile;
use crate::output::failure::Failure;

/// Properties that only `mirror` reads from its files. In a fleet, the routes define them.
const OF_MIRROR: [(&str, &str); 2] =
    [("group.id", "each route has its own consumer group"), ("auto.offset.reset", "use --start of route add")];

/// The flags for client properties.
#[derive(clap::Args, Clone, Debug)]
pub struct PropertyArgs {
    /// Addresses of brokers
    #[arg(long, value_name = "HOST:PORT,...")]
    bootstrap: Option<String>,

    /// Addresses of the cluster's schema registry, for routes with --schemas. Its credentials are the property
    /// basic.auth.user.info or bearer.auth.*, and its certificates are schema.registry.ssl.*
    #[arg(long, value_name = "URL,...")]
    schema_registry: Option<String>,

    /// Client property with its Java or librdkafka name; pass secrets as ${file:PATH} or ${env:NAME}. Repeatable
    #[arg(long = "property", value_name = "KEY=VALUE")]
    property: Vec<String>,

    /// Java properties file; the other flags override it
    #[arg(long, value_name = "FILE")]
    properties: Option<PathBuf>,
}

impl PropertyArgs {
    /// Reads and checks the properties. Returns them with notes for the user. Errors contain only keys, because a value
    /// may be a secret.
    pub fn read(&self) -> Result<(BTreeMap<String, String>, Vec<String>), Failure> {
        let (given, notes) = self.for_table()?;
        match check_for_table(&given.properties) {
            Ok(_) => Ok((given.properties.0, notes)),
            Err(refusals) => Err(Failure::all(given.mistakes(refusals.0))),
        }
    }

    /// Like `read`, for properties that are added to those of an existing cluster. The controller checks them together.
    pub fn read_changes(&self) -> Result<(BTreeMap<String, String>, Vec<String>), Failure> {
        self.for_table().map(|(given, notes)| (given.properties.0, notes))
    }

    /// The properties for a client in this process, so they may contain secrets. `None` if no flag is given.
    pub fn read_for_own_use(&self) -> Result<Option<ClientProperties>, Failure> {
        if self.bootstrap.is_none()
            && self.schema_registry.is_none()
            && self.property.is_empty()
            && self.properties.is_none()
        {
            return Ok(None);
        }
        let (given, _notes_on_storage) = self.given()?;
        match check(&given.properties, &[Role::Consumer, Role::Producer, Role::Admin]) {
            Ok(_) => Ok(Some(given.properties)),
            Err(refusals) => Err(Failure::all(given.mistakes(refusals.0))),
        }
    }

    fn given(&self) -> Result<(PropertiesFile, Vec<String>), Failure> {
        let mut given = match &self.properties {
            Some(path) => PropertiesFile::read("--properties", path).map_err(Failure::all)?,
            None => PropertiesFile::default(),
        };
        for property in &self.property {
            let (key, value) = property
                .split_once('=')
                .filter(|(key, _)| !key.trim().is_empty())
                .ok_or_else(|| Failure::usage("--property: give KEY=VALUE, such as --property client.id=replisome"))?;
            given.set(key.trim(), value);
        }
        if let Some(bootstrap) = &self.bootstrap {
            given.set("bootstrap.servers", bootstrap);
        }
        if let Some(urls) = &self.schema_registry {
            registry::check_urls(urls).map_err(|why| Failure::usage(format!("--schema-registry: {why}")))?;
            given.set(registry::URL, urls);
        }
        let mut notes = Vec::new();
        for (key, instead) in OF_MIRROR {
            if given.properties.0.remove(key).is_some() {
                notes.push(format!("property {key} is not stored: {instead}"));
            }
        }
        Ok((given, notes))
    }

    /// Leaves out the secrets that a file has for other programs. With `--schema-registry`, those of the registry are
    /// needed, so they stay and are refused.
    fn for_table(&self) -> Result<(PropertiesFile, Vec<String>), Failure> {
        let (mut given, mut notes) = self.given()?;
        let is_needed = |key: &str| self.schema_registry.is_some() && registry::is_property(key);
        for (key, _) in
            given.properties.0.extract_if(.., |key, value| is_needless_secret(key, value) && !is_needed(key))
        {
            let why = match key.as_str() {
                registry::URL => {
                    "it contains credentials; for routes with --schemas, give them as basic.auth.user.info"
                }
                key if registry::is_property(key) => {
                    "it is a secret; for routes with --schemas, give it as ${file:PATH} or ${env:NAME}"
                }
                _ => "it does not affect copying, and may contain a secret",
            };
            notes.push(format!("property {key} is not stored: {why}"));
        }
        Ok((given, notes))
    }
}
