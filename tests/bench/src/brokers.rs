//! The two brokers of a run. Each has a listener for each kind of link.

use std::path::PathBuf;
use std::thread;
use std::time::Duration;

use replisome_tests::certificates::{Certificate, VALID};
use replisome_tests::kafka_cluster::{KafkaCluster, Options};
use replisome_tests::network::{Applied, Effect, FAR, Network, OWN, Rule};
use replisome_tests::proxy::Proxy;
use replisome_tests::scratch::Scratch;
use replisome_tests::{kafka_tools, ports};

use crate::cases::Link;
use crate::usage::{Meter, Usage};

/// The buffers of sockets follow the connection. Deleted topics free their memory at once.
pub const PROPERTIES: &[(&str, &str)] = &[
    ("socket.send.buffer.bytes", "-1"),
    ("socket.receive.buffer.bytes", "-1"),
    ("log.segment.delete.delay.ms", "0"),
    ("broker.session.timeout.ms", "60000"),
    // Kafka's defaults, because both visit all partitions.
    ("log.retention.check.interval.ms", "300000"),
    ("log.cleaner.backoff.ms", "15000"),
    ("ssl.keystore.type", "PEM"),
];

const DEFAULT_BUFFERS: &[(&str, &str)] =
    &[("socket.send.buffer.bytes", "102400"), ("socket.receive.buffer.bytes", "102400")];

/// The socket buffers of the brokers. They are the same for all listeners.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Buffers {
    Tuned,
    /// Those of Kafka, which users of hosted services often cannot change.
    Default,
}

pub struct Brokers {
    /// They must end before the brokers.
    meters: [Meter; 2],
    pub source: KafkaCluster,
    pub target: KafkaCluster,
    /// Of the source and of the target: the plain port for copiers, the one with TLS, and the far one.
    ports: [[u16; 3]; 2],
    /// The key and the certificate of both brokers, and the certificate of their authority.
    pub identity: PathBuf,
    pub authority: PathBuf,
    _files: Scratch,
}

/// The client properties for both clusters.
pub struct Clients {
    pub source: Vec<(&'static str, String)>,
    pub target: Vec<(&'static str, String)>,
}

impl Brokers {
    pub fn start(has_far_links: bool, buffers: Buffers) -> Self {
        let (files, root) = (Scratch::new("certificates"), Certificate::authority("Benchmark"));
        let identity = files.write("broker.pem", &root.issue("broker", &["127.0.0.1"], VALID).identity());
        let keys = identity.display().to_string();
        let buffers = if buffers == Buffers::Default { DEFAULT_BUFFERS } else { &[] };
        let properties = [PROPERTIES, buffers, &[("ssl.keystore.location", &keys)]].concat();
        let ports = [(); 2].map(|()| [(); 3].map(|()| ports::free()));
        let start = |name, [near, tls, far]: [u16; 3]| {
            let options = Options {
                properties: &properties,
                listeners: &[("NEAR", "PLAINTEXT", near), ("TLS", "SSL", tls), ("FAR", "PLAINTEXT", far)],
                advertised: has_far_links.then_some(("FAR", FAR)),
                is_benchmarked: true,
                ..Options::default()
            };
            KafkaCluster::start(name, options)
        };
        let (source, target) = thread::scope(|scope| {
            let source = scope.spawn(|| start("bench-source", ports[0]));
            let target = start("bench-target", ports[1]);
            (source.join().expect("start the source"), target)
        });
        Meter::compile(files.path());
        let meters = [&source, &target].map(|broker| Meter::attach(broker, &["NEAR", "TLS", "FAR"], files.path()));
        Self {
            source,
            target,
            ports,
            meters,
            identity,
            authority: files.write("authority.pem", &root.pem()),
            _files: files,
        }
    }

    /// The usage since the start.
    pub fn usage(&self) -> Usage {
        Usage { source: self.meters[0].read(&self.source), target: self.meters[1].read(&self.target) }
    }

    /// Sets `producer.id.expiration.ms` of the target.
    pub fn set_producer_expiry(&self, expiry: Duration) {
        let setting = format!("producer.id.expiration.ms={}", expiry.as_millis());
        let brokers = ["--entity-type", "brokers", "--entity-default"];
        kafka_tools::configs(self.target.bootstrap(), &[&brokers[..], &["--alter", "--add-config", &setting]].concat());
    }

    /// Proxies in front of the plain listeners for copiers, of the source and of the target.
    pub fn start_proxies(&self) -> [Proxy; 2] {
        self.ports.map(|[near, ..]| Proxy::to(&format!("127.0.0.1:{near}")))
    }

    pub fn clients(&self, link: Link) -> Clients {
        let side = |[near, tls, far]: [u16; 3], is_far: bool| match link {
            Link::Tls => vec![
                ("bootstrap.servers", format!("127.0.0.1:{tls}")),
                ("security.protocol", "SSL".to_owned()),
                ("ssl.truststore.type", "PEM".to_owned()),
                ("ssl.truststore.location", self.authority.display().to_string()),
            ],
            _ if is_far => vec![("bootstrap.servers", format!("{FAR}:{far}"))],
            _ => vec![("bootstrap.servers", format!("127.0.0.1:{near}"))],
        };
        Clients {
            source: side(self.ports[0], matches!(link, Link::FarSource(_))),
            target: side(self.ports[1], matches!(link, Link::FarTarget(_))),
        }
    }
}

impl Clients {
    pub fn through(proxies: &[Proxy; 2]) -> Self {
        let [source, target] =
            proxies.each_ref().map(|proxy| vec![("bootstrap.servers", proxy.bootstrap().to_owned())]);
        Self { source, target }
    }
}

/// A source and a target for a case that needs no listeners and meters.
pub fn plain_pair(case: &str) -> (KafkaCluster, KafkaCluster) {
    KafkaCluster::start_pair(case, Options { properties: PROPERTIES, is_benchmarked: true, ..Options::default() })
}

/// Delays the packets of a far link, until the result is dropped.
pub fn delay(link: Link) -> Option<Applied> {
    let effect = Effect::Delay { time: link.round_trip()? / 2, jitter: Duration::ZERO };
    // The packets of both directions go to `FAR`.
    Some(Network::get().apply(Rule { from: vec![OWN], to: vec![FAR], both_ways: false, effect }))
}
