//! What the reports of Replisome mean: when each one has a cause, and which harms it announces. Pure.
//!
//! A report that is not listed here has no cause, so a new warning fails until somebody states when it is true.

use std::fmt;

use super::choices::Choice::*;
use super::choices::{COMPACTING, Choices, FAILOVERS, OLD_METADATA, PURGES, SHIFTING, TWO_WRITERS};
use super::mistakes::Mistake::{AddAgain, MisspeltTopic, PruneAfterTopicSwitch};
use super::mistakes::{MATCHING_NO_TOPIC, REDEPLOYMENTS};
use super::model::Consumer::{External, Group, Mover, Newcomer};
use super::model::Harm::{self, *};
use super::site::{Route, Site};
use super::variations::Variation::Namesake;
use super::variations::{ONE_WAY_ROUTES, SECOND_ROUTES};

/// A refusal, a note, a row of a plan, a check that is not `ok`, a problem or an event.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub struct Report {
    pub route: Route,
    /// That of its condition. Other reports have their kind, such as `event`.
    pub code: String,
    /// With the remedy.
    pub text: String,
    pub is_unknown: bool,
    /// Whether it comes from a move away from a lost site.
    pub is_failover: bool,
    /// Whether it has stopped a command or a topic, and the operator has gone on nevertheless.
    pub is_accepted: bool,
}

/// What `group move` has said.
pub struct Move {
    pub state: String,
    pub repeated_max: usize,
    /// The codes that the command has needed, with commas.
    pub accepted: String,
}

pub const REPEATED_RECORDS: &str = "repeated-records";

type HasCause = fn(&Choices, &Report) -> bool;

pub struct Meaning {
    code: &'static str,
    is_unknown: bool,
    /// A part of the text, if the code says too little.
    phrase: &'static str,
    has_cause: HasCause,
    /// The harms at the route's target, and at the site that this feeds.
    pub at_target: &'static [Harm],
    pub at_source: &'static [Harm],
    /// Whether it says that the harm has happened, and not only that it can.
    pub is_fact: bool,
}

pub const STAYS_INEXACT: &str = "because it would read records again";
const ANY_CODE: &str = "";
/// Once the cleaner has removed the first copies, the second ones are out of order.
const COPIED_TWICE: &[Harm] = &[Duplicated, Reordered, Repeated(Group), Repeated(External)];
const GROUP_TOO_EARLY: &[Harm] =
    &[Repeated(Group), Repeated(Mover), Interleaved(Group), Interleaved(Mover), GotPurged(Group)];
const EXTERNAL_TOO_EARLY: &[Harm] = &[Repeated(External), Interleaved(External), GotPurged(External)];

/// The first row that fits counts.
const MEANINGS: &[Meaning] = &[
    // A lost site.
    unknown("source-replaced", is_failover).may(&[Uncopied]),
    failed("records-behind", is_failover).may(&[Uncopied]),
    failed("records-in-flight", is_failover).may(&[Uncopied]),
    unknown("group-sync-failed", is_failover).may(GROUP_TOO_EARLY),
    failed("group-sync-failed", is_failover).may(GROUP_TOO_EARLY),
    failed("groups-behind", is_failover).may(GROUP_TOO_EARLY),
    failed("inexact", is_failover).may(EXTERNAL_TOO_EARLY),
    failed("stranded-records", strands_records),
    failed("offsets-differ", |choices, report| strands_records(choices, report) && !report.is_failover),
    failed("offsets-beyond-copies", is_failover),
    failed("transactions-torn", is_failover),
    says("not-consistent", "the target refuses the journal", refuses_journal),
    says("not-consistent", "the route has no journal", refuses_journal),
    failed("not-consistent", has_cause_for_each_flaw),
    failed("repeated-records", |choices, report| choices.has(Failback) && report.route == Route::MAIN.reverse()),
    // Applications that move one by one.
    failed("groups-stayed", |choices, report| {
        let can_stay = choices.has(StayingGroup) || choices.varies_any(ONE_WAY_ROUTES);
        can_stay && report.route == Route::MAIN && !report.text.contains(&choices.group(Group))
    }),
    says("groups-stayed", "until its other topics are switched", |choices, report| {
        choices.varies_any(SECOND_ROUTES) && !report.text.contains(&choices.group(Group))
    }),
    says("groups-stayed", STAYS_INEXACT, |choices, _| choices.has(Rolling)),
    says("groups-diverged", "ahead at cluster east", |choices, _| choices.has(Drill)),
    says("groups-in-use", "of their own at the target", |choices, _| choices.has(Drill)),
    // The replaced route can have left the group behind a transaction marker, and the new one expects it before that marker.
    says("groups-diverged", "ahead at cluster north", |choices, _| {
        choices.has(SwitchAndReplaceRoute) && choices.has(Identical) && choices.is_transactional()
    }),
    says("groups-repeat", "in different orders", |choices, _| choices.has(Rolling)).may(&[
        Interleaved(Group),
        Interleaved(Mover),
        Interleaved(Newcomer),
    ]),
    failed("groups-held", has_early_producer).may(&[Interleaved(Group)]),
    failed("other-producer", has_early_producer).may_at_source(&[Lost]),
    // The offset stays before the stranded records of a rolling switch, which the consumer may have read before the failover.
    says("inexact", "other producers have written", |choices, report| {
        choices.has(Rolling) && choices.has(Failback) && report.route == Route::MAIN.reverse()
    })
    .may(&[Interleaved(External), Repeated(External)]),
    says("inexact", "other producers have written", |choices, _| choices.has_any(TWO_WRITERS))
        .may(&[Interleaved(External)]),
    // Options.
    says("note", "at the offsets of group", |choices, _| choices.has(TakeOverGroup)),
    failed("unread-records", lacks_first_records).may(&[Skipped(Group)]),
    failed("start-cuts-keys", |choices, _| choices.has(StartLatest) && compacts(choices)).may(&[MissingKey]),
    says("inexact", "not at the target", lacks_first_records),
    says("inexact", "the source has deleted this offset", |choices, _| choices.has(ShortenRetention))
        .may(&[Repeated(External)]),
    unknown("stranded-uncounted", |choices, _| choices.has(EngineRecords)),
    // The producer commits at west after the failover, and this engine cannot tell its markers from records.
    failed("other-producer", |choices, report| {
        let commits_late = choices.has(OpenTransaction) && choices.has_any(FAILOVERS);
        commits_late && choices.has(EngineRecords) && report.route.target == Site::West
    }),
    says("delivery", "at-least-once", repeats_records).may(&[Duplicated, Repeated(External)]),
    failed("records-filtered", |choices, report| !choices.has(NoFilter) && report.route == Route::MAIN),
    says("note", "with --drop-tombstones", |choices, _| choices.has(DropTombstones)),
    says("note", "grants Read", |choices, _| choices.has(ExactlyOnce) && choices.has_any(OLD_METADATA)),
    unknown("subjects-not-found", |choices, _| choices.has(Schemaless)),
    // Patterns, when a route is added or corrected. The groups start later. At a switch, all patterns have matches.
    says("groups-unmatched", "matches no group", |choices, _| choices.names_groups()),
    says("topics-unmatched", "audti", |choices, _| choices.makes(MisspeltTopic)),
    says("topics-unmatched", "matches no topic", starts_without_topics),
    says("no-topics", "selects no topic", starts_without_topics),
    says("note", "replaces the whole list", |choices, _| choices.typo().is_some()),
    says("note", "restart at their committed offsets", |choices, _| choices.typo().is_some()),
    // Topics that wait before their first copy.
    says(ANY_CODE, "no copies of its source", |choices, report| {
        choices.varies(Namesake) && report.text.contains(&choices.other_topic(Site::East))
    }),
    says(ANY_CODE, "would send keys to other partitions", |choices, _| choices.has(WiderTarget))
        .may(&[KeyMoved])
        .may_at_source(&[KeyMoved]),
    says(ANY_CODE, "would replace the timestamps of the records for good", restamps).may(&[Restamped]),
    says(ANY_CODE, "to copy all records again, behind these copies", lacks_first_records).may(&[MissingKey]),
    // Existing copies.
    says("note", "unless a worker finds", copies_earlier_keys).may(&[Duplicated, Reordered]),
    says("note", "continues after", |choices, report| {
        choices.makes(AddAgain) || choices.has(SwitchAndReplaceRoute) && report.route.source == Site::East
    }),
    failed("copies-incomplete", |choices, report| {
        choices.makes_any(REDEPLOYMENTS) && lacks_first_records(choices, report)
    })
    .may(&[MissingKey]),
    says("event", "differ from the source", copies_earlier_keys).may(&[Duplicated, Reordered]),
    failed("offsets-differ", copies_earlier_keys).may(&[Duplicated, Reordered]),
    // The contents of topics.
    says("event", "the source has other records than the target", compacts_during_fault).may(COPIED_TWICE),
    says("event", "the source lacks records that the target has", compacts_during_fault).may(COPIED_TWICE),
    says("event", "the target does not show which records it has", compacts_during_fault).may(COPIED_TWICE),
    // The group of north moves too, and the switch names only the unread records of its own route.
    failed("copies-deleted", |choices, _| choices.has(CutTarget) && choices.has(Aggregate))
        .states(&[Lost, Skipped(Group)]),
    failed("copies-deleted", |choices, _| choices.has(CutTarget)).states(&[Lost]),
    failed("copies-expired", |choices, _| choices.has(ShorterTarget)),
    failed("verify", |choices, _| choices.has_any(&[CutTarget, ShorterTarget])).may(&[Lost]),
    failed("unread-records", returns_to_expired_tombstones),
    says("inexact", "not at the target", returns_to_expired_tombstones),
    failed("stale-keys", keeps_stranded_keys).may(&[StaleKey]),
    says("event", "that the source has deleted", keeps_stranded_keys).may(&[StaleKey]),
    says("event", "of the target repaired", |choices, report| {
        misses_tombstones(choices, report) || compacts(choices) && choices.has_any(FAILOVERS)
    })
    .may(&[StaleKey]),
    failed("stale-keys", misses_tombstones).states(&[StaleKey]),
    says("event", "that the source has deleted", misses_tombstones).may(&[StaleKey]),
    failed("tombstones-at-risk", delays_tombstones),
    says("event", "differ from the source", joins_stale_keys).may(&[Duplicated, Reordered, StaleKey]),
    failed("offsets-differ", joins_stale_keys),
    says("event", "differ from the source", |choices, _| {
        choices.has(SwitchAndReplaceRoute) && choices.has_any(SHIFTING)
    })
    .may(&[Duplicated, Reordered]),
    failed("extra-markers", has_gaps),
    // Their settings.
    failed("target-keeps-less", may_not_be_widened),
    failed("target-keeps-less", limits_shared_topic),
    // East inherits more than west keeps, and north was created with the limits of west.
    failed("target-keeps-less", |choices, report| {
        let is_limited = choices.has_any(&[ShortTombstones, ShortRetention, SmallRetention]);
        choices.has(DefaultTarget) && is_limited && report.route == Site::East.to(Site::North)
    }),
    failed("target-keeps-less", |choices, report| {
        may_not_be_compacted(choices, report) && choices.has_any(&[ShortRetention, EventHubs])
    }),
    failed("target-keeps-less", |choices, report| {
        may_not_be_compacted(choices, report) && report.route == Site::East.to(Site::North)
    }),
    // A shared topic is not compacted, and this service cannot keep its records for ever instead.
    failed("target-keeps-less", |choices, _| choices.has(Aggregate) && compacts(choices) && choices.has(EventHubs)),
    failed("target-accepts-less", may_not_be_widened),
    failed("target-not-compacted", may_not_be_compacted),
    failed("original-keeps-less", limits_shared_topic),
    failed("original-keeps-less", keeps_longer_retention),
    failed("target-restamps", restamps).may(&[Restamped]),
    failed("settings-relaxed", |choices, _| choices.has(LogAppendTime)).states(&[OtherClock]),
    failed("target-wider", |choices, _| choices.has(WiderTarget)).may(&[KeyMoved]).may_at_source(&[KeyMoved]),
    says("hold", "too-few-partitions", leaves_wider_topic).may(&[Uncopied]),
    says("copying-waits", "too-few-partitions", leaves_wider_topic),
    says("hold", "retention.bytes", lacks_room_for_markers).may(&[Uncopied]),
    says("note", "retention.bytes", lacks_room_for_markers),
    says("copying-waits", "retention.bytes", lacks_room_for_markers),
    says("hold", "does not allow delete.retention.ms", refuses_setting).may(&[Uncopied]),
    says(ANY_CODE, "does not allow delete.retention.ms", refuses_setting),
    // The deleted target topic cannot be created again, so it cannot get the offsets of a group.
    says("group-sync-failed", "Unknown topic", |choices, report| {
        choices.has(RecreateTarget) && refuses_setting(choices, report)
    }),
    failed("limit-not-followed", lacks_room_for_markers),
    // The applications change one cluster after the other.
    says("limit-not-followed", "applications write to both clusters", |choices, _| {
        choices.has(BothDirections) && choices.has_any(&[ShortenRetention, EnableCompaction])
    }),
    // Purged and deleted topics.
    failed("target-grows", |choices, report| {
        is_purged(choices, report) && (!choices.has(FollowPurge) || report.route == Route::MAIN.reverse())
    })
    .may(&[Unpurged]),
    says("note", "restart at their committed offsets", |choices, _| choices.has_any(PURGES)),
    failed("offsets-differ", |choices, _| choices.has_any(SHIFTING)),
    failed("purged-records", is_purged).may(&[Unpurged]),
    failed("purge-blocked", cannot_follow_purge).may(&[Unpurged]),
    says("copying-failed", "out-of-range", |choices, _| choices.has(PurgeUncopied)),
    says("copying-failed", "--from-start", |choices, _| choices.has(RecreateTarget)),
    failed("topic-deleted", |choices, _| choices.has(DeletedTopic)),
    failed("copy-to-be-deleted", |choices, _| choices.has(DeleteOnDelete)),
    // Once its other topic is switched, the route cannot tell a deleted topic from a source that has lost its data.
    says("copying-waits", "topic-missing", |choices, _| {
        choices.has(DeletedTopic) && choices.makes(PruneAfterTopicSwitch)
    }),
    // Schemas.
    says(ANY_CODE, "so in context", |choices, report| {
        choices.has(CopyIntoContext) && report.text.contains(&choices.other_topic(Site::West))
    }),
    failed("two-registries", |choices, _| choices.has(CheckSchemas)),
    says("two-registries", "those of other topics", keeps_schema_ids),
    says(ANY_CODE, "producers send translated keys", |choices, _| choices.has_key_schemas()),
    says(ANY_CODE, "is the latest at the source", has_several_schema_writers),
    says(ANY_CODE, "the reverse route gets --schemas translate", keeps_schema_ids),
    says(ANY_CODE, "it does not get --schemas translate", keeps_schema_ids),
    says("note", "gets --schemas translate", keeps_schema_ids),
    // Topologies.
    failed("source-readers", |choices, report| choices.has(FanOut) && report.is_failover),
    says("refusal", "needs the topic for itself", |choices, _| choices.has(Aggregate) && choices.has(Identical)),
    failed("shared-target", is_aggregate).may_at_source(&[Foreign]),
    says("hold", "paused", is_paused_by_failover).may(&[Uncopied]),
    failed("schemas-pending", |choices, report| {
        is_paused_by_failover(choices, report)
            || leaves_wider_topic(choices, report)
            || refuses_setting(choices, report)
            || lacks_room_for_markers(choices, report)
    }),
    failed("own-topics", |choices, report| !choices.has(NoOtherTopic) && report.is_failover),
    failed("groups-repeat", is_aggregate).may(GROUP_TOO_EARLY),
    failed("fed-source", |choices, _| choices.has(ChainTail)).may(&[Uncopied]),
    // What a lost or slow broker leaves unknown.
    unknown("settings-relaxed", is_failover).may(&[OtherClock]),
    unknown("target-wider", is_failover).may(&[KeyMoved]),
    unknown("stale-keys", is_failover).may(&[StaleKey]),
    unknown("tombstones-at-risk", is_failover).may(&[StaleKey]),
    unknown("copies-deleted", |choices, report| choices.has(CutTarget) && report.is_failover)
        .may(&[Lost, Skipped(Group)]),
    unknown("copies-deleted", |choices, _| choices.has(CutTarget)).may(&[Lost]),
    unknown("copies-expired", |choices, _| choices.has_any(&[CutTarget, ShorterTarget])).may(&[Lost]),
    unknown(ANY_CODE, is_failover),
    says("note", "not compared with the source yet", always),
    says("note", "the schemas are not fully checked yet", |choices, _| {
        !choices.has(NoSchemas) || choices.has_needless_schemas()
    }),
    says("copies-not-searched", "the route does that before it writes", always),
    says(ANY_CODE, "no response within", always),
    says(ANY_CODE, "timeout while checking", always),
    says(ANY_CODE, "could not be read: the check timed out", always),
];

/// One report names all flaws of a cut and their remedies, with semicolons between them. Each such part needs a row.
const FLAWS: &[(&str, HasCause)] = &[
    ("producers have used transactions version 1", has_old_transactions),
    ("they need Java clients 4.0", has_old_transactions),
];

impl Report {
    pub fn new(route: Route, code: &str, text: impl Into<String>) -> Self {
        Self {
            route,
            code: code.to_owned(),
            text: text.into(),
            is_unknown: false,
            is_failover: false,
            is_accepted: false,
        }
    }

    /// `None` if nothing in this migration is a cause for it.
    pub fn meaning(&self, choices: &Choices) -> Option<&'static Meaning> {
        MEANINGS.iter().find(|meaning| meaning.fits(self) && (meaning.has_cause)(choices, self))
    }

    /// Whether it gives a good reason why records are not copied.
    pub fn is_hold(&self, choices: &Choices) -> bool {
        self.meaning(choices).is_some_and(|meaning| meaning.at_target.contains(&Uncopied))
    }
}

impl fmt::Display for Report {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "[{}{}] {}", self.code, if self.is_unknown { ", unknown" } else { "" }, self.text)
    }
}

const fn failed(code: &'static str, has_cause: HasCause) -> Meaning {
    Meaning { code, is_unknown: false, phrase: "", has_cause, at_target: &[], at_source: &[], is_fact: false }
}

const fn unknown(code: &'static str, has_cause: HasCause) -> Meaning {
    Meaning { is_unknown: true, ..failed(code, has_cause) }
}

/// In any state.
const fn says(code: &'static str, phrase: &'static str, has_cause: HasCause) -> Meaning {
    Meaning { phrase, ..failed(code, has_cause) }
}

impl Meaning {
    const fn may(self, at_target: &'static [Harm]) -> Self {
        Self { at_target, ..self }
    }

    const fn may_at_source(self, at_source: &'static [Harm]) -> Self {
        Self { at_source, ..self }
    }

    const fn states(self, at_target: &'static [Harm]) -> Self {
        Self { at_target, is_fact: true, ..self }
    }

    fn fits(&self, report: &Report) -> bool {
        let has_code = self.code == ANY_CODE || self.code == report.code;
        match self.phrase {
            "" => has_code && self.is_unknown == report.is_unknown,
            phrase => has_code && report.text.contains(phrase),
        }
    }
}

fn always(_: &Choices, _: &Report) -> bool {
    true
}

fn is_failover(_: &Choices, report: &Report) -> bool {
    report.is_failover
}

/// Event Hubs would let the journal expire. Confluent Cloud accepts only three replicas, and its imitation has one broker.
fn refuses_journal(choices: &Choices, report: &Report) -> bool {
    choices.has_any(&[EventHubs, ConfluentCloud]) && report.route.target == Site::East
}

fn has_cause_for_each_flaw(choices: &Choices, report: &Report) -> bool {
    let has_cause = |part: &str| FLAWS.iter().any(|(phrase, cause)| part.contains(phrase) && cause(choices, report));
    report.text.trim_end_matches("; ").split("; ").all(has_cause)
}

fn has_old_transactions(choices: &Choices, _: &Report) -> bool {
    choices.is_transactional() && !choices.has_transactions_version_2()
}

/// They also take offsets at west.
fn strands_records(choices: &Choices, _: &Report) -> bool {
    choices.has_any(FAILOVERS) || choices.has(ChainTail)
}

fn compacts(choices: &Choices) -> bool {
    choices.has_any(COMPACTING)
}

/// The second route of a chain can be added before the first one has created its source topic.
fn starts_without_topics(choices: &Choices, report: &Report) -> bool {
    let awaits_copy = choices.has(NewTarget) && !choices.origins().contains(&report.route.source);
    awaits_copy || choices.makes_any(MATCHING_NO_TOPIC) && report.route == Route::MAIN
}

fn has_early_producer(choices: &Choices, report: &Report) -> bool {
    choices.has(EarlyProducer) && report.route == Route::MAIN
}

fn is_aggregate(choices: &Choices, _: &Report) -> bool {
    choices.has(Aggregate)
}

fn is_paused_by_failover(choices: &Choices, report: &Report) -> bool {
    choices.has(Aggregate) && choices.has(Failover) && report.route.source == Site::East
}

/// Transaction markers are younger than old records, and keep their segment at the source.
fn lacks_first_records(choices: &Choices, _: &Report) -> bool {
    choices.has_any(&[StartLatest, CutTarget, ShorterTarget])
        || choices.has(ShortenRetention) && choices.is_transactional()
}

fn copies_earlier_keys(choices: &Choices, report: &Report) -> bool {
    choices.copies_earlier_keys() && report.route == Route::MAIN
}

fn lacks_room_for_markers(choices: &Choices, _: &Report) -> bool {
    choices.has(SmallRetention) && choices.has(Identical)
}

fn repeats_records(choices: &Choices, _: &Report) -> bool {
    choices.has(EngineRecords) && choices.has_any(&[Kill, Outage])
}

/// The cleaner can remove records that a worker needs to find out how far the target is.
fn compacts_during_fault(choices: &Choices, _: &Report) -> bool {
    compacts(choices) && choices.has_any(&[Kill, Outage])
}

fn misses_tombstones(choices: &Choices, _: &Report) -> bool {
    choices.has(ShortTombstones)
}

/// West's cleaner can remove a tombstone that a consumer at east has yet to read.
fn returns_to_expired_tombstones(choices: &Choices, report: &Report) -> bool {
    choices.has(ShortTombstones) && report.route == Route::MAIN.reverse()
}

/// The fleet cannot repair the keys of stranded records everywhere.
fn keeps_stranded_keys(choices: &Choices, _: &Report) -> bool {
    let is_limited = choices.has_any(&[Identical, EngineRecords, Rolling, ChainTail, KeepHeader, DropHeader])
        || choices.has_any(&[KeepKey, DropKey, DropTombstones, Provenance, EventHubs])
        || !choices.has(NoSchemas);
    compacts(choices) && choices.has_any(FAILOVERS) && is_limited
}

/// A new route connects two copies, of which one has missed tombstones.
fn joins_stale_keys(choices: &Choices, report: &Report) -> bool {
    let was_delayed = choices.has_any(&[Pause, PauseOther, Kill, Outage]);
    choices.has(ShortTombstones)
        && was_delayed
        && choices.has(SwitchAndReplaceRoute)
        && report.route.target == Site::North
}

/// The reverse route waits for partitions, or a failover has paused its shared topic.
fn delays_tombstones(choices: &Choices, report: &Report) -> bool {
    let is_paused = is_paused_by_failover(choices, report);
    choices.has(ShortTombstones) && (report.is_failover || choices.has_any(&[WiderTarget, MskServerless]) || is_paused)
}

fn has_gaps(choices: &Choices, _: &Report) -> bool {
    choices.has(Identical)
        && (compacts(choices) || choices.is_transactional() || choices.has_any(&[OpenTransaction, PurgeUncopied]))
}

/// After a switch, the operator gives west as many partitions as east has.
fn leaves_wider_topic(choices: &Choices, report: &Report) -> bool {
    let is_not_grown = choices.has(Unmanaged) && report.route.target == Site::North;
    choices.has(WiderTarget) && (report.route.source == Site::East || is_not_grown)
}

/// It also hides its default, which may keep less.
fn refuses_setting(choices: &Choices, _: &Report) -> bool {
    choices.has(MskServerless) && choices.has(ShortTombstones)
}

fn may_not_be_widened(choices: &Choices, report: &Report) -> bool {
    let is_left_alone = choices.has(DefaultTarget) && choices.has_any(&[Unmanaged, NoWidening]);
    report.route.target == Site::East && (choices.has(NarrowTarget) || is_left_alone)
}

/// The records of one source can push out those of the other. The tail of a chain shares west after a switch.
fn limits_shared_topic(choices: &Choices, _: &Report) -> bool {
    choices.has_any(&[Aggregate, ChainTail])
        && choices.has(SmallRetention)
        && choices.has_any(&[Unmanaged, FixedSettings])
}

fn may_not_be_compacted(choices: &Choices, _: &Report) -> bool {
    let is_not_followed = choices.has(EnableCompaction) && choices.has_any(&[Unmanaged, FixedSettings, MskServerless]);
    is_not_followed || choices.is_compacted() && choices.has(DefaultTarget) && choices.has(MskServerless)
}

/// East has not followed west to a lower limit.
fn keeps_longer_retention(choices: &Choices, _: &Report) -> bool {
    let is_not_followed = choices.has(ShortenRetention) && choices.has_any(&[Unmanaged, FixedSettings, Aggregate]);
    is_not_followed || choices.has(SmallRetention) && choices.has(Aggregate)
}

/// For the routes from east, records that somebody deletes there are a purge.
fn is_purged(choices: &Choices, report: &Report) -> bool {
    choices.has_any(PURGES) || choices.has(CutTarget) && report.route.source == Site::East
}

fn cannot_follow_purge(choices: &Choices, report: &Report) -> bool {
    (is_purged(choices, report) || choices.has(ShortenRetention)) && choices.has_any(&[Aggregate, MskServerless])
}

/// Only a topic that has had producers needs the broker's time.
fn restamps(choices: &Choices, _: &Report) -> bool {
    choices.has(LogAppendTime) && (choices.has(BothDirections) || !choices.has(Stay))
}

/// Each registry gets their versions in another order.
fn has_several_schema_writers(choices: &Choices, _: &Report) -> bool {
    choices.has_any(&[Aggregate, BothDirections]) || choices.has(ChainTail) && !choices.has(Stay)
}

/// Other migrations have ids in the same registries.
fn keeps_schema_ids(choices: &Choices, _: &Report) -> bool {
    choices.has_any(&[CopySchemas, CopyIntoContext])
}

#[cfg(test)]
mod tests {
    use super::*;

    const OLD: &str = "producers have used transactions version 1 in orders within a minute; they need Java clients 4.0 \
        or later, and brokers with transaction.version 2";
    const BEHIND: &str = "group shop is too far behind; let it catch up, or exclude it";

    fn has_cause(seed: u64, flaws: &[&str]) -> bool {
        let text = format!("consistent: there is no consistent point: {} []", flaws.join("; "));
        let choices = Choices { seed, all: vec![Transactional] };
        Report::new(Route::MAIN, "not-consistent", text).meaning(&choices).is_some()
    }

    #[test]
    fn old_transactions_excuse_no_other_flaw_of_a_cut() {
        assert!(has_cause(3, &[OLD]));
        assert!(!has_cause(3, &[OLD, BEHIND]));
        assert!(!has_cause(3, &[BEHIND, OLD]));
    }

    #[test]
    fn applications_with_version_2_are_no_cause_for_old_transactions() {
        assert!(!has_cause(1, &[OLD]));
    }
}
