//! Measures what copying costs. Both engines of Replisome, both MirrorMakers and a bare TCP relay copy the same bytes between the
//! same brokers in one run.
//!
//! ```text
//! backlog:  fill a topic once ─> each copier, in turns ─> compare each record ─> CPU time, wall time, memory ─┐
//! steady:   1,000 records per second ─> compare each record ─> latency, CPU time ────────────────────────────┼─> report, plots
//! failover: three processes, one is killed ─> compare each record ─> the silence of each partition ──────────┘
//! ```
//!
//! The ratios are the result, because the machine and the brokers are the same for all copiers.
//! The cases `workers`, `lifecycle`, `consistent`, `identical-offsets`, `subjects`, `subjects-60ms` and `many-…`
//! measure only Replisome, on brokers of their own. The case `controllers` needs no brokers.
//!
//! Each finished case goes into the store, and all output is made from the store. So a run that was interrupted and
//! continued has the same tables and plots as any other.

mod backlog;
mod behind;
mod brokers;
mod cases;
mod consistent;
mod controllers;
mod copiers;
#[cfg(test)]
mod example;
mod failover;
mod identical_offsets;
mod lifecycle;
mod manual;
mod many_groups;
mod many_routes;
mod many_topics;
mod moves;
mod plots;
mod registries;
mod relay;
mod report;
mod requests;
mod run;
mod setup;
mod steady;
mod store;
mod subjects;
mod tables;
mod traffic;
mod usage;
mod workers;

use std::env;
use std::path::{Path, PathBuf};
use std::process::ExitCode;

use clap::Parser;
use replisome_tests::process;
use replisome_tests::scratch::Scratch;
use serde_json::{Value, json};

use cases::{CASES, Case};
use copiers::Copier;
use report::Report;
use run::Run;
use setup::Setup;
use steady::STREAMS;
use store::{Store, write_atomically};

/// The fewest runs whose median ignores an outlier.
const DEFAULT_RUNS: u8 = 3;
/// Makes a controller copy and check its table around each command.
const CHECK_INVARIANTS: &str = "REPLISOME_CHECK_INVARIANTS";

/// Compares the cost of copying between Replisome, both MirrorMakers and a bare TCP relay.
///
/// After an interruption, run the same command again: finished cases are skipped. To measure them again, delete the
/// folder `cases` in --output. A build contains its commit, so a new commit is another binary, and starts a new run.
///
/// To compare two builds, name the other one in `REPLISOME_PREVIOUS`, and add `--also previous`. That covers the
/// backlogs, streams and failovers. The other cases measure one binary, so repeat them with `make bench BIN=FILE`.
#[derive(Parser)]
struct Args {
    /// How often each copier copies each topic. The default is 3, but 1 for a backlog over a long link or with the copiers
    /// identical, records and mm1
    #[arg(long, value_parser = clap::value_parser!(u8).range(1..))]
    runs: Option<u8>,
    /// Only cases whose name contains one of these texts, such as `tls`, `150ms`, `wide` or `failover`; `wide$` matches the end
    #[arg(long, default_value = "", value_delimiter = ',')]
    only: Vec<String>,
    /// Thousandths of the usual number of records
    #[arg(long, default_value_t = 1_000, value_parser = clap::value_parser!(u32).range(1..))]
    size: u32,
    /// What copies the topics, instead of the usual copiers of each case
    #[arg(long, value_delimiter = ',')]
    copiers: Vec<Copier>,
    /// Further copiers for each case, such as `previous`: the binary that REPLISOME_PREVIOUS names
    #[arg(long, value_delimiter = ',')]
    also: Vec<Copier>,
    /// Replaces a setting of MirrorMaker 2, such as tasks.max=2; repeatable
    #[arg(long, value_name = "KEY=VALUE", value_parser = setting)]
    mm2: Vec<(String, String)>,
    /// The binary replisome-scale, which the case `controllers` needs
    #[arg(long, value_name = "BINARY")]
    scale: Option<PathBuf>,
    /// Keeps each finished case in this folder, and skips those of the same binaries, machine and options.
    /// Also writes the tables, their JSON and the plots into it
    #[arg(long, value_name = "DIR")]
    output: Option<PathBuf>,
    /// Measures nothing, and writes the complete run in --output into this folder of the manual, such as `docs`
    #[arg(long, value_name = "DIR", requires = "output", conflicts_with = "only")]
    write_docs: Option<PathBuf>,
    /// Prints the results as JSON
    #[arg(long)]
    json: bool,
    /// Runs as the relay
    #[arg(long, hide = true)]
    relay: Option<String>,
    #[command(flatten)]
    streams: steady::Options,
    #[command(flatten)]
    lifecycle: lifecycle::Options,
}

fn setting(text: &str) -> Result<(String, String), &'static str> {
    text.split_once('=').map(|(key, value)| (key.to_owned(), value.to_owned())).ok_or("write KEY=VALUE")
}

impl Args {
    fn chooses(&self, case: &str) -> bool {
        self.only.iter().any(|text| format!("{case}$").contains(text))
    }

    fn copiers(&self, usual: &[Copier]) -> Vec<Copier> {
        [if self.copiers.is_empty() { usual } else { &self.copiers }, &self.also].concat()
    }

    fn runs(&self) -> u8 {
        self.runs.unwrap_or(DEFAULT_RUNS)
    }

    fn backlog_runs(&self, case: &Case, copier: Copier) -> u8 {
        if self.runs.is_none() && case.is_measured_once(copier) { 1 } else { self.runs() }
    }

    /// The options that change the results of a case.
    fn options(&self) -> Value {
        json!({
            "runs": self.runs,
            "size": self.size,
            "copiers": self.copiers,
            "also": self.also,
            "mm2": self.mm2,
            "streams": self.streams,
            "lifecycle": self.lifecycle,
        })
    }

    fn has_default_options(&self) -> bool {
        self.options() == Self::parse_from(["replisome-bench"]).options()
    }

    fn setup(&self) -> Setup {
        Setup::read(self.options())
    }
}

/// The cases of a complete run, in the order of their tables.
fn case_names() -> Vec<&'static str> {
    let mut names = Vec::from_iter(CASES.iter().map(|case| case.name));
    names.extend([failover::NAME, moves::NAME, workers::NAME]);
    names.extend(STREAMS.iter().map(|stream| stream.name));
    names.extend([lifecycle::NAME, many_routes::NAME, many_groups::NAME, many_topics::NAME]);
    names.extend([
        consistent::NAME,
        identical_offsets::NAME,
        subjects::NAME,
        subjects::DISTANT_NAME,
        controllers::NAME,
    ]);
    names
}

fn main() -> ExitCode {
    let args = Args::parse();
    if let Some(job) = &args.relay {
        relay::run(job);
        return ExitCode::SUCCESS;
    }
    let outcome = match (&args.write_docs, &args.output) {
        (Some(docs), Some(output)) => write_docs(&args, docs, output),
        _ => measure(&args),
    };
    if let Err(error) = outcome {
        eprintln!("error: {error}");
        return ExitCode::FAILURE;
    }
    ExitCode::SUCCESS
}

fn write_docs(args: &Args, docs: &Path, output: &Path) -> Result<(), String> {
    if !args.has_default_options() {
        return Err("the manual describes a run with the default options; remove the others".to_owned());
    }
    let setup = args.setup();
    manual::write(docs, &setup, &Store::new(output, &setup))
}

fn measure(args: &Args) -> Result<(), String> {
    if env::var_os(CHECK_INVARIANTS).is_some() {
        return Err(format!(
            "cannot measure while {CHECK_INVARIANTS} is set, because its checks slow the controllers down; \
             unset it and run the benchmark again"
        ));
    }
    if args.copiers(&[]).contains(&Copier::Previous) && process::previous_binary().is_none() {
        return Err("the copier previous has no binary; set REPLISOME_PREVIOUS to its path".to_owned());
    }
    let mut chosen = Vec::from_iter(case_names().into_iter().filter(|case| args.chooses(case)));
    if chosen.is_empty() {
        exit_with_usage(&format!("no case matches --only; the cases are {}", case_names().join(", ")));
    }
    if args.scale.is_none() && chosen.contains(&controllers::NAME) {
        eprintln!("skipping the case controllers, which needs --scale");
        chosen.retain(|case| *case != controllers::NAME);
    }
    run::isolate_if_needed(&chosen);

    let scratch = Scratch::new("results");
    let setup = args.setup();
    let store = Store::new(args.output.as_deref().unwrap_or(scratch.path()), &setup);
    let (_, pending) = store.load(&chosen);
    eprintln!("{} of {} cases are already in {}", chosen.len() - pending.len(), chosen.len(), store.folder().display());
    // This also shows before the first case whether the folder is writable.
    write_atomically(&store.folder().join("setup.json"), &format!("{:#}\n", json!(setup)));
    Run { args, setup: &setup, store: &store, pending: &pending }.measure(run::has_far_links(&chosen));

    let (report, failed) = store.load(&chosen);
    if report.is_empty() && failed.is_empty() {
        exit_with_usage("nothing was measured: check --only, --copiers and --scale");
    }
    print(args, &setup, &report);
    if failed.is_empty() { Ok(()) } else { Err(format!("these cases have failed: {}", failed.join(", "))) }
}

fn print(args: &Args, setup: &Setup, report: &Report) {
    let mut json = json!(report);
    json["setup"] = json!(setup);
    let json = format!("{json:#}");
    let markdown = format!("Results of {setup}. A figure with a range is a median.{report}");
    println!("{}", if args.json { &json } else { &markdown });
    if let Some(folder) = &args.output {
        for (name, text) in [("results.json", json), ("results.md", markdown)].into_iter().chain(plots::all(report)) {
            write_atomically(&folder.join(name), &(text + "\n"));
        }
    }
}

fn exit_with_usage(message: &str) -> ! {
    clap::Error::raw(clap::error::ErrorKind::InvalidValue, format!("{message}\n")).exit()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse(flags: &str) -> Args {
        Args::try_parse_from(["replisome-bench"].into_iter().chain(flags.split(' '))).unwrap()
    }

    #[test]
    fn long_links_and_further_copiers_have_one_run_unless_the_runs_are_given() {
        let runs = |flags: &str, name: &str, copier: Copier| {
            parse(flags).backlog_runs(CASES.iter().find(|case| case.name == name).unwrap(), copier)
        };
        assert_eq!(runs("--json", "plain-64k", Copier::MirrorMaker2), 3);
        assert_eq!(runs("--json", "plain-64k", Copier::Records), 1);
        assert_eq!(runs("--json", "read-50ms", Copier::Batches), 1);
        assert_eq!(runs("--runs 5", "read-50ms", Copier::Batches), 5);
    }

    #[test]
    fn options_that_change_results_are_part_of_the_setup_and_the_choice_of_cases_is_not() {
        for flags in ["--runs 1", "--size 10", "--copiers mm2", "--also previous", "--mm2 tasks.max=2", "--wait 60"] {
            assert!(!parse(flags).has_default_options(), "{flags}");
        }
        for flags in ["--by-request-type", "--warm-up 30", "--end-after-verify"] {
            assert!(!parse(flags).has_default_options(), "{flags}");
        }
        for flags in ["--only lz4", "--json", "--output out --write-docs docs"] {
            assert!(parse(flags).has_default_options(), "{flags}");
        }
    }
}
