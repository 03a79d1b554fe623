//! Decides which partitions of a topic are sampled, and which of its copies count as wrong for how long. Pure.

use std::collections::BTreeMap;
use std::ops::Range;

use common::ids::Partition;
use kafka::registry::Verdict;
use kafka::transform::Field;

use super::sample::{Sample, Sighting};
use crate::state::{CopiedIds, IdPair, Validity};

/// How many partitions one round samples. All partitions of a topic usually have the same ids.
const SAMPLES_MAX: usize = 8;
/// With both limits, a topic takes at most 16 KiB of the table. Usually it has a few pairs with one partition each.
const PAIRS_MAX: usize = 64;
const PARTITIONS_MAX: usize = 16;

#[derive(Default)]
pub(super) struct SampledTopic {
    pub ids: Vec<CopiedIds>,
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

    pub fn is_inconclusive(&self) -> bool {
        self.samples.values().any(Sample::is_inconclusive)
    }

    /// The pairs to judge, and whether each can be part of a number. Keys that the operator keeps untranslated have a
    /// condition of their own.
    pub fn pairs(&self, with_unchanged_keys: bool) -> BTreeMap<IdPair, bool> {
        let mut pairs = BTreeMap::from_iter(self.ids.iter().map(|ids| (ids.pair, false)));
        let mut added = [0_usize; 2];
        for (_, Sighting { pair, may_be_integer, .. }) in self.sightings() {
            let is_wanted = with_unchanged_keys || pair.field == Field::Value || pair.source != pair.target;
            if let Some(known) = pairs.get_mut(&pair) {
                *known &= may_be_integer;
            } else if is_wanted && added[pair.field as usize] < PAIRS_MAX {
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
        for ids in &mut all {
            let pair = ids.pair;
            ids.until.retain(|partition, until| self.may_have(pair, *partition, *until));
            match (verdicts.get(&pair), ids.validity) {
                (Some(Verdict::Same), _) => ids.validity = Validity::Valid,
                (Some(Verdict::Wrong), Validity::Valid) => self.invalidate(ids),
                _ => {}
            }
            self.add_sightings(ids);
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
            *until = self.offsets.get(partition).map_or(*until, |offsets| offsets.end);
        }
    }

    /// For a valid pair, one copy is enough, so the table changes only when that one expires.
    fn add_sightings(&self, ids: &mut CopiedIds) {
        let pair = ids.pair;
        for (partition, sighting) in self.sightings().filter(|(_, sighting)| sighting.pair == pair) {
            if ids.validity != Validity::Valid && ids.until.len() < PARTITIONS_MAX {
                ids.until.entry(partition).or_insert(self.offsets[&partition].end);
            } else if ids.until.is_empty() {
                ids.until.insert(partition, sighting.until);
            }
        }
    }

    fn may_have(&self, pair: IdPair, partition: Partition, until: i64) -> bool {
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
