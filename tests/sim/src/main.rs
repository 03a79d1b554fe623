//! Simulates fleets. See `docs/testing.md`.
//!
//! The same seed gives the same run: `mad-turmoil` replaces libc's `getrandom` and `clock_gettime`, turmoil advances
//! Tokio's clock, and the simulation sets each election timeout. The wall clocks of all processes agree, because the
//! product uses them only for events, session ids and the timestamp limits of topics.
//!
//! Apart from the planted bugs, simulated and shipped code differ only behind these interfaces:
//!
//! | interface | in production | in the simulation |
//! | --- | --- | --- |
//! | `proto::wire::Wire`, `controller::node::Node` | TCP | turmoil's TCP |
//! | `raft::Storage` | sled and files | bytes in memory; unsynced ones are lost in a crash |
//! | `common::blocking::Blocking` | Tokio's blocking threads | inline, after some simulated time |
//! | `kafka_core::client::Clients` | Kafka clients | clusters in memory |
//! | `worker::host::Host` | a thread for each loop | a task for each loop |
//!
//! A run with random faults counts only if it lasted 60 simulated seconds, three kinds of faults had an effect, an
//! owner changed, and every partition had a hundred records. A batch fails if fewer than 80% of its runs count, or if a
//! kind of fault or a case of the switch never occurred.

mod batch;
mod brokers;
#[cfg(feature = "bugs")]
mod bugs;
mod checks;
mod dice;
mod disk;
mod faults;
mod hosts;
mod ledger;
mod links;
mod orders;
mod pools;
mod report;
mod run;
mod scenario;
mod site;
mod trace;
mod wire;
mod workload;
mod world;

use std::num::{NonZeroU64, NonZeroUsize};
use std::process::ExitCode;
use std::thread::available_parallelism;

use clap::Parser;
use mad_turmoil::time::SimClocksGuard;
use rand::SeedableRng;
use rand::rngs::StdRng;

use batch::Batch;
use run::Run;

/// Simulate fleets: real controllers and workers, an in-memory network, disks and Kafka clusters, and random faults
/// from a seed
#[derive(Parser)]
#[command(
    after_help = "Exit codes: 0 all checks passed; 1 an invariant was violated, a seed gave different results, a kind of \
fault never had an effect, or too few seeds are valid runs; 2 wrong command line."
)]
struct Args {
    /// The seed, or the first seed; seeds from 2000000 on simulate a switch, from 3000000 on a rolling one, and from
    /// 4000000 on a consistent failover
    #[arg(long, default_value_t = 1)]
    seed: u64,
    /// Run this number of seeds, each in its own process; without it, run one seed in this process
    #[arg(long, value_name = "N")]
    seeds: Option<u64>,
    /// Number of parallel processes; default: the number of cores
    #[arg(long, value_name = "N")]
    jobs: Option<NonZeroUsize>,
    /// Run one in N seeds twice; both runs must have the same events
    #[arg(long, value_name = "N", requires = "seeds")]
    twice_each: Option<NonZeroU64>,
    /// End after the first violation
    #[arg(long, requires = "seeds")]
    stop: bool,
    /// Plant each bug and print after how many seeds it is found; PREFIX selects bugs by name
    #[cfg(feature = "bugs")]
    #[arg(long, value_name = "PREFIX", num_args = 0..=1, default_missing_value = "", conflicts_with_all = ["seeds", "seed"])]
    bugs: Option<String>,
    /// Search so many times for each planted bug, each time with other seeds
    #[cfg(feature = "bugs")]
    #[arg(long, value_name = "N", default_value_t = 5, value_parser = clap::value_parser!(u8).range(1..), requires = "bugs")]
    searches: u8,
    /// Print all events to stderr, with the log messages that `RUST_LOG` selects
    #[arg(long, conflicts_with = "seeds")]
    trace: bool,
    /// Print the report as JSON
    #[arg(long, conflicts_with = "seeds")]
    json: bool,
}

fn main() -> ExitCode {
    let args = Args::parse();
    let jobs = args.jobs.or_else(|| available_parallelism().ok()).map_or(1, NonZeroUsize::get);
    #[cfg(feature = "bugs")]
    if let Some(prefix) = &args.bugs {
        return bugs::run(prefix, args.searches, jobs);
    }
    if let Some(seeds) = args.seeds {
        let Args { seed: first, twice_each, stop: stops, .. } = args;
        return Batch { first, seeds, jobs, twice_each, stops, bug: None }.run();
    }
    if args.trace {
        // The filter's hash maps would change the hash keys of this thread, and with them the run.
        let init = || {
            let filter = tracing_subscriber::EnvFilter::from_default_env();
            tracing_subscriber::fmt().with_env_filter(filter).without_time().with_writer(std::io::stderr).init();
        };
        std::thread::spawn(init).join().expect("logging can be set up");
    }
    let _clocks = SimClocksGuard::init();
    mad_turmoil::rand::set_rng(StdRng::seed_from_u64(args.seed));
    let report = Run::new(args.seed, args.trace).finish();
    match args.json {
        true => println!("{}", serde_json::to_string(&report).expect("a report is plain")),
        false => println!("{report}"),
    }
    if report.violation.is_none() { ExitCode::SUCCESS } else { ExitCode::FAILURE }
}
