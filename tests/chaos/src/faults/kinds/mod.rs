//! The kinds of faults. Each one begins, lasts, and ends in one call, and returns evidence that it had an effect.

pub mod brokers;
pub mod fleet;
pub mod network;
pub mod topics;

use std::fmt::Display;
use std::thread::{self, ScopedJoinHandle};
use std::time::Duration;

use replisome_tests::random::Random;
use replisome_tests::replicated_cluster::BROKERS;
use replisome_tests::wait;
use serde::Deserialize;

use super::fleet::Member;
use super::scenario::{Replaced, Scenario};
use super::site::Side;
use super::world::{ROUTE, World, until};

pub trait Fault: Sync {
    /// What it needs for itself.
    fn parts(&self) -> Vec<Part>;

    /// Returns its effect, or why it had none. Panics if the fleet does not react as the manual says.
    fn inject(&self, cx: &Context<'_>) -> Result<String, String>;
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Part {
    Network,
    Cluster(Side),
    Controllers,
    Workers,
    /// It can happen only once in a run.
    WholeRun,
}

/// Members of the fleet, as a scenario names them.
#[derive(Clone, Copy, Debug, Deserialize, PartialEq, Eq)]
#[serde(rename_all = "kebab-case")]
pub enum Whom {
    /// A random one with partitions. It is the same for all faults of a scenario.
    Worker,
    Workers,
    /// The controller that leads when the scenario begins.
    Leader,
    Controllers,
}

/// What the faults of one scenario share.
pub struct Context<'a> {
    pub world: &'a World<'a>,
    /// The id of a random broker.
    pub broker: i32,
    worker: &'a Member,
    leader: &'a Member,
    scenario: &'a Scenario,
    is_alone: bool,
}

/// Runs all faults of a scenario. Fails if one had no effect. `is_alone` tells that no other scenario runs meanwhile.
pub fn inject(scenario: &Scenario, world: &World<'_>, random: &mut Random, is_alone: bool) -> Result<(), String> {
    let (first, broker) = (random.below(3) as usize, BROKERS[random.below(3) as usize]);
    let worker = until("a worker has partitions", || {
        let (table, workers) = (world.fleet.table_of(ROUTE)?, &world.fleet.workers);
        workers[first..].iter().chain(workers).find(|worker| !table.of(&worker.name).is_empty())
    });
    let cx = &Context { world, broker, worker, leader: world.fleet.leader(), scenario, is_alone };
    let inject = |(after, fault): (u16, &dyn Fault)| {
        wait::pass(Duration::from_secs(after.into()));
        let effect = fault.inject(cx).map_err(|why| format!("no effect: {why}"));
        let (Ok(text) | Err(text)) = &effect;
        world.timeline.effect(&cx.named(text));
        effect.map(drop)
    };
    thread::scope(|scope| {
        let threads: Vec<_> = scenario.faults().into_iter().map(|fault| scope.spawn(move || inject(fault))).collect();
        Vec::from_iter(threads.into_iter().map(join)).into_iter().collect()
    })
}

/// The result of a thread. Its panic continues with the same message.
pub fn join<T>(thread: ScopedJoinHandle<'_, T>) -> T {
    thread.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic))
}

impl Context<'_> {
    pub fn note(&self, text: impl Display) {
        self.world.timeline.note("**fault**", self.named(text));
    }

    /// Lets a fault last.
    pub fn hold(&self) {
        wait::pass(Duration::from_secs(self.scenario.seconds.into()));
        // Together with other faults, the fleet may be unable to react.
        if !self.is_alone {
            return;
        }
        let fleet = &self.world.fleet;
        match self.scenario.replaces {
            Some(Replaced::Worker) => {
                until("others have its partitions", || {
                    fleet.table_of(ROUTE)?.of(&self.worker.name).is_empty().then_some(())
                });
            }
            Some(Replaced::Leader) => {
                until("another one leads", || (fleet.leader().name != self.leader.name).then_some(()))
            }
            None => {}
        }
        if self.scenario.keeps_copying {
            self.world.wait_for_progress("during the fault");
        }
    }

    pub fn members(&self, whom: Whom) -> Vec<&Member> {
        match whom {
            Whom::Worker => vec![self.worker],
            Whom::Workers => self.world.fleet.workers.iter().collect(),
            Whom::Leader => vec![self.leader],
            Whom::Controllers => self.world.fleet.controllers.iter().collect(),
        }
    }

    pub fn names(&self, whom: Whom) -> String {
        let names = Vec::from_iter(self.members(whom).iter().map(|member| member.name.as_str())).join(", ");
        if whom == Whom::Leader { format!("the leader {names}") } else { names }
    }

    /// Waits until a partition of a topic is held for one of these reasons, and returns that.
    pub fn wait_until_held(&self, topic: &str, reasons: &[&'static str]) -> &'static str {
        until(&format!("{topic} is held as {}", reasons.join(" or ")), || {
            let table = self.world.fleet.table_of(ROUTE)?;
            let is_held =
                |reason: &&str| table.rows.iter().any(|((own, _), row)| own == topic && row.reason["kind"] == *reason);
            reasons.iter().copied().find(is_held)
        })
    }

    fn named(&self, text: impl Display) -> String {
        if self.is_alone { text.to_string() } else { format!("{}: {text}", self.scenario.name) }
    }
}

/// The effect, if this count of something is not zero.
fn counted(count: impl Display, what: impl Display) -> Result<String, String> {
    let text = format!("{count} {what}");
    if text.starts_with("0 ") { Err(text) } else { Ok(text) }
}
