//! `replisome demo`: shows the product in under a minute, without further software.
//!
//! ```text
//! clusters: two, embedded ────── producer ─> west ── fleet: 3 controllers, 3 workers ──> east ─> arrivals: measures
//!                                                    (processes of this binary)
//! script: add a route, add a topic, kill -9 a worker, kill -9 the leader, drain ─> audit ─> verdict: checks each claim
//! runner: queries the fleet and draws the page                 guard: ends all processes, removes all files
//! keep: with --keep, leaves the fleet to the user until Ctrl-C
//! ```
//!
//! The producer, the arrivals and the audit are in `trial`.
//!
//! The demo runs the embedded clusters in this thread, and owns the processes and a directory of temporary files. All
//! of them end with the demo, however it ends. It copies no records itself, and observes the fleet only through its
//! command line and through Kafka.

mod children;
mod clusters;
mod fleet;
mod guard;
mod keep;
mod page;
mod rates;
mod runner;
mod screen;
mod script;
mod verdict;

use std::collections::BTreeMap;
use std::time::Duration;

use serde::Serialize;

use crate::daemon::signals::{Signals, unless_signal};
use crate::output;
use crate::output::failure::Failure;
use crate::output::print::Format;
use crate::trial::claims::Claim;
use children::Process;
use runner::Runner;
use screen::{Screen, Style, StyledLine};

/// The flags of `replisome demo`.
#[derive(clap::Args)]
pub struct DemoArgs {
    /// Afterwards, leave the fleet, its load and the console running until Ctrl-C
    #[arg(long)]
    keep: bool,
    /// Output format; json prints the results and the addresses as one line, and everything else to stderr
    #[arg(long, short, value_enum, value_name = "table|json", default_value = "table", hide_possible_values = true)]
    output: Format,
    /// Run the process that cleans up after a demo; the demo starts it itself
    #[arg(long, hide = true)]
    guard: bool,
}

/// The result in JSON output.
#[derive(Serialize)]
struct Report<'a> {
    console: &'a str,
    controllers: &'a str,
    route: &'a str,
    clusters: BTreeMap<&'a str, String>,
    processes: Vec<Process>,
    claims: &'a [Claim],
}

/// Runs the demo. Fails if one of its claims is wrong.
pub fn run(args: &DemoArgs) -> Result<(), Failure> {
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()
        .map_err(|error| Failure::failed(format!("can't start: {error}")))?;
    let outcome = runtime.block_on(async { if args.guard { guard::run() } else { demo(args).await } });
    // A command that is still running was killed with the other processes.
    runtime.shutdown_background();
    outcome
}

async fn demo(args: &DemoArgs) -> Result<(), Failure> {
    let mut signals = Signals::listen()?;
    // Its drop stops everything that the demo has started.
    let runner = Runner::start(Screen::new(args.output))?;
    let interrupted = |_| Err(Failure::failed("interrupted; nothing is left behind"));
    let claims = unless_signal(show(&runner, args), &mut signals).await.unwrap_or_else(interrupted)?;
    if args.keep
        && let Ok(Err(failure)) = unless_signal(keep::watch(&runner), &mut signals).await
    {
        return Err(failure);
    }
    let elapsed = round(runner.elapsed());
    drop(runner);
    let untrue = claims.iter().filter(|claim| !claim.holds).count();
    if untrue > 0 {
        return Err(Failure::failed(format!("{untrue} of these claims are wrong{}", busy())));
    }
    let end = if args.keep { "stopped".to_owned() } else { format!("all claims are true after {elapsed} s") };
    Screen::new(args.output).print(&StyledLine::new(Style::Plain, format!("\n{end}; no process and no file is left")))
}

/// Runs the script and prints its results.
async fn show(runner: &Runner, args: &DemoArgs) -> Result<Vec<Claim>, Failure> {
    let outcome = tokio::select! {
        outcome = script::run(runner) => outcome,
        failure = runner.watch() => Err(failure),
    };
    runner.leave();
    let (measured, console) = outcome?;
    let (claims, blank) = (verdict::claims(&measured), || StyledLine::new(Style::Plain, ""));
    let table = [vec![blank()], verdict::table(&measured.audit), vec![blank()]].concat();
    table.into_iter().chain(claims.iter().map(verdict::line)).try_for_each(|line| runner.print(&line))?;
    if args.keep {
        keep::prepare(runner).await?;
        keep::hints(runner, &console).iter().try_for_each(|line| runner.print(line))?;
    }
    if args.output == Format::Json {
        let report = Report {
            console: &console,
            controllers: &runner.fleet.addresses,
            route: clusters::ROUTE,
            clusters: runner.clusters.addresses().into(),
            processes: runner.fleet.children.running(),
            claims: &claims,
        };
        output::result(serde_json::to_string(&report).expect("the report is plain data"))?;
    }
    Ok(claims)
}

/// A hint for machines that are too busy for the demo.
fn busy() -> String {
    let load = std::fs::read_to_string("/proc/loadavg").unwrap_or_default();
    let load: f64 = load.split(' ').next().and_then(|load| load.parse().ok()).unwrap_or(0.0);
    let cores = std::thread::available_parallelism().map_or(1, usize::from);
    // The demo itself uses less than two cores.
    if load < 2.0 + 2.0 * cores as f64 {
        return String::new();
    }
    format!("; other work keeps this machine busy (load {load:.0}, {cores} cores): try again when it is idle")
}

fn round(duration: Duration) -> u64 {
    duration.as_secs_f64().round() as u64
}
