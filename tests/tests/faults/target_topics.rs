//! Target topics follow their source topics: names, settings, partitions, deletion and ACLs.

use std::collections::BTreeSet;
use std::time::Instant;

use replisome_tests::admin::Admin;
use replisome_tests::compare::assert_equal;
use replisome_tests::fleet::{Fleet, TIMEOUT};
use replisome_tests::flow::Flow;
use replisome_tests::kafka_cluster::{KafkaCluster, Options};
use replisome_tests::kafka_tools::{acls, configs};
use replisome_tests::load::{fill, numbered, usual_pace};
use replisome_tests::produce::Producer;
use replisome_tests::{contents, wait};

const CLUSTERS: [&str; 4] = ["--source", "west", "--target", "east"];

/// One test, because its parts share two clusters with an authorizer.
#[test]
fn target_topics_follow_their_source_timed() {
    let (source, target) =
        KafkaCluster::start_pair("following", Options { users: &[("app", "secret")], ..Options::default() });
    let mut fleet = Fleet::start(1, 2);
    fleet.add_route("main", &source, &target, &["--include", "main-.*"]);
    changes_do_not_disturb_other_topics(&fleet, &source, &target);
    a_plan_shows_new_names_and_changes_nothing(&fleet, &source, &target);
    acls_are_copied_and_withdrawn_on_request(&mut fleet, &source, &target);
}

fn add_route(fleet: &Fleet, name: &str, flags: &[&str]) {
    fleet.ok(&[&["route", "add", name, "--include", &format!("{name}-.*")], &CLUSTERS[..], flags].concat());
}

/// The plan as lines: action, topic, target topic, detail.
fn plan(fleet: &Fleet, args: &[&str]) -> Vec<String> {
    let rows = fleet.json(&[&["route", "plan"], args].concat());
    let line = |row: &serde_json::Value| {
        ["action", "topic", "target_topic", "detail"].map(|key| row[key].as_str().expect("a text")).join(" ")
    };
    rows.as_array().expect("a list").iter().map(line).collect()
}

fn wait_for_event(fleet: &Fleet, text: &str) {
    wait::until_true(text, TIMEOUT, || fleet.json(&["event", "list", "--kind", "topic"]).to_string().contains(text));
}

fn changes_do_not_disturb_other_topics(fleet: &Fleet, source: &KafkaCluster, target: &KafkaCluster) {
    let (here, there) = (Admin::new(source.bootstrap()), Admin::new(target.bootstrap()));
    let deleted = ["main-deleted", "main-again", "keep-1", "delete-1", "paused-1", "wiped-1", "wiped-2", "wiped-3"];
    let topics = [&deleted[..], &["main-changed", "main-added", "main-reset", "main-own", "main-grown"]].concat();
    let before = ("retention.ms", "1000000000");
    let producer = Producer::new(source.bootstrap());
    for topic in &topics {
        here.create_topic(topic, 1, &[before]);
        producer.send(topic, &numbered(0, 0));
    }
    producer.flush();
    for (name, policy) in [("keep", "keep"), ("delete", "delete"), ("paused", "delete"), ("wiped", "delete")] {
        add_route(fleet, name, &["--on-delete", policy, "--on-delete-after", "8s"]);
    }
    let flow = Flow::start(source, target, &["main-busy"], 4, usual_pace());
    fleet.wait_until_caught_up(source.bootstrap(), &topics);
    fleet.ok(&["route", "pause", "paused"]);
    flow.wait_for_first();
    let (from, changed) = (flow.wait_for_baseline(), Instant::now());

    there.replace_topic_configs("main-own", &[("retention.ms", "3000000000")]);
    for topic in ["main-own", "main-changed"] {
        here.replace_topic_configs(topic, &[("retention.ms", "2000000000")]);
    }
    here.replace_topic_configs("main-added", &[before, ("cleanup.policy", "compact"), ("min.insync.replicas", "1")]);
    here.replace_topic_configs("main-reset", &[]);
    here.grow_topic("main-grown", 3);
    here.create_topic("main-new", 2, &[]);
    deleted.iter().for_each(|topic| here.delete_topic(topic));
    ["main-again", "wiped-3"].iter().for_each(|topic| here.create_topic(topic, 1, &[]));

    for (topic, key, value) in [
        ("main-changed", "retention.ms", "2000000000"),
        ("main-added", "cleanup.policy", "compact"),
        ("main-reset", "retention.ms", "-1"),
        ("main-own", "retention.ms", "3000000000"),
    ] {
        wait::until_true(&format!("{topic} has {key}={value}"), TIMEOUT, || {
            there.topic_configs(topic).get(key).is_some_and(|found| found == value)
        });
    }
    assert!(!there.topic_configs("main-added").contains_key("min.insync.replicas"));
    fleet.wait_for_topic("main", "main-deleted", "waiting", Some("topic-missing"));
    fleet.wait_for_topic("main", "main-again", "waiting", Some("topic-recreated"));
    wait_for_event(fleet, "route keep copies it no longer");
    wait_for_event(fleet, "target topic wiped-2 is not deleted: no topic of the route is left");
    for (topic, partitions) in [("main-grown", 3), ("main-new", 2), ("delete-1", 0)] {
        wait::until_true(&format!("{topic} has {partitions} partitions"), TIMEOUT, || {
            there.partitions(topic) == partitions
        });
    }
    fleet.wait_for_table("the routes forget the topics", TIMEOUT, |table| {
        table.rows.keys().all(|(topic, _)| topic != "delete-1" && topic != "keep-1")
    });
    here.create_topic("delete-1", 1, &[]);
    fill(source.bootstrap(), "delete-1", 1, 5, 0);
    fleet.wait_until_caught_up(source.bootstrap(), &["delete-1"]);

    let silences = flow.silences(from, changed, Instant::now(), &BTreeSet::new());
    eprintln!("changes at the source: {silences}");
    silences.check_others("changes at the source");
    assert_eq!(flow.judge(|| fleet.wait_until_caught_up(source.bootstrap(), &["main-busy"])).1, 0);
    assert_equal(&contents::read(source.bootstrap(), "delete-1"), &contents::read(target.bootstrap(), "delete-1"));
    for topic in deleted.iter().filter(|topic| **topic != "delete-1") {
        assert_eq!(there.offsets(topic, 0, false), (0, 1), "{topic} remains as it was");
    }
    let planned = plan(fleet, &["main", "--exclude", "main-(again|deleted)"]);
    let differs = "differs main-own main-own retention.ms is 2000000000 at the source and 3000000000 at the target";
    assert!(planned.len() == 3 && planned[0].starts_with("remove main-again") && planned[2] == differs, "{planned:#?}");
}

fn a_plan_shows_new_names_and_changes_nothing(fleet: &Fleet, source: &KafkaCluster, target: &KafkaCluster) {
    let (here, there) = (Admin::new(source.bootstrap()), Admin::new(target.bootstrap()));
    ["eu.sales", "us.sales"].iter().for_each(|topic| here.create_topic(topic, 2, &[]));
    let route = |rename| [&["names", "--include", r"(eu|us)\.(.*)", "--rename", rename], &CLUSTERS[..]].concat();
    let add = |rename| fleet.cli(&[&["route", "add"], &route(rename)[..]].concat());
    add("{2}").expect(4, &["topics eu.sales and us.sales would both be copied to topic sales"]);
    add("{3}").expect(2, &["--rename \"{3}\""]);
    let planned = plan(fleet, &route("{2}-{1}"));
    assert!(planned.len() == 2 && planned[0].starts_with("create eu.sales sales-eu 2 partitions"), "{planned:#?}");
    fleet.cli(&["route", "plan", "names"]).expect(3, &["there is no route names"]);
    assert_eq!(there.partitions("sales-eu"), 0);
    add("{2}-{1}").expect(0, &[]);
    wait::until_true("the plan is carried out", TIMEOUT, || plan(fleet, &["names"]).is_empty());
    assert_eq!((there.partitions("sales-eu"), there.partitions("sales-us")), (2, 2));
}

fn acls_are_copied_and_withdrawn_on_request(fleet: &mut Fleet, source: &KafkaCluster, target: &KafkaCluster) {
    const APP: &str = "--allow-principal User:app --operation Describe --resource-pattern-type prefixed";
    const GUEST: &str = "--deny-principal User:guest --operation Write --topic acl-1 --topic main-busy";
    let words = |flags: &'static str| flags.split(' ');
    let change = |what, flags| acls(source.bootstrap(), &words(what).chain(words(flags)).collect::<Vec<_>>());
    let findings = |fleet: &Fleet, args: &[&str]| {
        let mut lines = plan(fleet, args);
        lines.retain(|line| !line.starts_with("create") && !line.contains("with kafka-"));
        lines.iter().map(|line| line.replace("   ", " ")).collect::<Vec<_>>()
    };
    Admin::new(source.bootstrap()).create_topic("acl-1", 1, &[]);
    Admin::new(source.bootstrap()).commit("readers-1", "acl-1", 0, 0, "");
    change("--add --topic acl- --group readers- --transactional-id tx-", APP);
    change("--add", GUEST);
    let user = "--alter --entity-type users --entity-name app --add-config SCRAM-SHA-512=[password=secret]";
    configs(source.bootstrap(), &words(user).collect::<Vec<_>>());
    let lacking = [
        "lacks deny User:guest Write on topic acl-1",
        "lacks allow User:app Describe on group prefix readers-",
        "lacks allow User:app Describe on transactional id prefix tx-",
        "lacks user app with SCRAM-SHA-512",
    ];
    assert_eq!(findings(fleet, &[&["acl", "--include", "acl-.*"], &CLUSTERS[..]].concat())[1..], lacking);
    let copying = [&["acl", "--include", "acl-.*", "--acls", "on", "--groups", "readers-.*"], &CLUSTERS[..]].concat();
    assert_eq!(findings(fleet, &copying), lacking[2..]);
    assert!(plan(fleet, &copying).concat().contains("the route itself adds 3 more"));

    add_route(fleet, "acl", &["--acls", "on", "--rename", "west.{topic}", "--groups", "readers-.*"]);
    wait_for_event(fleet, "3 ACLs were added");
    assert_eq!(findings(fleet, &["acl"]), lacking[2..]);
    // The next leader knows from the table what the route has copied.
    fleet.controllers[0].kill();
    change("--remove --force", GUEST);
    Admin::new(source.bootstrap()).replace_topic_configs("acl-1", &[("retention.ms", "987654321")]);
    fleet.controllers[0].start();
    fleet.leader();
    wait_for_event(fleet, "target topic west.acl-1 follows its source: retention.ms=987654321");
    wait_for_event(fleet, "1 ACL was withdrawn at the source, and removed");
    let listed = acls(target.bootstrap(), &["--list"]);
    for part in ["name=west.acl-, patternType=PREFIXED", "GROUP, name=readers-", "User:app, host=*, operation=DESCRIBE"]
    {
        assert!(listed.contains(part) && !listed.contains("main-busy") && !listed.contains("guest"), "{listed}");
    }

    // The route does not see this withdrawal any more, and the way back must not undo it.
    fleet.ok(&["route", "pause", "acl"]);
    change("--remove --force --topic acl-", APP);
    let extra = "extra allow User:app Describe on topic prefix west.acl-".to_owned();
    assert!(findings(fleet, &["acl"]).contains(&extra), "{:#?}", findings(fleet, &["acl"]));
    fleet.ok(&["route", "switch", "acl", "--now"]);
    wait::until_true("status reports the ACL", TIMEOUT, || {
        fleet.json(&["status"]).to_string().contains("route acl-back: 1 ACL was not copied to cluster west")
    });
    let listed = acls(source.bootstrap(), &["--list"]);
    assert!(!listed.contains("resourceType=TOPIC, name=acl-"), "{listed}");
}
