//! What a copier costs the brokers and the links. Copiers have listeners of their own, and the brokers count their bytes.

use std::io::{self, BufRead, BufReader, PipeReader, PipeWriter, Write};
use std::ops::Sub;
use std::path::Path;
use std::sync::Mutex;
use std::time::Duration;

use replisome_tests::child::{self, Child};
use replisome_tests::jars::Jars;
use replisome_tests::kafka_cluster::KafkaCluster;

const CLASS: &str = "ListenerBytes";

#[derive(Clone, Copy, Debug, Default)]
pub struct Usage {
    pub source: BrokerUsage,
    pub target: BrokerUsage,
}

#[derive(Clone, Copy, Debug, Default)]
pub struct BrokerUsage {
    /// Of the whole process, so with the requests of the harness.
    pub cpu: Duration,
    /// The requests and responses of copiers, without the headers of TCP and TLS.
    pub link_bytes: u64,
}

/// Reads the counters of one broker.
pub struct Meter {
    pipes: Mutex<(PipeWriter, BufReader<PipeReader>)>,
    _process: Child,
}

impl Meter {
    pub fn compile(classes: &Path) {
        Jars::Kafka.compile(CLASS, include_str!("../../java/ListenerBytes.java"), classes);
    }

    pub fn attach(broker: &KafkaCluster, listeners: &[&str], classes: &Path) -> Self {
        let (input, requests) = io::pipe().expect("a pipe");
        let (responses, output) = io::pipe().expect("a pipe");
        let mut java = Jars::Kafka.java(64);
        java.arg("-cp").arg(classes).arg(CLASS).arg(broker.pid().to_string()).args(listeners);
        java.stdin(input).stdout(output);
        let _process = child::spawn(java).expect("start java");
        Self { pipes: Mutex::new((requests, BufReader::new(responses))), _process }
    }

    /// The usage since the start of the broker.
    pub fn read(&self, broker: &KafkaCluster) -> BrokerUsage {
        let cpu = broker.cpu();
        let (requests, responses) = &mut *self.pipes.lock().expect("no reading has failed");
        let mut line = String::new();
        requests.write_all(b"\n").and_then(|()| responses.read_line(&mut line)).expect("the meter runs");
        BrokerUsage { cpu, link_bytes: line.trim().parse().expect("the meter prints a number") }
    }
}

impl Sub for Usage {
    type Output = Self;

    fn sub(self, earlier: Self) -> Self {
        let since = |now: BrokerUsage, earlier: BrokerUsage| BrokerUsage {
            cpu: now.cpu - earlier.cpu,
            link_bytes: now.link_bytes - earlier.link_bytes,
        };
        Self { source: since(self.source, earlier.source), target: since(self.target, earlier.target) }
    }
}
