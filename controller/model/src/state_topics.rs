//! Topics in which tools around Kafka keep their state. A copy into a topic that the same tool uses at the target
//! overwrites the state there, so a wildcard does not suffice for that. Pure.

use common::ids::TopicName;
use common::streams::is_purged;

const SCHEMA_REGISTRY: &str = "Schema Registry";
const APICURIO: &str = "Apicurio Registry";

/// The tool that keeps its state in a topic with such a name, by default or by a common convention.
pub fn tool(topic: &TopicName) -> Option<&'static str> {
    let name = topic.as_str();
    // A replicator may have put the name of a cluster before it.
    let has_prefix = |prefix| name.split('.').any(|part| part.starts_with(prefix));
    if has_prefix("_schemas") {
        Some(SCHEMA_REGISTRY)
    } else if has_prefix("kafkasql-") {
        Some(APICURIO)
    } else if has_prefix("_confluent") {
        Some("Confluent Platform")
    } else if has_prefix("__KafkaCruiseControl") || has_prefix("__CruiseControl") {
        Some("Cruise Control")
    } else if has_prefix("mm2-") && name.ends_with(".internal") || name.ends_with(".checkpoints.internal") {
        Some("MirrorMaker 2")
    } else {
        is_of_connect(name).then_some("Kafka Connect")
    }
}

/// Whether a schema registry keeps its state in a topic with such a name.
pub fn is_of_registry(topic: &TopicName) -> bool {
    matches!(tool(topic), Some(SCHEMA_REGISTRY | APICURIO))
}

/// Whether Kafka Streams regroups records through a topic with such a name, and purges them afterwards.
pub fn is_repartition(topic: &TopicName) -> bool {
    topic.as_str().ends_with("-repartition") || is_purged(topic.as_str())
}

fn is_of_connect(name: &str) -> bool {
    // Strimzi's names are like `connect-cluster-offsets`.
    let mut words = name.rsplit(['-', '_', '.']).filter(|word| *word != "cluster");
    matches!(words.next(), Some("configs" | "offsets" | "status" | "statuses")) && words.next() == Some("connect")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_usual_topics_of_tools_are_known() {
        for (topic, expected) in [
            ("_schemas", Some("Schema Registry")),
            ("west._schemas", Some("Schema Registry")),
            ("kafkasql-journal", Some("Apicurio Registry")),
            ("connect-offsets", Some("Kafka Connect")),
            ("my-connect-cluster-configs", Some("Kafka Connect")),
            ("mm2-offset-syncs.east.internal", Some("MirrorMaker 2")),
            ("west.checkpoints.internal", Some("MirrorMaker 2")),
            ("_confluent-command", Some("Confluent Platform")),
            ("user_schemas", None),
            ("disconnect-status", None),
            ("heartbeats", None),
        ] {
            assert_eq!(tool(&TopicName::new(topic).unwrap()), expected, "{topic}");
        }
    }
}
