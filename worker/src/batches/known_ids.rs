//! The ids that the schemas of one partition have at the target, and where the copies with each are. Pure.

use std::cell::Cell;
use std::collections::BTreeMap;

use common::offset_syncs::OffsetSync;
use common::schema_id::{IdPair, PAIRS_MAX};
use kafka_core::transform::{SchemaId, SchemaUse};

/// With more ids, all are forgotten. A batch of 1 MB has fewer records with a schema.
const KNOWN_MAX: usize = 100_000;

#[derive(Debug, Default)]
pub(super) struct KnownIds {
    known: BTreeMap<SchemaUse, Known>,
    /// The ids that the target has lost. Copies still have them.
    replaced: BTreeMap<IdPair, Copies>,
}

#[derive(Debug)]
struct Known {
    target_id: SchemaId,
    /// Whether a record has needed it since its last lookup.
    is_used: Cell<bool>,
    /// An expired id is only kept for reports, and to notice if it changes.
    is_expired: bool,
    copies: Copies,
}

/// Where the copies with one pair of ids are.
#[derive(Debug, Default)]
struct Copies {
    /// The first and the last source offset of those that may not be acknowledged yet.
    unacked: Cell<Option<(i64, i64)>>,
    /// The target offset before which the others are.
    until: Cell<Option<i64>>,
}

impl KnownIds {
    #[inline]
    pub(super) fn get(&self, schema: SchemaUse, copied_offset: Option<i64>) -> Option<SchemaId> {
        let known = self.known.get(&schema).filter(|known| !known.is_expired)?;
        known.is_used.set(true);
        if let Some(offset) = copied_offset {
            known.copies.add(offset);
        }
        Some(known.target_id)
    }

    /// The latest pairs of ids in the copies up to `acked`, and the target offsets before which they are.
    pub(super) fn written(&self, acked: OffsetSync) -> BTreeMap<IdPair, i64> {
        let replaced = self.replaced.iter().map(|(pair, copies)| (*pair, copies));
        let known = self.known.iter().map(|(schema, known)| (pair_of(*schema, known.target_id), &known.copies));
        let all = replaced.chain(known).filter_map(|(pair, copies)| Some((pair, copies.update(acked)?)));
        let mut written = Vec::from_iter(all);
        written.sort_by_key(|(_, until)| *until);
        written.drain(written.len().saturating_sub(PAIRS_MAX)..).collect()
    }

    pub(super) fn expire(&mut self, schema: SchemaUse) {
        self.known.entry(schema).and_modify(|known| known.is_expired = true);
    }

    /// Returns the others.
    pub(super) fn expire_unused(&mut self) -> impl Iterator<Item = SchemaUse> {
        for known in self.known.values_mut() {
            known.is_expired |= !known.is_used.get();
        }
        self.known.iter().filter(|(_, known)| !known.is_expired).map(|(schema, _)| *schema)
    }

    /// Returns the earlier id at the target, if that was another one.
    pub(super) fn insert(&mut self, schema: SchemaUse, target_id: SchemaId) -> Option<SchemaId> {
        if self.known.len() > KNOWN_MAX {
            self.known.clear();
        }
        let new = || Known { target_id, is_used: Cell::new(false), is_expired: false, copies: Copies::default() };
        let known = self.known.entry(schema).or_insert_with(new);
        let earlier = std::mem::replace(known, new());
        if earlier.target_id == target_id {
            known.copies = earlier.copies;
            return None;
        }
        if self.replaced.len() < PAIRS_MAX {
            self.replaced.insert(pair_of(schema, earlier.target_id), earlier.copies);
        }
        Some(earlier.target_id)
    }
}

impl Copies {
    fn add(&self, offset: i64) {
        let (first, last) = self.unacked.get().unwrap_or((offset, offset));
        self.unacked.set(Some((first.min(offset), last.max(offset))));
    }

    /// Returns `until`.
    fn update(&self, acked: OffsetSync) -> Option<i64> {
        if let Some((first, last)) = self.unacked.get()
            && first < acked.source
        {
            self.until.set(Some(acked.target));
            self.unacked.set((last >= acked.source).then_some((acked.source, last)));
        }
        self.until.get()
    }
}

fn pair_of(schema: SchemaUse, target: SchemaId) -> IdPair {
    IdPair { field: schema.field, source: schema.id, target }
}
