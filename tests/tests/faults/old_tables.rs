//! A fleet whose table lacks a switch: it is restored from an old backup, or returns with a lost site.

use replisome_tests::fleet::{Fleet, TIMEOUT, run_cli};
use replisome_tests::kafka_cluster::shared;
use replisome_tests::sites::Side::{East, West};
use replisome_tests::sites::Sites;
use replisome_tests::wait;
use scenario::scenario;

/// A route with 20 copied records in each topic and a group that has read half of the first, and a backup of that.
fn with_backup(prefix: &str, topics: &[&str]) -> (Sites, String) {
    let sites = Sites::start();
    for topic in topics {
        sites.create_topic(West, topic, 2, 20);
    }
    sites.consume(West, &format!("{prefix}-billing"), topics[0], 10);
    sites.add_route("r", prefix, "");
    let backup = backup(&sites);
    (sites, backup)
}

fn backup(sites: &Sites) -> String {
    let file = sites.fleet.controllers[0].data_dir().with_file_name("fleet.backup").display().to_string();
    sites.ok(&format!("controller backup {file}"));
    file
}

fn restore(fleet: &mut Fleet, backup: &str) {
    fleet.kill_controllers();
    fleet.controllers[0].wipe();
    run_cli(&["controller", "restore", "--config", &fleet.controllers[0].config(), backup], &[]).expect(0, &[]);
    fleet.start_controllers();
}

#[scenario]
fn an_old_backup_copies_nothing_into_the_active_cluster_and_adopts_the_switch() {
    let topic = "adopted-orders";
    let (mut sites, backup) = with_backup("adopted", &[topic]);
    sites.ok("route switch r --back return");
    sites.write_and_wait(East, topic, 30);
    sites.consume(East, "adopted-billing", topic, 30);
    let unread = sites.unread(East, "adopted-billing", topic);
    restore(&mut sites.fleet, &backup);

    sites.fleet.wait_for_codes(&["unknown-switch"]);
    sites.write(East, topic, 5);
    sites.expect("route switch r", 4, &["adopt the switch"]);
    sites.expect("route failover r", 4, &["route failover r --back return"]);
    sites.expect("route resume r", 4, &["a switch that this fleet lacks"]);

    sites.fleet.follow_remedy("route failover r --back return");
    sites.assert_each_once(topic, &[East]);
    let unread_now = sites.unread(East, "adopted-billing", topic);
    assert_eq!(unread_now.len(), unread.len() + 5 + 2, "the group keeps its offsets");
    sites.fleet.wait_for_codes(&[]);
    assert_eq!(sites.json("route recover r")["stranded_records"], 0);

    sites.ok("route switch return");
    sites.assert_each_once(topic, &[West]);
}

#[scenario(in_ci)]
fn an_old_backup_stops_only_the_topics_that_were_switched() {
    let [moved, stayed] = ["partly-moved", "partly-stayed"];
    let (mut sites, backup) = with_backup("partly", &[moved, stayed]);
    sites.ok(&format!("route switch r --topic {moved}"));
    sites.write_and_wait(East, moved, 30);
    restore(&mut sites.fleet, &backup);

    sites.fleet.wait_for_codes(&["unknown-switch"]);
    sites.assert_each_once(stayed, &[West]);
    sites.fleet.follow_remedy(&format!("route failover r --back r-back --topic {moved}"));
    sites.assert_each_once(moved, &[East]);
}

#[scenario]
fn an_old_backup_continues_after_a_failback() {
    let topic = "returned-orders";
    let (mut sites, backup) = with_backup("returned", &[topic]);
    sites.ok("route switch r");
    sites.write_and_wait(East, topic, 30);
    let has_mark = || {
        let east = sites.admin(East);
        let groups = east.groups().into_iter().filter(|group| group.ends_with(".r.switched"));
        groups.flat_map(|group| east.committed(&group, topic)).any(|(_, mark)| !mark.metadata.is_empty())
    };
    assert!(has_mark());
    sites.ok("route switch r-back");
    sites.write_and_wait(West, topic, 10);
    // The leader removes it a moment after the failback.
    wait::until_true("east has no mark", TIMEOUT, || !has_mark());
    restore(&mut sites.fleet, &backup);
    sites.assert_each_once(topic, &[West]);
    sites.fleet.wait_for_codes(&[]);
}

#[scenario]
fn the_fleet_of_a_site_that_was_cut_off_copies_nothing_when_it_returns() {
    let topic = "outlived-orders";
    let (old, backup) = with_backup("outlived", &[topic]);
    old.proxy(East).set_down(true);
    let stranded = old.write(West, topic, 6);
    old.fleet.wait_for_table("the worker has lost the target", TIMEOUT, |table| {
        table.rows.values().all(|row| !row.reason.is_null())
    });

    // The restored fleet reaches east directly, and has lost west.
    let mut fleet = Fleet::prepare(1, 1);
    run_cli(&["controller", "restore", "--config", &fleet.controllers[0].config(), &backup], &[]).expect(0, &[]);
    old.proxy(West).set_down(true);
    fleet.start_all();
    fleet.ok(&["cluster", "update", "east", "--bootstrap", shared().1.bootstrap()]);
    fleet.ok(&["route", "failover", "r"]);
    let written = old.write(East, topic, 30);

    for side in [East, West] {
        old.proxy(side).set_down(false);
    }
    old.wait_for_finding("unknown-switch", &["restored from a backup of this one", "stop these controllers"]);
    old.wait_for_records(West, topic, &written);
    wait::until_true("the stranded records are counted", TIMEOUT, || {
        fleet.cli(&["route", "recover", "r"]).contains("has 6 stranded records")
    });
    old.assert_all_once("west", topic, &old.ids(West, topic));
    old.assert_all_once("east", topic, &[old.ids(East, topic), stranded].concat());
}
