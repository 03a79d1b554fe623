//! A move waits until the group has really stopped.

use std::time::Duration;

use rdkafka::consumer::{BaseConsumer, Consumer};
use replisome_tests::admin::client_config;
use replisome_tests::fleet::TIMEOUT;
use replisome_tests::produce::Producer;
use replisome_tests::sites::Side::{East, West};
use replisome_tests::sites::Sites;
use replisome_tests::{consumer, wait};
use scenario::scenario;

use super::move_exactly;
use super::standby::synced;

/// Joins and closes, so that its member stays.
fn run_static_member(sites: &Sites, group: &str, topic: &str, protocol: &str) {
    let mut config = client_config(sites.bootstrap(West));
    config.set("group.id", group).set("group.instance.id", "pod-3").set("enable.auto.commit", "false");
    config.set("group.protocol", protocol);
    if protocol == "classic" {
        config.set("session.timeout.ms", "300000");
    }
    let consumer: BaseConsumer = config.create().expect("create a consumer");
    consumer.subscribe(&[topic]).expect("subscribe");
    wait::until_true("it reads", TIMEOUT, || matches!(consumer.poll(Duration::from_millis(100)), Some(Ok(_))));
}

#[test]
fn lingering_members_are_named_and_removed_and_a_running_one_keeps_its_group() {
    let topic = "lingering-orders";
    let groups @ [classic, consumer, running] = ["lingering-classic", "lingering-consumer", "lingering-running"];
    let sites = synced("lingering", &groups);
    let member = sites.start_member(West, running, topic);
    for (group, protocol) in [(classic, "classic"), (consumer, "consumer")] {
        run_static_member(&sites, group, topic, protocol);
        let command = format!("group move {group} --to east --timeout 1s");
        sites.expect(&command, 7, &["instance pod-3", "session ends within", "--remove-members"]);
    }
    let output = sites.run(&format!("group move {} --to east --remove-members --wait 15s -o json", groups.join(" ")));
    assert_eq!([0, 1, 2].map(|index| output.json()[index]["state"].take()), ["moved", "moved", "waiting"], "{output}");
    drop(member);
}

#[scenario]
fn a_busy_member_is_not_removed_and_verify_fails_for_what_is_written_after_the_switch() {
    let topic = "busy-orders";
    let group = "busy-job";
    let sites = synced("busy", &[group]);
    let mut consumer = consumer::subscribe(sites.bootstrap(West), group, topic);
    wait::until_true("it reads", TIMEOUT, || consumer.poll(Duration::from_millis(100)).is_some());
    let commit = |offset: i64| {
        consumer.commit(&[(0, 1_000 + offset)].into());
        sites.wait_for_offset(East, group, topic, Some(offset));
    };
    commit(110);
    // It works on its records without a poll.
    wait::pass(Duration::from_secs(10));
    commit(120);
    sites.expect(&format!("group move {group} --to east --remove-members --wait 6s"), 7, &["may be busy"]);
    commit(130);
    drop(consumer);

    sites.ok("route switch r");
    sites.ok("verify r");
    sites.write(West, topic, 15);
    for route in ["r", "r-back"] {
        sites.expect(&format!("verify {route}"), 1, &["15 stranded records", "route recover r"]);
    }
    sites.ok("route recover r --dismiss");
    sites.ok("verify r");
}

#[scenario(in_ci)]
fn a_move_and_a_switch_wait_for_the_offsets_of_an_unfinished_transaction() {
    let topic = "unfinished-orders";
    let group = "unfinished-job";
    let sites = synced("unfinished", &[group]);
    let producer = Producer::transactional(sites.bootstrap(West), group);
    producer.begin();
    producer.send_offset(group, topic, 0, 1_190);

    sites.expect(&format!("group move {group} --to east --timeout 1s"), 7, &["unfinished transaction"]);
    let refused = sites.run("route switch r --wait 8s");
    assert!(refused.code != 0 && refused.contains("unfinished transaction"), "{refused}");
    producer.commit();
    move_exactly(&sites, group, East);
    assert_eq!(sites.offset(East, group, topic), Some(190));
}

#[scenario]
fn a_job_that_commits_with_its_checkpoints_runs_until_one_is_overdue() {
    const CHECKPOINT_INTERVAL: Duration = Duration::from_secs(15);
    let topic = "checkpointed-orders";
    let group = "checkpointed-job";
    let sites = synced("checkpointed", &[group]);
    for offset in [1_110, 1_120, 1_130] {
        sites.set_offset(West, group, topic, offset);
        wait::pass(CHECKPOINT_INTERVAL);
    }
    sites.set_offset(West, group, topic, 1_140);
    let command = format!("group move {group} --to east");
    sites.expect(&format!("{command} --timeout 8s"), 7, &["commits about every", "--assume-stopped"]);
    sites.ok(&format!("{command} --assume-stopped --dry-run"));
    sites.expect(&command, 0, &["its offsets are exact", "its stop cannot be confirmed"]);
    assert_eq!(sites.offset(East, group, topic), Some(140));
}
