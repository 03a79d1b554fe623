//! What a migration can consist of, and which choices a seed makes. Pure.
//!
//! A migration has one choice of each dimension. Each seed begins with a pair of choices that no earlier seed of its
//! block has, and takes the others at random. So each block covers all feasible pairs. The seeds of a wave share a
//! fleet, so they have the same faults.

use std::collections::BTreeSet;
use std::ops::Range;

use replisome_tests::random::Random;

use Choice::*;

/// The seeds 0 to 299 are the first block.
pub const BLOCK: u64 = 300;
/// The seeds 0 to 19 are the first wave.
pub const WAVE: u64 = 20;

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum Choice {
    /// Only the main route, from west to east. All topologies have it, and applications move along it.
    Pair,
    /// West also feeds north.
    FanOut,
    /// East feeds north.
    ChainHead,
    /// North feeds west, and has the producer.
    ChainTail,
    /// North has applications of its own, and also feeds east.
    Aggregate,
    /// East has a producer of its own, and feeds west.
    BothDirections,

    Stay,
    Switch,
    SwitchBack,
    /// After the switch, east feeds north in place of west.
    SwitchAndReplaceRoute,
    Failover,
    Failback,

    Plain,
    /// Its first records are deleted.
    Cut,
    Transactional,
    Compacted,
    /// Compacted and transactional.
    Changelog,
    /// Compacted, and the cleaner removes tombstones at once.
    ShortTombstones,
    /// Compacted, with a key that was written very often, and a retention by size.
    SmallRetention,
    ShortRetention,
    LogAppendTime,

    NewTarget,
    ExistingTarget,
    WiderTarget,

    NoGroups,
    Groups,
    RewindGroups,
    Mm2Checkpoints,

    Translated,
    Identical,
    Provenance,
    EngineRecords,

    SameName,
    Renamed,

    StartEarliest,
    StartLatest,
    TakeOverGroup,

    Managed,
    Unmanaged,
    FixedSettings,
    KeepOnDelete,
    DeleteOnDelete,

    NoOtherOption,
    ExactlyOnce,
    Acls,
    RateLimit,
    Continue,

    /// Only the main route can have a filter.
    NoFilter,
    KeepHeader,
    DropHeader,
    KeepKey,
    DropKey,
    DropTombstones,

    NoSchemas,
    CheckSchemas,
    CopySchemas,
    /// East has the schemas in a context.
    CopyIntoContext,
    /// This and the following ones have `--schemas translate`.
    TranslateValues,
    TranslateKeys,
    /// The schemas are in a subject that has the name of another topic.
    OtherSubject,
    /// All values only seem to have a schema id.
    Schemaless,
    /// Some values have an id that no registry knows.
    IgnoreId,

    NoPause,
    /// The main route is paused while producers and the cleaner work.
    Pause,
    /// The other route is paused during the switch.
    PauseOther,

    NoChange,
    ShortenRetention,
    EnableCompaction,
    AddPartitions,
    /// Somebody deletes records at east.
    CutTarget,

    NoElection,
    Election,

    NoKill,
    Kill,

    NoOutage,
    /// West is unreachable for a while. The applications fail over, or stay there.
    Outage,
}

const DIMENSIONS: &[&[Choice]] = &[
    &[Pair, FanOut, ChainHead, ChainTail, Aggregate, BothDirections],
    &[Stay, Switch, SwitchBack, SwitchAndReplaceRoute, Failover, Failback],
    &[Plain, Cut, Transactional, Compacted, Changelog, ShortTombstones, SmallRetention, ShortRetention, LogAppendTime],
    &[NewTarget, ExistingTarget, WiderTarget],
    &[NoGroups, Groups, RewindGroups, Mm2Checkpoints],
    &[Translated, Identical, Provenance, EngineRecords],
    &[SameName, Renamed],
    &[StartEarliest, StartLatest, TakeOverGroup],
    &[Managed, Unmanaged, FixedSettings, KeepOnDelete, DeleteOnDelete],
    &[NoOtherOption, ExactlyOnce, Acls, RateLimit, Continue],
    &[NoFilter, KeepHeader, DropHeader, KeepKey, DropKey, DropTombstones],
    &[
        NoSchemas,
        CheckSchemas,
        CopySchemas,
        CopyIntoContext,
        TranslateValues,
        TranslateKeys,
        OtherSubject,
        Schemaless,
        IgnoreId,
    ],
    &[NoPause, Pause, PauseOther],
    &[NoChange, ShortenRetention, EnableCompaction, AddPartitions, CutTarget],
    &[NoElection, Election],
    &[NoKill, Kill],
    &[NoOutage, Outage],
];

impl Choice {
    /// The choices that the manual forbids beside this one, or that have no meaning beside it.
    fn excludes(self) -> &'static [Self] {
        match self {
            Pair => &[PauseOther],
            // Their switch accepts that the clusters differ from then on.
            ChainTail | Aggregate => &[SwitchBack, Failback],
            BothDirections => &[Translated, Identical, EngineRecords, NewTarget],
            Stay => &[PauseOther],
            NoOutage => &[Failover, Failback],
            // Only identical offsets tell a new route where another one has stopped.
            SwitchAndReplaceRoute => {
                &[Pair, ChainHead, ChainTail, Aggregate, BothDirections, Translated, Provenance, EngineRecords]
            }
            Provenance => {
                &[Switch, SwitchBack, Failover, Failback, Groups, RewindGroups, Mm2Checkpoints, Renamed, DeleteOnDelete]
            }
            EngineRecords => &[Groups, RewindGroups, Mm2Checkpoints, ExactlyOnce, RateLimit],
            Unmanaged => &[NewTarget],
            KeepHeader | DropHeader | KeepKey | DropKey => &[Identical, EngineRecords, TranslateKeys],
            DropTombstones => {
                &[Identical, EngineRecords, TranslateKeys, Plain, Cut, Transactional, ShortRetention, LogAppendTime]
            }
            // Two producers would give different schemas the same version of a subject.
            CopySchemas | CopyIntoContext => &[Provenance, EngineRecords, Aggregate],
            TranslateValues | TranslateKeys | OtherSubject | Schemaless | IgnoreId => &[Identical, EngineRecords],
            ShortenRetention => &[Compacted, Changelog, ShortTombstones, SmallRetention, ShortRetention],
            EnableCompaction => &[Compacted, Changelog, ShortTombstones, SmallRetention],
            // Kafka refuses that.
            CutTarget => &[Compacted, Changelog, ShortTombstones],
            _ => &[],
        }
    }

    /// Choices that end a migration early, or leave little to check, are taken less often.
    fn weight(self) -> usize {
        match self {
            BothDirections | Stay | WiderTarget | StartLatest => 1,
            // Routes without these options take another path, which half of the migrations must test.
            NoFilter => 15,
            NoSchemas => 24,
            _ => 3,
        }
    }

    fn fits(self, others: &[Self]) -> bool {
        others.iter().all(|other| !self.excludes().contains(other) && !other.excludes().contains(&self))
    }
}

/// The choices of one migration.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Choices {
    pub seed: u64,
    /// In the order of the dimensions.
    pub all: Vec<Choice>,
}

impl Choices {
    pub fn of_seeds(seeds: Range<u64>) -> Vec<Self> {
        let feasible = feasible_pairs();
        let mut uncovered = BTreeSet::new();
        let mut migrations = Vec::new();
        for seed in seeds.start - seeds.start % BLOCK..seeds.end {
            if seed.is_multiple_of(BLOCK) {
                uncovered.clone_from(&feasible);
            }
            let mut random = Random::new(seed);
            let faults = faults(seed / WAVE);
            let skipped = random.below(uncovered.len().max(1) as u64) as usize;
            let mut pairs = uncovered.iter().cycle().skip(skipped).take(uncovered.len());
            let all = pairs.find_map(|pair| complete(&[&faults[..], pair].concat(), &mut random));
            let all = all.or_else(|| complete(&faults, &mut random)).expect("all faults can occur together");

            let choices = Self { seed, all };
            for pair in choices.pairs() {
                uncovered.remove(&pair);
            }
            if seeds.contains(&seed) {
                migrations.push(choices);
            }
        }
        migrations
    }

    pub fn has(&self, choice: Choice) -> bool {
        self.all.contains(&choice)
    }

    pub fn has_any(&self, choices: &[Choice]) -> bool {
        choices.iter().any(|choice| self.has(*choice))
    }

    pub fn is_compacted(&self) -> bool {
        self.has_any(&[Compacted, Changelog, ShortTombstones, SmallRetention])
    }

    pub fn is_transactional(&self) -> bool {
        self.has_any(&[Transactional, Changelog])
    }

    pub fn registers_schemas(&self) -> bool {
        !self.has_any(&[NoSchemas, Schemaless])
    }

    pub fn pairs(&self) -> impl Iterator<Item = [Choice; 2]> {
        let pairs = self.all.iter().flat_map(|first| self.all.iter().map(|second| [*first, *second]));
        pairs.filter(|[first, second]| first < second)
    }
}

/// The waves take turns with all combinations. The first one has all faults.
fn faults(wave: u64) -> [Choice; 3] {
    let bit = |index: u32| (wave >> index) as usize % 2;
    [[Outage, NoOutage][bit(0)], [Kill, NoKill][bit(1)], [Election, NoElection][bit(2)]]
}

/// The pairs of choices that some migration can have.
pub fn feasible_pairs() -> BTreeSet<[Choice; 2]> {
    let mut feasible = BTreeSet::new();
    let mut random = Random::new(0);
    for (index, dimension) in DIMENSIONS.iter().enumerate() {
        for second in DIMENSIONS[index + 1..].concat() {
            for first in *dimension {
                let pair = [*first, second];
                if !feasible.contains(&pair)
                    && let Some(all) = complete(&pair, &mut random)
                {
                    feasible.extend(Choices { seed: 0, all }.pairs());
                }
            }
        }
    }
    feasible
}

/// Adds a choice of each other dimension, with backtracking. `None` if that is impossible.
fn complete(chosen: &[Choice], random: &mut Random) -> Option<Vec<Choice>> {
    let count = |dimension: &[Choice]| dimension.iter().filter(|choice| chosen.contains(choice)).count();
    if DIMENSIONS.iter().any(|dimension| count(dimension) > 1) || !chosen.iter().all(|choice| choice.fits(chosen)) {
        return None;
    }

    let open = Vec::from_iter(DIMENSIONS.iter().filter(|dimension| count(dimension) == 0));
    let Some(next) = open.first() else {
        return Some(DIMENSIONS.concat().into_iter().filter(|choice| chosen.contains(choice)).collect());
    };
    if !open.iter().all(|dimension| dimension.iter().any(|choice| choice.fits(chosen))) {
        return None;
    }
    let fitting = next.iter().filter(|choice| choice.fits(chosen));
    let mut candidates: Vec<Choice> = fitting.flat_map(|choice| vec![*choice; choice.weight()]).collect();
    while !candidates.is_empty() {
        let choice = candidates[random.below(candidates.len() as u64) as usize];
        if let Some(all) = complete(&[chosen, &[choice]].concat(), random) {
            return Some(all);
        }
        candidates.retain(|other| *other != choice);
    }
    None
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_first_300_seeds_cover_each_feasible_pair() {
        let covered: BTreeSet<_> = Choices::of_seeds(0..300).iter().flat_map(Choices::pairs).collect();
        assert_eq!(covered, feasible_pairs());
        assert_eq!(BTreeSet::from_iter(covered.iter().flatten()).len(), DIMENSIONS.concat().len());
        assert!(covered.contains(&[Aggregate, Identical]));
        // Both directions need provenance, which excludes groups.
        assert!(!covered.contains(&[BothDirections, Groups]));
    }

    #[test]
    fn a_seed_makes_the_same_choices_alone() {
        let together = Choices::of_seeds(0..310);
        for seed in [17, 305] {
            assert_eq!(Choices::of_seeds(seed..seed + 1), [together[seed as usize].clone()]);
        }
    }
}
