//! The report of one history: a file, because the history runs in a process of its own. Each line is written at once, so a history that
//! crashes leaves its steps and commands too.

use std::fmt::Display;
use std::fs::{self, File};
use std::io::Write;
use std::path::Path;
use std::time::Instant;

const VIOLATION: &str = "VIOLATION ";
const KNOWN: &str = "KNOWN ";
const COMPARED: &str = "COMPARED ";

pub struct Report {
    file: File,
    started: Instant,
}

/// What a search reads from a report.
pub struct Outcome {
    pub text: String,
    /// Each with its kind and its description.
    pub violations: Vec<(String, String)>,
    pub known: Vec<(String, String)>,
    pub comparisons: usize,
}

impl Report {
    pub fn create(path: &Path) -> Self {
        Self { file: File::create(path).expect("create the report"), started: Instant::now() }
    }

    pub fn note(&self, text: impl Display) {
        let text = text.to_string().trim_end().replace('\n', "\n         ");
        self.write(&format!("{:6.1}s  {text}", self.started.elapsed().as_secs_f64()));
    }

    pub fn violation(&self, kind: &str, text: &str, is_known: bool) {
        self.write(&format!("{}{kind} {}", if is_known { KNOWN } else { VIOLATION }, text.replace('\n', " ")));
    }

    pub fn end(&self, comparisons: usize) {
        self.note("the end");
        self.write(&format!("{COMPARED}{comparisons}"));
    }

    fn write(&self, line: &str) {
        (&self.file).write_all(format!("{line}\n").as_bytes()).expect("write the report");
    }
}

impl Outcome {
    pub fn read(path: &Path) -> Self {
        let text = fs::read_to_string(path).unwrap_or_default();
        let after = |prefix: &'static str| text.lines().filter_map(move |line| line.strip_prefix(prefix));
        let pairs = |prefix| {
            after(prefix)
                .filter_map(|line| line.split_once(' '))
                .map(|(kind, text)| (kind.into(), text.into()))
                .collect()
        };
        let comparisons = after(COMPARED).find_map(|count| count.parse().ok()).unwrap_or(0);
        Self { violations: pairs(VIOLATION), known: pairs(KNOWN), comparisons, text }
    }
}
