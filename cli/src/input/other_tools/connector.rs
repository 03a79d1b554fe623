//! Reads the configuration of Kafka Connect connectors that copy between clusters: MirrorMaker 2 and Confluent
//! Replicator.

use serde_json::Value;

use super::Properties;
use super::commands::{Route, Setup};
use super::connect::text;
use super::flow::{Flow, list};
use super::keys::Keys;

/// Converts the configuration of a connector. `None` if it is not one, or if the connector does not copy between
/// clusters.
pub fn setup(properties: &Properties) -> Option<Setup> {
    let class = properties.get("connector.class")?;
    let is_replicator = class.ends_with("ReplicatorSourceConnector");
    let (source, target, tool) = if class.contains("connect.mirror.Mirror") {
        ("source.cluster.", "target.cluster.", "a MirrorMaker 2 connector")
    } else if is_replicator {
        ("src.kafka.", "dest.kafka.", "a Replicator connector")
    } else {
        return None;
    };
    let value = |names: &[&str]| names.iter().find_map(|name| properties.get(*name)).map(String::as_str);
    let alias = |prefix: &str, other: &str| value(&[&format!("{prefix}alias")]).unwrap_or(other).to_owned();
    let (from, to) = (alias(source, "source"), alias(target, "target"));
    let mut keys = Keys::new(properties);
    let flow = Flow { source: &from, target: &to, keys_of: &|name| vec![format!("source.{name}"), name.to_owned()] };
    let (mut route, _) = flow.route(&mut keys);
    if is_replicator {
        if let Some(entry) = keys.peek(&["transforms".to_owned()]).filter(|entry| !list(&entry.value).is_empty()) {
            keys.refuse(&entry, "the transforms of Replicator are not converted");
        }
        let mut include = list(value(&["topic.whitelist"]).unwrap_or_default());
        include.extend(value(&["topic.regex"]).map(str::to_owned));
        let exclude = list(value(&["topic.blacklist"]).unwrap_or_default());
        let rename = value(&["topic.rename.format"]).map(|format| format.replace("${topic}", "{topic}"));
        route = Route { include: if include.is_empty() { route.include } else { include }, exclude, rename, ..route };
    }
    // An empty alias is no name for a cluster.
    for (name, other) in [(&mut route.source, "source"), (&mut route.target, "target")] {
        if name.is_empty() {
            other.clone_into(name);
        }
    }
    let clusters = [(&route.source, source), (&route.target, target)];
    let clusters = clusters.map(|(name, prefix)| (name.clone(), keys.connection(&[prefix.to_owned()]))).into();
    Some(Setup { tool, clusters, routes: vec![route], refusals: keys.refusals.into_iter().collect() })
}

/// The properties of a connector in JSON. They may be nested in an object with the connector's name.
pub fn flattened(json: Value) -> Properties {
    let Value::Object(mut outer) = json else { return Properties::new() };
    let inner = match outer.remove("config") {
        Some(Value::Object(inner)) => inner,
        _ => outer,
    };
    inner.into_iter().map(|(key, value)| (key, text(&value))).collect()
}

#[cfg(test)]
mod tests {
    use super::super::recognize;

    #[test]
    fn a_connector_becomes_commands_from_json_and_from_properties() {
        let json = r#"{"name": "m", "config": {
            "connector.class": "org.apache.kafka.connect.mirror.MirrorSourceConnector",
            "source.cluster.alias": "west", "source.cluster.bootstrap.servers": "w:1",
            "target.cluster.alias": "east", "target.cluster.bootstrap.servers": "e:1",
            "target.cluster.ssl.keystore.password": "c4nary", "topics": "orders,users", "tasks.max": 4}}"#;
        let replicator = "connector.class=io.confluent.connect.replicator.ReplicatorSourceConnector\n\
                          src.kafka.bootstrap.servers=w:1\ndest.kafka.bootstrap.servers=e:1\ntopic.regex=orders.*\n";
        for (file, commands) in [
            (
                json,
                [
                    "cluster add west --bootstrap w:1`",
                    "cluster add east --bootstrap e:1 --property 'ssl.keystore.password=${file:PATH}'`",
                    "route add west-east --source west --target east --include orders --include users --exclude",
                ],
            ),
            (
                replicator,
                [
                    "cluster add source --bootstrap w:1`",
                    "cluster add target --bootstrap e:1`",
                    "route add source-target --source source --target target --include 'orders.*'",
                ],
            ),
        ] {
            let text = recognize(file.as_bytes()).unwrap();
            assert!(commands.iter().all(|command| text.contains(command)) && !text.contains("c4nary"), "{text}");
        }
    }
}
