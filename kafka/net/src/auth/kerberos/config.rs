//! The Kerberos settings of a cluster, as `properties` has checked and translated them.

use std::collections::BTreeMap;
use std::hash::{DefaultHasher, Hash, Hasher};
use std::{fmt, fs};

use common::file::{self, VALUE_MIB_MAX};
use kafka_core::properties::kerberos::{DOMAIN_NAME, KEYTAB, MECHANISM, PRINCIPAL, SERVICE_NAME, TICKET_CACHE};

use super::errors;
use super::gssapi::Library;

/// librdkafka's default. Java has none.
const DEFAULT_SERVICE_NAME: &str = "kafka";
/// The first two bytes of a keytab, in both versions of its format.
const KEYTAB_VERSIONS: [&[u8]; 2] = [&[5, 1], &[5, 2]];

#[derive(Clone, PartialEq, Eq)]
pub struct Config {
    /// Keeps two clusters with the same principal apart, because their brokers can have different KDCs.
    bootstrap: Option<String>,
    /// `None` stands for the principal of the ticket cache.
    pub(super) principal: Option<String>,
    pub(super) source: Source,
    service_name: String,
    /// The host in the principal of all brokers, if they share one.
    service_host: Option<String>,
}

/// Where the ticket-granting ticket comes from.
#[derive(Clone, PartialEq, Eq)]
pub(super) enum Source {
    Keytab(String),
    /// A cache that another program fills. Without a path, the default one.
    TicketCache(Option<String>),
}

impl Config {
    /// `None` for other mechanisms.
    pub fn read(values: &BTreeMap<String, String>) -> Option<Self> {
        let text = |name: &str| values.get(name).cloned();
        (text("sasl.mechanisms")? == MECHANISM).then(|| Self {
            bootstrap: text("bootstrap.servers"),
            principal: text(PRINCIPAL),
            source: text(KEYTAB).map_or_else(|| Source::TicketCache(text(TICKET_CACHE)), Source::Keytab),
            service_name: text(SERVICE_NAME).unwrap_or_else(|| DEFAULT_SERVICE_NAME.to_owned()),
            service_host: text(DOMAIN_NAME),
        })
    }

    /// Checks what needs no KDC: the library, and the file. The library would read the file without a size limit, and
    /// gives no reason if it cannot.
    pub fn check(&self) -> Result<(), String> {
        Library::load().map_err(errors::no_library)?;
        let (Source::Keytab(path) | Source::TicketCache(Some(path))) = &self.source else { return Ok(()) };
        let bytes = file::read(path, VALUE_MIB_MAX).map_err(|error| {
            format!("{} cannot be read: {error}; check the path, and that this user may read it", self.source)
        })?;
        if self.has_keytab() && !KEYTAB_VERSIONS.iter().any(|version| bytes.starts_with(version)) {
            return Err(format!("{} has another format; give the binary file that ktadd or ktpass wrote", self.source));
        }
        Ok(())
    }

    pub(super) fn has_keytab(&self) -> bool {
        matches!(self.source, Source::Keytab(_))
    }

    /// Changes when the keytab is replaced or touched. `None` without a readable one.
    pub(super) fn keytab_version(&self) -> Option<u64> {
        let Source::Keytab(path) = &self.source else { return None };
        let mut hasher = DefaultHasher::new();
        fs::metadata(path).ok()?.modified().ok().hash(&mut hasher);
        file::read(path, VALUE_MIB_MAX).ok()?.hash(&mut hasher);
        Some(hasher.finish())
    }

    /// The GSS-API name of the broker on this host.
    pub(super) fn service(&self, host: &str) -> String {
        format!("{}@{}", self.service_name, self.service_host.as_deref().unwrap_or(host))
    }
}

impl fmt::Display for Config {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.principal {
            Some(principal) => write!(f, "Kerberos login of {principal} with {}", self.source),
            None => write!(f, "Kerberos login with {}", self.source),
        }
    }
}

impl fmt::Display for Source {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Keytab(path) => write!(f, "the keytab {path}"),
            Self::TicketCache(Some(path)) => write!(f, "the ticket cache {path}"),
            Self::TicketCache(None) => f.write_str("the default ticket cache"),
        }
    }
}
