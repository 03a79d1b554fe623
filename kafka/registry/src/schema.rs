//! Schemas and their versions, and when two of them mean the same. Pure.

use std::hash::{DefaultHasher, Hash, Hasher};
use std::sync::LazyLock;

use regex::Regex;
use serde::{Deserialize, Deserializer, Serialize};
use serde_json::Value;
use uuid::Uuid;

/// A message like those that Protobuf generates for a map, but without their option.
static PLAIN_MAP_ENTRY: LazyLock<Regex> = LazyLock::new(|| {
    Regex::new(r"(message\s+\w+Entry\s*\{)([\w.\s]+\skey\s*=\s*1\s*;[\w.\s]+\svalue\s*=\s*2\s*;\s*\})")
        .expect("the pattern is valid")
});

/// A schema, as the API sends and takes it.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Schema {
    #[serde(rename = "schema")]
    pub text: String,
    /// `None` is Avro.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub schema_type: Option<String>,
    #[serde(default, deserialize_with = "list_or_null", skip_serializing_if = "Vec::is_empty")]
    pub references: Vec<Reference>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub metadata: Option<Value>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub rule_set: Option<Value>,
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Reference {
    /// What the text calls it.
    pub name: String,
    pub subject: String,
    pub version: i32,
}

/// A version of a subject. `Reader` fills the fields that the API lacks.
#[derive(Clone, PartialEq, Eq, Debug, Default, Deserialize)]
pub struct Version {
    #[serde(rename = "version")]
    pub number: i32,
    pub id: i32,
    /// With its context.
    pub subject: Option<String>,
    pub guid: Option<Uuid>,
    #[serde(flatten)]
    pub schema: Schema,
    /// Only Confluent's registry 8 sends it. `is_deleted` is valid for all.
    pub deleted: Option<bool>,
    #[serde(skip)]
    pub is_deleted: bool,
    #[serde(skip)]
    pub meaning: Meaning,
}

/// Equal for schemas that decode records alike, whatever their layout, and wherever their references are stored.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Default)]
pub struct Meaning {
    pub text: u64,
    pub references: u64,
}

impl Schema {
    /// `referenced` has the meaning of each reference, or `None` if the registry lacks it.
    pub fn meaning(&self, referenced: &[Option<Meaning>]) -> Meaning {
        let mut references = Vec::from_iter(self.references.iter().map(|reference| &reference.name).zip(referenced));
        references.sort();
        Meaning { text: self.text_hash(), references: hash(references) }
    }

    /// A hash of the format and the text, without its layout.
    pub fn text_hash(&self) -> u64 {
        let format = self.schema_type.as_deref().unwrap_or("AVRO");
        match serde_json::from_str::<Value>(&self.text) {
            Ok(mut json) => {
                json.sort_all_objects();
                hash((format, json.to_string()))
            }
            Err(_) => hash((format, protobuf_tokens(&self.text))),
        }
    }

    /// The same schema with a text of its own for each number: its bits follow as spaces and tabs. `None` for a
    /// descriptor in Base64, which allows no whitespace.
    pub fn with_whitespace_of(&self, number: u64) -> Option<Self> {
        let bits = format!("{number:b}").replace('0', " ").replace('1', "\t");
        (!is_base64(&self.text)).then(|| Self { text: format!("{}\n{bits}", self.text), ..self.clone() })
    }

    /// Without empty metadata and rules, and without the version number that Confluent's registry keeps in the
    /// metadata. Another registry would take that as a demand.
    pub fn portable(&self) -> Self {
        Self {
            metadata: self.portable_metadata(),
            rule_set: without_empty_parts(self.rule_set.clone()),
            ..self.clone()
        }
    }

    /// Whether it has metadata or rules.
    pub fn has_contract(&self) -> bool {
        self.has_metadata() || self.has_rules()
    }

    pub fn has_metadata(&self) -> bool {
        self.portable_metadata().is_some()
    }

    pub fn has_rules(&self) -> bool {
        without_empty_parts(self.rule_set.clone()).is_some()
    }

    /// Whether both have the same metadata and rules.
    pub fn has_contract_of(&self, other: &Self) -> bool {
        self.portable_metadata() == other.portable_metadata()
            && without_empty_parts(self.rule_set.clone()) == without_empty_parts(other.rule_set.clone())
    }

    pub fn is_json_schema(&self) -> bool {
        self.schema_type.as_deref() == Some("JSON")
    }

    /// Whether it is a JSON Schema that `normalize` leaves as it is.
    pub fn has_sorted_keys(&self) -> bool {
        let Ok(mut json) = serde_json::from_str::<Value>(&self.text) else { return false };
        json.sort_all_objects();
        // Registries print numbers and escapes differently.
        let strings = |text: &str| {
            Vec::from_iter(protobuf_tokens(text).into_iter().filter_map(|it| serde_json::from_str::<String>(it).ok()))
        };
        self.is_json_schema() && strings(&self.text) == strings(&json.to_string())
    }

    /// As a producer could send a schema that a registry has sorted. `None` if the text has no other order.
    pub fn with_reversed_keys(&self) -> Option<Self> {
        let json: Value = serde_json::from_str(&self.text).ok()?;
        let in_order = json.to_string();
        let text = print_reversed(&json);
        (text != in_order).then(|| Self { text, ..self.clone() })
    }

    pub fn is_protobuf(&self) -> bool {
        self.schema_type.as_deref() == Some("PROTOBUF")
    }

    pub fn has_maps(&self) -> bool {
        self.is_protobuf()
            && protobuf_tokens(&self.text).windows(2).any(|pair| matches!(pair, ["map", "<"] | ["map_entry", "="]))
    }

    /// Karapace drops the option that makes a message the entry of a map. `None` if no message looks like that.
    pub fn with_restored_maps(&self) -> Option<Self> {
        if !self.is_protobuf() || !PLAIN_MAP_ENTRY.is_match(&self.text) {
            return None;
        }
        let text = PLAIN_MAP_ENTRY.replace_all(&self.text, "${1} option map_entry = true;${2}").into_owned();
        Some(Self { text, ..self.clone() })
    }

    fn portable_metadata(&self) -> Option<Value> {
        let mut metadata = self.metadata.clone()?;
        if let Some(properties) = metadata.get_mut("properties").and_then(Value::as_object_mut) {
            properties.remove("confluent:version");
        }
        without_empty_parts(Some(metadata))
    }
}

/// The parser has limited the depth.
fn print_reversed(json: &Value) -> String {
    match json {
        Value::Object(fields) => {
            let printed = fields
                .iter()
                .rev()
                .map(|(key, value)| format!("{}:{}", Value::from(key.as_str()), print_reversed(value)));
            format!("{{{}}}", Vec::from_iter(printed).join(","))
        }
        Value::Array(items) => format!("[{}]", Vec::from_iter(items.iter().map(print_reversed)).join(",")),
        other => other.to_string(),
    }
}

fn without_empty_parts(object: Option<Value>) -> Option<Value> {
    let Some(Value::Object(mut parts)) = object else { return None };
    parts.retain(|_, part| match part {
        Value::Array(items) => !items.is_empty(),
        Value::Object(fields) => !fields.is_empty(),
        other => !other.is_null(),
    });
    (!parts.is_empty()).then_some(Value::Object(parts))
}

/// The words, strings and signs of a text, without comments.
pub fn protobuf_tokens(text: &str) -> Vec<&str> {
    // There, two slashes begin no comment.
    if is_base64(text) {
        return vec![text];
    }
    let is_in_word = |c: char| c.is_alphanumeric() || c == '_';
    let mut tokens = Vec::new();
    let mut rest = text.trim_start();
    while let Some(first) = rest.chars().next() {
        let length = match first {
            '/' if rest.starts_with("//") => rest.find('\n'),
            '/' if rest.starts_with("/*") => rest[2..].find("*/").map(|end| end + 4),
            '"' | '\'' => string_length(rest, first),
            _ if is_in_word(first) => rest.find(|c| !is_in_word(c)),
            _ => Some(first.len_utf8()),
        };
        let (token, after) = rest.split_at(length.unwrap_or(rest.len()));
        if !token.starts_with("//") && !token.starts_with("/*") {
            tokens.push(token);
        }
        rest = after.trim_start();
    }
    tokens
}

/// Some clients register a Protobuf descriptor in Base64.
pub fn is_base64(text: &str) -> bool {
    text.chars().all(|c| c.is_ascii_alphanumeric() || "+/=".contains(c))
}

/// The length of the string with which the text begins. `None` if it has no end.
fn string_length(text: &str, quote: char) -> Option<usize> {
    let mut chars = text.char_indices().skip(1);
    while let Some((index, c)) = chars.next() {
        if c == quote {
            return Some(index + 1);
        }
        if c == '\\' {
            chars.next();
        }
    }
    None
}

pub fn hash(value: impl Hash) -> u64 {
    let mut hasher = DefaultHasher::new();
    value.hash(&mut hasher);
    hasher.finish()
}

fn list_or_null<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Vec<Reference>, D::Error> {
    Ok(Option::deserialize(deserializer)?.unwrap_or_default())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn schema(text: &str) -> Schema {
        Schema { text: text.to_owned(), ..Schema::default() }
    }

    #[test]
    fn only_the_layout_of_a_text_does_not_count() {
        for (one, other, is_same) in [
            (r#"{"a":1,"b":[1,2]}"#, r#"{ "b": [1, 2], "a": 1 }"#, true),
            (r#"{"b":[1,2]}"#, r#"{"b":[2,1]}"#, false),
            ("message A{int32 a=1;}", "// ü\nmessage A { /* c */\n  int32 a = 1;\n}\n", true),
            ("message A{int32 a=1;}", "message A{int32 a=2;}", false),
            (r#"option a = "\"//b";"#, r#"option a = "\"//c";"#, false),
            ("Cg//AA==", "Cg//AB==", false),
        ] {
            assert_eq!(schema(one).text_hash() == schema(other).text_hash(), is_same, "{one} and {other}");
        }
    }

    #[test]
    fn metadata_with_only_a_version_number_is_not_sent() {
        let metadata = Some(serde_json::json!({"properties": {"confluent:version": "4"}, "sensitive": []}));
        assert_eq!(Schema { metadata, ..schema("1") }.portable(), schema("1"));
    }

    #[test]
    fn keys_are_reversed_at_each_level() {
        let sorted =
            Schema { schema_type: Some("JSON".to_owned()), ..schema(r#"{"a": [{"b": 1E2, "c": "//"}], "d": 2}"#) };
        let reversed = sorted.with_reversed_keys().unwrap();
        assert_eq!(reversed.text, r#"{"d":2,"a":[{"c":"//","b":100.0}]}"#);
        assert!(sorted.has_sorted_keys() && !reversed.has_sorted_keys());
        assert_eq!(schema(r#"{"a": 1}"#).with_reversed_keys(), None);
    }

    #[test]
    fn a_map_entry_gets_its_option_back() {
        let text = "message A { repeated .A.TagsEntry tags = 1; message TagsEntry { string key = 1; .B value = 2; } }";
        let stored = Schema { schema_type: Some("PROTOBUF".to_owned()), ..schema(text) };
        let restored = stored.with_restored_maps().unwrap();
        assert!(restored.has_maps() && !stored.has_maps());
        assert_eq!(restored.with_restored_maps(), None);
    }

    #[test]
    fn references_count_by_their_meaning_and_not_by_their_place() {
        let referring = |subject: &str, version, referenced| {
            let references = vec![Reference { name: "a".to_owned(), subject: subject.to_owned(), version }];
            Schema { references, ..schema("{}") }.meaning(&[Some(schema(referenced).meaning(&[]))])
        };
        assert_eq!(referring("a", 1, "1"), referring("west.a", 7, "1"));
        assert_ne!(referring("a", 1, "1"), referring("a", 1, "2"));
    }
}
