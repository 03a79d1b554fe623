//! Runs a fleet of real processes, and controls it only with the commands that operators use.

use std::fmt::Write;
use std::net::TcpListener;
use std::time::{SystemTime, UNIX_EPOCH};

use common::ids::{Partition, TopicName, TopicPartition};
use common::states::{PartitionState, WorkerState};
use serde::Deserialize;
use serde::de::DeserializeOwned;

use super::children::Children;
use crate::output::failure::Failure;
use crate::trial::claims::{Owner, Owners};

pub const CONTROLLERS: u64 = 3;
pub const WORKERS: u64 = 3;
/// The process name of the console.
const CONSOLE: &str = "console";

/// Below the range for outgoing connections, so that no connection takes a port before its controller does.
const PORTS: std::ops::Range<u16> = 20_000..32_000;

pub struct Fleet {
    pub children: Children,
    /// The addresses of the controllers, as `--controllers` takes them.
    pub addresses: String,
}

/// A controller in the output of `controller list`.
#[derive(Clone, Debug, Deserialize)]
pub struct Controller {
    pub id: u64,
    pub role: String,
}

/// A row of `assignment list -o json`.
#[derive(Deserialize)]
struct Assignment {
    topic: TopicName,
    partition: Partition,
    state: String,
    worker: Option<String>,
    session: Option<String>,
    epoch: u64,
}

impl Fleet {
    /// Starts the controllers and the workers.
    pub fn start() -> Result<Self, Failure> {
        let children = Children::new()?;
        let addresses: Vec<String> = free_ports()?.iter().map(|port| format!("127.0.0.1:{port}")).collect();
        let members: Vec<_> = (1..).zip(&addresses).map(|(id, at): (u64, _)| format!("\"{id}\" = \"{at}\"")).collect();
        for (id, address) in (1..).zip(&addresses) {
            let name = controller_name(id);
            let data = children.path(&format!("{name}.data"));
            let mut text = format!("node-id = {id}\ndata-dir = {data:?}\nlisten = \"{address}\"\n");
            let _ = writeln!(text, "initial-members = {{ {} }}", members.join(", "));
            let file = children.write(&format!("{name}.toml"), &text)?;
            children.start(&name, &["controller", "run", "--config", &file.display().to_string()])?;
        }
        for number in 1..=WORKERS {
            let name = worker_name(number);
            let file =
                children.write(&format!("{name}.toml"), &format!("id = {name:?}\ncontrollers = {addresses:?}\n"))?;
            children.start(&name, &["worker", "run", "--config", &file.display().to_string()])?;
        }
        Ok(Self { children, addresses: addresses.join(",") })
    }

    /// Starts the console on a free port.
    pub fn start_console(&self) -> Result<(), Failure> {
        self.children.start(CONSOLE, &["console", "--controllers", &self.addresses])
    }

    /// The URL of the console, once it has printed it.
    pub fn console_address(&self) -> Option<String> {
        let output = self.children.output(CONSOLE);
        let line = output.split_inclusive('\n').find(|line| line.starts_with("http://"))?;
        line.strip_suffix('\n').map(str::to_owned)
    }

    /// The engine of the only route.
    pub async fn engine(&self) -> Result<String, Failure> {
        #[derive(Deserialize)]
        struct Route {
            engine: String,
        }
        let route = self.list::<Route>("route").await?.pop();
        route.map(|route| route.engine).ok_or_else(|| Failure::failed("the route of the demo was removed"))
    }

    /// Runs a `replisome` command for this fleet.
    pub async fn command(&self, args: &[&str]) -> Result<String, Failure> {
        self.children.run(args, &["--controllers", &self.addresses]).await
    }

    /// The owners of all assigned partitions.
    pub async fn owners(&self) -> Result<Owners, Failure> {
        let rows: Vec<Assignment> = self.list("assignment").await?;
        let owned = rows.into_iter().filter(|row| row.state == PartitionState::Assigned.name()).filter_map(|row| {
            let owner = Owner { worker: row.worker?, session: row.session?, epoch: row.epoch };
            Some((TopicPartition::new(row.topic, row.partition), owner))
        });
        Ok(owned.collect())
    }

    /// The controllers, according to the first one that answers.
    pub async fn controllers(&self) -> Result<Vec<Controller>, Failure> {
        self.list("controller").await
    }

    /// The number of live workers.
    pub async fn live_workers(&self) -> Result<usize, Failure> {
        #[derive(Deserialize)]
        struct Worker {
            state: String,
        }
        let workers: Vec<Worker> = self.list("worker").await?;
        Ok(workers.iter().filter(|worker| worker.state == WorkerState::Live.name()).count())
    }

    async fn list<T: DeserializeOwned>(&self, noun: &str) -> Result<Vec<T>, Failure> {
        let text = self.command(&[noun, "list", "-o", "json"]).await?;
        let bad = |error| Failure::failed(format!("the command {noun} list -o json printed invalid output: {error}"));
        serde_json::from_str(&text).map_err(bad)
    }
}

/// The process name of a controller.
pub fn controller_name(id: u64) -> String {
    format!("controller-{id}")
}

/// The process name of a worker, which is also its id in the fleet.
pub fn worker_name(number: u64) -> String {
    format!("w{number}")
}

/// A free port for each controller.
fn free_ports() -> Result<Vec<u16>, Failure> {
    let clock = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    let seed = clock.subsec_nanos() ^ std::process::id().rotate_left(16);
    // Starts at a random port, so that two simultaneous demos rarely use the same ones.
    let first = PORTS.start + u16::try_from(seed % u32::from(PORTS.end - PORTS.start)).unwrap_or(0);
    let mut listeners = Vec::new();
    for port in (first..PORTS.end).chain(PORTS.start..first) {
        listeners.extend(TcpListener::bind(("127.0.0.1", port)).map(|listener| (port, listener)));
        if listeners.len() as u64 == CONTROLLERS {
            return Ok(listeners.into_iter().map(|(port, _)| port).collect());
        }
    }
    Err(Failure::failed(format!("no {CONTROLLERS} free ports between {} and {} on 127.0.0.1", PORTS.start, PORTS.end)))
}
