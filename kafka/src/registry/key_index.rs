//! The ids that a key without a subject can have: those of all subjects of the source but `*-value`.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::{Duration, Instant};

use super::client::{Registry, SUBJECTS_MAX};
use super::threads;
use crate::client::schemas::KeyIds;
use crate::error::{Error, ErrorKind};
use crate::transform::SchemaId;

const LIFETIME_MIN: Duration = Duration::from_secs(10);
/// An index lasts so many times as long as it took to read, so a large registry is read less often.
const LIFETIME_FACTOR: u32 = 10;

#[derive(Default)]
pub struct KeyIndex {
    ids: Option<KeyIds>,
    expires_at: Option<Instant>,
}

impl KeyIndex {
    /// The index, if it is known and lacks this number. It stays valid during an outage.
    pub fn without(&mut self, source: &Registry, id: SchemaId) -> Option<KeyIds> {
        let SchemaId::Number(number) = id else { return None };
        let started_at = Instant::now();
        if self.expires_at.is_none_or(|expires_at| expires_at <= started_at) {
            match read(source) {
                Err(error) if error.kind != ErrorKind::ClusterDenied => {}
                result => self.ids = result.ok().flatten().map(Arc::new),
            }
            self.expires_at = Some(Instant::now() + LIFETIME_MIN.max(started_at.elapsed() * LIFETIME_FACTOR));
        }
        self.ids.clone().filter(|ids| !ids.contains(&number))
    }
}

/// `None` if the registry does not list all its subjects.
fn read(source: &Registry) -> Result<Option<BTreeSet<i32>>, Error> {
    let list = source.subjects()?;
    if !list.is_complete {
        return Ok(None);
    }
    let mut subjects = list.names;
    subjects.retain(|subject| !subject.ends_with("-value"));
    if subjects.is_empty() {
        return Ok(Some(BTreeSet::new()));
    }
    // This list only saves requests. Not every registry has it, or permits it.
    let mut listed = source.all_versions().ok().filter(|all| all.len() <= SUBJECTS_MAX).unwrap_or_default();
    listed.retain(|version| subjects.contains(&version.subject));
    let mut ids = BTreeSet::new();
    for version in listed {
        subjects.remove(&version.subject);
        ids.insert(version.id);
    }
    // An outage ends the reading after one round.
    for round in Vec::from_iter(subjects).chunks(threads::THREADS_MAX) {
        for found in threads::map(round, |subject| ids_of(source, subject)) {
            ids.extend(found?);
        }
    }
    Ok(Some(ids))
}

fn ids_of(source: &Registry, subject: &str) -> Result<Vec<i32>, Error> {
    let mut ids = Vec::new();
    for number in source.version_numbers(subject, true)? {
        ids.extend(source.version(subject, number)?.map(|version| version.id));
    }
    Ok(ids)
}
