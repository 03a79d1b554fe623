//! Cancels with renamed topics, missing partitions, a slow cluster, and topics that move back and forth.

use std::time::Duration;

use replisome_tests::groups::FROZEN;
use replisome_tests::produce::Producer;
use replisome_tests::sites::Side::{self, East, West};
use replisome_tests::sites::Sites;
use scenario::scenario;

#[scenario]
fn a_cancel_names_the_remedy_for_a_renamed_topic_and_for_missing_partitions() {
    let topics @ [orders, empty, new] = ["regrown-orders", "regrown-empty", "regrown-new"];
    let mut sites = Sites::start();
    sites.east_prefix = "west.";
    // A producer would remember the number of partitions.
    sites.admin(West).create_topic(orders, 1, &[]);
    sites.write_with(&Producer::new(sites.bootstrap(West)), West, orders, 10);
    sites.admin(East).create_topic("west.regrown-empty", 1, &[]);
    sites.add_route("r", "regrown", "--rename west.{topic}");
    sites.ok("route switch r --rolling");
    sites.write(East, empty, 7);
    sites.assert_each_once(empty, &Side::BOTH);

    sites.create_topic(East, new, 1, 7);
    let add = "topic add --route r-back west.regrown-new --target regrown-new";
    sites.expect("route switch r --cancel", 4, &[add]);
    sites.ok(add);

    sites.admin(East).grow_topic("west.regrown-orders", 2);
    sites.write_with(&Producer::new(sites.bootstrap(East)), East, orders, 16);
    sites.wait_for_finding(orders, &["--partitions 2"]);
    let remedy = ["cluster west has too few partitions", "--topic regrown-orders --partitions 2"];
    let refused = sites.expect("route switch r --cancel --wait 6s", 4, &remedy);
    assert!(!refused.contains("move the producers") && !refused.contains("--now"), "{refused}");
    assert!(!refused.contains("route failover"), "{refused}");
    sites.admin(West).grow_topic(orders, 2);
    sites.ok("route switch r --cancel");
    for topic in topics {
        sites.assert_each_once(topic, &[West]);
    }
}

#[scenario]
fn internal_topics_move_back_and_forth_and_a_cancel_leaves_what_was_switched_before() {
    let [orders, early] = ["shuttled-orders", "shuttled-early"];
    let internal @ [changelog, repartition] = ["shuttled-app-changelog", "shuttled-app-repartition"];
    let sites = Sites::start();
    sites.admin(West).create_topic(changelog, 1, &FROZEN);
    for topic in [orders, early, repartition] {
        sites.create_topic(West, topic, 1, 10);
    }
    sites.add_route("r", "shuttled", "");
    let move_to = |side: Side| {
        let route = if side == East { "r" } else { "r-back" };
        let switch = format!("route switch {route} --topic {changelog} --topic {repartition}");
        sites.expect(&switch, 0, &["switched:"]);
        sites.expect(&switch, 0, &["switched before"]);
        for topic in internal {
            sites.write(side, topic, 3);
        }
    };
    move_to(East);
    move_to(West);
    sites.ok(&format!("route switch r --topic {early}"));
    sites.ok("route switch r --rolling");
    move_to(East);
    move_to(West);
    move_to(East);
    sites.assert_each_once(orders, &Side::BOTH);

    sites.expect("route switch r --cancel", 0, &["route switch r-back --topic shuttled-early"]);
    for topic in [orders, changelog, repartition] {
        sites.assert_each_once(topic, &[West]);
    }
    sites.assert_each_once(early, &[East]);
    sites.fleet.wait_for_codes(&[]);
}

#[test]
fn a_slow_target_makes_each_kind_of_switch_wait() {
    let sites = Sites::start();
    sites.create_topic(West, "slowed-orders", 1, 10);
    sites.add_route("r", "slowed", "");
    sites.proxy(East).delay(Duration::from_secs(10));
    for flags in ["", "--rolling", "--now"] {
        let tried = sites.expect(&format!("route switch r --dry-run -o json {flags}"), 4, &["east cannot be checked"]);
        assert!(!tried.contains("--accept") && !tried.contains("\"stop\""), "{tried}");
    }
    sites.ok("route switch r --rolling --detach");
    sites.proxy(East).delay(Duration::ZERO);
    sites.ok("route switch r --rolling");
    sites.assert_each_once("slowed-orders", &Side::BOTH);
}
