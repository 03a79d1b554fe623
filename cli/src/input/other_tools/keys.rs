//! The keys of another tool's file, and what became of each. No key can be dropped unnoticed: what nobody has read is left over.

use std::collections::{BTreeMap, BTreeSet};

use super::Properties;

/// A key of the file with its value.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Entry {
    pub key: String,
    pub value: String,
}

/// A file that is being read.
pub struct Keys<'a> {
    properties: &'a Properties,
    taken: BTreeSet<String>,
    /// Keys that were passed over, with the reason. Another flow may still take them.
    passed: BTreeMap<String, &'static str>,
    /// Why the file cannot be converted.
    pub refusals: BTreeSet<String>,
    /// What the user must know about keys that were taken over.
    pub notes: Vec<String>,
}

impl<'a> Keys<'a> {
    pub fn new(properties: &'a Properties) -> Self {
        Self {
            properties,
            taken: BTreeSet::new(),
            passed: BTreeMap::new(),
            refusals: BTreeSet::new(),
            notes: Vec::new(),
        }
    }

    /// The first of these keys that the file has.
    pub fn peek(&self, keys: &[String]) -> Option<Entry> {
        keys.iter().find_map(|key| Some(Entry { key: key.clone(), value: self.properties.get(key)?.clone() }))
    }

    /// Takes over the first of these keys that the file has. It overrides the others.
    pub fn take(&mut self, keys: &[String]) -> Option<Entry> {
        let entry = self.take_verbatim(keys)?;
        if entry.value.contains("${") {
            self.refuse(&entry, "references are followed only in client properties: write the value into the file");
        }
        Some(entry)
    }

    /// Like `take`, for a value in which `${` starts no reference.
    pub fn take_verbatim(&mut self, keys: &[String]) -> Option<Entry> {
        let entry = self.peek(keys)?;
        self.pass(keys, "a more specific key overrides it");
        self.taken.insert(entry.key.clone());
        Some(entry)
    }

    /// Records why these keys are not taken over.
    pub fn pass(&mut self, keys: &[String], why: &'static str) {
        self.passed.extend(keys.iter().map(|key| (key.clone(), why)));
    }

    /// Refuses the file because of a key whose value is no secret.
    pub fn refuse(&mut self, Entry { key, value }: &Entry, why: &str) {
        self.refusals.insert(format!("{key}={}: {why}", value.trim()));
    }

    /// Takes over the properties that connect to a cluster, from behind these prefixes. The first prefix with a property counts.
    pub fn connection(&mut self, prefixes: &[String]) -> BTreeMap<String, Entry> {
        let mut connection = BTreeMap::<String, Entry>::new();
        for prefix in prefixes {
            for (key, value) in self.properties {
                let Some(name) = key.strip_prefix(prefix).filter(|name| connects(name)) else { continue };
                let first =
                    connection.entry(name.to_owned()).or_insert(Entry { key: key.clone(), value: value.clone() });
                if first.value.trim() == value.trim() {
                    self.taken.insert(key.clone());
                } else if name == "bootstrap.servers" && !prefix.is_empty() {
                    let text = format!(
                        "{key} differs from {}: give each Kafka cluster its own alias, or remove one",
                        first.key
                    );
                    self.refusals.insert(text);
                } else {
                    let why = "a cluster has one value for all its clients, and another key gives it";
                    self.passed.insert(key.clone(), why);
                }
            }
        }
        connection
    }

    /// The keys that were not taken over, each with the reason if one was given.
    pub fn left(&self) -> impl Iterator<Item = (&'a str, &'a str, Option<&'static str>)> {
        let left = self.properties.iter().filter(|(key, _)| !self.taken.contains(*key));
        left.map(|(key, value)| (key.as_str(), value.trim(), self.passed.get(key).copied()))
    }
}

/// Whether a client property is needed to connect. All others have usable defaults.
fn connects(name: &str) -> bool {
    name == "bootstrap.servers"
        || ["security.", "sasl.", "ssl.", "kerberos.", "config.providers"].iter().any(|start| name.starts_with(start))
}
