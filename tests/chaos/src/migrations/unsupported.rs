//! The choices that rule out a rolling switch or a group move, and what the refusal must say. Pure.

use super::choices::Choice::{self, *};
use super::choices::{COMPACTING, Choices, OLD_METADATA, PURGES};
use super::model::Consumer::Group;
use super::site::Route;

type Causes = &'static [(&'static [Choice], &'static str)];

const OF_ROLLING: Causes = &[
    (&[EngineRecords], "--engine records"),
    (&[Identical], "--offsets identical"),
    (&[Provenance], "--provenance header"),
    (&[TranslateValues, TranslateKeys, OtherSubject, Schemaless, IgnoreId], "--schemas translate"),
    (&[KeepHeader, KeepKey], "--keep-"),
    (&[DropHeader, DropKey, DropTombstones], "--drop-"),
    (&[Aggregate], "the target is also written by"),
    (&[ChainTail], "the source is also written by"),
    (COMPACTING, "no topic that can have two writers"),
    (PURGES, "no topic that can have two writers"),
    (OLD_METADATA, "has no topic ids"),
    (&[WiderTarget], "has fewer partitions"),
];

const OF_GROUP_MOVE: Causes = &[(&[NoGroups], "does not select group"), (&[Aggregate], "several routes write")];

pub struct Attempt {
    pub command: String,
    /// The refusal must contain one of them.
    pub causes: Vec<&'static str>,
}

/// The commands that must be refused in this migration.
pub fn attempts(choices: &Choices) -> Vec<Attempt> {
    let [name, back] = [Route::MAIN, Route::MAIN.reverse()].map(|route| choices.route_name(route));
    let attempt = |command: String, all: Causes| {
        let causes = all.iter().filter(|(list, _)| choices.has_any(list)).map(|(_, phrase)| *phrase).collect();
        Attempt { command, causes }
    };
    let mut attempts = vec![
        attempt(format!("route switch {name} --back {back} --rolling"), OF_ROLLING),
        attempt(format!("group move {} --route {name} --to east", choices.group(Group)), OF_GROUP_MOVE),
    ];
    attempts.retain(|attempt| !attempt.causes.is_empty());
    attempts
}
