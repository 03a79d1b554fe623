//! The way back of a switch, to a cluster that has lost the originals or a route that has lost topics.

use replisome_tests::admin::Admin;
use replisome_tests::compare::assert_equal;
use replisome_tests::fleet::{Fleet, TIMEOUT};
use replisome_tests::kafka_cluster::shared;
use replisome_tests::load::fill;
use replisome_tests::{contents, wait};
use scenario::scenario;

const TOPIC: &str = "way-back";

#[scenario]
fn a_target_that_has_lost_the_originals_gets_all_records() {
    let (west, east) = shared();
    let at_west = Admin::new(west.bootstrap());
    let assert_all_arrive = || {
        wait::until_true("all records are back", TIMEOUT, || {
            at_west.partitions(TOPIC) == 1 && at_west.offsets(TOPIC, 0, false).1 >= 1_500
        });
        assert_equal(&contents::read(east.bootstrap(), TOPIC), &contents::read(west.bootstrap(), TOPIC));
    };
    at_west.create_topic(TOPIC, 1, &[]);
    fill(west.bootstrap(), TOPIC, 1, 1_000, 0);
    let fleet = Fleet::start(1, 1);
    fleet.add_route("lost", west, east, &["--include", TOPIC]);
    fleet.wait_until_caught_up(west.bootstrap(), &[TOPIC]);
    // The first commit on a cluster creates its group coordinator, which can take longer than a switch waits.
    Admin::new(east.bootstrap()).commit("way-back-reader", TOPIC, 0, 0, "");
    at_west.delete_topic(TOPIC);
    fleet.ok(&["route", "switch", "lost", "--now"]);
    fill(east.bootstrap(), TOPIC, 1, 500, 0);
    assert_all_arrive();

    // A topic that the way back has written already is not created again without an operator.
    at_west.delete_topic(TOPIC);
    let reason = fleet.wait_for_topic("lost-back", TOPIC, "waiting", None)["reason"].to_string();
    let command = ["topic", "resume", "--route", "lost-back", TOPIC, "--from-start"];
    assert!(reason.contains(&command.join(" ")), "{reason}");
    fleet.ok(&command);
    assert_all_arrive();
}

#[scenario]
fn removed_and_excluded_topics_do_not_return_with_a_switch_back() {
    let topics @ [kept, removed, excluded] = ["unwanted-kept", "unwanted-removed", "unwanted-excluded"];
    let (west, east) = shared();
    for topic in topics {
        Admin::new(west.bootstrap()).create_topic(topic, 1, &[]);
        fill(west.bootstrap(), topic, 1, 10, 0);
    }
    let fleet = Fleet::start(1, 1);
    fleet.add_route("r", west, east, &["--include", "unwanted-.*"]);
    let switch_and_back = || {
        for route in ["r", "r-back"] {
            fleet.ok(&["route", "switch", route]);
        }
        fleet.ok(&["route", "wait", "r"]);
    };
    switch_and_back();
    fleet.ok(&["topic", "remove", "--route", "r", removed]);
    fleet.ok(&["route", "update", "r", "--exclude", excluded]);
    switch_and_back();
    for route in ["r", "r-back"] {
        let rows = fleet.json(&["topic", "list", "--route", route]);
        assert_eq!(Vec::from_iter(rows.as_array().unwrap().iter().map(|row| &row["topic"])), [kept], "{route}");
    }
}
