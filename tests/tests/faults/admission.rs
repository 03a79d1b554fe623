//! A topic waits before its first copy if that would do harm.

use replisome_tests::admin::Admin;
use replisome_tests::compare::assert_equal;
use replisome_tests::contents;
use replisome_tests::fence::{Scene, USERS, allow_fleet};
use replisome_tests::fleet::{Fleet, TIMEOUT};
use replisome_tests::groups::records;
use replisome_tests::kafka_cluster::{KafkaCluster, Options};
use replisome_tests::load::millis_ago;
use replisome_tests::produce::{NewRecord, Producer};
use replisome_tests::sites::Side::{self, East, West};
use replisome_tests::sites::{Sites, wait_for_value};
use replisome_tests::socket_client::{Operation, Resource};
use scenario::scenario;

const WEST_TO_EAST: &str = "--source west --target east";

#[scenario(in_ci)]
fn a_target_that_the_copies_would_harm_stays_untouched_until_somebody_decides() {
    let sites = Sites::start();
    let send = |side, topic: &str, records: &[NewRecord]| Producer::new(sites.bootstrap(side)).send_all(topic, records);
    let all = timed(1_000);
    let create = |topic, [at_west, at_east]: [i32; 2]| {
        sites.admin(West).create_topic(topic, at_west, &[("retention.ms", "-1")]);
        sites.admin(East).create_topic(topic, at_east, &[]);
    };
    create("harmed-table", [1, 1]);
    send(West, "harmed-table", &records("ours", 10));
    send(East, "harmed-table", &records("theirs", 25));
    create("harmed-restamped", [1, 1]);
    send(West, "harmed-restamped", &all[..300]);
    send(East, "harmed-restamped", &records("order", 300));
    create("harmed-merged", [3, 3]);
    let spread = all[..300].iter().zip((0..3).cycle()).map(|(one, partition)| NewRecord { partition, ..one.clone() });
    send(West, "harmed-merged", &Vec::from_iter(spread));
    send(East, "harmed-merged", &all[..300]);
    create("harmed-gap", [1, 1]);
    send(West, "harmed-gap", &all);
    send(East, "harmed-gap", &[&all[..400], &all[450..]].concat());
    create("harmed-wider", [3, 6]);
    send(West, "harmed-wider", &all[..60]);
    let cases = [
        ("harmed-table", "no copies of its source", 25),
        ("harmed-restamped", "no copies of its source", 300),
        ("harmed-merged", "no copies of its source", 300),
        ("harmed-gap", "have gaps", 950),
        ("harmed-wider", "3 partitions at the source and 6 at the target", 0),
    ];

    let route = format!("r {WEST_TO_EAST} --include harmed-.*");
    let plan = sites.json(&format!("route plan {route}")).to_string();
    sites.expect(&format!("route add {route}"), 0, &["waits"]);
    for (topic, text, count) in cases {
        let reason = wait_until_refused(&sites.fleet, "r", topic);
        assert!(reason.contains(text) && plan.contains(&reason), "{topic}: {reason}\n{plan}");
        assert_eq!(contents::read(sites.bootstrap(East), topic).len(), count, "{topic}");
    }
    assert_eq!(sites.admin(East).topic_configs("harmed-table").get("retention.ms"), None, "it was widened");

    for (topic, ..) in &cases[..4] {
        sites.ok(&format!("topic remove --route r {topic}"));
    }
    sites.ok("topic resume --route r --cause wider-target --continue");
    sites.fleet.wait_until_copying(3);
    sites.expect("route switch r", 4, &["--accept target-wider"]);
    sites.expect("route switch r --accept target-wder", 2, &["target-wder"]);
    sites.expect("route switch r --accept copies-lost", 4, &["--accept target-wider"]);
    sites.ok("route switch r --accept target-wider");
}

#[scenario]
fn the_offset_of_a_killed_replicator_is_only_a_lower_limit() {
    let [topic, late] = ["killedtool-orders", "killedtool-late"];
    let group = "mirror-of-killedtool";
    let sites = Sites::start();
    let all = timed(100);
    for (topic, copies, committed) in [(topic, &all[..90], 60), (late, &all[30..90], 90)] {
        for (side, records) in [(West, &all[..]), (East, copies)] {
            sites.admin(side).create_topic(topic, 1, &[]);
            Producer::new(sites.bootstrap(side)).send_all(topic, records);
        }
        sites.set_offset(West, group, topic, committed);
    }
    sites.ok(&format!("route add r {WEST_TO_EAST} --include killedtool-.* --take-over-group {group}"));
    assert!(wait_until_refused(&sites.fleet, "r", late).contains("at its offset 30"));
    sites.ok(&format!("topic resume --route r {late} --from-start"));
    sites.fleet.wait_until_copying(2);
    sites.ok("route wait r");
    assert_equal(&contents::read(sites.bootstrap(West), topic), &contents::read(sites.bootstrap(East), topic));
    assert_eq!(contents::read(sites.bootstrap(East), late).len(), 160);
}

#[scenario]
fn a_reverse_route_takes_no_new_topic_where_its_patterns_match_those_of_others() {
    let [own, new] = ["tenants-hr", "tenants-reviews"];
    let sites = Sites::start();
    sites.create_topic(West, "tenants-orders", 1, 5);
    sites.create_topic(East, own, 1, 5);
    sites.add_route("r", "tenants", "");
    sites.ok("route switch r");
    sites.create_topic(East, new, 1, 12);
    assert!(wait_until_refused(&sites.fleet, "r-back", new).contains(own));
    assert!(!sites.admin(West).topics().contains_key(new));
    sites.ok(&format!("topic add --route r-back {new}"));
    sites.assert_each_once(new, &[East]);
}

#[test]
fn a_copy_gets_no_reader_that_its_original_lacks_and_is_read_back() {
    let properties = [("allow.everyone.if.no.acl.found", "true")];
    let options = Options { users: USERS, properties: &properties, ..Options::default() };
    let clusters = <[KafkaCluster; 2]>::from(KafkaCluster::start_pair("admission", options));
    clusters.iter().for_each(allow_fleet);
    let scene = Scene::new(&clusters, "guarded");
    let create = |topic: &str, readers: &[&str]| {
        for user in readers {
            scene.client(West).allow(user, &[Operation::All], Resource::Topic, &[topic]);
        }
        Admin::new(scene.cluster(West).bootstrap()).create_topic(topic, 1, &[]);
        Producer::new(scene.cluster(West).bootstrap()).send_all(topic, &records("salary", 20));
    };
    let count = |side: Side, topic: &str| {
        let bootstrap = scene.cluster(side).bootstrap();
        if Admin::new(bootstrap).topics().contains_key(topic) { contents::read(bootstrap, topic).len() } else { 0 }
    };
    let wait_for_copies = |topic: &str| wait_for_value(topic, &20, || count(East, topic));

    create("pay-public", &[]);
    create("pay-salaries", &["copier", "billing"]);
    let route = format!("pay {WEST_TO_EAST} --include pay-.*");
    scene.expect(&format!("route plan {route}"), 0, &["ACLs protect the topic at the source"]);
    scene.ok(&format!("route add {route}"));
    wait_for_copies("pay-public");
    assert!(wait_until_refused(&scene.fleet, "pay", "pay-salaries").contains("--acls on"));
    assert_eq!(count(East, "pay-salaries"), 0);
    assert_eq!(scene.client(East).topic_acls("pay-"), [].into(), "a default has granted rights");
    scene.ok("route update pay --acls on");
    // A later topic gets its ACLs first, too.
    create("pay-bonuses", &["copier", "billing"]);
    for topic in ["pay-salaries", "pay-bonuses"] {
        wait_for_copies(topic);
        assert_eq!(scene.client(East).topic_acls(topic).len(), 2, "{topic}");
    }
    scene.client(East).allow("late", &[Operation::Read], Resource::Topic, &["pay-salaries"]);
    scene.expect("route switch pay --dry-run", 4, &["User:late", "--accept topics-exposed"]);

    create("open-salaries", &["copier", "billing"]);
    scene.ok(&format!("route add open {WEST_TO_EAST} --include open-.* --acls off"));
    wait_for_copies("open-salaries");

    let operations = [Operation::Create, Operation::Write, Operation::DescribeConfigs];
    scene.client(East).allow("copier", &operations, Resource::Topic, &["blind-*"]);
    create("blind-orders", &[]);
    scene.ok(&format!("route add blind {WEST_TO_EAST} --include blind-.*"));
    assert!(wait_until_refused(&scene.fleet, "blind", "blind-orders").contains("grant it Read"));
    assert_eq!(count(East, "blind-orders"), 0);
    scene.ok("route update blind --delivery at-least-once");
    wait_for_copies("blind-orders");
}

/// Returns the objections.
#[track_caller]
fn wait_until_refused(fleet: &Fleet, route: &str, topic: &str) -> String {
    let row = fleet.wait_for_topic(route, topic, "waiting", Some("not-admitted"));
    row["reason"]["text"].as_str().expect("a reason has a text").to_owned()
}

/// Records that have the same timestamps in each cluster.
fn timed(count: usize) -> Vec<NewRecord> {
    let with_time = |(record, ms)| NewRecord { timestamp: Some(ms), ..record };
    records("order", count).into_iter().zip(millis_ago(TIMEOUT)..).map(with_time).collect()
}
