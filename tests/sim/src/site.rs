//! The machines of a run with everything that survives their processes: disks, clusters and the network. Also gives
//! access to the running processes.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};

use controller::base::CurrentLeader;
use raft::RaftNode;
use tokio_util::sync::CancellationToken;

use crate::brokers::{Brokers, Process};
use crate::checks::history::History;
use crate::disk::Disk;
use crate::hosts::stops::Stops;
use crate::hosts::switch_client::Terminal;
use crate::links::Links;
use crate::orders::Orders;
use crate::pools::Pools;
use crate::world::{World, lock};

/// The port of all controllers.
pub const PORT: u16 = 7400;
pub const CONTROLLERS: usize = 3;

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum Phase {
    /// Create the fleet, and add clusters and routes.
    Found,
    /// Faults and random changes by the operator.
    Trouble,
    /// No more faults. The operator undoes all changes, and all records are copied (C10).
    Heal,
    /// Planned moves cause no duplicates (D4).
    Moves,
    /// An election moves nothing (C6), and assigned partitions continue (C9).
    Election,
    /// Replaces the phases from `Trouble` on in `Scenario::Switch` and `Scenario::Rolling`.
    Switch,
    Over,
}

pub struct Site {
    pub world: Arc<World>,
    pub links: Arc<Links>,
    pub stops: Arc<Stops>,
    pub brokers: Arc<Brokers>,
    pub orders: Orders,
    pub terminal: Mutex<Terminal>,
    /// The calls and answers of all callers.
    pub history: Mutex<History>,
    /// The controllers' names, ordered by node id.
    pub controllers: Vec<String>,
    pub workers: Vec<String>,
    pub pools: Pools,
    disks: BTreeMap<String, Disk>,
    seen: Mutex<Seen>,
}

/// The running processes.
struct Seen {
    phase: Phase,
    /// The last phase whose tasks the operator has completed.
    operator_did: Option<Phase>,
    controllers: BTreeMap<String, Controller>,
    /// The number of processes that each worker's host has had.
    processes: BTreeMap<String, u32>,
    workers: BTreeMap<String, (Process, CancellationToken)>,
}

/// A controller's process, with its observable parts.
#[derive(Clone)]
pub struct Controller {
    pub raft: RaftNode,
    pub current_leader: CurrentLeader,
}

impl Site {
    /// Creates the machines without processes.
    pub fn new(world: &Arc<World>) -> Arc<Self> {
        let named = |letter: char, count: usize| (1..=count).map(|number| format!("{letter}{number}")).collect();
        let (controllers, workers): (Vec<String>, Vec<String>) =
            (named('c', CONTROLLERS), named('w', world.scenario().workers()));
        let disks = controllers.iter().map(|name| (name.clone(), Disk::new(world, name))).collect();
        let (running, processes, tokens) = Default::default();
        let seen = Seen { phase: Phase::Found, operator_did: None, controllers: running, processes, workers: tokens };
        Arc::new(Self {
            world: world.clone(),
            links: Arc::new(Links::new(world)),
            stops: Arc::new(Stops::new(world)),
            brokers: Arc::new(Brokers::new(world)),
            orders: Orders::default(),
            terminal: Mutex::default(),
            history: Mutex::new(History::new(world)),
            controllers,
            workers,
            pools: Pools::new(world),
            disks,
            seen: Mutex::new(seen),
        })
    }

    pub fn disk(&self, controller: &str) -> &Disk {
        &self.disks[controller]
    }

    pub fn address(controller: &str) -> String {
        format!("{controller}:{PORT}")
    }

    pub fn addresses(&self) -> Vec<String> {
        self.controllers.iter().map(|name| Self::address(name)).collect()
    }

    pub fn phase(&self) -> Phase {
        lock(&self.seen).phase
    }

    /// Starts a phase.
    pub fn set_phase(&self, phase: Phase) {
        self.world.note("run", format_args!("phase {phase:?}"));
        lock(&self.seen).phase = phase;
    }

    /// The operator has completed the tasks of a phase.
    pub fn operator_did(&self, phase: Phase) {
        lock(&self.seen).operator_did = Some(phase);
    }

    /// Whether the operator has completed the tasks of the current phase.
    pub fn is_operator_done(&self) -> bool {
        let seen = lock(&self.seen);
        seen.operator_did == Some(seen.phase)
    }

    /// A controller's process has started.
    pub fn controller_started(&self, name: &str, controller: Controller) {
        lock(&self.seen).controllers.insert(name.to_owned(), controller);
    }

    /// A process is about to die.
    pub fn ends(&self, host: &str) {
        let mut seen = lock(&self.seen);
        seen.controllers.remove(host);
        seen.workers.remove(host);
    }

    /// The running process of a worker, if any.
    pub fn worker(&self, name: &str) -> Option<Process> {
        lock(&self.seen).workers.get(name).map(|(process, _)| process.clone())
    }

    /// The running controllers.
    pub fn running(&self) -> BTreeMap<String, Controller> {
        lock(&self.seen).controllers.clone()
    }

    /// The controller that acts as the leader, if any.
    pub fn leader(&self) -> Option<String> {
        self.running().into_iter().find_map(|(name, it)| it.current_leader.leading().map(|_| name))
    }

    /// The next process of a worker's host.
    pub fn next_process(&self, host: &str) -> Process {
        let mut seen = lock(&self.seen);
        let number = seen.processes.entry(host.to_owned()).or_default();
        *number += 1;
        Process { host: host.to_owned(), number: *number }
    }

    /// A worker's process has started.
    pub fn worker_started(&self, process: &Process, shutdown: &CancellationToken) {
        lock(&self.seen).workers.insert(process.host.clone(), (process.clone(), shutdown.clone()));
    }

    /// Shuts down a worker's process, if one runs.
    pub fn shut_down(&self, worker: &str) -> bool {
        let seen = lock(&self.seen);
        let Some((_, shutdown)) = seen.workers.get(worker) else { return false };
        shutdown.cancel();
        true
    }
}
