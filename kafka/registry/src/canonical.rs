//! Reduces the text of a schema to what decides how a record is decoded. Pure.
//!
//! A registry can normalize or reprint a text. It then qualifies names, sorts what has no order, and expands short forms.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::{Map, Value, json};

use crate::descriptor;
use crate::schema::{Schema, hash, protobuf_tokens};

const AVRO_PRIMITIVES: [&str; 8] = ["null", "boolean", "int", "long", "float", "double", "bytes", "string"];
/// The statements and blocks of Protobuf that declare nothing in a record.
const PROTOBUF_IGNORED: [&str; 7] = ["syntax", "import", "option", "reserved", "extensions", "extend", "service"];
/// In how many scopes the name of a type is searched. Protobuf's compiler allows 32 levels of messages.
const SCOPES_MAX: usize = 64;

/// The hash of a full name in Protobuf.
type Path = u64;
const ROOT: Path = 0;

#[derive(Clone)]
pub struct Canonical {
    /// Equal for schemas that decode records alike. It is valid only within one process.
    pub fingerprint: u64,
    /// The Protobuf types of the schema and of its references.
    types: BTreeSet<Path>,
}

impl Canonical {
    /// `references` has the names that the text gives them.
    pub fn of(schema: &Schema, references: &BTreeMap<&str, Self>) -> Self {
        let mut types = BTreeSet::from_iter(references.values().flat_map(|referenced| &referenced.types).copied());
        let of_text = match serde_json::from_str::<Value>(&schema.text) {
            Ok(json) => {
                let as_avro = if schema.schema_type.as_deref() == Some("JSON") { None } else { avro(&json, "") };
                let mut canonical = as_avro.unwrap_or(json);
                canonical.sort_all_objects();
                hash(canonical.to_string())
            }
            Err(_) => protobuf(descriptor::print(&schema.text).as_deref().unwrap_or(&schema.text), &mut types),
        };
        let of_references = Vec::from_iter(references.iter().map(|(name, referenced)| (name, referenced.fingerprint)));
        Self { fingerprint: hash((of_text, of_references)), types }
    }
}

/// The fingerprint of the text alone. The names of referenced types count as they are written.
pub fn text_fingerprint(schema: &Schema) -> u64 {
    Canonical::of(schema, &BTreeMap::new()).fingerprint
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
    path: Path,
    messages: usize,
    is_ignored: bool,
}

/// The content of a Protobuf file.
#[derive(Default)]
struct Declarations {
    package: Path,
    /// The scope around each type, and around each level of the package.
    outer_paths: BTreeMap<Path, Path>,
    fields: Vec<ProtobufField>,
    /// The hash of each other declaration, together with its scope.
    others: BTreeSet<u64>,
}

struct ProtobufField {
    scope: Path,
    /// As it is written. It can be declared further down.
    type_name: String,
    /// The hash of the label, the name and the number.
    rest: u64,
}

/// Adds the types of the text to the imported ones.
fn protobuf(text: &str, types: &mut BTreeSet<Path>) -> u64 {
    let tokens = protobuf_tokens(text);
    let mut declarations = Declarations::default();
    let mut statements = tokens.split(|token| [";", "}"].contains(token));
    let package = statements.find(|tokens| tokens.first() == Some(&"package") && !tokens.contains(&"="));
    for name in package.unwrap_or_default().iter().skip(1).step_by(2) {
        declarations.package = declarations.add_scope(declarations.package, name);
    }
    let mut scope = Scope { path: declarations.package, ..Scope::default() };
    let mut outer_scopes = Vec::new();
    let mut statement = Vec::new();
    let mut open_brackets = 0_usize;
    for &token in &tokens {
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
    types.extend(declarations.types());
    let fields = declarations.fields.iter().map(|field| (field.scope, declarations.resolve(field, types), field.rest));
    hash((BTreeSet::from_iter(fields), &declarations.others))
}

impl Declarations {
    fn add_scope(&mut self, outer: Path, name: &str) -> Path {
        let path = path_of(outer, name);
        self.outer_paths.insert(path, outer);
        path
    }

    fn add_block(&mut self, outer: &mut Scope, head: &[&str]) -> Scope {
        match head {
            _ if outer.ignores(head) => return Scope { is_ignored: true, ..*outer },
            // An `optional` field can be printed as a `oneof`.
            ["oneof", ..] => return *outer,
            // A record names its message by position. The entry type of a map is printed anywhere, or not at all.
            ["message", name] if outer.path == self.package || !name.ends_with("Entry") => {
                self.others.insert(hash((outer.path, name, outer.messages)));
                outer.messages += 1;
            }
            _ => {}
        }
        Scope { path: self.add_scope(outer.path, head.last().copied().unwrap_or_default()), ..Scope::default() }
    }

    fn add_statement(&mut self, scope: Scope, statement: &[&str]) {
        match *statement {
            _ if scope.ignores(statement) => {}
            ["map", "<", key_type, ",", ref value_type @ .., ">", name, "=", number] => {
                let entry_type = map_entry_type(name);
                let entry = self.add_scope(scope.path, &entry_type);
                self.add_field(scope.path, &["repeated", entry_type.as_str()], name, number);
                self.add_field(entry, &[key_type], "key", "1");
                self.add_field(entry, value_type, "value", "2");
            }
            [ref head @ .., name, "=", number] if !head.is_empty() => self.add_field(scope.path, head, name, number),
            _ => {
                self.others.insert(hash((scope.path, statement)));
            }
        }
    }

    /// `head` has the label and the type.
    fn add_field(&mut self, scope: Path, head: &[&str], name: &str, number: &str) {
        let type_name = match *head {
            ["repeated" | "optional" | "required", ref rest @ ..] => rest.concat(),
            _ => head.concat(),
        };
        let is_repeated = head.first() == Some(&"repeated");
        self.fields.push(ProtobufField { scope, type_name, rest: hash((is_repeated, name, number)) });
    }

    fn types(&self) -> Vec<Path> {
        let packages = self.scopes_from(self.package);
        self.outer_paths.keys().copied().filter(|path| !packages.contains(path)).collect()
    }

    /// A relative name means the type in the innermost scope that has it. Scalars and built-in types are at the root.
    fn resolve(&self, field: &ProtobufField, types: &BTreeSet<Path>) -> Path {
        let name = field.type_name.as_str();
        if let Some(full_name) = name.strip_prefix('.') {
            return path_of(ROOT, full_name);
        }
        let mut candidates = self.scopes_from(field.scope).into_iter().map(|scope| path_of(scope, name));
        candidates.find(|path| types.contains(path)).unwrap_or_else(|| path_of(ROOT, name))
    }

    /// This scope and those around it.
    fn scopes_from(&self, inner: Path) -> Vec<Path> {
        std::iter::successors(Some(inner), |path| self.outer_paths.get(path).copied()).take(SCOPES_MAX).collect()
    }
}

fn path_of(outer: Path, name: &str) -> Path {
    name.split('.').fold(outer, |path, part| hash((path, part)))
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
        importing(text, &BTreeMap::new()).fingerprint
    }

    fn importing(text: &str, references: &BTreeMap<&str, Canonical>) -> Canonical {
        Canonical::of(&Schema { text: text.to_owned(), ..Schema::default() }, references)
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

    #[test]
    fn a_protobuf_type_counts_by_its_full_name() {
        let file = |package: &str| importing(&format!("package {package}; message X {{}}"), &BTreeMap::new());
        let references = BTreeMap::from([("a.proto", file("shop.a")), ("b.proto", file("shop.b"))]);
        let with = |name: &str| {
            importing(&format!("package shop; message M {{ {name} x = 1; message X {{}} }}"), &references).fingerprint
        };
        assert_eq!(with("a.X"), with(".shop.a.X"));
        assert_eq!(with("X"), with("shop.M.X"));
        assert_eq!(with("google.protobuf.Any"), with("optional .google.protobuf.Any"));
        assert_ne!(with("a.X"), with("b.X"));
        assert_ne!(with("a.X"), with("X"));
    }

    #[test]
    fn a_descriptor_in_base64_equals_its_text() {
        let descriptor = "CgdwLnByb3RvEgRzaG9wImgKA1BheRILCgNzdW0YASABKBISHQoCYnkYAiADKAsyES5zaG9wLlBheS5CeUVud\
            HJ5GjUKB0J5RW50cnkSCwoDa2V5GAEgASgJEhkKBXZhbHVlGAIgASgOMgouc2hvcC5LaW5kOgI4ASodCgRLaW\
            5kEgUKAUEQABIOCgFCEP///////////wFiBnByb3RvMw==";
        let text =
            "package shop; message Pay { sint64 sum = 1; map<string, Kind> by = 2; } enum Kind { A = 0; B = -1; }";
        assert_eq!(of(descriptor), of(text));
        assert_ne!(of(descriptor), of(&text.replace("sint64", "int64")));
        for length in 0..descriptor.len() / 2 {
            assert_ne!(of(&descriptor[..length]), of(text));
        }
    }
}
