//! Measures what copying costs: both engines of `replisome mirror`, and MirrorMaker 2 with its best settings, copy the same topics
//! between the same brokers in one run.
//!
//! ```text
//! workloads: fill a topic once ─> each copier, in turns ─> compare both topics record by record ─> CPU, memory, time
//! ```
//!
//! The ratios are the result: the machine and the brokers are the same for all copiers. A result counts only if both topics are
//! equal. `steady` then measures the latency of both engines, and what they cost while little is written.

mod copiers;
mod report;
mod steady;
mod workloads;

use std::process::ExitCode;

use clap::Parser;
use replisome_tests::kafka_cluster::{KafkaCluster, Options};

use copiers::Copier;
use report::{Measured, Report};
use workloads::WORKLOADS;

/// Compares the CPU cost of copying.
#[derive(Parser)]
struct Args {
    /// How often each copier copies each topic
    #[arg(long, default_value_t = 5)]
    runs: usize,
    /// Only workloads whose name contains one of these texts; `steady` for latency and idle partitions
    #[arg(long, default_value = "", value_delimiter = ',')]
    only: Vec<String>,
    /// Thousandths of the usual number of records
    #[arg(long, default_value_t = 1_000)]
    size: u32,
    /// What copies the topics
    #[arg(long, default_value = "batches,records,mm2", value_delimiter = ',')]
    copiers: Vec<Copier>,
    /// Print the results as JSON
    #[arg(long)]
    json: bool,
}

fn main() -> ExitCode {
    let args = Args::parse();
    // Brokers as they are used: the network buffers follow the connection.
    let properties = [("socket.send.buffer.bytes", "-1"), ("socket.receive.buffer.bytes", "-1")];
    let options = Options { properties: &properties, is_benchmarked: true, ..Options::default() };
    let (source, target) = KafkaCluster::start_pair("bench", options);
    let is_chosen = |name: &str| args.only.iter().any(|text| name.contains(text));
    let mut report = Report::default();
    for workload in WORKLOADS.iter().filter(|workload| is_chosen(workload.name)) {
        let workload = workload.scaled(args.size);
        eprintln!("{}: writing {} records", workload.name, workload.records);
        let filled = workload.fill(&source);
        for run in 0..args.runs {
            // Forwards and backwards in turns, so that no copier always has the warmer machine.
            let mut order = args.copiers.clone();
            if run % 2 == 1 {
                order.reverse();
            }
            for copier in order {
                let cost = copier.copy(&workload, &filled, source.bootstrap(), target.bootstrap(), run);
                eprintln!("{} {}: {cost:?}", workload.name, copier.name());
                report.add(Measured { workload: workload.name, copier: copier.name(), cost }, &filled);
            }
        }
    }
    let steady = match is_chosen("steady") {
        true => steady::measure(&args.copiers, source.bootstrap(), target.bootstrap()),
        false => Vec::new(),
    };
    if args.json {
        let results = serde_json::json!({ "copies": report.rows(), "steady": steady });
        println!("{}", serde_json::to_string_pretty(&results).expect("a report is plain"));
    } else {
        println!("{report}\n\n{}", steady::table(&steady));
    }
    ExitCode::SUCCESS
}
