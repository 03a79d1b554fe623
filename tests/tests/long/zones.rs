//! The bytes that cross zones, between two clusters with a broker in each of three racks. The kernel counts them for each
//! connection of a worker, so they include all requests and responses. Needs `ss` of iproute2.

use std::collections::{BTreeMap, BTreeSet};
use std::process::Command;
use std::time::{Duration, Instant};
use std::{fmt, thread};

use replisome_tests::admin::{Admin, Replicas};
use replisome_tests::compare::assert_equal_hashes;
use replisome_tests::fleet::{Fleet, Place, TIMEOUT, Table};
use replisome_tests::kafka_cluster::{KafkaCluster, Options};
use replisome_tests::load::{Load, Pace, STEADY, fill};
use replisome_tests::replicated_cluster::reassign;
use replisome_tests::{child, contents, wait};

/// Of the brokers 1, 2 and 3.
const ZONES: [&str; 3] = ["a", "b", "c"];
const WORKERS: [(&str, &str); 6] = [("w1", "a"), ("w2", "a"), ("w3", "b"), ("w4", "b"), ("w5", "c"), ("w6", "c")];
const TOPICS: [&str; 4] = ["zones-0", "zones-1", "zones-2", "zones-3"];
const PARTITIONS: i32 = 6;
const ROWS: usize = TOPICS.len() * PARTITIONS as usize;
/// What one measurement writes to each partition.
const RECORDS: usize = 200;
const VALUE_BYTES: usize = 10_000;
const PACE: Pace = Pace { interval: Duration::from_millis(500), batch: 2, ..STEADY };

const PROPERTIES: &[(&str, &str)] = &[
    ("replica.selector.class", "org.apache.kafka.common.replica.RackAwareReplicaSelector"),
    ("default.replication.factor", "3"),
    ("min.insync.replicas", "2"),
    ("offsets.topic.replication.factor", "3"),
    ("leader.imbalance.check.interval.seconds", "1"),
    // A busy machine must not make the controller fence a broker.
    ("broker.session.timeout.ms", "30000"),
];

#[test]
fn copies_stay_in_their_zones_and_only_a_lost_zones_partitions_move() {
    let mut scene = Scene::start();
    let load = scene.start_load();
    let before = scene.measure("workers without racks");
    assert!(before.reads.percent() > 25.0 && before.writes.percent() > 25.0, "{before}");

    for (id, zone) in WORKERS {
        let worker = scene.fleet.worker(id);
        worker.stop(TIMEOUT);
        worker.set_environment("REPLISOME_RACK", zone);
        worker.start();
        scene.fleet.wait_for_worker(id, "live");
    }
    let local = scene.wait_until_local();
    scene.measure("workers with racks").assert_local();

    scene.fleet.worker("w5").kill();
    scene.fleet.worker("w6").kill();
    let without_zone = scene.fleet.wait_for_counts(&[("w1", 6), ("w2", 6), ("w3", 6), ("w4", 6)]);
    let lost = &local.of("w5") | &local.of("w6");
    assert_eq!(moved(&local, &without_zone), lost);
    let degraded = scene.measure("without the workers of zone c");
    assert!(degraded.reads.percent() < 5.0 && (30.0..37.0).contains(&degraded.writes.percent()), "{degraded}");

    scene.fleet.worker("w5").start();
    scene.fleet.worker("w6").start();
    let returned = scene.wait_until_local();
    assert_eq!(moved(&without_zone, &returned), lost);
    scene.measure("after their return").assert_local();

    // The new leader of the controllers never sees the stopped broker.
    scene.target[2].stop();
    scene.wait_for_inspection();
    scene.fleet.kill_controllers();
    scene.fleet.start_controllers();
    scene.wait_for_inspection();
    assert_eq!(scene.fleet.json(&["rebalance", "plan"]), serde_json::json!([]));
    scene.target[2].start_again();
    wait_for_preferred_leaders(&scene.target);
    scene.wait_for_inspection();
    returned.assert_unmoved(&scene.fleet.table());
    scene.measure("after a restart of a target broker and an election").assert_local();

    let of_topic = |partition: &Replicas| partition.topic == TOPICS[0];
    let reassigned = Admin::new(scene.target[0].bootstrap()).replicas().into_iter().filter(of_topic).collect();
    reassign(scene.target[0].bootstrap(), reassigned, |replicas| [&replicas[1..], &replicas[..1]].concat());
    wait::until_true("the target has other preferred leaders", TIMEOUT, || !scene.is_local(&returned));
    wait_for_preferred_leaders(&scene.target);
    let followed = scene.wait_until_local();
    scene.measure("after a reassignment at the target").assert_local();

    scene.source[2].restart();
    wait_for_preferred_leaders(&scene.source);
    scene.wait_for_inspection();
    followed.assert_unmoved(&scene.fleet.table());

    // The switch must wait for the last records, which followers show later than leaders.
    load.stop();
    TOPICS.iter().for_each(|topic| fill(scene.source[0].bootstrap(), topic, PARTITIONS, 1, 0));
    scene.fleet.ok(&["route", "switch", "zones"]);
    for topic in TOPICS {
        let [source, target] =
            [&scene.source, &scene.target].map(|brokers| contents::hashes(brokers[0].bootstrap(), topic));
        assert_equal_hashes(&source, &target);
    }
}

struct Scene {
    fleet: Fleet,
    source: [KafkaCluster; 3],
    target: [KafkaCluster; 3],
}

impl Scene {
    fn start() -> Self {
        let (source, target) = thread::scope(|scope| {
            let source = scope.spawn(|| start_cluster("zones-source"));
            let target = start_cluster("zones-target");
            (source.join().expect("start the source"), target)
        });
        let admin = Admin::new(source[0].bootstrap());
        TOPICS.iter().for_each(|topic| admin.create_topic(topic, PARTITIONS, &[]));
        // In this order, no assignment in turns can match the leaders by chance.
        let mut fleet = Fleet::start(1, 0);
        for (id, _) in WORKERS {
            fleet.add_worker().start();
            fleet.wait_for_worker(id, "live");
        }
        fleet.add_route("zones", &source[0], &target[0], &["--include", "zones-.*"]);
        fleet.wait_until_copying(ROWS);
        Self { fleet, source, target }
    }

    fn start_load(&self) -> Load {
        let places = TOPICS.iter().flat_map(|topic| (0..PARTITIONS).map(|partition| (*topic, partition)));
        Load::start(self.source[0].bootstrap(), &Vec::from_iter(places), PACE)
    }

    /// Whether each partition is copied in the zone of its preferred leader.
    fn is_local(&self, table: &Table) -> bool {
        let zones = BTreeMap::from(WORKERS);
        partitions(&self.target).into_iter().all(|Replicas { topic, partition, replicas, .. }| {
            let owner = table.rows.get(&(topic, partition)).map(|row| row.owner.worker.as_str());
            owner.and_then(|owner| zones.get(owner)) == Some(&ZONES[replicas[0] as usize - 1])
        })
    }

    #[track_caller]
    fn wait_until_local(&self) -> Table {
        self.fleet.wait_for_table("each worker has its share of its zone's partitions", TIMEOUT, |table| {
            let is_even = table.counts().values().all(|count| *count == ROWS / WORKERS.len());
            table.is_copying(ROWS) && is_even && self.is_local(table)
        })
    }

    /// Waits until copying goes on, and the leader has looked at the target again. Under load, the lag is rarely 0.
    #[track_caller]
    fn wait_for_inspection(&self) {
        let since = Instant::now();
        self.fleet.wait_until_caught_up(self.source[0].bootstrap(), &TOPICS);
        let leader = self.fleet.controllers[0].probe();
        wait::until_true("the topics are inspected again", TIMEOUT, || {
            let age_max = since.elapsed().as_secs_f64();
            let age = leader.sum("replisome_controller_task_age_seconds", r#"task="topics",route="zones""#);
            age.is_some_and(|age| age < age_max)
        });
    }

    /// Copies more records, and prints their traffic.
    fn measure(&mut self, what: &str) -> Traffic {
        let source = self.source[0].bootstrap().to_owned();
        // A new owner reads its first batches back from the target, so these must be small ones.
        for _ in 0..2 {
            TOPICS.iter().for_each(|topic| fill(&source, topic, PARTITIONS, 1, 0));
            self.fleet.wait_until_caught_up(&source, &TOPICS);
        }
        let before = self.connections();
        TOPICS.iter().for_each(|topic| fill(&source, topic, PARTITIONS, RECORDS, VALUE_BYTES));
        self.fleet.wait_until_caught_up(&source, &TOPICS);
        let mut traffic = Traffic::default();
        for (ends, after) in self.connections() {
            let bytes = after.bytes - before.get(&ends).map_or(0, |before| before.bytes);
            let is_broker = |broker: &KafkaCluster| broker.bootstrap() == ends.1;
            for (brokers, sums) in [(&self.source, &mut traffic.reads), (&self.target, &mut traffic.writes)] {
                if let Some(index) = brokers.iter().position(is_broker) {
                    *sums.0.entry((after.zone, ZONES[index])).or_default() += bytes;
                }
            }
        }
        eprintln!("{what}:\n{traffic}");
        let copied = (ROWS * RECORDS * VALUE_BYTES) as u64;
        assert!(traffic.reads.total() >= copied && traffic.writes.total() >= copied, "connections are missing");
        traffic
    }

    /// The connections of the running workers, by their local and remote address.
    fn connections(&mut self) -> BTreeMap<(String, String), Connection> {
        let mut zones = BTreeMap::new();
        for (id, zone) in WORKERS {
            let worker = self.fleet.worker(id);
            if worker.is_running() {
                zones.insert(u64::from(worker.process().pid()), zone);
            }
        }
        let listing = child::run(Command::new("ss").args(["-HOtinp", "state", "established", "dst", "127.0.0.1"]));
        let parse = |line: &str| {
            let number = |name: &str| line.split_once(name)?.1.split([' ', ',']).next()?.parse::<u64>().ok();
            let mut addresses = line.split_whitespace().skip(2).map(str::to_owned);
            let bytes = number("bytes_acked:").unwrap_or(0) + number("bytes_received:").unwrap_or(0);
            Some(((addresses.next()?, addresses.next()?), Connection { zone: zones.get(&number("pid=")?)?, bytes }))
        };
        listing.lines().filter_map(parse).collect()
    }
}

/// The first broker is also the controller.
fn start_cluster(name: &str) -> [KafkaCluster; 3] {
    let [a, b, c] = ZONES.map(|zone| [PROPERTIES, &[("broker.rack", zone)]].concat());
    let first = KafkaCluster::start(name, Options { properties: &a, ..Options::default() });
    let second = first.join(2, Options { properties: &b, ..Options::default() });
    let third = first.join(3, Options { properties: &c, ..Options::default() });
    [first, second, third]
}

fn partitions(brokers: &[KafkaCluster; 3]) -> Vec<Replicas> {
    let mut all = Admin::new(brokers[0].bootstrap()).replicas();
    all.retain(|partition| TOPICS.contains(&partition.topic.as_str()));
    assert_eq!(all.len(), ROWS);
    all
}

#[track_caller]
fn wait_for_preferred_leaders(brokers: &[KafkaCluster; 3]) {
    wait::until_true("the preferred leaders lead", TIMEOUT, || {
        partitions(brokers).iter().all(|one| one.leader == one.replicas[0] && one.in_sync.len() == ZONES.len())
    });
}

fn moved(before: &Table, after: &Table) -> BTreeSet<Place> {
    before.changes(after).into_iter().map(|change| change.place).collect()
}

struct Connection {
    zone: &'static str,
    /// In both directions.
    bytes: u64,
}

/// With the source, and with the target.
#[derive(Default)]
struct Traffic {
    reads: Bytes,
    writes: Bytes,
}

/// By the zones of the worker and the broker.
#[derive(Default)]
struct Bytes(BTreeMap<(&'static str, &'static str), u64>);

impl Traffic {
    #[track_caller]
    fn assert_local(&self) {
        assert!(self.reads.percent() < 5.0 && self.writes.percent() < 5.0, "{self}");
    }
}

impl Bytes {
    fn total(&self) -> u64 {
        self.0.values().sum()
    }

    /// The part that crosses zones.
    fn percent(&self) -> f64 {
        let crossing: u64 =
            self.0.iter().filter(|((worker, broker), _)| worker != broker).map(|(_, bytes)| bytes).sum();
        100.0 * crossing as f64 / self.total() as f64
    }
}

impl fmt::Display for Traffic {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (name, bytes) in [("reads", &self.reads), ("writes", &self.writes)] {
            write!(f, "  {name:6} {:5.1} % cross a zone; MB by worker-broker:", bytes.percent())?;
            for ((worker, broker), bytes) in &bytes.0 {
                write!(f, " {worker}-{broker} {:.1}", *bytes as f64 / 1e6)?;
            }
            writeln!(f)?;
        }
        Ok(())
    }
}
