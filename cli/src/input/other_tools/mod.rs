//! Recognises configuration files of other replication tools where client properties are expected, and suggests the
//! equivalent `replisome` commands.
//!
//! ```text
//! a file ──> mirror_maker_2 | connect | strimzi | connector: clusters and routes ──> commands: the text for the user
//! ```
//!
//! This module runs no command and shows no secret of the file.

mod commands;
pub mod connect;
mod connector;
mod flow;
mod keys;
mod left_over;
mod limits;
pub mod mirror_maker_2;
mod pattern_prefix;
mod regex_router;
pub mod strimzi;
pub mod strimzi_connect;
pub mod syntax;
mod transforms;

use std::collections::BTreeMap;

use common::text;

pub use commands::{Route, Setup, without_secrets};
pub use keys::Entry;
pub use limits::{check_size, parse_properties};
pub use mirror_maker_2::{Connect, MirrorMaker2, PositionStore};

const IMPORT: &str = "To check each key, and to continue at its positions: `replisome import mm2 FILE`";

/// Properties of a file, by name.
pub type Properties = BTreeMap<String, String>;

/// Explains why a file does not contain client properties. `None` if it may contain them.
pub fn recognize(bytes: &[u8]) -> Option<String> {
    let text = text::decode(bytes).ok()?;
    if text.trim_start().starts_with('{') {
        let properties = serde_json::from_str(&text).ok().map(connector::flattened).unwrap_or_default();
        let no_properties = "is JSON, not a properties file: write each line as NAME=VALUE";
        return Some(connector::setup(&properties).map_or_else(|| no_properties.to_owned(), |setup| setup.to_string()));
    }
    let has_line = |start: &str| text.lines().any(|line| line.starts_with(start));
    if has_line("kind: KafkaMirrorMaker2")
        || (has_line("kind: KafkaConnector") && text.contains("MirrorSourceConnector"))
    {
        return Some(format!("is a Kubernetes manifest of MirrorMaker 2. {IMPORT}"));
    }
    if has_line("apiVersion:") && has_line("kind:") {
        return Some("is a Kubernetes manifest, not a properties file: write each line as NAME=VALUE".to_owned());
    }
    let properties = parse_properties(bytes).ok()?.properties.0;
    let mirror_maker_2 =
        mirror_maker_2::read(&properties).map(|MirrorMaker2 { setup, .. }| format!("{setup} {IMPORT}"));
    let connector = || connector::setup(&properties).map(|setup| setup.to_string());
    mirror_maker_2.or_else(connector).or_else(|| service(&properties))
}

/// Recognises files of services whose routes are defined elsewhere.
fn service(properties: &Properties) -> Option<String> {
    let has = |start: &str| properties.keys().any(|key| key.starts_with(start));
    let (name, routes) = if has("offset.storage.topic") || has("config.storage.topic") || has("offset.storage.file") {
        ("a Kafka Connect worker", "its connectors")
    } else if has("brooklin.server.") {
        ("a Brooklin server", "its datastreams")
    } else if has("kafka.cluster.zkStr.") || has("kafka.cluster.servers.") {
        ("uReplicator", "its controller")
    } else {
        return None;
    };
    Some(format!(
        "is the configuration of {name}; {routes} define what is copied. Name both Kafka clusters and the topics: {}",
        commands::EXAMPLE
    ))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn client_properties_are_not_reported() {
        for text in ["", "bootstrap.servers=a:1\ngroup.id=g\nclusters.of.mine=x\n", "group.id {x}\n"] {
            assert_eq!(recognize(text.as_bytes()), None, "{text}");
        }
    }

    #[test]
    fn files_of_other_formats_and_services_are_named() {
        for (text, named) in [
            ("{\"a\": 1}", "is JSON"),
            ("apiVersion: kafka.strimzi.io/v1\nkind: KafkaMirrorMaker2\n", "Kubernetes"),
            ("bootstrap.servers=a:1\ngroup.id=connect\noffset.storage.topic=offsets\n", "Kafka Connect worker"),
            ("brooklin.server.connectorNames=kafkaMM\n", "Brooklin"),
            ("kafka.cluster.servers.cluster1=a:1\n", "uReplicator"),
        ] {
            assert!(recognize(text.as_bytes()).is_some_and(|text| text.contains(named)), "{text}");
        }
    }
}
