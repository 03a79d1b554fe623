//! The case `workers`: whether more workers copy more, when the link of each one is the limit.

use std::fs;
use std::net::Ipv4Addr;
use std::os::unix::fs::PermissionsExt;
use std::time::{Duration, Instant};

use replisome_tests::admin::Admin;
use replisome_tests::fleet::Fleet;
use replisome_tests::kafka_cluster::{KafkaCluster, Options};
use replisome_tests::network::{Applied, Effect, Host, Network, OWN, Rule};
use replisome_tests::scratch::Scratch;
use replisome_tests::{network, ports, process, wait};

use crate::cases::{Filled, TOPIC, TWELVE_PARTITIONS};
use crate::copiers::Copier;
use crate::report::Figure;

pub const NAME: &str = "workers";
const LINK_BYTES_PER_SECOND: u32 = 10_000_000;
const ROUND_TRIP: Duration = Duration::from_millis(70);
const DEADLINE: Duration = Duration::from_secs(300);

/// A broker with Kafka's default buffers, and its address for the hosts of the network.
struct Broker {
    cluster: KafkaCluster,
    address: String,
}

pub fn measure(size: u32) -> Vec<Figure> {
    let hosts = [(); 4].map(|()| Network::get().add_host());
    let _links = Vec::from_iter(hosts.iter().flat_map(limit_link));
    let source = Broker::start("workers-source", network::SOURCE);
    let target = Broker::start("workers-target", network::TARGET);
    let filled = TWELVE_PARTITIONS.scaled(size).fill(&source.cluster);
    let figure = |count: usize| {
        let speed = filled.bytes as f64 / 1e6 / copy(&hosts[..count], &source, &target, &filled).as_secs_f64();
        eprintln!("{NAME}: {count}: {speed:.1} MB/s");
        Figure::new("workers with a link of 10 MB/s each", &format!("{count} of them"), speed, "MB/s")
    };
    [1, 2, 4].map(figure).into()
}

fn limit_link(host: &Host) -> [Applied; 2] {
    let rule = |both_ways, effect| Rule { from: vec![network::SOURCE], to: vec![host.address], both_ways, effect };
    let rate = rule(false, Effect::Rate { bytes_per_second: LINK_BYTES_PER_SECOND });
    let delay = rule(true, Effect::Delay { time: ROUND_TRIP / 2, jitter: Duration::ZERO });
    [rate, delay].map(|rule| Network::get().apply(rule))
}

/// Copies the topic with a worker on each host. Returns the time from the first record at the target to the last.
fn copy(hosts: &[Host], source: &Broker, target: &Broker, filled: &Filled) -> Duration {
    let scripts = Scratch::new("hosts");
    let mut fleet = Fleet::prepare(1, 0);
    let (_, port) = fleet.controllers[0].address().rsplit_once(':').expect("an address has a port");
    let (listen, controller) = (format!("0.0.0.0:{port}"), format!("{OWN}:{port}"));
    fleet.controllers[0].set_environment("REPLISOME_LISTEN", &listen);
    fleet.controllers[0].set_environment("REPLISOME_INSECURE", "true");
    for host in hosts {
        let worker = fleet.add_worker();
        let script = scripts.write(worker.name(), &host.script(&process::binary()));
        fs::set_permissions(&script, fs::Permissions::from_mode(0o755)).expect("make the script executable");
        worker.set_binary(&script);
        worker.set_environment("REPLISOME_CONTROLLERS", &controller);
    }
    fleet.start_all();
    let admin = Admin::new(target.cluster.bootstrap());
    admin.create_topic(TOPIC, filled.workload.partitions, &[]);
    fleet.ok(&["cluster", "add", "west", "--bootstrap", &source.address]);
    fleet.ok(&["cluster", "add", "east", "--bootstrap", &target.address]);
    let route = format!("with-{}", hosts.len());
    fleet.ok(&["route", "add", &route, "--source", "west", "--target", "east", "--include", TOPIC]);
    let wait_for = |records: u64| {
        let has_arrived = || admin.ends(&[TOPIC]).values().sum::<i64>().unsigned_abs() >= records;
        wait::until_true("the records are copied", DEADLINE, has_arrived);
        Instant::now()
    };
    let first_at = wait_for(1);
    let duration = wait_for(filled.workload.records) - first_at;
    drop(fleet);
    Copier::Batches.assert_copied(&filled.hashes, target.cluster.bootstrap(), TOPIC);
    admin.delete_topic(TOPIC);
    duration
}

impl Broker {
    fn start(name: &str, host: Ipv4Addr) -> Self {
        let port = ports::free();
        let options = Options {
            listeners: &[("HOSTS", "PLAINTEXT", port)],
            advertised: Some(("HOSTS", host)),
            is_benchmarked: true,
            ..Options::default()
        };
        Self { cluster: KafkaCluster::start(name, options), address: format!("{host}:{port}") }
    }
}
