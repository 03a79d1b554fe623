//! Compares the last record of each key: the table that an application builds from a compacted partition.
//!
//! ```text
//!   one pass: read the target, then the source ── keys that differ ──> read both again ── still differ ──> result
//! ```
//!
//! - Memory is bounded. A pass keeps the keys with the smallest hashes, and the next one continues behind them.
//! - The source is read last, so it has each record of the target or a later one of its key. A later one that is not
//!   copied yet is no difference.
//! - A cleaner can remove a tombstone after the value before it was read. The second read does not find that value.

use std::collections::BTreeMap;
use std::hash::{DefaultHasher, Hasher};
use std::ops::RangeInclusive;

use common::reason::Side;
use kafka::batch::{Batch, Damaged};
use kafka::error::Error;
use kafka::transform::IdComparison;

use super::{CopiedPartition, Log};

/// How many differences are described, and how much of each key.
const DIFFERENCES_MAX: usize = 1_000;
const KEY_BYTES_MAX: usize = 4_096;

pub struct KeyComparison<'a> {
    pub partition: &'a CopiedPartition,
    pub source: &'a Log<'a>,
    pub target: &'a Log<'a>,
    pub schema_ids: IdComparison<'a>,
    /// The sources of other routes into the target. The target may have their value of a key.
    pub other_sources: &'a [Log<'a>],
    /// Whether the target's record of this producer at this offset is known to be no copy of the route.
    pub is_foreign: &'a dyn Fn(i64, i64) -> bool,
    /// Whether such a record of a side was stranded by a switch, and is not expected at the other one.
    pub is_stranded: &'a dyn Fn(Side, i64, i64) -> bool,
    /// A side can begin with records that the other one has deleted or never got. They are before these offsets, and
    /// before the first record that both have.
    pub source_alone_until: i64,
    pub target_alone_until: i64,
    /// How many keys a pass holds, with about 150 bytes each. At least one.
    pub keys_max: usize,
}

/// Numbers of keys.
#[derive(Default, Debug)]
pub struct ComparedKeys {
    pub equal: u64,
    /// Those that only the target has a value for.
    pub extra: u64,
    /// All that differ.
    pub differing: u64,
    /// Those from before the target begins.
    pub skipped: u64,
    /// Those that another route or producer writes.
    pub foreign: u64,
    /// Those that differ because their last record on one side is a stranded one.
    pub stranded: u64,
    /// The first source offset that is not copied yet, if there is one.
    pub uncopied_from: Option<i64>,
    /// At most `DIFFERENCES_MAX`, by their offsets.
    pub differences: Vec<KeyDifference>,
}

/// An offset is that of the key's value. It is `None` if that side has deleted the key or never had it.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub struct KeyDifference {
    pub source_offset: Option<i64>,
    pub target_offset: Option<i64>,
    pub key: Vec<u8>,
}

/// The last records of a key.
#[derive(Default)]
struct Entry {
    source: Option<Last>,
    target: Option<Last>,
}

#[derive(Clone, Copy)]
struct Last {
    offset: i64,
    /// A hash of key, value and headers.
    body: u64,
    timestamp_ms: i64,
    has_append_time: bool,
    is_tombstone: bool,
    is_foreign: bool,
    is_stranded: bool,
    /// Whether the route's filter drops it. The target may then have an earlier value of its key.
    is_dropped: bool,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Outcome {
    Equal,
    /// Neither side has a value, or only the source has deleted the start of its log.
    Deleted,
    Dropped,
    Skipped,
    Foreign,
    Stranded,
    Uncopied(i64),
    Differs,
}

/// By the hash of the key.
type Entries = BTreeMap<u64, Entry>;

impl KeyComparison<'_> {
    pub fn run(mut self) -> Result<ComparedKeys, Error> {
        let mut compared = ComparedKeys::default();
        let mut next_hash = Some(0);
        while let Some(first_hash) = next_hash {
            let mut hashes = first_hash..=u64::MAX;
            let mut entries = self.collect(&mut hashes)?;
            next_hash = hashes.end().checked_add(1);
            entries.retain(|_, entry| {
                let outcome = self.judge(entry);
                compared.count(outcome);
                outcome == Outcome::Differs
            });
            if !entries.is_empty() {
                self.confirm(entries, &mut compared)?;
            }
        }
        compared.differences.sort_unstable();
        Ok(compared)
    }

    /// Reads the keys with these hashes, and lowers the end of the range if they are too many.
    fn collect(&mut self, hashes: &mut RangeInclusive<u64>) -> Result<Entries, Error> {
        let keys_max = self.keys_max;
        let mut entries = Entries::new();
        self.read_both(|side, key, last| {
            let hash = key_hash(key);
            if hashes.contains(&hash) {
                entries.entry(hash).or_default().set(side, last);
            }
            if entries.len() > keys_max
                && let Some((evicted, _)) = entries.pop_last()
            {
                *hashes = *hashes.start()..=evicted - 1;
            }
        })?;
        for (source, target) in entries.values().filter_map(Entry::equal_records) {
            self.source_alone_until = self.source_alone_until.min(source.offset);
            self.target_alone_until = self.target_alone_until.min(target.offset);
        }
        Ok(entries)
    }

    /// Reads the keys that seem to differ once more, and describes those that do.
    fn confirm(&mut self, mut entries: Entries, compared: &mut ComparedKeys) -> Result<(), Error> {
        self.drop_keys_of_other_sources(&mut entries, compared)?;
        if entries.is_empty() {
            return Ok(());
        }
        for entry in entries.values_mut() {
            *entry = Entry::default();
        }
        let names_max = DIFFERENCES_MAX - compared.differences.len();
        let mut names = BTreeMap::new();
        self.read_both(|side, key, last| {
            let hash = key_hash(key);
            let Some(entry) = entries.get_mut(&hash) else { return };
            entry.set(side, last);
            if names.len() < names_max {
                names.entry(hash).or_insert_with(|| key[..key.len().min(KEY_BYTES_MAX)].to_vec());
            }
        })?;
        for (hash, entry) in entries {
            let outcome = self.judge(&entry);
            compared.count(outcome);
            if outcome == Outcome::Differs {
                let source_offset = value_offset(entry.source);
                let target_offset = value_offset(entry.target);
                compared.differing += 1;
                compared.extra += u64::from(source_offset.is_none());
                let named = names.remove(&hash).map(|key| KeyDifference { source_offset, target_offset, key });
                compared.differences.extend(named);
            }
        }
        Ok(())
    }

    fn drop_keys_of_other_sources(&self, entries: &mut Entries, compared: &mut ComparedKeys) -> Result<(), Error> {
        for log in self.other_sources {
            log.follow(|batch| {
                each_keyed_record(batch, |key, _| {
                    compared.foreign += u64::from(entries.remove(&key_hash(key)).is_some())
                })
            })?;
        }
        Ok(())
    }

    fn read_both(&mut self, mut visit: impl FnMut(Side, &[u8], Last)) -> Result<(), Error> {
        if self.read(Side::Target, &mut visit)? > self.target.offsets.start {
            self.source_alone_until = i64::MAX;
        }
        if self.read(Side::Source, &mut visit)? > self.source.offsets.start {
            self.target_alone_until = i64::MAX;
        }
        Ok(())
    }

    /// Returns where the log starts now.
    fn read(&self, side: Side, visit: &mut impl FnMut(Side, &[u8], Last)) -> Result<i64, Error> {
        let log = if side == Side::Source { self.source } else { self.target };
        let transform = &self.partition.transform;
        log.follow(|batch| {
            let mut visit_all = |records: &Batch, are_copies: bool| {
                let is_foreign = !are_copies && transform.has_provenance();
                each_keyed_record(records, |key, mut last| {
                    last.is_dropped = !are_copies && !is_foreign;
                    last.has_append_time = batch.header.has_append_time();
                    last.is_foreign =
                        is_foreign || side == Side::Target && (self.is_foreign)(batch.header.producer, last.offset);
                    last.is_stranded = (self.is_stranded)(side, batch.header.producer, last.offset);
                    if last.offset >= log.offsets.start {
                        visit(side, key, last);
                    }
                })
            };
            // Records that are not copied replace values too. The copied ones are then visited a second time.
            if transform.has_provenance() || (side == Side::Source && transform.has_filter()) {
                visit_all(batch, false)?;
            }
            transform.copies_in(side, batch, self.schema_ids)?.map_or(Ok(()), |copies| visit_all(&copies, true))
        })
    }

    fn judge(&self, entry: &Entry) -> Outcome {
        let is_foreign = |last: Option<Last>| last.is_some_and(|last| last.is_foreign);
        let is_stranded = |last: Option<Last>| last.is_some_and(|last| last.is_stranded);
        if value_offset(entry.source).is_none() && value_offset(entry.target).is_none() {
            return Outcome::Deleted;
        }
        match (entry.source, entry.target) {
            (Some(source), target) if source.is_dropped => {
                let was_copied = entry.equal_records().is_some() && !is_foreign(target);
                if was_copied { Outcome::Differs } else { Outcome::Dropped }
            }
            (None, _) if self.partition.transform.drops_tombstones() => Outcome::Dropped,
            _ if entry.equal_records().is_some() => Outcome::Equal,
            (source, target) if is_foreign(source) || is_foreign(target) => Outcome::Foreign,
            (source, _) if is_stranded(source) => Outcome::Stranded,
            (_, target) if is_stranded(target) && !self.should_overwrite(entry) => Outcome::Stranded,
            (Some(source), _) if source.offset >= self.partition.copied_until => Outcome::Uncopied(source.offset),
            (Some(source), _) if source.offset < self.source_alone_until => Outcome::Skipped,
            (None, Some(target)) if target.offset < self.target_alone_until => Outcome::Deleted,
            _ => Outcome::Differs,
        }
    }

    /// Whether the target's record is from before the route's start, and the source's from after it.
    fn should_overwrite(&self, entry: &Entry) -> bool {
        let Some(first) = self.partition.offset_syncs.map(|syncs| syncs.first()) else { return false };
        entry.source.is_some_and(|source| source.offset >= first.source)
            && entry.target.is_some_and(|target| target.offset < first.target)
    }
}

impl ComparedKeys {
    /// A difference counts only when it is confirmed.
    fn count(&mut self, outcome: Outcome) {
        match outcome {
            Outcome::Equal => self.equal += 1,
            Outcome::Skipped => self.skipped += 1,
            Outcome::Foreign => self.foreign += 1,
            Outcome::Stranded => self.stranded += 1,
            Outcome::Uncopied(offset) => self.uncopied_from = Some(self.uncopied_from.unwrap_or(offset).min(offset)),
            Outcome::Deleted | Outcome::Dropped | Outcome::Differs => {}
        }
    }
}

impl Entry {
    fn set(&mut self, side: Side, last: Last) {
        let known = if side == Side::Source { &mut self.source } else { &mut self.target };
        if known.is_none_or(|known| known.offset <= last.offset) {
            *known = Some(last);
        }
    }

    fn equal_records(&self) -> Option<(Last, Last)> {
        self.source.zip(self.target).filter(|(source, target)| {
            let ignores_time = source.has_append_time || target.has_append_time;
            source.body == target.body && (ignores_time || source.timestamp_ms == target.timestamp_ms)
        })
    }
}

fn value_offset(last: Option<Last>) -> Option<i64> {
    last.filter(|last| !last.is_tombstone).map(|last| last.offset)
}

/// Records without a key are not part of a table.
fn each_keyed_record(batch: &Batch, mut visit: impl FnMut(&[u8], Last)) -> Result<(), Damaged> {
    batch.check()?;
    batch.each_record(|raw| {
        let read = raw.read(|record| {
            let Some(key) = record.key else { return };
            let last = Last {
                offset: raw.offset,
                body: raw.fingerprint(true),
                timestamp_ms: raw.timestamp_ms,
                has_append_time: false,
                is_tombstone: record.value.is_none(),
                is_foreign: false,
                is_stranded: false,
                is_dropped: false,
            };
            visit(key, last);
        });
        read.ok_or_else(|| Damaged::new(raw.offset, "its record is cut off"))
    })
}

pub(super) fn key_hash(key: &[u8]) -> u64 {
    let mut hasher = DefaultHasher::new();
    hasher.write(key);
    hasher.finish()
}
