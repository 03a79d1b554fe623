//! Everyday mistakes that do not concern patterns, files or existing copies.

use replisome_tests::kafka_cluster::shared_with_users;
use replisome_tests::sites::Side::{East, West};
use replisome_tests::sites::Sites;
use scenario::scenario;

#[scenario]
fn a_cluster_refuses_the_address_of_the_other_end_and_notes_that_of_a_stranger() {
    let sites = Sites::start();
    sites.create_topic(West, "readdressed-orders", 1, 5);
    sites.add_route("r", "readdressed", "");
    let update = |address: &str| format!("cluster update east --bootstrap {address}");
    sites.expect(&update(sites.bootstrap(West)), 4, &["leads to cluster west"]);
    let same = sites.ok(&update(sites.bootstrap(East)));
    assert!(!same.stderr.contains("another Kafka cluster"), "{same}");
    sites.assert_each_once("readdressed-orders", &[West]);
    sites.ok("route pause r");
    sites.expect(&update(shared_with_users().bootstrap()), 0, &["another Kafka cluster"]);
}

#[scenario]
fn a_group_keeps_its_offset_among_the_records_that_the_target_had_first() {
    let topic = "inhabited-orders";
    let group = "inhabited-billing";
    let sites = Sites::start();
    for (side, records, offset) in [(East, 20, 2), (West, 10, 4)] {
        sites.create_topic(side, topic, 1, records);
        sites.set_offset(side, group, topic, offset);
    }
    sites.ok(&format!("route add r --source west --target east --include {topic} --groups {group}"));
    sites.fleet.wait_for_topic("r", topic, "waiting", Some("not-admitted"));
    sites.ok(&format!("topic resume --route r {topic} --continue"));
    sites.fleet.wait_for_codes(&["groups-diverged"]);
    assert_eq!(sites.offset(East, group, topic), Some(2));
    sites.ok(&format!("group move {group} --route r --to east --offsets-from west"));
    assert_eq!(sites.offset(East, group, topic), Some(24));
}
