//! Decides which partitions of a topic are sampled, and which of its copies count as wrong for how long. Pure.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use common::ids::Partition;
use common::schema_id::PAIRS_MAX;
use kafka_core::transform::Field;
use kafka_registry::Verdict;
use model::table::{CopiedIds, IdPair, Validity};

use super::sample::{Sample, Sighting};
use crate::observed::reported_ids::PairOffsets;

/// How many partitions one round samples. All partitions of a topic usually have the same ids.
const SAMPLES_MAX: usize = 8;
/// For each field, how many pairs one round takes from samples. Binary data can look like any number of ids.
const SAMPLED_PAIRS_MAX: usize = 64;
/// For a wrong pair, and fewer if there are many. A valid pair has one partition, and takes about 30 bytes of the table.
const PARTITIONS_MAX: usize = 16;

#[derive(Default)]
pub(super) struct SampledTopic {
    pub ids: Vec<CopiedIds>,
    /// What workers have written.
    pub reported: PairOffsets,
    /// Where the copies are at the target.
    pub offsets: BTreeMap<Partition, Range<i64>>,
    samples: BTreeMap<Partition, Sample>,
    last_sampled: Option<Partition>,
}

impl SampledTopic {
    /// Those that have changed, in turn. Compaction can remove wrong copies without a change of offsets.
    pub fn due_partitions(&self) -> Vec<Partition> {
        let is_due = |partition: &Partition| {
            let offsets = &self.offsets[partition];
            let has_changed = self.samples.get(partition).is_none_or(|sample| sample.offsets != *offsets);
            let has_wrong_ids = self.ids.iter().any(|ids| ids.is_wrong() && ids.until.contains_key(partition));
            !offsets.is_empty() && (has_changed || has_wrong_ids)
        };
        let mut due = Vec::from_iter(self.offsets.keys().copied().filter(is_due));
        due.sort_by_key(|partition| Some(*partition) <= self.last_sampled);
        due.truncate(SAMPLES_MAX);
        due
    }

    pub fn on_sample(&mut self, partition: Partition, sample: Sample) {
        self.samples.insert(partition, sample);
        self.last_sampled = Some(partition);
    }

    pub fn has_samples(&self) -> bool {
        !self.samples.is_empty()
    }

    /// Whether the samples had all copies of their time.
    pub fn is_complete(&self) -> bool {
        let is_read = |partition: &Partition| self.samples.get(partition).is_some_and(Sample::is_complete);
        !self.offsets.is_empty()
            && self.offsets.iter().all(|(partition, offsets)| offsets.is_empty() || is_read(partition))
    }

    /// The pairs to judge, and whether each can be part of a number. Keys that the operator keeps untranslated have a
    /// condition of their own.
    pub fn pairs(&self, with_unchanged_keys: bool) -> BTreeMap<IdPair, bool> {
        let mut pairs = BTreeMap::from_iter(self.ids.iter().map(|ids| (ids.pair, false)));
        let not_integers = self.sightings().filter(|(_, sighting)| !sighting.may_be_integer);
        let fields_with_data = BTreeSet::from_iter(not_integers.map(|(_, sighting)| sighting.pair.field));
        for pair in self.reported.keys() {
            // With `copy`, workers also keep and report what only looks like an id.
            pairs.entry(*pair).or_insert(pair.source == pair.target && !fields_with_data.contains(&pair.field));
        }
        let mut added = [0_usize; 2];
        for (_, Sighting { pair, may_be_integer, .. }) in self.sightings() {
            let is_wanted = with_unchanged_keys || pair.field == Field::Value || pair.source != pair.target;
            if let Some(known) = pairs.get_mut(&pair) {
                *known &= may_be_integer;
            } else if is_wanted && added[pair.field as usize] < SAMPLED_PAIRS_MAX {
                added[pair.field as usize] += 1;
                pairs.insert(pair, may_be_integer);
            }
        }
        pairs
    }

    /// What `ids` becomes. A pair without a verdict keeps its validity, and can still expire.
    pub fn judged(&self, verdicts: &BTreeMap<IdPair, Verdict>) -> Vec<CopiedIds> {
        let mut all = self.ids.clone();
        for (pair, verdict) in verdicts {
            if *verdict != Verdict::NoSchema && self.ids.iter().all(|known| known.pair != *pair) {
                all.push(CopiedIds { pair: *pair, validity: Validity::Valid, until: BTreeMap::new() });
            }
        }
        let seen = self.seen();
        let partitions_max = (PAIRS_MAX / all.len().max(1)).clamp(1, PARTITIONS_MAX);
        for ids in &mut all {
            let pair = ids.pair;
            ids.until.retain(|partition, until| self.may_have(pair, *partition, *until));
            match (verdicts.get(&pair), ids.validity) {
                (Some(Verdict::Same), _) => ids.validity = Validity::Valid,
                (Some(Verdict::Wrong), Validity::Valid) => self.invalidate(ids),
                _ => {}
            }
            if let Some(offsets) = seen.get(&pair) {
                self.add_partitions(ids, offsets, partitions_max);
            }
        }
        all.retain(|ids| !ids.until.is_empty());
        all.sort_by_key(|ids| ids.validity == Validity::Valid);
        all.truncate(PAIRS_MAX);
        all
    }

    /// Any copy so far can have the pair.
    fn invalidate(&self, ids: &mut CopiedIds) {
        ids.validity = Validity::Wrong;
        for (partition, until) in &mut ids.until {
            *until = self.log_end(*partition).max(*until);
        }
    }

    /// For a valid pair, one copy is enough, so the table changes only when that one expires.
    fn add_partitions(&self, ids: &mut CopiedIds, seen: &BTreeMap<Partition, i64>, partitions_max: usize) {
        let pair = ids.pair;
        for (&partition, &until) in seen.iter().filter(|(partition, until)| self.may_have(pair, **partition, **until)) {
            if ids.validity != Validity::Valid && ids.until.len() < partitions_max {
                ids.until.entry(partition).or_insert(self.log_end(partition).max(until));
            } else if ids.until.is_empty() {
                ids.until.insert(partition, until);
            }
        }
    }

    /// The reports and the samples together.
    fn seen(&self) -> PairOffsets {
        let mut seen = self.reported.clone();
        for (partition, sighting) in self.sightings() {
            let until = seen.entry(sighting.pair).or_default().entry(partition).or_default();
            *until = (*until).max(sighting.until);
        }
        seen
    }

    fn log_end(&self, partition: Partition) -> i64 {
        self.offsets.get(&partition).map_or(0, |offsets| offsets.end)
    }

    pub fn may_have(&self, pair: IdPair, partition: Partition, until: i64) -> bool {
        let Some(offsets) = self.offsets.get(&partition) else { return true };
        let left = offsets.start..until;
        !left.is_empty() && !self.samples.get(&partition).is_some_and(|sample| sample.rules_out(pair, &left))
    }

    fn sightings(&self) -> impl Iterator<Item = (Partition, Sighting)> {
        self.samples.iter().flat_map(move |(partition, sample)| {
            let log_start = self.offsets.get(partition).map_or(i64::MAX, |offsets| offsets.start);
            sample.sightings(log_start).map(move |sighting| (*partition, sighting))
        })
    }
}
