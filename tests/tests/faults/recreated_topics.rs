//! Topics that are deleted, or deleted and created again, under a running route.

use std::slice::from_ref;

use common::shell::{self, Part};
use replisome_tests::admin::Admin;
use replisome_tests::compare::assert_equal;
use replisome_tests::engine::Engine;
use replisome_tests::fleet::{Fleet, TIMEOUT};
use replisome_tests::groups::{records, wait_for_state};
use replisome_tests::kafka_cluster::shared;
use replisome_tests::load::{Load, fill, usual_pace};
use replisome_tests::produce::Producer;
use replisome_tests::{contents, wait, with_both_engines};
use scenario::scenario;

#[scenario]
fn deleted_and_recreated_source_topics_leave_the_lag_known_and_give_groups_no_old_records() {
    let (west, east) = shared();
    let source = Admin::new(west.bootstrap());
    let target = Admin::new(east.bootstrap());
    let topics @ [_, deleted, narrow, empty] = ["reborn-healthy", "reborn-deleted", "reborn-narrow", "reborn-empty"];
    for topic in topics {
        source.create_topic(topic, 2, &[]);
        fill(west.bootstrap(), topic, 2, 100, 0);
    }
    let group = "reborn-reader".to_owned();
    (0..2).for_each(|partition| source.commit(&group, narrow, partition, 60, ""));
    let local = "reborn-local";
    let mut fleet = Fleet::start(1, 1);
    fleet.add_route("reborn", west, east, &["--include", "reborn-.*", "--groups", &group, "--groups", local]);
    fleet.wait_until_caught_up(west.bootstrap(), &topics);
    wait_for_state(&fleet, from_ref(&group), "synced");
    target.commit(local, narrow, 0, 60, "");

    [deleted, narrow, empty].iter().for_each(|topic| source.delete_topic(topic));
    source.create_topic(narrow, 1, &[]);
    source.create_topic(empty, 2, &[]);
    Producer::new(west.bootstrap()).send_all(narrow, &records("new", 20));
    let wait_for_lag = |fleet: &Fleet, lag: u64| {
        wait::until(&format!("the lag is {lag}"), TIMEOUT, || {
            let route = fleet.json_or_none(&["route", "describe", "reborn"])?;
            (route["lag"] == lag && route["lag_state"] == "current").then_some(route)
        })
    };
    wait_for_lag(&fleet, 20);
    fleet.cli(&["topic", "resume", "-r", "reborn", "--cause", "source-recreated"]).expect(2, &["needs --continue"]);
    fleet.follow_remedy("topic resume --route reborn --cause source-recreated --continue");
    wait::until_true("the group is past the deleted topic", TIMEOUT, || {
        target.committed(&group, narrow).values().map(|committed| committed.offset).eq([100, 100])
    });

    fleet.kill_controllers();
    fleet.start_controllers();
    assert_eq!(wait_for_lag(&fleet, 0)["lag_seconds"], 0.0);
    assert_eq!(fleet.wait_for_codes(&["topic-deleted"])[0]["severity"], "info");
    assert_eq!(target.offsets(narrow, 0, false), (0, 120));
    fleet.ok(&["verify", "--route", "reborn"]);
    fleet.ok(&["route", "wait", "reborn"]);
    let offsets = Vec::from_iter(target.committed(local, narrow).values().map(|committed| committed.offset));
    assert_eq!(offsets, [60], "a group that reads only the target must skip nothing");
    let is_noted = || fleet.ok(&["status", "-o", "json"]).stdout.contains("groups-read-deleted");
    wait::until_true("status names that group", TIMEOUT, is_noted);
    let checks = fleet.cli(&["route", "switch", "reborn", "--dry-run"]).to_string();
    assert!(checks.contains(local) && checks.contains("--to-offset 100"), "{checks}");
    target.commit(local, narrow, 0, 100, "");
    wait::until_true("the remedy ends the note", TIMEOUT, || !is_noted());
    eprintln!("{}", fleet.ok(&["route", "switch", "reborn", "--accept", "target-wider"]));
    fleet.wait_for_topic("reborn-back", "reborn-healthy", "replicating", None);
    fleet.wait_for_topic("reborn-back", empty, "replicating", None);
    assert_eq!(source.partitions(deleted), 0, "the reverse route must not create it again");
    Producer::new(east.bootstrap()).send_all(empty, &records("after the switch", 5));
    wait::until_true("records return", TIMEOUT, || source.offsets(empty, 0, false).1 >= 5);
    assert_eq!(source.offsets(empty, 0, false), (0, 5), "those of the deleted topic must not return");
}

#[scenario(in_ci)]
fn status_says_how_to_save_a_topic_that_was_deleted_by_mistake() {
    let (west, east) = shared();
    let source = Admin::new(west.bootstrap());
    let topics @ [_, deleted] = ["mistaken-healthy", "mistaken-deleted"];
    for topic in topics {
        source.create_topic(topic, 2, &[]);
        fill(west.bootstrap(), topic, 2, 50, 0);
    }
    let fleet = Fleet::start(1, 1);
    let flags = ["--include", "mistaken-.*", "--rename", "west.{topic}", "--on-delete", "delete"];
    fleet.add_route("mistaken", west, east, &flags);
    fleet.wait_until_caught_up(west.bootstrap(), &topics);
    let originals = contents::read(west.bootstrap(), deleted);
    source.delete_topic(deleted);

    let problems = fleet.wait_for_codes(&["copy-to-be-deleted", "topic-deleted"]);
    let of = |code| problems.iter().find(|problem| problem["code"] == code).expect("a problem");
    let warning = of("copy-to-be-deleted").to_string();
    assert_eq!(of("copy-to-be-deleted")["severity"], "warning");
    for text in ["deletes its copy west.mistaken-deleted at 2", "topic remove --route mistaken mistaken-deleted"] {
        assert!(warning.contains(text), "{warning}");
    }
    assert!(!of("topic-deleted").to_string().contains("keeps its copy"), "{problems:#?}");

    for part in shell::parts(of("topic-deleted")["remedy"].as_str().expect("a text")) {
        if let Part::Command(line) = part {
            eprintln!("{}", fleet.ok(&Vec::from_iter(line.split(' ').skip(1))));
        }
    }
    assert_equal(&originals, &contents::read(west.bootstrap(), deleted));
    Producer::new(west.bootstrap()).send_all(deleted, &records("new", 5));
    fleet.ok(&["route", "wait", "mistaken"]);
    assert_equal(
        &contents::read(west.bootstrap(), deleted),
        &contents::read(east.bootstrap(), "west.mistaken-deleted"),
    );
    fleet.wait_for_codes(&[]);
}

with_both_engines!(recreated_target_topics_have_each_record_once_after_from_start);
fn recreated_target_topics_have_each_record_once_after_from_start(engine: Engine) {
    let (west, east) = shared();
    let source = Admin::new(west.bootstrap());
    let target = Admin::new(east.bootstrap());
    let route = engine.prefixed("refilled");
    let topics @ [busy, quiet] = ["refilled-busy", "refilled-quiet"].map(|name| engine.prefixed(name));
    let producer = Producer::new(west.bootstrap());
    for topic in topics {
        source.create_topic(topic, 1, &[]);
        producer.send_all(topic, &records("old", 500));
    }
    let fleet = Fleet::start(1, 1);
    fleet.add_route(route, west, east, &["--include", busy, "--include", quiet, "--engine", engine.name()]);
    let load = Load::start(west.bootstrap(), &[(busy, 0)], usual_pace());
    fleet.wait_until_caught_up(west.bootstrap(), &topics);
    for topic in topics {
        target.delete_topic(topic);
        let policy = if topic == quiet { "compact" } else { "delete" };
        target.create_topic(topic, 1, &[("cleanup.policy", policy)]);
    }
    producer.send_all(quiet, &records("before the next check", 5));
    for topic in topics {
        fleet.wait_for_topic(route, topic, "waiting", Some("topic-recreated"));
    }
    fleet.wait_for_table("workers hold both", TIMEOUT, |table| table.rows.values().all(|row| row.state == "failed"));
    load.stop();
    eprintln!("before the resume: {:?}", target.ends(&topics));
    assert!(target.offsets(quiet, 0, false).1 <= 5, "the old records must not be copied again");

    // The worker may have seen the new id before it wrote.
    if target.offsets(quiet, 0, false).1 > 0 {
        let refused = fleet.cli(&["topic", "resume", "--route", route, quiet, "--from-start"]);
        assert!(refused.code != 0 && refused.stderr.contains("cannot be deleted"), "{refused}");
    }
    let reason = || fleet.wait_for_topic(route, quiet, "waiting", Some("topic-recreated"))["reason"].take();
    let earlier = reason();
    target.delete_topic(quiet);
    target.create_topic(quiet, 1, &[]);
    wait::until_true("the leader has seen the newest id", TIMEOUT, || reason() != earlier);
    fleet.follow_remedy(&format!("topic resume --route {route} --cause target-recreated --from-start"));
    fleet.wait_until_copying(2);
    fleet.wait_until_caught_up(west.bootstrap(), &topics);
    for topic in topics {
        assert_equal(&contents::read(west.bootstrap(), topic), &contents::read(east.bootstrap(), topic));
    }
    fleet.ok(&["verify", "--route", route]);
    fleet.wait_for_codes(&[]);
}
