//! Confluent's rules for a new version, the destructive ones included.

use serde_json::Value;

use super::avro;
use super::content::{Content, has_additions};
use super::error::Error;
use super::store::{Store, Version};
use super::variant::Variant;

/// The id and the version in a request.
#[derive(Clone, Copy, Default)]
struct Wanted {
    id: Option<i64>,
    /// 0 is any version, and -1 is the latest.
    number: i64,
}

impl Store {
    /// Registers or imports the schema in a request.
    pub fn register(&mut self, subject: &str, mut content: Content, body: &Value) -> Result<Version, Error> {
        let wanted = self.wanted(body);
        let config = self.config(subject);
        self.check_references(subject, &content, true)?;
        if !has_additions(&config)
            && let Some(existing) = self.existing(subject, &content, wanted)
        {
            return Ok(existing.clone());
        }
        self.check_mode(subject, wanted)?;
        let is_import = self.mode(subject) == "IMPORT";
        let next_number = self.of_subject(subject, true).next_back().map_or(1, |version| version.number + 1);
        if !is_import {
            content = content.inheriting(self.latest(subject).map(|version| &version.content), &config);
            if self.variant().is_confluent_8() && (wanted.number != 0 || content.number().is_some()) {
                content = content.with_number(next_number);
            }
            self.validate(subject, &content)?;
        }
        if wanted.number == 0
            && let Some(existing) = self.existing(subject, &content, wanted)
        {
            return Ok(existing.clone());
        }
        if !is_import && !self.is_compatible(subject, &content, self.of_subject(subject, false).collect()) {
            let code = if self.variant().is_confluent_8() { 40901 } else { 409 };
            return Err(Error::new(code, "The schema is incompatible with an earlier schema"));
        }
        let number = if wanted.number > 0 { wanted.number } else { next_number };
        if !is_import && number != next_number {
            return Err(Error::new(42201, "The version is not the next one"));
        }
        let id = self.assign_id(subject, &content, wanted.id)?;
        let version = Version { subject: subject.to_owned(), number, id, content, is_deleted: false };
        self.insert(&version);
        Ok(version)
    }

    /// Whether the configuration of the subject allows a schema after these versions.
    pub fn is_compatible(&self, subject: &str, content: &Content, mut earlier: Vec<&Version>) -> bool {
        let config = self.config(subject);
        if let Some(group) = config["compatibilityGroup"].as_str() {
            earlier.retain(|version| version.content.property(group) == content.property(group));
        }
        let level = config["compatibilityLevel"].as_str().unwrap_or_default();
        let count = if level.ends_with("_TRANSITIVE") { earlier.len() } else { 1 };
        earlier.iter().rev().take(count).all(|old| {
            let is_backward = avro::can_read(content.text(), old.content.text());
            let is_forward = avro::can_read(old.content.text(), content.text());
            match level.trim_end_matches("_TRANSITIVE") {
                "BACKWARD" => is_backward,
                "FORWARD" => is_forward,
                "FULL" => is_backward && is_forward,
                _ => true,
            }
        })
    }

    fn wanted(&self, body: &Value) -> Wanted {
        if self.options.ignores_ids || self.variant() == Variant::Karapace {
            return Wanted::default();
        }
        let number_min = if self.variant().is_confluent_8() { -1 } else { 0 };
        let number = body["version"].as_i64().unwrap_or(0).max(number_min);
        Wanted { id: body["id"].as_i64().filter(|id| *id >= 0), number }
    }

    /// The version that makes the request unnecessary.
    fn existing(&self, subject: &str, content: &Content, wanted: Wanted) -> Option<&Version> {
        let found = if wanted.number == 0 || self.variant() == Variant::OldConfluent {
            self.with_content(subject, content, false)
        } else if wanted.number == -1 || wanted.id.is_some() {
            self.version(subject, wanted.number, false).filter(|version| version.matches(content))
        } else {
            None
        };
        found.filter(|version| wanted.id.is_none_or(|id| id == version.id))
    }

    fn check_mode(&self, subject: &str, wanted: Wanted) -> Result<(), Error> {
        self.check_writable(subject)?;
        match (self.mode(subject), wanted.id) {
            ("IMPORT", None) if !self.options.ignores_ids => {
                Err(Error::new(42205, "Subject is not in read-write mode"))
            }
            ("READWRITE", Some(_)) => Err(Error::new(42205, "Subject is not in import mode")),
            _ => Ok(()),
        }
    }

    /// An import skips these checks.
    fn validate(&self, subject: &str, content: &Content) -> Result<(), Error> {
        if self.variant().is_confluent()
            && self.config(subject)["validateNewSchemas"].as_bool().unwrap_or(true)
            && let Some(field) = avro::field_with_invalid_default(content.text())
        {
            return Err(Error::invalid_schema(content.text(), &format!("Invalid default for field {field}")));
        }
        self.check_references(subject, content, false)
    }

    fn assign_id(&mut self, subject: &str, content: &Content, wanted_id: Option<i64>) -> Result<i64, Error> {
        if wanted_id.is_some_and(|id| self.with_id(subject, id).iter().any(|version| version.content != *content)) {
            return Err(Error::new(42205, "The id belongs to another schema"));
        }
        let known_id = wanted_id.or(self.id_of(subject, content));
        let context = self.variant().context_of(subject).to_owned();
        let greatest_id = self.greatest_ids.entry(context).or_default();
        let id = known_id.unwrap_or(*greatest_id + 1);
        *greatest_id = id.max(*greatest_id);
        Ok(id)
    }

    /// Without an error, it replaces the version with its number, and erases earlier soft-deleted ones with its id.
    fn insert(&mut self, new: &Version) {
        let mut erased = vec![new.number];
        if self.variant().is_confluent() {
            let deleted = self.of_subject(&new.subject, true).filter(|old| old.is_deleted && old.id == new.id);
            let superseded = deleted.filter(|old| old.number < new.number && self.referrers(old).is_empty());
            erased.extend(superseded.map(|old| old.number));
        }
        self.versions.retain(|old| old.subject != new.subject || !erased.contains(&old.number));
        let position = self.versions.partition_point(|old| (&old.subject, old.number) < (&new.subject, new.number));
        self.versions.insert(position, new.clone());
        let context = self.variant().context_of(&new.subject).to_owned();
        self.last_registered.insert((context, new.content.guid()), new.clone());
    }
}
