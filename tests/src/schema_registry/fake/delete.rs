//! Confluent's rules for soft and permanent deletes.

use super::error::{Error, NO_SUBJECT, NO_VERSION};
use super::store::{Store, Version};
use super::variant::Variant;

impl Store {
    /// Returns the number of the version.
    pub fn delete_version(&mut self, subject: &str, number: i64, is_permanent: bool) -> Result<i64, Error> {
        let absence = if self.has_subject(subject, true) { NO_VERSION } else { NO_SUBJECT };
        let &Version { number, is_deleted, .. } = self.version(subject, number, true).ok_or(absence)?;
        match (is_deleted, is_permanent) {
            (false, true) => Err(Error::new(40407, "The version was not soft-deleted first")),
            (true, false) => Err(Error::new(40406, "The version is soft-deleted already")),
            _ => self.delete(subject, &[number], is_permanent).map(|()| number),
        }
    }

    /// Returns the numbers of its versions.
    pub fn delete_subject(&mut self, subject: &str, is_permanent: bool) -> Result<Vec<i64>, Error> {
        if !self.has_subject(subject, true) {
            return Err(NO_SUBJECT);
        }
        if self.associations.iter().any(|association| association["subject"] == subject) {
            return Err(Error::new(40904, "The subject has an association"));
        }
        let numbers = Vec::from_iter(self.of_subject(subject, is_permanent).map(|version| version.number));
        match (self.has_subject(subject, false), is_permanent) {
            (true, true) => return Err(Error::new(40405, "The subject was not soft-deleted first")),
            (false, false) => return Err(Error::new(40404, "The subject is soft-deleted already")),
            _ => self.delete(subject, &numbers, is_permanent)?,
        }
        Ok(numbers)
    }

    fn delete(&mut self, subject: &str, numbers: &[i64], is_permanent: bool) -> Result<(), Error> {
        self.check_writable(subject)?;
        let is_selected = |version: &Version| version.subject == subject && numbers.contains(&version.number);
        for version in self.versions.iter().filter(|version| is_selected(version)) {
            if self.referrers(version).iter().any(|other| !is_selected(other) && (is_permanent || !other.is_deleted)) {
                return Err(Error::new(42206, "The version is still referenced"));
            }
        }
        if is_permanent {
            self.versions.retain(|version| !is_selected(version));
        }
        for version in self.versions.iter_mut().filter(|version| is_selected(version)) {
            version.is_deleted = true;
        }
        let deleted_versions_keep_settings = self.variant() != Variant::OldConfluent;
        if !self.has_subject(subject, deleted_versions_keep_settings) {
            self.modes.remove(subject);
            self.configs.remove(subject);
        }
        Ok(())
    }
}
