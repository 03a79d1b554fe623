//! Finds the subject and the version at the source that the id in a record stands for.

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
    let SchemaUse { field, id, mode } = used;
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
    let Some(schema) = source.schema(id)? else { return unknown() };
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
    let is_unrelated = relation(&subject) == Relation::OfOtherTopic && !has_own_subject()?;
    // Integers of 8 bytes look like small ids from 16,777,216 on.
    if is_unrelated && field == Field::Key && mode == IdMode::Keep && subject.ends_with("-value") {
        return Ok(Location::NoSchema);
    }
    if is_unrelated && mode == IdMode::Translate {
        return Ok(Location::Unknown(format!(
            "schema id {id} belongs to subject {subject}, and there is no subject {own_subject}; if the records have \
             that schema, add the subject to --subjects; if they only look so, add the topic to --schemaless-topics"
        )));
    }
    Ok(Location::Found(SubjectPair::new(&subject, Some(topics)), version))
}
