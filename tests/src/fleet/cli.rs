//! Runs one command of the binary to its end, for the tests and all harnesses. Never retries, and never judges the result.
//!
//! The caller blocks on the command's stderr, because polling dozens of processes would take much of a core.

use std::fs::{self, File};
use std::io::{self, BufRead, BufReader, PipeReader};
use std::process::{Command, Stdio};
use std::sync::mpsc::{Receiver, sync_channel};
use std::time::{Duration, Instant};
use std::{fmt, path, thread};

use serde_json::Value;

use crate::child::{self, Exit};
use crate::process::{self, Replisome};
use crate::scratch::Scratch;
use crate::{simulated, wait};

/// Longer than any `--timeout` of the tests, so a command always ends by itself.
const END_DEADLINE: Duration = Duration::from_secs(60);

/// How commands run. Each one gets an empty working directory, and no input.
#[derive(Clone, Copy, Debug)]
pub struct Cli<'a> {
    /// A command is killed after this time.
    pub limit: Duration,
    pub environment: &'a [(&'a str, &'a str)],
}

/// The result of an admin command.
#[derive(Clone, Debug)]
pub struct Output {
    /// The command line, for failure messages.
    pub command: String,
    /// The exit code.
    pub code: i32,
    /// The results.
    pub stdout: String,
    /// Notes and errors.
    pub stderr: String,
    /// The run time.
    pub took: Duration,
}

/// A command without an exit code.
#[derive(Debug)]
pub struct Unfinished {
    /// The signal that has ended it. `None` if it has reached the time limit.
    pub signal: Option<i32>,
    /// What it has written. The code is -1.
    pub output: Output,
}

impl Cli<'_> {
    pub fn run(&self, args: &[&str]) -> Result<Output, Unfinished> {
        if simulated::current().is_none() {
            return self.watch(args, |_| {});
        }
        let started = Instant::now();
        let mut command = Replisome::start_with(args, self.environment);
        let exit = command.wait_or_none(self.limit);
        outcome(args, started, exit, command.stdout(), command.stderr())
    }

    /// Like [`Self::run`], and passes on each line of stderr as it appears.
    pub fn watch(&self, args: &[&str], mut on_line: impl FnMut(&str)) -> Result<Output, Unfinished> {
        let started = Instant::now();
        let time_left = || self.limit.saturating_sub(started.elapsed());
        let directory = Scratch::new("cli");
        let stdout = directory.path().join("stdout");
        let (reader, writer) = io::pipe().expect("create a pipe");
        let mut command = Command::new(path::absolute(process::binary()).expect("the path of the binary"));
        command.args(args).envs(self.environment.iter().copied()).current_dir(directory.path());
        command.stdin(Stdio::null()).stdout(File::create(&stdout).expect("create a file")).stderr(writer);
        let mut process = child::spawn(command).expect("start replisome");

        let lines = lines_of(reader);
        let mut stderr = String::new();
        while !time_left().is_zero()
            && let Ok(line) = lines.recv_timeout(time_left())
        {
            on_line(line.trim_end_matches('\n'));
            stderr += &line;
        }
        let exit = process.wait(time_left());
        let stdout = String::from_utf8_lossy(&fs::read(stdout).expect("read the output")).into_owned();
        outcome(args, started, exit, stdout, stderr)
    }
}

fn outcome(
    args: &[&str],
    started: Instant,
    exit: Option<Exit>,
    stdout: String,
    stderr: String,
) -> Result<Output, Unfinished> {
    let code = exit.and_then(|exit| exit.code);
    let output = Output { command: args.join(" "), code: code.unwrap_or(-1), took: started.elapsed(), stdout, stderr };
    wait::observe(&output);
    match code {
        Some(_) => Ok(output),
        None => Err(Unfinished { signal: exit.and_then(|exit| exit.signal), output }),
    }
}

/// Runs a command of a test with these arguments and environment variables.
///
/// # Panics
/// If it does not end by itself within a minute.
#[track_caller]
pub fn run(args: &[&str], environment: &[(&str, &str)]) -> Output {
    match (Cli { limit: END_DEADLINE, environment }).run(args) {
        Ok(output) => output,
        Err(unfinished) => panic!("{unfinished}"),
    }
}

/// The arguments of a command line. None can contain a space. They can have single quotes, as in a suggested command.
pub fn words(line: &str) -> Vec<&str> {
    line.split_whitespace().map(|word| word.trim_matches('\'')).collect()
}

/// The elements of an array in the JSON of a command.
#[track_caller]
pub fn items(list: &Value) -> &[Value] {
    let Some(items) = list.as_array() else { panic!("no list: {list}") };
    items
}

/// The lines keep their line breaks. A pipe has no read timeout, but a channel has one.
fn lines_of(pipe: PipeReader) -> Receiver<String> {
    let (sender, lines) = sync_channel(0);
    thread::spawn(move || {
        let mut pipe = BufReader::new(pipe);
        let mut line = Vec::new();
        while pipe.read_until(b'\n', &mut line).is_ok_and(|bytes| bytes > 0)
            && sender.send(String::from_utf8_lossy(&line).into_owned()).is_ok()
        {
            line.clear();
        }
    });
    lines
}

impl Output {
    /// Asserts the exit code, and that stderr contains all these texts.
    #[track_caller]
    pub fn expect(&self, code: i32, texts: &[&str]) {
        assert_eq!(self.code, code, "exit code of {self}");
        for text in texts {
            assert!(self.stderr.contains(text), "stderr does not contain {text:?}: {self}");
        }
        for text in ["panicked", "backtrace", "BACKTRACE"] {
            assert!(!self.stderr.contains(text), "stderr contains {text:?}: {self}");
        }
    }

    /// Like `expect`, for a command that prints checks. Those of a dry run are on stdout, and those of a switch on stderr.
    #[track_caller]
    pub fn expect_anywhere(&self, code: i32, texts: &[&str]) {
        self.expect(code, &[]);
        for text in texts {
            assert!(self.contains(text), "the output does not contain {text:?}: {self}");
        }
    }

    /// Whether stdout or stderr contains the text.
    pub fn contains(&self, text: &str) -> bool {
        self.stdout.contains(text) || self.stderr.contains(text)
    }

    /// The results as JSON.
    #[track_caller]
    pub fn json(&self) -> Value {
        serde_json::from_str(&self.stdout).unwrap_or_else(|error| panic!("no JSON ({error}): {self}"))
    }
}

impl fmt::Display for Output {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { command, code, stdout, stderr, took } = self;
        write!(f, "`{command}`: {code} after {took:?}\n--- stdout\n{stdout}\n--- stderr\n{stderr}")
    }
}

impl fmt::Display for Unfinished {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.signal {
            Some(signal) => write!(f, "ended by signal {signal}: {}", self.output),
            None => write!(f, "killed at its time limit: {}", self.output),
        }
    }
}
