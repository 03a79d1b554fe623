//! The real MirrorMaker 1. Owns its process, its two properties files and its measurements; never corrects its
//! behaviour.

use std::process::Command;
use std::time::Duration;

use crate::child::{self, Child, Exit, Signal};
use crate::jars::Jars;
use crate::scratch::{self, Scratch};

/// A running MirrorMaker, 1 or [2](crate::mirror_maker_2); killed when dropped.
#[derive(Debug)]
pub struct MirrorMaker {
    child: Child,
    scratch: Scratch,
}

impl MirrorMaker {
    /// Starts it with its usual heap of 256 MiB. The consumer needs `bootstrap.servers` and `group.id`, and
    /// `auto.offset.reset=earliest` to copy existing records; the producer needs `bootstrap.servers`.
    pub fn start(consumer: &[(&str, &str)], producer: &[(&str, &str)], streams: u32, whitelist: &str) -> Self {
        Self::start_with(consumer, producer, streams, whitelist, &[])
    }

    /// Like [`Self::start`], with additional flags such as `["--offset.commit.interval.ms", "1000"]`.
    pub fn start_with(
        consumer: &[(&str, &str)],
        producer: &[(&str, &str)],
        streams: u32,
        whitelist: &str,
        flags: &[&str],
    ) -> Self {
        let scratch = Scratch::new("mirror-maker");
        let mut java = Jars::MirrorMaker.java(256);
        java.arg("kafka.tools.MirrorMaker");
        java.arg("--consumer.config").arg(scratch.write_properties("consumer.properties", consumer));
        java.arg("--producer.config").arg(scratch.write_properties("producer.properties", producer));
        java.args(["--num.streams", &streams.to_string(), "--whitelist", whitelist]).args(flags);
        Self::spawn(java, scratch)
    }

    /// Starts a command that runs MirrorMaker, with its log in `scratch`.
    pub(crate) fn spawn(mut java: Command, scratch: Scratch) -> Self {
        java.stdout(scratch.log("mirror-maker.log")).stderr(scratch.log("mirror-maker.log"));
        let child = child::spawn(java).expect("start java (is Java 25 installed?)");
        Self { child, scratch }
    }

    /// User and system time of all threads so far, including the start of the JVM.
    pub fn cpu(&self) -> Duration {
        self.child.cpu()
    }

    /// Peak resident memory so far, in bytes.
    pub fn rss_peak_bytes(&mut self) -> u64 {
        self.child.rss_peak_bytes()
    }

    /// The path of one of its files.
    pub fn file(&self, name: &str) -> std::path::PathBuf {
        self.scratch.path().join(name)
    }

    /// Sends SIGTERM: MirrorMaker commits its offsets and leaves its group.
    pub fn stop(&mut self) -> Exit {
        self.child.signal(Signal::Terminate);
        self.child.wait(Duration::from_secs(60)).unwrap_or_else(|| panic!("it does not stop:\n{}", self.tail()))
    }

    /// Sends SIGKILL: the group keeps the dead member until its session times out.
    pub fn kill(&mut self) -> Exit {
        self.child.kill()
    }

    /// Fails the test if MirrorMaker has ended, and prints the end of its log.
    pub fn assert_runs(&mut self) {
        let exit = self.child.try_wait();
        assert!(exit.is_none(), "MirrorMaker ended: {exit:?}\n{}", self.tail());
    }

    /// The end of the log.
    pub fn tail(&self) -> String {
        scratch::tail(&self.scratch.path().join("mirror-maker.log"), 30)
    }
}
