//! Chaos tests: run fleets of real processes on real Kafka, inject the same faults round after round, and check the
//! records and the assignments independently.
//!
//! ```text
//! scenarios/*.toml ─ scenario ─> scene: brokers, fleet behind relays, a steady load, a watcher of both clusters
//!                                  ├─ step: act on victims ─> settled ─> caught up ─> silences, moves, duplicates
//!                                  ├─ history: the assignment table, polled all the time
//!                                  └─ report: the results of each step over all rounds
//! ```
//!
//! Owns the choice of scenarios and the exit code: 0 if all checks passed, 1 if one failed, 2 for a wrong command line
//! or file. It knows the nodes only through command output and the contents of Kafka.

mod act;
mod history;
mod report;
mod scenario;
mod scene;
mod step;
mod victims;

use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::{fs, thread};

use clap::Parser;

use report::Report;
use scenario::Scenario;

/// Injects faults into fleets of real processes on real Kafka, and checks the results.
#[derive(Parser)]
#[command(after_help = "Exit codes: 0 all checks passed; 1 a check failed; 2 wrong command line or scenario file.")]
struct Args {
    /// Names of scenarios, or paths of their files; `all` runs every one
    #[arg(default_value = "short")]
    scenarios: Vec<String>,
    /// Rounds per scenario, instead of the number in its file
    #[arg(long)]
    rounds: Option<usize>,
    /// Seed for the choice of victims, instead of the one in its file
    #[arg(long)]
    seed: Option<u64>,
    /// The engine of the route: auto, records or batches
    #[arg(long, default_value = "auto")]
    engine: String,
    /// Prints the results as JSON
    #[arg(long)]
    json: bool,
}

fn main() -> ExitCode {
    let args = Args::parse();
    time_limit::enforce();
    let scenarios = match chosen(&args) {
        Ok(scenarios) => scenarios,
        Err(error) => {
            eprintln!("replisome-chaos: {error}");
            return ExitCode::from(2);
        }
    };
    let mut reports: Vec<Report> = Vec::new();
    let mut failed = Vec::new();
    for scenario in scenarios {
        let name = scenario.name.clone();
        eprintln!("=== {name}: {}", scenario.about);
        // A failed check ends its scenario with a panic that names the check. The other scenarios still run.
        match thread::spawn(move || scene::run(&scenario)).join() {
            Ok(report) => {
                if !args.json {
                    println!("{report}");
                }
                reports.push(report);
            }
            Err(_) => failed.push(name),
        }
    }
    if args.json {
        println!("{}", serde_json::to_string_pretty(&reports).expect("a report is plain"));
    }
    if failed.is_empty() {
        return ExitCode::SUCCESS;
    }
    eprintln!("failed scenarios: {}; see the messages above", failed.join(", "));
    ExitCode::FAILURE
}

fn chosen(args: &Args) -> Result<Vec<Scenario>, String> {
    let directory = Path::new(env!("CARGO_MANIFEST_DIR")).join("scenarios");
    let mut files: Vec<PathBuf> = Vec::new();
    for name in &args.scenarios {
        if name == "all" {
            let entries = fs::read_dir(&directory).map_err(|error| format!("{}: {error}", directory.display()))?;
            files.extend(entries.flatten().map(|entry| entry.path()));
            files.sort();
        } else if name.ends_with(".toml") {
            files.push(name.into());
        } else {
            files.push(directory.join(format!("{name}.toml")));
        }
    }
    let scenarios = files.iter().map(|file| {
        let mut scenario = Scenario::read(file)?;
        scenario.rounds = args.rounds.unwrap_or(scenario.rounds);
        scenario.seed = args.seed.unwrap_or(scenario.seed);
        scenario.engine.clone_from(&args.engine);
        Ok(scenario)
    });
    scenarios.collect()
}
