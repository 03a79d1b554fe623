//! Routes are cheap for the leader and for a worker, and do not delay each other.

use std::fs;
use std::time::{Duration, Instant};

use replisome_tests::child::Signal;
use replisome_tests::engine::Engine;
use replisome_tests::fleet::{Fleet, Node};
use replisome_tests::kafka_cluster::{KafkaCluster, Options};
use replisome_tests::small_routes::{
    add_idle_routes, add_route, fleet_of, send_one_record, topics_with_one_record, wait_until_stored,
};
use replisome_tests::{wait, with_both_engines};

const ROUTES: usize = 200;
const THREADS_MAX: usize = 100;
/// How long the idle fleet is measured. It includes the slower cycles, such as the comparison of topic settings.
const IDLE: Duration = Duration::from_secs(30);
/// It finds a loop that does not wait, on any machine and in any build. The benchmark `many-routes` measures CPU time.
const CORES_MAX: f64 = 0.5;
const DEADLINE: Duration = Duration::from_secs(240);

with_both_engines!(two_hundred_idle_routes_share_threads_and_keep_no_core_busy);
fn two_hundred_idle_routes_share_threads_and_keep_no_core_busy(engine: Engine) {
    let (source, target) = KafkaCluster::start_pair(engine.prefixed("idle"), Options::default());
    let mut fleet = fleet_of(&[("west", &source), ("east", &target)]);
    let term_before = term(&fleet);
    add_idle_routes(&fleet, &source, engine, ROUTES);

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
