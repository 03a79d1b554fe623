//! The ids that a key without a subject can have: those of all subjects of the source but `*-value`.
//!
//! A schema can be newer than the index. Registries count upwards, so the index also has the ids that come next, each
//! until a key has it and the source does not.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::{Duration, Instant};

use kafka_core::client::schemas::KeyIds;
use kafka_core::error::{Error, ErrorKind};
use kafka_core::transform::SchemaId;

use crate::client::{Registry, SUBJECTS_MAX};
use crate::{is_outage, threads};

const LIFETIME_MIN: Duration = Duration::from_secs(10);
/// An index lasts so many times as long as it took to read, so a large registry is read less often.
const LIFETIME_FACTOR: u32 = 10;
/// More than a registry usually assigns between two readings. Binary keys cost one request for each, once.
const NEXT_IDS: i32 = 64;

/// Its error ends a reading.
type CancellationCheck<'a> = &'a dyn Fn() -> Result<(), Error>;

#[derive(Default)]
pub struct KeyIndex {
    ids: Option<KeyIds>,
    /// The greatest id that any subject had.
    last_id: i32,
    /// Those of the next ids that binary keys have.
    false_ids: BTreeSet<i32>,
    expires_at: Option<Instant>,
}

struct SourceIds {
    /// With one subject of each, if possible a record name.
    of_keys: BTreeMap<i32, String>,
    last: i32,
}

impl KeyIndex {
    /// The index, if it is known and lacks this number. It stays valid during an outage.
    pub fn without(&mut self, source: &Registry, id: SchemaId) -> Option<KeyIds> {
        let SchemaId::Number(number) = id else { return None };
        let started_at = Instant::now();
        if self.expires_at.is_none_or(|expires_at| expires_at <= started_at) {
            match read(source, &|| Ok(())) {
                Err(error) if error.kind != ErrorKind::ClusterDenied => {}
                Ok(Some(found)) => self.replace(found),
                Ok(None) | Err(_) => self.ids = None,
            }
            self.expires_at = Some(Instant::now() + LIFETIME_MIN.max(started_at.elapsed() * LIFETIME_FACTOR));
        }
        let ids = self.ids.as_mut()?;
        if number > self.last_id && ids.contains(&number) && !matches!(source.schema(id, None), Ok(Some(_))) {
            self.false_ids.insert(number);
            Arc::make_mut(ids).remove(&number);
        }
        self.ids.clone().filter(|ids| !ids.contains(&number))
    }

    fn replace(&mut self, SourceIds { of_keys, last }: SourceIds) {
        let next = last.saturating_add(1)..last.saturating_add(1 + NEXT_IDS);
        self.false_ids.retain(|id| next.contains(id));
        let ids = next.filter(|id| !self.false_ids.contains(id)).chain(of_keys.into_keys()).collect();
        self.ids = Some(Arc::new(ids));
        self.last_id = last;
    }
}

impl SourceIds {
    fn add(&mut self, subject: &str, id: i32) {
        self.last = self.last.max(id);
        if !subject.ends_with("-value") && self.of_keys.get(&id).is_none_or(|known| known.ends_with("-key")) {
            self.of_keys.insert(id, subject.to_owned());
        }
    }
}

/// A subject for each id that an index would have now. Empty if there can be no index.
pub fn subjects_by_id(
    source: &Registry,
    check_cancelled: CancellationCheck<'_>,
) -> Result<BTreeMap<i32, String>, Error> {
    Ok(read(source, check_cancelled)?.map(|ids| ids.of_keys).unwrap_or_default())
}

/// `None` if the registry does not list all its subjects.
fn read(source: &Registry, check_cancelled: CancellationCheck<'_>) -> Result<Option<SourceIds>, Error> {
    let list = source.subjects()?;
    if !list.is_complete {
        return Ok(None);
    }
    let mut subjects = list.names;
    // This list only saves requests. Not every registry has it, or permits it.
    let mut listed = source.all_versions().ok().filter(|all| all.len() <= SUBJECTS_MAX).unwrap_or_default();
    listed.retain(|version| subjects.contains(&version.subject));
    let mut ids = SourceIds { of_keys: BTreeMap::new(), last: 0 };
    for version in listed {
        subjects.remove(&version.subject);
        ids.add(&version.subject, version.id);
    }
    // An outage ends the reading after one round.
    for round in Vec::from_iter(subjects).chunks(threads::THREADS_MAX) {
        check_cancelled()?;
        for (subject, found) in threads::map(round, |subject| (subject.clone(), ids_of(source, subject))) {
            for id in found? {
                ids.add(&subject, id);
            }
        }
    }
    Ok(Some(ids))
}

fn ids_of(source: &Registry, subject: &str) -> Result<Vec<i32>, Error> {
    // It only shows how far the registry has counted, so the user need not have access to it.
    if subject.ends_with("-value") {
        return match source.latest(subject) {
            Err(error) if is_outage(&error) => Err(error),
            result => Ok(Vec::from_iter(result.unwrap_or_default().map(|(_, id)| id))),
        };
    }
    let mut ids = Vec::new();
    for number in source.version_numbers(subject, true)? {
        ids.extend(source.version(subject, number)?.map(|version| version.id));
    }
    Ok(ids)
}
