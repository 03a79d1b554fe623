//! `route switch --rolling`: applications write to both clusters, and each cluster gets each record once.

mod cancel;
mod hard_cancels;
mod lost_sites;
mod origins;
mod refusals;
mod transactions;

use replisome_tests::groups::FROZEN;
use replisome_tests::sites::Side::{self, East, West};
use replisome_tests::sites::{Client, Sites, wait_for_value};
use scenario::scenario;
use serde_json::{Value, json};

const ALL: usize = usize::MAX;

/// The source topics that a route copies now.
fn copied_topics(sites: &Sites, route: &str) -> Vec<String> {
    let rows = sites.fleet.table().of_route(route).rows;
    let mut topics =
        Vec::from_iter(rows.into_iter().filter(|(_, row)| row.state == "assigned").map(|((topic, _), _)| topic));
    topics.dedup();
    topics
}

fn left_to_move(sites: &Sites) -> Value {
    sites.json("route describe r")["migration"].take()
}

/// Waits until `route describe` says at which of the two sides applications write to a topic.
#[track_caller]
fn wait_for_writes(sites: &Sites, topic: &str, expected: [bool; 2]) {
    wait_for_value(&format!("where {topic} is written"), &Some(expected), || {
        let left = left_to_move(sites);
        let row = left["topics"].as_array()?.iter().find(|row| row["topic"] == topic)?;
        Some(["source_writes", "target_writes"].map(|side| row[side]["state"] == "active"))
    });
}

#[scenario(in_ci)]
fn applications_move_one_by_one_and_the_end_waits_only_for_those_at_the_source() {
    let topics @ [orders, table, new_at_west, new_at_east] = ["onward-orders", "onward-table", "onward-w", "onward-e"];
    let group = "onward-billing";
    let sites = Sites::start();
    sites.create_shifted_topic(orders, 2);
    sites.admin(West).create_topic(table, 1, &FROZEN);
    sites.write(West, table, 10);
    let west_producer = sites.start_producer(West, orders, Client::Transactional);
    let member = sites.start_member(West, group, orders);
    sites.add_route("r", "onward", "");

    sites.expect("route switch r --rolling", 0, &[table, "one-way"]);
    sites.ok("route switch r --rolling");
    wait_for_writes(&sites, orders, [true, false]);
    let clients = json!([{ "client_id": "onward-billing-client", "host": "127.0.0.1" }]);
    wait_for_value("the clients at west", &clients, || left_to_move(&sites)["groups"][0]["clients"].clone());
    // Until both routes have synced once, the page says that the groups are not known.
    let next = format!("route switch r --topic {table}");
    wait_for_value("a page that lacks a client, a stop or the next command", &None, || {
        let page = sites.ok("route describe r").stdout;
        let has_all = page.contains("onward-billing-client")
            && page.contains("needs a stop")
            && page.rsplit("Next").next().unwrap().contains(&next);
        (!has_all).then_some(page)
    });

    wait_for_value("an exact move", &json!("yes"), || left_to_move(&sites)["groups"][0]["exact_move"].take());
    let mut read = member.stop().ids;
    sites.move_group(group, East);
    let member = sites.start_member(East, group, orders);
    let east_producer = sites.start_producer(East, orders, Client::Transactional);
    sites.create_topic(West, new_at_west, 1, 10);
    sites.create_topic(East, new_at_east, 1, 10);
    sites.ok(&format!("topic pause --route r {orders}"));
    let resume = format!("topic resume --route r {orders}");
    sites.expect("route switch r --rolling", 4, &["is paused", &resume]);
    sites.ok(&resume);
    sites.ok("route switch r --rolling");
    sites.expect("route remove r-back", 4, &["rolling"]);
    sites.expect("route update r --drop-key x", 4, &["rolling"]);
    // The wait is longer than the quiet time.
    sites.expect("route switch r --wait 8s", 4, &[orders, "the rolling switch continues"]);
    wait_for_writes(&sites, orders, [true, true]);
    wait_for_value("the moved groups", &json!(1), || left_to_move(&sites)["moved_groups"].take());
    sites.assert_each_once(new_at_west, &Side::BOTH);
    sites.assert_each_once(new_at_east, &Side::BOTH);
    sites.wait_until_copied(orders);
    for route in ["r", "r-back"] {
        let report = sites.json(&format!("verify --route {route}"));
        assert!(report["differences"] == json!([]) && report["equal"].as_u64() > Some(0), "{report}");
    }
    sites.fleet.wait_for_codes(&[]);
    sites.wait_for_no_finding("onward-");

    west_producer.stop();
    sites.write_and_wait(West, table, 10);
    sites.write(East, table, 1);
    sites.write_and_wait(East, orders, 2);
    assert_eq!(sites.ids(West, table).len(), 20, "a compacted topic is copied one way");
    sites.ok("route switch r");
    assert_eq!(sites.json("route describe r")["switched"], true);
    east_producer.wait_for_more_than(east_producer.count());
    east_producer.stop();
    for topic in topics {
        sites.assert_each_once(topic, &[East]);
    }
    member.wait_for(&sites.write(East, orders, 2));
    read.extend(member.stop().ids);
    sites.assert_all_once(group, orders, &read);
    wait_for_value("the stranded records", &json!(0), || sites.json("route recover r")["stranded_records"].take());
    sites.wait_for_no_finding(orders);
    sites.wait_for_no_finding(group);
}

#[scenario]
fn a_renaming_route_rolls_one_topic_cancels_rolls_all_and_fails_back() {
    let topics @ [first, _] = ["undone-a", "undone-b"];
    let group = "undone-reader";
    let mut sites = Sites::start();
    sites.east_prefix = "west.";
    for topic in topics {
        sites.create_shifted_topic(topic, 1);
        sites.write(West, topic, 10);
    }
    let assert_copied_from = |sides: &[Side]| topics.iter().for_each(|topic| sites.assert_each_once(topic, sides));
    let mut read = sites.consume(West, group, first, 4);
    sites.add_route("r", "undone", "--rename west.{topic}");

    sites.ok(&format!("route switch r --rolling --topic {first}"));
    assert_eq!(copied_topics(&sites, "r"), topics);
    assert_eq!(copied_topics(&sites, "r-back"), ["west.undone-a"]);
    sites.move_group(group, East);
    sites.assert_each_once(first, &Side::BOTH);
    read.extend(sites.consume(East, group, first, ALL));

    let producer = sites.start_producer(West, first, Client::WithoutProducerId);
    sites.ok("route update r --groups undone-read.*");
    sites.ok("route switch r --cancel");
    assert_eq!(sites.json("route describe r")["groups"], json!(["undone-read.*"]), "a removed pattern stays removed");
    assert!(copied_topics(&sites, "r-back").is_empty());
    read.extend(sites.consume(West, group, first, 5));

    sites.ok("route switch r --rolling");
    producer.stop();
    assert_copied_from(&Side::BOTH);
    sites.ok("route switch r");
    assert!(copied_topics(&sites, "r").is_empty());
    sites.write(East, first, 10);
    read.extend(sites.consume(East, group, first, ALL));

    sites.expect("route switch r --rolling", 4, &["route switch r-back --rolling"]);
    sites.ok("route switch r-back --rolling");
    assert_copied_from(&Side::BOTH);
    sites.move_group(group, West);
    let producer = sites.start_producer(West, first, Client::Idempotent);
    sites.ok("route switch r-back");
    producer.stop();
    assert!(copied_topics(&sites, "r-back").is_empty());
    assert_copied_from(&[West]);
    read.extend(sites.consume(West, group, first, ALL));
    sites.assert_all_once(group, first, &read);
    sites.ok("verify --route r");
    sites.fleet.wait_for_codes(&[]);
}
