//! Resolves the schema ids of records, and caches the results.

use std::collections::BTreeMap;
use std::hash::{BuildHasher, RandomState};
use std::thread;
use std::time::{Duration, Instant};

use common::ids::TopicName;
use common::printable;
use common::record_rules::IdMode;

use super::locate::{Location, locate};
use super::names::SubjectPair;
use super::registries::Registries;
use super::replication::{IdState, Outcome, Replication};
use super::report::describe;
use super::schema::Version;
use crate::client::schemas::{Resolved, SchemaResolver, TopicPair};
use crate::error::{Error, ErrorKind};
use crate::transform::{Field, SchemaId, SchemaUse};

/// After this time, both registries are asked whether an id still has its schema. They may have been wiped.
const CONFIRM_AFTER: Duration = Duration::from_secs(30);
/// For how long a failure is returned to all partitions that retry. If it took longer to find, that time applies.
const FAILURE_LIFETIME: Duration = Duration::from_secs(1);
/// A few megabytes.
const CACHE_ENTRIES_MAX: usize = 50_000;
/// All workers meet a new id at the same moment, and Apicurio makes a version of each concurrent write.
const WRITE_JITTER_MS_MAX: u64 = 250;
/// After so many different numbers in a row that are no ids, the keys of a topic count as binary data.
const FALSE_IDS_MAX: usize = 16;

pub struct Resolver {
    registries: Registries,
    cache: BTreeMap<(TopicPair, SchemaUse), Entry>,
    /// The `Schema::text_hash` that each id had at the source when it was first resolved.
    source_hashes: BTreeMap<SchemaId, u64>,
    /// By source topic.
    false_key_ids: BTreeMap<TopicName, FalseIds>,
}

#[derive(Clone, Copy)]
struct FalseIds {
    count: usize,
    checked_at: Instant,
}

#[derive(Clone)]
struct Entry {
    result: Result<Resolution, Error>,
    expires_at: Instant,
}

#[derive(Clone)]
enum Resolution {
    /// The id at the target, and `Schema::text_hash` of its schema there.
    Present(SchemaId, u64),
    NoSchema,
    /// It can be written.
    Missing,
    /// With the reason and the remedy.
    Impossible(String),
}

impl Resolver {
    pub fn new(registries: Registries) -> Self {
        Self { registries, cache: BTreeMap::new(), source_hashes: BTreeMap::new(), false_key_ids: BTreeMap::new() }
    }

    /// Writes nothing.
    fn look_up(&mut self, topics: &TopicPair, used: SchemaUse) -> Result<Resolution, Error> {
        let started_at = Instant::now();
        let result = match self.cache.get(&(topics.clone(), used)).cloned() {
            Some(entry) if started_at < entry.expires_at => return entry.result,
            _ if self.is_reassigned(used.id) => Ok(Resolution::Impossible(format!(
                "{} has given id {} to another schema, so the latest copies may be misread; restore the registry, or \
                 restart the workers to accept the new schema",
                self.registries.source, used.id
            ))),
            Some(Entry { result: Ok(Resolution::Present(id, hash)), .. }) if !self.is_gone(id, hash) => {
                Ok(Resolution::Present(id, hash))
            }
            Some(Entry { result: Ok(Resolution::NoSchema), .. }) if self.has_binary_keys(topics) => {
                Ok(Resolution::NoSchema)
            }
            Some(Entry { result: Ok(Resolution::NoSchema), .. }) => {
                self.replicate(topics, used, false).or(Ok(Resolution::NoSchema))
            }
            None if used.field == Field::Key && used.mode == IdMode::Keep => self.look_up_new_key(topics, used),
            _ => self.replicate(topics, used, false),
        };
        self.remember(topics, used, &result, started_at);
        result
    }

    /// Each binary key can look like another id, so of these only one is looked up from time to time.
    fn look_up_new_key(&mut self, topics: &TopicPair, used: SchemaUse) -> Result<Resolution, Error> {
        let is_binary = self.has_binary_keys(topics);
        let known = self.false_key_ids.get(&topics.source).copied();
        if is_binary && known.is_some_and(|known| known.checked_at.elapsed() < CONFIRM_AFTER) {
            return Ok(Resolution::NoSchema);
        }
        let resolution = match self.replicate(topics, used, false) {
            Err(_) if is_binary => Resolution::NoSchema,
            result => result?,
        };
        if matches!(resolution, Resolution::NoSchema) {
            let count = known.map_or(1, |known| known.count + 1);
            self.false_key_ids.insert(topics.source.clone(), FalseIds { count, checked_at: Instant::now() });
        } else {
            self.false_key_ids.remove(&topics.source);
        }
        Ok(resolution)
    }

    fn has_binary_keys(&self, topics: &TopicPair) -> bool {
        self.false_key_ids.get(&topics.source).is_some_and(|known| known.count >= FALSE_IDS_MAX)
    }

    /// Whether the source responds with another schema than before, as a registry that was rebuilt can.
    fn is_reassigned(&self, id: SchemaId) -> bool {
        let Some(known) = self.source_hashes.get(&id) else { return false };
        matches!(self.registries.source.schema(id, None), Ok(Some(schema)) if schema.text_hash() != *known)
    }

    /// Only a response of the target takes an id away.
    fn is_gone(&self, id: SchemaId, text_hash: u64) -> bool {
        self.registries
            .target
            .schema(id, None)
            .is_ok_and(|found| found.is_none_or(|schema| schema.text_hash() != text_hash))
    }

    fn remember(
        &mut self,
        topics: &TopicPair,
        used: SchemaUse,
        result: &Result<Resolution, Error>,
        started_at: Instant,
    ) {
        let lifetime = match result {
            Ok(Resolution::Present(..) | Resolution::NoSchema) => CONFIRM_AFTER,
            _ => FAILURE_LIFETIME.max(started_at.elapsed()),
        };
        if self.cache.len() >= CACHE_ENTRIES_MAX {
            // Binary keys can look like any number of ids. They must not displace the real ones.
            self.cache.retain(|_, entry| matches!(entry.result, Ok(Resolution::Present(..))));
            while self.cache.len() > CACHE_ENTRIES_MAX / 2 {
                self.cache.pop_first();
            }
        }
        self.cache
            .insert((topics.clone(), used), Entry { result: result.clone(), expires_at: Instant::now() + lifetime });
    }

    fn replicate(&mut self, topics: &TopicPair, used: SchemaUse, writes: bool) -> Result<Resolution, Error> {
        let may_write = || writes;
        let mut replication = Replication::new(&self.registries, used.mode, Some(topics), &may_write);
        let (subject, version) = match locate(&mut replication, topics, used)? {
            Location::Found(subject, version) => (subject, version),
            Location::NoSchema => return Ok(Resolution::NoSchema),
            Location::Unknown(why) => return Ok(Resolution::Impossible(why)),
        };
        let resolution = resolution(&mut replication, used, &subject, &version)?;
        // The other ids of the subject then cost two requests each, and not a reading of all versions.
        let histories = replication.histories(&subject)?;
        let is_own_subject = subject.source == format!("{}-{}", topics.source, used.field);
        let fits_any_size = is_own_subject && used.mode == IdMode::Translate;
        let sizes: &[bool] = if fits_any_size { &[false, true] } else { &[used.may_be_integer] };
        for original in &histories.source {
            if self.source_hashes.len() < CACHE_ENTRIES_MAX {
                self.source_hashes.entry(SchemaId::Number(original.id)).or_insert(original.schema.text_hash());
            }
            let Some(copy) = histories.copy_of(original) else { continue };
            for &may_be_integer in sizes {
                let result = Ok(Resolution::Present(SchemaId::Number(copy.id), copy.schema.text_hash()));
                let key = (topics.clone(), SchemaUse { id: SchemaId::Number(original.id), may_be_integer, ..used });
                self.cache.entry(key).or_insert(Entry { result, expires_at: Instant::now() });
            }
        }
        Ok(resolution)
    }
}

fn resolution(
    replication: &mut Replication<'_>,
    used: SchemaUse,
    subject: &SubjectPair,
    version: &Version,
) -> Result<Resolution, Error> {
    let impossible = |why: &str| Ok(Resolution::Impossible(format!("schema {} {why}", describe(subject, version))));
    let copy = match replication.replicate(subject, version)? {
        Outcome::Present(copy) => copy,
        Outcome::Missing => return Ok(Resolution::Missing),
        Outcome::IdTaken => {
            return impossible(
                "means another schema at the target; use --schemas translate, or a new --schema-context",
            );
        }
        Outcome::Refused(why) => {
            // A record needs only its id. The leader reports the version.
            if used.mode == IdMode::Keep
                && used.id == SchemaId::Number(version.id)
                && let IdState::Same(schema) = replication.id_state(subject, version)?
            {
                return Ok(Resolution::Present(used.id, schema.text_hash()));
            }
            return impossible(&format!("cannot be copied: {why}"));
        }
    };
    let id = match (used.id, copy.guid) {
        (SchemaId::Number(_), _) => SchemaId::Number(copy.id),
        (_, Some(guid)) if used.mode == IdMode::Translate => SchemaId::Guid(guid),
        _ => used.id,
    };
    let target = &replication.registries.target;
    let text_hash = copy.schema.text_hash();
    match (target.schema(id, None)?, id) {
        (Some(schema), _) if schema.text_hash() == text_hash => Ok(Resolution::Present(id, text_hash)),
        (_, SchemaId::Number(id)) => Err(replication.unconfirmed(id)),
        _ => impossible(&format!("lacks the GUID {id} in {target}; use --schemas translate and a registry with GUIDs")),
    }
}

impl SchemaResolver for Resolver {
    fn resolve(&mut self, topics: &TopicPair, used: SchemaUse) -> Result<Resolved, Error> {
        let mut resolution = self.look_up(topics, used)?;
        if matches!(resolution, Resolution::Missing) {
            if used.mode == IdMode::Translate {
                thread::sleep(Duration::from_millis(RandomState::new().hash_one(()) % WRITE_JITTER_MS_MAX));
            }
            let started_at = Instant::now();
            let result = self.replicate(topics, used, true);
            self.remember(topics, used, &result, started_at);
            resolution = result?;
        }
        match resolution {
            Resolution::Present(id, _) => Ok(Resolved::Id(id)),
            Resolution::NoSchema if self.has_binary_keys(topics) => Ok(Resolved::BinaryKeys),
            Resolution::NoSchema => Ok(Resolved::Id(used.id)),
            Resolution::Impossible(why) => Err(Error::new(ErrorKind::InvalidRecord, printable::line(&why))),
            Resolution::Missing => unreachable!("schema id {} could be written", used.id),
        }
    }

    fn find(&mut self, topics: &TopicPair, used: SchemaUse) -> Result<Option<SchemaId>, Error> {
        Ok(match self.look_up(topics, used)? {
            Resolution::Present(id, _) => Some(id),
            Resolution::NoSchema => Some(used.id),
            Resolution::Missing | Resolution::Impossible(_) => None,
        })
    }
}
