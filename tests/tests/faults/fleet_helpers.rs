//! The waits of the harness, on a real fleet.

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::time::Duration;

use replisome_tests::fleet::Fleet;
use replisome_tests::sites::Side::{East, West};
use replisome_tests::sites::Sites;
use replisome_tests::wait;

#[test]
fn a_settled_route_needs_no_further_wait_beside_another_route_of_its_topic() {
    let topic = "settled-orders";
    let sites = Sites::start();
    sites.create_topic(West, topic, 1, 10);
    sites.add_route("r", "settled", "");
    sites.ok("route add second --source west --target east --include settled-.* --rename second.{topic}");
    sites.fleet.wait_until_copying(2);
    sites.ok("route pause second");

    sites.write(West, topic, 10);
    sites.set_offset(West, "settled-app", topic, 15);
    sites.fleet.settle("r");
    assert_eq!(sites.offset(East, "settled-app", topic), Some(15));
    assert_eq!(sites.json("group list")[0]["state"], "synced");
    assert_eq!(sites.fleet.table().of_route("r").rows[&(topic.to_owned(), 0)].stored_offset, Some(20));
    sites.fleet.wait_until_caught_up(sites.bootstrap(West), &[topic]);
}

#[test]
fn a_failed_wait_prints_the_last_output_that_it_has_seen() {
    let fleet = Fleet::start(1, 0);
    let has_route = || fleet.cli(&["route", "describe", "absent"]).code == 0;
    let failure = catch_unwind(AssertUnwindSafe(|| wait::until_true("it exists", Duration::ZERO, has_route)));
    let message = failure.unwrap_err().downcast::<String>().unwrap();
    assert!(message.contains("it exists") && message.contains("route absent"), "{message}");
}
