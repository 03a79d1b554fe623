//! Compares the data keys of rules that encrypt. It never copies a key, and keeps only the encrypted form of one.

use std::collections::BTreeSet;

use kafka_core::error::{Error, ErrorKind};
use kafka_core::schema_names::SubjectPair;
use serde_json::Value;

use crate::registries::Registries;
use crate::schema::Schema;

/// Together with a subject, it names the versions of a data key.
#[derive(PartialEq, Eq, PartialOrd, Ord, Debug)]
pub struct KeyName {
    /// The key that encrypts the data key.
    pub kek: String,
    pub algorithm: String,
}

pub fn keys_of(schema: &Schema) -> BTreeSet<KeyName> {
    let phases = schema.rule_set.iter().filter_map(Value::as_object).flat_map(|rule_set| rule_set.values());
    let rules = phases.filter_map(Value::as_array).flatten();
    let encrypts = |rule: &&Value| {
        matches!(rule["type"].as_str(), Some("ENCRYPT" | "ENCRYPT_PAYLOAD")) && rule["disabled"].as_bool() != Some(true)
    };
    let key = |rule: &Value| {
        let parameter = |name: &str, default: &str| {
            let of_schema = schema.metadata.as_ref().and_then(|metadata| metadata["properties"][name].as_str());
            rule["params"][name].as_str().or(of_schema).unwrap_or(default).to_owned()
        };
        KeyName { kek: parameter("encrypt.kek.name", ""), algorithm: parameter("encrypt.dek.algorithm", "AES256_GCM") }
    };
    rules.filter(encrypts).map(key).collect()
}

/// Why consumers at the target may be unable to decrypt.
pub fn obstacle(registries: &Registries, subject: &SubjectPair, key: &KeyName) -> Result<Option<String>, Error> {
    if key.kek.is_empty() {
        return Ok(Some("its rule names no key".to_owned()));
    }
    match compare(registries, subject, key) {
        Err(error) if error.kind == ErrorKind::ClusterDenied => {
            Ok(Some(format!("its keys cannot be compared: {error}")))
        }
        result => result,
    }
}

fn compare(registries: &Registries, subject: &SubjectPair, key: &KeyName) -> Result<Option<String>, Error> {
    let KeyName { kek, algorithm } = key;
    let copies = registries.target.data_keys(&subject.target, kek, algorithm)?;
    if copies.is_empty() {
        return Ok(Some(format!("the target has no data key for it under {kek}")));
    }
    let originals = registries.source.data_keys(&subject.source, kek, algorithm)?;
    let lacking = originals.iter().find(|(number, original)| copies.get(*number) != Some(*original));
    Ok(lacking.map(|(number, _)| {
        format!("version {number} of its data key under {kek} is missing or different at the target")
    }))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn each_active_rule_that_encrypts_names_a_key() {
        let rule_set = Some(json!({
            "domainRules": [
                {"type": "ENCRYPT", "params": {"encrypt.kek.name": "a", "encrypt.dek.algorithm": "AES256_SIV"}},
                {"type": "ENCRYPT", "params": {"encrypt.kek.name": "off"}, "disabled": true},
                {"type": "CEL", "params": {"encrypt.kek.name": "other"}},
            ],
            "encodingRules": [{"type": "ENCRYPT_PAYLOAD"}],
        }));
        let metadata = Some(json!({"properties": {"encrypt.kek.name": "b"}}));
        let keys = keys_of(&Schema { rule_set, metadata, ..Schema::default() });
        let names = Vec::from_iter(keys.iter().map(|key| format!("{} {}", key.kek, key.algorithm)));
        assert_eq!(names, ["a AES256_SIV", "b AES256_GCM"]);
    }
}
