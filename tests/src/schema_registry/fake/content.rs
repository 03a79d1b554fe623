//! All fields that make up the identity of a schema, as a registry stores them.

use openssl::hash::{MessageDigest, hash};
use serde_json::{Value, json};

use super::avro;
use super::error::Error;
use super::variant::Variant;
use crate::schema_registry::{guid_text, protobuf};

/// The property in which Confluent's registry notes the number of a version, so that it differs from an earlier one.
const NUMBER_PROPERTY: &str = "confluent:version";
/// Each field that a version inherits, and the settings that lie below and above it.
const INHERITED: [[&str; 3]; 2] =
    [["metadata", "defaultMetadata", "overrideMetadata"], ["ruleSet", "defaultRuleSet", "overrideRuleSet"]];

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Content(pub Value);

impl Content {
    /// Takes the schema from a request, and prints it again.
    pub fn parse(body: &Value, variant: Variant, normalizes: bool) -> Result<Self, Error> {
        let text = body["schema"].as_str().ok_or(Error::new(42201, "The schema is empty"))?;
        let format = body["schemaType"].as_str().unwrap_or("AVRO");
        let printed = match (format, text.parse::<Value>()) {
            ("PROTOBUF", _) => protobuf::print(text, normalizes),
            ("AVRO" | "JSON", Ok(sorted)) if variant == Variant::Karapace => sorted.to_string(),
            ("AVRO", Ok(schema)) => avro::print(&schema),
            ("JSON", Ok(sorted)) if normalizes => sorted.to_string(),
            ("JSON", Ok(_)) => without_whitespace(text),
            _ => return Err(Error::invalid_schema(text, "it cannot be parsed")),
        };
        let mut fields = json!({"schema": printed});
        if format != "AVRO" || variant.is_confluent_8() {
            fields["schemaType"] = json!(format);
        }
        if !is_empty(&body["references"]) {
            if format == "JSON" && variant == Variant::Karapace {
                return Err(Error { status: 422, code: 44302, message: "JSON Schema cannot have references".into() });
            }
            fields["references"] = body["references"].clone();
        }
        for (name, is_kept) in [("metadata", variant.is_confluent()), ("ruleSet", variant == Variant::Confluent)] {
            let Some(mut members) = body[name].as_object().cloned() else { continue };
            if variant == Variant::RefusesMetadata {
                return Err(Error::new(422, "The request has an unknown field"));
            }
            if is_kept {
                members.retain(|_, member| !is_empty(member));
                fields[name] = Value::Object(members);
            }
        }
        Ok(Self(fields))
    }

    pub fn text(&self) -> &str {
        self.0["schema"].as_str().unwrap_or_default()
    }

    /// A hash of the same fields as in Confluent's registry, but with another value.
    pub fn guid(&self) -> String {
        guid_text(&hash(MessageDigest::md5(), self.0.to_string().as_bytes()).expect("OpenSSL has MD5"))
    }

    pub fn property(&self, name: &str) -> Option<&str> {
        self.0["metadata"]["properties"][name].as_str()
    }

    pub fn number(&self) -> Option<i64> {
        self.property(NUMBER_PROPERTY)?.parse().ok()
    }

    pub fn with_number(&self, number: i64) -> Self {
        let mut fields = self.0.clone();
        fields["metadata"]["properties"][NUMBER_PROPERTY] = json!(number.to_string());
        Self(fields)
    }

    /// Adds the metadata and the rules of the configuration, and those of the previous version if it has none.
    pub fn inheriting(&self, previous: Option<&Self>, config: &Value) -> Self {
        let mut fields = self.0.clone();
        for [name, default, overriding] in INHERITED {
            let own = self.0.get(name).or(previous.and_then(|previous| previous.0.get(name)));
            for (index, layer) in [config.get(default), own, config.get(overriding)].into_iter().flatten().enumerate() {
                if index == 0 {
                    fields[name] = layer.clone();
                } else {
                    merge(&mut fields[name], layer);
                }
            }
        }
        Self(fields)
    }
}

/// Whether a configuration adds metadata or rules to new versions.
pub fn has_additions(config: &Value) -> bool {
    INHERITED.iter().flat_map(|names| &names[1..]).any(|name| config.get(*name).is_some())
}

/// A rule replaces the one with its name.
fn merge(lower: &mut Value, upper: &Value) {
    match upper {
        Value::Object(members) => {
            for (name, member) in members {
                merge(&mut lower[name.as_str()], member);
            }
        }
        Value::Array(items) => {
            let mut merged = lower.as_array().cloned().unwrap_or_default();
            merged.retain(|old| items.iter().all(|new| new["name"] != old["name"]));
            merged.extend_from_slice(items);
            *lower = Value::Array(merged);
        }
        _ => *lower = upper.clone(),
    }
}

fn is_empty(value: &Value) -> bool {
    [Value::Null, json!([]), json!({})].contains(value)
}

/// Keeps the order of the keys, which `Value` does not.
fn without_whitespace(json: &str) -> String {
    let mut compact = String::new();
    let mut is_in_string = false;
    let mut is_escaped = false;
    for character in json.chars() {
        is_in_string ^= character == '"' && !is_escaped;
        is_escaped = character == '\\' && !is_escaped;
        if is_in_string || !character.is_whitespace() {
            compact.push(character);
        }
    }
    compact
}
