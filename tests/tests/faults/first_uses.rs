//! Ordinary first uses need no flag besides `--include` and no answer, and raise no alarm.

use replisome_tests::admin::Admin;
use replisome_tests::contents;
use replisome_tests::fleet::{TIMEOUT, problems_of};
use replisome_tests::groups::records;
use replisome_tests::kafka_cluster::{KafkaCluster, Options};
use replisome_tests::load::millis_ago;
use replisome_tests::produce::{NewRecord, Producer};
use replisome_tests::sites::Side::{East, West};
use replisome_tests::sites::{Sites, wait_for_value};
use scenario::scenario;

/// The long tier takes over from the real MirrorMaker 2.
#[scenario]
fn an_empty_target_a_prepared_one_and_the_copies_of_another_replicator() {
    let topics @ [empty, prepared, begun] = ["first-empty", "first-prepared", "first-begun"];
    let group = "first-billing";
    let sites = Sites::start();
    for topic in [empty, prepared] {
        sites.create_shifted_topic(topic, 2);
        sites.write(West, topic, 100);
    }
    sites.admin(East).create_topic(prepared, 2, &[]);
    let with_time = |(record, ms)| NewRecord { timestamp: Some(ms), ..record };
    let all = Vec::from_iter(records("order", 100).into_iter().zip(millis_ago(TIMEOUT)..).map(with_time));
    for (side, count) in [(West, 100), (East, 70)] {
        sites.admin(side).create_topic(begun, 1, &[]);
        Producer::new(sites.bootstrap(side)).send_all(begun, &all[..count]);
    }
    let read = [empty, prepared].map(|topic| (topic, sites.consume(West, group, topic, 60)));
    sites.set_offset(West, group, begun, 80);

    add_route(&sites, "r", "west", &topics.join("|"));
    assert_no_problem(&sites, &["r"]);
    let switched = sites.ok("route switch r");
    assert!(!switched.contains("warning"), "{switched}");
    for (topic, mut read) in read {
        read.extend(sites.unread(East, group, topic));
        sites.assert_all_once(group, topic, &read);
    }
    assert_eq!(contents::read(sites.bootstrap(East), begun).len(), 100);
    assert_eq!(sites.offset(East, group, begun), Some(80));
    assert_no_problem(&sites, &["r-back"]);
}

#[scenario]
fn an_aggregate_and_a_target_with_a_group_of_the_same_name() {
    let [clicks, orders] = ["analysed-clicks", "analysed-orders"];
    let [twin, billing] = ["analysed-reports", "analysed-billing"];
    let north = KafkaCluster::start("first-uses-north", Options::default());
    let sites = Sites::start();
    sites.ok(&format!("cluster add north --bootstrap {}", north.bootstrap()));
    Admin::new(north.bootstrap()).create_topic(clicks, 1, &[]);
    Producer::new(north.bootstrap()).send_all(clicks, &records("north", 30));
    for topic in [clicks, orders] {
        sites.create_topic(West, topic, 1, 100);
    }
    sites.set_offset(West, twin, orders, 40);
    sites.admin(East).create_topic(orders, 1, &[]);
    sites.set_offset(East, twin, orders, 0);

    add_route(&sites, "west-east", "west", "analysed-.*");
    add_route(&sites, "north-east", "north", "analysed-.*");
    assert_eq!(contents::read(sites.bootstrap(East), clicks).len(), 130);
    for (own, at_west) in [(0, 60), (10, 70)] {
        sites.set_offset(East, twin, orders, own);
        for group in [twin, billing] {
            sites.set_offset(West, group, orders, at_west);
        }
        sites.wait_for_offset(East, billing, orders, Some(at_west));
        assert_eq!(sites.offset(East, twin, orders), Some(own));
    }
    assert_no_problem(&sites, &["west-east", "north-east"]);
}

fn add_route(sites: &Sites, route: &str, source: &str, topics: &str) {
    let added = sites.ok(&format!("route add {route} --source {source} --target east --include {topics}"));
    assert!(!added.contains("waits") && !added.contains("warning"), "{added}");
    sites.ok(&format!("route wait {route}"));
}

#[track_caller]
fn assert_no_problem(sites: &Sites, routes: &[&str]) {
    routes.iter().for_each(|route| sites.fleet.settle(route));
    wait_for_value("the problems", &Vec::new(), || problems_of(&sites.json("status")));
}
