//! Finds the subject and the version at the source that the id in a record stands for.
//!
//! Any bytes can look like an id. So one is translated only if the topic has a subject, or if the operator has named
//! the topic or the subject.

use std::collections::BTreeSet;
use std::rc::Rc;

use common::record_rules::IdMode;

use super::names::{SubjectPair, is_key_or_value, topic_of};
use super::reader::Reader;
use super::replication::Replication;
use super::schema::Version;
use crate::client::schemas::TopicPair;
use crate::error::Error;
use crate::transform::{Field, SchemaId, SchemaUse};

pub enum Location {
    Found(SubjectPair, Rc<Version>),
    /// A key that only looks as if it had an id.
    NoSchema,
    /// Why it has none, with the remedy.
    Unknown(String),
}

/// Why a subject may stand for the records of a topic, the best reason first.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Relation {
    OfTopic,
    Selected,
    RecordName,
    OfOtherTopic,
}

pub fn locate(replication: &mut Replication<'_>, topics: &TopicPair, used: SchemaUse) -> Result<Location, Error> {
    let SchemaUse { field, id, mode, .. } = used;
    if id == SchemaId::ApicurioHeader {
        let why =
            "ids in Apicurio's own headers are not supported; to copy such records unchanged, add --schemaless-topics";
        return Ok(Location::Unknown(why.to_owned()));
    }
    let registries = replication.registries;
    let source = &registries.source;
    let own_subject = format!("{}-{field}", topics.source);
    let has_own_subject = || source.version_numbers(&own_subject, true).map(|numbers| !numbers.is_empty());
    let unknown = || -> Result<Location, Error> {
        if field == Field::Key && mode == IdMode::Keep && !has_own_subject()? {
            return Ok(Location::NoSchema);
        }
        let of_id =
            if matches!(id, SchemaId::Number(_)) { format!("--ignore-schema-id {id} or ") } else { String::new() };
        Ok(Location::Unknown(format!(
            "{source} has no schema with id {id}; to copy such records unchanged, add {of_id}--schemaless-topics"
        )))
    };
    let Some(schema) = source.schema(id, None)? else { return unknown() };
    let is_meant = |version: &Rc<Version>| match id {
        SchemaId::Number(id) => version.id == id,
        _ => version.schema == schema,
    };
    if let Some(version) = replication.source.history(&own_subject)?.into_iter().rfind(is_meant) {
        return Ok(Location::Found(SubjectPair::new(&own_subject, Some(topics)), version));
    }

    let relation = |subject: &str| match subject {
        _ if topic_of(subject) == Some(topics.source.as_str()) => Relation::OfTopic,
        _ if registries.patterns.matches(subject) => Relation::Selected,
        _ if is_key_or_value(subject) => Relation::OfOtherTopic,
        _ => Relation::RecordName,
    };
    let search = |subjects: BTreeSet<String>| -> Result<_, Error> {
        let mut subjects = Vec::from_iter(subjects);
        subjects.sort_by_cached_key(|subject| (relation(subject), subject.ends_with("-value")));
        for subject in subjects {
            if let Some(version) = Reader::new(source).history(&subject)?.into_iter().rfind(is_meant) {
                return Ok(Some((subject, version)));
            }
        }
        Ok(None)
    };
    let mut found = if let SchemaId::Number(id) = id { search(source.subjects_with(id)?)? } else { None };
    if found.is_none() {
        found = search(source.subjects()?.names)?;
    }
    let Some((subject, version)) = found else { return unknown() };
    let relation = relation(&subject);
    match mode {
        IdMode::Keep => {
            let is_of_other_values = relation == Relation::OfOtherTopic && subject.ends_with("-value");
            if field == Field::Key && is_of_other_values && !has_own_subject()? {
                return Ok(Location::NoSchema);
            }
        }
        IdMode::Translate => {
            let is_topic_named = registries.schema_topics.matches(topics.source.as_str());
            if let Some(confirm) = missing_confirmation(used, &subject, relation, is_topic_named)
                && !has_own_subject()?
            {
                let or_keys = if field == Field::Key { ", or set --translate-keys off" } else { "" };
                return Ok(Location::Unknown(format!(
                    "a {field} seems to have schema id {id} of subject {subject}, but there is no subject \
                     {own_subject}; if the records have that schema, add {confirm}; if they only look so, as numbers \
                     can, add the topic to --schemaless-topics{or_keys}"
                )));
            }
        }
    }
    Ok(Location::Found(SubjectPair::new(&subject, Some(topics)), version))
}

/// What the operator must add before an id is translated in a field that has no subject of its own.
fn missing_confirmation(
    used: SchemaUse,
    subject: &str,
    relation: Relation,
    is_topic_named: bool,
) -> Option<&'static str> {
    // Only a serializer writes the header with a GUID.
    let has_schemas = is_topic_named || matches!(used.id, SchemaId::Guid(_));
    // `TOPIC-value` says nothing about keys, and `TOPIC-RECORDNAME` need not.
    let fits_field = !is_key_or_value(subject) && (used.field == Field::Value || !used.may_be_integer);
    match relation {
        Relation::OfOtherTopic if has_schemas => Some("the subject to --subjects"),
        Relation::OfOtherTopic => Some("the subject to --subjects and the topic to --schema-topics"),
        _ if has_schemas => None,
        Relation::OfTopic if fits_field => None,
        Relation::Selected if !used.may_be_integer => None,
        Relation::OfTopic | Relation::Selected | Relation::RecordName => Some("the topic to --schema-topics"),
    }
}
