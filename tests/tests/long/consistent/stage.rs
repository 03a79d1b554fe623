//! What stays up from one loss to the next.

use std::thread;
use std::time::Duration;

use replisome_tests::distant_cluster::DistantCluster;
use replisome_tests::kafka_cluster::{KafkaCluster, Options};
use replisome_tests::proxy::Proxy;
use replisome_tests::random::Random;
use replisome_tests::replicated_cluster::ReplicatedCluster;
use replisome_tests::socket_client::SocketClient;

use super::applications::Applications;

const ROUND_TRIP: Duration = Duration::from_millis(200);
/// A busy machine must not make a controller fence its brokers.
const SESSION_TIMEOUT: (&str, &str) = ("broker.session.timeout.ms", "60000");
/// Each broker coordinates some groups and transactions, and can hand them over.
const OF_WEST: &[(&str, &str)] = &[
    ("offsets.topic.num.partitions", "3"),
    ("transaction.state.log.num.partitions", "3"),
    ("transaction.state.log.replication.factor", "3"),
    ("transaction.state.log.min.isr", "2"),
    SESSION_TIMEOUT,
];

/// All losses share them.
pub struct Clusters {
    west: ReplicatedCluster,
    east: KafkaCluster,
}

/// For one loss at a time. Only its fleet uses the links.
pub struct Stage<'a> {
    pub applications: Applications,
    pub west: &'a ReplicatedCluster,
    pub east: &'a KafkaCluster,
    pub west_link: DistantCluster,
    pub east_link: Proxy,
    pub random: Random,
}

impl Clusters {
    pub fn start() -> Self {
        let options = |properties| Options { properties, ..Options::default() };
        let (west, east) = thread::scope(|scope| {
            let east = scope.spawn(|| KafkaCluster::start("ledger-east", options(&[SESSION_TIMEOUT])));
            (ReplicatedCluster::start_with("ledger", options(OF_WEST)), east.join().expect("start east"))
        });
        // Creating the coordinators can take longer than a failover waits.
        SocketClient::connect(east.bootstrap());
        Self { west, east }
    }
}

impl<'a> Stage<'a> {
    pub fn new(Clusters { west, east }: &'a Clusters, random: Random) -> Self {
        Self {
            applications: Applications::prepare(),
            west,
            east,
            west_link: DistantCluster::to(west, ROUND_TRIP),
            east_link: Proxy::to(east.bootstrap()),
            random,
        }
    }
}
