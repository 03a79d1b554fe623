//! The timeline of a run, its report as Markdown, and the table of all runs.

use std::fmt::Display;
use std::fs::{self, File};
use std::io::Write;
use std::path::{Path, PathBuf};
use std::sync::Mutex;
use std::time::Instant;

use comfy_table::{Table, presets};
use replisome_tests::fleet::Output;
use serde::Serialize;

use super::check::Totals;
use super::world::lock;
use super::{Failure, Plan, Run, disaster};

const SETUP: &str = "\
Three controllers (c1 to c3) and three workers (w1 to w3) copy four topics of three partitions each, from a *source* cluster to a *target*
cluster. Each cluster has three brokers, the target uses TLS, and w3 is 20 ms away from both.
An *application* writes with eight producers, and reads with two consumer groups.

In the timeline, **fault** is what this run does, and **effect** shows that the fault has reached the fleet. *target* is what a consumer
of the target sees. *controllers*, *workers* and *status* are what `replisome status` reports. The logs of the members are in this folder.";

pub struct Timeline {
    /// For the report and the logs.
    pub folder: PathBuf,
    began: Instant,
    rows: Mutex<Vec<String>>,
    effects: Mutex<Vec<String>>,
}

/// The result of a run.
#[derive(Debug, Serialize)]
pub struct Outcome {
    pub scenario: String,
    pub passed: bool,
    seed: u64,
    effects: Vec<String>,
    /// What a failed check has found.
    finding: Option<String>,
    #[serde(flatten)]
    totals: Option<Totals>,
    seconds: u64,
    report: PathBuf,
}

impl Timeline {
    pub fn begin(run: &Run) -> Self {
        eprintln!("=== {}: {}\nRepeat with: {}", run.name(), about(run), command(run));
        let logs = Path::new(env!("CARGO_MANIFEST_DIR")).with_file_name("logs");
        let folder = logs.join(format!("chaos/{}-{}-{}", run.name(), run.engine, run.seed));
        let _missing = fs::remove_dir_all(&folder);
        fs::create_dir_all(&folder).expect("create the folder of the report");
        Self { folder, began: Instant::now(), rows: Mutex::default(), effects: Mutex::default() }
    }

    pub fn note(&self, subject: &str, text: impl Display) {
        let seconds = self.began.elapsed().as_secs();
        let (time, text) = (format!("{}:{:02}", seconds / 60, seconds % 60), text.to_string());
        eprintln!("{time:>6}  {:<12} {text}", subject.trim_matches('*'));
        lock(&self.rows).push(format!("| {time} | {subject} | {} |\n", text.replace('|', r"\|").replace('\n', " ")));
    }

    /// Keeps the output of a command beside the logs.
    pub fn log_command(&self, output: &Output) {
        let log = File::options().create(true).append(true).open(self.folder.join("commands.log"));
        log.and_then(|mut log| writeln!(log, "{output}")).expect("write the log");
    }

    /// Notes how a fault has shown.
    pub fn effect(&self, text: &str) {
        self.note("**effect**", text);
        lock(&self.effects).push(text.to_owned());
    }

    /// Replaces all effects by one text, for the table.
    pub fn summarise(&self, text: &str) {
        lock(&self.effects).clear();
        self.effect(text);
    }

    /// Writes the report.
    pub(super) fn end(self, run: &Run, result: Result<Totals, Failure>) -> Outcome {
        let passed = match &result {
            Ok(_) => run.bug.is_none(),
            Err(Failure::Violation(text)) => run.bug.is_some_and(|bug| text.contains(bug.finding)),
            Err(Failure::Incomplete(_)) => false,
        };
        let totals = result.as_ref().ok().copied();
        let finding = result.err().map(|(Failure::Violation(text) | Failure::Incomplete(text))| text);
        let (report, seconds) = (self.folder.join("report.md"), self.began.elapsed().as_secs());
        let effects = lock(&self.effects).clone();
        let outcome =
            Outcome { scenario: run.name(), passed, seed: run.seed, effects, finding, totals, seconds, report };
        self.note("**result**", outcome.result());
        let setup = if matches!(run.plan, Plan::Disaster(_)) { disaster::SETUP } else { SETUP };
        let text = format!(
            "# {}\n\n{}\n\n**{}**\n\n{setup}\n\nRepeat it with `{}`.\n\n| time | subject | what happened |\n| --- | --- | --- |\n{}",
            outcome.scenario,
            about(run),
            outcome.result(),
            command(run),
            lock(&self.rows).concat()
        );
        fs::write(&outcome.report, text).expect("write the report");
        eprintln!("report: {}", outcome.report.display());
        outcome
    }
}

impl Outcome {
    fn result(&self) -> String {
        match (&self.finding, self.totals) {
            (Some(finding), _) if self.passed => format!("Found: {finding}."),
            (Some(finding), _) => format!("FAILED: {finding}."),
            (None, Some(Totals { records, twice, group_offsets })) if self.passed => format!(
                "Passed: of {records} records, none is lost, changed or out of order, and {twice} have arrived twice. None of \
                 {group_offsets} offsets of consumer groups skips a record."
            ),
            (None, _) => "FAILED: the planted bug was not found. Is the binary built with the feature bugs?".to_owned(),
        }
    }
}

/// One line for each run.
pub fn table(outcomes: &[Outcome]) -> Table {
    let mut table = Table::new();
    table.load_style(presets::ASCII_MARKDOWN).set_header([
        "scenario",
        "effect",
        "records",
        "twice",
        "group offsets",
        "result",
    ]);
    for outcome in outcomes {
        let totals =
            outcome.totals.map(|all| [all.records, all.twice, all.group_offsets].map(|count| count.to_string()));
        let result = if outcome.passed && outcome.finding.is_none() { "passed".to_owned() } else { outcome.result() };
        table.add_row(
            [&[outcome.scenario.clone(), outcome.effects.join("; ")], &totals.unwrap_or_default()[..], &[result]]
                .concat(),
        );
    }
    table
}

fn about(run: &Run) -> String {
    let about = match &run.plan {
        Plan::One(scenario) => scenario.about.clone(),
        Plan::Disaster(disaster) => disaster.about.clone(),
        Plan::Random(scenarios, _) => format!("{} scenarios in a random order, several at a time.", scenarios.len()),
    };
    run.bug.map_or(about.clone(), |bug| format!("{about} The product has the planted bug {}.", bug.name))
}

fn command(run: &Run) -> String {
    let (name, minutes) = match &run.plan {
        _ if run.bug.is_some() => ("bugs", String::new()),
        Plan::One(scenario) => (scenario.name.as_str(), String::new()),
        Plan::Disaster(disaster) => (disaster.name.as_str(), String::new()),
        Plan::Random(_, time) => ("random", format!(" --minutes {}", time.as_secs() / 60)),
    };
    format!("make chaos SCENARIOS={name} ARGS='--seed {} --engine {}{minutes}'", run.seed, run.engine)
}
