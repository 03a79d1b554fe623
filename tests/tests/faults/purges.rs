//! The source deletes its first records: groups, `--on-purge`, and partitions that are out of range.

use std::time::{Duration, SystemTime, UNIX_EPOCH};

use replisome_tests::admin::Admin;
use replisome_tests::compare::assert_equal;
use replisome_tests::fleet::{Fleet, TIMEOUT};
use replisome_tests::groups::{next_record, records, wait_for_state, write_ledger};
use replisome_tests::kafka_cluster::{KafkaCluster, Options, shared};
use replisome_tests::produce::{NewRecord, Producer};
use replisome_tests::sites::Side::{East, West};
use replisome_tests::sites::Sites;
use replisome_tests::{contents, load, wait};
use scenario::scenario;

const FOR_EVER: &[(&str, &str)] = &[("retention.ms", "-1")];

#[track_caller]
fn wait_for_log(admin: &Admin, topic: &str, expected: (i64, i64)) {
    wait::until_or_none(TIMEOUT, || (admin.offsets(topic, 0, false) == expected).then_some(()));
    assert_eq!(admin.offsets(topic, 0, false), expected, "{topic}");
}

#[scenario(in_ci)]
fn groups_skip_purged_records_and_the_target_deletes_only_their_copies() {
    let (west, east) = shared();
    let source = Admin::new(west.bootstrap());
    let target = Admin::new(east.bootstrap());
    let producer = Producer::new(west.bootstrap());
    let topics @ [plain, ledger, mixed, gap] = ["purged-plain", "purged-repartition", "purged-mixed", "purged-gap"];
    for topic in topics {
        source.create_topic(topic, 1, FOR_EVER);
        producer.send_all(topic, &records("bad", 100));
    }
    write_ledger(west.bootstrap(), ledger, 3);
    let groups = ["purged-stopped", "purged-moved"].map(str::to_owned);
    let [stopped, moved] = &groups;
    groups.iter().for_each(|group| source.commit(group, plain, 0, 60, ""));
    let fleet = Fleet::start(1, 1);
    fleet.add_route("purged", west, east, &["--include", "purged-.*", "--groups", "purged-.*"]);
    fleet.wait_until_caught_up(west.bootstrap(), &topics);
    wait_for_state(&fleet, &groups, "synced");
    fleet.wait_for_codes(&[]);

    target.commit(moved, plain, 0, 70, "");
    Producer::new(east.bootstrap()).send_all(mixed, &records("foreign", 3));
    producer.send_all(mixed, &records("bad too", 20));
    producer.send_all(plain, &records("good", 5));
    fleet.wait_until_caught_up(west.bootstrap(), &topics);
    for (topic, before) in [(plain, 100), (ledger, 117), (mixed, 110)] {
        source.delete_records(topic, 0, before);
    }
    wait::until_true("the group gets 5 records", TIMEOUT, || target.committed(stopped, plain)[&0].offset == 100);
    wait_for_state(&fleet, &groups[1..], "in-use");
    assert_eq!(target.committed(moved, plain)[&0].offset, 70, "it reads at the target");
    assert_eq!(target.committed(stopped, plain)[&0].metadata, "replisome: purged before 100");
    let group = fleet.json(&["group", "describe", "--route", "purged", moved]);
    assert!(group["trouble"].to_string().contains("the source has purged"), "{group:#}");

    let resume = ["topic", "resume", "--route", "purged", gap];
    fleet.cli(&[&resume[..], &["--skip-deleted"]].concat()).expect(4, &["no selected partition"]);
    let purge_uncopied = |before| {
        fleet.ok(&["topic", "pause", "--route", "purged", gap]);
        fleet.wait_for_table("it is released", TIMEOUT, |table| table.rows[&(gap.to_owned(), 0)].state == "paused");
        producer.send_all(gap, &records(&format!("around {before}"), 50));
        source.delete_records(gap, 0, before);
        fleet.ok(&resume);
        fleet.wait_for_topic("purged", gap, "replicating", Some("out-of-range"));
    };
    purge_uncopied(130);
    let plan = fleet.json(&["route", "plan", "purged"]).to_string();
    assert!(!plan.contains("old-records"), "purged records are not old: {plan}");
    let to_offset = |offset| fleet.cli(&[&resume[..], &["--partition", "0", "--to-offset", offset]].concat());
    to_offset("129").expect(2, &["--to-offset 129", "from 130 to 150"]);
    to_offset("140").expect(0, &[]);
    wait_for_log(&target, gap, (0, 110));
    purge_uncopied(180);
    fleet.follow_remedy("topic resume --route purged purged-gap --skip-deleted");
    wait_for_log(&target, gap, (0, 130));

    assert_eq!(target.offsets(plain, 0, false), (0, 105), "by default, the target keeps everything");
    fleet.follow_remedy("route update purged --on-purge delete");
    wait_for_log(&target, plain, (100, 105));
    wait_for_log(&target, gap, (110, 130));
    wait_for_log(&target, mixed, (100, 123));
    let kept = contents::read(west.bootstrap(), ledger);
    let end = target.offsets(ledger, 0, false).1;
    wait_for_log(&target, ledger, (end - kept.len() as i64, end));
    assert_equal(&kept, &contents::read(east.bootstrap(), ledger));
    let is_blocked = || fleet.json(&["status"])["problems"].to_string().contains("the record at offset 100 precedes");
    wait::until_true("the foreign record is reported", TIMEOUT, is_blocked);
    target.delete_records(mixed, 0, 103);
    wait_for_log(&target, mixed, (113, 123));
    wait::until_true("the report ends", TIMEOUT, || !is_blocked());
}

#[scenario]
fn a_streams_application_purges_uncopied_records_and_moves_there_and_back() {
    let (west, east) = shared();
    let group = "regrouped";
    let topics @ [input, state, drained, behind] =
        ["regrouped-input", "regrouped-sum-changelog", "regrouped-a-repartition", "regrouped-b-repartition"];
    for topic in topics {
        let configs = if topic == state { &[("cleanup.policy", "compact")] } else { FOR_EVER };
        Admin::new(west.bootstrap()).create_topic(topic, 1, configs);
        load::fill(west.bootstrap(), topic, 1, 10, 10);
    }
    Admin::new(west.bootstrap()).commit(group, input, 0, 10, "");
    let fleet = Fleet::start(1, 1);
    fleet.add_route("r", west, east, &["--include", "regrouped-.*", "--groups", group]);
    fleet.ok(&["route", "wait", "r"]);
    fleet.ok(&["route", "switch", "r", "--rolling"]);
    let assert_healthy = |route: &str| {
        fleet.settle(route);
        fleet.wait_for_codes(&[]);
        let report = fleet.json(&["verify", "--route", "r"]);
        assert!(report["equal_keys"] == 10 && report["skipped"] == 0 && report["deleted"] == 0, "{report}");
    };
    for (route, from, to, name) in [("r", west, east, "east"), ("r-back", east, west, "west")] {
        let admin = Admin::new(from.bootstrap());
        let producer = Producer::transactional(from.bootstrap(), group);
        for topic in [drained, behind] {
            fleet.ok(&["topic", "pause", "--route", route, topic]);
        }
        fleet.wait_for_table("they are released", TIMEOUT, |table| {
            let row = |topic: &str| table.rows.in_route(route, &(topic.to_owned(), 0));
            [drained, behind].into_iter().all(|topic| row(topic).is_some_and(|row| row.state == "paused"))
        });
        for (topic, unread) in [(drained, 0), (behind, 6)] {
            let end = admin.offsets(topic, 0, false).1 + 21;
            producer.begin();
            producer.send_all(topic, &records(route, 20));
            producer.commit();
            wait::until_true("the marker is written", TIMEOUT, || admin.offsets(topic, 0, false).1 == end);
            admin.commit(group, topic, 0, end - unread, "");
            admin.delete_records(topic, 0, end - unread);
        }
        for topic in [drained, behind] {
            fleet.ok(&["topic", "resume", "--route", route, topic]);
        }
        assert_healthy(route);

        let moved = fleet.cli(&["group", "move", group, "--route", route, "--to", name]);
        moved.expect(0, &[]);
        let text = moved.to_string();
        assert!(text.contains("are exact") && !text.contains("skip"), "{text}");
        for topic in [drained, behind] {
            let [at_home, after_move] = [from, to].map(|cluster| {
                let offset = Admin::new(cluster.bootstrap()).committed(group, topic)[&0].offset;
                next_record(&contents::read(cluster.bootstrap(), topic), offset)
            });
            assert_eq!(at_home, after_move, "{topic}");
        }
        let switched = fleet.cli(&["route", "switch", route, "--topic", state, "--topic", drained, "--topic", behind]);
        switched.expect(0, &[]);
        assert!(!switched.to_string().contains("purges"), "{switched}");
        assert_eq!(fleet.json(&["verify", "--route", route])["equal_keys"], 10);
    }
    assert_healthy("r");

    // After the end of the rolling switch, the application purges the copies.
    fleet.ok(&["route", "switch", "r"]);
    let at_east = Admin::new(east.bootstrap());
    let end = at_east.offsets(behind, 0, false).1;
    at_east.commit(group, behind, 0, end, "");
    at_east.delete_records(behind, 0, end);
    assert_healthy("r-back");
    load::fill(west.bootstrap(), state, 1, 1, 10);
    let verified = fleet.cli(&["verify", "--route", "r", "--topic", state, "-o", "json"]);
    verified.expect(1, &["differ in 1 place"]);
    assert_eq!(verified.json()["differences"][0]["at_source"], true, "{verified}");
}

#[scenario]
fn a_reverse_route_deletes_only_originals_whose_copies_were_purged() {
    let (west, east) = shared();
    let at_west = Admin::new(west.bootstrap());
    let at_east = Admin::new(east.bootstrap());
    let topics @ [whole, late] = ["repurged-whole", "repurged-late"];
    let producer = Producer::new(west.bootstrap());
    for topic in topics {
        at_west.create_topic(topic, 1, FOR_EVER);
        producer.send_all(topic, &records("first", 50));
    }
    at_west.delete_records(whole, 0, 10);
    let fleet = Fleet::start(1, 1);
    fleet.add_route("repurged", west, east, &["--include", whole, "--on-purge", "delete"]);
    fleet.ok(&["topic", "add", "--route", "repurged", late, "--start", "latest"]);
    fleet.wait_until_copying(2);
    topics.iter().for_each(|topic| producer.send_all(topic, &records("second", 50)));
    fleet.ok(&["route", "switch", "repurged"]);
    assert_eq!(fleet.json(&["route", "describe", "repurged-back"])["on_purge"], "keep");
    fleet.ok(&["route", "update", "repurged-back", "--on-purge", "delete"]);

    let producer = Producer::new(east.bootstrap());
    topics.iter().for_each(|topic| producer.send_all(topic, &records("third", 20)));
    wait_for_log(&at_west, late, (0, 120));
    at_east.delete_records(late, 0, 60);
    at_east.delete_records(whole, 0, 25);
    wait_for_log(&at_west, whole, (35, 120));
    at_east.delete_records(whole, 0, 95);
    wait_for_log(&at_west, whole, (105, 120));
    fleet.wait_for_codes(&["purge-blocked"]);
    assert_eq!(at_west.offsets(late, 0, false), (0, 120), "its first records were never copied");
    fleet.ok(&["verify", "--route", "repurged-back", "--topic", whole]);

    fleet.ok(&["route", "pause", "repurged-back"]);
    fleet.wait_for_table("it is released", TIMEOUT, |table| {
        table.rows.in_route("repurged-back", &(whole.to_owned(), 0)).is_some_and(|row| row.state == "paused")
    });
    producer.send_all(whole, &records("not copied back yet", 7));
    assert_eq!(fleet.json(&["verify", "--route", "repurged", "--topic", whole])["lag"], 7);
}

#[scenario]
fn identical_offsets_follow_a_purge_past_markers() {
    let (west, east) = shared();
    let source = Admin::new(west.bootstrap());
    let topic = "cleared-identical";
    source.create_topic(topic, 1, FOR_EVER);
    write_ledger(west.bootstrap(), topic, 3);
    let fleet = Fleet::start(1, 1);
    fleet.add_route("cleared", west, east, &["--include", topic, "--offsets", "identical", "--on-purge", "delete"]);
    fleet.wait_until_caught_up(west.bootstrap(), &[topic]);
    source.delete_records(topic, 0, source.offsets(topic, 0, false).1);
    wait_for_log(&Admin::new(east.bootstrap()), topic, source.offsets(topic, 0, false));
    Producer::new(west.bootstrap()).send_all(topic, &records("later", 5));
    fleet.wait_until_caught_up(west.bootstrap(), &[topic]);
    fleet.ok(&["verify", "--route", "cleared"]);
    fleet.wait_for_codes(&[]);
}

#[test]
fn purges_and_groups_do_not_follow_the_offsets_of_lost_copies() {
    let west = shared().0;
    let east = KafkaCluster::start("relocated", Options::default());
    let source = Admin::new(west.bootstrap());
    let producer = Producer::new(west.bootstrap());
    let topics @ [lost, intact] = ["relocated-lost", "relocated-intact"];
    let group = "relocated";
    for topic in topics {
        source.create_topic(topic, 1, &[]);
        producer.send_all(topic, &records("first", 100));
    }
    let mut fleet = Fleet::start(1, 1);
    fleet.add_route("r", west, &east, &["--include", "relocated-.*", "--groups", group, "--on-purge", "delete"]);
    fleet.ok(&["route", "wait", "r"]);
    // After a group sync and a purge, the leader has the offset syncs of both topics.
    source.commit(group, lost, 0, 0, "");
    wait_for_state(&fleet, &[group.to_owned()], "synced");
    source.delete_records(intact, 0, 10);
    wait_for_log(&Admin::new(east.bootstrap()), intact, (10, 100));

    fleet.workers[0].stop(TIMEOUT);
    east.kill();
    east.lose_latest(lost, 0, east.stored_bytes(lost, 0));
    source.delete_records(lost, 0, 50);
    producer.send_all(lost, &records("second", 200));
    east.start_again();
    fleet.workers[0].start();
    fleet.ok(&["route", "wait", "r"]);

    let target = Admin::new(east.bootstrap());
    source.commit(group, lost, 0, 120, "");
    source.delete_records(lost, 0, 80);
    wait_for_log(&target, lost, (30, 250));
    assert_equal(&contents::read(west.bootstrap(), lost), &contents::read(east.bootstrap(), lost));
    wait::until_true("the group skips no record", TIMEOUT, || target.committed(group, lost)[&0].offset == 70);
}

#[scenario]
fn a_purge_between_equal_records_of_a_repartition_topic_is_no_difference() {
    let (west, east) = shared();
    let topic = "tallied-region-repartition";
    let at_west = Admin::new(west.bootstrap());
    at_west.create_topic(topic, 1, &[]);
    let now_ms = SystemTime::now().duration_since(UNIX_EPOCH).expect("a time after 1970").as_millis() as i64;
    let record = NewRecord { timestamp: Some(now_ms), ..NewRecord::new(0, "north", "1") };
    let producer = Producer::new(west.bootstrap());
    producer.send_all(topic, [&record; 6]);
    producer.send_all(topic, &records("other", 5));
    let fleet = Fleet::start(1, 1);
    fleet.add_route("r", west, east, &["--include", topic]);
    fleet.settle("r");
    at_west.delete_records(topic, 0, 2);
    fleet.ok(&["verify", "--route", "r", "--allow-empty"]);
}

#[scenario]
fn only_deletions_that_retention_does_not_explain_stop_a_switch() {
    let sites = Sites::start();
    let west = sites.bootstrap(West);
    let hour = [("retention.ms", "3600000")];
    let purged @ [plain, ledger] = ["erased-plain", "erased-ledger"];
    let harmless @ [aged, sized, early, _] = ["erased-aged", "erased-sized", "erased-early", "erased-app-repartition"];
    let all = [&purged[..], &harmless].concat();
    for topic in &all {
        sites.admin(West).create_topic(topic, 1, if [plain, aged].contains(topic) { &hour } else { FOR_EVER });
    }
    // The target deletes later than the source. No broker deletes a segment that also has recent records.
    sites.admin(East).create_topic(aged, 1, FOR_EVER);
    sites.admin(East).create_topic(sized, 1, &[("retention.bytes", "-1")]);
    let old =
        NewRecord { timestamp: Some(load::millis_ago(Duration::from_secs(7_200))), ..NewRecord::new(0, "k", "v") };
    let recent = records("recent", 20);
    let producer = Producer::new(west);
    producer.send_all(aged, [&old; 30].into_iter().chain(&recent));
    write_ledger(west, ledger, 3);
    for topic in all.iter().filter(|topic| ![aged, ledger].contains(topic)) {
        producer.send_all(topic, &records("order", 50));
    }
    sites.admin(West).delete_records(early, 0, 30);
    sites.add_route("r", "erased", "--follow-settings off");
    sites.admin(West).replace_topic_configs(sized, &[("retention.bytes", "300")]);
    for topic in &all {
        sites.admin(West).delete_records(topic, 0, if *topic == ledger { 2 } else { 30 });
    }
    let stopping = |route: &str| {
        let tried = sites.run(&format!("route switch {route} --dry-run -o json")).json();
        let mut checks = tried["checks"].as_array().expect("a list").iter();
        checks.find(|check| check["code"] == "purged-records").map(|check| check["names"].clone())
    };
    assert_eq!(stopping("r"), Some([ledger, plain].into()));
    sites.expect("route switch r", 4, &["--on-purge delete", "--on-purge keep"]);

    sites.ok("route update r --on-purge delete");
    sites.ok("route switch r");
    for topic in purged {
        assert_equal(&contents::read(west, topic), &contents::read(sites.bootstrap(East), topic));
    }

    // The old source has the originals of these copies.
    sites.ok("route wait r-back");
    assert_eq!(stopping("r-back"), None);
    sites.admin(East).delete_records(plain, 0, 40);
    assert_eq!(stopping("r-back"), Some([plain].into()));
    sites.ok("route update r-back --on-purge keep");
    assert_eq!(stopping("r-back"), None);
}
