//! The data of the fake registry, and Confluent's rules for finding a schema in it.
//!
//! A subject outside the default context has the form `:.CONTEXT:NAME`. Each context has its own ids. The scope of a
//! mode or a configuration is a subject, a context (`:.CONTEXT:`), or the default context (an empty text).

use std::collections::BTreeMap;

use serde_json::Value;

use super::content::Content;
use super::error::{Error, NO_SCHEMA, NO_SUBJECT};
use super::keys::Keys;
use super::variant::Variant;

#[derive(Clone, Debug, Default)]
pub struct Store {
    pub options: Options,
    /// Sorted by subject and number.
    pub versions: Vec<Version>,
    /// By scope.
    pub modes: BTreeMap<String, String>,
    /// By scope, with the field names of a request.
    pub configs: BTreeMap<String, Value>,
    pub associations: Vec<Value>,
    pub keys: Keys,
    /// By context. The id of an erased schema is not assigned again.
    pub greatest_ids: BTreeMap<String, i64>,
    /// The last registration of each schema, by context and GUID. It outlasts a permanent delete.
    pub last_registered: BTreeMap<(String, String), Version>,
}

/// What no request can change.
#[derive(Clone, Copy, Debug, Default)]
pub struct Options {
    pub variant: Variant,
    pub ignores_ids: bool,
    pub has_fixed_modes: bool,
    pub list_length_max: Option<usize>,
}

#[derive(Clone, Debug)]
pub struct Version {
    pub subject: String,
    pub number: i64,
    pub id: i64,
    pub content: Content,
    pub is_deleted: bool,
}

impl Store {
    pub fn variant(&self) -> Variant {
        self.options.variant
    }

    pub fn of_subject(&self, subject: &str, with_deleted: bool) -> impl DoubleEndedIterator<Item = &Version> + use<'_> {
        let start = self.versions.partition_point(|version| version.subject.as_str() < subject);
        let end = self.versions.partition_point(|version| version.subject.as_str() <= subject);
        self.versions[start..end].iter().filter(move |version| with_deleted || !version.is_deleted)
    }

    pub fn has_subject(&self, subject: &str, with_deleted: bool) -> bool {
        self.of_subject(subject, with_deleted).next().is_some()
    }

    /// Number -1 is the last live version.
    pub fn version(&self, subject: &str, number: i64, with_deleted: bool) -> Option<&Version> {
        match number {
            -1 => self.latest(subject),
            _ => self.of_subject(subject, with_deleted).find(|version| version.number == number),
        }
    }

    pub fn latest(&self, subject: &str) -> Option<&Version> {
        self.of_subject(subject, false).next_back()
    }

    /// The versions with this id in the context of a subject, also the soft-deleted ones.
    pub fn with_id(&self, subject: &str, id: i64) -> Vec<&Version> {
        let context = self.variant().context_of(subject);
        let has_id = |version: &&Version| version.id == id && self.variant().context_of(&version.subject) == context;
        self.versions.iter().filter(has_id).collect()
    }

    /// The newest id of a schema in the context of a subject.
    pub fn id_of(&self, subject: &str, content: &Content) -> Option<i64> {
        let context = self.variant().context_of(subject);
        let id = self.last_registered.get(&(context.to_owned(), content.guid()))?.id;
        self.by_id(id, context).is_some_and(|version| version.content == *content).then_some(id)
    }

    /// The lookup of a consumer. Only a subject of the default context falls back to the ids of other subjects.
    pub fn by_id(&self, id: i64, subject: &str) -> Option<&Version> {
        if self.variant() == Variant::Karapace {
            return self.last_registered.values().find(|version| version.id == id);
        }
        let names = self.in_each_context(subject);
        let found = names.iter().find_map(|name| self.of_subject(name, true).rfind(|version| version.id == id));
        let context = self.variant().context_of(subject);
        if found.is_none() && (context.is_empty() || context == subject) {
            return self.with_id(subject, id).first().copied();
        }
        found
    }

    /// The lookup of a producer. A second attempt has the metadata and the rules that a new version would get.
    pub fn look_up(&self, subject: &str, content: &Content, with_deleted: bool) -> Result<&Version, Error> {
        if self.variant().is_confluent() {
            self.check_references(subject, content, true)?;
        }
        let in_subject = |name: &String| {
            self.with_content(name, content, with_deleted).or_else(|| {
                let inheriting = content.inheriting(Some(&self.latest(name)?.content), &self.config(name));
                self.with_content(name, &inheriting, with_deleted)
            })
        };
        let absence = if self.has_subject(subject, with_deleted) { NO_SCHEMA } else { NO_SUBJECT };
        self.in_each_context(subject).iter().find_map(in_subject).ok_or(absence)
    }

    pub fn with_content(&self, subject: &str, content: &Content, with_deleted: bool) -> Option<&Version> {
        let equal = self.of_subject(subject, with_deleted).rfind(|version| version.content == *content);
        equal.or_else(|| self.of_subject(subject, with_deleted).rfind(|version| version.matches(content)))
    }

    /// The subjects that a read tries, in this order.
    pub fn in_each_context(&self, subject: &str) -> Vec<String> {
        if !self.variant().context_of(subject).is_empty() {
            return vec![subject.to_owned()];
        }
        self.greatest_ids.keys().map(|context| format!("{context}{subject}")).collect()
    }

    /// The subject and the version number of each reference.
    pub fn references(&self, subject: &str, content: &Content) -> Vec<(String, i64)> {
        let resolve = |reference: &Value| {
            let name = reference["subject"].as_str().unwrap_or_default();
            (self.variant().qualify(subject, name), reference["version"].as_i64().unwrap_or_default())
        };
        content.0["references"].as_array().into_iter().flatten().map(resolve).collect()
    }

    pub fn check_references(&self, subject: &str, content: &Content, with_deleted: bool) -> Result<(), Error> {
        for (name, number) in self.references(subject, content) {
            if self.version(&name, number, with_deleted).is_none() {
                return Err(Error::invalid_schema(content.text(), &format!("subject {name} has no version {number}")));
            }
        }
        Ok(())
    }

    /// The versions that reference this one, also the soft-deleted ones.
    pub fn referrers(&self, version: &Version) -> Vec<&Version> {
        let reference = (version.subject.clone(), version.number);
        let refers = |other: &&Version| self.references(&other.subject, &other.content).contains(&reference);
        self.versions.iter().filter(refers).collect()
    }
}

impl Version {
    /// Equality, except that one side may lack the number in its metadata.
    pub fn matches(&self, content: &Content) -> bool {
        match (self.content.number(), content.number()) {
            (Some(number), None) => self.content == content.with_number(number),
            (None, Some(_)) => self.content.with_number(self.number) == *content,
            _ => self.content == *content,
        }
    }
}
