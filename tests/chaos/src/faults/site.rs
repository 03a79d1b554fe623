//! What all runs share: two clusters of three brokers, and the hosts for the members of a fleet.

use std::fmt;
use std::net::Ipv4Addr;
use std::path::PathBuf;
use std::sync::OnceLock;
use std::thread;
use std::time::Duration;

use replisome_tests::admin::Admin;
use replisome_tests::certificates::{Certificate, VALID};
use replisome_tests::kafka_cluster::Options;
use replisome_tests::kafka_tools;
use replisome_tests::network::{self, Applied, Effect, Host, Network, Rule};
use replisome_tests::replicated_cluster::{BROKERS, ReplicatedCluster};
use replisome_tests::scratch::Scratch;
use replisome_tests::tiered_storage::StoreFolder;
use serde::Deserialize;

/// The fleet's name and password at the brokers.
pub const USER: (&str, &str) = ("fleet", "only-for-tests");

const BOTH: &[(&str, &str)] = &[
    ("transaction.state.log.replication.factor", "3"),
    ("transaction.state.log.min.isr", "2"),
    ("transaction.state.log.num.partitions", "1"),
    ("log.index.size.max.bytes", "65536"),
    ("log.segment.bytes", "16777216"),
    ("log.cleaner.backoff.ms", "1000"),
];
/// The source remembers the producers of the load. The target forgets a producer of old records within a second.
const SOURCE: (&str, &str) = ("producer.id.expiration.ms", "2000000000");
const TARGET: &[(&str, &str)] = &[
    ("producer.id.expiration.check.interval.ms", "1000"),
    // The listener for users keeps its name, and gets TLS.
    ("listener.security.protocol.map", "PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT,SASL_PLAINTEXT:SASL_SSL"),
    ("ssl.keystore.type", "PEM"),
];
/// The time of a packet between the last worker and the brokers. That worker has further connections, and more batches in flight.
const FAR: Duration = Duration::from_millis(10);

#[derive(Clone, Copy, Debug, Deserialize, PartialEq, Eq, PartialOrd, Ord)]
#[serde(rename_all = "kebab-case")]
pub enum Side {
    Source,
    Target,
}

pub struct Site {
    source: ReplicatedCluster,
    target: ReplicatedCluster,
    /// The tiered storage of the source.
    pub store: StoreFolder,
    /// The certificate of the target's authority.
    pub authority: PathBuf,
    _files: Scratch,
    _distance: Applied,
}

impl Site {
    /// Each broker keeps so many fetch sessions.
    pub fn start(session_slots: u32) -> Self {
        let session_slots = session_slots.to_string();
        let sessions = [("max.incremental.fetch.session.cache.slots", &*session_slots)];
        eprintln!("starting two clusters of three brokers");
        let (from, to) = (vec![hosts()[5].address], vec![network::SOURCE, network::TARGET]);
        let distance = Network::get().apply(Rule {
            from,
            to,
            both_ways: true,
            effect: Effect::Delay { time: FAR, jitter: Duration::ZERO },
        });
        let (files, root) = (Scratch::new("certificates"), Certificate::authority("Chaos"));
        let identity = root.issue("broker", &[&network::TARGET.to_string()], VALID).identity();
        let keys = files.write("broker.pem", &identity).display().to_string();
        let store = StoreFolder::new("chaos");
        let start = |side: Side, properties: &[(&str, &str)]| {
            let options = Options {
                properties: &[BOTH, &sessions, properties].concat(),
                users: &[USER],
                advertised: Some(("SASL_PLAINTEXT", side.address())),
                classes: Some(store.classes()),
                ..Options::default()
            };
            let cluster = ReplicatedCluster::start_with(&side.to_string(), options);
            let user = format!("User:{}", USER.0);
            let all = [
                "--add",
                "--allow-principal",
                &user,
                "--operation",
                "All",
                "--topic",
                "*",
                "--group",
                "*",
                "--cluster",
            ];
            kafka_tools::acls(cluster.bootstrap(), &all);
            cluster
        };
        let (source, target) = thread::scope(|scope| {
            let target = scope.spawn(|| start(Side::Target, &[TARGET, &[("ssl.keystore.location", &keys)]].concat()));
            (
                start(Side::Source, &[store.properties("3"), vec![SOURCE]].concat()),
                target.join().expect("start the target"),
            )
        });
        Self {
            source,
            target,
            store,
            authority: files.write("authority.pem", &root.pem()),
            _files: files,
            _distance: distance,
        }
    }

    pub fn cluster(&self, side: Side) -> &ReplicatedCluster {
        if side == Side::Source { &self.source } else { &self.target }
    }

    /// The addresses for the load and the checks. No fault of the network applies to them.
    pub fn bootstrap(&self, side: Side) -> &str {
        self.cluster(side).bootstrap()
    }

    /// The addresses for the fleet.
    pub fn sasl_bootstrap(&self, side: Side) -> String {
        BROKERS.map(|id| self.cluster(side).broker(id).sasl_bootstrap()).join(",")
    }

    pub fn admin(&self, side: Side) -> Admin {
        Admin::new(self.bootstrap(side))
    }
}

/// Adds a round trip of 70 ms between all workers and the source.
pub fn move_source_away() -> Applied {
    let from = hosts()[3..].iter().map(|host| host.address).collect();
    let effect = Effect::Delay { time: Duration::from_millis(35), jitter: Duration::ZERO };
    Network::get().apply(Rule { from, to: vec![network::SOURCE], both_ways: true, effect })
}

/// Three for the controllers, and three for the workers.
pub fn hosts() -> &'static [Host; 6] {
    static HOSTS: OnceLock<[Host; 6]> = OnceLock::new();
    HOSTS.get_or_init(|| [(); 6].map(|()| Network::get().add_host()))
}

impl Side {
    pub fn other(self) -> Self {
        if self == Self::Source { Self::Target } else { Self::Source }
    }

    /// Its name in the fleet.
    pub fn cluster_name(self) -> &'static str {
        if self == Self::Source { "west" } else { "east" }
    }

    /// Where the fleet reaches its brokers.
    pub fn address(self) -> Ipv4Addr {
        if self == Self::Source { network::SOURCE } else { network::TARGET }
    }
}

impl fmt::Display for Side {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(if *self == Self::Source { "source" } else { "target" })
    }
}
