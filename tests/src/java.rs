//! Compiles a program of `tests/java`, and runs it to its end.

use std::fs;
use std::time::Duration;

use crate::child;
use crate::jars::{Jars, SHORT_LIVED};
use crate::scratch::{self, Scratch};

const END_DEADLINE: Duration = Duration::from_secs(180);

pub struct Program {
    jars: Jars,
    class: &'static str,
    classes: Scratch,
}

/// What a run has printed, with its log.
pub struct Printed(String);

impl Program {
    pub fn compile(jars: Jars, class: &'static str, source: &str) -> Self {
        let classes = Scratch::new(class);
        jars.compile(class, source, classes.path());
        Self { jars, class, classes }
    }

    /// # Panics
    /// If the program fails or does not end; the message has the end of its output.
    #[track_caller]
    pub fn run(&self, args: &[&str]) -> Printed {
        let folder = Scratch::new(&format!("{}-run", self.class));
        let class_path = format!("{}/*:{}", self.jars.directory().display(), self.classes.path().display());
        let mut java = self.jars.java(512);
        java.arg(format!("-Djava.io.tmpdir={}", folder.path().display()));
        java.args(SHORT_LIVED).args(["-cp", &class_path, self.class]).args(args);
        java.stdout(folder.log("java.log")).stderr(folder.log("java.log"));
        let code = child::spawn(java).expect("start java").wait(END_DEADLINE).and_then(|exit| exit.code);
        let log = folder.path().join("java.log");
        assert_eq!(code, Some(0), "{} {args:?}:\n{}", self.class, scratch::tail(&log, 60));
        Printed(fs::read_to_string(log).expect("read the output"))
    }
}

impl Printed {
    /// The rest of each line with this prefix.
    pub fn after(&self, prefix: &str) -> Vec<&str> {
        self.0.lines().filter_map(|line| line.strip_prefix(prefix)).collect()
    }
}
