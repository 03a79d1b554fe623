//! The commands of a migration, and what happens between them. A log has the same lines with their times, to compare
//! them with the logs of the fleet.

use std::collections::BTreeSet;
use std::io::Write;
use std::path::PathBuf;
use std::time::UNIX_EPOCH;

use replisome_tests::scratch::Scratch;

pub struct Transcript {
    pub lines: Vec<String>,
    /// The codes of the reports whose remedies were followed.
    pub remedies: BTreeSet<String>,
    /// How many reported numbers were compared.
    pub numbers: usize,
    scratch: Scratch,
}

impl Transcript {
    pub fn new(seed: u64) -> Self {
        Self {
            lines: Vec::new(),
            remedies: BTreeSet::new(),
            numbers: 0,
            scratch: Scratch::new(&format!("migration-{seed}")),
        }
    }

    /// Writes a file for the next command. It is named like a log, so that it is kept after a failure.
    pub fn write_file(&self, text: &str) -> PathBuf {
        self.scratch.write(&format!("fleet-{}.toml.log", self.lines.len()), text)
    }

    pub fn push(&mut self, line: String) {
        let seconds = UNIX_EPOCH.elapsed().expect("the clock is after 1970").as_secs();
        let time = format!("{:02}:{:02}:{:02}", seconds / 3_600 % 24, seconds / 60 % 60, seconds % 60);
        writeln!(self.scratch.log("steps.log"), "{time} {line}").expect("write the log");
        self.lines.push(line);
    }
}
