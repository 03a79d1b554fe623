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
//! The case `lifecycle` measures the operations of a fleet instead, on brokers of its own.

mod backlog;
mod brokers;
mod cases;
mod copiers;
mod failover;
mod lifecycle;
mod plots;
mod registries;
mod relay;
mod report;
mod steady;
mod traffic;
mod usage;

use std::path::PathBuf;
use std::process::ExitCode;
use std::{env, fs};

use clap::Parser;
use replisome_tests::jars::Jars;
use replisome_tests::network;

use brokers::Brokers;
use cases::{CASES, Case};
use copiers::Copier;
use report::Report;
use steady::{STREAMS, Streams};

/// Compares the cost of copying between Replisome, both MirrorMakers and a bare TCP relay.
#[derive(Parser)]
struct Args {
    /// How often each copier copies each topic
    #[arg(long, default_value_t = 3, value_parser = clap::value_parser!(u8).range(1..))]
    runs: u8,
    /// Only cases whose name contains one of these texts, such as `tls`, `150ms`, `wide` or `failover`; `wide$` matches the end
    #[arg(long, default_value = "", value_delimiter = ',')]
    only: Vec<String>,
    /// Thousandths of the usual number of records
    #[arg(long, default_value_t = 1_000, value_parser = clap::value_parser!(u32).range(1..))]
    size: u32,
    /// What copies the topics, instead of the usual copiers of each case
    #[arg(long, value_delimiter = ',')]
    copiers: Vec<Copier>,
    /// Further copiers for each case, such as `previous`
    #[arg(long, value_delimiter = ',')]
    also: Vec<Copier>,
    /// Replaces a setting of MirrorMaker 2, such as tasks.max=2; repeatable
    #[arg(long, value_name = "KEY=VALUE", value_parser = setting)]
    mm2: Vec<(String, String)>,
    /// Writes the tables, their JSON and the plots into this folder
    #[arg(long, value_name = "DIR")]
    output: Option<PathBuf>,
    /// Prints the results as JSON
    #[arg(long)]
    json: bool,
    /// Runs as the relay
    #[arg(long, hide = true)]
    relay: Option<String>,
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
}

fn main() -> ExitCode {
    let args = Args::parse();
    if let Some(job) = &args.relay {
        relay::run(job);
        return ExitCode::SUCCESS;
    }
    let cases: Vec<&Case> = CASES.iter().filter(|case| args.chooses(case.name)).collect();
    let streams = STREAMS.iter().map(|stream| stream.name);
    let names = Vec::from_iter(CASES.iter().map(|case| case.name).chain(streams).chain(["failover", "lifecycle"]));
    if !names.iter().any(|name| args.chooses(name)) {
        let text = format!("no case matches --only; the cases are {}\n", names.join(", "));
        clap::Error::raw(clap::error::ErrorKind::InvalidValue, text).exit();
    }
    let has_far_links = cases.iter().any(|case| case.link.round_trip().is_some());
    if has_far_links {
        let _downloaded = [Jars::Kafka, Jars::Connect, Jars::MirrorMaker].map(Jars::directory);
        network::isolate();
    }
    if let Some(folder) = &args.output {
        fs::create_dir_all(folder).unwrap_or_else(|error| panic!("--output {}: {error}", folder.display()));
    }
    let mut exit_code = ExitCode::SUCCESS;
    if args.chooses("lifecycle") {
        let results = lifecycle::measure(args.lifecycle, &args.output.clone().unwrap_or_else(env::temp_dir));
        if lifecycle::has_failed_step(&results) {
            exit_code = ExitCode::FAILURE;
        }
        if names.iter().filter(|name| args.chooses(name)).count() == 1 {
            println!("{results}");
            return exit_code;
        }
    }
    let report = measure(&args, &cases, &Brokers::start(has_far_links));
    if report.is_empty() {
        clap::Error::raw(clap::error::ErrorKind::InvalidValue, "none of --copiers can run a case of --only\n").exit();
    }
    let json = serde_json::to_string_pretty(&report).expect("a report is plain");
    println!("{}", if args.json { json.clone() } else { report.to_string() });
    if let Some(folder) = &args.output {
        let tables = [("results.json", json), ("results.md", report.to_string())];
        for (name, text) in tables.into_iter().chain(plots::all(&report)) {
            fs::write(folder.join(name), text + "\n").unwrap_or_else(|error| panic!("write {name}: {error}"));
        }
    }
    exit_code
}

fn measure(args: &Args, cases: &[&Case], brokers: &Brokers) -> Report {
    let (mut report, runs) = (Report::of_this_machine(), usize::from(args.runs));
    for same_topic in cases.chunk_by(|a, b| a.workload == b.workload) {
        let filled = same_topic[0].workload.scaled(args.size).fill(&brokers.source);
        for case in same_topic {
            let mut copiers = args.copiers(case.copiers);
            copiers.retain(|copier| copier.supports(case.workload.transform));
            let costs = backlog::measure(case, &filled, brokers, &copiers, runs, &args.mm2);
            report.add_backlog(case.name, &filled, &costs);
        }
        filled.delete(&brokers.source);
    }
    if args.chooses("failover") {
        report.failover = failover::measure(&args.copiers(failover::COPIERS), brokers, runs);
    }
    let mut streams = Streams::new(brokers, args.runs.into(), args.size, &args.mm2);
    for stream in STREAMS.iter().filter(|stream| args.chooses(stream.name)) {
        let copiers = args.copiers(stream.copiers).into_iter().filter(|copier| *copier != Copier::Relay);
        for copier in stream.has_baseline().then_some(None).into_iter().chain(copiers.map(Some)) {
            report.steady.push(streams.measure(stream, copier));
        }
    }
    report
}
