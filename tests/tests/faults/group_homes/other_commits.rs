//! What a switch or a failover does with offsets that somebody else has committed at the standby.

use replisome_tests::sites::Side::{East, West};
use replisome_tests::sites::{Sites, wait_for_value};
use scenario::scenario;
use serde_json::json;

use super::ALL;

const STREAMS_METADATA: &str = "AgAAAY2f";

fn add_route(sites: &Sites, route: &str, topic: &str) {
    sites.ok(&format!("route add {route} --source west --target east --include {topic}"));
    sites.ok(&format!("route wait {route}"));
}

/// Waits until the leader has translated what the group has committed at west, and the standby is ready.
#[track_caller]
fn wait_for_translation(sites: &Sites, route: &str, group: &str, offset: i64) {
    wait_for_value(&format!("the translation of {group}"), &json!(offset), || {
        sites.run(&format!("group describe --route {route} {group} -o json")).json()["offsets"][0]["target_offset"]
            .take()
    });
    wait_for_value("the readiness", &json!("ready"), || {
        sites.json(&format!("route describe {route}"))["readiness"]["state"].take()
    });
}

/// Three groups have other commits at east, and have read 190 of 200 records at west since.
fn overtaken(prefix: &str) -> (Sites, String, [String; 3]) {
    let topic = format!("{prefix}-orders");
    let groups = ["trial", "mirrored", "tested"].map(|name| format!("{prefix}-{name}"));
    let [trial, mirrored, tested] = &groups;
    let sites = Sites::start();
    sites.create_shifted_topic(&topic, 1);
    sites.write(West, &topic, 200);
    sites.admin(East).create_topic(&topic, 1, &[]);
    sites.set_offset(East, trial, &topic, 0);
    groups.iter().for_each(|group| sites.set_offset(West, group, &topic, 1_010));
    sites.set_offset(East, mirrored, &topic, 8);
    add_route(&sites, "r", &topic);
    sites.wait_for_offset(East, tested, &topic, Some(10));
    sites.consume(East, tested, &topic, 5);
    for (group, own) in groups.iter().zip([0, 8, 15]) {
        sites.set_offset(West, group, &topic, 1_190);
        wait_for_translation(&sites, "r", group, 190);
        assert_eq!(sites.offset(East, group, &topic), Some(own), "the sync has changed {group}");
    }
    (sites, topic, groups)
}

#[scenario(in_ci)]
fn a_failover_gives_each_stopped_group_its_last_translation() {
    let (sites, topic, groups) = overtaken("overtaken");
    sites.proxy(West).set_down(true);
    let failover = sites.ok("route failover r");
    for group in &groups {
        assert_eq!(sites.offset(East, group, &topic), Some(190), "{group}");
        assert!(failover.contains(group), "{failover}");
    }
}

#[scenario]
fn so_does_a_leader_that_has_never_seen_the_source() {
    let (mut sites, topic, groups) = overtaken("inherited");
    // Progress reaches the table with a delay.
    replisome_tests::wait::pass(std::time::Duration::from_secs(15));
    sites.proxy(West).set_down(true);
    sites.kill_leader();
    sites.ok("route failover r");
    assert_eq!(groups.map(|group| sites.offset(East, &group, &topic)), [Some(190); 3]);
}

#[scenario]
fn so_does_a_planned_switch() {
    let (sites, topic, groups) = overtaken("replaced");
    sites.ok("route switch r");
    for group in &groups {
        assert_eq!(sites.consume(East, group, &topic, ALL).len(), 10, "{group}");
        sites.wait_for_offset(West, group, &topic, Some(1_200));
    }
}

#[scenario]
fn a_failover_keeps_the_work_that_was_done_after_the_source_was_lost() {
    let topic = "early-start-orders";
    let [early, tested] = ["early-start-billing", "early-start-tested"];
    let sites = Sites::start();
    sites.create_topic(West, topic, 1, 200);
    sites.set_offset(West, early, topic, 60);
    sites.set_offset(West, tested, topic, 60);
    add_route(&sites, "r", topic);
    sites.wait_for_offset(East, tested, topic, Some(60));
    sites.set_offset(East, tested, topic, 100);
    sites.wait_for_finding(tested, &["groups-in-use"]);

    sites.proxy(West).set_down(true);
    assert_eq!(sites.consume(East, early, topic, 110).len(), 110);
    sites.consume(East, tested, topic, 10);
    let failover = sites.ok("route failover r");
    assert_eq!([early, tested].map(|group| sites.offset(East, group, topic)), [Some(170), Some(110)]);
    let stale =
        Vec::from_iter(failover.stderr.lines().chain(failover.stdout.lines()).filter(|line| line.contains("stale")));
    assert!(stale.len() == 1 && stale[0].contains(tested) && !stale[0].contains(early), "{failover}");
}

#[scenario]
fn a_new_route_continues_a_group_that_commits_metadata() {
    let [topic, group] = ["succeeded-orders", "succeeded-app"];
    let sites = Sites::start();
    sites.create_topic(West, topic, 1, 100);
    let commit = |offset| sites.admin(West).commit(group, topic, 0, offset, STREAMS_METADATA);
    commit(20);
    add_route(&sites, "r", topic);
    sites.wait_for_offset(East, group, topic, Some(20));
    sites.ok("route remove r");
    commit(50);
    add_route(&sites, "second", topic);
    commit(95);
    sites.wait_for_offset(East, group, topic, Some(95));
    sites.wait_for_no_finding(group);
    sites.proxy(West).set_down(true);
    sites.ok("route failover second");
    let committed = &sites.admin(East).committed(group, topic)[&0];
    assert_eq!((committed.offset, committed.metadata.as_str()), (95, STREAMS_METADATA));
}

#[scenario]
fn status_tells_an_application_that_has_started_behind_records_which_it_never_read() {
    let [topic, group] = ["regional-table", "regional-cache"];
    let sites = Sites::start();
    sites.create_topic(West, topic, 1, 100);
    sites.consume(West, group, topic, ALL);
    add_route(&sites, "r", topic);
    sites.wait_for_offset(East, group, topic, Some(100));
    let later = sites.write_and_wait(West, topic, 5);
    let member = sites.start_member(East, group, topic);
    member.wait_for(&later);
    sites.wait_for_finding(group, &["100 offsets", "--to-earliest", "--exclude-groups"]);
}

#[scenario]
fn a_member_from_before_the_failover_is_no_divergence() {
    let [topic, group] = ["revenant-orders", "revenant-billing"];
    let sites = Sites::start();
    let ids = sites.create_topic(West, topic, 1, 20);
    let member = sites.start_member(West, group, topic);
    member.wait_for(&ids);
    sites.add_route("r", "revenant", "");
    sites.wait_for_offset(East, group, topic, Some(20));
    sites.proxy(West).set_down(true);
    sites.ok("route failover r");
    sites.proxy(West).set_down(false);
    let state = || sites.run(&format!("group describe --route r-back {group} -o json"));
    wait_for_value("the exit code of the description", &0, || state().code);
    assert_eq!(state().json()["state"], "copying");
    assert!(!sites.run("status").contains("groups-diverged"));

    // One that commits is alive.
    member.wait_for(&sites.write(East, topic, 5));
    sites.wait_for_finding(group, &["groups-diverged"]);
}

#[scenario]
fn a_test_that_still_runs_stops_a_planned_switch() {
    let [topic, group] = ["lingering-orders", "lingering-billing"];
    let sites = Sites::start();
    let ids = sites.create_topic(West, topic, 1, 35);
    sites.set_offset(West, group, topic, 30);
    add_route(&sites, "r", topic);
    sites.wait_for_offset(East, group, topic, Some(30));
    let member = sites.start_member(East, group, topic);
    member.wait_for(&ids[30..]);
    sites.wait_for_offset(East, group, topic, Some(35));
    sites.expect("route switch r", 4, &[group, "group move", "--accept groups-ahead"]);
    member.stop();
    sites.ok("route switch r");
    assert_eq!(sites.unread(East, group, topic), ids[30..]);
}

#[scenario]
fn an_idle_member_at_the_standby_does_not_freeze_the_translation() {
    let [topic, group] = ["dozing-orders", "dozing-billing"];
    let sites = Sites::start();
    sites.create_topic(West, topic, 1, 100);
    sites.create_topic(East, "dozing_other", 1, 0);
    sites.set_offset(West, group, topic, 20);
    add_route(&sites, "r", topic);
    sites.wait_for_offset(East, group, topic, Some(20));
    let member = sites.start_member(East, group, "dozing_other");
    sites.wait_for_finding(group, &["groups-in-use"]);
    sites.set_offset(West, group, topic, 95);
    wait_for_value("the translation", &json!(95), || {
        sites.json(&format!("group describe --route r {group}"))["offsets"][0]["target_offset"].take()
    });
    sites.proxy(West).set_down(true);
    member.stop();
    sites.ok("route failover r");
    assert_eq!(sites.offset(East, group, topic), Some(95));
}

#[scenario]
fn a_test_commit_does_not_hide_the_records_that_a_group_would_miss() {
    let [topic, group] = ["masked-orders", "masked-billing"];
    let sites = Sites::start();
    sites.create_topic(West, topic, 1, 10);
    sites.set_offset(West, group, topic, 2);
    sites.ok(&format!("route add r --source west --target east --include {topic} --start latest"));
    sites.fleet.wait_until_copying(1);
    sites.write_and_wait(West, topic, 5);
    sites.wait_for_offset(East, group, topic, Some(0));
    sites.set_offset(East, group, topic, 3);
    wait_for_value("the state", &json!("ahead"), || {
        sites.json(&format!("group describe --route r {group}"))["state"].take()
    });
    let readiness = sites.json("route describe r")["readiness"].take();
    assert!(
        readiness["state"] == "not-ready" && readiness["codes"].to_string().contains("unread-records"),
        "{readiness}"
    );
}
