//! The settings that all clients of a cluster share: the user's properties, certificates and defaults.

use std::collections::BTreeMap;
use std::io;

use common::config::ClusterConfig;
use common::file::{self, VALUE_MIB_MAX};

use crate::auth::tls::{self, Parties};
use crate::client::source::SourceBounds;
use crate::error::{Error, ErrorKind};
use crate::properties::{Role, client_config, client_tls};

/// The least and the greatest default of `fetch.max.bytes`. A larger record comes alone.
const FETCH_BYTES: (usize, usize) = (1 << 20, 48 << 20);

/// The one file that librdkafka itself reads when it makes a client.
pub const REVOKED: &str = "ssl.crl.location";

/// What a Fetch request of librdkafka reads of one partition. More would make quiet partitions wait longer for busy ones.
const PARTITION_FETCH_BYTES: usize = 4 << 20;

/// Settings by librdkafka's names, and the certificates with TLS.
#[derive(Clone)]
pub struct Settings {
    /// What the user gave, defaults for the rest, and what correctness depends on.
    pub values: BTreeMap<String, String>,
    pub parties: Option<Parties>,
}

#[cfg(any(test, feature = "fuzz"))]
impl From<&BTreeMap<String, String>> for Settings {
    fn from(values: &BTreeMap<String, String>) -> Self {
        Self { values: values.clone(), parties: None }
    }
}

impl Settings {
    pub fn of(cluster: &ClusterConfig, role: Role) -> Result<Self, Error> {
        let mut settings = Self { values: client_config(cluster, role)?, parties: None };
        let uses_tls = settings.values.get("security.protocol").is_some_and(|protocol| protocol.ends_with("ssl"));
        // OpenSSL reads the first of these files without a limit, and does not say why it cannot.
        for key in [REVOKED, "https.ca.location"] {
            let Some(path) = settings.values.get(key).filter(|path| !path.is_empty()) else { continue };
            let why = match file::read(path, VALUE_MIB_MAX) {
                Err(error) if error.kind() == io::ErrorKind::FileTooLarge => error.to_string(),
                Err(error) if key == REVOKED && uses_tls => format!("the file cannot be read: {error}"),
                _ => continue,
            };
            return Err(Error::new(
                ErrorKind::Config,
                format!("cluster {}: property {key}={path}: {why}", cluster.name),
            ));
        }
        if uses_tls {
            let wrong = |text| Error::new(ErrorKind::Config, format_args!("cluster {}: {text}", cluster.name));
            let (config, parties) = tls::load(&client_tls(cluster)?).map_err(wrong)?;
            settings.values.extend(config);
            settings.parties = Some(parties);
        }
        settings.default("client.id", "replisome");
        settings.reconnect_soon();
        settings.default("socket.nagle.disable", true).default("log.connection.close", false);
        // Hosted services end idle connections after four minutes or later. See also `keepalive.rs`.
        settings.default("socket.keepalive.enable", true).default("connections.max.idle.ms", 180_000);
        settings.set("allow.auto.create.topics", false);
        Ok(settings)
    }

    /// Sets what correctness depends on. `properties/table.rs` lets no user set it.
    pub fn set(&mut self, name: &str, value: impl ToString) -> &mut Self {
        self.values.insert(name.to_owned(), value.to_string());
        self
    }

    /// Sets what the user did not.
    pub fn default(&mut self, name: &str, value: impl ToString) -> &mut Self {
        self.values.entry(name.to_owned()).or_insert_with(|| value.to_string());
        self
    }

    pub fn number(&self, name: &str) -> Option<u64> {
        self.values.get(name)?.parse().ok()
    }

    /// Finds a broker that comes back soon. The first pause must not be longer than the last one.
    fn reconnect_soon(&mut self) {
        let (first, last) = (self.number("reconnect.backoff.ms"), self.number("reconnect.backoff.max.ms"));
        self.default("reconnect.backoff.ms", last.unwrap_or(u64::MAX).min(20));
        self.default("reconnect.backoff.max.ms", first.unwrap_or(0).max(1_000));
    }

    /// The upper limits of `budget.rs`: open responses may fill this memory, and one partition a half of it.
    pub fn fetching_batches(&mut self, bounds: SourceBounds) -> &mut Self {
        let fetch_bytes = bounds.queued_bytes.clamp(FETCH_BYTES.0, FETCH_BYTES.1);
        self.default("fetch.max.bytes", fetch_bytes);
        self.default("max.partition.fetch.bytes", fetch_bytes / 2)
    }

    /// Sizes the Fetch requests of librdkafka for this memory.
    pub fn fetching(&mut self, bounds: SourceBounds) -> &mut Self {
        let fetch_bytes = (bounds.queued_bytes / 2).clamp(FETCH_BYTES.0, FETCH_BYTES.1);
        // A client has one Fetch request under way for each broker. On a link with a long delay its size decides how much
        // is read a second.
        self.default("fetch.max.bytes", fetch_bytes);
        self.default("max.partition.fetch.bytes", PARTITION_FETCH_BYTES.min(fetch_bytes));
        self.default("fetch.wait.max.ms", 100)
    }
}
