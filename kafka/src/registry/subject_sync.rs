//! Compares or replicates one whole subject: its versions, their soft deletions and its compatibility level.

use common::route_options::Schemas;

use super::compatibility;
use super::names::SubjectPair;
use super::replication::{IdState, Outcome, Replication};
use super::report::{Finding, FindingKind, SubjectReport, describe};
use super::schema::Version;
use crate::error::Error;
use crate::transform::is_schemaless;

const IS_MISSING: &str = "is missing at the target";
const MEANS_OTHER: &str = "means another schema at the target";

pub struct SubjectSync<'a> {
    pub replication: Replication<'a>,
    pub subject: &'a SubjectPair,
    pub report: &'a mut SubjectReport,
}

impl SubjectSync<'_> {
    pub fn run(mut self) -> Result<(), Error> {
        let registries = self.replication.registries;
        let options = &registries.options;
        let mut versions = self.replication.source.history(&self.subject.source)?;
        self.report.has_versions = !versions.is_empty();
        self.report.latest = versions.iter().rfind(|it| !it.is_deleted).map(|latest| (latest.number, latest.id));
        versions.retain(|version| !registries.ignores(version.id));
        let references = versions.iter().flat_map(|version| &version.schema.references);
        let referenced = references.map(|reference| reference.subject.clone());
        self.report.references = referenced.filter(|subject| !subject.starts_with(":.")).collect();
        if options.schemas == Schemas::Check || versions.is_empty() {
            return versions.iter().try_for_each(|version| self.compare_id(version));
        }
        for version in self.replication.histories(self.subject)?.due() {
            if !registries.ignores(version.id) {
                self.replicate(version)?;
            }
        }
        if options.schemas == Schemas::Translate && self.subject.source.ends_with("-key") {
            versions.iter().try_for_each(|version| self.compare_key_id(version))?;
        }
        if !self.report.deletions.is_empty() && !self.replication.is_replica(self.subject)? {
            self.report.deletions.clear();
        }
        self.sync_level()
    }

    fn compare_id(&mut self, version: &Version) -> Result<(), Error> {
        match self.replication.id_state(self.subject, version)? {
            IdState::Same(_) => {}
            IdState::Other => self.note(FindingKind::Conflict, version, MEANS_OTHER),
            IdState::Free => self.note(FindingKind::Missing, version, IS_MISSING),
        }
        Ok(())
    }

    fn compare_key_id(&mut self, version: &Version) -> Result<(), Error> {
        let what = match self.replication.id_state(self.subject, version)? {
            IdState::Same(_) => return Ok(()),
            IdState::Other => MEANS_OTHER,
            IdState::Free => IS_MISSING,
        };
        let options = &self.replication.registries.options;
        let has_no_ids = self.report.topic.as_ref().is_some_and(|it| matches!(is_schemaless(options, it), Ok(true)));
        self.report.has_other_key_ids = !has_no_ids;
        if !options.translate_keys {
            self.note(FindingKind::KeyId, version, what);
        }
        Ok(())
    }

    fn replicate(&mut self, version: &Version) -> Result<(), Error> {
        match self.replication.replicate_next(self.subject, version)? {
            Outcome::Present(copy) => self.compare_copy(version, &copy),
            Outcome::Missing => self.note(FindingKind::Pending, version, IS_MISSING),
            Outcome::IdTaken => self.note(FindingKind::Conflict, version, MEANS_OTHER),
            Outcome::Refused(why) => self.note(FindingKind::Conflict, version, &format!("cannot be copied: {why}")),
        }
        Ok(())
    }

    fn compare_copy(&mut self, original: &Version, copy: &Version) {
        if copy.schema.lacks_contract_of(&original.schema) {
            self.note(FindingKind::Setting, original, "lacks its metadata or rules at the target");
        }
        if copy.is_deleted && !original.is_deleted {
            self.note(FindingKind::Setting, original, "is soft-deleted only at the target");
        }
        // A registry without IMPORT mode may forget the id of a deleted version, so `translate` deletes nothing.
        let is_import = self.replication.registries.options.schemas == Schemas::Copy && copy.number == original.number;
        if is_import && original.is_deleted && !copy.is_deleted {
            self.report.deletions.push((copy.id, copy.number));
        }
    }

    fn sync_level(&mut self) -> Result<(), Error> {
        let registries = self.replication.registries;
        let subject = self.subject;
        let has_live_copy = self.replication.target.history(&subject.target)?.iter().any(|copy| !copy.is_deleted);
        if self.report.latest.is_none() || !has_live_copy {
            return Ok(());
        }
        let mut levels = compatibility::read(registries, subject)?;
        let is_replaceable = levels.is_replaceable(self.report.agreed_level.as_deref());
        if levels.source != levels.target && is_replaceable && self.replication.is_replica(subject)? {
            if !(self.replication.may_write)() {
                return Ok(());
            }
            compatibility::write(&registries.target, &subject.target, levels.source.as_deref())?;
            levels = compatibility::read(registries, subject)?;
        }
        if levels.source == levels.target {
            self.report.agreed_level = levels.source;
            return Ok(());
        }
        let source_level = if levels.source.is_some() { levels.source } else { registries.source.default_level()? };
        let target_level = if levels.target.is_some() { levels.target } else { registries.target.default_level()? };
        if let Some((source, target)) = source_level.zip(target_level).filter(|(source, target)| source != target) {
            let text = format!(
                "subject {} has compatibility {target} at the target, and {source} at the source",
                subject.target
            );
            self.report.findings.push(Finding::new(FindingKind::Setting, &text));
        }
        Ok(())
    }

    fn note(&mut self, kind: FindingKind, version: &Version, what: &str) {
        self.report.findings.push(Finding::new(kind, &format!("{} {what}", describe(self.subject, version))));
    }
}
