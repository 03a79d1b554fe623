//! Reads Strimzi's resources `KafkaConnector` and `KafkaConnect` as the connectors and workers that its operator makes of
//! them. Pure.

use std::sync::LazyLock;

use regex::{Captures, Regex};
use serde_json::Value;

use super::connect::{Part, text};
use super::{Properties, strimzi};

/// The fields of a `KafkaConnect` in version `v1`, their settings, and the defaults of version `v1beta2`.
const OF_WORKERS: [(&str, &str, &str); 3] = [
    ("groupId", "group.id", "connect-cluster"),
    ("offsetStorageTopic", "offset.storage.topic", "connect-cluster-offsets"),
    ("statusStorageTopic", "status.storage.topic", "connect-cluster-status"),
];

/// `${secrets:NAMESPACE/SECRET:KEY}`, which Strimzi's configuration provider reads from the Kubernetes API.
static SECRET: LazyLock<Regex> =
    LazyLock::new(|| Regex::new(r"\$\{secrets:(?:[\w.-]+/)?([\w.-]+):([\w.-]+)\}").expect("a constant pattern"));

/// `None` for a resource of another kind. `secrets` is the directory with the Secrets.
pub fn part(resource: &Value, secrets: &str) -> Option<Part> {
    let mut spec = resource["spec"].as_object()?.clone();
    let config = spec.remove("config").unwrap_or_default();
    let as_file = |found: &Captures<'_>| format!("${{file:{secrets}/{}/{}}}", &found[1], &found[2]);
    let mut properties = Properties::new();
    for (key, value) in config.as_object().into_iter().flatten().filter(|(_, value)| !value.is_null()) {
        properties.insert(key.clone(), SECRET.replace_all(&text(value), as_file).into_owned());
    }
    let name = match resource["kind"].as_str()? {
        "KafkaConnector" => {
            properties.insert("connector.class".to_owned(), text(&spec.remove("class")?));
            // The operator names the connector after the resource.
            properties.remove("name");
            resource["metadata"]["name"].as_str().unwrap_or_default()
        }
        "KafkaConnect" => {
            for (field, setting, default) in OF_WORKERS {
                let given = spec.remove(field).as_ref().map(text).or(properties.remove(setting));
                properties.insert(setting.to_owned(), given.unwrap_or_else(|| default.to_owned()));
            }
            let fields = ["bootstrapServers", "tls", "authentication"];
            let cluster = fields.into_iter().filter_map(|field| spec.remove_entry(field)).collect();
            properties.extend(strimzi::client_properties(&Value::Object(cluster), secrets));
            "worker"
        }
        _ => return None,
    };
    properties.extend(spec.keys().map(|field| (format!("spec.{field}"), String::new())));
    // A reference cannot point into YAML, so the operator must create a file for a secret that the resource contains.
    Some(Part { name: name.to_owned(), properties, origin: format!("{secrets}/{name}/") })
}
