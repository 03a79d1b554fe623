//! What a migration can consist of, and which choices a seed makes. Pure.
//!
//! A migration has one choice of each dimension. Each seed begins with some pairs of choices that no earlier seed of
//! its block has, and takes the others at random. So each block covers all feasible pairs. The seeds of a wave share a
//! fleet, so they have the same faults, and the same service at east.

use std::collections::BTreeSet;
use std::ops::Range;

use replisome_tests::random::Random;

use Choice::*;

/// The seeds 0 to 299 are the first block.
pub const BLOCK: u64 = 300;
/// The seeds 0 to 19 are the first wave.
pub const WAVE: u64 = 20;
/// How many uncovered pairs a seed begins with. Fewer leave pairs of a block uncovered.
const NEW_PAIRS_MAX: usize = 3;

pub const COMPACTED: &[Choice] = &[Compacted, Changelog, ShortTombstones, SmallRetention];
pub const COMPACTING: &[Choice] = &[Compacted, Changelog, ShortTombstones, SmallRetention, EnableCompaction];
pub const OLD_METADATA: &[Choice] = &[Redpanda, EventHubs];
/// The copy continues at another offset than where the target ends, so offsets are no longer identical.
pub const SHIFTING: &[Choice] = &[RecreateTarget, PurgeUncopied];
pub const FAILOVERS: &[Choice] = &[Failover, Failback];
pub const PURGES: &[Choice] = &[Purge, PurgeUncopied];
pub const TWO_WRITERS: &[Choice] = &[Rolling, EarlyProducer];

/// So much excludes a rolling switch that chance would rarely give one. The first seeds of each wave begin with these.
const ROLLING_ENDS: [[Choice; 2]; 4] =
    [[Switch, StayingGroup], [Stay, MovingGroup], [Failover, MovingGroup], [SwitchBack, MovingGroup]];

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

    RecentRecords,
    /// The first records are older than east's default retention.
    OldRecords,
    /// One record exceeds east's default size.
    LargeRecord,

    NewTarget,
    /// It has the settings of the source.
    ExistingTarget,
    /// East has more partitions.
    WiderTarget,
    /// East has the topic with the defaults of its broker, as a deployment tool creates it.
    DefaultTarget,
    /// Somebody has set a short retention and a small size at east, by mistake.
    NarrowTarget,
    /// East is meant to have a short retention, and the route says so.
    ShorterTarget,

    NoOtherTopic,
    /// Another team has a topic at east that the patterns match.
    OwnTopic,
    /// West has a second topic, and deletes it when it is copied.
    DeletedTopic,

    /// The operator declines them. The others have `--groups` only if `is_explicit`.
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

    NoTopicOption,
    FollowPurge,
    /// The operator wants the standby to keep purged records.
    KeepOnPurge,
    NoWidening,
    SourceReplicas,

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
    /// The main route is paused and has a known lag when west is lost.
    Backlog,

    NoChange,
    ShortenRetention,
    EnableCompaction,
    AddPartitions,
    /// Somebody deletes records at east.
    CutTarget,
    /// Somebody deletes the topic at east and creates it again, while the producer writes.
    RecreateTarget,
    /// West deletes all its records, while the group rests before some of them.
    Purge,
    /// The same, but the main route has not copied the last ones.
    PurgeUncopied,

    NoOpenTransaction,
    /// West has one when the applications are about to leave. It is committed later.
    OpenTransaction,

    OneGroup,
    /// With this and the following ones, a second group moves by itself, and returns.
    MovingGroup,
    /// It keeps running at west during the switch.
    StayingGroup,
    /// It is set back for a replay.
    ResetGroup,
    /// It is deleted, and starts anew.
    DeletedGroup,
    /// A tester reads with it at east.
    Drill,

    /// The producers move at the switch.
    OneWriter,
    /// Two producers move and return during a rolling switch. With `Stay`, it is cancelled.
    Rolling,
    /// A second producer starts at east too early, without a rolling switch.
    EarlyProducer,
    /// The operator tries a rolling switch and a group move, where the other choices rule them out.
    TryUnsupported,

    /// The fleet sees east as this or one of the following services.
    ApacheKafka,
    Redpanda,
    MskServerless,
    ConfluentCloud,
    EventHubs,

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
    &[RecentRecords, OldRecords, LargeRecord],
    &[NewTarget, ExistingTarget, WiderTarget, DefaultTarget, NarrowTarget, ShorterTarget],
    &[NoOtherTopic, OwnTopic, DeletedTopic],
    &[NoGroups, Groups, RewindGroups, Mm2Checkpoints],
    &[Translated, Identical, Provenance, EngineRecords],
    &[SameName, Renamed],
    &[StartEarliest, StartLatest, TakeOverGroup],
    &[Managed, Unmanaged, FixedSettings, KeepOnDelete, DeleteOnDelete],
    &[NoTopicOption, FollowPurge, KeepOnPurge, NoWidening, SourceReplicas],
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
    &[NoPause, Pause, PauseOther, Backlog],
    &[NoChange, ShortenRetention, EnableCompaction, AddPartitions, CutTarget, RecreateTarget, Purge, PurgeUncopied],
    &[NoOpenTransaction, OpenTransaction],
    &[OneGroup, MovingGroup, StayingGroup, ResetGroup, DeletedGroup, Drill],
    &[OneWriter, Rolling, EarlyProducer, TryUnsupported],
    &[ApacheKafka, Redpanda, MskServerless, ConfluentCloud, EventHubs],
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
            BothDirections => &[Translated, Identical, EngineRecords, NewTarget, DefaultTarget, NarrowTarget],
            Stay => &[PauseOther, StayingGroup, EarlyProducer],
            Failover | Failback => &[StayingGroup, EarlyProducer],
            FanOut | SwitchBack => &[EarlyProducer],
            // It undoes a drill by itself.
            RewindGroups => &[Drill],
            NoOutage => &[Failover, Failback],
            // Only identical offsets tell a new route where another one has stopped.
            SwitchAndReplaceRoute => {
                &[Pair, ChainHead, ChainTail, Aggregate, BothDirections, Translated, Provenance, EngineRecords]
            }
            Provenance => {
                &[Switch, SwitchBack, Failover, Failback, Groups, RewindGroups, Mm2Checkpoints, Renamed, DeleteOnDelete]
            }
            EngineRecords => &[Groups, RewindGroups, Mm2Checkpoints, ExactlyOnce, RateLimit],
            Unmanaged => &[NewTarget, DeletedTopic],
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
            Purge | PurgeUncopied => {
                &[Compacted, Changelog, ShortTombstones, SmallRetention, ChainTail, BothDirections]
            }
            // East has more than the copies of the main route, or passes them on.
            RecreateTarget => &[Aggregate, ChainHead, BothDirections],
            OldRecords => &[ShortRetention, ShortenRetention, LogAppendTime],
            LargeRecord => &[SmallRetention],
            // A standby for old events.
            ShorterTarget => &[
                ChainHead,
                ChainTail,
                Aggregate,
                BothDirections,
                SwitchAndReplaceRoute,
                Compacted,
                Changelog,
                ShortTombstones,
                SmallRetention,
                RecentRecords,
                LargeRecord,
                EnableCompaction,
                CutTarget,
                RecreateTarget,
            ],
            FollowPurge => &[Provenance, EngineRecords],
            Backlog => &[Stay, Switch, SwitchBack, SwitchAndReplaceRoute, NoOutage],
            OpenTransaction => &[Stay, ChainTail],
            MovingGroup | StayingGroup | ResetGroup | DeletedGroup | Drill => {
                &[ChainTail, Aggregate, BothDirections, WiderTarget, NoGroups, Provenance, EngineRecords, EarlyProducer]
            }
            Rolling | EarlyProducer => &[
                // A rolling switch refuses these.
                ChainTail,
                Aggregate,
                BothDirections,
                SwitchAndReplaceRoute,
                Compacted,
                Changelog,
                ShortTombstones,
                SmallRetention,
                WiderTarget,
                Identical,
                Provenance,
                EngineRecords,
                KeepHeader,
                DropHeader,
                KeepKey,
                DropKey,
                DropTombstones,
                TranslateValues,
                TranslateKeys,
                OtherSubject,
                Schemaless,
                IgnoreId,
                EnableCompaction,
                Purge,
                PurgeUncopied,
                Redpanda,
                EventHubs,
                // The steps and remedies of these assume that only one site has producers.
                LogAppendTime,
                NoGroups,
                CutTarget,
                OpenTransaction,
                // See `with_copied_schemas`.
                CopySchemas,
                CopyIntoContext,
            ],
            // The second topic could roll.
            TryUnsupported => &[DeletedTopic],
            // They take no transaction markers, and have no topic ids that would show a re-created topic.
            Redpanda | EventHubs => &[Identical, RecreateTarget, DeletedGroup],
            // Identical offsets need DeleteRecords.
            MskServerless => &[Identical],
            ConfluentCloud => &[SourceReplicas],
            _ => &[],
        }
    }

    /// Choices that end a migration early, or leave little to check, are taken less often.
    fn weight(self) -> usize {
        match self {
            BothDirections | Stay | WiderTarget | StartLatest | OpenTransaction => 1,
            NewTarget | NoTopicOption | OneGroup => 9,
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
            let chosen = with_new_pairs(fixed(seed), &uncovered, &mut random);
            let all = complete(&chosen, &mut random).expect("these choices are feasible");
            let choices = Self { seed, all };
            for pair in choices.pairs() {
                uncovered.remove(&pair);
            }
            if seeds.contains(&seed) {
                migrations.push(choices.with_copied_schemas());
            }
        }
        migrations
    }

    /// A block has too few rolling switches for chance to combine each end with `--schemas copy`. So every third one
    /// without schemas gets that mode, outside the pairs.
    fn with_copied_schemas(mut self) -> Self {
        if self.has(Rolling)
            && self.seed.is_multiple_of(3)
            && let Some(choice) = self.all.iter_mut().find(|choice| **choice == NoSchemas)
        {
            *choice = if self.seed.is_multiple_of(9) { CopySchemas } else { CopyIntoContext };
        }
        self
    }

    pub fn has(&self, choice: Choice) -> bool {
        self.all.contains(&choice)
    }

    pub fn has_any(&self, choices: &[Choice]) -> bool {
        choices.iter().any(|choice| self.has(*choice))
    }

    pub fn is_compacted(&self) -> bool {
        self.has_any(COMPACTED)
    }

    pub fn is_transactional(&self) -> bool {
        self.has_any(&[Transactional, Changelog])
    }

    /// Half of the even seeds, and half of the odd ones, whose routes can be consistent.
    pub fn has_transactions_version_2(&self) -> bool {
        self.seed % 4 < 2
    }

    pub fn registers_schemas(&self) -> bool {
        !self.has_any(&[NoSchemas, Schemaless])
    }

    /// A table needs the same ids in its keys, so its keys are text even if the route would translate them.
    pub fn has_key_schemas(&self) -> bool {
        self.has(TranslateKeys) && !self.is_compacted() && !self.has(EnableCompaction)
    }

    pub fn pairs(&self) -> impl Iterator<Item = [Choice; 2]> {
        let pairs = self.all.iter().flat_map(|first| self.all.iter().map(|second| [*first, *second]));
        pairs.filter(|[first, second]| first < second)
    }
}

/// The choices of the wave, and those of a rolling switch if the seed has one and the wave allows it.
fn fixed(seed: u64) -> Vec<Choice> {
    let mut chosen = of_wave(seed / WAVE).to_vec();
    if let Some(end) = ROLLING_ENDS.get((seed % WAVE) as usize)
        && Rolling.fits(&chosen)
        && end.iter().all(|choice| choice.fits(&chosen))
    {
        chosen.push(Rolling);
        chosen.extend(end);
    }
    chosen
}

/// The service and the faults. The waves take turns with all combinations of faults, and the first one has all. The two
/// waves of a service have opposite faults.
fn of_wave(wave: u64) -> [Choice; 4] {
    let wave = wave % (BLOCK / WAVE);
    let service = match wave {
        1 | 6 => Redpanda,
        2 | 5 => MskServerless,
        3 | 4 => ConfluentCloud,
        7 | 8 => EventHubs,
        _ => ApacheKafka,
    };
    let bit = |index: u32| (wave >> index) as usize % 2;
    [service, [Outage, NoOutage][bit(0)], [Kill, NoKill][bit(1)], [Election, NoElection][bit(2)]]
}

/// Adds uncovered pairs to the fixed choices. Those with the service come first, because few waves can cover them.
fn with_new_pairs(mut chosen: Vec<Choice>, uncovered: &BTreeSet<[Choice; 2]>, random: &mut Random) -> Vec<Choice> {
    let mut pairs = Vec::from_iter(uncovered);
    pairs.rotate_left(random.below(uncovered.len().max(1) as u64) as usize);
    pairs.sort_by_key(|pair| !pair.contains(&chosen[0]));
    let mut pairs = pairs.into_iter();
    for _ in 0..NEW_PAIRS_MAX {
        let pair = pairs.find(|pair| complete(&[&chosen, &pair[..]].concat(), random).is_some());
        chosen.extend(pair.into_iter().flatten());
    }
    chosen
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
    // A forced choice comes first, so that a dead end shows at once.
    let is_forced = |dimension: &[Choice]| dimension.iter().filter(|choice| choice.fits(chosen)).nth(1).is_none();
    let Some(next) = open.iter().find(|dimension| is_forced(dimension)).or(open.first()) else {
        return Some(DIMENSIONS.concat().into_iter().filter(|choice| chosen.contains(choice)).collect());
    };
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
        assert_eq!(feasible_pairs().difference(&covered).next(), None);
        assert_eq!(BTreeSet::from_iter(covered.iter().flatten()).len(), DIMENSIONS.concat().len());
        assert!(covered.contains(&[Aggregate, Identical]));
        // Both directions need provenance, which excludes groups.
        assert!(!covered.contains(&[BothDirections, Groups]));
    }

    #[test]
    fn the_first_wave_ends_a_rolling_switch_in_each_way() {
        let wave = Choices::of_seeds(0..WAVE);
        for end in [Stay, Switch, SwitchBack, Failover] {
            assert!(wave.iter().any(|choices| choices.has(Rolling) && choices.has(end)), "{end:?}");
        }
    }

    #[test]
    fn the_first_100_seeds_end_a_rolling_switch_with_copied_schemas_in_each_way() {
        let mut migrations = Choices::of_seeds(0..100);
        migrations.retain(|choices| choices.has(Rolling) && choices.has_any(&[CopySchemas, CopyIntoContext]));
        for end in [Stay, Switch, SwitchBack, Failover] {
            assert!(migrations.iter().any(|choices| choices.has(end)), "{end:?}");
        }
    }

    #[test]
    fn a_seed_makes_the_same_choices_alone() {
        let together = Choices::of_seeds(0..310);
        for seed in [17, 305] {
            assert_eq!(Choices::of_seeds(seed..seed + 1), [together[seed as usize].clone()]);
        }
    }
}
