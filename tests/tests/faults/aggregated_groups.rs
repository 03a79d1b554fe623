//! In a partition that two routes write, a group skips no unread record of either source.

use replisome_tests::admin::Admin;
use replisome_tests::fleet::{Fleet, TIMEOUT};
use replisome_tests::groups::records;
use replisome_tests::kafka_cluster::{shared, shared_with_users};
use replisome_tests::produce::Producer;
use replisome_tests::proxy::Proxy;
use replisome_tests::{contents, wait};
use scenario::scenario;
use serde_json::{Value, json};

const TOPIC: &str = "tolls";
const GROUPS: &str = "tolls-.*";
const BILL: &str = "tolls-bill";

/// Waits until the route from north shows a group in this state and with this offset at the target.
#[track_caller]
fn wait_for(fleet: &Fleet, group: &str, state: &str, offset: i64) -> Value {
    let mut last = Value::Null;
    let found = wait::until_or_none(TIMEOUT, || {
        last = fleet.json_or_none(&["group", "describe", "--route", "from-north", group])?;
        (last["state"] == state && last["offsets"][0]["stored_offset"] == offset).then_some(())
    });
    assert!(found.is_some(), "{group} is not {state} at {offset}: {last:#}\n{}", fleet.tail());
    assert_eq!(Admin::new(shared().1.bootstrap()).committed(group, TOPIC)[&0].offset, offset);
    println!("{group}: {state} at {offset}: {}", last["trouble"]);
    last
}

/// The target offsets in all MirrorMaker checkpoints of a group. They follow a version and the source offset.
fn checkpoints(group: &str) -> Vec<i64> {
    let mut all = contents::read(shared().1.bootstrap(), "tolls-north.checkpoints.internal");
    all.retain(|record| record.key.as_ref().is_some_and(|key| key[2..].starts_with(group.as_bytes())));
    let values = all.into_iter().filter_map(|record| record.value);
    values.map(|value| i64::from_be_bytes(value[10..18].try_into().expect("eight bytes"))).collect()
}

#[scenario(in_ci)]
fn a_group_continues_at_the_first_unread_record_of_any_source() {
    let (west, east) = shared();
    let north = shared_with_users();
    let [at_west, at_north] = [west, north].map(|cluster| Admin::new(cluster.bootstrap()));
    at_west.create_topic(TOPIC, 1, &[]);
    at_north.create_topic(TOPIC, 1, &[]);
    let in_west = Producer::transactional(west.bootstrap(), TOPIC);
    in_west.try_transaction(TOPIC, &records("west", 100), true).expect("commit");
    Producer::new(north.bootstrap()).send_all(TOPIC, &records("north", 100));
    for (group, of_west, of_north) in [(BILL, 20, 90), ("tolls-half", 100, 90), ("tolls-done", 100, 100)] {
        at_west.commit(group, TOPIC, 0, of_west, "west");
        at_north.commit(group, TOPIC, 0, of_north, "north");
    }
    at_north.commit("tolls-only-north", TOPIC, 0, 90, "");

    let link = Proxy::to(west.bootstrap());
    let mut fleet = Fleet::start(1, 1);
    fleet.ok(&["cluster", "add", "west", "--bootstrap", link.bootstrap()]);
    fleet.ok(&["cluster", "add", "tolls-north", "--bootstrap", north.bootstrap()]);
    fleet.ok(&["cluster", "add", "east", "--bootstrap", east.bootstrap()]);
    fleet.ok(&["route", "add", "from-west", "--source", "west", "--target", "east", "--include", TOPIC]);
    fleet.ok(&["route", "wait", "from-west"]);
    let add = ["route", "add", "from-north", "--source", "tolls-north", "--target", "east", "--include", TOPIC];
    fleet.ok(&[&add[..], &["--groups", GROUPS, "--mm2-checkpoints", "on"]].concat());

    // Only the second route keeps groups. Its copies are at 100 to 199.
    assert!(wait_for(&fleet, BILL, "synced", 20)["trouble"].to_string().contains("route from-west"));
    wait_for(&fleet, "tolls-half", "synced", 190);
    assert!(wait_for(&fleet, "tolls-done", "synced", 200)["trouble"].is_null());
    wait_for(&fleet, "tolls-only-north", "synced", 0);
    assert_eq!(checkpoints(BILL).into_iter().max(), Some(20));
    let translated = fleet.cli(&["offset", "translate", "--route", "from-north", "tolls:0:90", "-o", "json"]);
    translated.expect(0, &["can skip their records: from-west"]);
    assert_eq!(translated.json()[0]["shared_with"], json!(["from-west"]));

    // An offset that skips records is reported, and goes back on request.
    in_west.try_transaction(TOPIC, &records("later", 10), true).expect("commit");
    fleet.ok(&["route", "wait", "from-west"]);
    Admin::new(east.bootstrap()).commit(BILL, TOPIC, 0, 190, "");
    wait_for(&fleet, BILL, "ahead", 190);
    fleet.ok(&["route", "update", "from-west", "--groups", GROUPS, "--rewind-groups", "on"]);
    wait_for(&fleet, BILL, "synced", 20);

    // A new leader cannot read one source.
    link.set_down(true);
    fleet.kill_controllers();
    fleet.start_controllers();
    assert!(wait_for(&fleet, BILL, "copying", 20)["trouble"].to_string().contains("from-west"));
    fleet.cli(&["group", "list"]).expect(1, &["the groups of route from-west are not known"]);

    fleet.ok(&["route", "pause", "from-west"]);
    at_west.commit(BILL, TOPIC, 0, 50, "");
    link.set_down(false);
    wait_for(&fleet, BILL, "synced", 50);
    wait_for(&fleet, "tolls-done", "synced", 200);
    let checks = fleet.cli(&["route", "switch", "from-north", "--dry-run"]);
    assert!(checks.to_string().contains("can read records again"), "{checks}");

    // The unread copies of a switched route still count.
    fleet.ok(&["route", "switch", "from-west", "--now"]);
    at_north.commit(BILL, TOPIC, 0, 95, "");
    wait::until_true("the new offset is synced", TIMEOUT, || {
        wait_for(&fleet, BILL, "synced", 50)["offsets"][0]["source_offset"] == 95
    });
    let removed = fleet.cli(&["route", "remove", "from-west"]);
    assert!(removed.to_string().contains("tolls-bill at offset 50"), "{removed}");
}
