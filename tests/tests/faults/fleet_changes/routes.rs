//! Routes that are removed and added again under the same name, and fleets that share their clusters.

use std::collections::BTreeSet;
use std::time::Duration;

use replisome_tests::admin::Admin;
use replisome_tests::compare::{assert_equal_hashes, assert_nothing_lost};
use replisome_tests::fleet::{Fleet, TIMEOUT, Table};
use replisome_tests::kafka_cluster::shared;
use replisome_tests::load::fill;
use replisome_tests::{contents, wait};
use scenario::scenario;

const PARTITIONS: i32 = 2;
/// Allows for the interval at which the leader notes stored offsets: once a minute.
const NOTED_MAX: Duration = Duration::from_secs(90);

/// The consumer group with the offsets of a route.
#[track_caller]
fn group(fleet: &Fleet, route: &str) -> String {
    let described = fleet.json(&["route", "list"]);
    let own = described.as_array().and_then(|routes| routes.iter().find(|found| found["name"] == route));
    let group = own.and_then(|found| found["group"].as_str());
    group.unwrap_or_else(|| panic!("route list names no group of {route}: {described}")).to_owned()
}

fn stored(group: &str, topic: &str) -> Vec<i64> {
    Admin::new(shared().0.bootstrap()).committed(group, topic).into_values().map(|stored| stored.offset).collect()
}

/// Waits until the group has stored this offset for all partitions of the topic.
#[track_caller]
fn wait_for_stored(group: &str, topic: &str, offset: i64) {
    let wanted = vec![offset; PARTITIONS as usize];
    let mut last = Vec::new();
    let found = wait::until_or_none(TIMEOUT, || {
        last = stored(group, topic);
        (last == wanted).then_some(())
    });
    assert!(found.is_some(), "{group} stores {last:?} of {topic} instead of {wanted:?}");
}

/// Waits until all partitions are stalled for this reason.
#[track_caller]
fn wait_for_reason(fleet: &Fleet, kind: &str) -> Table {
    fleet.wait_for_table(kind, TIMEOUT, |table| {
        table.rows.len() == PARTITIONS as usize && table.rows.values().all(|row| row.reason["kind"] == kind)
    })
}

fn hashes(topic: &str) -> (contents::Hashes, contents::Hashes) {
    let (source, target) = shared();
    (contents::hashes(source.bootstrap(), topic), contents::hashes(target.bootstrap(), topic))
}

#[track_caller]
fn remove_route(fleet: &Fleet, route: &str, flags: &[&str]) {
    fleet.ok(&[&["route", "remove", route], flags].concat());
    wait::until_true("the route is gone", TIMEOUT, || {
        let routes = fleet.json(&["route", "list"]);
        routes.as_array().is_some_and(|routes| routes.iter().all(|found| found["name"] != route))
    });
}

fn add_again(fleet: &Fleet, route: &str, topic: &str, flags: &[&str]) {
    fleet.ok(&[&["route", "add", route, "--source", "west", "--target", "east", "--include", topic], flags].concat());
}

/// A fleet with a route that has copied a new topic with 500 records per partition, and the group of the route.
fn copied(route: &str, topic: &str) -> (Fleet, String) {
    let (source, target) = shared();
    Admin::new(source.bootstrap()).create_topic(topic, PARTITIONS, &[]);
    fill(source.bootstrap(), topic, PARTITIONS, 500, 0);
    let fleet = Fleet::start(1, 1);
    fleet.add_route(route, source, target, &["--include", topic]);
    let group = group(&fleet, route);
    fleet.wait_until_copying(PARTITIONS as usize);
    wait_for_stored(&group, topic, 500);
    (fleet, group)
}

#[scenario(in_ci)]
fn a_removed_route_loses_its_offsets_and_starts_again_under_the_same_name() {
    let (route, topic) = ("removed", "routes-removed");
    let (fleet, group) = copied(route, topic);
    let source = shared().0;
    let admin = Admin::new(source.bootstrap());

    remove_route(&fleet, route, &[]);
    wait::until_true("its group is gone", TIMEOUT, || !admin.groups().contains(&group));
    fill(source.bootstrap(), topic, PARTITIONS, 100, 0);

    // Without an offset, it copies all old records again on request, and then the new ones.
    add_again(&fleet, route, topic, &["--existing-copies", "copy-again"]);
    fleet.wait_until_copying(PARTITIONS as usize);
    wait_for_stored(&group, topic, 600);
    let (expected, found) = hashes(topic);
    let twice = assert_nothing_lost(&expected, &found);
    assert!(twice.values().all(|count| *count == 500), "from the first record on: {twice:?}");
}

#[scenario]
fn a_topic_is_not_copied_back_to_where_it_comes_from() {
    let topic = "routes-opposite";
    let (fleet, _) = copied("there", topic);
    let back = |include| ["route", "add", "back", "--source", "east", "--target", "west", "--include", include];
    fleet.cli(&back(topic)).expect(4, &["route there", "--exclude routes-opposite"]);
    fleet.ok(&back("none"));
    fleet.ok(&["topic", "add", "--route", "back", topic]);
    wait::until_true("the topic waits and names the other route", TIMEOUT, || {
        let listed = fleet.json(&["topic", "list", "--route", "back"]);
        listed[0]["reason"]["text"].as_str().is_some_and(|text| text.contains("route there"))
    });
    let at_source = Admin::new(shared().0.bootstrap());
    assert!((0..PARTITIONS).all(|partition| at_source.offsets(topic, partition, false).1 == 500));
}

#[scenario]
fn kept_offsets_are_used_only_with_continue() {
    let (route, topic) = ("kept", "routes-kept");
    let (fleet, group) = copied(route, topic);
    let source = shared().0;
    let admin = Admin::new(source.bootstrap());

    remove_route(&fleet, route, &["--keep-offsets"]);
    assert!(admin.groups().contains(&group), "the group is kept");
    fill(source.bootstrap(), topic, PARTITIONS, 100, 0);

    // The stored offsets belong to an earlier incarnation of the route. The partitions stall and report the reason.
    add_again(&fleet, route, topic, &[]);
    let waiting = wait_for_reason(&fleet, "foreign-offset");
    for row in waiting.rows.values() {
        let text = row.reason["text"].as_str().unwrap_or_default();
        assert!(text.contains("--continue"), "the reason names the remedy: {text}");
    }
    assert_eq!(stored(&group, topic), [500, 500], "the stored offsets must not change");
    let (_, found) = hashes(topic);
    assert!(contents::counts(&found).values().all(|count| *count == 500), "nothing was copied: {found:?}");

    fleet.ok(&["topic", "resume", "--route", route, topic, "--continue"]);
    wait_for_stored(&group, topic, 600);
    let (expected, found) = hashes(topic);
    assert_equal_hashes(&expected, &found);
}

#[scenario]
fn a_held_partition_continues_from_an_offset_that_an_operator_sets() {
    let (route, topic) = ("cut", "routes-cut");
    let (fleet, group) = copied(route, topic);
    let source = shared().0;
    let admin = Admin::new(source.bootstrap());

    // While the topic is paused, new records arrive, and the oldest of them are deleted.
    fleet.ok(&["topic", "pause", "--route", route, topic]);
    wait_for_reason(&fleet, "paused");
    fill(source.bootstrap(), topic, PARTITIONS, 100, 0);
    (0..PARTITIONS).for_each(|partition| admin.delete_records(topic, partition, 550));
    fleet.ok(&["topic", "resume", "--route", route, topic]);
    wait_for_reason(&fleet, "out-of-range");
    assert_eq!(stored(&group, topic), [500, 500], "the stored offset must not pass the gap");
    let problems = fleet.json(&["status"])["problems"].to_string();
    assert!(problems.contains("--skip-deleted"), "{problems}");
    assert!(fleet.ok(&["route", "describe", route, "--all"]).stdout.contains(&group), "it names the group");

    (0..PARTITIONS).for_each(|partition| admin.commit(&group, topic, partition, 560, ""));
    let overwritten =
        wait::until_or_none(Duration::from_secs(3), || (stored(&group, topic) != [560, 560]).then_some(()));
    assert!(overwritten.is_none(), "the worker overwrote the offset: {:?}", stored(&group, topic));
    fleet.ok(&["topic", "resume", "--route", route, topic, "--continue"]);
    wait_for_stored(&group, topic, 600);
    let (_, found) = hashes(topic);
    assert!(contents::counts(&found).values().all(|count| *count == 540), "500 before and 40 after the gap: {found:?}");
}

#[scenario]
fn a_paused_partition_with_an_expired_offset_continues_from_the_recorded_copy() {
    let (route, topic) = ("forgotten", "routes-forgotten");
    let (fleet, group) = copied(route, topic);
    let source = shared().0;
    let admin = Admin::new(source.bootstrap());
    let noted = || -> Vec<Option<i64>> {
        let assignments = fleet.json(&["assignment", "list", "--route", route]);
        let rows = assignments.as_array().expect("a list");
        rows.iter().map(|row| row["noted_offset"].as_i64()).collect()
    };
    wait::until_true("its offsets are noted", NOTED_MAX, || noted() == [Some(500); PARTITIONS as usize]);

    fleet.ok(&["topic", "pause", "--route", route, topic]);
    wait_for_reason(&fleet, "paused");
    // The effect of `offsets.retention.minutes`.
    admin.delete_group(&group);
    assert_eq!(stored(&group, topic), Vec::<i64>::new());
    fill(source.bootstrap(), topic, PARTITIONS, 100, 0);
    fleet.ok(&["topic", "resume", "--route", route, topic]);
    wait_for_stored(&group, topic, 600);
    let (expected, found) = hashes(topic);
    assert_equal_hashes(&expected, &found);
}

#[scenario]
fn two_fleets_with_the_same_names_on_the_same_clusters_do_not_interfere() {
    let (source, target) = shared();
    let route = "twins";
    let topics = ["routes-twins-a", "routes-twins-b"];
    let admin = Admin::new(source.bootstrap());
    for topic in topics {
        admin.create_topic(topic, PARTITIONS, &[]);
        fill(source.bootstrap(), topic, PARTITIONS, 500, 0);
    }
    let fleets = topics.map(|topic| {
        let fleet = Fleet::start(1, 1);
        fleet.add_route(route, source, target, &["--include", topic]);
        fleet
    });
    let groups = fleets.each_ref().map(|fleet| group(fleet, route));
    assert_ne!(groups[0], groups[1]);
    for (group, topic) in groups.iter().zip(topics) {
        wait_for_stored(group, topic, 500);
    }
    for (group, others) in groups.iter().zip([topics[1], topics[0]]) {
        assert_eq!(stored(group, others), Vec::<i64>::new(), "{group} holds offsets of the other fleet's topic");
    }
    remove_route(&fleets[0], route, &[]);
    wait::until_true("the first group is gone", TIMEOUT, || !admin.groups().contains(&groups[0]));
    fill(source.bootstrap(), topics[1], PARTITIONS, 100, 0);
    wait_for_stored(&groups[1], topics[1], 600);
    let left: BTreeSet<String> = admin.groups().into_iter().filter(|group| groups.contains(group)).collect();
    assert_eq!(left, BTreeSet::from([groups[1].clone()]));
    for topic in topics {
        let records = contents::counts(&hashes(topic).1);
        eprintln!("{topic}: {records:?} at the target");
    }
    let (expected, found) = hashes(topics[1]);
    assert_equal_hashes(&expected, &found);
}
