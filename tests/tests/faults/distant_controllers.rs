//! Controllers in three regions: each is behind a relay with the worst link that is supported. Needs no Kafka.

use std::ops::Range;
use std::time::{Duration, Instant};

use replisome_tests::fleet::wire::Operator;
use replisome_tests::fleet::{Certificates, Fleet, Link, Node, Output, TIMEOUT};
use replisome_tests::wait;
use serde_json::Value;

const DISTANT: Link = Link { round_trip: Duration::from_millis(250), bits_per_second: Some(10_000_000) };
const BEHIND: &str = "stays behind the leader";

#[test]
fn distant_controllers_with_tls_commit_elect_and_change_their_members_timed() {
    let members = ["controller/1", "controller/2", "controller/3", "worker/w1", "operator/anna"];
    let certificates = Certificates::create(&members);
    let mut fleet = certificates.secure_all(Fleet::prepare(3, 1).behind_relays());
    make_distant(&fleet);
    fleet.start_all();
    let leader = fleet.leader();
    let change = from_afar(&fleet, &["rebalance", "freeze"]);
    time_limit::check("a change by a distant CLI", change.took, Duration::from_secs(4));
    let read = from_afar(&fleet, &["worker", "list"]);
    time_limit::check("a read by a distant CLI", read.took, Duration::from_secs(4));

    fleet.controllers[leader].kill();
    let change = fleet.ok(&["rebalance", "unfreeze", "--timeout", "40s"]);
    time_limit::check("from the death of the leader to the next change", change.took, Duration::from_secs(8));
    fleet.wait_for_worker("w1", "live");

    let id = (leader + 1).to_string();
    from_afar(&fleet, &["controller", "remove", &id]);
    start_empty(&mut fleet, leader);
    from_afar(&fleet, &["controller", "add", &id, "--address", &fleet.relay_addresses()[leader]]);
    fleet.wait_until_alike();
    assert_eq!(controller(&fleet, leader)["role"], "follower");
}

/// One fleet for all cases, because filling its table is the expensive part.
#[test]
fn distant_controllers_catch_up_by_log_and_by_snapshot_timed() {
    let mut fleet = Fleet::prepare(3, 0).behind_relays();
    fleet.start_all();
    fleet.wait_until_alike();
    let has_snapshot = |node: &Node| node.data_dir().join("table.snapshot").exists();

    // The log is purged above 8 MiB.
    let follower = (fleet.leader() + 1) % 3;
    fleet.controllers[follower].kill();
    add_clusters(&fleet, 0..32);
    make_distant(&fleet);
    time_limit::check("catch up 8 MB of log", catch_up(&mut fleet, follower), Duration::from_secs(30));
    assert!(!fleet.controllers.iter().any(has_snapshot));

    let absent = fleet.leader();
    fleet.controllers[absent].kill();
    let change = fleet.ok(&["rebalance", "unfreeze", "--timeout", "40s"]);
    time_limit::check("the next change after an election with a full log", change.took, Duration::from_secs(12));
    add_clusters(&fleet, 32..40);
    wait::until_true("the leader has a snapshot", TIMEOUT, || has_snapshot(&fleet.controllers[fleet.leader()]));
    time_limit::check("catch up 10 MB of snapshot and log", catch_up(&mut fleet, absent), Duration::from_secs(35));

    // The snapshot takes longer than the command's timeout.
    let id = (absent + 1).to_string();
    fleet.controllers[absent].kill();
    fleet.ok(&["controller", "remove", &id]);
    start_empty(&mut fleet, absent);
    let added =
        fleet.ok(&["controller", "add", &id, "--address", &fleet.relay_addresses()[absent], "--timeout", "15s"]);
    added.expect(0, &["KiB of a snapshot"]);
}

/// Starts the follower, and returns the time until it has all entries. Meanwhile, changes work and no election starts.
fn catch_up(fleet: &mut Fleet, follower: usize) -> Duration {
    let started = Instant::now();
    fleet.controllers[follower].start();
    let status = || fleet.cli(&["status", "-o", "json"]).stdout;
    let problem = format!("controller {} at {} {BEHIND}", follower + 1, fleet.relay_addresses()[follower]);
    wait::until_true("status names the follower", TIMEOUT, || status().contains(&problem));
    let term = controller(fleet, follower)["term"].as_u64().expect("a term");
    fleet.ok(&["rebalance", "freeze"]);
    fleet.wait_until_alike();
    let took = started.elapsed();
    assert_eq!(controller(fleet, follower)["term"], term, "{}", fleet.tail());
    assert!(!status().contains(BEHIND));
    took
}

/// Adds clusters of 250 kB, nearly the largest request. Their address is an unset variable, so nobody connects.
fn add_clusters(fleet: &Fleet, numbers: Range<usize>) {
    let mut operator = Operator::new(fleet.addresses());
    let padding = "x".repeat(250_000);
    let properties = [("bootstrap.servers", "${env:NOT_SET_IN_THIS_TEST}"), ("client.id", &padding)];
    for number in numbers {
        let mut last = Ok(0);
        wait::until_or_none(TIMEOUT, || {
            last = operator.add_cluster(&format!("c{number}"), &properties);
            last.is_ok().then_some(())
        });
        assert!(last.is_ok(), "{last:?}\n{}", fleet.tail());
    }
}

fn start_empty(fleet: &mut Fleet, index: usize) {
    let node = &mut fleet.controllers[index];
    node.wipe();
    node.start();
}

fn make_distant(fleet: &Fleet) {
    for index in 0..fleet.controllers.len() {
        fleet.set_link(index, DISTANT);
    }
}

/// Runs a command that must succeed, through the relays.
#[track_caller]
fn from_afar(fleet: &Fleet, args: &[&str]) -> Output {
    let output = fleet.cli_at(&fleet.relay_addresses().join(","), args);
    output.expect(0, &[]);
    output
}

fn controller(fleet: &Fleet, index: usize) -> Value {
    fleet.json(&["controller", "list"])[index].clone()
}
