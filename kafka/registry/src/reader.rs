//! Reads the versions of subjects with their meanings, and keeps them for one replication.

use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;

use kafka_core::error::{Error, ErrorKind};

use crate::client::{Registry, VERSIONS_MAX};
use crate::plan::History;
use crate::schema::{Meaning, Schema, Version};

/// Ends a cycle of references. Real schemas have a few levels.
pub const REFERENCE_DEPTH_MAX: usize = 100;
/// The limit for a subject together with those that it references.
const SCHEMA_BYTES_MAX: usize = 64 << 20;

pub struct Reader<'a> {
    registry: &'a Registry,
    histories: BTreeMap<String, History>,
    /// By subject and version number. `None` if the registry lacks that version.
    meanings: BTreeMap<(String, i32), Option<Meaning>>,
    schema_bytes: usize,
}

impl<'a> Reader<'a> {
    pub fn new(registry: &'a Registry) -> Self {
        Self { registry, histories: BTreeMap::new(), meanings: BTreeMap::new(), schema_bytes: 0 }
    }

    pub fn history(&mut self, subject: &str) -> Result<History, Error> {
        if let Some(history) = self.histories.get(subject) {
            return Ok(history.clone());
        }
        let all = self.registry.version_numbers(subject, true)?;
        let mut versions: Vec<Version> = Vec::new();
        for number in &all {
            versions.extend(self.read_version(subject, *number, 0)?);
        }
        let live: BTreeSet<i32> = if versions.iter().all(|version| version.deleted.is_some()) {
            versions.iter().filter(|version| version.deleted == Some(false)).map(|version| version.number).collect()
        } else {
            self.registry.live_among(subject, &all)?
        };
        let marked = |version: Version| Rc::new(Version { is_deleted: !live.contains(&version.number), ..version });
        let history = History::from_iter(versions.into_iter().map(marked));
        self.histories.insert(subject.to_owned(), history.clone());
        Ok(history)
    }

    /// A version from the history, or one that was added since.
    pub fn version(&mut self, subject: &str, number: i32) -> Result<Option<Rc<Version>>, Error> {
        let mut history = self.history(subject)?;
        let index = match history.binary_search_by_key(&number, |version| version.number) {
            Ok(index) => return Ok(Some(history.swap_remove(index))),
            Err(index) => index,
        };
        let Some(version) = self.read_version(subject, number, 0)?.map(Rc::new) else { return Ok(None) };
        history.insert(index, version.clone());
        self.histories.insert(subject.to_owned(), history);
        Ok(Some(version))
    }

    pub fn meaning(&mut self, schema: &Schema) -> Result<Meaning, Error> {
        self.meaning_at(schema, 0)
    }

    fn meaning_at(&mut self, schema: &Schema, depth: usize) -> Result<Meaning, Error> {
        let mut referenced = Vec::new();
        for reference in &schema.references {
            referenced.push(match self.meanings.get(&(reference.subject.clone(), reference.version)) {
                Some(Some(known)) => Some(*known),
                _ => self.read_version(&reference.subject, reference.version, depth + 1)?.map(|found| found.meaning),
            });
        }
        Ok(schema.meaning(&referenced))
    }

    fn read_version(&mut self, subject: &str, number: i32, depth: usize) -> Result<Option<Version>, Error> {
        self.check_limits(depth)?;
        let mut found = self.registry.version(subject, number)?;
        if let Some(version) = &mut found {
            self.schema_bytes += serde_json::json!(version.schema).to_string().len();
            version.meaning = self.meaning_at(&version.schema, depth)?;
        }
        self.meanings.insert((subject.to_owned(), number), found.as_ref().map(|version| version.meaning));
        Ok(found)
    }

    fn check_limits(&self, depth: usize) -> Result<(), Error> {
        let excess = if depth > REFERENCE_DEPTH_MAX {
            format!("a cycle of references, or more than {REFERENCE_DEPTH_MAX} levels of them")
        } else if self.meanings.len() > VERSIONS_MAX || self.schema_bytes > SCHEMA_BYTES_MAX {
            format!("more than {VERSIONS_MAX} versions or {} MiB with its references", SCHEMA_BYTES_MAX >> 20)
        } else {
            return Ok(());
        };
        Err(Error::new(ErrorKind::Other, format_args!("a subject in {} has {excess}", self.registry)))
    }
}
