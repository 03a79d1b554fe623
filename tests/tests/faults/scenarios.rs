//! Scenarios in simulated time repeat exactly and can fail. A switch and a move survive a fault at any of their steps.

use replisome_tests::fleet::TIMEOUT;
use replisome_tests::sites::Side::{East, West};
use replisome_tests::sites::{Client, Sites};
use replisome_tests::wait;
use scenario::{scenario, try_run};

const ALL: usize = usize::MAX;

#[scenario(faults)]
fn a_group_reads_each_record_once_through_a_switch() {
    let [topic, group] = ["stepped-orders", "stepped-reader"];
    let sites = Sites::start();
    sites.create_shifted_topic(topic, 1);
    sites.write(West, topic, 20);
    let mut read = sites.consume(West, group, topic, 8);
    sites.add_route("r", "stepped", "");
    sites.ok("route switch r");
    sites.write(East, topic, 5);
    read.extend(sites.consume(East, group, topic, ALL));
    sites.assert_all_once(group, topic, &read);
    sites.assert_each_once(topic, &[East]);
}

#[test]
fn simulated_runs_are_the_same() {
    let move_under_load = || {
        let [topic, group] = ["repeated-orders", "repeated-reader"];
        let mut sites = Sites::start();
        sites.create_topic(West, topic, 2, 10);
        let _producer = sites.start_producer(West, topic, Client::Transactional);
        let member = sites.start_member(West, group, topic);
        sites.add_route("r", "repeated", "");
        sites.kill_leader();
        member.stop();
        sites.move_group(group, East);
        // These print ids, times and offsets.
        for command in ["status", "assignment list", "event list", "group list"] {
            sites.json(command);
        }
    };
    let Some(first) = try_run(move_under_load, &[]) else { return };
    assert_eq!(try_run(move_under_load, &[]), Some(Ok(first.unwrap())));
}

#[test]
fn simulated_runs_find_a_group_that_skips_a_record() {
    let continue_at_the_standby = || {
        let [topic, group] = ["skipping-orders", "skipping-reader"];
        let sites = Sites::start();
        sites.create_topic(West, topic, 1, 20);
        let read = sites.consume(West, group, topic, 8);
        sites.add_route("r", "skipping", "");
        wait::until("east has the group", TIMEOUT, || sites.offset(East, group, topic));
        sites.assert_all_once(group, topic, &[read, sites.unread(East, group, topic)].concat());
    };
    let Some(without_bug) = try_run(continue_at_the_standby, &[]) else { return };
    without_bug.unwrap();
    let failure = try_run(continue_at_the_standby, &[("REPLISOME_BUG", "group-ahead")]).unwrap().unwrap_err();
    assert!(failure.contains(r#"missing: ["west-8"]"#), "{failure}");
}
