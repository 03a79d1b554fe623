//! Runs one seed through all phases.

mod late_producer;
pub mod switch;

use std::cell::RefCell;
use std::sync::{Arc, Mutex};
use std::time::{Duration, SystemTime};

use common::ids::TopicName;
use model::table::invariants::Violation;
use turmoil::Sim;

use crate::brokers::{Direction, Process, View};
use crate::checks::cuts::Cuts;
use crate::checks::{Checks, identical};
use crate::dice::Dice;
use crate::faults::Faults;
use crate::hosts::operator::{self, Operator};
use crate::hosts::{controller, switch_client, worker};
use crate::ledger::Ledger;
use crate::report::Report;
use crate::scenario::Scenario;
use crate::site::{Phase, Site};
use crate::workload::{RATE, ROUTES, Workload};
use crate::world::{World, lock};

/// The duration of a step. Messages arrive between steps.
pub const TICK: Duration = Duration::from_millis(5);
/// The time limit for the creation of the fleet.
const FOUND_MAX: Duration = Duration::from_secs(20);
/// The duration of the phase with faults.
const TROUBLE: Duration = Duration::from_secs(65);
/// The time limit for copying all records after the last fault.
const HEAL_MAX: Duration = Duration::from_secs(60);
/// The time limit for overwriting the offset of a lower owner without faults: owners check once a second.
const STORE_OVER_MAX: Duration = Duration::from_secs(4);
/// The time limit for planned moves.
const MOVES_MAX: Duration = Duration::from_secs(40);
/// How long an election and its consequences are observed: a lease, a grace period and a margin.
const ELECTION: Duration = Duration::from_secs(12);

/// The first panic of the process, even if a task or a destructor caught it.
static PANIC: Mutex<Option<String>> = Mutex::new(None);

pub struct Run {
    seed: u64,
    sim: Sim<'static>,
    site: Arc<Site>,
    workload: Workload,
    /// Only in `Scenario::Consistent`.
    ledger: Option<Ledger>,
    cuts: Cuts,
    faults: Faults,
    checks: Checks,
}

impl Run {
    /// Prepares the run of a seed.
    pub fn new(seed: u64, prints: bool) -> Self {
        std::panic::set_hook(Box::new(move |panic| {
            if prints {
                eprintln!("{panic}\n{}", std::backtrace::Backtrace::force_capture());
            }
            lock(&PANIC).get_or_insert(panic.to_string());
        }));
        let world = Arc::new(World::new(seed, prints));
        let mut sim = turmoil::Builder::new()
            .rng_seed(seed)
            .tick_duration(TICK)
            .simulation_duration(Duration::from_secs(3_600))
            .min_message_latency(Duration::ZERO)
            .max_message_latency(Duration::from_millis(15))
            .tcp_capacity(65_536)
            .epoch(SystemTime::UNIX_EPOCH)
            .build();
        let site = Site::new(&world);
        hosts(&mut sim, &site);
        let (workload, faults) = (Workload::new(&site.brokers, site.pools.keeps_offsets), Faults::new(&site));
        let ledger = (world.scenario() == Scenario::Consistent).then(|| Ledger::new(&site.brokers, &workload.topics));
        Self { seed, sim, site, workload, ledger, cuts: Cuts::default(), faults, checks: Checks::default() }
    }

    /// Runs all phases, or until the first violation.
    pub fn finish(mut self) -> Report {
        let outcome = self.phases();
        if let Err(Wrong::Slow(invariant, rule, found)) = outcome {
            self.site.world.violated(invariant, rule, found);
        }
        self.report()
    }

    fn phases(&mut self) -> Result<(), Wrong> {
        self.until(FOUND_MAX, ("C10", "a fleet can be created"), |run| {
            let is_done = run.site.is_operator_done();
            is_done && run.checks.controllers.newest().is_some_and(|table| !table.partitions().is_empty())
        })?;
        match self.site.world.scenario() {
            Scenario::Faults => self.phases_with_faults(),
            Scenario::Switch => {
                self.site.set_phase(Phase::Switch);
                switch::Switch::new(self).run()
            }
            Scenario::Rolling => {
                self.site.set_phase(Phase::Switch);
                switch::Switch::new(self).run_rolling()
            }
            Scenario::Consistent => {
                self.site.set_phase(Phase::Switch);
                switch::Switch::new(self).run_consistent()
            }
        }
    }

    fn phases_with_faults(&mut self) -> Result<(), Wrong> {
        self.site.set_phase(Phase::Trouble);
        self.lasts(TROUBLE, |run| run.faults.advance(&mut run.sim))?;

        self.faults.end(&mut self.sim);
        lock(&self.site.history).finish();
        self.site.brokers.heal();
        self.workload.rate = 0;
        self.site.set_phase(Phase::Heal);
        self.until(HEAL_MAX, ("C10", "after all faults end, everything is copied"), Self::is_finished)?;

        // Nothing is copied now, so no regular commit overwrites these late ones.
        self.site.brokers.store_late();
        self.until(
            STORE_OVER_MAX,
            ("D6", "the offset of a lower owner is overwritten, also without new records"),
            |run| !run.checks.are_low(&run.site),
        )?;

        self.workload.rate = RATE;
        lock(&self.site.brokers.copies).set_quiet();
        self.site.set_phase(Phase::Moves);
        self.until(MOVES_MAX, ("C10", "planned moves complete"), |run| run.site.is_operator_done())?;
        self.workload.rate = 0;
        self.until(MOVES_MAX, ("C10", "after planned moves, everything is copied"), Self::is_finished)?;
        self.until(MOVES_MAX, ("P6", "a rebalance leaves every pool even"), |run| run.checks.are_even())?;

        self.workload.rate = RATE;
        self.checks.moves.is_frozen = true;
        self.site.set_phase(Phase::Election);
        if let Some(leader) = self.site.leader() {
            self.faults.kill(&mut self.sim, &leader);
        }
        self.lasts(ELECTION, |_| ())?;
        self.workload.rate = 0;
        self.until(MOVES_MAX, ("C10", "after an election, everything is copied"), Self::is_finished)?;
        if let Some(table) = self.checks.controllers.newest().filter(|_| self.site.pools.keeps_offsets) {
            identical::check(&self.site, table);
        }
        self.site.set_phase(Phase::Over);
        Ok(())
    }

    fn is_finished(run: &mut Self) -> bool {
        run.site.is_operator_done() && run.checks.unfinished(&run.site).is_empty()
    }

    /// Runs for this time.
    fn lasts(&mut self, time: Duration, mut each: impl FnMut(&mut Self)) -> Result<(), Wrong> {
        let end = self.site.world.now() + time;
        while self.site.world.now() < end {
            each(self);
            self.step()?;
        }
        Ok(())
    }

    /// Runs until a condition is true.
    fn until(
        &mut self,
        longest: Duration,
        (invariant, rule): (&'static str, &'static str),
        mut is_so: impl FnMut(&mut Self) -> bool,
    ) -> Result<(), Wrong> {
        let end = self.site.world.now() + longest;
        while !is_so(self) {
            self.step()?;
            if self.site.world.now() >= end {
                let mut unfinished = self.checks.unfinished(&self.site);
                unfinished.push(format!("the operator is done: {}", self.site.is_operator_done()));
                return Err(Wrong::Slow(invariant, rule, unfinished.join("; ")));
            }
        }
        Ok(())
    }

    fn step(&mut self) -> Result<(), Wrong> {
        self.workload.advance();
        self.ledger.iter_mut().for_each(Ledger::advance);
        self.site.brokers.advance();
        let world = &self.site.world;
        if let Err(error) = self.sim.step() {
            world.violated("PROCESS", "no host fails", error.to_string());
        }
        world.set_now(self.sim.elapsed());
        if let Some(panic) = lock(&PANIC).clone() {
            world.violated("PANIC", "nothing panics", panic);
        }
        self.checks.look(&self.site);
        if let (Some(ledger), Some(table)) = (&self.ledger, self.checks.controllers.newest()) {
            let journal = TopicName::journal(table.fleet(), &ROUTES[0].0.parse().expect("a legal name"));
            self.cuts.look(&self.site, &journal, ledger);
        }
        if self.site.world.violation().is_some() { Err(Wrong::Violated) } else { Ok(()) }
    }

    fn report(&self) -> Report {
        let (world, copies) = (&self.site.world, lock(&self.site.brokers.copies));
        let bites = world.bites();
        let reverse_copies = self.site.brokers.copies_of(Direction::Reverse);
        let records: Vec<usize> =
            copies.all().chain(reverse_copies.all()).map(|(_, copied)| copied.arrived()).collect();
        let rejected = [
            (world.now() < Duration::from_secs(60), "shorter than 60 s"),
            (
                bites.keys().filter(|kind| **kind != "fast-clock" && !kind.starts_with("offsets-")).count() < 3,
                "fewer than 3 kinds of faults had an effect",
            ),
            (self.checks.moves.count == 0, "no owner changed"),
            (records.iter().any(|arrived| *arrived < 100), "fewer than 100 records of a partition"),
        ];
        let violation = world.violation();
        let why = rejected.iter().find(|(is_so, _)| *is_so).map(|(_, why)| (*why).to_owned());
        Report {
            seed: self.seed,
            hash: format!("{:016x}", world.hash()),
            rejected: why.filter(|_| violation.is_none() && world.scenario() == Scenario::Faults),
            violation: violation.map(|violation| (named(&violation), violation.to_string())),
            seconds: world.now().as_secs_f64(),
            bites,
            elections: self.checks.controllers.elections() as u64,
            moves: self.checks.moves.count,
            calls: lock(&self.site.history).answers(),
            records: records.iter().sum::<usize>() as u64,
            duplicates: copies.duplicates() + reverse_copies.duplicates(),
            revisions: self.checks.controllers.newest().map_or(0, |table| table.revision().0),
        }
    }
}

/// The number of the violated invariant. The table's own checks panic, and the text of the panic contains the number.
fn named(violation: &Violation) -> String {
    let of_table = |part: &str| {
        let (name, rest) = part.split_once(" (")?;
        rest.contains(") is violated").then(|| name.to_owned())
    };
    let in_text = violation.found.lines().flat_map(|line| line.split(": ")).find_map(of_table);
    in_text.filter(|_| violation.invariant == "PANIC").unwrap_or_else(|| violation.invariant.to_owned())
}

/// Why a run ends early.
enum Wrong {
    Violated,
    /// A required condition was not reached in time.
    Slow(&'static str, &'static str, String),
}

fn hosts(sim: &mut Sim<'static>, site: &Arc<Site>) {
    for (number, name) in (1..).zip(site.controllers.clone()) {
        let (site, dice) = (site.clone(), RefCell::new(site.world.dice(&format!("starts of {name}"))));
        let process = Process { host: name.clone(), number: 0 };
        let clusters = Arc::new(View::new(&site.brokers, process));
        sim.host(name, move || {
            let dice = Dice::new(dice.borrow_mut().draw(), "controller");
            controller::run(site.clone(), number, clusters.clone(), dice)
        });
    }
    for name in site.workers.clone() {
        let (site, dice) = (site.clone(), RefCell::new(site.world.dice(&format!("starts of {name}"))));
        sim.host(name.clone(), move || {
            worker::run(site.clone(), name.clone(), Dice::new(dice.borrow_mut().draw(), "worker"))
        });
    }
    if site.world.scenario() != Scenario::Faults {
        let site = site.clone();
        sim.host(switch_client::NAME, move || switch_client::run(site.clone()));
    }
    let site = site.clone();
    sim.host(operator::NAME, move || Operator::new(&site, site.world.dice("operator")).run());
}
