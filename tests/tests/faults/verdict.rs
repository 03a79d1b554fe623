//! Readiness, the recovery point, the dry run of a failover and a planned switch agree with each other.

use std::time::Duration;

use replisome_tests::fleet::{Fleet, TIMEOUT};
use replisome_tests::groups::records;
use replisome_tests::kafka_cluster::{KafkaCluster, Options, shared_with_users};
use replisome_tests::load::millis_ago;
use replisome_tests::produce::{NewRecord, Producer};
use replisome_tests::sites::Side::{self, East, West};
use replisome_tests::sites::{Sites, wait_for_value};
use replisome_tests::socket_client::{Operation, Resource, SocketClient};
use replisome_tests::wait;
use scenario::scenario;
use serde_json::json;

const ADD: &str = "route add r --source west --target east --include";

#[track_caller]
fn wait_for_verdict(sites: &Sites, state: &str, codes: &[&str]) {
    let expected = json!({"state": state, "codes": codes, "standby": true});
    wait_for_value("the readiness", &expected, || sites.json("route describe r")["readiness"].take());
}

#[track_caller]
fn assert_dry_run(sites: &Sites, code: i32, result: &str) {
    assert_eq!(sites.expect("route failover r --dry-run -o json", code, &[]).json()["result"], result);
}

/// With 30 records that are two days old.
fn create_old_topic(sites: &Sites, topic: &str) {
    let timestamp = Some(millis_ago(Duration::from_hours(48)));
    let old = Vec::from_iter(records("order", 30).into_iter().map(|record| NewRecord { timestamp, ..record }));
    sites.admin(West).create_topic(topic, 1, &[]);
    Producer::new(sites.bootstrap(West)).send_all(topic, &old);
}

#[scenario(in_ci)]
fn a_topic_that_waits_for_its_first_copy_makes_a_standby_not_ready() {
    let [waiting, copied] = ["counted-waiting", "counted-copied"];
    let sites = Sites::start();
    create_old_topic(&sites, waiting);
    sites.create_topic(East, waiting, 1, 1);
    sites.ok(&format!("{ADD} counted-.*"));
    wait_for_verdict(&sites, "not-ready", &["copying-waits"]);

    sites.create_topic(West, copied, 1, 0);
    sites.write_and_wait(West, copied, 10);
    wait_for_verdict(&sites, "not-ready", &["copying-waits"]);
    let loss = sites.json("route describe r")["failover_loss"].take();
    assert!(loss["recovery_point"].is_null() && loss["group_age_seconds"].is_null(), "{loss}");
    assert_dry_run(&sites, 4, "not-ready");
    sites.expect("route failover r --dry-run", 4, &["nothing of it is copied yet"]);
    sites.expect("route switch r --wait 10s", 4, &[waiting]);

    sites.ok(&format!("topic remove --route r {waiting}"));
    // A topic that the source does not have yet lacks nothing.
    sites.ok("topic add --route r counted-later");
    sites.fleet.wait_for_topic("r", "counted-later", "waiting", None);
    wait_for_verdict(&sites, "ready", &[]);
    assert_dry_run(&sites, 0, "ready");
}

#[scenario]
fn a_failover_names_no_recovery_point_after_records_that_were_never_copied() {
    let [waiting, copied] = ["undated-waiting", "undated-copied"];
    let sites = Sites::start();
    create_old_topic(&sites, waiting);
    sites.admin(East).create_topic(waiting, 2, &[]);
    sites.create_topic(West, copied, 1, 0);
    sites.ok(&format!("{ADD} undated-.*"));
    sites.write_and_wait(West, copied, 10);
    wait_for_verdict(&sites, "not-ready", &["copying-waits"]);
    sites.proxy(West).set_down(true);
    let failover = sites.json("route failover r");
    assert!(failover["result"] == "switched" && failover["recovery_point"].is_null(), "{failover}");
    assert!(!failover.to_string().contains("all writes up to"), "{failover}");
}

#[scenario]
fn the_dry_run_of_a_failover_fails_after_a_source_topic_was_created_again() {
    let topic = "reborn-orders";
    let sites = Sites::start();
    sites.create_topic(West, topic, 1, 10);
    sites.add_route("r", "reborn", "");
    sites.admin(West).delete_topic(topic);
    sites.create_topic(West, topic, 1, 5);
    wait_for_value("the readiness", &json!("not-ready"), || {
        sites.json("route describe r")["readiness"]["state"].take()
    });
    assert_dry_run(&sites, 4, "not-ready");
    sites.expect("route failover r --dry-run", 4, &["not ready", "nothing was changed"]);
    sites.ok("route failover r");
}

#[scenario]
fn a_failover_shows_the_last_results_instead_of_warnings_about_the_lost_source() {
    let [topic, group] = ["silent-orders", "silent-billing"];
    let sites = Sites::start();
    sites.create_topic(West, topic, 1, 10);
    sites.set_offset(West, group, topic, 4);
    sites.ok(&format!("{ADD} {topic}"));
    wait_for_verdict(&sites, "ready", &[]);
    sites.proxy(West).set_down(true);
    sites.wait_for_finding("route failover --from west", &[]);
    let failover = sites.json("route failover r");
    let checks = failover["checks"].as_array().expect("a list");
    assert!(checks.iter().all(|check| check["result"] != "warning"), "{failover:#}");
    let of_group = checks.iter().find(|check| check["names"] == json!([group])).expect("a result for the group");
    assert!(of_group["detail"].to_string().contains("since the source last responded"), "{failover:#}");
}

/// `PREFIX-billing` reads the topic `PREFIX-orders`, and `PREFIX-payroll` another one. West has ACLs for each.
fn with_acls(prefix: &str, east: &KafkaCluster) -> (Sites, [SocketClient; 2]) {
    let sites = Sites::new(Fleet::start(1, 1), (shared_with_users(), east));
    let clients = Side::BOTH.map(|side| SocketClient::connect(sites.bootstrap(side)));
    for (group, topic) in [("billing", "orders"), ("payroll", "salaries")] {
        let [group, topic] = [group, topic].map(|name| format!("{prefix}-{name}"));
        sites.create_topic(West, &topic, 1, 10);
        sites.set_offset(West, &group, &topic, 4);
        allow_reader(&clients[0], &group, &topic);
    }
    clients[0].allow(
        &format!("{prefix}-billing"),
        &[Operation::Read],
        Resource::Group,
        &[&format!("{prefix}-payroll")],
    );
    (sites, clients)
}

fn allow_reader(client: &SocketClient, group: &str, topic: &str) {
    client.allow(group, &[Operation::Read], Resource::Group, &[group]);
    client.allow(group, &[Operation::Read], Resource::Topic, &[topic]);
}

#[scenario]
fn only_the_acls_of_its_readers_are_copied_or_needed_and_missing_ones_stop_a_switch() {
    let east = KafkaCluster::start("verdict", Options { users: &[("admin", "secret")], ..Options::default() });
    let (sites, [at_west, at_east]) = with_acls("copiedacl", &east);
    sites.ok(&format!("{ADD} copiedacl-orders --acls on"));
    sites.ok("route wait r");
    let expected = ["allow User:copiedacl-billing Read copiedacl-billing".to_owned()].into();
    sites.move_group("copiedacl-billing", East);
    assert_eq!(at_east.acls(Resource::Group, "copiedacl-"), expected, "the group starts now");
    sites.move_group("copiedacl-billing", West);
    wait_for_value("the exit code of the dry run", &0, || sites.run("route failover r --dry-run").code);
    assert_eq!(at_east.acls(Resource::Group, "copiedacl-"), expected);
    at_west.allow("copiedacl-late", &[Operation::Read], Resource::Topic, &["copiedacl-orders"]);
    wait::until_true("the source has the ACL", TIMEOUT, || at_west.topic_acls("copiedacl-orders").len() == 2);
    sites.ok("route switch r");
    assert_eq!(at_east.topic_acls("copiedacl-orders").len(), 2, "the switch waits for the copy");
    drop(sites);

    let (sites, [_, at_east]) = with_acls("neededacl", &east);
    sites.ok(&format!("{ADD} neededacl-orders --acls off"));
    sites.ok("route wait r");
    assert_dry_run(&sites, 4, "not-ready");
    let refused = sites.expect("route switch r", 4, &["neededacl-billing", "--accept acls-missing"]);
    assert!(refused.contains("lacks 2 ACLs") && !refused.contains("User:neededacl-payroll"), "{refused}");
    allow_reader(&at_east, "neededacl-billing", "neededacl-orders");
    wait_for_value("the exit code of the dry run", &0, || sites.run("route failover r --dry-run").code);
    wait_for_verdict(&sites, "ready", &[]);
    sites.ok("route switch r");
}
