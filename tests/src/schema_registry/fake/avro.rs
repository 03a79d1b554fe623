//! What the fake knows of Avro: the order of keys, and the names and defaults of a record's own fields. Unlike a real
//! registry, it lets a new version change the name of the record and the types of its fields.

use serde_json::{Value, json};

const TYPE_KEYS: &[&str] = &["type", "name", "namespace", "doc", "fields", "symbols", "items", "values", "size"];
const FIELD_KEYS: &[&str] = &["name", "type", "doc", "default"];

pub fn print(schema: &Value) -> String {
    print_with(schema, TYPE_KEYS)
}

/// A field that the writer lacks needs a default.
pub fn can_read(reader: &str, writer: &str) -> bool {
    let written = fields(writer);
    let is_written = |field: &Value| written.iter().any(|other| other["name"] == field["name"]);
    fields(reader).iter().all(|field| field.get("default").is_some() || is_written(field))
}

/// The name of a field whose default has another type than the field.
pub fn field_with_invalid_default(text: &str) -> Option<String> {
    let is_invalid = |field: &Value| match (field["type"].as_str(), field.get("default")) {
        (Some("string" | "bytes"), Some(default)) => !default.is_string(),
        (Some("int" | "long"), Some(default)) => !default.is_i64(),
        (Some("boolean"), Some(default)) => !default.is_boolean(),
        _ => false,
    };
    let field = fields(text).into_iter().find(is_invalid)?;
    field["name"].as_str().map(str::to_owned)
}

fn fields(text: &str) -> Vec<Value> {
    let schema: Value = text.parse().unwrap_or_default();
    schema["fields"].as_array().cloned().unwrap_or_default()
}

fn print_with(value: &Value, first_keys: &[&str]) -> String {
    match value {
        Value::Array(items) => {
            format!("[{}]", Vec::from_iter(items.iter().map(|item| print_with(item, first_keys))).join(","))
        }
        Value::Object(members) => {
            let mut keys = Vec::from_iter(members.keys().map(String::as_str));
            keys.sort_by_key(|key| first_keys.iter().position(|first| first == key).unwrap_or(usize::MAX));
            let member = |key: &str| {
                let inner_keys = if key == "fields" { FIELD_KEYS } else { TYPE_KEYS };
                format!("{}:{}", json!(key), print_with(&value[key], inner_keys))
            };
            format!("{{{}}}", Vec::from_iter(keys.into_iter().map(member)).join(","))
        }
        _ => value.to_string(),
    }
}
