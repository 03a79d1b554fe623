//! Starts, monitors and kills processes of this binary.
//!
//! Kills only the processes that the demo kills as a part of its script. `guard` ends all others together.

use std::cell::RefCell;
use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::process::{Child, ExitStatus};

use serde::Serialize;

use super::guard::Guard;
use crate::output::failure::Failure;

/// How many log lines of a child an error contains: of the failed one, and of each child if the cause is unknown.
const LINES_OF_ONE: usize = 15;
const LINES_OF_EACH: usize = 4;

/// All child processes.
pub struct Children {
    // Dropped before the children that it kills, because their drop waits for their end.
    guard: Guard,
    all: RefCell<Vec<Node>>,
}

struct Node {
    name: String,
    args: Vec<String>,
    process: Child,
    log: PathBuf,
    killed: bool,
}

/// A child in JSON output.
#[derive(Serialize)]
pub struct Process {
    pub name: String,
    /// `controller`, `worker` or `console`.
    role: String,
    pid: u32,
    /// The arguments of `replisome` that start it.
    pub args: Vec<String>,
}

impl Children {
    pub fn new() -> Result<Self, Failure> {
        Ok(Self { guard: Guard::post()?, all: RefCell::default() })
    }

    /// Writes a file into the temporary directory.
    pub fn write(&self, name: &str, text: &str) -> Result<PathBuf, Failure> {
        let path = self.guard.directory().join(name);
        fs::write(&path, text).map_err(|error| cannot("write", &path, &error))?;
        Ok(path)
    }

    /// The path of a file in the temporary directory.
    pub fn path(&self, name: &str) -> PathBuf {
        self.guard.directory().join(name)
    }

    /// Starts a process that runs in the background.
    pub fn start(&self, name: &str, args: &[&str]) -> Result<(), Failure> {
        let log = self.log(name);
        let file = File::create(&log).and_then(|file| Ok((file.try_clone()?, file)));
        let (stdout, stderr) = file.map_err(|error| cannot("write", &log, &error))?;
        let process = self.guard.command(args).stdout(stdout).stderr(stderr).spawn();
        let process = process.map_err(|error| Failure::failed(format!("can't start {name}: {error}")))?;
        let args = args.iter().map(|arg| (*arg).to_owned()).collect();
        self.all.borrow_mut().push(Node { name: name.to_owned(), args, process, log, killed: false });
        Ok(())
    }

    /// Starts each child again that was killed.
    pub fn restart_killed(&self) -> Result<(), Failure> {
        let killed: Vec<Node> = self.all.borrow_mut().extract_if(.., |node| node.killed).collect();
        killed
            .iter()
            .try_for_each(|node| self.start(&node.name, &node.args.iter().map(String::as_str).collect::<Vec<_>>()))
    }

    /// The children that were not killed.
    pub fn running(&self) -> Vec<Process> {
        self.all.borrow().iter().filter(|node| !node.killed).map(Node::describe).collect()
    }

    /// Forgets the children that have ended, and returns them.
    pub fn newly_ended(&self) -> Vec<Process> {
        let has_ended = |node: &mut Node| matches!(node.process.try_wait(), Ok(Some(_)));
        self.all.borrow_mut().extract_if(.., has_ended).map(|node| node.describe()).collect()
    }

    /// What the child with this name has printed so far.
    pub fn output(&self, name: &str) -> String {
        fs::read_to_string(self.log(name)).unwrap_or_default()
    }

    fn log(&self, name: &str) -> PathBuf {
        self.path(&format!("{name}.log"))
    }

    /// Runs a process to its end and returns its output. An error contains its last log lines.
    pub async fn run(&self, args: &[&str], hidden: &[&str]) -> Result<String, Failure> {
        let line = format!("replisome {}", args.join(" "));
        let mut command = self.guard.command(args.iter().chain(hidden));
        let output =
            tokio::task::spawn_blocking(move || command.output()).await.expect("running a command does not panic");
        let output = output.map_err(|error| Failure::failed(format!("can't start {line}: {error}")))?;
        if output.status.success() {
            return Ok(String::from_utf8_lossy(&output.stdout).into_owned());
        }
        let said = last_lines(&output.stderr, LINES_OF_ONE);
        Err(Failure::failed(format!("{line} ended with {}:", output.status)).with_lines(said))
    }

    /// The process id of the child with this name.
    pub fn id(&self, name: &str) -> u32 {
        self.all.borrow().iter().find(|node| node.name == name).map_or(0, |node| node.process.id())
    }

    /// Whether the child with this name was killed.
    pub fn is_killed(&self, name: &str) -> bool {
        self.all.borrow().iter().any(|node| node.name == name && node.killed)
    }

    /// Kills a child with SIGKILL (`kill -9`) and waits for its end.
    pub fn kill(&self, name: &str) -> Result<(), Failure> {
        for node in self.all.borrow_mut().iter_mut().filter(|node| node.name == name) {
            node.killed = true;
            let killed = node.process.kill().and_then(|()| node.process.wait());
            killed.map_err(|error| Failure::failed(format!("can't kill {name}: {error}")))?;
        }
        Ok(())
    }

    /// Fails if a child has ended that was not killed.
    pub fn check(&self) -> Result<(), Failure> {
        for node in self.all.borrow_mut().iter_mut().filter(|node| !node.killed) {
            if let Ok(Some(status)) = node.process.try_wait() {
                return Err(node.ended(status));
            }
        }
        Ok(())
    }

    /// The last log lines of each child.
    pub fn last_lines(&self) -> Vec<String> {
        let of = |node: &Node| {
            node.last_lines(LINES_OF_EACH).into_iter().map(|line| format!("{}: {line}", node.name)).collect::<Vec<_>>()
        };
        self.all.borrow().iter().filter(|node| !node.killed).flat_map(of).collect()
    }
}

impl Node {
    fn describe(&self) -> Process {
        let role = self.args.first().cloned().unwrap_or_default();
        Process { name: self.name.clone(), role, pid: self.process.id(), args: self.args.clone() }
    }

    fn ended(&self, status: ExitStatus) -> Failure {
        Failure::failed(format!("{} ended ({status}); its last log lines:", self.name))
            .with_lines(self.last_lines(LINES_OF_ONE))
    }

    fn last_lines(&self, count: usize) -> Vec<String> {
        last_lines(&fs::read(&self.log).unwrap_or_default(), count)
    }
}

impl Drop for Node {
    fn drop(&mut self) {
        // The guard has killed the process, or it has ended before. No one else waits for it.
        let _ = self.process.wait();
    }
}

fn last_lines(text: &[u8], count: usize) -> Vec<String> {
    let lines: Vec<String> = String::from_utf8_lossy(text).lines().map(str::to_owned).collect();
    lines[lines.len().saturating_sub(count)..].to_vec()
}

fn cannot(verb: &str, path: &Path, error: &std::io::Error) -> Failure {
    Failure::failed(format!("can't {verb} {}: {error}", path.display()))
}
