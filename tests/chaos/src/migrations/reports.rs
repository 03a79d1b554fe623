//! What the reports of Replisome mean: when each one has a cause, and which harms it announces. Pure.
//!
//! A report that is not listed here has no cause, so a new warning fails until somebody states when it is true.

use super::choices::Choice::*;
use super::choices::Choices;
use super::model::Consumer::{External, Group};
use super::model::Harm::{self, *};
use super::site::{Route, Site};

/// A refusal, a note, a check that is not `ok`, a problem or an event. Each route has one topic and one group.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub struct Report {
    pub route: Route,
    /// Begins with its kind, such as the name of the check.
    pub text: String,
    /// Whether it comes from a move away from a lost site.
    pub is_failover: bool,
}

pub struct Meaning {
    /// The text contains all of these.
    phrases: &'static [&'static str],
    has_cause: fn(&Choices, &Report) -> bool,
    /// The harms at the route's target, and at the site that this feeds.
    pub at_target: &'static [Harm],
    pub at_source: &'static [Harm],
    /// Whether it says that the harm has happened, and not only that it can.
    pub is_fact: bool,
}

const COPIED_TWICE: &[Harm] = &[Duplicated, Repeated(Group), Repeated(External)];

const MEANINGS: &[Meaning] = &[
    // A lost site.
    says(&["source: unknown"], is_failover).may(&[Uncopied]),
    says(&["records:", "at the target"], is_failover).may(&[Uncopied]),
    says(&["groups: unknown"], is_failover).may(&[Repeated(Group)]),
    says(&["groups: behind"], is_failover).may(&[Repeated(Group)]),
    says(&["groups: failing"], is_failover).may(&[Repeated(Group)]),
    says(&["not exact:"], is_failover).may(&[Repeated(External)]),
    says(&["problem:", "stranded record"], |choices, _| choices.has_any(&[Failover, Failback, ChainTail])),
    says(&["offsets", "not identical"], follows_failover),
    says(&["offsets:", "can be beyond the last copy"], is_failover),
    // Options.
    says(&["note:", "at the offsets of group"], |choices, _| choices.has(TakeOverGroup)),
    says(&["groups: the route has no --groups"], |choices, _| choices.has(NoGroups))
        .may(&[Repeated(Group), Skipped(Group)]),
    says(&["groups:", "unread record", "not at the target"], lacks_first_records).may(&[Skipped(Group)]),
    says(&["not exact:", "not at the target"], lacks_first_records),
    says(&["not exact: the source has deleted this offset"], |choices, _| choices.has(ShortenRetention))
        .may(&[Repeated(External)]),
    says(&["uncounted:"], |choices, _| choices.has(EngineRecords)),
    says(&["delivery: at-least-once"], repeats_records).may(&[Duplicated, Repeated(External)]),
    says(&["filter:"], |choices, report| !choices.has(NoFilter) && report.route == Route::MAIN),
    says(&["note: with --drop-tombstones"], |choices, _| choices.has(DropTombstones)),
    says(&["schemas: unknown: no subject is named after a topic"], |choices, _| choices.has(Schemaless)),
    // Topics.
    says(&["event:", "the source has other records than the target"], compacts_during_fault).may(COPIED_TWICE),
    says(&["event:", "the source lacks records that the target has"], compacts_during_fault).may(COPIED_TWICE),
    says(&["event:", "the target does not show which records it has"], compacts_during_fault).may(COPIED_TWICE),
    // The group of north moves too, and the switch names only the unread records of its own route.
    says(&["the target has deleted", "that the source still has"], |choices, _| {
        choices.has(CutTarget) && choices.has(Aggregate)
    })
    .states(&[Lost, Skipped(Group)]),
    says(&["the target has deleted", "that the source still has"], |choices, _| choices.has(CutTarget)).states(&[Lost]),
    says(&["verify:", "deleted"], |choices, _| choices.has(CutTarget)).may(&[Lost]),
    says(&["that the source has deleted"], has_stranded_tombstones).may(&[StaleKey]),
    says(&["that the source has deleted"], misses_tombstones).states(&[StaleKey]),
    says(&["event:", "differ from the source"], joins_stale_keys).may(&[Duplicated, Reordered, StaleKey]),
    says(&["problem:", "offsets", "not identical"], joins_stale_keys),
    says(&["held as", "retention.bytes"], lacks_room_for_markers).may(&[Uncopied]),
    says(&["note:", "waits", "retention.bytes"], lacks_room_for_markers),
    says(&["held as too-few-partitions"], leaves_wider_topic).may(&[Uncopied]),
    says(&["problem:", "too-few-partitions"], leaves_wider_topic),
    says(&["the timestamps of the records by the time of the copy"], restamps).may(&[Restamped]),
    // The producer at north does not move.
    says(&["partitions:", "send keys"], |choices, report| is_wider(choices, report) && choices.has(ChainTail)),
    says(&["partitions:", "send keys to other partitions"], is_wider).states(&[KeyMoved]),
    says(&["settings:", "LogAppendTime"], |choices, _| choices.has(LogAppendTime)).states(&[OtherClock]),
    says(&["markers that the source lacks"], has_gaps),
    says(&["markers at the target that the source lacks"], has_gaps),
    says(&["more than half of delete.retention.ms"], delays_tombstones),
    says(&["problem:", "retention.bytes"], lacks_room_for_markers),
    // Topologies.
    says(&["readers:", "only while cluster west runs"], |choices, report| choices.has(FanOut) && report.is_failover),
    says(&["refused:", "needs the topic for itself"], |choices, _| choices.has(Aggregate) && choices.has(Identical)),
    says(&["the target is shared with"], is_aggregate).may_at_source(&[Foreign]),
    says(&["held as paused"], |choices, report| choices.has(Aggregate) && report.route.source == Site::East)
        .may(&[Uncopied]),
    says(&["groups:", "can read records again"], is_aggregate).may(&[Repeated(Group)]),
    says(&["the source is still fed by"], |choices, _| choices.has(ChainTail)).may(&[Uncopied]),
    // What a lost or slow broker leaves unknown.
    says(&["settings: unknown"], is_failover).may(&[OtherClock]),
    says(&["partitions: unknown"], is_failover).may(&[KeyMoved]),
    says(&["tombstones: unknown"], is_failover).may(&[StaleKey]),
    says(&["the target may have deleted records"], |choices, report| choices.has(CutTarget) && report.is_failover)
        .may(&[Lost, Skipped(Group)]),
    says(&["the target may have deleted records"], |choices, _| choices.has(CutTarget)).may(&[Lost]),
    says(&[": unknown:"], is_failover),
    says(&["no response within"], always),
    // Release 0.2.0 has this text for the same timeout.
    says(&["no answer within"], always),
    says(&["timeout while checking"], always),
    says(&["could not be read: the check timed out"], always),
];

impl Report {
    pub fn new(route: Route, text: impl Into<String>) -> Self {
        Self { route, text: text.into(), is_failover: false }
    }

    /// `None` if nothing in this migration is a cause for it.
    pub fn meaning(&self, choices: &Choices) -> Option<&'static Meaning> {
        MEANINGS.iter().find(|meaning| {
            meaning.phrases.iter().all(|phrase| self.text.contains(phrase)) && (meaning.has_cause)(choices, self)
        })
    }

    /// Whether it gives a good reason why records are not copied.
    pub fn is_hold(&self, choices: &Choices) -> bool {
        self.meaning(choices).is_some_and(|meaning| meaning.at_target.contains(&Uncopied))
    }
}

const fn says(phrases: &'static [&'static str], has_cause: fn(&Choices, &Report) -> bool) -> Meaning {
    Meaning { phrases, has_cause, at_target: &[], at_source: &[], is_fact: false }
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
}

fn always(_: &Choices, _: &Report) -> bool {
    true
}

fn is_failover(_: &Choices, report: &Report) -> bool {
    report.is_failover
}

/// Stranded records have taken offsets at west.
fn follows_failover(choices: &Choices, report: &Report) -> bool {
    choices.has_any(&[Failover, Failback, ChainTail]) && !report.is_failover
}

fn is_aggregate(choices: &Choices, _: &Report) -> bool {
    choices.has(Aggregate)
}

/// Transaction markers are younger than old records, and keep their segment at the source.
fn lacks_first_records(choices: &Choices, _: &Report) -> bool {
    choices.has_any(&[StartLatest, CutTarget]) || choices.has(ShortenRetention) && choices.is_transactional()
}

fn lacks_room_for_markers(choices: &Choices, _: &Report) -> bool {
    choices.has(SmallRetention) && choices.has(Identical)
}

fn repeats_records(choices: &Choices, _: &Report) -> bool {
    choices.has(EngineRecords) && choices.has_any(&[Kill, Outage])
}

/// The cleaner can remove records that a worker needs to find out how far the target is.
fn compacts_during_fault(choices: &Choices, _: &Report) -> bool {
    (choices.is_compacted() || choices.has(EnableCompaction)) && choices.has_any(&[Kill, Outage])
}

fn misses_tombstones(choices: &Choices, _: &Report) -> bool {
    choices.has(ShortTombstones)
}

/// They are at west again after a failback, and were never copied.
fn has_stranded_tombstones(choices: &Choices, report: &Report) -> bool {
    choices.is_compacted() && choices.has(Failback) && report.route == Route::MAIN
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
    let is_paused = choices.has(Aggregate) && choices.has(Failover) && report.route.source == Site::East;
    choices.has(ShortTombstones) && (report.is_failover || choices.has(WiderTarget) || is_paused)
}

fn has_gaps(choices: &Choices, _: &Report) -> bool {
    choices.has(Identical) && (choices.is_compacted() || choices.is_transactional() || choices.has(EnableCompaction))
}

fn is_wider(choices: &Choices, report: &Report) -> bool {
    choices.has(WiderTarget) && report.route == Route::MAIN
}

fn leaves_wider_topic(choices: &Choices, report: &Report) -> bool {
    choices.has(WiderTarget) && report.route.source == Site::East
}

/// Only a topic that has had producers needs the broker's time.
fn restamps(choices: &Choices, _: &Report) -> bool {
    choices.has(LogAppendTime) && (choices.has(BothDirections) || !choices.has(Stay))
}
