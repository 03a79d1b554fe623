//! A partition without a committed offset continues after the copies that its target already has.

use replisome_tests::compare::assert_equal;
use replisome_tests::contents;
use replisome_tests::fleet::TIMEOUT;
use replisome_tests::groups::{FROZEN, records, wait_for_offsets, write_ledger};
use replisome_tests::load::{fill, millis_ago};
use replisome_tests::mirror::Mirror;
use replisome_tests::produce::{NewRecord, Producer};
use replisome_tests::sites::Side::{self, East, West};
use replisome_tests::sites::{Client, Sites};
use replisome_tests::wait;
use scenario::scenario;

const WEST_TO_EAST: &str = "--source west --target east";

fn remove(sites: &Sites, route: &str, source: Side) {
    let group = sites.json(&format!("route describe {route}"))["group"].as_str().expect("a group").to_owned();
    sites.ok(&format!("route remove {route}"));
    wait::until_true("its offsets are deleted", TIMEOUT, || !sites.admin(source).groups().contains(&group));
}

fn assert_same_records(sites: &Sites, topic: &str) {
    assert_equal(&contents::read(sites.bootstrap(West), topic), &contents::read(sites.bootstrap(East), topic));
}

fn target_end(sites: &Sites, topic: &str) -> i64 {
    sites.admin(East).offsets(topic, 0, false).1
}

/// Records that have the same timestamps in each cluster.
fn timed(what: &str, count: usize) -> Vec<NewRecord> {
    let timestamps = millis_ago(TIMEOUT)..;
    records(what, count)
        .into_iter()
        .zip(timestamps)
        .map(|(record, ms)| NewRecord { timestamp: Some(ms), ..record })
        .collect()
}

fn create_both(sites: &Sites, topic: &str, source: &[NewRecord], target: &[NewRecord]) {
    for (side, records) in [(West, source), (East, target)] {
        sites.admin(side).create_topic(topic, 1, &[]);
        Producer::new(sites.bootstrap(side)).send_all(topic, records);
    }
}

#[scenario(in_ci)]
fn a_renamed_route_and_a_new_fleet_continue_and_translate_groups_across_the_seam() {
    let topics @ [plain, ledger] = ["seam-plain", "seam-ledger"];
    let mut sites = Sites::start();
    let west = sites.bootstrap(West).to_owned();
    let write = || {
        fill(&west, plain, 1, 500, 0);
        write_ledger(&west, ledger, 2);
    };
    sites.create_shifted_topic(plain, 1);
    sites.admin(West).create_topic(ledger, 1, &[]);
    write();
    sites.add_route("old", "seam", "");
    remove(&sites, "old", West);
    write();
    let route = format!("renamed {WEST_TO_EAST} --include seam-.*");
    let plan = sites.json(&format!("route plan {route}")).to_string();
    assert!(plan.contains("continues after 500 records") && plan.contains("continues after 14 records"), "{plan}");
    sites.ok(&format!("route add {route}"));
    sites.ok("route wait renamed");
    sites.fleet.worker("w1").kill();
    drop(sites);

    write();
    let sites = Sites::start();
    let groups = ["seam-before", "seam-at", "seam-after"].map(String::from);
    for (group, [in_plain, in_ledger]) in groups.iter().zip([[1_007, 6], [2_000, 48], [2_300, 61]]) {
        sites.set_offset(West, group, plain, in_plain);
        sites.set_offset(West, group, ledger, in_ledger);
    }
    sites.add_route("r", "seam", "");
    for topic in topics {
        assert_same_records(&sites, topic);
    }
    wait_for_offsets(&sites.fleet, Side::BOTH.map(|side| sites.bootstrap(side)), &topics, &groups);
    sites.fleet.wait_for_codes(&[]);
    assert_eq!(sites.json("verify --route r")["equal"], 1_542);
}

#[scenario]
fn a_topic_moves_to_another_route_and_back() {
    let topic = "resplit-orders";
    let sites = Sites::start();
    sites.create_topic(West, topic, 2, 20);
    sites.add_route("r", "resplit", "");
    let producer = sites.start_producer(West, topic, Client::Idempotent);
    sites.ok(&format!("route update r --exclude {topic}"));
    sites.ok(&format!("route add q {WEST_TO_EAST} --include {topic}"));
    sites.fleet.wait_for_table("the new route copies", TIMEOUT, |table| table.of_route("q").is_copying(2));
    sites.write_and_wait(West, topic, 20);
    sites.ok("route remove q");
    sites.ok("route update r --no-exclude");
    sites.fleet.wait_for_table("the first route copies", TIMEOUT, |table| table.of_route("r").is_copying(2));
    drop(producer);
    sites.assert_each_once(topic, &[West]);
}

#[scenario]
fn a_switch_waits_for_a_further_topic_whose_target_has_copies() {
    let topic = "joining-later";
    let sites = Sites::start();
    sites.create_topic(West, "joining-first", 1, 0);
    sites.add_route("r", "joining", &format!("--exclude {topic}"));
    let all = timed("order", 100);
    create_both(&sites, topic, &all, &all[..60]);
    let late = sites.json(&format!("route plan q {WEST_TO_EAST} --include {topic} --start latest")).to_string();
    assert!(late.contains("has a late start, so it does not continue after the copies"), "{late}");
    sites.ok("route update r --no-exclude");
    sites.ok("route switch r");
    assert_same_records(&sites, topic);
}

#[scenario]
fn a_renamed_route_into_an_aggregate_continues_although_other_records_bury_its_copies() {
    let topic = "outnumbered-orders";
    let sites = Sites::start();
    sites.create_topic(West, topic, 1, 200);
    sites.add_route("old", "outnumbered", "");
    fill(sites.bootstrap(East), topic, 1, 70_000, 0);
    remove(&sites, "old", West);
    sites.write(West, topic, 10);
    sites.ok(&format!("route add renamed {WEST_TO_EAST} --include {topic}"));
    sites.fleet.wait_for_topic("renamed", topic, "waiting", Some("not-admitted"));
    sites.ok(&format!("topic resume --route renamed {topic} --continue"));
    sites.fleet.wait_for_topic("renamed", topic, "replicating", None);
    sites.ok("route wait renamed");
    assert_eq!(target_end(&sites, topic), 70_210);
}

#[scenario]
fn a_new_fleet_with_the_group_id_of_a_lost_one_continues_beyond_its_last_commit() {
    let topic = "regranted-orders";
    let group = "regranted-copier";
    let mut lost = Sites::start();
    lost.create_topic(West, topic, 1, 20);
    lost.add_route("r", "regranted", &format!("--group-id {group}"));
    let earlier = lost.admin(West).committed(group, topic).remove(&0).unwrap();
    lost.write_and_wait(West, topic, 20);
    lost.fleet.worker("w1").kill();
    lost.fleet.kill_controllers();
    // The fleet was lost before its next commit.
    lost.admin(West).commit(group, topic, 0, earlier.offset, &earlier.metadata);

    let sites = Sites::start();
    sites.add_route("r", "regranted", &format!("--group-id {group} --continue"));
    assert_same_records(&sites, topic);
}

#[scenario]
fn an_ambiguous_end_waits_for_a_choice_and_other_targets_do_not() {
    let sites = Sites::start();
    let all = timed("order", 100);
    let every_second = Vec::from_iter(all[..80].iter().step_by(2).cloned());
    create_both(&sites, "unsure-equal", &vec![all[0].clone(); 100], &vec![all[0].clone(); 60]);
    create_both(&sites, "unsure-partitioner", &all, &every_second);
    create_both(&sites, "unsure-late", &all, &all[30..80]);
    create_both(&sites, "unsure-aggregate", &all, &timed("of another region", 50));
    create_both(&sites, "second-copy", &all, &all);
    sites.admin(West).create_topic("unsure-stamped", 1, &[]);
    sites.admin(East).create_topic("unsure-stamped", 1, &[("message.timestamp.type", "LogAppendTime")]);
    for (side, count) in [(West, 100), (East, 70)] {
        Producer::new(sites.bootstrap(side)).send_all("unsure-stamped", &all[..count]);
    }
    let route = format!("r {WEST_TO_EAST} --include unsure-.*");
    let plan = sites.json(&format!("route plan {route}")).to_string();
    for text in ["is ambiguous in target partition unsure-equal/0", "at its offset 30", "records that are no copies"] {
        assert!(plan.contains(text), "{text}: {plan}");
    }
    sites.ok(&format!("route add {route}"));
    sites.ok(&format!("route add again {WEST_TO_EAST} --include second-copy --existing-copies copy-again"));
    for (topic, records) in [("unsure-equal", 60), ("unsure-partitioner", 40), ("unsure-stamped", 70)] {
        let reason = sites.fleet.wait_for_topic("r", topic, "waiting", None)["reason"].to_string();
        assert!(reason.contains("--continue") && reason.contains("--from-start"), "{reason}");
        assert_eq!(target_end(&sites, topic), records);
    }
    for (topic, cause) in [("unsure-late", "incomplete-copies"), ("unsure-aggregate", "foreign-records")] {
        sites.fleet.wait_for_topic("r", topic, "waiting", Some("not-admitted"));
        sites.ok(&format!("topic resume --route r --cause {cause} --continue"));
        sites.fleet.wait_for_topic("r", topic, "replicating", None);
    }
    sites.wait_for_finding("unsure-late", &["begin later than the source"]);
    sites.ok("topic resume --route r unsure-partitioner --from-start");
    sites.fleet.wait_for_topic("r", "unsure-partitioner", "replicating", None);
    sites.ok("topic resume --route r --cause ambiguous-copies --continue");
    sites.fleet.wait_until_copying(6);
    sites.ok("route wait r");
    sites.ok("route wait again");
    let topics =
        ["unsure-equal", "unsure-stamped", "unsure-partitioner", "unsure-late", "unsure-aggregate", "second-copy"];
    assert_eq!(topics.map(|topic| target_end(&sites, topic)), [100, 100, 140, 70, 150, 200]);
    sites.expect("route switch r", 4, &["unsure-late", "--accept copies-incomplete"]);
}

#[test]
fn a_route_waits_for_a_running_mirror_and_a_mirror_continues_after_the_route() {
    let [topic, quiet] = ["handed-orders", "handed-quiet"];
    let sites = Sites::start();
    sites.create_topic(West, topic, 2, 20);
    sites.create_topic(West, quiet, 1, 20);
    let mirror = |group| Mirror::new(sites.bootstrap(West), sites.bootstrap(East), group, "handed-.*");
    let first = mirror("first-handed");
    let running = first.start();
    let producer = sites.start_producer(West, topic, Client::Idempotent);
    sites.wait_until_copied(topic);
    sites.wait_until_copied(quiet);
    sites.ok(&format!("route add r {WEST_TO_EAST} --include handed-.*"));
    sites.wait_for_finding(&format!("r:{topic}"), &["still copies it"]);
    let reason = sites.fleet.wait_for_topic("r", quiet, "waiting", None)["reason"].to_string();
    assert!(reason.contains("probably this one too"), "{reason}");
    sites.write_and_wait(West, quiet, 10);
    drop(running);
    drop(producer);
    sites.fleet.wait_until_copying(3);
    sites.assert_each_once(topic, &[West]);
    sites.assert_each_once(quiet, &[West]);

    remove(&sites, "r", West);
    sites.write(West, topic, 20);
    mirror("second-handed").run_until_end(TIMEOUT);
    assert_same_records(&sites, topic);
}

#[scenario]
fn identical_offsets_continue_after_copies_with_other_offsets() {
    let topic = "unshifted-orders";
    let group = "unshifted-billing";
    let sites = Sites::start();
    sites.create_shifted_topic(topic, 1);
    sites.write(West, topic, 20);
    sites.add_route("old", "unshifted", "");
    remove(&sites, "old", West);
    sites.set_offset(West, group, topic, 1_005);
    sites.add_route("r", "unshifted", "--offsets identical");
    sites.assert_each_once(topic, &[West]);
    sites.wait_for_offset(East, group, topic, Some(5));
}

#[scenario]
fn identical_offsets_do_not_continue_after_copies_that_lack_earlier_keys() {
    let topic = "keyless-table";
    let sites = Sites::start();
    sites.admin(West).create_topic(topic, 1, &FROZEN);
    let earlier = sites.write(West, topic, 5);
    sites.add_route("old", "keyless", "--offsets identical --start latest");
    let later = sites.write_and_wait(West, topic, 3);
    remove(&sites, "old", West);
    let route = format!("r {WEST_TO_EAST} --include keyless-.* --offsets identical");
    let plan = sites.json(&format!("route plan {route}")).to_string();
    assert!(plan.contains("continues after 3 records that the target already has, unless a worker finds"), "{plan}");
    sites.ok(&format!("route add {route}"));
    sites.ok("route wait r");
    assert_eq!(sites.ids(East, topic), [later.clone(), earlier, later].concat());
    sites.wait_for_finding("are not identical", &[topic]);
    wait::until_true("an event reports the repeats", TIMEOUT, || {
        sites.ok("event list --route r").contains("can be there twice")
    });
}

#[scenario]
fn a_reverse_route_whose_offsets_are_gone_returns_no_copy() {
    let sites = Sites::start();
    let engines = ["batches", "records"];
    for engine in engines {
        sites.create_topic(West, &format!("lapsed-{engine}"), 2, 100);
        sites.ok(&format!("route add {engine} {WEST_TO_EAST} --include lapsed-{engine} --engine {engine}"));
        sites.ok(&format!("route wait {engine}"));
    }
    sites.proxy(West).set_down(true);
    sites.ok("route switch --from west --to east --now");
    for engine in engines {
        sites.write(East, &format!("lapsed-{engine}"), 30);
        // An expiry deletes the group in the same way.
        sites.admin(East).delete_group(sites.json(&format!("route describe {engine}-back"))["group"].as_str().unwrap());
    }
    sites.proxy(West).set_down(false);
    for engine in engines {
        sites.assert_each_once(&format!("lapsed-{engine}"), &[East]);
    }
}

#[scenario]
fn a_route_that_is_added_again_after_a_rolling_switch_returns_no_copy() {
    let topic = "rerolled-orders";
    let sites = Sites::start();
    sites.create_topic(West, topic, 2, 20);
    sites.add_route("r", "rerolled", "");
    sites.ok("route switch r --rolling");
    // The last records get different orders in the two clusters.
    for side in Side::BOTH {
        sites.proxy(side).hold_writes(true);
    }
    for side in Side::BOTH {
        sites.write(side, topic, 400);
    }
    for side in Side::BOTH {
        sites.proxy(side).hold_writes(false);
    }
    sites.wait_until_copied(topic);
    sites.ok("route switch r");
    remove(&sites, "r-back", East);
    sites.write(East, topic, 20);
    sites.ok(&format!("route add standby --source east --target west --include {topic}"));
    sites.assert_each_once(topic, &[East]);
}

#[scenario]
fn a_group_skips_no_copies_that_have_a_further_header() {
    let sites = Sites::start();
    let all = timed("order", 110);
    let stamp = |record: &NewRecord| NewRecord { headers: vec![("via".to_owned(), None)], ..record.clone() };
    let copies = Vec::from_iter(all[..100].iter().map(stamp));
    for (route, flags) in [("headed", ""), ("inherited", "--group-id earlier-copier --take-over-group earlier-copier")]
    {
        let [topic, group, new_group] = ["orders", "billing", "audit"].map(|name| format!("{route}-{name}"));
        create_both(&sites, &topic, &all, &copies);
        for (side, group, offset) in [(West, &group, 80), (East, &group, 80), (West, &new_group, 30)] {
            sites.set_offset(side, group, &topic, offset);
        }
        if !flags.is_empty() {
            sites.set_offset(West, "earlier-copier", &topic, 100);
        }
        sites.ok(&format!("route add {route} {WEST_TO_EAST} --include {topic} --groups {route}-.* {flags}"));
        if flags.is_empty() {
            sites.fleet.wait_for_topic(route, &topic, "waiting", None);
            sites.ok(&format!("topic resume --route {route} {topic} --continue"));
        }
        wait::until_true("the new records are copied", TIMEOUT, || target_end(&sites, &topic) == 110);
        sites.wait_for_offset(East, &new_group, &topic, Some(30));
        if flags.is_empty() {
            let report = sites.expect(&format!("verify --route {route} -o json"), 1, &[]).json();
            assert_eq!(report["differences"][0]["kind"], "changed", "{report}");
        }
        sites.ok(&format!("route failover {route}"));
        assert_eq!(sites.offset(East, &group, &topic), Some(80), "{route}");
    }
}
