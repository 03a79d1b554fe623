//! The source of a switched route is lost, and an empty cluster with its address and its id takes its place.

use replisome_tests::admin::Admin;
use replisome_tests::compare::assert_equal;
use replisome_tests::fleet::{Fleet, TIMEOUT};
use replisome_tests::kafka_cluster::{KafkaCluster, Options};
use replisome_tests::load::fill;
use replisome_tests::{contents, wait};
use scenario::scenario;

#[scenario]
fn the_way_back_to_a_rebuilt_cluster_copies_all_records() {
    let (west, east) = KafkaCluster::start_pair("rebuilt", Options::default());
    Admin::new(west.bootstrap()).create_topic("orders", 1, &[]);
    fill(west.bootstrap(), "orders", 1, 1_000, 0);
    let fleet = Fleet::start(1, 1);
    fleet.add_route("r", &west, &east, &["--include", "orders"]);
    fleet.wait_until_caught_up(west.bootstrap(), &["orders"]);
    west.kill();
    eprintln!("{}", fleet.ok(&["route", "switch", "r", "--now"]));
    fill(east.bootstrap(), "orders", 1, 500, 0);

    west.rebuild();
    let at_west = Admin::new(west.bootstrap());
    wait::until_true("all records are back", TIMEOUT, || {
        at_west.partitions("orders") == 1 && at_west.offsets("orders", 0, false).1 >= 1_500
    });
    eprintln!("{}", fleet.ok(&["route", "switch", "r-back"]));
    assert_equal(&contents::read(east.bootstrap(), "orders"), &contents::read(west.bootstrap(), "orders"));
}
