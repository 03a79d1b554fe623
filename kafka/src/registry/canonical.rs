//! Reduces the text of a schema to what decides how a record is decoded. Pure.
//!
//! A registry can normalize or reprint a text. It then qualifies names, sorts what has no order, and expands short forms.

use std::collections::BTreeSet;

use serde_json::{Map, Value, json};

use super::schema::{Schema, hash, protobuf_tokens};

const AVRO_PRIMITIVES: [&str; 8] = ["null", "boolean", "int", "long", "float", "double", "bytes", "string"];
/// The statements and blocks of Protobuf that declare nothing in a record.
const PROTOBUF_IGNORED: [&str; 6] = ["syntax", "import", "option", "reserved", "extensions", "service"];

/// Without the references. It is valid only within one process.
pub fn text_fingerprint(schema: &Schema) -> u64 {
    let Ok(json) = serde_json::from_str::<Value>(&schema.text) else { return protobuf(&schema.text) };
    let as_avro = if schema.schema_type.as_deref() == Some("JSON") { None } else { avro(&json, "") };
    let mut canonical = as_avro.unwrap_or(json);
    canonical.sort_all_objects();
    hash(canonical.to_string())
}

/// Like the Parsing Canonical Form of Avro's specification, but with logical types. `None` if it is not Avro.
fn avro(schema: &Value, namespace: &str) -> Option<Value> {
    match schema {
        Value::String(name) if AVRO_PRIMITIVES.contains(&name.as_str()) => Some(json!({ "type": name })),
        Value::String(name) => Some(json!({ "type": full_name(name, namespace) })),
        Value::Array(branches) => branches.iter().map(|branch| avro(branch, namespace)).collect(),
        Value::Object(attributes) => {
            let mut canonical = avro_type(attributes, namespace)?;
            for key in ["symbols", "size", "logicalType", "precision", "scale"] {
                // The default scale is 0.
                if let Some(value) = attributes.get(key).filter(|value| value.as_u64() != Some(0)) {
                    canonical.as_object_mut()?.insert(key.to_owned(), value.clone());
                }
            }
            Some(canonical)
        }
        _ => None,
    }
}

fn avro_type(attributes: &Map<String, Value>, namespace: &str) -> Option<Value> {
    let text = |key: &str| attributes.get(key).and_then(Value::as_str);
    let name = text("name").map(|name| full_name(name, text("namespace").unwrap_or(namespace)));
    match text("type") {
        // A JSON schema, from a registry that names no format.
        Some("object") => None,
        Some("array") => Some(json!({ "items": avro(attributes.get("items")?, namespace)? })),
        Some("map") => Some(json!({ "values": avro(attributes.get("values")?, namespace)? })),
        Some("enum" | "fixed") => Some(json!({ "name": name })),
        Some("record" | "error") => {
            let name = name?;
            let (namespace, _) = name.rsplit_once('.')?;
            let field = |field: &Value| Some(json!([field.get("name")?, avro(field.get("type")?, namespace)?]));
            let fields: Option<Vec<Value>> = attributes.get("fields")?.as_array()?.iter().map(field).collect();
            Some(json!({ "name": name, "fields": fields? }))
        }
        _ => avro(attributes.get("type")?, namespace),
    }
}

/// It always has a dot.
fn full_name(name: &str, namespace: &str) -> String {
    if name.contains('.') { name.to_owned() } else { format!("{namespace}.{name}") }
}

/// A block in braces.
#[derive(Clone, Copy, Default)]
struct Scope {
    /// A hash of its name and of those around it.
    path: u64,
    messages: usize,
    is_ignored: bool,
}

/// The hash of each declaration of a Protobuf file, together with its scope.
#[derive(Default)]
struct Declarations(BTreeSet<u64>);

fn protobuf(text: &str) -> u64 {
    let mut declarations = Declarations::default();
    let mut scope = Scope::default();
    let mut outer_scopes = Vec::new();
    let mut statement = Vec::new();
    let mut open_brackets = 0_usize;
    for token in protobuf_tokens(text) {
        match token {
            // The options of a field.
            "[" => open_brackets += 1,
            "]" => open_brackets = open_brackets.saturating_sub(1),
            _ if open_brackets > 0 => {}
            ";" => declarations.add_statement(scope, &std::mem::take(&mut statement)),
            "{" => {
                let inner = declarations.add_block(&mut scope, &std::mem::take(&mut statement));
                outer_scopes.push(scope);
                scope = inner;
            }
            "}" => {
                declarations.add_statement(scope, &std::mem::take(&mut statement));
                scope = outer_scopes.pop().unwrap_or_default();
            }
            _ => statement.push(token),
        }
    }
    declarations.add_statement(scope, &statement);
    hash(declarations.0)
}

impl Declarations {
    fn add_block(&mut self, outer: &mut Scope, head: &[&str]) -> Scope {
        let path = hash((outer.path, head.last().copied().unwrap_or_default()));
        match head {
            _ if outer.ignores(head) => return Scope { is_ignored: true, ..*outer },
            // An `optional` field can be printed as a `oneof`.
            ["oneof", ..] => return *outer,
            // A record names its message by position. The entry type of a map is printed anywhere, or not at all.
            ["message", name] if outer.path == 0 || !name.ends_with("Entry") => {
                self.0.insert(hash((path, outer.messages)));
                outer.messages += 1;
            }
            _ => {}
        }
        Scope { path, ..Scope::default() }
    }

    /// Of a type, only the last part of its name counts.
    fn add_statement(&mut self, scope: Scope, statement: &[&str]) {
        match *statement {
            _ if scope.ignores(statement) => {}
            ["map", "<", key_type, .., value_type, ">", name, "=", number] => {
                let entry_type = map_entry_type(name);
                let entry_path = hash((scope.path, entry_type.as_str()));
                self.add(scope.path, &["repeated", entry_type.as_str(), name, number]);
                self.add(entry_path, &[key_type, "key", "1"]);
                self.add(entry_path, &[value_type, "value", "2"]);
            }
            ["repeated", .., of_type, name, "=", number] => self.add(scope.path, &["repeated", of_type, name, number]),
            [.., of_type, name, "=", number] => self.add(scope.path, &[of_type, name, number]),
            _ => self.add(scope.path, statement),
        }
    }

    fn add(&mut self, path: u64, tokens: &[&str]) {
        self.0.insert(hash((path, tokens)));
    }
}

impl Scope {
    fn ignores(self, tokens: &[&str]) -> bool {
        self.is_ignored || tokens.first().is_none_or(|keyword| PROTOBUF_IGNORED.contains(keyword))
    }
}

/// `unit_prices` has the entry type `UnitPricesEntry`.
fn map_entry_type(field: &str) -> String {
    let mut name = String::new();
    for word in field.split('_') {
        let mut letters = word.chars();
        name.extend(letters.next().map(|first| first.to_ascii_uppercase()));
        name.extend(letters);
    }
    name + "Entry"
}

#[cfg(test)]
mod tests {
    use super::*;

    fn of(text: &str) -> u64 {
        text_fingerprint(&Schema { text: text.to_owned(), ..Schema::default() })
    }

    #[test]
    fn avro_may_be_normalized_but_keeps_its_order_names_and_types() {
        let original = r#"{"type":"record","namespace":"shop","name":"Pay","doc":"d","fields":[
            {"name":"payer","type":{"type":"enum","name":"Who","symbols":["A","B"]}},{"name":"payee","type":"Who"},
            {"name":"at","type":[{"type":"null"},{"type":"long","logicalType":"timestamp-millis"}]}]}"#;
        let normalized = r#"{"name":"shop.Pay","type":"record","fields":[
            {"name":"payer","type":{"name":"shop.Who","type":"enum","symbols":["A","B"]}},
            {"name":"payee","type":"shop.Who"},
            {"name":"at","type":["null",{"logicalType":"timestamp-millis","type":"long"}]}]}"#;
        assert_eq!(of(original), of(normalized));
        for (from, to) in [(r#""A","B""#, r#""B","A""#), ("millis", "micros"), ("shop", "bank"), ("long", "int")] {
            assert_ne!(of(original), of(&original.replace(from, to)), "{to}");
        }
        let record = |names: [&str; 2]| {
            let fields = names.map(|name| json!({"name": name, "type": "string"}));
            of(&json!({"type": "record", "name": "Pay", "fields": fields}).to_string())
        };
        assert_ne!(record(["payer", "payee"]), record(["payee", "payer"]));
    }

    #[test]
    fn protobuf_may_be_reprinted_but_keeps_its_numbers_and_the_order_of_messages() {
        let original = r#"syntax = "proto3"; package shop; option (a) = { b: "c" };
            message Pay { Who payee = 2; Who payer = 1; map<string, Who> by_name = 3; optional int32 n = 4; }
            message Who { enum Kind { B = 1; A = 0; } repeated Kind kinds = 1 [packed = true]; }"#;
        let reprinted = r#"syntax = "proto3"; package shop;
            message Pay { .shop.Who payer = 1; .shop.Who payee = 2; repeated .shop.Pay.ByNameEntry by_name = 3;
                oneof _n { int32 n = 4; }
                message ByNameEntry { option map_entry = true; string key = 1; .shop.Who value = 2; } }
            message Who { repeated .shop.Who.Kind kinds = 1; enum Kind { A = 0; B = 1; } }"#;
        assert_eq!(of(original), of(reprinted));
        for (from, to) in [
            ("payee = 2; Who payer = 1", "payee = 1; Who payer = 2"),
            ("B = 1; A = 0", "B = 0; A = 1"),
            ("int32", "sint32"),
            ("repeated ", ""),
            ("<string", "<int64"),
        ] {
            assert_ne!(of(original), of(&original.replace(from, to)), "{from}");
        }
        assert_ne!(of("message A {} message B {}"), of("message B {} message A {}"));
    }

    #[test]
    fn other_texts_count_as_a_whole() {
        assert_eq!(of(r#"{"type":"object","title":"a"}"#), of(r#"{ "title": "a", "type": "object" }"#));
        assert_ne!(of(r#"{"type":"object","title":"a"}"#), of(r#"{"type":"object","title":"b"}"#));
        assert_ne!(of("Cg//AA=="), of("Cg//AB=="));
    }
}
