//! The harms that the choices of a migration make unavoidable. Pure.
//!
//! Any other harm fails the migration, whatever was reported or accepted. A row is for what the operator has chosen,
//! or what Kafka makes impossible. A harm that a default or a printed remedy can prevent does not belong here.

use super::choices::Choice::{self, *};
use super::choices::{COMPACTED, COMPACTING, Choices, FAILOVERS, PURGES, SHIFTING, TWO_WRITERS};
use super::model::Consumer::{External, Group, Mover, Newcomer};
use super::model::Harm::{self, *};
use super::remedies::{EAST_IN_USE, EAST_MIXED, KEEPING_PURGED};

/// The cause, the choices and their harms. The migration has one choice of each list.
type Row = (&'static str, &'static [&'static [Choice]], &'static [Harm]);

/// `--no-groups` accepts these, so no report names them.
pub const WITHOUT_GROUPS: &[Harm] = &[Repeated(Group), Skipped(Group), GotPurged(Group), GotRecovered(Group)];
const INTERRUPTIONS: &[Choice] = &[Kill, Outage];

/// The operator has asked for these with an option.
const CHOSEN: &[Row] = &[
    ("the route keeps no groups", &[&[NoGroups]], WITHOUT_GROUPS),
    ("--start latest leaves out records", &[&[StartLatest]], &[Skipped(Group), MissingKey]),
    ("the target is meant to keep less", &[&[ShorterTarget]], &[Skipped(Group)]),
    ("the route does not follow purges", &[PURGES, KEEPING_PURGED], &[Unpurged]),
    ("the engine records is interrupted", &[&[EngineRecords], INTERRUPTIONS], &[Duplicated, Repeated(External)]),
];

/// Nobody can be asked before a site or a worker is lost.
const OF_LOSSES: &[Row] = &[
    (
        "a failover lacks the last records and offsets",
        &[FAILOVERS],
        &[Uncopied, Repeated(Group), Repeated(Mover), Repeated(External), GotPurged(Group), GotPurged(External)],
    ),
    ("a failover keeps copies that the service cannot purge", &[FAILOVERS, PURGES, &[MskServerless]], &[Unpurged]),
    ("a failover strands tombstones", &[&[Failback], COMPACTED], &[StaleKey]),
    (
        "nobody can read or change the timestamp type of a lost site",
        &[FAILOVERS, &[LogAppendTime]],
        &[Restamped, OtherClock],
    ),
    (
        "the cleaner removes records that an interrupted worker must compare",
        &[COMPACTING, INTERRUPTIONS],
        &[Duplicated, Reordered, Repeated(Group), Repeated(External)],
    ),
];

/// The operator must have accepted these.
const TO_ACCEPT: &[Row] = &[
    ("the markers of identical offsets exceed retention.bytes", &[&[Identical], &[SmallRetention]], &[Uncopied]),
    // Producers at two sites.
    (
        "two sites have their records in different orders",
        &[TWO_WRITERS],
        &[Interleaved(Group), Interleaved(Mover), Interleaved(Newcomer), Interleaved(External)],
    ),
    ("a producer starts at the target before the reverse route", &[&[EarlyProducer]], &[Lost]),
    // Topologies.
    ("the switch leaves a route that feeds the source", &[&[ChainTail]], &[Uncopied]),
    (
        "two sources share the offsets of one topic",
        &[&[Aggregate]],
        &[Foreign, Repeated(Group), GotPurged(Group), Unpurged],
    ),
    ("copies and originals share one timestamp type", &[&[LogAppendTime], EAST_MIXED], &[Restamped, OtherClock]),
    (
        "a new route joins two copies whose offsets are known to differ",
        &[&[SwitchAndReplaceRoute], SHIFTING],
        &[Duplicated, Reordered],
    ),
    // What others do to the topics.
    ("the target has more partitions", &[&[WiderTarget]], &[KeyMoved, Uncopied]),
    ("somebody deletes records of a target in use", &[&[CutTarget], EAST_IN_USE], &[Lost, Skipped(Group)]),
    ("somebody deletes records of a target in use", &[&[CutTarget], &[Provenance]], &[Lost]),
    ("the service refuses a setting of the topic", &[&[ShortTombstones], &[MskServerless]], &[Uncopied]),
    ("the service deletes no records", &[PURGES, &[MskServerless]], &[Unpurged]),
    // What the source removes too early.
    ("tombstones last one second", &[&[ShortTombstones]], &[StaleKey]),
    ("tombstones last one second", &[&[ShortTombstones], &[SwitchAndReplaceRoute]], &[Duplicated, Reordered]),
    ("retention overtakes an offset outside Kafka", &[&[ShortenRetention]], &[Repeated(External)]),
];

/// `None` if this migration need not have the harm.
pub fn cause(choices: &Choices, harm: Harm) -> Option<&'static str> {
    chosen(choices, harm).or_else(|| [OF_LOSSES, TO_ACCEPT].into_iter().find_map(|rows| find(rows, choices, harm)))
}

pub fn needs_consent(choices: &Choices, harm: Harm) -> bool {
    chosen(choices, harm).is_none() && find(OF_LOSSES, choices, harm).is_none()
}

fn chosen(choices: &Choices, harm: Harm) -> Option<&'static str> {
    if choices.copies_earlier_keys() && matches!(harm, Duplicated | Reordered) {
        return Some("a new route copies the keys that --start latest has left out");
    }
    find(CHOSEN, choices, harm)
}

fn find(rows: &[Row], choices: &Choices, harm: Harm) -> Option<&'static str> {
    let fits = |(_, lists, harms): &&Row| harms.contains(&harm) && lists.iter().all(|list| choices.has_any(list));
    rows.iter().find(fits).map(|(cause, ..)| *cause)
}
