//! `route switch` refuses what would skip records, and groups tell what does not reach the target.

use std::slice::from_ref;

use replisome_tests::admin::{Admin, Committed};
use replisome_tests::fleet::{Fleet, TIMEOUT};
use replisome_tests::groups::{records, wait_for_state};
use replisome_tests::kafka_cluster::shared;
use replisome_tests::produce::Producer;
use replisome_tests::wait;
use scenario::scenario;
use serde_json::json;

#[scenario]
fn groups_that_would_skip_records_stop_a_switch_until_that_is_accepted() {
    let (west, east) = shared();
    let (here, there) = (Admin::new(west.bootstrap()), Admin::new(east.bootstrap()));
    let topic = "checked-orders";
    here.create_topic(topic, 1, &[]);
    let producer = Producer::new(west.bootstrap());
    producer.send_all(topic, &records("never copied", 100));
    let fleet = Fleet::start(1, 1);
    fleet.add_route("checked", west, east, &["--include", topic, "--start", "latest"]);
    fleet.wait_until_copying(1);
    producer.send_all(topic, &records("copied", 100));
    fleet.wait_until_caught_up(west.bootstrap(), &[topic]);
    there.delete_records(topic, 0, 20);
    let groups = ["early", "deleted", "ahead", "exact"].map(|name| format!("checked-{name}"));
    let [early, deleted, ahead, exact] = &groups;
    there.commit(ahead, topic, 0, 90, "");
    for (group, offset) in [(early, 50), (deleted, 113), (ahead, 150), (exact, 160)] {
        here.commit(group, topic, 0, offset, "stream time 7");
    }
    fleet.ok(&["route", "update", "checked", "--groups", "checked-.*"]);
    wait_for_state(&fleet, &groups[..2], "incomplete");
    wait_for_state(&fleet, from_ref(ahead), "ahead");
    wait_for_state(&fleet, from_ref(exact), "synced");
    let described = fleet.json(&["group", "describe", "--route", "checked", early]);
    assert_eq!(described["missing_records"], 70, "50 were never copied, and the target has deleted 20");
    assert_eq!(described["trouble"], "70 unread records are not at the target");
    assert_eq!(there.committed(exact, topic)[&0], Committed { offset: 60, metadata: "stream time 7".to_owned() });

    let tried = fleet.cli(&["route", "switch", "checked", "--dry-run", "--all"]);
    tried.expect(4, &["add --accept copies-deleted,unread-records", "nothing was changed"]);
    eprintln!("{}{}", tried.stdout, tried.stderr);
    for line in [
        "checked-early: 70 unread records are not at cluster east",
        "checked-deleted: 7 unread records are not at cluster east",
        "checked-ahead: has offsets of its own at cluster east, which the switch replaces",
        "checked-exact: synced",
        "checked-orders: cluster east has deleted 20 records that cluster west still has",
    ] {
        assert!(tried.stdout.contains(line), "{tried}");
    }
    let refused = fleet.cli(&["route", "switch", "checked", "--accept", "lost-records"]);
    refused.expect(4, &["checked-early", "add --accept unread-records\n"]);
    assert_eq!(fleet.json(&["route", "describe", "checked"])["state"], "running");

    let switched = fleet.json(&["route", "switch", "checked", "--accept", "groups-ahead,lost-records,unread-records"]);
    let checks = switched["checks"].as_array().expect("a list");
    assert_eq!(checks.iter().filter(|check| check["result"] == "accepted").count(), 4, "{switched:#}");
    assert_eq!(there.committed(ahead, topic)[&0].offset, 90, "its risk was accepted");
    there.commit(exact, topic, 0, 70, "stream time 8");
    let back = Committed { offset: 170, metadata: "stream time 8".to_owned() };
    wait::until_true("offset and metadata have come back", TIMEOUT, || here.committed(exact, topic)[&0] == back);
}

#[scenario]
fn a_group_that_reads_a_copy_says_that_its_offset_does_not_go_back() {
    let (west, east) = shared();
    let (topic, copy, group) = ("unreturned", "west.unreturned", "unreturned-reader".to_owned());
    Admin::new(west.bootstrap()).create_topic(topic, 1, &[]);
    let fleet = Fleet::start(1, 1);
    let include = ["--include", "(.*\\.)?unreturned"];
    fleet.add_route("there", west, east, &[&include[..], &["--rename", "west.{topic}"]].concat());
    fleet.wait_until_copying(1);
    Admin::new(east.bootstrap()).commit(&group, copy, 0, 0, "");
    let back = ["route", "add", "back", "--source", "east", "--target", "west", "--rename", "east.{topic}"];
    fleet.ok(&[&back[..], &include, &["--groups", &group]].concat());
    wait_for_state(&fleet, from_ref(&group), "incomplete");
    let described = fleet.json(&["group", "describe", "--route", "back", &group]);
    assert_eq!(described["left_out"], json!([copy]));
    assert!(described["trouble"].as_str().expect("a text").contains("are not kept"), "{described:#}");
}
