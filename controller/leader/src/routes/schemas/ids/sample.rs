//! Matches some copies of a partition with their originals, and keeps the pairs of their schema ids. Pure.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use kafka_core::transform::{Field, FoundId, RecordIds, SchemaId};
use model::table::IdPair;

/// For each field. Binary data can look like any number of ids.
const IDS_MAX: usize = 32;

/// Consecutive records of one side.
#[derive(Default)]
pub(super) struct Window {
    pub offsets: Range<i64>,
    /// Only those with an id.
    pub records: Vec<SampledRecord>,
    pub is_at_end: bool,
}

pub(super) struct SampledRecord {
    pub offset: i64,
    pub timestamp_ms: i64,
    pub ids: RecordIds,
}

pub(super) struct Sample {
    /// Those of the target when it was read.
    pub offsets: Range<i64>,
    /// All copies before this offset were read.
    complete_until: i64,
    /// The offset after the last copy with each id.
    ends: BTreeMap<SampledId, i64>,
    /// The fields with further ids.
    cut_fields: BTreeSet<Field>,
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct SampledId {
    copy: FoundId,
    /// `None` if the original was not found.
    original: Option<SchemaId>,
}

impl Sample {
    pub fn new(offsets: Range<i64>) -> Self {
        Self { complete_until: offsets.start, offsets, ends: BTreeMap::new(), cut_fields: BTreeSet::new() }
    }

    /// `originals` begins at the first record that is not older than all of these copies.
    pub fn add(&mut self, copies: &Window, originals: &Window) {
        if copies.offsets.start <= self.complete_until {
            self.complete_until = self.complete_until.max(copies.offsets.end);
        }
        // Behind the window, the source can have an equal record with the last timestamp and another id.
        let last_ms = originals.records.last().map_or(i64::MIN, |last| last.timestamp_ms);
        let mut candidates = originals.by_content();
        candidates.retain(|_, equal| originals.is_at_end || equal[0].timestamp_ms < last_ms);
        for (content, equal_copies) in copies.by_content() {
            let equal = candidates.remove(&content).unwrap_or_default();
            // At the target, an equal record with another id can be that of another producer.
            let is_unambiguous = have_same_ids(&equal) && have_same_ids(&equal_copies);
            for (index, copy) in equal_copies.iter().enumerate() {
                let original = match equal.len() {
                    _ if is_unambiguous => equal.first(),
                    count if count == equal_copies.len() => equal.get(index),
                    _ => None,
                };
                self.add_copy(copy, original.copied());
            }
        }
    }

    fn add_copy(&mut self, record: &SampledRecord, original: Option<&SampledRecord>) {
        for copy in record.ids.ids.into_iter().flatten() {
            let original = original.and_then(|original| original.ids.ids[copy.field as usize]);
            let id = SampledId { copy, original: original.map(|found| found.id) };
            if let Some(end) = self.ends.get_mut(&id) {
                *end = (*end).max(record.offset + 1);
            } else if self.ends.keys().filter(|known| known.copy.field == copy.field).count() < IDS_MAX {
                self.ends.insert(id, record.offset + 1);
            } else {
                self.cut_fields.insert(copy.field);
            }
        }
    }

    /// The pairs in the copies from this offset on.
    pub fn sightings(&self, log_start: i64) -> impl Iterator<Item = Sighting> {
        self.ends.iter().filter(move |(_, end)| **end > log_start).filter_map(|(id, end)| {
            let pair = IdPair { field: id.copy.field, source: id.original?, target: id.copy.id };
            Some(Sighting { pair, may_be_integer: id.copy.may_be_integer, until: *end })
        })
    }

    /// Whether it is certain that no copy at these offsets has this pair.
    pub fn rules_out(&self, pair: IdPair, offsets: &Range<i64>) -> bool {
        let may_match = |id: &SampledId| {
            id.copy.field == pair.field && id.copy.id == pair.target && id.original.is_none_or(|it| it == pair.source)
        };
        self.complete_until >= offsets.end
            && !self.cut_fields.contains(&pair.field)
            && !self.ends.iter().any(|(id, end)| *end > offsets.start && may_match(id))
    }

    /// Whether all copies were read, and the originals of all with ids were found.
    pub fn is_complete(&self) -> bool {
        self.complete_until >= self.offsets.end
            && self.cut_fields.is_empty()
            && self.ends.keys().all(|id| id.original.is_some())
    }

    /// Whether copies have ids, and none of their originals was found.
    pub fn is_inconclusive(&self) -> bool {
        !self.ends.is_empty() && self.ends.keys().all(|id| id.original.is_none())
    }
}

fn have_same_ids(records: &[&SampledRecord]) -> bool {
    records.windows(2).all(|pair| pair[0].ids == pair[1].ids)
}

pub(super) struct Sighting {
    pub pair: IdPair,
    pub may_be_integer: bool,
    /// The offset after the last such copy.
    pub until: i64,
}

impl Window {
    pub fn min_timestamp_ms(&self) -> Option<i64> {
        self.records.iter().map(|record| record.timestamp_ms.max(0)).min()
    }

    fn by_content(&self) -> BTreeMap<u64, Vec<&SampledRecord>> {
        let mut groups = BTreeMap::<_, Vec<_>>::new();
        for record in &self.records {
            groups.entry(record.ids.content).or_default().push(record);
        }
        groups
    }
}
