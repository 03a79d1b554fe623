//! `route switch` moves applications to the other cluster and back, with their consumer groups.

use std::slice::from_ref;

use replisome_tests::admin::Admin;
use replisome_tests::compare::assert_equal;
use replisome_tests::fleet::{Fleet, TIMEOUT};
use replisome_tests::groups::{advance, records, wait_for_offsets, wait_for_state};
use replisome_tests::kafka_cluster::shared;
use replisome_tests::load::{Load, usual_pace};
use replisome_tests::produce::Producer;
use replisome_tests::random::Random;
use replisome_tests::{contents, wait};

#[test]
fn applications_switch_to_the_other_cluster_and_back() {
    let mut random = Random::for_test();
    let (west, east) = shared();
    let topic = "switch-orders";
    Admin::new(west.bootstrap()).create_topic(topic, 1, &[]);
    Producer::new(west.bootstrap()).send_all(topic, &records("first", 300));
    let groups: Vec<String> = (0..3).map(|number| format!("switch-{number}")).collect();
    advance(&mut random, west.bootstrap(), &[topic], &groups);
    let fleet = Fleet::start(1, 1);
    fleet.add_route("there", west, east, &["--include", topic, "--groups", "switch-.*"]);
    fleet.wait_until_copying(1);

    let load = Load::start(west.bootstrap(), &[(topic, 0)], usual_pace());
    let refused = fleet.cli(&["route", "switch", "there", "--wait", "1s"]);
    refused.expect(4, &["these topics still receive records", topic, "nothing was changed"]);
    load.stop();

    for (name, [from, to]) in [("there", [west, east]), ("there-back", [east, west]), ("there", [west, east])] {
        let switched = fleet.ok(&["route", "switch", name]);
        eprintln!("{name} in {} ms: {}", switched.took.as_millis(), switched.stdout.trim());
        wait_for_offsets(&fleet, [from.bootstrap(), to.bootstrap()], &[topic], &groups);
        fleet.ok(&["route", "switch", name]).expect(0, &[]);
        Producer::new(to.bootstrap()).send_all(topic, &records(&format!("after {name}"), 100));
        advance(&mut random, to.bootstrap(), &[topic], &groups);
    }
    fleet.wait_until_caught_up(east.bootstrap(), &[topic]);
    assert_equal(&contents::read(west.bootstrap(), topic), &contents::read(east.bootstrap(), topic));
    assert!(fleet.json(&["route", "describe", "there"])["lag"].is_null(), "the copies that come back are no lag");
}

#[test]
fn renamed_topics_switch_and_come_back_under_their_first_names() {
    let (west, east) = shared();
    let (topic, renamed, group) = ("sales", "west.sales", "sales-group".to_owned());
    let (here, there) = (Admin::new(west.bootstrap()), Admin::new(east.bootstrap()));
    here.create_topic(topic, 1, &[]);
    Producer::new(west.bootstrap()).send_all(topic, &records("first", 100));
    here.delete_records(topic, 0, 30);
    here.commit(&group, topic, 0, 60, "");
    let fleet = Fleet::start(1, 1);
    fleet.add_route("sales", west, east, &["--include", topic, "--rename", "west.{topic}", "--groups", &group]);
    wait_for_state(&fleet, from_ref(&group), "synced");
    fleet.ok(&["route", "switch", "sales"]);
    assert_eq!(there.committed(&group, renamed)[&0].offset, 30);

    Producer::new(east.bootstrap()).send_all(renamed, &records("second", 100));
    wait::until_true("only the way back keeps the group", TIMEOUT, || {
        fleet.json(&["group", "list", "--route", "sales"]) == serde_json::json!([])
    });
    there.commit(&group, renamed, 0, 120, "");
    let later_group = "sales-later";
    fleet.ok(&["route", "update", "sales-back", "--groups", &group, "--groups", later_group]);
    fleet.ok(&["route", "switch", "sales-back"]);
    assert_eq!(here.committed(&group, topic)[&0].offset, 150);
    assert_eq!(fleet.json(&["route", "describe", "sales"])["rename"], "west.{topic}");

    Producer::new(west.bootstrap()).send_all(topic, &records("third", 100));
    fleet.wait_until_caught_up(west.bootstrap(), &[topic]);
    assert_equal(&contents::read(west.bootstrap(), topic), &contents::read(east.bootstrap(), renamed));
    here.commit(later_group, topic, 0, 250, "");
    wait::until_true("the resumed route copies the group that was added while it was paused", TIMEOUT, || {
        there.committed(later_group, renamed).get(&0).is_some_and(|committed| committed.offset == 220)
    });
    assert!(
        !fleet.ok(&["route", "export"]).stdout.contains("routes.sales.topics"),
        "its pattern selects the topic, as before"
    );
}
