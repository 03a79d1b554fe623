//! The scenarios in `scenarios/failover/`: which faults to inject, and which result to expect. Owns the file format; never acts.

use std::collections::BTreeMap;
use std::fs;
use std::num::NonZeroU32;
use std::path::Path;
use std::time::Duration;

use replisome_tests::load::{Pace, STEADY};
use serde::Deserialize;

/// One scenario file.
#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields, rename_all = "kebab-case")]
pub struct Scenario {
    /// The file's name.
    #[serde(skip)]
    pub name: String,
    /// The purpose of the scenario, in one sentence.
    pub about: String,
    /// Seed for the choice of victims.
    pub seed: u64,
    /// Number of times that all steps run.
    pub rounds: usize,
    /// Number of workers. Three controllers run beside them.
    #[serde(default = "three")]
    pub workers: usize,
    /// Records per second for each of the 48 partitions.
    #[serde(default = "twenty")]
    pub records_per_second: u64,
    /// How many of them are written at once. Each write is a request to the broker.
    #[serde(default = "single")]
    pub records_per_write: NonZeroU32,
    /// The age of the records' timestamps, in days.
    #[serde(default)]
    pub record_age_days: u64,
    /// Whether no record may arrive twice, if whole batches are copied.
    #[serde(default)]
    pub exactly_once: bool,
    /// The engine of the route; from the command line.
    #[serde(skip)]
    pub engine: String,
    /// Settings of the controllers: `lease = "1s"`.
    #[serde(default)]
    pub timing: BTreeMap<String, String>,
    /// The scenario with the same steps, if the file has none of its own.
    pub steps_of: Option<String>,
    /// The steps, in order.
    #[serde(default)]
    pub step: Vec<Step>,
}

/// One fault and its expected result.
#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields, rename_all = "kebab-case")]
pub struct Step {
    /// The act.
    pub act: Act,
    /// The victims.
    pub whom: Whom,
    /// The expected change of the assignments.
    pub moves: Moves,
    /// Minimum time since the previous step's act, in seconds.
    #[serde(default)]
    pub after_s: u64,
    /// Minimum time to watch after the act, in seconds.
    #[serde(default)]
    pub lasts_s: u64,
    /// Longest allowed silence of the affected partitions, in milliseconds.
    pub silence_ms: Option<u64>,
    /// Most duplicates allowed per affected partition, as milliseconds of load.
    pub twice_ms: Option<u64>,
}

/// What happens to the victims.
#[derive(Clone, Copy, Debug, Deserialize, PartialEq, Eq)]
#[serde(rename_all = "kebab-case")]
pub enum Act {
    /// SIGKILL.
    Kill,
    /// SIGKILL, then an immediate start.
    Restart,
    /// SIGTERM, then wait for the exit.
    Stop,
    /// Start.
    Start,
    /// SIGTERM and start, one victim after the other. Each is back before the next one stops.
    Roll,
    /// SIGSTOP.
    Freeze,
    /// SIGCONT.
    Continue,
    /// Cut the connections to all controllers, but not to Kafka.
    Cut,
    /// Restore the connections.
    Mend,
    /// An operator moves the partition.
    Move,
}

/// Which nodes or partitions are the victims.
#[derive(Clone, Copy, Debug, Deserialize, PartialEq, Eq)]
#[serde(rename_all = "kebab-case")]
pub enum Whom {
    /// A random worker.
    AWorker,
    /// Each worker in turn.
    NextWorker,
    /// Two random workers.
    TwoWorkers,
    /// Three random workers.
    ThreeWorkers,
    /// The leading controller.
    Leader,
    /// The leading controller and a random worker.
    LeaderAndAWorker,
    /// All controllers.
    Controllers,
    /// A random partition.
    APartition,
    /// The broker of the source cluster.
    Source,
    /// The broker of the target cluster.
    Target,
    /// The victims of the previous step.
    Those,
}

/// The expected change of the assignments.
#[derive(Clone, Copy, Debug, Deserialize, PartialEq, Eq)]
#[serde(rename_all = "kebab-case")]
pub enum Moves {
    /// No assignment changes.
    None,
    /// Other workers get the victims' partitions, each in a single move. No other assignment changes.
    Theirs,
    /// The victims get their own partitions again, under new epochs. No other assignment changes.
    Again,
    /// The victims get their share of the partitions. No other assignment changes.
    ToThem,
    /// The controllers cannot reach the victims, and the victims keep their partitions.
    Held,
}

fn three() -> usize {
    3
}

fn single() -> NonZeroU32 {
    NonZeroU32::MIN
}

fn twenty() -> u64 {
    20
}

impl Scenario {
    /// Reads a file.
    pub fn read(file: &Path) -> Result<Self, String> {
        let name = file.file_stem().and_then(|name| name.to_str()).unwrap_or_default().to_owned();
        let text = fs::read_to_string(file).map_err(|error| format!("{}: {error}", file.display()))?;
        let mut read: Self = toml::from_str(&text).map_err(|error| format!("{}: {error}", file.display()))?;
        if let Some(other) = &read.steps_of {
            read.step = Self::read(&file.with_file_name(format!("{other}.toml")))?.step;
        }
        Ok(Self { name, ..read })
    }

    /// The load on each partition.
    pub fn pace(&self) -> Pace {
        let batch = self.records_per_write.get();
        let interval = Duration::from_secs(1) * batch / self.records_per_second as u32;
        let age = Duration::from_secs(self.record_age_days * 24 * 60 * 60);
        Pace { interval, batch: batch as usize, age, ..STEADY }
    }
}

impl Step {
    /// The act and its victims, for people.
    pub fn title(&self) -> String {
        let words = |value: &dyn std::fmt::Debug| {
            let mut words = String::new();
            for letter in format!("{value:?}").chars() {
                if letter.is_uppercase() && !words.is_empty() {
                    words.push(' ');
                }
                words.extend(letter.to_lowercase());
            }
            words
        };
        format!("{} {}", words(&self.act), words(&self.whom))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_scenario_is_well_formed_and_ends_with_all_nodes_up() {
        let directory = Path::new(env!("CARGO_MANIFEST_DIR")).join("scenarios/failover");
        let files: Vec<_> = fs::read_dir(directory).unwrap().map(|entry| entry.unwrap().path()).collect();
        assert!(files.len() > 5, "{files:?}");
        for file in files {
            let scenario = Scenario::read(&file).unwrap();
            assert!(scenario.rounds > 0 && !scenario.step.is_empty(), "{file:?}");
            assert_ne!(scenario.step[0].whom, Whom::Those, "{file:?}: the first step has no previous victims");
            let down = |act: Act| matches!(act, Act::Kill | Act::Stop | Act::Freeze | Act::Cut);
            let last = scenario.step.iter().rposition(|step| down(step.act));
            assert!(
                last.is_none_or(|last| last + 1 < scenario.step.len()),
                "{file:?}: a victim is still down when the next round starts"
            );
        }
    }
}
