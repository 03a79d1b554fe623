//! Runs many seeds, each in its own process, and summarises their reports.
//!
//! Threads take the next seed until none is left, and send its report to one thread. That thread prints the progress to
//! stderr, and finally the summary. The first violation (with `--stop`) or a signal ends the batch early: running seeds
//! complete, but no further ones start.

use std::collections::BTreeMap;
use std::num::NonZeroU64;
use std::os::unix::process::CommandExt;
use std::process::{Command, ExitCode};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::mpsc;
use std::thread;

use common::bug::Bug;
use rustix::time::{ClockId, clock_gettime};
use tokio::signal::unix::{SignalKind, signal};

use crate::faults::kinds::BITES;
use crate::report::Report;
use crate::run::switch;
use crate::scenario::Scenario;

/// With fewer seeds, some kinds of faults may be missing by chance.
const ALL_KINDS_FROM: usize = 30;
/// The same for the cases of a switch. The rarest is in about one of twenty seeds.
const ALL_CASES_FROM: usize = 200;
/// The minimum percentage of seeds that must be valid runs.
const COUNTED_MIN: usize = 80;
/// The exit code after a signal, like a shell's for SIGINT.
const INTERRUPTED: u8 = 130;
/// The limit of real time for one seed, as `timeout` takes it. A loop that never waits does not advance the simulated time.
const SEED_TIMEOUT: &str = "10m";
/// The exit code of `timeout` at that limit.
const TIMED_OUT: i32 = 124;
/// The interval of progress messages in seconds.
const SAID_EVERY: f64 = 10.0;

/// The seeds and options of a batch.
#[derive(Clone, Copy, Debug)]
pub struct Batch {
    pub first: u64,
    pub seeds: u64,
    /// The number of parallel processes.
    pub jobs: usize,
    /// One in this number of seeds runs twice, and must give the same result.
    pub twice_each: Option<NonZeroU64>,
    /// Whether to end after the first violation.
    pub stops: bool,
    /// The planted bug, if any.
    pub bug: Option<Bug>,
}

/// The remaining seeds, shared by all threads.
#[derive(Debug)]
struct Todo {
    next: AtomicU64,
    end: u64,
    is_over: AtomicBool,
}

/// The results so far.
#[derive(Debug, Default)]
struct Found {
    reports: Vec<Report>,
    /// Violations, and seeds without a report or with two different ones.
    wrong: Vec<String>,
    /// The first seed that violated an invariant, and the invariant.
    first_violation: Option<(u64, String)>,
}

impl Batch {
    /// Runs the batch and prints the summary. Fails if anything is wrong.
    pub fn run(self) -> ExitCode {
        let began = seconds();
        let todo = Todo::new(self);
        todo.end_at_a_signal();
        let mut found = self.find(&todo);
        found.summarize(seconds() - began);
        let is_whole = !todo.is_over.load(Ordering::Relaxed);
        if is_whole {
            found.judge();
        }
        found.wrong.iter().for_each(|text| println!("WRONG: {text}"));
        match (found.wrong.is_empty(), is_whole) {
            (true, true) => ExitCode::SUCCESS,
            (true, false) => {
                println!("ended before all seeds were run; the effects of the faults were not checked");
                ExitCode::from(INTERRUPTED)
            }
            (false, _) => ExitCode::FAILURE,
        }
    }

    /// The first seed that violated an invariant, and the invariant.
    #[cfg(feature = "bugs")]
    pub fn first_violation(self) -> Option<(u64, String)> {
        self.find(&Todo::new(self)).first_violation
    }

    fn find(self, todo: &Arc<Todo>) -> Found {
        let (began, mut said) = (seconds(), seconds());
        let mut found = Found::default();
        thread::scope(|scope| {
            let (tell, told) = mpsc::channel();
            for _ in 0..self.jobs {
                let (todo, tell) = (todo.clone(), tell.clone());
                scope.spawn(move || {
                    while let Some(seed) = todo.take() {
                        tell.send((seed, self.seed(seed))).expect("the receiver lives until all threads have ended");
                    }
                });
            }
            drop(tell);
            for (seed, one) in told {
                let known = found.wrong.len();
                found.add(seed, one);
                // Print violations at once, because a batch may run for hours. With a planted bug they are expected.
                if self.bug.is_none() {
                    found.wrong.iter().skip(known).for_each(|text| eprintln!("WRONG: {text}"));
                }
                if self.stops && !found.wrong.is_empty() {
                    todo.end();
                }
                if seconds() >= said + SAID_EVERY {
                    said = seconds();
                    let (done, wrong) = (found.reports.len(), found.wrong.len());
                    let rate = done as f64 / (said - began);
                    eprintln!("{done} of {} seeds, {rate:.2} per second, {wrong} failed", self.seeds);
                }
            }
        });
        found
    }

    fn seed(&self, seed: u64) -> Result<Report, String> {
        let once = self.process(seed, &[])?;
        if self.twice_each.is_some_and(|each| seed.is_multiple_of(each.get())) {
            // The trace must show the same run.
            let again = self.process(seed, &["--trace"])?;
            if again != once {
                return Err(format!("seed {seed} gives different results:\n{once}\n{again}"));
            }
        }
        Ok(once)
    }

    /// Runs one seed in its own process and process group, so that an interrupted batch completes it.
    fn process(&self, seed: u64, flags: &[&str]) -> Result<Report, String> {
        let binary = std::env::current_exe().map_err(|error| format!("can't find the path of this binary: {error}"))?;
        let mut process = Command::new("timeout");
        process.arg(SEED_TIMEOUT).arg(binary);
        process.args(["--json", "--seed", &seed.to_string()]).args(flags).process_group(0);
        process.envs(self.bug.map(|bug| ("REPLISOME_BUG", bug.name())));
        let output = process.output().map_err(|error| format!("seed {seed} did not start: {error}"))?;
        serde_json::from_slice(&output.stdout).map_err(|error| {
            let said = String::from_utf8_lossy(&output.stderr).into_owned();
            let how = format!("cargo run -p replisome-sim -- --seed {seed} --trace");
            match output.status.code() {
                Some(TIMED_OUT) => format!("seed {seed} has not ended after {SEED_TIMEOUT}: {said}\n  {how}"),
                _ => format!("seed {seed} ended without a report ({error}): {said}\n  {how}"),
            }
        })
    }
}

impl Todo {
    fn new(batch: Batch) -> Arc<Self> {
        let (next, end) = (batch.first.into(), batch.first + batch.seeds);
        Arc::new(Self { next, end, is_over: AtomicBool::new(false) })
    }

    fn take(&self) -> Option<u64> {
        let seed = self.next.fetch_add(1, Ordering::Relaxed);
        (seed < self.end && !self.is_over.load(Ordering::Relaxed)).then_some(seed)
    }

    /// Starts no further seeds.
    fn end(&self) {
        self.is_over.store(true, Ordering::Relaxed);
    }

    /// Ends the batch at SIGINT or SIGTERM, so that a summary is printed.
    fn end_at_a_signal(self: &Arc<Self>) {
        let todo = self.clone();
        thread::spawn(move || {
            let runtime = tokio::runtime::Builder::new_current_thread().enable_io().build().expect("a runtime starts");
            runtime.block_on(async {
                let [mut interrupt, mut terminate] = [SignalKind::interrupt(), SignalKind::terminate()]
                    .map(|kind| signal(kind).expect("signals can be waited for"));
                tokio::select! { _ = interrupt.recv() => {}, _ = terminate.recv() => {} }
            });
            todo.end();
        });
    }
}

impl Found {
    fn add(&mut self, seed: u64, one: Result<Report, String>) {
        let wrong = match &one {
            // A second panic ends a process immediately.
            Err(trouble) => Some(("PANIC".to_owned(), trouble.clone())),
            Ok(report) => report.violation.as_ref().map(|(invariant, _)| (invariant.clone(), report.to_string())),
        };
        if let Some((invariant, text)) = wrong {
            self.first_violation.get_or_insert((seed, invariant));
            self.wrong.push(text);
        }
        self.reports.extend(one);
    }

    /// Checks that enough runs had enough faults to be meaningful.
    fn judge(&mut self) {
        let (all, counted) = (self.reports.len(), self.counted().count());
        if counted * 100 < all * COUNTED_MIN {
            self.wrong.push(format!("only {counted} of {all} seeds are valid runs"));
        }
        let switches = self.reports.iter().filter(|report| Scenario::of(report.seed) == Scenario::Switch).count();
        if switches >= ALL_CASES_FROM {
            for case in switch::cases() {
                if !self.bites().contains_key(case.as_str()) {
                    self.wrong.push(format!("{case} never occurred"));
                }
            }
        }
        let with_faults = self.reports.iter().filter(|report| Scenario::of(report.seed) == Scenario::Faults).count();
        if with_faults >= ALL_KINDS_FROM {
            let bites = self.bites();
            // Only the engine `records` counts denied topics, and it cannot keep offsets identical.
            let has_records = self.reports.iter().any(|report| report.seed < crate::pools::ALL_IDENTICAL_FROM);
            let expected = BITES.iter().filter(|kind| has_records || **kind != "topic-denied");
            let missed = expected.filter(|kind| !bites.contains_key(*kind));
            let missed: Vec<String> = missed.map(|kind| format!("{kind} never had an effect")).collect();
            self.wrong.extend(missed);
        }
    }

    fn counted(&self) -> impl Iterator<Item = &Report> {
        self.reports.iter().filter(|report| report.rejected.is_none())
    }

    /// For each kind of fault, how often it had an effect, and in how many seeds.
    fn bites(&self) -> BTreeMap<&str, (u64, u64)> {
        let mut bites = BTreeMap::<&str, (u64, u64)>::new();
        for (kind, count) in self.counted().flat_map(|report| &report.bites) {
            let (bit, seeds) = bites.entry(kind).or_default();
            (*bit, *seeds) = (*bit + count, *seeds + 1);
        }
        bites
    }

    fn summarize(&self, took: f64) {
        let sum = |of: fn(&Report) -> u64| self.counted().map(of).sum::<u64>();
        let (all, counted) = (self.reports.len(), self.counted().count());
        let hours = self.counted().map(|report| report.seconds).sum::<f64>() / 3_600.0;
        println!(
            "{all} seeds, {counted} of them valid, in {took:.0} s: {:.2} seeds per second, {hours:.2} simulated hours",
            all as f64 / took.max(1.0),
        );
        println!(
            "{} elections, {} changes of owner, {} changes of the table, {} concurrent calls, {} records, {} of them twice",
            sum(|report| report.elections),
            sum(|report| report.moves),
            sum(|report| report.revisions),
            sum(|report| report.calls),
            sum(|report| report.records),
            sum(|report| report.duplicates),
        );
        println!("{:24} {:>9} {:>9}", "fault or case", "effects", "in seeds");
        self.bites().iter().for_each(|(kind, (bit, seeds))| println!("{kind:24} {bit:>9} {seeds:>9}"));
        let mut reasons = BTreeMap::<&str, u64>::new();
        let rejected = self.reports.iter().filter_map(|report| report.rejected.as_deref());
        rejected.for_each(|why| *reasons.entry(why).or_default() += 1);
        reasons.iter().for_each(|(why, seeds)| println!("not valid: {why}, {seeds} seeds"));
    }
}

/// The real time. The clocks of the standard library are simulated in this binary.
fn seconds() -> f64 {
    let now = clock_gettime(ClockId::Monotonic);
    now.tv_sec as f64 + now.tv_nsec as f64 / 1e9
}
