//! `replisome mirror` with its two properties files. Owns the command line and the files of one mirror, so that a test
//! can run the same mirror again; the test chooses what to copy.

use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use crate::child::Exit;
use crate::process::{self, Replisome};
use crate::scratch::Scratch;

/// The command line of a mirror: its flags and files.
#[derive(Clone, Debug)]
pub struct Mirror {
    scratch: Arc<Scratch>,
    consumer: Vec<(String, String)>,
    producer: Vec<(String, String)>,
    flags: Vec<String>,
    binary: PathBuf,
}

impl Mirror {
    /// A mirror from the first cluster to the second. Topics without a committed offset in its group start at their
    /// beginning.
    pub fn new(source: &str, target: &str, group: &str, whitelist: &str) -> Self {
        let scratch = Arc::new(Scratch::new(&format!("mirror-{group}")));
        let mirror =
            Self { scratch, consumer: Vec::new(), producer: Vec::new(), flags: Vec::new(), binary: process::binary() };
        let mirror = mirror.consumer("bootstrap.servers", source).consumer("group.id", group);
        mirror
            .consumer("auto.offset.reset", "earliest")
            .producer("bootstrap.servers", target)
            .flags(["--whitelist", whitelist])
    }

    /// Sets a property in the consumer's file.
    #[must_use]
    pub fn consumer(mut self, key: &str, value: &str) -> Self {
        set(&mut self.consumer, key, value);
        self
    }

    /// Removes a property from the consumer's file.
    #[must_use]
    pub fn without_consumer(mut self, key: &str) -> Self {
        self.consumer.retain(|(own, _)| own != key);
        self
    }

    /// Sets a property in the producer's file.
    #[must_use]
    pub fn producer(mut self, key: &str, value: &str) -> Self {
        set(&mut self.producer, key, value);
        self
    }

    /// Adds flags, such as `["--num.streams", "8"]` or `["--until-end"]`.
    #[must_use]
    pub fn flags<'a>(mut self, flags: impl IntoIterator<Item = &'a str>) -> Self {
        self.flags.extend(flags.into_iter().map(str::to_owned));
        self
    }

    /// Runs another binary, such as that of an earlier commit.
    #[must_use]
    pub fn binary(self, binary: PathBuf) -> Self {
        Self { binary, ..self }
    }

    /// Writes both files, and returns the complete command line.
    pub fn arguments(&self) -> Vec<String> {
        let file = |name: &str, properties: &[(String, String)]| {
            let lines: Vec<_> = properties.iter().map(|(key, value)| (key.as_str(), value.as_str())).collect();
            self.scratch.write_properties(name, &lines).display().to_string()
        };
        let (consumer, producer) =
            (file("consumer.properties", &self.consumer), file("producer.properties", &self.producer));
        let files = ["mirror", "--consumer.config", &consumer, "--producer.config", &producer].map(str::to_owned);
        files.into_iter().chain(self.flags.iter().cloned()).collect()
    }

    /// Starts the mirror.
    pub fn start(&self) -> Replisome {
        self.start_with(&[])
    }

    /// Starts the mirror with environment variables.
    pub fn start_with(&self, environment: &[(&str, &str)]) -> Replisome {
        Replisome::start_binary(&self.binary, "replisome", self.arguments(), environment)
            .with_files(self.scratch.clone())
    }

    /// Runs the mirror with `--until-end`; it must end by itself with exit code 0.
    #[track_caller]
    pub fn run_until_end(&self, deadline: Duration) -> (Replisome, Exit) {
        let mut running = self.clone().flags(["--until-end"]).start();
        let exit = running.wait_for_code(0, deadline);
        (running, exit)
    }
}

fn set(properties: &mut Vec<(String, String)>, key: &str, value: &str) {
    properties.retain(|(own, _)| own != key);
    properties.push((key.to_owned(), value.to_owned()));
}
