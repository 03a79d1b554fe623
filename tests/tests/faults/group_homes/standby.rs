//! Commits away from a group's home, and resets and deletions at home.

use std::time::Duration;

use replisome_tests::sites::Side::{self, East, West};
use replisome_tests::sites::{Sites, wait_for_value};
use replisome_tests::{kafka_tools, wait};
use scenario::scenario;
use serde_json::json;

use super::{ALL, home};

/// A route for a shifted topic `PREFIX-orders` of 200 records, of which each group has read 100.
pub(super) fn synced(prefix: &str, groups: &[&str]) -> Sites {
    let topic = &format!("{prefix}-orders");
    let sites = Sites::start();
    sites.create_shifted_topic(topic, 1);
    sites.write(West, topic, 200);
    groups.iter().for_each(|group| sites.set_offset(West, group, topic, 1_100));
    sites.add_route("r", prefix, "");
    groups.iter().for_each(|group| sites.wait_for_offset(East, group, topic, Some(100)));
    sites
}

/// At west and at east.
fn offsets(sites: &Sites, group: &str, topic: &str) -> [i64; 2] {
    Side::BOTH.map(|side| sites.offset(side, group, topic).expect("a committed offset"))
}

#[scenario]
fn commits_at_the_standby_move_no_group_until_an_operator_chooses() {
    let topic = "tried-orders";
    let groups @ [started, split, tested] = ["tried-started", "tried-split", "tried-tested"];
    let sites = synced("tried", &groups);

    let member = sites.start_member(East, started, topic);
    sites.wait_for_offset(East, started, topic, Some(200));
    let advice = format!("group move {started} --route r --to east");
    sites.wait_for_finding(started, &["groups-diverged", &advice]);
    assert_eq!(offsets(&sites, started, topic), [1_100, 200]);
    sites.expect(&advice, 4, &["pass up to 100 records", "--offsets-from east"]);
    sites.ok(&format!("{advice} --offsets-from east"));
    sites.wait_for_offset(West, started, topic, Some(1_200));
    assert_eq!(member.stop().ids.len(), 100);

    // A tester reads with one production group, and resets another. Production continues.
    sites.set_offset(East, split, topic, 160);
    sites.set_offset(East, tested, topic, 0);
    for group in [split, tested] {
        sites.wait_for_finding(group, &["groups-diverged", "group move"]);
        sites.set_offset(West, group, topic, 1_135);
    }
    let move_split = format!("group move {split} --route r --to east");
    sites.expect(&move_split, 4, &["1135 at west", "160 at east", "--offsets-from"]);
    assert_eq!(offsets(&sites, split, topic), [1_135, 160]);
    sites.ok(&format!("{move_split} --offsets-from east"));
    assert_eq!(offsets(&sites, split, topic), [1_160, 160]);
    let repair = format!("group move {tested} --route r --to west --offsets-from west");
    sites.ok(&format!("{repair} --dry-run"));
    assert_eq!(offsets(&sites, tested, topic), [1_135, 0]);
    sites.fleet.follow_remedy(&repair);
    assert_eq!(offsets(&sites, tested, topic), [1_135, 135]);
    assert_eq!(home(&sites, "r", tested), "west");
    sites.wait_for_no_finding("tried-");

    // The tester's records reach no consumer at west, and hold the group back at east until they are given up.
    sites.write(East, topic, 5);
    sites.write_and_wait(West, topic, 10);
    assert_eq!(sites.consume(West, tested, topic, ALL).len(), 75);
    sites.wait_for_finding(tested, &["groups-held"]);
    sites.wait_for_offset(East, tested, topic, Some(200));
    sites.fleet.follow_remedy(&format!("{repair} --accept unread-records"));
    assert_eq!(offsets(&sites, tested, topic), [1_210, 215]);
    sites.wait_for_no_finding(tested);
}

#[scenario]
fn resets_and_deletions_follow_only_while_the_commit_at_the_standby_is_known() {
    let topic = "replayed-orders";
    let groups @ [reset, deleted, late_reset, late_deleted] =
        ["replayed-reset", "replayed-deleted", "replayed-late-reset", "replayed-late-deleted"];
    let mut sites = synced("replayed", &groups);
    sites.set_offset(West, reset, topic, 1_020);
    sites.admin(West).delete_group(deleted);
    sites.wait_for_offset(East, reset, topic, Some(20));
    sites.wait_for_offset(East, deleted, topic, None);
    sites.wait_for_no_finding("replayed-");

    // To the next leader, these look like groups that were started at east.
    sites.fleet.kill_controllers();
    sites.set_offset(West, late_reset, topic, 1_020);
    sites.admin(West).delete_group(late_deleted);
    sites.fleet.start_controllers();
    for (group, repaired) in [(late_reset, Some(20)), (late_deleted, None)] {
        let repair = format!("group move {group} --route r --to west --offsets-from west");
        sites.wait_for_finding(group, &[&repair]);
        assert_eq!(sites.offset(East, group, topic), Some(100), "{group}");
        sites.ok(&repair);
        assert_eq!(sites.offset(East, group, topic), repaired, "{group}");
    }
    sites.wait_for_no_finding("replayed-");
}

#[test]
fn a_new_leader_trusts_no_commit_of_a_tester_and_no_deletion_of_an_idle_group() {
    let topic = "elected-orders";
    let groups @ [tested, idle] = ["elected-tested", "elected-idle"];
    let mut sites = synced("elected", &groups);
    sites.consume(West, tested, topic, ALL);
    sites.wait_for_offset(East, tested, topic, Some(200));

    // The checkpoint with this offset also stores the offset of the first copy.
    wait_for_value("the noted offset", &json!(1_200), || sites.json("assignment list")[0]["noted_offset"].take());

    // The tester reads only records that no route copies, so its offset translates back to the one at west.
    sites.fleet.kill_controllers();
    sites.write(East, topic, 5);
    let options = ["--bootstrap-server", sites.bootstrap(East), "--topic", topic, "--group", tested];
    kafka_tools::run(
        "org.apache.kafka.tools.consumer.ConsoleConsumer",
        &[&options[..], &["--max-messages", "5"]].concat(),
    );
    assert_eq!(offsets(&sites, tested, topic), [1_200, 205]);
    sites.fleet.start_controllers();
    sites.wait_for_finding(tested, &["groups-diverged"]);
    sites.ok(&format!("group move {tested} --route r --to west --offsets-from west"));
    assert_eq!(offsets(&sites, tested, topic), [1_200, 200]);

    // This leader has never seen the group in use, so its offsets may have expired.
    sites.admin(West).delete_group(idle);
    sites.wait_for_finding(idle, &["groups-only-at-standby"]);
    wait::pass(Duration::from_secs(7));
    assert_eq!(sites.offset(East, idle, topic), Some(100), "a deletion follows after 3 s and a sync");
}
