//! Runs the histories of many seeds, continues after failures, and prints a table of what they have violated.

use std::collections::BTreeMap;
use std::ops::Range;
use std::path::Path;
use std::sync::Mutex;
use std::{env, thread};

use replisome_tests::scratch::Scratch;

use crate::history;
use crate::report::Outcome;

/// Both are set in the process of one history.
const SEED: &str = "REPLISOME_HISTORY_SEED";
const REPORT: &str = "REPLISOME_HISTORY_REPORT";
const SHOWN_SEEDS_MAX: usize = 6;
const SHOWN_CHARS_MAX: usize = 400;

/// For each kind of violation: the seeds, each with its first description.
type Table = BTreeMap<String, BTreeMap<u64, String>>;

/// Uses all cores.
pub fn in_simulated_time(seeds: Range<u64>) {
    if env::var_os(SEED).is_some() {
        scenario::try_run(run_requested_history, &[]);
        return;
    }
    let waiting = Mutex::new(seeds);
    let outcomes = Mutex::new(BTreeMap::new());
    let next_seed = || waiting.lock().expect("no panic with the lock").next();
    let work = || {
        while let Some(seed) = next_seed() {
            let outcome = run_in_process(seed);
            outcomes.lock().expect("no panic with the lock").insert(seed, outcome);
        }
    };
    // The name of the thread tells the new process which test to run.
    let test = thread::current().name().expect("a test runs on a thread with its name").to_owned();
    thread::scope(|scope| {
        for _ in 0..thread::available_parallelism().map_or(1, usize::from) {
            thread::Builder::new().name(test.clone()).spawn_scoped(scope, work).expect("start a thread");
        }
    });
    conclude(&outcomes.into_inner().expect("no panic with the lock"));
}

/// Each history starts brokers of its own, so they run one after another.
pub fn on_kafka(seeds: Range<u64>) {
    let run = |seed| {
        let scratch = Scratch::new(&format!("history-{seed}"));
        let report = scratch.path().join("report.log");
        history::run(seed, &report);
        let outcome = Outcome::read(&report);
        if !outcome.violations.is_empty() {
            scratch.keep_logs();
        }
        (seed, outcome)
    };
    conclude(&seeds.map(run).collect());
}

fn run_in_process(seed: u64) -> Outcome {
    let scratch = Scratch::new(&format!("history-{seed}"));
    let report = scratch.path().join("report.log");
    let environment = [(SEED, &*seed.to_string()), (REPORT, &*report.to_string_lossy())];
    let result = scenario::try_run(run_requested_history, &environment).expect("this process runs no history");
    let mut outcome = Outcome::read(&report);
    if let Err(log) = result {
        let panic = log.find("panicked at").map_or(&*log, |start| &log[start..]);
        outcome.violations.push(("crashed".to_owned(), panic.replace('\n', " ")));
        outcome.text += &log;
    }
    if !outcome.violations.is_empty() {
        scratch.keep_logs();
    }
    outcome
}

fn run_requested_history() {
    let seed = env::var(SEED).ok().and_then(|seed| seed.parse().ok()).expect("the search gives a seed");
    history::run(seed, Path::new(&env::var(REPORT).expect("the search names a report")));
}

fn conclude(outcomes: &BTreeMap<u64, Outcome>) {
    assert!(!outcomes.is_empty(), "no history has run");
    let (mut violations, mut known) = (Table::new(), Table::new());
    for (seed, outcome) in outcomes {
        if outcomes.len() == 1 {
            println!("{}", outcome.text);
        }
        for (table, found) in [(&mut violations, &outcome.violations), (&mut known, &outcome.known)] {
            for (kind, text) in found {
                table.entry(kind.clone()).or_default().entry(*seed).or_insert_with(|| text.clone());
            }
        }
    }
    print_table("known fault", &known);
    print_table("violation", &violations);
    let failed = outcomes.values().filter(|outcome| !outcome.violations.is_empty()).count();
    let comparisons: usize = outcomes.values().map(|outcome| outcome.comparisons).sum();
    println!("{} histories, {comparisons} comparisons, {failed} failed", outcomes.len());
    assert!(failed == 0, "{failed} histories have failed; to see the commands of one: make histories SEED=N COUNT=1");
}

fn print_table(title: &str, table: &Table) {
    if table.is_empty() {
        return;
    }
    println!("\n{title:<22} {:>9}  first seeds", "histories");
    for (kind, seeds) in table {
        let first = Vec::from_iter(seeds.keys().take(SHOWN_SEEDS_MAX).map(u64::to_string));
        println!("{kind:<22} {:>9}  {}", seeds.len(), first.join(" "));
    }
    println!();
    for (kind, seeds) in table {
        let (seed, text) = seeds.first_key_value().expect("a row has a seed");
        println!("{kind}, seed {seed}: {}", String::from_iter(text.chars().take(SHOWN_CHARS_MAX)));
    }
}
