//! Reads a `KafkaMirrorMaker2` resource of Strimzi, in the versions `v1beta2` and `v1`. Pure.
//!
//! The resource becomes keys such as `mirrors[0].topicsPattern`. Its connectors get the names and the settings that Strimzi's operator
//! gives them. A value of a Kubernetes Secret becomes a reference to `DIRECTORY/SECRET/KEY`.

use common::reason::Side;
use serde_json::Value;

use super::Properties;
use super::commands::Connection;
use super::connect::{Connectors, Found, OTHER_CONNECTOR, text};
use super::keys::{Entry, Keys};
use super::mirror_maker_2::{Connect, MirrorMaker2, PositionStore};

const KIND: &str = "KafkaMirrorMaker2";
/// The fields of `spec` that say what is copied. The others are named as a whole.
const READ: [&str; 4] = ["clusters", "connectCluster", "target", "mirrors"];
/// Settings of the connectors, and the fields of a mirror that replace them.
const PATTERNS: [(&str, &str); 6] = [
    ("topics", "topicsPattern"),
    ("topics.exclude", "topicsExcludePattern"),
    ("topics.blacklist", "topicsBlacklistPattern"),
    ("groups", "groupsPattern"),
    ("groups.exclude", "groupsExcludePattern"),
    ("groups.blacklist", "groupsBlacklistPattern"),
];

/// Whether a text is meant as YAML with a resource that the import reads.
pub fn is_manifest(text: &str) -> bool {
    let names_kind = |line: &str| {
        let Some((key, kind)) = line.split_once(':') else { return false };
        let key = key.trim_matches(|char: char| !char.is_alphanumeric() && char != '#');
        key == "kind" && (kind.contains(KIND) || kind.contains("KafkaConnect"))
    };
    text.lines().any(names_kind)
}

/// The resources of some documents, also those in lists.
pub fn resources(documents: &[Value]) -> impl Iterator<Item = &Value> {
    documents.iter().flat_map(|document| {
        let list = document["items"].as_array().or(document.as_array());
        list.map_or(std::slice::from_ref(document), Vec::as_slice)
    })
}

/// The keys of the `KafkaMirrorMaker2` in some documents. `None` if they have none.
pub fn keys(documents: &[Value]) -> Result<Option<Properties>, String> {
    let resource = match Vec::from_iter(resources(documents).filter(|resource| resource["kind"] == KIND))[..] {
        [] => return Ok(None),
        [resource] => resource,
        _ => return Err(format!("it has several resources of kind {KIND}: import one at a time")),
    };
    let mut properties = Properties::new();
    for (field, value) in resource["spec"].as_object().into_iter().flatten() {
        flatten(
            field.clone(),
            if READ.contains(&field.as_str()) { value } else { &Value::Bool(true) },
            &mut properties,
        );
    }
    Ok(Some(properties))
}

fn flatten(key: String, value: &Value, into: &mut Properties) {
    match value {
        Value::Null => {}
        Value::Object(fields) if !fields.is_empty() => {
            fields.iter().for_each(|(name, inner)| flatten(format!("{key}.{name}"), inner, into))
        }
        Value::Array(items) if !items.is_empty() => {
            items.iter().enumerate().for_each(|(index, inner)| flatten(format!("{key}[{index}]"), inner, into))
        }
        _ => drop(into.insert(key, text(value))),
    }
}

/// `secrets` is the directory with the Secrets.
pub fn read(properties: &Properties, secrets: &str) -> MirrorMaker2 {
    let (mut resource, mut found) = (Resource { keys: Keys::new(properties), properties, secrets }, Found::default());
    for mirror in resource.items("mirrors") {
        if resource.has(&format!("{mirror}.sourceConnector")) {
            resource.read_mirror(&mirror, &mut found);
        }
    }
    found.finish(resource.keys, |key| match key.split_once(".config.") {
        _ if key.contains(".heartbeatConnector") => Err(OTHER_CONNECTOR),
        Some((_, name)) => Ok(name),
        None if key.contains(".authentication.") || key.contains(".tls.") => {
            Err("check the properties of its cluster in the file")
        }
        None => Err("only for Strimzi's operator and its pods"),
    })
}

/// The client properties for `bootstrapServers`, `tls` and `authentication` in the `spec` of another resource. What cannot be
/// converted keeps its name, so that a note names it.
pub fn client_properties(spec: &Value, secrets: &str) -> Properties {
    let mut fields = Properties::new();
    flatten("spec".to_owned(), spec, &mut fields);
    let mut resource = Resource { keys: Keys::new(&fields), properties: &fields, secrets };
    let mut properties: Properties =
        resource.connection("spec").into_iter().map(|(name, entry)| (name, entry.value)).collect();
    properties.extend(resource.keys.left().map(|(field, ..)| (field.to_owned(), String::new())));
    properties
}

struct Resource<'a> {
    keys: Keys<'a>,
    properties: &'a Properties,
    secrets: &'a str,
}

impl Resource<'_> {
    /// Whether the resource has this field, or fields in it.
    fn has(&self, field: &str) -> bool {
        let inner = format!("{field}.");
        self.properties.contains_key(field)
            || self.properties.range(inner.clone()..).next().is_some_and(|(key, _)| key.starts_with(&inner))
    }

    fn items(&self, list: &str) -> Vec<String> {
        (0..).map(|index| format!("{list}[{index}]")).take_while(|item| self.has(item)).collect()
    }

    fn take(&mut self, field: &str, name: &str) -> Option<String> {
        self.keys.take(&[format!("{field}.{name}")]).map(|entry| entry.value.trim().to_owned())
    }

    /// The field of the cluster on one side of a mirror, and its alias. `own` is the field in version `v1`.
    fn cluster(&mut self, own: String, mirror: &str, side: &str) -> Option<(String, String)> {
        let named = self.take(mirror, &format!("{side}Cluster"));
        let has_alias = |cluster: &String| self.properties.get(&format!("{cluster}.alias")) == named.as_ref();
        let field = if self.has(&own) { Some(own) } else { self.items("clusters").into_iter().find(has_alias) };
        let found = field.and_then(|field| Some((self.take(&field, "alias")?, field)));
        if found.is_none() {
            self.keys.refusals.insert(format!("{mirror}: its {side} is no cluster with an alias"));
        }
        found.map(|(alias, field)| (field, alias))
    }

    fn read_mirror(&mut self, mirror: &str, found: &mut Found) -> Option<()> {
        let (source_field, source) = self.cluster(format!("{mirror}.source"), mirror, "source")?;
        let (target_field, target) = self.cluster("target".to_owned(), mirror, "target")?;
        if let Some(entry) = self.keys.take(&["connectCluster".to_owned()]).filter(|entry| entry.value != target) {
            self.keys.refuse(&entry, "the connectors must run at their target, where the positions are read");
        }
        let [of_records, of_groups] = ["source", "checkpoint"].map(|kind| format!("{mirror}.{kind}Connector.config."));
        let overrides = |name: &str| {
            PATTERNS.iter().find(|(setting, _)| *setting == name).map(|(_, field)| format!("{mirror}.{field}"))
        };
        let connectors =
            Connectors { source: &of_records, checkpoints: Some(&of_groups), worker: None, overrides: &overrides };
        let (route, policy) = connectors.route(&mut self.keys, [&source, &target], found);
        for (side, field, alias) in [(Side::Source, &source_field, &source), (Side::Target, &target_field, &target)] {
            let mut connection = self.connection(field);
            connection.extend(
                self.keys.connection(&[connectors.client_prefixes(side), vec![format!("{field}.config.")]].concat()),
            );
            found.add_cluster(alias, connection, &mut self.keys);
        }
        let mut of_workers = |field, setting: &str, end| {
            let given =
                self.take(&target_field, field).or_else(|| self.take(&target_field, &format!("config.{setting}")));
            given.unwrap_or_else(|| format!("mirrormaker2-cluster{end}"))
        };
        let (topic, workers) = (
            of_workers("offsetStorageTopic", "offset.storage.topic", "-offsets"),
            of_workers("groupId", "group.id", ""),
        );
        let status_topic = Some(of_workers("statusStorageTopic", "status.storage.topic", "-status"));
        let own_topic = self.take(mirror, "sourceConnector.config.offsets.storage.topic");
        let store = PositionStore {
            connector: format!("{source}->{target}.MirrorSourceConnector"),
            topics: [topic].into_iter().chain(own_topic).collect(),
            workers,
            connect: Some(Connect { lacks_topic: false, status_topic }),
            policy,
        };
        found.flows.push((route, store));
        Some(())
    }

    /// The reference to a key of the Secret that a field names.
    fn secret(&mut self, field: &str, key_field: &str) -> Option<String> {
        // Instead of a key, trusted certificates can have a pattern. The Secrets of Strimzi's clusters have this key.
        let key = self
            .take(field, key_field)
            .or_else(|| self.has(&format!("{field}.pattern")).then(|| "ca.crt".to_owned()))?;
        let secret = self.take(field, "secretName")?;
        Some(format!("${{file:{}/{secret}/{key}}}", self.secrets))
    }

    /// The client properties for the address, TLS and the login of a cluster.
    fn connection(&mut self, cluster: &str) -> Connection {
        let trusted = self.items(&format!("{cluster}.tls.trustedCertificates"));
        let trusted: Vec<String> = trusted.iter().filter_map(|item| self.secret(item, "certificate")).collect();
        let mut properties = vec![("bootstrap.servers", self.take(cluster, "bootstrapServers"))];
        if !trusted.is_empty() {
            properties.extend([
                ("ssl.truststore.type", Some("PEM".to_owned())),
                ("ssl.truststore.certificates", Some(trusted.join(" "))),
            ]);
        }
        let login = format!("{cluster}.authentication");
        let kind = self.keys.take(&[format!("{login}.type")]);
        match kind.as_ref().map(|entry| (entry.value.as_str(), entry)) {
            None => {}
            Some(("tls", _)) => properties.extend([
                ("ssl.keystore.type", Some("PEM".to_owned())),
                ("ssl.keystore.certificate.chain", self.secret(&format!("{login}.certificateAndKey"), "certificate")),
                ("ssl.keystore.key", self.secret(&format!("{login}.certificateAndKey"), "key")),
            ]),
            Some((kind @ ("plain" | "scram-sha-256" | "scram-sha-512"), _)) => properties.extend([
                ("sasl.mechanism", Some(kind.to_uppercase())),
                ("sasl.username", self.take(&login, "username")),
                ("sasl.password", self.secret(&format!("{login}.passwordSecret"), "password")),
            ]),
            Some((_, entry)) => {
                let why = format!(
                    "use --ignore {} of import mm2, and add the SASL mechanism and credentials to the cluster in the file",
                    entry.key
                );
                self.keys.refuse(entry, &why);
            }
        }
        let has_tls = self.take(cluster, "tls").is_some() || self.has(&format!("{cluster}.tls"));
        let has_sasl = properties.iter().any(|(name, _)| *name == "sasl.mechanism");
        let protocol = format!("{}{}", if has_sasl { "SASL_" } else { "" }, if has_tls { "SSL" } else { "PLAINTEXT" });
        properties.push(("security.protocol", (has_tls || has_sasl).then_some(protocol)));
        let entry = |(name, value): (&str, Option<String>)| {
            Some((name.to_owned(), Entry { key: format!("{cluster}.{name}"), value: value? }))
        };
        properties.into_iter().filter_map(entry).collect()
    }
}
