//! Recognises a text that a registry has rewritten. Only that registry can tell, so it is asked. Writes nothing.
//!
//! On the way back it is the source that has the reprint, and the target has the original.

use std::rc::Rc;

use kafka_core::error::{Error, ErrorKind};
use kafka_core::schema_names::SubjectPair;

use crate::client::Registry;
use crate::replication::Replication;
use crate::schema::{Reference, Schema, Version};

/// Thousands of subjects can share an id, and nearly all have the same settings.
const SUBJECTS_PER_ID_MAX: usize = 10;

impl Replication<'_> {
    /// Whether `found`, which has the id of `version` at the target, is its reprint or its original.
    pub(super) fn is_reprint(
        &mut self,
        subject: &SubjectPair,
        version: &Version,
        found: &Schema,
    ) -> Result<bool, Error> {
        let registries = self.registries;
        let target = &registries.target;
        let sent = Schema {
            text: version.schema.text.clone(),
            schema_type: version.schema.schema_type.clone(),
            ..found.clone()
        };
        let mut names = Vec::from_iter(target.subjects_with(version.id)?.into_iter().take(SUBJECTS_PER_ID_MAX));
        if !names.contains(&subject.target) && target.detect_versions(&subject.target)? {
            names.push(subject.target.clone());
        }
        for name in names {
            if let Some(number) = look_up_if_allowed(target, &name, &sent)?
                && let Some(copy) = target.version(&name, number)?
                && (copy.id == version.id || copy.schema == *found)
            {
                return Ok(true);
            }
        }
        let sent =
            Schema { text: found.text.clone(), schema_type: found.schema_type.clone(), ..version.schema.clone() };
        let Some(number) = look_up_if_allowed(&registries.source, &subject.source, &sent)? else { return Ok(false) };
        Ok(self.source.version(&subject.source, number)?.is_some_and(|stored| stored.meaning == version.meaning))
    }

    /// The target's version of which `version` is the source's reprint. `references` are those at the target.
    pub(super) fn original_at_target(
        &mut self,
        subject: &SubjectPair,
        version: &Version,
        references: &[Reference],
    ) -> Result<Option<Rc<Version>>, Error> {
        let registries = self.registries;
        for candidate in self.histories(subject)?.only_at_target() {
            let theirs = &candidate.schema.references;
            if theirs.len() != references.len() || !references.iter().all(|reference| theirs.contains(reference)) {
                continue;
            }
            let key = (subject.source.clone(), candidate.number);
            let number = match self.source_reprints.get(&key) {
                Some(known) => *known,
                None => {
                    let mut sent =
                        Schema { references: version.schema.references.clone(), ..candidate.schema.portable() };
                    let mut number = look_up_if_allowed(&registries.source, &subject.source, &sent)?;
                    if number.is_none() && sent.has_contract() && !version.schema.has_contract() {
                        sent.metadata = None;
                        number = look_up_if_allowed(&registries.source, &subject.source, &sent)?;
                    }
                    number
                }
            };
            self.source_reprints.insert(key, number);
            if number == Some(version.number) {
                return Ok(Some(candidate));
            }
        }
        Ok(None)
    }

    /// Whether the source may have changed this text, so that it is not what the target's applications will register.
    pub(super) fn detect_possible_reprint(&mut self, subject: &SubjectPair, schema: &Schema) -> Result<bool, Error> {
        if self.source_reprints.iter().any(|((name, _), number)| *name == subject.source && number.is_some()) {
            return Ok(true);
        }
        let has_maps = self.target.history(&subject.target)?.iter().any(|version| version.schema.has_maps());
        Ok(has_maps && schema.with_restored_maps().is_some())
    }

    /// Whether a producer that sends the text of `original` finds it only at the source.
    pub(super) fn is_found_only_at_source(
        &self,
        subject: &SubjectPair,
        original: &Version,
        copy: &Version,
    ) -> Result<bool, Error> {
        let sent = Schema { text: original.schema.text.clone(), ..copy.schema.clone() };
        let is_absent = match self.registries.target.look_up(&subject.target, &sent) {
            // A route that only checks may have a user that only reads.
            Err(error) if error.kind == ErrorKind::ClusterDenied => original.meaning.text != copy.meaning.text,
            result => result?.is_none(),
        };
        Ok(is_absent && look_up_if_allowed(&self.registries.source, &subject.source, &original.schema)?.is_some())
    }

    /// Whether the source has stored a Protobuf map as a list, and only the target refuses the map that producers send.
    pub(super) fn has_lost_maps(
        &self,
        subject: &SubjectPair,
        original: &Version,
        copy: &Version,
    ) -> Result<bool, Error> {
        let Some(sent) = original.schema.with_restored_maps() else { return Ok(false) };
        let at_target = Schema { references: copy.schema.references.clone(), ..sent.clone() };
        Ok(self.registries.target.detect_incompatibility(&subject.target, &at_target)?
            && !self.registries.source.detect_incompatibility(&subject.source, &sent)?)
    }
}

/// Whether producers find this schema whatever the order of its keys, as in Karapace or with `normalize`.
pub(super) fn ignores_key_order(registry: &Registry, subject: &str, schema: &Schema) -> Result<bool, Error> {
    let Some(reversed) = schema.with_reversed_keys() else { return Ok(false) };
    Ok(look_up_if_allowed(registry, subject, &reversed)?.is_some())
}

/// A lookup is a POST, which a proxy for readers can refuse.
fn look_up_if_allowed(registry: &Registry, subject: &str, schema: &Schema) -> Result<Option<i32>, Error> {
    match registry.look_up(subject, schema) {
        Err(error) if matches!(error.kind, ErrorKind::ClusterDenied | ErrorKind::Unsupported) => Ok(None),
        result => result,
    }
}
