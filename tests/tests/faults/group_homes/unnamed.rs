//! What a route does for groups that nobody has named, and what a switch does about those that it does not keep.

use replisome_tests::sites::Side::{East, West};
use replisome_tests::sites::{Sites, wait_for_value};
use scenario::scenario;

use super::ALL;

fn add_route(sites: &Sites, topic: &str, flags: &str) {
    sites.ok(&format!("route add r --source west --target east --include {topic} {flags}"));
    sites.ok("route wait r");
}

/// After an update, the lag is unknown for a moment.
fn wait_until_ready(sites: &Sites) {
    wait_for_value("the exit code of the dry run", &0, || sites.run("route switch r --dry-run").code);
}

fn topics(sites: &Sites, route: &str) -> Vec<String> {
    let rows = sites.json(&format!("topic list --route {route}"));
    rows.as_array().into_iter().flatten().filter_map(|row| Some(row["topic"].as_str()?.to_owned())).collect()
}

#[scenario]
fn groups_and_streams_topics_follow_a_switch_and_a_failover_without_a_flag() {
    let [orders, changelog, excluded, unrelated] =
        ["plain-orders", "plain-app-sum-changelog", "plain-app-big-changelog", "plain-other-sum-changelog"];
    let app = "plain-app";
    let sites = Sites::start();
    sites.create_shifted_topic(orders, 1);
    sites.write(West, orders, 100);
    for topic in [changelog, excluded, unrelated] {
        sites.create_topic(West, topic, 1, 5);
    }
    sites.consume(West, "plain-other", unrelated, ALL);
    let mut read = sites.consume(West, app, orders, 60);
    let plan = sites.ok(&format!("route plan r --source west --target east --include {orders} --exclude {excluded}"));
    let is_planned = |topic| plan.stdout.lines().any(|line| line.starts_with(topic));
    assert!(is_planned(changelog) && !is_planned(excluded) && !is_planned(unrelated), "{}", plan.stdout);
    add_route(&sites, orders, &format!("--exclude {excluded}"));
    let expected = vec![changelog.to_owned(), orders.to_owned()];
    wait_for_value("the topics of the route", &expected, || topics(&sites, "r"));
    sites.ok(&format!("route update r --include {orders}|plain-none"));
    assert_eq!(topics(&sites, "r"), expected);
    sites.ok(&format!("route update r --include {orders}"));
    assert!(!sites.ok("route export").stdout.contains(changelog), "a file need not name it");
    sites.wait_for_finding("plain-", &["changelogs-excluded", excluded]);

    sites.expect("route switch r", 4, &["--accept changelogs-excluded"]);
    sites.ok("route switch r --accept changelogs-excluded");
    read.extend(sites.consume(East, app, orders, 30));
    sites.wait_for_offset(West, app, orders, Some(1_090));
    let state = sites.write(East, changelog, 5);
    sites.wait_for_records(West, changelog, &state);
    sites.wait_for_no_finding("plain-");

    sites.ok("route failover r-back");
    read.extend(sites.consume(West, app, orders, ALL));
    sites.assert_all_once(app, orders, &read);
    sites.wait_for_offset(East, app, orders, Some(100));
    let state = sites.write(West, changelog, 5);
    sites.wait_for_records(East, changelog, &state);
}

#[scenario]
fn a_group_of_the_target_with_the_same_name_keeps_its_offsets() {
    let topic = "twin-orders";
    let groups @ [behind, ahead, equal, later, kept] =
        ["twin-behind", "twin-ahead", "twin-equal", "twin-later", "twin-kept"];
    let only = "twin-only";
    let mut sites = Sites::start();
    sites.create_topic(West, topic, 1, 100);
    add_route(&sites, topic, "");
    let mut own = vec![(behind, 10), (ahead, 50), (equal, 40), (only, 20)];
    own.iter().for_each(|(group, offset)| sites.set_offset(East, group, topic, *offset));
    groups.iter().for_each(|group| sites.set_offset(West, group, topic, 40));
    sites.wait_for_offset(East, later, topic, Some(40));
    sites.set_offset(East, later, topic, 45);
    own.push((later, 45));

    for offset in [60, 70] {
        groups.iter().for_each(|group| sites.set_offset(West, group, topic, offset));
        sites.wait_for_offset(East, kept, topic, Some(offset));
        sites.wait_for_finding("twin-", &["groups-in-use", behind, ahead, equal, later, "--exclude-groups"]);
        for (group, expected) in &own {
            assert_eq!(sites.offset(East, group, topic), Some(*expected), "{group}");
        }
        assert!(!sites.json("status")["problems"].to_string().contains("twin-"));
        if offset == 60 {
            sites.kill_leader();
        }
    }

    wait_until_ready(&sites);
    sites.expect("route switch r --dry-run --all", 0, &[behind, "the switch replaces"]);
    sites.ok(&format!("group move {behind} --route r --to west --offsets-from west"));
    sites.set_offset(West, behind, topic, 80);
    sites.wait_for_offset(East, behind, topic, Some(80));
    sites.ok(&format!("route update r --exclude-groups {ahead}|{equal}|{later}"));
    sites.wait_for_no_finding("twin-");
    wait_until_ready(&sites);
}

#[scenario]
fn a_group_that_is_left_out_stops_a_switch_and_an_inexact_one_stays_at_its_end() {
    let topic = "rest-orders";
    let [named, forgotten] = ["rest-named", "rest-forgotten"];
    let mut sites = Sites::start();
    sites.create_topic(West, topic, 1, 10);
    let [_, mut read] = [named, forgotten].map(|group| sites.consume(West, group, topic, 5));
    add_route(&sites, topic, &format!("--groups {named}"));
    let remedy = format!("route update r --groups {named} --groups {forgotten}");
    sites.expect("route switch r", 4, &[&remedy, &format!("--exclude-groups {forgotten}")]);
    sites.ok("route update r --no-groups");
    wait_until_ready(&sites);
    sites.ok(&remedy);

    // Each cluster has its own records before those of the other one.
    sites.ok("route switch r --rolling");
    sites.fleet.worker("w1").stop(replisome_tests::fleet::TIMEOUT);
    sites.write(West, topic, 20);
    sites.write(East, topic, 5);
    read.extend(sites.consume(West, forgotten, topic, ALL));
    sites.fleet.worker("w1").start();
    sites.wait_until_copied(topic);
    sites.expect("route switch r", 0, &[forgotten, "would read records again"]);
    sites.wait_for_finding(forgotten, &["groups-stayed"]);
    assert_eq!(super::home(&sites, "r-back", forgotten), "west");
    assert_eq!(super::home(&sites, "r-back", named), "east");
    read.extend(sites.consume(West, forgotten, topic, ALL));
    sites.ok(&format!("group move {forgotten} --route r --to east"));
    read.extend(sites.unread(East, forgotten, topic));
    sites.assert_all_once(forgotten, topic, &read);
}

#[scenario]
fn a_group_of_other_routes_in_both_directions_stops_no_switch() {
    let sites = Sites::start();
    let [mine, theirs] = ["aside-mine", "aside-theirs"];
    sites.create_topic(West, mine, 1, 5);
    sites.create_topic(East, theirs, 1, 5);
    sites.ok(&format!("route add feed --source east --target west --include {theirs} --no-groups"));
    sites.ok("route wait feed");
    sites.consume(West, "aside-reader", theirs, ALL);
    add_route(&sites, mine, "");
    for rewinds in ["off", "on"] {
        sites.ok(&format!("route update r --rewind-groups {rewinds}"));
        wait_until_ready(&sites);
        assert!(!sites.ok("group list --route r").contains("aside-reader"));
    }
}
