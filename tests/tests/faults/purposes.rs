//! Whether a route is a standby or a feed, and what follows from that.

use replisome_tests::admin::Admin;
use replisome_tests::contents;
use replisome_tests::groups::records;
use replisome_tests::kafka_cluster::shared_with_users;
use replisome_tests::produce::Producer;
use replisome_tests::scratch::Scratch;
use replisome_tests::sites::Side::{East, West};
use replisome_tests::sites::{Sites, wait_for_value};
use scenario::scenario;
use serde_json::{Value, json};

const WEST_TO_EAST: &str = "--source west --target east";

fn field(sites: &Sites, route: &str, name: &str) -> Value {
    sites.json(&format!("route describe {route}"))[name].take()
}

#[scenario(in_ci)]
fn the_failover_of_a_site_switches_its_standbys_and_leaves_out_its_feeds() {
    let routes = [
        ("plain", "", "standby"),
        ("named", "--rename west.{topic} --groups site-named", "standby"),
        ("told", "--rename west.{topic} --purpose standby", "standby"),
        ("renamed", "--rename west.{topic}", "feed"),
        ("filtered", "--drop-key test-.*", "feed"),
        ("groupless", "--no-groups", "feed"),
        ("read", "--purpose feed", "feed"),
    ];
    let sites = Sites::start();
    for (route, flags, purpose) in routes {
        let topic = format!("site-{route}");
        sites.create_topic(West, &topic, 1, 10);
        sites.set_offset(West, &topic, &topic, 4);
        let added = sites.ok(&format!("route add {route} {WEST_TO_EAST} --include {topic} {flags}"));
        assert_eq!(added.contains(&format!("the route is a {purpose}")), !flags.contains("--purpose"), "{added}");
        assert_eq!(field(&sites, route, "purpose"), purpose);
        sites.ok(&format!("route wait {route}"));
    }
    sites.wait_for_offset(East, "site-plain", "site-plain", Some(4));
    for group in ["site-named", "site-told"] {
        sites.wait_for_offset(East, group, &format!("west.{group}"), Some(4));
    }

    sites.proxy(West).set_down(true);
    let failover = sites.ok("route failover --from west --to east");
    for (route, _, purpose) in routes {
        assert_eq!(field(&sites, route, "switched"), purpose == "standby", "{route}");
        assert_eq!(failover.contains(&format!("route {route} is a feed")), purpose == "feed", "{failover}");
        assert_eq!(sites.admin(East).groups().contains(&format!("site-{route}")), purpose == "standby", "{route}");
    }
    sites.wait_for_finding("cluster west does not respond", &["cannot copy from it", "no route needs a failover"]);
    sites.ok("route failover groupless");
    assert_eq!(field(&sites, "groupless", "switched"), true);
}

#[scenario]
fn only_a_command_changes_the_purpose() {
    let [topic, group] = ["lasting-orders", "lasting-billing"];
    let ready = json!({"state": "ready", "codes": [], "standby": true});
    let mut sites = Sites::start();
    sites.create_topic(West, topic, 1, 10);
    sites.set_offset(West, group, topic, 4);
    let add = format!("route add r {WEST_TO_EAST} --include {topic}");
    sites.expect(&format!("{add} --purpose standbye"), 2, &["standbye", "standby", "feed"]);
    sites.ok(&add);
    wait_for_value("the readiness", &ready, || field(&sites, "r", "readiness"));

    // Somebody checks the copy.
    sites.consume(East, "lasting-check", topic, 3);
    sites.kill_leader();
    sites.set_offset(West, group, topic, 5);
    sites.wait_for_offset(East, group, topic, Some(5));
    wait_for_value("the readiness", &ready, || field(&sites, "r", "readiness"));
    sites.ok(&add);
    sites.expect(&format!("{add} --purpose feed"), 4, &["--purpose"]);
    sites.ok("route update r --drop-key test-.*");
    assert_eq!(field(&sites, "r", "purpose"), "standby");

    sites.ok("route update r --purpose feed");
    let feed = sites.json("route describe r");
    assert!(
        feed["groups"] == json!([]) && feed["readiness"]["standby"] == false && feed["migration"].is_null(),
        "{feed}"
    );
    assert!(!sites.ok("status").contains("failover"));
    sites.expect("route switch --from west --to east", 3, &["no standby"]);
    sites.set_offset(West, group, topic, 8);
    sites.write_and_wait(West, topic, 1);

    // A file without the key leaves it alone.
    let files = Scratch::new("purposes");
    let exported = sites.ok("route export").stdout;
    let file = files.write("fleet.toml", &exported.replace("purpose = \"feed\"\n", ""));
    assert!(exported.contains("purpose = \"feed\"\n"), "{exported}");
    assert_eq!(sites.json(&format!("apply -f {}", file.display()))["changes"], json!([]));

    assert_eq!(sites.offset(East, group, topic), None, "a new consumer must read everything");
    assert_eq!(sites.offset(East, "lasting-check", topic), Some(3));
    sites.ok("route update r --purpose standby");
    sites.wait_for_offset(East, group, topic, Some(8));
}

/// A topic with 30 records at `north`, and 100 at `west`. The group has read 20 of each.
fn two_regions(topic: &str, group: &str) -> Sites {
    let north = shared_with_users().bootstrap();
    let sites = Sites::start();
    sites.ok(&format!("cluster add north --bootstrap {north}"));
    Admin::new(north).create_topic(topic, 1, &[]);
    Producer::new(north).send_all(topic, &records("north", 30));
    Admin::new(north).commit(group, topic, 0, 20, "");
    sites.create_topic(West, topic, 1, 100);
    sites.set_offset(West, group, topic, 20);
    sites
}

#[scenario]
fn a_new_consumer_of_an_aggregate_reads_everything() {
    let [topic, group] = ["summed-orders", "summed-billing"];
    let sites = two_regions(topic, group);
    sites.ok(&format!("route add a {WEST_TO_EAST} --include {topic} --acls off"));
    sites.wait_for_offset(East, group, topic, Some(20));
    let second = format!("route add b --source north --target east --include {topic} --acls off");
    sites.expect(&second, 0, &["a feed, because other routes write", "route update a --purpose feed"]);
    sites.ok("route wait b");
    sites.wait_for_offset(East, group, topic, None);
    sites.wait_for_finding(group, &["groups-unselected", "route update a --purpose feed"]);
    sites.ok("route update a --purpose feed");
    sites.wait_for_no_finding("summed-");
    assert_eq!(sites.offset(East, group, topic), None);
    assert!(!sites.ok("route describe a").contains("route switch"));
}

#[scenario]
fn the_routes_of_an_aggregate_in_one_file_are_all_feeds() {
    let [topic, group] = ["filed-orders", "filed-billing"];
    let sites = two_regions(topic, group);
    let route = |source| {
        format!("[routes.{source}]\nsource = '{source}'\ntarget = 'east'\ninclude = ['{topic}']\nacls = false\n")
    };
    let files = Scratch::new("purposes");
    let file = files.write("fleet.toml", &(route("north") + &route("west")));
    sites.ok(&format!("apply -f {}", file.display()));
    for route in ["north", "west"] {
        sites.ok(&format!("route wait {route}"));
        assert_eq!(field(&sites, route, "purpose"), "feed", "{route}");
    }
    assert_eq!(contents::read(sites.bootstrap(East), topic).len(), 130);
    assert_eq!(sites.offset(East, group, topic), None);
    assert_eq!(sites.json(&format!("apply -f {}", file.display()))["changes"], json!([]));
}

#[scenario]
fn the_age_of_a_named_group_grows_while_another_source_holds_it_back() {
    let [topic, group] = ["held-back-orders", "held-back-billing"];
    let sites = two_regions(topic, group);
    for source in ["north", "west"] {
        sites.ok(&format!(
            "route add {source} --source {source} --target east --include {topic} --groups {group} --acls off"
        ));
        sites.ok(&format!("route wait {source}"));
    }
    let north = Admin::new(shared_with_users().bootstrap());
    let age = || field(&sites, "west", "failover_loss")["group_age_seconds"].as_f64();
    north.commit(group, topic, 0, 30, "");
    sites.wait_for_offset(East, group, topic, Some(50));
    wait_for_value("whether the group is current", &true, || age().is_some_and(|age| age < 10.0));

    // Nobody reads these, so the group would read all later records of west again.
    sites.set_offset(West, group, topic, 100);
    Producer::new(shared_with_users().bootstrap()).send_all(topic, &records("unread", 5));
    sites.ok("route wait north");
    sites.write(West, topic, 5);
    sites.set_offset(West, group, topic, 105);
    wait_for_value("whether the group is behind", &true, || age().is_some_and(|age| age > 15.0));
    north.commit(group, topic, 0, 35, "");
    wait_for_value("whether the group is current", &true, || age().is_some_and(|age| age < 10.0));

    // No failover replaces the offsets of a test in a shared topic.
    sites.set_offset(East, group, topic, 7);
    wait_for_value("the codes", &json!(["groups-in-use"]), || field(&sites, "west", "readiness")["codes"].take());
}
