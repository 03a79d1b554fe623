//! Fault scenarios: faults of the network, the brokers, the topics and the fleet, while a fleet copies a mixed load between two
//! clusters of three brokers.
//!
//! ```text
//! site: both clusters, six hosts ─┬─> world: one run
//! scenario, or a random mix ──────┘     ├─ fleet, load, groups
//!                                       ├─ kinds: inject a fault, show that it had an effect, end it
//!                                       ├─ observer ─> timeline ──────────────────┐
//!                                       └─ check: records and group offsets ─────┴─> report
//! ```
//!
//! `disaster` loses a whole site. It uses the same fleet, groups and report, on clusters of its own.
//!
//! The target uses TLS and forgets its producers every second, and one worker is 20 ms away from both clusters. One
//! topic is compacted, one has timestamps that are a week old, and one has 90 quiet partitions, whose fetch sessions
//! the brokers refuse with `--session-slots 2`.

mod check;
mod disaster;
mod fleet;
mod groups;
mod kinds;
mod load;
mod observer;
mod random;
mod report;
mod rules;
mod scenario;
mod site;
mod world;

use std::panic::{self, AssertUnwindSafe};
use std::path::PathBuf;
use std::time::Duration;

use replisome_tests::jars::Jars;
use replisome_tests::network;
use replisome_tests::random::Random;

use check::{Repeats, Totals};
pub use disaster::Disaster;
use observer::Observer;
pub use report::table;
use report::{Outcome, Timeline};
pub use scenario::Scenario;
use site::Site;
use world::World;

/// A bug of `common/src/bug.rs`, the scenario and the engine that must show it, and a part of the finding.
pub struct Bug {
    pub name: &'static str,
    pub scenario: &'static str,
    pub engine: &'static str,
    finding: &'static str,
}

pub const BUGS: &[Bug] = &[
    Bug { name: "copies-aborted", scenario: "leader-killed", engine: "batches", finding: "never committed" },
    Bug { name: "group-ahead", scenario: "leader-killed", engine: "batches", finding: "skips records" },
    Bug { name: "repeats-known", scenario: "coordinator-killed", engine: "batches", finding: "twice" },
    Bug { name: "new-producer", scenario: "late-batches", engine: "batches", finding: "twice" },
    Bug { name: "no-rewind", scenario: "write-withdrawn", engine: "records", finding: "are lost" },
];

#[derive(Clone)]
pub struct Run {
    pub plan: Plan,
    pub seed: u64,
    pub engine: String,
    pub session_slots: u32,
    /// Whether all workers are far from the source, and the application writes more than one connection carries.
    pub has_distant_source: bool,
    /// With a planted bug, the run passes only if the check finds a violation.
    pub bug: Option<&'static Bug>,
    /// The binary that the fleet starts with, if that is not the one under test.
    pub previous: Option<PathBuf>,
}

#[derive(Clone)]
pub enum Plan {
    One(Scenario),
    /// Several of these at a time, for so long.
    Random(Vec<Scenario>, Duration),
    Disaster(Disaster),
}

/// Why a run has failed.
enum Failure {
    /// The records or the offsets of a group are wrong.
    Violation(String),
    /// A fault had no effect, or something that the run waited for did not happen.
    Incomplete(String),
}

/// Moves this process into namespaces of its own, and does each run there.
pub fn run_all(runs: &[Run]) -> Vec<Outcome> {
    Jars::Kafka.directory();
    network::isolate();
    let mut site = None;
    let run = |(number, run): (usize, &Run)| {
        let timeline = Timeline::begin(run);
        let result = panic::catch_unwind(AssertUnwindSafe(|| run.on(&mut site, number, &timeline)));
        let result = result.unwrap_or_else(|panic| {
            // A broker may still be down.
            site = None;
            let text = panic.downcast_ref::<String>().map(String::as_str).or_else(|| panic.downcast_ref().copied());
            Err(Failure::Incomplete(text.unwrap_or("see the message above").to_owned()))
        });
        timeline.end(run, result)
    };
    runs.iter().enumerate().map(run).collect()
}

impl Run {
    /// Starts the site if the run needs it.
    fn on(&self, site: &mut Option<Site>, number: usize, timeline: &Timeline) -> Result<Totals, Failure> {
        let random = &mut Random::new(self.seed);
        match &self.plan {
            Plan::One(scenario) => {
                let world =
                    World::start(site.get_or_insert_with(|| Site::start(self.session_slots)), self, number, timeline);
                self.inject_and_check(world, |world| kinds::inject(scenario, world, random, true))
            }
            Plan::Random(scenarios, time) => {
                let world =
                    World::start(site.get_or_insert_with(|| Site::start(self.session_slots)), self, number, timeline);
                self.inject_and_check(world, |world| random::mix(scenarios, *time, world, random))
            }
            Plan::Disaster(disaster) => {
                // Its brokers and its delay of one host would disturb.
                *site = None;
                disaster.run(random, timeline)
            }
        }
    }

    fn inject_and_check(
        &self,
        world: World<'_>,
        inject: impl FnOnce(&World<'_>) -> Result<(), String>,
    ) -> Result<Totals, Failure> {
        let (injected, owners) = Observer::watch(&world, || {
            let injected = inject(&world);
            world.wait_for_progress("after the faults");
            injected.and_then(|()| world.check_ranges_were_read())
        });
        let repeats = match &self.plan {
            Plan::One(scenario) if scenario.planned => Repeats::None,
            _ if !world.has_batches => Repeats::All,
            Plan::One(scenario) if !scenario.two_owners => Repeats::Compacted,
            Plan::One(_) => Repeats::CompactedAndOld,
            _ => Repeats::Mixed,
        };
        let totals = check::all(&world, repeats).map_err(Failure::Violation);
        world.delete_topics();
        owners
            .map_err(Failure::Violation)
            .and(totals)
            .and_then(|totals| injected.map(|()| totals).map_err(Failure::Incomplete))
    }

    fn name(&self) -> String {
        let name = match &self.plan {
            Plan::One(scenario) => &scenario.name,
            Plan::Disaster(disaster) => &disaster.name,
            Plan::Random(..) => "random",
        };
        self.bug.map_or_else(|| name.to_owned(), |bug| format!("{name}+{}", bug.name))
    }
}
