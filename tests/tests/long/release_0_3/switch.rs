//! An upgraded fleet that still has the data format of 0.3.0 keeps foreign topics from the old source.

use replisome_tests::admin::Admin;
use replisome_tests::fleet::{Fleet, TIMEOUT};
use replisome_tests::kafka_cluster::{shared, shared_with_users};
use replisome_tests::process;

#[test]
fn a_reverse_route_gets_no_foreign_topics_before_the_format_is_upgraded() {
    let (west, east) = shared();
    let north = shared_with_users();
    let mut fleet = Fleet::prepare(1, 1);
    fleet.controllers[0].set_binary(&super::binary());
    fleet.start_all();
    fleet.ok(&["controller", "upgrade-format"]);
    fleet.controllers[0].stop(TIMEOUT);
    fleet.controllers[0].set_binary(&process::binary());
    fleet.start_controllers();
    assert!(fleet.json(&["status"])["notes"].to_string().contains("controller upgrade-format"));

    let at_west = Admin::new(west.bootstrap());
    let at_east = Admin::new(east.bootstrap());
    at_west.create_topic("unformatted-app", 1, &[]);
    at_east.create_topic("unformatted-own", 1, &[]);
    fleet.add_route("r", west, east, &["--include", "unformatted-.*"]);
    fleet.ok(&["route", "wait", "r"]);
    fleet.cli(&["route", "switch", "r"]).expect(0, &["topic add --route r-back unformatted-own"]);

    Admin::new(north.bootstrap()).create_topic("unformatted-north", 1, &[]);
    fleet.ok(&["cluster", "add", "north", "--bootstrap", north.bootstrap()]);
    fleet.ok(&["route", "add", "n", "--source", "north", "--target", "east", "--include", "unformatted-.*"]);
    fleet.ok(&["route", "wait", "n"]);
    fleet.cli(&["route", "remove", "r"]).expect(4, &["unformatted-north", "controller upgrade-format"]);
    fleet.ok(&["controller", "upgrade-format"]);
    fleet.ok(&["route", "remove", "r"]);

    at_east.create_topic("unformatted-new", 1, &[]);
    fleet.wait_for_topic("r-back", "unformatted-new", "replicating", None);
    let topics = at_west.topics().into_keys().filter(|topic| topic.starts_with("unformatted-"));
    assert_eq!(Vec::from_iter(topics), ["unformatted-app", "unformatted-new"]);
}
