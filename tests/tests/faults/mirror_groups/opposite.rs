//! Two mirrors that copy one topic in opposite directions.

use std::time::Duration;

use replisome_tests::admin::Admin;
use replisome_tests::kafka_cluster::shared;
use replisome_tests::mirror::Mirror;
use replisome_tests::probe::Probe;
use replisome_tests::produce::{NewRecord, Producer};
use replisome_tests::wait;

use super::MINUTE;

/// How often a record may be copied back and forth before the newer mirror stops, which takes about a second.
const COPIES_MAX: i64 = 1_000;

#[test]
fn the_newer_of_two_opposite_mirrors_pauses_the_topic_and_names_the_other() {
    let (west, east) = shared();
    let topic = "groups-opposite";
    let (at_west, at_east) = (Admin::new(west.bootstrap()), Admin::new(east.bootstrap()));
    at_west.create_topic(topic, 1, &[]);
    let start = |source: &str, target: &str, group: &str| {
        let probe = Probe::default();
        let mirror = Mirror::new(source, target, group, topic).flags(["--http-listen", probe.address()]);
        let mut running = mirror.start();
        probe.wait_until_ready(&mut running, MINUTE);
        running
    };
    let mut there = start(west.bootstrap(), east.bootstrap(), "groups-there");
    let mut back = start(east.bootstrap(), west.bootstrap(), "groups-back");
    let send = |value: &str| Producer::new(west.bootstrap()).send_all(topic, &[NewRecord::new(0, "k", value)]);
    send("first");
    back.wait_for_output("consumer group groups-there on the target cluster", MINUTE);
    let end = || at_east.offsets(topic, 0, false).1;
    wait::until_true("the other mirror has copied all", MINUTE, || end() == at_west.offsets(topic, 0, false).1);
    wait::pass(Duration::from_secs(2));
    let copies = end();
    assert!((1..=COPIES_MAX).contains(&copies), "{copies} copies\n{}", back.tail());

    send("second");
    wait::until_true("the older mirror continues", MINUTE, || end() == copies + 1);
    wait::pass(Duration::from_secs(2));
    assert_eq!(end(), copies + 1, "no more records must be copied back");

    // After both mirrors have stopped, the direction can be reversed.
    assert_eq!(there.stop(MINUTE).code, Some(0), "{}", there.tail());
    assert_eq!(back.stop(MINUTE).code, Some(0), "{}", back.tail());
    let mut back = start(east.bootstrap(), west.bootstrap(), "groups-back");
    Producer::new(east.bootstrap()).send_all(topic, &[NewRecord::new(0, "k", "third")]);
    wait::until_true("the record is copied back", MINUTE, || at_west.offsets(topic, 0, false).1 > copies + 1);
    assert_eq!(back.stop(MINUTE).code, Some(0), "{}", back.tail());
}
