//! What the fleet repairs by itself around a failover: the offsets of a test at the standby, and the keys of stranded records.

use std::collections::BTreeMap;
use std::ops::Range;

use replisome_tests::fleet::{TIMEOUT, run_cli};
use replisome_tests::groups::{FROZEN, wait_for_state};
use replisome_tests::produce::{NewRecord, Producer};
use replisome_tests::sites::Side::{self, East, West};
use replisome_tests::sites::{Sites, wait_for_value};
use replisome_tests::socket_client::SocketClient;
use replisome_tests::{contents, wait};
use scenario::scenario;

/// A consumer of the group reads all records at east, and stops.
fn drill(sites: &Sites, group: &str, topic: &str) {
    let member = sites.start_member(East, group, topic);
    member.wait_for(&sites.unread(East, group, topic));
    member.stop();
}

/// The table gets the first translation of a group at once, and its progress only later. During the first copy, that
/// translation could be any earlier offset.
fn commit_once_copied(sites: &Sites, groups: &[&str], topic: &str, offset: i64) {
    sites.fleet.settle("r");
    groups.iter().for_each(|group| sites.set_offset(West, group, topic, offset));
}

fn offsets_at_east<const N: usize>(sites: &Sites, groups: [&str; N], topic: &str) -> [i64; N] {
    groups.map(|group| sites.offset(East, group, topic).expect("an offset"))
}

#[scenario]
fn a_failover_takes_back_tests_after_an_election_and_spares_groups_that_may_have_moved() {
    let mut sites = Sites::start();
    let topic = "drilled-orders";
    let groups @ [tested, unseen, own, moved, running] =
        ["drilled-tested", "drilled-unseen", "drilled-own", "drilled-moved", "drilled-running"];
    sites.create_shifted_topic(topic, 1);
    sites.write(West, topic, 100);
    sites.admin(East).create_topic(topic, 1, &[]);
    sites.set_offset(East, own, topic, 0);
    sites.ok(&format!("route add r --source west --target east --include {topic}"));
    commit_once_copied(&sites, &groups, topic, 1_020);
    wait_for_state(&sites.fleet, &[tested, unseen, moved, running].map(str::to_owned), "synced");
    sites.move_group(moved, East);
    // Production goes on during the test.
    drill(&sites, tested, topic);
    sites.set_offset(West, tested, topic, 1_030);
    sites.set_offset(East, own, topic, 80);
    sites.set_offset(East, moved, topic, 90);
    let member = sites.start_member(East, running, topic);
    sites.wait_for_offset(East, running, topic, Some(100));
    sites.fleet.settle("r");
    sites.expect(
        "route failover --from west --to east --dry-run --all",
        4,
        &["the switch replaces", "stop them first"],
    );

    sites.proxy(West).set_down(true);
    sites.kill_leader();
    // Nothing tells this from an application that has started during the outage.
    drill(&sites, unseen, topic);
    sites.expect(
        "route failover --from west --to east",
        0,
        &["so they are set to their last translated offsets", "have members", "to offset 20 of drilled-orders/0"],
    );
    // The table gets mere progress only every few seconds.
    let [at_tested, others @ ..] = offsets_at_east(&sites, groups, topic);
    assert!([20, 30].contains(&at_tested), "{at_tested}");
    assert_eq!(others, [100, 20, 90, 100]);
    member.stop();

    // Its applications run now, so a repeated command changes nothing.
    drill(&sites, tested, topic);
    sites.ok("route failover --from west --to east");
    assert_eq!(sites.offset(East, tested, topic), Some(100));
}

#[test]
fn a_backup_from_before_a_drill_takes_it_back_and_keeps_the_later_commits_of_the_route() {
    let mut sites = Sites::start();
    let topic = "redrilled-orders";
    let groups @ [tested, _] = ["redrilled-tested", "redrilled-untouched"];
    sites.create_shifted_topic(topic, 1);
    sites.write(West, topic, 100);
    sites.add_route("r", "redrilled", "");
    commit_once_copied(&sites, &groups, topic, 1_030);
    wait_for_state(&sites.fleet, &groups.map(str::to_owned), "synced");
    let backup = sites.fleet.controllers[0].data_dir().with_extension("backup").display().to_string();
    sites.ok(&format!("controller backup {backup}"));
    groups.iter().for_each(|group| sites.set_offset(West, group, topic, 1_050));
    groups.iter().for_each(|group| sites.wait_for_offset(East, group, topic, Some(50)));

    sites.proxy(West).set_down(true);
    sites.fleet.kill_controllers();
    SocketClient::connect(sites.bootstrap(East)).commit_as_consumer(tested, &sites.admin(East).ends(&[topic]));
    let controller = &mut sites.fleet.controllers[0];
    controller.wipe();
    run_cli(&["controller", "restore", "--config", &controller.config(), &backup], &[]).expect(0, &[]);
    sites.fleet.start_controllers();
    sites.expect("route failover --from west --to east", 0, &["so they are set to their last translated offsets"]);
    assert_eq!(offsets_at_east(&sites, groups, topic), [30, 50]);
}

/// An empty value stands for a tombstone.
fn put(sites: &Sites, side: Side, topic: &str, keys: Range<u32>, value: &str) {
    let record = |key| NewRecord {
        value: (!value.is_empty()).then(|| value.into()),
        headers: vec![("by".to_owned(), Some(side.name().into()))],
        ..NewRecord::new(0, format!("key {key}"), "")
    };
    Producer::new(sites.bootstrap(side)).send_all(topic, &Vec::from_iter(keys.map(record)));
}

/// The last record of each key that has a value, without its offset.
fn table(sites: &Sites, side: Side, topic: &str) -> BTreeMap<Option<Vec<u8>>, contents::Record> {
    let records = contents::read(sites.bootstrap(side), topic).into_iter();
    let mut table = BTreeMap::from_iter(records.map(|it| (it.key.clone(), contents::Record { offset: 0, ..it })));
    table.retain(|_, record| record.value.is_some());
    table
}

/// Loses west with 14 stranded records: ten values, two tombstones and two new keys. East then writes six of the keys.
fn lose_west(sites: &mut Sites, topic: &str) {
    sites.fleet.settle("r");
    sites.fleet.worker("w1").stop(TIMEOUT);
    sites.proxy(West).set_down(true);
    put(sites, West, topic, 0..10, "stranded");
    put(sites, West, topic, 10..12, "");
    put(sites, West, topic, 20..22, "stranded");
    sites.ok("route failover --from west --to east");
    put(sites, East, topic, 0..6, "newer");
    sites.fleet.worker("w1").start();
}

fn wait_until_copies_wait(sites: &Sites) {
    let waits = || sites.ok("assignment list --route r-back").contains("recover or dismiss them first");
    wait::until_true("the reverse route waits for the recovery", TIMEOUT, waits);
}

#[scenario]
fn stranded_values_are_kept_until_they_are_recovered_and_a_failback_changes_no_key() {
    let mut sites = Sites::start();
    let [topic, log, group] = ["kept-table", "kept-log", "kept-reader"];
    sites.admin(West).create_topic(topic, 1, &FROZEN);
    sites.create_topic(West, log, 1, 5);
    put(&sites, West, topic, 0..20, "first");
    sites.set_offset(West, group, topic, 20);
    sites.add_route("r", "kept", "");
    lose_west(&mut sites, topic);
    let end_at_west = |sites: &Sites| sites.admin(West).offsets(topic, 0, false).1;

    sites.proxy(West).set_down(false);
    sites.write_and_wait(East, log, 5);
    wait_until_copies_wait(&sites);
    sites.wait_for_finding("stranded-records", &["14 stranded records", "the reverse route waits for them"]);
    let verified = sites.run("verify r-back");
    verified.expect(1, &["route recover r"]);
    assert!(verified.stdout.contains("extra"), "{verified}");
    assert!(!verified.to_string().contains("write a tombstone"), "that would destroy a stranded record: {verified}");
    sites.kill_leader();
    sites.write_and_wait(East, log, 5);
    assert_eq!(end_at_west(&sites), 34, "nothing has replaced a stranded value");
    assert_eq!(sites.json("route recover r --to {topic}.recovered")["recovered_records"], 14);

    // Six copies, and repairs for four values, two deleted keys and two new ones.
    let expected = table(&sites, East, topic);
    wait_for_value("the table at west", &expected, || table(&sites, West, topic));
    sites.fleet.settle("r-back");
    assert_eq!(end_at_west(&sites), 34 + 6 + 8);

    // The repairs are no stranded records, hold no group back, and do not disturb a new owner.
    sites.fleet.worker("w1").kill();
    sites.fleet.worker("w1").start();
    put(&sites, East, topic, 30..33, "later");
    sites.set_offset(East, group, topic, 28);
    sites.wait_for_offset(West, group, topic, Some(50));
    assert_eq!(sites.json("route recover r")["stranded_records"], 0);
    sites.fleet.wait_for_codes(&[]);

    // A forgotten producer stops the copies again. Its repair is then the last record at west.
    put(&sites, West, topic, 30..31, "forgotten");
    wait_until_copies_wait(&sites);
    sites.ok("route recover r --dismiss");
    let expected = table(&sites, East, topic);
    wait_for_value("the table at west", &expected, || table(&sites, West, topic));
    sites.set_offset(East, group, topic, 29);

    sites.ok("route switch --from east --to west --accept repeated-records");
    put(&sites, West, topic, 40..41, "back");
    sites.fleet.settle("r");
    assert_eq!(sites.admin(East).offsets(topic, 0, false).1, 30, "no repair is copied back");
    assert_eq!(table(&sites, West, topic), table(&sites, East, topic));
    assert_eq!(sites.json("verify r")["differences"], serde_json::json!([]));
}

#[scenario(in_ci)]
fn with_identical_offsets_the_keys_of_stranded_records_stop_the_failback() {
    let mut sites = Sites::start();
    let topic = "unmended-table";
    sites.admin(West).create_topic(topic, 1, &FROZEN);
    put(&sites, West, topic, 0..20, "first");
    sites.add_route("r", "unmended", "--offsets identical");
    lose_west(&mut sites, topic);
    sites.proxy(West).set_down(false);
    sites.ok("route recover r --to {topic}.recovered");
    sites.wait_for_finding("stale-keys", &["8 keys"]);
    sites.expect("route switch r-back --accept offsets-differ --dry-run", 4, &["--accept stale-keys"]);
    assert_eq!(sites.admin(West).offsets(topic, 0, false).1, 34 + 6);
    sites.expect("verify r-back", 0, &["no differences except 8 stranded records that only one cluster has"]);
}
