//! The fence never shuts out the applications: not when it is turned on, and not after a switch.

use std::collections::BTreeSet;

use replisome_tests::admin::Admin;
use replisome_tests::fence::{Scene, producer};
use replisome_tests::fleet::TIMEOUT;
use replisome_tests::groups::each;
use replisome_tests::produce::{NewRecord, Producer};
use replisome_tests::sites::Side::{East, West};
use replisome_tests::sites::wait_for_value;
use replisome_tests::socket_client::{Operation, Resource};
use replisome_tests::{contents, wait};
use scenario::scenario;

use super::CLUSTERS;

const SWAPPED: &str = "are the clusters swapped?";
const PLANNED_SWITCHES: [(&str, &str); 3] =
    [("whole", ""), ("topic", "--topic ROUTE-orders"), ("rolling", "--rolling")];

/// Replaces the fleet by an empty one, and returns the command that applies the export of the old one.
fn lose_fleet(scene: &mut Scene, export: &str) -> String {
    scene.replace_fleet();
    format!("apply --file {}", scene.write_file(export))
}

#[scenario]
fn each_planned_switch_opens_a_target_that_an_earlier_fleet_has_fenced() {
    each(&PLANNED_SWITCHES, |(name, flags)| {
        let mut scene = Scene::fenced(&CLUSTERS, &format!("inherited-{name}"));
        scene.assert_open(&[West]);
        scene.wait_for_acknowledged(East, &[&scene.topic]);
        let export = scene.ok("route export").stdout;
        let apply = lose_fleet(&mut scene, &export);
        scene.ok(&apply);
        scene.ok("route wait ROUTE");
        scene.assert_open(&[West]);
        scene.ok(&format!("route switch ROUTE {flags}"));
        scene.assert_open(if *name == "rolling" { &[West, East] } else { &[East] });
    });
}

#[scenario]
fn each_planned_switch_stops_unless_the_applications_can_write_at_the_target() {
    let scene = &Scene::new(&CLUSTERS, "lockout");
    scene.client(East).deny_write("shop", &scene.topic);
    assert!(scene.write_with(&producer(scene.cluster(West), "shop", &[]), &scene.topic));
    scene.add_route("");
    let denial = "deny User:shop Write on topic lockout-orders";
    scene.expect("route switch ROUTE --dry-run", 4, &[denial]);
    scene.expect("status", 0, &["not ready: failover of route lockout (writes-denied)"]);

    scene.ok("route update ROUTE --fence on");
    scene.client(West).allow("late", &[Operation::Write], Resource::Topic, &[&scene.topic]);
    for (_, flags) in PLANNED_SWITCHES {
        let texts = [denial, "no ACL to allow User:late Write", "--accept acls-missing,writes-denied"];
        scene.expect(&format!("route switch ROUTE {flags}"), 4, &texts);
        assert_eq!(scene.denials(West), BTreeSet::new());
    }
    scene.assert_open(&[West]);
    scene.expect("route failover ROUTE", 0, &[denial]);
}

#[scenario]
fn a_file_from_before_a_switch_closes_the_active_cluster_neither_by_the_fence_nor_by_copied_acls() {
    let mut scene = Scene::fenced(&CLUSTERS, "outdated");
    scene.assert_open(&[West]);
    let export = scene.ok("route export").stdout;
    scene.ok("route switch ROUTE");
    scene.assert_open(&[East]);
    scene.wait_for_acknowledged(West, &[&scene.topic]);

    let apply = lose_fleet(&mut scene, &export);
    scene.expect(&apply, 4, &[SWAPPED, "outdated-orders"]);
    scene.ok("route add ROUTE --source west --target east --include ROUTE-.* --acls on");
    assert!(scene.wait_for_problem("acls-not-synced").contains("deny User:shop Write"));
    scene.assert_open(&[East]);
}

#[scenario]
fn a_route_with_swapped_clusters_gets_no_fence() {
    let scene = &Scene::new(&CLUSTERS, "swapped");
    Admin::new(scene.cluster(East).bootstrap()).create_topic(&scene.topic, 1, &[]);
    let shop = producer(scene.cluster(West), "shop", &[]);
    assert!(scene.write_with(&shop, &scene.topic));
    let swapped = "ROUTE --source east --target west --include ROUTE-.*";
    scene.expect(&format!("route add {swapped} --fence on"), 4, &[SWAPPED, "cluster west", "swapped-orders"]);
    assert!(scene.run(&format!("route plan {swapped} --fence on")).contains(SWAPPED));

    // The producer writes so rarely that retention has removed its last record.
    Admin::new(scene.cluster(West).bootstrap()).delete_records(&scene.topic, 0, 1);
    scene.expect(&format!("route add {swapped} --fence on --acls on"), 4, &[SWAPPED]);
    scene.ok(&format!("route add {swapped}"));
    scene.ok("route wait ROUTE");
    scene.expect("route update ROUTE --fence on", 4, &[SWAPPED]);
    assert!(scene.write_with(&shop, &scene.topic));
}

#[scenario(in_ci)]
fn a_rare_producer_keeps_the_fence_off_until_an_operator_denies_it() {
    let mut scene = Scene::new(&CLUSTERS, "rare");
    scene.add_route("");
    let at_west = producer(scene.cluster(West), "shop", &[]);
    let at_east = producer(scene.cluster(East), "shop", &[]);
    let copy_some = |scene: &Scene| {
        assert!((0..20).all(|_| scene.write_with(&at_west, &scene.topic)));
        scene.ok("route wait ROUTE");
    };
    copy_some(&scene);
    assert!(scene.write_with(&at_east, &scene.topic));
    copy_some(&scene);
    scene.fleet.kill_controllers();
    scene.fleet.start_controllers();
    scene.expect("route update ROUTE --fence on", 4, &["applications use these topics at cluster east"]);
    assert!(scene.write_with(&at_east, &scene.topic));

    for user in ["shop", "billing"] {
        scene.client(East).deny_write(user, &scene.topic);
    }
    wait::until_true("the broker has both ACLs", TIMEOUT, || scene.denials(East).len() == 2);
    scene.ok("route update ROUTE --fence on");
    scene.ok("route update ROUTE --fence off");
    assert_eq!(scene.denials(East), BTreeSet::new(), "the fence has taken them over");
}

#[scenario]
fn a_topic_that_joins_later_stays_open_for_its_producers_under_each_leader() {
    let mut scene = Scene::fenced(&CLUSTERS, "joins");
    let at_east = producer(scene.cluster(East), "shop", &[]);
    Admin::new(scene.cluster(East).bootstrap()).create_topic("joins-used", 1, &[]);
    assert!(scene.write_with(&at_east, "joins-used"));
    let west = Admin::new(scene.cluster(West).bootstrap());
    west.create_topic("joins-used", 1, &[]);
    assert!(scene.write_with(&producer(scene.cluster(West), "shop", &[]), "joins-used"));
    wait::until_true("the topic waits", TIMEOUT, || scene.ok("status").contains("no copies of its source"));
    scene.ok("topic resume --route ROUTE joins-used --continue");
    assert!(scene.wait_for_problem("fence-open").contains("joins-used"));

    scene.fleet.kill_controllers();
    west.create_topic("joins-unused", 1, &[]);
    scene.fleet.start_controllers();
    wait::until_true("the other topic is closed", TIMEOUT, || {
        scene.denials(East).contains("deny User:shop Write joins-unused")
    });
    assert!(scene.wait_for_problem("fence-open").contains("applications use these topics"));
    assert!(scene.write_with(&at_east, "joins-used"));
}

#[scenario]
fn neither_the_copies_of_another_tool_nor_the_records_before_a_switch_keep_the_fence_off() {
    let scene = &Scene::new(&CLUSTERS, "unused");
    Admin::new(scene.cluster(East).bootstrap()).create_topic(&scene.topic, 1, &[]);
    let records = Vec::from_iter((0..30).map(|number| NewRecord::new(0, format!("k{number}"), format!("v{number}"))));
    Producer::new(scene.cluster(West).bootstrap()).send_all(&scene.topic, &records);
    // This engine writes like any other producer.
    scene.add_route("--engine records --delivery at-least-once");
    wait_for_value("the copies", &30, || contents::read(scene.cluster(East).bootstrap(), &scene.topic).len());
    scene.ok("route update ROUTE --fence on");
    assert_eq!(scene.denials(East).len(), 2);

    scene.ok("route update ROUTE --fence off");
    scene.ok("route failover ROUTE");
    assert!(scene.write_with(&producer(scene.cluster(West), "shop", &[]), &scene.topic));
    scene.ok("route update ROUTE-back --fence on");
    scene.assert_open(&[East]);
}
