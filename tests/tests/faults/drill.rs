//! `replisome drill`. The tier `long` has the drill on three brokers with TLS, and with faults.

use replisome_tests::admin::Admin;
use replisome_tests::child::Signal;
use replisome_tests::drill::{DEADLINE, Production, USERS, passed};
use replisome_tests::fleet::{Fleet, items, words};
use replisome_tests::kafka_cluster::{KafkaCluster, Options, shared};
use replisome_tests::process::Replisome;
use serde_json::{Value, json};

#[test]
fn a_drill_passes_beside_production_and_leaves_nothing_behind() {
    let (west, east) = KafkaCluster::start_pair("drill", Options { users: USERS, ..Options::default() });
    let production =
        Production::start(Fleet::prepare(1, 2), [&west, &east], "--property security.protocol=SASL_PLAINTEXT");
    production.fleet.cli(&["drill", "typo"]).expect(3, &["route typo"]);
    production.grant_what_a_drill_names();
    let before = (production.inventory(), production.owners());

    let mut interrupted = production.start_drill("");
    interrupted.wait_for_output("moving a partition", DEADLINE);
    production.assert_no_alarm();
    interrupted.wait_for_output("failing back", DEADLINE);
    interrupted.signal(Signal::Interrupt);
    interrupted.wait_for_code(1, DEADLINE);
    assert!(interrupted.stdout().starts_with("incomplete"), "{}", interrupted.tail());
    assert_eq!(production.inventory(), before.0);

    let mut killed = production.start_drill("");
    killed.wait_for_output("writing and reading at the standby", DEADLINE);
    killed.kill();
    production.assert_no_alarm();
    assert_ne!(production.inventory(), before.0);

    let mut drill = production.start_drill("-o json");
    drill.wait_for_output("writing and reading at the standby", DEADLINE);
    // As a consumer with a wildcard would.
    let standby = Admin::new(east.bootstrap());
    let scratch = standby.topics().into_keys().find(|topic| topic.ends_with(".plain")).expect("a scratch topic");
    standby.commit("billing", &scratch, 0, 1, "");
    let report = passed(&mut drill);
    assert_eq!(items(&report["claims"]).len(), 4);
    assert_eq!([&report["readiness"]["state"], &report["not_rehearsed"]], [&json!("ready"), &json!([])]);
    for number in ["/latency_ms/median", "/longest_pause_seconds", "/failover_seconds", "/rpo_seconds"] {
        assert!(report.pointer(number).is_some_and(Value::is_number), "{number} in {report:#}");
    }
    assert_eq!((production.inventory(), production.owners()), before);
}

/// The drills of several fleets run on the shared clusters at once, so none may take another one for dead.
fn start_drill(bug: Option<&str>, route_flags: &str) -> (Fleet, Replisome) {
    let mut fleet = Fleet::prepare(1, 2);
    if let Some(bug) = bug {
        fleet
            .controllers
            .iter_mut()
            .chain(&mut fleet.workers)
            .for_each(|node| node.set_environment("REPLISOME_BUG", bug));
    }
    fleet.start_all();
    let (west, east) = shared();
    fleet.add_route("r", west, east, &words(route_flags));
    fleet.wait_for_worker("w2", "live");
    let drill = Replisome::start(["drill", "r", "-o", "json", "--controllers", &fleet.addresses().join(",")]);
    (fleet, drill)
}

#[track_caller]
fn assert_finds(bug: &str, count: &str) {
    let (_fleet, mut drill) = start_drill(Some(bug), "");
    drill.wait_for_code(1, DEADLINE);
    let report: Value = serde_json::from_str(&drill.stdout()).expect("JSON");
    assert!(report["result"] == "failed" && report.pointer(count).and_then(Value::as_u64) > Some(0), "{report:#}");
    println!("{bug}: {}", report["claims"]);
}

#[test]
fn a_drill_finds_repeated_records() {
    assert_finds("repeats-known", "/records/repeated");
}

#[test]
fn a_drill_finds_a_group_that_skips_records() {
    assert_finds("group-ahead", "/group/skipped");
}

#[test]
fn a_drill_finds_copies_of_aborted_records() {
    assert_finds("copies-aborted", "/records/aborted");
}

#[test]
fn a_drill_passes_with_each_way_of_copying() {
    for flags in ["--engine records", "--offsets identical", "--consistent on"] {
        let (_fleet, mut drill) = start_drill(None, flags);
        println!("{flags}: {}", passed(&mut drill));
    }
}
