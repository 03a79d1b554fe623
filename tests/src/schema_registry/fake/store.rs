//! The schemas of the fake registry, and Confluent's rules for changing them, the destructive ones included.
//!
//! A subject outside the default context has the form `:.CONTEXT:NAME`. Each context has its own ids. The scope of a
//! mode or a compatibility level is a subject, a context (`:.CONTEXT:`), or the whole registry (an empty text).

use std::collections::BTreeMap;

use serde_json::{Value, json};

/// Confluent's error code, which begins with the HTTP status, and a message.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Error(pub u16, pub &'static str);

pub const NO_SUBJECT: Error = Error(40401, "Subject not found");
pub const NO_VERSION: Error = Error(40402, "Version not found");
pub const NO_SCHEMA: Error = Error(40403, "Schema not found");
const INVALID_SCHEMA: Error = Error(42201, "Invalid schema");

#[derive(Debug, Default)]
pub struct Store {
    /// Sorted by subject and number.
    pub versions: Vec<Version>,
    /// By scope.
    pub modes: BTreeMap<String, String>,
    /// By scope.
    pub compatibility_levels: BTreeMap<String, String>,
    pub ignores_ids: bool,
    /// By context. The id of an erased schema is not assigned again.
    greatest_ids: BTreeMap<String, i64>,
}

#[derive(Clone, Debug)]
pub struct Version {
    pub subject: String,
    pub number: i64,
    pub id: i64,
    /// All fields that make up the identity of a schema.
    pub content: Value,
    pub is_deleted: bool,
}

impl Store {
    /// Registers or imports the schema in a request, and returns its id.
    pub fn register(&mut self, subject: &str, body: &Value) -> Result<i64, Error> {
        let content = content_of(body)?;
        let given_id = body["id"].as_i64().filter(|_| !self.ignores_ids);
        let given_number = body["version"].as_i64().filter(|_| !self.ignores_ids);
        let existing = self.of_subject(subject, false).find(|version| version.content == content);
        if let Some(existing) = existing
            && given_id.is_none_or(|id| id == existing.id)
            && given_number.is_none_or(|number| number == existing.number)
        {
            return Ok(existing.id);
        }
        self.check_writable(subject)?;
        match (self.mode(subject), given_id) {
            ("IMPORT", None) if !self.ignores_ids => return Err(Error(42205, "Subject is not in read-write mode")),
            ("IMPORT", _) => {}
            (_, Some(_)) => return Err(Error(42205, "Subject is not in import mode")),
            (_, None) => self.check_compatible(subject, &content)?,
        }
        for (referenced, number) in references(subject, &content) {
            self.of_subject(&referenced, false).find(|version| version.number == number).ok_or(INVALID_SCHEMA)?;
        }
        let id = self.assign_id(context_of(subject), &content, given_id)?;
        let last_number = self.of_subject(subject, true).next_back().map_or(0, |version| version.number);
        let number = given_number.unwrap_or(last_number + 1);
        // Both happen without an error.
        let is_overwritten = |old: &Version| old.number == number;
        let is_superseded = |old: &Version| old.is_deleted && old.id == id && old.number < number;
        self.versions.retain(|old| old.subject != subject || !(is_overwritten(old) || is_superseded(old)));
        let position = self.versions.partition_point(|old| (old.subject.as_str(), old.number) < (subject, number));
        self.versions.insert(position, Version { subject: subject.to_owned(), number, id, content, is_deleted: false });
        Ok(id)
    }

    pub fn delete(&mut self, subject: &str, number: i64, is_permanent: bool) -> Result<(), Error> {
        self.check_writable(subject)?;
        let position = self.versions.iter().position(|version| version.subject == subject && version.number == number);
        let position = position.ok_or(NO_VERSION)?;
        let reference = (subject.to_owned(), number);
        let mut live = self.versions.iter().filter(|version| !version.is_deleted);
        if live.any(|version| references(&version.subject, &version.content).contains(&reference)) {
            return Err(Error(42206, "The version is still referenced"));
        }
        match (self.versions[position].is_deleted, is_permanent) {
            (false, false) => self.versions[position].is_deleted = true,
            (false, true) => return Err(Error(40407, "The version was not soft-deleted first")),
            (true, false) => return Err(Error(40406, "The version is soft-deleted already")),
            (true, true) => drop(self.versions.remove(position)),
        }
        Ok(())
    }

    /// Unless it is forced, a change to IMPORT needs a scope without live versions, and erases the soft-deleted ones.
    pub fn set_mode(&mut self, scope: &str, mode: &str, is_forced: bool) -> Result<(), Error> {
        if !["READWRITE", "READONLY", "IMPORT"].contains(&mode) {
            return Err(Error(42204, "Invalid mode"));
        }
        if mode == "IMPORT" && self.mode(scope) != "IMPORT" && !is_forced {
            let is_in_scope = |version: &Version| scopes(&version.subject).contains(&scope);
            if self.versions.iter().any(|version| is_in_scope(version) && !version.is_deleted) {
                return Err(Error(42205, "Cannot import, because subjects exist"));
            }
            self.versions.retain(|version| !is_in_scope(version));
        }
        self.modes.insert(scope.to_owned(), mode.to_owned());
        Ok(())
    }

    pub fn mode(&self, scope: &str) -> &str {
        inherited(&self.modes, scope).unwrap_or("READWRITE")
    }

    pub fn compatibility_level(&self, scope: &str) -> &str {
        inherited(&self.compatibility_levels, scope).unwrap_or("BACKWARD")
    }

    pub fn of_subject(&self, subject: &str, with_deleted: bool) -> impl DoubleEndedIterator<Item = &Version> + use<'_> {
        let start = self.versions.partition_point(|version| version.subject.as_str() < subject);
        let end = self.versions.partition_point(|version| version.subject.as_str() <= subject);
        self.versions[start..end].iter().filter(move |version| with_deleted || !version.is_deleted)
    }

    /// Includes soft-deleted versions.
    pub fn with_id(&self, context: &str, id: i64) -> Vec<&Version> {
        self.versions.iter().filter(|version| version.id == id && context_of(&version.subject) == context).collect()
    }

    pub fn check_writable(&self, scope: &str) -> Result<(), Error> {
        if self.mode(scope) == "READONLY" { Err(Error(42205, "Subject is in read-only mode")) } else { Ok(()) }
    }

    /// Knows one rule: for backward compatibility, a new field of an Avro record needs a default.
    fn check_compatible(&self, subject: &str, content: &Value) -> Result<(), Error> {
        let Some(latest) = self.of_subject(subject, false).next_back() else { return Ok(()) };
        let old_fields = avro_fields(&latest.content);
        let is_readable =
            |field: &Value| field.get("default").is_some() || old_fields.iter().any(|old| old["name"] == field["name"]);
        let level = self.compatibility_level(subject);
        if level == "NONE" || level.starts_with("FORWARD") || avro_fields(content).iter().all(is_readable) {
            return Ok(());
        }
        Err(Error(409, "The schema is incompatible with an earlier schema"))
    }

    fn assign_id(&mut self, context: &str, content: &Value, given_id: Option<i64>) -> Result<i64, Error> {
        if given_id.is_some_and(|id| self.with_id(context, id).iter().any(|version| version.content != *content)) {
            return Err(Error(42205, "The id belongs to another schema"));
        }
        let same = self.versions.iter().find(|old| old.content == *content && context_of(&old.subject) == context);
        let greatest_id = self.greatest_ids.entry(context.to_owned()).or_default();
        let id = same.map(|version| version.id).or(given_id).unwrap_or(*greatest_id + 1);
        if given_id.is_some_and(|given_id| given_id != id) {
            return Err(Error(42207, "The schema has another id"));
        }
        *greatest_id = id.max(*greatest_id);
        Ok(id)
    }
}

/// The schema in a request, as the registry returns it: JSON is printed again, and defaults are left out.
pub fn content_of(body: &Value) -> Result<Value, Error> {
    let mut text = body["schema"].as_str().ok_or(INVALID_SCHEMA)?.to_owned();
    if body["schemaType"] != "PROTOBUF" {
        text = text.parse::<Value>().map_err(|_| INVALID_SCHEMA)?.to_string();
    }
    let mut content = json!({"schema": text});
    for name in ["schemaType", "references", "metadata", "ruleSet"] {
        if ![Value::Null, json!("AVRO"), json!([])].contains(&body[name]) {
            content[name] = body[name].clone();
        }
    }
    Ok(content)
}

/// The prefix `:.CONTEXT:` of a subject; empty in the default context.
pub fn context_of(subject: &str) -> &str {
    let name = subject.strip_prefix(":.").and_then(|rest| rest.split_once(':')).map_or(subject, |(_, name)| name);
    &subject[..subject.len() - name.len()]
}

/// Puts a subject into a context, unless it names one.
pub fn qualify(context: &str, subject: &str) -> String {
    let context = if context_of(subject).is_empty() { context } else { "" };
    format!("{context}{subject}").trim_start_matches(":.:").to_owned()
}

fn scopes(subject: &str) -> [&str; 3] {
    [subject, context_of(subject), ""]
}

fn inherited<'a>(settings: &'a BTreeMap<String, String>, scope: &str) -> Option<&'a str> {
    scopes(scope).into_iter().find_map(|scope| settings.get(scope)).map(String::as_str)
}

/// The subject and the version number of each reference.
fn references(subject: &str, content: &Value) -> Vec<(String, i64)> {
    let resolve = |reference: &Value| {
        let name = reference["subject"].as_str().unwrap_or_default();
        (qualify(context_of(subject), name), reference["version"].as_i64().unwrap_or_default())
    };
    content["references"].as_array().into_iter().flatten().map(resolve).collect()
}

fn avro_fields(content: &Value) -> Vec<Value> {
    let schema: Value = content["schema"].as_str().and_then(|text| text.parse().ok()).unwrap_or_default();
    schema["fields"].as_array().cloned().unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::schema_registry::avro;

    fn import(store: &mut Store, subject: &str, name: &str, id: i64) -> Result<i64, u16> {
        store.register(subject, &json!({"schema": avro(name), "id": id, "version": 1})).map_err(|error| error.0)
    }

    #[test]
    fn an_import_needs_its_mode_and_a_free_id_but_overwrites_a_version() {
        let mut store = Store::default();
        assert_eq!(import(&mut store, "a", "A", 7), Err(42205));
        store.set_mode("", "IMPORT", false).unwrap();
        assert_eq!(import(&mut store, "a", "A", 7), Ok(7));
        assert_eq!(import(&mut store, "b", "B", 7), Err(42205));
        assert_eq!(import(&mut store, ":.west:b", "B", 7), Ok(7));
        assert_eq!(import(&mut store, "a", "B", 8), Ok(8));
        assert!(store.with_id("", 7).is_empty());
    }

    #[test]
    fn import_mode_without_force_erases_soft_deleted_versions() {
        for (is_forced, versions_left) in [(true, 1), (false, 0)] {
            let mut store = Store::default();
            store.register("a", &json!({"schema": avro("A")})).unwrap();
            assert_eq!(store.set_mode("a", "IMPORT", false).unwrap_err().0, 42205);
            store.delete("a", 1, false).unwrap();
            store.set_mode("a", "IMPORT", is_forced).unwrap();
            assert_eq!(store.versions.len(), versions_left);
        }
    }
}
