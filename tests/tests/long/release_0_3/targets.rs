//! An upgrade under load changes no topic, and shows the targets that keep less than their sources.

use std::fs;

use replisome_tests::admin::Admin;
use replisome_tests::fleet::{Fleet, TIMEOUT};
use replisome_tests::flow::Flow;
use replisome_tests::kafka_cluster::{KafkaCluster, Options, shared};
use replisome_tests::load::usual_pace;
use replisome_tests::process::{self, Replisome};
use replisome_tests::scratch::Scratch;
use replisome_tests::wait;
use serde_json::{Value, json};

#[test]
fn an_upgrade_changes_no_topic_setting_and_shows_a_target_that_keeps_less() {
    let old = super::binary();
    let west = shared().0;
    let east = KafkaCluster::start(
        "inherits",
        Options { properties: &[("log.retention.ms", "604800000")], ..Options::default() },
    );
    let source = Admin::new(west.bootstrap());
    let target = Admin::new(east.bootstrap());
    let topics @ [busy, events, mixed] = ["inherits-busy", "inherits-events", "while-mixed"];
    let later = "after-upgrade";
    for topic in [events, mixed, later] {
        source.create_topic(topic, 1, &[]);
        target.create_topic(topic, 1, if topic == mixed { &[("retention.ms", "-1")] } else { &[] });
    }
    let flow = Flow::start(west, &east, &[busy], 2, usual_pace());
    let mut fleet = Fleet::prepare(3, 1);
    for node in fleet.controllers.iter_mut().chain(&mut fleet.workers) {
        node.set_binary(&old);
    }
    fleet.start_all();
    fleet.add_route("inherits", west, &east, &["--include", "inherits-.*"]);
    fleet.wait_until_copying(3);
    flow.wait_for_first();
    let settings = || topics.map(|topic| [&source, &target].map(|admin| admin.topic_configs(topic)));
    let before = settings();
    let controllers = fleet.addresses().join(",");
    let old_cli = |args: &[&str]| {
        let mut command = Replisome::start_binary(&old, "cli", args, &[("REPLISOME_CONTROLLERS", &controllers)]);
        command.wait_for_code(0, TIMEOUT);
        command.stdout()
    };
    let scratch = Scratch::new("inherits");
    let file = scratch.path().join("fleet.toml").display().to_string();
    fs::write(&file, old_cli(&["route", "export"])).expect("write the file");

    for index in 0..4 {
        let node = fleet.controllers.iter_mut().chain(&mut fleet.workers).nth(index).expect("four members");
        node.stop(TIMEOUT);
        node.set_binary(&process::binary());
        node.start();
        fleet.leader();
        if index == 1 {
            fleet.add_route(mixed, west, &east, &["--include", mixed]);
        }
    }
    fleet.add_route(later, west, &east, &["--include", later]);
    fleet.wait_until_copying(5);
    assert_eq!(target.topic_configs(later)["retention.ms"], "-1", "a new route needs no new format to widen");
    fleet.ok(&["controller", "upgrade-format"]);
    let applied = fleet.ok(&["apply", "-f", &file]);
    assert!(!applied.stdout.contains("update route"), "{applied}");
    // The next leader compares all topics with the new format.
    fleet.kill_controllers();
    fleet.start_controllers();
    let problem =
        wait::until("status shows the target", TIMEOUT, || keeps_less(&fleet).filter(|it| it["state"] == "failed"));
    println!("{}", fleet.ok(&["status"]));
    assert!(problem["topics"].as_array().expect("a list").contains(&json!(events)), "{problem:#}");
    assert_eq!(problem["severity"], "critical");
    assert_eq!(settings(), before);

    let command = problem["remedy"].as_str().and_then(|remedy| remedy.split('`').nth(1)).expect("a command");
    fleet.ok(&Vec::from_iter(command.split(' ').skip(1)));
    old_cli(&["apply", "-f", &file]);
    wait::until_true("the target is widened", TIMEOUT, || {
        target.topic_configs(events).get("retention.ms").is_some_and(|value| value == "-1")
            && keeps_less(&fleet).is_none()
    });
    let (records, twice) = flow.judge(|| fleet.wait_until_caught_up(west.bootstrap(), &[busy]));
    println!("{records} records, none lost");
    assert_eq!(twice, 0);
}

fn keeps_less(fleet: &Fleet) -> Option<Value> {
    let status = fleet.json(&["status"]);
    status["problems"].as_array()?.iter().find(|problem| problem["code"] == "target-keeps-less").cloned()
}
