//! Chaos tests: run fleets of real processes on real Kafka, inject faults, and check the result independently.
//!
//! ```text
//! scenarios/faults/*.toml ──> faults: any fault on clusters of three brokers. Are all records and group offsets right?
//! scenarios/disasters/*.toml ──> faults::disaster: a site is lost and returns. Is each record accounted for?
//! scenarios/failover/*.toml ──> failover: faults of the fleet. Which partitions move, and how fast?
//! seeds ──> migrations: generated topologies, topics and steps. Do applications get what they would without a move?
//! ```
//!
//! Owns the choice of scenarios and the exit code. It knows the product only through commands, signals and the contents of Kafka.

mod failover;
mod faults;
mod history;
mod migrations;

use std::ops::Range;
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::time::{Duration, UNIX_EPOCH};
use std::{fs, thread};

use clap::Parser;
use replisome_tests::process::previous_binary;
use serde_json::{Value, json};

use faults::{Plan, Run};

/// Injects faults into fleets of real processes on real Kafka, and checks the results.
#[derive(Parser)]
#[command(after_help = "Exit codes: 0 all checks passed; 1 a check failed; 2 wrong command line or scenario file.")]
struct Args {
    /// Names of scenarios or paths of their files; `faults`, `disasters` or `failover` for a folder, `all` for all three;
    /// `random` mixes faults; `bugs` plants bugs that a scenario must find; `migrations` generates whole migrations
    #[arg(default_value = "short")]
    scenarios: Vec<String>,
    /// Rounds per scenario, instead of the number in its file; or the number of migrations, instead of 300
    #[arg(long, value_parser = clap::builder::RangedU64ValueParser::<usize>::new().range(1..))]
    rounds: Option<usize>,
    /// Seed for the victims, the load and the order of random faults; or of the first migration
    #[arg(long)]
    seed: Option<u64>,
    /// The engine of the route
    #[arg(long, default_value = "auto", value_parser = ["auto", "records", "batches"])]
    engine: String,
    /// How many fetch sessions each broker of `faults` and `random` keeps
    #[arg(long, default_value_t = 1_000)]
    session_slots: u32,
    /// For `faults` and `random`: all workers are 70 ms from the source, and one partition needs several connections
    #[arg(long)]
    distant_source: bool,
    /// How long `random` injects faults
    #[arg(long, default_value_t = 10, value_parser = clap::value_parser!(u32).range(1..))]
    minutes: u32,
    /// How many fleets run `migrations` at a time; each needs up to two cores
    #[arg(long, default_value_t = 1, value_parser = clap::value_parser!(u8).range(1..=32))]
    fleets: u8,
    /// The binary that the scenario `upgrade` starts with; default: REPLISOME_PREVIOUS
    #[arg(long, value_name = "FILE")]
    previous: Option<PathBuf>,
    /// Prints the results as JSON
    #[arg(long)]
    json: bool,
}

#[derive(Default)]
struct Chosen {
    failover: Vec<failover::Scenario>,
    faults: Vec<Run>,
    /// Their seeds.
    migrations: Option<Range<u64>>,
}

fn main() -> ExitCode {
    let args = Args::parse();
    let chosen = match Chosen::by(&args) {
        Ok(chosen) => chosen,
        Err(error) => {
            eprintln!("replisome-chaos: {error}");
            return ExitCode::from(2);
        }
    };
    let (mut reports, mut failed) = (Vec::<Value>::new(), Vec::new());
    if !chosen.faults.is_empty() {
        let outcomes = faults::run_all(&chosen.faults);
        if !args.json {
            println!("{}", faults::table(&outcomes));
        }
        failed.extend(outcomes.iter().filter(|outcome| !outcome.passed).map(|outcome| outcome.scenario.clone()));
        reports.extend(outcomes.iter().map(|outcome| json!(outcome)));
    }
    match chosen.migrations.map(|seeds| migrations::run(seeds, args.fleets)) {
        Some(Ok(outcomes)) => {
            let failures = outcomes.iter().filter(|outcome| outcome.has_failed());
            failed.extend(failures.map(|outcome| format!("migration {}", outcome.seed)));
            reports.extend(outcomes.iter().map(|outcome| json!(outcome)));
        }
        Some(Err(error)) => {
            eprintln!("{error}");
            failed.push("migrations".to_owned());
        }
        None => {}
    }
    time_limit::enforce();
    for scenario in chosen.failover {
        let name = scenario.name.clone();
        eprintln!("=== {name}: {}", scenario.about);
        // A failed check ends its scenario with a panic that names the check. The other scenarios still run.
        match thread::spawn(move || failover::run(&scenario)).join() {
            Ok(report) if args.json => reports.push(json!(report)),
            Ok(report) => println!("{report}"),
            Err(_) => failed.push(name),
        }
    }
    if args.json {
        println!("{:#}", Value::from(reports));
    }
    if failed.is_empty() {
        return ExitCode::SUCCESS;
    }
    eprintln!("failed scenarios: {}; see the messages above", failed.join(", "));
    ExitCode::FAILURE
}

impl Chosen {
    fn by(args: &Args) -> Result<Self, String> {
        let mut chosen = Self::default();
        for name in &args.scenarios {
            match name.as_str() {
                "random" => {
                    let mut all = files("faults")?
                        .iter()
                        .map(|file| faults::Scenario::read(file))
                        .collect::<Result<Vec<_>, _>>()?;
                    all.retain(faults::Scenario::mixes);
                    let seed = args.seed.unwrap_or_else(|| UNIX_EPOCH.elapsed().map_or(1, |time| time.as_secs()));
                    let plan = Plan::Random(all, Duration::from_secs(u64::from(args.minutes) * 60));
                    chosen.faults.push(Run { seed, ..args.run(plan) });
                }
                "migrations" => {
                    let first = args.seed.unwrap_or(0);
                    let count = args.rounds.map_or(migrations::BLOCK, |rounds| rounds as u64);
                    let end = first.checked_add(count).ok_or_else(|| format!("--seed {first}: give a smaller one"))?;
                    chosen.migrations = Some(first..end);
                }
                "bugs" => {
                    for bug in faults::BUGS {
                        let plan = Plan::One(faults::Scenario::read(&files(bug.scenario)?[0])?);
                        chosen.faults.push(Run { bug: Some(bug), engine: bug.engine.to_owned(), ..args.run(plan) });
                    }
                }
                _ => files(name)?.iter().try_for_each(|file| chosen.add(file, args))?,
            }
        }
        Ok(chosen)
    }

    fn add(&mut self, file: &Path, args: &Args) -> Result<(), String> {
        let text = fs::read_to_string(file).map_err(|error| format!("{}: {error}", file.display()))?;
        let has_key = |key| text.parse::<toml::Table>().is_ok_and(|table| table.contains_key(key));
        if has_key("site") {
            if args.engine == "records" {
                eprintln!("skipping {}: groups and identical offsets need the engine batches", file.display());
            } else {
                self.add_rounds(&args.run(Plan::Disaster(faults::Disaster::read(file)?)), args);
            }
            return Ok(());
        }
        if has_key("rounds") {
            let mut scenario = failover::Scenario::read(file)?;
            scenario.rounds = args.rounds.unwrap_or(scenario.rounds);
            scenario.seed = args.seed.unwrap_or(scenario.seed);
            scenario.engine.clone_from(&args.engine);
            self.failover.push(scenario);
            return Ok(());
        }
        let scenario = faults::Scenario::read(file)?;
        let previous = args.previous.clone().or_else(previous_binary);
        if scenario.upgrades() && !previous.as_ref().is_some_and(|binary| binary.is_file()) {
            return Err(format!("{}: name the binary of the previous release with --previous", file.display()));
        }
        let first = Run { previous: previous.filter(|_| scenario.upgrades()), ..args.run(Plan::One(scenario)) };
        self.add_rounds(&first, args);
        Ok(())
    }

    fn add_rounds(&mut self, first: &Run, args: &Args) {
        let seeds = (0..args.rounds.unwrap_or(1) as u64).map(|round| first.seed.wrapping_add(round));
        self.faults.extend(seeds.map(|seed| Run { seed, ..first.clone() }));
    }
}

impl Args {
    fn run(&self, plan: Plan) -> Run {
        Run {
            plan,
            seed: self.seed.unwrap_or(1),
            engine: self.engine.clone(),
            session_slots: self.session_slots,
            has_distant_source: self.distant_source,
            bug: None,
            previous: None,
        }
    }
}

/// The scenario files that a word of the command line stands for; at least one.
fn files(name: &str) -> Result<Vec<PathBuf>, String> {
    if name.ends_with(".toml") {
        return Ok(vec![name.into()]);
    }
    let (mut found, scenarios) = (Vec::new(), Path::new(env!("CARGO_MANIFEST_DIR")).join("scenarios"));
    for folder in ["disasters", "failover", "faults"] {
        let entries =
            fs::read_dir(scenarios.join(folder)).map_err(|error| format!("{}: {error}", scenarios.display()))?;
        let is_named =
            |file: &PathBuf| [folder, "all"].contains(&name) || file.file_stem().is_some_and(|stem| stem == name);
        found.extend(entries.flatten().map(|entry| entry.path()).filter(is_named));
    }
    found.sort();
    match found.is_empty() {
        true => Err(format!("no scenario is named {name:?}; see the files in {}", scenarios.display())),
        false => Ok(found),
    }
}
