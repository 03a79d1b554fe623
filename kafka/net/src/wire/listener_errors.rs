//! Errors for listeners that do not match the client's settings. Each names the property to change.

use common::plural::and_more;
use kafka_core::error::{Error, ErrorKind, Suspect};

use super::settings::Settings;

/// How many addresses an error message lists. The others are only counted.
const LISTED_ADDRESSES_MAX: usize = 3;

pub(super) fn not_a_broker() -> Error {
    mismatch("the port is open, but it is not that of a Kafka broker; check the port in bootstrap.servers")
}

pub(super) fn needs_tls(settings: &Settings) -> Error {
    mismatch(format_args!("the listener requires TLS; set security.protocol={}SSL", sasl_prefix(settings)))
}

pub(super) fn has_no_tls(settings: &Settings) -> Error {
    mismatch(format_args!(
        "the listener does not use TLS; set security.protocol={}PLAINTEXT, or use the port of the TLS listener",
        sasl_prefix(settings)
    ))
}

pub(super) fn closed(settings: &Settings) -> Error {
    let error = Error::new(ErrorKind::Unreachable, "the connection is closed before any response");
    if settings.tls.is_some() || settings.have_worked() {
        return error;
    }
    error.with_suspect(Suspect::MissingTls { has_sasl: settings.sasl.is_some() })
}

pub(super) fn needs_sasl(mechanisms: &[String], settings: &Settings) -> Error {
    mismatch(format_args!(
        "the listener requires SASL ({}); set security.protocol=SASL_{}, sasl.mechanism={} and sasl.jaas.config",
        mechanisms.join(", "),
        transport(settings),
        mechanisms.first().map_or("PLAIN", String::as_str)
    ))
}

pub(super) fn has_no_sasl(settings: &Settings) -> Error {
    mismatch(format_args!(
        "the listener does not use SASL; set security.protocol={}, or use the port of the SASL listener",
        transport(settings)
    ))
}

pub(super) fn lacks_mechanism(mechanisms: &[String]) -> Error {
    mismatch(format_args!(
        "the listener does not accept the SASL mechanism, only {}; set sasl.mechanism to one of them",
        mechanisms.join(", ")
    ))
}

/// Combines the errors of several addresses. A rejection is more informative than a timeout, so it comes first and
/// determines the `ErrorKind`.
pub(super) fn combine(mut errors: Vec<Error>) -> Option<Error> {
    errors.sort_by_cached_key(|error| (error.kind == ErrorKind::Unreachable, error.text.clone()));
    let mut texts: Vec<String> = errors.iter().take(LISTED_ADDRESSES_MAX).map(|error| error.text.clone()).collect();
    texts.extend(and_more(errors.len().saturating_sub(LISTED_ADDRESSES_MAX)));
    let kind = errors.first()?.kind;
    let suspect = errors.iter().filter(|error| error.kind == kind).filter_map(|error| error.suspect).max();
    Some(Error { kind, text: texts.join("; "), suspect })
}

fn mismatch(text: impl std::fmt::Display) -> Error {
    Error::new(ErrorKind::Protocol, text)
}

fn sasl_prefix(settings: &Settings) -> &str {
    if settings.sasl.is_some() { "SASL_" } else { "" }
}

fn transport(settings: &Settings) -> &str {
    if settings.tls.is_some() { "SSL" } else { "PLAINTEXT" }
}
