//! Writes a version as a producer would, so the target chooses its id and its number.

use std::rc::Rc;

use super::client::Registration;
use super::compatibility::{self, NONE};
use super::names::SubjectPair;
use super::replication::{Outcome, Replication, WRITE_ATTEMPTS_MAX};
use super::schema::{Schema, Version};
use crate::error::{Error, ErrorKind};
use crate::transform::SchemaId;

impl Replication<'_> {
    pub(super) fn register(&mut self, subject: &SubjectPair, version: &Version) -> Result<Outcome, Error> {
        let mut schema = match self.replicate_references(&version.schema)? {
            Ok(schema) => schema,
            Err(outcome) => return Ok(outcome),
        };
        // Confluent's registry would take this property as a demand for that version number.
        if let Some(properties) = schema.metadata.as_mut().and_then(|it| it.get_mut("properties")?.as_object_mut()) {
            properties.remove("confluent:version");
        }
        if !(self.may_write)() && self.target.history(&subject.target)?.is_empty() {
            return Ok(Outcome::Missing);
        }
        // Apicurio identifies a schema by its text alone, which stays the same if only a referenced schema evolves.
        let references = self.target.meaning(&schema)?.references;
        let variant = schema.with_whitespace_of(references);
        for candidate in std::iter::once(schema).chain(variant) {
            match self.find_or_register(subject, &candidate)? {
                Outcome::Present(copy) if copy.meaning.references != references => {}
                outcome => return Ok(outcome),
            }
        }
        let target = &self.registries.target;
        Ok(Outcome::Refused(format!(
            "{target} has the same text with other references, and cannot hold both; use another registry, or \
             --ignore-schema-id to copy its records without a schema"
        )))
    }

    fn find_or_register(&mut self, subject: &SubjectPair, schema: &Schema) -> Result<Outcome, Error> {
        let mut incompatibility = String::new();
        for attempt in 0..WRITE_ATTEMPTS_MAX {
            if let Some(copy) = self.look_up(subject, schema)? {
                return self.confirm(copy);
            }
            if !(self.may_write)() {
                return Ok(Outcome::Missing);
            }
            let registries = self.registries;
            let write_guard = registries.write_lock.lock();
            let registration = if attempt > 0 && self.is_replica(subject)? {
                self.register_unchecked(subject, schema)?
            } else {
                registries.target.register(&subject.target, schema, None)?
            };
            drop(write_guard);
            match registration {
                Registration::Id(id) => {
                    let copy = self.find_registered(subject, schema, id)?;
                    return self.confirm(copy);
                }
                Registration::Refused(why) => return Ok(Outcome::Refused(why)),
                Registration::Incompatible(why) => incompatibility = why,
            }
        }
        Ok(Outcome::Refused(format!(
            "it is incompatible with subject {} at the target: {incompatibility}; set the compatibility level there \
             to NONE until it is copied, which makes it the latest version, or use a new route with --rename",
            subject.target
        )))
    }

    /// The source has accepted this history, perhaps under an earlier level. So the check is suspended for one request,
    /// unless the target has a level of its own.
    fn register_unchecked(&self, subject: &SubjectPair, schema: &Schema) -> Result<Registration, Error> {
        let target = &self.registries.target;
        let register = || target.register(&subject.target, schema, None);
        let levels = compatibility::read(self.registries, subject)?;
        if levels.target.as_deref() == Some(NONE) || !levels.is_replaceable(levels.source.as_deref()) {
            return register();
        }
        let registration = match target.set_level(&subject.target, Some(NONE)) {
            // Apicurio cannot exempt a subject from its global rule.
            Err(error) if error.kind == ErrorKind::Unsupported => return register(),
            suspended => suspended.and_then(|()| register()),
        };
        compatibility::write(target, &subject.target, levels.source.as_deref())?;
        registration
    }

    fn find_registered(&mut self, subject: &SubjectPair, sent: &Schema, id: i32) -> Result<Rc<Version>, Error> {
        if let Some(copy) = self.look_up(subject, sent)? {
            return Ok(copy);
        }
        // A lookup misses a version to which the registry has added its default metadata.
        for number in self.registries.target.version_numbers(&subject.target, false)? {
            let copy = self.target.version(&subject.target, number)?;
            if let Some(copy) = copy.filter(|copy| copy.id == id && copy.meaning.text == sent.text_hash()) {
                return Ok(copy);
            }
        }
        Err(self.unconfirmed(id))
    }

    /// Reads the copy by its id, as a consumer will.
    fn confirm(&mut self, copy: Rc<Version>) -> Result<Outcome, Error> {
        let target = &self.registries.target;
        let stored = target.schema(SchemaId::Number(copy.id), None)?.ok_or_else(|| self.unconfirmed(copy.id))?;
        let meaning = self.target.meaning(&stored)?;
        if meaning != copy.meaning {
            return Err(self.unconfirmed(copy.id));
        }
        Ok(Outcome::Present(copy))
    }
}
