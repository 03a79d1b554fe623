//! A group moves as a whole: over several routes, and with whatever it has read away from its home.

use replisome_tests::groups::FROZEN;
use replisome_tests::sites::Side::{self, East, West};
use replisome_tests::sites::{Sites, wait_for_value};
use scenario::scenario;
use serde_json::json;

use super::{ALL, home, move_exactly};

#[track_caller]
fn assert_nothing_unread(sites: &Sites, side: Side, group: &str, topics: &[&str]) {
    for topic in topics {
        sites.wait_until_copied(topic);
        let end = sites.admin(side).offsets(topic, 0, false).1;
        assert_eq!(sites.offset(side, group, topic), Some(end), "{group} in {topic} at {side}");
    }
}

#[scenario]
fn a_group_of_two_routes_moves_in_each_stage_and_otherwise_with_its_last_topic() {
    let topics @ [first, second] = ["wave1-orders", "wave2-orders"];
    let groups @ [mover, resting] = ["waves-mover", "waves-resting"];
    let sites = Sites::start();
    let read_all = |side, group| topics.map(|topic| sites.consume(side, group, topic, ALL).len());
    for topic in topics {
        sites.create_shifted_topic(topic, 1);
        sites.write(West, topic, 20);
    }
    groups.iter().for_each(|group| assert_eq!(read_all(West, group), [20, 20]));
    sites.add_route("r", "wave1", "--groups waves-.*");
    sites.add_route("q", "wave2", "--groups waves-.*");
    sites.expect(&format!("group move {mover} --to eats"), 2, &["--to eats"]);

    sites.ok("route switch r --rolling");
    move_exactly(&sites, mover, East);
    sites.write_and_wait(East, first, 5);
    sites.write_and_wait(West, second, 6);
    assert_eq!(read_all(East, mover), [5, 6]);
    move_exactly(&sites, mover, West);
    assert_nothing_unread(&sites, West, mover, &topics);
    assert_eq!(sites.json("group list --route r-back"), json!([]));

    let ended = sites.expect("route switch r", 0, &["stays at cluster west", second]);
    assert!(!ended.contains("stay behind"), "{ended}");
    sites.write_and_wait(East, first, 7);
    assert_eq!(read_all(West, mover), [7, 0]);
    assert_eq!(read_all(West, resting), [12, 6]);
    move_exactly(&sites, mover, East);
    sites.wait_for_offset(East, resting, first, Some(32));
    sites.wait_for_no_finding("waves-");

    sites.ok("route switch q");
    wait_for_value("its home in the first wave", &json!("east"), || home(&sites, "r-back", resting));
    groups.iter().for_each(|group| assert_nothing_unread(&sites, East, group, &topics));
}

#[scenario]
fn jobs_that_rest_during_a_cancel_or_the_end_take_their_last_run_along() {
    let topic = "rested-orders";
    let [job, new, both] = ["rested-job", "rested-new", "rested-both"];
    let sites = Sites::start();
    sites.create_shifted_topic(topic, 1);
    sites.write(West, topic, 20);
    [job, both].iter().for_each(|group| sites.set_offset(West, group, topic, 1_008));
    sites.add_route("r", "rested", "");
    sites.ok("route switch r --rolling");
    move_exactly(&sites, job, East);
    assert_eq!(sites.consume(East, new, topic, ALL).len(), 20);
    let new_topic = "rested-retries";
    sites.create_topic(East, new_topic, 1, 10);
    sites.wait_until_copied(new_topic);
    sites.consume(East, new, new_topic, ALL);

    sites.ok("route switch r --cancel");
    assert_nothing_unread(&sites, West, new, &[topic, new_topic]);
    assert_eq!(sites.consume(East, job, topic, ALL).len(), 12);
    sites.fleet.follow_remedy(&format!("group move {job} --route r --to west"));
    assert_nothing_unread(&sites, West, job, &[topic]);

    sites.write_and_wait(West, topic, 30);
    sites.ok("route switch r --rolling");
    let ended = sites.ok("route switch r");
    assert!(!ended.contains("before the route began"), "{ended}");
    assert_eq!(sites.consume(West, job, topic, ALL).len(), 30);
    sites.set_offset(West, both, topic, 1_040);
    sites.set_offset(East, both, topic, 10);
    move_exactly(&sites, job, East);
    assert_nothing_unread(&sites, East, job, &[topic]);
    sites.expect(&format!("group move {job} --to east"), 0, &["already"]);

    let command = format!("group move {both} --to east");
    sites.expect(&command, 4, &["--offsets-from east", "--offsets-from west"]);
    assert_eq!(sites.offset(East, both, topic), Some(10));
    sites.ok(&format!("{command} --offsets-from west"));
    assert_eq!(sites.offset(East, both, topic), Some(40));
    sites.wait_for_no_finding("rested-");
}

#[scenario]
fn groups_keep_their_homes_when_their_topic_joins_a_rolling_switch_from_the_target() {
    let [topic, group, mover] = ["joined-retries", "joined-reader", "joined-mover"];
    let mut sites = Sites::start();
    sites.create_topic(West, "joined-orders", 1, 10);
    sites.add_route("r", "joined", "");
    sites.ok("route switch r --rolling");
    let write_and_read = |count, groups: &[&str]| {
        let written = sites.write(East, topic, count);
        for group in groups {
            let member = sites.start_member(East, group, topic);
            member.wait_for(&written);
            member.stop();
        }
    };
    // While the topic is compacted, only the reverse route has it.
    sites.admin(East).create_topic(topic, 1, &FROZEN);
    write_and_read(6, &[group, mover]);
    sites.wait_until_copied(topic);
    [group, mover].iter().for_each(|group| sites.wait_for_offset(West, group, topic, Some(6)));
    move_exactly(&sites, mover, West);

    for side in Side::BOTH {
        sites.admin(side).replace_topic_configs(topic, &[("cleanup.policy", "delete")]);
    }
    wait_for_value("the homes in the forward route", &json!(["west", "east"]), || {
        sites.json("group list --route r").as_array().unwrap().iter().map(|row| row["home"].clone()).collect()
    });
    write_and_read(4, &[group]);
    sites.wait_for_offset(West, group, topic, Some(10));
    sites.wait_for_no_finding("joined-");

    // It has had no member at its new home yet, and the next leader must leave it there.
    move_exactly(&sites, group, West);
    sites.kill_leader();
    sites.write_and_wait(East, topic, 5);
    assert_eq!(sites.consume(West, group, topic, ALL).len(), 5);
    sites.wait_for_offset(East, group, topic, Some(15));
    assert_eq!([group, mover].map(|group| home(&sites, "r", group)), ["west", "west"]);
}

#[scenario]
fn a_move_is_not_exact_until_each_topic_and_partition_of_the_group_is_copied() {
    let topics @ [copied, late] = ["partly-orders", "partlylate-orders"];
    let group = "partly-reader";
    let sites = Sites::start();
    for topic in topics {
        sites.create_shifted_topic(topic, 1);
        sites.write(West, topic, 30);
        sites.consume(West, group, topic, ALL);
    }
    sites.add_route("r", "partly", "");
    let command = format!("group move {group} --to east");
    sites.expect(&command, 4, &[late, "--accept unread-records"]);
    let moved = sites.json(&format!("{command} --accept unread-records"));
    assert!(moved[0]["exact"] == false && moved[0]["left_out"] == json!([late]), "{moved}");
    assert!(!sites.expect(&command, 0, &[late]).contains("already"));

    sites.ok(&format!("topic add --route r {late}"));
    move_exactly(&sites, group, East);
    assert_nothing_unread(&sites, East, group, &topics);

    sites.ok("route switch r --rolling");
    sites.admin(East).grow_topic(copied, 2);
    sites.write(East, copied, 16);
    assert_eq!(sites.consume(East, group, copied, ALL).len(), 16);
    let back = format!("group move {group} --to west --assume-stopped --dry-run");
    sites.expect(&back, 4, &["partitions that cluster west lacks: partly-orders/1"]);
    sites.admin(West).grow_topic(copied, 2);
    move_exactly(&sites, group, West);
    assert_eq!(sites.admin(West).committed(group, copied)[&1].offset, 8);

    // No inspection has seen this topic yet.
    let new = "partly-retries";
    sites.create_topic(West, new, 1, 6);
    sites.set_offset(West, group, new, 4);
    move_exactly(&sites, group, East);
    assert_eq!(sites.offset(East, group, new), Some(4));
}

#[scenario]
fn a_group_moves_between_two_opposite_routes_with_prefixes() {
    let topic = "prefixed-orders";
    let [at_east, at_west] = ["west.prefixed-orders", "east.prefixed-orders"];
    let group = "prefixed-reader";
    let sites = Sites::start();
    sites.create_shifted_topic(topic, 1);
    sites.write(West, topic, 30);
    sites.create_topic(East, topic, 1, 25);
    sites.admin(East).delete_records(topic, 0, 5);
    sites.add_route("r", "prefixed", "--rename west.{topic}");
    sites.ok(&format!("route add q --source east --target west --include {topic} --rename east.{{topic}} --no-groups"));
    sites.ok("route wait q");
    sites.set_offset(West, group, topic, 1_020);
    sites.set_offset(West, group, at_west, 10);
    sites.expect(&format!("group move {group} --to east"), 4, &["route update q --groups"]);

    sites.ok(&format!("route update q --groups {group}"));
    move_exactly(&sites, group, East);
    assert_eq!([at_east, topic].map(|topic| sites.offset(East, group, topic)), [Some(20), Some(15)]);
    sites.set_offset(East, group, at_east, 30);
    sites.set_offset(East, group, topic, 25);
    move_exactly(&sites, group, West);
    assert_eq!([topic, at_west].map(|topic| sites.offset(West, group, topic)), [Some(1_030), Some(20)]);
    sites.wait_for_no_finding(group);
}
