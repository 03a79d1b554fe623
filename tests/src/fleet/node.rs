//! One controller or worker. Owns its files, its ports, and its process across restarts; talks to it only with signals
//! and HTTP.

use std::path::{Path, PathBuf};
use std::time::Duration;
use std::{fs, io};

use super::TIMEOUT;
use crate::child::{Exit, Signal};
use crate::probe::Probe;
use crate::process::Replisome;
use crate::scratch::Scratch;
use crate::{ports, simulated, wait};

/// A controller or worker, running or not; killed when dropped.
#[derive(Debug)]
pub struct Node {
    name: String,
    noun: &'static str,
    address: String,
    probe: Probe,
    scratch: Scratch,
    config: PathBuf,
    environment: Vec<(String, String)>,
    /// The binary under test, unless this is set.
    binary: Option<PathBuf>,
    process: Option<Replisome>,
}

impl Node {
    /// The controllers of one fleet, with node ids from 1. Starts none of them.
    pub fn controllers(count: usize) -> Vec<Self> {
        let ports: Vec<u16> = (0..count).map(|_| ports::free()).collect();
        let member = |(index, port): (usize, &u16)| format!("\"{}\" = \"127.0.0.1:{port}\"", index + 1);
        let members: Vec<String> = ports.iter().enumerate().map(member).collect();
        let members = members.join(", ");
        let node = |(index, port): (usize, &u16)| {
            let (id, address) = (index + 1, format!("127.0.0.1:{port}"));
            let config = format!(
                "node-id = {id}\nlisten = \"{address}\"\nadvertise = \"{address}\"\ninitial-members = {{ {members} }}\n"
            );
            Self::new(&format!("controller-{id}"), "controller", address, &config)
        };
        ports.iter().enumerate().map(node).collect()
    }

    /// A controller that is not an initial member of the fleet. Does not start it.
    pub fn joining_controller(id: usize) -> Self {
        let address = format!("127.0.0.1:{}", ports::free());
        let config = format!("node-id = {id}\nlisten = \"{address}\"\n");
        Self::new(&format!("controller-{id}"), "controller", address, &config)
    }

    /// A worker of the fleet with these controllers. Appends `more` to its configuration file. Does not start it.
    pub fn worker(id: &str, controllers: &[String], more: &str) -> Self {
        let config = format!("id = \"{id}\"\ncontrollers = {controllers:?}\n{more}");
        Self::new(id, "worker", String::new(), &config)
    }

    fn new(name: &str, noun: &'static str, address: String, config: &str) -> Self {
        let (scratch, probe) = (Scratch::new(name), Probe::default());
        let mut text = config.to_owned();
        text += &format!("http-listen = \"{}\"\n", probe.address());
        if noun == "controller" {
            text += &format!("data-dir = {:?}\n", scratch.path().join("data"));
        }
        let config = scratch.write("config.toml", &text);
        let (name, environment) = (name.to_owned(), Vec::new());
        Self { name, noun, address, probe, scratch, config, environment, binary: None, process: None }
    }

    /// Sets an environment variable for future starts.
    pub fn set_environment(&mut self, key: &str, value: &str) {
        self.environment.push((key.to_owned(), value.to_owned()));
    }

    /// Sets the binary for future starts, such as that of an earlier release.
    pub fn set_binary(&mut self, binary: &Path) {
        self.binary = Some(binary.to_owned());
    }

    /// The path of the configuration file.
    pub fn config(&self) -> String {
        self.config.display().to_string()
    }

    /// The worker id, or `controller-N`.
    pub fn name(&self) -> &str {
        &self.name
    }

    /// The address of a controller; empty for a worker.
    pub fn address(&self) -> &str {
        &self.address
    }

    /// The HTTP endpoint.
    pub fn probe(&self) -> &Probe {
        &self.probe
    }

    /// Starts the node. It may have run before. Waits until a controller serves requests, or has ended.
    ///
    /// # Panics
    /// If the node is running.
    pub fn start(&mut self) {
        self.spawn();
        if self.noun == "controller" {
            self.wait_until_serving();
        }
    }

    /// An open port is not enough: a controller opens it before its data directory, and completes no handshake meanwhile.
    pub(super) fn wait_until_serving(&mut self) {
        let started = wait::until_or_none(TIMEOUT, || {
            let is_serving = self.probe.get("/readyz").is_some_and(|(_, body)| body != "starting\n");
            (is_serving || !self.is_running()).then_some(())
        });
        assert!(started.is_some(), "{} is still starting after {TIMEOUT:?}\n{}", self.name, self.tail());
    }

    /// Like [`Self::start`], without waiting.
    pub fn spawn(&mut self) {
        assert!(!self.is_running(), "{} already runs", self.name);
        let config = self.config();
        let environment: Vec<(&str, &str)> =
            self.environment.iter().map(|(key, value)| (key.as_str(), value.as_str())).collect();
        let arguments = [self.noun, "run", "--config", &config];
        self.process = Some(match &self.binary {
            Some(binary) => Replisome::start_binary(binary, &self.name, arguments, &environment),
            None => Replisome::start_as(&self.name, arguments, &environment),
        });
    }

    /// The process of the node.
    ///
    /// # Panics
    /// If the node was never started.
    pub fn process(&mut self) -> &mut Replisome {
        let name = &self.name;
        self.process.as_mut().unwrap_or_else(|| panic!("{name} was never started"))
    }

    /// The user and system time of its process so far.
    pub fn cpu(&self) -> Duration {
        self.process.as_ref().map_or(Duration::ZERO, Replisome::cpu)
    }

    /// Whether the process is running.
    pub fn is_running(&mut self) -> bool {
        self.process.as_mut().is_some_and(|process| process.try_wait().is_none())
    }

    /// Sends SIGKILL.
    pub fn kill(&mut self) -> Exit {
        self.process().kill()
    }

    /// Sends SIGTERM and waits for the exit.
    #[track_caller]
    pub fn stop(&mut self, deadline: Duration) -> Exit {
        self.process().stop(deadline)
    }

    /// Sends a signal.
    pub fn signal(&mut self, signal: Signal) {
        self.process().signal(signal);
    }

    /// The data directory of a controller.
    pub fn data_dir(&self) -> PathBuf {
        self.scratch.path().join("data")
    }

    /// Removes a controller's data, as if its disk were replaced.
    pub fn wipe(&mut self) {
        assert!(!self.is_running(), "{} runs", self.name);
        let removed = fs::remove_dir_all(self.data_dir());
        let is_gone = removed.as_ref().map_or_else(|error| error.kind() == io::ErrorKind::NotFound, |()| true);
        assert!(is_gone, "wipe {}: {removed:?}", self.name);
    }

    /// The complete output of the node.
    pub fn output(&self) -> String {
        simulated::refuse("the log of one member");
        self.process.as_ref().map_or_else(String::new, |process| process.stdout() + &process.stderr())
    }

    /// The last output of the node, for failure messages.
    pub fn tail(&self) -> String {
        self.process.as_ref().map_or_else(|| "never started".to_owned(), Replisome::tail)
    }
}
