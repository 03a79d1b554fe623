//! What a new leader knows after the source, the previous leader and all workers are lost.

use std::time::Duration;

use replisome_tests::admin::Admin;
use replisome_tests::fleet::{Fleet, TIMEOUT};
use replisome_tests::groups::{next_record, write_ledger};
use replisome_tests::kafka_cluster::{KafkaCluster, Options, shared};
use replisome_tests::load::fill;
use replisome_tests::{contents, wait};
use scenario::scenario;
use serde_json::Value;

/// The reported loss is the true one if the last write is this old.
const LAST_WRITE_AGE: Duration = Duration::from_secs(10);
const ROUTES: [&str; 2] = ["gone-any", "gone-same"];

/// The target offset of each source offset, and whether it is exact.
fn translate(fleet: &Fleet, route: &str, topic: &str, offsets: impl Iterator<Item = i64>) -> Vec<(i64, bool)> {
    let offsets: Vec<String> = offsets.map(|offset| format!("{topic}:0:{offset}")).collect();
    let command = ["--route", route, "--wait", "1s", "--timeout", "30s"];
    let rows = fleet.translate(&Vec::from_iter(command.into_iter().chain(offsets.iter().map(String::as_str))));
    let row = |row: &Value| (row["target_offset"].as_i64().expect("an offset"), row["exact"] == true);
    rows.as_array().expect("a list").iter().map(row).collect()
}

#[scenario]
fn a_new_leader_translates_offsets_and_reports_the_true_loss_timed() {
    let (west, east) = (KafkaCluster::start("gone", Options::default()), shared().1);
    let admin = Admin::new(west.bootstrap());
    let mut fleet = Fleet::start(3, 1);
    for (route, flags) in ROUTES.into_iter().zip([&[][..], &["--offsets", "identical"]]) {
        let (cut, ledger) = (format!("{route}-cut"), format!("{route}-ledger"));
        admin.create_topic(&cut, 1, &[]);
        fill(west.bootstrap(), &cut, 1, 1_000, 0);
        admin.delete_records(&cut, 0, 300);
        admin.create_topic(&ledger, 1, &[]);
        write_ledger(west.bootstrap(), &ledger, 3);
        fleet.add_route(route, &west, east, &[&["--include", &format!("{route}-.*")], flags].concat());
        fleet.ok(&["route", "wait", route]);
    }
    let ledgers = ROUTES.map(|route| contents::read(west.bootstrap(), &format!("{route}-ledger")));
    // One route lags because of its pause, and the other one because of its worker.
    fleet.ok(&["route", "pause", "gone-any"]);
    fleet.wait_for_table("the route has no worker", TIMEOUT, |table| table.counts().values().sum::<usize>() == 2);
    fleet.workers[0].kill();
    for route in ROUTES {
        fill(west.bootstrap(), &format!("{route}-cut"), 1, 250, 0);
    }
    if !time_limit::is_enforced() {
        let has_lag = |route: &&str| fleet.json(&["route", "describe", route])["lag"] == 250;
        wait::until_true("a leader on a busy machine has read the source", TIMEOUT, || ROUTES.iter().all(has_lag));
    }
    wait::pass(LAST_WRITE_AGE);
    let leader = fleet.leader();
    west.kill();
    fleet.controllers[leader].kill();
    fleet.leader();

    replisome_tests::threads::scope(|scope| {
        let fleet = &fleet;
        for ((route, shift), original) in ROUTES.into_iter().zip([300, 0]).zip(&ledgers) {
            scope.spawn(move || {
                let found = translate(fleet, route, &format!("{route}-cut"), [600, 1_000, 1_100].into_iter());
                eprintln!("{route}-cut: offsets 600, 1000 and 1100 become {found:?}");
                assert_eq!(found, [(600 - shift, true), (1_000 - shift, true), (1_000 - shift, false)]);
            });
            scope.spawn(move || {
                let topic = format!("{route}-ledger");
                let copies = contents::read(east.bootstrap(), &topic);
                let found = translate(fleet, route, &topic, original.iter().map(|record| record.offset));
                assert_eq!((found.len(), copies.len()), (original.len(), original.len()));
                for ((record, copy), &(offset, is_exact)) in original.iter().zip(&copies).zip(&found) {
                    assert!(offset <= copy.offset, "{topic}: {} became {offset}, which is too far", record.offset);
                    assert!(!is_exact || next_record(&copies, offset) == next_record(original, record.offset));
                    assert!(is_exact || route == "gone-any", "{topic}: {} is not exact", record.offset);
                }
                eprintln!("{topic}: {} of {} exact, none too far", found.iter().filter(|it| it.1).count(), found.len());
            });
        }
    });

    // A producer that moves before the switch hides no loss, and its records travel back.
    fill(east.bootstrap(), "gone-any-cut", 1, 40, 0);
    let switched = fleet.ok(&["route", "switch", "--from", "west", "--to", "east", "--now", "-o", "json"]);
    time_limit::check("the failover", switched.took, Duration::from_secs(10));
    let results = switched.json();
    for (index, route) in ROUTES.into_iter().enumerate() {
        let result = &results[index];
        eprintln!("{route}: missing_records {} as of {}", result["missing_records"], result["source_seen_at"]);
        assert_eq!((&result["route"], &result["missing_records"]), (&route.into(), &250.into()), "{switched}");
        assert_eq!(result["partitions"][0]["next_offset"], 1_000);
        assert!(result["source_seen_at"].is_string());
    }
    let group = fleet.json(&["route", "describe", "gone-any-back"])["group"].as_str().expect("a name").to_owned();
    assert_eq!(Admin::new(east.bootstrap()).committed(&group, "gone-any-cut")[&0].offset, 700);
}
