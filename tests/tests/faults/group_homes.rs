//! `group move`: the offsets of a group go from its home to the other cluster, whichever way the records go.
//!
//! In a shifted topic, offset 1,040 at west is offset 40 at east.

mod exact;
mod failovers;
mod other_commits;
mod standby;
mod stops;
mod unnamed;
mod whole;

use replisome_tests::sites::Side::{self, East, West};
use replisome_tests::sites::Sites;
use scenario::scenario;
use serde_json::Value;

const ALL: usize = usize::MAX;

fn home(sites: &Sites, route: &str, group: &str) -> Value {
    sites.json(&format!("group describe --route {route} {group}"))["home"].take()
}

#[track_caller]
fn move_exactly(sites: &Sites, group: &str, to: Side) {
    let moved = sites.json(&format!("group move {group} --to {to}"));
    assert!(moved[0]["state"] == "moved" && moved[0]["exact"] == true, "{moved}");
}

#[scenario(in_ci)]
fn groups_move_and_return_before_and_after_a_switch_and_an_election() {
    let topic = "movers-orders";
    let [running, resting] = ["movers-running", "movers-resting"];
    let mut sites = Sites::start();
    sites.create_shifted_topic(topic, 1);
    sites.write(West, topic, 100);
    let [mut read_running, mut read_resting] = [running, resting].map(|group| sites.consume(West, group, topic, 40));
    sites.add_route("r", "movers", "");
    sites.expect("group move movers-unknown --route r --to east", 3, &["movers-unknown"]);
    sites.expect(&format!("group move {running} --route r --to north"), 2, &["north", "west or east"]);

    let move_both = format!("group move {running} {resting} --route r --to east");
    let moved = sites.json(&move_both);
    for (index, group) in [resting, running].into_iter().enumerate() {
        assert!(moved[index]["group"] == group && moved[index]["exact"] == true, "{moved}");
        assert_eq!(sites.offset(East, group, topic), Some(40));
    }
    let member = sites.start_member(East, running, topic);
    read_resting.extend(sites.consume(East, resting, topic, 30));
    sites.ok(&move_both);
    assert_eq!(sites.offset(East, resting, topic), Some(70), "a repeated move changes nothing");
    sites.wait_for_offset(West, resting, topic, Some(1_070));

    // The rollback waits for the member, and takes its last commit.
    sites.expect(&format!("group move {running} --route r --to west --timeout 1s"), 7, &["members at cluster east"]);
    member.wait_for(&sites.write(West, topic, 10));
    read_running.extend(member.stop().ids);
    sites.move_group(running, West);
    assert_eq!(sites.offset(West, running, topic), Some(1_110));

    sites.kill_leader();
    read_resting.extend(sites.consume(East, resting, topic, 30));
    sites.wait_for_offset(West, resting, topic, Some(1_100));
    sites.wait_for_no_finding("movers-");
    sites.ok("route switch r");
    sites.write(East, topic, 40);
    read_running.extend(sites.consume(East, running, topic, 15));
    sites.move_group(running, West);
    assert_eq!(sites.offset(West, running, topic), Some(1_125));
    sites.wait_until_copied(topic);
    read_running.extend(sites.consume(West, running, topic, 5));
    sites.wait_for_offset(East, running, topic, Some(130));

    // A group that has moved by the command returns with a switch, like any other.
    read_resting.extend(sites.consume(East, resting, topic, 45));
    sites.ok("route switch r-back");
    for (group, mut read) in [(running, read_running), (resting, read_resting)] {
        read.extend(sites.consume(West, group, topic, ALL));
        sites.assert_all_once(group, topic, &read);
        sites.wait_for_offset(East, group, topic, Some(150));
    }
    sites.wait_for_no_finding("movers-");
}

#[scenario]
fn a_switch_skips_no_record_of_early_producers_and_leaves_a_running_group_at_home() {
    let [mixed, plain] = ["deployed-mixed", "deployed-plain"];
    let [stopped, running] = ["deployed-stopped", "deployed-running"];
    let sites = Sites::start();
    sites.create_topic(West, mixed, 1, 100);
    let first = sites.create_topic(West, plain, 1, 100);
    let member = sites.start_member(West, running, plain);
    sites.add_route("r", "deployed", "");
    for _ in 0..3 {
        sites.write(East, mixed, 10);
        sites.write_and_wait(West, mixed, 10);
    }
    sites.write(East, mixed, 10);
    let mut read = sites.consume(West, stopped, mixed, ALL);
    sites.wait_for_finding(stopped, &["groups-held", "group move"]);
    member.wait_for(&first);

    let advice = format!("group move {running} --route r --to east");
    sites.expect("route switch r --dry-run", 4, &[stopped, "--accept"]);
    sites.expect("route switch r --accept repeated-records", 0, &[stopped, &advice]);
    read.extend(sites.unread(East, stopped, mixed));
    assert_eq!(sites.assert_none_skipped(stopped, mixed, &read), 30, "the copies between the 40 records of east");

    sites.wait_for_finding(running, &["group move"]);
    assert_eq!(home(&sites, "r-back", running), "west");
    member.wait_for(&sites.write(East, plain, 50));
    sites.assert_all_once(running, plain, &member.stop().ids);
    sites.ok(&advice);
    assert_eq!(sites.offset(East, running, plain), Some(150));
    let translated = sites.json(&format!("offset translate --route r {plain}:0:150"));
    assert!(translated[0]["target_offset"] == 150 && translated[0]["exact"] == true, "{translated}");
    sites.wait_for_no_finding(running);
}

#[scenario]
fn a_group_moves_in_all_its_routes_or_in_none() {
    let topics = ["spanned-orders", "spanning-orders"];
    let group = "spanned-reader";
    let sites = Sites::start();
    for topic in topics {
        sites.create_shifted_topic(topic, 1);
        sites.write(West, topic, 100);
        sites.set_offset(West, group, topic, 1_040);
    }
    sites.add_route("r", "spanned", "");
    sites.add_route("other", "spanning", "");
    sites.expect(&format!("group move {group} --route r --to east"), 4, &["route update other --groups"]);
    assert_eq!(home(&sites, "r", group), "west");

    sites.ok(&format!("route update other --groups {group}"));
    sites.move_group(group, East);
    for topic in topics {
        assert_eq!(sites.offset(East, group, topic), Some(40), "{topic}");
        sites.set_offset(East, group, topic, 70);
    }
    for topic in topics {
        sites.wait_for_offset(West, group, topic, Some(1_070));
    }
}
