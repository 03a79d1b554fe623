//! Runs the `replisome` binary under test. Starts it with its output in files, and reads these files; never builds the
//! binary.

use std::ffi::OsStr;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::sync::Arc;
use std::time::Duration;
use std::{env, fs};

use crate::child::{self, Child, Exit, Signal};
use crate::scratch::{self, Scratch};
use crate::simulated::{self, Process};
use crate::wait;

const KILL_DEADLINE: Duration = Duration::from_secs(60);
const NOT_MEASURED: &str = "a simulated process has no process id, and no memory or CPU time of its own";

/// Whether `REPLISOME_FULL=1` requests the long versions of the tests.
pub fn is_full() -> bool {
    env::var("REPLISOME_FULL").is_ok_and(|value| value == "1")
}

/// A `replisome` process; killed when dropped.
#[derive(Debug)]
pub struct Replisome {
    process: Running,
    _files: Option<Arc<Scratch>>,
}

#[derive(Debug)]
enum Running {
    /// With the directory of its output.
    Real(Child, Scratch),
    Simulated(Box<dyn Process>),
}

/// The path of the binary: `$REPLISOME_BIN`, or next to the test binaries.
pub fn binary() -> PathBuf {
    simulated::refuse("this way to start the binary");
    let given = env::var_os("REPLISOME_BIN").filter(|path| !path.is_empty()).map(PathBuf::from);
    let path = given.unwrap_or_else(|| {
        let own = env::current_exe().expect("the path of this binary");
        own.ancestors().nth(5).expect("test binaries lie in target/PROFILE/build/PACKAGE/HASH/out").join("replisome")
    });
    assert!(path.is_file(), "no binary at {}: build it, or name it in REPLISOME_BIN", path.display());
    path
}

/// The binary of the previous release, if `$REPLISOME_PREVIOUS` names one.
pub fn previous_binary() -> Option<PathBuf> {
    env::var_os("REPLISOME_PREVIOUS").filter(|path| !path.is_empty()).map(PathBuf::from)
}

impl Replisome {
    /// Starts `replisome` with these arguments.
    pub fn start<S: AsRef<OsStr>>(args: impl IntoIterator<Item = S>) -> Self {
        Self::start_with(args, &[])
    }

    /// Starts `replisome` with these arguments and environment variables.
    pub fn start_with<S: AsRef<OsStr>>(args: impl IntoIterator<Item = S>, environment: &[(&str, &str)]) -> Self {
        Self::start_as("replisome", args, environment)
    }

    /// Starts `replisome` with these arguments and environment variables; its logs are stored under `name`.
    pub fn start_as<S: AsRef<OsStr>>(
        name: &str,
        args: impl IntoIterator<Item = S>,
        environment: &[(&str, &str)],
    ) -> Self {
        let Some(simulation) = simulated::current() else {
            return Self::start_binary(&binary(), name, args, environment);
        };
        let args = args.into_iter().map(|word| word.as_ref().to_string_lossy().into_owned());
        Self { process: Running::Simulated(simulation.start_process(args.collect(), environment)), _files: None }
    }

    /// Like `start_as`, with another binary, such as that of an earlier release.
    pub fn start_binary<S: AsRef<OsStr>>(
        binary: &Path,
        name: &str,
        args: impl IntoIterator<Item = S>,
        environment: &[(&str, &str)],
    ) -> Self {
        let scratch = Scratch::new(name);
        let mut command = Command::new(binary);
        command.args(args).envs(environment.iter().copied()).current_dir(scratch.path()).stdin(Stdio::null());
        command.stdout(scratch.log("stdout.log")).stderr(scratch.log("stderr.log"));
        let child = child::spawn(command).expect("start replisome");
        Self { process: Running::Real(child, scratch), _files: None }
    }

    /// Keeps the directory with its input files until the process is dropped.
    #[must_use]
    pub fn with_files(mut self, files: Arc<Scratch>) -> Self {
        self._files = Some(files);
        self
    }

    /// The content of stdout so far.
    pub fn stdout(&self) -> String {
        match &self.process {
            Running::Real(_, scratch) => read(scratch, "stdout.log"),
            Running::Simulated(process) => process.stdout(),
        }
    }

    /// The content of stderr so far.
    pub fn stderr(&self) -> String {
        match &self.process {
            Running::Real(_, scratch) => read(scratch, "stderr.log"),
            Running::Simulated(process) => process.stderr(),
        }
    }

    /// Waits until the process ends by itself.
    ///
    /// # Panics
    /// If the process still runs after `deadline`; the message contains the end of its output.
    #[track_caller]
    pub fn wait(&mut self, deadline: Duration) -> Exit {
        let exit = self.wait_or_none(deadline);
        exit.unwrap_or_else(|| panic!("replisome still runs after {deadline:?}\n{}", self.tail()))
    }

    /// Waits until the process ends by itself with this exit code.
    #[track_caller]
    pub fn wait_for_code(&mut self, code: i32, deadline: Duration) -> Exit {
        let exit = self.wait(deadline);
        assert_eq!(exit.code, Some(code), "exit code; {exit:?}\n{}", self.tail());
        exit
    }

    /// Waits until stdout or stderr contains `text`.
    ///
    /// # Panics
    /// If the text does not appear by the deadline, or the process ends without it; the message contains the end of its
    /// output.
    #[track_caller]
    pub fn wait_for_output(&mut self, text: &str, deadline: Duration) {
        let found = wait::until_or_none(deadline, || {
            let ended = self.try_wait().is_some();
            let found = self.stdout().contains(text) || self.stderr().contains(text);
            (found || ended).then_some(found)
        });
        assert!(found == Some(true), "no {text:?} in the output; ended: {}\n{}", found.is_some(), self.tail());
    }

    /// Sends SIGTERM and waits for the exit.
    #[track_caller]
    pub fn stop(&mut self, deadline: Duration) -> Exit {
        self.signal(Signal::Terminate);
        self.wait(deadline)
    }

    /// Sends SIGKILL.
    pub fn kill(&mut self) -> Exit {
        self.signal(Signal::Kill);
        self.wait(KILL_DEADLINE)
    }

    /// Sends a signal.
    pub fn signal(&mut self, signal: Signal) {
        match &mut self.process {
            Running::Real(child, _) => child.signal(signal),
            Running::Simulated(process) => process.signal(signal),
        }
    }

    /// The exit status, if the process has ended.
    pub fn try_wait(&mut self) -> Option<Exit> {
        self.wait_or_none(Duration::ZERO)
    }

    /// The exit status, if the process ends within this time.
    pub fn wait_or_none(&mut self, deadline: Duration) -> Option<Exit> {
        match &mut self.process {
            Running::Real(child, _) => child.wait(deadline),
            Running::Simulated(process) => process.wait(deadline),
        }
    }

    /// The process id.
    pub fn pid(&self) -> u32 {
        self.child().pid()
    }

    /// User and system time so far.
    pub fn cpu(&self) -> Duration {
        self.child().cpu()
    }

    /// Peak resident memory so far, in bytes.
    pub fn rss_peak_bytes(&mut self) -> u64 {
        let Running::Real(child, _) = &mut self.process else { panic!("{NOT_MEASURED}") };
        child.rss_peak_bytes()
    }

    /// The resident pages of the running program and of its libraries, in bytes.
    pub fn rss_file_bytes(&self) -> u64 {
        self.child().rss_file_bytes()
    }

    /// The end of its output, for failure messages.
    pub fn tail(&self) -> String {
        let end = |text: String| scratch::last_lines(&text, 30);
        format!("--- stdout\n{}\n--- stderr\n{}", end(self.stdout()), end(self.stderr()))
    }

    fn child(&self) -> &Child {
        let Running::Real(child, _) = &self.process else { panic!("{NOT_MEASURED}") };
        child
    }
}

fn read(scratch: &Scratch, name: &str) -> String {
    let bytes = fs::read(scratch.path().join(name)).unwrap_or_default();
    String::from_utf8_lossy(&bytes).into_owned()
}
