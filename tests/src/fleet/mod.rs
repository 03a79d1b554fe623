//! A fleet of real processes: controllers and workers of the binary under test, managed with its own admin commands.
//!
//! ```text
//! Fleet ── Node: one controller or worker: files, ports, process; killed, stopped, started again
//!       ├─ commands: the admin commands; `cli` runs them, also for other fleets
//!       ├─ table: the assignment table at one moment, and what differs between two
//!       ├─ relay: connections to the controllers, which can be slow, or cut off for single processes
//!       └─ wire: a fake worker, leader or operator that uses the protocol directly
//! ```
//!
//! Owns the files, ports and processes of the nodes, and the queries to them. Never judges the answers, and never reads
//! the data directories.

mod certificates;
mod cli;
mod commands;
mod link;
mod node;
mod relay;
mod rows;
mod secrets;
mod settle;
mod table;
mod terminal;
mod waits;
pub mod wire;

use std::time::Duration;

pub use certificates::Certificates;
pub use cli::{Cli, Output, Unfinished, items, run as run_cli, words};
pub use link::Link;
pub use node::Node;
pub use rows::Rows;
pub use table::{Change, Owner, Place, Row, Table};
pub use waits::problems_of;

use crate::child::Signal;
use crate::kafka_cluster::KafkaCluster;
use crate::schema_registry;
pub use relay::Relay;

/// Longest time for any action of a healthy fleet on a busy machine.
pub const TIMEOUT: Duration = Duration::from_secs(60);

/// Controllers and workers; all are killed when dropped.
#[derive(Debug)]
pub struct Fleet {
    /// The controllers; their node ids are 1, 2, 3.
    pub controllers: Vec<Node>,
    /// The workers, named `w1`, `w2`, ….
    pub workers: Vec<Node>,
    /// The relays to the controllers; empty if the test cuts off no process.
    relays: Vec<Relay>,
    environment: Vec<(String, String)>,
}

impl Fleet {
    /// Starts a fleet, and waits until a controller leads and every worker is live.
    #[track_caller]
    pub fn start(controllers: usize, workers: usize) -> Self {
        let mut fleet = Self::prepare(controllers, workers);
        fleet.start_all();
        fleet
    }

    /// Starts all nodes and waits until a controller leads and every worker is live.
    #[track_caller]
    pub fn start_all(&mut self) {
        self.controllers.iter_mut().chain(&mut self.workers).for_each(Node::spawn);
        self.controllers.iter_mut().for_each(Node::wait_until_serving);
        self.leader();
        for number in 1..=self.workers.len() {
            self.wait_for_worker(&format!("w{number}"), "live");
        }
    }

    /// Writes the files of all nodes, but starts none.
    pub fn prepare(controllers: usize, workers: usize) -> Self {
        let controllers = Node::controllers(controllers);
        let addresses: Vec<String> = controllers.iter().map(|node| node.address().to_owned()).collect();
        let workers = (1..=workers).map(|number| Node::worker(&format!("w{number}"), &addresses, "")).collect();
        Self { controllers, workers, relays: Vec::new(), environment: Vec::new() }
    }

    /// Connects every node to the controllers through relays, which can cut off single processes. Call this before any
    /// node starts.
    #[must_use]
    pub fn behind_relays(mut self) -> Self {
        self.relays = self.controllers.iter().map(|node| Relay::to(node.address())).collect();
        // Every address that a node learns belongs to a relay.
        let ways = self.relay_addresses();
        let members: Vec<String> = ways.iter().enumerate().map(|(index, way)| format!("{}={way}", index + 1)).collect();
        for (node, way) in self.controllers.iter_mut().zip(&ways) {
            node.set_environment("REPLISOME_ADVERTISE", way);
            node.set_environment("REPLISOME_INITIAL_MEMBERS", &members.join(","));
        }
        self.workers.iter_mut().for_each(|node| node.set_environment("REPLISOME_CONTROLLERS", &ways.join(",")));
        self
    }

    /// Cuts the process with this id off from all controllers.
    ///
    /// # Panics
    /// When the fleet is not [`Self::behind_relays`].
    pub fn cut_off(&self, pid: u32) {
        assert!(!self.relays.is_empty(), "the fleet is not behind relays");
        self.relays.iter().for_each(|relay| relay.cut_off(pid));
    }

    /// Sets the link to the controller with this index, also for existing connections. Needs [`Self::behind_relays`].
    pub fn set_link(&self, controller: usize, link: Link) {
        self.relays[controller].set_link(link);
    }

    /// The addresses that the controllers advertise. Needs [`Self::behind_relays`].
    pub fn relay_addresses(&self) -> Vec<String> {
        self.relays.iter().map(|relay| relay.address().to_owned()).collect()
    }

    /// Restores the connections of all processes to the controllers.
    pub fn mend(&self) {
        self.relays.iter().for_each(Relay::mend);
    }

    /// Sets an environment variable for every admin command from now on.
    #[must_use]
    pub fn with_environment(mut self, key: &str, value: &str) -> Self {
        self.set_environment(key, value);
        self
    }

    /// The same for a fleet that runs.
    pub fn set_environment(&mut self, key: &str, value: &str) {
        self.environment.push((key.to_owned(), value.to_owned()));
    }

    /// Gives all nodes and admin commands this krb5.conf. Call this before any node starts.
    #[must_use]
    pub fn with_kerberos(mut self, krb5_conf: &str) -> Self {
        for node in self.controllers.iter_mut().chain(&mut self.workers) {
            node.set_environment("KRB5_CONFIG", krb5_conf);
        }
        self.with_environment("KRB5_CONFIG", krb5_conf)
    }

    /// The addresses of all controllers.
    pub fn addresses(&self) -> Vec<String> {
        self.controllers.iter().map(|node| node.address().to_owned()).collect()
    }

    /// The worker with this id.
    pub fn worker(&mut self, id: &str) -> &mut Node {
        let found = self.workers.iter_mut().find(|node| node.name() == id);
        found.unwrap_or_else(|| panic!("no worker {id}"))
    }

    /// Adds a controller with the next node id, which waits to join the fleet. Does not start it.
    pub fn add_controller(&mut self) -> &mut Node {
        let id = self.controllers.len() + 1;
        self.controllers.push(Node::joining_controller(id));
        self.controllers.last_mut().expect("just pushed")
    }

    /// Adds a worker with the next name. Does not start it.
    pub fn add_worker(&mut self) -> &mut Node {
        let id = format!("w{}", self.workers.len() + 1);
        let worker = Node::worker(&id, &self.addresses(), "");
        self.workers.push(worker);
        self.workers.last_mut().expect("just pushed")
    }

    /// Adds two Kafka clusters, `west` and `east`, and a route between them.
    #[track_caller]
    pub fn add_route(&self, route: &str, source: &KafkaCluster, target: &KafkaCluster, flags: &[&str]) {
        self.ok(&["cluster", "add", "west", "--bootstrap", source.bootstrap()]);
        self.ok(&["cluster", "add", "east", "--bootstrap", target.bootstrap()]);
        self.ok(&[&["route", "add", route, "--source", "west", "--target", "east"], flags].concat());
    }

    /// The default rate of idle passes would make tests slow.
    #[track_caller]
    pub fn add_cluster_with_registry(&self, name: &str, cluster: &KafkaCluster, registry: &schema_registry::Client) {
        let rate = "--property=schema.registry.max.requests.per.second=10000";
        self.ok(&[
            "cluster",
            "add",
            name,
            "--bootstrap",
            cluster.bootstrap(),
            "--schema-registry",
            &registry.url(),
            rate,
        ]);
    }

    /// Sends SIGKILL to all controllers at once.
    pub fn kill_controllers(&mut self) {
        for node in &mut self.controllers {
            node.signal(Signal::Kill);
        }
        for node in &mut self.controllers {
            node.kill();
        }
    }

    /// Starts every controller that does not run, and waits until all serve requests and one leads.
    #[track_caller]
    pub fn start_controllers(&mut self) {
        for node in &mut self.controllers {
            if !node.is_running() {
                node.spawn();
            }
        }
        self.controllers.iter_mut().for_each(Node::wait_until_serving);
        self.leader();
    }

    /// The last output of every node, for failure messages.
    pub fn tail(&self) -> String {
        let nodes = self.controllers.iter().chain(&self.workers);
        nodes.map(|node| format!("=== {}\n{}\n", node.name(), node.tail())).collect()
    }
}
