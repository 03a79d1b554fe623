//! A separate process that cleans up after the demo, however the demo ends.
//!
//! ```text
//! demo ── a pipe that only the demo holds open ──> guard ── owns the directory, leads the group of all other processes
//!   the demo ends in any way: the pipe closes ──> the guard removes the directory and kills the group
//! ```
//!
//! The guard owns the directory of temporary files and the process group, and does nothing until the pipe closes. Only
//! the guard removes them.

use std::io::{self, BufRead, BufReader, Write};
use std::os::unix::fs::PermissionsExt;
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Child, ChildStdin, Command, Stdio};
use std::time::Duration;
use std::{env, fs, thread};

use rustix::process::{Signal, kill_current_process_group, setpgid};

use crate::daemon::signals::Signals;
use crate::output::failure::Failure;

/// How often the removal is tried, and the pause in between: a running process may create a file while its directory is
/// removed.
const REMOVAL_ATTEMPTS: u32 = 100;
const REMOVAL_PAUSE: Duration = Duration::from_millis(10);

/// The demo's handle to the guard. Its drop returns when the directory and all processes are gone.
pub struct Guard {
    process: Child,
    /// Closing it starts the cleanup.
    pipe: Option<ChildStdin>,
    program: PathBuf,
    directory: PathBuf,
}

impl Guard {
    /// Starts the guard process.
    pub fn post() -> Result<Self, Failure> {
        let program = env::current_exe()
            .map_err(|error| Failure::failed(format!("can't find the program of this process: {error}")))?;
        let failed = |error| Failure::failed(format!("can't start the guard of the demo's processes: {error}"));
        let mut command = Command::new(&program);
        command.args(["demo", "--guard"]).stdin(Stdio::piped()).stdout(Stdio::piped());
        let mut process = command.spawn().map_err(failed)?;
        let pipe = process.stdin.take();
        let mut directory = String::new();
        if let Some(answer) = process.stdout.take() {
            BufReader::new(answer).read_line(&mut directory).map_err(failed)?;
        }
        let guard = Self { process, pipe, program, directory: PathBuf::from(directory.trim_end_matches('\n')) };
        if directory.is_empty() {
            return Err(failed(io::Error::other("it ended immediately")));
        }
        Ok(guard)
    }

    /// The directory for temporary files.
    pub fn directory(&self) -> &Path {
        &self.directory
    }

    /// A command that runs this binary with other arguments, as a process that the guard kills.
    pub fn command<S: AsRef<std::ffi::OsStr>>(&self, args: impl IntoIterator<Item = S>) -> Command {
        let mut command = Command::new(&self.program);
        let group = i32::try_from(self.process.id()).expect("process ids are positive numbers of 32 bits");
        command.args(args).process_group(group).stdin(Stdio::null());
        // Variables of the user's shell may belong to another fleet.
        for (name, _) in env::vars_os() {
            if name == "RUST_LOG" || name.to_string_lossy().starts_with("REPLISOME_") {
                command.env_remove(name);
            }
        }
        command
    }
}

impl Drop for Guard {
    fn drop(&mut self) {
        self.pipe = None;
        // The guard also kills itself. Waiting cannot fail, because no one else waits for this child.
        let _ = self.process.wait();
    }
}

/// Runs the guard process.
pub fn run() -> Result<(), Failure> {
    let failed = |error: io::Error| Failure::failed(format!("the guard of the demo's processes: {error}"));
    setpgid(None, None).map_err(|error| failed(error.into()))?;
    // Ignore signals to all processes with this name, because the guard must still clean up.
    let _deaf = Signals::listen()?;
    // The log of the console contains its secret.
    let private = fs::Permissions::from_mode(0o700);
    let directory =
        tempfile::Builder::new().prefix("replisome-demo-").permissions(private).tempdir().map_err(failed)?.keep();
    let answer = writeln!(io::stdout(), "{}", directory.display()).and_then(|()| io::stdout().flush());
    let held = answer.and_then(|()| io::copy(&mut io::stdin(), &mut io::sink()));
    let removed = remove(&directory);
    // This must be last, because it also ends this process.
    let killed = kill_current_process_group(Signal::KILL).map_err(io::Error::from);
    held.and(removed).and(killed).map_err(failed)
}

fn remove(directory: &Path) -> io::Result<()> {
    for _ in 1..REMOVAL_ATTEMPTS {
        if fs::remove_dir_all(directory).is_ok() {
            return Ok(());
        }
        thread::sleep(REMOVAL_PAUSE);
    }
    fs::remove_dir_all(directory)
}
