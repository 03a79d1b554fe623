//! Reads the connectors of MirrorMaker 2 that run in a cluster of Kafka Connect, and the properties of its workers. Pure.
//!
//! ```text
//! JSON or properties ──> parts ──> keys, each behind the name of its part ──> for each source connector: flow ──> a route
//! ```

use std::collections::BTreeMap;

use common::reason::Side;
use serde_json::Value;

use super::commands::{Connection, Route, Setup};
use super::flow::{Flow, Policy};
use super::keys::{Entry, Keys};
use super::mirror_maker_2::{Connect, MirrorMaker2, PositionStore};
use super::{Properties, left_over};

/// The settings that the connector for checkpoints reads.
const OF_GROUPS: [&str; 6] = [
    "groups",
    "groups.exclude",
    "groups.blacklist",
    "group.filter.class",
    "sync.group.offsets.enabled",
    "emit.checkpoints.enabled",
];

/// A connector, or the workers.
pub struct Part {
    /// Empty if the file has none.
    pub name: String,
    pub properties: Properties,
    /// The beginning of a reference to one of its values: the file, and the place in JSON.
    pub origin: String,
}

impl Part {
    /// `None` if the properties are neither those of a connector nor those of a worker.
    pub fn of_properties(properties: Properties, path: &str) -> Option<Self> {
        let name = match properties.contains_key("connector.class") {
            true => properties.get("name").cloned().unwrap_or_default(),
            false => properties.keys().any(|key| key.starts_with("offset.storage.")).then(|| "worker".to_owned())?,
        };
        Some(Self { name, properties, origin: format!("{path}:") })
    }

    /// The connectors at any depth, so that all requests and answers of Connect's API can be read.
    pub fn of_json(json: &Value, path: &str) -> Vec<Self> {
        let (mut parts, mut open) = (Vec::new(), vec![(json, &Value::Null, format!("{path}:/"))]);
        while let Some((value, parent, origin)) = open.pop() {
            let inside = |key: &str| format!("{origin}{}/", key.replace('~', "~0").replace('/', "~1"));
            match value {
                Value::Object(config) if config.contains_key("connector.class") => {
                    let name =
                        [&value["name"], &parent["name"], &parent["connectorName"]].into_iter().find_map(Value::as_str);
                    let given = config.iter().filter(|(_, value)| !value.is_null());
                    let properties = given.map(|(key, value)| (key.clone(), text(value))).collect();
                    parts.push(Self { name: name.unwrap_or_default().to_owned(), properties, origin });
                }
                Value::Object(object) => open.extend(object.iter().map(|(key, inner)| (inner, value, inside(key)))),
                Value::Array(list) => open
                    .extend(list.iter().enumerate().map(|(index, inner)| (inner, value, inside(&index.to_string())))),
                _ => {}
            }
        }
        parts
    }

    fn is(&self, class: &str) -> bool {
        self.properties.get("connector.class").is_some_and(|given| given.trim().rsplit('.').next() == Some(class))
    }

    fn aliases(&self) -> [Option<&String>; 2] {
        ["source.cluster.alias", "target.cluster.alias"].map(|key| self.properties.get(key))
    }
}

/// A value of JSON or YAML as that of a property.
pub fn text(value: &Value) -> String {
    value.as_str().map_or_else(|| value.to_string(), str::to_owned)
}

/// The keys of several parts.
pub struct Parts {
    /// With the prefix of their keys.
    parts: Vec<(String, Part)>,
    pub properties: Properties,
}

impl Parts {
    pub fn new(parts: Vec<Part>) -> Self {
        let is_alone = parts.len() == 1;
        let prefix = |part: &Part| if is_alone { String::new() } else { format!("{}/", part.name) };
        let parts: Vec<_> = parts.into_iter().map(|part| (prefix(&part), part)).collect();
        let keys = parts.iter().flat_map(|(prefix, part)| {
            part.properties.iter().map(move |(key, value)| (format!("{prefix}{key}"), value.clone()))
        });
        Self { properties: keys.collect(), parts }
    }

    /// The reference to the value of a key in its file.
    pub fn reference(&self, Entry { key, .. }: &Entry) -> String {
        let origin =
            self.parts.iter().find_map(|(prefix, part)| Some(format!("{}{}", part.origin, key.strip_prefix(prefix)?)));
        format!("${{file:{}}}", origin.expect("each key is of a part"))
    }

    pub fn read(&self) -> MirrorMaker2 {
        let (mut keys, mut found) = (Keys::new(&self.properties), Found::default());
        let find = |is_it: &dyn Fn(&Part) -> bool| {
            self.parts.iter().find(|(_, part)| is_it(part)).map(|(prefix, _)| prefix.as_str())
        };
        let worker = find(&|part| !part.properties.contains_key("connector.class"));
        for (index, (prefix, part)) in self.parts.iter().enumerate() {
            if self.parts[..index].iter().any(|(earlier, _)| earlier == prefix) {
                keys.refusals.insert(format!("{:?} is given twice: remove one", part.name));
            }
            if !part.is("MirrorSourceConnector") {
                continue;
            }
            if part.name.is_empty() {
                keys.refusals
                    .insert("the connector has no name, under which its positions are stored: add \"name\"".to_owned());
            }
            let checkpoints = find(&|other| other.is("MirrorCheckpointConnector") && other.aliases() == part.aliases());
            let [source, target] = part.aliases().map(|alias| alias.map(|alias| alias.trim()));
            let names = [(source, "source"), (target, "target")]
                .map(|(alias, other)| alias.filter(|alias| !alias.is_empty()).unwrap_or(other));
            let connectors = Connectors { source: prefix, checkpoints, worker, overrides: &|_| None };
            let (route, policy) = connectors.route(&mut keys, names, &mut found);
            for (name, side) in names.into_iter().zip(Side::BOTH) {
                let of_groups = checkpoints.map(|prefix| format!("{prefix}{side}.cluster."));
                let mut connection =
                    keys.connection(&Vec::from_iter(connectors.client_prefixes(side).into_iter().chain(of_groups)));
                worker.into_iter().for_each(|worker| self.complete(&mut connection, side, worker, &mut keys));
                found.add_cluster(name, connection, &mut keys);
            }
            let mut text = |name: &str| {
                let candidates = Vec::from_iter(
                    [Some(prefix.as_str()), worker].into_iter().flatten().map(|prefix| format!("{prefix}{name}")),
                );
                keys.take(&candidates).map(|entry| entry.value.trim().to_owned())
            };
            let (of_workers, own) = (text("offset.storage.topic"), text("offsets.storage.topic"));
            let store = PositionStore {
                connector: text("name").unwrap_or_else(|| part.name.clone()),
                workers: text("group.id").unwrap_or_default(),
                connect: Some(Connect {
                    lacks_topic: of_workers.is_none(),
                    status_topic: text("status.storage.topic"),
                }),
                topics: of_workers.into_iter().chain(own).collect(),
                policy,
            };
            let is_twin = |other: &Part| other.is("MirrorSourceConnector") && other.aliases() == part.aliases();
            let has_twin = self.parts.iter().filter(|(_, other)| is_twin(other)).count() > 1;
            found.flows.push((Route { connector: has_twin.then(|| part.name.clone()), ..route }, store));
        }
        found.finish(keys, |key| self.setting(key))
    }

    /// Adds what a connection takes from the workers: they run at the target, and follow the references of connectors.
    fn complete(&self, connection: &mut Connection, side: Side, worker: &str, keys: &mut Keys<'_>) {
        let address = [format!("{worker}bootstrap.servers")];
        match connection.get("bootstrap.servers").filter(|_| side == Side::Target) {
            None if side == Side::Target => {
                connection.extend(keys.connection(&[format!("{worker}producer."), worker.to_owned()]))
            }
            Some(target) if keys.peek(&address).is_some_and(|own| own.value.trim() != target.value.trim()) => {
                keys.pass(
                    &address,
                    "positions are read at the target; if this is another cluster, all records are copied again",
                );
            }
            _ => {}
        }
        for key in self.properties.keys() {
            if let Some(name) = key.strip_prefix(worker).filter(|name| name.starts_with("config.providers")) {
                connection.extend(keys.take(std::slice::from_ref(key)).map(|entry| (name.to_owned(), entry)));
            }
        }
    }

    fn setting<'a>(&self, key: &'a str) -> Result<&'a str, &'static str> {
        match self.parts.iter().find_map(|(prefix, part)| Some((part, key.strip_prefix(prefix)?))) {
            Some((_, name)) if name.starts_with("spec.authentication") || name.starts_with("spec.tls") => {
                Err("check the properties of the target cluster in the file")
            }
            Some((_, name)) if name.starts_with("spec.") => Err("only for Strimzi's operator and its pods"),
            Some((part, name))
                if ["MirrorSourceConnector", "MirrorCheckpointConnector"].iter().any(|class| part.is(class)) =>
            {
                Ok(name)
            }
            Some((part, _)) if part.properties.contains_key("connector.class") => Err(OTHER_CONNECTOR),
            _ => Err("only for the workers of Kafka Connect"),
        }
    }
}

pub const OTHER_CONNECTOR: &str = "this connector copies neither records nor groups between the clusters";

/// The prefixes of the keys of one flow.
pub struct Connectors<'a> {
    pub source: &'a str,
    pub checkpoints: Option<&'a str>,
    pub worker: Option<&'a str>,
    /// The key that replaces a setting of the connectors, if there is one.
    pub overrides: &'a dyn Fn(&str) -> Option<String>,
}

impl Connectors<'_> {
    pub fn route(&self, keys: &mut Keys<'_>, [source, target]: [&str; 2], found: &mut Found) -> (Route, Policy) {
        found.copies_acls |= keys.peek(&self.keys_of("sync.topic.acls.enabled")).is_none();
        Flow { source, target, keys_of: &|name| self.keys_of(name) }.route(keys)
    }

    /// Where the client that copies records has its properties for one cluster. The first prefix counts.
    pub fn client_prefixes(&self, side: Side) -> Vec<String> {
        let own: &[&str] = if side == Side::Source {
            &["source.consumer.", "consumer.", "source.cluster."]
        } else {
            &["producer.override.", "target.cluster."]
        };
        own.iter().map(|prefix| format!("{}{prefix}", self.source)).collect()
    }

    fn keys_of(&self, name: &str) -> Vec<String> {
        let prefixes = match name {
            _ if OF_GROUPS.contains(&name) => Vec::from_iter(self.checkpoints.map(str::to_owned)),
            _ if name.starts_with("consumer.") => vec![format!("{}source.", self.source), self.source.to_owned()],
            _ if name.ends_with(".converter") || name == "producer.interceptor.classes" => {
                [Some(self.source), self.worker].into_iter().flatten().map(str::to_owned).collect()
            }
            _ => vec![self.source.to_owned()],
        };
        (self.overrides)(name).into_iter().chain(prefixes.iter().map(|prefix| format!("{prefix}{name}"))).collect()
    }
}

/// What the connectors say.
#[derive(Default)]
pub struct Found {
    clusters: BTreeMap<String, Connection>,
    pub flows: Vec<(Route, PositionStore)>,
    copies_acls: bool,
}

impl Found {
    /// Several flows can name a cluster, and must agree about it.
    pub fn add_cluster(&mut self, alias: &str, connection: Connection, keys: &mut Keys<'_>) {
        let known = self.clusters.entry(alias.to_owned()).or_default();
        for (name, entry) in connection {
            let first = known.entry(name).or_insert_with(|| entry.clone());
            if first.value.trim() != entry.value.trim() {
                let (one, other) = (&entry.key, &first.key);
                keys.refusals.insert(format!(
                    "{one} differs from {other}, and both are for cluster {alias}: import one flow at a time"
                ));
            }
        }
    }

    pub fn finish<'a>(
        self,
        mut keys: Keys<'a>,
        setting: impl Fn(&'a str) -> Result<&'a str, &'static str>,
    ) -> MirrorMaker2 {
        if self.flows.is_empty() {
            keys.refusals.insert(
                "no connector copies records: also give the configuration of the MirrorSourceConnector".to_owned(),
            );
        }
        let mut notes = left_over::notes(&keys, setting);
        notes.extend(self.copies_acls.then(left_over::default_acls));
        let (routes, positions) = self.flows.into_iter().unzip();
        let refusals = keys.refusals.into_iter().collect();
        MirrorMaker2 {
            setup: Setup { tool: "MirrorMaker 2", clusters: self.clusters, routes, refusals },
            positions,
            notes,
        }
    }
}
