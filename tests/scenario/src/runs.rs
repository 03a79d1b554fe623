//! Gives each run of a scenario a process of its own: the test starts its own binary again, with only itself selected. The product's
//! statics, such as its metrics, then belong to one scenario, and no other thread disturbs its random numbers.

use std::process::{Command, Stdio};
use std::time::Duration;
use std::{env, fs, thread};

use replisome_tests::child;
use replisome_tests::scratch::Scratch;

use crate::faults::{self, Fault};
use crate::world;

/// Set in the process that runs the scenario.
const IS_CHILD: &str = "REPLISOME_SCENARIO_PROCESS";
/// `election` or `failed-request` repeats a scenario with that fault at each step; `election:7` runs it once.
const FAULT: &str = "REPLISOME_FAULT";
/// How often to run each scenario. All runs must do the same.
const RUNS: &str = "REPLISOME_RUNS";
/// Begins the last line of a run that has passed.
const SUMMARY: &str = "scenario:";
/// In real time. A run takes seconds, so this only ends one whose clock stands still, as when a thread waits for a lock.
const RUN_DEADLINE: Duration = Duration::from_secs(180);
const SHOWN_LINES_MAX: usize = 250;

/// Runs a scenario in simulated time, as the test of the calling thread. With a fault, it runs again for each of its steps.
///
/// # Panics
/// If a run fails.
pub fn run(scenario: fn(), fault: Option<Fault>) {
    let (fault, step) = requested_fault().map_or((fault, None), |(fault, step)| (Some(fault), step));
    let run_at = |step: Option<usize>| {
        let value = fault.map(|fault| step.map_or(fault.name().to_owned(), |step| format!("{}:{step}", fault.name())));
        try_run(scenario, value.as_deref().map(|value| (FAULT, value)).as_slice())
    };
    let Some(first) = run_at(step) else { return };
    let summary = first.unwrap_or_else(|failure| panic!("{failure}"));
    println!("{summary}");
    let runs = env::var(RUNS).map_or(1, |runs| runs.parse().unwrap_or_else(|_| panic!("{RUNS}={runs}: give a number")));
    for _ in 1..runs {
        assert_eq!(run_at(step), Some(Ok(summary.clone())), "two runs differ");
    }
    let (Some(fault), None) = (fault, step) else { return };
    let steps = summary.split(' ').nth(1).and_then(|count| count.parse().ok()).expect("the summary counts the steps");
    assert!(steps > 0, "the scenario has no step for this fault");
    let failures = Vec::from_iter((1..=steps).filter_map(|step| Some((step, run_at(Some(step))?.err()?))));
    if let Some((first, failure)) = failures.first() {
        let failed = Vec::from_iter(failures.iter().map(|(step, _)| step));
        panic!(
            "{failure}\nof {steps} steps, these fail: {failed:?}; repeat the first with {FAULT}={}:{first}",
            fault.name()
        );
    }
}

/// Runs a scenario once with these environment variables. Returns a summary that differs if the commands have printed anything else
/// or at another time, or else the output around the failure.
///
/// The new process runs the calling test again. There, this function runs the scenario and returns `None`, and the test must end.
pub fn try_run(scenario: fn(), environment: &[(&str, &str)]) -> Option<Result<String, String>> {
    if env::var_os(IS_CHILD).is_none() {
        return Some(run_process(environment));
    }
    if let Some((fault, step)) = requested_fault() {
        faults::plan(fault, step);
    }
    let summary = world::run(scenario);
    println!("\n{SUMMARY} {} steps, {summary}", faults::step_count());
    None
}

fn run_process(environment: &[(&str, &str)]) -> Result<String, String> {
    let test = thread::current().name().expect("a test runs on a thread with its name").to_owned();
    let scratch = Scratch::new("scenario");
    let mut command = Command::new(env::current_exe().expect("the path of this binary"));
    command.args(["--exact", &test, "--nocapture", "--test-threads=1"]);
    command.env(IS_CHILD, "1").envs(environment.iter().copied());
    command.stdin(Stdio::null()).stdout(scratch.log("output.log")).stderr(scratch.log("output.log"));
    let exit = child::spawn(command).expect("start the test binary").wait(RUN_DEADLINE);
    let log = scratch.path().join("output.log");
    let output = fs::read_to_string(&log).expect("read the output");
    match output.lines().rfind(|line| line.starts_with(SUMMARY)) {
        Some(summary) if exit.is_some_and(|exit| exit.code == Some(0)) => Ok(summary.to_owned()),
        _ => {
            // The state of the fleet follows the first panic, and can be longer than the rest.
            let lines = Vec::from_iter(output.lines());
            let panic = lines.iter().position(|line| line.contains("panicked at")).unwrap_or(lines.len());
            let shown = &lines[panic.saturating_sub(SHOWN_LINES_MAX / 5)..];
            let ending = exit.map_or(format!("still runs after {RUN_DEADLINE:?}"), |_| "has failed".to_owned());
            // The directory is gone before the caller panics.
            scratch.keep_logs();
            Err(format!("the scenario {ending}:\n{}", shown[..shown.len().min(SHOWN_LINES_MAX)].join("\n")))
        }
    }
}

fn requested_fault() -> Option<(Fault, Option<usize>)> {
    let text = env::var(FAULT).ok()?;
    let (name, step) = text.split_once(':').map_or((&*text, None), |(name, step)| (name, Some(step.parse())));
    match (Fault::ALL.into_iter().find(|fault| fault.name() == name), step.transpose()) {
        (Some(fault), Ok(step)) => Some((fault, step)),
        _ => panic!("{FAULT}={text}: give election or failed-request, and for one step its number, such as election:7"),
    }
}
