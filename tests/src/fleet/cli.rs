//! Runs one admin command against all controllers and reads its output; never retries.

use std::time::{Duration, Instant};

use serde_json::Value;

use super::Fleet;
use crate::process::Replisome;
use crate::wait;

/// Longer than any `--timeout` of the tests, so a command always ends by itself.
const END_DEADLINE: Duration = Duration::from_secs(60);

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

impl Fleet {
    /// Runs an admin command.
    #[track_caller]
    pub fn cli(&self, args: &[&str]) -> Output {
        self.cli_at(&self.addresses().join(","), args)
    }

    /// Runs an admin command with these controller addresses only.
    #[track_caller]
    pub fn cli_at(&self, controllers: &str, args: &[&str]) -> Output {
        let environment: Vec<(&str, &str)> =
            self.environment.iter().map(|(key, value)| (key.as_str(), value.as_str())).collect();
        run(&[args, &["--controllers", controllers]].concat(), &environment)
    }

    /// Runs an admin command that must succeed.
    #[track_caller]
    pub fn ok(&self, args: &[&str]) -> Output {
        let output = self.cli(args);
        output.expect(0, &[]);
        output
    }

    /// Runs an admin command that must succeed, and returns its JSON.
    #[track_caller]
    pub fn json(&self, args: &[&str]) -> Value {
        self.ok(&[args, &["-o", "json"]].concat()).json()
    }

    /// Runs an admin command, and returns its JSON if it succeeds.
    #[track_caller]
    pub fn json_or_none(&self, args: &[&str]) -> Option<Value> {
        let output = self.cli(&[args, &["-o", "json"]].concat());
        (output.code == 0).then(|| output.json())
    }
}

/// Runs the binary with these arguments and environment variables, and waits until it ends.
#[track_caller]
pub fn run(args: &[&str], environment: &[(&str, &str)]) -> Output {
    let started = Instant::now();
    let mut process = Replisome::start_as("cli", args, environment);
    let exit = process.wait(END_DEADLINE);
    let took = started.elapsed();
    let command = args.join(" ");
    let code = exit.code.unwrap_or_else(|| panic!("{command}: ended by a signal: {exit:?}\n{}", process.tail()));
    let output = Output { command, code, stdout: process.stdout(), stderr: process.stderr(), took };
    wait::observe(&output);
    output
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

    /// The results as JSON.
    #[track_caller]
    pub fn json(&self) -> Value {
        serde_json::from_str(&self.stdout).unwrap_or_else(|error| panic!("no JSON ({error}): {self}"))
    }
}

impl std::fmt::Display for Output {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let Self { command, code, stdout, stderr, took } = self;
        write!(f, "`{command}`: {code} after {took:?}\n--- stdout\n{stdout}\n--- stderr\n{stderr}")
    }
}
