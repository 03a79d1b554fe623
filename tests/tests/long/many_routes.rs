//! Routes are cheap for the leader and for a worker, and do not delay each other.

use std::fs;
use std::time::{Duration, Instant};

use replisome_tests::admin::Admin;
use replisome_tests::child::Signal;
use replisome_tests::engine::Engine;
use replisome_tests::fleet::{Fleet, Node};
use replisome_tests::kafka_cluster::{KafkaCluster, Options};
use replisome_tests::produce::{NewRecord, Producer};
use replisome_tests::{wait, with_both_engines};

const ROUTES: usize = 200;
/// One in so many routes also keeps a consumer group at the target.
const GROUP_EVERY: usize = 4;
const THREADS_MAX: usize = 100;
/// How long the idle fleet is measured. It includes the slower cycles, such as the comparison of topic settings.
const IDLE: Duration = Duration::from_secs(30);
/// Tokio ends an idle thread after 10 s. Until then, those from the start of the routes still count.
const THREAD_KEEP_ALIVE: Duration = Duration::from_secs(12);
/// It finds a loop that does not wait, on any machine and in any build. It does not find a smaller increase.
const CORES_MAX: f64 = 0.5;
const DEADLINE: Duration = Duration::from_secs(240);

with_both_engines!(two_hundred_idle_routes_share_threads_and_keep_no_core_busy);
fn two_hundred_idle_routes_share_threads_and_keep_no_core_busy(engine: Engine) {
    let (source, target) = KafkaCluster::start_pair(engine.prefixed("idle"), Options::default());
    let topics = topics_with_one_record(&source, "idle", ROUTES);
    let mut fleet = fleet_of(&[("west", &source), ("east", &target)]);
    let (admin, term_before) = (Admin::new(source.bootstrap()), term(&fleet));
    // The engine `records` does not translate offsets.
    let has_group = |number: usize| engine == Engine::Batches && number.is_multiple_of(GROUP_EVERY);
    for (number, topic) in topics.iter().enumerate() {
        if has_group(number) {
            admin.commit(topic, topic, 0, 1, "");
        }
        let groups = ["--groups", topic];
        add_route(&fleet, topic, "east", engine, if has_group(number) { &groups } else { &[] });
    }
    wait_until_stored(&fleet, &topics, 1);
    let groups = (0..ROUTES).filter(|number| has_group(*number)).count();
    wait::until_true("all groups are at the target", DEADLINE, || {
        let Some(rows) = fleet.json_or_none(&["group", "list"]) else { return false };
        rows.as_array().expect("a list").iter().filter(|group| group["state"] == "synced").count() == groups
    });

    wait::pass(THREAD_KEEP_ALIVE);
    let mut nodes = [&mut fleet.controllers[0], &mut fleet.workers[0]];
    let before = nodes.each_mut().map(|node| node.process().cpu());
    let mut threads = [0; 2];
    for _ in 0..IDLE.as_secs() {
        wait::pass(Duration::from_secs(1));
        for (most, node) in threads.iter_mut().zip(&mut nodes) {
            *most = status_number(node, "Threads").max(*most);
        }
    }
    let mut costs = Vec::new();
    for ((node, before), threads) in nodes.into_iter().zip(before).zip(threads) {
        let (name, cpu) = (format!("{engine}: {}", node.name()), node.process().cpu() - before);
        let (cores, sockets, rss_mib) = (cpu.div_duration_f64(IDLE), sockets(node), status_number(node, "VmRSS") >> 10);
        eprintln!("{name}: {ROUTES} routes: {threads} threads, {cores:.3} cores, {sockets} sockets, {rss_mib} MiB");
        costs.push((name, threads, cores));
    }
    assert_eq!(term(&fleet), term_before);
    assert!(!fleet.controllers[0].output().contains("no longer leads"), "{}", fleet.controllers[0].tail());
    for (name, threads, cores) in costs {
        assert!(threads <= THREADS_MAX, "{name} has {threads} threads");
        assert!(cores <= CORES_MAX, "{name} uses {cores:.3} cores");
    }
}

with_both_engines!(routes_whose_target_is_down_delay_no_other_route_timed);
fn routes_whose_target_is_down_delay_no_other_route_timed(engine: Engine) {
    /// More than the leader has threads for one pair of clusters.
    const STALLED: usize = 20;
    /// Shorter than any timeout of a request, so that one wait for the failed cluster exceeds it.
    const DELAY_MAX: Duration = Duration::from_secs(3);

    let (source, target) = KafkaCluster::start_pair(engine.prefixed("up"), Options::default());
    let failing = KafkaCluster::start(engine.prefixed("down"), Options::default());
    let fleet = fleet_of(&[("west", &source), ("east", &target), ("north", &failing)]);
    let stalled = topics_with_one_record(&source, "stalled", STALLED);
    stalled.iter().for_each(|topic| add_route(&fleet, topic, "north", engine, &[]));
    wait_until_stored(&fleet, &stalled, 1);
    let add_and_copy = |name: &str| {
        let (topics, begun) = (topics_with_one_record(&source, name, 1), Instant::now());
        add_route(&fleet, &topics[0], "east", engine, &[]);
        wait_until_stored(&fleet, &topics, 1);
        begun.elapsed()
    };
    let baseline = add_and_copy("baseline");

    failing.signal(Signal::Stop);
    send_one_record(&source, &stalled);
    wait::until_true("the leader misses the frozen target", DEADLINE, || {
        fleet.controllers[0].output().contains("looking at the topics failed")
    });
    time_limit::check("a new route beside a frozen target", add_and_copy("frozen"), baseline + DELAY_MAX);
    failing.kill();
    time_limit::check("a new route beside a killed target", add_and_copy("killed"), baseline + DELAY_MAX);

    failing.start_again();
    wait_until_stored(&fleet, &stalled, 2);
}

/// One controller and one worker with these clusters.
fn fleet_of(clusters: &[(&str, &KafkaCluster)]) -> Fleet {
    let fleet = Fleet::start(1, 1);
    for (name, cluster) in clusters {
        fleet.ok(&["cluster", "add", name, "--bootstrap", cluster.bootstrap()]);
    }
    fleet
}

/// Adds a route with the name of its only topic.
fn add_route(fleet: &Fleet, topic: &str, target: &str, engine: Engine, flags: &[&str]) {
    let route = ["route", "add", topic, "--source", "west", "--target", target, "--include", topic];
    fleet.ok(&[&route, &engine.flag()[..], flags].concat());
}

fn topics_with_one_record(cluster: &KafkaCluster, prefix: &str, count: usize) -> Vec<String> {
    let topics: Vec<String> = (0..count).map(|number| format!("{prefix}-{number:03}")).collect();
    Admin::new(cluster.bootstrap()).create_topics(&topics);
    send_one_record(cluster, &topics);
    topics
}

fn send_one_record(cluster: &KafkaCluster, topics: &[String]) {
    let producer = Producer::new(cluster.bootstrap());
    topics.iter().for_each(|topic| producer.send(topic, &NewRecord::new(0, "key", "value")));
    producer.flush();
}

/// Waits until the target has acknowledged so many records of each topic, and the offsets are stored.
fn wait_until_stored(fleet: &Fleet, topics: &[String], records: i64) {
    fleet.wait_for_table("the records are copied", DEADLINE, |table| {
        let stored = |topic: &String| table.rows.get(&(topic.clone(), 0))?.stored_offset;
        topics.iter().all(|topic| stored(topic) == Some(records))
    });
}

fn term(fleet: &Fleet) -> u64 {
    fleet.json(&["controller", "list"])[0]["term"].as_u64().expect("a term")
}

/// A number from `/proc/PID/status`.
fn status_number(node: &mut Node, key: &str) -> usize {
    let status = fs::read_to_string(format!("/proc/{}/status", node.process().pid())).expect("the process runs");
    let value = status.lines().find_map(|line| line.strip_prefix(key)?.split_whitespace().nth(1));
    value.and_then(|value| value.parse().ok()).unwrap_or_else(|| panic!("no {key} in {status}"))
}

fn sockets(node: &mut Node) -> usize {
    let files = fs::read_dir(format!("/proc/{}/fd", node.process().pid())).expect("the process runs");
    let targets = files.filter_map(|file| fs::read_link(file.ok()?.path()).ok());
    targets.filter(|target| target.to_string_lossy().starts_with("socket:")).count()
}
