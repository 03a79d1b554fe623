//! What an operator reads before and after a failover.

use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use replisome_tests::admin::Admin;
use replisome_tests::fleet::{Fleet, TIMEOUT};
use replisome_tests::kafka_cluster::shared;
use replisome_tests::produce::{NewRecord, Producer};
use replisome_tests::wait;

#[test]
fn a_failover_of_a_transactional_changelog_is_described_truthfully() {
    const NAME: &str = "outlook-store-changelog";
    let started_at = Instant::now();
    let (west, east) = shared();
    Admin::new(west.bootstrap()).create_topic(NAME, 1, &[]);
    let yesterday =
        SystemTime::now().duration_since(UNIX_EPOCH).expect("the clock is right") - Duration::from_hours(24);
    let record = NewRecord::new(0, "key", "value");
    let old = NewRecord { timestamp: Some(yesterday.as_millis() as i64), ..record.clone() };
    Producer::new(west.bootstrap()).send_all(NAME, [&old]);
    let mut fleet = Fleet::start(1, 1);
    fleet.add_route(NAME, west, east, &["--include", NAME]);
    fleet.ok(&["route", "wait", NAME]);
    let warns_of_state = |command: &[&str]| fleet.cli(command).stdout.contains("application.id");
    assert!(warns_of_state(&["route", "switch", NAME, "--dry-run", "--now"]));
    assert!(!warns_of_state(&["route", "switch", NAME, "--dry-run"]));
    assert!(!warns_of_state(&["status"]));

    let producer = Producer::transactional(west.bootstrap(), NAME);
    producer.begin();
    producer.send_all(NAME, [&record]);
    let rpo = wait::until("the open transaction counts", TIMEOUT, || {
        fleet.json(&["route", "describe", NAME])["failover_loss"]["seconds"].as_f64().filter(|seconds| *seconds > 1.0)
    });
    assert!(rpo < started_at.elapsed().as_secs_f64(), "{rpo} s");

    // One record is missing, and its marker.
    fleet.workers[0].kill();
    producer.commit();
    wait::until_true("the leader sees both", TIMEOUT, || fleet.json(&["route", "describe", NAME])["lag"] == 2);
    let failover = fleet.ok(&["route", "switch", NAME, "--now"]).to_string();
    assert!(failover.contains("about 2 records") && !failover.contains("at least"), "{failover}");
    assert!(failover.contains("plus any number of later"), "{failover}");

    for command in
        [&["route", "list"][..], &["route", "describe", NAME], &["topic", "list"], &["assignment", "list"], &["status"]]
    {
        let table = fleet.ok(command).stdout;
        assert!(table.contains("switched") && !table.contains("paused"), "{table}");
    }
    assert_eq!(fleet.json(&["route", "describe", NAME])["state"], "paused");
    assert_eq!(fleet.json(&["status"])["partitions"]["paused"], 1);
}
